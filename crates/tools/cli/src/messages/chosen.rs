//! `holdfast messages`: shows, moves and deletes selected messages of a queue, without receiving them.

use std::process::ExitCode;

use admin_model::messages::{
    DeleteMessages, DisposalResult, ListSources, MessageFilter, MessageRelease, MessageSelection,
    MoveMessages, ReleaseMessage, SkipReason, SkippedMessage, Source, SourceList, SourcesQuery,
};
use admin_model::operations::{OperationPath, OperationState, ShowOperation, describe_skips};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};

use crate::connection::operator::{OperatorOptions, with_schema};
use crate::connection::request::Answer;
use crate::connection::session::{Account, confirm};
use crate::display::output::{counted, print_part};
use crate::display::table::Table;
use crate::invocation::failure::{Failure, Kind, finish};
use crate::invocation::queue_arg::queue_name;
use crate::messages::count::Count;
use crate::messages::resend::Edits;
use crate::messages::show::Show;
use crate::operations::ops::watch;
use crate::transfer::{AdminQueue, MessageArg, Search, rate};

const AFTER_HELP: &str = "\
Identify a message by its ID or its sequence number (the # column of `holdfast peek QUEUE`). A moved message gets a new ID, and its
receive count and age are reset. Moving a job back replays it; deleting it, or moving it elsewhere, discards it.

The queue holdfast.dropped has the account's messages that expired or could not be delivered. A move returns each one to its own
queue or subscriber. If that no longer exists, name another with --to; `holdfast sub list TOPIC --json` shows the queue of a webhook.

Examples:
  holdfast messages sources orders-dlq
  holdfast messages count orders-dlq --by error
  holdfast messages resend orders-dlq 17 --body-file fixed.json --delete-original
  holdfast messages move orders-dlq --text timeout --wait
  holdfast messages move orders-dlq 17 21
  holdfast messages move orders-dlq --until 340 --from returns --to returns-v2 --rate 50/s --wait
  holdfast messages delete orders-dlq --until 340
  holdfast messages move orders.fifo 17 --in-flight --to orders-dlq.fifo
  holdfast messages sources holdfast.dropped
  holdfast messages move holdfast.dropped --from orders --cause expired --wait

Exit codes: 0 done, 1 failed, 2 invalid argument, 3 some messages were skipped or a resent original was not deleted, 4 not found,
5 not possible in the current state or not confirmed, 6 token not accepted, 7 the server is unavailable.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Counts dead letters, or the messages of holdfast.dropped, by source and cause.
    Sources {
        /// The queue.
        queue: String,
        /// Leaves out the first N sources, to show the next page.
        #[arg(long, value_name = "N")]
        after: Option<usize>,
    },
    /// Counts the messages that match a search, optionally by the value of an attribute.
    Count(Count),
    /// Shows one message.
    Show(Show),
    /// Sends an edited copy of a message, by default to its source queue.
    Resend(Edits),
    /// Makes an in-flight message visible now. Its consumer may still be processing it.
    Release {
        /// The queue.
        queue: String,
        /// Sequence number or ID of the message.
        #[arg(value_parser = MessageArg::parse)]
        message: MessageArg,
    },
    /// Moves messages back to their source queues, or to another queue.
    Move {
        #[command(flatten)]
        choice: Choice,
        /// Destination queue, of the same account and type [default: each message's source queue].
        #[arg(long, value_name = "QUEUE")]
        to: Option<String>,
    },
    /// Deletes messages.
    Delete {
        #[command(flatten)]
        choice: Choice,
    },
}

