//! The calls that consume messages, or peek at messages.

use api_core::{Access, ApiError, ConsumedMessages, Context, FollowUpWork, Reply};
use broker::{BrokerError, PeekedMessage, ReceiveOptions, ReceivedBatch, ReceivedMessage, Take};
use bytes::Bytes;
use http::StatusCode;
use queue_core::{MessageState, Page, PeekOptions};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use topics::Recipient;
use types::{QueueKey, Sequence, limits};

use super::group::{Group, Start};
use super::message::{MessageJson, shown_bytes};
use super::name::Name;
use super::parameters::{NamedQueue, seconds};
use super::topic;
use crate::call::{Call, CallParams};
use crate::calls::{EmptyBody, invalid};
use crate::shape::Shape;

/// Maximum number of messages in one response.
const MESSAGES_MAX: usize = 100;
/// Total content size at which no further messages are fetched for a response.
const RESPONSE_BYTES_TARGET: usize = 1 << 20;
/// Total content size in bytes at or above which a response is serialised through `LongWork::run_slow`, because
/// serialising then takes tenths of a second.
const SLOW_RESPONSE_BYTES: usize = 4 << 20;

pub(crate) struct ConsumeMessages;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Options {
    group: Option<String>,
    /// Cut to 20s; also called `timeout`
    #[serde(alias = "timeout")]
    wait: Option<String>,
    /// From 1 to 100
    limit: Option<usize>,
    /// The duration of the lease
    visibility: Option<String>,
    auto_ack: bool,
    peek: bool,
    create: bool,
    /// For a new group: `latest`, `earliest`, a time, or a duration ago
    from: Option<Start>,
    /// For a new group
    filter_key: Option<String>,
    /// For a new group
    filter_val: Option<String>,
}

impl Options {
    fn filter(&self) -> [Option<&str>; 2] {
        [self.filter_key.as_deref(), self.filter_val.as_deref()]
    }

    fn group<'a>(
        &self,
        context: &Context<'_>,
        topic: &'a Name,
        group: &'a str,
    ) -> Result<Group<'a>, ApiError> {
        Group::new(context, topic, group, self.from.as_ref(), self.filter())
    }
}

/// One message, or an array if the call has a `limit`.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
enum OneOrMany<'a> {
    One(&'a MessageJson<'a>),
    Many(&'a [MessageJson<'a>]),
}

impl Call for ConsumeMessages {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/consume/{topic}";
    const SUMMARY: &'static str = "Leases a message of the group, which is created if it is missing, or of the queue with this name. With `limit`, \
        the answer is an array; it grows by up to ten messages at a time until it has 1 MiB of payloads. \
        204 if there is no message. `peek` shows waiting messages and changes nothing.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Policy("ReceiveMessage");
    const SHAPE: Option<Shape> = Shape::new::<Options, OneOrMany<'_>>(&[200, 204]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        consume(context, Name::in_path(context, params)?, params.options()?).await
    }
}

pub(crate) struct ConsumeOne;

impl Call for ConsumeOne {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/api/queues/consume";
    const SUMMARY: &'static str = "Consumes one message with `auto_ack`.";
    const ACCESS: Access = ConsumeMessages::ACCESS;
    const SHAPE: Option<Shape> = Shape::new::<NamedQueue, MessageJson<'_>>(&[200, 204]);
    type Body<'a> = NamedQueue;

    async fn run<'a>(
        context: &'a Context<'a>,
        _: CallParams<'a>,
        body: NamedQueue,
    ) -> Result<Reply, ApiError> {
        consume(
            context,
            Name::new(context, &body.queue)?,
            Options {
                auto_ack: true,
                ..Options::default()
            },
        )
        .await
    }
}

pub(crate) struct PeekQueue;

impl Call for PeekQueue {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/api/queues/peek";
    const SUMMARY: &'static str = "Shows the first ten waiting messages as an array, which may be empty.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = ConsumeMessages::ACCESS;
    const SHAPE: Option<Shape> = Shape::new::<NamedQueue, Vec<MessageJson<'_>>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let name = Name::new(context, &params.options::<NamedQueue>()?.queue)?;
        let reply = consume(
            context,
            name,
            Options {
                peek: true,
                limit: Some(10),
                ..Options::default()
            },
        )
        .await?;
        Ok(if reply.body.is_empty() {
            context.reply(&[(); 0])
        } else {
            reply
        })
    }
}

