//! Publish: adds each message to the queues of the topic's subscriptions. The copies share the stored content.

use job_core::NewJob;
use types::{QueueId, QueueName, Sequence, Slot, TopicKey};

use crate::commands::messages::enqueue::{self, FORGET_MAX};
use crate::messages::header::Header;
use crate::queues::deduplication::{AcceptedSend, Memory};
use crate::queues::footprint::MESSAGE_BYTES;
use crate::{
    Audience, Context, DeniedQueues, Effect, EnqueueEntry, Footprint, Outcome, Partition, PayloadId, Publish,
    PublishEntry, PublishOutcome, Queue, QueueError, Quota, SharedContent, SourceSubscription, Topic,
    TopicError, TopicReplay, legacy,
};

/// The destination of one subscription's copy of a message.
struct Target<'a> {
    via: SourceSubscription,
    /// `None` if the copy is dropped.
    queue: Option<&'a Queue>,
    is_dead_letter: bool,
}

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    mut context: Context,
    publish: &Publish,
) -> Result<Outcome, QueueError> {
    let topic = partition
        .topic(&publish.key)
        .cloned()
        .ok_or(TopicError::NoSuchTopic)?;
    if publish
        .revision
        .is_some_and(|revision| revision != topic.revision)
    {
        return Err(TopicError::Changed.into());
    }

    check(partition, publish)?;
    let mut results = Vec::with_capacity(publish.messages.len());
    for message in &publish.messages {
        let repeated = partition.published_before(&topic.key, message);
        results.push(repeated.unwrap_or_else(|| add(partition, context, (&topic, &publish.denied), message)));
        context.ordinal += u32::try_from(message.contents.len()).unwrap_or_default();
    }
    Ok(Outcome::Published(results))
}

/// Rejects the whole publish if its copies would exceed the account's message quota, or if one of its job ids belongs
/// to a different job.
fn check(partition: &Partition, publish: &Publish) -> Result<(), QueueError> {
    let jobs = || {
        publish
            .messages
            .iter()
            .filter_map(|message| message.job.as_deref())
    };
    let tenant = publish.key.tenant;
    if jobs().next().is_none() && partition.accounts.room(tenant, Quota::Messages).is_none() {
        return Ok(());
    }

    let mut copies = 0;
    for (message, _, queue) in partition.copies(publish) {
        copies += u64::from(!partition.is_spare(queue));
        let Some(new) = message.job.as_deref() else {
            continue;
        };
        let known = partition.job(queue.id(), &new.spec.id);
        let is_other = |other: &NewJob| other.spec.id == new.spec.id && other.digest() != new.digest();
        if known.is_some_and(|(job, _)| !new.is_same_as(&job.spec)) || jobs().any(is_other) {
            return Err(QueueError::JobConflict);
        }
    }
    partition.check_quota(tenant, Quota::Messages, copies)
}

fn add(
    partition: &mut Partition,
    context: Context,
    (topic, denied): (&Topic, &DeniedQueues),
    message: &PublishEntry,
) -> PublishOutcome {
    let message_id = message.message_id;
    let at = partition.clock;
    let sequence = PayloadId {
        index: context.index,
        ordinal: context.ordinal,
    }
    .sequence();
    let mut published = PublishOutcome {
        message_id,
        sequence,
        ..PublishOutcome::default()
    };
    for (ordinal, content) in (context.ordinal..).zip(&message.contents) {
        fan_out(
            partition,
            Context { ordinal, ..context },
            (topic, denied),
            (message, content),
            &mut published,
        );
    }

    // If every copy was dropped, do not remember the deduplication id, so that the message can be published again once
    // the queues are back.
    let is_lost = published.dropped > 0 && published.delivered + published.dead_lettered == 0;
    if !is_lost && let Some(key) = message.deduplication {
        partition.change_topic_ids(&topic.key, |ids| {
            ids.forget(at, FORGET_MAX);
            ids.remember(AcceptedSend {
                key,
                at,
                message_id,
                sequence: Sequence(sequence),
            });
        });
    }
    published
}

