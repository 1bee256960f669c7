//! Replay: copies a range of a topic's archive to one subscription, a batch at a time.
//!
//! The range is fixed when the replay starts, and every later message is a live one, so there is neither a gap nor an
//! overlap. A standard queue gets its live messages as usual. The live messages of a FIFO queue are withheld in an
//! internal queue until the range is copied. They are ordinary copies, which are never evicted, and they are released
//! however the replay ends.

use std::ops::Range;

use types::{MessageId, QueueId, Sequence, Slot, TopicKey};

use super::archive::create_internal_queue;
use crate::messages::header::{Delivery, Header, NO_GROUP};
use crate::queues::queue::Role;
use crate::{
    Audience, DeniedQueues, Effect, LossCause, LossSite, Obstacle, Partition, Queue, QueueError,
    REPLAY_BATCH, ReplayBatch, ReplayFailure, ReplayMode, ReplayRequest, SAFE_DEFAULTS_LEVEL,
    SourceSubscription, Subscription, Topic, TopicError, TopicReplay, TopicReplayStatus,
};

/// Checks that a replay to `subscription` can start, and returns the range of its messages.
pub(super) fn check(
    partition: &Partition,
    key: &TopicKey,
    subscription: &Subscription,
    request: &ReplayRequest,
) -> Result<Range<Sequence>, QueueError> {
    let range = partition.archived_range(key, (request.from, request.to), partition.wall)?;

    // A new webhook has no queue yet, because the queue is created with the subscription.
    if subscription.owns_queue && subscription.queue.is_none() && !subscription.is_pending {
        return Ok(range);
    }
    if !subscription.receives() {
        return Err(TopicError::NotReceiving.into());
    }

    match partition.queue_of(key, subscription.queue.as_ref()) {
        None => Err(QueueError::NoSuchQueue),
        Some(queue) if queue.is_fifo() && !key.name.is_fifo() => Err(QueueError::WrongQueueType),
        Some(_) => Ok(range),
    }
}

/// Starts a replay, in place of the subscription's earlier replay.
pub(super) fn start(
    partition: &mut Partition,
    topic: &Topic,
    number: u32,
    request: &ReplayRequest,
) -> Result<(), QueueError> {
    let subscription = topic.subscriptions.get(&number);
    let subscription = subscription.ok_or(TopicError::NoSuchSubscription)?;
    let archive = partition.archive_of(&topic.key)?;
    let id = archive.settings.queue;

    let earlier = archive.replays.get(&number);
    if earlier.is_some_and(|earlier| earlier.request.id == request.id) {
        return Ok(());
    }
    let mut withheld = earlier.and_then(|earlier| earlier.withheld);

    // The messages of a pause are newer than the withheld ones, so they can be replayed only after those.
    let may_have_paused = earlier.is_some_and(|earlier| {
        let is_cancelled = earlier.status == TopicReplayStatus::Cancelled;
        (earlier.request.pauses() || is_cancelled)
            && earlier.request.to.is_some_and(|to| to <= partition.wall)
    });
    let first_withheld = withheld.and_then(|queue| first_of(partition, queue));
    if may_have_paused && first_withheld.is_some() {
        return Err(TopicError::ReplayEnding.into());
    }

    // A replay that ends without a pause would resume the subscription, and skip the messages of the pause.
    if let Some(earlier) = earlier.filter(|earlier| earlier.pauses_at(partition.wall))
        && let Some(paused_from) = earlier.request.to
        && request.to.is_some()
        && !request.pauses()
    {
        return Err(TopicError::Paused(paused_from).into());
    }

    let mut range = check(partition, &topic.key, subscription, request)?;
    let target = partition.queue_of(&topic.key, subscription.queue.as_ref());
    let target = target.ok_or(QueueError::NoSuchQueue)?;
    let target_id = target.id();
    let target = target.key().name.clone();

    // The live messages that the earlier replay has withheld are still to be delivered, so leave them out of the range.
    if let Some((_, first)) = first_withheld {
        let live = partition.first_archived(id, |header| header.payload() >= first.payload());
        range = range.start.min(live)..range.end.min(live);
    }
    if target.is_fifo() && withheld.is_none() {
        withheld = Some(create_internal_queue(
            partition,
            &topic.key,
            Role::Withheld,
            u32::MAX,
        ));
    }

    let replay = TopicReplay {
        request: effective_request(partition, id, request),
        target,
        status: TopicReplayStatus::Running,
        next: range.start,
        range,
        withheld,
        delivered: 0,
        filtered: 0,
        undeliverable: 0,
        started: partition.wall,
        updated: partition.wall,
    };
    partition.mark_as_used(target_id);
    partition.archive_mut(id).replays.insert(number, replay);
    Ok(())
}

