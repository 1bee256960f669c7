//! Rules for the order in which queues serve messages, and for move tasks.

mod fair;
mod fifo;
mod lifecycle;
mod memory;
mod order;
pub(crate) mod relocate;
mod selective_task;
pub(crate) mod subscribers;
mod task;
