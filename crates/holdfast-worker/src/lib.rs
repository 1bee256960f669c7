//! Runs background jobs so that their effect happens once.
//!
//! A [`Worker`] claims jobs and takes each through the same nine steps, listed in [`Boundary`]. A handler supplies the work through
//! [`Steps`] and cannot change the order. [`testing`] crashes a handler after every step. A [`Client`] submits jobs, and
//! a [`JobHandle`] waits for their results.
//!
//! The guide is `docs/guides/workers.md`. Start reading at `attempt.rs`, then `effect.rs` and `worker.rs`.

#![forbid(unsafe_code)]

mod attempt;
mod backoff;
mod breaker;
mod call;
mod client;
mod completion;
mod effect;
mod error;
mod event;
mod handler;
mod health;
mod job;
mod job_handle;
mod job_info;
mod lease;
mod ledger;
mod limits;
mod memory;
mod new_job;
mod notice;
#[cfg(any(feature = "postgres", feature = "sqlite"))]
pub mod outbox;
mod pace;
mod payload;
mod phase;
#[cfg(feature = "postgres")]
mod postgres;
mod queues;
mod result;
mod retry;
mod running;
mod schedule;
mod signal;
#[cfg(feature = "sqlite")]
mod sqlite;
mod stack;
mod steps;
mod submitting;
mod supervisor;
pub mod testing;
mod trace;
mod transport;
mod watchdog;
mod worker;

pub use ::client::jobs::{Refusal, Submission};
pub use ::client::{Credentials, Endpoint};
#[cfg(feature = "sqlite")]
pub use rusqlite;
#[cfg(feature = "postgres")]
pub use tokio_postgres;

pub use crate::client::Client;
pub use crate::effect::{Effect, ProbedEffect, ReadyEffect};
pub use crate::error::{Error, JobError};
pub use crate::event::{Boundary, Event, Outcome};
pub use crate::handler::{Handler, Next};
pub use crate::job::{Claimed, Job};
pub use crate::job_handle::{JobHandle, ResultError};
pub use crate::job_info::{JobInfo, JobProgress, LastError};
pub use crate::ledger::{Begun, HttpLedger, Ledger, LedgerError};
pub use crate::limits::{Limits, LimitsInfo, Rate};
pub use crate::new_job::{NewJob, UniqueUntil};
pub use crate::notice::Notice;
#[cfg(feature = "postgres")]
pub use crate::postgres::PgLedger;
pub use crate::result::{ResultRef, Saved};
pub use crate::retry::Backoff;
pub use crate::schedule::{CronWarning, LastTick, Missed, Overlap, Schedule, ScheduleInfo};
pub use crate::signal::stop_signal;
#[cfg(feature = "sqlite")]
pub use crate::sqlite::SqliteLedger;
pub use crate::steps::Steps;
pub use crate::submitting::{Submitted, Submitting};
pub use crate::worker::Worker;
