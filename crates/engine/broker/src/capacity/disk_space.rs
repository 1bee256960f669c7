//! Tracks free disk space. Below a reserve, new messages are rejected, so that receiving and deleting can continue.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use admission::Resource;
use journal::Space;
use tracing::{info, warn};

/// Maximum size of the default reserve (the disk space that is kept free).
const RESERVE_BYTES_MAX: u64 = 2 << 30;
/// Maximum size of the default reserve, in percent of the file system.
const RESERVE_PERCENT: u64 = 15;
/// Minimum number of segments that fit into the reserve. This limits the size of a segment.
const SEGMENTS_IN_RESERVE: u64 = 16;
/// Cap on the threshold for `Fullness::Tight`. A disk is tight once the bytes left before the first account is rejected
/// fall below both this value and the reserve. The threshold covers the writes that happen until space has been freed.
const TIGHT_BYTES_MAX: u64 = 512 << 20;
/// Size up to which an account counts as small. A small account may keep sending until the disk is so full that all
/// sends are rejected.
pub(crate) const SMALL_ACCOUNT_BYTES: u64 = 1 << 20;
/// Divisor of the disk reserve that gives the maximum size of a modest (medium-sized) account. On a filling disk, a
/// modest account may keep sending for longer than larger accounts.
const MODEST_PARTS: u64 = 16;
/// Minimum interval between warnings that an account is being rejected.
pub(super) const WARN_EVERY: Duration = Duration::from_secs(60);
/// Interval at which the free space is checked.
pub(crate) const CHECK_EVERY: Duration = Duration::from_millis(100);

/// Returns the number of bytes to keep free on a file system of `total` bytes. An operator's `chosen` value overrides
/// the default.
pub fn reserve_bytes(chosen: Option<u64>, total: u64) -> u64 {
    chosen.unwrap_or_else(|| RESERVE_BYTES_MAX.min(total / 100 * RESERVE_PERCENT))
}

/// Returns the maximum segment size for a reserve of this size.
pub fn segment_bytes_max(reserve_bytes: u64) -> u64 {
    reserve_bytes / SEGMENTS_IN_RESERVE
}

/// The writes that the free disk space currently allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteScope {
    /// All writes.
    All,
    /// All writes except new messages from an account that holds more than the remaining free space.
    NotByLargest,
    /// All writes except new messages: the free space is below the reserve.
    NoSends,
    /// No writes: the reserve is used up as well.
    Nothing,
}

/// The senders that are rejected for lack of disk space.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RefusedSenders {
    /// No sender is rejected, as far as this node knows.
    #[default]
    Nobody,
    /// An account that holds more than the remaining free space is rejected. Only the leader knows this.
    Account,
    /// All senders are rejected.
    All,
}

/// The remaining space of a nearly full disk (see `Fullness::Tight`), in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Margin {
    /// The free space above the reserve.
    pub left: u64,
    /// The reserve.
    pub reserve: u64,
}

/// The fill level of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fullness {
    /// No account is close to being rejected.
    Roomy,
    /// The disk is nearly full: the largest account will be rejected after `spare_bytes` more bytes. Optional data must
    /// fit into those bytes.
    Tight { spare_bytes: u64, margin: Margin },
    /// The free space is below the reserve.
    Short,
}

/// Time for which a journal is reported as full after it rejected an entry. The status expires because no further write
/// may come to clear it.
const FULL_FOR: Duration = Duration::from_secs(5);

/// The disk status as last seen by the commit thread, shared with health and status checks.
#[derive(Debug, Default)]
pub(crate) struct DiskStatus {
    refuses_sends: AtomicBool,
    refuses_account: AtomicBool,
    /// Monotonic time in milliseconds until which the journal is reported as full, or 0 if it is not full.
    full_until: AtomicU64,
}

impl DiskStatus {
    pub(crate) fn refuse(&self, refused: RefusedSenders) {
        self.refuses_sends
            .store(refused == RefusedSenders::All, Ordering::Relaxed);
        self.refuses_account
            .store(refused == RefusedSenders::Account, Ordering::Relaxed);
    }

