//! Data types for placement: the table that assigns accounts to partitions, and the per-partition state of a deployment
//! with several partitions.

pub(crate) mod host_state;
pub(crate) mod restore_pause;
pub(crate) mod sites;
pub(crate) mod table;
