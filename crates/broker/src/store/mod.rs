//! Where the contents of messages lie, and how a state is rebuilt from the log.

pub(crate) mod cache;
pub(crate) mod contents;
pub(crate) mod copies;
pub(crate) mod progress;
pub(crate) mod replay;
pub(crate) mod sparse;
pub(crate) mod written;
