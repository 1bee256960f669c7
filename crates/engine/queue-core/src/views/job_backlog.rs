//! The reasons that a queue's jobs are waiting, and that its visible messages cannot be received. Both views are
//! computed from counters.

use std::sync::Arc;

use job_core::{Job, State, WaitReason};
use types::{QueueId, Timestamp};

use super::held_groups::HeldGroups;
use crate::queues::worker_state::WorkerState;
use crate::{Partition, Queue, Quota};

/// The number of a queue's unfinished jobs, by the reason that they are unfinished. Each job is counted once. A job
/// whose backoff or snooze has ended stays in the same count until a worker claims the job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JobBacklog {
    /// Queued jobs that wait for a worker, or for their turn in a message group.
    pub due: u64,
    /// Queued jobs that a pause or a limit prevents from starting.
    pub held: u64,
    /// Jobs whose delay has not ended, or whose `run_at` is in the future.
    pub scheduled: u64,
    /// Jobs that a worker is running.
    pub running: u64,
    /// Jobs whose last attempt failed, and that wait for the next one or for their failure hook.
    pub retrying: u64,
    /// Jobs for which the last worker had no handler.
    pub unsupported: u64,
    /// Jobs that their worker postponed.
    pub snoozed: u64,
    /// Workflows that sleep.
    pub sleeping: u64,
    /// Workflows that wait for a signal.
    pub awaiting_signal: u64,
    /// Workflows that wait for their children.
    pub awaiting_children: u64,
    /// Workflows that wait for free capacity in their account.
    pub awaiting_room: u64,
    /// Jobs that failed permanently, regardless of which queue holds their messages.
    pub quarantined: u64,
}

impl JobBacklog {
    /// Returns each count with the name of its reason.
    pub const fn by_reason(&self) -> [(&'static str, u64); 12] {
        [
            ("due", self.due),
            ("held", self.held),
            ("scheduled", self.scheduled),
            ("running", self.running),
            ("retrying", self.retrying),
            ("unsupported", self.unsupported),
            ("snoozed", self.snoozed),
            ("sleeping", self.sleeping),
            ("awaiting_signal", self.awaiting_signal),
            ("awaiting_children", self.awaiting_children),
            ("awaiting_room", self.awaiting_room),
            ("quarantined", self.quarantined),
        ]
    }
}

/// The reason that none of a queue's visible messages can be received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    /// The queue is paused, or its account suspended.
    Pause,
    /// The queue or its account has reached its limit of in-flight messages.
    InFlightLimit,
    /// The queue has reached its concurrency limit.
    Concurrency,
    /// The queue has reached its rate limit, or the groups of its visible messages are at their rate or held.
    Rate,
    /// Every visible message is waiting for other messages of its group.
    Group,
}

/// The state of a queue that explains why its queued jobs do not start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JobHolds {
    /// Whether the queue is paused.
    pub is_paused: bool,
    /// Number of queued jobs whose delay has not ended.
    pub scheduled: u64,
    of_queue: Option<WaitReason>,
    /// The throttles, if any group is blocked, with the time at which they were read.
    groups: Option<(Arc<WorkerState>, Timestamp)>,
}

impl JobHolds {
    /// Returns the reason that a job of the queue cannot start even if it is due.
    pub fn reason_for(&self, job: &Job) -> Option<WaitReason> {
        let group = job.extras().group.as_deref().unwrap_or_default();
        let is_blocked = self
            .groups
            .as_ref()
            .is_some_and(|(state, _)| state.throttles.is_blocked(group));
        self.of_queue.or(is_blocked.then_some(WaitReason::Limit))
    }

    /// Returns the first `max` held groups whose names sort after `after`. Reads the throttle of every group, so it must
    /// not run on the thread of the partition's owner.
    pub fn held_groups(&self, after: Option<&str>, max: usize) -> HeldGroups {
        match &self.groups {
            Some((state, now)) => HeldGroups::new(&state.throttles, *now, after, max),
            None => HeldGroups::default(),
        }
    }
}

impl Partition {
    /// Returns the reason that none of a queue's visible messages can be received at `now`, if there is one.
    pub(super) fn hold(&self, queue: &Queue, now: Timestamp) -> Option<Hold> {
        if queue.counters.visible == 0 {
            return None;
        }
        let tenant = queue.key().tenant;
        let account = self.operations.tenants.get(&tenant);
        if queue.is_paused || account.is_some_and(|account| account.is_suspended) {
            Some(Hold::Pause)
        } else if queue.is_at_limit() || self.accounts.room(tenant, Quota::InFlight) == Some(0) {
            Some(Hold::InFlightLimit)
        } else if queue.free_slots() == 0 {
            Some(Hold::Concurrency)
        } else if queue.starts_allowed(now) == 0 {
            Some(Hold::Rate)
        } else if queue.has_available() {
            None
        } else if queue.has_blocked_groups() && (queue.is_fifo() || queue.unblocked() == 0) {
            Some(Hold::Rate)
        } else {
            Some(Hold::Group)
        }
    }

    /// Returns the pause, limits and holds that keep the due jobs of a queue from starting.
    pub fn job_holds(&self, id: QueueId, now: Timestamp) -> Option<JobHolds> {
        let queue = self.queue(id)?;
        let of_queue = self.hold(queue, now).and_then(|hold| match hold {
            Hold::Pause => Some(WaitReason::Paused),
            Hold::InFlightLimit | Hold::Concurrency | Hold::Rate => Some(WaitReason::Limit),
            // Waiting behind another job of the same group is a limit only if the queue sets one.
            Hold::Group => queue.limits().concurrency_per_group.map(|_| WaitReason::Limit),
        });

        Some(JobHolds {
            is_paused: queue.is_paused,
            scheduled: queue.scheduled_jobs,
            of_queue,
            groups: queue
                .record
                .worker_state
                .clone()
                .filter(|_| queue.has_blocked_groups())
                .map(|state| (state, now)),
        })
    }

    pub(super) fn job_backlog(&self, queue: &Queue, hold: Option<Hold>, now: Timestamp) -> JobBacklog {
        if queue.open_jobs == 0 {
            return JobBacklog::default();
        }

        let home = self.home(queue.id());
        let states = self.jobs.counts(home);
        let waits = self.jobs.wait_counts(home);
        let ready = states[State::Queued as usize].saturating_sub(queue.scheduled_jobs);

        let room = match hold {
            // Jobs that only wait for their turn in a FIFO group count as due, not as held.
            Some(Hold::Group) if queue.is_fifo() => ready,
            Some(_) => 0,
            None if queue.has_blocked_groups() => queue.starts_allowed(now).min(queue.unblocked()),
            None => queue.starts_allowed(now),
        };

        JobBacklog {
            due: ready.min(room),
            held: ready.saturating_sub(room),
            scheduled: queue.scheduled_jobs,
            running: states[State::Running as usize],
            retrying: waits[WaitReason::Retry as usize] + waits[WaitReason::OnFailure as usize],
            unsupported: waits[WaitReason::Unsupported as usize],
            snoozed: waits[WaitReason::Snoozed as usize],
            sleeping: waits[WaitReason::Sleep as usize],
            awaiting_signal: waits[WaitReason::Signal as usize],
            awaiting_children: waits[WaitReason::Children as usize],
            awaiting_room: waits[WaitReason::Room as usize],
            quarantined: states[State::Quarantined as usize],
        }
    }
}
