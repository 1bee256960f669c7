//! Collects and formats subscriptions for `sub list` and `topic show`.

use admin_model::topics::SubscriptionState;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use types::masked_url;

use super::archive;
use super::deliveries::{described_subscriptions, failure_line};
use super::sns::name_in;
use crate::connection::session::Session;
use crate::connection::sns::{SubscriptionEntry, dead_letter_target};
use crate::connection::sqs::AttributesOutput;
use crate::display::output::or_dash;
use crate::display::table::Table;
use crate::invocation::failure::{Failure, Kind};
use crate::queues::queue::attributes_of;

#[derive(Serialize)]
pub(super) struct Subscription {
    topic: String,
    subscriber: String,
    protocol: String,
    state: &'static str,
    /// The queue that receives the messages. Omitted for an unsupported protocol, and null for a pending webhook.
    #[serde(skip_serializing_if = "Option::is_none")]
    queue: Option<Option<String>>,
    /// The subscription's settings, which SNS reports only after the subscription is confirmed.
    #[serde(flatten)]
    details: Option<Details>,
    #[serde(flatten)]
    failure: Option<WebhookFailure>,
}

/// The state of a webhook whose requests fail, or whose messages are held up.
#[derive(Serialize)]
struct WebhookFailure {
    last_error: Option<String>,
    waiting: Option<u64>,
    #[serde(skip)]
    line: String,
}

#[derive(Serialize)]
struct Details {
    arn: Option<String>,
    raw: bool,
    dlq: Option<String>,
    scope: Option<String>,
    filter: Option<Value>,
}

/// The attributes in the output of GetSubscriptionAttributes.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct SubscriptionAttributes {
    subscription_arn: Option<String>,
    raw_message_delivery: Option<String>,
    redrive_policy: Option<String>,
    filter_policy: Option<String>,
    filter_policy_scope: Option<String>,
    /// `true` if the queue's policy denies delivery. Only Holdfast reports this attribute.
    pub(super) delivery_denied: Option<String>,
}

impl From<SubscriptionAttributes> for Details {
    fn from(attributes: SubscriptionAttributes) -> Self {
        let dlq = attributes.redrive_policy.as_deref().and_then(dead_letter_target);
        let scope = attributes.filter_policy_scope;
        Self {
            arn: attributes.subscription_arn,
            raw: attributes.raw_message_delivery.as_deref() == Some("true"),
            dlq: dlq.map(|arn| name_in(&arn).to_owned()),
            scope: scope.map(|scope| scope.trim_start_matches("Message").to_lowercase()),
            filter: attributes
                .filter_policy
                .and_then(|policy| serde_json::from_str(&policy).ok()?),
        }
    }
}

/// Fetches the subscriptions of a topic with their states and settings.
pub(super) fn items_of(session: &mut Session, topic_arn: &str) -> Result<Vec<Subscription>, Failure> {
    let mut items = Vec::new();
    for listed in subscriptions(session, json!({ "TopicArn": topic_arn }))? {
        let mut item = Subscription {
            topic: name_in(topic_arn).to_owned(),
            subscriber: shown(subscriber_of(&listed)),
            protocol: listed.protocol.clone(),
            state: "pending",
            queue: None,
            details: None,
            failure: None,
        };

        if let Some(arn) = listed.confirmed_arn() {
            let attributes = match subscription_attributes(session, arn) {
                // The subscription was deleted after it was listed.
                Err(failure) if failure.kind == Kind::NotFound => continue,
                attributes => attributes?,
            };
            let is_denied = attributes.delivery_denied.as_deref() == Some("true");
            item.state = if is_denied { "denied" } else { "confirmed" };
            item.details = Some(attributes.into());
        }

        match listed.protocol.as_str() {
            "sqs" => {
                item.queue = Some(Some(item.subscriber.clone()));
                match attributes_of(session, subscriber_of(&listed)) {
                    Err(failure) if failure.kind == Kind::NotFound => item.state = "no-queue",
                    Err(failure) if failure.kind != Kind::Auth => return Err(failure),
                    Ok(_) | Err(_) => {}
                }
            }
            "http" | "https" | "webhook" => {
                item.queue = Some(
                    listed
                        .confirmed_arn()
                        .map(|arn| format!("sns-hook-{}", name_in(arn))),
                );
            }
            _ => item.state = "unsupported",
        }

        items.push(item);
    }

    // Only an SNS replay pauses a subscription, and SNS replays only FIFO topics.
    if topic_arn.ends_with(".fifo") && !items.is_empty() {
        mark_paused(&mut items, session, topic_arn);
    }
    if items.iter().any(Subscription::is_webhook) || (!items.is_empty() && !session.has_only_key()) {
        add_server_states(&mut items, session, topic_arn);
    }
    Ok(items)
}

