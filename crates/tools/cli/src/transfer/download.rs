//! `holdfast export` through the admin API, which does not receive the messages and keeps only one page in memory.

use std::thread;
use std::time::Duration;

use admin_model::messages::{DeleteMessages, MessageSelection};
use admin_model::operations::{OperationPath, OperationState, ShowOperation};
use admin_model::route::Nothing;
use serde_json::{Value, json};

use super::admin_queue::AdminQueue;
use super::archive::{self, cannot_export, shown};
use super::arguments::Export;
use super::draft::Draft;
use super::exported_job::Obstacles;
use super::jobs::record::Record;
use super::outcome::Outcome;
use super::sender::{Queue, Sender};
use crate::backup::reserve::reserve_at;
use crate::connection::access::Target;
use crate::connection::member::read_object;
use crate::connection::operator::{Operator, OperatorOptions};
use crate::connection::session::account_of;
use crate::display::output::counted;
use crate::display::progress::Progress;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};

/// Interval between checks whether the server has deleted the exported messages.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Opens the queue through the admin API. The outer error means that the server is unavailable. The inner error
/// explains why the admin API cannot be used, in which case an export without filters offers to receive the
/// messages.
pub(super) fn connect(
    target: &Target,
    sender: &Sender,
    queue: &Queue,
) -> Result<Result<AdminQueue, Failure>, Failure> {
    if sender.endpoint().aws_region().is_some() {
        let what = "AWS has no admin API";
        let hint = "export without filters";
        return Ok(Err(Failure::new(
            Kind::Precondition,
            what,
            "SQS can only receive messages",
            hint,
        )));
    }

    let source = match Operator::find(target, None) {
        Ok(operator) => AdminQueue::new(operator, account_of(&queue.url), &queue.name),
        Err(failure) => return Ok(Err(failure)),
    };

    match source.check_reads_bodies() {
        // A temporary outage must not cause a fallback to receiving.
        Err(failure) if failure.kind == Kind::Unavailable => Err(failure),
        probed => Ok(probed.map(|()| source)),
    }
}

/// Exports the dropped messages of an account, which only the admin API can read and delete.
pub(super) fn run_dropped(arguments: &Export, sender: &mut Sender) -> Result<Outcome, Failure> {
    if arguments.delete && arguments.limit.is_some() {
        return Err(Failure::new(
            Kind::Usage,
            format!("cannot export a part of {} with --delete", arguments.queue),
            "dropped messages are deleted all at once, after the export",
            "leave out --limit or --delete",
        ));
    }

    let common = &arguments.common;
    let access = OperatorOptions {
        target: common.target.clone(),
        token: None,
        json: common.json,
    };
    let source = AdminQueue::open(&arguments.queue, &common.account, &access)?;
    if !arguments.delete {
        return run(arguments, sender, &source, None);
    }

    // Select before the export begins, so that the file has every message that is deleted.
    let count = source.count(&mut arguments.search.filter(None))?;
    let selection = MessageSelection {
        incarnation: count.incarnation,
        until: Some(count.until),
        ..MessageSelection::default()
    };

    let mut outcome = run(arguments, sender, &source, None)?;
    if outcome.failure.is_none() {
        outcome.failure = delete(sender, &source, &selection).err();
        outcome.document["deleted"] = outcome.failure.is_none().into();
    }
    Ok(outcome)
}

/// Deletes the selected messages, and waits until the server has finished.
fn delete(sender: &Sender, source: &AdminQueue, selection: &MessageSelection) -> Result<(), Failure> {
    let started = source.send::<DeleteMessages>(&source.path, selection)?;
    let Some(operation) = &started.reply.operation else {
        return Ok(());
    };

    let path = OperationPath {
        id: operation.progress.id.clone(),
    };
    loop {
        let operation = sender.with_retries(|| source.fetch::<ShowOperation>(&path, &Nothing {}))?;
        let state = &operation.progress.state;
        if *state == OperationState::Completed {
            return Ok(());
        }
        if *state != OperationState::Running {
            return Err(Failure::new(
                Kind::Partial,
                "the export is complete, but some of its messages were not deleted",
                format!("the state of operation {} is {state}", path.id),
                "run the same command with --append to continue",
            ));
        }

        sender.check_interrupt()?;
        thread::sleep(POLL_INTERVAL);
    }
}

