//! `holdfast export`: writes messages to a file. With `--delete`, a message is deleted only after it is synced to disk.

use std::collections::{BTreeMap, HashSet};

use serde_json::json;
use types::QueueName;

use super::archive::{self, Archive, cannot_export, shown};
use super::arguments::Export;
use super::delayed::DelayedMessages;
use super::download;
use super::exported_job::Obstacles;
use super::jobs::record::Record;
use super::outcome::Outcome;
use super::sender::{HIDDEN_SECONDS, Queue, Sender};
use crate::connection::member::Member;
use crate::connection::session::confirm;
use crate::connection::sqs_message::{SqsMessage, handles};
use crate::display::output::counted;
use crate::display::progress::Progress;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};

/// Assumed minimum export rate in messages per second, used to choose the visibility timeout.
const MESSAGES_PER_SECOND_MIN: u64 = 200;
/// Maximum visibility timeout of SQS.
const HIDDEN_SECONDS_MAX: u64 = 43_200;

/// An export that receives its messages.
struct Exporter<'a> {
    sender: &'a mut Sender,
    queue: &'a Queue,
    archive: Archive,
    progress: Progress,
    /// Number of messages read from the queue, including those that an appended file already had.
    taken: u64,
    obstacles: Obstacles,
    /// The receipt handles of the jobs that are not deleted because no import could submit them, by message id.
    kept: BTreeMap<String, Member>,
}

pub(super) fn run(arguments: &Export) -> Result<Outcome, Failure> {
    let mut sender = Sender::new(&arguments.common)?;
    if arguments.queue == QueueName::DROPPED {
        return download::run_dropped(arguments, &mut sender);
    }

    let mut obstacle = None;
    if !arguments.delete {
        let queue = sender.own_queue(&arguments.queue)?;
        let has_state = arguments.state.as_ref().is_some_and(|state| state != "any");
        let has_filter = arguments.search.is_set() || arguments.from.is_some() || has_state;
        match download::connect(&arguments.common.target, &sender, &queue)? {
            Ok(source) => return download::run(arguments, &mut sender, &source, Some(&queue)),
            Err(failure) if has_filter => return Err(failure),
            Err(failure) => obstacle = Some(failure),
        }
    }

    let queue = sender.source(&arguments.queue)?;
    check(arguments, &queue)?;
    if let Some(obstacle) = obstacle {
        confirm_receiving(arguments, &queue, &obstacle)?;
    }

    by_receiving(arguments, &mut sender, &queue)
}

/// Prompts before an export that only copies messages uses up their receives. `obstacle` is the reason why the admin
/// API cannot be used.
fn confirm_receiving(arguments: &Export, queue: &Queue, obstacle: &Failure) -> Result<(), Failure> {
    let receivable = arguments.limit.unwrap_or(queue.visible);
    if receivable == 0 {
        return Ok(());
    }

    let Failure { what, cause, .. } = obstacle;
    let mut question = format!(
        "Reading without receiving needs the admin API, but {what}: {cause}. This will receive {} of {}, which raises their \
         receive counts",
        counted(receivable, "message"),
        queue.name
    );
    if let Some(dead) = &queue.dead_letter_queue {
        question += &format!(" and can move them to {dead}");
    }
    confirm(&question, arguments.yes)
}

