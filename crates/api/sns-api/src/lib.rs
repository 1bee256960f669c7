//! The SNS API, served on the same port as SQS, and the STS actions `GetCallerIdentity` and
//! `AssumeRoleWithWebIdentity`.
//!
//! [`SnsApi`] handles the requests. Authentication, limits and the rules for messages, tags and policies come from
//! `api-core`. Matching, signing and delivery are in `topics`. Start reading at `api.rs`, then `actions/mod.rs` and one
//! action.

#![forbid(unsafe_code)]

mod access;
mod actions;
mod api;
mod arn;
mod context;
mod delivery_policy;
mod dry_run;
mod error;
mod filter_policy;
mod message;
mod message_attributes;
mod mobile;
mod new_topic;
mod pages;
mod reference;
mod subscription;
mod subscription_check;
mod tags;
mod topic_attributes;

pub use actions::{ACTIONS, service_of};
pub use api::{SnsApi, certificate_id, failure};
pub use context::CONFIRMED;
pub use mobile::{is_mobile_action, is_platform_endpoint};
pub use new_topic::check_topic;
pub use reference::reference;
