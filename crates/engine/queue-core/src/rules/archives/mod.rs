//! The rules of topic archives and their replays.

pub(crate) mod pacing;
mod ranges;
pub(crate) mod storage;
