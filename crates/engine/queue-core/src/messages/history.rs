//! The fields that a message needs only after a delay, a receive or a move. The record is separate from the header, is
//! created on first use, and is freed with the message.

use cow::CowVec;
use types::{LeaseToken, MessageId, QueueId, Timestamp, WallTime};

use crate::LossCause;

/// The delay, lease and move fields of one message. A message without this record behaves as if it had
/// [`History::NONE`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct History {
    /// Time at which the delay or lease ends. Meaningless for an available message.
    pub(crate) visible_at: Timestamp,
    /// Time at which the current lease began, for the 12-hour limit on visibility.
    pub(crate) leased_at: Timestamp,
    /// Time of the first receive; 0 until then.
    pub(crate) first_received: WallTime,
    /// The token of the current lease; 0 if there is none. The [`TAKEN_BACK`] bit is set if the delivery was undone
    /// because it may not have reached the client.
    pub(crate) token: LeaseToken,
    /// The queue that the message was dead-lettered from; 0 if there is none.
    pub(crate) origin: QueueId,
    /// The receive count that clients see, which a move to a dead-letter queue does not reset.
    pub(crate) receive_count: u32,
    /// The receive count that is compared with `maxReceiveCount`. Every move resets this count to 0.
    pub(crate) receives_here: u32,
    /// The id that a move task assigned to the message, which overrides the id in the content.
    pub(crate) message_id: Option<MessageId>,
    /// The reason that the message is in the queue of dropped messages, or that a publish put it into a dead-letter
    /// queue. Requires feature level 27.
    pub(crate) drop_cause: Option<LossCause>,
    /// The time of the message's entry in the timer heap; `NEVER` if there is no entry. Not part of the state: rebuilt
    /// on load.
    pub(crate) timer_at: Timestamp,
}

/// Lease token bit that marks a job's delivery as undone. The lease is no longer held, but the token is kept in case
/// the worker did receive the job.
const TAKEN_BACK: u64 = 1 << 63;

/// The history index of a message without a history.
pub(crate) const NO_HISTORY: u32 = u32::MAX;

impl History {
    /// The history of a message that has never been delayed, received or moved.
    pub(crate) const NONE: Self = Self {
        visible_at: Timestamp::ZERO,
        leased_at: Timestamp::ZERO,
        first_received: WallTime::from_millis(0),
        token: LeaseToken(0),
        origin: QueueId(0),
        receive_count: 0,
        receives_here: 0,
        message_id: None,
        drop_cause: None,
        timer_at: Timestamp::NEVER,
    };

    /// Returns whether the message has a lease token from a delivery that was not undone.
    pub(crate) fn has_lease(&self) -> bool {
        !matches!(self.token.0, 0 | TAKEN_BACK..)
    }

    /// Ends a lease, and keeps its token with the [`TAKEN_BACK`] bit set.
    pub(crate) fn take_back(&mut self, token: LeaseToken) {
        self.token = LeaseToken(token.0 | TAKEN_BACK);
    }

    /// Returns whether `token` belongs to the last lease, and that lease's delivery was undone.
    pub(crate) fn was_taken_back(&self, token: LeaseToken) -> bool {
        self.token.0 == token.0 | TAKEN_BACK
    }
}

/// Storage for all `History` records, addressed by the index in each message header. The indexes are arbitrary, and may
/// differ after a restart.
#[derive(Debug, Default)]
pub(crate) struct Histories {
    pub(crate) records: CowVec<History>,
    pub(crate) free: Vec<u32>,
}

impl Histories {
    /// Adds a history and returns its index.
    pub(crate) fn insert(&mut self, history: History) -> u32 {
        let place = self.allocate();
        *self.get_mut(place) = history;
        place
    }

    /// Allocates an index. The record at the index may hold stale data, which the caller must overwrite.
    pub(crate) fn allocate(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            let place = u32::try_from(self.records.len()).expect("there are no more histories than slots");
            self.records.push(History::NONE);
            place
        })
    }

    /// Frees the index of a history. Does nothing for [`NO_HISTORY`].
    pub(crate) fn release(&mut self, place: u32) {
        if place != NO_HISTORY {
            self.free.push(place);
        }
    }

    pub(crate) fn get(&self, place: u32) -> &History {
        read(&self.records, place)
    }

    pub(crate) fn get_mut(&mut self, place: u32) -> &mut History {
        self.records
            .get_mut(place as usize)
            .expect("places come from this table")
    }

    /// Returns the bytes that are allocated.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.records.memory_bytes() + self.free.capacity() * size_of::<u32>()
    }
}

/// Returns the history at an index of `records`, or [`History::NONE`] for [`NO_HISTORY`].
pub(crate) fn read(records: &CowVec<History>, place: u32) -> &History {
    if place == NO_HISTORY {
        return &History::NONE;
    }
    records.get(place as usize).expect("places come from this table")
}
