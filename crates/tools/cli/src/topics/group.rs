//! `holdfast group`: manages consumer groups. A group is a queue that is subscribed to a topic with raw message
//! delivery.

use clap::{Args, Subcommand};
use client::Method;
use client::jobs::encode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::archive;
use super::sns::{add_optional, name_in, stored_name};
use crate::connection::session::{Session, confirm};
use crate::display::output::{counted, or_dash};
use crate::display::shell::quote;
use crate::display::table::table;
use crate::invocation::failure::{Failure, Kind};
use crate::queues::queue::{messages_in, pair};
use crate::queues::schedules::QueueSchedules;

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Lists consumer groups with their message counts.
    List {
        /// The topic [default: all topics].
        topic: Option<String>,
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
    /// Start of a new group: latest, earliest (the whole archive, or else the default queue), or a time in the archive, such as 2h.
    #[arg(long)]
    from: Option<String>,
    /// Only messages whose JSON body has this field and value.
    #[arg(long, value_parser = pair, value_name = "NAME=VALUE")]
    filter: Option<(String, String)>,
}

/// A consumer group in the command's output.
#[derive(Serialize)]
struct Group {
    topic: String,
    group: String,
    queue: String,
    /// Number of messages in the group's queue. `None` if the queue is missing or the key may not read it.
    messages: Option<u64>,
}

/// The response to `POST /api/groups`.
#[derive(Deserialize)]
pub(crate) struct NewGroup {
    #[serde(rename = "virtual_topic")]
    pub(crate) queue: Option<String>,
    note: Option<String>,
    #[serde(default)]
    already_exists: bool,
}

/// The response to `GET /api/groups`.
#[derive(Deserialize)]
pub(crate) struct GroupList {
    #[serde(default)]
    pub(crate) groups: Vec<String>,
}

pub(super) fn perform(session: &mut Session, verb: Verb) -> Result<(Value, String), Failure> {
    match verb {
        Verb::List { topic: None } => list_all(session),
        Verb::List { topic: Some(topic) } => {
            let topic = rest_topic(session, &topic)?;
            list(session, &topic)
        }
        Verb::Create(options) => {
            let topic = rest_topic(session, &options.topic)?;
            create(session, Create { topic, ..options })
        }
        Verb::Delete { topic, group, yes } => {
            let topic = rest_topic(session, &topic)?;
            delete(session, &topic, &group, yes)
        }
    }
}

