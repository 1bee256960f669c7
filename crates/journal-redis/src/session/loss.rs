//! Going on after Redis has lost what no instance can write again. An operator decides that.

use std::io;

use journal::Place;
use types::LogIndex;

use super::{Session, Stop};
use crate::key::Key;
use crate::record::{Cursor, End, TRAILER_BYTES};
use crate::segment::away;
use crate::snapshot::{Upload, read_whole};
use crate::store::{Head, Store, StoreError};
use crate::tail::Stored;

/// An accepted loss skips so many segments, so that the log goes on beyond where any instance has been.
const SEGMENTS_SKIPPED: u32 = 1_000;

/// Reads a whole segment from Redis; nothing if it is gone.
pub type ReadSegment<'a> = &'a mut dyn FnMut(u32) -> io::Result<Vec<u8>>;

/// The state to go on with after a loss.
#[derive(Debug)]
pub struct Salvaged {
    /// Its last entry.
    pub index: LogIndex,
    /// The segments in Redis that it still needs.
    pub segments: Vec<u32>,
    /// Its snapshot.
    pub snapshot: Vec<u8>,
}

/// Why a loss was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum AcceptError {
    /// There is none.
    #[error("this instance reports no loss, so there is nothing to accept")]
    NothingLost,
    /// Another instance would save more.
    #[error("the instance {0} has more of the log in memory: accept the loss there, or stop it first")]
    Elsewhere(String),
    /// Redis cannot be read, and this instance has never read it.
    #[error(
        "this instance has no state in memory: accept the loss on one that was running, or restore Redis from a backup"
    )]
    NoState,
    /// Redis failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The state could not be written.
    #[error(transparent)]
    Salvage(#[from] io::Error),
}

impl Session {
    /// Goes on after a loss. `salvage` is called if the state in memory has to replace the log.
    pub(crate) fn accept_loss(
        &mut self,
        salvage: impl FnOnce(ReadSegment<'_>) -> io::Result<Salvaged>,
    ) -> Result<(), AcceptError> {
        // What was seen last may be over.
        self.step();
        if self.lost_since.is_none() {
            return Err(AcceptError::NothingLost);
        }
        let mut store = self.connect()?;
        let mut head = store.look()?.ok_or(AcceptError::NoState)?;
        let accepted = if self.marker().is_some_and(|known| known.log != head.identity.log) {
            self.step_down();
            self.load(&mut *store, &head).inspect(|()| self.adopt(&head))
        } else {
            let has = self.shared.lock().tip().end.index;
            if let Some((_, name)) = self.peer_ahead() {
                return Err(AcceptError::Elsewhere(name));
            }
            if !matches!(self.compare(&head), Stored::Same | Stored::Shorter) {
                if has.0 == 0 {
                    return Err(AcceptError::NoState);
                }
                let salvaged =
                    salvage(&mut |number| read_whole(&mut *store, Key::Segment(number)).map_err(away))?;
                head = self.restart(&mut *store, &head, &salvaged)?;
            }
            self.take_over(&mut *store, &head)
        };
        accepted.map_err(|stop| match stop {
            Stop::Store(error) => error,
            Stop::Blocked(text) | Stop::Lost(text) => StoreError::Unavailable(text),
        })?;
        self.store = Some(store);
        self.step();
        Ok(())
    }

    /// Lets the log go on from a snapshot, in a new segment.
    fn restart(
        &mut self,
        store: &mut dyn Store,
        head: &Head,
        salvaged: &Salvaged,
    ) -> Result<Head, StoreError> {
        let fence = self.take(store, head)?;
        let (tip, machine) = (self.shared.lock().tip(), &self.shared.options.machine);
        let segment = tip.end.place.segment.max(head.end.place.segment) + SEGMENTS_SKIPPED;
        let place = Place {
            segment,
            offset: TRAILER_BYTES as u32,
        };
        let end = End {
            place,
            index: salvaged.index,
            chain: machine.random(),
        };
        store.put(fence, Key::Segment(segment), &end.trailer())?;
        let mut upload = Upload::new(
            fence,
            machine.random(),
            Cursor {
                end,
                term: fence.term,
                ..tip
            },
        );
        upload.write(store, &salvaged.snapshot)?;
        upload.publish(store, &salvaged.segments, place)?;
        store
            .look()?
            .filter(|head| head.fence == fence)
            .ok_or(StoreError::Fenced)
    }
}