/// Returns a request as its replay stores it. As at AWS, an end pauses the subscription only if the archive `id` has a
/// message at or after that end.
fn effective_request(partition: &Partition, id: QueueId, request: &ReplayRequest) -> ReplayRequest {
    let newest = partition.queues[&id].newest(&partition.slab);
    let meets_end = newest
        .zip(request.to)
        .is_some_and(|(newest, to)| newest.sent >= to);

    let mut request = request.clone();
    if request.pauses() && !meets_end && partition.level >= SAFE_DEFAULTS_LEVEL {
        request.mode = ReplayMode::Continue;
    }
    request
}

/// Cancels a subscription's replay, and resumes the subscription if the replay has paused it. With `only`, a replay
/// that has another id is left alone.
pub(super) fn cancel(partition: &mut Partition, topic: &Topic, number: u32, only: Option<MessageId>) {
    let Some((id, mut replay)) = find(partition, topic, number) else {
        return;
    };
    if only.is_some_and(|only| only != replay.request.id) {
        return;
    }

    if replay.status == TopicReplayStatus::Running {
        replay.status = TopicReplayStatus::Cancelled;
        replay.updated = partition.wall;
    }
    replay.request.mode = ReplayMode::Continue;
    replay.request.policy = None;
    store(partition, (topic, id), number, replay);
}

/// Copies the next batch of a replay. Once no archived message is left, releases a batch of the live messages.
pub(super) fn advance(partition: &mut Partition, topic: &Topic, batch: &ReplayBatch) {
    let Some((id, mut replay)) = find(partition, topic, batch.number) else {
        return;
    };
    if replay.request.id != batch.id || replay.next != batch.from || !replay.is_active() {
        return;
    }

    if !replay.next_batch().is_empty() {
        if let Err(failure) = copy_archived(partition, (topic, id), &mut replay, batch) {
            replay.status = TopicReplayStatus::Failed(failure);
        }
        if replay.next != batch.from || replay.next_batch().is_empty() {
            replay.updated = partition.wall;
        }
    }

    if replay.next_batch().is_empty() {
        release_withheld(partition, &topic.key, &mut replay);
        if replay.status == TopicReplayStatus::Running && replay.withheld.is_none() {
            replay.status = TopicReplayStatus::Completed;
        }
        replay.updated = partition.wall;
    }
    store(partition, (topic, id), batch.number, replay);
}

/// Returns the id of a topic's archive, and a copy of a subscription's latest replay.
fn find(partition: &Partition, topic: &Topic, number: u32) -> Option<(QueueId, TopicReplay)> {
    let id = topic.archive?.queue;
    let replay = partition.topics.archives[&id].replays.get(&number)?;
    Some((id, replay.clone()))
}

/// Stores a replay. The replay of a deleted subscription is kept only until its live messages are released.
fn store(partition: &mut Partition, (topic, id): (&Topic, QueueId), number: u32, replay: TopicReplay) {
    let replays = &mut partition.archive_mut(id).replays;
    if replay.is_active() || topic.subscriptions.contains_key(&number) {
        replays.insert(number, replay);
    } else {
        replays.remove(&number);
    }
}

fn first_of(partition: &Partition, id: QueueId) -> Option<(Slot, Header)> {
    let mut messages = partition.queues[&id].in_order(&partition.slab, Sequence(0));
    messages.next().map(|(slot, header)| (slot, *header))
}

