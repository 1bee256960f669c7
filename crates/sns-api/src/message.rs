//! From a message as a client gives it to one that is published: what Publish and PublishBatch share.

use std::borrow::Cow;
use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sqs_api::shared::{self, ApiError, AttributeInput, Checked};
use topics::{Message, PublishError};
use types::{TopicKey, TopicName, limits};
use wire::{Pairs, Text};

use crate::context::Context;
use crate::error::{Code, SnsError, invalid};

const ATTRIBUTES_MAX: usize = 100;
const SUBJECT_CHARACTERS_MAX: usize = 100;

/// A message as a client gives it.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Draft<'a> {
    /// Its name within a batch.
    pub(crate) id: &'a str,
    message: &'a str,
    subject: Option<&'a str>,
    message_structure: Option<&'a str>,
    message_attributes: Pairs<'a, AttributeInput<'a>>,
    message_group_id: Option<&'a str>,
    message_deduplication_id: Option<&'a str>,
}

/// A message that has passed every check that needs no state, except that of its size.
pub(crate) struct Outgoing<'a> {
    draft: &'a Draft<'a>,
    body: Cow<'a, str>,
    bodies: Bodies,
    attributes: Vec<Checked<'a>>,
}

/// Protocols with a body of their own.
type Bodies = Vec<(&'static str, String)>;

/// What a client is told of a published message.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Accepted<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    message_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence_number: Option<String>,
}

impl Draft<'_> {
    /// Checks the message. `path` is its place in the request, as a ValidationError names it.
    pub(crate) fn check(&self, topic: &TopicName, path: &str) -> Result<Outgoing<'_>, SnsError> {
        if !self.subject.is_none_or(is_subject) {
            return Err(invalid("Subject"));
        }
        check_body(self.message)?;
        self.check_ids(topic)?;
        let (body, bodies) = match self.message_structure {
            // One that is too long is refused for its size, so it need not be parsed.
            Some("json") if self.message.len() <= limits::PUBLISHED_BYTES_MAX => structure(self.message)?,
            // AWS ignores other values, and clients send `string`.
            _ => (self.message.into(), Vec::new()),
        };
        Ok(Outgoing {
            draft: self,
            body,
            bodies,
            attributes: self.check_attributes(path)?,
        })
    }

    fn check_ids(&self, topic: &TopicName) -> Result<(), SnsError> {
        match self.message_group_id {
            Some(group) => shared::check_id(group, "MessageGroupId")?,
            None if topic.is_fifo() => {
                return Err(invalid(
                    "The MessageGroupId parameter is required for FIFO topics",
                ));
            }
            None => {}
        }
        match self.message_deduplication_id {
            Some(id) if topic.is_fifo() => Ok(shared::check_id(id, "MessageDeduplicationId")?),
            Some(_) => Err(invalid(
                "MessageDeduplicationId Reason: The request includes MessageDeduplicationId parameter that is not valid for this topic type",
            )),
            None => Ok(()),
        }
    }

    fn check_attributes(&self, path: &str) -> Result<Vec<Checked<'_>>, SnsError> {
        let given = &self.message_attributes.0;
        if given.len() > ATTRIBUTES_MAX {
            return Err(bad_value(format!(
                "A message can have at most {ATTRIBUTES_MAX} attributes."
            )));
        }
        let mut checked = Vec::with_capacity(given.len());
        for (at, (name, input)) in given.iter().enumerate() {
            check_name(name)?;
            if given[..at].iter().any(|(earlier, _)| earlier == name) {
                return Err(bad_value(format!(
                    "The message attribute '{}' is given twice.",
                    name.as_str()
                )));
            }
            checked.push(check_attribute(name, input, path)?);
        }
        Ok(checked)
    }
}

impl Outgoing<'_> {
    /// Returns what the message counts against the limit of a request.
    pub(crate) fn bytes(&self) -> usize {
        self.draft.message.len() + self.attributes.iter().map(Checked::size).sum::<usize>()
    }

    fn message<'a>(&'a self, context: &'a Context<'a>) -> Result<Message<'a>, SnsError> {
        let trace_header = context
            .request
            .and_then(|request| request.headers.text("x-amzn-trace-id"));
        let for_queues = self.bodies.iter().find(|(protocol, _)| *protocol == "sqs");
        Ok(Message {
            body: &self.body,
            bodies: self
                .bodies
                .iter()
                .map(|(protocol, body)| (*protocol, body.as_str()))
                .collect(),
            subject: self.draft.subject,
            attributes: self.attributes.iter().map(Checked::as_attribute).collect(),
            group: self.draft.message_group_id,
            deduplication_id: self.draft.message_deduplication_id,
            delay_seconds: None,
            trace_header: trace_header.filter(shared::is_trace_header),
            sender: context.user(),
            job: shared::named_job(&self.attributes, for_queues.map_or(&*self.body, |(_, body)| body))?,
        })
    }
}

impl<'a> Accepted<'a> {
    /// Makes it the result of one entry of a batch.
    pub(crate) fn with_id(self, id: &'a str) -> Self {
        Self { id: Some(id), ..self }
    }
}

