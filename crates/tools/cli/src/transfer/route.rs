//! The transfer loop of `holdfast move`: receive, send, and only then delete. A message is always in at least one of
//! the two queues.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::arguments::Move;
use super::delayed::{DelayedMessages, Delays};
use super::exported_job::ExportedJob;
use super::jobs::record::{Record, dead_letter_source, job_id};
use super::jobs::submission::deliver;
use super::outgoing::{OutgoingMessage, batch_length};
use super::pace::Pace;
use super::sender::{BATCH, HIDDEN_SECONDS, Queue, Sender, interrupted};
use crate::connection::member::Member;
use crate::connection::session::{account_of, name_of};
use crate::connection::sqs_message::{SqsMessage, handles};
use crate::display::output::complain;
use crate::display::progress::Progress;
use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, Kind};

/// Minimum interval between two receives from an empty queue. Some servers respond to a long poll immediately.
const EMPTY_POLL: Duration = Duration::from_millis(500);

/// Maximum delay that SendMessage accepts.
const DELAY_SECONDS_MAX: u64 = 900;

/// Progress of a move, shared by all lanes (parallel threads).
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Number of messages counted against the move's limit: already received, or reserved for a lane's next receive.
    claimed: u64,
    pub(super) moved: u64,
    /// Number of messages that were sent but not deleted in time, and are therefore in both queues.
    pub(super) doubled: u64,
    /// Messages that cannot move to the destination, by message id. They stay in the source queue.
    pub(super) refused: BTreeMap<String, Refusal>,
    /// The first failure of any lane, which also stops the other lanes.
    failure: Option<Failure>,
}

#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) receipt_handle: Member,
    pub(super) reason: String,
}

/// The connections of one lane: a thread that moves one batch at a time.
pub(super) struct Lane {
    pub(super) from: Sender,
    /// Connection to the destination. `None` if `from` is used for both queues.
    pub(super) to: Option<Sender>,
}

impl Lane {
    pub(super) fn to(&mut self) -> &mut Sender {
        self.to.as_mut().unwrap_or(&mut self.from)
    }
}

/// Settings and state shared by all lanes of a move.
pub(super) struct Route<'a> {
    source: &'a Queue,
    target: &'a Queue,
    /// Maximum number of messages to receive.
    limit: u64,
    /// Maximum number of messages to move, including delayed ones.
    total: u64,
    /// Name of the destination, if the source is its dead-letter queue. Dead letters of other queues then stay.
    owner: Option<String>,
    /// Whether a job also moves if it loses its options, because either server does not know jobs or this job.
    may_lose_options: bool,
    is_following: bool,
    pace: Pace,
    done: Mutex<Tally>,
    progress: Progress,
}

