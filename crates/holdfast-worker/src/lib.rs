//! Runs background jobs so that their effect happens once.
//!
//! A [`Worker`] claims jobs and takes each through the same nine steps, listed in [`Boundary`]. A handler supplies the work through
//! [`Steps`] and cannot change the order. [`testing`] crashes a handler after every step. A [`Client`] submits jobs, and
//! a [`JobHandle`] waits for their results.
//!
//! The guide is the crate's `README.md`. The code has five folders, and each uses only the earlier folders in this
//! list: `values`, `client`, `replay`, `worker` and `integrations`. Start reading at `worker/attempt.rs`.
//!
//! # Workflows
//!
//! [`Worker::workflow`] registers a handler, and [`Claimed::steps`] provides the handler with durable steps, child
//! jobs, sleeps, signals and messages. A step's result is recorded once, and the step's code runs at least once. Code outside
//! steps runs in every delivery. A wait frees the worker by returning an error, which the handler propagates with `?`.
//!
//! ```
//! # use std::time::Duration;
//! # use holdfast_worker::{Job, JobError, NewJob, Steps};
//! # async fn photo_ids(album: u64) -> Result<Vec<u64>, JobError> { Ok(vec![album]) }
//! # async fn charge(bytes: u64, key: &str) -> Result<(), JobError> { Ok(()) }
//! async fn publish(job: Job<u64>, _: Steps) -> Result<(), JobError> {
//!     let steps = job.steps();
//!     let photos = steps.run("list", async |_| photo_ids(job.payload).await).await?;
//!     let children = photos.iter().map(|photo| NewJob::new("resize", photo));
//!     let children = children.collect::<Result<Vec<_>, _>>()?;
//!     let sizes: Vec<u64> = steps.gather("resize", children, None).await?;
//!     if steps.signal_or("approved", Duration::from_secs(86_400), false).await? {
//!         steps.run("charge", async |key| charge(sizes.iter().sum(), key).await).await?;
//!     }
//!     steps.sleep("rest", Duration::from_secs(3_600)).await
//! }
//! ```
//!
//! [`JobHandle::signal`] sends a signal, and [`testing::WorkflowTest`] runs a workflow without a server. The guide is
//! `docs/guides/workflows.md`. The code starts at `replay/mod.rs`.

#![forbid(unsafe_code)]

mod client;
mod integrations;
mod replay;
mod values;
mod worker;

pub use ::client::jobs::Refusal;
pub use ::client::{Credentials, Endpoint, WebIdentity};
#[cfg(feature = "sqlite")]
pub use rusqlite;
#[cfg(feature = "postgres")]
pub use tokio_postgres;

pub use crate::client::connection::Client;
pub use crate::client::job_handle::{JobHandle, ResultError};
pub use crate::client::limits::{Limits, LimitsInfo, Rate};
pub use crate::client::part::{Part, PartError};
pub use crate::client::queue_control::{JobCounts, JobFilter, JobList, PauseInfo, ReplayInfo, ReplayOptions};
pub use crate::client::schedule::{CronWarning, LastTick, Missed, Overlap, Schedule, ScheduleInfo};
pub use crate::client::submitting::{Submitted, Submitting};
pub use crate::client::task::{Task, TaskHandle};
#[cfg(any(feature = "postgres", feature = "sqlite"))]
pub use crate::integrations::outbox;
#[cfg(feature = "postgres")]
pub use crate::integrations::postgres::PgLedger;
#[cfg(feature = "sqlite")]
pub use crate::integrations::sqlite::SqliteLedger;
pub use crate::integrations::testing;
pub use crate::replay::child::{Child, ChildError};
pub use crate::replay::job::{Claimed, Job};
pub use crate::replay::workflow::step_builder::{StepBuilder, UndoableStep};
pub use crate::replay::workflow::{Selected, Workflow};
pub use crate::values::delay::Delay;
pub use crate::values::error::{Error, JobError};
pub use crate::values::job_info::{ChildCounts, JobInfo, JobProgress, LastError, Parent, WaitingFor};
pub use crate::values::last_failure::LastFailure;
pub use crate::values::new_job::{NewJob, UniqueUntil};
pub use crate::values::result::{ResultRef, Saved};
pub use crate::values::retry::Backoff;
pub use crate::worker::claim_loop::Worker;
pub use crate::worker::effect::{Effect, ProbedEffect, ReadyEffect};
pub use crate::worker::event::{Boundary, Event, Outcome};
pub use crate::worker::handler::{Handler, Next};
pub use crate::worker::ledger::{Begun, HttpLedger, Ledger, LedgerError};
pub use crate::worker::notice::Notice;
pub use crate::worker::signal::stop_signal;
pub use crate::worker::steps::Steps;
pub use crate::worker::task_handler::TaskHandler;
