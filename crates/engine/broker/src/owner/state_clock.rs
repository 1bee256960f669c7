//! The state clock, which times leases, delays, deduplication and retention.
//!
//! The state clock follows the monotonic clocks of running machines, across restarts and changes of leader, and never
//! follows the date. `docs/internals/decisions/0007` explains why.

use std::time::Duration;

use journal::ClockReading;
use parking_lot::Mutex;
use types::{Term, Timestamp};

/// Maximum time by which the clock advances across a period without a leader. After a longer outage, leases and delays
/// end late, and messages are kept longer. The cap is needed because a saved reading may be older than it seems: a
/// directory can be copied, and a machine can be rolled back.
const GAP_MAX: Duration = Duration::from_secs(15 * 60);

/// The clock that provides the timestamp of each batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StateClock {
    /// The clock's reading at the last update, as the time since [`Timestamp::ZERO`]. A `Duration` is finer than a
    /// timestamp, so updates lose no precision.
    time: Duration,
    /// The machine's monotonic time at the last update.
    monotonic: Duration,
}

fn time_of(at: Timestamp) -> Duration {
    at.since(Timestamp::ZERO)
}

impl StateClock {
    /// Creates a clock that starts at the time of the last applied entry.
    pub(crate) fn new(last: Timestamp, monotonic: Duration) -> Self {
        let time = time_of(last);
        Self { time, monotonic }
    }

    fn time_at(&self, monotonic: Duration) -> Duration {
        self.time.saturating_add(monotonic.saturating_sub(self.monotonic))
    }

    pub(crate) fn now(&self, monotonic: Duration) -> Timestamp {
        Timestamp::ZERO.plus(self.time_at(monotonic))
    }

    /// Advances the clock by the full elapsed time, while a leader is serving.
    pub(crate) fn run_on(&mut self, monotonic: Duration) {
        self.time = self.time_at(monotonic);
        self.monotonic = monotonic;
    }

    /// Advances the clock after a period without a leader, by at most [`GAP_MAX`].
    pub(crate) fn resume(&mut self, monotonic: Duration) {
        let passed = monotonic.saturating_sub(self.monotonic).min(GAP_MAX);
        self.time = self.time.saturating_add(passed);
        self.monotonic = monotonic;
    }

    /// Moves the clock forward to `at` if it is behind. `at` is a reading of unknown age.
    pub(crate) fn reach(&mut self, at: Timestamp, monotonic: Duration) {
        if at > self.now(monotonic) {
            *self = Self::new(at, monotonic);
        }
    }
}

/// The state clock of an owner: the owner's own clock while it is the leader, and otherwise the leader's clock.
#[derive(Debug)]
pub(super) struct OwnerClock {
    clock: StateClock,
    /// The term of the leader whose clock is being followed.
    term: Term,
    /// The most recent leader's term, and the estimate of that leader's clock built from its readings.
    heard: Option<(Term, LeaderClockEstimate)>,
    /// A provisional clock that follows a new leader's entry timestamps, until that leader's first clock reading
    /// arrives.
    unheard: Option<StateClock>,
    /// Whether the owner was the leader in its last step.
    serves: bool,
}

impl OwnerClock {
    pub(super) fn new(last: Timestamp, monotonic: Duration) -> Self {
        Self {
            clock: StateClock::new(last, monotonic),
            term: Term(0),
            heard: None,
            unheard: None,
            serves: true,
        }
    }

    pub(super) fn now(&self, monotonic: Duration) -> Timestamp {
        self.clock.now(monotonic)
    }

    /// Returns the monotonic time at which the clock will show `at`.
    pub(super) fn monotonic_at(&self, at: Timestamp) -> Duration {
        let wait = time_of(at).saturating_sub(self.clock.time);
        self.clock.monotonic.saturating_add(wait)
    }

    /// Returns the clock that the owner uses as the leader, or would use on becoming the leader.
    pub(super) fn serving(&self) -> StateClock {
        self.unheard.unwrap_or(self.clock)
    }

