//! Commands that manage queues.

pub(crate) mod protection;
pub mod queue;
pub(crate) mod rehearsal;
