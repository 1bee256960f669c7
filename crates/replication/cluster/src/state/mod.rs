//! The handle of a node, and the tables that its tasks share.

pub(crate) mod agreement;
pub(crate) mod cluster;
pub(crate) mod conflicts;
pub(crate) mod counts;
pub(crate) mod disks;
pub(crate) mod free_space;
pub(crate) mod halt;
pub(crate) mod handovers;
pub(crate) mod levels;
pub(crate) mod processes;
pub(crate) mod refresh;
pub(crate) mod removals;
