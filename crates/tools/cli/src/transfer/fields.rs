//! Parses a message in the formats of other tools: the AWS CLI and SDKs, Lambda events and `holdfast peek`. Data that
//! the import changes or ignores is collected in `Notes` and needs a confirmation.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::exported_job::ExportedJob;
use super::jobs::JOB_ID;
use super::outgoing::OutgoingMessage;
use crate::connection::member::read_object;
use crate::connection::sqs_message::SqsAttribute;

/// Fields that describe an earlier delivery or the old queue, with names normalized by `folded`. An import drops these
/// fields without a warning, because a new message has no use for them.
const DELIVERY_METADATA: [&str; 28] = [
    "id",
    "md5ofbody",
    "md5ofmessageattributes",
    "queueurl",
    "eventsource",
    "eventsourcearn",
    "awsregion",
    "senderid",
    "senttimestamp",
    "approximatereceivecount",
    "approximatefirstreceivetimestamp",
    "sequencenumber",
    "deadletterqueuesourcearn",
    "sqsmanagedsseenabled",
    "sequence",
    "state",
    "visibleinseconds",
    "sent",
    "receivecount",
    "firstreceived",
    "deadlettersource",
    "bodybytes",
    "ageseconds",
    "isjob",
    "topic",
    "resendto",
    "published",
    "decoded",
];
/// Number of distinct notes after which further unknown fields share one note, because a file may have different field
/// names on each line.
const NOTES_MAX: usize = 20;

/// Warnings about data that the import changes or ignores, each with the number of affected messages.
#[derive(Debug, Default)]
pub(super) struct Notes(pub(super) BTreeMap<String, u64>);

impl Notes {
    pub(super) fn add(&mut self, note: impl Into<String>) {
        *self.0.entry(note.into()).or_default() += 1;
    }

    fn ignore(&mut self, name: &str) {
        let note = format!("the field {name:?} is not part of a message, and is ignored");
        if self.0.len() < NOTES_MAX || self.0.contains_key(&note) {
            self.add(note);
        } else {
            self.add("further fields are ignored");
        }
    }
}

/// Normalizes a field name, so that `MessageGroupId`, `messageGroupId` and `message_group_id` compare equal.
pub(super) fn folded(name: &str) -> String {
    name.replace(['_', '-'], "").to_ascii_lowercase()
}

/// The fields of a record that are used for the new message.
#[derive(Default)]
struct Fields {
    body: Option<String>,
    attributes: Map<String, Value>,
    group: Option<String>,
    deduplication_id: Option<String>,
    trace_header: Option<String>,
    delay: Option<u64>,
    job: Option<ExportedJob>,
    /// Whether the message was received from a queue. If so, its deduplication id is not reused, because the same queue
    /// would drop the message as a duplicate.
    was_received: bool,
}

/// Converts a record to a message to send. For a FIFO queue, the record's own deduplication id is kept if the message
/// was never received; otherwise the message gets `deduplication_id`.
pub(super) fn outgoing(
    record: Map<String, Value>,
    is_to_fifo: bool,
    deduplication_id: &str,
    notes: &mut Notes,
) -> Result<OutgoingMessage, String> {
    let mut fields = Fields::default();
    fields.read(record, notes)?;

    let is_job = fields.attributes.contains_key(JOB_ID);
    if fields.job.is_some() && !is_job {
        return Err(format!("it has the field Job, but no attribute {JOB_ID}"));
    }
    if fields.job.is_none() && is_job {
        notes.add(
            "without the field Job, a job gets the default options, and a workflow runs all its steps again",
        );
    }
    if is_to_fifo && fields.group.is_none() {
        notes.add(
            "without a MessageGroupId, a message gets a group of its own, and may be received out of order",
        );
    }
    let own_id = if fields.was_received {
        None
    } else {
        fields.deduplication_id
    };
    if own_id.is_some() && !is_to_fifo {
        notes.add("MessageDeduplicationId is ignored: only a FIFO queue deduplicates");
    }

    let message = json!({
        "Body": fields.body,
        "MessageAttributes": fields.attributes,
        "Attributes": { "MessageGroupId": fields.group, "AWSTraceHeader": fields.trace_header },
    });
    let mut outgoing = OutgoingMessage::from_received(
        &read_object(message),
        is_to_fifo,
        own_id.as_deref().unwrap_or(deduplication_id),
    )?;

    outgoing.job = is_job.then(|| fields.job.unwrap_or_default());

    match fields.delay {
        None => {}
        Some(0) if is_to_fifo => {}
        Some(_) if is_to_fifo => {
            notes.add("DelaySeconds is ignored: a FIFO queue has one delay for all messages")
        }
        Some(seconds) => outgoing.entry.delay_seconds = Some(seconds),
    }

    Ok(outgoing)
}

