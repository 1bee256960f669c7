//! Queues, with their history and their metrics.

pub(crate) mod blocked_groups;
pub(crate) mod deletion;
pub(crate) mod endpoints;
pub(crate) mod headers;
pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod queue;
pub(crate) mod setup;
