//! Rendering of a published message for a receiver. The content is stored once for all queues, so the SNS envelope is
//! generated when the message is read.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use broker::ReceivedMessage;
use digests::{Hash, Md5};
use queue_core::content::{Attribute, AttributeValue};
use queue_core::{Content, PayloadId, Publication, SourceSubscription};
use types::{QueueName, limits};

use crate::layout::{Layout, timestamp};
use crate::number::plain_number;
use crate::options::TopicOptions;

/// The name of the mark on a replayed message: a member of its envelope, or an attribute of a standard topic's raw message.
pub const REPLAYED: &str = "Replayed";

/// The receiver for which a message is rendered.
#[derive(Debug, Clone, Copy)]
pub struct Recipient<'a> {
    /// The queue that holds the message.
    pub queue: &'a QueueName,
    /// The URL at which the recipient reaches this server, without a trailing slash.
    pub base: &'a str,
    /// Whether to omit the envelope regardless of the subscription's setting, as for a worker that claims a job.
    pub is_raw: bool,
}

/// A published message on its way to a receiver, before its envelope is hashed.
struct Rendering<'a> {
    content: Content<'a>,
    publication: Option<Publication<'a>>,
    via: SourceSubscription,
    /// The body that replaces the content's, unless the message is delivered raw.
    envelope: Option<String>,
}

impl Rendering<'_> {
    fn envelope(&self) -> Option<&[u8]> {
        self.envelope.as_deref().map(str::as_bytes)
    }

    /// Returns the content that a direct send to the queue would have stored.
    fn encode(self, envelope_md5: Option<[u8; 16]>, queue: &QueueName) -> Arc<[u8]> {
        let mut content = self.content;
        if let Some((body, md5)) = self.envelope.as_deref().zip(envelope_md5) {
            content.body = body;
            content.body_md5 = md5;
            content.attributes.clear();
        }

        // Normalise `Number` attributes only in published messages. A backfill (copying an existing queue's messages to
        // a new subscription) also copies messages that were sent directly, which stay unchanged.
        let respelled = |attribute| self.publication.and_then(|_| number(attribute));
        let numbers: Vec<_> = content.attributes.iter().map(respelled).collect();
        for (attribute, number) in content.attributes.iter_mut().zip(&numbers) {
            attribute.value = number.as_deref().map_or(attribute.value, AttributeValue::Text);
        }

        // AWS replays only FIFO topics, and adds no attribute to their raw messages.
        let is_from_fifo = self.publication.as_ref().is_some_and(is_fifo);
        if self.via.is_replayed() && self.envelope.is_none() && !is_from_fifo {
            mark_as_replayed(&mut content);
        }

        if !queue.is_fifo() {
            content.deduplication_id = None;
            if is_from_fifo {
                content.group = None;
            }
        }

        content.message_id = self.via.message_id(content.message_id);
        content.encode().into()
    }
}

impl TopicOptions {
    /// Renders a published message as the encoded content that a direct send to the queue would have stored. A message
    /// that was sent directly, or that cannot be decoded, is returned unchanged.
    pub fn shown(
        &self,
        stored: &Arc<[u8]>,
        via: SourceSubscription,
        payload: PayloadId,
        to: Recipient<'_>,
    ) -> Arc<[u8]> {
        let Some(rendering) = self.render(stored, via, payload, to) else {
            return stored.clone();
        };

        let envelope_md5 = rendering.envelope().map(Md5::of);
        rendering.encode(envelope_md5, to.queue)
    }

    /// Renders the messages of one receive in place, like [`TopicOptions::shown`]. Their envelopes are hashed together.
    pub fn show_received(&self, messages: &mut [ReceivedMessage], queue: &QueueName, base: &str) {
        let renderings: Vec<_> = messages
            .iter()
            .map(|ReceivedMessage { delivery, content }| {
                let is_raw = delivery.claim.as_ref().is_some_and(|claim| claim.job.is_some());
                let to = Recipient { queue, base, is_raw };
                self.render(content, delivery.via, delivery.payload, to)
            })
            .collect();

        let envelopes: Vec<_> = renderings
            .iter()
            .flatten()
            .filter_map(Rendering::envelope)
            .collect();
        let mut digests = Md5::of_each(&envelopes).into_iter();
        let mut encode = |rendering: Rendering<'_>| {
            let envelope_md5 = rendering.envelope().and_then(|_| digests.next());
            rendering.encode(envelope_md5, queue)
        };
        let contents: Vec<_> = renderings
            .into_iter()
            .map(|rendering| rendering.map(&mut encode))
            .collect();

