//! Enqueue: adds messages to a queue, with one result per message.
//!
//! `apply` runs the checks that reject the whole command, and then calls `add` for each message.

use types::QueueId;

use crate::messages::enqueue_entry::EnqueueEntry;
use crate::messages::header::{Delivery, Header, RetentionState};
use crate::messages::history::NO_HISTORY;
use crate::queues::deduplication::{self, AcceptedSend, Key};
use crate::queues::queue::Queue;
use crate::{Context, EnqueuedMessage, Outcome, Partition, QueueError, Quota, SourceSubscription, legacy};

/// Maximum number of expired deduplication ids that one send removes.
pub(in crate::commands) const FORGET_MAX: u32 = 64;

/// Validates a batch of messages, checks the account's quotas, and adds the messages in order.
#[inline(always)] // With two callers, the compiler would not inline this, and every send would pay for a call.
pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    id: QueueId,
    entries: &[EnqueueEntry],
) -> Result<Outcome, QueueError> {
    let clock = partition.clock;
    let queue = partition.queues.get_mut(&id).ok_or(QueueError::NoSuchQueue)?;
    let is_fifo = queue.is_fifo();
    if is_fifo {
        // Remove more expired ids than a send can add, so that the deduplication table shrinks after a burst.
        queue.deduplication.forget(clock, FORGET_MAX);
        partition.accounts.recount_ids(queue);
    }

    // From level 11 on, a FIFO batch is rejected as a whole. Otherwise later messages would overtake a rejected message
    // that the sender retries.
    let max_bytes = queue.attributes().maximum_message_bytes;
    let is_whole =
        is_fifo && partition.level >= legacy::LEVEL_11 && !entries.iter().any(EnqueueEntry::is_job_call);
    if is_whole && entries.iter().any(|entry| entry.size_bytes > max_bytes) {
        return Err(QueueError::MessageTooLong { max_bytes });
    }
    if is_whole && entries.iter().any(|entry| partition.is_other_job(id, entry)) {
        return Err(QueueError::JobConflict);
    }

    let queue = &partition.queues[&id];
    // The deduplication key of each message. For a standard queue the vector stays empty and does not allocate.
    let mut keys = Vec::new();
    for entry in entries {
        let key = check(queue, entry)?;
        if is_fifo {
            keys.push(key);
        }
    }

    let keys = keys.iter().copied().chain(std::iter::repeat(None));
    check_quotas(partition, queue, entries, keys.clone())?;

    let mut results = Vec::with_capacity(entries.len());
    for (ordinal, (entry, key)) in (context.ordinal..).zip(entries.iter().zip(keys)) {
        results.push(add(
            partition,
            Context { ordinal, ..context },
            id,
            entry,
            key,
            SourceSubscription::DIRECT,
        ));
    }

    if is_fifo && let Some(queue) = partition.queues.get_mut(&id) {
        partition.accounts.recount_ids(queue);
    }
    Ok(Outcome::Enqueued(results))
}

impl Partition {
    /// Returns whether every message is a duplicate of an earlier message or job, so that none would be added.
    pub fn are_repeated(&self, queue: QueueId, entries: &[EnqueueEntry]) -> bool {
        let is_repeated = |queue: &Queue, entry: &EnqueueEntry| {
            let key = check(queue, entry).ok().flatten();
            key.is_some_and(|key| queue.deduplication.find(&key, self.clock).is_some())
                || self.is_known_job(queue.id(), entry)
        };
        let queue = self.queue(queue);
        queue.is_some_and(|queue| entries.iter().all(|entry| is_repeated(queue, entry)))
    }
}

/// Rejects the whole batch if its new messages (duplicates excluded) would exceed the account's message or byte quota.
#[inline(always)]
fn check_quotas(
    partition: &Partition,
    queue: &Queue,
    entries: &[EnqueueEntry],
    keys: impl Iterator<Item = Option<Key>>,
) -> Result<(), QueueError> {
    let id = queue.id();
    let accounts = &partition.accounts;
    let tenant = queue.key().tenant;

    if accounts.room(tenant, Quota::Messages).is_none() && accounts.room(tenant, Quota::Bytes).is_none() {
        return Ok(());
    }

    let is_new = |(entry, key): &(&EnqueueEntry, Option<Key>)| {
        key.is_none_or(|key| queue.deduplication.find(&key, partition.clock).is_none())
            && !partition.is_known_job(id, entry)
    };
    let new = entries.iter().zip(keys).filter(is_new);
    let (messages, bytes) = new.fold((0, 0), |(messages, bytes), (entry, _)| {
        (messages + 1, bytes + entry.content.len() as u64)
    });

    partition.check_quota(tenant, Quota::Messages, messages)?;
    partition.check_quota(tenant, Quota::Bytes, bytes)
}

