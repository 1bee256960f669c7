//! The past waits of a workflow, read from its timeline, and the effect of running a job now. These values are derived
//! for display, and do not affect behaviour.

use super::{Job, State};
use crate::limits::FIRST_EVENTS;
use crate::{Event, EventKind, WaitFor};

/// The type of a workflow's wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitType {
    /// A wait for a time.
    Sleep,
    /// A wait for a signal.
    Signal,
    /// A wait for a message of the inbox.
    Message,
    /// A wait for the first of several signals and messages.
    Select,
    /// A wait for children.
    Children,
    /// The backoff of a step.
    Retry,
    /// A wait for capacity in the account.
    Room,
}

impl WaitType {
    /// All types, in the order of [`WaitFor::NAMES`].
    pub const ALL: [Self; 7] = [
        Self::Sleep,
        Self::Signal,
        Self::Children,
        Self::Room,
        Self::Retry,
        Self::Message,
        Self::Select,
    ];

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sleep => "sleep",
            Self::Signal => "signal",
            Self::Message => "message",
            Self::Select => "select",
            Self::Children => "children",
            Self::Retry => "retry",
            Self::Room => "room",
        }
    }

    /// Returns the outcome of a wait of this type whose time is over.
    pub const fn timeout_outcome(self) -> WaitOutcome {
        match self {
            Self::Sleep | Self::Retry | Self::Room => WaitOutcome::Elapsed,
            Self::Signal | Self::Message | Self::Select | Self::Children => WaitOutcome::TimedOut,
        }
    }

    /// Returns the type that the word of a wait's event names.
    fn from_event(event: &Event<'_>) -> Option<Self> {
        let position = WaitFor::NAMES.iter().position(|name| event.word == Some(*name))?;
        Some(Self::ALL[position])
    }
}

impl From<&WaitFor> for WaitType {
    fn from(target: &WaitFor) -> Self {
        match target {
            WaitFor::Time => Self::Sleep,
            WaitFor::Signal | WaitFor::SignalOf(_) => Self::Signal,
            WaitFor::Children | WaitFor::Gather | WaitFor::CancelledChildren => Self::Children,
            WaitFor::Room(_) => Self::Room,
            WaitFor::Retry => Self::Retry,
            WaitFor::Message(_) => Self::Message,
            WaitFor::Select(_) => Self::Select,
        }
    }
}

/// The outcome of a workflow's wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitOutcome {
    /// A signal or a message arrived.
    Received,
    /// A sleep or a backoff came to its end.
    Elapsed,
    /// The wait's time was over before the awaited event.
    TimedOut,
    /// The awaited children ended, or the job woke to check for capacity.
    Ended,
    /// The job was cancelled, discarded or quarantined during the wait.
    Cancelled,
}

impl WaitOutcome {
    /// All outcomes.
    pub const ALL: [Self; 5] = [
        Self::Received,
        Self::Elapsed,
        Self::TimedOut,
        Self::Ended,
        Self::Cancelled,
    ];

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Received => "received",
            Self::Elapsed => "elapsed",
            Self::TimedOut => "timed_out",
            Self::Ended => "ended",
            Self::Cancelled => "cancelled",
        }
    }
}

/// A period in which a workflow was suspended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Suspension<'a> {
    /// The type of the wait with the earliest deadline. The timeline does not record the job's other waits.
    pub first_wait: WaitType,
    /// The event that began the period. Its number is the seconds until the earliest deadline.
    pub start: Event<'a>,
    /// The event that ended the period, or `None` if the job is still suspended.
    pub end: Option<Event<'a>>,
}

