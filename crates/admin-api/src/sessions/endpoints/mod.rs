//! The endpoints about sessions, one file each.

pub(crate) mod close_session;
pub(crate) mod open_session;
pub(crate) mod show_session;
