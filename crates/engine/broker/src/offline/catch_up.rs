//! The broker's part in bringing a follower with a full disk up to date.
//!
//! Such a follower cannot store the entries that delete its messages. The leader therefore takes a fresh snapshot, and
//! the follower drops the contents that are missing from that state before it receives the contents that it lacks.

use journal::ReplayError;
use queue_core::PayloadId;
use types::{LogIndex, Slot};

use crate::capacity::snapshot_bytes;
use crate::handle::Broker;
use crate::store::{copies, read_state};

/// The contents that a committed state refers to.
#[derive(Debug)]
pub struct NeededContents {
    /// The last entry of the state.
    index: LogIndex,
    /// The id and length of each content, sorted by id.
    contents: Vec<(PayloadId, u32)>,
}

impl NeededContents {
    /// Lists the contents of a state that ends at entry `index`, from the bytes of [`Export::state`](crate::Export::state).
    pub fn from_state(index: LogIndex, mut state: &[u8]) -> Result<Self, ReplayError> {
        let (_, partition) = read_state(&mut state)?;
        let state = partition.snapshot();

        let slots = (0..).map(Slot).take(state.slots());
        let mut contents: Vec<_> = slots.filter_map(|slot| state.content(slot)).collect();
        contents.sort_unstable();
        contents.dedup();
        Ok(Self { index, contents })
    }

    /// Returns the log bytes that the contents take for which `is_stored` returns false.
    pub(super) fn lacking_bytes(&self, is_stored: impl Fn(PayloadId) -> bool) -> u64 {
        let lacking = self.contents.iter().filter(|(id, _)| !is_stored(*id));
        lacking
            .map(|(_, bytes)| u64::from(*bytes) + copies::SLOT_BYTES as u64)
            .sum()
    }

    fn contains(&self, id: PayloadId) -> bool {
        self.contents.binary_search_by_key(&id, |(id, _)| *id).is_ok()
    }
}

/// The disk space that a node needs for the current state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredSize {
    /// The last entry of the state.
    pub index: LogIndex,
    /// Estimated bytes of the contents and of two snapshots.
    pub bytes: u64,
}

// These methods wait for the running commit turn, so they must not be called on a runtime thread.
impl Broker {
    /// Returns the disk space that the current state needs, or `None` while the broker does not serve.
    pub fn stored_size(&self) -> Option<StoredSize> {
        let guard = self.driver().between_turns();
        let (owner, _) = guard.as_ref()?.parts();

        let (count, content_bytes) = owner.contents().stored_in_all();
        let size = StoredSize {
            index: owner.index(),
            bytes: content_bytes + count * copies::SLOT_BYTES as u64 + 2 * snapshot_bytes(owner.partition()),
        };

        drop(guard);
        self.own().inbox().nudge();
        Some(size)
    }

    /// Starts a snapshot of the current state in the background.
    pub fn request_snapshot(&self) {
        if let Some(state) = self.driver().between_turns().as_mut() {
            state.parts_mut().1.request_snapshot();
        }
        self.own().inbox().nudge();
    }

    /// Drops the contents that a later committed state no longer has, and frees their disk space in the background.
    ///
    /// No client misses these contents: a node serves from its own state only after it has caught up, and by then the
    /// entries that delete their messages are applied. `has_dead_copies` means that an abandoned transfer may have left
    /// contents in the log.
    pub fn keep_only(&self, needed: &NeededContents, has_dead_copies: bool) {
        if let Some(state) = self.driver().between_turns().as_mut() {
            let (owner, maintenance) = state.parts_mut();
            if owner.index() < needed.index {
                let dropped = owner.drop_contents(|id| needed.contains(id));
                maintenance.free_urgently(self.own().monotonic(), has_dead_copies || dropped > 0);
            }
        }
        self.own().inbox().nudge();
    }
}
