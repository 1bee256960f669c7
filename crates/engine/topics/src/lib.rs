//! Publishing to topics: selecting the subscriptions that get a message, signing the message, and rendering it for a
//! receiver.
//!
//! SNS, consumer groups and webhooks all use this crate, and each has its own wire format. [`Publisher`] publishes
//! messages, [`Filter`] evaluates filter policies, [`Signer`] manages the signing key, and [`run_replays`]
//! replays archives. Topics and subscriptions themselves are part of the state in `queue-core`.
//! Start reading at `publisher.rs`.

#![forbid(unsafe_code)]

mod archive;
mod attributes;
mod cancellation;
mod confirmations;
mod envelope;
mod filter;
mod layout;
mod led_partitions;
mod leniency;
mod message;
mod number;
mod options;
mod publisher;
mod queue_policies;
mod recent;
mod regions;
mod replay_texts;
mod replayer;
mod signer;
mod webhook_secret;

pub use archive::{ARCHIVE_SECONDS, ReplayCount, archive_policy_seconds, configure_archive};
pub use attributes::{
    CONFIRMATION_ROUND, CONFIRMATION_TYPE, LARGE_MESSAGE_PROTOCOLS, LARGE_MESSAGE_SUBSCRIPTIONS_MAX,
    MAXIMUM_MESSAGE_SIZE, SILENT_ROUND, SUBSCRIBER_REGION, check_message_size, message_bytes_max,
    public_attributes, subscriber_region,
};
pub use cancellation::Cancellation;
pub use confirmations::{
    is_confirmation_paused, pause_confirmations, resend_confirmation, resume_confirmations,
};
pub use envelope::{REPLAYED, Recipient, sequence_number};
pub use filter::{
    Candidate, Cause, FILTER_POLICY, FILTER_POLICY_SCOPE, Filter, FilterError, Mismatch, Scope, TooExpensive,
};
pub use layout::{Layout, timestamp};
pub use led_partitions::LedPartitions;
pub use leniency::{Emulator, Leniencies, Leniency};
pub use message::Message;
pub use options::{AddressCheck, CertificateBase, TopicOptions};
pub use publisher::{PublishError, Publisher};
pub use recent::RecentPublish;
pub use regions::{Arns, Regions, Resource};
pub use replay_texts::{describe_failure, parse_replay_end, parse_replay_start, parse_timestamp};
pub use replayer::run_replays;
pub use signer::{Signer, SigningKey, Vault, sealed_private_key, signature_version};
pub use webhook_secret::{STANDARD_KEY_BYTES_MIN, is_malformed_secret, standard_key};

/// The tag that marks a topic as having a default queue. REST calls create and subscribe that queue if it is missing.
pub const DEFAULT_QUEUE_TAG: &str = "holdfast:default-queue";
