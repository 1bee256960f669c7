//! What all accounts use together, and how much of it one may take: never more than stays free for the others. So there is room
//! for the next account however much the others take, and nobody has to say how many there will be.

/// Something that all accounts use together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pool {
    /// Deduplication ids, and receives that can be repeated.
    DeduplicationIds,
    /// Receives that wait for a message.
    Polls,
    /// Requests that wait for their commit.
    Requests,
    /// Bytes of message contents that come in or go out.
    Contents,
    /// Memory for queues and messages.
    Memory,
}

impl Pool {
    /// Returns what it is made of, for people.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::DeduplicationIds => "deduplication ids",
            Self::Polls => "receives that wait",
            Self::Requests => "requests at a time",
            Self::Contents => "message contents in flight",
            Self::Memory => "memory for queues and messages",
        }
    }

    /// Returns what its clients can do, for people.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::DeduplicationIds | Self::Polls | Self::Requests | Self::Contents => {
                "Try again in a moment."
            }
            Self::Memory => "Delete messages or queues, or wait until its consumers have caught up.",
        }
    }
}

pub(crate) use admission::Shortage;