impl Suspension<'_> {
    /// Returns the type and the outcome of the wait that ended the period.
    pub fn ending(&self) -> Option<(WaitType, WaitOutcome)> {
        let end = self.end.as_ref()?;
        if end.kind != EventKind::WaitEnded {
            return Some((self.first_wait, WaitOutcome::Cancelled));
        }

        // The event of a timeout does not name its wait, but the earliest deadline passes first.
        let Some(cause) = WaitType::from_event(end) else {
            return Some((self.first_wait, self.first_wait.timeout_outcome()));
        };
        let outcome = match cause {
            WaitType::Signal | WaitType::Message | WaitType::Select => WaitOutcome::Received,
            WaitType::Sleep | WaitType::Retry => WaitOutcome::Elapsed,
            WaitType::Children | WaitType::Room => WaitOutcome::Ended,
        };
        Some((cause, outcome))
    }
}

/// The effect of running one job now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunEffect {
    /// The job's delay, backoff or snooze ends, and so does the hold of its group.
    MakesDue,
    /// The backoffs of the job's steps end, and the job's other waits go on.
    RetriesStep,
    /// The job checks again for the capacity or the cancelled children that it waits for.
    ChecksAgain,
    /// The job's sleep ends early.
    EndsSleep,
    /// The wait for a signal times out.
    TimesOutSignal,
    /// The wait for a message times out.
    TimesOutMessage,
    /// The select times out.
    TimesOutSelect,
    /// The wait for children times out.
    TimesOutChildren,
}

impl RunEffect {
    /// All effects.
    pub const ALL: [Self; 8] = [
        Self::MakesDue,
        Self::RetriesStep,
        Self::ChecksAgain,
        Self::EndsSleep,
        Self::TimesOutSignal,
        Self::TimesOutMessage,
        Self::TimesOutSelect,
        Self::TimesOutChildren,
    ];

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::MakesDue => "makes_due",
            Self::RetriesStep => "retries_step",
            Self::ChecksAgain => "checks_again",
            Self::EndsSleep => "ends_sleep",
            Self::TimesOutSignal => "times_out_signal",
            Self::TimesOutMessage => "times_out_message",
            Self::TimesOutSelect => "times_out_select",
            Self::TimesOutChildren => "times_out_children",
        }
    }
}

impl Job {
    /// Returns the periods in which the job was suspended, oldest first, as far as the timeline has kept both ends.
    pub fn suspensions(&self) -> Vec<Suspension<'_>> {
        let events: Vec<_> = self.events.iter().collect();
        let last_before_gap = (self.events.left_out() > 0).then_some(FIRST_EVENTS - 1);

        let mut suspensions = Vec::new();
        for (position, event) in events.iter().enumerate() {
            if event.kind == EventKind::WaitStarted
                && Some(position) != last_before_gap
                && let Some(first_wait) = WaitType::from_event(event)
            {
                suspensions.push(Suspension {
                    first_wait,
                    start: *event,
                    end: events.get(position + 1).copied(),
                });
            }
        }
        suspensions
    }

    /// Returns the effect of running the job now, or `None` if the job is neither queued nor waiting.
    pub fn run_effect(&self) -> Option<RunEffect> {
        if !matches!(self.state, State::Queued | State::Waiting) {
            return None;
        }
        if self.awaits_retry() {
            return Some(RunEffect::RetriesStep);
        }

        Some(match self.awaited().map(|pending| &pending.wait.target) {
            None => RunEffect::MakesDue,
            Some(WaitFor::Retry) => RunEffect::RetriesStep,
            Some(WaitFor::Room(_) | WaitFor::CancelledChildren) => RunEffect::ChecksAgain,
            Some(WaitFor::Time) => RunEffect::EndsSleep,
            Some(WaitFor::Signal | WaitFor::SignalOf(_)) => RunEffect::TimesOutSignal,
            Some(WaitFor::Message(_)) => RunEffect::TimesOutMessage,
            Some(WaitFor::Select(_)) => RunEffect::TimesOutSelect,
            Some(WaitFor::Children | WaitFor::Gather) => RunEffect::TimesOutChildren,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_types_of_waits_are_in_the_order_of_their_stored_names() {
        let names = WaitType::ALL.map(|kind| kind.name().replace("sleep", "time"));
        assert_eq!(names, WaitFor::NAMES);
    }
}
