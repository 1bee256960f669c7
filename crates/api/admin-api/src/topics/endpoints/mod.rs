//! The endpoints about topics, one file each.

pub(crate) mod create_webhook;
pub(crate) mod list_publishes;
pub(crate) mod list_subscriptions;
pub(crate) mod list_topics;
pub(crate) mod match_message;
pub(crate) mod resend_confirmation;
pub(crate) mod suggest_queues;
