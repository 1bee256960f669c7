//! Queues, with their history and their metrics.

pub(crate) mod blocked_groups;
pub(crate) mod endpoints;
pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod queue;
