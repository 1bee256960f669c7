//! `holdfast messages`: shows, moves and deletes chosen messages of a queue, without receiving them.

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use serde_json::{Value, json};

use crate::connection::operator::{Operator, OperatorOptions, items, part, text, with_schema};
use crate::connection::session::{Account, confirm};
use crate::display::output::{counted, print};
use crate::display::table::table;
use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, Kind, finish};
use crate::invocation::queue_arg::queue_name;
use crate::operations::ops::watch;
use crate::transfer::rate;

const AFTER_HELP: &str = "\
Messages are named by their sequence numbers, which `holdfast peek` shows under #. A moved message is new: it has a new id, and its
counts and times begin anew. Moving a job back replays it; deleting it, or moving it elsewhere, discards it.

Examples:
  holdfast messages sources orders-dlq
  holdfast messages move orders-dlq 17 21
  holdfast messages move orders-dlq --until 340 --from returns --to returns-v2 --rate 50/s --wait
  holdfast messages delete orders-dlq --until 340

Exit codes: 0 done, 1 some messages were not taken, 2 invalid argument, 4 not found, 5 not possible in the current state or not
confirmed, 6 token not accepted, 7 the server does not answer.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Counts the messages of a dead-letter queue by the queue they came from.
    Sources {
        /// The queue.
        queue: String,
    },
    /// Shows one message.
    Show {
        /// The queue.
        queue: String,
        /// Sequence number of the message.
        sequence: u64,
        /// Shows the whole body and all attributes; recorded in the audit log.
        #[arg(long)]
        reveal: bool,
    },
    /// Moves messages back to where they came from, or to another queue.
    Move {
        #[command(flatten)]
        choice: Choice,
        /// Destination queue, of the same account and type [default: the queue each message came from].
        #[arg(long, value_name = "QUEUE")]
        to: Option<String>,
    },
    /// Deletes messages.
    Delete {
        #[command(flatten)]
        choice: Choice,
    },
}

/// Which messages are moved or deleted. Without sequences and without `until`, all that the queue holds when it is looked at.
#[derive(Debug, Default, Args)]
pub(crate) struct Choice {
    /// The queue that holds the messages.
    pub(crate) queue: String,
    /// Sequence numbers of up to 100 messages.
    #[arg(value_name = "SEQUENCE", required_unless_present = "until", conflicts_with_all = ["until", "from", "rate", "wait"])]
    pub(crate) sequences: Vec<u64>,
    /// All messages up to this sequence number, in an operation that continues after this command has ended.
    #[arg(long, value_name = "SEQUENCE")]
    pub(crate) until: Option<u64>,
    /// With --until: only messages that were dead-lettered from this queue; "" for those that were not dead-lettered.
    #[arg(long, value_name = "QUEUE")]
    pub(crate) from: Option<String>,
    /// With --until: maximum rate, 1/s to 500/s [default: as fast as the server can].
    #[arg(long, value_name = "N/s", value_parser = rate)]
    pub(crate) rate: Option<u64>,
    /// With --until: shows progress until the operation ends; fails if it did not complete.
    #[arg(long)]
    pub(crate) wait: bool,
    /// Does nothing if the queue was deleted and created again since `peek --json` showed this number.
    #[arg(long, value_name = "N")]
    pub(crate) incarnation: Option<u64>,
    /// Skips the confirmation.
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    account: Account,
    #[command(flatten)]
    access: OperatorOptions,
}

/// What happens to the messages.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Disposal<'a> {
    /// To this queue, or back.
    Move(Option<&'a str>),
    Delete,
}

/// Returns the command with its verbs.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("messages"))
        .about("Shows, moves and deletes chosen messages without receiving them")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Does what the arguments say, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    finish(perform(&arguments), arguments.access.json)
}

