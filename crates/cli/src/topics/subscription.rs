//! `holdfast sub`: subscriptions, each named by its topic and its queue or URL.

use clap::{Args, Subcommand, ValueEnum};
use serde_json::{Map, Value, json};
use types::{TenantId, masked_url};

use super::message::Message;
use super::sns::{add_attributes, name_in, stored_name};
use crate::connection::operator::{Operator, items, part, text};
use crate::connection::session::{Session, confirm};
use crate::display::output::counted;
use crate::display::shell::quote;
use crate::display::table::{Table, table};
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::{QueueArg, is_of_aws, origin, queue_name};
use crate::queues::queue::{attributes_of, pair};

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Lists the subscriptions of a topic. Those that are pending, have no queue, or are unsupported (email, SMS, Lambda) get no messages.
    List {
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
    /// Changes settings of a subscription. If one is refused, those before it stay changed.
    Set {
        #[command(flatten)]
        named: Named,
        #[command(flatten)]
        settings: Settings,
    },
    /// Shows who would get a message, and why the others would not. Publishes nothing, and calls no webhook. Needs the operator token.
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
    /// SNS filter policy; '{}' lets every message pass.
    #[arg(long, value_name = "JSON")]
    filter: Option<String>,
    /// What the filter looks at; attributes unless set.
    #[arg(long)]
    scope: Option<Scope>,
    /// Queue for messages that cannot be delivered; created if missing.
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
        Verb::List { topic } => {
            let arn = session.topic_arn(&topic)?;
            let (items, listed) = list(session, &arn)?;
            Ok((json!({ "topic": topic, "items": items }), listed))
        }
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

/// Returns the subscriptions of a topic as items and as a table.
pub(super) fn list(session: &mut Session, topic_arn: &str) -> Result<(Vec<Value>, String), Failure> {
    let mut items = Vec::new();
    for listed in subscriptions(session, topic_arn)? {
        let mut item = json!({ "subscriber": shown(subscriber_of(&listed)), "protocol": listed["Protocol"], "state": "pending" });
        if let Some(arn) = confirmed_arn(&listed) {
            let input = json!({ "SubscriptionArn": arn });
            match session.sns("cannot read a subscription", "GetSubscriptionAttributes", &input) {
                // It was deleted meanwhile.
                Err(failure) if failure.kind == Kind::NotFound => continue,
                output => describe(&mut item, &output?["Attributes"]),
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
    let header = [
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
    let listed = Table::new(header, &rows).optional(&optional).text();
    Ok((items, listed))
}

fn describe(item: &mut Value, attributes: &Value) {
    let policy = |name| serde_json::from_str::<Value>(&text(attributes, name)).unwrap_or_default();
    let scope = attributes["FilterPolicyScope"].as_str();
    item["state"] = "confirmed".into();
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
    let (protocol, endpoint, remark) = match subscriber.split_once("://").filter(|_| !is_queue) {
        Some((scheme, _)) => (
            scheme,
            subscriber.clone(),
            "; it gets messages once it has confirmed",
        ),
        None => ("sqs", queue_arn(session, subscriber, creates.then(Map::new))?, ""),
    };
    let mut input = json!({ "TopicArn": topic_arn, "Protocol": protocol, "Endpoint": endpoint, "ReturnSubscriptionArn": "true" });
    let subscriber = shown(if is_queue {
        queue_name(subscriber)
    } else {
        subscriber
    });
    add_attributes(&mut input, &settings.into_attributes(session)?);
    let output = session.sns(
        &format!("cannot subscribe {subscriber} to {topic}"),
        "Subscribe",
        &input,
    )?;
    Ok((
        json!({ "topic": topic, "subscriber": subscriber, "arn": output["SubscriptionArn"] }),
        format!("subscribed {subscriber} to {topic}{remark}\n"),
    ))
}

fn set(session: &mut Session, named: &Named, settings: Settings) -> Result<(Value, String), Failure> {
    let listed = named.find(session)?;
    let what = format!("cannot change {}", named.text());
    let attributes = settings.into_attributes(session)?;
    if attributes.is_empty() {
        let hint = "add a setting, such as --raw: holdfast sub set --help";
        return Err(Failure::new(Kind::Usage, what, "no setting was given", hint));
    }
    let arn = arn_of(session, &listed)?;
    let mut document = json!({ "topic": named.topic, "subscriber": shown(&named.subscriber) });
    for (name, value) in &attributes {
        let mut input = json!({ "SubscriptionArn": arn, "AttributeName": name });
        // An empty value removes an attribute, but SNS takes that for a redrive policy only if it is left out.
        if !value.is_empty() {
            input["AttributeValue"] = value.as_str().into();
        }
        session.sns(&what, "SetSubscriptionAttributes", &input)?;
        document["attributes"][name] = value.as_str().into();
    }
    Ok((
        document,
        format!(
            "changed {} of {}\n",
            counted(attributes.len(), "setting"),
            named.text()
        ),
    ))
}

fn test(session: &mut Session, topic: &str, message: &Message) -> Result<(Value, String), Failure> {
    let arn = session.topic_arn(topic)?;
    let account = arn.split(':').nth(4).unwrap_or_default();
    let mut input = json!({ "body": message.body()?.unwrap_or_default() });
    for [name, kind, value] in message.attributes() {
        input["attributes"][name] = json!({ "type": kind, "value": value });
    }
    let path = format!("/topics/{}/{}/match", part(account), part(name_in(&arn)));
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
    fn into_attributes(self, session: &mut Session) -> Result<Vec<(String, String)>, Failure> {
        let mut given = Vec::from_iter(self.filter.map(|filter| ("FilterPolicy", filter)));
        match self.scope {
            Some(Scope::Body) => given.insert(0, ("FilterPolicyScope", "MessageBody".to_owned())),
            Some(Scope::Attributes) => given.push(("FilterPolicyScope", "MessageAttributes".to_owned())),
            None => {}
        }
        given.extend(self.raw.map(|raw| ("RawMessageDelivery", raw.to_string())));
        if let Some(dlq) = &self.dlq {
            let longest = Map::from_iter([("MessageRetentionPeriod".to_owned(), "1209600".into())]);
            let policy = json!({ "deadLetterTargetArn": queue_arn(session, dlq, Some(longest))? });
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

/// Returns the ARN of a queue. If attributes are given, a missing queue is created with them.
fn queue_arn(
    session: &mut Session,
    name: &str,
    if_missing: Option<Map<String, Value>>,
) -> Result<String, Failure> {
    match (attributes_of(session, name), if_missing) {
        (Err(failure), Some(attributes)) if failure.kind == Kind::NotFound => {
            session.create_queue(name, attributes)?;
            queue_arn(session, name, None)
        }
        (Err(mut failure), None) if failure.kind == Kind::NotFound => {
            failure.hint += " (--create creates the queue)";
            Err(failure)
        }
        (found, _) => Ok(text(&found?.1, "QueueArn")),
    }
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
