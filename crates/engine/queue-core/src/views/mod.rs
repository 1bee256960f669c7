//! Views of queues and messages for operators. Nothing here changes the state.

pub(crate) mod archives;
pub(crate) mod blocked_group;
mod due;
pub(crate) mod held_groups;
pub(crate) mod job_backlog;
pub(crate) mod oldest_job_worker;
pub(crate) mod scan;
pub(crate) mod sources;
pub(crate) mod spare;
pub(crate) mod view;
pub(crate) mod withheld;
