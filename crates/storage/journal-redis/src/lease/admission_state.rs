//! The state that a session keeps between the checks for joining a log.

use std::time::Duration;

use crate::format::marks::{Marks, Safeguard};

/// A session's progress through the checks for joining a log.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// The log that this instance was admitted to, with the log's marks. The instance writes the marks again if Redis
    /// loses them.
    pub(super) admitted: Option<(u128, Marks)>,
    /// The safeguard that the server had at the last inspection.
    pub(super) found: Option<Safeguard>,
    /// The registry of a development log, and the time at which the registry last changed.
    pub(super) heartbeats: Option<(Vec<(u64, String)>, Duration)>,
}

impl Admission {
    pub(super) fn marks_of(&self, log: u128) -> Option<Marks> {
        let (admitted, marks) = self.admitted?;
        (admitted == log).then_some(marks)
    }

    pub(super) fn safeguard(&self) -> Option<Safeguard> {
        self.admitted.and_then(|(_, marks)| marks.safeguard)
    }
}
