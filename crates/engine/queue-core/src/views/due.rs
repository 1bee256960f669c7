//! Measures how long a queue's oldest due message has been waiting for a consumer.
//!
//! A message is due while it is visible, even during a pause or under a limit. In a FIFO queue, a message is not due
//! while the first job of its group is waiting, because no consumer could receive the message.

use std::cmp::Reverse;
use std::time::Duration;

use job_core::State;
use types::{QueueId, Sequence, Slot, Timestamp, WallTime, limits};

use crate::messages::header::{Delivery, RetentionState};
use crate::messages::slab::{LineOwner, NO_SLOT};
use crate::queues::limits::waits_in_flight;
use crate::queues::order::Order;
use crate::{Page, Partition};

/// Number of a FIFO queue's oldest messages that are searched for a due message.
const OLDEST_MAX: usize = 128;

impl Partition {
    /// Returns how long the oldest due message has been due, and the message's slot. Only three messages are
    /// compared: the next to expire, the next to be received, and the first of those that these two can hide.
    pub(super) fn oldest_due(&mut self, id: QueueId) -> Option<(Duration, Slot)> {
        let queue = self.queues.get_mut(&id)?;
        let expiring = queue.oldest(&self.slab).map(|(_, slot)| slot);
        let slots = match &mut queue.order {
            Order::Standard(standard) => [
                expiring,
                standard.line.peek(LineOwner::Queue, &mut self.slab, id),
                // The other two messages may have just ended a delay.
                standard.line.peek_fresh(&self.slab, id),
            ],
            Order::Fifo(fifo) => {
                let next = fifo
                    .ready
                    .values()
                    .next()
                    .and_then(|group| self.groups.head(*group));
                [
                    expiring.and_then(|slot| self.first_due_in_group(slot)),
                    next,
                    self.first_due_in_any_group(id),
                ]
            }
        };

        slots
            .into_iter()
            .flatten()
            .filter_map(|slot| Some((self.time_due(slot)?, slot)))
            .min_by_key(|(wait, slot)| (Reverse(*wait), *slot))
    }

    /// Returns how long a message has been due; `None` if it is not due.
    fn time_due(&self, slot: Slot) -> Option<Duration> {
        let wait = self.clock.since(self.due_from(slot)?);
        Some(wait.max(self.time_past_plan(slot).unwrap_or_default()))
    }

    /// Returns the time since the planned end of a job's delay, backoff or snooze. The job's `age_from` restarts only
    /// when a command makes the job available, which after an outage is long after the planned time.
    fn time_past_plan(&self, slot: Slot) -> Option<Duration> {
        let header = self.slab.header(slot);
        let job = self.jobs.read(self.job_at_home(slot)?).job;
        // In a FIFO queue, a new job may have been blocked by its group since its delay ended.
        if job.state == State::Queued && self.queue(header.queue)?.is_fifo() {
            return None;
        }

        // The planned time may precede the submission, or a later event such as a replacement.
        let planned = job.current_wait(None, WallTime::default())?.until?;
        let due = planned.max(header.sent).max(job.events.iter().last()?.at);
        Some(Duration::from_millis(
            self.wall.as_millis().saturating_sub(due.as_millis()),
        ))
    }

    /// Returns the first due message among a FIFO queue's oldest. That message may wait behind a message in flight, in
    /// a group that is neither the next to expire nor the next to be served.
    fn first_due_in_any_group(&self, id: QueueId) -> Option<Slot> {
        let queue = self.queue(id)?;
        if queue.counters.visible == 0 || queue.counters.in_flight == 0 {
            return None;
        }

        let oldest = queue.entries(Page::After(Sequence(0)), OLDEST_MAX)?;
        oldest.into_iter().find_map(|(sequence, slot)| {
            if self.slab.find(id, sequence, slot)?.delivery != Delivery::Available {
                return None;
            }
            self.first_due_in_group(slot)
        })
    }

    /// Returns the first message of a FIFO group, starting at `slot`, that is not in flight. Returns `None` if the
    /// group is blocked by a waiting first job.
    fn first_due_in_group(&self, slot: Slot) -> Option<Slot> {
        let head = self.groups.head(self.slab.header(slot).group)?;
        if waits_in_flight(self.slab.header(head)) {
            return None;
        }
        let next = |slot: &Slot| Some(Slot(self.slab.links(*slot).next)).filter(|next| next.0 != NO_SLOT);
        // Bound the search by the number of messages that one SQS receive can take from the group.
        std::iter::successors(Some(slot), next)
            .take(limits::RECEIVE_MESSAGES_MAX as usize + 1)
            .find(|slot| self.slab.header(*slot).delivery != Delivery::InFlight)
    }

    /// Returns the time at which a message became due (ready for a consumer); `None` if it is not due. A job's
    /// `age_from` restarts when the job becomes due, but a plain message's includes its initial delay.
    fn due_from(&self, slot: Slot) -> Option<Timestamp> {
        let header = self.slab.header(slot);
        let history = self.slab.history(slot);
        if !self.is_live(slot)
            || header.aging == RetentionState::Paused
            || header.delivery != Delivery::Available
        {
            return None;
        }

        if header.is_job || history.receive_count > 0 {
            return Some(header.age_from);
        }
        Some(header.age_from.max(history.visible_at.min(self.clock)))
    }
}
