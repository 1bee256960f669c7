//! The SNS API, on the same port as SQS, and the one action of STS that tools call first.
//!
//! [`SnsApi::call`] tells the services apart and passes everything else on to `sqs-api`, whose authentication and limits it shares.
//! Matching, signing and delivery are in `topics`. Start reading at `api.rs`, then `actions/mod.rs` and one action.

#![forbid(unsafe_code)]

mod access;
mod actions;
mod api;
mod arn;
mod context;
mod delivery_policy;
mod error;
mod message;
mod pages;
mod reference;
mod service;
mod subscription;
mod tags;
mod topic_attributes;

pub use actions::ACTIONS;
pub use api::{SnsApi, refusal};
pub use reference::reference;
