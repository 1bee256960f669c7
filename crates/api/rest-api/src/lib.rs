//! The plain HTTP API for background jobs and topics: JSON requests and responses, routed by path instead of by action
//! name.
//!
//! [`RestApi`] handles a request. Each endpoint implements the `Call` trait, in `calls/` for jobs or in `topics/` for
//! topics, and has one line in the table in `routes.rs`. Authentication, permissions, limits and message validation
//! come from `api-core`. The rules of jobs are in `job-core`, and their documents in `rest-model`.
//!
//! Start reading at `api.rs`, then `routes.rs`, then a call such as `calls/submit_job.rs`.

#![forbid(unsafe_code)]

mod api;
mod call;
mod calls;
mod field;
mod hold_reasons;
mod job_fields;
mod openapi;
mod part_view;
mod plain;
#[cfg(test)]
mod reference_tests;
mod refusal;
mod resources;
mod routes;
mod schedules;
mod shape;
mod snapshot_cache;
mod topics;
mod view;
mod workflow_rows;

pub use api::{RestApi, failure};
pub use calls::job_limits::{check_limits, queue_limits};
pub use calls::schedule_fields::{schedule_body, timing_rejection};
pub use hold_reasons::HoldReasons;
pub use openapi::{JobCalls, JobOperation};
pub use routes::{CALLS, CallRoute, call_routes, job_calls};
pub use schedules::check_schedule;
pub use view::{metadata_of, path_change_of, wait_ended_by};
