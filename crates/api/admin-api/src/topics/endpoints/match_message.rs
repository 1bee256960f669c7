//! `POST /api/v1/topics/{tenant}/{topic}/match`: a dry run of a publish. Nothing is published or counted.

use std::collections::BTreeSet;

pub(crate) use admin_model::topics::MatchMessage;
use admin_model::topics::{DeliveryVerdict, Match, MatchResult, Matches, TestMessage};
use api_core::ApiCore;
use broker::BrokerError;
use diagnosis::samples::Sample;
use futures_util::future::join_all;
use queue_core::content::{Attribute, AttributeValue};
use queue_core::{DeliveryResult, Subscription, Topic};
use tokio::task::spawn_blocking;
use topics::{Candidate, Filter, Message, Publisher, TooExpensive};

use crate::protocol::refusals::{invalid, refused};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::topics::subscriptions::{TopicFinder, sees_secrets, subscriber};
use crate::topics::verdicts::{ADDRESS_BLOCKED, undelivered, verdict};

/// Maximum number of attributes that a message can have to be delivered raw, without an envelope.
const RAW_ATTRIBUTES_MAX: usize = 10;

impl Endpoint for MatchMessage {
    const SUMMARY: &'static str =
        "Shows which subscriptions would get a message, and why the others would not";
    const ACCESS: Access = Access::Viewer;
    type Services = (TopicFinder, ApiCore);

    async fn run((topic_finder, core): &Self::Services, call: Call<Self>) -> Result<Matches, AdminAnswer> {
        let caller = &call.context.caller;
        let (topic, queues) = topic_finder.topic(caller, &call.path, None).await?;
        let publisher = core.publisher().clone();
        let sees_secrets = sees_secrets(caller);
        let blocked = blocked_webhooks(&publisher, &topic).await;

        // Use a blocking thread, because compiling a thousand filters would stall the control port.
        let matched =
            spawn_blocking(move || matches(&publisher, &topic, &queues, &blocked, &call.body, sees_secrets))
                .await;
        matched.map_err(|_| refused(&BrokerError::Stopping))?
    }
}

/// Returns the numbers of the topic's webhooks whose addresses may not be reached.
async fn blocked_webhooks(publisher: &Publisher, topic: &Topic) -> BTreeSet<u32> {
    let webhooks = topic.subscriptions.iter().filter(|(_, one)| one.owns_queue);
    let checks = webhooks.map(|(number, one)| async move {
        publisher
            .options()
            .is_blocked(&one.endpoint)
            .await
            .then_some(*number)
    });
    join_all(checks).await.into_iter().flatten().collect()
}

fn matches(
    publisher: &Publisher,
    topic: &Topic,
    queues: &Sample,
    blocked: &BTreeSet<u32>,
    test: &TestMessage,
    sees_secrets: bool,
) -> Result<Matches, AdminAnswer> {
    let refuse = |cause: String| invalid("the message cannot be tested", cause, "use a smaller message");
    let attributes = test.attributes.iter().map(|(name, typed)| Attribute {
        name,
        data_type: &typed.kind,
        value: if typed.kind.starts_with("Binary") {
            AttributeValue::Binary(typed.value.as_bytes())
        } else {
            AttributeValue::Text(&typed.value)
        },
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
        let verdict = trial
            .result(subscription, blocked.contains(number))
            .map_err(|error| refuse(error.to_string()))?;
        subscriptions.push(Match {
            subscriber: subscriber(topic, *number, subscription, sees_secrets),
            verdict,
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
    fn result(&self, subscription: &Subscription, is_blocked: bool) -> Result<DeliveryVerdict, TooExpensive> {
        if subscription.queue.is_none() {
            return Ok(undelivered(
                MatchResult::Skipped,
                ("unsupported", "this protocol is not supported"),
            ));
        }
        if subscription.is_pending {
            let cause = if is_blocked {
                ADDRESS_BLOCKED
            } else {
                ("pending", "pending confirmation")
            };
            return Ok(undelivered(MatchResult::Skipped, cause));
        }

        // As in a real publish, a filter that this version cannot parse matches every message.
        if let Ok(Some(filter)) = Filter::from_attributes(&subscription.attributes) {
            let mismatches = filter.mismatches(&self.candidate)?;
            if !mismatches.is_empty() {
                return Ok(verdict(DeliveryResult::Filtered, &mismatches));
            }
        }

        if is_blocked {
            return Ok(undelivered(MatchResult::Skipped, ADDRESS_BLOCKED));
        }

        let key = &self.topic.key;
        let needs_envelope = self.message.attributes.len() > RAW_ATTRIBUTES_MAX;
        let delivery = DeliveryResult::for_subscription(subscription, needs_envelope, |name| {
            let exists = self.queues.queue(&key.queue(name)).is_some();
            self.publisher.obstacle(key, name, exists)
        });
        Ok(verdict(delivery, &[]))
    }
}
