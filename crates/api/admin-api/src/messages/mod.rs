//! Inspects, moves and deletes messages without receiving them.

pub(crate) mod disposal;
pub(crate) mod endpoints;
pub(crate) mod export_notes;
pub(crate) mod lookup;
pub(crate) mod matching;
pub(crate) mod message;
pub(crate) mod publishers;
pub(crate) mod readable;
pub(crate) mod record;
pub(crate) mod scan;
pub(crate) mod search;
pub(crate) mod sharing;
pub(crate) mod skips;
