//! Converts a received message to a message that can be sent to another queue.

use serde_json::{Map, Value, json};

use super::exported_job::ExportedJob;
use crate::connection::sqs_message::{SendEntry, SqsAttribute, SqsMessage};

/// Maximum number of messages in an SQS batch.
const BATCH_ENTRIES_MAX: usize = 10;
/// Maximum total size of the messages in an SQS batch.
const BATCH_BYTES_MAX: u64 = 1_048_576;

/// A message that can be sent.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct OutgoingMessage {
    pub(super) entry: SendEntry,
    /// Size of the body and the attributes, as counted for the size limits.
    pub(super) bytes: u64,
    /// The options with which the message is submitted as a job, instead of being sent.
    pub(super) job: Option<ExportedJob>,
}

impl OutgoingMessage {
    /// Creates a sendable copy of a received message. For a FIFO destination, the copy gets `deduplication_id` and
    /// keeps its group. A message without a group gets a group of its own.
    pub(super) fn from_received(
        message: &SqsMessage,
        is_to_fifo: bool,
        deduplication_id: &str,
    ) -> Result<Self, String> {
        let Some(body) = message.body.as_str() else {
            return Err("its Body is missing or not a string".to_owned());
        };

        let attributes = message
            .message_attributes
            .as_object()
            .filter(|all| !all.is_empty());
        let system = message.system_attributes();
        let trace_header =
            |header| json!({ "AWSTraceHeader": { "DataType": "String", "StringValue": header } });
        let deduplication_id = is_to_fifo.then_some(deduplication_id);

        let mut entry = SendEntry {
            message_body: body.to_owned(),
            message_attributes: attributes.cloned().map(sendable),
            message_system_attributes: system.trace_header.as_str().map(trace_header),
            message_group_id: system
                .message_group_id
                .as_str()
                .or(deduplication_id)
                .map(str::to_owned),
            message_deduplication_id: deduplication_id.map(str::to_owned),
            delay_seconds: None,
        };

        let sent = message.own_attributes();
        let mut bytes = body.len() + sent.map(|(name, value)| size(name, &value)).sum::<usize>();
        if let Some(attributes) = &mut entry.message_attributes {
            bytes -= legacy::remove_excess_mark(attributes, bytes);
        }

        Ok(Self {
            entry,
            bytes: bytes as u64,
            job: None,
        })
    }
}

/// Normalizes received attributes to a form that every server accepts.
fn sendable(mut attributes: Map<String, Value>) -> Map<String, Value> {
    // Some servers include an attribute's unused fields, which other servers reject.
    for fields in attributes.values_mut().filter_map(Value::as_object_mut) {
        fields.retain(|_, value| !value.is_null() && *value != json!([]));
    }
    attributes
}

/// Returns the size of an attribute as counted for the size limits. A binary value is measured after base64 decoding.
fn size(name: &str, attribute: &SqsAttribute) -> usize {
    let binary = attribute.binary_value.text().trim_end_matches('=').len() * 3 / 4;
    name.len() + attribute.data_type.text().len() + attribute.string_value.text().len() + binary
}

/// Returns how many leading messages fit into one batch. A first message that is too large for any batch still forms a
/// batch of one.
pub(super) fn batch_length(outgoing: &[OutgoingMessage]) -> usize {
    let mut bytes = 0;
    let fitting = outgoing.iter().take(BATCH_ENTRIES_MAX).take_while(|outgoing| {
        bytes += outgoing.bytes;
        bytes <= BATCH_BYTES_MAX
    });
    fitting.count().max(1).min(outgoing.len())
}

/// Messages that version 0.4 has delivered or exported.
mod legacy {
    use serde_json::{Map, Value, json};
    use types::limits::{MESSAGE_ATTRIBUTES_MAX, MESSAGE_BYTES};

    const MARK: &str = "Replayed";