fn by_receiving(arguments: &Export, sender: &mut Sender, queue: &Queue) -> Result<Outcome, Failure> {
    let Export { to, delete, .. } = arguments;
    let delayed = if *delete {
        DelayedMessages::open(&arguments.common.target, sender, queue)
    } else {
        None
    };
    let receivable = arguments.limit.unwrap_or(queue.visible);
    let all = queue.visible + delayed.as_ref().map_or(0, |delayed| delayed.count);
    let limit = arguments.limit.unwrap_or(all);

    let what = |done: &str, messages: u64| {
        let messages = counted(messages, "message");
        format!("{done} {messages} of {} to {}", queue.name, shown(to))
    };
    dry_run::stop_before(|| {
        let change = json!({
            "action": "export", "queue": queue.name, "file": to, "messages": limit, "delete": delete,
        });
        let then = if *delete {
            ", and delete them"
        } else {
            ", and raise their receive counts"
        };
        (what("write", limit) + then, change)
    })?;

    let mut exporter = Exporter {
        sender,
        queue,
        archive: Archive::open(to, arguments.append).map_err(|error| cannot_export(to, &error))?,
        progress: Progress::new("exporting", limit, arguments.common.json),
        taken: 0,
        obstacles: Obstacles::default(),
        kept: BTreeMap::new(),
    };
    let result = if *delete {
        exporter.take_visible(receivable).and_then(|()| match delayed {
            Some(delayed) => exporter.take_delayed(delayed, limit),
            None => Ok(()),
        })
    } else {
        exporter.copy(receivable)
    };

    let written = exporter.archive.written;
    let taken = exporter.taken;
    let unfit = exporter.finish(*delete);

    // Report the number of written messages even if reading the queue's counts fails.
    let (left, shortfall) = match delete.then(|| sender.queue(&queue.url)) {
        Some(Ok(left)) => {
            let shortfall = queue.shortfall(&left, taken, arguments.limit);
            (Some(left), shortfall)
        }
        Some(Err(failure)) => (None, Some(failure)),
        None => (None, uncopied(queue, taken, arguments.limit)),
    };

    let document = json!({
        "schema": "holdfast.export/v1", "queue": queue.name, "file": to, "written": written, "of": limit, "deleted": delete,
        "received": true, "left_visible": left.as_ref().map(|queue| queue.visible),
        "left_hidden": left.as_ref().map(|queue| queue.hidden),
    });
    Ok(Outcome {
        document,
        text: what("wrote", written) + "\n",
        failure: result
            .err()
            .or(unfit)
            .or(shortfall)
            .map(|failure| with_hint(failure, arguments)),
    })
}

/// Tells how to continue an export, unless the failure is incomplete work that has a hint of its own.
fn with_hint(failure: Failure, arguments: &Export) -> Failure {
    let hint = if failure.kind == Kind::Partial && !failure.hint.is_empty() {
        return failure;
    } else if archive::is_stdout(&arguments.to) {
        "export again, once all messages can be received"
    } else {
        "run the same command with --append to continue, once the rest can be received"
    };
    Failure {
        hint: hint.to_owned(),
        ..failure
    }
}

/// Returns the failure of an export without `--delete` that has received fewer messages than the queue had.
fn uncopied(queue: &Queue, taken: u64, limit: Option<u64>) -> Option<Failure> {
    let wanted = (queue.visible + queue.hidden).min(limit.unwrap_or(u64::MAX));
    let missing = wanted.saturating_sub(taken);
    if missing == 0 {
        return None;
    }

    let mut cause = "a receive does not return messages that are in flight or delayed".to_owned();
    if let Some(dead) = &queue.dead_letter_queue {
        cause += &format!(", and moves those without receives left to {dead}");
    }
    let what = format!("the export is missing {}", counted(missing, "message"));
    Some(Failure::new(Kind::Partial, what, cause, ""))
}

/// Validates the export before any message is received.
fn check(arguments: &Export, queue: &Queue) -> Result<(), Failure> {
    let Export { to, delete, .. } = arguments;
    if queue.is_fifo && !delete {
        return Err(Failure::new(
            Kind::Usage,
            format!("cannot export {} and keep its messages", queue.name),
            "a FIFO queue delivers more messages of a group only after the previous ones are deleted",
            "use an operator token that may read bodies; or add --delete, and import the file afterwards",
        ));
    }

    archive::check(to, arguments.append, *delete).map_err(|error| cannot_export(to, &error))
}

