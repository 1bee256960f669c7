//! Holdfast over real Redis and Valkey servers.

mod admission;
mod failover;
mod fleet;
mod guide;
mod instances;
mod job_results;
mod logins;
mod loss;
mod loss_table;
mod managed;
mod outages;
mod quorum;
mod relay;
mod reshard;
mod round_robin;
mod schedules;
mod shard;
mod store;
mod topology;
mod zones;
