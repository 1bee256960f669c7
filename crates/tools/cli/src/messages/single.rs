//! `holdfast send`, `receive`, `ack`, `nack` and `extend`: commands for individual messages.

use std::io::{self, IsTerminal};
use std::net::IpAddr;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use admin_model::messages::{ListSources, SourcesQuery};
use admin_model::paths::QueuePath;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use client::Action;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use types::QueueName;

use crate::connection::member::{Member, read_object};
use crate::connection::operator::Operator;
use crate::connection::session::{Session, SessionOptions, account_of, name_of};
use crate::connection::sqs_message::{ReceiveOutput, SendEntry, SqsMessage};
use crate::display::output::text_or_json;
use crate::display::output::{print, print_on};
use crate::display::terminal::escape;
use crate::display::time::seconds;
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::queue_name;
use crate::invocation::text_source::{STANDARD_INPUT, read_body};
use crate::messages::attribute;

const AFTER_HELP: &str = "\
Examples:
  holdfast send orders --body '{\"id\":42}' --attr kind=new --attr total:Number=12 --delay 5s
  holdfast receive orders --wait 20s --max 10 --json
  holdfast extend orders HANDLE --by 10m; holdfast ack orders HANDLE

Exit codes: 0 done, 1 failed, 2 invalid argument, 4 no such queue, 5 not possible in the current state, 6 key not
accepted, 7 the server is unavailable or throttling.";

#[derive(Debug, Parser)]
struct Send {
    /// The queue.
    queue: String,
    /// Message body, the same as --body.
    #[arg(value_name = "BODY", conflicts_with_all = ["body", "body_file"])]
    text: Option<String>,
    /// Message body; `-` reads standard input.
    #[arg(long, required_unless_present_any = ["text", "body_file"], conflicts_with = "body_file")]
    body: Option<String>,
    /// Creates the queue if it does not exist.
    #[arg(long)]
    create: bool,
    /// Reads the body from a file, up to 1 MiB; `-` reads standard input.
    #[arg(long, value_name = "FILE")]
    body_file: Option<PathBuf>,
    /// Delay before the message can be received, up to 15m.
    #[arg(long, value_parser = seconds, value_name = "TIME")]
    delay: Option<u64>,
    /// Message attribute; TYPE is String (default), Number or Binary (base64). Can be repeated.
    #[arg(long = "attr", value_parser = attribute::parse, value_name = "NAME[:TYPE]=VALUE")]
    attributes: Vec<(String, Value)>,
    /// Message group; required for FIFO queues.
    #[arg(long)]
    group: Option<String>,
    /// Deduplication ID, for FIFO queues.
    #[arg(long)]
    dedup: Option<String>,
    #[command(flatten)]
    common: SessionOptions,
}

#[derive(Debug, Parser)]
struct Receive {
    /// The queue.
    queue: String,
    /// Maximum number of messages, 1 to 10.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=10))]
    max: u8,
    /// How long to wait for a message, up to 20s [default: the queue's setting].
    #[arg(long, value_parser = seconds, value_name = "TIME")]
    wait: Option<u64>,
    /// Visibility timeout [default: the queue's setting].
    #[arg(long, value_parser = seconds, value_name = "TIME")]
    visibility: Option<u64>,
    /// Deletes the messages once they are printed.
    #[arg(long)]
    delete: bool,
    #[command(flatten)]
    common: SessionOptions,
}

/// A received message, identified by its receipt handle.
#[derive(Debug, Parser)]
struct Receipt {
    /// The queue.
    queue: String,
    /// Receipt handle, as printed by `receive`.
    handle: String,
    #[command(flatten)]
    common: SessionOptions,
}

#[derive(Debug, Parser)]
struct Extend {
    /// The queue.
    queue: String,
    /// Receipt handle, as printed by `receive`.
    handle: String,
    /// New timeout, counted from now, up to 12h.
    #[arg(long, value_parser = seconds, value_name = "TIME")]
    by: u64,
    #[command(flatten)]
    common: SessionOptions,
}

/// The output of SendMessage.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct SendOutput {
    message_id: Member,
    sequence_number: Member,
    /// Only the admin API reports a duplicate.
    duplicate: Member,
}

