//! The events that a job can wait for, and the stored form of a wait. Add new variants at the end.

use serde::{Deserialize, Serialize};
use types::{Timestamp, WallTime};

use super::{EventSource, PartKey, PartName, PartType};

/// An event that a job can wait for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitFor {
    /// No event: the wait ends only when its timeout passes, as for a sleep.
    Time,
    /// The signal with the wait's name. After a timeout, the signal is closed and a late signal is rejected.
    Signal,
    /// The end of all children whose names begin with the wait's name and a dot, or of all children if no child has
    /// such a name.
    Children,
    /// The end of all children named `<wait name>.<digits>`. This variant and the variants below require feature level
    /// 23.
    Gather,
    /// The signal with this name, which can still be sent after the wait times out.
    SignalOf(PartName),
    /// Free capacity in the account, for a step result of this many bytes, or for a child if the value is 0. The wait
    /// adds no workflow record: after the timeout, the job tries again.
    Room(u32),
    /// The end of the backoff of the step with the wait's name. The wait has no timeout, and adds no workflow record.
    /// This variant and the next require feature level 26.
    Retry,
    /// The next message of this channel of the job's inbox.
    Message(PartName),
    /// The first message or signal from these sources. This variant and the next require feature level 27.
    Select(Vec<EventSource>),
    /// The end of the job's children, which the wait cancels, and of the cancelled jobs below them. The wait adds no
    /// workflow record.
    CancelledChildren,
}

impl WaitFor {
    /// The names that clients see.
    pub const NAMES: [&'static str; 7] = ["time", "signal", "children", "room", "retry", "message", "select"];

    /// Returns the name that clients see.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Time => "time",
            Self::Signal | Self::SignalOf(_) => "signal",
            Self::Children | Self::Gather | Self::CancelledChildren => "children",
            Self::Room(_) => "room",
            Self::Retry => "retry",
            Self::Message(_) => "message",
            Self::Select(_) => "select",
        }
    }
}

/// A wait of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// The event that ends the wait.
    pub target: WaitFor,
    /// The wait's name.
    pub name: PartName,
    /// The wait's timeout.
    pub seconds: u32,
}

impl Wait {
    /// Returns the key of the part that records the wait's timeout, or `None` for a wait that leaves no
    /// record. For `WaitFor::Signal`, the signal and the timeout share one key, so only the first is recorded.
    pub fn timeout_key(&self) -> Option<PartKey> {
        let kind = match self.target {
            WaitFor::Signal => PartType::Signal,
            WaitFor::Time
            | WaitFor::Children
            | WaitFor::Gather
            | WaitFor::SignalOf(_)
            | WaitFor::Message(_)
            | WaitFor::Select(_) => PartType::Timer,
            WaitFor::Room(_) | WaitFor::Retry | WaitFor::CancelledChildren => return None,
        };
        let name = self.name.clone();
        Some(PartKey { kind, name })
    }

    /// Returns the key of the awaited signal, if the wait is for a signal.
    pub fn signal_key(&self) -> Option<PartKey> {
        let name = match &self.target {
            WaitFor::Signal => self.name.clone(),
            WaitFor::SignalOf(name) => name.clone(),
            WaitFor::Time
            | WaitFor::Children
            | WaitFor::Gather
            | WaitFor::Room(_)
            | WaitFor::Retry
            | WaitFor::Message(_)
            | WaitFor::Select(_)
            | WaitFor::CancelledChildren => return None,
        };
        let kind = PartType::Signal;
        Some(PartKey { kind, name })
    }

    /// Returns the channel, if the wait is for a message.
    pub const fn channel(&self) -> Option<&PartName> {
        if let WaitFor::Message(channel) = &self.target {
            Some(channel)
        } else {
            None
        }
    }

    /// Returns the channels and signals of a select, and nothing for any other wait.
    pub fn selected_sources(&self) -> &[EventSource] {
        if let WaitFor::Select(sources) = &self.target {
            sources
        } else {
            &[]
        }
    }