async fn consume(context: &Context<'_>, name: Name, options: Options) -> Result<Reply, ApiError> {
    let result = read(context, &name, &options).await;
    if !matches!(result, Err(ApiError::QueueDoesNotExist)) {
        return result;
    }

    match &options.group {
        // The group's queue was deleted but the subscription remains, so create the queue again.
        Some(group) if !options.peek => {
            Box::pin(options.group(context, &name, group)?.create(context, false)).await?;
            Box::pin(read(context, &name, &options)).await
        }
        None if context
            .broker
            .topics_of(name.topic.tenant)?
            .get(&name.topic)
            .is_some() =>
        {
            Err(ApiError::NotFound(format!(
                "The topic {} has no default queue. Read it with ?group=NAME.",
                name.given
            )))
        }
        Some(_) | None => result,
    }
}

async fn read(context: &Context<'_>, name: &Name, options: &Options) -> Result<Reply, ApiError> {
    if options
        .limit
        .is_some_and(|limit| !(1..=MESSAGES_MAX).contains(&limit))
    {
        return Err(invalid("limit must be from 1 to 100."));
    }

    let wait = seconds("wait", options.wait.as_deref(), limits::VISIBILITY_SECONDS)?.unwrap_or(0);
    let receive = ReceiveOptions {
        max: 1,
        visibility_timeout_seconds: seconds(
            "visibility",
            options.visibility.as_deref(),
            1..=limits::VISIBILITY_SECONDS_MAX,
        )?,
        wait_seconds: Some(wait.min(*limits::WAIT_SECONDS.end())),
        attempt: None,
        worker: None,
    };

    // Boxed, so that a waiting long poll does not reserve memory for this future.
    let queue = Box::pin(source(context, name, options)).await?;
    let topic = if options.group.is_some() {
        queue.name.as_str()
    } else {
        &name.given
    };

    if options.peek {
        return Box::pin(peek(context, &queue, topic, options.limit)).await;
    }
    if options.auto_ack {
        context.authorise_for("DeleteMessage", &queue)?;
    }

    let (messages, mut takes) = take(context, &queue, receive, options.limit.unwrap_or(1)).await?;
    let mut to_delete = Vec::new();
    let write = || {
        let base = context.base_url();
        let shown = messages
            .iter()
            .filter_map(|ReceivedMessage { delivery, content }| {
                let mut shown = MessageJson::new(
                    topic,
                    content,
                    delivery.message_id,
                    delivery.sent,
                    delivery.receive_count.saturating_sub(1),
                    delivery.via.is_replayed(),
                )?;
                shown.id = context.broker.seal(queue.tenant, &delivery.handle);
                shown.ack_url = Some(format!("{base}/ack/{}/{}", queue.name, shown.id));
                to_delete.extend(options.auto_ack.then_some(delivery.handle));
                Some(shown)
            });
        answer(context, &shown.collect::<Vec<_>>(), options.limit)
    };

    let reply = match bytes(&messages) {
        SLOW_RESPONSE_BYTES.. => Box::pin(context.long_work.run_slow(queue.tenant, write)).await,
        bytes => context.long_work.run(|| Some(queue.tenant), bytes, write).await,
    };
    let reply = reply.with_take(takes.pop())?;
    Ok(Reply {
        after_response: Some(Box::new(FollowUpWork::Settle(ConsumedMessages {
            queue,
            takes,
            to_delete,
        }))),
        ..reply
    })
}

/// Returns the queue to read from, after checking the caller's permission. Creates a missing group or topic if the
/// options allow that.
async fn source(context: &Context<'_>, name: &Name, options: &Options) -> Result<QueueKey, ApiError> {
    let queue = match &options.group {
        Some(group) if !options.peek => {
            let group = options.group(context, name, group)?;
            group
                .join(context, options.create || context.options.is_dev)
                .await?;
            return Ok(group.queue);
        }
        _ if options.filter() != [None, None] => {
            return Err(invalid(
                "A filter belongs to a group: add group, and leave out peek.",
            ));
        }
        Some(group) => name.group_queue(group)?,
        None => name.queue.clone(),
    };

    let queue = context.authorise(queue)?;
    let topic = context.broker.topics_of(name.topic.tenant)?.get(&name.topic);
    match topic {
        Some(topic) => name.check(&topic)?,
        None if options.create && !options.peek => drop(topic::open(context, name, true).await?),
        None => {}
    }
    Ok(queue)
}

