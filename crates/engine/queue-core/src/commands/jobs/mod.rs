//! Commands for jobs, job limits, schedules and workflows.

mod continuation;
pub(crate) mod job;
pub(crate) mod limit_jobs;
pub(crate) mod replay_jobs;
mod rewind;
pub(crate) mod schedule;
pub(crate) mod succeed;
pub(crate) mod workflow;
