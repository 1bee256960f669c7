//! Commands that manage queues.

mod blocked_groups;
mod description;
mod list;
pub(crate) mod outlook;
pub(crate) mod protection;
pub mod queue;
pub(crate) mod rehearsal;
pub(crate) mod schedules;
pub(crate) mod subscribers;
mod withheld;
