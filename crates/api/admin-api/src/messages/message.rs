//! Converts stored messages to the form that the admin API shows to operators.

use std::sync::Arc;
use std::time::Duration;

use admin_model::messages::{DeliveryState, Message, MessageAttribute, MessageContent, PublishedMessage};
use api_core::ApiCore;
use base64::prelude::{BASE64_STANDARD, Engine};
use broker::{Broker, PeekedMessage};
use queue_core::content::{Attribute, AttributeValue, Content};
use queue_core::{MessageState, Origins, Publication, SourceSubscription, WEBHOOK_QUEUE_PREFIX};
use topics::Recipient;
use types::{QueueId, QueueKey, TopicKey, WallTime};

use crate::messages::readable::{Envelope, decode};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::conflict;
use crate::protocol::request_context::RequestContext;
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

/// Length to which a body or an attribute value is truncated under [`Detail::Cut`].
const CUT_BYTES: usize = 4 << 10;

/// The amount of a message's content that a response includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Hidden,
    /// The beginning of the body and of each text attribute.
    Cut,
    Texts,
    /// The full texts, binary attributes and the decoded body.
    Whole,
}

/// A service that renders stored messages as a consumer would receive them.
#[derive(Debug, Clone)]
pub(crate) struct MessageReader {
    pub(super) broker: Broker,
    pub(super) core: ApiCore,
}

impl FromState for MessageReader {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            core: state.service(),
        }
    }
}

impl MessageReader {
    /// Describes a message as a receive from its queue would return it, including the SNS envelope if there is one.
    pub(crate) fn message(
        &self,
        context: &RequestContext,
        queue: &QueueKey,
        peeked: &PeekedMessage,
        detail: Detail,
    ) -> Message {
        let message = &peeked.message;
        let bytes = self.delivered_content(context, queue, peeked);
        let content = bytes.as_deref().and_then(|bytes| Content::decode(bytes).ok());
        let id = content.as_ref().map(|content| content.message_id);

        let state = match message.state {
            MessageState::Visible => DeliveryState::Visible,
            MessageState::Delayed => DeliveryState::Delayed,
            MessageState::InFlight => DeliveryState::InFlight,
        };

        Message {
            sequence: message.sequence.0,
            message_id: message.message_id.or(id).map(|id| id.to_string()),
            state: state.into(),
            visible_in_seconds: message.visible_in.as_ref().map(Duration::as_secs_f64),
            sent: message.sent.to_rfc3339(),
            age_seconds: message.age.as_secs_f64(),
            receive_count: message.receive_count,
            first_received: message.first_received.map(WallTime::to_rfc3339),
            message_group_id: message.group.as_deref().map(Into::into),
            dead_letter_source: message
                .dead_letter_source
                .as_ref()
                .map(|key| context.caller.name_of(key)),
            cause: message.drop_cause.map(|cause| cause.name().to_owned()),
            topic: topic_of(peeked).map(str::to_owned),
            replayed: message.via.is_replayed(),
            resend_to: resend_queue(&self.broker, queue, peeked).map(|key| context.caller.name_of(&key)),
            body_bytes: content.as_ref().map(|content| content.body.len()),
            is_job: message.is_job,
            revealed: if detail == Detail::Hidden {
                None
            } else {
                content.map(|content| message_content(&content, detail))
            },
        }
    }

    /// Returns the content of a message as a receive from its queue would deliver it.
    pub(crate) fn delivered_content(
        &self,
        context: &RequestContext,
        queue: &QueueKey,
        peeked: &PeekedMessage,
    ) -> Option<Arc<[u8]>> {
        let message = &peeked.message;
        let options = self.core.options();
        let receiver = Recipient {
            queue: &queue.name,
            base: &options.base_url(&context.host),
            is_raw: false,
        };

        let stored = peeked.content.as_ref()?;
        Some(
            options
                .topics
                .shown(stored, message.via, message.payload, receiver),
        )
    }
}

/// Returns the queue that a dead letter was originally meant for. Never returns a webhook's queue, which accepts only
/// published messages.
pub(crate) fn resend_queue(broker: &Broker, queue: &QueueKey, peeked: &PeekedMessage) -> Option<QueueKey> {
    let subscribed = || {
        let key = TopicKey {
            tenant: queue.tenant,
            name: topic_of(peeked)?.parse().ok()?,
        };
        let seed = publication_of(peeked)?.seed;
        // Check that this is the same topic and not a recreated one (compare the seeds), because a recreated topic
        // reuses subscription numbers.
        let topic = broker.topics().get(&key).filter(|topic| topic.seed == seed)?;
        let subscription = topic.subscriptions.get(&peeked.message.via.number())?;
        Some(key.queue(subscription.queue.as_ref()?))
    };

    let source = peeked.message.dead_letter_source.clone().or_else(subscribed)?;
    let is_other = source.tenant == queue.tenant && source != *queue;
    (is_other && !source.name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX)).then_some(source)
}

