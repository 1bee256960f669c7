//! The partition state machine: every rule of delivery, in one place, without IO.
//!
//! [`Partition::apply`] takes the time and a [`Command`], and returns an [`Outcome`] and [`Effect`]s. The function is
//! pure and total: the same commands produce the same state, byte for byte, on every node, and an invalid command
//! returns an error instead of panicking. This crate uses no clock, file, socket, thread or random number. The owner of
//! the partition (crate `broker`) chooses times and random values before writing a command to the journal.
//!
//! Message bodies are not stored here either. The state identifies a message by its [`Slot`](types::Slot) and its
//! position in the journal, and the owner keeps the bodies in a separate column. See [`content`] for the stored form of
//! a body.
//!
//! `messages/`, `queues/`, `jobs/`, `topics/`, `placement/` and `accounts/` each hold the data of one subject, and do
//! not depend on [`Partition`]. `rules/` and `commands/` combine the subjects.
//!
//! Start reading at [`command`], then `partition/state.rs` and `commands/apply.rs`, then one command.

#![forbid(unsafe_code)]

mod accounts;
mod base;
mod commands;
mod error;
mod jobs;
mod messages;
mod partition;
mod placement;
mod protocol;
mod queues;
mod rules;
mod stored;
mod topics;
mod views;

pub use base::codec;
pub use job_core::limits::CAUSES_MAX;
pub use job_core::{Causes, ErrorCode, FailingKind, LEASE_EXPIRED, Streak, UnsupportedKind};
pub use job_core::{SAFE_DEFAULTS_LEVEL, legacy};
pub use messages::content;
pub use protocol::command;
pub use queues::attributes;
pub use stored::entry;

