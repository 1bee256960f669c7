//! Commands and their outcomes as data, and the hash by which nodes compare them.

pub mod command;
mod free_texts;
pub(crate) mod host_change;
pub(crate) mod lease_change;
mod new_contents;
pub(crate) mod outcome;
pub(crate) mod restored_queues;
pub(crate) mod running_hash;
