//! The archive of a topic: `topic set --archive`, and the archive's part in the other `topic` commands.

use std::ops::RangeInclusive;

use client::Method;
use client::jobs::encode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::sns::name_in;
use crate::connection::request::Answer;
use crate::connection::session::{Session, confirm};
use crate::display::output::{counted, or_dash};
use crate::display::quantity::size;
use crate::display::shell::quote;
use crate::display::table::table;
use crate::display::time::{exact, seconds};
use crate::invocation::failure::{Failure, Kind};

/// The retentions that a server accepts. They are checked here too, so that `topic create` does not leave a topic
/// without its archive.
const RETENTION_SECONDS: RangeInclusive<u64> = 60..=365 * 86_400;

/// The value of `topic set --archive`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Retention {
    Off,
    Seconds(u64),
}

/// The response to `GET /api/topics/TOPIC/archive`.
#[derive(Debug, Deserialize)]
pub(super) struct Archive {
    pub(super) retention_seconds: u64,
    begins: String,
    oldest: Option<String>,
    newest: Option<String>,
    pub(super) messages: u64,
    bytes: u64,
    evicted: u64,
    pub(super) replays: Vec<Replay>,
    /// Only in the response to a request with `retention`.
    shortening: Option<Shortening>,
}

/// The consequences of a shorter retention.
#[derive(Debug, Clone, Copy, Deserialize)]
struct Shortening {
    deleted_messages: u64,
    affected_replays: u64,
}

/// A replay in a response.
#[derive(Debug, Deserialize)]
pub(super) struct Replay {
    pub(super) id: String,
    pub(super) status: String,
    /// The subscribed queue; `None` for a webhook.
    pub(super) queue: Option<String>,
    pub(super) waiting: bool,
    pub(super) paused: bool,
    pub(super) total: u64,
    pub(super) done: u64,
    pub(super) delivered: u64,
    pub(super) filtered: u64,
    pub(super) undeliverable: u64,
    pub(super) error: Option<ReplayError>,
}

#[derive(Debug, Deserialize)]
pub(super) struct ReplayError {
    pub(super) message: String,
}

/// Parses the retention of an archive, in seconds.
pub(super) fn retention_seconds(text: &str) -> Result<u64, String> {
    let retention = seconds(text)?;
    if RETENTION_SECONDS.contains(&retention) {
        Ok(retention)
    } else {
        Err("must be from 1m to 365d".to_owned())
    }
}

/// Parses a retention, or `off`.
pub(super) fn retention_or_off(text: &str) -> Result<Retention, String> {
    if text.trim().eq_ignore_ascii_case("off") {
        return Ok(Retention::Off);
    }

    let retention = retention_seconds(text).map_err(|rule| format!("{rule}, or off"))?;
    Ok(Retention::Seconds(retention))
}

/// Calls a path below `/api/topics/TOPIC/`.
pub(super) fn call(session: &mut Session, method: Method, topic: &str, rest: &str) -> Result<Value, Failure> {
    let path = format!("/api/topics/{}/{rest}", encode(topic));
    session.rest(method, &path)
}

/// Returns the archive of a topic, or `None` if the topic or its archive is missing. Fails if the server cannot archive.
pub(super) fn fetch(session: &mut Session, topic: &str) -> Result<Option<Answer<Archive>>, Failure> {
    match call(session, Method::Get, topic, "archive") {
        Err(failure) if failure.kind == Kind::NotFound && !failure.is_unknown_path() => Ok(None),
        document => Answer::read(document?).map(Some),
    }
}

/// Works like [`fetch`], for commands that must also work with an SNS server that is not Holdfast.
pub(super) fn fetch_if_supported(session: &mut Session, topic: &str) -> Option<Answer<Archive>> {
    fetch(session, topic).ok().flatten()
}

/// Creates the archive of a topic, or changes its retention.
pub(super) fn configure(session: &mut Session, topic: &str, retention: u64) -> Result<Value, Failure> {
    let input = json!({ "retention": retention });
    call(session, Method::Put(input), topic, "archive")
}

/// Returns the hint for a replay that was rejected because it starts before the archive, or `None` for another failure.
pub(super) fn early_start_hint(failure: &Failure) -> Option<String> {
    let begins = failure.document.as_ref()?["error"]["archive_begins"].as_str()?;
    Some(format!(
        "start where the archive begins, at {begins}: --from earliest"
    ))
}