    /// Continues from a reading that was saved before the process started. After a reboot, no time is assumed to have
    /// passed.
    pub(super) fn recall(&mut self, kept: &ClockReading, monotonic: Duration) {
        let mut recalled = StateClock::new(kept.at, kept.monotonic.unwrap_or(monotonic));
        recalled.resume(monotonic);
        self.clock.run_on(monotonic);
        self.clock.time = self.clock.time.max(recalled.time);
    }

    /// Advances the clock while the owner is the leader.
    pub(super) fn step(&mut self, leads: bool, monotonic: Duration) {
        match (std::mem::replace(&mut self.serves, leads), leads) {
            (true, true) => self.clock.run_on(monotonic),
            (false, true) => {
                self.clock = self.unheard.take().unwrap_or(self.clock);
                self.clock.resume(monotonic);
            }
            (_, false) => {}
        }
    }

    /// Moves the clock forward, for tests of time.
    pub(super) fn advance(&mut self, by: Duration) {
        self.clock.time = self.clock.time.saturating_add(by);
    }

    /// Moves the clock forward if it is behind an entry with the timestamp `at`.
    pub(super) fn reach(&mut self, at: Timestamp, monotonic: Duration) {
        self.clock.reach(at, monotonic);
    }

    /// Updates the clock after the state was replaced by another node's state, whose clock reads `at`.
    pub(super) fn replace(&mut self, at: Timestamp, monotonic: Duration) {
        self.unheard = None;
        self.reach(at, monotonic);
    }

    /// Records that the owner is the leader in this term, so that its own clock is authoritative from now on.
    pub(super) fn begin_term(&mut self, term: Term) {
        debug_assert!(term >= self.term, "another node leads in a later term");
        self.term = term;
    }

    /// Sets the clock from a reading sent by the leader of `term`, but never to a time before `applied`, the time of
    /// the last applied entry. Readings from earlier terms are ignored.
    pub(super) fn follow(&mut self, term: Term, at: Timestamp, applied: Timestamp, monotonic: Duration) {
        if term >= self.term {
            let known = self.heard.filter(|(of, _)| *of == term);
            let mut heard = known.map_or_else(|| LeaderClockEstimate::new(at, monotonic), |(_, heard)| heard);
            heard.record(at, monotonic);
            self.clock = StateClock::new(heard.now(monotonic).max(applied), monotonic);
            self.heard = Some((term, heard));
            self.term = term;
            self.unheard = None;
        }
    }

    /// Sets the provisional clock to the time of an entry from the leader of `term`, if no clock reading from that
    /// leader has arrived yet.
    pub(super) fn follow_entry(&mut self, term: Term, at: Timestamp, monotonic: Duration) {
        if term > self.term {
            self.unheard = Some(StateClock::new(at, monotonic));
        }
    }
}

/// A follower's estimate of the leader's clock. Each reading is behind by its time in transit, so the most advanced
/// reading is used.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LeaderClockEstimate {
    since: Duration,
    earlier: StateClock,
    latest: StateClock,
}

/// Length of a window in which readings are compared. Only the current and the previous window are used, because the
/// clocks of two machines drift apart.
const COMPARED_FOR: Duration = Duration::from_secs(10);

impl LeaderClockEstimate {
    pub(crate) fn new(at: Timestamp, monotonic: Duration) -> Self {
        let clock = StateClock::new(at, monotonic);
        Self {
            since: monotonic,
            earlier: clock,
            latest: clock,
        }
    }

    /// Records a reading of the leader's clock, which may be slightly out of date.
    pub(crate) fn record(&mut self, at: Timestamp, monotonic: Duration) {
        if monotonic.saturating_sub(self.since) < COMPARED_FOR {
            return self.latest.reach(at, monotonic);
        }
        self.since = monotonic;
        self.earlier = self.latest;
        self.latest = StateClock::new(at, monotonic);
    }

    pub(crate) fn now(&self, monotonic: Duration) -> Timestamp {
        self.earlier.now(monotonic).max(self.latest.now(monotonic))
    }
}

