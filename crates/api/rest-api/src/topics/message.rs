//! Conversion between HTTP payloads with `X-MQ-*` headers and the message bodies and attributes that queues store.

use std::borrow::Cow;
use std::collections::BTreeMap;

use api_core::ApiError;
use api_core::message::{AttributeInput, Draft, are_allowed};
use base64::prelude::{BASE64_STANDARD, Engine};
use queue_core::Content;
use queue_core::content::AttributeValue;
use rest_model::time::Time;
use schemars::JsonSchema;
use serde::Serialize;
use topics::REPLAYED;
use types::{MessageId, WallTime};
use wire::{Pairs, Text};

use crate::calls::invalid;

const HEADER_PREFIX: &str = "x-mq-";
/// Attribute that marks a body as base64, used for a payload that SQS cannot carry as text.
const ENCODING: &str = "Holdfast.Encoding";
const BASE64: &str = "base64";
/// Attribute that holds the number of attempts made before a message was requeued.
const RETRIES: &str = "Holdfast.Retries";

/// An HTTP payload and its headers, converted to a message body and attributes.
pub(super) struct IncomingMessage<'a> {
    body: Cow<'a, str>,
    attributes: Vec<(String, String)>,
}

impl<'a> IncomingMessage<'a> {
    pub(super) fn new<'h>(
        payload: &'a [u8],
        headers: impl Iterator<Item = (&'h str, &'h [u8])>,
        retries: u32,
    ) -> Result<Self, ApiError> {
        if payload.is_empty() {
            return Err(invalid("The payload is empty."));
        }

        let mut attributes: Vec<_> = (retries > 0)
            .then(|| (RETRIES.to_owned(), retries.to_string()))
            .into_iter()
            .collect();
        for (name, value) in headers {
            if let Some((prefix, name)) = name.split_at_checked(HEADER_PREFIX.len())
                && prefix.eq_ignore_ascii_case(HEADER_PREFIX)
            {
                let value = str::from_utf8(value)
                    .map_err(|_| invalid("The value of an X-MQ header must be UTF-8."))?;
                attributes.push((name.to_ascii_lowercase(), value.to_owned()));
            }
        }

        let body = match str::from_utf8(payload) {
            Ok(text) if are_allowed(text) => text.into(),
            Ok(_) | Err(_) => {
                attributes.push((ENCODING.to_owned(), BASE64.to_owned()));
                BASE64_STANDARD.encode(payload).into()
            }
        };
        Ok(Self { body, attributes })
    }

    pub(super) fn draft(&self) -> Draft<'_> {
        let attributes = self.attributes.iter().map(|(name, value)| {
            let input = AttributeInput {
                data_type: Some("String".into()),
                string_value: Some(value.as_str().into()),
                binary_value: None,
            };
            (name.as_str().into(), input)
        });
        Draft {
            body: Some(Text::from(&*self.body)),
            attributes: Pairs(attributes.collect()),
            ..Draft::default()
        }
    }
}

/// Returns whether the body is a base64-encoded payload. Any sender can set the `ENCODING` attribute, so the body must
/// also be valid base64.
fn is_encoded(content: &Content<'_>) -> bool {
    let mut attributes = content.attributes.iter();
    attributes.any(|attribute| {
        matches!(
            (attribute.name, attribute.value),
            (ENCODING, AttributeValue::Text(BASE64))
        )
    }) && BASE64_STANDARD.decode(content.body).is_ok()
}

/// Estimates the length in bytes of a stored message once serialised as a [`MessageJson`]. A text body appears twice:
/// JSON-escaped, and in base64.
pub(super) fn shown_bytes(stored: &[u8]) -> u64 {
    let text = Content::decode(stored)
        .ok()
        .filter(|content| !is_encoded(content))
        .map_or("", |content| content.body);
    wire::json_bytes(text.as_bytes()) + (stored.len() + text.len() / 3) as u64
}

