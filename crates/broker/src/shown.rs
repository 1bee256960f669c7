//! Lets looks at the whole state share one copy of it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use job_core::Picture;
use queue_core::{PartitionSnapshot, QueueView};
use types::LogIndex;

use crate::request::Shown;

/// What was shown last of the whole state. A copy takes time for each queue, and any number of looks can come in one step: callers
/// take turns, but one that leaves does not take its look back.
#[derive(Debug, Default)]
pub(crate) struct LastShown {
    pub(crate) queues: Last<(LogIndex, Duration), Vec<QueueView>>,
    pub(crate) state: Last<LogIndex, PartitionSnapshot>,
    pub(crate) jobs: Last<LogIndex, Picture>,
}

/// A copy with the moment that it shows, for as long as somebody else holds it.
#[derive(Debug)]
pub(crate) struct Last<M, T>(Option<(M, Weak<T>)>);

impl<M, T> Default for Last<M, T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<M: PartialEq, T> Last<M, T> {
    pub(crate) fn at(&mut self, moment: M, copy: impl FnOnce() -> T) -> Shown<T> {
        let last = self.0.as_ref().filter(|(of, _)| *of == moment);
        let shown = last.and_then(|(_, shown)| shown.upgrade());
        let shown = shown.unwrap_or_else(|| Arc::new(copy()));
        self.0 = Some((moment, Arc::downgrade(&shown)));
        Shown(shown)
    }
}
