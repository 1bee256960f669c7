//! One running partition: its inbox, its commit turn, and the tables that reactors read.

pub(crate) mod commit;
pub(crate) mod contents_pool;
pub(crate) mod drain;
pub(crate) mod driver;
pub(crate) mod handle;
pub(crate) mod inbox;
pub(crate) mod leadership;
pub(crate) mod options;
pub(crate) mod policies;
pub(crate) mod rate;
pub(crate) mod resources;
pub(crate) mod rights;
pub(crate) mod seal;
pub(crate) mod service;
pub(crate) mod stall;
pub(crate) mod taps;
pub(crate) mod topic_table;
