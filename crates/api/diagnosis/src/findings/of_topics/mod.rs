//! The findings about topics: their subscriptions, archives and replays.

pub(super) mod archives;
pub(super) mod subscriptions;
pub(super) mod webhooks;
