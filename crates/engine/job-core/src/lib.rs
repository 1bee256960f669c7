//! The state machine of background jobs: their states, the effects of worker calls and expired leases, and their
//! timelines.
//!
//! A [`Job`] is carried by a message, but knows nothing about queues. Each event changes the job and returns a
//! [`Verdict`], which determines what happens to the message. All functions are pure, total and deterministic: the same
//! events at the same times produce the same state on every node.
//!
//! The [`Ledger`] holds all jobs of a partition, and [`mod@options`] validates submissions. Start reading at `job.rs`, then
//! `ledger.rs`.

#![forbid(unsafe_code)]

mod action;
mod backoff;
mod checkpoint;
mod coverage;
mod ending;
mod error_history;
mod extras;
mod failure;
mod families;
mod flags;
mod free_texts;
mod job;
mod jobs_snapshot;
mod lease;
mod ledger;
pub mod legacy;
mod level;
pub mod limits;
mod lineage;
mod name;
pub mod options;
mod outline;
mod places;
mod repack;
mod replay;
mod row;
mod streak;
mod submission;
mod tail;
mod timeline;
mod timing;
mod workflow;

pub use action::{Action, Pick, SkipReason};
pub use backoff::Backoff;
pub use checkpoint::Checkpoint;
pub use coverage::{Advance, Coverage, Span};
pub use ending::{Expiry, Failing};
pub use error_history::{EarlierError, OUT_OF_ATTEMPTS};
pub use extras::{Extras, Output, Progress, Replacement, UniqueKey, UniqueUntil};
pub use failure::{ErrorDetail, Failure, FailureClass};
pub use families::PartSearch;
pub use job::{CurrentWait, EXPIRED, Hooks, RunEffect, Suspension, WaitOutcome, WaitReason, WaitType};
pub use job::{EventRefusal, Job, LEASE_EXPIRED, Moment, PartState, Record, ResultRef, State, Verdict};
pub use jobs_snapshot::{Counts, Group, JobsSnapshot, Quarantine, Search, contains};
pub use lease::Lease;
pub use ledger::{
    AttemptEnd, Causes, DamagedLedger, EndedJob, ErrorCode, FailingKind, FamilyRenumbering, FamilyWork,
    JobCounters, Leaders, Ledger, NextEvent, OldestCancel, Precedence, PurgedQueue, Tables, UnsupportedKind,
    WaitCounts,
};
pub use level::SAFE_DEFAULTS_LEVEL;
pub use lineage::{Carryover, KeptChild, Lineage};
pub use name::{JobId, Name, NotAName, PartName, Word};
pub use outline::{BusyWorker, Outline, Position, Selection};
pub use replay::{Filter, Replay, ReplayPlan, ReplayStatus};
pub use row::{Home, Row, RowId};
pub use streak::Streak;
pub use submission::{
    JOB_ID_ATTRIBUTE, JOB_KIND_ATTRIBUTE, NewJob, PAYLOAD_VERSION_ATTRIBUTE, Spec, SubmissionSource,
};
pub use timeline::{Event, EventKind, Timeline};
pub use timing::{MissedTicks, Overlap, Rule, Timing};
pub use workflow::{
    ABANDONED, CANCELLED, EventSource, Family, ForgetPhase, Order, Parent, PartKey, PartTotals, PartType,
    PathChange, PendingWait, ROLLBACK_OF_CANCEL, ROLLBACK_PREFIX, RunState, SendId, Seniority, StepReport,
    StepRetry, StepState, UNDO_PREFIX, UndoReport, Wait, WaitFor, Workflow,
};
