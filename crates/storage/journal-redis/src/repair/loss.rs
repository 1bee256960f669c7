//! Recovery, on an operator's decision, after Redis has lost data that no instance can rewrite.

use std::io;

use tracing::warn;
use types::LogIndex;

use crate::contract::store::{Head, Store, StoreError};
use crate::format::key::Key;
use crate::format::tail::LogComparison;
use crate::lease::session::{POLL_INTERVAL, Role, Session, Stop};
use crate::log::segment::outage_error;
use crate::log::snapshot::{Upload, read_whole};

/// Number of segment numbers skipped after an accepted loss, so that the log continues beyond any position that an
/// instance has reached.
const SEGMENTS_SKIPPED: u32 = 1_000;

/// A callback that reads a whole segment from Redis. A missing segment reads as empty.
pub type ReadSegment<'a> = &'a mut dyn FnMut(u32) -> io::Result<Vec<u8>>;

/// The state with which the log continues after a loss.
#[derive(Debug)]
pub struct SalvagedState {
    /// The last entry applied to the state.
    pub index: LogIndex,
    /// The segments in Redis that the state still needs.
    pub segments: Vec<u32>,
    /// The encoded snapshot of the state.
    pub snapshot: Vec<u8>,
}

/// An error from accepting a loss.
#[derive(Debug, thiserror::Error)]
pub enum AcceptError {
    /// This instance has detected no loss.
    #[error("this instance reports no loss, so there is nothing to accept")]
    NothingLost,
    /// The named instance has more of the log, so accepting the loss there would save more.
    #[error("the instance {0} has more of the log in memory: accept the loss there, or stop it first")]
    Elsewhere(String),
    /// Redis has no usable log, and this instance has no state in memory to replace the log.
    #[error(
        "this instance has no state in memory: accept the loss on one that was running, or restore Redis from a backup"
    )]
    NoState,
    /// Redis failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The `salvage` callback failed to produce a replacement state.
    #[error(transparent)]
    Salvage(#[from] io::Error),
}

impl Session {
    /// Builds a [`Stop::Lost`] that describes the loss and the operator's options.
    pub(crate) fn lost(&self, what: &str) -> Stop {
        let command = self.shared.accept_command();
        Stop::Lost(format!(
            "{what}. Bring the data of Redis back, or run `{command}` to go on with what is left"
        ))
    }

    /// Builds the [`Stop::Lost`] for an acknowledged entry that Redis lacks.
    pub(crate) fn lacks(&self, head: &Head, known: LogIndex) -> Stop {
        let stored = head.end.index;
        self.lost(&format!(
            "Redis has the log up to entry {stored}, but entry {known} was acknowledged"
        ))
    }

    /// Resumes after a loss. `salvage` is called if the state in memory has to replace the log.
    pub(crate) fn accept_loss(
        &mut self,
        salvage: impl FnOnce(ReadSegment<'_>) -> io::Result<SalvagedState>,
    ) -> Result<(), AcceptError> {
        // Run a step first, because the last reported loss may have been repaired.
        self.step();
        let has_lost_contents = self.garbage.has_lost_contents && matches!(self.role, Role::Owner { .. });
        if self.lost_since.is_none() && !has_lost_contents {
            return Err(AcceptError::NothingLost);
        }

        // Wait for the owner's thread to consume all committed entries, which the salvaged state must include. Nothing
        // more is committed during this call.
        while has_lost_contents && !self.shared.lock().events.is_empty() && self.shared.pause(POLL_INTERVAL) {
        }

        let mut store = self.connect()?;
        let accepted = self.resume_after_loss(&mut *store, has_lost_contents, salvage);
        // The connection is dropped on return, which ends the term.
        if let Role::Owner { .. } = self.role {
            self.role = Role::Claimant;
        }
        self.step();
        accepted
    }

    fn resume_after_loss(
        &mut self,
        store: &mut dyn Store,
        has_lost_contents: bool,
        salvage: impl FnOnce(ReadSegment<'_>) -> io::Result<SalvagedState>,
    ) -> Result<(), AcceptError> {
        let head = self.read_head(store)?.ok_or(AcceptError::NoState)?;
        if self.marker().is_some_and(|known| known.log != head.identity.log) {
            self.admit(store, &head)?;
            self.step_down();
            self.load(store, &head)?;
            self.adopt(&head);
            return Ok(());
        }

        if let Some((_, name)) = self.peer_ahead() {
            return Err(AcceptError::Elsewhere(name));
        }

        match self.compare(&head) {
            LogComparison::Same | LogComparison::Shorter if !has_lost_contents => {
                return Ok(self.take_over(store, &head)?);
            }
            // Another owner has written since.
            LogComparison::Longer | LogComparison::Diverged if has_lost_contents => {
                return Err(StoreError::Fenced.into());
            }
            LogComparison::Same
            | LogComparison::Shorter
            | LogComparison::Longer
            | LogComparison::Diverged
            | LogComparison::BeyondRepair => {}
        }

        let tip = self.shared.lock().tip().end;
        if tip.index.0 == 0 {
            return Err(AcceptError::NoState);
        }
        let SalvagedState {
            index,
            segments,
            snapshot,
        } = salvage(&mut |number| read_whole(store, Key::Segment(number)).map_err(outage_error))?;

        let fence = self.take(store, &head)?;
        let segment = tip
            .place
            .segment
            .max(self.fork.end().unwrap_or(head.end).place.segment)
            + SEGMENTS_SKIPPED;
        let end = Upload::begin_log(
            store,
            (fence, &*self.shared.options.machine),
            (segment, index),
            &snapshot,
            &segments,
        )?;

        self.garbage.has_lost_contents = false;
        self.adopt(&head);
        // Only log a failed renewal: the loss is already accepted, whichever instance takes over. The renewal merely
        // clears the takeover requirement `Head::floor`.
        if let Err(error) = store.renew(fence, end, self.shared.options.ttl) {
            warn!(%error, "lost the lease right after accepting the loss");
        }
        Ok(())
    }
}

impl From<Stop> for AcceptError {
    fn from(stop: Stop) -> Self {
        Self::Store(match stop {
            Stop::Store(error) => error,
            Stop::Blocked(text) | Stop::Rejected(text) | Stop::Unconfirmed(text) | Stop::Lost(text) => {
                StoreError::Unavailable(text)
            }
        })
    }
}
