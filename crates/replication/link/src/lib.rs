//! Authenticated links between nodes (port 7901), which carry requests with a single response or a stream of responses.
//!
//! The node that sends a request dials, so two nodes that call each other have two connections. [`Links`] keeps one
//! connection to each [`Target`], and passes incoming requests to the [`Handler`]. This crate does not interpret
//! requests and never retries them: a [`LinkError`] shows whether the request may have been executed.
//!
//! Start reading at [`Links`]. `handshake` establishes a connection, `seal` protects its frames, and `outbox` orders
//! them. `requester` is the dialling end of a connection, and `served_link` is the accepting end. The wire format is in
//! `docs/internals/formats/link.md`. Tests over a faulty network are in `crates/replication/cluster/tests`, which has
//! the simulated network.

#![forbid(unsafe_code)]

mod accepting;
mod condition;
mod dialling;
mod error;
mod frame;
mod handler;
mod handshake;
mod handshakes;
mod hub;
mod identity;
mod last_contact;
mod limits;
mod links;
mod lobby;
mod names;
mod network;
mod observer;
mod options;
mod outbox;
mod request;
mod requester;
mod round_trip;
mod seal;
mod secret;
mod security;
mod served_link;
mod stream;
mod tls;
mod wire;

pub use certificates::CertificateError;
pub use error::{Cause, HandlerError, LinkError, LossReason, Reason};
pub use handler::Handler;
pub use identity::NodeNumber;
pub use identity::{ClusterId, Identity, NodeId, Peer, Target};
pub use limits::BODY_BYTES_MAX;
pub use limits::{DISCOVERY_KINDS_END, Limits, Timing};
pub use links::{Links, PeerStatus};
pub use network::{BoxFuture, BoxStream, Listener, Network, Stream, Tcp};
pub use observer::{NoObserver, Observer, Side};
pub use options::{Environment, Options};
pub use request::{Arrival, Request};
pub use secret::Secret;
pub use security::Security;
pub use stream::{PieceSender, PieceTooLarge, Pieces};
pub use tls::Tls;
