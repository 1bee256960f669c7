//! Data types for jobs and schedules: job calls and the schedule table. The ledger that stores all jobs is in
//! `job-core`.

pub(crate) mod call;
pub(crate) mod claimant;
pub(crate) mod position;
pub(crate) mod rewind;
pub(crate) mod schedule;
pub(crate) mod schedule_table;
pub(crate) mod success;
mod template;
pub(crate) mod worker_report;
pub(crate) mod workflow;
