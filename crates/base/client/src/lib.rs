//! An HTTP/1.1 client for a server's SQS actions and control port.
//!
//! Start reading at [`Client`], which has little overhead per call: one connection, the JSON protocol, and SigV4 with a
//! cached signing key. The client does not retry, because load generators and workers must see and count every
//! response. The one exception is a call whose [`Role`] session has ended, which is retried once with a new session.
//! [`ask`] makes a single blocking call.
//!
//! [`Connection`] is also used for requests to other servers, such as token issuers and S3, which may be behind a
//! [`Proxy`]. Webhooks have connections of their own, but share [`connect_to_any`] and [`lenient_http1`].

#![forbid(unsafe_code)]

mod action;
mod admin;
mod client;
mod connection;
mod credentials;
mod endpoint;
mod error;
mod finite_value;
pub mod jobs;
mod percent;
mod proxy;
mod refusal;
mod response;
mod role;
mod sentence;
mod signer;
mod stream;
mod sts;
mod tcp;
mod tls;
mod web_identity;
mod xml;

pub use action::Action;
pub use admin::{Method, ask, request};
pub use client::Client;
pub use connection::{AnswerBody, Connection};
pub use credentials::{Credentials, SessionToken};
pub use endpoint::Endpoint;
pub use error::{CallError, full_text};
pub use finite_value::FiniteValue;
pub use percent::request_target;
pub use proxy::Proxy;
pub use response::{describe_status, lenient_http1, retry_after};
pub use role::{Role, TokenSource};
pub use sentence::{bare_code, detail_of, field_of, parameter_of, reason_of, without_aws_prefix};
pub use sts::{RoleSession, UNUSABLE_TOKEN_FILE, role_code, role_hint};
pub use tcp::connect_to_any;
pub use tls::{ClientTls, LazyTls, named_authorities, system_authorities};
pub use web_identity::{WebIdentity, read_token_file};
pub use xml::Element;