pub use accounts::action_ids::{
    ACTION_ID_SECONDS, ACTION_IDS_MAX, ActionAttempt, ActionIds, ActionRepeat, ActionStep,
};
pub use accounts::bulk::{
    ACCOUNT_BULKS_MAX, BULK_SILENCE_MILLIS, BULKS_MAX, Bulk, BulkChange, BulkDetails, BulkKind, BulkPlan,
    BulkProgress, BulkStatus, RUNNING_BULKS_MAX,
};
pub use accounts::deployment_keys::{
    DATA_KEYS_MAX, DataKey, DeploymentKeys, ResealedSecret, SealChange, SealedSecret,
};
pub use accounts::grant::{Grant, NewCredential};
pub use accounts::key_details::{KeyDetails, KeyUse};
pub use accounts::losses::{LossSite, Losses, RecentLoss};
pub use accounts::notes::{
    ALL_ACCOUNTS_TARGET, ClientNotes, NOTES_MAX, Note, NumberedNote, REJECTED_SUFFIX, RESTORE_PAUSE_ACTION,
    RESTORE_RESUME_ACTION, excess_notes, note_text,
};
pub use accounts::operator::{BackupReport, KEYS_MAX, OPERATORS_MAX, Operations, OperatorChange, Tenants};
pub use accounts::origin::{Actor, Credential, ORIGIN_ACTORS_MAX, Origin};
pub use accounts::rights::{Operator, OperatorRole, Operators};
pub use accounts::role::{ClaimRule, ROLES_MAX, Role, Roles};
pub use accounts::sign_outs::{SIGN_OUTS_MAX, SessionId, SignOuts};
pub use accounts::tenant::{AccessKey, Quotas, Tenant};
pub use accounts::usage::Usage;
pub use base::level::{LEVEL, act_as_version_of, level_max};
pub use base::vectors::RestoreError;
pub use error::{QueueError, Quota};
pub use jobs::call::{ConfirmedChange, JobAnswer, JobCall, JobChange, JobSummary};
pub use jobs::claimant::Claimant;
pub use jobs::position::JobPosition;
pub use jobs::rewind::RewindLimit;
pub use jobs::schedule::{
    JobTemplate, OverdueTick, Schedule, ScheduleAnswer, ScheduleChange, ScheduleDefinition, ScheduleError,
    ScheduleKey, SchedulePage, ScheduleStep,
};
pub use jobs::schedule_table::first_schedule_key;
pub use jobs::success::{FollowUp, FollowUpError, Success};
pub use jobs::worker_report::WorkerReport;
pub use jobs::workflow::{
    NewPart, Part, PartValue, RunReport, WorkflowAnswer, WorkflowCall, WorkflowError, WorkflowStep,
};
pub use messages::content::{Content, Publication};
pub use messages::delivery::{Claim, Delivery};
pub use messages::encrypted::EncryptedHead;
pub use messages::enqueue_entry::{Deduplication, EnqueueEntry};
pub use messages::handle::Handle;
pub use messages::loss_cause::LossCause;
pub use messages::payload::{Payload, PayloadId};
pub use messages::source_subscription::SourceSubscription;
pub use partition::state::{Context, Partition};
pub use placement::host_state::{Mark, MarkState};
pub use placement::restore_pause::RestorePause;
pub use placement::sites::{Fit, ShardSpace, Sites};
pub use placement::table::{
    AccountMove, ENDED_MOVES_MAX, FoundLog, MovePhase, PARTITIONS_MAX, PartitionEntry, Placement,
    PlacementChange, PlacementError, UsedIds,
};
pub use protocol::command::{COMMAND_BYTES_MAX, CONTENT_BYTES_MAX, Command};
pub use protocol::host_change::{HostChange, TransferStep};
pub use protocol::lease_change::LeaseChange;
pub use protocol::outcome::{Applied, Effect, EnqueuedMessage, Outcome};
pub use protocol::restored_queues::RestoredQueues;
pub use protocol::running_hash::{RunningHash, entry_hash};
pub use queues::attributes::{AttributeChange, AttributeName, QueueAttributes, RedrivePolicy};
pub use queues::disposal::{
    ChosenMessages, Disposal, DisposalAction, DisposalRefusal, Origins, Selection, SelectiveTask,
};
pub use queues::footprint::Footprint;
pub use queues::limiter::{JobLimits, LimitsStatus};
pub use queues::page::Page;
pub use queues::queue::{Counters, Queue, WEBHOOK_QUEUE_PREFIX};
pub use queues::rate_window::Rate;
pub use queues::retention_pause::{LockedQueues, RetentionPauses};
pub use queues::task::{MoveTask, TaskFailure, TaskId, TaskStatus};
pub use queues::totals::Totals;
pub use rules::archives::pacing::ReplayDemand;
pub use rules::archives::storage::LargestArchive;
pub use rules::jobs::account_capacity::{CHILD_BYTES, RoomWaiter};
pub use rules::jobs::growth::JobGrowth;
pub use rules::messages::dropping::DroppedAmount;
pub use rules::messages::lifecycle::STAND_IN_GROUP;
pub use rules::placement::exported_account::ExportedAccount;
pub use rules::placement::regroup::{RegroupError, regroup};
pub use rules::queues::relocate::RelocatedQueue;
pub use stored::entry::{DecodeError, Entry, EntryEncoder};
pub use stored::snapshot::PartitionSnapshot;
pub use topics::archive::{ARCHIVE_GRACE_SECONDS, Audience};
pub use topics::archive_step::{
    ARCHIVE_POLICY, ArchiveSettings, ArchiveStep, ReplayBatch, ReplayMode, ReplayRequest,
};
pub use topics::delivery_result::{DeliveryResult, Obstacle, TopicTotals};
pub use topics::publish::{DeniedQueues, Publish, PublishEntry, PublishOutcome, SharedContent};
pub use topics::replay::{REPLAY_BATCH, ReplayFailure, TopicReplay, TopicReplayStatus};
pub use topics::topic::{
    Backfill, FILTER_POLICY, FILTERED_GROUP_TAG, SUBSCRIPTIONS_DELETED, Subscription, Texts, Topic,
    TopicChange, TopicError, TopicStep, UNREAD_TAG,
};
pub use views::archives::{ArchiveView, ReplayView, TargetBacklog};
pub use views::blocked_group::{BlockedGroup, BlockedGroups, HeadState};
pub use views::held_groups::{HeldGroup, HeldGroups};
pub use views::job_backlog::{Hold, JobBacklog, JobHolds};
pub use views::oldest_job_worker::OldestJobWorker;
pub use views::scan::{LocatedMessage, Retries, WEBHOOK_LEASE_SECONDS};
pub use views::sources::{SourceCount, Sources, SubscriberCount};
pub use views::spare::{SpareMessage, SpareQueue};
pub use views::view::{MessageState, MessageView, PeekOptions, QueueView};
pub use views::withheld::WithheldMessages;