/// Writes the messages of `source` to the file. `counts` is `None` for dropped messages, which SQS does not describe.
pub(super) fn run(
    arguments: &Export,
    sender: &mut Sender,
    source: &AdminQueue,
    counts: Option<&Queue>,
) -> Result<Outcome, Failure> {
    let to = &arguments.to;
    let queue = &source.path.queue;
    archive::check(to, arguments.append, arguments.delete).map_err(|error| cannot_export(to, &error))?;

    let mut filter = arguments.search.filter(arguments.from.as_deref());
    filter.state = arguments.state.clone();
    let limit = arguments.limit.unwrap_or(u64::MAX);
    let (total, mut filters) = source.plan_export(filter)?;
    let total = total.min(limit);

    let what =
        |done: &str, count: u64| format!("{done} {} of {queue} to {}", counted(count, "message"), shown(to));
    dry_run::stop_before(|| {
        let change = json!({
            "action": "export", "queue": queue, "file": to, "messages": total, "delete": arguments.delete,
        });
        let then = if arguments.delete { ", and delete them" } else { "" };
        (what("write", total) + then, change)
    })?;

    let reserve = if archive::is_stdout(to) {
        None
    } else {
        sender.with_retries(|| reserve_at(&source.operator, to))?
    };

    let unwritten = |error| cannot_export(to, &error);
    let unfinished = |failure: Failure| Failure {
        what: format!("the export of {queue} did not finish: {}", failure.what),
        hint: "run the command again; no message was changed".to_owned(),
        ..failure
    };

    let mut draft = Draft::open(to, arguments.append, reserve).map_err(unwritten)?;
    let progress = Progress::new("exporting", total, arguments.common.json);
    let mut written = 0;
    let mut unreadable = 0;
    let mut obstacles = Obstacles::default();

    while let Some(filter) = filters.front_mut() {
        let page = sender
            .check_interrupt()
            .and_then(|()| sender.with_retries(|| source.export_page(filter)));
        let page = page.map_err(unfinished)?;

        for message in page.messages {
            if written == limit {
                break;
            }

            sender.check_interrupt().map_err(unfinished)?;
            let record = to_record(sender, counts, message).map_err(unfinished)?;
            record.note_obstacle(&mut obstacles);
            written += u64::from(draft.add(&record).map_err(unwritten)?);
        }
        unreadable += page.unreadable;
        progress.set_done(written);

        filter.after = page.next;
        if written == limit {
            break;
        }
        if page.next.is_none() {
            filters.pop_front();
        }
    }

    draft.finish().map_err(unwritten)?;
    Ok(Outcome {
        document: json!({
            "schema": "holdfast.export/v1", "queue": queue, "file": to, "written": written, "of": total, "deleted": false,
            "received": false, "left_visible": counts.map(|queue| queue.visible),
            "left_hidden": counts.map(|queue| queue.hidden),
        }),
        text: what("wrote", written) + "\n",
        failure: missing(unreadable).or_else(|| obstacles.into_written()),
    })
}

fn to_record(sender: &mut Sender, queue: Option<&Queue>, message: Value) -> Result<Record, Failure> {
    let message = read_object(message);
    match queue {
        Some(queue) => Record::fetch(sender, queue, message),
        // A job is never among the dropped messages.
        None => Ok(Record { message, job: None }),
    }
}

/// Returns the failure of an export that lacks `unreadable` messages.
fn missing(unreadable: u64) -> Option<Failure> {
    (unreadable > 0).then(|| {
        Failure::new(
            Kind::Partial,
            format!("the export is missing {}", counted(unreadable, "message")),
            "the server cannot read their contents",
            "check the server: holdfast doctor",
        )
    })
}
