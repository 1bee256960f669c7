//! Holdfast over real Redis and Valkey servers.

mod failover;
mod fleet;
mod guide;
mod instances;
mod loss;
mod outages;
mod round_robin;
mod shared_sqs;
mod store;
