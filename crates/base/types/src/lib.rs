//! Names, ids, times and limits that every crate shares, and the traits of clocks and random bytes.
//!
//! A value of one of these types is always valid: text is parsed once, at the edge, and never checked again inside.
//! Start reading at [`QueueKey`], [`MessageId`] and [`Timestamp`]. There is no logic here beyond parsing and printing;
//! delivery rules live in `queue-core`.

#![forbid(unsafe_code)]

mod account;
mod arn;
mod baseline;
mod clock;
mod free_text;
pub mod hex;
mod ids;
pub mod limits;
pub mod max_wait;
pub mod message_text;
mod queue_address;
mod queue_name;
mod random;
mod reason;
mod time;
mod topic_name;
mod url;
mod utc;

pub use account::TenantId;
pub use arn::{Arn, QueueArn, Region};
pub use baseline::BASELINE;
pub use clock::Clock;
pub use free_text::{FreeText, FreeTexts};
pub use ids::{LeaseToken, LogIndex, MessageId, NodeId, PartitionId, QueueId, Sequence, Slot, Term};
pub use queue_address::QueueAddress;
pub use queue_name::{QueueKey, QueueName};
pub use random::Random;
pub use reason::Reason;
pub use time::{Timestamp, WallTime};
pub use topic_name::{TopicKey, TopicName};
pub use url::masked_url;

/// Text that is not a valid value of the type it was parsed for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not a valid {what}: {text:?}")]
pub struct ParseError {
    /// Name of the expected type, such as "queue name".
    pub what: &'static str,
    /// The invalid text.
    pub text: String,
}

impl ParseError {
    fn new(what: &'static str, text: &str) -> Self {
        Self {
            what,
            text: text.to_owned(),
        }
    }
}
