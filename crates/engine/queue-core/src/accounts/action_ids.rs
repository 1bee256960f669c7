//! The ids of operators' recent actions, by which every node recognises a repeated action.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::WallTime;

use crate::QueueError;

/// Maximum number of action ids that are remembered for one operator. The oldest id is forgotten first.
pub const ACTION_IDS_MAX: usize = 256;
/// Time for which an action id is remembered, in seconds.
pub const ACTION_ID_SECONDS: u32 = 3_600;

/// One attempt to perform an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionAttempt {
    /// A digest of the action's id and of the caller's identity.
    pub id: [u8; 16],
    /// A digest of the request.
    pub request: [u8; 8],
    /// Random bytes that distinguish this attempt from others with the same id.
    pub nonce: [u8; 8],
}

/// A step in the life of an [`ActionAttempt`]. Variants are stored by index, so their order must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ActionStep {
    /// Records the id before the action starts. Fails with the error of an [`ActionRepeat`] if the id is known.
    Begin,
    /// Records that the action has succeeded.
    Finish,
    /// Forgets the id, because the attempt had no effect.
    Free,
}

/// The reason that an attempt must not start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActionRepeat {
    /// An earlier attempt has succeeded.
    Done,
    /// An earlier attempt is running, or has ended without a known outcome.
    Unfinished,
    /// The id was used for a different request.
    OtherRequest,
}

impl ActionRepeat {
    /// Returns the repeat that an error of [`ActionStep::Begin`] stands for, if any.
    pub fn from_error(error: &QueueError) -> Option<Self> {
        let all = [Self::Done, Self::Unfinished, Self::OtherRequest];
        all.into_iter().find(|repeat| repeat.error() == *error)
    }

    const fn error(self) -> QueueError {
        match self {
            Self::Done => QueueError::KeyExists,
            Self::Unfinished => QueueError::TaskRunning,
            Self::OtherRequest => QueueError::JobConflict,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    attempt: ActionAttempt,
    expires: WallTime,
    is_done: bool,
}

/// The recent actions by the name of their operator, oldest first. Each operator has its own limit, so no operator can
/// push out the ids of another.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionIds(BTreeMap<Box<str>, Vec<Record>>);

impl ActionIds {
    /// Returns the reason that `attempt` must not start, if another attempt has recorded its id.
    pub fn repeat_of(&self, operator: &str, attempt: &ActionAttempt, now: WallTime) -> Option<ActionRepeat> {
        let mut records = self.0.get(operator)?.iter();
        let known = records.find(|known| known.attempt.id == attempt.id && known.expires > now)?;

        if known.attempt.request != attempt.request {
            Some(ActionRepeat::OtherRequest)
        } else if known.is_done {
            Some(ActionRepeat::Done)
        } else if known.attempt.nonce == attempt.nonce {
            None
        } else {
            Some(ActionRepeat::Unfinished)
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Applies a step, and forgets the ids that have expired.
    pub(crate) fn apply(
        &mut self,
        operator: &str,
        attempt: ActionAttempt,
        step: ActionStep,
        now: WallTime,
    ) -> Result<(), QueueError> {
        if step == ActionStep::Begin
            && let Some(repeat) = self.repeat_of(operator, &attempt, now)
        {
            return Err(repeat.error());
        }

        let records = self.0.entry(operator.into()).or_default();
        match step {
            ActionStep::Free => records.retain(|known| known.attempt != attempt),
            // A finish needs no earlier record, because an action may start while its id cannot be recorded.
            ActionStep::Begin | ActionStep::Finish => {
                records.retain(|known| known.attempt.id != attempt.id);
                records.push(Record {
                    attempt,
                    expires: now.plus_seconds(ACTION_ID_SECONDS),
                    is_done: step == ActionStep::Finish,
                });
            }
        }
        if records.len() > ACTION_IDS_MAX {
            records.remove(0);
        }

        self.0.retain(|_, records| {
            records.retain(|known| known.expires > now);
            !records.is_empty()
        });
        Ok(())
    }
}
