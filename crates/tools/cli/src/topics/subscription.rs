//! `holdfast sub`: manages subscriptions, each identified by its topic and its queue or URL.

use std::collections::BTreeMap;

use admin_model::route::Nothing;
use admin_model::topics::{Match, MatchMessage, TestAttribute, TestMessage};
use clap::{Args, Subcommand, ValueEnum};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use types::TenantId;

use super::deliveries::{self, admin_path};
use super::group::queue_of;
use super::message::Message;
use super::new_queues::NewQueues;
use super::removal;
use super::replay::{self, ReplayOptions};
use super::sns::{add_attributes, add_optional, name_in, stored_name};
use super::subscription_list::{
    items_of, listed, shown, subscriber_of, subscription_attributes, subscriptions,
};
use crate::connection::operator::Operator;
use crate::connection::session::{Session, confirm};
use crate::connection::sns::{SubscriptionEntry, dead_letter_target};
use crate::display::output::{counted, or_dash};
use crate::display::shell::quote;
use crate::display::table::table;
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::{QueueArg, is_of_aws, origin, queue_name};
use crate::queues::queue::pair;

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Lists subscriptions. Only those in the state `confirmed` work normally.
    ///
    /// The other states are `pending` (confirmation), `no-queue`, `denied` (by the queue's policy), `paused` (by the end of an SNS replay) and `unsupported` (email, SMS, Lambda). The operator token adds `failing`, `queue-paused`, `suspended` and `no-seal-key`.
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
    ///
    /// To resend the confirmation to a pending webhook, run the command again.
    #[command(after_help = "\
Examples:
  holdfast sub create orders shipping --create
  holdfast sub create orders billing --create --raw --filter '{\"kind\": [\"paid\"]}'")]
    Create {
        #[command(flatten)]
        named: SubscriptionName,
        #[command(flatten)]
        settings: Settings,
        /// Creates the queue if it does not exist.
        #[arg(long)]
        create: bool,
    },
    /// Edits a subscription. If one setting is rejected, none is changed.
    #[command(after_help = "Examples:\n  holdfast sub set orders billing --dlq billing-dlq")]
    Set {
        #[command(flatten)]
        named: SubscriptionName,
        #[command(flatten)]
        settings: Settings,
    },
    /// Delivers archived messages again to one subscriber, which may also be named as a consumer group.
    ///
    /// The subscription's filter applies. A replay takes the place of the subscription's running replay.
    #[command(after_help = "\
