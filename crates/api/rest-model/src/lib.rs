//! The routes and JSON documents of the jobs API, shared by the server, the admin API and the command line.
//!
//! The server borrows the texts of a response, and a client owns them. A response type reads a missing field as its
//! default, and ignores unknown fields and values, because either side may be newer. `#[schemars(!default)]` keeps
//! the fields required in the OpenAPI document, which the doc comments of the documents go into.
//!
//! Payloads and outputs in responses are only written. A client takes them from the response's JSON.
//!
//! Start reading at `routes.rs`, then `submission.rs` and `job.rs`.

#![forbid(unsafe_code)]

pub mod backoff;
pub mod held_groups;
pub mod job;
mod known_fields;
pub mod limits;
pub mod lossy_text;
pub mod parts;
pub mod payload;
pub mod portable;
pub mod queue_control;
pub mod replay;
pub mod route;
pub mod routes;
pub mod rows;
pub mod schedule;
pub mod submission;
pub mod summary;
pub mod time;
pub mod timeline;
pub mod workflow;
