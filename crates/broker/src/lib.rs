//! The owner of a partition: it turns requests into journal entries, applies what is committed, and answers.
//!
//! [`Owner`] is a plain state machine: requests and the time go in, an entry to journal and answers come out.
//! `commit.rs` is the thin shell around it that hears, batches, writes, applies and answers; `driver.rs` says on which thread.
//! [`Broker`] is the handle that the APIs call from their reactors. Delivery rules are not here (`queue-core`), nor
//! stored bytes (`journal`), nor wire formats (`sqs-api`).

#![forbid(unsafe_code)]

mod capacity;
mod deliveries;
mod handle;
mod maintenance;
mod offline;
mod owner;
mod partition;
mod protocol;
mod scheduler;
mod store;

pub use capacity::{
    ConfiguredAccounts, Fullness, HeldLimits, Margin, Refused, Writable, has_room_for_queue, reserve_bytes,
    segment_bytes_max,
};
pub use handle::broker::Broker;
pub use handle::dry_run::dry_run;
pub use handle::find_message::FoundMessages;
pub use handle::forwarded::Asker;
pub use handle::frozen::{DamagedContent, Frozen, FrozenContent};
pub use handle::jobs::JobContent;
pub use handle::listing::Listing;
pub use handle::operators::{PEEK_BYTES_MAX, Peeked};
pub use handle::permitted::Right;
pub use handle::receive::{ReceiveOptions, Received};
pub use handle::retry::Retry;
pub use handle::take::Take;
pub use maintenance::{OsProcess, Peers, Process, Work};
pub use offline::convert::convert;
pub use offline::export::{Export, ExportIndex, ExportedContents};
pub use offline::import::Import;
pub use offline::inspect::{Inspection, StateInspection, inspect};
pub use offline::repair::{Dropped, Repair, repair};
pub use offline::restore::{Incomplete, Restoration};
pub use offline::salvage::Salvage;
pub use owner::{Checkpoint, Commit, JobCount, Limits, NoObserver, Now, Observer, Owner, Turn};
pub use partition::contents_pool::BudgetLimits;
pub use partition::handle::Status;
pub use partition::inbox::InboxLimits;
pub use partition::options::{BrokerOptions, JournalOpener};
pub use partition::policies::QueuePolicy;
pub use partition::rate::Rate;
pub use partition::seal::Sealer;
pub use partition::taps::{Tap, Tapped};
pub use partition::topic_table::{KnownTopic, TopicCounts, TopicTable};
pub use protocol::clock::{Clock, ManualClock, OsClock};
pub use protocol::error::BrokerError;
pub use protocol::forward::{ANSWER_BYTES_MAX, decode_reply, decode_request, encode_reply, encode_request};
pub use protocol::forwarder::{Arrival, ForwardError, Forwarder, Forwarding};
pub use protocol::random::{OsRandom, Random, SeededRandom};
pub use protocol::request::{
    Input, Look, Named, QueueDescription, QueuePage, Read, Receive, ReceivedMessage, Reply, Request, Shown,
    Submitted, Taken, WaiterId, Write,
};
pub use queue_core::{LEVEL, level_max};
pub use store::{
    Contents, ContentsSnapshot, Held, Progress, Recovered, Restoring, Stored, recover, write_snapshot,
};
