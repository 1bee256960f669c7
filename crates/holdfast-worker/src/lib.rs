//! Runs background jobs so that their effect happens once.
//!
//! A [`Worker`] claims jobs and takes each through the same nine steps, listed in [`Boundary`]. A handler supplies the work through
//! [`Steps`] and cannot change the order. [`testing`] crashes a handler after every step.
//!
//! The guide is `docs/guides/workers.md`. Start reading at `attempt.rs`, then `effect.rs` and `worker.rs`.

#![forbid(unsafe_code)]

mod attempt;
mod backoff;
mod breaker;
mod call;
mod client;
mod effect;
mod error;
mod event;
mod job;
mod lease;
mod ledger;
mod memory;
#[cfg(feature = "postgres")]
mod postgres;
mod result;
#[cfg(feature = "sqlite")]
mod sqlite;
mod steps;
mod supervisor;
pub mod testing;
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
pub use crate::job::{Claimed, Job};
pub use crate::ledger::{Begun, HttpLedger, Ledger, LedgerError};
#[cfg(feature = "postgres")]
pub use crate::postgres::PgLedger;
pub use crate::result::{ResultRef, Saved};
#[cfg(feature = "sqlite")]
pub use crate::sqlite::SqliteLedger;
pub use crate::steps::Steps;
pub use crate::worker::{Worker, stop_signal};
