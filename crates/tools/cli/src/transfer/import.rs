//! `holdfast import`: sends the messages of a file. The whole file is validated first, so that a malformed last line
//! does not leave a partial import.

use serde_json::{Map, Value, json};

use super::arguments::Import;
use super::checkpoint::{Checkpoint, Refusal, State};
use super::fields::{self, Notes};
use super::jobs::submission::{deliver, rehearse};
use super::outcome::Outcome;
use super::outgoing::{OutgoingMessage, batch_length};
use super::records::Position;
use super::sender::{BATCH, Queue, Sender};
use super::source::{FORM, Source};
use crate::connection::session::confirm;
use crate::display::output::{complain, counted};
use crate::display::progress::Progress;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};

/// Converter from records to messages, which skips the records that an earlier run has processed.
struct Reader<'a> {
    name: String,
    queue: &'a Queue,
    /// Whether the destination accepts jobs.
    takes_jobs: bool,
    run: String,
    done: Position,
    /// Checksum of the records read so far in the current pass over the input (validation or sending).
    checksum: u32,
    notes: Notes,
}

/// Buffer that sends messages in batches and records each result in the checkpoint.
struct Batches<'a> {
    sender: Sender,
    queue: &'a Queue,
    checkpoint: Checkpoint,
    progress: Progress,
    /// Position of each message in `waiting`, with the checksum of the input up to that message.
    positions: Vec<(Position, u32)>,
    waiting: Vec<OutgoingMessage>,
    sent: u64,
}

pub(super) fn run(arguments: &Import) -> Result<Outcome, Failure> {
    let mut sender = Sender::new(&arguments.common)?;
    let queue = sender.queue(&arguments.queue)?;
    let mut source = Source::open(&arguments.file)?;
    let mut checkpoint = Checkpoint::load(source.path.as_deref(), &queue.url, queue.created)?;

    let mut reader = Reader::new(&source, &queue, &checkpoint.state, sender.may_have_jobs());
    let of = reader.check(&mut source, &sender, &checkpoint)?;
    let route = format!("of {} to {}", source.name, queue.name);

    let mut warnings = reader.warnings();
    let warn = |warning: &String| {
        if !arguments.common.json {
            complain(format_args!("warning: {warning}"));
        }
    };
    warnings.iter().for_each(warn);

    if dry_run::is_dry_run() {
        reader.rehearse(&mut source, &mut sender)?;
    }
    dry_run::stop_before(|| {
        let change = json!({
            "action": "import", "file": arguments.file, "queue": queue.name, "messages": of, "warnings": warnings,
        });
        (format!("send {} {route}", counted(of, "message")), change)
    })?;

    if !warnings.is_empty() {
        let messages = counted(of, "message");
        let question = format!("This will send {messages} {route}, but {}", warnings.join("; "));
        confirm(&question, arguments.yes)?;
    }

    if let Some(cause) = checkpoint.begin()? {
        warnings.push(format!(
            "this import cannot be continued after an interruption: {cause}"
        ));
        warnings.last().into_iter().for_each(warn);
    }

    let mut batches = Batches {
        sender,
        queue: &queue,
        checkpoint,
        progress: Progress::new("importing", of, arguments.common.json),
        positions: Vec::new(),
        waiting: Vec::new(),
        sent: 0,
    };
    let failure = batches.send_all(&mut source, &mut reader).err();

    let sent = batches.sent;
    let refused = &batches.checkpoint.state.refused;
    let before = reader.done.line;
    let continuing = match before {
        0 => String::new(),
        lines => format!(", continuing after {}", counted(lines, "line")),
    };

    Ok(Outcome {
        document: json!({
            "schema": "holdfast.import/v1", "file": arguments.file, "queue": queue.name, "sent": sent, "of": of,
            "lines_before": before, "refused": refused, "warnings": warnings,
        }),
        text: format!("sent {} {route}{continuing}\n", counted(sent, "message")),
        failure: failure.or_else(|| partial(&queue, refused)),
    })
}

fn partial(queue: &Queue, refused: &[Refusal]) -> Option<Failure> {
    let Refusal { line, reason } = refused.first()?;
    let what = format!(
        "{} does not accept {} of the file",
        queue.name,
        counted(refused.len(), "line")
    );
    let hint = "--json lists them all; correct those that you can in a separate file, and import that";
    Some(Failure::new(
        Kind::Partial,
        what,
        format!("line {line}: {reason}"),
        hint,
    ))
}

impl<'a> Reader<'a> {
    fn new(source: &Source, queue: &'a Queue, state: &State, takes_jobs: bool) -> Self {
        Self {
            name: source.name.clone(),
            queue,
            takes_jobs,
            run: state.run.clone(),
            done: state.done,
            checksum: 0,
            notes: Notes::default(),
        }
    }

