//! The codes and texts that clients compare.

use super::*;

#[test]
#[allow(clippy::too_many_lines, reason = "a list of cases")]
fn every_refusal_of_the_state_machine_has_the_recorded_code_and_text() {
    let subject = Subject {
        queue: "q",
        receipt_handle: "h",
        visibility_seconds: 43_200,
        attempt_id: "a",
    };
    let check = |error: QueueError, code: &str, json_type: &str, text: &str| {
        let error = ApiError::from_queue(error, subject);
        let wire = error.code().wire();
        assert_eq!(
            (wire.query, wire.json_type.split_once('#').unwrap().1),
            (code, json_type)
        );
        assert_eq!(error.to_string(), text);
    };
    check(
        QueueError::NoSuchQueue,
        "AWS.SimpleQueueService.NonExistentQueue",
        "QueueDoesNotExist",
        "The specified queue does not exist.",
    );
    check(
        QueueError::AttributeDiffers(AttributeName::DelaySeconds),
        "QueueAlreadyExists",
        "QueueNameExists",
        "A queue already exists with the same name and a different value for attribute DelaySeconds",
    );
    check(
        QueueError::PurgeInProgress,
        "AWS.SimpleQueueService.PurgeQueueInProgress",
        "PurgeQueueInProgress",
        "Only one PurgeQueue operation on q is allowed every 60 seconds.",
    );
    check(
        QueueError::QueueDeletedRecently,
        "AWS.SimpleQueueService.QueueDeletedRecently",
        "QueueDeletedRecently",
        "You must wait 60 seconds after deleting a queue before you can create another with the same name.",
    );
    check(
        QueueError::MessageTooLong { max_bytes: 1024 },
        "InvalidParameterValue",
        "InvalidParameterValueException",
        "One or more parameters are invalid. Reason: Message must be shorter than 1024 bytes.",
    );
    check(
        QueueError::MissingDeduplicationId,
        "InvalidParameterValue",
        "InvalidParameterValueException",
        "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided \
         explicitly",
    );
    check(
        QueueError::ForeignReceipt,
        "ReceiptHandleIsInvalid",
        "ReceiptHandleIsInvalid",
        "The receipt handle \"h\" is not valid for this queue.",
    );
    check(
        QueueError::ReceiptExpired,
        "InvalidParameterValue",
        "InvalidParameterValueException",
        "Value h for parameter ReceiptHandle is invalid. Reason: The receipt handle has expired.",
    );
    check(
        QueueError::VisibilityNotChangeable,
        "InvalidParameterValue",
        "InvalidParameterValueException",
        "Value h for parameter ReceiptHandle is invalid. Reason: Message does not exist or is not available for \
         visibility timeout change.",
    );
    check(
        QueueError::VisibilityTooLong { max_seconds: 43_200 },
        "InvalidParameterValue",
        "InvalidParameterValueException",
        "Value 43200 for parameter VisibilityTimeout is invalid. Reason: Total VisibilityTimeout for the message \
         is beyond the limit [43200 seconds].",
    );
}

#[test]
fn the_fault_is_the_servers_only_when_it_is() {
    assert_eq!(Code::OverLimit.wire().fault(), "Sender");
    assert_eq!(Code::ServiceUnavailable.wire().fault(), "Receiver");
    assert_eq!(ApiError::from(BrokerError::Unknown).code().wire().status, 503);
    assert_eq!(ApiError::from(BrokerError::NoLeader).code().wire().status, 503);
}

#[test]
fn a_refusal_of_a_part_names_it_and_keeps_its_code() {
    let conflict = ApiError::Job(JobRefusal::Conflict, Some(State::Queued));
    let named = conflict.clone().within("jobs[3]");
    assert_eq!((named.code(), named.innermost()), (Code::JobConflict, &conflict));
    assert_eq!(named.to_string(), format!("jobs[3]: {conflict}"));
}

#[test]
fn a_partition_that_is_away_is_named_in_an_error_that_clients_retry() {
    let second = PartitionId(2);
    for error in [BrokerError::NotHeld(second), BrokerError::Unavailable(second)] {
        let error = ApiError::from(error);
        assert_eq!(error.code(), Code::ServiceUnavailable);
        assert!(error.to_string().contains("partition 2,"), "{error}");
    }
    assert_eq!(
        ApiError::from(BrokerError::Moving).code(),
        Code::ServiceUnavailable
    );
}

#[test]
fn only_a_partition_that_is_not_held_makes_a_call_be_relayed() {
    let error = ApiError::NotHeld(PartitionId(2)).within("queues[0]");
    assert_eq!(error.not_held(), Some(PartitionId(2)));
    assert_eq!(ApiError::Unavailable(PartitionId(2)).not_held(), None);
}
