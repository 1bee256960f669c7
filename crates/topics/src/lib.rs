//! Publishing to topics: which subscriptions get a message, how it is signed, and how a receiver sees it.
//!
//! SNS, consumer groups and webhooks all go through here. Wire formats are theirs; topics and subscriptions themselves are part of the
//! state (`queue-core`). Start reading at `publisher.rs`.

#![forbid(unsafe_code)]

mod envelope;
mod filter;
mod message;
mod publisher;
mod signer;

pub use envelope::{Recipient, certificate_url, sequence_number, shown, timestamp};
pub use filter::{Candidate, FILTER_POLICY, FILTER_POLICY_SCOPE, Filter, FilterError, Scope, TooExpensive};
pub use message::Message;
pub use publisher::{PublishError, Publisher, TopicOptions};
pub use signer::{Signer, SigningKey, Vault, signature_version};

/// The tag of a topic whose default queue REST calls create and subscribe if it is missing.
pub const DEFAULT_QUEUE_TAG: &str = "holdfast:default-queue";
