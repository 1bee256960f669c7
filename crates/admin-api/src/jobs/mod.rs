//! Lists and timelines of jobs across queues.

pub(crate) mod endpoints;
pub(crate) mod lists;
pub(crate) mod row;
pub(crate) mod timeline;
