//! Free disk space across the cluster. Writes must be rejected when a quorum has no space for them.
//!
//! A node whose disk is nearly full or already below its reserve (the space that must stay free) reports every change
//! to the other nodes, and repeats the report every second. A node without a recent report is assumed to have space,
//! but counts towards a quorum only while reachable.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker::{Fullness, Margin};
use bytes::{Buf, Bytes};
use tokio::time::Instant;

use crate::protocol::codec::CodecError;

/// Interval at which a node that is low on space repeats its report.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a report remains valid.
const REPORT_LIFETIME: Duration = Duration::from_secs(5);

/// A node's free-space status, ordered from least to most free space.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Disk {
    Short,
    Tight(Margin),
    #[default]
    Roomy,
}

impl Disk {
    pub(crate) fn from_fullness(fullness: Fullness) -> Self {
        match fullness {
            Fullness::Short => Self::Short,
            Fullness::Tight { margin, .. } => Self::Tight(margin),
            Fullness::Roomy => Self::Roomy,
        }
    }

    /// Encodes the status.
    pub(crate) fn encode(self) -> Bytes {
        let mut bytes = vec![u8::from(self == Self::Short)];
        if let Self::Tight(Margin { left, reserve }) = self {
            bytes.extend([left, reserve].into_iter().flat_map(u64::to_le_bytes));
        }
        bytes.into()
    }

    pub(crate) fn decode(mut body: &[u8]) -> Result<Self, CodecError> {
        match (body.try_get_u8(), body.try_get_u64_le(), body.try_get_u64_le()) {
            (Ok(0), Ok(left), Ok(reserve)) => Ok(Self::Tight(Margin { left, reserve })),
            (Ok(0), ..) => Ok(Self::Roomy),
            (Ok(1), ..) => Ok(Self::Short),
            _ => Err(CodecError::Invalid("a report of free space")),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Disks {
    pub(crate) own: Disk,
    /// The quorum's free-space status: the status of the fullest disk in the quorum with the most free space.
    pub(crate) of_quorum: Disk,
    told_at: Option<Instant>,
    /// The last report of each other node, with its arrival time.
    heard: BTreeMap<u64, (Disk, Instant)>,
}

impl Disks {
    pub(crate) fn record_report(&mut self, node: u64, disk: Disk, now: Instant) {
        self.heard.insert(node, (disk, now));
    }

    /// Records this node's free-space status. Returns whether a report to the other nodes is due.
    pub(crate) fn measured(&mut self, disk: Disk, now: Instant) -> bool {
        let is_due = self.told_at.is_none_or(|told| now - told >= REPORT_INTERVAL);
        let tells = disk != self.own || (disk != Disk::Roomy && is_due);
        self.own = disk;
        if tells {
            self.told_at = Some(now);
        }
        tells
    }

    /// Recomputes the quorum's free-space status from the reachable voters and the total number of voters. Returns the
    /// reachable voters that have free space.
    pub(crate) fn update_quorum(
        &mut self,
        own: u64,
        reached: &[u64],
        voters: usize,
        now: Instant,
    ) -> BTreeSet<u64> {
        self.heard.retain(|_, (_, said)| now - *said < REPORT_LIFETIME);

        let disk = |node: &u64| {
            if *node == own {
                self.own
            } else {
                self.heard.get(node).map_or(Disk::Roomy, |(disk, _)| *disk)
            }
        };

        let with_space = reached
            .iter()
            .copied()
            .filter(|node| disk(node) != Disk::Short)
            .collect();

        let mut disks: Vec<_> = reached.iter().map(disk).collect();
        disks.sort_unstable();
        // If too few voters are reachable, use only their disks: requests fail anyway, and the error should not blame
        // disk space.
        self.of_quorum = disks
            .into_iter()
            .rev()
            .take(voters / 2 + 1)
            .min()
            .unwrap_or_default();
        with_space
    }
}

#[cfg(test)]
mod tests {
    use super::Disk::{Roomy, Short};
    use super::*;

    fn tight(left: u64) -> Disk {
        Disk::Tight(Margin { left, reserve: 9 })
    }

    #[test]
    fn the_free_space_of_a_quorum_is_that_of_the_best_reachable_majority() {
        let kinds = [None, Some(Short), Some(tight(1)), Some(tight(2)), Some(Roomy)];
        for voters in 1..=5 {
            for case in 0..5_usize.pow(voters) {
                let nodes = (0..voters)
                    .filter_map(|node| Some((u64::from(node), kinds[case / 5_usize.pow(node) % 5]?)));
                let nodes = nodes.collect::<BTreeMap<_, _>>();
                let mut disks = Disks::default();
                let now = Instant::now();
                // Where node 0 is missing, this one is a full learner.
                disks.measured(nodes.get(&0).copied().unwrap_or(Short), now);
                nodes
                    .range(1..)
                    .for_each(|(node, disk)| disks.record_report(*node, *disk, now));
                let with_space = disks.update_quorum(
                    0,
                    &nodes.keys().copied().collect::<Vec<_>>(),
                    voters as usize,
                    now,
                );
                let with_at_least = |least: &Disk| nodes.values().filter(|disk| *disk >= least).count();
                let needed = nodes.len().min(voters as usize / 2 + 1);
                let most = kinds
                    .into_iter()
                    .flatten()
                    .rfind(|least| with_at_least(least) >= needed);
                assert_eq!(Some(disks.of_quorum), most, "{nodes:?} of {voters}");
                assert_eq!(with_space.len(), with_at_least(&tight(1)));
            }
        }
    }

    #[test]
    fn a_disk_report_expires_after_its_lifetime() {
        let mut disks = Disks::default();
        let now = Instant::now();
        disks.record_report(2, Short, now);
        for (later, expected) in [(REPORT_LIFETIME / 2, Short), (REPORT_LIFETIME, Roomy)] {
            disks.update_quorum(1, &[1, 2], 3, now + later);
            assert_eq!(disks.of_quorum, expected);
        }
    }

    #[test]
    fn disk_status_is_reported_on_change_and_every_second_while_space_is_low() {
        let mut disks = Disks::default();
        let now = Instant::now();
        for (seconds, disk, tells) in [
            (0, Roomy, false),
            (0, Short, true),
            (0, Short, false),
            (1, Short, true),
            (1, tight(1), true),
            (2, tight(1), true),
            (2, Roomy, true),
            (9, Roomy, false),
        ] {
            assert_eq!(
                disks.measured(disk, now + seconds * REPORT_INTERVAL),
                tells,
                "{disk:?} at {seconds}"
            );
        }
    }

    #[test]
    fn a_disk_report_keeps_its_bytes() {
        let of_tight = [0, 7, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0];
        for (disk, bytes) in [(Roomy, &[0][..]), (Short, &[1]), (tight(7), &of_tight)] {
            assert_eq!(disk.encode(), bytes);
            assert_eq!(Disk::decode(bytes), Ok(disk));
        }
        assert!(Disk::decode(&[]).is_err() && Disk::decode(&[2]).is_err());
    }
}
