//! One lock for each subject, so that this node checks a condition and acts without another such action in between.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// The locks that are held or awaited, by the path of their subject.
#[derive(Debug, Default)]
pub(super) struct SubjectLocks(parking_lot::Mutex<HashMap<String, Weak<Mutex<()>>>>);

impl SubjectLocks {
    /// Waits until no other action holds the subject.
    pub(super) async fn lock(&self, path: String) -> OwnedMutexGuard<()> {
        self.mutex_of(path).lock_owned().await
    }

    fn mutex_of(&self, path: String) -> Arc<Mutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);

        let known = locks.entry(path).or_default();
        let mutex = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&mutex);
        mutex
    }
}
