//! `holdfast sub replay`: replays a topic's archive to one subscription, and shows the progress.

use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use client::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use types::MessageId;

use super::archive::{self, Replay};
use super::sns::{add_optional, name_in};
use super::subscription_list::{shown, subscriber_of};
use crate::connection::request::Answer;
use crate::connection::session::Session;
use crate::connection::sns::SubscriptionEntry;
use crate::display::output::{complain, counted};
use crate::display::progress::Progress;
use crate::display::shell::quote;
use crate::invocation::exit_code::mark_incomplete;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::interrupt::Interrupt;

/// Delay before the first poll of a replay. The delay then doubles, because most replays are short.
const POLL_DELAY_MIN: Duration = Duration::from_millis(20);
/// Maximum delay between polls of a replay, and the delay between retries during an outage.
const POLL_DELAY_MAX: Duration = Duration::from_millis(500);
/// Maximum time for which a call is retried while the server is unavailable, as during a failover.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(super) struct ReplayOptions {
    /// Start of the replay: a duration ago such as 2h, a time such as 2027-01-05T09:00:00Z, or earliest.
    #[arg(long, value_name = "TIME")]
    from: String,
    /// End of the replay, which is excluded [default: now]. New messages arrive in any case.
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// Copies the whole range at once, instead of advancing as the subscriber consumes. New messages wait behind all of it.
    #[arg(long)]
    all: bool,
    /// Counts the messages, prints the times that select exactly those, and replays nothing.
    #[arg(long)]
    dry_run: bool,
    /// Prints the ID of the replay instead of waiting for it.
    #[arg(long)]
    detach: bool,
}

/// The response to a dry run.
#[derive(Deserialize)]
struct Count {
    messages: u64,
    exact: bool,
    from: Option<String>,
    to: Option<String>,
}

/// The calls about one replay.
struct Replayer<'a> {
    session: &'a mut Session,
    topic: &'a str,
    id: MessageId,
    interrupt: Interrupt,
    /// Whether to omit progress and notes, because the output is JSON.
    is_silent: bool,
}

pub(super) fn run(
    session: &mut Session,
    listed: &SubscriptionEntry,
    options: ReplayOptions,
    as_json: bool,
) -> Result<(Value, String), Failure> {
    let topic = name_in(&listed.topic_arn);
    let route = format!("from {topic} to {}", shown(subscriber_of(listed)));

    let mut input = json!({ "subscription": listed.subscription_arn, "from": options.from });
    add_optional(&mut input, "to", options.to);
    if options.all {
        input["all"] = true.into();
    }
    if options.dry_run {
        return count(session, topic, input, &route);
    }

    // The id makes the request safe to repeat.
    let id = random_id()?;
    input["id"] = id.to_string().into();

    let mut replayer = Replayer {
        session,
        topic,
        id,
        // Without the handler, Ctrl-C still ends the process and leaves the replay running.
        interrupt: Interrupt::listen().unwrap_or_default(),
        is_silent: as_json,
    };
    let started = replayer.call(&Method::Post(input), "replays");
    let started = started.map_err(|failure| explain(replayer.session, topic, failure))?;
    if options.detach {
        return Ok((started.document, format!("{id}\n")));
    }

    replayer.note(&format!(
        "the server continues after Ctrl-C; to stop it: holdfast ops cancel {id}"
    ));
    let ended = replayer.follow(started)?;
    if ended.status != "completed" {
        return Err(not_completed(&ended));
    }

    if ended.undeliverable > 0 {
        mark_incomplete();
    }

    let mut text = format!("replayed {} {route}", counted(ended.delivered, "message"));
    for (number, fate) in [
        (ended.filtered, "filtered out"),
        (ended.undeliverable, "undeliverable"),
    ] {
        if number > 0 {
            text += &format!(", {number} {fate}");
        }
    }
    text.push('\n');
    Ok((ended.document, text))
}

