//! Three instances with several partitions over a Redis Cluster or a Sentinel group in three zones, and the faults of that setup.

mod deployment;
mod phases;
mod replacements;
mod round;
mod splits;

pub(crate) use deployment::Deployment;
pub(crate) use round::Round;
