//! Inspects, moves and deletes messages without receiving them.

pub(crate) mod disposal;
pub(crate) mod endpoints;
pub(crate) mod message;
pub(crate) mod readings;
pub(crate) mod search;
