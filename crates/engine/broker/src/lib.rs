//! The broker turns requests into journal entries, applies committed entries to the state machine, and returns the
//! responses.
//!
//! The main types are:
//! - [`Broker`], the handle that the APIs call from their reactors. It routes each [`Request`] to the leader of a
//!   partition.
//! - [`Owner`], which holds one partition's state. It does no I/O: requests and the time go in, and journal entries and
//!   replies come out.
//!
//! Start reading at `handle/broker.rs`. Then read `partition/commit.rs`, the loop around the owner that batches,
//! writes, applies and responds, and `partition/driver.rs`, which decides on which thread that loop runs.
//!
//! Delivery rules are in `queue-core`, log files in `journal`, and wire formats in the API crates such as `sqs-api`.

#![forbid(unsafe_code)]

mod capacity;
mod deliveries;
mod encryption;
mod handle;
mod maintenance;
mod offline;
mod owner;
mod partition;
mod protocol;
mod scheduler;
mod store;

pub use capacity::{
    ConfiguredAccounts, Fullness, HeldLimits, Margin, RefusedSenders, WriteScope, has_room_for_queue,
    reserve_bytes, segment_bytes_max,
};
pub use encryption::{DecryptError, Encryption, KeyWrap, Keyring};
pub use handle::{
    Actor, ArchivedMessage, AttemptCount, AuditedChange, BEFORE_OPERATION_ID, Broker, DamagedContent,
    DeadLetterOwners, ForwardingNode, FoundMessages, FrozenContent, FrozenState, JobContent, Listing,
    OPERATION_STARTED, PEEK_BYTES_MAX, PartPage, PeekedMessage, ReceiveOptions, ReceivedBatch, Retry, Right,
    Take, collect_changes, dry_run, has_written, job_position, must_repeat, receiver_name, rejection_texts,
    schedule_changes, start_detail, track_call, with_job_position,
};
pub use maintenance::{OsProcess, Peers, Process, Work};
pub use offline::{
    DroppedEntries, Export, ExportIndex, ExportedContents, Import, IncompleteState, Inspection,
    NeededContents, QueueLoss, Repair, Restoration, Salvage, StateInspection, StoredSize, Survivor,
    announce_loss, convert, discard_slots, has_pending_loss, inspect, new_history, repair,
};
pub use owner::{Checkpoint, ClockSample, Commit, JobCount, Limits, NoObserver, Observer, Owner, Turn};
pub use partition::{
    BrokerOptions, BudgetLimits, InboxLimits, JournalOpener, KnownTopic, QueuePolicy, Rate, Sealer, Status,
    Tap, TapEvent, TopicCounts, TopicTable,
};
pub use protocol::{
    ANSWER_BYTES_MAX, ArchiveRead, Arrival, BrokerError, Clock, ForwardError, ForwardFuture, Forwarder,
    FoundParts, Input, JobWait, Leader, LocalRead, ManualClock, OsClock, OsRandom, PartQuery, Partitions,
    QueueDescription, QueuePage, QueueRef, Random, ReadRequest, Receive, ReceivedMessage, Reply, Request,
    SeededRandom, SharedView, SubmitOutcome, TakenMessage, WaiterId, Write, decode_reply, decode_request,
    encode_reply, encode_request,
};
pub use queue_core::{LEVEL, Obstacle, level_max};
pub use store::{
    Contents, ContentsSnapshot, HeldContent, Progress, RecoveredPartition, SnapshotRestorer, StoredContent,
    recover, write_snapshot,
};
