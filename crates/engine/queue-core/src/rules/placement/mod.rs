//! Rules that decide which accounts a partition serves, and that adopt accounts from another partition or a backup.

mod adoption;
pub(crate) mod exported_account;
mod exported_queues;
mod gate;
mod merged_jobs;
mod merging;
pub(crate) mod regroup;
mod restore_pauses;
pub(crate) mod staging;
mod used_ids;
