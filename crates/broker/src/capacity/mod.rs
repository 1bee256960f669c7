//! Decides whether an account may store more: quotas, and shares of disk and memory.

pub(crate) mod admission;
pub(crate) mod backup_room;
pub(crate) mod configured_accounts;
pub(crate) mod footprint;
pub(crate) mod memory;
pub(crate) mod peaks;
pub(crate) mod process_memory;
pub(crate) mod queue_share;
pub(crate) mod room;
