//! The nodes, partitions and seal keys of a deployment.

mod absences;
pub(crate) mod endpoints;

pub(crate) mod loss_metrics;
pub(crate) mod nodes;
pub(crate) mod partition_list;
pub(crate) mod seal_status;
pub(crate) mod sealed_secrets;
mod writes;
