//! Topic: creates, changes and deletes a topic and its subscriptions.

use std::sync::Arc;

use job_core::{Job, NewJob};
use types::{QueueName, Sequence, Slot, TopicKey, limits};

use super::{archive, replay};
use crate::commands::queues::{create_queue, delete_queue, tags};
use crate::messages::header::{Delivery, Header, NO_GROUP, RetentionState};
use crate::messages::history::NO_HISTORY;
use crate::queues::deduplication::Memory;
use crate::queues::footprint::QUEUE_BYTES;
use crate::topics::topic::{SUBSCRIPTION_BYTES, TEXT_COPIES, TOPIC_BYTES, text_bytes};
use crate::{
    ArchiveStep, Backfill, Context, Effect, FILTERED_GROUP_TAG, Footprint, LossCause, LossSite, Outcome,
    Partition, QueueError, Quota, ReplayRequest, SUBSCRIPTIONS_DELETED, SourceSubscription, Subscription,
    Topic, TopicChange, TopicError, TopicStep, WEBHOOK_QUEUE_PREFIX, legacy,
};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    change: &TopicChange,
) -> Result<Outcome, QueueError> {
    let TopicChange { key, step } = change;
    let Some(known) = partition.topic(key).cloned() else {
        // Signing keys can be added without a local topic, because the topic may be in another partition than the keys.
        if let TopicStep::AddSigningKey { known, key } = step
            && partition.hosting.is_used
        {
            let root = &mut partition.topics.root;
            root.add_signing_key(*known, key);
            root.last_revision += 1;
            return Ok(Outcome::Done);
        }
        return create(partition, context, change);
    };

    match step {
        TopicStep::Create { .. } => Ok(Outcome::Done),
        TopicStep::Evict => {
            partition.evict_batch(key);
            Ok(Outcome::Done)
        }
        TopicStep::Delete => delete(partition, &known),
        TopicStep::Archive(step) => change_archive(partition, &known, step),
        TopicStep::SetAttribute { .. }
        | TopicStep::Tag { .. }
        | TopicStep::Subscribe { .. }
        | TopicStep::SubscribeAndReplay { .. }
        | TopicStep::Update { .. }
        | TopicStep::Unsubscribe { .. }
        | TopicStep::Backfill { .. }
        | TopicStep::AddSigningKey { .. } => revise(partition, context, &known, step),
    }
}

/// Applies a step that gives the topic a new revision.
fn revise(
    partition: &mut Partition,
    context: Context,
    known: &Topic,
    step: &TopicStep,
) -> Result<Outcome, QueueError> {
    let mut topic = revised(partition, known);
    match step {
        TopicStep::Create { .. } | TopicStep::Evict | TopicStep::Delete | TopicStep::Archive(_) => {
            return Ok(Outcome::Done);
        }
        TopicStep::SetAttribute {
            revision: Some(revision),
            ..
        } if *revision != known.revision => {
            return Err(TopicError::Changed.into());
        }
        TopicStep::SetAttribute { name, value, .. } => {
            topic.attributes.remove(name);
            topic
                .attributes
                .extend(value.clone().map(|value| (name.clone(), value)));
        }
        TopicStep::Tag { set, remove } => {
            topic.tags.retain(|key, _| !remove.contains(key));
            topic.tags.extend(set.clone());
        }
        TopicStep::Subscribe { subscription, .. } | TopicStep::SubscribeAndReplay { subscription, .. }
            if known.find(subscription).is_some() =>
        {
            return Ok(Outcome::Done);
        }
        TopicStep::Subscribe {
            subscription,
            backfill_from,
        } => {
            let source = backfill_from.as_ref();
            subscribe(partition, context, &mut topic, subscription, source)?;
        }
        TopicStep::SubscribeAndReplay {
            subscription,
            request,
        } => {
            subscribe_and_replay(partition, context, &mut topic, subscription, request)?;
        }
        TopicStep::Update { number, subscription } => update(&mut topic, *number, subscription)?,
        TopicStep::Unsubscribe { number } => match topic.subscriptions.remove(number) {
            Some(subscription) => unsubscribed(partition, &mut topic, *number, &subscription)?,
            None => return Ok(Outcome::Done),
        },
        TopicStep::Backfill { number, messages } => backfill(partition, &mut topic, *number, messages)?,
        TopicStep::AddSigningKey { known, key } => partition.topics.root.add_signing_key(*known, key),
    }
    store(partition, topic)
}