Examples:
  holdfast sub replay orders billing --from 2h --dry-run
  holdfast sub replay orders billing --from 2027-01-05T09:00:00Z --to 2027-01-05T11:00:00Z")]
    Replay {
        #[command(flatten)]
        named: SubscriptionName,
        #[command(flatten)]
        options: ReplayOptions,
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
        named: SubscriptionName,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(super) struct SubscriptionName {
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

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct SubscribeOutput {
    subscription_arn: Option<String>,
    /// Only Holdfast reports this and the next field.
    already_exists: bool,
    confirmation_resent: bool,
}

pub(super) fn perform(session: &mut Session, verb: Verb, as_json: bool) -> Result<(Value, String), Failure> {
    match verb {
        Verb::List { topic } => list(session, topic.as_deref()),
        Verb::Stats { topic } => deliveries::stats(session, &topic),
        Verb::Create {
            named,
            settings,
            create,
        } => subscribe(session, &named, settings, create),
        Verb::Set { named, settings } => set(session, &named, settings),
        Verb::Replay { named, options } => {
            let listed = named.find_with_groups(session)?;
            replay::run(session, &listed, options, as_json)
        }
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
            // The topic was deleted after it was listed.
            Err(failure) if failure.kind == Kind::NotFound && topic.is_none() => {}
            found => items.extend(found?),
        }
    }

    let listed = listed(&items, topic.is_none());
    Ok((json!({ "topic": topic, "items": items }), listed))
}

fn subscribe(
    session: &mut Session,
    SubscriptionName { topic, subscriber }: &SubscriptionName,
    settings: Settings,
    creates: bool,
) -> Result<(Value, String), Failure> {
    let topic_arn = session.topic_arn(topic)?;
    let is_queue = is_queue(session, subscriber);
    let mut queues = NewQueues::for_topic(&topic_arn);
    let url_parts = if is_queue {
        None
    } else {
        subscriber.split_once("://")
    };
    let (protocol, endpoint, remark) = match url_parts {
        Some((scheme, _)) => (scheme, subscriber.clone(), "; pending confirmation"),
        None => (
            "sqs",
            queues.arn(session, subscriber, creates.then(Map::new))?,
            "",
        ),
    };

    let mut input = json!({ "TopicArn": topic_arn, "Protocol": protocol, "Endpoint": endpoint, "ReturnSubscriptionArn": "true" });
    input["ReturnAlreadyExists"] = "true".into();
    let subscriber = shown(if is_queue {
        queue_name(subscriber)
    } else {
        subscriber
    });

    let mut attributes = settings.into_attributes(session, &mut queues)?;
    attributes.retain(|(name, value)| name != "RedrivePolicy" || !value.is_empty());
    add_attributes(&mut input, &attributes);

    let what = format!("cannot subscribe {subscriber} to {topic}");
    check_dlq(&what, &endpoint, &attributes)?;
    let created = queues.create_for(session, &what, "Subscribe", &input)?;
    let output: SubscribeOutput = session.sns_as(&what, "Subscribe", &input)?;
    if url_parts.is_some() {
        deliveries::warn_of_blocked_address(session, &topic_arn, &subscriber);
    }

    let existing = format!("the subscription of {subscriber} to {topic} already exists");
    let outcome = match (output.already_exists, output.confirmation_resent) {
        (false, _) => format!("subscribed {subscriber} to {topic}{remark}"),
        (true, false) => existing,
        (true, true) => existing + "; resending its confirmation",
    };

    let document = json!({
        "topic": topic, "subscriber": subscriber, "arn": output.subscription_arn,
        "already_exists": output.already_exists, "confirmation_resent": output.confirmation_resent,
    });
    Ok((document, format!("{created}{outcome}\n")))
}

fn set(
    session: &mut Session,
    named: &SubscriptionName,
    settings: Settings,
) -> Result<(Value, String), Failure> {
    let listed = named.find(session)?;
    let what = format!("cannot change {}", named.text());
    let mut queues = NewQueues::for_topic(&listed.topic_arn);
    let attributes = settings.into_attributes(session, &mut queues)?;
    if attributes.is_empty() {
        let hint = "add a setting, such as --raw: holdfast sub set --help";
        return Err(Failure::new(Kind::Usage, what, "no setting was given", hint));
    }

    check_dlq(&what, &listed.endpoint, &attributes)?;

    let arn = arn_of(session, &listed)?;
    let calls = set_calls(session, &arn, &attributes)?;
    let created = queues.create_for(session, &what, "SetSubscriptionAttributes", &calls[0])?;
    for input in &calls {
        session.sns(&what, "SetSubscriptionAttributes", input)?;
    }

    let changes: BTreeMap<_, _> = attributes.iter().cloned().collect();
    Ok((
        json!({ "topic": named.topic, "subscriber": shown(&named.subscriber), "attributes": changes }),
        format!(
            "{created}changed {} of {}\n",
            counted(attributes.len(), "setting"),
            named.text()
        ),
    ))
}

/// Fails if a subscription's dead-letter queue is also its target queue. SNS accepts that setting, but messages that
/// the queue rejects are then still dropped.
fn check_dlq(what: &str, endpoint: &str, attributes: &[(String, String)]) -> Result<(), Failure> {
    let policy = attributes.iter().rfind(|(name, _)| name == "RedrivePolicy");
    let target = policy.and_then(|(_, policy)| dead_letter_target(policy));
    if target.is_none_or(|target| target != endpoint) {
        return Ok(());
    }

    let cause = format!(
        "{} is the subscription's own queue, so messages that it rejects would still be dropped",
        name_in(endpoint)
    );
    Err(Failure::new(
        Kind::Usage,
        what,
        cause,
        "choose another queue with --dlq",
    ))
}

/// Returns the inputs for SetSubscriptionAttributes: a single input with all attributes, or one input per attribute for
/// an SNS server that is not Holdfast.
fn set_calls(
    session: &mut Session,
    arn: &str,
    attributes: &[(String, String)],
) -> Result<Vec<Value>, Failure> {
    // Only Holdfast reports `DeliveryDenied`, and accepts several attributes at once. If the key may not read the
    // attributes, assume Holdfast, because an error is better than a partial change.
    let takes_several = attributes.len() > 1
        && match subscription_attributes(session, arn) {
            Err(failure) if failure.kind == Kind::Auth => true,
            known => known?.delivery_denied.is_some(),
        };

    if takes_several {
        let mut input = json!({ "SubscriptionArn": arn });
        add_attributes(&mut input, attributes);
        return Ok(vec![input]);
    }

    let calls = attributes.iter().map(|(name, value)| {
        let mut input = json!({ "SubscriptionArn": arn, "AttributeName": name });
        // An empty value removes an attribute, but SNS removes a redrive policy only if the value is omitted.
        add_optional(
            &mut input,
            "AttributeValue",
            (!value.is_empty()).then_some(value.as_str()),
        );
        input
    });
    Ok(calls.collect())
}

fn test(session: &mut Session, topic: &str, message: &Message) -> Result<(Value, String), Failure> {
    let arn = session.topic_arn(topic)?;
    let attributes = message.attributes().map(|[name, kind, value]| {
        let kind = kind.to_owned();
        let value = value.to_owned();
        (name.to_owned(), TestAttribute { kind, value })
    });
    let test = TestMessage {
        body: message.body()?.unwrap_or_default(),
        attributes: attributes.collect(),
    };

    let operator = Operator::find(&session.target, None)?;
    let matches = operator.exchange::<MatchMessage>(&admin_path(&arn), &Nothing {}, &test)?;

    let row = |Match { subscriber, verdict }| {
        let target = if subscriber.protocol == "sqs" {
            or_dash(subscriber.queue)
        } else {
            subscriber.endpoint
        };
        [target, verdict.result.to_string(), or_dash(verdict.reason)]
    };
    let rows: Vec<_> = matches.reply.subscriptions.into_iter().map(row).collect();
    Ok((matches.document, table(["SUBSCRIBER", "RESULT", "REASON"], &rows)))
}

fn delete(session: &mut Session, named: &SubscriptionName, yes: bool) -> Result<(Value, String), Failure> {
    let listed = named.find(session)?;
    let what = format!("cannot delete {}", named.text());
    let meant = named.text() + &removal::of_subscription(session, &listed);
    confirm(&format!("This will delete {meant}"), yes)?;

    let input = json!({ "SubscriptionArn": arn_of(session, &listed)?, "Force": "true" });
    session.sns(&what, "Unsubscribe", &input)?;
    Ok((
        json!({ "topic": named.topic, "subscriber": shown(&named.subscriber) }),
        format!("deleted {meant}\n"),
    ))
}

impl SubscriptionName {
    fn text(&self) -> String {
        format!(
            "the subscription of {} to {}",
            shown(&self.subscriber),
            self.topic
        )
    }

    /// Works like [`Self::find`], but also accepts the name of a consumer group. A queue of that name takes precedence.
    fn find_with_groups(&self, session: &mut Session) -> Result<SubscriptionEntry, Failure> {
        match self.find(session) {
            Err(failure) if failure.kind == Kind::NotFound => {
                let topic = session.topic_arn(&self.topic)?;
                let subscriber = queue_of(name_in(&topic), &self.subscriber);

                Self { topic, subscriber }.find(session).map_err(|_| failure)
            }
            found => found,
        }
    }

    /// Finds the subscription in the topic's list of subscriptions.
    fn find(&self, session: &mut Session) -> Result<SubscriptionEntry, Failure> {
        let arn = session.topic_arn(&self.topic)?;
        let mut input = json!({ "TopicArn": arn, "ReturnSubscriptionArn": "true" });
        // SNS masks passwords in the list, so only the server can match a URL that contains a password.
        let has_credentials =
            shown(&self.subscriber) != self.subscriber && !self.subscriber.contains(":****@");
        add_optional(
            &mut input,
            "Endpoint",
            has_credentials.then_some(self.subscriber.as_str()),
        );

        let mut found = subscriptions(session, input)?;
        let queue = match QueueArg::parse(&self.subscriber) {
            Ok(queue) if is_queue(session, &self.subscriber) => Some(queue),
            Ok(_) | Err(_) => None,
        };
        found.retain(|one| {
            one.subscription_arn == self.subscriber
                || queue.is_some_and(|queue| is_subscribed(queue, one))
                || subscriber_of(one) == self.subscriber
                || shown(subscriber_of(one)) == self.subscriber
                || (has_credentials && subscriber_of(one).contains(":****@"))
                || (self.subscriber == self.topic && subscriber_of(one) == stored_name(&self.topic))
        });

        let is_another = |one: &SubscriptionEntry| {
            subscriber_of(one) != subscriber_of(&found[0]) || one.protocol == found[0].protocol
        };
        if found.iter().skip(1).any(is_another) {
            let what = format!("cannot find {}", self.text());
            let cause = "several differ only in their credentials";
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
    /// Returns the attributes in an order in which they can be set one at a time. The order matters because a nested
    /// filter is only valid while the scope is `MessageBody`.
    fn into_attributes(
        self,
        session: &mut Session,
        queues: &mut NewQueues,
    ) -> Result<Vec<(String, String)>, Failure> {
        let mut given: Vec<_> = self
            .filter
            .map(|filter| ("FilterPolicy", filter))
            .into_iter()
            .collect();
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

/// Returns whether a subscriber is a queue. A URL is treated as a webhook, unless it is a queue URL of SQS or of this
/// server.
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

fn is_subscribed(queue: QueueArg<'_>, listed: &SubscriptionEntry) -> bool {
    if !listed.is_of_queue() {
        return false;
    }

    QueueArg::parse(&listed.endpoint).is_ok_and(|subscribed| {
        subscribed.name == queue.name && (queue.account.is_none() || subscribed.account == queue.account)
    })
}

/// Returns the ARN of a listed subscription. Other SNS servers reveal the ARN of a pending subscription only in
/// response to a repeated Subscribe request.
fn arn_of(session: &mut Session, listed: &SubscriptionEntry) -> Result<String, Failure> {
    if listed.confirmed_arn().is_some() || is_dry_run() {
        return Ok(listed.subscription_arn.clone());
    }

    let input = json!({
        "TopicArn": listed.topic_arn, "Protocol": listed.protocol, "Endpoint": listed.endpoint, "ReturnSubscriptionArn": "true",
    });
    let output: SubscribeOutput =
        session.sns_as("cannot look up a pending subscription", "Subscribe", &input)?;
    Ok(or_dash(output.subscription_arn))
}
