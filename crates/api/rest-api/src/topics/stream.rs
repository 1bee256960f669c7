//! Streams the messages published to a topic as server-sent events, without consuming the messages.

use std::time::Duration;

use api_core::{Access, ApiError, Context, EventStream, FollowUpWork, Reply};
use auth::Verifier;
use broker::{Status, TapEvent};
use queue_core::Publication;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use super::message::MessageJson;
use super::name::Name;
use super::topic;
use crate::call::{Call, CallParams};
use crate::calls::EmptyBody;
use crate::shape::Shape;

/// Interval at which an idle stream checks whether it must end.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of idle checks after which a stream sends a keep-alive comment, so that proxies keep the connection open.
const IDLE_CHECKS_MAX: usize = 15;

pub(crate) struct StreamTopic;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Options {
    create: bool,
}

impl Call for StreamTopic {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/stream/{topic}";
    const SUMMARY: &'static str = "Sends a server-sent event for each new message that a subscription of the topic gets, and consumes nothing. A reader \
        that falls 1 MiB behind, or less if its account watches many topics, gets the event `gap` with the number of `skipped` messages. The stream ends when the server drains or stops, the \
        topic is deleted, the caller loses access, or its account moves to other instances.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Policy("ReceiveMessage");
    const ANSWER_TYPE: &'static str = EventStream::CONTENT_TYPE;
    const SHAPE: Option<Shape> = Shape::new::<Options, String>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let name = Name::in_path(context, params)?;
        let Options { create } = params.options()?;
        context.authorise(name.queue.clone())?;

        if create {
            topic::open(context, &name, true).await?;
        } else {
            topic::find(context, &name).await?;
        };

        let body = data(&json!({ "status": "connected", "topic": name.given })).into();
        let stream = EventStream {
            permit: params.resources.acquire_stream(name.topic.tenant)?,
            tap: context.broker.tap(name.topic.clone()),
            topic: name.topic,
            name: name.given,
            queue: name.queue,
            principal: context.principal.clone(),
            client: context.client,
            is_https: context.is_https,
        };
        Ok(Reply {
            body,
            after_response: Some(Box::new(FollowUpWork::Stream(stream))),
            ..context.reply(&())
        })
    }
}

/// Waits for the next event of a stream. Returns `None` if the stream has ended.
pub(crate) async fn next_event(
    mut context: Context<'_>,
    verifier: &Verifier,
    stream: &EventStream,
) -> Option<String> {
    let broker = context.broker;
    context.access = StreamTopic::ACCESS;
    context.client = stream.client;
    context.is_https = stream.is_https;

    for _ in 0..IDLE_CHECKS_MAX {
        let next = timeout(CHECK_INTERVAL, stream.tap.next()).await;

        // End the stream if the caller has lost access, the topic is gone, or the server has stopped serving.
        context.principal = verifier.confirm(&stream.principal, broker.wall_now()).ok()?;
        context.authorise(stream.queue.clone()).ok()?;
        broker.topics_of(stream.topic.tenant).ok()?.get(&stream.topic)?;
        if broker.status() != Status::Serving {
            return None;
        }

        let event = match next {
            Ok(TapEvent::Gap(skipped)) => {
                Some(format!("event: gap\n{}", data(&json!({ "skipped": skipped }))))
            }
            Ok(TapEvent::Message(stored)) => {
                let write = || {
                    Some(data(&MessageJson::new(
                        &stream.name,
                        &stored,
                        None,
                        Publication::decode(&stored).ok()??.time,
                        0,
                        false,
                    )?))
                };
                context
                    .long_work
                    .run(|| Some(stream.topic.tenant), stored.len(), write)
                    .await
            }
            Err(_quiet) => None,
        };
        if event.is_some() {
            return event;
        }
    }

    Some(": keep-alive\n\n".to_owned())
}

fn data(value: &impl Serialize) -> String {
    format!(
        "data: {}\n\n",
        serde_json::to_string(value).expect("texts always encode")
    )
}
