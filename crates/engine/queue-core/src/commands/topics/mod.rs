//! Commands that change topics and publish to them.

mod archive;
pub(crate) mod publish;
mod replay;
pub(crate) mod topic;
mod withheld;