/// Receives up to `limit` messages, ten at a time. Only the first receive waits.
async fn take(
    context: &Context<'_>,
    queue: &QueueKey,
    mut options: ReceiveOptions,
    limit: usize,
) -> Result<(Vec<ReceivedMessage>, Vec<Take>), ApiError> {
    let mut all = Vec::<ReceivedMessage>::new();
    let mut takes = Vec::new();
    while all.len() < limit && bytes(&all) < RESPONSE_BYTES_TARGET {
        options.max = u32::try_from(limit - all.len())
            .unwrap_or(u32::MAX)
            .min(limits::RECEIVE_MESSAGES_MAX);
        let received = context.receive(queue, options.clone()).await?;
        let ReceivedBatch { messages, take } = match Box::pin(fit(context, queue, received)).await {
            // Return the messages received so far. The client gets the error on the next call.
            Err(_) if !all.is_empty() => break,
            received => received?,
        };

        let expected = all.len() + options.max as usize;
        // A lease can expire before the next receive, which then delivers the message again. Keep only the newer
        // delivery.
        all.retain(|old| {
            messages
                .iter()
                .all(|new| new.delivery.handle.sequence != old.delivery.handle.sequence)
        });
        all.extend(messages);
        takes.extend(take);

        if all.len() < expected {
            break;
        }
        options.wait_seconds = Some(0);
    }
    Ok((all, takes))
}

/// Truncates a received batch to the messages that fit into the response.
async fn fit(
    context: &Context<'_>,
    queue: &QueueKey,
    received: Result<ReceivedBatch, BrokerError>,
) -> Result<ReceivedBatch, BrokerError> {
    let mut received = received?;
    if let Some(take) = &mut received.take {
        let bytes = bytes(&received.messages);
        let fit = || take.fit(&mut received.messages, false, shown_bytes);
        context.long_work.run(|| Some(queue.tenant), bytes, fit).await?;
    }
    Ok(received)
}

fn bytes(messages: &[ReceivedMessage]) -> usize {
    messages.iter().map(|message| message.content.len()).sum()
}

async fn peek(
    context: &Context<'_>,
    queue: &QueueKey,
    topic: &str,
    limit: Option<usize>,
) -> Result<Reply, ApiError> {
    context.confirm(queue).await?;

    let options = PeekOptions {
        state: Some(MessageState::Visible),
        page: Page::After(Sequence(0)),
        max: limit.unwrap_or(1),
    };
    let (mut found, _in_flight) = context
        .broker
        .peek_within(queue.clone(), options, RESPONSE_BYTES_TARGET as u64)
        .await?;

    let bytes = found
        .iter()
        .map(|peeked| peeked.message.content_bytes as usize)
        .sum();
    let write = || {
        let base = context.base_url();
        let recipient = Recipient {
            queue: &queue.name,
            base: &base,
            is_raw: false,
        };
        let shown = found.iter_mut().filter_map(|PeekedMessage { message, content }| {
            let content = content.as_mut()?;
            *content = context
                .options
                .topics
                .shown(content, message.via, message.payload, recipient);
            MessageJson::new(
                topic,
                content,
                message.message_id,
                message.sent,
                message.receive_count,
                message.via.is_replayed(),
            )
        });
        answer(context, &shown.collect::<Vec<_>>(), limit)
    };
    Ok(context.long_work.run(|| Some(queue.tenant), bytes, write).await)
}

fn answer(context: &Context<'_>, messages: &[MessageJson<'_>], limit: Option<usize>) -> Reply {
    match (messages, limit) {
        ([], _) => Reply {
            status: StatusCode::NO_CONTENT,
            body: Bytes::new(),
            take: None,
            after_response: None,
        },
        ([message], None) => context.reply(&OneOrMany::One(message)),
        _ => context.reply(&OneOrMany::Many(messages)),
    }
}
