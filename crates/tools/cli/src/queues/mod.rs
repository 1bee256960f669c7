//! Commands that manage queues.

mod blocked_groups;
mod deletion;
mod description;
mod list;
mod max_wait;
pub(crate) mod outlook;
pub mod queue;
pub(crate) mod rehearsal;
pub(crate) mod schedules;
mod setup;
pub(crate) mod subscribers;
mod withheld;
