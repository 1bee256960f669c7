//! The handle that the APIs call from their reactors.

pub(crate) mod broker;
pub(crate) mod browse;
pub(crate) mod dry_run;
pub(crate) mod fetch;
pub(crate) mod find_message;
pub(crate) mod forwarded;
pub(crate) mod frozen;
pub(crate) mod jobs;
pub(crate) mod listing;
pub(crate) mod operators;
pub(crate) mod permitted;
pub(crate) mod queue_pages;
pub(crate) mod receive;
pub(crate) mod retry;
pub(crate) mod route;
pub(crate) mod take;
pub(crate) mod topics;
