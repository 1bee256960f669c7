//! Receives that wait for a message, and answers that have not reached their clients yet.

pub(crate) mod forwarded;
pub(crate) mod repeated;
pub(crate) mod tracker;
pub(crate) mod unconfirmed;
pub(crate) mod waiters;