/// Returns a copy of a topic with the next revision.
fn revised(partition: &Partition, known: &Topic) -> Topic {
    Topic {
        revision: partition.topics.root.last_revision + 1,
        ..known.clone()
    }
}

/// Applies a step to a topic's archive. The progress of a replay and a trim keep the topic's revision, so that publishes
/// need not be prepared again.
fn change_archive(
    partition: &mut Partition,
    known: &Topic,
    step: &ArchiveStep,
) -> Result<Outcome, QueueError> {
    match step {
        ArchiveStep::Configure {
            revision: Some(revision),
            ..
        } if *revision != known.revision => return Err(TopicError::Changed.into()),
        ArchiveStep::Configure {
            retention_seconds,
            policy,
            ..
        } => {
            let mut topic = revised(partition, known);
            archive::set_policy(&mut topic, policy.as_deref())?;
            if retention_seconds.is_none() {
                partition.release_replays_of(known);
            }
            archive::configure(partition, &mut topic, *retention_seconds)?;
            return store(partition, topic);
        }
        ArchiveStep::Replay { number, request } => {
            replay::start(partition, known, *number, request)?;
            return store(partition, revised(partition, known));
        }
        ArchiveStep::Advance(batch) => replay::advance(partition, known, batch),
        ArchiveStep::Cancel { number, id } => replay::cancel(partition, known, *number, Some(*id)),
        ArchiveStep::Trim { messages } => {
            if let Some(settings) = known.archive {
                archive::trim(partition, settings.queue, *messages);
            }
        }
    }
    Ok(Outcome::Done)
}

fn create(partition: &mut Partition, context: Context, change: &TopicChange) -> Result<Outcome, QueueError> {
    let TopicStep::Create {
        seed,
        attributes,
        tags,
    } = change.step.clone()
    else {
        return Err(TopicError::NoSuchTopic.into());
    };
    partition.accounts.check(change.key.tenant, Quota::Queues, 1)?;
    let topic = Topic {
        key: change.key.clone(),
        created: context.wall,
        seed,
        revision: partition.topics.root.last_revision + 1,
        attributes,
        tags,
        subscriptions: Default::default(),
        archive: None,
    };
    store(partition, topic)
}

fn store(partition: &mut Partition, topic: Topic) -> Result<Outcome, QueueError> {
    if topic.tags.len() > limits::TOPIC_TAGS_MAX {
        return Err(TopicError::TooManyTags.into());
    }
    if topic.text_bytes() > limits::TOPIC_TEXT_BYTES_MAX {
        return Err(TopicError::TooLarge.into());
    }

    let (before, ids) = partition.topics.by_key.remove(&topic.key).unzip();
    let before = before.as_deref().map(Footprint::from_topic);
    partition
        .accounts
        .recount_topic(topic.key.tenant, before, Some(Footprint::from_topic(&topic)));
    partition.topics.root.last_revision = topic.revision;
    partition
        .topics
        .by_key
        .insert(topic.key.clone(), (Arc::new(topic), ids.unwrap_or_default()));
    Ok(Outcome::Done)
}

fn delete(partition: &mut Partition, topic: &Topic) -> Result<Outcome, QueueError> {
    if let Some(settings) = topic.archive {
        archive::delete(partition, settings.queue)?;
    }

    for subscription in topic.subscriptions.values() {
        tag_filtered_group(partition, topic, subscription)?;
        delete_own_queue(partition, &topic.key, subscription)?;
    }
    partition.remove_topic(topic);
    Ok(Outcome::Done)
}

