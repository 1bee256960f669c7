//! Messages in the inputs and outputs of SQS.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::connection::member::{Member, read_object};

/// The output of ReceiveMessage.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct ReceiveOutput {
    pub(crate) messages: Member,
}

/// A message as ReceiveMessage returns it. It serializes to the form stored in files, which omits the receipt handle
/// and the checksums.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct SqsMessage {
    #[serde(skip_serializing_if = "Member::is_absent")]
    pub(crate) message_id: Member,
    #[serde(skip_serializing_if = "Member::is_absent")]
    pub(crate) body: Member,
    #[serde(skip_serializing_if = "Member::is_absent")]
    pub(crate) attributes: Member,
    #[serde(skip_serializing_if = "Member::is_absent")]
    pub(crate) message_attributes: Member,
    #[serde(skip_serializing)]
    pub(crate) receipt_handle: Member,
    #[serde(skip_serializing, rename = "MD5OfBody")]
    pub(crate) md5_of_body: Member,
    #[serde(skip_serializing, rename = "MD5OfMessageAttributes")]
    pub(crate) md5_of_message_attributes: Member,
}

impl SqsMessage {
    pub(crate) fn system_attributes(&self) -> SystemAttributes {
        self.attributes.object()
    }

    /// Returns the message attributes that the sender set, with their names.
    pub(crate) fn own_attributes(&self) -> impl Iterator<Item = (&String, SqsAttribute)> {
        let attributes = self.message_attributes.as_object().into_iter().flatten();
        attributes.map(|(name, value)| (name, read_object(value.clone())))
    }
}

/// Returns the receipt handles of messages.
pub(crate) fn handles(messages: &[SqsMessage]) -> impl Iterator<Item = &Member> {
    messages.iter().map(|message| &message.receipt_handle)
}

/// The system attributes of a message that the command line reads.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct SystemAttributes {
    pub(crate) approximate_receive_count: Member,
    pub(crate) dead_letter_queue_source_arn: Member,
    pub(crate) message_group_id: Member,
    pub(crate) sequence_number: Member,
    #[serde(rename = "AWSTraceHeader")]
    pub(crate) trace_header: Member,
}

/// A message attribute. A binary value is in base64.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct SqsAttribute {
    pub(crate) data_type: Member,
    pub(crate) string_value: Member,
    pub(crate) binary_value: Member,
}

/// A message to send, in the form that SendMessage and SendMessageBatch accept.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SendEntry {
    pub(crate) message_body: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message_attributes: Option<Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message_system_attributes: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message_group_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message_deduplication_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) delay_seconds: Option<u64>,
}

impl SendEntry {
    /// Returns the input of SendMessage.
    pub(crate) fn input(&self, queue_url: &str) -> Value {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Input<'a> {
            queue_url: &'a str,
            #[serde(flatten)]
            entry: &'a SendEntry,
        }
        json!(Input {
            queue_url,
            entry: self
        })
    }
}

/// An entry of DeleteMessageBatch, or of ChangeMessageVisibilityBatch if it has a timeout.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ReceiptEntry<'a> {
    receipt_handle: &'a Member,
    #[serde(skip_serializing_if = "Option::is_none")]
    visibility_timeout: Option<u64>,
}

/// Returns the input of a batch action. The ID of each entry is its index.
pub(crate) fn batch_input<T: Serialize>(queue_url: &str, entries: impl Iterator<Item = T>) -> Value {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct NumberedEntry<T> {
        id: String,
        #[serde(flatten)]
        entry: T,
    }
    let number = |(at, entry): (usize, T)| NumberedEntry {
        id: at.to_string(),
        entry,
    };
    let entries: Vec<_> = entries.enumerate().map(number).collect();
    json!({ "QueueUrl": queue_url, "Entries": entries })
}

/// Returns the input of DeleteMessageBatch, or of ChangeMessageVisibilityBatch if a timeout is passed.
pub(crate) fn receipts_input<'a>(
    queue_url: &str,
    handles: impl Iterator<Item = &'a Member>,
    visibility_timeout: Option<u64>,
) -> Value {
    let entry = |receipt_handle| ReceiptEntry {
        receipt_handle,
        visibility_timeout,
    };
    batch_input(queue_url, handles.map(entry))
}

/// The output of a batch action: two lists of [`EntryResult`].
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct BatchOutput {
    pub(crate) successful: Member,
    pub(crate) failed: Member,
}

/// The result of one entry of a batch. Only a failure has a code and a message.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct EntryResult {
    pub(crate) id: Member,
    pub(crate) code: Member,
    pub(crate) message: Member,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_of_an_unexpected_type_is_kept_and_spoils_no_other() {
        let sent = json!({
            "MessageId": 7, "Body": "b", "MessageAttributes": null,
            "Attributes": { "ApproximateReceiveCount": 1, "MessageGroupId": "g", "Later": [] },
        });
        let output: ReceiveOutput = read_object(json!({ "Messages": [sent, ["b"]] }));
        let messages: Vec<SqsMessage> = output.messages.into_objects();
        assert_eq!(json!(messages), json!([sent, {}]));
        assert_eq!(messages[0].system_attributes().message_group_id.text(), "g");
        assert_eq!(messages[0].own_attributes().count(), 0);
    }
}
