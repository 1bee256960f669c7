//! The endpoints about messages, one file each.

pub(crate) mod delete_messages;
pub(crate) mod list_sources;
pub(crate) mod move_messages;
pub(crate) mod peek_messages;
pub(crate) mod show_message;
