//! Topics, subscriptions and webhooks.

mod archive_metrics;
mod default_queue;
pub(crate) mod deliveries;
pub(crate) mod fan_out;
mod lost_filters;
pub(crate) mod operations;
mod replay_commands;
mod replays;
pub(crate) mod webhooks;
