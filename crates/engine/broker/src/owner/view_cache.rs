//! Limits the commit thread's cost of serving read-only views to operators. Concurrent requests share one copy of the
//! state, and pages of messages are rate limited.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use job_core::JobsSnapshot;
use queue_core::{PartitionSnapshot, QueueView};
use types::{LogIndex, TenantId};

use crate::protocol::SharedView;

/// Maximum number of message pages that one step serves for one account. Further requests get `Reply::Messages(None)`.
const PAGES_MAX: u32 = 4;

/// A cache of the most recent read-only copies of the state.
///
/// Copying takes time for each queue, and any number of view requests can arrive in one step. Callers normally send
/// such requests one at a time, but requests from disconnected callers still pile up.
#[derive(Debug, Default)]
pub(crate) struct ViewCache {
    pub(crate) queues: CachedView<(LogIndex, Duration), Vec<QueueView>>,
    pub(crate) state: CachedView<LogIndex, PartitionSnapshot>,
    pub(crate) jobs: CachedView<LogIndex, JobsSnapshot>,
    pub(crate) pages: Pages,
}

/// Per-account count of the message pages requested in the current step. `step` is that step's start time.
#[derive(Debug, Default)]
pub(crate) struct Pages {
    step: Duration,
    asked: BTreeMap<TenantId, u32>,
}

impl Pages {
    pub(crate) fn admit(&mut self, account: TenantId, step: Duration) -> bool {
        if std::mem::replace(&mut self.step, step) != step {
            self.asked.clear();
        }
        let asked = self.asked.entry(account).or_default();
        *asked = asked.saturating_add(1);
        *asked <= PAGES_MAX
    }
}

/// A copy of the state, tagged with the moment that it shows. The copy is only cached while a caller still holds it.
#[derive(Debug)]
pub(crate) struct CachedView<M, T>(Option<(M, Weak<T>)>);

impl<M, T> Default for CachedView<M, T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<M: PartialEq, T> CachedView<M, T> {
    pub(crate) fn at(&mut self, moment: M, copy: impl FnOnce() -> T) -> SharedView<T> {
        let last = self.0.as_ref().filter(|(of, _)| *of == moment);
        let shown = last.and_then(|(_, shown)| shown.upgrade());
        let shown = shown.unwrap_or_else(|| Arc::new(copy()));
        self.0 = Some((moment, Arc::downgrade(&shown)));
        SharedView(shown)
    }
}