/// Enqueues a copy of one content for each of the subscriptions that receive it.
fn fan_out(
    partition: &mut Partition,
    context: Context,
    (topic, denied): (&Topic, &DeniedQueues),
    (message, content): (&PublishEntry, &SharedContent),
    published: &mut PublishOutcome,
) {
    let mut entry = EnqueueEntry {
        message_id: message.message_id,
        content: content.bytes.clone(),
        size_bytes: partition.limited_bytes(content),
        delay_seconds: message.delay_seconds,
        group: None,
        deduplication: None,
        job: None,
    };
    let ordinal = PayloadId::place(context.ordinal);
    let mut previous = None;
    let mut keep = |partition: &mut Partition, slot: Slot| {
        let shared = previous.replace(slot).map(|from| Effect::Shared { slot, from });
        partition
            .effects
            .push(shared.unwrap_or(Effect::Stored { slot, ordinal }));
    };

    for number in &content.subscriptions {
        if let Some(slot) =
            add_internal_copy(partition, context, (topic, denied), (message, content), *number)
        {
            published.delivered += u32::from(Audience::from_number(*number).is_none());
            keep(partition, slot);
            continue;
        }
        let Some(target) = partition.target((topic, denied), *number, message, content) else {
            continue;
        };

        let id = target.queue.map(Queue::id);
        let via = target.via;
        let is_dead_letter = target.is_dead_letter;
        let is_unread_queue_of_other_topic = target
            .queue
            .is_some_and(|queue| queue.is_unread && queue.key().name.as_str() != topic.key.name.as_str());
        entry.group = message
            .group
            .clone()
            .filter(|_| target.queue.is_some_and(Queue::is_fifo) == topic.key.name.is_fifo());
        entry.job = message
            .job
            .clone()
            .filter(|_| !is_dead_letter && !topic.subscriptions[number].owns_queue);

        let Some(Ok(added)) = id.map(|id| enqueue::add(partition, context, id, &entry, None, via)) else {
            published.dropped += 1;
            let like = Header {
                via,
                ..content_header(context, content)
            };
            if let Some(slot) = drop_copy(partition, (topic, denied), message, like) {
                keep(partition, slot);
            }
            continue;
        };

        if is_unread_queue_of_other_topic && let Some(id) = id {
            partition.mark_as_used(id);
        }
        if is_dead_letter && let Some(id) = id {
            let cause = partition.cause_of_failed_delivery(topic, denied, *number);
            partition.note_dead_letter(id, added.slot, cause);
        }
        published.dead_lettered += u32::from(is_dead_letter);
        published.delivered += u32::from(!is_dead_letter);

        if let Some(slot) = added.slot {
            keep(partition, slot);
        }
    }
}

/// Drops a copy that no queue has accepted. Returns its slot if it is kept.
fn drop_copy(
    partition: &mut Partition,
    to: (&Topic, &DeniedQueues),
    message: &PublishEntry,
    like: Header,
) -> Option<Slot> {
    if message.needs_queue && !partition.has_taker(to, message) {
        partition.lose_delivery(to, like.via.number());
        return None;
    }
    partition.drop_delivery(to, like, message.group.as_deref())
}

/// Returns a header with only the fields of a content and the send time.
fn content_header(context: Context, content: &SharedContent) -> Header {
    Header {
        index: context.index,
        ordinal: context.ordinal,
        content_bytes: u32::try_from(content.bytes.len()).unwrap_or(u32::MAX),
        sent: context.wall,
        ..Header::FREE
    }
}

/// Adds a copy to the topic's archive, or withholds it behind a replay into a FIFO queue. Returns `None` if the copy for
/// `number` belongs in neither place.
fn add_internal_copy(
    partition: &mut Partition,
    context: Context,
    (topic, denied): (&Topic, &DeniedQueues),
    (message, content): (&PublishEntry, &SharedContent),
    number: u32,
) -> Option<Slot> {
    let archive = topic.archive?.queue;
    let group = message.group.as_deref();
    let header = content_header(context, content);

    if let Some(audience) = Audience::from_number(number) {
        let audience = audience.with_envelope(message.needs_envelope);
        return Some(partition.add_to_archive(archive, header, group, audience));
    }

    let withheld = partition.latest_replay(topic, number)?.withheld?;
    let Target {
        via, is_dead_letter, ..
    } = partition.target((topic, denied), number, message, content)?;
    // A job is submitted at once, because its id must be known to its queue when the publish is acknowledged.
    if is_dead_letter || message.job.is_some() {
        return None;
    }
    Some(partition.add_internally(withheld, Header { via, ..header }, group))
}

impl Partition {
    /// Returns the queue of each copy that a publish would make available without a delay. A queue appears once per
    /// copy.
    pub fn queues_served_by(&self, publish: &Publish) -> Vec<QueueId> {
        let at_once = self
            .copies(publish)
            .filter(|(message, _, queue)| queue.delay_for(message.delay_seconds) == 0);
        at_once.map(|(_, _, queue)| queue.id()).collect()
    }

    /// Returns the footprint (memory and storage use) that a publish would add to its account. Each copy counts at its
    /// full size.
    pub(crate) fn added_by_publish(&self, publish: &Publish) -> Option<Footprint> {
        let ids = self
            .new_messages(publish)
            .filter(|message| message.deduplication.is_some());
        let mut held = Footprint::from_ids(ids.count() as u64);
        let has_groups = publish.messages.iter().any(|message| message.group.is_some());
        for (_, content, queue) in self.copies(publish) {
            held += Footprint::from_message(queue, has_groups, content.bytes.len() as u64);
        }

        // An archived copy needs memory, but no room in the byte quota, because older ones make way for it.
        if self.has_archives() {
            let contents = self.new_messages(publish).flat_map(|message| &message.contents);
            let numbers = contents.flat_map(|content| &content.subscriptions);
            let archived = numbers.filter(|number| Audience::from_number(**number).is_some());
            held.memory += MESSAGE_BYTES * archived.count() as u64;
        }
        (held.bytes + held.memory > 0).then_some(held)
    }

