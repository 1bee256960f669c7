//! `holdfast topic`: creates, changes, shows and deletes topics, and publishes to them.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::archive::{self, Archive, Retention, retention_or_off, retention_seconds};
use super::deliveries::{self, Deliveries};
use super::message::Message;
use super::sns::{add_attributes, add_optional, name_in};
use super::{removal, subscription_list};
use crate::connection::request::Answer;
use crate::connection::session::{Session, confirm};
use crate::connection::sqs::{AttributesOutput, number};
use crate::display::output::{complain, counted, or_dash};
use crate::display::table::table;
use crate::display::time::exact;
use crate::invocation::exit_code::mark_incomplete;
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
    #[command(after_help = "\
Examples:
  holdfast topic create orders --archive 7d
  holdfast topic create payments.fifo --attribute ContentBasedDeduplication=true")]
    Create {
        /// Name of the topic; a FIFO topic's name ends with .fifo.
        name: String,
        /// Any SNS attribute by name, such as ContentBasedDeduplication=true.
        #[arg(long = "attribute", value_parser = pair, value_name = "NAME=VALUE")]
        attributes: Vec<(String, String)>,
        /// Keeps published messages for this long, from 1m to 365d, so that they can be replayed.
        #[arg(long, value_parser = retention_seconds, value_name = "TIME")]
        archive: Option<u64>,
    },
    /// Turns the archive of a topic on or off, or changes its retention.
    #[command(after_help = "\
