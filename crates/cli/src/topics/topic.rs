//! `holdfast topic`: creates, shows and deletes topics, and publishes to them.

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::message::Message;
use super::sns::{add_attributes, name_in};
use super::{deliveries, subscription};
use crate::connection::operator::text;
use crate::connection::session::{Session, confirm};
use crate::display::output::counted;
use crate::display::table::table;
use crate::invocation::failure::{Failure, Kind};
use crate::queues::queue::pair;

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Lists topics.
    List {
        /// Only topics whose names start with this.
        prefix: Option<String>,
    },
    /// Creates a topic without subscriptions. Succeeds if it already exists with the same settings.
    Create {
        /// Name of the topic; a FIFO topic's name ends with .fifo.
        name: String,
        /// Any SNS attribute by name, such as ContentBasedDeduplication=true.
        #[arg(long = "attribute", value_parser = pair, value_name = "NAME=VALUE")]
        attributes: Vec<(String, String)>,
    },
    /// Shows the settings and subscriptions of a topic.
    Show {
        /// The topic.
        name: String,
    },
    /// Publishes a message and reports how many subscriptions it was delivered to.
    Publish(Publish),
    /// Lists the last 50 publishes with the result for each subscription. Needs a server that runs with --dev.
    Recent {
        /// The topic.
        name: String,
    },
    /// Deletes a topic with its subscriptions. Subscribed queues keep their messages; webhooks lose theirs.
    Delete {
        /// The topic.
        name: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(super) struct Publish {
    /// The topic, by name or ARN.
    name: String,
    #[command(flatten)]
    message: Message,
    /// Subject, shown in the envelope.
    #[arg(long)]
    subject: Option<String>,
    /// Message group ID; required for FIFO topics.
    #[arg(long)]
    group: Option<String>,
    /// Message deduplication ID, for FIFO topics.
    #[arg(long)]
    dedup: Option<String>,
}

pub(super) fn perform(session: &mut Session, verb: Verb) -> Result<(Value, String), Failure> {
    match verb {
        Verb::List { prefix } => list(session, &prefix.unwrap_or_default()),
        Verb::Create { name, attributes } => create(session, &name, attributes),
        Verb::Show { name } => show(session, &name),
        Verb::Publish(options) => publish(session, options),
        Verb::Recent { name } => deliveries::recent(session, &name),
        Verb::Delete { name, yes } => delete(session, &name, yes),
    }
}

fn list(session: &mut Session, prefix: &str) -> Result<(Value, String), Failure> {
    let mut items = Vec::new();
    for arn in session
        .topic_arns()?
        .iter()
        .filter(|arn| name_in(arn).starts_with(prefix))
    {
        let count = match attributes_of(session, arn) {
            // It was deleted meanwhile.
            Err(failure) if failure.kind == Kind::NotFound => continue,
            attributes => subscription_count(&attributes?),
        };
        let kind = if arn.ends_with(".fifo") {
            "fifo"
        } else {
            "standard"
        };
        items.push(json!({ "name": name_in(arn), "arn": arn, "type": kind, "subscriptions": count }));
    }
    let row = |item| ["name", "type", "subscriptions"].map(|field| text(item, field));
    let rows = Vec::from_iter(items.iter().map(row));
    Ok((
        json!({ "items": items }),
        table(["NAME", "TYPE", "SUBSCRIPTIONS"], &rows),
    ))
}

fn create(
    session: &mut Session,
    name: &str,
    mut attributes: Vec<(String, String)>,
) -> Result<(Value, String), Failure> {
    let name = session.own_topic(name)?;
    if name.ends_with(".fifo") {
        attributes.push(("FifoTopic".to_owned(), "true".to_owned()));
    }
    let mut input = json!({ "Name": name });
    add_attributes(&mut input, &attributes);
    let output = session.sns(&format!("cannot create topic {name}"), "CreateTopic", &input)?;
    let arn = text(&output, "TopicArn");
    Ok((json!({ "name": name, "arn": arn }), format!("{arn}\n")))
}

fn show(session: &mut Session, name: &str) -> Result<(Value, String), Failure> {
    let arn = session.topic_arn(name)?;
    let attributes = attributes_of(session, &arn)?;
    let subscriptions = subscription::items_of(session, &arn)?;
    let listed = subscription::listed(&subscriptions, false);
    let named = attributes.as_object().into_iter().flatten();
    let rows = Vec::from_iter(named.map(|(name, _)| [name.clone(), text(&attributes, name)]));
    Ok((
        json!({ "name": name, "arn": arn, "attributes": attributes, "subscriptions": subscriptions }),
        format!("{}\n{listed}", table(["ATTRIBUTE", "VALUE"], &rows)),
    ))
}

fn publish(session: &mut Session, options: Publish) -> Result<(Value, String), Failure> {
    let name = &options.name;
    let what = format!("cannot publish to topic {name}");
    let Some(body) = options.message.body()? else {
        return Err(Failure::new(
            Kind::Usage,
            what,
            "the message has no body",
            "add a message body: --body",
        ));
    };
    let arn = session.topic_arn(name)?;
    let mut input = json!({ "TopicArn": arn, "Message": body, "ReturnDeliveries": "true" });
    for (parameter, value) in [
        ("Subject", options.subject),
        ("MessageGroupId", options.group),
        ("MessageDeduplicationId", options.dedup),
    ] {
        if let Some(value) = value {
            input[parameter] = value.into();
        }
    }
    for (number, attribute) in (1..).zip(options.message.attributes()) {
        for (field, value) in ["Name", "Value.DataType", "Value.StringValue"]
            .iter()
            .zip(attribute)
        {
            input[format!("MessageAttributes.entry.{number}.{field}")] = value.into();
        }
    }
    let output = session.sns(&what, "Publish", &input)?;
    let id = text(&output, "MessageId");
    let mut document = json!({ "topic": name, "message_id": id });
    if let Some(number) = output["SequenceNumber"].as_str() {
        document["sequence_number"] = number.into();
    }
    let mut said = format!("published  message-id={id}  topic={name}");
    if let Some((counts, summary)) = deliveries::of_publish(&output) {
        document["deliveries"] = counts;
        said = format!("{said}  {summary}");
    }
    said.push('\n');
    // The publish has succeeded even if the caller may not read the attributes.
    if attributes_of(session, &arn).is_ok_and(|attributes| attributes["SubscriptionsConfirmed"] == "0") {
        said += "note: the topic has no confirmed subscriptions, so the message was discarded\n";
    }
    Ok((document, said))
}

fn delete(session: &mut Session, name: &str, yes: bool) -> Result<(Value, String), Failure> {
    let arn = session.topic_arn(name)?;
    let count = subscription_count(&attributes_of(session, &arn)?);
    let meant = format!("topic {name} with {}", counted(count, "subscription"));
    confirm(&format!("This will delete {meant}"), yes)?;
    session.sns(
        &format!("cannot delete topic {name}"),
        "DeleteTopic",
        &json!({ "TopicArn": arn }),
    )?;
    Ok((
        json!({ "name": name, "arn": arn, "subscriptions": count }),
        format!("deleted {meant}\n"),
    ))
}

fn attributes_of(session: &mut Session, arn: &str) -> Result<Value, Failure> {
    let what = format!("cannot read the attributes of topic {}", name_in(arn));
    Ok(session.sns(&what, "GetTopicAttributes", &json!({ "TopicArn": arn }))?["Attributes"].clone())
}

fn subscription_count(attributes: &Value) -> u64 {
    let counts = ["SubscriptionsConfirmed", "SubscriptionsPending"].iter();
    counts
        .filter_map(|name| text(attributes, name).parse::<u64>().ok())
        .sum()
}
