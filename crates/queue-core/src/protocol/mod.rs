//! Commands and their outcomes as data, and the hash by which nodes compare them.

pub mod command;
pub(crate) mod host_change;
mod job_level;
mod new_contents;
pub(crate) mod outcome;
pub(crate) mod running_hash;
