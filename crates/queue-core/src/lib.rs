//! The partition state machine: every rule of delivery, in one place, without IO.
//!
//! [`Partition::apply`] takes the time and a [`Command`] and gives back an [`Outcome`] and [`Effect`]s. It is pure
//! and total: the same commands give the same state, byte for byte, on every node; a wrong command is an error
//! value, never a panic. There is no clock, file, socket, thread or random number here; the owner of the partition
//! (crate `broker`) decides those before it journals a command.
//!
//! Message bodies are not here either. The state knows a message by its [`Slot`](types::Slot) and its place in the
//! journal; the owner keeps the bodies in a column beside it, see [`content`] for their stored form.
//!
//! Start reading at [`command`], then `partition.rs`, then one file of `commands/`.

#![forbid(unsafe_code)]

mod account_image;
mod addition;
mod adopted;
mod adoption;
mod aging;
mod agreement;
mod amend;
mod attempts;
pub mod attributes;
mod blocked_group;
mod bulk;
mod chunked;
pub mod codec;
mod column;
pub mod command;
mod commands;
pub mod content;
mod deduplication;
mod deleted_names;
mod disposal;
mod encrypted;
mod enqueue_entry;
pub mod entry;
mod error;
mod exported_account;
mod fair;
mod fate;
mod fifo;
mod gate;
mod group;
mod handle;
mod hash_table;
mod header;
mod history;
mod host_change;
mod hosting;
mod invariants;
mod job_call;
mod job_growth;
mod job_holds;
mod job_keys;
mod job_level;
mod job_limits;
mod job_retention;
mod job_template;
mod job_timeouts;
mod job_timers;
mod jobs;
mod key_details;
mod leases;
mod lifecycle;
mod limiter;
mod line;
mod losing;
mod loss_cause;
mod losses;
mod memory;
mod operator;
mod order;
mod outcome;
mod outputs;
mod page;
mod partition;
mod placement;
mod publish;
mod queue;
mod rate_window;
mod regroup;
mod relocate;
mod renumbering;
mod scan;
mod schedule;
mod schedule_table;
mod sealing;
mod sections;
mod selective_task;
mod settle;
mod sites;
mod slab;
mod snapshot;
mod sources;
mod staging;
mod stored_header;
mod success;
mod tags;
mod task;
mod tenant;
mod timers;
mod topic;
mod topic_table;
mod totals;
mod usage;
mod used_ids;
mod vectors;
mod view;
mod work_step;

pub use agreement::{
    CONSOLE_LEVEL, DELIVERY_LEVEL, DIAGNOSIS_LEVEL, JOBS_2_LEVEL, JOBS_LEVEL, KEYS_LEVEL, LEVEL, NAMED_LEVEL,
    PARTITIONS_LEVEL, RECOVERY_LEVEL, RunningHash, TOPICS_LEVEL, WORKERS_LEVEL, act_as_version_of,
    entry_hash, level_max,
};
pub use attributes::{AttributeChange, AttributeName, QueueAttributes, RedrivePolicy};
pub use blocked_group::BlockedGroup;
pub use bulk::{
    ACCOUNT_BULKS_MAX, BULK_SILENCE_MILLIS, BULKS_MAX, Bulk, BulkChange, BulkKind, BulkPlan, BulkProgress,
    BulkStatus, RUNNING_BULKS_MAX,
};
pub use command::{COMMAND_BYTES_MAX, CONTENT_BYTES_MAX, Command};
pub use content::{Content, Publication};
pub use disposal::{Chosen, Disposal, DisposalAction, Origins, Selection, SelectiveTask, Skipped};
pub use encrypted::EncryptedHead;
pub use enqueue_entry::{Deduplication, EnqueueEntry};
pub use entry::{DecodeError, Entry, EntryEncoder};
pub use error::{FollowUpError, QueueError};
pub use exported_account::ExportedAccount;
pub use fate::{Fate, Obstacle, TopicTotals};
pub use handle::Handle;
pub use host_change::{HostChange, TransferStep};
pub use hosting::{Mark, MarkState};
pub use job_call::{JobAnswer, JobCall, JobStep, JobSummary};
pub use job_growth::JobGrowth;
pub use key_details::{KeyDetails, KeyUse};
pub use lifecycle::STAND_IN_GROUP;
pub use limiter::{JobLimits, LimitsStatus};
pub use loss_cause::LossCause;
pub use losses::{LossSite, Losses, RecentLoss};
pub use operator::{
    BackupReport, KEYS_MAX, NOTES_MAX, Note, OPERATOR_LEVEL, OPERATORS_MAX, Operations, Operator,
    OperatorChange, OperatorRole, Operators, Tenants,
};
pub use outcome::{Applied, Claim, Delivery, Effect, Enqueued, Outcome, Payload, PayloadId};
pub use page::Page;
pub use partition::{Context, Partition};
pub use placement::{
    AccountMove, ENDED_MOVES_MAX, FoundLog, MovePhase, PARTITIONS_MAX, PartitionEntry, Placement,
    PlacementChange, PlacementError, UsedIds,
};
pub use publish::{Denied, Publish, PublishEntry, Published, SharedContent};
pub use queue::{Counters, Queue};
pub use rate_window::Rate;
pub use regroup::{RegroupError, regroup};
pub use relocate::RelocatedQueue;
pub use scan::{Located, Retries, WEBHOOK_LEASE_SECONDS};
pub use schedule::{
    JobTemplate, Schedule, ScheduleAnswer, ScheduleChange, ScheduleDefinition, ScheduleError, ScheduleKey,
    SchedulePage, ScheduleStep,
};
pub use schedule_table::first_schedule_key;
pub use sealing::{DATA_KEYS_MAX, DataKey, Resealed, SealChange, SealedSecret, Sealing};
pub use sites::{Fit, ShardSpace, Sites};
pub use snapshot::PartitionSnapshot;
pub use sources::{SourceCount, Sources};
pub use success::{FollowUp, Success};
pub use task::{MoveTask, TaskFailure, TaskId, TaskStatus};
pub use tenant::{AccessKey, Quota, Quotas, Tenant};
pub use topic::{
    Backfill, SUBSCRIPTIONS_DELETED, Subscription, Texts, Topic, TopicChange, TopicError, TopicStep, Via,
    WEBHOOK_QUEUE_PREFIX,
};
pub use totals::Totals;
pub use usage::{Held, Usage};
pub use vectors::RestoreError;
pub use view::{MessageState, MessageView, PeekOptions, QueueView};
pub use work_step::WorkStep;
