//! What the commit thread does between turns: snapshots, cleaning, defragmentation.

pub(crate) mod cleaning;
pub(crate) mod defragment;
pub(crate) mod peers;
pub(crate) mod process;
pub(crate) mod runner;
mod segment;
pub(crate) mod site;
pub(crate) mod snapshots;
pub(crate) mod threads;
