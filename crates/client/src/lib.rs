//! A client of a server: the actions of SQS and the calls of its control port, over HTTP/1.1.
//!
//! [`Client`] costs little per call: one connection, the JSON protocol, SigV4 with a cached signing key. It never retries and
//! never hides an answer, because load generators and workers count them. [`ask`] makes one call and waits for it.

#![forbid(unsafe_code)]

mod action;
mod admin;
mod client;
mod connection;
mod credentials;
mod endpoint;
mod finite;
pub mod jobs;
mod refusal;
mod sentence;
mod signer;
mod stream;
mod tls;
mod xml;

pub use action::Action;
pub use admin::{Method, ask, request};
pub use client::{CallError, Client, full_text};
pub use connection::Connection;
pub use credentials::{Credentials, SessionToken};
pub use endpoint::Endpoint;
pub use finite::Finite;
pub use sentence::{bare_code, parameter_of, reason_of};
pub use stream::Stream;
pub use tls::{ClientTls, named_authorities, system_authorities};
pub use xml::Element;
