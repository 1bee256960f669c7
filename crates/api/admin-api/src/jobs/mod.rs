//! Lists, timelines and bulk actions of jobs across queues.

pub(crate) mod bulk_work;
mod children;
pub(crate) mod criteria;
pub(crate) mod endpoints;
pub(crate) mod input_search;
pub(crate) mod inputs;
pub(crate) mod lists;
pub(crate) mod matches;
mod named_jobs;
pub(crate) mod row;
pub(crate) mod timeline;
pub(crate) mod wait_filter;
