//! The booleans of a job that share one stored byte.
//!
//! Below feature level 21 only the lowest bit is used, and the byte was stored as a `bool`.

use serde::{Deserialize, Serialize};

const CLAIMED: u8 = 1;
const TAKES_HANDLER_LIMIT: u8 = 2;
const RELEASED_KEY: u8 = 4;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "u8", into = "u8")]
pub(crate) struct Flags {
    /// Whether the current or last worker got the job through a claim (the jobs API), as opposed to a plain SQS
    /// receive.
    pub(crate) is_claimed: bool,
    /// Whether the submission left `max_attempts` unset, so that the handler's value applies.
    pub(crate) takes_handler_limit: bool,
    /// Whether the job has permanently released its unique key.
    pub(crate) has_released_key: bool,
}

impl From<u8> for Flags {
    fn from(bits: u8) -> Self {
        Self {
            is_claimed: bits & CLAIMED != 0,
            takes_handler_limit: bits & TAKES_HANDLER_LIMIT != 0,
            has_released_key: bits & RELEASED_KEY != 0,
        }
    }
}

impl From<Flags> for u8 {
    fn from(flags: Flags) -> Self {
        (Self::from(flags.is_claimed) * CLAIMED)
            | (Self::from(flags.takes_handler_limit) * TAKES_HANDLER_LIMIT)
            | (Self::from(flags.has_released_key) * RELEASED_KEY)
    }
}
