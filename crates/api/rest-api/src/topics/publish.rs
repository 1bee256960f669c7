//! Publishes one message.

use api_core::message::{Draft, check_id};
use api_core::{Access, ApiError, Context, Reply};
use base64::prelude::{BASE64_STANDARD, Engine};
use broker::{BrokerError, KnownTopic, TopicTable};
use http::StatusCode;
use queue_core::{PublishOutcome, QueueError, TopicError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use topics::{Message, PublishError};
use types::limits;

use super::message::IncomingMessage;
use super::name::Name;
use super::parameters::{reply, seconds};
use super::topic;
use crate::call::{Call, CallParams};
use crate::calls::invalid;
use crate::shape::Shape;

/// Maximum number of attempts to publish. After each failed attempt, a missing topic, default queue or subscription is
/// created, so two attempts suffice unless the topic is deleted concurrently.
const ROUNDS_MAX: usize = 3;

pub(crate) struct PublishMessage;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Options {
    /// Up to 15m
    delay: Option<String>,
    /// The message group
    group_id: Option<String>,
    create: bool,
    /// With `auto`, the key is a hash of the body
    idempotency: Option<String>,
    priority: Option<String>,
    ttl: Option<String>,
    broadcast: bool,
}

#[derive(Serialize, JsonSchema)]
struct Receipt<'a> {
    id: String,
    topic: &'a str,
    queues: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    dead_lettered: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    deduplicated: bool,
}

impl Call for PublishMessage {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/publish/{topic}";
    const SUMMARY: &'static str = "Publishes the body: 201 with `id`, `topic` and the number of `queues` that have it. If a subscribed \
        queue is missing or its policy refuses the topic, that copy counts as `dead_lettered` or `dropped`. If all copies are \
        dropped: 409, and the key can be used again. \
        If the key was used in the last five minutes: 200 with `deduplicated` and the first id.";
    const HAS_QUERY: bool = true;
    const UNLISTED_FIELDS: &'static [&'static str] = &["priority", "ttl", "broadcast"];
    const HEADERS: &'static [&'static str] = &["Idempotency-Key", "X-MQ-*"];
    const ACCESS: Access = Access::Policy("SendMessage");
    const BODY_BYTES_MAX: usize = *limits::MESSAGE_BYTES.end() as usize;
    const TAKES_BYTES: bool = true;
    const SHAPE: Option<Shape> = Shape::new::<Options, Receipt<'_>>(&[201, 200]);
    type Body<'a> = &'a [u8];

    fn read(body: &[u8]) -> Result<Self::Body<'_>, ApiError> {
        Ok(body)
    }

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        payload: &'a [u8],
    ) -> Result<Reply, ApiError> {
        publish(
            context,
            params,
            &Name::in_path(context, params)?,
            params.options()?,
            payload,
        )
        .await
    }
}

pub(crate) struct PublishText;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body {
    /// The topic
    queue: String,
    payload: String,
    /// Up to 15m
    delay: Option<String>,
    ttl: Option<String>,
    #[serde(default)]
    broadcast: bool,
}

impl Call for PublishText {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/api/queues/publish";
    const SUMMARY: &'static str = "Publishes a text, and answers like `/publish`.";
    const UNLISTED_FIELDS: &'static [&'static str] = &["ttl", "broadcast"];
    const ACCESS: Access = PublishMessage::ACCESS;
    const BODY_BYTES_MAX: usize = 2 << 20;
    const SHAPE: Option<Shape> = Shape::new::<Body, Receipt<'_>>(&[201]);
    type Body<'a> = Body;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        body: Body,
    ) -> Result<Reply, ApiError> {
        let options = Options {
            delay: body.delay,
            ttl: body.ttl,
            broadcast: body.broadcast,
            ..Options::default()
        };
        publish(
            context,
            params,
            &Name::new(context, &body.queue)?,
            options,
            body.payload.as_bytes(),
        )
        .await
    }
}

impl Options {
    fn check(&self, name: &Name) -> Result<(), ApiError> {
        let reason = if self
            .priority
            .as_ref()
            .is_some_and(|priority| priority != "normal")
        {
            "priority is not supported: use one topic for each priority."
        } else if self.broadcast {
            "broadcast is not supported: give each reader a group, or use /stream."
        } else if self.ttl.as_ref().is_some_and(|ttl| !ttl.is_empty()) {
            "ttl is not supported: retention is a setting of the queue."
        } else if self.idempotency.as_ref().is_some_and(|mode| mode != "auto") {
            "idempotency must be auto."
        } else if name.topic.name.is_fifo() && self.group_id.is_none() {
            "A message of a FIFO topic needs a group_id."
        } else {
            return Ok(());
        };
        Err(invalid(reason))
    }

    fn key(&self, params: CallParams<'_>, payload: &[u8]) -> Result<Option<String>, ApiError> {
        let Some(key) = params.headers.values("idempotency-key").next() else {
            return Ok(self
                .idempotency
                .as_ref()
                .map(|_| BASE64_STANDARD.encode(Sha256::digest(payload))));
        };
        let key = String::from_utf8_lossy(key);
        check_id(&key, "Idempotency-Key").map(|()| Some(key.into_owned()))
    }
}