/// Publishes messages if the topic's policy lets the caller, and returns the result of each.
pub(crate) async fn publish(
    context: &Context<'_>,
    key: &TopicKey,
    outgoing: &[Outgoing<'_>],
) -> Result<Vec<Result<Accepted<'static>, SnsError>>, SnsError> {
    let messages: Vec<_> = outgoing
        .iter()
        .map(|one| one.message(context))
        .collect::<Result<_, _>>()?;
    let results = context
        .api
        .publisher()
        .publish(key, &messages, |topic| context.is_allowed(topic))
        .await;
    let results = results.map_err(|error| match error {
        PublishError::Broker(error) => error.into(),
        PublishError::TooExpensive(error) => invalid(format!("Message Reason: {error}")),
        PublishError::Denied => context.not_allowed(key),
    })?;
    let accepted = results.into_iter().map(|result| {
        let published = result?;
        Ok(Accepted {
            id: None,
            message_id: published.message_id.to_string(),
            sequence_number: key
                .name
                .is_fifo()
                .then(|| topics::sequence_number(published.sequence)),
        })
    });
    Ok(accepted.collect())
}

fn is_subject(subject: &str) -> bool {
    (1..=SUBJECT_CHARACTERS_MAX).contains(&subject.chars().count())
        && !subject.contains(char::is_control)
        && shared::first_refused(subject).is_none()
}

/// A character that XML cannot carry would fail the MD5 check of a receiver, and with it every receive that includes the message.
fn check_body(body: &str) -> Result<(), SnsError> {
    match shared::first_refused(body) {
        Some(character) => Err(ApiError::InvalidMessageContents(character).into()),
        None if body.is_empty() => Err(invalid("Empty message")),
        None => Ok(()),
    }
}

/// Returns the default body of a structured message, and those of the protocols that are delivered. Values that are not text are ignored.
fn structure(message: &str) -> Result<(Cow<'_, str>, Bodies), SnsError> {
    let members: HashMap<String, &RawValue> = serde_json::from_str(message)
        .map_err(|_| invalid("Message Structure - JSON message body failed to parse"))?;
    let text = |name: &str| serde_json::from_str::<String>(members.get(name)?.get()).ok();
    let default = text("default")
        .ok_or_else(|| invalid("Message Structure - No default entry in JSON message body"))?;
    let bodies: Bodies = ["sqs", "http", "https"]
        .into_iter()
        .filter_map(|protocol| Some((protocol, text(protocol)?)))
        .collect();
    check_body(&default)?;
    bodies.iter().try_for_each(|(_, body)| check_body(body))?;
    Ok((default.into(), bodies))
}

fn check_name(name: &str) -> Result<(), SnsError> {
    let is_word = |character: &char| character.is_ascii_alphanumeric() || "-_.".contains(*character);
    let text = if name.is_empty() {
        "The message attribute name must not be empty."
    } else if name.len() > limits::MESSAGE_ATTRIBUTE_NAME_BYTES_MAX {
        "Length of message attribute name must be less than 256 bytes."
    } else if name.starts_with('.') {
        "Invalid message attribute name starting with character '.' was found."
    } else if name.ends_with('.') {
        "Invalid message attribute name ending with character '.' was found."
    } else if let Some(character) = name.chars().find(|character| !is_word(character)) {
        &format!(
            "Invalid non-alphanumeric character '#x{:X}' was found in the message attribute name. Can only include \
             alphanumeric characters, hyphens, underscores, or dots.",
            u32::from(character)
        )
    } else if name.contains("..") {
        "Message attribute name can not have successive '.' character."
    } else {
        return Ok(());
    };
    Err(bad_value(text))
}

/// Checks what SNS has its own words for, and leaves the value to the rules of SQS.
fn check_attribute<'a>(
    name: &'a str,
    input: &AttributeInput<'a>,
    path: &str,
) -> Result<Checked<'a>, SnsError> {
    let Some(data_type) = input.data_type.as_deref() else {
        return Err(Code::ValidationError.with(format!(
            "1 validation error detected: Value null at '{path}messageAttributes.{name}.member.dataType' failed to \
             satisfy constraint: Member must not be null"
        )));
    };
    let refuse = |what: &str| Err(bad_value(format!("The message attribute '{name}' {what}.")));
    let labelled = data_type.split_once('.').filter(|(_, label)| !label.is_empty());
    let (field, value, other) = match labelled.map_or(data_type, |(prefix, _)| prefix) {
        "String" | "Number" => ("String", &input.string_value, &input.binary_value),
        "Binary" => ("Binary", &input.binary_value, &input.string_value),
        _ => {
            return refuse(
                "has an invalid message attribute type, the set of supported type prefixes is Binary, Number, and String",
            );
        }
    };
    let is_given = |value: &Option<Text<'_>>| value.as_ref().is_some_and(|value| !value.is_empty());
    match (is_given(value), is_given(other)) {
        (true, _) => shared::check_attribute(name.into(), input.clone(), "Message")
            .map_err(|error| bad_value(error.to_string())),
        (false, true) => refuse(&format!("with type '{data_type}' must use field '{field}'")),
        (false, false) => refuse(&format!(
            "must contain non-empty message attribute value for message attribute type '{data_type}'"
        )),
    }
}

fn bad_value(text: impl Into<String>) -> SnsError {
    Code::ParameterValueInvalid.with(text)
}
