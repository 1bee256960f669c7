//! Counts how often an address has named an account's key without being a known address of that account.
//!
//! A new client cannot be distinguished from a forger until a whole request has arrived. But a real client proves its
//! account with the first request, while a forger keeps trying. So the first attempts from an address get priority over
//! later attempts.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use admission::counted_as;
use parking_lot::Mutex;
use types::TenantId;

/// Number of attempts that get priority, provided that they arrive within [`AT_ONCE`] of the first attempt. Several are
/// allowed because a client may open several connections at once.
const FIRST_ATTEMPTS_MAX: u8 = 16;
const AT_ONCE: Duration = Duration::from_millis(250);
/// Length of a counting period. An address is forgotten after one to two periods without an attempt.
const PERIOD: Duration = Duration::from_secs(600);
/// Number of distinct account and address pairs after which a period ends early.
const PERIOD_TRIERS_MAX: usize = 65_536;

#[derive(Debug, Default)]
pub(crate) struct FirstAttempts(Mutex<Periods>);

#[derive(Debug, Default)]
struct Periods {
    began: Option<Instant>,
    /// The time of the first attempt and the number of attempts, for each account and address.
    current: HashMap<(TenantId, IpAddr), (Instant, u8)>,
    previous: HashMap<(TenantId, IpAddr), (Instant, u8)>,
}

impl FirstAttempts {
    /// Counts an attempt, and returns whether the attempt is among the first from this address.
    pub(crate) fn is_first(&self, account: TenantId, address: IpAddr, now: Instant) -> bool {
        let periods = &mut *self.0.lock();
        let age = now - *periods.began.get_or_insert(now);
        if age >= PERIOD || periods.current.len() >= PERIOD_TRIERS_MAX {
            periods.began = Some(now);
            periods.previous = std::mem::take(&mut periods.current);
            if age >= 2 * PERIOD {
                periods.previous = HashMap::new();
            }
        }

        let key = (account, counted_as(address));
        let earlier = || periods.previous.remove(&key).unwrap_or((now, 0));
        let (first, attempts) = periods.current.entry(key).or_insert_with(earlier);
        *attempts = attempts.saturating_add(1);
        *attempts <= FIRST_ATTEMPTS_MAX && now - *first < AT_ONCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: usize) -> IpAddr {
        u32::try_from(number).unwrap().to_be_bytes().into()
    }

    #[test]
    fn a_forger_loses_its_place_until_it_has_paused() {
        let attempts = FirstAttempts::default();
        let start = Instant::now();
        let is_first =
            |number, periods| attempts.is_first(TenantId::DEV, address(number), start + periods * PERIOD);
        assert_eq!((0..300).filter(|_| is_first(1, 0)).count(), 16);
        assert!(is_first(2, 0), "another address");
        assert!(!attempts.is_first(TenantId::DEV, address(2), start + AT_ONCE));
        assert!(attempts.is_first("000000000001".parse().unwrap(), address(1), start));
        assert!((1..300).all(|periods| !is_first(1, periods)));
        assert!(is_first(1, 301));
    }

    #[test]
    fn any_number_of_addresses_take_bounded_memory() {
        let attempts = FirstAttempts::default();
        let now = Instant::now();
        assert!((0..3 * PERIOD_TRIERS_MAX).all(|number| attempts.is_first(
            TenantId::DEV,
            address(number),
            now
        )));
        let periods = attempts.0.lock();
        assert_eq!(
            periods.current.len() + periods.previous.len(),
            2 * PERIOD_TRIERS_MAX
        );
    }
}
