//! `holdfast export --from-backup`: writes the messages that the caller has read from a backup.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{ArgMatches, FromArgMatches};
use serde_json::{Value, json};

use super::archive::{self, Archive, cannot_export, shown};
use super::arguments::Export;
use super::exported_job::{ExportedJob, Obstacles};
use super::jobs::record::Record;
use super::outcome::{Outcome, finish};
use crate::connection::member::read_object;
use crate::display::output::counted;
use crate::display::progress::Progress;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::QueueArg;

/// A request to read one queue from a backup.
#[derive(Debug)]
pub struct SavedQueue<'a> {
    /// Location of the backups.
    pub directory: &'a Path,
    /// The name of the queue.
    pub name: &'a str,
    /// Number or name of the queue's account, if specified.
    pub account: Option<&'a str>,
    /// Maximum number of messages to read.
    pub limit: Option<u64>,
    /// Whether messages with damaged bodies are left out.
    pub drops_damaged: bool,
    /// A directory for temporary files.
    pub scratch: PathBuf,
}

/// A message of a backup.
#[derive(Debug)]
pub struct SavedMessage {
    /// The message in the JSON format of `ReceiveMessage`.
    pub document: Value,
    /// The job that the message carries.
    pub job: Option<ExportedJob>,
}

/// Checks the arguments, writes the messages that `read` returns, and returns the exit code. `read` also returns the
/// number of damaged messages that it left out, and reports its own errors.
pub fn export_saved<I: ExactSizeIterator<Item = io::Result<SavedMessage>>>(
    matches: &ArgMatches,
    read: impl FnOnce(&SavedQueue<'_>) -> Result<(I, u64), ExitCode>,
) -> ExitCode {
    let arguments = Export::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.common.json;
    let queue = match saved_queue(&arguments) {
        Ok(queue) => queue,
        Err(failure) => return failure.report(as_json),
    };

    match read(&queue) {
        Ok((messages, dropped)) => finish(
            write(&arguments, queue.name, messages, dropped),
            as_json,
            archive::is_stdout(&arguments.to),
        ),
        Err(code) => code,
    }
}

fn saved_queue(arguments: &Export) -> Result<SavedQueue<'_>, Failure> {
    let queue = QueueArg::parse(&arguments.queue)?;
    let to = &arguments.to;
    archive::check(to, arguments.append, false).map_err(|error| cannot_export(to, &error))?;
    Ok(SavedQueue {
        directory: arguments
            .from_backup
            .as_deref()
            .expect("the caller has seen the option"),
        name: queue.name,
        account: arguments.common.account.tenant.as_deref().or(queue.account),
        limit: arguments.limit,
        drops_damaged: arguments.drop_damaged,
        scratch: if archive::is_stdout(to) {
            std::env::temp_dir()
        } else {
            archive::folder(to).to_owned()
        },
    })
}

fn write(
    arguments: &Export,
    queue: &str,
    mut messages: impl ExactSizeIterator<Item = io::Result<SavedMessage>>,
    dropped: u64,
) -> Result<Outcome, Failure> {
    let to = &arguments.to;
    let total = messages.len() as u64;

    let what =
        |done: &str, count: u64| format!("{done} {} of {queue} to {}", counted(count, "message"), shown(to));
    dry_run::stop_before(|| {
        let change =
            json!({ "action": "export", "queue": queue, "file": to, "messages": total, "delete": false });
        (what("write", total), change)
    })?;

    let mut archive = Archive::open(to, arguments.append).map_err(|error| cannot_export(to, &error))?;
    let progress = Progress::new("exporting", total, arguments.common.json);

    let mut obstacles = Obstacles::default();
    let written = messages.try_for_each(|saved| {
        let SavedMessage { document, job } = saved?;
        let message = read_object(document);
        let record = Record { message, job };

        record.note_obstacle(&mut obstacles);
        archive.add(&[record], false).map(|_| progress.add(1))
    });
    let synced = written.and_then(|()| archive.add(&[], !archive::is_stdout(to)));

    let partial = (dropped > 0).then(|| {
        Failure::new(
            Kind::Partial,
            format!("the export is missing {}", counted(dropped, "message")),
            "their bodies are damaged in the backup",
            "look for them in another backup, with --backup",
        )
    });
    Ok(Outcome {
        document: json!({
            "schema": "holdfast.export/v1", "queue": queue, "file": to, "written": archive.written, "of": total, "deleted": false,
            "left_visible": null, "left_hidden": null,
        }),
        text: what("wrote", archive.written) + "\n",
        failure: synced
            .err()
            .map(|error| {
                let what = format!("cannot write the messages of {queue}");
                Failure::new(
                    Kind::Failed,
                    what,
                    error.to_string(),
                    "fix that, and continue the file with --append",
                )
            })
            .or(partial)
            .or_else(|| obstacles.into_written()),
    })
}