fn subscribe(
    partition: &mut Partition,
    context: Context,
    topic: &mut Topic,
    new: &Subscription,
    backfill_from: Option<&QueueName>,
) -> Result<(), QueueError> {
    let last = partition.topics.root.last_subscription;
    if topic.subscriptions.len() >= limits::SUBSCRIPTIONS_MAX || last >= SourceSubscription::NUMBER_MAX {
        return Err(TopicError::TooManySubscriptions.into());
    }
    // Check the size now, so that a rejected subscription does not leave its queue behind.
    if topic.text_bytes() + new.text_bytes() > limits::TOPIC_TEXT_BYTES_MAX {
        return Err(TopicError::TooLarge.into());
    }

    let source = partition.queue_of(&topic.key, backfill_from);
    let backfill = source.map(|source| Backfill {
        source: source.id(),
        after: Sequence(0),
        before: source.record.next_sequence,
    });
    let mut subscription = Subscription {
        backfill,
        revision: topic.revision,
        ..new.clone()
    };
    if new.owns_queue {
        let name = format!("{WEBHOOK_QUEUE_PREFIX}{}", topic.subscription_id(last + 1))
            .parse()
            .expect("that is a queue name");
        create_queue::apply(partition, context, &topic.key.queue(&name), &[], &[], 0)?;
        subscription.queue = Some(name);
    }

    // From level 26 on, the queue of a group records that it has lost a subscription with a filter.
    if partition.level >= legacy::LEVEL_26
        && let Some(queue) = partition.queue_of(&topic.key, new.queue.as_ref())
    {
        tags::untag(partition, queue.id(), &[FILTERED_GROUP_TAG.into()])?;
    }

    partition.topics.root.last_subscription += 1;
    topic.subscriptions.insert(last + 1, Arc::new(subscription));
    Ok(())
}

fn subscribe_and_replay(
    partition: &mut Partition,
    context: Context,
    topic: &mut Topic,
    new: &Subscription,
    request: &ReplayRequest,
) -> Result<(), QueueError> {
    // Check the replay first, so that a rejected replay does not leave a subscription behind.
    replay::check(partition, &topic.key, new, request)?;
    subscribe(partition, context, topic, new, None)?;

    replay::start(partition, topic, partition.topics.root.last_subscription, request)
}

fn update(topic: &mut Topic, number: u32, new: &Subscription) -> Result<(), TopicError> {
    let known = topic
        .subscriptions
        .get_mut(&number)
        .ok_or(TopicError::NoSuchSubscription)?;
    if known.revision != new.revision {
        return Err(TopicError::Changed);
    }

    *known = Arc::new(Subscription {
        protocol: known.protocol.clone(),
        endpoint: known.endpoint.clone(),
        queue: known.queue.clone(),
        owns_queue: known.owns_queue,
        backfill: known.backfill,
        revision: topic.revision,
        ..new.clone()
    });
    Ok(())
}

/// Counts the removal of a subscription, and deletes the subscription's queue if the subscription owns it.
fn unsubscribed(
    partition: &mut Partition,
    topic: &mut Topic,
    number: u32,
    removed: &Subscription,
) -> Result<(), QueueError> {
    replay::cancel(partition, topic, number, None);

    // From level 15 on, a topic counts its deleted subscriptions.
    if partition.level >= legacy::LEVEL_15 {
        let before = topic.attributes.clone();
        let count = before
            .get(SUBSCRIPTIONS_DELETED)
            .and_then(|text| text.parse().ok());
        let count = count.unwrap_or(0_u64).saturating_add(1);
        topic
            .attributes
            .insert(SUBSCRIPTIONS_DELETED.into(), count.to_string().into());
        // Undo the counter update if it exceeds the topic's size limit, so that unsubscribing from a full topic still
        // works.
        if topic.text_bytes() > limits::TOPIC_TEXT_BYTES_MAX {
            topic.attributes = before;
        }
    }

    tag_filtered_group(partition, topic, removed)?;
    delete_own_queue(partition, &topic.key, removed)
}

