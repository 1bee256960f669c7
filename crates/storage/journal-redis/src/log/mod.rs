//! Readers and writers of the log, its snapshots and its segments, and their shared state.

pub(crate) mod eraser;
pub(crate) mod garbage;
pub(crate) mod quorum;
pub(crate) mod reader;
pub(crate) mod segment;
pub(crate) mod shared;
pub(crate) mod snapshot;
pub(crate) mod spill;
pub(crate) mod takeover_delay;
pub(crate) mod writer;
