//! The client: signed calls to the server, submissions, handles, tasks, schedules, limits and queue control.

pub(crate) mod connection;
pub(crate) mod handle_scope;
pub(crate) mod job_handle;
pub(crate) mod limits;
pub(crate) mod own_calls;
pub(crate) mod part;
pub(crate) mod queue_control;
pub(crate) mod schedule;
pub(crate) mod submitting;
pub(crate) mod task;
pub(crate) mod trace;
pub(crate) mod transport;
