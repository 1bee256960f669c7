//! The [`Store`](crate::Store) implementation for a real Redis server, and the connector that opens it.

pub(crate) mod archive;
pub(crate) mod connector;
pub(crate) mod redis;
pub(crate) mod safeguard;
pub(crate) mod siblings;
