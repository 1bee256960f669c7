//! The requests that an owner serves and its replies, as values and as bytes between nodes.

mod clock;
mod error;
mod forward;
mod forwarder;
mod random;
mod request;

pub use clock::{Clock, ManualClock, OsClock};
pub use error::BrokerError;
pub(crate) use error::refusal_of_contents;
pub use forward::{ANSWER_BYTES_MAX, decode_reply, decode_request, encode_reply, encode_request};
pub(crate) use forward::{
    EMPTY_BYTES_MAX, decode_outdated, delivery_bytes_max, encode_fenced, encode_outdated, has_code,
    split_fence,
};
pub use forwarder::{Arrival, ForwardError, ForwardFuture, Forwarder, Leader, Partitions};
pub use random::{OsRandom, Random, SeededRandom};
pub(crate) use request::{Answer, ReplyTo};
pub use request::{
    ArchiveRead, FoundParts, Input, JobWait, LocalRead, PartQuery, QueueDescription, QueuePage, QueueRef,
    ReadRequest, Receive, ReceivedMessage, Reply, Request, SharedView, SubmitOutcome, TakenMessage, WaiterId,
    Write,
};
