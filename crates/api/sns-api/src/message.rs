//! Validation and publishing of messages, shared by Publish and PublishBatch.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use api_core::ApiError;
use api_core::message::{self, AttributeInput, CheckedAttribute};
use broker::KnownTopic;
use queue_core::PublishOutcome;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use topics::{Message, PublishError};
use types::{TopicKey, TopicName, limits};
use wire::Pairs;

use crate::context::Context;
use crate::error::{SnsError, invalid};
use crate::message_attributes;

const SUBJECT_CHARACTERS_MAX: usize = 100;

/// A message as received from a client, before validation.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Draft<'a> {
    /// Id of the entry within a batch.
    pub(crate) id: &'a str,
    message: &'a str,
    subject: Option<&'a str>,
    message_structure: Option<&'a str>,
    message_attributes: Pairs<'a, AttributeInput<'a>>,
    message_group_id: Option<&'a str>,
    message_deduplication_id: Option<&'a str>,
}

/// A message that has passed the checks that need no state.
pub(crate) struct OutgoingMessage<'a> {
    draft: &'a Draft<'a>,
    body: Cow<'a, str>,
    bodies: Bodies,
    attributes: Vec<CheckedAttribute<'a>>,
}

/// Protocol-specific bodies, as pairs of protocol and body.
type Bodies = Vec<(&'static str, String)>;

/// Result of a published message, as returned to the client.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AcceptedMessage<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    message_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence_number: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deliveries: Option<Deliveries>,
}

/// Delivery counts of a message, returned if the request sets `ReturnDeliveries`. AWS has no such member.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Deliveries {
    duplicate: bool,
    delivered: u32,
    /// The part of `delivered` that only waits in the queues of webhooks.
    queued: u32,
    filtered: u32,
    dead_lettered: u32,
    dropped: u32,
}

impl Deliveries {
    fn new(published: &PublishOutcome, topic: &KnownTopic, webhooks: u32) -> Self {
        let receivers = topic
            .subscriptions
            .values()
            .filter(|one| one.receives() && !published.is_repeated);
        let passed = published.delivered + published.dead_lettered + published.dropped;
        Self {
            duplicate: published.is_repeated,
            delivered: published.delivered,
            queued: webhooks.min(published.delivered),
            filtered: (receivers.count() as u32).saturating_sub(passed),
            dead_lettered: published.dead_lettered,
            dropped: published.dropped,
        }
    }
}

impl Draft<'_> {
    /// Checks the message of a Publish.
    pub(crate) fn check(&self, topic: &TopicName) -> Result<OutgoingMessage<'_>, SnsError> {
        self.check_entry(topic, "")?
    }

    /// Checks an entry of a batch. The inner error is that of an invalid subject or body, which need not reject the
    /// other entries. `path` is the entry's location in the request, as shown in a ValidationError.
    pub(crate) fn check_entry(
        &self,
        topic: &TopicName,
        path: &str,
    ) -> Result<Result<OutgoingMessage<'_>, SnsError>, SnsError> {
        let (body, bodies) = match self.check_subject().and_then(|()| self.check_body()) {
            Ok(checked) => checked,
            Err(error) => return Ok(Err(error)),
        };
        self.check_ids(topic)?;

        Ok(Ok(OutgoingMessage {
            draft: self,
            body,
            bodies,
            attributes: message_attributes::check(&self.message_attributes, path)?,
        }))
    }

    fn check_subject(&self) -> Result<(), SnsError> {
        if self.subject.is_none_or(is_subject) {
            Ok(())
        } else {
            Err(invalid("Subject"))
        }
    }

    /// Checks `Message`, and returns the default body and the protocol-specific bodies.
    fn check_body(&self) -> Result<(Cow<'_, str>, Bodies), SnsError> {
        if self.message.is_empty() {
            return Err(invalid("Empty message"));
        }
        check_characters(self.message)?;

        match self.message_structure {
            // An oversized message is rejected later for its size, so there is no need to parse it.
            Some("json") if self.message.len() <= *limits::MESSAGE_BYTES.end() as usize => {
                structure(self.message)
            }
            // AWS ignores other values, and clients send `string`.
            _ => Ok((self.message.into(), Vec::new())),
        }
    }

    /// Accepts an SMS message without delivering it, and returns the result. Attributes are not checked, because SMS
    /// attributes have reserved names.
    pub(crate) fn discard(&self, context: &Context<'_>) -> Result<AcceptedMessage<'static>, SnsError> {
        self.check_subject()?;
        match self.message.len() {
            0 => Err(invalid("Empty message")),
            1..=limits::PUBLISHED_BYTES_MAX => Ok(AcceptedMessage {
                id: None,
                message_id: context.broker().new_message_id().to_string(),
                sequence_number: None,
                deliveries: None,
            }),
            _ => Err(invalid("Message too long")),
        }
    }

    fn check_ids(&self, topic: &TopicName) -> Result<(), SnsError> {
        match self.message_group_id {
            Some(group) => check_id(group, "MessageGroupId")?,
            None if topic.is_fifo() => {
                return Err(invalid(
                    "The MessageGroupId parameter is required for FIFO topics",
                ));
            }
            None => {}
        }
        match self.message_deduplication_id {
            Some(id) if topic.is_fifo() => check_id(id, "MessageDeduplicationId"),
            Some(_) => Err(invalid(
                "MessageDeduplicationId Reason: The request includes MessageDeduplicationId parameter that is not valid for this topic type",
            )),
            None => Ok(()),
        }
    }
}

