//! Archive: creates, changes, trims and deletes the archive of a topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use types::{QueueId, QueueName, TopicKey, WallTime, limits};

use crate::queues::queue::Role;
use crate::topics::archive::Archive;
use crate::{
    ARCHIVE_GRACE_SECONDS, ARCHIVE_POLICY, ArchiveSettings, Partition, SAFE_DEFAULTS_LEVEL, Topic,
    TopicError, TopicReplay,
};

/// Maximum number of messages that one [`ArchiveStep::Trim`](crate::ArchiveStep::Trim) removes.
const TRIM_MAX: u32 = 10_000;

/// Replaces the `ArchivePolicy` of a topic. Call this first, so that a rejected change leaves the archive as it is.
pub(super) fn set_policy(topic: &mut Topic, policy: Option<&str>) -> Result<(), TopicError> {
    topic.attributes.remove(ARCHIVE_POLICY);
    topic
        .attributes
        .extend(policy.map(|text| (ARCHIVE_POLICY.into(), text.into())));

    if topic.text_bytes() > limits::TOPIC_TEXT_BYTES_MAX {
        return Err(TopicError::TooLarge);
    }
    Ok(())
}

/// Creates the archive of a topic, changes its retention, or deletes it. The caller stores `topic` afterwards.
pub(super) fn configure(
    partition: &mut Partition,
    topic: &mut Topic,
    retention_seconds: Option<u32>,
) -> Result<(), TopicError> {
    match (topic.archive, retention_seconds) {
        (None, None) => {}
        (None, Some(seconds)) => topic.archive = Some(create(partition, &topic.key, seconds)),
        (Some(known), Some(seconds)) => topic.archive = Some(set_retention(partition, known.queue, seconds)),
        (Some(known), None) => {
            let replays = &partition.topics.archives[&known.queue].replays;
            if partition.level < SAFE_DEFAULTS_LEVEL && replays.values().any(TopicReplay::is_active) {
                return Err(TopicError::ReplayRunning);
            }
            delete(partition, known.queue)?;
            topic.archive = None;
        }
    }
    Ok(())
}

fn create(partition: &mut Partition, key: &TopicKey, retention_seconds: u32) -> ArchiveSettings {
    let kept_seconds = retention_seconds.saturating_add(ARCHIVE_GRACE_SECONDS);
    let settings = ArchiveSettings {
        queue: create_internal_queue(partition, key, Role::Archive, kept_seconds),
        retention_seconds,
    };

    let archive = Archive {
        topic: key.clone(),
        settings,
        // Rounded down, because many clients write times in whole seconds.
        complete_from: WallTime::from_millis(partition.wall.as_seconds() * 1_000),
        has_variants: false,
        evicted: 0,
        last_evicted: None,
        replays: BTreeMap::new(),
    };
    partition
        .topics
        .archives
        .insert(settings.queue, Arc::new(archive));
    settings
}

fn set_retention(partition: &mut Partition, id: QueueId, retention_seconds: u32) -> ArchiveSettings {
    partition.set_retention(id, retention_seconds.saturating_add(ARCHIVE_GRACE_SECONDS));

    let settings = &mut partition.archive_mut(id).settings;
    settings.retention_seconds = retention_seconds;
    *settings
}

/// Deletes an archive with its replays, unless live messages still wait behind a replay.
pub(super) fn delete(partition: &mut Partition, id: QueueId) -> Result<(), TopicError> {
    let queues: Vec<_> = partition.topics.archives[&id].queues().collect();
    let has_live_messages = |queue: &QueueId| *queue != id && partition.queues[queue].counters.total() > 0;
    if queues.iter().any(has_live_messages) {
        return Err(TopicError::ReplayRunning);
    }

    partition.topics.archives.remove(&id);
    for queue in queues {
        partition.remove_queue(queue);
    }
    Ok(())
}

/// Evicts the oldest messages of an archive.
pub(super) fn trim(partition: &mut Partition, id: QueueId, messages: u32) {
    for _ in 0..messages.min(TRIM_MAX) {
        if !partition.evict_oldest(id) {
            break;
        }
    }
}

/// Creates an internal queue of a topic. The name is not registered, and appears only in reports of damaged contents.
pub(super) fn create_internal_queue(
    partition: &mut Partition,
    topic: &TopicKey,
    role: Role,
    retention_seconds: u32,
) -> QueueId {
    let prefix = if role == Role::Archive {
        "archive"
    } else {
        "replay"
    };
    let mut name = format!("{prefix}-of-{}", topic.name.as_str().replace('.', "-"));
    name.truncate(limits::QUEUE_NAME_BYTES_MAX);
    let name: QueueName = name
        .parse()
        .expect("a topic name has the characters of a queue name");

    partition.create_internal_queue(&topic.queue(&name), role, retention_seconds)
}
