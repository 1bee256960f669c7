//! This node's view of the free disk space on all nodes.

use broker::Margin;
use journal::Space;

use super::disks::{Disk, Disks};

/// The free-space status of all nodes, and the usage of this node's disk.
#[derive(Debug, Default)]
pub(crate) struct FreeSpace {
    pub(crate) disks: Disks,
    used_percent: Option<u8>,
}

impl FreeSpace {
    /// Records the usage of this node's disk.
    pub(crate) fn measured(&mut self, space: Space) {
        let used = space.total.saturating_sub(space.available);
        let percent = (used.saturating_mul(100)).checked_div(space.total);
        self.used_percent = percent.and_then(|percent| u8::try_from(percent).ok());
    }

    /// Returns whether this node's disk was below its reserve at the last measurement.
    pub(crate) fn is_short(&self) -> bool {
        self.disks.own == Disk::Short
    }

    pub(crate) fn quorum_margin(&self) -> Option<Margin> {
        match self.disks.of_quorum {
            Disk::Tight(margin) => Some(margin),
            Disk::Short | Disk::Roomy => None,
        }
    }

    /// Returns the used share of this node's disk, or `None` before the first measurement.
    pub(crate) fn used_percent(&self) -> Option<u8> {
        self.used_percent
    }
}
