//! Decides whether an account may store more, based on its quotas and its shares of the resources that all accounts
//! use.
//!
//! [`Capacity`] applies the rules of the `admission` crate to the counters of the state (`shares.rs`), and to estimates
//! of each account's disk usage (`footprint.rs`) and process memory (`memory.rs`). Before an account is rejected,
//! data that may make way is evicted (`admit/eviction.rs`).

mod admit;
mod allowance;
mod backup_space;
mod capacity_waits;
mod disk_space;
mod eviction_plan;
mod footprint;
mod limits;
mod memory;
mod peaks;
mod shares;
mod trimming;
mod writers;

pub(crate) use admit::Capacity;
pub(crate) use admit::shortages::Need;
pub(crate) use backup_space::Hold;
pub(crate) use capacity_waits::{CapacityWaits, WaitConditions};
pub(crate) use disk_space::{CHECK_EVERY, DiskSpace, DiskStatus, SnapshotSpace};
pub use disk_space::{Fullness, Margin, RefusedSenders, WriteScope, reserve_bytes, segment_bytes_max};
pub(crate) use footprint::DiskSample;
pub use limits::{ConfiguredAccounts, HeldLimits, has_room_for_queue};
pub(crate) use memory::REPORT_EVERY;
pub(crate) use shares::{State, Totals, snapshot_bytes};