    /// Records whether the journal had space for the latest entry.
    pub(crate) fn wrote(&self, has_room: bool, now: Duration) {
        let until = if has_room { 0 } else { millis(now + FULL_FOR) };
        if self.full_until.load(Ordering::Relaxed) != until {
            self.full_until.store(until, Ordering::Relaxed);
        }
    }

    pub(crate) fn writable(&self, now: Duration) -> WriteScope {
        if millis(now) < self.full_until.load(Ordering::Relaxed) {
            WriteScope::Nothing
        } else if self.refuses_sends.load(Ordering::Relaxed) {
            WriteScope::NoSends
        } else if self.refuses_account.load(Ordering::Relaxed) {
            WriteScope::NotByLargest
        } else {
            WriteScope::All
        }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The free disk space as of the last check, and the schedule of the next check.
#[derive(Debug, Default)]
pub(crate) struct DiskSpace {
    chosen: Option<u64>,
    next_check: Duration,
    /// Cumulative storage bytes that requests had used at the last check. `newly_taken_bytes` is the increase since the
    /// previous check.
    taken_bytes: u64,
    newly_taken_bytes: u64,
    is_short: bool,
    refused: RefusedSenders,
    headroom: Headroom,
}

/// The free space above the reserve. The default value has no reserve, so space is never short.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Headroom {
    left: u64,
    reserve: u64,
    /// Bytes kept free for the next snapshot, in addition to the reserve.
    snapshot: u64,
}

impl Headroom {
    /// Returns the free space above the reserve, or `None` if there is no reserve.
    pub(crate) fn left(self) -> Option<u64> {
        (self.reserve > 0).then_some(self.left)
    }

    /// Returns the size of the reserve, or 0 if there is none.
    pub(crate) const fn reserve_bytes(self) -> u64 {
        self.reserve
    }

    /// Returns the free space above the reserve if the disk is nearly full, and otherwise `None`. Nearly full means
    /// that this space is less than the reserve plus the next snapshot. From then on, admission also checks that an
    /// account's part of the next snapshot fits.
    pub(crate) fn last_bytes(self) -> Option<u64> {
        (self.left < self.reserve.saturating_add(self.snapshot)).then_some(self.left)
    }

    /// Returns whether the free space above the reserve is less than half of the reserve. The largest account is
    /// rejected much earlier, so that account cannot cause this alone.
    pub(crate) const fn is_running_out(self) -> bool {
        self.left < self.reserve / 2
    }

    /// Returns the free space above the reserve if it is under four times the reserve, and otherwise `None`. A burst
    /// could use up that little space before deleted messages are freed.
    pub(crate) fn few_bytes(self) -> Option<u64> {
        (self.left / 4 < self.reserve).then_some(self.left)
    }

    /// Returns this headroom, or the `other` node's remaining space and reserve if that node has less space left.
    pub(crate) fn at_most(self, other: Option<Margin>) -> Self {
        match other {
            Some(Margin { left, reserve }) if self.left().is_none_or(|own| left < own) => Self {
                left,
                reserve,
                ..self
            },
            Some(_) | None => self,
        }
    }

    /// Returns how many more bytes can be written before an account is rejected, or `None` if that point is still far
    /// away.
    fn spare_bytes(self) -> Option<u64> {
        Some(self.left.saturating_sub(self.reserve))
            .filter(|spare| *spare < self.reserve.min(TIGHT_BYTES_MAX))
    }

    /// Returns the most bytes that evictions may have to free, so that the largest account is not rejected before the
    /// next snapshot has freed their space.
    pub(crate) fn lacking_beside_archives(self) -> u64 {
        self.left().map_or(0, |left| {
            (self.reserve + self.eviction_margin()).saturating_sub(left)
        })
    }

    /// Returns the bytes that an account can still write when evictions begin for the account.
    pub(crate) fn eviction_margin(self) -> u64 {
        self.reserve.min(TIGHT_BYTES_MAX) + self.snapshot
    }

