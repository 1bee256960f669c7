//! Several partitions over a real Redis or Redis Cluster.

mod account;
mod attaching;
mod backups;
mod copies;
mod dates;
mod declared;
mod deployment;
mod gate;
mod growing;
mod loss;
mod moves;
mod operators;
mod outages;
mod relaying;
mod repairs;
mod replacements;
mod restores;
mod reverts;
mod rollouts;
mod sentinel;
mod shards;
mod traffic;
mod upgrade;
mod verbs;
mod writer;
