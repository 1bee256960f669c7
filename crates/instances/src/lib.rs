//! Instances that share a Redis. Each takes any request and forwards it to the owner of the log.
//!
//! Redis decides who owns the log and who is registered (`journal-redis`). The links carry the rest: requests, the owner's clock, and
//! hashes by which instances notice that their states differ. Start at [`Instance`]; the bytes are in `docs/formats/redis.md`.

#![forbid(unsafe_code)]

mod agreement;
mod instance;
mod messages;
mod others;

pub use instance::{Accepted, Instance, Member, Settings};
pub use messages::PARTITION;