/// Selection of the messages to move or delete. Without `sequences`, `until` or a search, selects all messages that are
/// currently in the queue.
#[derive(Debug, Default, Args)]
pub(crate) struct Choice {
    /// The queue that holds the messages.
    pub(crate) queue: String,
    /// Sequence numbers or IDs of up to 100 messages.
    #[arg(value_name = "MESSAGE", value_parser = MessageArg::parse, required_unless_present_any = ["until", "text", "attr", "cause", "from"])]
    #[arg(conflicts_with_all = ["until", "text", "attr", "cause", "from", "rate", "wait"])]
    pub(crate) sequences: Vec<MessageArg>,
    /// Also takes listed messages that are in flight, such as one that blocks a FIFO group. Their consumers may still be
    /// processing them.
    #[arg(long, conflicts_with_all = ["until", "text", "attr", "cause", "from"])]
    pub(crate) in_flight: bool,
    /// All messages up to this sequence number or ID. This and each filter start an operation, which runs on the server.
    #[arg(long, value_name = "MESSAGE", value_parser = MessageArg::parse)]
    pub(crate) until: Option<MessageArg>,
    #[command(flatten)]
    pub(crate) search: Search,
    /// Only messages that were dead-lettered or dropped from this queue; "" for those without a source queue.
    #[arg(long, value_name = "QUEUE")]
    pub(crate) from: Option<String>,
    /// Rate limit of the operation, 1/s to 500/s [default: unlimited].
    #[arg(long, value_name = "N/s", value_parser = rate)]
    pub(crate) rate: Option<u64>,
    /// Shows progress until the operation ends; fails if it did not complete.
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

/// The action applied to the selected messages.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Disposal<'a> {
    /// Moves the messages to the named queue, or back to their source queues if `None`.
    Move(Option<&'a str>),
    Delete,
}

/// Returns the definition of the `messages` command and its subcommands.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("messages"))
        .about("Shows, counts, resends, moves and deletes messages without receiving them")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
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
    let open = |queue: &str| AdminQueue::open(queue, account, access);
    let (choice, disposal) = match verb {
        Verb::Sources { queue, after } => {
            let list = list_sources(&open(queue)?, *after)?;
            return Ok(if access.json {
                with_schema("messages.sources", list.document)
            } else {
                sources(&list)
            });
        }
        Verb::Count(count) => return count.run(&open(&count.queue)?, access.json),
        Verb::Show(show) => return show.run(&open(&show.queue)?, access.json),
        Verb::Resend(edits) => return edits.run(&open(&edits.queue)?, access.json),
        Verb::Release { queue, message } => return release(&open(queue)?, *message, access.json),
        Verb::Move { choice, to } => (choice, Disposal::Move(to.as_deref())),
        Verb::Delete { choice } => (choice, Disposal::Delete),
    };

    // An unset shell variable must not select every message of an ordinary queue.
    if choice.from.as_deref() == Some("") && choice.until.is_none() && !choice.search.is_set() {
        return Err(Failure::new(
            Kind::Usage,
            "an empty --from needs --until or a search",
            "alone, it would select all messages without a source queue",
            "name a source queue, or add --until",
        ));
    }

    dispose_and_report(choice, disposal, account, access)
}

/// Moves or deletes the chosen messages, and returns the report. If messages were skipped, prints the report and fails.
pub(crate) fn dispose_and_report(
    choice: &Choice,
    disposal: Disposal<'_>,
    account: &Account,
    access: &OperatorOptions,
) -> Result<String, Failure> {
    let name = match disposal {
        Disposal::Move(_) => "move",
        Disposal::Delete => "delete",
    };

    let result = dispose(choice, disposal, account, access)?;
    let shown = if access.json {
        with_schema(&format!("messages.{name}"), result.document.clone())
    } else {
        summary(&result, disposal)
    };

    let describe = |one: &SkippedMessage| format!("{} ({})", one.sequence, reason(one));
    let mut skipped: Vec<_> = result.skipped.iter().map(describe).collect();
    let mut count = skipped.len() as u64;
    if let Some(operation) = &result.operation {
        let progress = &operation.progress;
        count += progress.skipped;
        skipped.extend(describe_skips(progress.skipped, &progress.skipped_by_reason));
    }

    if result.left > 0 {
        count += result.left;
        skipped.push("they have no queue to return to, so they need --to".to_owned());
    }

    if skipped.is_empty() {
        return Ok(shown);
    }

    print_part(shown);
    let what = format!("cannot {name} {}", counted(count, "message"));
    let hint = match &result.hint {
        Some(hint) if choice.in_flight => hint.clone(),
        Some(_) => "to take a message from its consumer, add --in-flight".to_owned(),
        None => format!(
            "list the remaining messages: holdfast peek {}",
            queue_name(&choice.queue)
        ),
    };
    Err(Failure::new(Kind::Partial, what, skipped.join(", "), hint))
}