impl Subscription {
    fn is_webhook(&self) -> bool {
        matches!(self.protocol.as_str(), "http" | "https" | "webhook")
    }
}

/// Marks the subscriptions that get no new messages, because their replay had an end.
fn mark_paused(items: &mut [Subscription], session: &mut Session, topic_arn: &str) {
    let Some(archive) = archive::fetch_if_supported(session, name_in(topic_arn)) else {
        return;
    };

    for item in items.iter_mut().filter(|item| item.state == "confirmed") {
        let mut replays = archive.replays.iter();
        if replays.any(|replay| replay.paused && replay.queue.as_ref() == Some(&item.subscriber)) {
            item.state = "paused";
        }
    }
}

/// Adds the states and errors that only the admin API reports.
fn add_server_states(items: &mut [Subscription], session: &Session, topic_arn: &str) {
    let described = described_subscriptions(session, topic_arn);

    for row in described.into_iter().flat_map(|list| list.subscriptions) {
        // A viewer sees only the host of a URL, so its webhooks match nothing here, and `sub stats` has to show them.
        let subscriber = match &row.subscriber.queue {
            Some(queue) if row.subscriber.protocol == "sqs" => queue,
            Some(_) | None => &row.subscriber.endpoint,
        };
        let is_same = |item: &&mut Subscription| {
            item.protocol == row.subscriber.protocol && item.subscriber == *subscriber
        };
        let Some(item) = items.iter_mut().find(is_same) else {
            continue;
        };

        item.state = match row.state.known() {
            Some(SubscriptionState::Failing) => "failing",
            Some(SubscriptionState::Paused) => "queue-paused",
            Some(SubscriptionState::Suspended) => "suspended",
            Some(SubscriptionState::SealKeyMissing) => "no-seal-key",
            Some(SubscriptionState::QueueMissing) => "no-queue",
            // The data port has reported these states.
            Some(
                SubscriptionState::Ok
                | SubscriptionState::Unsupported
                | SubscriptionState::Pending
                | SubscriptionState::ReplayPaused
                | SubscriptionState::Blocked,
            )
            | None => item.state,
        };
        item.failure = failure_line(&row).map(|line| WebhookFailure {
            last_error: row.last_error,
            waiting: row.waiting,
            line,
        });
    }
}

/// Formats subscriptions as a table.
pub(super) fn listed(items: &[Subscription], shows_topics: bool) -> String {
    let header = [
        "TOPIC",
        "SUBSCRIBER",
        "PROTOCOL",
        "STATE",
        "QUEUE",
        "RAW",
        "DLQ",
        "SCOPE",
        "FILTER",
    ];

    let row = |item: &Subscription| {
        let details = item.details.as_ref();
        [
            item.topic.clone(),
            item.subscriber.clone(),
            item.protocol.clone(),
            item.state.to_owned(),
            or_dash(item.queue.clone().flatten()),
            or_dash(details.map(|details| details.raw)),
            or_dash(details.and_then(|details| details.dlq.as_ref())),
            or_dash(details.and_then(|details| details.scope.as_ref())),
            or_dash(details.and_then(|details| details.filter.as_ref())),
        ]
    };

    let rows: Vec<_> = items.iter().map(row).collect();
    let optional = ["PROTOCOL", "DLQ", "QUEUE", "RAW", "SCOPE"];
    let mut text = Table::new(header, &rows)
        .unused((!shows_topics).then_some("TOPIC"))
        .optional(&optional)
        .text();

    let failures = items.iter().filter_map(|item| item.failure.as_ref());
    text.extend(failures.map(|failure| failure.line.as_str()));
    text
}

/// Returns all pages of ListSubscriptionsByTopic.
pub(super) fn subscriptions(session: &mut Session, input: Value) -> Result<Vec<SubscriptionEntry>, Failure> {
    session.sns_list("cannot list subscriptions", "ListSubscriptionsByTopic", input)
}

pub(super) fn subscription_attributes(
    session: &mut Session,
    arn: &str,
) -> Result<SubscriptionAttributes, Failure> {
    let input = json!({ "SubscriptionArn": arn, "ReturnDeliveryDenied": "true" });
    let output: AttributesOutput<_> =
        session.sns_as("cannot read a subscription", "GetSubscriptionAttributes", &input)?;
    Ok(output.attributes)
}

/// Returns the name of a subscription's queue, or else its endpoint.
pub(super) fn subscriber_of(listed: &SubscriptionEntry) -> &str {
    if listed.is_of_queue() {
        name_in(&listed.endpoint)
    } else {
        &listed.endpoint
    }
}

/// Masks any credentials in a subscriber's URL.
pub(super) fn shown(subscriber: &str) -> String {
    masked_url(subscriber).unwrap_or_else(|| subscriber.to_owned())
}
