//! Delivery of topic messages to HTTP endpoints.
//!
//! Each webhook owns a queue, which the leader consumes like any other client. So retries, dead letters and crash
//! recovery work as for any queue, and this crate stores no messages. The APIs create the subscriptions.
//!
//! [`run`] starts the sender, [`Transport`] sends the requests, and [`Guard`] restricts the addresses. Start reading at
//! `sender.rs`, then `consumer.rs` and `attempt.rs`.

#![forbid(unsafe_code)]

mod account;
mod attempt;
mod authorities;
mod backoff;
mod concurrency;
mod confirmation;
mod connection;
mod consumer;
mod context;
mod delivery_policy;
mod endpoint;
mod failure;
mod guard;
mod hook;
mod pool;
mod sender;
mod signature;
mod transport;
mod unsubscribe_notice;

pub use account::{Account, Priority, SLOTS_MAX, Slot, slots};
pub use authorities::Authorities;
pub use backoff::{Backoff, Delays, FailedRequest};
pub use concurrency::{Concurrency, Response};
pub use context::SenderOptions;
pub use delivery_policy::DeliveryPolicy;
pub use failure::Failure;
pub use guard::Guard;
pub use sender::run;
pub use transport::{Addresses, Post, Resolver, Transport, system_resolver};