/// Copies the archived messages of a batch, as far as the account's quotas allow.
fn copy_archived(
    partition: &mut Partition,
    (topic, id): (&Topic, QueueId),
    replay: &mut TopicReplay,
    batch: &ReplayBatch,
) -> Result<(), ReplayFailure> {
    // A replay is cancelled with its subscription, so a running replay has one.
    let subscription = &topic.subscriptions[&batch.number];
    let target = partition.queue_of(&topic.key, Some(&replay.target));
    if let Some(obstacle) = Obstacle::for_queue(&topic.key, &replay.target, target.is_some(), batch.is_denied)
    {
        return Err(ReplayFailure::Queue(obstacle));
    }
    let target = target.expect("a missing queue is an obstacle");
    let mut budget = partition.replay_budget(target, replay);
    let target = target.id();

    let until = batch.until.min(replay.next_batch().end);
    let messages = partition.queues[&id].in_order(&partition.slab, replay.next);
    let messages: Vec<_> = messages
        .map(|(slot, header)| (slot, *header))
        .take_while(|(_, header)| header.sequence < until)
        .collect();
    let mut messages = messages.into_iter().peekable();

    if partition.is_overtaken(id, replay) {
        return Err(ReplayFailure::Overtaken);
    }

    while replay.next < until {
        let Some((slot, header)) = messages.next_if(|(_, header)| header.sequence == replay.next) else {
            // A repair has removed the message, and recorded its loss.
            replay.undeliverable += 1;
            replay.next = replay.next.next();
            continue;
        };

        let sequence = header.sequence;
        let audience = Audience::from_archived(header.via);
        if !audience.includes(&subscription.protocol) || !replay.request.covers(header.sent) {
            // The subscription gets another body of this message, or a wrong clock has put the message into the range.
        } else if batch.filtered.binary_search(&sequence).is_ok() {
            replay.filtered += 1;
        } else if !budget.take(partition.replayed_footprint(&partition.queues[&target], slot)) {
            break;
        } else if audience.needs_envelope() && subscription.is_raw && !subscription.owns_queue {
            dead_letter(partition, topic, batch, slot);
            replay.undeliverable += 1;
        } else {
            let via = SourceSubscription::new(batch.number, subscription.is_raw).replayed();
            copy(partition, &topic.key, slot, target, via);
            replay.delivered += 1;
        }
        replay.next = sequence.next();
    }
    Ok(())
}

/// Copies a message that a raw subscription cannot accept to the subscription's dead-letter queue, as a publish does.
fn dead_letter(partition: &mut Partition, topic: &Topic, batch: &ReplayBatch, slot: Slot) {
    let name = topic.subscriptions[&batch.number].dead_letter_queue.as_ref();
    let queue = partition.queue_of(&topic.key, name);
    let usable =
        |queue: &&Queue| !batch.is_dead_letter_denied && (topic.key.name.is_fifo() || !queue.is_fifo());

    let via = SourceSubscription::new(batch.number, false).replayed();
    if let Some(id) = queue.filter(usable).map(Queue::id) {
        let copy = copy(partition, &topic.key, slot, id, via);
        return partition.note_dead_letter(id, Some(copy), LossCause::DeliveryInvalid);
    }

    let original = *partition.slab.header(slot);
    let group = partition.groups.name(original.group);
    let like = Header { via, ..original };
    if let Some(kept) = partition.drop_delivery((topic, &DeniedQueues::default()), like, Some(&group)) {
        partition.effects.push(Effect::Shared {
            slot: kept,
            from: slot,
        });
    }
}

/// Moves a batch of withheld live messages to the replay's target, and deletes their internal queue once it is empty.
pub(super) fn release_withheld(partition: &mut Partition, key: &TopicKey, replay: &mut TopicReplay) {
    let Some(id) = replay.withheld else { return };
    let target = partition.queue_of(key, Some(&replay.target)).map(Queue::id);

    for _ in 0..REPLAY_BATCH {
        let Some((slot, header)) = first_of(partition, id) else {
            break;
        };

        if let Some(target) = target {
            copy(partition, key, slot, target, header.via);
        } else {
            // Without the replay, the message would have been deleted with the queue.
            let site = LossSite {
                queue: Some(replay.target.clone()),
                ..LossSite::of_topic(key)
            };
            partition.record_loss(LossCause::QueueDeleted, site, 1);
        }
        partition.remove(slot);
    }

    if partition.queues[&id].counters.total() == 0 {
        partition.remove_queue(id);
        replay.withheld = None;
    }
}

/// Adds a copy of the message in slot `from` to the queue `id`. The copy keeps the send time, but its age starts now.
fn copy(
    partition: &mut Partition,
    topic: &TopicKey,
    from: Slot,
    id: QueueId,
    via: SourceSubscription,
) -> Slot {
    let original = *partition.slab.header(from);
    let queue = partition.queues.get_mut(&id).expect("the caller found the queue");
    queue.totals.sent += 1;
    let sequence = queue.take_sequence();
    let delay_seconds = queue.delay_for(None);

    // As in a publish, a standard queue does not get the groups of a FIFO topic.
    let has_group = original.group != NO_GROUP && queue.is_fifo() == topic.name.is_fifo();
    let name = has_group.then(|| partition.groups.get(original.group).name.clone());

    let header = Header {
        queue: id,
        sequence,
        group: partition.group_after_move(id, name.as_deref()),
        age_from: partition.clock,
        delivery: if delay_seconds > 0 {
            Delivery::Delayed
        } else {
            Delivery::Available
        },
        via,
        ..original
    };
    let slot = partition.insert(header, partition.ends_after(delay_seconds));
    partition.effects.push(Effect::Shared { slot, from });
    slot
}