impl Fields {
    fn read(&mut self, record: Map<String, Value>, notes: &mut Notes) -> Result<(), String> {
        for (name, value) in record.into_iter().filter(|(_, value)| !value.is_null()) {
            match &*folded(&name) {
                "body" | "messagebody" => set(&mut self.body, &name, value)?,
                "messagegroupid" | "groupid" | "group" => set(&mut self.group, &name, value)?,
                "messagededuplicationid" | "deduplicationid" => {
                    set(&mut self.deduplication_id, &name, value)?
                }
                "awstraceheader" => set(&mut self.trace_header, &name, attribute_text(value))?,
                "delayseconds" => {
                    let seconds = value.as_u64().or_else(|| value.as_str()?.parse().ok());
                    self.delay = Some(seconds.ok_or(format!("its {name} is not a whole number"))?);
                }
                "messageattributes" => self.add_attributes(object(&name, value)?)?,
                "messagesystemattributes" => self.read(object(&name, value)?, notes)?,
                "attributes" => {
                    // This field holds system attributes (strings) in SQS output, but message attributes (objects) in
                    // `holdfast peek` output.
                    let (own, system) = object(&name, value)?
                        .into_iter()
                        .partition(|(_, value)| value.is_object());
                    self.add_attributes(own)?;
                    self.was_received |= !Map::is_empty(&system);
                    self.read(system, notes)?;
                }
                "job" if name == "Job" && value.is_object() => {
                    let job = serde_json::from_value(value);
                    self.job = Some(job.map_err(|error| format!("its {name} is not valid: {error}"))?);
                }
                "messageid" | "receipthandle" => self.was_received = true,
                "bodycut" if value == true => return Err("its body is cut short".to_owned()),
                "bodycut" => {}
                other if DELIVERY_METADATA.contains(&other) => {}
                _ => notes.ignore(&name),
            }
        }
        Ok(())
    }

    fn add_attributes(&mut self, attributes: Map<String, Value>) -> Result<(), String> {
        for (name, value) in attributes {
            let value = attribute(value).map_err(|cause| format!("its attribute {name:?} {cause}"))?;
            self.attributes.insert(name, value);
        }
        Ok(())
    }
}

fn set(field: &mut Option<String>, name: &str, value: Value) -> Result<(), String> {
    let Value::String(text) = value else {
        return Err(format!("its {name} is not a string"));
    };
    match field.replace(text) {
        Some(earlier) if Some(&earlier) != field.as_ref() => {
            Err(format!("it has two different values for {name}"))
        }
        _ => Ok(()),
    }
}

fn object(name: &str, value: Value) -> Result<Map<String, Value>, String> {
    let Value::Object(members) = value else {
        return Err(format!("its {name} is not an object"));
    };
    Ok(members)
}

/// Returns the string value of a system attribute, which is a plain string in ReceiveMessage and a typed object in
/// SendMessage.
fn attribute_text(value: Value) -> Value {
    if !value.is_object() {
        return value;
    }
    let attribute: SqsAttribute = read_object(attribute(value).unwrap_or_default());
    json!(attribute.string_value)
}