/// Returns the command that sets the archive of a topic to `value`.
pub(super) fn set_command(topic: &str, value: &str) -> String {
    format!("holdfast topic set {} --archive {value}", quote(topic))
}

/// Runs `topic set --archive`.
pub(super) fn set(
    session: &mut Session,
    name: &str,
    wanted: Retention,
    yes: bool,
) -> Result<(Value, String), Failure> {
    let arn = session.topic_arn(name)?;
    let topic = session.own_topic(&arn)?;
    let known = fetch(session, topic)?;

    let (archive, text) = match wanted {
        Retention::Seconds(retention) => {
            let period = exact(retention);
            if known.is_some_and(|known| retention < known.retention_seconds) {
                let question = format!(
                    "This will delete the archived messages of topic {name} that are older than {period}{}",
                    shortening_clause(session, topic, retention)
                );
                confirm(&question, yes)?;
            }

            let archive = configure(session, topic, retention)?;
            (
                archive,
                format!("topic {name} archives its messages for {period}\n"),
            )
        }
        Retention::Off => {
            let mut text = format!("topic {name} has no archive\n");
            if let Some(known) = known {
                let mut meant = format!(
                    "the archive of topic {name} with {}",
                    counted(known.messages, "message")
                );
                let running = known
                    .replays
                    .iter()
                    .filter(|replay| replay.status == "running")
                    .count();
                if running > 0 {
                    meant += &format!(", ending {}", counted(running, "running replay"));
                }

                confirm(&format!("This will delete {meant}"), yes)?;
                text = format!("deleted {meant}\n");
            }

            call(session, Method::Delete, topic, "archive")?;
            (Value::Null, text)
        }
    };

    Ok((
        json!({ "name": name_in(&arn), "arn": arn, "archive": archive }),
        text,
    ))
}

/// Returns the clause that counts what a shorter retention deletes, or an empty string if the server cannot count.
fn shortening_clause(session: &mut Session, topic: &str, retention: u64) -> String {
    let document = call(
        session,
        Method::Get,
        topic,
        &format!("archive?retention={retention}s"),
    );
    let archive = document.and_then(Answer::<Archive>::read);
    let Some(shortening) = archive.ok().and_then(|archive| archive.shortening) else {
        return String::new();
    };

    let mut text = format!(": {} now", counted(shortening.deleted_messages, "message"));
    if shortening.affected_replays > 0 {
        text += &format!(
            ", which can stop {}",
            counted(shortening.affected_replays, "running replay")
        );
    }
    text
}

impl Archive {
    /// Formats the archive and its replays for `topic show`.
    pub(super) fn text(&self) -> String {
        let row = [
            exact(self.retention_seconds),
            self.messages.to_string(),
            size(self.bytes),
            or_dash(self.oldest.as_ref()),
            or_dash(self.newest.as_ref()),
        ];
        let mut text = table(["ARCHIVE", "MESSAGES", "SIZE", "OLDEST", "NEWEST"], &[row]);

        text += &format!("a replay can start at {} or later\n", self.begins);
        if self.evicted > 0 {
            let evicted = counted(self.evicted, "message");
            text += &format!("{evicted} left the archive early, for lack of capacity\n");
        }

        if !self.replays.is_empty() {
            let rows: Vec<_> = self.replays.iter().map(Replay::row).collect();
            text.push('\n');
            text += &table(["REPLAY", "QUEUE", "STATUS", "DONE", "ERROR"], &rows);
        }
        text
    }
}

impl Replay {
    /// Returns whether the replay is running, and delivers to `queue`.
    pub(super) fn is_running_to(&self, queue: &str) -> bool {
        self.status == "running" && self.queue.as_deref() == Some(queue)
    }

    fn row(&self) -> [String; 5] {
        let status = if self.waiting { "waiting" } else { &self.status };
        [
            self.id.clone(),
            or_dash(self.queue.as_ref()),
            status.to_owned(),
            format!("{}/{}", self.done, self.total),
            or_dash(self.error.as_ref().map(|error| &error.message)),
        ]
    }
}