/// Returns a topic's name in the REST API. The topic does not have to exist.
fn rest_topic(session: &mut Session, given: &str) -> Result<String, Failure> {
    let topic = session.own_topic(given)?;
    // A hyphen in the SNS name may stand for `.`, `:` or `/` in the REST API's name, so look up the original name.
    if topic.contains('-') {
        match session.topic_arn(topic).and_then(|arn| session.rest_name(&arn)) {
            Ok(name) if stored_name(&name) == topic => return Ok(name),
            Err(failure) if !matches!(failure.kind, Kind::NotFound | Kind::Auth) => return Err(failure),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(topic.to_owned())
}

fn list_all(session: &mut Session) -> Result<(Value, String), Failure> {
    let mut items = Vec::new();
    for arn in session.topic_arns()? {
        let name = match name_in(&arn) {
            name if name.contains('-') => session.rest_name(&arn),
            name => Ok(name.to_owned()),
        };
        match name.and_then(|name| items_of(session, &name)) {
            // Skip the topic if it was deleted after it was listed, or if its name is too long for the REST API, in
            // which case it has no groups.
            Err(failure) if matches!(failure.kind, Kind::NotFound | Kind::Usage) => {}
            found => items.extend(found?),
        }
    }

    let row = |item: &Group| {
        [
            item.topic.clone(),
            item.group.clone(),
            item.queue.clone(),
            or_dash(item.messages),
        ]
    };

    let listed = table(
        ["TOPIC", "GROUP", "QUEUE", "MESSAGES"],
        &items.iter().map(row).collect::<Vec<_>>(),
    );
    Ok((json!({ "items": items }), listed))
}

fn items_of(session: &mut Session, topic: &str) -> Result<Vec<Group>, Failure> {
    let groups = names(session, topic)?;
    groups.iter().map(|group| item(session, topic, group)).collect()
}

fn list(session: &mut Session, topic: &str) -> Result<(Value, String), Failure> {
    let items = items_of(session, topic)?;
    let row = |item: &Group| [item.group.clone(), item.queue.clone(), or_dash(item.messages)];
    let listed = table(
        ["GROUP", "QUEUE", "MESSAGES"],
        &items.iter().map(row).collect::<Vec<_>>(),
    );
    Ok((json!({ "topic": topic, "items": items }), listed))
}

fn create(session: &mut Session, options: Create) -> Result<(Value, String), Failure> {
    let topic = options.topic;
    let group = options.group;
    let mut input = json!({ "topic": topic, "group": group });
    let (name, value) = options.filter.unzip();
    let from = options.from.map(normalise_start);
    let starts_in_past = from.as_deref().is_some_and(|from| from != "latest");
    add_optional(&mut input, "from", from);
    add_optional(&mut input, "filter_key", name);
    add_optional(&mut input, "filter_val", value);

    let created = session.rest_as::<NewGroup>(Method::Post(input), "/api/groups");
    let created = created.map_err(|mut failure| {
        if let Some(hint) = archive::early_start_hint(&failure) {
            failure.hint = hint;
        }
        failure
    })?;

    let NewGroup {
        queue,
        mut note,
        already_exists,
    } = created.reply;
    let queue = or_dash(queue);
    if starts_in_past && !already_exists && note.is_none() {
        note = replay_note(session, &topic, &queue);
    }

    let existed = if already_exists {
        " already exists, and"
    } else {
        ""
    };
    let mut said = format!("group {group} of {topic}{existed} reads from queue {queue}\n");
    if let Some(note) = &note {
        said = format!("{said}note: {note}\n");
    }

    let mut document =
        json!({ "topic": topic, "group": group, "queue": queue, "already_exists": already_exists });
    add_optional(&mut document, "note", note);
    Ok((document, said))
}

/// Describes the replay that is still filling the queue of a new group, if there is one.
fn replay_note(session: &mut Session, topic: &str, queue: &str) -> Option<String> {
    let known = archive::fetch_if_supported(session, topic)?;
    let replay = known.replays.iter().find(|replay| replay.is_running_to(queue))?;

    // A replay into a FIFO queue never waits for a consumer.
    let pace = if queue.ends_with(".fifo") {
        ""
    } else {
        ", and waits whenever the group's consumers fall behind or have not started"
    };
    Some(format!(
        "replay {} is delivering {} from the archive{pace}",
        replay.id,
        counted(replay.total, "message")
    ))
}

/// Converts `latest` and `earliest` to lower case, and leaves a time as it is.
fn normalise_start(from: String) -> String {
    match from.to_ascii_lowercase().as_str() {
        word @ ("latest" | "earliest") => word.to_owned(),
        _ => from,
    }
}

fn delete(session: &mut Session, topic: &str, group: &str, yes: bool) -> Result<(Value, String), Failure> {
    let item = item(session, topic, group)?;
    let mut meant = format!("group {group} of {topic}");
    if let Some(messages) = item.messages {
        meant = format!("{meant} with {}", counted(messages, "message"));
    } else if !names(session, topic)?
        .iter()
        .any(|name| queue_of(topic, name) == item.queue)
    {
        let hint = format!("list the groups: holdfast group list {}", quote(topic));
        return Err(Failure::new(
            Kind::NotFound,
            format!("cannot delete {meant}"),
            "the group does not exist",
            hint,
        ));
    }

    let schedules = QueueSchedules::fetch(session, &item.queue);
    meant += &schedules.clause();

    confirm(&format!("This will delete {meant}"), yes)?;
    session.rest(
        Method::Delete,
        &format!("/api/groups?topic={}&group={}", encode(topic), encode(group)),
    )?;
    Ok((schedules.add_to(json!(item)), format!("deleted {meant}\n")))
}

fn names(session: &mut Session, topic: &str) -> Result<Vec<String>, Failure> {
    let path = format!("/api/groups?topic={}", encode(topic));
    Ok(session.rest_as::<GroupList>(Method::Get, &path)?.reply.groups)
}

fn item(session: &mut Session, topic: &str, group: &str) -> Result<Group, Failure> {
    let queue = queue_of(topic, group);
    let messages = match messages_in(session, &queue) {
        Err(failure) if matches!(failure.kind, Kind::NotFound | Kind::Auth) => None,
        counted => Some(counted?),
    };
    Ok(Group {
        topic: topic.to_owned(),
        group: group.to_owned(),
        queue,
        messages,
    })
}

/// Returns the name of a group's queue.
pub(super) fn queue_of(topic: &str, group: &str) -> String {
    let (stem, suffix) = topic
        .strip_suffix(".fifo")
        .map_or((topic, ""), |stem| (stem, ".fifo"));
    format!("{stem}--{group}").replace(['.', ':', '/'], "-") + suffix
}
