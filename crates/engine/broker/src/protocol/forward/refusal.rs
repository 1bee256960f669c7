//! The binary encoding of the state machine's errors: a code, followed by a value for some errors.

use queue_core::codec::{DecodeError, Decoder, postcard, put_postcard, put_u32};
use queue_core::{AttributeName, QueueError, Quota};

pub(super) fn put_error(out: &mut Vec<u8>, error: &QueueError) {
    out.push(code_of(error));
    match error {
        QueueError::AttributeDiffers(name) => out.push(code_of_name(*name)),
        QueueError::MessageTooLong { max_bytes } => put_u32(out, *max_bytes),
        QueueError::VisibilityTooLong { max_seconds } => put_u32(out, *max_seconds),
        QueueError::NoSuchQueue
        | QueueError::QueueDeletedRecently
        | QueueError::PurgeInProgress
        | QueueError::MissingDeduplicationId
        | QueueError::WrongQueueType
        | QueueError::ForeignReceipt
        | QueueError::ReceiptExpired
        | QueueError::VisibilityNotChangeable
        | QueueError::AttemptChanged
        | QueueError::NotADeadLetterQueue
        | QueueError::NoSuchDestination
        | QueueError::WrongDestinationType
        | QueueError::TaskRunning
        | QueueError::NoSuchTask
        | QueueError::PolicyChanged
        | QueueError::OverLimit
        | QueueError::TenantExists
        | QueueError::NoSuchTenant
        | QueueError::TenantHasQueues
        | QueueError::KeyExists
        | QueueError::NoSuchKey
        | QueueError::TooManyKeys
        | QueueError::LevelTooLow
        | QueueError::JobConflict
        | QueueError::NoSuchJob
        | QueueError::Elsewhere => {}
        QueueError::Placement(error) => put_postcard(out, error),
        QueueError::NotReplayed(refused) => put_postcard(out, refused),
        QueueError::Schedule(error) => put_postcard(out, error),
        QueueError::Topic(error) => put_postcard(out, error),
        QueueError::Skipped(why) => put_postcard(out, why),
        QueueError::FollowUp { position, reason } => put_postcard(out, &(position, reason)),
        QueueError::QuotaExceeded(quota) => out.push(match quota {
            Quota::Queues => 0,
            Quota::Messages => 1,
            Quota::Bytes => 2,
            Quota::InFlight => 3,
        }),
    }
}

const fn code_of(error: &QueueError) -> u8 {
    match error {
        QueueError::NoSuchQueue => 1,
        QueueError::QueueDeletedRecently => 2,
        QueueError::AttributeDiffers(_) => 3,
        QueueError::PurgeInProgress => 4,
        QueueError::MessageTooLong { .. } => 5,
        QueueError::MissingDeduplicationId => 6,
        QueueError::WrongQueueType => 7,
        QueueError::ForeignReceipt => 8,
        QueueError::ReceiptExpired => 9,
        QueueError::VisibilityNotChangeable => 10,
        QueueError::VisibilityTooLong { .. } => 11,
        QueueError::AttemptChanged => 12,
        QueueError::NotADeadLetterQueue => 13,
        QueueError::NoSuchDestination => 14,
        QueueError::WrongDestinationType => 15,
        QueueError::TaskRunning => 16,
        QueueError::NoSuchTask => 17,
        QueueError::PolicyChanged => 18,
        QueueError::OverLimit => 19,
        QueueError::QuotaExceeded(_) => 20,
        QueueError::TenantExists => 21,
        QueueError::NoSuchTenant => 22,
        QueueError::TenantHasQueues => 23,
        QueueError::KeyExists => 24,
        QueueError::NoSuchKey => 25,
        QueueError::TooManyKeys => 26,
        QueueError::LevelTooLow => 27,
        QueueError::JobConflict => 28,
        QueueError::NoSuchJob => 29,
        QueueError::NotReplayed(_) => 30,
        QueueError::Schedule(_) => 34,
        QueueError::Topic(_) => 31,
        QueueError::Skipped(_) => 32,
        QueueError::FollowUp { .. } => 33,
        QueueError::Elsewhere => 35,
        QueueError::Placement(_) => 36,
    }
}