fn perform(arguments: &Arguments) -> Result<String, Failure> {
    let Arguments {
        verb,
        account,
        access,
    } = arguments;
    let (choice, disposal, name) = match verb {
        Verb::Sources { queue } => {
            let document = Queue::open(queue, account, access)?.sources()?;
            return Ok(match access.json {
                true => with_schema("messages.sources", document),
                false => sources(&document),
            });
        }
        Verb::Show {
            queue,
            sequence,
            reveal,
        } => {
            let queue = Queue::open(queue, account, access)?;
            let document = queue.get(&format!("/messages/{sequence}?reveal={reveal}"))?;
            return Ok(match access.json {
                true => with_schema("messages.show", document),
                false => message(&document),
            });
        }
        Verb::Move { choice, to } => (choice, Disposal::Move(to.as_deref()), "move"),
        Verb::Delete { choice } => (choice, Disposal::Delete, "delete"),
    };
    let document = dispose(choice, disposal, account, access)?;
    let shown = match access.json {
        true => with_schema(&format!("messages.{name}"), document.clone()),
        false => summary(&document, disposal),
    };
    let skipped = items(&document, "skipped").map(|one| format!("{} ({})", one["sequence"], reason(one)));
    let skipped = Vec::from_iter(skipped);
    if skipped.is_empty() {
        return Ok(shown);
    }
    print(shown);
    let what = format!("cannot {name} {}", counted(skipped.len() as u64, "message"));
    let hint = format!(
        "see what is there now: holdfast peek {}",
        queue_name(&choice.queue)
    );
    Err(Failure::new(Kind::Failed, what, skipped.join(", "), hint))
}

/// A queue of the admin API.
struct Queue {
    operator: Operator,
    path: String,
}

impl Queue {
    fn open(queue: &str, account: &Account, access: &OperatorOptions) -> Result<Self, Failure> {
        let operator = Operator::open(access)?;
        let path = format!(
            "/queues/{}/{}",
            account.of(queue, access)?,
            part(queue_name(queue))
        );
        Ok(Self { operator, path })
    }

    fn get(&self, rest: &str) -> Result<Value, Failure> {
        let answer = self.operator.get(&format!("{}{rest}", self.path));
        answer.map_err(|failure| match failure.what == "there is no such path" {
            true => Failure::new(
                Kind::Precondition,
                "the server cannot do this",
                "it is of an earlier version",
                "upgrade the server",
            ),
            false => failure,
        })
    }

    fn sources(&self) -> Result<Value, Failure> {
        self.get("/sources")
    }
}

/// Looks at the queue, asks for confirmation, and has the server take the messages. Returns its answer, after `--wait` with the
/// operation as it ended.
pub(crate) fn dispose(
    choice: &Choice,
    disposal: Disposal<'_>,
    account: &Account,
    access: &OperatorOptions,
) -> Result<Value, Failure> {
    let queue = Queue::open(&choice.queue, account, access)?;
    let shown = queue.sources()?;
    let mut body = json!({ "incarnation": choice.incarnation.or(shown["incarnation"].as_u64()) });
    let from = choice.from.as_deref().map(queue_name);
    let which = if choice.sequences.is_empty() {
        body["until"] = choice.until.or(shown["until"].as_u64()).into();
        (body["source"], body["rate"]) = (from.into(), choice.rate.into());
        selection(&shown, from, choice.until)
    } else {
        body["sequences"] = choice.sequences.clone().into();
        counted(choice.sequences.len() as u64, "message")
    };
    let name = queue_name(&choice.queue);
    let (verb, question) = match disposal {
        Disposal::Move(to) => {
            let to = to.map(queue_name);
            body["destination"] = to.into();
            let to = to.unwrap_or("their original queues");
            ("move", format!("This will move {which} from {name} to {to}"))
        }
        Disposal::Delete => ("delete", format!("This will delete {which} from {name}")),
    };
    confirm(&question, choice.yes)?;
    let mut document = queue
        .operator
        .post(&format!("{}/messages/{verb}", queue.path), body)?;
    if let Some(id) = document["operation"]["id"].as_str().filter(|_| choice.wait) {
        document["operation"] = watch(&queue.operator, id, access.json)?;
    }
    Ok(document)
}

