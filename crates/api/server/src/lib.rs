//! The server around the APIs: HTTP and TLS on both ports, limits, health, and the order of startup and shutdown.
//!
//! [`serve`] runs one server until a signal arrives. The data plane (`DataPlane`) has its own HTTP/1.1 implementation
//! and runs on the reactors, of which a small machine has one. The control plane (`ControlPlane`) uses axum on a
//! separate runtime, so that a slow disk or a flood of requests never hides the health of the process. This crate does
//! not interpret API requests: `api-router` does.
//!
//! A folder imports only from folders earlier in this list: `net`, `node`, `control`, `data`, `lifecycle`. Start
//! reading at `lifecycle/serve.rs`, then `data/port.rs` and `data/exchange.rs`.

#![forbid(unsafe_code)]

mod control;
mod data;
mod lifecycle;
mod net;
mod node;

pub use admin_api::{NeededKeys, SecretBox};
pub use instances::sites_for_restore;
pub use lifecycle::{
    check_declared, check_start, check_writable, issuer_warnings, load_options, schedule_warnings, serve,
};
pub use net::TlsError;
pub use node::cluster::link_security;
pub use node::redis::{connector, redis_mode, redis_replicas};
pub use node::{ServeError, resident_bytes};
