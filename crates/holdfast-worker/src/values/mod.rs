//! Value types without I/O: jobs to submit, jobs as the server returns them, results and errors.

pub(crate) mod backoff;
pub(crate) mod completion;
pub(crate) mod delay;
pub(crate) mod error;
pub(crate) mod job_info;
pub(crate) mod last_failure;
pub(crate) mod new_job;
pub(crate) mod payload;
pub(crate) mod recorded;
pub(crate) mod result;
pub(crate) mod retry;
pub(crate) mod shape;
pub(crate) mod stack;
