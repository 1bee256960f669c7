//! Rules for messages, from insertion through delays and leases to removal.

pub(crate) mod dropping;
mod eviction;
mod leases;
pub(crate) mod lifecycle;
mod losing;
mod reclaim;
mod retention_pause;
mod settle;
mod webhooks;