/// JSON output of `send`.
#[derive(Serialize)]
struct SendReport<'a> {
    schema: &'static str,
    queue: &'a str,
    message_id: &'a Member,
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence_number: Option<&'a str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    duplicate: bool,
}

/// The input of ReceiveMessage.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ReceiveInput<'a> {
    queue_url: &'a str,
    max_number_of_messages: u8,
    message_system_attribute_names: [&'static str; 1],
    message_attribute_names: [&'static str; 1],
    #[serde(skip_serializing_if = "Option::is_none")]
    wait_time_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    visibility_timeout: Option<u64>,
}

/// JSON output of `receive`.
#[derive(Serialize)]
struct ReceiveReport<'a> {
    schema: &'static str,
    queue: &'a str,
    messages: Vec<Value>,
    deleted: bool,
    /// Numbers of in-flight and delayed messages. Present only if no message was received.
    #[serde(flatten)]
    hidden: Option<HiddenCounts>,
}

/// Numbers of messages in a queue that cannot be received right now.
#[derive(Serialize)]
struct HiddenCounts {
    in_flight: Option<u64>,
    delayed: Option<u64>,
}

/// Returns the definitions of the five commands.
pub fn commands() -> [Command; 5] {
    let with =
        |command: Command, about: &'static str| command.about(about).long_about(None).after_help(AFTER_HELP);
    [
        with(Send::augment_args(Command::new("send")), "Sends a message"),
        with(
            Receive::augment_args(Command::new("receive")),
            "Receives messages, and hides them from other consumers until they are deleted or time out",
        ),
        with(
            Receipt::augment_args(Command::new("ack")),
            "Deletes a received message",
        ),
        with(
            Receipt::augment_args(Command::new("nack")),
            "Makes a received message visible again immediately",
        ),
        with(
            Extend::augment_args(Command::new("extend")),
            "Extends the visibility timeout of a received message",
        ),
    ]
}

/// Runs the command `name` and returns the exit code.
pub fn run(name: &str, matches: &ArgMatches) -> ExitCode {
    let parsed = "the matches are those of this command";
    let (as_json, done) = match name {
        "send" => {
            let send = Send::from_arg_matches(matches).expect(parsed);
            (send.common.json, perform_send(&send))
        }
        "receive" => {
            let receive = Receive::from_arg_matches(matches).expect(parsed);
            return match perform_receive(&receive) {
                Ok(printed) => printed.break_value().unwrap_or(ExitCode::SUCCESS),
                Err(failure) => failure.report(receive.common.json),
            };
        }
        "extend" => {
            let extend = Extend::from_arg_matches(matches).expect(parsed);
            let Extend {
                queue,
                handle,
                by,
                common,
            } = &extend;
            (
                common.json,
                change_visibility("extend", queue, handle, *by, common),
            )
        }
        _ => {
            let received = Receipt::from_arg_matches(matches).expect(parsed);
            let Receipt {
                queue,
                handle,
                common,
            } = &received;
            let done = if name == "ack" {
                ack(queue, handle, common)
            } else {
                change_visibility("nack", queue, handle, 0, common)
            };
            (common.json, done)
        }
    };
    match done {
        Ok(text) => print(text),
        Err(failure) => failure.report(as_json),
    }
}

/// Returns the message body from the positional argument, `--body` or `--body-file`.
pub(crate) fn body_of(
    text: Option<&str>,
    body: Option<&str>,
    file: Option<&Path>,
) -> Result<String, Failure> {
    match (text, body) {
        (Some(text), _) => Ok(text.to_owned()),
        (None, Some(body)) if body != STANDARD_INPUT => Ok(body.to_owned()),
        (None, Some(_) | None) => read_body(file.unwrap_or(Path::new(STANDARD_INPUT))),
    }
}