        for (message, content) in messages.iter_mut().zip(contents) {
            if let Some(content) = content {
                message.content = content;
            }
        }
    }

    /// Decodes a published message, and writes its envelope. Returns `None` if the message is to stay unchanged.
    fn render<'a>(
        &self,
        stored: &'a [u8],
        via: SourceSubscription,
        payload: PayloadId,
        to: Recipient<'_>,
    ) -> Option<Rendering<'a>> {
        if via == SourceSubscription::DIRECT {
            return None;
        }
        let content = Content::decode(stored).ok()?;
        let publication = Publication::decode(stored).ok()?;

        let envelope = match &publication {
            Some(publication) if !via.is_raw() && !to.is_raw => {
                Some(self.envelope(publication, &content, via, payload, to.base))
            }
            Some(_) | None => None,
        };

        Some(Rendering {
            content,
            publication,
            via,
            envelope,
        })
    }

    fn envelope(
        &self,
        publication: &Publication<'_>,
        content: &Content<'_>,
        via: SourceSubscription,
        payload: PayloadId,
        base: &str,
    ) -> String {
        let topic_arn = publication.topic_arn;
        let id = via.subscription_id(&publication.seed);

        let mut layout = Layout::default();
        layout.text("Type", "Notification");
        layout.text("MessageId", &content.message_id.to_string());
        if is_fifo(publication) {
            layout.text("SequenceNumber", &sequence_number(payload.sequence()));
        }
        if via.is_replayed() {
            layout.text(REPLAYED, "true");
        }
        layout.text("TopicArn", topic_arn);
        if let Some(subject) = publication.subject {
            layout.text("Subject", subject);
        }
        layout.text("Message", content.body);
        layout.text("Timestamp", &timestamp(publication.time));

        if !is_fifo(publication) {
            self.certificate_base.add_signature(
                &mut layout,
                base,
                publication.signature_version,
                publication.signature,
                publication.certificate,
            );
        }
        layout.text(
            "UnsubscribeURL",
            &format!("{base}/?Action=Unsubscribe&SubscriptionArn={topic_arn}:{id}"),
        );

        let attributes: BTreeMap<_, _> = content.attributes.iter().map(typed).collect();
        layout.attributes(
            attributes
                .iter()
                .map(|(name, (data_type, value))| [*name, *data_type, &**value]),
        );

        layout.finish()
    }
}

/// Adds the attribute [`REPLAYED`] to a raw message, unless SQS would then reject the message if it were sent again.
fn mark_as_replayed(content: &mut Content<'_>) {
    let mut attributes = content.attributes.clone();
    attributes.retain(|attribute| attribute.name != REPLAYED);
    attributes.push(Attribute {
        name: REPLAYED,
        data_type: "String",
        value: AttributeValue::Text("true"),
    });

    let bytes = content.body.len() + attributes.iter().map(attribute_bytes).sum::<usize>();
    if attributes.len() <= limits::MESSAGE_ATTRIBUTES_MAX && bytes <= *limits::MESSAGE_BYTES.end() as usize {
        content.attributes = attributes;
    }
}

/// Returns the number of bytes that an attribute counts against the size limit of a message.
fn attribute_bytes(attribute: &Attribute<'_>) -> usize {
    let value_bytes = match attribute.value {
        AttributeValue::Text(text) => text.len(),
        AttributeValue::Binary(bytes) => bytes.len(),
    };
    attribute.name.len() + attribute.data_type.len() + value_bytes
}

/// Returns an attribute's name, type and value in the form that an envelope uses.
fn typed<'a>(attribute: &Attribute<'a>) -> (&'a str, (&'a str, Cow<'a, str>)) {
    let value = match attribute.value {
        AttributeValue::Text(text) => text.into(),
        AttributeValue::Binary(bytes) => BASE64_STANDARD.encode(bytes).into(),
    };
    (attribute.name, (attribute.data_type, value))
}

/// Returns the normalised value of a `Number` attribute, as delivered in a raw message.
fn number(attribute: &Attribute<'_>) -> Option<String> {
    match attribute.value {
        AttributeValue::Text(text) if attribute.data_type.starts_with("Number") => plain_number(text),
        AttributeValue::Text(_) | AttributeValue::Binary(_) => None,
    }
}

fn is_fifo(publication: &Publication<'_>) -> bool {
    publication.topic_arn.ends_with(QueueName::FIFO_SUFFIX)
}

/// Formats a sequence number as SNS does: with 20 digits, so that text order matches numeric order.
pub fn sequence_number(sequence: u64) -> String {
    (10_u128.pow(19) + u128::from(sequence)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the names of a raw message's attributes after the message is marked as replayed.
    fn names_after_marking(names: &[&str], body: &str) -> Vec<String> {
        let attributes = names.iter().map(|&name| Attribute {
            name,
            data_type: "String",
            value: AttributeValue::Text("v"),
        });
        let mut content = Content {
            message_id: types::MessageId::from_bytes([0; 16]),
            body_md5: [0; 16],
            sender: "",
            group: None,
            deduplication_id: None,
            trace_header: None,
            attributes: attributes.collect(),
            body,
        };

        mark_as_replayed(&mut content);
        content.attributes.iter().map(|one| one.name.to_owned()).collect()
    }

    #[test]
    fn the_mark_is_never_the_eleventh_attribute() {
        let names = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];

        assert_eq!(names_after_marking(&names[..9], "m")[9], REPLAYED);
        assert_eq!(names_after_marking(&names, "m"), names);
    }

    #[test]
    fn the_mark_never_makes_a_message_too_long() {
        let longest_marked = "x".repeat(*limits::MESSAGE_BYTES.end() as usize - "ReplayedStringtrue".len());

        assert_eq!(names_after_marking(&[], &longest_marked), [REPLAYED]);
        assert!(names_after_marking(&[], &format!("{longest_marked}x")).is_empty());
    }
}
