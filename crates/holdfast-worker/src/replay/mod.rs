//! A claimed job under its lease, and the replay of its steps and waits.
//!
//! Each call in `workflow.rs` registers its state (a `Slot`) in the job's current run (`run.rs`). `engine.rs` then
//! begins the call, records the result, and hands the outcome to the handler.

pub(crate) mod call;
pub(crate) mod carryover;
pub(crate) mod child;
pub(crate) mod engine;
pub(crate) mod gather;
pub(crate) mod handler_task;
pub(crate) mod history;
pub(crate) mod job;
pub(crate) mod lease;
pub(crate) mod memory;
pub(crate) mod path;
pub(crate) mod pending_call;
pub(crate) mod phase;
pub(crate) mod recording;
pub(crate) mod run;
pub(crate) mod slot;
pub(crate) mod step_state;
pub(crate) mod thresholds;
pub(crate) mod workflow;
