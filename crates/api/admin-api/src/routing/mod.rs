//! Routes a request to its endpoint, or to an API of the data port.

pub(crate) mod description;
pub(crate) mod dry_run;
pub(crate) mod endpoint;
pub(crate) mod endpoints;
pub(crate) mod parameters;
mod rest_call;
pub(crate) mod rest_calls;
