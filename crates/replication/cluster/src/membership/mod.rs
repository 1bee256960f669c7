//! Cluster membership: forming and joining, changes by operators, and recovery from a single node.

pub(crate) mod changes;
mod conditions;
pub(crate) mod copies;
pub(crate) mod former_cluster;
pub(crate) mod forming;
pub(crate) mod founding;
mod majority;
pub(crate) mod promotion;
pub(crate) mod quorum;
pub(crate) mod removal;
mod seeds;
pub(crate) mod survey;
pub(crate) mod token;
pub(crate) mod unexpected_nodes;