    /// Returns whether a subscription receives nothing, because the end of its replay has passed.
    pub fn is_paused_by_replay(&self, topic: &Topic, number: u32) -> bool {
        self.latest_replay(topic, number)
            .is_some_and(|replay| replay.pauses_at(self.wall))
    }

    fn latest_replay(&self, topic: &Topic, number: u32) -> Option<&TopicReplay> {
        self.topics.archives[&topic.archive?.queue].replays.get(&number)
    }

    /// Returns each copy that a publish would add, with its queue.
    fn copies<'a>(
        &'a self,
        publish: &'a Publish,
    ) -> impl Iterator<Item = (&'a PublishEntry, &'a SharedContent, &'a Queue)> {
        let topic = self.topic(&publish.key);
        let contents = self
            .new_messages(publish)
            .flat_map(|message| message.contents.iter().map(move |content| (message, content)));
        contents.flat_map(move |(message, content)| {
            let copy = move |number: &u32| {
                Some((
                    message,
                    content,
                    self.target((topic?, &publish.denied), *number, message, content)?
                        .queue?,
                ))
            };
            content.subscriptions.iter().filter_map(copy)
        })
    }

    fn new_messages<'a>(&'a self, publish: &'a Publish) -> impl Iterator<Item = &'a PublishEntry> {
        publish
            .messages
            .iter()
            .filter(|message| self.published_before(&publish.key, message).is_none())
    }

    /// Returns whether the queue or the dead-letter queue of any subscription takes a copy of a message.
    fn has_taker(&self, to: (&Topic, &DeniedQueues), message: &PublishEntry) -> bool {
        message.contents.iter().any(|content| {
            let mut numbers = content.subscriptions.iter();
            numbers.any(|number| {
                self.target(to, *number, message, content)
                    .is_some_and(|target| target.queue.is_some())
            })
        })
    }

    /// Returns the destination of a subscription's copy, or `None` if the subscription is paused or no longer exists.
    fn target(
        &self,
        (topic, denied): (&Topic, &DeniedQueues),
        number: u32,
        message: &PublishEntry,
        content: &SharedContent,
    ) -> Option<Target<'_>> {
        let subscription = topic.subscriptions.get(&number)?;
        if self.is_paused_by_replay(topic, number) {
            return None;
        }

        let usable = |name: &Option<QueueName>| {
            self.queue_of(&topic.key, name.as_ref()).filter(|queue| {
                let fits_type = !queue.is_fifo() || (topic.key.name.is_fifo() && message.group.is_some());
                fits_type && self.limited_bytes(content) <= queue.attributes().maximum_message_bytes
            })
        };
        // A raw subscription cannot accept a message that needs the SNS envelope. Webhooks are exempt, because raw
        // webhook deliveries carry no attributes.
        let is_unshowable = subscription.is_raw && message.needs_envelope && !subscription.owns_queue;
        let own = usable(&subscription.queue).filter(|_| !is_unshowable && !denied.queues.contains(&number));
        let dead_letter_queue = || {
            usable(&subscription.dead_letter_queue).filter(|_| !denied.dead_letter_queues.contains(&number))
        };
        Some(Target {
            via: SourceSubscription::new(number, subscription.is_raw && !is_unshowable),
            queue: own.or_else(dead_letter_queue),
            is_dead_letter: own.is_none(),
        })
    }

    /// Returns the content size to compare with a queue's message size limit. From feature level 15 on the result is 0
    /// because, as on AWS, the limit applies only to direct sends.
    const fn limited_bytes(&self, content: &SharedContent) -> u32 {
        if self.level >= legacy::LEVEL_15 {
            0
        } else {
            content.size_bytes
        }
    }

    /// Returns the queue with this name in the topic's account.
    pub(in crate::commands) fn queue_of(&self, key: &TopicKey, name: Option<&QueueName>) -> Option<&Queue> {
        self.queue(self.queue_id(&key.queue(name?))?)
    }

    /// Returns the result of the first publish if `message` is a duplicate.
    fn published_before(&self, key: &TopicKey, message: &PublishEntry) -> Option<PublishOutcome> {
        let id = message.deduplication.as_ref()?;
        let first = self.topics.by_key.get(key)?.1.find(id, self.clock)?;
        Some(PublishOutcome {
            message_id: first.message_id,
            sequence: first.sequence.0,
            is_repeated: true,
            ..PublishOutcome::default()
        })
    }

    pub(crate) fn change_topic_ids(&mut self, key: &TopicKey, change: impl FnOnce(&mut Memory)) {
        let (before, now) = self.topics.change_ids(key, change);
        self.accounts.recount_topic(
            key.tenant,
            Some(Footprint::from_ids(before)),
            Some(Footprint::from_ids(now)),
        );
    }

    /// Removes up to `most` expired deduplication ids of topics.
    pub(crate) fn forget_topic_ids(&mut self, mut most: u32) {
        let clock = self.clock;
        while let Some((_, key)) = self
            .topics
            .next_ids_over()
            .filter(|(at, _)| *at <= clock && most > 0)
            .cloned()
        {
            self.change_topic_ids(&key, |ids| most -= ids.forget(clock, most));
        }
    }
}