impl OutgoingMessage<'_> {
    /// Returns the number of bytes that the message counts against the request's size limit.
    fn bytes(&self) -> usize {
        self.draft.message.len() + self.attributes.iter().map(CheckedAttribute::size).sum::<usize>()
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
            attributes: self
                .attributes
                .iter()
                .map(CheckedAttribute::as_attribute)
                .collect(),
            group: self.draft.message_group_id,
            deduplication_id: self.draft.message_deduplication_id,
            delay_seconds: None,
            trace_header: trace_header.filter(message::is_trace_header),
            sender: context.user(),
            job: message::named_job(&self.attributes, for_queues.map_or(&*self.body, |(_, body)| body))?,
            needs_queue: false,
        })
    }
}

impl<'a> AcceptedMessage<'a> {
    /// Adds the entry id, which makes this the result of one entry of a batch.
    pub(crate) fn with_id(self, id: &'a str) -> Self {
        Self { id: Some(id), ..self }
    }
}

/// Publishes messages if the topic's policy allows the caller to, and returns the result of each message.
///
/// `too_long` creates the error for messages that together exceed the topic's size limit.
pub(crate) async fn publish(
    context: &Context<'_>,
    key: &TopicKey,
    outgoing: &[OutgoingMessage<'_>],
    too_long: fn() -> SnsError,
) -> Result<Vec<Result<AcceptedMessage<'static>, SnsError>>, SnsError> {
    let messages: Vec<_> = outgoing
        .iter()
        .map(|one| one.message(context))
        .collect::<Result<_, _>>()?;
    let bytes: usize = outgoing.iter().map(OutgoingMessage::bytes).sum();

    let is_too_long = AtomicBool::new(false);
    let is_taken = |topic: &KnownTopic| {
        let is_allowed = context.is_allowed(topic);
        let fits = bytes <= topics::message_bytes_max(topic);
        is_too_long.store(is_allowed && !fits, Ordering::Relaxed);
        is_allowed && fits
    };

    let publisher = context.api.publisher();
    let results = publisher
        .publish_in(context.region(), key, &messages, is_taken)
        .await;
    let results = results.map_err(|error| match error {
        PublishError::Broker(error) => error.into(),
        PublishError::TooExpensive(error) => invalid(format!("Message Reason: {error}")),
        PublishError::Denied if is_too_long.load(Ordering::Relaxed) => too_long(),
        PublishError::Denied => context.not_allowed(key),
    })?;

    // Only the owner gets delivery counts, so that other publishing accounts learn nothing about the subscriptions.
    let reports = context.is_set("ReturnDeliveries") && context.owns(key);
    let topic = reports
        .then(|| context.broker().topics_of(key.tenant).ok()?.get(key))
        .flatten();

    // The messages are already published, so a failure to count must not fail the request.
    let webhooks = match &topic {
        Some(topic) => Box::pin(publisher.count_webhooks(context.region(), topic, &messages))
            .await
            .unwrap_or_default(),
        None => Vec::new(),
    };

    let accepted = results.into_iter().enumerate().map(|(position, result)| {
        let published = result?;
        let webhooks = webhooks.get(position).copied().unwrap_or(0);
        Ok(AcceptedMessage {
            id: None,
            deliveries: topic
                .as_ref()
                .map(|topic| Deliveries::new(&published, topic, webhooks)),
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
        && message::first_refused(subject).is_none()
}

fn check_id(id: &str, parameter: &str) -> Result<(), SnsError> {
    message::check_id(id, parameter).map_err(|_| {
        invalid(format!(
            "The {parameter} parameter can only include alphanumeric and punctuation characters. 1 to {} in length",
            limits::GROUP_ID_BYTES_MAX
        ))
    })
}

/// Rejects characters that XML cannot carry. Such a character would fail the receiving client's MD5 check, which would
/// fail every receive that includes the message.
fn check_characters(body: &str) -> Result<(), SnsError> {
    match message::first_refused(body) {
        Some(character) => Err(ApiError::InvalidMessageContents(character).into()),
        None => Ok(()),
    }
}

/// Parses a `MessageStructure=json` message into the default body and the protocol-specific bodies. Any body can be
/// empty.
fn structure(message: &str) -> Result<(Cow<'_, str>, Bodies), SnsError> {
    let unreadable = |_| invalid("Message Structure - JSON message body failed to parse");
    let members: HashMap<String, &RawValue> = serde_json::from_str(message).map_err(unreadable)?;
    let member = |name: &str| members.get(name).map(|value| value.get());

    // A value that is not a string is delivered as its JSON text.
    let body = |json: &str| -> Result<String, SnsError> {
        let text = if json.starts_with('"') {
            serde_json::from_str(json).map_err(unreadable)?
        } else {
            json.to_owned()
        };
        check_characters(&text).map(|()| text)
    };

    let default = member("default")
        .filter(|json| !json.starts_with(['{', '[']))
        .ok_or_else(|| invalid("Message Structure - No default entry in JSON message body"))?;
    let mut bodies = Bodies::new();
    for protocol in ["sqs", "http", "https"] {
        if let Some(json) = member(protocol).filter(|json| !json.starts_with('{') && *json != "null") {
            bodies.push((protocol, body(json)?));
        }
    }
    Ok((body(default)?.into(), bodies))
}
