//! Queues as data: one queue with its attributes, order and limits, the catalog of their names, and the move tasks.

pub(crate) mod attempts;
pub mod attributes;
pub(crate) mod catalog;
pub(crate) mod deduplication;
pub(crate) mod deleted_names;
pub(crate) mod disposal;
mod dropped;
pub(crate) mod footprint;
pub(crate) mod limiter;
pub(crate) mod limits;
pub(crate) mod move_tasks;
pub(crate) mod order;
pub(crate) mod page;
pub(crate) mod queue;
pub(crate) mod rate_window;
pub(crate) mod retention_pause;
pub(crate) mod tags;
pub(crate) mod task;
pub(crate) mod totals;
pub(crate) mod worker_state;