fn perform_send(send: &Send) -> Result<String, Failure> {
    let body = body_of(
        send.text.as_deref(),
        send.body.as_deref(),
        send.body_file.as_deref(),
    )?;
    let mut session = Session::open(&send.common)?;
    let queue = queue_name(&send.queue);

    let attributes: Map<_, _> = send.attributes.iter().cloned().collect();
    let entry = SendEntry {
        message_body: body,
        message_attributes: (!attributes.is_empty()).then_some(attributes),
        message_system_attributes: None,
        message_group_id: send.group.clone(),
        message_deduplication_id: send.dedup.clone(),
        delay_seconds: send.delay,
    };

    let what = format!("cannot send to queue {queue}");
    let url = match session.queue_url(&send.queue) {
        Err(failure) if send.create && failure.kind == Kind::NotFound => {
            // A dry run stops before it creates the queue, so validate the message first.
            if is_dry_run() && queue.parse::<QueueName>().is_ok() {
                session.rehearse(&what, Action::SendMessage, &entry.input(queue))?;
            }
            session.create_queue(&send.queue, Map::new())?
        }
        found => found?,
    };

    // The data port acknowledges a duplicate like a new message, but with a sequence number that was already issued.
    let issued = if queue.ends_with(".fifo") && send.common.account.tenant.is_none() {
        last_sequence(&session, &url)
    } else {
        None
    };

    let output: SendOutput = read_object(session.call(&what, Action::SendMessage, &entry.input(&url))?);
    let sequence = output.sequence_number.text().parse::<u64>().ok();
    let is_old = sequence
        .zip(issued)
        .is_some_and(|(sequence, issued)| sequence <= issued);
    let duplicate = is_old || output.duplicate.as_bool() == Some(true);

    let report = SendReport {
        schema: "holdfast.send/v1",
        queue,
        message_id: &output.message_id,
        sequence_number: output.sequence_number.as_str(),
        duplicate,
    };
    let outcome = if duplicate {
        "duplicate, not stored again"
    } else {
        "sent"
    };
    let text = format!(
        "{outcome}  message-id={}  queue={queue}\n",
        output.message_id.text()
    );
    Ok(text_or_json(send.common.json, &json!(report), text))
}

/// Returns the last sequence number that a queue has issued, or `None` if the admin API is not accessible.
fn last_sequence(session: &Session, url: &str) -> Option<u64> {
    // Without a token, only a local development server responds. Another control port may be behind a firewall, which
    // would delay every send.
    let host = &session.access.endpoint.address.0;
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    if session.access.admin_token.is_none() && !is_local {
        return None;
    }

    let operator = Operator::find(&session.target, None).ok()?;
    let path = QueuePath::new(account_of(url), name_of(url));
    let sources = operator
        .fetch::<ListSources>(&path, &SourcesQuery::default())
        .ok()?;
    Some(sources.until)
}

/// Receives messages and prints them. With `--delete`, the messages are deleted only if printing succeeded.
fn perform_receive(receive: &Receive) -> Result<ControlFlow<ExitCode>, Failure> {
    let mut session = Session::open(&receive.common)?;
    let queue = queue_name(&receive.queue);
    let url = session.queue_url(&receive.queue)?;
    if receive.delete {
        session.check_server(&receive.queue, &url)?;
    }

    let input = ReceiveInput {
        queue_url: &url,
        max_number_of_messages: receive.max,
        message_system_attribute_names: ["All"],
        message_attribute_names: ["All"],
        wait_time_seconds: receive.wait,
        visibility_timeout: receive.visibility,
    };

    let what = format!("cannot receive from queue {queue}");
    let output: ReceiveOutput = read_object(session.call(&what, Action::ReceiveMessage, &json!(input))?);
    let documents = output.messages.into_items();
    let messages: Vec<SqsMessage> = documents.iter().cloned().map(read_object).collect();

    let hidden = messages.is_empty().then(|| count_hidden(&mut session, &url));
    let text = match &hidden {
        Some(hidden) => explain_empty(hidden),
        None => messages
            .iter()
            .map(|message| described(message, receive.delete))
            .collect(),
    };

    let report = ReceiveReport {
        schema: "holdfast.receive/v1",
        queue,
        messages: documents,
        deleted: receive.delete,
        hidden,
    };
    let printed = print_on(text_or_json(receive.common.json, &json!(report), text));

    if receive.delete && printed.is_continue() {
        for message in &messages {
            let input = json!({ "QueueUrl": url, "ReceiptHandle": message.receipt_handle });
            session.call(
                &format!("cannot delete from queue {queue}"),
                Action::DeleteMessage,
                &input,
            )?;
        }
    }
    Ok(printed)
}

