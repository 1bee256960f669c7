//! What the owner knows of the memory of the processes. `memory.rs` decides with it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use types::TenantId;

/// How often an idle follower reports that its memory is short, and how long its leader believes that.
pub(crate) const REPORT_EVERY: Duration = Duration::from_secs(1);
const REPORT_COUNTS_FOR: Duration = Duration::from_secs(5);

/// What the processes of all nodes have left, and who may have taken the rest.
#[derive(Debug)]
pub(crate) struct ProcessMemory {
    /// How much more the fullest process can take.
    pub(crate) free: u64,
    /// The least that a follower has reported lately, and until when that counts.
    pub(crate) follower: Option<(u64, Duration)>,
    /// The most that each account has held since memory was last plentiful. Small accounts are left out.
    pub(crate) peaks: RefCell<BTreeMap<TenantId, u64>>,
    pub(crate) refused: Cell<Option<TenantId>>,
    pub(crate) warn_from: Duration,
}

impl Default for ProcessMemory {
    fn default() -> Self {
        Self {
            free: u64::MAX,
            follower: None,
            peaks: RefCell::default(),
            refused: Cell::default(),
            warn_from: Duration::ZERO,
        }
    }
}

impl ProcessMemory {
    /// `reported` is `u64::MAX` if no follower has said anything.
    pub(crate) fn hear(&mut self, own: u64, reported: u64, now: Duration) {
        self.follower.take_if(|(_, until)| now >= *until);
        if reported < u64::MAX && self.follower.is_none_or(|(left, _)| reported <= left) {
            self.follower = Some((reported, now + REPORT_COUNTS_FOR));
        }
        self.free = self.follower.map_or(own, |(left, _)| left.min(own));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fullest_node_counts_until_it_stops_reporting() {
        let mut memory = ProcessMemory::default();
        let mut left = |reported, seconds| {
            memory.hear(100, reported, Duration::from_secs(seconds));
            memory.free
        };
        assert_eq!([left(u64::MAX, 0), left(10, 1), left(50, 2)], [100, 10, 10]);
        assert_eq!(
            [left(50, 6), left(u64::MAX, 7), left(u64::MAX, 11)],
            [50, 50, 100]
        );
    }
}
