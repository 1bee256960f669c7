//! The outbox dispatcher with real databases.

mod calls;
pub(crate) mod databases;
pub(crate) mod dispatcher;
mod repeats;