/// Converts a message attribute to the format of SendMessage.
fn attribute(value: Value) -> Result<Value, &'static str> {
    const FORM: &str = r#"is not of the form {"DataType":"String","StringValue":"text"}"#;
    let members = value.as_object().ok_or(FORM)?;
    let text = |names: &[&str]| {
        let named = members.iter().filter(|(name, _)| names.contains(&&*folded(name)));
        named.filter_map(|(_, value)| value.as_str()).next()
    };

    let kind = text(&["datatype", "type"]).ok_or(FORM)?;
    if !kind.starts_with("Binary") {
        return Ok(json!({ "DataType": kind, "StringValue": text(&["stringvalue", "value"]).ok_or(FORM)? }));
    }

    // Ignore the lower-case `value`: in `holdfast peek` output, that field holds the byte count and not the data.
    let bytes = text(&["binaryvalue"]).or_else(|| members.get("Value")?.as_str());
    Ok(json!({ "DataType": kind, "BinaryValue": bytes.ok_or("has no BinaryValue")? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(record: &Value, is_to_fifo: bool) -> Result<(Value, Vec<String>), String> {
        let mut notes = Notes::default();
        let outgoing = outgoing(
            record.as_object().unwrap().clone(),
            is_to_fifo,
            "run-1",
            &mut notes,
        )?;
        Ok((json!(outgoing.entry), notes.0.into_keys().collect()))
    }

    #[test]
    fn each_tool_s_spelling_gives_the_same_message() {
        let expected = json!({
            "MessageBody": "b", "MessageGroupId": "g", "MessageDeduplicationId": "run-1",
            "MessageAttributes": { "k": { "DataType": "String", "StringValue": "v" } },
        });
        let system = json!({ "MessageGroupId": "g", "MessageDeduplicationId": "spent", "SenderId": "s" });
        for record in [
            expected.clone(),
            json!({ "Body": "b", "Attributes": system, "MessageAttributes": expected["MessageAttributes"] }),
            json!({
                "messageId": "m", "body": "b", "attributes": system, "eventSource": "aws:sqs",
                "messageAttributes": { "k": { "stringValue": "v", "stringListValues": [], "dataType": "String" } },
            }),
            json!({
                "message_id": "m", "body": "b", "message_group_id": "g", "message_deduplication_id": "spent",
                "first_received": null, "attributes": { "k": { "type": "String", "value": "v" } },
            }),
        ] {
            assert_eq!(
                read(&record, true).unwrap(),
                (expected.clone(), Vec::new()),
                "{record}"
            );
        }
    }

    #[test]
    fn what_changes_delivery_is_sent_or_reported() {
        let record =
            json!({ "Body": "b", "DelaySeconds": "5", "MessageDeduplicationId": "d", "Priority": 1 });
        let (entry, notes) = read(&record, false).unwrap();
        assert_eq!(entry, json!({ "MessageBody": "b", "DelaySeconds": 5 }));
        assert!(
            notes[0].starts_with("MessageDeduplicationId") && notes[1].contains("\"Priority\""),
            "{notes:?}"
        );
        let (entry, notes) = read(&record, true).unwrap();
        assert_eq!(entry["MessageDeduplicationId"], "d");
        assert!(
            notes[0].starts_with("DelaySeconds") && notes[2].contains("MessageGroupId"),
            "{notes:?}"
        );
    }

    #[test]
    fn a_field_of_the_wrong_form_is_refused() {
        for (record, cause) in [
            (json!({ "Body": { "id": 1 } }), "its Body is not a string"),
            (
                json!({ "Body": "b", "MessageGroupId": 7 }),
                "its MessageGroupId is not a string",
            ),
            (
                json!({ "Body": "b", "group": "g", "Attributes": { "MessageGroupId": "h" } }),
                "two different values",
            ),
            (
                json!({ "Body": "b", "MessageAttributes": [] }),
                "its MessageAttributes is not an object",
            ),
            (
                json!({ "Body": "b", "MessageAttributes": { "k": "v" } }),
                "its attribute \"k\" is not of the form",
            ),
            (
                json!({ "body": "b", "attributes": { "k": { "type": "Binary", "value": "1024" } } }),
                "no BinaryValue",
            ),
        ] {
            let said = read(&record, true).unwrap_err();
            assert!(said.contains(cause), "{said}");
        }
    }
}
