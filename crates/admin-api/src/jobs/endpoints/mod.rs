//! The endpoints about jobs, one file each.

pub(crate) mod find;
pub(crate) mod list_jobs;
pub(crate) mod list_quarantine;
pub(crate) mod show_job;