    /// Validates all records, and returns the number of messages to send.
    fn check(
        &mut self,
        source: &mut Source,
        sender: &Sender,
        checkpoint: &Checkpoint,
    ) -> Result<u64, Failure> {
        let mut count = 0;
        let mut done_checksum = 0;
        source.for_each(|at, record| {
            match self.message(at, record)? {
                Some(_) => count += 1,
                None => done_checksum = self.checksum,
            }
            sender.check_interrupt()
        })?;

        checkpoint.check_done(done_checksum)?;
        Ok(count)
    }

    /// Sends each message as a dry run, and fails like the real import if the server would reject any.
    fn rehearse(&mut self, source: &mut Source, sender: &mut Sender) -> Result<(), Failure> {
        let mut refused = Vec::new();
        let read = source.for_each(|at, record| {
            if let Some(outgoing) = self.message(at, record)? {
                let reason = rehearse(sender, self.queue, &outgoing)?;
                refused.extend(reason.map(|reason| Refusal {
                    line: at.line,
                    reason,
                }));
            }
            sender.check_interrupt()
        });

        match read {
            Err(failure) if failure.is_unknown_action() => {
                complain("note: this server cannot check a dry run, so it may still refuse messages");
                Ok(())
            }
            read => read.and(partial(self.queue, &refused).map_or(Ok(()), Err)),
        }
    }

    fn warnings(&self) -> Vec<String> {
        let notes = self.notes.0.iter();
        notes
            .map(|(note, count)| format!("{note} ({})", counted(count, "message")))
            .collect()
    }

    /// Converts a record to a message. Returns `None` if an earlier run has already processed the record.
    fn message(
        &mut self,
        at: Position,
        record: Map<String, Value>,
    ) -> Result<Option<OutgoingMessage>, Failure> {
        let text = serde_json::to_vec(&record).expect("plain values always encode");
        self.checksum = crc32c::crc32c_append(self.checksum, &text);

        if at <= self.done {
            return Ok(None);
        }

        let Position { line, index } = at;
        let queue = self.queue;
        let deduplication_id = match index {
            0 => format!("{}-{line}", self.run),
            _ => format!("{}-{line}-{index}", self.run),
        };

        let outgoing = fields::outgoing(record, queue.is_fifo, &deduplication_id, &mut self.notes);
        let mut outgoing = outgoing.and_then(|outgoing| queue.check_size(outgoing));
        if let Ok(outgoing) = &mut outgoing
            && !self.takes_jobs
            && outgoing.job.take().is_some()
        {
            self.notes
                .add("AWS has no jobs, so a job arrives as a plain message");
        }

        outgoing.map(Some).map_err(|cause| {
            let which = if index == 0 {
                String::new()
            } else {
                format!("message {} on ", index + 1)
            };
            let what = format!(
                "{which}line {line} of {} is not a valid message for {}",
                self.name, queue.name
            );
            Failure::new(Kind::Usage, what, cause, format!("correct or remove it; {FORM}"))
        })
    }
}

impl Batches<'_> {
    fn send_all(&mut self, source: &mut Source, reader: &mut Reader<'_>) -> Result<(), Failure> {
        reader.checksum = 0;
        let read = source.for_each(|at, record| {
            if let Some(outgoing) = reader.message(at, record)? {
                self.positions.push((at, reader.checksum));
                self.waiting.push(outgoing);
            }
            self.send_while(BATCH as usize)
        });

        match read.and_then(|()| self.send_while(1)) {
            Ok(()) => self.checkpoint.finish(),
            Err(failure) if self.checkpoint.is_kept() => Err(failure),
            Err(failure) => {
                let answered = self.sent + self.checkpoint.state.refused.len() as u64;
                let hint = format!(
                    "import the rest: the first {answered} are done, and the same command would send them again"
                );
                Err(Failure { hint, ..failure })
            }
        }
    }

    /// Sends batches as long as at least `waiting_min` messages are buffered.
    fn send_while(&mut self, waiting_min: usize) -> Result<(), Failure> {
        while self.waiting.len() >= waiting_min {
            self.sender.check_interrupt()?;
            let batch: Vec<_> = self.waiting.drain(..batch_length(&self.waiting)).collect();
            let answers = deliver(&mut self.sender, self.queue, &batch)?;

            let mut done = (Position::default(), 0);
            let mut refused = Vec::new();
            for (at, answer) in self.positions.drain(..batch.len()).zip(answers) {
                done = at;
                self.sent += u64::from(answer.is_none());
                refused.extend(answer.map(|reason| Refusal {
                    line: at.0.line,
                    reason,
                }));
            }

            self.checkpoint.advance(done, refused)?;
            self.progress.set_done(self.sent);
        }
        Ok(())
    }
}
