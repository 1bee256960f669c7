//! The handle that the APIs call from their reactors.

mod audit;
mod broker;
mod browse;
mod call;
mod data_keys;
mod fetch;
mod find_message;
mod forwarded;
mod frozen_state;
mod jobs;
mod listing;
mod losses;
mod operators;
mod partitions;
mod permitted;
mod receive;
mod retry;
mod route;
mod table;
mod take;
mod topics;

pub use audit::{
    Actor, AuditedChange, BEFORE_OPERATION_ID, OPERATION_STARTED, collect_changes, receiver_name,
    rejection_texts, schedule_changes, start_detail,
};
pub use broker::Broker;
pub use call::{dry_run, has_written, job_position, must_repeat, track_call, with_job_position};
pub use find_message::FoundMessages;
pub use forwarded::ForwardingNode;
pub(crate) use frozen_state::read_stored;
pub use frozen_state::{DamagedContent, FrozenContent, FrozenState};
pub use jobs::{JobContent, PartPage};
pub use listing::Listing;
pub use losses::AttemptCount;
pub use operators::{PEEK_BYTES_MAX, PeekedMessage};
pub use permitted::Right;
pub use receive::ReceiveOptions;
pub use retry::Retry;
pub use take::{ReceivedBatch, Take};
pub use topics::DeadLetterOwners;
pub use topics::archives::ArchivedMessage;
