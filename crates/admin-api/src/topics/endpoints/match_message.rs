//! `POST /api/v1/topics/{tenant}/{topic}/match`: what a publish would do. Nothing is published or counted.

use std::collections::BTreeMap;

use broker::BrokerError;
use queue_core::content::{Attribute, AttributeValue};
use queue_core::{Subscription, Topic};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use topics::{Candidate, Filter, Message, Publisher, TooExpensive};
use types::QueueName;

use crate::protocol::refusals::{invalid, refused};
use crate::routing::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::samples::Sample;
use crate::topics::subscriptions::{Subscriber, TopicPath, sees_secrets};

/// Most attributes of a message that a queue gets without an envelope.
const RAW_ATTRIBUTES_MAX: usize = 10;

pub(crate) struct MatchMessage;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TestMessage {
    body: String,
    attributes: BTreeMap<String, TestAttribute>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TestAttribute {
    /// String, Number or String.Array
    #[serde(rename = "type")]
    kind: String,
    value: String,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Matches {
    subscriptions: Vec<Match>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct Match {
    #[serde(flatten)]
    subscriber: Subscriber,
    result: MatchResult,
    /// Why it would not be delivered
    reason: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum MatchResult {
    Delivered,
    Filtered,
    DeadLettered,
    Dropped,
    Skipped,
}

impl Endpoint for MatchMessage {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/topics/{tenant}/{topic}/match";
    const SUMMARY: &'static str =
        "Shows which subscriptions would get a message, and why the others would not";
    const ACCESS: Access = Access::Viewer;
    type Path = TopicPath;
    type Query = Nothing;
    type Body = TestMessage;
    type Reply = Matches;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Matches, AdminAnswer> {
        let (topic, queues) = api.topic(&call.path).await?;
        let (publisher, sees_secrets) = (api.apis.core.publisher().clone(), sees_secrets(&api.caller));
        // Compiling a thousand filters would hold up the control port.
        let matched =
            spawn_blocking(move || matches(&publisher, &topic, &queues, &call.body, sees_secrets)).await;
        matched.map_err(|_| refused(&BrokerError::Stopping))?
    }
}

fn matches(
    publisher: &Publisher,
    topic: &Topic,
    queues: &Sample,
    test: &TestMessage,
    sees_secrets: bool,
) -> Result<Matches, AdminAnswer> {
    let refuse = |cause: String| invalid("the message cannot be tested", cause, "use a smaller message");
    let attributes = test.attributes.iter().map(|(name, typed)| Attribute {
        name,
        data_type: &typed.kind,
        value: AttributeValue::Text(&typed.value),
    });
    let message = Message {
        body: &test.body,
        attributes: attributes.collect(),
        ..Message::default()
    };
    let bytes_max = topics::message_bytes_max(topic);
    if message.bytes() > bytes_max {
        return Err(refuse(format!("the topic takes at most {bytes_max} bytes")));
    }
    let trial = Trial {
        publisher,
        topic,
        queues,
        message: &message,
        candidate: Candidate::new(message.body, &message.attributes),
    };
    let mut subscriptions = Vec::new();
    for (number, subscription) in &topic.subscriptions {
        let (result, reason) = trial
            .result(subscription)
            .map_err(|error| refuse(error.to_string()))?;
        subscriptions.push(Match {
            subscriber: Subscriber::of(topic, *number, subscription, sees_secrets),
            result,
            reason,
        });
    }
    Ok(Matches { subscriptions })
}

struct Trial<'a> {
    publisher: &'a Publisher,
    topic: &'a Topic,
    queues: &'a Sample,
    message: &'a Message<'a>,
    candidate: Candidate<'a>,
}

impl Trial<'_> {
    fn result(&self, subscription: &Subscription) -> Result<(MatchResult, Option<String>), TooExpensive> {
        let Some(queue) = &subscription.queue else {
            return Ok((
                MatchResult::Skipped,
                Some("this protocol gets no messages".to_owned()),
            ));
        };
        if subscription.is_pending {
            return Ok((MatchResult::Skipped, Some("it is not confirmed yet".to_owned())));
        }
        // As in a publish, a filter that this version cannot read lets everything pass.
        if let Ok(Some(filter)) = Filter::of(&subscription.attributes)
            && let Some(reason) = filter.refusal(&self.candidate)?
        {
            return Ok((MatchResult::Filtered, Some(reason)));
        }
        let has_too_many = subscription.is_raw
            && !subscription.owns_queue
            && self.message.attributes.len() > RAW_ATTRIBUTES_MAX;
        let too_many =
            has_too_many.then(|| format!("raw delivery allows at most {RAW_ATTRIBUTES_MAX} attributes"));
        let reason = self.obstacle(queue).or(too_many);
        let result = match &subscription.dead_letter_queue {
            _ if reason.is_none() => MatchResult::Delivered,
            Some(dead) if self.obstacle(dead).is_none() => MatchResult::DeadLettered,
            Some(_) | None => MatchResult::Dropped,
        };
        Ok((result, reason))
    }

    /// Says why a queue cannot take the message.
    fn obstacle(&self, name: &QueueName) -> Option<String> {
        if self.queues.queue(&self.topic.key.queue(name)).is_none() {
            return Some("the queue does not exist".to_owned());
        }
        if name.is_fifo() && !self.topic.key.name.is_fifo() {
            return Some("a FIFO queue needs a FIFO topic".to_owned());
        }
        let is_admitted = self.publisher.may_deliver(&self.topic.key, name);
        (!is_admitted).then(|| "the queue's policy does not let the topic send".to_owned())
    }
}