/// Checks that a message has the group and deduplication id that the queue's type requires. An error rejects the whole
/// command. Returns the deduplication key for a plain message of a FIFO queue.
#[inline(always)]
pub(in crate::commands) fn check(queue: &Queue, entry: &EnqueueEntry) -> Result<Option<Key>, QueueError> {
    let Some(fifo) = &queue.attributes().fifo else {
        return if entry.deduplication.is_some() {
            Err(QueueError::WrongQueueType)
        } else {
            Ok(None)
        };
    };

    let group = entry.group.as_deref().ok_or(QueueError::WrongQueueType)?;
    // A job is deduplicated by its job id, which is remembered for longer than a deduplication id.
    if entry.job.is_some() {
        return Ok(None);
    }

    let given = entry
        .deduplication
        .as_ref()
        .ok_or(QueueError::MissingDeduplicationId)?;
    deduplication::key(
        fifo.effective_scope,
        fifo.content_based_deduplication,
        group,
        given,
    )
    .map(Some)
    .ok_or(QueueError::MissingDeduplicationId)
}

/// Adds one message to a queue. For a duplicate, adds nothing and returns the original send's result with `slot` set to
/// `None`.
pub(in crate::commands) fn add(
    partition: &mut Partition,
    context: Context,
    id: QueueId,
    entry: &EnqueueEntry,
    key: Option<Key>,
    via: SourceSubscription,
) -> Result<EnqueuedMessage, QueueError> {
    let clock = partition.clock;
    let queue = partition.queues.get_mut(&id).ok_or(QueueError::NoSuchQueue)?;

    let max_bytes = queue.attributes().maximum_message_bytes;
    if entry.size_bytes > max_bytes {
        return Err(QueueError::MessageTooLong { max_bytes });
    }

    if let Some(job) = &entry.job
        && let Some(before) = partition.submitted_before(id, entry, job)
    {
        return before;
    }

    let queue = partition.queues.get_mut(&id).ok_or(QueueError::NoSuchQueue)?;
    if let Some(first) = key.and_then(|key| queue.deduplication.find(&key, clock)) {
        let repeated = EnqueuedMessage {
            message_id: first.message_id,
            sequence: first.sequence,
            slot: None,
        };
        queue.totals.deduplicated += 1;
        return Ok(repeated);
    }

    let delay_seconds = delay(queue, entry, context);
    let sequence = queue.take_sequence();
    queue.totals.sent += 1;
    if let Some(key) = key {
        queue.deduplication.remember(AcceptedSend {
            key,
            at: clock,
            message_id: entry.message_id,
            sequence,
        });
    }

    if queue.is_unread && (via == SourceSubscription::DIRECT || entry.job.is_some()) {
        partition.mark_as_used(id);
    }

    // Only the header is kept in memory. The content stays in the log, where `index` and `ordinal` locate it.
    let group = partition.group_for(id, entry.group.as_deref());
    let header = Header {
        sequence,
        queue: id,
        index: context.index,
        ordinal: context.ordinal,
        content_bytes: u32::try_from(entry.content.len()).unwrap_or(u32::MAX),
        sent: context.wall,
        age_from: clock,
        group,
        history: NO_HISTORY,
        delivery: initial_delivery(delay_seconds),
        marks: 0,
        is_job: false,
        aging: RetentionState::Steady,
        via,
    };

    let slot = partition.insert(header, partition.ends_after(delay_seconds));
    entry.job.iter().for_each(|job| partition.submit(slot, job));
    Ok(EnqueuedMessage {
        message_id: entry.message_id,
        sequence,
        slot: Some(slot),
    })
}

const fn initial_delivery(delay_seconds: u32) -> Delivery {
    if delay_seconds > 0 {
        Delivery::Delayed
    } else {
        Delivery::Available
    }
}

/// Returns the delay in seconds until a new message can be received.
pub(in crate::commands) fn delay(queue: &Queue, entry: &EnqueueEntry, context: Context) -> u32 {
    match entry.job.as_ref().and_then(|job| job.spec.run_at) {
        // The delay is computed from the leader's clock, not from the clock of the node that accepted the request.
        Some(run_at) if !queue.is_fifo() => {
            let millis = run_at.as_millis().saturating_sub(context.wall.as_millis());
            u32::try_from(millis.div_ceil(1_000)).unwrap_or(u32::MAX)
        }
        Some(_) | None => queue.delay_of(entry),
    }
}