    /// Returns the free space above the reserve below which [`Self::is_short_for`] is true.
    pub(crate) fn short_below(self, own: u64, others: u64) -> u64 {
        self.kept_from(own) + self.counted(own, others)
    }

    /// Returns the part of an account's `own` bytes that the account must leave free.
    fn counted(self, own: u64, others: u64) -> u64 {
        let percent = (own.saturating_mul(100) / others.max(1)).clamp(25, 100);
        own.min((self.reserve - self.kept_from(own)) / 100 * percent)
    }

    /// Returns whether an account that holds `own` bytes must be rejected, to leave the remaining space to other
    /// accounts, which hold `others` bytes. The largest account is rejected first. Smaller accounts continue for
    /// longer, so that deleted data still in the log does not get them rejected at the same time.
    pub(crate) fn is_short_for(self, own: u64, others: u64) -> bool {
        let counted = self.counted(own, others);
        let all = own + others;
        let rule = Resource::Disk.rule(all.saturating_add(self.left_for(own)));
        rule.admit(all, counted, 0).is_err()
    }

    /// Returns whether an account's part of the next snapshot exceeds the free space. Without that snapshot the log is
    /// never trimmed.
    pub(crate) fn is_short_for_snapshot(self, bytes: u64) -> bool {
        self.last_bytes().is_some() && bytes > self.left_for(bytes).max(SMALL_ACCOUNT_BYTES)
    }

    /// Returns the free space that an account of `own` bytes may use.
    pub(crate) const fn left_for(self, own: u64) -> u64 {
        self.left.saturating_sub(self.kept_from(own))
    }

    /// Returns the free bytes that an account of `own` bytes may not use.
    ///
    /// The last free bytes are kept for small accounts and for writes that cannot be rejected. Otherwise each of many
    /// larger accounts would take half of what is left. A modest account, such as one with a few large messages in
    /// flight, may use half of the kept bytes, because its deleted messages occupy space until the next snapshot.
    const fn kept_from(self, own: u64) -> u64 {
        if own <= SMALL_ACCOUNT_BYTES {
            0
        } else if own <= self.reserve / MODEST_PARTS {
            self.reserve / 8
        } else {
            self.reserve / 4
        }
    }

    /// Returns the size that the log can reach without a snapshot becoming due.
    pub(crate) fn log_bytes_min(self) -> u64 {
        2 * segment_bytes_max(self.reserve)
    }

    /// Returns the headroom after `bytes` have been freed.
    pub(crate) const fn with_freed(self, bytes: u64) -> Self {
        Self {
            left: self.left.saturating_add(bytes),
            ..self
        }
    }

    /// Returns the headroom after `bytes` more have been written.
    pub(crate) const fn after(self, bytes: u64) -> Self {
        Self {
            left: self.left.saturating_sub(bytes),
            ..self
        }
    }
}

/// The disk space that snapshots use.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SnapshotSpace {
    /// Bytes that the next snapshot still needs. No space is freed without that snapshot.
    pub(crate) next_bytes: u64,
    /// Size of a replaced snapshot whose file may not be deleted yet.
    pub(crate) leaving_bytes: u64,
    pub(crate) is_running: bool,
}

impl DiskSpace {
    pub(crate) fn new(reserve_bytes: Option<u64>) -> Self {
        Self {
            chosen: reserve_bytes,
            ..Self::default()
        }
    }

    pub(crate) fn headroom(&self) -> Headroom {
        self.headroom
    }

    pub(crate) fn set_refused(&mut self, refused: RefusedSenders) {
        self.refused = refused;
    }

    /// Returns whether the free space must be checked, and if so schedules the next check. A check is due after
    /// [`CHECK_EVERY`], or when requests have used a quarter of a segment.
    pub(crate) fn is_due(&mut self, now: Duration, taken_bytes: u64, segment_bytes: u64) -> bool {
        let is_due = now >= self.next_check || self.is_far(taken_bytes, segment_bytes);
        if is_due {
            // Scheduled before the check, so that a failing check is not retried on every turn.
            self.next_check = now + CHECK_EVERY;
            self.newly_taken_bytes = taken_bytes.saturating_sub(self.taken_bytes);
            self.taken_bytes = taken_bytes;
        }
        is_due
    }

