//! Exports and imports the definitions of accounts, roles, queues, topics and schedules.

pub(crate) mod defined_archives;
pub(crate) mod defined_roles;
pub(crate) mod defined_schedules;
pub(crate) mod defined_topics;
pub(crate) mod defined_webhooks;
pub(crate) mod document;
pub(crate) mod endpoints;
