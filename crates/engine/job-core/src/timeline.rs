//! The compact encoding of a job's events. Each event has a kind, the time since the previous event, and optionally a
//! number and a word.
//!
//! ```text
//! u8 kind, and 64 if there is a number, and 128 if there is a word
//! varint milliseconds since the event before | varint number | u8 length | word
//! ```

use serde::{Deserialize, Serialize};
use types::WallTime;

use crate::Word;
use crate::limits::{EVENTS_MAX, FIRST_EVENTS};

/// Flag in an event's first byte that is set if the event has a nonzero number.
const HAS_NUMBER: u8 = 0x40;
/// Flag in an event's first byte that is set if the event has a word (a short name, such as a worker or an error code).
const HAS_WORD: u8 = 0x80;
const KIND: u8 = 0x3f;

/// An event in a job's timeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Event<'a> {
    /// The kind of event.
    pub kind: EventKind,
    /// Wall clock time of the event.
    pub at: WallTime,
    /// A number whose meaning depends on the kind, such as the attempt or the seconds of a wait. Otherwise 0.
    pub number: u64,
    /// A name whose meaning depends on the kind, such as the job's producer, its worker or an error code.
    pub word: Option<&'a str>,
}

/// Defines [`EventKind`], with each kind's stored number and public name.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $number:literal $name:literal,)+) => {
        /// The kinds of events. The numbers are stored, so never change a number, and add new kinds at the end.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum EventKind {
            $($(#[$doc])* $kind = $number,)+
        }

        impl EventKind {
            /// All kinds, by their numbers.
            pub const ALL: &[Self] = &[$(Self::$kind,)+];

            /// Returns the name that clients see.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)+
                }
            }
        }
    };
}

kinds! {
    /// The job was created, possibly long before it was submitted. The word is the producer's name.
    Created = 0 "job_created",
    /// An outbox published the job.
    OutboxPublished = 1 "outbox_published",
    /// The job was submitted directly. This event is implied, and not stored in the timeline.
    Enqueued = 2 "enqueued",
    /// The job was delivered to a worker. The number is the attempt, and the word is the worker's name, if any.
    Delivered = 3 "delivered",
    /// A worker reserved the storage key under which it will write the job's result.
    ResultReserved = 4 "result_reserved",
    /// A worker saved the job's result in its own storage.
    ResultSaved = 5 "result_saved",
    /// The job succeeded.
    Succeeded = 6 "succeeded",
    /// An attempt failed. The number is the attempt, and the word is the error code.
    Failed = 7 "failed",
    /// A retry was scheduled. The number is the delay in seconds, and the word is `step` for the retry of one step.
    RetryScheduled = 8 "retry_scheduled",
    /// A worker postponed the job. The number is the delay in seconds.
    Snoozed = 9 "snoozed",
    /// The worker's lease expired. The number is the attempt.
    LeaseExpired = 10 "lease_expired",
    /// A worker whose lease had expired returned before another worker got the job.
    LeaseRegained = 11 "lease_regained",
    /// The worker was requested to stop the job.
    CancelRequested = 12 "cancel_requested",
    /// The job was cancelled.
    Cancelled = 13 "cancelled",
    /// The job was quarantined. The word is the reason.
    Quarantined = 14 "quarantined",
    /// The job was replayed.
    Replayed = 15 "replayed",
    /// The job was discarded. The word is the reason.
    Discarded = 16 "discarded",
    /// The job's message was deleted, in the same commit as the job's success. Not stored.
    AckSent = 17 "ack_sent",
    /// A duplicate of the job was submitted. Counted, not stored.
    DuplicateSuppressed = 18 "duplicate_suppressed",
    /// A worker called with a lease that had ended. Counted, not stored.
    LateCallRejected = 19 "late_call_rejected",
    /// A client requested that the job run now, which ended its delay or wait.
    RunRequested = 20 "run_requested",
    /// The worker suspended the job. The number is the maximum wait in seconds, and the word is the type of wait.
    WaitStarted = 21 "wait_started",
    /// The job's suspension ended. The word is the reason.
    WaitEnded = 22 "wait_ended",
    /// The job restarted itself with a new payload. The number is the count of such continuations so far.
    Continued = 23 "continued",
    /// A run has left the job's recorded path. The number is the position in [`Job::path_changes`](crate::Job::path_changes),
    /// counted from 1.
    PathChanged = 24 "path_changed",
    /// A submission with `replace` gave the job a new payload and start time.
    Replaced = 25 "replaced",
    /// The job has failed for good, and its failure hook is due. The word is the reason.
    HookDue = 26 "on_failure_due",
    /// The failure hook has run.
    HookRan = 27 "on_failure_ran",
    /// The failure hook has failed, or was skipped. The word is the error code.
    HookFailed = 28 "on_failure_failed",
}

