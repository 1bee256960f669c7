//! The admin API, which serves operators, the command line and the console on the control port.
//!
//! Requests and responses are JSON, and every error has the form of [`AdminError`]. The server builds an [`AdminApi`]
//! from its [`Dependencies`]. The [`Gate`] authenticates each [`Caller`], and the [`Directory`] holds this node's copy
//! of the stored accounts, keys and operators.
//!
//! Each endpoint is one file in the `endpoints` folder of its subject, and one line in `table.rs`. The routes and the
//! OpenAPI description (`/api/v1/openapi.json`) are generated from that table. Reads have no side effects on queues. A
//! change is written to the journal, is in effect on this node by the time of the response, and is recorded in the
//! audit log with its caller.
//!
//! An endpoint receives the services listed in its associated type `Services`, and a `Call` with the request and the
//! caller. A service has private fields and stores no caller: a method that checks permissions or writes an audit note
//! takes the caller as an argument. `state/server_state.rs` provides the services.
//!
//! Start reading at `routing/endpoint.rs`, then any endpoint. The module `fanout` explains how a request reaches a
//! partition that another instance holds.

#![forbid(unsafe_code)]

mod access;
mod accounts;
mod actions;
mod api;
mod backups;
mod checkup;
mod definitions;
mod deployment;
mod fanout;
mod holder;
mod jobs;
mod messages;
mod operations;
mod protocol;
mod queues;
mod rhythms;
mod roles;
mod routing;
mod sampler;
mod schedules;
mod sessions;
mod state;
mod table;
mod topics;

pub use access::directory::Directory;
pub use access::gate::Gate;
pub use access::needed_keys::NeededKeys;
pub use access::secret_box::SecretBox;
pub use access::session::OwnAddress;
pub use admin_model::deployment::cluster::{DRAIN_PATH, DrainStatus};
pub use admin_model::findings::LinkFault;
pub use api::AdminApi;
pub use checkup::measure_cluster::measure_cluster;
pub use diagnosis::findings::certificate_status::CertificateStatus;
pub use diagnosis::findings::id_text;
pub use diagnosis::findings::{ClusterVitals, Host, NodeStatus, Trouble, Watch};
pub use diagnosis::samples::{Rhythms, UsualPauses};
pub use protocol::answer::{AdminAnswer, AdminError, JSON, answer, authorization, encode, json};
pub use protocol::caller::{Caller, Role};
pub use rhythms::RhythmMemory;
pub use state::deployment::Deployment;
pub use state::following::{Follower, NodeFreshness};
pub use state::node_config::NodeConfig;
pub use state::server_state::Dependencies;
pub use table::description;
