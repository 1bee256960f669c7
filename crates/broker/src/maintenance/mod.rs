//! What the commit thread does between turns: snapshots, cleaning, defragmentation.

pub(crate) mod cleaning;
pub(crate) mod defragment;
pub(crate) mod peers;
pub(crate) mod process;
pub(crate) mod runner;
pub(crate) mod snapshots;
