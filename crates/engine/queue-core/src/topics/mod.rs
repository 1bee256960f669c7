//! The data of topics: subscriptions, archives, the topic table, and the input and outcome of a publish.

pub(crate) mod archive;
pub(crate) mod archive_step;
pub(crate) mod delivery_result;
pub(crate) mod publish;
pub(crate) mod replay;
pub(crate) mod table;
pub(crate) mod topic;
