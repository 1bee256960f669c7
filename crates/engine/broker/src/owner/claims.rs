//! Chooses the queue to receive from, for queues with job limits and for workers that claim from several queues.
//!
//! The choice accounts for the messages that in-flight receives will take. Otherwise, when a limit allows one more job
//! to start, every waiting worker would journal a receive. Likewise, a single job in the most urgent queue would draw
//! every worker away from the next queue.

use queue_core::{Command, EntryEncoder};
use types::{QueueId, QueueKey, QueueName, Timestamp, limits};

use crate::deliveries::{Choice, Waiter};
use crate::owner::batch::Origin;
use crate::owner::state::{Owner, missing};
use crate::protocol::Reply;
use crate::scheduler::COMMAND_WORK;

impl<R> Owner<R> {
    /// Checks admission for the additional queues of a worker's claim, and appends those queues after the claim's first
    /// queue.
    pub(super) fn admit_choice(
        &mut self,
        waiter: &mut Waiter<R>,
        others: Box<[QueueName]>,
    ) -> Result<(), Reply> {
        let mut queues = vec![waiter.queue];
        for name in others {
            let tenant = waiter.tenant;
            let id = self
                .partition
                .queue_id(&QueueKey { tenant, name })
                .ok_or_else(missing)?;
            let (capacity, state) = self.capacity_mut();
            capacity.admit_job_growth(state, id)?;
            queues.push(id);
        }

        waiter.choice = Some(Box::new(Choice {
            queues,
            has_tried: false,
        }));
        Ok(())
    }

    /// Journals the failure hooks of a claim for each of its queues that does not know them yet. A claim that finds no
    /// job is not journaled, but a job that expires later has to wait for its hook.
    pub(super) fn declare_hooks(&mut self, waiter: &Waiter<R>, encoder: &mut EntryEncoder<'_>) {
        let Some(worker) = &waiter.worker else {
            return;
        };

        for &queue in waiter.queues() {
            if self.partition.lacks_hooks(queue, worker) {
                let declaration = Command::Receive {
                    queue,
                    max: 0,
                    visibility_timeout_seconds: None,
                    is_long_poll: true,
                    attempt: None,
                    name: 0,
                    worker: Some(worker.clone()),
                };
                self.push(declaration, Origin::Nobody, encoder);
            }
        }
    }

    /// Sets `waiter.queue` to the first of the receive's queues that may have a message available, and returns whether
    /// there is such a queue. If not, and the receive can wait (`is_short` is false), sets an alarm for each
    /// rate-limited queue.
    pub(super) fn choose(&mut self, waiter: &mut Waiter<R>, is_short: bool, at: Timestamp) -> bool {
        // Decide whether a due timer counts as a possible message (`settles`). A waiting receive can rely on a tick to
        // run due timers. But a claim must not skip a more urgent queue just because no tick has run yet.
        let (settles, counts_others) = match &waiter.choice {
            Some(choice) => (!choice.has_tried, true),
            None => (is_short, !is_short),
        };

        let may_find = |id: &QueueId| {
            let Some(queue) = self.partition.queue(*id) else {
                return false;
            };
            let has_more = || {
                let asked = if counts_others {
                    self.batches.requested_from(*id)
                } else {
                    0
                };
                self.partition.can_start_more_than(*id, asked, at)
            };
            let may_start = || {
                queue.rate_limited_until(at).is_none()
                    && ((self.partition.has_available(*id) && has_more())
                        || (settles && self.has_due_timer(queue, at)))
            };
            !self.deliveries.is_peeked(*id) && (may_start() || self.partition.next_exempt_hook(*id).is_some())
        };

        if let Some(id) = waiter.queues().iter().copied().find(may_find) {
            waiter.queue = id;
            return true;
        }

        // Cap the alarm at the longest wait of a receive, so that the alarm of a deleted queue does not stay for a day.
        let latest = at.plus_seconds(*limits::WAIT_SECONDS.end());
        for id in waiter.queues().iter().filter(|_| !is_short) {
            if let Some(until) = self
                .partition
                .queue(*id)
                .and_then(|queue| queue.rate_limited_until(at))
            {
                self.deliveries.wake_at(*id, until.min(latest));
            }
        }
        false
    }

    /// Charges a claim of more than ten jobs as much batch work as the equivalent number of ten-message receives.
    pub(super) fn count_claim(&self, waiter: &Waiter<R>, encoder: &mut EntryEncoder<'_>) {
        if waiter.max > limits::RECEIVE_MESSAGES_MAX
            && let Some(queue) = self.partition.queue(waiter.queue)
        {
            let visible = u32::try_from(queue.counters().visible).unwrap_or(u32::MAX);
            let receives = waiter.max.min(visible) / limits::RECEIVE_MESSAGES_MAX;
            encoder.add_work(receives as usize * COMMAND_WORK);
        }
    }
}