/// Records on a consumer group's queue that its subscription had a filter, so that a consumer does not subscribe the
/// queue again without one.
fn tag_filtered_group(
    partition: &mut Partition,
    topic: &Topic,
    removed: &Subscription,
) -> Result<(), QueueError> {
    // Below level 26, no queue has this tag.
    if partition.level >= legacy::LEVEL_26
        && topic.is_filtered_group(removed)
        && let Some(queue) = partition.queue_of(&topic.key, removed.queue.as_ref())
    {
        tags::tag(
            partition,
            queue.id(),
            &[(FILTERED_GROUP_TAG.into(), "true".into())],
        )?;
    }
    Ok(())
}

fn delete_own_queue(
    partition: &mut Partition,
    key: &TopicKey,
    subscription: &Subscription,
) -> Result<(), QueueError> {
    match partition.queue_of(
        key,
        subscription.queue.as_ref().filter(|_| subscription.owns_queue),
    ) {
        Some(queue) => {
            let id = queue.id();
            if partition.keeps_dropped() && !partition.close_webhook_queue(id) {
                return Ok(());
            }

            let messages = partition.queues[&id].counters.total();
            partition.record_loss(LossCause::Unsubscribed, LossSite::of_topic(key), messages);
            delete_queue::delete(partition, id).map(drop)
        }
        None => Ok(()),
    }
}

fn backfill(
    partition: &mut Partition,
    topic: &mut Topic,
    number: u32,
    messages: &[(Sequence, Slot)],
) -> Result<(), QueueError> {
    let subscription = topic
        .subscriptions
        .get_mut(&number)
        .ok_or(TopicError::NoSuchSubscription)?;
    let Some(mut backfill) = subscription.backfill else {
        return Ok(());
    };

    let target = partition
        .queue_of(&topic.key, subscription.queue.as_ref())
        .ok_or(QueueError::NoSuchQueue)?;
    // A FIFO queue cannot be backfilled, because older messages would end up behind newer messages of their group.
    if target.is_fifo() {
        return Err(QueueError::WrongQueueType);
    }

    let queue = target.id();
    let via = SourceSubscription::new(number, subscription.is_raw);
    let originals = partition.originals(&mut backfill, messages);
    partition
        .accounts
        .check(topic.key.tenant, Quota::Messages, originals.len() as u64)?;

    for (from, original) in originals {
        copy(
            partition,
            from,
            Header {
                queue,
                via,
                ..original
            },
        );
    }

    Arc::make_mut(subscription).backfill = (!messages.is_empty()).then_some(backfill);
    Ok(())
}

/// Copies the message in slot `from` to the queue `like.queue`, using `like` as the header template. A job is submitted
/// there as a new job, unless that queue already has a job with the same id.
fn copy(partition: &mut Partition, from: Slot, like: Header) {
    let job = partition.job_in_hand(from);
    if job
        .as_ref()
        .is_some_and(|job| partition.job(like.queue, &job.spec.id).is_some())
    {
        return;
    }

    let name = (like.group != NO_GROUP).then(|| partition.groups.get(like.group).name.clone());
    let header = Header {
        sequence: partition
            .queues
            .get_mut(&like.queue)
            .expect("the caller found it")
            .take_sequence(),
        group: partition.group_for(like.queue, name.as_deref()),
        age_from: partition.clock,
        history: NO_HISTORY,
        delivery: match like.delivery {
            Delivery::Delayed => Delivery::Delayed,
            Delivery::Available | Delivery::InFlight => Delivery::Available,
        },
        marks: 0,
        is_job: false,
        aging: RetentionState::Steady,
        ..like
    };

    let slot = partition.insert(header, partition.hidden_until(from));
    partition.effects.push(Effect::Shared { slot, from });
    if let Some(Job { spec, .. }) = job {
        partition.submit(
            slot,
            &NewJob {
                spec,
                source: None,
                created: None,
                max_attempts: None,
                via: job_core::SubmissionSource::Message,
                extras: job_core::Extras::default(),
            },
        );
    }
}

