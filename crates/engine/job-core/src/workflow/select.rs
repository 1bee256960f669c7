//! The stored state of a wait for the first of several signals and messages.

use serde::{Deserialize, Serialize};

use super::PartName;

/// A channel of a job's inbox, or a signal. Add new variants at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventSource {
    /// The channel with this name.
    Channel(PartName),
    /// The signal with this name.
    Signal(PartName),
}

impl EventSource {
    /// Returns the name of the channel or signal.
    pub const fn name(&self) -> &PartName {
        let (Self::Channel(name) | Self::Signal(name)) = self;
        name
    }
}

/// The fields of a signal's record that a select needs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Arrival {
    /// Number of messages that the job's inbox had accepted before the signal, which orders the signal among them.
    pub(crate) messages_before: u64,
    /// Whether the signal has won a select, and so cannot win another.
    pub(crate) has_won: bool,
}
