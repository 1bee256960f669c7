//! The limits that SQS and SNS document, each under one name. Limits specific to this implementation are defined next
//! to the code that they bound.

use std::ops::RangeInclusive;

/// Maximum length of a queue name, including the `.fifo` suffix.
pub const QUEUE_NAME_BYTES_MAX: usize = 80;
/// Maximum number of entries in a batch request.
pub const BATCH_ENTRIES_MAX: usize = 10;
/// Maximum length of an entry id in a batch request.
pub const BATCH_ENTRY_ID_BYTES_MAX: usize = 80;
/// Maximum total size of the bodies and attributes in a batch.
pub const BATCH_BYTES_MAX: u64 = 1_048_576;
/// Maximum number of messages that one receive returns.
pub const RECEIVE_MESSAGES_MAX: u32 = 10;
/// Maximum number of user attributes of a message.
pub const MESSAGE_ATTRIBUTES_MAX: usize = 10;
/// Maximum length of a message attribute's name or data type.
pub const MESSAGE_ATTRIBUTE_NAME_BYTES_MAX: usize = 256;
/// Maximum length of a message's trace header.
pub const TRACE_HEADER_BYTES_MAX: usize = 1_024;
/// Maximum length of a message group id or deduplication id.
pub const GROUP_ID_BYTES_MAX: usize = 128;
/// Maximum size of a queue's access policy.
pub const POLICY_BYTES_MAX: usize = 8_192;
/// Maximum length of a KMS key id.
pub const KMS_KEY_ID_BYTES_MAX: usize = 2_048;
/// Seconds for which a deduplication id is remembered.
pub const DEDUPLICATION_SECONDS: u32 = 300;
/// Seconds before a deleted queue's name can be used again.
pub const DELETED_NAME_WAIT_SECONDS: u32 = 60;
/// Seconds between two purges of one queue.
pub const PURGE_WAIT_SECONDS: u32 = 60;
/// Maximum time that a message can stay invisible after a receive.
pub const VISIBILITY_SECONDS_MAX: u32 = 43_200;
/// Maximum number of in-flight messages in one queue.
pub const IN_FLIGHT_MAX: u64 = 120_000;
/// Maximum number of queue URLs on one page.
pub const LIST_QUEUES_PAGE_MAX: usize = 1_000;

/// Allowed VisibilityTimeout of a queue or receive, in seconds.
pub const VISIBILITY_SECONDS: RangeInclusive<u32> = 0..=VISIBILITY_SECONDS_MAX;
/// Allowed DelaySeconds of a queue or message.
pub const DELAY_SECONDS: RangeInclusive<u32> = 0..=900;
/// Allowed WaitTimeSeconds of a receive.
pub const WAIT_SECONDS: RangeInclusive<u32> = 0..=20;
/// Allowed MessageRetentionPeriod of a queue, in seconds.
pub const RETENTION_SECONDS: RangeInclusive<u32> = 60..=1_209_600;
/// Default MessageRetentionPeriod of a queue, in seconds.
pub const RETENTION_SECONDS_DEFAULT: u32 = 345_600;
/// Allowed MaximumMessageSize of a queue, in bytes.
pub const MESSAGE_BYTES: RangeInclusive<u32> = 1_024..=1_048_576;
/// Allowed maxReceiveCount of a redrive policy.
pub const MAX_RECEIVE_COUNT: RangeInclusive<u32> = 1..=1_000;
/// Allowed KmsDataKeyReusePeriodSeconds of a queue.
pub const KMS_REUSE_SECONDS: RangeInclusive<u32> = 60..=86_400;

/// Maximum length of a topic name.
pub const TOPIC_NAME_BYTES_MAX: usize = 256;
/// Default maximum size of a published message with its attributes, and of a batch of such messages.
pub const PUBLISHED_BYTES_MAX: usize = 262_144;
/// Maximum number of subscriptions of a topic, and of copies that one command makes.
pub const SUBSCRIPTIONS_MAX: usize = 1_000;
/// Maximum number of tags of a topic.
pub const TOPIC_TAGS_MAX: usize = 50;
/// Maximum total size of a topic's attributes, tags and subscriptions.
pub const TOPIC_TEXT_BYTES_MAX: u64 = 4 << 20;

/// Default time for which dropped messages are kept, in seconds.
pub const DROPPED_RETENTION_SECONDS: u32 = 7 * 24 * 3_600;