/// A message as a client sees it.
#[derive(Serialize, JsonSchema)]
pub(super) struct MessageJson<'a> {
    /// The receipt handle, or the message id for a peeked or streamed message.
    pub(super) id: String,
    message_id: String,
    topic: &'a str,
    payload: Cow<'a, str>,
    payload_encoding: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_text: Option<&'a str>,
    #[schemars(with = "String")]
    timestamp: Time,
    retry_count: u32,
    headers: BTreeMap<String, Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group_id: Option<&'a str>,
    /// True if the message comes from the topic's archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    replayed: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ack_url: Option<String>,
}

impl<'a> MessageJson<'a> {
    /// Decodes a stored message, or returns `None` if the message is unreadable. `id` overrides the stored id for a
    /// message that was moved. `receives` is the number of earlier receives.
    pub(super) fn new(
        topic: &'a str,
        stored: &'a [u8],
        id: Option<MessageId>,
        sent: WallTime,
        receives: u32,
        is_replayed: bool,
    ) -> Option<Self> {
        let content = Content::decode(stored)
            .inspect_err(|error| tracing::error!(topic, %error, "unreadable message"))
            .ok()?;

        let mut headers = BTreeMap::new();
        let is_encoded = is_encoded(&content);
        let mut retries = 0;
        for attribute in &content.attributes {
            match (attribute.name, attribute.value) {
                (ENCODING, AttributeValue::Text(BASE64)) => {}
                // The field `replayed` takes the place of the attribute that marks the message for SQS clients.
                (REPLAYED, _) if is_replayed => {}
                (RETRIES, AttributeValue::Text(text)) if let Ok(count) = text.parse() => retries = count,
                (name, AttributeValue::Text(text)) => headers.extend([(header_name(name), Cow::from(text))]),
                (name, AttributeValue::Binary(bytes)) => {
                    headers.extend([(header_name(name), Cow::from(BASE64_STANDARD.encode(bytes)))])
                }
            }
        }

        let message_id = id.unwrap_or(content.message_id).to_string();
        Some(Self {
            id: message_id.clone(),
            message_id,
            topic,
            payload: if is_encoded {
                content.body.into()
            } else {
                BASE64_STANDARD.encode(content.body).into()
            },
            payload_encoding: BASE64,
            payload_text: (!is_encoded).then_some(content.body),
            timestamp: Time(sent),
            retry_count: receives.saturating_add(retries),
            headers,
            group_id: content.group,
            replayed: is_replayed.then_some(true),
            ack_url: None,
        })
    }
}

/// Converts an attribute name such as `trace-id` to the header name `X-Mq-Trace-Id`, which TinyMQ clients expect.
fn header_name(attribute: &str) -> String {
    let mut name = String::new();
    for letter in HEADER_PREFIX.chars().chain(attribute.chars()) {
        let begins_word = name.is_empty() || name.ends_with('-');
        name.push(if begins_word {
            letter.to_ascii_uppercase()
        } else {
            letter
        });
    }
    name
}

#[cfg(test)]
mod tests {
    use queue_core::content::Attribute;

    use super::*;

    #[test]
    fn the_estimate_is_close_to_the_length_of_the_answer() {
        for (unit, name) in [("x", "a"), ("\"\n", "a"), ("AAAA", ENCODING), ("\"", ENCODING)] {
            let stored = Content {
                message_id: MessageId::from_random([1; 16]),
                body_md5: [0; 16],
                sender: "key",
                group: None,
                deduplication_id: None,
                trace_header: None,
                attributes: vec![Attribute {
                    name,
                    data_type: "String",
                    value: AttributeValue::Text(BASE64),
                }],
                body: &unit.repeat(10_000),
            }
            .encode();
            let shown = MessageJson::new("t", &stored, None, WallTime::from_millis(0), 0, false);
            let length = serde_json::to_vec(&shown).unwrap().len() as u64;
            assert!(shown_bytes(&stored).abs_diff(length) < 500, "{unit}");
        }
    }
}
