//! The plain HTTP API for background jobs and topics: JSON requests and responses, routed by path instead of by action
//! name.
//!
//! [`RestApi`] handles a request. Each endpoint implements the `Call` trait, in `calls/` for jobs or in `topics/` for
//! topics, and has one line in the table in `routes.rs`. Authentication, permissions, limits and message validation
//! come from `api-core`. The rules of jobs are in `job-core`.
//!
//! Start reading at `api.rs`, then `routes.rs`, then a call such as `calls/submit_job.rs`.

#![forbid(unsafe_code)]

mod api;
mod call;
mod calls;
mod field;
mod job_fields;
mod lossy_text;
mod openapi;
mod part_view;
mod pictures;
mod plain;
mod portable;
#[cfg(test)]
mod reference_tests;
mod refusal;
mod resources;
mod routes;
mod schedules;
mod shape;
mod summary;
mod time;
mod topics;
mod view;

pub use api::{RestApi, failure};
pub use calls::job_limits::QueueLimits;
pub use calls::schedule_fields::{schedule_body, timing_rejection};
pub use job_fields::BackoffJson;
pub use openapi::{JobCalls, JobOperation};
pub use part_view::WorkflowJson;
pub use routes::{CALLS, job_calls};
pub use schedules::check_schedule;
pub use summary::SummaryJson;
pub use view::{EarlierErrorJson, metadata_of, path_change_of};
