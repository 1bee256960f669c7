//! `holdfast sub`: subscriptions, each named by its topic and its queue or URL.

use clap::{Args, Subcommand, ValueEnum};
use serde_json::{Map, Value, json};
use types::{TenantId, masked_url};

use super::deliveries::{self, admin_path};
use super::message::Message;
use super::new_queues::NewQueues;
use super::sns::{add_attributes, name_in, stored_name};
use crate::connection::operator::{Operator, items, text};
use crate::connection::session::{Session, confirm};
use crate::display::output::{complain, counted};
use crate::display::shell::quote;
use crate::display::table::{Table, table};
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::{QueueArg, is_of_aws, origin, queue_name};
use crate::queues::queue::{attributes_of, pair};

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Lists subscriptions. Only those in the state `confirmed` receive messages.
    ///
    /// The other states are `pending` (confirmation), `no-queue`, `denied` (by the queue's policy) and `unsupported` (email, SMS, Lambda).
    List {
        /// The topic [default: all topics].
        topic: Option<String>,
    },
    /// Counts delivered, filtered and dropped messages for each subscription. Needs the operator token.
    Stats {
        /// The topic.
        topic: String,
    },
    /// Subscribes a queue or a webhook. Succeeds if it is already subscribed with the same settings.
    Create {
        #[command(flatten)]
        named: Named,
        #[command(flatten)]
        settings: Settings,
        /// Creates the queue if it does not exist.
        #[arg(long)]
        create: bool,
    },
    /// Edits a subscription. If one setting is rejected, none is changed.
    ///
    /// An older server applies them one by one, and keeps those before the rejected one.
    Set {
        #[command(flatten)]
        named: Named,
        #[command(flatten)]
        settings: Settings,
    },
    /// Shows which subscriptions would receive a message, and why the others would not. Publishes nothing. Needs the operator token.
    Test {
        /// The topic.
        topic: String,
        #[command(flatten)]
        message: Message,
    },
    /// Deletes a subscription. A queue keeps its messages; a webhook loses its undelivered ones.
    Delete {
        #[command(flatten)]
        named: Named,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(super) struct Named {
    /// The topic.
    topic: String,
    /// A queue, the URL of a webhook, or the ARN of a subscription.
    subscriber: String,
}

#[derive(Debug, Args)]
pub(super) struct Settings {
    /// Delivers messages as they were published, without the JSON envelope.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    raw: Option<bool>,
    /// SNS filter policy; '{}' removes it.
    #[arg(long, value_name = "JSON")]
    filter: Option<String>,
    /// Filter policy scope; a new subscription filters on attributes by default.
    #[arg(long)]
    scope: Option<Scope>,
    /// Dead-letter queue for undeliverable messages; created if missing. '' removes it.
    #[arg(long, value_name = "QUEUE")]
    dlq: Option<String>,
    /// Any SNS attribute by name.
    #[arg(long = "attribute", value_parser = pair, value_name = "NAME=VALUE")]
    attributes: Vec<(String, String)>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Scope {
    #[value(alias = "MessageAttributes")]
    Attributes,
    #[value(alias = "MessageBody")]
    Body,
}

pub(super) fn perform(session: &mut Session, verb: Verb) -> Result<(Value, String), Failure> {
    match verb {
        Verb::List { topic } => list(session, topic.as_deref()),
        Verb::Stats { topic } => deliveries::stats(session, &topic),
        Verb::Create {
            named,
            settings,
            create,
        } => subscribe(session, &named, settings, create),
        Verb::Set { named, settings } => set(session, &named, settings),
        Verb::Test { topic, message } => test(session, &topic, &message),
        Verb::Delete { named, yes } => delete(session, &named, yes),
    }
}

fn list(session: &mut Session, topic: Option<&str>) -> Result<(Value, String), Failure> {
    let arns = match topic {
        Some(topic) => vec![session.topic_arn(topic)?],
        None => session.topic_arns()?,
    };
    let mut items = Vec::new();
    for arn in arns {
        match items_of(session, &arn) {
            // It was deleted meanwhile.
            Err(failure) if failure.kind == Kind::NotFound && topic.is_none() => {}
            found => items.extend(found?),
        }
    }
    let listed = listed(&items, topic.is_none());
    Ok((json!({ "topic": topic, "items": items }), listed))
}

/// Describes the subscriptions of a topic.
pub(super) fn items_of(session: &mut Session, topic_arn: &str) -> Result<Vec<Value>, Failure> {
    let mut items = Vec::new();
    for listed in subscriptions(session, topic_arn)? {
        let mut item = json!({ "subscriber": shown(subscriber_of(&listed)), "protocol": listed["Protocol"], "state": "pending" });
        item["topic"] = name_in(topic_arn).into();
        if let Some(arn) = confirmed_arn(&listed) {
            match subscription_attributes(session, arn) {
                // It was deleted meanwhile.
                Err(failure) if failure.kind == Kind::NotFound => continue,
                output => describe(&mut item, &output?),
            }
        }
        match listed["Protocol"].as_str() {
            Some("sqs") => {
                item["queue"] = item["subscriber"].clone();
                match attributes_of(session, subscriber_of(&listed)) {
                    Err(failure) if failure.kind == Kind::NotFound => item["state"] = "no-queue".into(),
                    Err(failure) if failure.kind != Kind::Auth => return Err(failure),
                    Ok(_) | Err(_) => {}
                }
            }
            Some("http" | "https" | "webhook") => {
                item["queue"] = confirmed_arn(&listed)
                    .map(|arn| format!("sns-hook-{}", name_in(arn)))
                    .into();
            }
            Some(_) | None => item["state"] = "unsupported".into(),
        }
        items.push(item);
    }
    Ok(items)
}

/// Returns those items as a table.
pub(super) fn listed(items: &[Value], shows_topics: bool) -> String {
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
    let row = |item| header.map(|column| text(item, &column.to_lowercase()));
    let rows = Vec::from_iter(items.iter().map(row));
    let optional = ["PROTOCOL", "DLQ", "QUEUE", "RAW", "SCOPE"];
    Table::new(header, &rows)
        .unused((!shows_topics).then_some("TOPIC"))
        .optional(&optional)
        .text()
}

fn subscription_attributes(session: &mut Session, arn: &str) -> Result<Value, Failure> {
    let input = json!({ "SubscriptionArn": arn, "ReturnDeliveryDenied": "true" });
    let mut output = session.sns("cannot read a subscription", "GetSubscriptionAttributes", &input)?;
    Ok(output["Attributes"].take())
}

fn describe(item: &mut Value, attributes: &Value) {
    let policy = |name| serde_json::from_str::<Value>(&text(attributes, name)).unwrap_or_default();
    let scope = attributes["FilterPolicyScope"].as_str();
    let is_denied = attributes["DeliveryDenied"] == "true";
    item["state"] = if is_denied { "denied" } else { "confirmed" }.into();
    item["arn"] = attributes["SubscriptionArn"].clone();
    item["raw"] = (attributes["RawMessageDelivery"] == "true").into();
    item["dlq"] = policy("RedrivePolicy")["deadLetterTargetArn"]
        .as_str()
        .map(name_in)
        .into();
    item["scope"] = scope
        .map(|scope| scope.trim_start_matches("Message").to_lowercase())
        .into();
    item["filter"] = policy("FilterPolicy");
}

fn subscribe(
    session: &mut Session,
    Named { topic, subscriber }: &Named,
    settings: Settings,
    creates: bool,
) -> Result<(Value, String), Failure> {
    let topic_arn = session.topic_arn(topic)?;
    let is_queue = is_queue(session, subscriber);
    let mut queues = NewQueues::beside(&topic_arn);
    let (protocol, endpoint, remark) = match subscriber.split_once("://").filter(|_| !is_queue) {
        Some((scheme, _)) => (scheme, subscriber.clone(), "; pending confirmation"),
        None => (
            "sqs",
            queues.arn(session, subscriber, creates.then(Map::new))?,
            "",
        ),
    };
    let mut input = json!({ "TopicArn": topic_arn, "Protocol": protocol, "Endpoint": endpoint, "ReturnSubscriptionArn": "true" });
    let subscriber = shown(if is_queue {
        queue_name(subscriber)
    } else {
        subscriber
    });
    let mut attributes = settings.into_attributes(session, &mut queues)?;
    attributes.retain(|(name, value)| name != "RedrivePolicy" || !value.is_empty());
    add_attributes(&mut input, &attributes);
    let what = format!("cannot subscribe {subscriber} to {topic}");
    let created = queues.create_for(session, &what, "Subscribe", &input)?;
    let output = session.sns(&what, "Subscribe", &input)?;
    warn_of_own_dlq(&endpoint, &attributes);
    Ok((
        json!({ "topic": topic, "subscriber": subscriber, "arn": output["SubscriptionArn"] }),
        format!("{created}subscribed {subscriber} to {topic}{remark}\n"),
    ))
}

fn set(session: &mut Session, named: &Named, settings: Settings) -> Result<(Value, String), Failure> {
    let listed = named.find(session)?;
    let what = format!("cannot change {}", named.text());
    let mut queues = NewQueues::beside(&text(&listed, "TopicArn"));
    let attributes = settings.into_attributes(session, &mut queues)?;
    if attributes.is_empty() {
        let hint = "add a setting, such as --raw: holdfast sub set --help";
        return Err(Failure::new(Kind::Usage, what, "no setting was given", hint));
    }
    let arn = arn_of(session, &listed)?;
    let mut document = json!({ "topic": named.topic, "subscriber": shown(&named.subscriber) });
    let calls = set_calls(session, &arn, &attributes)?;
    let created = queues.create_for(session, &what, "SetSubscriptionAttributes", &calls[0])?;
    for input in &calls {
        session.sns(&what, "SetSubscriptionAttributes", input)?;
    }
    warn_of_own_dlq(&text(&listed, "Endpoint"), &attributes);
    for (name, value) in &attributes {
        document["attributes"][name] = value.as_str().into();
    }
    Ok((
        document,
        format!(
            "{created}changed {} of {}\n",
            counted(attributes.len(), "setting"),
            named.text()
        ),
    ))
}

/// The server accepts a subscription's own queue as its dead-letter queue, but that saves no message.
fn warn_of_own_dlq(endpoint: &str, attributes: &[(String, String)]) {
    let policy = attributes.iter().rfind(|(name, _)| name == "RedrivePolicy");
    let policy = policy.and_then(|(_, policy)| serde_json::from_str::<Value>(policy).ok());
    if policy.is_some_and(|policy| policy["deadLetterTargetArn"] == endpoint) {
        complain(format_args!(
            "warning: {} is the subscription's own queue, so messages that it rejects are still lost; choose another queue with --dlq",
            name_in(endpoint)
        ));
    }
}

/// Returns the inputs of SetSubscriptionAttributes: one for all attributes, unless the server takes only one at a time.
fn set_calls(
    session: &mut Session,
    arn: &str,
    attributes: &[(String, String)],
) -> Result<Vec<Value>, Failure> {
    // `DeliveryDenied` came in the same version. If the key may not read it, a refusal is better than half a change.
    let takes_several = attributes.len() > 1
        && match subscription_attributes(session, arn) {
            Err(failure) if failure.kind == Kind::Auth => true,
            known => known?["DeliveryDenied"].is_string(),
        };
    if takes_several {
        let mut input = json!({ "SubscriptionArn": arn });
        add_attributes(&mut input, attributes);
        return Ok(vec![input]);
    }
    let calls = attributes.iter().map(|(name, value)| {
        let mut input = json!({ "SubscriptionArn": arn, "AttributeName": name });
        // An empty value removes an attribute, but SNS takes that for a redrive policy only if it is left out.
        if !value.is_empty() {
            input["AttributeValue"] = value.as_str().into();
        }
        input
    });
    Ok(calls.collect())
}

fn test(session: &mut Session, topic: &str, message: &Message) -> Result<(Value, String), Failure> {
    let arn = session.topic_arn(topic)?;
    let mut input = json!({ "body": message.body()?.unwrap_or_default() });
    for [name, kind, value] in message.attributes() {
        input["attributes"][name] = json!({ "type": kind, "value": value });
    }
    let path = format!("{}/match", admin_path(&arn));
    let document = Operator::find(&session.target, None)?.ask(&path, &input)?;
    let rows = Vec::from_iter(items(&document, "subscriptions").map(|one| {
        let subscriber = if one["protocol"] == "sqs" {
            "queue"
        } else {
            "endpoint"
        };
        [subscriber, "result", "reason"].map(|field| text(one, field))
    }));
    Ok((document, table(["SUBSCRIBER", "RESULT", "REASON"], &rows)))
}

fn delete(session: &mut Session, named: &Named, yes: bool) -> Result<(Value, String), Failure> {
    let (listed, meant) = (named.find(session)?, named.text());
    confirm(&format!("This will delete {meant}"), yes)?;
    let input = json!({ "SubscriptionArn": arn_of(session, &listed)?, "Force": "true" });
    session.sns(&format!("cannot delete {meant}"), "Unsubscribe", &input)?;
    Ok((
        json!({ "topic": named.topic, "subscriber": shown(&named.subscriber) }),
        format!("deleted {meant}\n"),
    ))
}

impl Named {
    fn text(&self) -> String {
        format!(
            "the subscription of {} to {}",
            shown(&self.subscriber),
            self.topic
        )
    }

    /// Returns the subscription as SNS lists it.
    fn find(&self, session: &mut Session) -> Result<Value, Failure> {
        let arn = session.topic_arn(&self.topic)?;
        let mut input = json!({ "TopicArn": arn, "ReturnSubscriptionArn": "true" });
        // SNS lists no passwords, so only the server can compare a URL that has one.
        let has_credentials =
            shown(&self.subscriber) != self.subscriber && !self.subscriber.contains(":****@");
        if has_credentials {
            input["Endpoint"] = self.subscriber.as_str().into();
        }
        let mut found = session.sns_list("ListSubscriptionsByTopic", input, "Subscriptions")?;
        let queue = QueueArg::parse(&self.subscriber)
            .ok()
            .filter(|_| is_queue(session, &self.subscriber));
        found.retain(|one| {
            one["SubscriptionArn"] == self.subscriber
                || queue.is_some_and(|queue| is_subscribed(queue, one))
                || subscriber_of(one) == self.subscriber
                || shown(subscriber_of(one)) == self.subscriber
                || (has_credentials && subscriber_of(one).contains(":****@"))
                || (self.subscriber == self.topic && subscriber_of(one) == stored_name(&self.topic))
        });
        let is_another = |one: &Value| {
            subscriber_of(one) != subscriber_of(&found[0]) || one["Protocol"] == found[0]["Protocol"]
        };
        if found.iter().skip(1).any(is_another) {
            let (what, cause) = (
                format!("cannot find {}", self.text()),
                "several differ only in their credentials",
            );
            return Err(Failure::new(
                Kind::Usage,
                what,
                cause,
                "give the URL with its credentials",
            ));
        }
        found.into_iter().next().ok_or_else(|| {
            let hint = format!("list the subscriptions: holdfast sub list {}", quote(&self.topic));
            Failure::new(
                Kind::NotFound,
                format!("cannot find {}", self.text()),
                "it does not exist",
                hint,
            )
        })
    }
}

impl Settings {
    /// Returns the attributes in an order in which they can be set: a nested filter is only valid while the scope is the body.
    fn into_attributes(
        self,
        session: &mut Session,
        queues: &mut NewQueues,
    ) -> Result<Vec<(String, String)>, Failure> {
        let mut given = Vec::from_iter(self.filter.map(|filter| ("FilterPolicy", filter)));
        match self.scope {
            Some(Scope::Body) => given.insert(0, ("FilterPolicyScope", "MessageBody".to_owned())),
            Some(Scope::Attributes) => given.push(("FilterPolicyScope", "MessageAttributes".to_owned())),
            None => {}
        }
        given.extend(self.raw.map(|raw| ("RawMessageDelivery", raw.to_string())));
        if self.dlq.as_deref() == Some("") {
            given.push(("RedrivePolicy", String::new()));
        } else if let Some(dlq) = &self.dlq {
            let longest = Map::from_iter([("MessageRetentionPeriod".to_owned(), "1209600".into())]);
            let policy = json!({ "deadLetterTargetArn": queues.arn(session, dlq, Some(longest))? });
            given.push(("RedrivePolicy", policy.to_string()));
        }
        let given = given.into_iter().map(|(name, value)| (name.to_owned(), value));
        Ok(given.chain(self.attributes).collect())
    }
}

/// Whether a subscriber is a queue. Any URL may be that of a webhook, unless it leads to SQS or to this server.
fn is_queue(session: &mut Session, subscriber: &str) -> bool {
    if !subscriber.contains("://") {
        return true;
    }
    let (Some(address), Ok(queue)) = (origin(subscriber), QueueArg::parse(subscriber)) else {
        return false;
    };
    let has_account = queue
        .account
        .is_some_and(|account| account.parse::<TenantId>().is_ok());
    has_account
        && (is_of_aws(&address) || {
            let own = session.queue_url(subscriber).unwrap_or_default();
            session.is_at(&address, &own)
        })
}

fn is_subscribed(queue: QueueArg<'_>, listed: &Value) -> bool {
    let endpoint = listed["Endpoint"]
        .as_str()
        .filter(|_| listed["Protocol"] == "sqs");
    let subscribed = endpoint.and_then(|arn| QueueArg::parse(arn).ok());
    subscribed.is_some_and(|subscribed| {
        subscribed.name == queue.name && (queue.account.is_none() || subscribed.account == queue.account)
    })
}

fn subscriptions(session: &mut Session, topic_arn: &str) -> Result<Vec<Value>, Failure> {
    session.sns_list(
        "ListSubscriptionsByTopic",
        json!({ "TopicArn": topic_arn }),
        "Subscriptions",
    )
}

/// Returns a subscriber without the credentials that its URL may have.
fn shown(subscriber: &str) -> String {
    masked_url(subscriber).unwrap_or_else(|| subscriber.to_owned())
}

fn subscriber_of(listed: &Value) -> &str {
    let endpoint = listed["Endpoint"].as_str().unwrap_or_default();
    if listed["Protocol"] == "sqs" {
        name_in(endpoint)
    } else {
        endpoint
    }
}

/// Returns the ARN of a listed subscription. For a pending one, an older server only tells it when the subscription is repeated.
fn arn_of(session: &mut Session, listed: &Value) -> Result<String, Failure> {
    if confirmed_arn(listed).is_some() || is_dry_run() {
        return Ok(text(listed, "SubscriptionArn"));
    }
    let mut input = json!({ "ReturnSubscriptionArn": "true" });
    for name in ["TopicArn", "Protocol", "Endpoint"] {
        input[name] = listed[name].clone();
    }
    let output = session.sns("cannot look up a pending subscription", "Subscribe", &input)?;
    Ok(text(&output, "SubscriptionArn"))
}

fn confirmed_arn(listed: &Value) -> Option<&str> {
    listed["SubscriptionArn"]
        .as_str()
        .filter(|arn| arn.starts_with("arn:"))
}
