//! Where jobs meet their messages and queues: attempts, limits, retention, outputs and timers.

pub(crate) mod growth;
mod holds;
mod keys;
pub(crate) mod lifecycle;
mod limits;
mod outputs;
mod retention;
mod timeouts;
mod timers;
