//! Backups, restores and disaster recovery.

pub(crate) mod damage;
pub(crate) mod disasters;
pub(crate) mod export;
pub(crate) mod full_disks;
pub(crate) mod life;
pub(crate) mod lost_seal_key;
pub(crate) mod reports;
pub(crate) mod restore_surprises;
pub(crate) mod round_trips;
pub(crate) mod s3;
pub(crate) mod withdrawn_access;
