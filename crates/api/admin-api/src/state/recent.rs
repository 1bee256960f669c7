//! Caches for results that are expensive because they are computed from a copy of the state. A caller accepts a cached
//! result by passing `max_age`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use admin_model::messages::{MessageList, Publishers};
use parking_lot::Mutex;
use queue_core::{BlockedGroup, MoveTask, Schedule, Sources};
use types::{QueueId, QueueKey};

use crate::protocol::answer::AdminAnswer;

/// Maximum time for which a result is reused.
const KEPT: Duration = Duration::from_secs(10);
/// Maximum number of results in one cache. Further queries are computed without caching.
const RESULTS_MAX: usize = 64;

/// The recent results of the endpoints about messages, schedules and operations.
#[derive(Debug, Default)]
pub(crate) struct RecentResults {
    pub(crate) pages: ResultCache<MessageList>,
    pub(crate) publishers: ResultCache<Publishers>,
    pub(crate) sources: ResultCache<(QueueId, Sources)>,
    pub(crate) schedules: ResultCache<Vec<(QueueKey, Arc<Schedule>)>>,
    pub(crate) tasks: ResultCache<Vec<(QueueKey, MoveTask)>>,
    pub(crate) blocked_groups: ResultCache<Vec<BlockedGroup>>,
    /// The number of messages and the time of the last page of each unfinished export. Not a cache, so never forgotten.
    pub(crate) exports: Mutex<HashMap<String, (usize, Instant)>>,
}

impl RecentResults {
    /// Clears all caches, so that the next callers see an operator's latest change. Results that are still being
    /// computed are discarded too.
    pub(crate) fn forget(&self) {
        self.pages.forget();
        self.publishers.forget();
        self.sources.forget();
        self.schedules.forget();
        self.tasks.forget();
        self.blocked_groups.forget();
    }
}

/// A cache of results of one kind, keyed by query.
#[derive(Debug)]
pub(crate) struct ResultCache<V>(Mutex<HashMap<String, Entry<V>>>);

type Entry<V> = Arc<tokio::sync::Mutex<Option<(Instant, Arc<V>)>>>;

impl<V> Default for ResultCache<V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<V> ResultCache<V> {
    /// Returns a result and its age.
    ///
    /// The cached result is returned if `is_usable` accepts it. The first argument of `is_usable` is whether the result
    /// is younger than `max_age`. Otherwise `make` computes a new result, and concurrent callers wait for that result.
    /// Without `max_age`, the result is always fresh and the cached result is evicted.
    pub(crate) async fn get(
        &self,
        asked: String,
        max_age: Option<u32>,
        is_usable: impl FnOnce(bool, &V) -> bool,
        make: impl Future<Output = Result<V, AdminAnswer>>,
    ) -> Result<(Duration, Arc<V>), AdminAnswer> {
        let max_age = Duration::from_secs(max_age.unwrap_or_default().into());
        let entry = if max_age.is_zero() {
            self.0.lock().remove(&asked);
            Entry::default()
        } else {
            self.entry(asked)
        };

        let mut last = entry.lock().await;
        if let Some((made, result)) = &*last {
            let age = made.elapsed();
            if age < KEPT && is_usable(age < max_age, result) {
                return Ok((age, Arc::clone(result)));
            }
        }

        let result = Arc::new(make.await?);
        *last = Some((Instant::now(), Arc::clone(&result)));
        Ok((Duration::ZERO, result))
    }

    pub(crate) fn forget(&self) {
        self.0.lock().clear();
    }

    fn entry(&self, asked: String) -> Entry<V> {
        let mut entries = self.0.lock();
        entries.retain(|_, entry| {
            let made = entry.try_lock().ok().and_then(|last| Some(last.as_ref()?.0));
            Arc::strong_count(entry) > 1 || made.is_some_and(|made| made.elapsed() < KEPT)
        });

        if entries.len() >= RESULTS_MAX && !entries.contains_key(&asked) {
            return Entry::default();
        }
        Arc::clone(entries.entry(asked).or_default())
    }
}
