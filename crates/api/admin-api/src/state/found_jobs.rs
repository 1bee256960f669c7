//! Cached search results that callers share: pages of jobs, and groups of quarantined jobs.

use job_core::{Counts, Job, Position, Replay, WaitReason};
use types::{QueueKey, WallTime};

#[derive(Debug)]
pub(crate) struct FoundJobs {
    pub(crate) jobs: Vec<FoundJob>,
    pub(crate) has_more: bool,
    pub(crate) counts: Counts,
    pub(crate) queues: Vec<String>,
    pub(crate) remembers_seconds: u64,
}

#[derive(Debug)]
pub(crate) struct FoundJob {
    pub(crate) position: Position,
    pub(crate) queue: QueueKey,
    /// The reason why the due jobs of `queue` are being held back, if any.
    pub(crate) hold: Option<WaitReason>,
    /// Whether a worker's circuit breaker appears to hold the job back.
    pub(crate) is_held_back: bool,
    pub(crate) job: Job,
}

#[derive(Debug)]
pub(crate) struct FoundGroups {
    /// The groups that can be listed, largest first.
    pub(crate) groups: Vec<FoundGroup>,
    pub(crate) total_groups: usize,
    pub(crate) count: u64,
}

#[derive(Debug)]
pub(crate) struct FoundGroup {
    pub(crate) queue: QueueKey,
    pub(crate) code: Option<String>,
    pub(crate) error_code: Option<String>,
    pub(crate) kind: Option<String>,
    pub(crate) payload_version: u32,
    pub(crate) count: u64,
    pub(crate) first: WallTime,
    pub(crate) last: WallTime,
    /// Whether filtering by this group's code, kind and version selects no other group.
    pub(crate) is_selectable: bool,
    /// The running bulk replay of the group's queue, if it takes jobs of this group.
    pub(crate) replaying: Option<Box<Replay>>,
    /// Whether the running bulk replay of the group's queue takes only jobs of other groups.
    pub(crate) is_behind_replay: bool,
}
