//! The events that the owner reports for metrics. The owner itself does not depend on a metrics library.

use std::fmt::Debug;
use std::time::Duration;

use journal::Space;
use queue_core::{Command, EnqueuedMessage, Operations, Outcome, QueueError};

use crate::capacity::RefusedSenders;

/// The counters of one committed batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Commit {
    /// Commands in the batch.
    pub commands: u64,
    /// Bytes of the entry.
    pub entry_bytes: u64,
    /// Bytes that the journal wrote for the batch.
    pub journal_bytes: u64,
    /// Syncs that the batch waited for: 1, or 0 with syncs off.
    pub syncs: u64,
    /// Duration of the syncs, in nanoseconds.
    pub sync_nanos: u64,
    /// Number of times that a write had to wait for a new segment file.
    pub segments_waited_for: u64,
    /// Messages added.
    pub sent: u64,
    /// Messages handed out.
    pub received: u64,
    /// Messages deleted by a client.
    pub deleted: u64,
    /// Messages moved to a dead-letter queue.
    pub dead_lettered: u64,
    /// Messages of receives that were undone.
    pub given_back: u64,
}

impl Commit {
    /// Adds the outcome of one command to the counters.
    pub(crate) fn count(&mut self, command: &Command, outcome: &Result<Outcome, QueueError>) {
        match outcome {
            Ok(Outcome::Enqueued(results)) => {
                let added = |result: &Result<EnqueuedMessage, _>| {
                    result.as_ref().is_ok_and(|enqueued| enqueued.slot.is_some())
                };
                self.sent += results.iter().filter(|result| added(result)).count() as u64;
            }

            Ok(Outcome::Published(results)) => {
                self.sent += results
                    .iter()
                    .map(|one| u64::from(one.delivered + one.dead_lettered))
                    .sum::<u64>();
            }

            Ok(Outcome::Received(deliveries)) => self.received += deliveries.len() as u64,
            Ok(Outcome::Entries(results)) if matches!(command, Command::Delete { .. }) => {
                self.deleted += results.iter().filter(|result| result.is_ok()).count() as u64;
            }

            Ok(Outcome::Done) => {
                if let Command::GiveBack { handles, .. } = command {
                    self.given_back += handles.len() as u64;
                }
            }

            Ok(Outcome::Job(answer)) => {
                let is_done = matches!(command, Command::Job { call, .. } if call.is_success())
                    || matches!(command, Command::Succeed { .. });
                self.deleted += u64::from(is_done && answer.refused.is_none());
            }

            Ok(
                Outcome::Entries(_)
                | Outcome::Queue(_)
                | Outcome::Moved(_)
                | Outcome::Restored(_)
                | Outcome::Schedule(_)
                | Outcome::Workflow(_),
            )
            | Err(_) => {}
        }
    }
}

/// A job event, as metrics count it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobCount {
    /// The job ended in the named state.
    Ended(&'static str),
    /// The job was quarantined. The value is one of the server's codes, or `worker` for a code that a worker chose.
    Quarantined(&'static str),
    /// The server discarded the job on its own, for this reason. The job also counts as ended.
    Dropped(&'static str),
    /// An attempt failed with the code `timeout`, reported by either the server or the worker.
    TimedOut,
    /// The job got a new workflow part of the named type, such as a step or a child.
    Part(&'static str),
    /// The job started waiting. The value names the kind of thing that the job waits for.
    Wait(&'static str),
    /// A run of the job has left its recorded path.
    PathChanged,
    /// The job was submitted again.
    Repeated,
    /// A worker called with a lease that had ended.
    LateCall,
    /// A handler's run ended (succeeded, failed or continued) this many milliseconds after the job's delivery.
    Ran(u64),
    /// An outcome of schedule ticks (`submitted`, `missed`, `overlap` or `refused`), and the number of ticks with that
    /// outcome.
    Ticks(&'static str, u64),
}

/// A receiver of events from the commit thread. Methods must not block. Every method does nothing by default, so an
/// implementation overrides only the events that it counts.
pub trait Observer: Debug + Send + Sync {
    /// Called after a batch was committed and applied.
    fn committed(&self, _commit: &Commit) {}
    /// Called for each job event.
    fn job(&self, _count: JobCount) {}
    /// Reports the memory that jobs use, and the period for which a repeated submission is recognised.
    fn ledger(&self, _bytes: usize, _remembered: Duration) {}
    /// Reports the number of parked long polls.
    fn parked(&self, _polls: usize) {}
    /// Called when a message is received for the first time, with the milliseconds since it was sent.
    fn delivered(&self, _waited_millis: u64) {}
    /// Called when a snapshot starts, with the time for which the owner was blocked.
    fn snapshot_begun(&self, _pause: Duration) {}
    /// Called when a snapshot has become durable.
    fn snapshot(&self, _bytes: u64, _seconds: f64) {}
    /// Reports the bytes of contents that were copied forward out of an old segment.
    fn copied(&self, _bytes: u64) {}
    /// Reports the number of damaged contents that were found.
    fn damaged(&self, _contents: u64) {}
    /// Reports the bytes of memory used to cache contents that are also on disk.
    fn cached(&self, _bytes: usize) {}
    /// Reports the free disk space, whether the space is below the reserve, and the senders that are rejected.
    fn disk_space(&self, _space: Space, _is_short: bool, _refused: RefusedSenders) {}
    /// Reports the new operator settings. Called before the operator's request gets its reply.
    fn operated(&self, _operations: &Operations) {}
}

/// An [`Observer`] that ignores all events.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoObserver;

impl Observer for NoObserver {}
