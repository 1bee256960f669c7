//! Checks of whether a node is fit to participate and to lead: state agreement, disks, reachability, and the state
//! clock.

pub(crate) mod agreement;
pub(crate) mod clocks;
pub(crate) mod disk_space;
pub(crate) mod full_follower;
pub(crate) mod handover;
pub(crate) mod peer_links;
pub(crate) mod reachability;
