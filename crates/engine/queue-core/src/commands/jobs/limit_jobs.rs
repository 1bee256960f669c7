//! LimitJobs: replaces the job limits of a queue. Running jobs continue, and recent deliveries still count against the
//! rate limit.

use std::sync::Arc;

use types::QueueId;

use crate::queues::limiter::Limiter;
use crate::{Effect, JobLimits, Outcome, Partition, QueueError};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    id: QueueId,
    limits: JobLimits,
) -> Result<Outcome, QueueError> {
    partition.note_hold(id);
    let queue = partition.queues.get_mut(&id).ok_or(QueueError::NoSuchQueue)?;

    let before = queue
        .record
        .limiter
        .take()
        .map(Arc::unwrap_or_clone)
        .unwrap_or_default();
    if limits != JobLimits::default() {
        queue.record.limiter = Some(Arc::new(Limiter {
            limits,
            window: limits.rate.map(|_| before.window).unwrap_or_default(),
            ..Limiter::default()
        }));
    }

    // The old rate limit no longer blocks jobs, so move a future `held_until` back to the current time.
    queue.record.held_until = queue.record.held_until.map(|until| until.min(partition.clock));
    partition.accounts.recount_own(queue);

    let generation = queue.record.generation;
    for index in before.held_groups {
        // The group may have been removed, and its index reused by another group.
        let group = partition.groups.groups.get(index as usize);
        if group.is_some_and(|group| (group.queue, group.generation) == (id, generation)) {
            partition.refresh_group(index);
        }
    }

    if limits.rate_per_group != before.limits.rate_per_group {
        partition.settle_throttles(id);
    }
    partition.time_quarantine(id);

    partition.note_hold(id);
    if partition.has_available(id) {
        partition.effects.push(Effect::Available(id));
    }
    Ok(Outcome::Done)
}
