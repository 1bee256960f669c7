//! The journal over Redis or Valkey. Any number of instances share a log, and one instance at a time owns it.
//!
//! The log is a sequence of Redis strings. Every write runs in a script that checks a [`Fence`], so a former owner
//! cannot write. The lease only decides when another instance tries to take over. Every instance keeps the end of the
//! log in memory, and rewrites the records if Redis loses them.
//!
//! [`RedisLog`] is an instance's handle to a log and opens the [`RedisJournal`]. [`Connector`] opens the connections to
//! Redis.
//!
//! Start with `lease/session.rs` (follow, take over, lead), then [`Store`] (every operation on Redis) and
//! `docs/internals/formats/redis.md`. This crate does not know what an entry means, nor how instances reach each other
//! ([`Peers`]).

#![forbid(unsafe_code)]

mod client;
mod contract;
mod driver;
pub mod fake;
mod format;
mod lease;
mod log;
mod protocol;
mod repair;
mod server;
mod topology;

pub use client::archive::Archive;
pub use client::connector::Connector;
pub use contract::options::{Machine, Mode, NoPeers, Options, OsMachine, Peers, Replicas};
pub use contract::registry::Registration;
pub use contract::store::{
    Append, Connect, Fence, Group, Head, Identity, LeaseOwner, Links, LogName, Sibling, Store, StoreError,
    Witnesses,
};
pub use driver::handle::RedisLog;
pub use driver::redis_journal::RedisJournal;
pub use format::excerpt::Excerpt;
pub use format::key::Key;
pub use format::marker::Marker;
pub use format::marks::{Marks, Purpose, Safeguard};
pub use format::record::End;
pub use format::term_starts::TermStarts;
pub use format::voucher::Vouchers;
pub use log::shared::{Neighbours, Problem, Status};
pub use protocol::dialer::Endpoint;
pub use protocol::password::Password;
pub use protocol::refusal::TLS_SETTINGS;
pub use repair::loss::{AcceptError, ReadSegment, SalvagedState};
pub use repair::restore::{Restore, RestoredPartition};
pub use server::caveat::Caveat;
pub use server::redis_server::{Persistence, Server};