async fn publish(
    context: &Context<'_>,
    params: CallParams<'_>,
    name: &Name,
    options: Options,
    payload: &[u8],
) -> Result<Reply, ApiError> {
    context.authorise(name.queue.clone())?;
    options.check(name)?;

    let incoming = IncomingMessage::new(
        payload,
        params.headers.0.iter().map(|header| (header.name, header.value)),
        0,
    )?;
    let draft = Draft {
        delay_seconds: seconds("delay", options.delay.as_deref(), limits::DELAY_SECONDS)?.map(i64::from),
        group: options.group_id.as_deref().map(Into::into),
        ..incoming.draft()
    };
    check_size(context, name, draft.size()).await?;
    let outgoing = draft.check(&name.queue.name)?;

    let key = options.key(params, payload)?;
    let message = Message {
        deduplication_id: key.as_deref(),
        needs_queue: true,
        ..outgoing.as_published(context)
    };

    let published = send(
        context,
        name,
        &[message],
        options.create || context.options.is_dev || context.options.emulation.is_tinymq,
    )
    .await?;
    if published.dropped > 0 && published.delivered + published.dead_lettered == 0 {
        let text = "No queue took the message: the subscribed queues are missing, or their policies refuse the topic. Fix that, and publish again.";
        return Err(ApiError::Conflict(text.to_owned()));
    }

    let receipt = Receipt {
        id: published.message_id.to_string(),
        topic: &name.given,
        queues: published.delivered,
        dead_lettered: Some(published.dead_lettered).filter(|count| *count > 0),
        dropped: Some(published.dropped).filter(|count| *count > 0),
        deduplicated: published.is_repeated,
    };
    Ok(confirm(context, &receipt))
}

/// The response to a publish, with the additional fields that TinyMQ clients read.
#[derive(Serialize)]
struct TinyMqReceipt<'a> {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
    #[serde(flatten)]
    receipt: &'a Receipt<'a>,
}

fn confirm(context: &Context<'_>, receipt: &Receipt<'_>) -> Reply {
    let (code, status, reason) = match (context.options.emulation.is_tinymq, receipt.deduplicated) {
        (false, false) => return reply(context, StatusCode::CREATED, receipt),
        (false, true) => return reply(context, StatusCode::OK, receipt),
        (true, false) => (StatusCode::ACCEPTED, "accepted", None),
        (true, true) => (StatusCode::OK, "ignored", Some("idempotency_key_exists")),
    };

    reply(
        context,
        code,
        &TinyMqReceipt {
            status,
            reason,
            receipt,
        },
    )
}

/// Rejects a message that exceeds the topic's size limit, or the default limit if the topic does not exist yet.
async fn check_size(context: &Context<'_>, name: &Name, bytes: u64) -> Result<(), ApiError> {
    let fits = |table: &TopicTable| {
        let topic = table.get(&name.topic);
        bytes
            <= topic.map_or(limits::PUBLISHED_BYTES_MAX, |topic| {
                topics::message_bytes_max(&topic)
            }) as u64
    };

    // A follower may not know yet that the limit was raised, so check with the leader before rejecting.
    let broker = context.broker;
    let account = name.topic.tenant;
    if fits(&*broker.topics_of(account)?) || fits(&*Box::pin(broker.current_topics_of(account)).await?) {
        Ok(())
    } else {
        Err(ApiError::RequestTooLarge)
    }
}

/// Publishes a message. A missing default queue, or a missing subscription for that queue, is created first, so that
/// the default queue gets the message.
async fn send(
    context: &Context<'_>,
    name: &Name,
    message: &[Message<'_>; 1],
    may_create: bool,
) -> Result<PublishOutcome, ApiError> {
    let mut has_queue = match context.broker.topics_of(name.topic.tenant)?.get(&name.topic) {
        Some(topic) if topic::has_default_queue(&topic) => {
            match context.broker.find_queue(name.queue.clone()).await {
                Err(BrokerError::Queue(QueueError::NoSuchQueue)) => false,
                found => found.map(|()| true)?,
            }
        }
        Some(_) | None => false,
    };

    for _ in 0..ROUNDS_MAX {
        let is_ready = move |topic: &KnownTopic| {
            (has_queue || !topic::has_default_queue(topic))
                && topic::is_complete(topic, name)
                && name.check(topic).is_ok()
                && topic::check_publish(context, topic).is_ok()
        };
        match context
            .publisher
            .publish_in(context.region(), &name.topic, message, is_ready)
            .await
        {
            Ok(mut results) => return Ok(results.pop().ok_or(ApiError::Internal)??),
            Err(
                PublishError::Denied
                | PublishError::Broker(BrokerError::Queue(QueueError::Topic(TopicError::NoSuchTopic))),
            ) => {}
            Err(PublishError::Broker(BrokerError::Queue(QueueError::MissingDeduplicationId))) => {
                return Err(invalid(
                    "A message of a FIFO topic needs an Idempotency-Key, or idempotency=auto.",
                ));
            }
            Err(PublishError::Broker(error)) => return Err(error.into()),
            Err(PublishError::TooExpensive(error)) => return Err(invalid(&error.to_string())),
        }

        let topic = Box::pin(topic::open(context, name, may_create)).await?;
        topic::check_publish(context, &topic)?;
        has_queue = topic::has_default_queue(&topic);
    }

    Err(ApiError::Overloaded)
}