/// A copy of the state clock that other threads can read without waiting for the commit thread.
#[derive(Debug, Default)]
pub(crate) struct SharedClock(Mutex<Option<StateClock>>);

impl SharedClock {
    pub(crate) fn store(&self, clock: StateClock) {
        *self.0.lock() = Some(clock);
    }

    /// Returns the current time of the state clock. If no leader is serving (`serves` is false), returns the time at
    /// which the clock would resume. Returns `None` before the first turn.
    pub(crate) fn now(&self, monotonic: Duration, serves: bool) -> Option<Timestamp> {
        let mut clock = (*self.0.lock())?;
        if !serves {
            clock.resume(monotonic);
        }
        Some(clock.now(monotonic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: fn(u64) -> Timestamp = Timestamp::from_millis;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Restarts at 500 s of the machine, when the last entry was of second 5, with what was kept; returns the time then.
    fn restarted(kept_monotonic: Option<u64>, kept_at: u64) -> Timestamp {
        let mut clock = OwnerClock::new(AT(5_000), seconds(500));
        let kept = ClockReading {
            monotonic: kept_monotonic.map(seconds),
            at: AT(kept_at),
        };
        clock.recall(&kept, seconds(500));
        assert_eq!(clock.now(seconds(501)), clock.now(seconds(500)).plus(seconds(1)));
        clock.now(seconds(500))
    }

    #[test]
    fn a_restart_without_a_reboot_continues_by_the_machines_clock() {
        assert_eq!(restarted(Some(440), 65_000), AT(125_000));
        assert_eq!(restarted(Some(499), 2_000), AT(5_000), "the log knows better");
    }

    #[test]
    fn no_time_passes_across_a_reboot() {
        assert_eq!(restarted(None, 65_000), AT(65_000));
        assert_eq!(restarted(Some(501), 65_000), AT(65_000), "the clock went back");
    }

    #[test]
    fn a_long_outage_advances_the_clock_by_at_most_the_maximum_gap() {
        let mut clock = StateClock::new(AT(0), seconds(0));
        clock.run_on(seconds(7_200));
        assert_eq!(clock.now(seconds(7_200)), AT(7_200_000), "somebody served");
        clock.resume(seconds(14_400));
        assert_eq!(clock.now(seconds(14_400)), AT(7_200_000).plus(GAP_MAX));
    }

    #[test]
    fn the_clock_goes_back_only_to_follow_the_leader() {
        let mut clock = OwnerClock::new(AT(1_000), seconds(0));
        clock.reach(AT(2_900), seconds(2));
        assert_eq!(clock.now(seconds(2)), AT(3_000));
        clock.reach(AT(5_000), seconds(2));
        assert_eq!(clock.now(seconds(3)), AT(6_000));
        clock.follow(Term(1), AT(2_000), AT(0), seconds(3));
        assert_eq!(clock.now(seconds(4)), AT(3_000));
        assert_eq!(clock.monotonic_at(AT(4_000)), seconds(5));
    }

    #[test]
    fn the_estimate_ignores_a_delayed_reading_and_corrects_a_fast_local_clock() {
        let mut heard = LeaderClockEstimate::new(AT(1_000), seconds(1));
        heard.record(AT(3_000), seconds(7));
        assert_eq!(heard.now(seconds(7)), AT(7_000));
        // This one gains a tenth.
        for second in 8..100 {
            let own = Duration::from_millis(second * 1_100);
            heard.record(AT(second * 1_000), own);
            let ahead = heard.now(own).since(AT(second * 1_000));
            assert!(ahead <= seconds(3), "{second}: {ahead:?}");
        }
    }

    #[test]
    fn many_small_advances_lose_no_time_to_rounding() {
        let mut clock = StateClock::new(AT(0), Duration::ZERO);
        for step in 1..=10_000 {
            clock.run_on(Duration::from_micros(step * 333));
        }
        assert_eq!(clock.now(Duration::from_micros(3_330_000)), AT(3_330));
    }
}