fn count(
    session: &mut Session,
    topic: &str,
    mut input: Value,
    route: &str,
) -> Result<(Value, String), Failure> {
    input["dry_run"] = true.into();
    let document = archive::call(session, Method::Post(input), topic, "replays");
    let count = Answer::<Count>::read(document.map_err(|failure| explain(session, topic, failure))?)?;

    let bound = if count.exact { "" } else { "at most " };
    let mut text = format!(
        "would replay {bound}{} {route}\n",
        counted(count.messages, "message")
    );
    if let Some(to) = &count.to {
        let from = count.from.as_deref().unwrap_or("earliest");
        text += &format!("to replay only these, pass --from {from} --to {to}\n");
    }
    Ok((count.document, text))
}

/// Replaces the hint of a rejected replay, because the server's hint is about its HTTP API.
fn explain(session: &mut Session, topic: &str, mut failure: Failure) -> Failure {
    if failure.kind != Kind::Usage {
        return failure;
    }

    if let Some(hint) = archive::early_start_hint(&failure) {
        failure.hint = hint;
        return failure;
    }

    failure.hint = match archive::fetch(session, topic) {
        Ok(None) => format!(
            "archive the messages from now on: {}",
            archive::set_command(topic, "7d")
        ),
        Ok(Some(_)) | Err(_) => format!(
            "check the archive and the subscription: holdfast topic show {}",
            quote(topic)
        ),
    };
    failure
}

impl Replayer<'_> {
    /// Shows the progress of the replay, and returns the replay once it has ended.
    fn follow(&mut self, mut replay: Answer<Replay>) -> Result<Answer<Replay>, Failure> {
        let path = format!("replays/{}", self.id);
        let bar = Progress::resumed("replaying", replay.done, replay.total, self.is_silent);
        let mut delay = POLL_DELAY_MIN;
        let mut has_reported_wait = false;

        while replay.status == "running" {
            bar.set_done(replay.done);
            if replay.waiting && !has_reported_wait {
                self.note(
                    "the replay is waiting until the subscriber consumes messages, or until the account has capacity; \
                     a replay with --all does not wait for a consumer",
                );
                has_reported_wait = true;
            }

            thread::sleep(delay);
            delay = POLL_DELAY_MAX.min(delay * 2);
            if self.interrupt.is_requested() {
                return Err(Failure::new(
                    Kind::Interrupted,
                    "interrupted",
                    "the replay continues on the server",
                    format!("to stop it: holdfast ops cancel {}", self.id),
                ));
            }

            replay = self.call(&Method::Get, &path)?;
        }
        Ok(replay)
    }

    /// Makes a call that returns the replay, and retries during a short outage.
    fn call(&mut self, method: &Method, path: &str) -> Result<Answer<Replay>, Failure> {
        let began = Instant::now();
        let mut has_warned = false;

        loop {
            let mut failure = match archive::call(self.session, method.clone(), self.topic, path) {
                Err(failure) if failure.kind == Kind::Unavailable => failure,
                document => return Answer::read(document?),
            };

            if began.elapsed() >= OUTAGE_MAX || self.interrupt.is_requested() {
                failure.hint = format!(
                    "the replay may still be running; check it: holdfast ops show {}",
                    self.id
                );
                return Err(failure);
            }

            if !has_warned {
                self.note(&format!("warning: {} (retrying)", failure.what));
                has_warned = true;
            }
            thread::sleep(POLL_DELAY_MAX);
        }
    }

    fn note(&self, text: &str) {
        if !self.is_silent {
            complain(text);
        }
    }
}

fn not_completed(replay: &Replay) -> Failure {
    let progress = format!("{} of {} done", replay.done, replay.total);
    let cause = match &replay.error {
        Some(error) => format!("{}; {progress}", error.message),
        None => progress,
    };

    Failure::new(
        Kind::Failed,
        format!("replay {} did not complete: {}", replay.id, replay.status),
        cause,
        "the replayed messages were delivered; another replay of the same times delivers them again",
    )
}

fn random_id() -> Result<MessageId, Failure> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| {
        Failure::new(
            Kind::Failed,
            "cannot make a random id",
            error.to_string(),
            "try again",
        )
    })?;

    Ok(MessageId::from_random(bytes))
}