fn release(queue: &AdminQueue, message: MessageArg, as_json: bool) -> Result<String, Failure> {
    let sequence = queue.sequence(message)?;
    let answer = queue.send::<ReleaseMessage>(&queue.message_path(sequence), &MessageRelease::default())?;
    Ok(if as_json {
        with_schema("messages.release", answer.document)
    } else {
        format!("ended the visibility timeout of message {sequence}\n")
    })
}

fn list_sources(queue: &AdminQueue, after: Option<usize>) -> Result<Answer<SourceList>, Failure> {
    let query = SourcesQuery {
        after,
        ..SourcesQuery::default()
    };
    queue.fetch::<ListSources>(&queue.path, &query)
}

impl Choice {
    /// Resolves the selection against the current contents of the queue. Returns the request body, and the number of
    /// messages as text for the prompt.
    fn resolve(&self, queue: &AdminQueue) -> Result<(MessageSelection, String), Failure> {
        let shown = list_sources(queue, None)?;
        let incarnation = self.incarnation.unwrap_or(shown.incarnation);
        let mut body = MessageSelection {
            incarnation,
            ..MessageSelection::default()
        };

        if !self.sequences.is_empty() {
            let sequences = self.sequences.iter().map(|message| queue.sequence(*message));
            body.sequences = Some(sequences.collect::<Result<_, _>>()?);
            body.in_flight = self.in_flight;

            let messages = counted(self.sequences.len() as u64, "message");
            let warning = if self.in_flight {
                ", even if in flight,"
            } else {
                ""
            };
            return Ok((body, format!("{messages}{warning}")));
        }

        let until = self.until.map(|message| queue.sequence(message)).transpose()?;
        let from = self.from.as_deref().map(queue_name);
        body.source = from.map(str::to_owned);
        body.rate = self.rate.map(|rate| u32::try_from(rate).unwrap_or(u32::MAX));

        if !self.search.is_set() {
            body.until = Some(until.map_or(shown.until, |until| until.min(shown.until)));
            return Ok((body, selection(&shown, from, until)));
        }

        let mut filter = MessageFilter {
            until,
            incarnation: Some(incarnation),
            ..self.search.filter(from)
        };
        let count = queue.count(&mut filter)?;

        body.until = Some(count.until);
        body.expected = Some(count.matches);
        body.text = filter.text;
        body.attribute = filter.attribute;
        body.cause = filter.cause;
        Ok((body, counted(count.matches, "matching message")))
    }
}

/// Resolves the selection, prompts for confirmation, and sends the move or delete request. With `--wait`, the returned
/// response has the final state of the operation.
fn dispose(
    choice: &Choice,
    disposal: Disposal<'_>,
    account: &Account,
    access: &OperatorOptions,
) -> Result<Answer<DisposalResult>, Failure> {
    let queue = AdminQueue::open(&choice.queue, account, access)?;
    let (mut body, which) = choice.resolve(&queue)?;
    let name = queue_name(&choice.queue);

    let mut result = match disposal {
        Disposal::Move(to) => {
            let to = to.map(queue_name);
            body.destination = to.map(str::to_owned);
            let to = to.unwrap_or("their original queues");
            confirm(&format!("This will move {which} from {name} to {to}"), choice.yes)?;
            queue.send::<MoveMessages>(&queue.path, &body)?
        }
        Disposal::Delete => {
            confirm(&format!("This will delete {which} from {name}"), choice.yes)?;
            queue.send::<DeleteMessages>(&queue.path, &body)?
        }
    };

    if let Some(operation) = &mut result.reply.operation
        && (choice.wait || operation.progress.state == OperationState::Failed)
    {
        let id = &operation.progress.id;
        let ended =
            watch(&queue.operator, id, access.json).map_err(|failure| as_partial(&queue, id, failure))?;
        (*operation, result.document["operation"]) = (ended.reply, ended.document);
    }
    Ok(result)
}