    /// Returns whether sends are rejected.
    pub(crate) fn is_short(&self) -> bool {
        self.is_short
    }

    pub(crate) fn fullness(&self) -> Fullness {
        let Headroom { left, reserve, .. } = self.headroom;
        let margin = Margin { left, reserve };
        match self.headroom.spare_bytes() {
            _ if self.is_short => Fullness::Short,
            Some(spare_bytes) => Fullness::Tight { spare_bytes, margin },
            None => Fullness::Roomy,
        }
    }

    /// Returns the monotonic time of the next free-space check: immediately if requests have used a quarter of a
    /// segment, and periodically while space is short. The periodic check also runs when idle, because space can become
    /// free by itself.
    pub(crate) fn next_check(&self, taken_bytes: u64, segment_bytes: u64) -> Option<Duration> {
        if self.is_far(taken_bytes, segment_bytes) {
            Some(Duration::ZERO)
        } else {
            (self.headroom.last_bytes().is_some() || self.refused != RefusedSenders::Nobody)
                .then_some(self.next_check)
        }
    }

    /// Returns whether requests have used a quarter of a segment since the last check.
    fn is_far(&self, taken_bytes: u64, segment_bytes: u64) -> bool {
        taken_bytes.saturating_sub(self.taken_bytes) >= segment_bytes / 4
    }

    /// Updates the headroom from a new measurement of the disk, and logs when space runs short or recovers.
    pub(crate) fn update(&mut self, mut space: Space, snapshots: SnapshotSpace) {
        if self.chosen == Some(0) {
            return;
        }

        let kept_free = reserve_bytes(self.chosen, space.total);
        let reserve = kept_free.saturating_add(snapshots.next_bytes);
        let expected = reserve.saturating_add(self.headroom.after(self.newly_taken_bytes).left);

        if !self.is_short {
            // Count the replaced snapshot as free space, but only up to the expected total. Its file may be deleted
            // already, and would then be counted twice.
            space.available += snapshots
                .leaving_bytes
                .min(expected.saturating_sub(space.available));
        }
        if snapshots.is_running && self.headroom.left().is_some() {
            // Ignore an apparent gain in free space while a snapshot runs. Nothing is freed before the snapshot ends,
            // but a store may compress the snapshot or report its memory late.
            space.available = space.available.min(expected);
        }

        // Resuming needs a little more than the reserve, so that the status does not flap with every segment.
        let needed = if self.is_short {
            reserve.saturating_add(2 * segment_bytes_max(kept_free))
        } else {
            reserve
        };
        let is_short = space.available < needed;
        let left = space.available.saturating_sub(reserve);

        self.headroom = Headroom {
            left,
            reserve: kept_free,
            snapshot: snapshots.next_bytes,
        };

        if is_short && !self.is_short {
            warn!(
                available_bytes = space.available,
                reserve_bytes = reserve,
                "storage is almost full: sends are refused until there is space again, here or on most nodes of a cluster"
            );
        } else if !is_short && self.is_short {
            info!(
                available_bytes = space.available,
                "there is space again: sends are accepted"
            );
        }
        self.is_short = is_short;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const GIB: u64 = 1 << 30;

    fn next(next_bytes: u64) -> SnapshotSpace {
        SnapshotSpace {
            next_bytes,
            ..SnapshotSpace::default()
        }
    }

    /// Sizes of every magnitude, from bytes to gigabytes.
    fn size() -> impl Strategy<Value = u64> {
        (0..34_u32).prop_flat_map(|bits| 0..=1_u64 << bits)
    }

    /// Returns how much is left when an account is first refused, and checks that it is refused with any less.
    fn refused_below(reserve: u64, own: u64, others: u64, probe: u64) -> u64 {
        let is_short = |left| {
            let snapshot = 0;
            Headroom {
                left,
                reserve,
                snapshot,
            }
            .is_short_for(own, others)
        };
        let mut low = 0;
        let mut high = 2 * reserve;
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if is_short(middle) {
                (middle + 1, high)
            } else {
                (low, middle)
            };
        }
        assert_eq!(is_short(probe), probe < low);
        low
    }