    /// Returns the channels from which the wait may take a message.
    pub fn channels(&self) -> impl Iterator<Item = &PartName> {
        let sources = self.selected_sources().iter();
        let selected = sources.filter(|source| matches!(source, EventSource::Channel(_)));
        selected.map(EventSource::name).chain(self.channel())
    }

    /// Returns the signals that a select names.
    pub fn selected_signals(&self) -> impl Iterator<Item = &PartName> {
        let sources = self.selected_sources().iter();
        let selected = sources.filter(|source| matches!(source, EventSource::Signal(_)));
        selected.map(EventSource::name)
    }

    /// Returns whether the wait uses up the event that ends it, as a wait for a message and a select do.
    pub const fn takes_event(&self) -> bool {
        matches!(self.target, WaitFor::Message(_) | WaitFor::Select(_))
    }

    /// Returns whether the wait may take an event from `source`.
    pub fn takes_event_from(&self, source: &EventSource) -> bool {
        let is_own_channel = matches!(source, EventSource::Channel(name) if self.channel() == Some(name));
        is_own_channel || self.selected_sources().contains(source)
    }

    /// Returns the key of the part that records the wait's event, if the wait takes an event.
    pub fn message_key(&self) -> Option<PartKey> {
        self.takes_event().then(|| PartKey {
            kind: PartType::Message,
            name: self.name.clone(),
        })
    }

    /// Returns whether the wait is for the retry of a step.
    pub const fn is_for_retry(&self) -> bool {
        matches!(self.target, WaitFor::Retry)
    }

    /// Returns whether the wait can add a workflow record. Any other wait is stored only while its job is suspended.
    pub const fn leaves_record(&self) -> bool {
        !self.is_for_room() && !self.is_for_retry() && !self.is_for_cancelled_children()
    }

    /// Returns whether the wait's target requires feature level 27.
    pub const fn needs_safe_defaults(&self) -> bool {
        matches!(self.target, WaitFor::Select(_) | WaitFor::CancelledChildren)
    }

    /// Returns whether the wait cancels the job's children, and waits for their end.
    pub const fn is_for_cancelled_children(&self) -> bool {
        matches!(self.target, WaitFor::CancelledChildren)
    }

    /// Returns whether the wait's target or one of its names requires feature level 26.
    pub fn needs_workflows_3(&self) -> bool {
        self.is_for_retry()
            || self.channel().is_some()
            || self.name.is_wide()
            || matches!(&self.target, WaitFor::SignalOf(signal) if signal.is_wide())
    }

    /// Returns whether the wait is for capacity.
    pub const fn is_for_room(&self) -> bool {
        matches!(self.target, WaitFor::Room(_))
    }

    /// Returns the number of bytes needed, if the wait is for capacity.
    pub const fn room_bytes(&self) -> Option<u32> {
        if let WaitFor::Room(bytes) = self.target {
            Some(bytes)
        } else {
            None
        }
    }

    /// Returns whether the wait is for children.
    pub(crate) const fn is_for_children(&self) -> bool {
        matches!(
            self.target,
            WaitFor::Children | WaitFor::Gather | WaitFor::CancelledChildren
        )
    }
}

/// A wait that has begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingWait {
    /// The wait.
    pub wait: Wait,
    /// Time at which the wait began.
    pub since: WallTime,
}

impl PendingWait {
    /// Returns the time at which the wait times out.
    pub const fn until(&self) -> WallTime {
        self.since.plus_seconds(self.wait.seconds)
    }
}

/// A job's concurrent waits, with the time on both clocks at which the waits were stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WaitSet {
    /// The waits, earliest deadline first.
    pub(crate) waits: Vec<PendingWait>,
    /// Wall clock time at which the waits were stored.
    pub(crate) wall: WallTime,
    /// State clock time at which the waits were stored.
    pub(crate) at: Timestamp,
}
