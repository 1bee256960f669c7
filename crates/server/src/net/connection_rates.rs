//! Which addresses open connections much faster than a probe does. The table has a fixed size, however many addresses come.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use super::admission::counted_as;

/// Addresses share so many counters. A secret hash picks four and the lowest counts, so an address is rarely blamed for others.
const COUNTERS: usize = 1 << 16;
/// An address may open one connection in each tick, and a burst on top of that.
const TICKS_PER_SECOND: u32 = 10;
const BURST: u32 = 50;
/// The longest that an address counts as flooding after it has stopped.
const PENALTY_TICKS: u32 = 60 * TICKS_PER_SECOND;

#[derive(Debug)]
pub(crate) struct ConnectionRates {
    started: Instant,
    hasher: RandomState,
    /// The tick up to which each has used its rate.
    used_until: Box<[AtomicU32]>,
}

impl Default for ConnectionRates {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            hasher: RandomState::new(),
            used_until: (0..COUNTERS).map(|_| AtomicU32::new(0)).collect(),
        }
    }
}

impl ConnectionRates {
    /// Counts a connection. Only the accept loop calls this.
    pub(crate) fn count(&self, address: IpAddr, now: Instant) {
        let ahead = (self.ahead(address, now) + 1).min(BURST + PENALTY_TICKS);
        for counter in self.counters(address) {
            counter.fetch_max(self.tick(now).saturating_add(ahead), Ordering::Relaxed);
        }
    }

    pub(crate) fn floods(&self, address: IpAddr, now: Instant) -> bool {
        self.ahead(address, now) > BURST
    }

    fn ahead(&self, address: IpAddr, now: Instant) -> u32 {
        let used_until = self
            .counters(address)
            .map(|counter| counter.load(Ordering::Relaxed));
        used_until
            .into_iter()
            .fold(u32::MAX, u32::min)
            .saturating_sub(self.tick(now))
    }

    fn counters(&self, address: IpAddr) -> [&AtomicU32; 4] {
        let hash = self.hasher.hash_one(counted_as(address));
        [0, 16, 32, 48].map(|shift| &self.used_until[(hash >> shift) as usize % COUNTERS])
    }

    fn tick(&self, now: Instant) -> u32 {
        u32::try_from(((now - self.started) * TICKS_PER_SECOND).as_secs()).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_flood_from_hundreds_of_addresses_is_not_blamed_on_others() {
        let (rates, now) = (ConnectionRates::default(), Instant::now());
        let address = |number: u32| IpAddr::from(number.to_be_bytes());
        (0..60_000).for_each(|number| rates.count(address(number % 600), now));
        let blamed = (0..10_000)
            .filter(|number| rates.floods(address(*number), now))
            .count();
        // Chance adds one in 60 runs.
        assert!((600..610).contains(&blamed), "{blamed}");
    }

    #[test]
    fn an_address_floods_above_the_documented_rate_and_for_a_minute_at_most() {
        let page = include_str!("../../../../docs/operations/tenants.md");
        assert!(page.contains(&format!(
            "more than {TICKS_PER_SECOND} connections a second, after a burst of {BURST}"
        )));
        for (per_second, floods) in [(10, false), (11, true), (1_000, true)] {
            let (rates, address) = (ConnectionRates::default(), [10, 0, 0, 1].into());
            let at = |second| rates.started + Duration::from_secs(second);
            (0..100 * per_second).for_each(|number| rates.count(address, at(number / per_second)));
            assert_eq!(
                [100, 160].map(|second| rates.floods(address, at(second))),
                [floods, false]
            );
        }
    }
}
