//! The owner of a partition, as a state machine: requests and the time go in, and an entry and replies come out.
//!
//! Start at `step.rs`, which turns requests into an entry. `applied.rs` applies the entry once it is committed.

mod agreement;
mod applied;
mod batch;
mod claims;
mod hosting;
mod job_log;
mod job_waits;
mod leading;
mod observer;
mod reads;
mod receives;
mod schedule_clock;
mod schedules;
mod state;
mod state_clock;
mod step;
mod ticker;
mod timers;
mod view_cache;

pub use agreement::Checkpoint;
pub use observer::{Commit, JobCount, NoObserver, Observer};
pub(crate) use reads::PAGE_QUEUES;
pub use state::{ClockSample, Limits, Owner, Turn};
pub(crate) use state_clock::SharedClock;