pub(super) fn error(decoder: &mut Decoder<'_>) -> Result<QueueError, DecodeError> {
    Ok(match decoder.u8()? {
        1 => QueueError::NoSuchQueue,
        2 => QueueError::QueueDeletedRecently,
        3 => QueueError::AttributeDiffers(name(decoder.u8()?)?),
        4 => QueueError::PurgeInProgress,
        5 => QueueError::MessageTooLong {
            max_bytes: decoder.u32()?,
        },
        6 => QueueError::MissingDeduplicationId,
        7 => QueueError::WrongQueueType,
        8 => QueueError::ForeignReceipt,
        9 => QueueError::ReceiptExpired,
        10 => QueueError::VisibilityNotChangeable,
        11 => QueueError::VisibilityTooLong {
            max_seconds: decoder.u32()?,
        },
        12 => QueueError::AttemptChanged,
        13 => QueueError::NotADeadLetterQueue,
        14 => QueueError::NoSuchDestination,
        15 => QueueError::WrongDestinationType,
        16 => QueueError::TaskRunning,
        17 => QueueError::NoSuchTask,
        18 => QueueError::PolicyChanged,
        19 => QueueError::OverLimit,
        20 => QueueError::QuotaExceeded(match decoder.u8()? {
            0 => Quota::Queues,
            1 => Quota::Messages,
            2 => Quota::Bytes,
            3 => Quota::InFlight,
            _ => return Err(DecodeError::Invalid("quota")),
        }),
        21 => QueueError::TenantExists,
        22 => QueueError::NoSuchTenant,
        23 => QueueError::TenantHasQueues,
        24 => QueueError::KeyExists,
        25 => QueueError::NoSuchKey,
        26 => QueueError::TooManyKeys,
        27 => QueueError::LevelTooLow,
        28 => QueueError::JobConflict,
        29 => QueueError::NoSuchJob,
        30 => QueueError::NotReplayed(postcard(decoder)?),
        31 => QueueError::Topic(postcard(decoder)?),
        32 => QueueError::Skipped(postcard(decoder)?),
        33 => postcard(decoder).map(|(position, reason)| QueueError::FollowUp { position, reason })?,
        34 => QueueError::Schedule(postcard(decoder)?),
        35 => QueueError::Elsewhere,
        36 => QueueError::Placement(postcard(decoder)?),
        _ => return Err(DecodeError::Invalid("refusal")),
    })
}

const NAMES: [AttributeName; 14] = [
    AttributeName::VisibilityTimeout,
    AttributeName::DelaySeconds,
    AttributeName::MessageRetentionPeriod,
    AttributeName::MaximumMessageSize,
    AttributeName::ReceiveMessageWaitTimeSeconds,
    AttributeName::Policy,
    AttributeName::RedrivePolicy,
    AttributeName::RedriveAllowPolicy,
    AttributeName::KmsMasterKeyId,
    AttributeName::KmsDataKeyReusePeriodSeconds,
    AttributeName::SqsManagedSseEnabled,
    AttributeName::ContentBasedDeduplication,
    AttributeName::DeduplicationScope,
    AttributeName::FifoThroughputLimit,
];

const fn code_of_name(name: AttributeName) -> u8 {
    match name {
        AttributeName::VisibilityTimeout => 0,
        AttributeName::DelaySeconds => 1,
        AttributeName::MessageRetentionPeriod => 2,
        AttributeName::MaximumMessageSize => 3,
        AttributeName::ReceiveMessageWaitTimeSeconds => 4,
        AttributeName::Policy => 5,
        AttributeName::RedrivePolicy => 6,
        AttributeName::RedriveAllowPolicy => 7,
        AttributeName::KmsMasterKeyId => 8,
        AttributeName::KmsDataKeyReusePeriodSeconds => 9,
        AttributeName::SqsManagedSseEnabled => 10,
        AttributeName::ContentBasedDeduplication => 11,
        AttributeName::DeduplicationScope => 12,
        AttributeName::FifoThroughputLimit => 13,
    }
}

fn name(code: u8) -> Result<AttributeName, DecodeError> {
    let name = NAMES.get(usize::from(code)).copied();
    name.ok_or(DecodeError::Invalid("attribute name"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_of_an_attribute_name_is_its_index() {
        for (at, name) in NAMES.into_iter().enumerate() {
            assert_eq!(usize::from(code_of_name(name)), at);
        }
    }
}
