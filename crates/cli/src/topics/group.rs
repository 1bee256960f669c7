//! `holdfast group`: consumer groups. A group is a queue with a raw subscription.

use clap::{Args, Subcommand};
use client::Method;
use serde_json::{Value, json};

use super::sns::stored_name;
use crate::connection::operator::{items, part, text};
use crate::connection::session::{Session, confirm};
use crate::display::output::counted;
use crate::display::shell::quote;
use crate::display::table::table;
use crate::invocation::failure::{Failure, Kind};
use crate::queues::queue::{messages_in, pair};

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Lists the groups of a topic with their messages.
    List {
        /// The topic.
        topic: String,
    },
    /// Creates a group with its queue TOPIC--GROUP, and the topic if it is missing. Succeeds if it already exists.
    Create(Create),
    /// Deletes a group with its queue and messages.
    Delete {
        /// The topic.
        topic: String,
        /// The group.
        group: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(super) struct Create {
    /// The topic.
    topic: String,
    /// Name of the group.
    group: String,
    /// With earliest, a new group also gets what waits in the topic's default queue.
    #[arg(long, value_parser = ["latest", "earliest"])]
    from: Option<String>,
    /// Only messages whose JSON body has this field and value.
    #[arg(long, value_parser = pair, value_name = "NAME=VALUE")]
    filter: Option<(String, String)>,
}

pub(super) fn perform(session: &mut Session, mut verb: Verb) -> Result<(Value, String), Failure> {
    let (Verb::List { topic } | Verb::Create(Create { topic, .. }) | Verb::Delete { topic, .. }) = &mut verb;
    *topic = session.own_topic(topic)?.to_owned();
    // A hyphen may stand for another character of the REST name.
    if topic.contains('-') {
        match session.topic_arn(topic).and_then(|arn| session.rest_name(&arn)) {
            Ok(name) if stored_name(&name) == *topic => *topic = name,
            Err(failure) if !matches!(failure.kind, Kind::NotFound | Kind::Auth) => return Err(failure),
            Ok(_) | Err(_) => {}
        }
    }
    match verb {
        Verb::List { topic } => list(session, &topic),
        Verb::Create(options) => create(session, options),
        Verb::Delete { topic, group, yes } => delete(session, &topic, &group, yes),
    }
}

fn list(session: &mut Session, topic: &str) -> Result<(Value, String), Failure> {
    let groups = names(session, topic)?;
    let items: Vec<_> = groups
        .iter()
        .map(|group| item(session, topic, group))
        .collect::<Result<_, _>>()?;
    let row = |item| ["group", "queue", "messages"].map(|field| text(item, field));
    let listed = table(
        ["GROUP", "QUEUE", "MESSAGES"],
        &Vec::from_iter(items.iter().map(row)),
    );
    Ok((json!({ "topic": topic, "items": items }), listed))
}

fn create(session: &mut Session, options: Create) -> Result<(Value, String), Failure> {
    let (topic, group) = (options.topic, options.group);
    let mut input = json!({ "topic": topic, "group": group });
    if let Some(from) = options.from {
        input["from"] = from.into();
    }
    if let Some((name, value)) = options.filter {
        input["filter_key"] = name.into();
        input["filter_val"] = value.into();
    }
    let answer = session.rest(Method::Post(input), "/api/groups")?;
    let queue = text(&answer, "virtual_topic");
    let mut document = json!({ "topic": topic, "group": group, "queue": queue });
    let mut said = format!("group {group} of {topic} reads from queue {queue}\n");
    if let Some(note) = answer["note"].as_str() {
        document["note"] = note.into();
        said = format!("{said}note: {note}\n");
    }
    Ok((document, said))
}

fn delete(session: &mut Session, topic: &str, group: &str, yes: bool) -> Result<(Value, String), Failure> {
    let item = item(session, topic, group)?;
    let mut meant = format!("group {group} of {topic}");
    if let Some(messages) = item["messages"].as_u64() {
        meant = format!("{meant} with {}", counted(messages, "message"));
    } else if !names(session, topic)?
        .iter()
        .any(|name| queue_of(topic, name) == item["queue"])
    {
        let hint = format!("list the groups: holdfast group list {}", quote(topic));
        return Err(Failure::new(
            Kind::NotFound,
            format!("cannot delete {meant}"),
            "the group does not exist",
            hint,
        ));
    }
    confirm(&format!("This will delete {meant}"), yes)?;
    session.rest(
        Method::Delete,
        &format!("/api/groups?topic={}&group={}", part(topic), part(group)),
    )?;
    Ok((item, format!("deleted {meant}\n")))
}

fn names(session: &mut Session, topic: &str) -> Result<Vec<String>, Failure> {
    let listed = session.rest(Method::Get, &format!("/api/groups?topic={}", part(topic)))?;
    Ok(items(&listed, "groups")
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect())
}

/// Describes a group. It has no count if its queue is missing, or the key may not read it.
fn item(session: &mut Session, topic: &str, group: &str) -> Result<Value, Failure> {
    let queue = queue_of(topic, group);
    let messages = match messages_in(session, &queue) {
        Err(failure) if matches!(failure.kind, Kind::NotFound | Kind::Auth) => None,
        counted => Some(counted?),
    };
    Ok(json!({ "group": group, "queue": queue, "messages": messages }))
}

fn queue_of(topic: &str, group: &str) -> String {
    let (stem, suffix) = topic
        .strip_suffix(".fifo")
        .map_or((topic, ""), |stem| (stem, ".fifo"));
    format!("{stem}--{group}").replace(['.', ':', '/'], "-") + suffix
}
