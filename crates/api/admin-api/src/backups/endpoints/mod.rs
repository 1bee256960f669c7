//! The endpoints about backups, one file each.

pub(crate) mod begin_restore;
pub(crate) mod cancel_restore;
pub(crate) mod finish_restore;
pub(crate) mod list_data_disks;
pub(crate) mod report_backup;
pub(crate) mod restore_record;
pub(crate) mod resume_restore;
pub(crate) mod stage_restore;
pub(crate) mod take_backup;