Examples:
  holdfast topic set orders --archive 30d
  holdfast topic set orders --archive off")]
    Set {
        /// The topic.
        name: String,
        /// Retention of the archive, from 1m to 365d, or off. A shorter time and off delete archived messages.
        #[arg(long, value_parser = retention_or_off, value_name = "TIME")]
        archive: Retention,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Shows the settings, subscriptions and archive of a topic.
    Show {
        /// The topic.
        name: String,
    },
    /// Publishes a message and reports how many queues got it, and for how many webhooks it is queued.
    #[command(after_help = "Examples:\n  holdfast topic publish orders '{\"id\":42}' --attr kind=paid")]
    Publish(Publish),
    /// Lists the last 50 publishes with the result for each subscription. Needs a server that runs with --dev.
    Recent {
        /// The topic.
        name: String,
    },
    /// Deletes a topic with its subscriptions. Subscribed queues keep their messages; those of webhooks are dropped.
    ///
    /// A topic cannot be deleted while it has an archive.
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

/// The attributes of a topic that count its subscriptions.
#[derive(Default, Deserialize)]
#[serde(default)]
struct SubscriptionCounts {
    #[serde(rename = "SubscriptionsConfirmed", deserialize_with = "number")]
    confirmed: Option<u64>,
    #[serde(rename = "SubscriptionsPending", deserialize_with = "number")]
    pending: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct CreateOutput {
    topic_arn: Option<String>,
    /// Only Holdfast reports this.
    already_exists: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PublishOutput {
    message_id: Option<String>,
    sequence_number: Option<String>,
    /// Delivery counts, which only Holdfast reports.
    deliveries: Option<Deliveries>,
}

/// JSON output of `topic publish`.
#[derive(Serialize)]
struct Publication<'a> {
    topic: &'a str,
    message_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence_number: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deliveries: Option<Deliveries>,
}

pub(super) fn perform(session: &mut Session, verb: Verb, as_json: bool) -> Result<(Value, String), Failure> {
    match verb {
        Verb::List { prefix } => list(session, &prefix.unwrap_or_default()),
        Verb::Create {
            name,
            attributes,
            archive,
        } => create(session, &name, attributes, archive, as_json),
        Verb::Set { name, archive, yes } => archive::set(session, &name, archive, yes),
        Verb::Show { name } => show(session, &name),
        Verb::Publish(options) => publish(session, options),
        Verb::Recent { name } => deliveries::recent(session, &name),
        Verb::Delete { name, yes } => delete(session, &name, yes),
    }
}

fn list(session: &mut Session, prefix: &str) -> Result<(Value, String), Failure> {
    let mut items = Vec::new();
    let mut rows = Vec::new();
    for arn in session
        .topic_arns()?
        .iter()
        .filter(|arn| name_in(arn).starts_with(prefix))
    {
        let count = match attributes_of(session, arn) {
            // The topic was deleted after it was listed.
            Err(failure) if failure.kind == Kind::NotFound => continue,
            counts => subscription_count(&counts?),
        };

        let kind = if arn.ends_with(".fifo") {
            "fifo"
        } else {
            "standard"
        };
        items.push(json!({ "name": name_in(arn), "arn": arn, "type": kind, "subscriptions": count }));
        rows.push([name_in(arn).to_owned(), kind.to_owned(), count.to_string()]);
    }

    Ok((
        json!({ "items": items }),
        table(["NAME", "TYPE", "SUBSCRIPTIONS"], &rows),
    ))
}

fn create(
    session: &mut Session,
    name: &str,
    mut attributes: Vec<(String, String)>,
    retention: Option<u64>,
    as_json: bool,
) -> Result<(Value, String), Failure> {
    let name = session.own_topic(name)?;
    if name.ends_with(".fifo") {
        attributes.push(("FifoTopic".to_owned(), "true".to_owned()));
    }

    if let Some(retention) = retention {
        check_archive(session, name, retention)?;
    }

    let mut input = json!({ "Name": name, "ReturnAlreadyExists": "true" });
    add_attributes(&mut input, &attributes);

    let output: CreateOutput =
        session.sns_as(&format!("cannot create topic {name}"), "CreateTopic", &input)?;
    let arn = or_dash(output.topic_arn);

    if let Some(retention) = retention {
        archive::configure(session, name, retention).map_err(|mut failure| {
            let command = archive::set_command(name, &exact(retention));
            failure.hint = format!("the topic exists, but may lack its archive; add the archive: {command}");
            failure
        })?;
    }

    // Scripts read the ARN from standard output.
    if output.already_exists && !as_json {
        complain(format_args!("note: topic {name} already exists"));
    }

    let document = json!({ "name": name, "arn": arn, "already_exists": output.already_exists });
    Ok((document, format!("{arn}\n")))
}

/// Fails if the server cannot archive, or if the topic exists without an archive of this retention.
fn check_archive(session: &mut Session, name: &str, retention: u64) -> Result<(), Failure> {
    let exists = session.topic_arns()?.iter().any(|arn| name_in(arn) == name);
    let known = archive::fetch(session, name)?;

    let cause = match known.map(|known| known.retention_seconds) {
        Some(seconds) if seconds != retention => {
            format!("the topic already exists with an archive of {}", exact(seconds))
        }
        None if exists => "the topic already exists without an archive".to_owned(),
        Some(_) | None => return Ok(()),
    };

    Err(Failure::new(
        Kind::Precondition,
        format!("cannot create topic {name}"),
        cause,
        format!(
            "change the topic: {}",
            archive::set_command(name, &exact(retention))
        ),
    ))
}

fn show(session: &mut Session, name: &str) -> Result<(Value, String), Failure> {
    let arn = session.topic_arn(name)?;
    let attributes: Option<BTreeMap<String, String>> = attributes_of(session, &arn)?;
    let subscriptions = subscription_list::items_of(session, &arn)?;
    let mut listed = subscription_list::listed(&subscriptions, false);

    let archive = own_archive(session, &arn);
    if let Some(archive) = &archive {
        listed = format!("{listed}\n{}", archive.text());
    }
    let archive = archive.map(|archive| archive.document);

    let named = attributes.iter().flatten();
    let rows: Vec<_> = named.map(|(name, value)| [name.clone(), value.clone()]).collect();
    Ok((
        json!({ "name": name, "arn": arn, "attributes": attributes, "subscriptions": subscriptions, "archive": archive }),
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
    add_optional(&mut input, "Subject", options.subject);
    add_optional(&mut input, "MessageGroupId", options.group);
    add_optional(&mut input, "MessageDeduplicationId", options.dedup);
    for (number, attribute) in (1..).zip(options.message.attributes()) {
        for (field, value) in ["Name", "Value.DataType", "Value.StringValue"]
            .iter()
            .zip(attribute)
        {
            input[format!("MessageAttributes.entry.{number}.{field}")] = value.into();
        }
    }

    let output: PublishOutput = session.sns_as(&what, "Publish", &input)?;
    let publication = Publication {
        topic: name,
        message_id: or_dash(output.message_id),
        sequence_number: output.sequence_number,
        deliveries: output.deliveries,
    };

    let mut said = format!("published  message-id={}  topic={name}", publication.message_id);
    if let Some(deliveries) = &publication.deliveries {
        said = format!("{said}  {}", deliveries.text());
        if deliveries.dropped > 0 {
            mark_incomplete();
        }
    }
    said.push('\n');

    // This request is only needed for a note, so errors are ignored: the publish has already succeeded.
    if attributes_of(session, &arn).is_ok_and(|counts: SubscriptionCounts| counts.confirmed == Some(0)) {
        said += match own_archive(session, &arn) {
            Some(_) => "note: the topic has no confirmed subscriptions, so the message was only archived\n",
            None => "note: the topic has no confirmed subscriptions, so the message was discarded\n",
        };
    }

    Ok((json!(publication), said))
}

fn delete(session: &mut Session, name: &str, yes: bool) -> Result<(Value, String), Failure> {
    let arn = session.topic_arn(name)?;
    let count = subscription_count(&attributes_of(session, &arn)?);

    if let Some(known) = own_archive(session, &arn) {
        return Err(Failure::new(
            Kind::Precondition,
            format!("cannot delete topic {name}"),
            format!(
                "the topic has an archive with {}",
                counted(known.messages, "message")
            ),
            format!("delete the archive first: {}", archive::set_command(name, "off")),
        ));
    }

    let consequences = removal::of_topic(session, &arn);
    let meant = format!(
        "topic {name} with {}{consequences}",
        counted(count, "subscription")
    );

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

/// Returns the archive of a topic, if the topic is in the caller's account and has an archive.
fn own_archive(session: &mut Session, arn: &str) -> Option<Answer<Archive>> {
    let name = session.own_topic(arn).ok()?;
    archive::fetch_if_supported(session, name)
}

fn attributes_of<T: DeserializeOwned + Default>(session: &mut Session, arn: &str) -> Result<T, Failure> {
    let what = format!("cannot read the attributes of topic {}", name_in(arn));
    let output: AttributesOutput<T> =
        session.sns_as(&what, "GetTopicAttributes", &json!({ "TopicArn": arn }))?;
    Ok(output.attributes)
}

fn subscription_count(counts: &SubscriptionCounts) -> u64 {
    counts.confirmed.unwrap_or(0) + counts.pending.unwrap_or(0)
}
