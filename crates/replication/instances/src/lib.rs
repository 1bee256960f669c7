//! Coordination of the instances that share a Redis. Each instance accepts any request, and forwards the request if
//! another instance owns the partition.
//!
//! Redis decides which instance owns a log and which instances are registered (see `journal-redis`). The links carry
//! the rest: requests, the owners' clocks, the plan that assigns partitions to instances, and the hashes that reveal
//! diverged states.
//!
//! [`Instance`] is the main type. Start reading at `lifecycle.rs`, then `watch.rs` and `assignment.rs`. The formats are
//! in `docs/internals/formats/redis.md`.

#![forbid(unsafe_code)]

mod agreement;
mod assignment;
mod date;
mod departure;
mod handover;
mod instance;
mod lifecycle;
mod local_partition;
mod log_search;
mod messages;
mod move_sources;
mod observation;
mod observing;
mod orphans;
mod others;
mod partition_disk;
mod planner;
mod relay;
mod relay_handler;
mod report;
mod route;
mod serving;
mod shard;
mod shards;
mod status;
mod vouching;
mod watch;

pub use date::SKEW_MILLIS_MAX;
pub use instance::{AcceptedLoss, Instance, Member, Settings, Totals};
pub use link::{HandlerError, PieceSender};
pub use orphans::OrphanLog;
pub use relay::PartitionHolder;
pub use relay_handler::{RelayHandler, Service};
pub use shard::{Shard, Storage};
pub use shards::{Shards, sites_for_restore};
pub use status::PartitionStatus;
