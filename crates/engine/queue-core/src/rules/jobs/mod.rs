//! Rules that connect jobs to messages and queues: attempts, limits, retention, outputs, timers and workflows.

pub(crate) mod account_capacity;
mod counting;
pub(crate) mod growth;
mod holds;
pub(crate) mod hooks;
mod keys;
pub(crate) mod lifecycle;
mod lifetimes;
mod limits;
mod outputs;
mod retention;
mod submissions;
mod throttles;
mod timeouts;
mod timers;
mod waits;
mod workflows;