impl<'a> Route<'a> {
    pub(super) fn new(
        [source, target]: [&'a Queue; 2],
        total: Option<u64>,
        owner: Option<String>,
        arguments: &Move,
    ) -> Self {
        let limit = arguments.limit.or((!arguments.follow).then_some(source.visible));
        Self {
            source,
            target,
            limit: limit.unwrap_or(u64::MAX),
            total: total.unwrap_or(u64::MAX),
            owner,
            may_lose_options: arguments.yes,
            is_following: arguments.follow,
            pace: Pace::new(arguments.rate),
            done: Mutex::default(),
            progress: Progress::new("moving", total.unwrap_or(0), arguments.common.json),
        }
    }

    /// Runs each lane on its own thread until no message can be received, and then moves the delayed messages. Returns
    /// the totals and the first failure, if any.
    pub(super) fn run_lanes(
        self,
        lanes: &mut [Lane],
        delayed: Option<DelayedMessages>,
    ) -> (Tally, Option<Failure>) {
        thread::scope(|scope| {
            for lane in &mut *lanes {
                scope.spawn(|| {
                    if let Err(failure) = self.drive(lane) {
                        self.done.lock().failure.get_or_insert(failure);
                    }
                });
            }
        });

        let mut failure = self.done.lock().failure.take();
        if let (None, Some(delayed)) = (&failure, delayed) {
            failure = self.move_delayed(&mut lanes[0], delayed).err();
        }

        let done = self.done.into_inner();
        (done, failure)
    }

    /// Reserves part of the move's limit for a lane's next receive, and returns the number of messages reserved. Zero
    /// means that the lane must stop.
    fn claim(&self) -> u64 {
        let mut done = self.done.lock();
        if done.failure.is_some() || self.is_blocked(&done) {
            return 0;
        }

        let most = (self.limit - done.claimed).min(BATCH).min(self.pace.at_once());
        done.claimed += most;
        most
    }

    /// Returns whether a FIFO destination has rejected a message. The move then stops, so that later messages of the
    /// group cannot overtake it.
    fn is_blocked(&self, done: &Tally) -> bool {
        self.target.is_fifo && !done.refused.is_empty()
    }

    /// Moves messages until there are no more for this lane.
    fn drive(&self, lane: &mut Lane) -> Result<(), Failure> {
        loop {
            let claimed = self.claim();
            if claimed == 0 {
                return Ok(());
            }
            if lane.from.interrupt.is_requested() {
                return if self.is_following {
                    Ok(())
                } else {
                    Err(interrupted())
                };
            }

            let began = Instant::now();
            let messages = self
                .tolerate_outage(lane.from.receive(self.source, claimed))?
                .unwrap_or_default();
            if messages.is_empty() && !self.is_following {
                return Ok(());
            }

            self.done.lock().claimed -= claimed.saturating_sub(messages.len() as u64);
            if messages.is_empty() {
                thread::sleep(EMPTY_POLL.saturating_sub(began.elapsed()));
                self.pace.restart(self.done.lock().moved);
            } else {
                self.move_messages(lane, messages)?;
            }

            let moved = self.done.lock().moved;
            self.progress.set_done(moved);
            self.pace.rest(moved, &lane.from.interrupt);
        }
    }

    /// Sends the received messages, deletes the messages that the destination acknowledged, and releases the unsent
    /// messages back to the source.
    fn move_messages(&self, lane: &mut Lane, mut messages: Vec<SqsMessage>) -> Result<(), Failure> {
        let mut sent = Vec::new();
        let mut result = Ok(());
        while result.is_ok() && !messages.is_empty() && !self.is_blocked(&self.done.lock()) {
            match self.tolerate_outage(self.forward(lane, &mut messages, &mut sent, &Delays::new())) {
                Ok(Some(())) => {}
                Ok(None) if lane.from.interrupt.is_requested() => break,
                // Keep the messages hidden while retrying, because repeated receives would move them to the source's
                // dead-letter queue.
                Ok(None) => lane.from.hide(
                    self.source,
                    handles(&sent).chain(handles(&messages)),
                    HIDDEN_SECONDS,
                ),
                Err(failure) => result = Err(failure),
            }
        }

        self.done.lock().moved += sent.len() as u64;
        let deleted = self.tolerate_outage(lane.from.delete(self.source, &sent));
        lane.from.release(self.source, handles(&messages));
        let doubled = deleted?.unwrap_or(sent.len() as u64);
        self.done.lock().doubled += doubled;
        result
    }

    /// Sends the delayed messages, and deletes those that the destination acknowledged.
    fn move_delayed(&self, lane: &mut Lane, mut delayed: DelayedMessages) -> Result<(), Failure> {
        loop {
            let max = self
                .total
                .saturating_sub(self.done.lock().moved)
                .min(self.pace.at_once());
            if max == 0 || self.is_blocked(&self.done.lock()) {
                return Ok(());
            }

            lane.from.check_interrupt()?;
            let Some((mut messages, delays)) = delayed.next_batch(&lane.from, max)? else {
                return Ok(());
            };

            let mut sent = Vec::new();
            let mut result = Ok(());
            while result.is_ok() && !messages.is_empty() && !self.is_blocked(&self.done.lock()) {
                result = self.forward(lane, &mut messages, &mut sent, &delays);
            }

            self.done.lock().moved += sent.len() as u64;
            let doubled = delayed.delete(&lane.from, &sent, &delays)?;
            self.done.lock().doubled += doubled;
            result?;

            let moved = self.done.lock().moved;
            self.progress.set_done(moved);
            self.pace.rest(moved, &lane.from.interrupt);
        }
    }

    /// Sends the leading messages that fit into one batch to the destination, and moves the acknowledged messages to
    /// `sent`.
    fn forward(
        &self,
        lane: &mut Lane,
        messages: &mut Vec<SqsMessage>,
        sent: &mut Vec<SqsMessage>,
        delays: &Delays,
    ) -> Result<(), Failure> {
        // Put at most one message of each FIFO group in a batch. Another server may reject a message that the source
        // accepted, and later messages of the group would then overtake the rejected one. Any server may reject a job.
        let is_remote = lane.to.is_some();
        let mut outgoing: Vec<OutgoingMessage> = Vec::with_capacity(messages.len());

        for message in messages.iter() {
            let may_overtake = |one: &OutgoingMessage| {
                let mut at_risk = outgoing.iter().filter(|other| is_remote || other.job.is_some());
                self.target.is_fifo
                    && at_risk.any(|other| other.entry.message_group_id == one.entry.message_group_id)
            };

            let record = Record::fetch(&mut lane.from, self.source, message.clone())?;
            match self.to_send(lane, record, delays) {
                Ok(one) if may_overtake(&one) => break,
                Ok(one) => outgoing.push(one),
                Err(reason) if outgoing.is_empty() => {
                    self.refuse(&messages.remove(0), reason);
                    return Ok(());
                }
                // End the batch here. The next call starts with the invalid message, and records the rejection.
                Err(_) => break,
            }
        }

        outgoing.truncate(batch_length(&outgoing));
        let answers = deliver(lane.to(), self.target, &outgoing)?;
        for (message, answer) in messages.drain(..outgoing.len()).zip(answers) {
            match answer {
                Some(reason) => self.refuse(&message, reason),
                None => {
                    // Clear any rejection from an earlier attempt, so that the message is counted only once.
                    let mut done = self.done.lock();
                    let earlier = done.refused.remove(message.message_id.text());
                    done.claimed -= u64::from(earlier.is_some());
                    sent.push(message);
                }
            }
        }
        Ok(())
    }

    /// Builds the outgoing copy of a message, or returns the reason why the message must stay.
    ///
    /// The deduplication id is derived from the message id. A FIFO queue thus drops a message that is sent again because
    /// this process was killed before the delete. A message that re-enters the source later has a new id, and is
    /// accepted.
    fn to_send(&self, lane: &mut Lane, record: Record, delays: &Delays) -> Result<OutgoingMessage, String> {
        let Record { message, job } = record;
        let origin = dead_letter_source(&message);
        if let Some(origin) = &origin
            && self.owner.as_ref().is_some_and(|owner| owner != origin)
        {
            return Err(format!("it is a dead letter of {origin}"));
        }

        let id = message.message_id.text();
        let mut outgoing =
            OutgoingMessage::from_received(&message, self.target.is_fifo, &format!("move-{id}"))?;
        if job_id(&message).is_some() {
            outgoing.job = self.to_submit(lane, job, origin.as_deref())?;
        }

        match delays.get(id).map(|delay| delay.seconds) {
            None => {}
            // A FIFO queue has one delay for all messages, so the destination's replaces the source's.
            Some(_) if self.target.is_fifo && self.source.is_fifo => {}
            Some(seconds) if self.target.is_fifo || seconds > DELAY_SECONDS_MAX => {
                return Err(format!(
                    "it is delayed for another {seconds} s, and its copy would be visible earlier"
                ));
            }
            Some(seconds) => outgoing.entry.delay_seconds = Some(seconds),
        }

        self.target.check_size(outgoing)
    }

    /// Returns the options with which a job from the queue `origin` is submitted, `None` if its message is sent instead,
    /// or the reason why the job must stay.
    fn to_submit(
        &self,
        lane: &mut Lane,
        job: Option<ExportedJob>,
        origin: Option<&str>,
    ) -> Result<Option<ExportedJob>, String> {
        let takes_jobs = lane.to().may_have_jobs();
        if !self.may_lose_options && (job.is_none() || !takes_jobs) {
            return Err(
                "it is a job, whose copy would lose its options and any steps; pass --yes to accept that"
                    .to_owned(),
            );
        }
        let Some(job) = job else {
            return Ok(takes_jobs.then(ExportedJob::default));
        };
        let Some(origin) = origin else {
            return Err("it is an unfinished job, whose deletion would count as its success".to_owned());
        };

        // Sending a dead letter to its own queue replays the job, with its options and steps.
        let is_one_account =
            lane.to.is_none() && account_of(&self.source.url) == account_of(&self.target.url);
        if is_one_account && name_of(&self.target.url) == origin {
            return job.expiry().map_or(Ok(None), Err);
        }
        job.obstacle().map_or_else(|| Ok(takes_jobs.then_some(job)), Err)
    }

    fn refuse(&self, message: &SqsMessage, reason: String) {
        let id = message.message_id.text();
        let mut done = self.done.lock();
        if self.is_following && !done.refused.contains_key(id) {
            complain(format_args!(
                "warning: message {} stays in {}: {}",
                escape(id),
                self.source.name,
                escape(&reason)
            ));
        }

        let receipt_handle = message.receipt_handle.clone();
        let again = done.refused.insert(
            id.to_owned(),
            Refusal {
                receipt_handle,
                reason,
            },
        );
        // A rejected message that was received again must not use up the limit twice.
        done.claimed -= u64::from(again.is_some());
    }

    /// With `--follow`, prints a warning and returns `None` if the server is unavailable or throttling, so that the
    /// move continues.
    fn tolerate_outage<T>(&self, answer: Result<T, Failure>) -> Result<Option<T>, Failure> {
        match answer {
            Err(failure) if self.is_following && failure.kind == Kind::Unavailable => {
                complain(format_args!(
                    "warning: {}: {}",
                    failure.what,
                    escape(&failure.cause)
                ));
                Ok(None)
            }
            answered => answered.map(Some),
        }
    }
}