fn count_hidden(session: &mut Session, url: &str) -> HiddenCounts {
    let names = [
        "ApproximateNumberOfMessagesNotVisible",
        "ApproximateNumberOfMessagesDelayed",
    ];
    // Ignore errors: the receive has succeeded, even if the key may not read attributes.
    let attributes = session
        .queue_attributes("cannot count messages", url, &names)
        .unwrap_or_default();
    HiddenCounts {
        in_flight: attributes.in_flight,
        delayed: attributes.delayed,
    }
}

/// Returns the line for an empty receive, with the numbers of in-flight and delayed messages.
fn explain_empty(hidden: &HiddenCounts) -> String {
    let mut held = Vec::new();
    for (count, state) in [(hidden.in_flight, "in flight"), (hidden.delayed, "delayed")] {
        if let Some(count @ 1..) = count {
            held.push(format!("{count} {state}"));
        }
    }
    if held.is_empty() {
        "no messages\n".to_owned()
    } else {
        format!("no messages ({})\n", held.join(", "))
    }
}

/// Formats a received message, with the body last. On a terminal, attributes are escaped and the body is indented, so
/// that neither can imitate this command's own output.
fn described(message: &SqsMessage, is_deleted: bool) -> String {
    let is_terminal = io::stdout().is_terminal();
    let mut lines = format!(
        "message-id {}  receives {}\n",
        message.message_id.text(),
        message.system_attributes().approximate_receive_count.text()
    );

    for (name, attribute) in message.own_attributes() {
        let value = if attribute.string_value.is_absent() {
            attribute.binary_value
        } else {
            attribute.string_value
        };
        let attribute = format!("{name}={}", value.text());
        lines += &format!(
            "attr {}\n",
            if is_terminal {
                escape(&attribute)
            } else {
                attribute.as_str().into()
            }
        );
    }

    if !is_deleted {
        lines += &format!("handle {}\n", message.receipt_handle.text());
    }

    let body = message.body.text();
    if is_terminal {
        format!("{lines}  {}\n", body.replace('\n', "\n  "))
    } else {
        format!("{lines}{body}\n")
    }
}

fn ack(queue: &str, handle: &str, common: &SessionOptions) -> Result<String, Failure> {
    let mut session = Session::open(common)?;
    let input = json!({ "QueueUrl": session.queue_url(queue)?, "ReceiptHandle": handle });
    let queue = queue_name(queue);
    session.call(
        &format!("cannot delete from queue {queue}"),
        Action::DeleteMessage,
        &input,
    )?;
    let document = json!({ "schema": "holdfast.ack/v1", "queue": queue });
    Ok(text_or_json(common.json, &document, "deleted\n".to_owned()))
}

fn change_visibility(
    verb: &str,
    queue: &str,
    handle: &str,
    time: u64,
    common: &SessionOptions,
) -> Result<String, Failure> {
    let mut session = Session::open(common)?;
    let input =
        json!({ "QueueUrl": session.queue_url(queue)?, "ReceiptHandle": handle, "VisibilityTimeout": time });
    let queue = queue_name(queue);
    let what = format!("cannot change the visibility timeout of a message in queue {queue}");
    session.call(&what, Action::ChangeMessageVisibility, &input)?;

    let document = json!({ "schema": format!("holdfast.{verb}/v1"), "queue": queue, "hidden_seconds": time });
    let text = if time == 0 {
        "returned to the queue\n".to_owned()
    } else {
        format!("visibility timeout is now {time} s\n")
    };
    Ok(text_or_json(common.json, &document, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_option_has_a_help_text() {
        for command in commands() {
            command.clone().debug_assert();
            assert!(command.get_about().is_some());
            for argument in command.get_arguments() {
                assert!(
                    argument.get_help().is_some(),
                    "{} {}",
                    command.get_name(),
                    argument.get_id()
                );
            }
        }
    }
}