/// Says how many messages an operation takes, from the counts of the whole queue.
fn selection(shown: &Value, from: Option<&str>, until: Option<u64>) -> String {
    let is_it = |source: &&Value| source["source"].as_str().or(Some("")) == from;
    let listed = items(shown, "sources").find(is_it);
    let is_complete = shown["total"] == items(shown, "sources").count();
    let (count, is_exact) = match (from, listed) {
        (None, _) => (shown["messages"].as_u64(), true),
        (Some(_), Some(source)) => (source["messages"].as_u64(), true),
        (Some(_), None) => (shown["messages"].as_u64().filter(|_| !is_complete), is_complete),
    };
    let messages = counted(count.unwrap_or_default(), "message");
    match is_exact && until.is_none_or(|until| Some(until) >= shown["until"].as_u64()) {
        true => messages,
        false => format!("up to {messages}"),
    }
}

/// Says what was done or started.
pub(crate) fn summary(document: &Value, disposal: Disposal<'_>) -> String {
    let (done, doing) = match disposal {
        Disposal::Move(_) => ("moved", "moving"),
        Disposal::Delete => ("deleted", "deleting"),
    };
    let messages = |of: &Value, name| counted(text(of, name), "message");
    let operation = &document["operation"];
    let line = match operation["state"].as_str() {
        None => format!("{done} {}\n", messages(document, "done")),
        Some("completed") => format!("{done} {}\n", messages(operation, "done")),
        Some(_) => {
            let (total, id) = (messages(operation, "total"), text(operation, "id"));
            format!("{doing} {total}; see `holdfast ops watch {id}`\n")
        }
    };
    match document["left"].as_u64() {
        None | Some(0) => line,
        Some(left) => format!(
            "{line}{} without a queue to return to left in place\n",
            counted(left, "message")
        ),
    }
}

fn reason(skipped: &Value) -> &str {
    match skipped["reason"].as_str().unwrap_or_default() {
        "in_flight" => "in flight",
        "no_source" => "not dead-lettered, so it needs --to",
        "no_destination" => "its queue is gone, so it needs --to",
        other => other,
    }
}

fn sources(document: &Value) -> String {
    let row = |source: &Value| {
        let name = match (source["source"].as_str(), source["exists"] == true) {
            (None, _) => "(sent directly)".to_owned(),
            (Some(name), true) => name.to_owned(),
            (Some(name), false) => format!("{name} (deleted)"),
        };
        let [messages, first, last, receives] =
            ["messages", "first", "last", "receives"].map(|name| text(source, name));
        [name, messages, first, last, receives]
    };
    let rows: Vec<_> = items(document, "sources").map(row).collect();
    let shown = table(
        ["CAME FROM", "MESSAGES", "FIRST SENT", "LAST SENT", "RECEIVES"],
        &rows,
    );
    format!(
        "{shown}to take these and no later ones: --until {}\n",
        document["until"]
    )
}

fn message(document: &Value) -> String {
    let fields = [
        "sequence",
        "message_id",
        "state",
        "visible_in_seconds",
        "sent",
        "receive_count",
        "first_received",
        "message_group_id",
        "message_deduplication_id",
        "dead_letter_source",
        "body_bytes",
    ];
    let fields = fields.into_iter().filter(|name| !document[name].is_null());
    let fields = fields.map(|name| format!("{}: {}", name.replace('_', " "), text(document, name)));
    let attributes = document["attributes"].as_object().into_iter().flatten();
    let attributes = attributes.map(|(name, attribute)| {
        let value = attribute["base64"].as_str().or(attribute["value"].as_str());
        format!(
            "attribute {name} ({}): {}",
            text(attribute, "type"),
            value.unwrap_or_default()
        )
    });
    let body = format!(
        "body: {}",
        document["body"].as_str().unwrap_or("(hidden: --reveal)")
    );
    let lines = fields.chain(attributes).chain([body]);
    lines.map(|line| format!("{}\n", escape(&line))).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
