//! Decides which of the waiting requests go into the next batch.

pub(crate) mod allowance;
pub(crate) mod backlog;
pub(crate) mod pace;
mod unreplicated;
