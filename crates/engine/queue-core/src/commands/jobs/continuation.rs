//! Continuations. A job that succeeds can submit new jobs (follow-ups), and a follow-up marked as a continuation
//! restarts the same job instead. The job stays open under the same id, and takes the follow-up's message and options.

use job_core::{Lease, NewJob, PartName, RowId, Verdict};
use types::{QueueId, Slot};

use super::job;
use crate::commands::messages::enqueue;
use crate::{
    Context, Effect, EnqueueEntry, JobAnswer, Partition, PayloadId, QueueError, SourceSubscription, Success,
    WorkerReport,
};

/// The follow-up of a [`Success`] that continues the job instead of submitting a new job.
pub(super) struct Continuation<'a> {
    /// Index of the continuation among the follow-ups.
    pub(super) position: u32,
    queue: QueueId,
    row: RowId,
    /// Slot of the job's current message, which the continuation's message replaces.
    message: Slot,
    success: &'a Success,
    entry: &'a EnqueueEntry,
    pub(super) new: &'a NewJob,
    read_signals: &'a [PartName],
}

impl<'a> Continuation<'a> {
    /// Returns the continuation among the follow-ups of `success`, if any. If the message is not a job, all follow-ups
    /// are ordinary ones.
    pub(super) fn find(
        partition: &Partition,
        queue: QueueId,
        message: Slot,
        success: &'a Success,
    ) -> Option<Self> {
        (0..).zip(&success.follow_ups).find_map(|(position, follow_up)| {
            let entry = &follow_up.entry;
            let new = follow_up.entry.job.as_deref()?;
            let read_signals = new.read_signals()?;
            let row = partition.job_at_home(message)?;
            let is_own = follow_up.queue == partition.queues[&queue].key().name
                && new.spec.id == success.id
                && partition.job_row(queue, &success.id) == Some(row);
            is_own.then_some(Self {
                position,
                queue,
                row,
                message,
                success,
                entry,
                new,
                read_signals,
            })
        })
    }

    /// Returns whether another job holds the unique key that the continuation requests.
    pub(super) fn lacks_key(&self, partition: &Partition) -> bool {
        let key = self.new.extras.unique_key.as_ref();
        let holder = key.and_then(|key| partition.key_holder(self.queue, key));
        holder.is_some_and(|holder| holder.spec.id != self.success.id)
    }

    /// Continues the job, or ends the job if its cancellation was requested. The caller has validated the follow-up,
    /// but not the lease.
    pub(super) fn apply(&self, partition: &mut Partition, context: Context) -> Result<JobAnswer, QueueError> {
        let row = self.row;
        let handle = &self.success.handle;
        let before = partition.jobs.read(row).job;

        if !job::holds_lease(partition, self.message, &before, handle) {
            return Ok(job::answer_after_lease(
                partition,
                row,
                handle,
                &WorkerReport::Succeed(None),
            ));
        }

        // Free the unique key first if its holder is a quarantined job whose message was just purged.
        partition.settled_key_holder(self.queue, self.new.extras.unique_key.as_ref());
        let max_attempts = partition.default_max_attempts(self.queue);
        let lease = Lease::from(handle.token);

        let verdict = partition.update_job(row, |job, now| {
            job.continue_as(self.new.clone(), max_attempts, lease, now)
        });
        match verdict {
            Ok(Verdict::Keep) => {
                partition
                    .jobs
                    .begin_round(row, &before, self.read_signals, partition.level);
                self.replace_message(partition, context)?;
                job::count_deleted(partition, self.queue);
            }
            Ok(verdict) => partition.apply_verdict(self.message, verdict),
            Err(_) => {}
        }
        Ok(job::answer(partition, row, verdict.map(drop)))
    }

    fn replace_message(&self, partition: &mut Partition, context: Context) -> Result<(), QueueError> {
        // Strip the job from the entry, or the enqueue would be treated as a duplicate submission.
        let plain = EnqueueEntry {
            job: None,
            delay_seconds: Some(enqueue::delay(
                &partition.queues[&self.queue],
                self.entry,
                context,
            )),
            ..self.entry.clone()
        };

        let ordinal = context.ordinal + self.position;
        let added = enqueue::add(
            partition,
            Context { ordinal, ..context },
            self.queue,
            &plain,
            None,
            SourceSubscription::DIRECT,
        )?;

        if let Some(slot) = added.slot {
            let ordinal = PayloadId::place(ordinal);
            partition.effects.push(Effect::Stored { slot, ordinal });
            partition.jobs.carry(self.row, slot);
            partition.swap_messages(self.row, Some(self.message), slot);
            partition.note_delay(self.row, slot);
            partition.recount_jobs(self.queue);
        }
        Ok(())
    }
}
