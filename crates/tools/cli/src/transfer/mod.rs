//! `holdfast move`, `export` and `import`: bulk transfers of messages between queues and files.
//!
//! An interruption loses no message, because a message is deleted only after it has reached its destination. If the
//! process is killed between those two steps, the message is duplicated. A FIFO queue detects such a duplicate for five
//! minutes.

mod admin_queue;
mod archive;
mod arguments;
mod checkpoint;
pub(crate) mod dead_letters;
mod delayed;
mod download;
mod draft;
mod export;
mod exported_job;
mod fields;
mod import;
mod jobs;
mod moving;
mod outcome;
mod outgoing;
mod pace;
mod records;
mod route;
mod saved;
mod sender;
mod source;

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches};

pub(crate) use admin_queue::{AdminQueue, MessageArg, Search};
pub use exported_job::{ExportedJob, JobFacts};
pub(crate) use pace::rate;
pub use saved::{SavedMessage, SavedQueue, export_saved};

use arguments::{Export, Import, Move};
use outcome::finish;

const CODES: &str = "\
Exit codes: 0 done, 1 failed, 2 invalid argument, 3 some messages were left out, 4 no such queue or file, 5 not possible in
the current state or not confirmed, 6 key not accepted, 7 the server is unavailable or throttling, 130 stopped by Ctrl-C.";

const AFTER_MOVE: &str = "\
Each message is sent to the destination before it is deleted from the source, so an interruption loses none: run the command again
to continue. If the process was killed, up to 40 messages reappear in the source after a minute, and may then be in both queues; a
FIFO queue detects such duplicates for 5 minutes. Attributes, groups and their order are kept. Message IDs, timestamps and receive
counts are new. In a FIFO destination, each message without a group gets a group of its own.

Messages in flight stay. Delayed messages move only with an operator token that may read bodies and delete messages. If any message
stays, the exit code is 3.

A queue with unfinished jobs is rejected. Out of a dead-letter queue, a job is replayed in its own queue, and arrives in any other as
after an export and an import.

With --from-context and --to-context the queues are on different servers, such as AWS and Holdfast. With --follow it keeps moving new
messages, retries while a server is unavailable, and exits with 0 on Ctrl-C or SIGTERM.

For a dead-letter queue, the server can do this itself: `holdfast redrive start QUEUE`. A queue that shares the dead-letter queue with
others never gets their messages: among subscribers the server moves only its own, and otherwise the move is rejected.

Examples:
  holdfast move orders orders-new
  holdfast move orders-dlq orders --limit 10 --rate 5/s
  holdfast move orders --from-context aws --to-context prod --follow";

const AFTER_EXPORT: &str = "\
Each line of the file is one message, as ReceiveMessage returns it. Without --delete, the export reads through the admin API and
changes no message. It takes messages in all states, and skips later arrivals. The file appears only when complete.

That needs an operator token that may read bodies. Without one, or against AWS, the export asks first, then receives the visible
messages and returns them to the queue. This hides them meanwhile and raises their receive counts, which can move them to a dead-letter
queue. A queue can have at most 120,000 messages in flight. If such an export is killed, its messages reappear within a minute.

A job has its options in the field Job. A workflow with steps and a child cannot be imported: they give exit code 3, and --delete
leaves them. Carry them with `holdfast backup create --to DIR` and `holdfast restore --queue`.

--delete leaves messages in flight, and takes delayed messages only with an operator token that may read bodies and delete messages.

The queue holdfast.dropped has the account's dropped messages, and always needs an operator token. There, --delete deletes the messages
after the file is complete.

With --from-backup no server is needed. All messages of the queue in the backup are written in order, also those in flight or delayed.
Exit code 8 means that the backup is damaged.

Examples:
  holdfast export orders-dlq --text timeout --to timeouts.jsonl
  holdfast export holdfast.dropped --from orders --cause expired --to expired.jsonl
  holdfast export orders --from-backup /backups/prod --tenant shop --to orders.jsonl
  holdfast export orders --to orders.jsonl --delete
  holdfast export orders --to orders.jsonl --delete --append   # continues after Ctrl-C";

const AFTER_IMPORT: &str = "\
Each line of the file is one message, as `holdfast export` writes it; {\"Body\":\"text\"} is enough. It also reads a JSON array, the
output of `aws sqs receive-message`, the entries of `send-message-batch` and Lambda's SQS events, in UTF-8 or in UTF-16 with a BOM.
A message may take 8 MiB of the file. MessageGroupId, MessageDeduplicationId and DelaySeconds count as in SendMessage, but a message
that came out of a queue gets a new deduplication ID. The command asks before it ignores or changes a field.

A job keeps its id, options, start time and expiry, and gets its attempts anew. A job that the queue already has adds nothing. A job
that would not run, as when it has expired or its id has ended in the queue, is skipped with exit code 3.

Nothing is sent if a message is malformed or too large. Messages that the server rejects are skipped, with exit code 3; --dry-run finds
them first. Progress is kept in FILE.import, so the same command continues after an interruption, unless the part that was sent or the
queue has been replaced; a pipe, or a file in a directory that cannot be written, cannot be continued. If it was killed, up to 40
messages may be sent twice; a FIFO queue detects such duplicates for 5 minutes.

Examples:
  holdfast import orders.jsonl orders
  holdfast export orders --to - | holdfast import - orders-copy";

/// Returns the definitions of the `move`, `export` and `import` commands.
pub fn commands() -> [Command; 3] {
    let with = |command: Command, about: &'static str, after: &str| {
        command
            .about(about)
            .long_about(None)
            .after_help(format!("{after}\n\n{CODES}"))
    };
    [
        with(
            Move::augment_args(Command::new("move")),
            "Moves messages from one queue to another, also between servers",
            AFTER_MOVE,
        ),
        with(
            Export::augment_args(Command::new("export")).args(crate::backup::location_arguments()),
            "Writes the messages of a queue to a file",
            AFTER_EXPORT,
        ),
        with(
            Import::augment_args(Command::new("import")),
            "Sends the messages of a file to a queue",
            AFTER_IMPORT,
        ),
    ]
}

/// Runs the command `name` and returns the exit code.
pub fn run(name: &str, matches: &ArgMatches) -> ExitCode {
    let parsed = "the matches are those of this command";
    let mut has_taken_stdout = false;
    let (as_json, ended) = match name {
        "move" => {
            let arguments = Move::from_arg_matches(matches).expect(parsed);
            (arguments.common.json, moving::run(&arguments))
        }
        "export" => {
            let arguments = Export::from_arg_matches(matches).expect(parsed);
            has_taken_stdout = archive::is_stdout(&arguments.to);
            (arguments.common.json, export::run(&arguments))
        }
        _ => {
            let arguments = Import::from_arg_matches(matches).expect(parsed);
            (arguments.common.json, import::run(&arguments))
        }
    };
    finish(ended, as_json, has_taken_stdout)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_option_has_a_help_text() {
        super::commands().iter().for_each(crate::invocation::help::check);
    }
}
