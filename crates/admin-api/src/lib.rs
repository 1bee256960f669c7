//! The admin API: what operators, the command line and a console ask of a server, on its control port. JSON in, JSON out,
//! errors in the one form of [`AdminError`].
//!
//! Each endpoint is one file in `endpoints` and one line in the table there, out of which come the routes and the description,
//! `/api/v1/openapi.json`. Looking changes nothing. What is changed is journaled, in force on this node when it is answered, and
//! noted with who asked for it.
//!
//! Start reading at `endpoint.rs`, then any file of `endpoints`. `parts` says how requests reach partitions that another instance holds.

#![forbid(unsafe_code)]

mod accounts;
mod action_rights;
mod activity;
mod answer;
mod api;
mod caller;
mod certificate_status;
mod checkup;
mod defined_schedules;
mod defined_topics;
mod definitions;
mod description;
mod directory;
mod disposal;
mod dry_run;
mod endpoint;
mod endpoints;
mod findings;
mod following;
mod found_jobs;
mod gate;
mod holder;
mod job_lists;
mod job_row;
mod job_timeline;
mod jobs;
mod keys;
mod lookups;
mod message_list;
mod message_search;
mod messages;
mod moves;
mod nodes;
mod operations;
mod operators;
mod partition_list;
mod parts;
mod queue_history;
mod queue_metrics;
mod queues;
mod readings;
mod recent;
mod refusals;
mod restores;
mod role;
mod samples;
mod seal_report;
mod seal_status;
mod sealed_secrets;
mod secret_box;
mod session;
mod signed_in;
mod subscription_rows;
mod subscriptions;
mod tokens;
mod views;

pub use answer::{AdminAnswer, AdminError, JSON, answer, authorization, encode, json};
pub use api::AdminApi;
pub use caller::{Caller, Role};
pub use certificate_status::CertificateStatus;
pub use directory::Directory;
pub use endpoints::{description, router};
pub use findings::{Host, NodeStatus, Watch};
pub use following::{Following, NodeFreshness};
pub use gate::Gate;
pub use nodes::id_text;
pub use recent::RecentResults;
pub use samples::Sampler;
pub use secret_box::SecretBox;
pub use session::OwnAddress;
pub use views::Views;
