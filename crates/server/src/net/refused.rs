//! The pace of those who are refused. However many ask what they do not get, the others do not notice.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::admission::counted_as;

/// How long whoever has no key of this server waits for each step of all of them: a request, or one read of a body that was refused.
const STRANGER_STEP: Duration = Duration::from_micros(500);
/// The same for an account that is at one of its limits.
const THROTTLED_STEP: Duration = Duration::from_millis(1);
/// The same for an address that asks for pages that everybody may see, such as `/ready`, or sends bodies for which there is no room.
const ADDRESS_STEP: Duration = Duration::from_millis(10);
/// Accounts share so many paces, and most have one of their own.
const ACCOUNTS: usize = 64;
/// The same for addresses.
const ADDRESSES: usize = 4_096;
/// How far they may be ahead of that.
const AHEAD: Duration = Duration::from_millis(200);
/// Longest that one waits.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Who is refused again and again.
#[derive(Debug)]
pub(crate) struct Refused {
    strangers: Pace,
    throttled: [Pace; ACCOUNTS],
    pages: Box<[Pace]>,
    uploads: Box<[Pace]>,
}

impl Refused {
    pub(crate) fn new() -> Self {
        Self {
            strangers: Pace::new(STRANGER_STEP),
            throttled: std::array::from_fn(|_| Pace::new(THROTTLED_STEP)),
            pages: of_addresses(),
            uploads: of_addresses(),
        }
    }

    /// Waits until an account that is at a limit may ask again, or whoever has no key of this server may take the next step.
    pub(crate) async fn wait(&self, account: Option<u64>) {
        let pace = match account {
            Some(account) => &self.throttled[account as usize % ACCOUNTS],
            None => &self.strangers,
        };
        pace.step().await;
    }

    /// Waits until an address may ask for its next page over the same connection.
    pub(crate) async fn wait_for_page(&self, address: Option<IpAddr>) {
        self.pages[line_of(address)].step().await;
    }

    /// Waits until an address may be told that there is no room for a body of it.
    pub(crate) async fn wait_for_room(&self, address: Option<IpAddr>) {
        self.uploads[line_of(address)].step().await;
    }
}

fn of_addresses() -> Box<[Pace]> {
    (0..ADDRESSES).map(|_| Pace::new(ADDRESS_STEP)).collect()
}

fn line_of(address: Option<IpAddr>) -> usize {
    let mut hasher = DefaultHasher::new();
    address.map(counted_as).hash(&mut hasher);
    hasher.finish() as usize % ADDRESSES
}

/// When the last step of all is over.
#[derive(Debug)]
struct Pace {
    step: Duration,
    end: Mutex<Instant>,
}

impl Pace {
    fn new(step: Duration) -> Self {
        Self {
            step,
            end: Mutex::new(Instant::now()),
        }
    }

    /// Waits until the next step may be taken.
    async fn step(&self) {
        let now = Instant::now();
        let wait = self.book(now);
        if !wait.is_zero() {
            sleep_until(now + wait).await;
        }
    }

    /// Books the next step, and returns how long to wait for it.
    fn book(&self, now: Instant) -> Duration {
        // Every change is whole.
        let mut end = self.end.lock().unwrap_or_else(PoisonError::into_inner);
        *end = (*end).max(now).min(now + WAIT_MAX + AHEAD) + self.step;
        (*end - now).saturating_sub(AHEAD)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_read_how_many_refusals_there_are() {
        let a_second = |step: Duration| match (1.0 / step.as_secs_f64()).round() as u64 {
            few @ ..1_000 => format!("{few} a second"),
            many => format!("{},000 a second", many / 1_000),
        };
        let page = include_str!("../../../../docs/operations/tenants.md");
        for (row, step) in [
            ("requests without a valid key", STRANGER_STEP),
            ("refusals of an account at one of its limits", THROTTLED_STEP),
            ("`/health`, `/ready` and other open pages", ADDRESS_STEP),
        ] {
            let row = format!("| {row} | {}", a_second(step));
            assert!(page.contains(&row), "{row}");
        }
    }

    #[test]
    fn a_few_do_not_wait_and_many_wait_their_turn() {
        let pace = Pace::new(STRANGER_STEP);
        let now = Instant::now();
        let waits: Vec<_> = (0..20_000).map(|_| pace.book(now)).collect();
        assert_eq!(waits[399], Duration::ZERO);
        assert!(waits[400] > Duration::ZERO && waits[4_000] > waits[400]);
        assert!(waits.iter().all(|wait| *wait <= WAIT_MAX + STRANGER_STEP));
        assert_eq!(pace.book(now + 2 * WAIT_MAX), Duration::ZERO);
    }
}