    /// Removes the mark of a replay if the message exceeds a limit of SQS, because version 0.4 marked every raw message.
    /// `bytes` is the size of the message. Returns the number of bytes removed.
    pub(super) fn remove_excess_mark(attributes: &mut Map<String, Value>, bytes: usize) -> usize {
        let is_excessive = attributes.len() > MESSAGE_ATTRIBUTES_MAX || bytes > *MESSAGE_BYTES.end() as usize;
        if is_excessive
            && attributes.get(MARK) == Some(&json!({ "DataType": "String", "StringValue": "true" }))
        {
            attributes.remove(MARK);
            MARK.len() + "String".len() + "true".len()
        } else {
            0
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::member::read_object;

    fn message() -> Value {
        json!({
            "MessageId": "m", "ReceiptHandle": "h", "Body": "text", "MD5OfBody": "x",
            "Attributes": { "MessageGroupId": "g", "MessageDeduplicationId": "old", "AWSTraceHeader": "Root=1" },
            "MessageAttributes": {
                "kind": { "DataType": "String", "StringValue": "new" },
                "raw": { "DataType": "Binary", "BinaryValue": "AAEC" },
            },
        })
    }

    #[test]
    fn everything_but_the_deduplication_id_is_kept() {
        let outgoing = OutgoingMessage::from_received(&read_object(message()), true, "new-id").unwrap();
        assert_eq!(
            outgoing.bytes,
            (4 + "kindStringnew".len() + "rawBinary".len() + 3) as u64
        );
        assert_eq!(
            json!(outgoing.entry),
            json!({
                "MessageBody": "text",
                "MessageAttributes": message()["MessageAttributes"],
                "MessageSystemAttributes": { "AWSTraceHeader": { "DataType": "String", "StringValue": "Root=1" } },
                "MessageGroupId": "g",
                "MessageDeduplicationId": "new-id",
            })
        );
        let plain = read_object(json!({ "Body": "b" }));
        assert_eq!(
            json!(OutgoingMessage::from_received(&plain, false, "i").unwrap().entry),
            json!({ "MessageBody": "b" })
        );
        assert_eq!(
            json!(OutgoingMessage::from_received(&plain, true, "i").unwrap().entry)["MessageGroupId"],
            "i"
        );
        assert!(OutgoingMessage::from_received(&read_object(json!({ "Body": 5 })), false, "i").is_err());
    }

    #[test]
    fn the_mark_of_a_replay_is_dropped_only_as_the_eleventh_attribute() {
        for (others, is_kept) in [(9, true), (10, false)] {
            let attribute = json!({ "DataType": "String", "StringValue": "true" });
            let names = (0..others)
                .map(|number| format!("a{number}"))
                .chain(["Replayed".to_owned()]);
            let attributes: Map<String, Value> = names.map(|name| (name, attribute.clone())).collect();
            let message = read_object(json!({ "Body": "b", "MessageAttributes": attributes }));

            let outgoing = OutgoingMessage::from_received(&message, false, "i").unwrap();
            let sent = outgoing.entry.message_attributes.unwrap();

            assert_eq!(sent.len(), 10);
            assert_eq!(sent.contains_key("Replayed"), is_kept);
        }
    }

    #[test]
    fn a_batch_ends_at_ten_messages_or_one_mebibyte() {
        let length = |sizes: &[u64]| {
            let outgoing = |bytes: &u64| OutgoingMessage {
                entry: SendEntry::default(),
                bytes: *bytes,
                job: None,
            };
            batch_length(&sizes.iter().map(outgoing).collect::<Vec<_>>())
        };
        for (sizes, expected) in [
            (&[][..], 0),
            (&[1; 25], 10),
            (&[BATCH_BYTES_MAX, 1], 1),
            (&[BATCH_BYTES_MAX - 1, 1, 1], 2),
            (&[BATCH_BYTES_MAX + 1, 1], 1),
            (&[1, BATCH_BYTES_MAX], 1),
        ] {
            assert_eq!(length(sizes), expected, "{sizes:?}");
        }
    }

    #[test]
    fn a_kept_message_can_be_sent_again() {
        let kept = json!(read_object::<SqsMessage>(message()));
        assert!(kept.get("ReceiptHandle").is_none() && kept["MessageId"] == "m");
        assert_eq!(
            OutgoingMessage::from_received(&read_object(kept), true, "i"),
            OutgoingMessage::from_received(&read_object(message()), true, "i")
        );
    }
}
