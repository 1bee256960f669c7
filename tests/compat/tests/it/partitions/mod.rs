//! Several partitions over a real Redis or Redis Cluster.

mod account;
mod backups;
mod copies;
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
mod reverts;
mod sentinel;
mod upgrade;
mod verbs;
mod writer;