impl Partition {
    /// Returns a topic.
    pub fn topic(&self, key: &TopicKey) -> Option<&Arc<Topic>> {
        self.topics.by_key.get(key).map(|(topic, _)| topic)
    }

    /// Returns all topics in the order of tenant and name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.by_key.values().map(|(topic, _)| topic)
    }

    /// Removes a topic, but neither the queues of its subscriptions nor those of its archive.
    pub(crate) fn remove_topic(&mut self, topic: &Topic) {
        self.change_topic_ids(&topic.key, |ids| *ids = Memory::default());
        self.topics.by_key.remove(&topic.key);
        if let Some(settings) = topic.archive {
            self.topics.archives.remove(&settings.queue);
        }
        self.accounts
            .recount_topic(topic.key.tenant, Some(Footprint::from_topic(topic)), None);
    }

    /// Returns whether several slots may refer to the same content. Copies of a published message share content.
    /// Sharing also occurs when an account moves back to this partition before its old slots are reclaimed.
    pub const fn may_share_contents(&self) -> bool {
        self.topics.root.is_used() || self.hosting.is_used
    }

    /// Returns the sealed keys that sign topic messages, with the newest key last.
    pub fn signing_keys(&self) -> &[Box<[u8]>] {
        &self.topics.root.signing_keys
    }

    /// Returns the slot and header of each listed message that the backfill (the copying of existing messages to a new
    /// subscription) has not copied yet. Advances the backfill past these messages.
    fn originals(&self, backfill: &mut Backfill, messages: &[(Sequence, Slot)]) -> Vec<(Slot, Header)> {
        let mut originals = Vec::new();
        for &(sequence, slot) in messages {
            if backfill.after < sequence && sequence < backfill.before {
                backfill.after = sequence;
                let slot = self.locate(backfill.source, sequence, slot);
                originals.extend(slot.map(|slot| (slot, *self.slab.header(slot))));
            }
        }
        originals
    }

    /// Returns the maximum footprint that a topic change would add to its account.
    pub(crate) fn added_by_change(&self, TopicChange { key, step }: &TopicChange) -> Option<Footprint> {
        let topic = self.topic(key);
        let texts = TEXT_COPIES * step.text_bytes();
        let bytes = match step {
            TopicStep::Create { .. } => topic.is_none().then_some(TOPIC_BYTES + texts)?,
            TopicStep::SetAttribute { .. } => texts,
            TopicStep::Tag { set, .. } => TEXT_COPIES * text_bytes(set),
            TopicStep::Archive(ArchiveStep::Configure {
                retention_seconds: Some(_),
                ..
            }) => topic?.archive.is_none().then_some(QUEUE_BYTES + texts)?,
            TopicStep::Subscribe { subscription, .. } | TopicStep::SubscribeAndReplay { subscription, .. } => {
                let webhooks = u64::from(subscription.owns_queue);
                return topic?.find(subscription).is_none().then_some(Footprint {
                    webhooks,
                    ..Footprint::from_memory(SUBSCRIPTION_BYTES + QUEUE_BYTES * webhooks + texts)
                });
            }
            TopicStep::Update { number, .. } => {
                texts.saturating_sub(TEXT_COPIES * topic?.subscriptions.get(number)?.text_bytes())
            }
            TopicStep::Backfill { number, messages } => {
                let subscription = topic?.subscriptions.get(number)?;
                let mut held = Footprint::default();
                let queue = self.queue_of(key, subscription.queue.as_ref())?;
                for (_, original) in self.originals(&mut subscription.backfill?, messages) {
                    held += Footprint::from_message(queue, true, original.content_bytes.into());
                }
                return (held.bytes > 0).then_some(held);
            }
            TopicStep::Delete
            | TopicStep::Unsubscribe { .. }
            | TopicStep::AddSigningKey { .. }
            // A replay is admitted by its own rules: see `Partition::replay_demand`.
            | TopicStep::Archive(_)
            | TopicStep::Evict => 0,
        };
        (bytes > 0).then_some(Footprint::from_memory(bytes))
    }
}
