//! The endpoints about queues, one file each.

pub(crate) mod change_queue;
pub(crate) mod create_queue;
pub(crate) mod list_queues;
pub(crate) mod pause_queue;
pub(crate) mod resume_queue;
pub(crate) mod set_protection;
pub(crate) mod show_history;
pub(crate) mod show_queue;
pub(crate) mod show_queue_history;
pub(crate) mod stream_events;
