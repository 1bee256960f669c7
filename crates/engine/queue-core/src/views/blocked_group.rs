//! Finds the FIFO message groups that are blocked by their first message. These read-only views are for operators.

use std::sync::Arc;
use std::time::Duration;

use job_core::{Job, LEASE_EXPIRED, State, WaitReason, Word};
use types::{QueueId, QueueKey, Sequence, Slot, Timestamp};

use crate::messages::header::{Delivery, RENEWED};
use crate::messages::slab::NO_SLOT;
use crate::{Page, Partition};

/// Number of a queue's oldest messages that are inspected. This suffices, because a message that has blocked its group
/// for a long time is among the oldest.
const OLDEST_MAX: usize = 128;
/// Minimum number of failures at which a message is ranked as failing even though its consumer renews the lease.
/// Redeploying the consumers can alone cause one or two failures.
const RENEWED_FAILURES_MIN: u32 = 3;
/// Wait behind an unrenewed first lease after which a group is listed as blocked. A shorter wait is ordinary processing.
const LEASE_WAIT_MAX: Duration = Duration::from_secs(15 * 60);
/// Number of entries of the partition's group table that one step of a search inspects.
const STEP_GROUPS: u32 = 4_096;

/// The result of one step of the search for a queue's blocked groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BlockedGroups {
    /// The groups that the step found, in no particular order.
    pub groups: Vec<BlockedGroup>,
    /// The position at which the next step starts; `None` after the last step.
    pub next: Option<u32>,
}

/// A FIFO message group whose visible messages cannot be received, because its first message blocks them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockedGroup {
    /// The name of the group.
    pub group: Arc<str>,
    /// The sequence number of the message that blocks the group.
    pub sequence: Sequence,
    /// Number of messages that wait behind the in-flight messages.
    pub waiting: u64,
    /// Time at which the next message began to wait for the blocking message.
    pub since: Timestamp,
    /// The state of the blocking message.
    pub head: HeadState,
    /// Number of failed attempts and expired leases of the blocking message.
    pub failures: u32,
    /// The kind of the blocking message's job.
    pub kind: Option<Word>,
    /// The last error code of the blocking message's job.
    pub code: Option<Word>,
}

/// The state of the first message of a blocked group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeadState {
    /// A consumer holds the message, and has not extended the lease.
    Leased,
    /// A consumer holds the message, and has extended the lease.
    Renewed,
    /// The message's job is waiting for the next attempt.
    Retrying,
    /// The message's job is waiting for a worker that has a handler.
    Unsupported,
    /// The message's job was snoozed, or is a waiting workflow.
    Asleep,
    /// The message's job is quarantined, and the queue has no dead-letter queue.
    Quarantined,
    /// The message has failed, and can be received again.
    Visible,
}

impl BlockedGroup {
    /// Returns the severity, where 0 is worst. Groups whose first message has failed rank worst, then groups whose
    /// consumer has not renewed the lease, then all others.
    const fn rank(&self) -> u8 {
        match self.head {
            HeadState::Retrying | HeadState::Unsupported | HeadState::Quarantined | HeadState::Visible => 0,
            HeadState::Leased if self.failures > 0 => 0,
            HeadState::Renewed if self.failures >= RENEWED_FAILURES_MIN => 0,
            HeadState::Leased => 1,
            HeadState::Renewed | HeadState::Asleep => 2,
        }
    }

    /// Returns whether the first message has failed, or its consumer has been silent for too long.
    fn is_stuck(&self, now: Timestamp) -> bool {
        self.rank() == 0 || (self.head == HeadState::Leased && now.since(self.since) >= LEASE_WAIT_MAX)
    }
}

impl Partition {
    /// Performs one step of the search for the groups of a FIFO queue that are stuck behind their first message. The
    /// first step starts at position 0.
    pub fn blocked_groups(&self, key: &QueueKey, from: u32) -> BlockedGroups {
        let queue = self.queue_id(key).and_then(|id| self.queue(id));
        let Some(queue) = queue.filter(|queue| queue.is_fifo() && queue.counters.visible > 0) else {
            return BlockedGroups::default();
        };

        let end = u32::try_from(self.groups.groups.len()).unwrap_or(u32::MAX);
        let to = from.saturating_add(STEP_GROUPS).min(end);
        let inspect = |index: u32| {
            let group = self.groups.get(index);
            if group.queue != queue.id() || group.generation != queue.record.generation || group.messages < 2
            {
                return None;
            }

            let slot = self.groups.head(index)?;
            let blocked = self.blocked_by(queue.id(), self.slab.header(slot).sequence, slot)?;
            blocked.is_stuck(self.clock).then_some(blocked)
        };

        BlockedGroups {
            groups: (from..to).filter_map(inspect).collect(),
            next: (to < end).then_some(to),
        }
    }