/// The bounded event history of a job: the first events, the latest events, and the number of events dropped in
/// between.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    bytes: Vec<u8>,
    left_out: u32,
}

impl Timeline {
    /// Appends an event. If the clock was set back, the event gets the time of the previous event.
    pub fn push(&mut self, kind: EventKind, at: WallTime, number: u64, word: Option<&Word>) {
        let mut count = 0;
        let mut last = WallTime::default();
        for event in self.iter() {
            count += 1;
            last = event.at;
        }

        let word = word.map(|word| &**word);
        let event = Event {
            kind,
            at,
            number,
            word,
        };
        put_event(&mut self.bytes, last, &event);

        if count == EVENTS_MAX {
            self.leave_out(FIRST_EVENTS);
            self.left_out = self.left_out.saturating_add(1);
        }
    }

    /// Removes the last event of a kind, and returns whether there was such an event. An older event that was dropped
    /// to make space is not restored.
    pub fn take_back(&mut self, kind: EventKind) -> bool {
        let of_kind = self.iter().enumerate().filter(|(_, event)| event.kind == kind);
        let last = of_kind.map(|(number, _)| number).last();
        last.into_iter().for_each(|number| self.leave_out(number));
        last.is_some()
    }

    /// Returns the events in their order.
    pub fn iter(&self) -> impl Iterator<Item = Event<'_>> {
        Self::read(&self.bytes)
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the events in these stored bytes.
    pub(crate) fn read(mut rest: &[u8]) -> impl Iterator<Item = Event<'_>> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let (&first, after) = rest.split_first()?;
            rest = after;
            at += take_varint(&mut rest)?;

            let number = match first & HAS_NUMBER {
                0 => 0,
                _ => take_varint(&mut rest)?,
            };
            let word = match first & HAS_WORD {
                0 => None,
                _ => Some(take_word(&mut rest)?),
            };

            let kind = *EventKind::ALL.get(usize::from(first & KIND))?;
            let at = WallTime::from_millis(at);
            Some(Event {
                kind,
                at,
                number,
                word,
            })
        })
    }

    /// Returns the latest delivery, which is the start of a running job's attempt. The event's word names the worker.
    pub fn last_delivery(&self) -> Option<Event<'_>> {
        Self::last_delivery_in(&self.bytes)
    }

    /// Returns the latest delivery in these stored bytes.
    pub(crate) fn last_delivery_in(bytes: &[u8]) -> Option<Event<'_>> {
        Self::read(bytes)
            .filter(|event| event.kind == EventKind::Delivered)
            .last()
    }

    /// Returns the number of events that were dropped from the middle of the timeline.
    pub const fn left_out(&self) -> u32 {
        self.left_out
    }

    fn leave_out(&mut self, number: usize) {
        let mut bytes = Vec::with_capacity(self.bytes.len());
        let mut last = WallTime::default();
        for (at, event) in self.iter().enumerate() {
            if at != number {
                put_event(&mut bytes, last, &event);
                last = event.at;
            }
        }
        self.bytes = bytes;
    }
}

fn put_event(out: &mut Vec<u8>, last: WallTime, event: &Event<'_>) {
    let has_number = if event.number > 0 { HAS_NUMBER } else { 0 };
    let has_word = if event.word.is_some() { HAS_WORD } else { 0 };
    out.push(event.kind as u8 | has_number | has_word);
    put_varint(out, event.at.as_millis().saturating_sub(last.as_millis()));
    if event.number > 0 {
        put_varint(out, event.number);
    }
    if let Some(word) = event.word {
        // The cast is lossless, because a word has at most 64 bytes.
        out.push(word.len() as u8);
        out.extend_from_slice(word.as_bytes());
    }
}

fn take_word<'a>(from: &mut &'a [u8]) -> Option<&'a str> {
    let (&length, rest) = from.split_first()?;
    let (word, rest) = rest.split_at_checked(usize::from(length))?;
    *from = rest;
    std::str::from_utf8(word).ok()
}

fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn take_varint(from: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = from.split_first()?;
        *from = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}