    proptest! {
        #[test]
        fn accounts_are_refused_in_the_order_of_their_sizes(
            megabytes in 8..2_000_u64, one in size(), other in size(), rest in size(), probe in size(),
        ) {
            let reserve = megabytes * 1_000_000;
            let small = one.min(other);
            let large = one.max(other);
            let small_below = refused_below(reserve, small, large + rest, probe);
            let large_below = refused_below(reserve, large, small + rest, probe);
            prop_assert!(small_below <= large_below);
            prop_assert!(large_below <= reserve, "nobody is refused while more than the reserve is left");
            if small <= SMALL_ACCOUNT_BYTES {
                prop_assert!(small_below <= small, "a small account goes on while it could double");
            }
            if large > SMALL_ACCOUNT_BYTES {
                prop_assert!(large_below > reserve / 8, "the last eighth is for small accounts");
            }
            if large > SMALL_ACCOUNT_BYTES.max(reserve / MODEST_PARTS) {
                prop_assert!(large_below > reserve / 4, "and the eighth before it for modest ones");
            }
        }
    }

    #[test]
    fn the_largest_account_is_refused_first() {
        let refused = |left| {
            [3_000, 1_500, 200].map(|own| {
                Headroom {
                    left,
                    reserve: 1_000,
                    snapshot: 0,
                }
                .is_short_for(own, 4_700 - own)
            })
        };
        assert_eq!(refused(1_000), [false; 3]);
        assert_eq!(refused(500), [true, false, false]);
        assert_eq!(refused(200), [true, true, false]);
        assert_eq!(refused(199), [true; 3]);
    }

    /// Returns what is left after so many accounts have taken all that they may, one after another.
    fn filled_by(accounts: u32, reserve: u64) -> Headroom {
        let step = 64 << 10;
        let mut headroom = Headroom {
            left: 5 * reserve,
            reserve,
            snapshot: 0,
        };
        for _ in 0..accounts {
            let mut own = 0;
            let others = 5 * reserve - headroom.left;
            while !headroom.is_short_for(own, others) {
                own += step;
                headroom = headroom.after(step);
            }
        }
        headroom
    }

    #[test]
    fn many_accounts_that_fill_the_disk_leave_the_last_bytes_to_small_ones() {
        for (accounts, reserve) in [(16, 80 << 20), (200, 2 * GIB)] {
            let headroom = filled_by(accounts, reserve);
            assert!(
                !headroom.is_short_for(SMALL_ACCOUNT_BYTES, 5 * reserve),
                "{headroom:?}"
            );
        }
    }

    #[test]
    fn two_accounts_that_fill_the_disk_leave_room_to_send_and_delete_large_messages() {
        let reserve = 80 << 20;
        let headroom = filled_by(2, reserve).after(3 * segment_bytes_max(reserve));
        assert!(!headroom.is_short_for(3 << 20, 5 * reserve), "{headroom:?}");
    }

    #[test]
    fn a_disk_is_tight_shortly_before_anybody_is_refused() {
        let tight = |spare_bytes, left, reserve| Fullness::Tight {
            spare_bytes,
            margin: Margin { left, reserve },
        };
        for (reserve, available, expected) in [
            (1_000, 3_000, Fullness::Roomy),
            (1_000, 2_999, tight(999, 1_999, 1_000)),
            (1_000, 1_000, tight(0, 0, 1_000)),
            (1_000, 999, Fullness::Short),
            (2 * GIB, 4 * GIB + GIB / 2, Fullness::Roomy),
            (
                2 * GIB,
                4 * GIB + GIB / 4,
                tight(GIB / 4, 2 * GIB + GIB / 4, 2 * GIB),
            ),
            (0, 0, Fullness::Roomy),
        ] {
            let mut disk_space = DiskSpace::new(Some(reserve));
            let total = 100 * GIB;
            disk_space.update(Space { total, available }, next(0));
            assert_eq!(disk_space.fullness(), expected, "{available} beside {reserve}");
        }
    }

