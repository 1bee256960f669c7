//! Commands that manage queues.

mod description;
mod list;
mod max_wait;
pub(crate) mod outlook;
pub(crate) mod protection;
pub mod queue;
pub(crate) mod rehearsal;
pub(crate) mod schedules;
pub(crate) mod subscribers;
mod withheld;
