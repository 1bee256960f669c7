//! The reason that a due job does not start, for the rows and documents of jobs.

use std::sync::{Arc, OnceLock};

use job_core::{Job, State, WaitReason};
use queue_core::JobHolds;
use turns::aside;

/// The reasons that the due jobs of one queue do not start. Tells a worker's hold of a group from a limit.
#[derive(Debug)]
pub struct HoldReasons {
    holds: JobHolds,
    /// The sorted names of the groups that workers have held back. Read on first use, because that visits every group.
    held_groups: OnceLock<Vec<Arc<str>>>,
}

impl HoldReasons {
    /// Creates the reasons from the pause, limits and holds of a queue.
    pub const fn new(holds: JobHolds) -> Self {
        Self {
            holds,
            held_groups: OnceLock::new(),
        }
    }

    /// Returns the reason that a job of the queue cannot start even if it is due.
    pub fn reason_for(&self, job: &Job) -> Option<WaitReason> {
        let reason = self.holds.reason_for(job)?;
        let group = job.extras().group.as_deref().unwrap_or_default();

        if reason == WaitReason::Limit && job.state == State::Queued && self.is_held(group) {
            return Some(WaitReason::GroupHeld);
        }
        Some(reason)
    }

    fn is_held(&self, group: &str) -> bool {
        let names = self.held_groups.get_or_init(|| {
            let blocked = aside(|| self.holds.held_groups(None, usize::MAX));
            let held = blocked.groups.into_iter().filter(|group| group.is_held_by_worker);
            held.map(|group| group.name).collect()
        });
        names.binary_search_by(|name| (**name).cmp(group)).is_ok()
    }
}
