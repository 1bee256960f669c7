//! Decides who gets a job that is about to be delivered. A failing job goes only to a worker that has its failure hook,
//! and a job whose lifetime is over goes to no handler.
//!
//! A hook is no attempt, so no rate or hold delays it. Each queue lists its due hooks, to find them in blocked groups.

use std::collections::BTreeSet;

use job_core::{Hooks, RowId, State, Verdict, WaitReason};
use types::{QueueId, Slot};

use crate::messages::header::Delivery;
use crate::{Claimant, Effect, Partition, Queue};

/// Maximum number of due hooks that are inspected to find one whose group has a free slot.
const INSPECTED_HOOKS_MAX: usize = 64;

/// The way in which a receive can take an available job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offer {
    /// The job can be delivered.
    Deliverable {
        /// Whether a claim must return no other job with it.
        is_alone: bool,
    },
    /// The job's lifetime is over.
    Stale(RowId),
    /// Only the job's failure hook is left, and the receiver does not have it.
    ForOthers(RowId),
}

impl Partition {
    /// Returns how a receive by `worker` can take the job in `row`.
    pub(crate) fn offer_of(&self, row: RowId, worker: Option<&Claimant>) -> Offer {
        let job = self.jobs.read(row).job;
        if job.is_stale(self.moment()) {
            Offer::Stale(row)
        } else if job.is_failing()
            && !worker.is_some_and(|worker| worker.has_hook_for(job.spec.kind.as_ref()))
        {
            Offer::ForOthers(row)
        } else {
            Offer::Deliverable {
                is_alone: worker.is_some() && job.is_claimed_alone(),
            }
        }
    }

    /// Hides a failing job for a while, so that a worker with its hook can get it. If none has come for too long, gives
    /// the job up, and forgets the queue's hooks until workers declare them again.
    pub(crate) fn leave_to_hook(&mut self, slot: Slot, row: RowId) {
        let id = self.slab.header(slot).queue;
        let verdict = self.update_job(row, |job, now| job.pass_hook(now));
        self.apply_verdict(slot, verdict);

        if !matches!(verdict, Verdict::Delay(_)) {
            self.set_hooks(id, None);
        }
    }

    /// Returns whether any job of a queue waits for its failure hook.
    pub fn has_failing_jobs(&self, id: QueueId) -> bool {
        self.queue(id).is_some_and(Queue::has_jobs)
            && self.jobs.wait_counts(self.home(id))[WaitReason::OnFailure as usize] > 0
    }

    /// Returns the oldest message whose failure hook can run now, if a rate or a hold may keep a receive from finding it.
    #[inline]
    pub fn next_exempt_hook(&self, id: QueueId) -> Option<Slot> {
        let queue = self.queue(id).filter(|queue| !queue.due_hooks.is_empty())?;
        let may_block = queue.limits().rate.is_some() || queue.has_blocked_groups();
        if !may_block || queue.is_paused || queue.is_at_limit() || queue.free_slots() == 0 {
            return None;
        }

        let most = queue.limits().concurrency_per_group.unwrap_or(u32::MAX);
        let mut oldest = queue.due_hooks.iter().take(INSPECTED_HOOKS_MAX);
        oldest.find_map(|&(_, slot)| {
            let group = self.slab.header(slot).group;
            let has_slot = if queue.is_fifo() {
                self.groups.head(group) == Some(slot) && self.room_in_fifo_group(group, most) > 0
            } else {
                self.is_below_limit(group, most)
            };
            has_slot.then_some(slot)
        })
    }

    /// Returns whether a live message is available, and only the failure hook of its job is left to run.
    pub(crate) fn has_due_hook(&self, slot: Slot) -> bool {
        // Most available jobs are queued, which shows without decoding the job.
        let is_failing = |row| self.jobs.state(row) != State::Queued && self.jobs.read(row).job.is_failing();
        self.slab.header(slot).delivery == Delivery::Available
            && self.job_at_home(slot).is_some_and(is_failing)
    }

    /// Updates the due hooks of a queue, after a live message or its job has changed.
    pub(crate) fn list_hook(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        let is_due = self.has_due_hook(slot);
        let queue = self.queues.get_mut(&header.queue);
        let due_hooks = &mut queue.expect("a live message has a queue").due_hooks;

        if !is_due {
            due_hooks.remove(&(header.sequence, slot));
            return;
        }

        // One receive is woken, never two: a worker without the hook would otherwise get ahead of the other each time.
        let wake = Effect::Available(header.queue);
        if due_hooks.insert((header.sequence, slot)) && self.effects.last() != Some(&wake) {
            self.effects.push(wake);
        }
    }

    /// Panics if the due hooks of a queue are listed wrongly.
    pub(crate) fn check_hooks(&self) {
        let slots = self.jobs.slots();
        let due: BTreeSet<_> = slots
            .filter(|slot| self.is_live(*slot) && self.has_due_hook(*slot))
            .collect();
        let listed = self.queues.values().flat_map(|queue| &queue.due_hooks);
        assert_eq!(due, listed.map(|(_, slot)| *slot).collect(), "the due hooks");
    }

    /// Returns whether a claim declares a failure hook that its queue does not know yet.
    pub fn lacks_hooks(&self, id: QueueId, worker: &Claimant) -> bool {
        worker.hooks.as_deref().is_some_and(|declared| {
            let known = self.queue(id).map(|queue| queue.hooks());
            known.is_some_and(|known| known.is_none_or(|known| !known.includes(declared)))
        })
    }

    /// Adds the failure hooks of a worker to those of its queue.
    pub(crate) fn declare_hooks(&mut self, id: QueueId, worker: &Claimant) {
        if self.lacks_hooks(id, worker)
            && let Some(declared) = worker.hooks.as_deref()
        {
            let known = self.queues[&id].hooks().unwrap_or(declared);
            self.set_hooks(id, Some(known.union(declared)));
        }
    }

    fn set_hooks(&mut self, id: QueueId, hooks: Option<Hooks>) {
        let queue = self.queues.get_mut(&id).expect("the caller found the queue");
        queue.change_worker_state(|state| state.hooks = hooks);
        self.accounts.recount_own(queue);
    }

    /// Gives a job that fails without a worker the failure hook that its queue knows for its kind.
    pub(crate) fn inherit_hook(&mut self, row: RowId) {
        let Some(hooks) = self.queues[&self.jobs.home(row).queue].hooks() else {
            return;
        };

        let job = self.jobs.read(row).job;
        if hooks.covers(job.spec.kind.as_ref()) {
            self.update_job(row, |job, _| job.extras_mut().has_hook = true);
        }
    }
}