/// Converts a `source` parameter to a filter. An empty name selects the messages that were sent directly to `queue`.
pub(crate) async fn origins_of(
    resolver: &Resolver,
    context: &RequestContext,
    queue: &QueueKey,
    source: Option<&str>,
) -> Result<Origins, AdminAnswer> {
    Ok(match source {
        None => Origins::Any,
        Some("") => Origins::Direct,
        Some(name) => Origins::Among(
            [resolver
                .queue_key(context, &queue.tenant.to_string(), name)
                .await?]
            .into(),
        ),
    })
}

fn message_content(content: &Content<'_>, detail: Detail) -> MessageContent {
    let (body, body_cut) = cut(content.body, detail);
    let named = |one: &Attribute<'_>| (one.name.to_owned(), message_attribute(one, detail));
    let envelope = Envelope::parse(content.body);
    let inner = envelope
        .as_ref()
        .map_or(content.body, |envelope| envelope.message.as_str());

    MessageContent {
        decoded: (detail == Detail::Whole).then(|| decode(inner)).flatten(),
        published: envelope
            .as_ref()
            .map(|envelope| published_message(envelope, detail)),
        body,
        body_cut,
        message_deduplication_id: content.deduplication_id.map(str::to_owned),
        attributes: content.attributes.iter().map(named).collect(),
    }
}

fn published_message(envelope: &Envelope, detail: Detail) -> PublishedMessage {
    let (body, body_cut) = cut(&envelope.message, detail);
    // Omit the envelope's attributes from pages with truncated contents. Those pages are cached and must stay small,
    // but a sender can forge an envelope with any number of attributes.
    let attributes = envelope
        .message_attributes
        .iter()
        .filter(|_| detail != Detail::Cut);
    let attributes = attributes.map(|(name, one)| {
        let attribute = Attribute {
            name,
            data_type: &one.r#type,
            value: AttributeValue::Text(&one.value),
        };
        (name.clone(), message_attribute(&attribute, detail))
    });

    PublishedMessage {
        topic_arn: cut(&envelope.topic_arn, detail).0,
        subject: envelope.subject.as_deref().map(|subject| cut(subject, detail).0),
        body,
        body_cut,
        attributes: attributes.collect(),
    }
}

fn message_attribute(attribute: &Attribute<'_>, detail: Detail) -> MessageAttribute {
    let ((value, cut), base64) = match attribute.value {
        AttributeValue::Text(text) => (cut(text, detail), None),
        AttributeValue::Binary(bytes) => (
            (format!("{} bytes", bytes.len()), false),
            (detail == Detail::Whole).then(|| BASE64_STANDARD.encode(bytes)),
        ),
    };
    MessageAttribute {
        kind: attribute.data_type.to_owned(),
        value,
        cut,
        base64,
    }
}

/// Returns the name of the topic that a message was published to.
pub(crate) fn topic_of(peeked: &PeekedMessage) -> Option<&str> {
    publication_of(peeked)?.topic_arn.rsplit(':').next()
}

pub(super) fn publication_of(peeked: &PeekedMessage) -> Option<Publication<'_>> {
    if peeked.message.via == SourceSubscription::DIRECT {
        return None;
    }
    let stored = peeked.content.as_deref()?;
    Publication::decode(stored).ok()?
}

/// Truncates `text` if `detail` requires it. Returns the text to show, and whether it was truncated.
fn cut(text: &str, detail: Detail) -> (String, bool) {
    let end = match detail {
        Detail::Cut => text.floor_char_boundary(CUT_BYTES),
        Detail::Hidden | Detail::Texts | Detail::Whole => text.len(),
    };
    (text[..end].to_owned(), end < text.len())
}

/// Rejects a request that refers to an earlier queue of the same name. `shown` is the queue id (incarnation) that the
/// caller saw, and `found` is the current id.
pub(crate) fn check_incarnation(key: &QueueKey, found: QueueId, shown: u64) -> Result<(), AdminAnswer> {
    if found.0 == shown {
        return Ok(());
    }
    Err(conflict(
        "queue_replaced",
        format!("queue {} was recreated", key.name),
        format!(
            "its incarnation is {}, not {shown}: it was deleted and created again",
            found.0
        ),
        "list its messages again",
    ))
}