/// Turns the failure of an operation into an incomplete result if the operation has handled some messages.
fn as_partial(queue: &AdminQueue, id: &str, mut failure: Failure) -> Failure {
    let path = OperationPath { id: id.to_owned() };
    let ended = || queue.fetch::<ShowOperation>(&path, &Nothing {});
    if failure.kind == Kind::Failed && ended().is_ok_and(|operation| operation.progress.done > 0) {
        failure.kind = Kind::Partial;
    }
    failure
}

/// Formats the number of messages that a move or delete will affect, from the queue's counts per source queue. Says "up
/// to" if the number is only an upper bound.
fn selection(shown: &SourceList, from: Option<&str>, until: Option<u64>) -> String {
    let is_it = |source: &&Source| source.source.as_deref().or(Some("")) == from;
    let (count, is_exact) = match (from, shown.sources.iter().find(is_it)) {
        (None, _) => (shown.messages, true),
        (Some(_), Some(source)) => (source.messages, true),
        (Some(_), None) if shown.total == shown.sources.len() => (0, true),
        (Some(_), None) => (shown.messages, false),
    };

    let messages = counted(count, "message");
    if is_exact && until.is_none_or(|until| until >= shown.until) {
        messages
    } else {
        format!("up to {messages}")
    }
}

/// Summarizes the result of a move or delete, or the operation that was started for it.
fn summary(result: &DisposalResult, disposal: Disposal<'_>) -> String {
    let (done, doing) = match disposal {
        Disposal::Move(_) => ("moved", "moving"),
        Disposal::Delete => ("deleted", "deleting"),
    };
    match result.operation.as_ref().map(|operation| &operation.progress) {
        None => format!("{done} {}\n", counted(result.done, "message")),
        Some(progress) if progress.state == OperationState::Completed => {
            format!("{done} {}\n", counted(progress.done, "message"))
        }
        Some(progress) if progress.state != OperationState::Running => {
            format!("{}: {}\n", progress.state, progress.outcome())
        }
        Some(progress) => {
            let total = counted(progress.total, "message");
            format!("{doing} {total}; see `holdfast ops watch {}`\n", progress.id)
        }
    }
}

fn reason(skipped: &SkippedMessage) -> String {
    match skipped.reason.known() {
        Some(SkipReason::InFlight) => "in flight".to_owned(),
        Some(SkipReason::NoSource) => "not dead-lettered, so it needs --to".to_owned(),
        Some(SkipReason::NoDestination) => "its queue is gone, so it needs --to".to_owned(),
        Some(SkipReason::Gone) | None => skipped.reason.to_string(),
    }
}

fn sources(list: &SourceList) -> String {
    let row = |source: &Source| {
        let name = match &source.source {
            None => "(sent directly)".to_owned(),
            Some(name) if source.exists => name.clone(),
            Some(name) => format!("{name} (deleted)"),
        };

        let publishers = &source.publishers;
        let mut names: Vec<_> = publishers
            .topics
            .iter()
            .map(|topic| format!("topic {topic}"))
            .collect();
        if names.is_empty() || publishers.sent_directly || source.source.is_some() {
            names.push(name);
        }

        for subscriber in &source.subscribers {
            let state = if subscriber.exists { "" } else { " (missing)" };
            names.push(format!("{} for {}{state}", subscriber.messages, subscriber.queue));
        }

        let causes: Vec<_> = source
            .causes
            .iter()
            .map(|(cause, count)| format!("{count} {cause}"))
            .collect();
        [
            names.join(", "),
            source.messages.to_string(),
            source.first.clone(),
            source.last.clone(),
            source.receives.to_string(),
            causes.join(", "),
        ]
    };

    let rows: Vec<_> = list.sources.iter().map(row).collect();
    let has_causes = list.sources.iter().any(|source| !source.causes.is_empty());
    let header = [
        "SOURCE",
        "MESSAGES",
        "FIRST SENT",
        "LAST SENT",
        "RECEIVES",
        "CAUSES",
    ];
    let shown = Table::new(header, &rows)
        .unused((!has_causes).then_some("CAUSES"))
        .text();
    let more = list.next.map_or_else(String::new, |next| {
        format!(
            "{} of {} sources; the next page: --after {next}\n",
            rows.len(),
            list.total
        )
    });
    format!("{shown}{more}to exclude later arrivals: --until {}\n", list.until)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
