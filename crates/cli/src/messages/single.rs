//! `holdfast send | receive | ack | nack | extend`: single messages of a queue.

use std::io::{self, IsTerminal};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use client::Action;
use serde_json::{Map, Value, json};
use types::QueueName;

use crate::connection::session::{Common, Session};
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
    common: Common,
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
    common: Common,
}

/// A message that was received, by its receipt handle.
#[derive(Debug, Parser)]
struct Received {
    /// The queue.
    queue: String,
    /// Receipt handle, as printed by `receive`.
    handle: String,
    #[command(flatten)]
    common: Common,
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
    common: Common,
}

/// Returns the commands.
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
            Received::augment_args(Command::new("ack")),
            "Deletes a received message",
        ),
        with(
            Received::augment_args(Command::new("nack")),
            "Makes a received message visible again immediately",
        ),
        with(
            Extend::augment_args(Command::new("extend")),
            "Extends the visibility timeout of a received message",
        ),
    ]
}

/// Does what the arguments of one of them say, and returns the exit code.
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
            let received = Received::from_arg_matches(matches).expect(parsed);
            let Received {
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

/// Returns the body that the argument, `--body` or `--body-file` gives.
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
    let mut input = json!({ "MessageBody": body });
    if let Some(delay) = send.delay {
        input["DelaySeconds"] = delay.into();
    }
    for (name, value) in [
        ("MessageGroupId", &send.group),
        ("MessageDeduplicationId", &send.dedup),
    ] {
        if let Some(value) = value {
            input[name] = value.as_str().into();
        }
    }
    let attributes = Map::from_iter(send.attributes.iter().cloned());
    if !attributes.is_empty() {
        input["MessageAttributes"] = attributes.into();
    }
    let what = format!("cannot send to queue {queue}");
    input["QueueUrl"] = match session.queue_url(&send.queue) {
        Err(failure) if send.create && failure.kind == Kind::NotFound => {
            // A dry run ends at the creation, so the message is checked first.
            if is_dry_run() && queue.parse::<QueueName>().is_ok() {
                input["QueueUrl"] = queue.into();
                session.rehearse(&what, Action::SendMessage, &input)?;
            }
            session.create_queue(&send.queue, Map::new())?
        }
        found => found?,
    }
    .into();
    let output = session.call(&what, Action::SendMessage, &input)?;
    let id = &output["MessageId"];
    let mut document = json!({ "schema": "holdfast.send/v1", "queue": queue, "message_id": id });
    if let Some(number) = output["SequenceNumber"].as_str() {
        document["sequence_number"] = number.into();
    }
    Ok(text_or_json(
        send.common.json,
        &document,
        format!(
            "sent  message-id={}  queue={queue}\n",
            id.as_str().unwrap_or_default()
        ),
    ))
}

/// Receives messages and prints them. Only what was printed is deleted.
fn perform_receive(receive: &Receive) -> Result<ControlFlow<ExitCode>, Failure> {
    let mut session = Session::open(&receive.common)?;
    let queue = queue_name(&receive.queue);
    let url = session.queue_url(&receive.queue)?;
    if receive.delete {
        session.check_server(&receive.queue, &url)?;
    }
    let mut input = json!({
        "QueueUrl": url, "MaxNumberOfMessages": receive.max, "MessageSystemAttributeNames": ["All"],
        "MessageAttributeNames": ["All"],
    });
    for (name, time) in [
        ("WaitTimeSeconds", receive.wait),
        ("VisibilityTimeout", receive.visibility),
    ] {
        if let Some(time) = time {
            input[name] = time.into();
        }
    }
    let what = format!("cannot receive from queue {queue}");
    let output = session.call(&what, Action::ReceiveMessage, &input)?;
    let messages = output["Messages"].as_array().cloned().unwrap_or_default();
    let mut document = json!({ "schema": "holdfast.receive/v1", "queue": queue, "messages": messages, "deleted": receive.delete });
    let text = messages.iter().map(|message| described(message, receive.delete));
    let text = match messages.is_empty() {
        true => explain_empty(&mut session, &url, &mut document),
        false => text.collect(),
    };
    let printed = print_on(text_or_json(receive.common.json, &document, text));
    if receive.delete && printed.is_continue() {
        for message in &messages {
            let input = json!({ "QueueUrl": url, "ReceiptHandle": message["ReceiptHandle"] });
            session.call(
                &format!("cannot delete from queue {queue}"),
                Action::DeleteMessage,
                &input,
            )?;
        }
    }
    Ok(printed)
}

/// Returns the line for an empty receive, with what the queue holds, and adds those counts to the document.
fn explain_empty(session: &mut Session, url: &str, document: &mut Value) -> String {
    let counters = [
        ("ApproximateNumberOfMessagesNotVisible", "in_flight"),
        ("ApproximateNumberOfMessagesDelayed", "delayed"),
    ];
    let input = json!({ "QueueUrl": url, "AttributeNames": counters.map(|(name, _)| name) });
    // The receive has succeeded, even if the key may not read attributes.
    let output = session
        .call("cannot count messages", Action::GetQueueAttributes, &input)
        .unwrap_or_default();
    let mut held = Vec::new();
    for (name, state) in counters {
        let count = output["Attributes"][name]
            .as_str()
            .and_then(|count| count.parse::<u64>().ok());
        document[state] = count.into();
        if let Some(count @ 1..) = count {
            held.push(format!("{count} {}", state.replace('_', " ")));
        }
    }
    match held.is_empty() {
        true => "no messages\n".to_owned(),
        false => format!("no messages ({})\n", held.join(", ")),
    }
}

/// Says what a message is, its body last. On a terminal, no attribute and no body can pass for a line of ours.
fn described(message: &Value, is_deleted: bool) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let is_terminal = io::stdout().is_terminal();
    let mut lines = format!(
        "message-id {}  receives {}\n",
        text(&message["MessageId"]),
        text(&message["Attributes"]["ApproximateReceiveCount"])
    );
    for (name, value) in message["MessageAttributes"].as_object().into_iter().flatten() {
        let attribute = format!(
            "{name}={}",
            text(value.get("StringValue").unwrap_or(&value["BinaryValue"]))
        );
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
        lines += &format!("handle {}\n", text(&message["ReceiptHandle"]));
    }
    let body = text(&message["Body"]);
    match is_terminal {
        true => format!("{lines}  {}\n", body.replace('\n', "\n  ")),
        false => format!("{lines}{body}\n"),
    }
}

fn ack(queue: &str, handle: &str, common: &Common) -> Result<String, Failure> {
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
    common: &Common,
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
