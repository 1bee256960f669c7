//! Code shared by the APIs of the data port: authentication and the request limit ([`ApiCore`]), a request's
//! [`Context`], its response ([`Answer`]), errors ([`ApiError`]), and the validation of messages, tags and policies.
//!
//! This crate contains no actions or routes. Those are in `sqs-api`, `sns-api` and `rest-api`, and `api-router` chooses
//! among the three. Rules that depend on stored state belong to the state machine (`queue-core`). Start reading at
//! `api_core.rs`, then `context.rs`.

#![forbid(unsafe_code)]

mod access;
mod after_response;
mod aliases;
mod answer;
mod api_core;
mod authorization;
mod context;
mod dry_run;
mod emulation;
mod error;
mod exchange;
mod forwarded_host;
mod forwards;
mod log_limits;
pub mod message;
mod options;
mod parameter;
pub mod permissions;
pub mod queue_url;
mod reason;
mod refusal;
mod regional_names;
mod regional_queues;
mod relay_format;
pub mod tags;
mod takeover;
pub mod topic_policy;

pub use access::{Access, Entrance, QUEUE_ACTIONS};
pub use after_response::{
    AnswerHold, ConsumedMessages, EventStream, FollowUpWork, RemoteFuture, RemoteHolder,
};
pub use aliases::Aliases;
pub use answer::{Answer, Reply};
pub use api_core::ApiCore;
pub use context::{ActionFuture, Context};
pub use dry_run::{RestDryRun, no_dry_run};
pub use emulation::{Emulation, Forwards, LOCALSTACK_DOMAIN, QueueTemplate, QueueUrls, RegionIn};
pub use error::{ApiError, Code, JobRefusal, Subject, THROTTLED, WireCode};
pub use exchange::{Exchange, UNKNOWN_ACTION, check_body_size};
pub use log_limits::{may_log_refusal, may_warn};
pub use options::{ApiOptions, NOT_ENCRYPTED};
pub use parameter::{Parameter, optional, required};
pub use queue_url::{queue_named, topic_named};
pub use refusal::{OperatorRefusal, Refusal};
pub use regional_names::RegionalNames;
pub use relay_format::{RelayReply, RelaySignal, RelayVerb, RelayedCall};
pub use takeover::{Claim, Takeover};
pub use wire::{LongPoll, PARAMETERS_MAX, RelayContext, Request};