    /// Returns the group that is most severely blocked, among the groups of a queue's oldest messages.
    pub(crate) fn blocked_group(&self, id: QueueId) -> Option<BlockedGroup> {
        let queue = self.queue(id).filter(|queue| queue.is_fifo())?;
        if queue.counters.total() < 2 || queue.counters.visible == 0 {
            return None;
        }

        let oldest = queue.entries(Page::After(Sequence(0)), OLDEST_MAX)?;
        let blocked = oldest
            .into_iter()
            .filter_map(|(sequence, slot)| self.blocked_by(id, sequence, slot));
        blocked.min_by_key(|blocked| (blocked.rank(), blocked.since))
    }

    fn blocked_by(&self, id: QueueId, sequence: Sequence, slot: Slot) -> Option<BlockedGroup> {
        let head = self.slab.find(id, sequence, slot)?;
        let is_visible = head.delivery != Delivery::InFlight;
        if (is_visible && self.slab.history(slot).receives_here == 0)
            || self.groups.head(head.group) != Some(slot)
        {
            return None;
        }

        let next = |slot: &Slot| Some(Slot(self.slab.links(*slot).next)).filter(|next| next.0 != NO_SLOT);
        let members = std::iter::successors(Some(slot), next).map(|slot| self.slab.header(slot));
        let mut members = (0_u64..).zip(members).take(OLDEST_MAX).skip(1);
        let (in_flight, first) = members.find(|(_, header)| header.delivery != Delivery::InFlight)?;
        if first.delivery != Delivery::Available {
            return None;
        }

        let job = self.job_in_hand(slot);
        let failures = match &job {
            Some(job) => u32::from(job.failures()) + u32::from(job.crashes),
            None => self
                .slab
                .history(slot)
                .receives_here
                .saturating_sub(u32::from(!is_visible)),
        };

        let state = self.head_state(slot, job.as_ref());
        let group = self.groups.get(head.group);
        (!is_visible || failures > 0 || state == HeadState::Unsupported).then(|| BlockedGroup {
            group: Arc::clone(&group.name),
            sequence,
            waiting: u64::from(group.messages).saturating_sub(in_flight),
            since: self.first_leased(slot).max(first.age_from),
            head: state,
            failures,
            kind: job.as_ref().and_then(|job| job.spec.kind.clone()),
            code: job.as_ref().and_then(last_error),
        })
    }

    fn head_state(&self, slot: Slot, job: Option<&Job>) -> HeadState {
        let header = self.slab.header(slot);
        let is_in = |state| job.is_some_and(|job| job.state == state);
        let wait = job
            .filter(|job| job.state == State::Waiting)
            .and_then(|job| job.current_wait(None, self.wall));
        let reason = wait.map(|wait| wait.reason);

        if is_in(State::Quarantined) {
            HeadState::Quarantined
        } else if reason == Some(WaitReason::Unsupported) {
            HeadState::Unsupported
        } else if header.delivery != Delivery::InFlight {
            HeadState::Visible
        } else if reason == Some(WaitReason::Retry) {
            HeadState::Retrying
        } else if is_in(State::Waiting) {
            HeadState::Asleep
        } else if header.marks & RENEWED != 0 || job.is_some_and(|job| job.is_confirmed) {
            HeadState::Renewed
        } else {
            HeadState::Leased
        }
    }

    /// Returns the time of a message's first receive, by the state clock. The current lease would be misleading,
    /// because a message that keeps failing always has a recent lease.
    fn first_leased(&self, slot: Slot) -> Timestamp {
        let history = self.slab.history(slot);

        // `ChangeLeases` moves `leased_at` to the time of each renewal.
        let is_first_lease_renewed =
            history.receive_count == 1 && self.slab.header(slot).marks & RENEWED != 0;
        if history.receives_here <= 1 && !is_first_lease_renewed {
            return history.leased_at;
        }

        let millis = self
            .wall
            .as_millis()
            .saturating_sub(history.first_received.as_millis());
        history
            .leased_at
            .min(self.clock.minus(Duration::from_millis(millis)))
    }
}

fn last_error(job: &Job) -> Option<Word> {
    let code = if job.crashes > 0 {
        LEASE_EXPIRED
    } else {
        job.error_code()?
    };
    code.parse().ok()
}
