//! Decides who gets a job that is about to be delivered. A failing job goes only to a worker that has its failure hook,
//! and a job whose lifetime is over goes to no handler.

use job_core::{Hooks, RowId, Verdict, WaitReason};
use types::{QueueId, Slot};

use crate::{Claimant, Partition, Queue};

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
        let has_jobs = self.queue(id).is_some_and(Queue::has_jobs);
        has_jobs && self.jobs.wait_counts(self.home(id))[WaitReason::OnFailure as usize] > 0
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
