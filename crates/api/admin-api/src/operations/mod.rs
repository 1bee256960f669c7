//! Long-running operations.

pub(crate) mod bulk;
pub(crate) mod endpoints;
pub(crate) mod moves;
pub(crate) mod operation;
pub(crate) mod outcomes;
pub(crate) mod replays;
