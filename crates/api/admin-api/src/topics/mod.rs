//! Topics and their subscriptions.

mod conditions;
pub(crate) mod endpoints;
pub(crate) mod subscription_rows;
pub(crate) mod subscriptions;
mod verdicts;