impl Exporter<'_> {
    /// Receives and writes up to `limit` messages, and then returns them to the queue.
    fn copy(&mut self, limit: u64) -> Result<(), Failure> {
        let mut held = Vec::new();
        let result = self.hold(limit, &mut held);
        self.sender.release(self.queue, held.iter());
        result
    }

    fn hold(&mut self, limit: u64, held: &mut Vec<Member>) -> Result<(), Failure> {
        // The messages must be hidden until the export ends, or they would be received again.
        let seconds = (HIDDEN_SECONDS + limit / MESSAGES_PER_SECOND_MIN).min(HIDDEN_SECONDS_MAX);
        let mut ids = HashSet::new();

        while self.taken < limit {
            self.sender.check_interrupt()?;
            let messages = self.sender.receive_for(self.queue, limit - self.taken, seconds)?;
            held.extend(handles(&messages).cloned());
            let records = self.fetch_jobs(&messages)?;
            self.write(&records, false)?;
            for record in records
                .iter()
                .filter(|record| !ids.contains(record.message.message_id.text()))
            {
                record.note_obstacle(&mut self.obstacles);
            }

            ids.extend(
                messages
                    .iter()
                    .map(|message| message.message_id.text().to_owned()),
            );
            let new = ids.len() as u64 - self.taken;
            if new == 0 {
                break;
            }
            self.count(new);
        }
        Ok(())
    }

    /// Receives, writes and deletes up to `limit` messages.
    fn take_visible(&mut self, limit: u64) -> Result<(), Failure> {
        loop {
            let max = limit.saturating_sub(self.taken + self.kept.len() as u64);
            if max == 0 {
                break;
            }

            self.sender.check_interrupt()?;
            let messages = self.sender.receive(self.queue, max)?;
            if messages.is_empty() {
                break;
            }

            let saved = self.save(&messages);
            let saved = saved.inspect_err(|_| self.sender.release(self.queue, handles(&messages)))?;
            self.sender.delete(self.queue, &saved)?;
            self.count(saved.len() as u64);
        }
        Ok(())
    }

    /// Writes and deletes delayed messages, until the export has `limit` messages.
    fn take_delayed(&mut self, mut delayed: DelayedMessages, limit: u64) -> Result<(), Failure> {
        while self.taken < limit {
            self.sender.check_interrupt()?;
            let Some((messages, delays)) = delayed.next_batch(self.sender, limit - self.taken)? else {
                break;
            };

            let saved = self.save(&messages)?;
            delayed.delete(self.sender, &saved, &delays)?;
            self.count(saved.len() as u64);
        }
        Ok(())
    }

    /// Writes and syncs the messages that an import can send again, and returns them.
    fn save(&mut self, messages: &[SqsMessage]) -> Result<Vec<SqsMessage>, Failure> {
        let mut records = self.fetch_jobs(messages)?;
        records.retain(|record| {
            let id = record.message.message_id.text();
            let is_kept = self.kept.contains_key(id) || record.note_obstacle(&mut self.obstacles);
            if is_kept {
                self.kept
                    .insert(id.to_owned(), record.message.receipt_handle.clone());
            }
            !is_kept
        });

        self.write(&records, true)?;
        Ok(records.into_iter().map(|record| record.message).collect())
    }

    fn fetch_jobs(&mut self, messages: &[SqsMessage]) -> Result<Vec<Record>, Failure> {
        let fetch = |message: &SqsMessage| Record::fetch(self.sender, self.queue, message.clone());
        messages.iter().map(fetch).collect()
    }

    /// Returns the kept jobs to the queue, and returns the failure for the jobs that no import could submit.
    fn finish(self, is_deleting: bool) -> Option<Failure> {
        let handles = self.kept.values().filter(|handle| !handle.is_absent());
        self.sender.release(self.queue, handles);

        if is_deleting {
            self.obstacles.into_left(&self.queue.name)
        } else {
            self.obstacles.into_written()
        }
    }

    fn write(&mut self, records: &[Record], is_durable: bool) -> Result<(), Failure> {
        self.archive.add(records, is_durable).map(drop).map_err(|error| {
            let what = format!("cannot write the messages of {}", self.queue.name);
            Failure::new(Kind::Failed, what, error.to_string(), "")
        })
    }

    fn count(&mut self, messages: u64) {
        self.taken += messages;
        self.progress.set_done(self.taken);
    }
}
