//! Background jobs and topics over plain HTTP: JSON in, JSON out, and paths instead of actions.
//!
//! A call is one file and one line of the table. It has the context of an action, so credentials, permissions, limits and counters are
//! those of SQS. What a job is and when it may run is the state machine's (`job-core`).

mod calls;
mod openapi;
mod portable;
mod refusal;
mod routes;
mod shape;
mod topics;
mod view;

pub(crate) use refusal::{error_body, status_of};
pub use routes::{CALLS, job_calls, reference, topics_reference};
pub(crate) use routes::{family_of, find};
pub(crate) use topics::stream::next_event;
