//! Management of multiple partitions: the assignment of partitions to instances, and of accounts to partitions.
//!
//! [`Plan`] and [`rebalance()`] are pure. [`keep`] performs the duties of a partition's owner: initializing a new
//! partition, reattaching a partition that the placement table had lost, copying quotas, repairing after data loss, and
//! moving accounts. This crate depends on neither Redis nor the links between instances.
//!
//! Start reading at `keeper.rs`, then `mover.rs`.

#![forbid(unsafe_code)]

mod attaching;
mod copies;
mod keeper;
mod mover;
mod plan;
mod rebalance;
mod recovery;
mod repair;
mod restores;

pub use copies::{KeepCopyError, KeptCopy, drop_second_copies, keep_copy, second_copies};
pub use keeper::keep;
pub use plan::{Assignment, Plan};
pub use rebalance::{AccountLoad, Proposal, rebalance};
pub use restores::drop_abandoned_restores;
