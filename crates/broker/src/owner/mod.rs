//! The owner of a partition as a state machine: requests and the time go in, an entry and answers come out.

pub(crate) mod agreement;
pub(crate) mod applied;
pub(crate) mod batch;
pub(crate) mod job_log;
pub(crate) mod leading;
pub(crate) mod observer;
pub(crate) mod reads;
pub(crate) mod receives;
pub(crate) mod shown;
pub(crate) mod state;
pub(crate) mod state_clock;
mod step;
mod timers;