    #[test]
    fn the_reserve_is_a_part_of_a_small_disk_and_bounded_on_a_large_one() {
        assert_eq!(reserve_bytes(None, 1_000 * GIB), 2 * GIB);
        assert_eq!(reserve_bytes(None, 100 << 20), 15 << 20);
        assert_eq!(reserve_bytes(Some(7), 100 * GIB), 7);
    }

    #[test]
    fn sends_stop_below_the_reserve_and_begin_again_above_it() {
        let mut disk_space = DiskSpace::new(Some(160));
        let mut look = |available, state_bytes| {
            let space = Space {
                total: 1_000,
                available,
            };
            disk_space.update(space, next(state_bytes));
            disk_space.is_short()
        };
        assert!(!look(160, 0));
        assert!(look(159, 0));
        assert!(look(179, 0), "it does not begin again at once");
        assert!(!look(180, 0));
        assert!(look(180, 100), "the next snapshot needs room too");
        assert!(
            !look(1_180, 1_000),
            "a large state does not delay the new beginning"
        );

        let mut disk_space = DiskSpace::new(Some(0));
        let space = Space {
            total: 1_000,
            available: 0,
        };
        disk_space.update(space, next(100));
        assert!(!disk_space.is_short(), "without a reserve the disk is used up");
    }

    #[test]
    fn a_snapshot_does_not_change_the_headroom_until_it_replaces_the_previous_one() {
        let mut disk_space = DiskSpace::new(Some(100));
        let mut left = |available, next_bytes, leaving_bytes, is_running| {
            let total = 1_000;
            let snapshots = SnapshotSpace {
                next_bytes,
                leaving_bytes,
                is_running,
            };
            disk_space.update(Space { total, available }, snapshots);
            disk_space.headroom().left
        };
        assert_eq!(left(450, 300, 0, false), 50);
        assert_eq!(left(440, 200, 0, true), 50, "it takes less than was written");
        assert_eq!(left(250, 300, 200, false), 50, "the last one is still there");
        assert_eq!(left(240, 300, 200, false), 40, "and more was written");
        assert_eq!(left(440, 300, 200, false), 40, "it has gone");
        assert_eq!(left(470, 300, 200, false), 70, "and so has the log");
    }

    #[test]
    fn space_that_requests_use_during_a_snapshot_is_counted() {
        let mut disk_space = DiskSpace::new(Some(100));
        let mut left = |taken_bytes, available, snapshots| {
            assert!(disk_space.is_due(Duration::ZERO, taken_bytes, 4));
            let total = 1_000;
            disk_space.update(Space { total, available }, snapshots);
            disk_space.headroom().left
        };
        let is_running = true;
        let leaving_bytes = 200;
        assert_eq!(left(0, 450, next(300)), 50);
        assert_eq!(
            left(
                20,
                420,
                SnapshotSpace {
                    is_running,
                    ..next(200)
                }
            ),
            30
        );
        assert_eq!(
            left(
                30,
                220,
                SnapshotSpace {
                    leaving_bytes,
                    ..next(300)
                }
            ),
            20
        );
    }

    #[test]
    fn free_space_is_checked_again_while_it_is_short() {
        let mut disk_space = DiskSpace::new(Some(160));
        let now = Duration::from_secs(1);
        assert!(disk_space.is_due(now, 0, 100));
        assert!(!disk_space.is_due(now, 24, 100), "it was due just now");
        assert_eq!(disk_space.next_check(24, 100), None);
        assert_eq!(disk_space.next_check(25, 100), Some(Duration::ZERO));
        let space = Space {
            total: 1_000,
            available: 0,
        };
        disk_space.update(space, next(0));
        assert!(!disk_space.is_due(now, 24, 100));
        assert!(disk_space.is_due(now, 25, 100) && !disk_space.is_due(now, 26, 100));
        assert_eq!(disk_space.next_check(25, 100), Some(now + CHECK_EVERY));
    }
}
