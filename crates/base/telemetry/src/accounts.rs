//! Request counts per account, which reveal an account that floods this process. Totals since the start become metrics,
//! and recent counts become rates per second.
//!
//! Each request handler caches the counters of the account that it served last, so counting takes a lock only when the
//! account changes. A limited number of accounts have their own metric series, and the rest share the `other` series.
//! An account loses its series only to a much busier account. A series that is regained resumes at its old value, so no
//! series ever decreases.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::declared_metric::{DeclaredMetric, Family, Page};
use crate::table;

/// Maximum number of accounts that have their own series.
const NAMED_MAX: usize = 200;
/// Maximum number of accounts that are counted separately.
const ACCOUNTS_MAX: usize = 10_000;
/// Label value shared by all accounts that have no series of their own.
const OTHER: &str = "other";
/// Minimum interval between two marks, the saved counts from which rates are computed.
const MARK_INTERVAL: Duration = Duration::from_secs(4);
/// Factor by which an account must be busier than another account to take over that account's metric series.
const TAKEOVER_FACTOR: u64 = 2;

/// Outcome of a request, in the categories shown to operators.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    /// Messages were sent.
    Send,
    /// Messages were received.
    Receive,
    /// There was nothing to receive.
    EmptyReceive,
    /// Any other successful request.
    Other,
    /// The request was rejected.
    Refused,
    /// The request was rejected because the account is at one of its limits.
    Throttled,
}

const KINDS: usize = 6;
const BYTES_IN: usize = KINDS;
const BYTES_OUT: usize = KINDS + 1;

/// Request counts by kind, followed by the bytes of request bodies and of response bodies.
type Counts = [u64; KINDS + 2];

/// Request and byte counters of one account.
#[derive(Debug, Default)]
struct Counters([AtomicU64; KINDS + 2]);

impl Counters {
    fn read(&self) -> Counts {
        std::array::from_fn(|at| self.0[at].load(Ordering::Relaxed))
    }
}

/// A request handler's cache of the account that it served last, with that account's counters.
#[derive(Debug, Default)]
pub struct LastAccount(Option<(u64, Arc<Counters>)>);

impl LastAccount {
    /// Returns the account's number, or `None` if no account has been served.
    pub fn account(&self) -> Option<u64> {
        self.0.as_ref().map(|(account, _)| *account)
    }
}

/// Request rates of one account, per second.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct AccountRates {
    /// The number of the account.
    pub account: u64,
    /// All requests of the account.
    pub requests: f64,
    /// Requests that sent messages.
    pub sends: f64,
    /// Requests that received messages.
    pub receives: f64,
    /// Requests that found nothing to receive.
    pub empty_receives: f64,
    /// Rejected requests, including throttled requests.
    pub refused: f64,
    /// Requests rejected because the account was at a limit.
    pub throttled: f64,
    /// Bytes of request bodies.
    pub bytes_in: f64,
    /// Bytes of response bodies.
    pub bytes_out: f64,
}

/// Request counters of all accounts.
#[derive(Debug)]
pub struct Accounts(Mutex<State>);

#[derive(Debug)]
struct State {
    accounts: BTreeMap<u64, TrackedAccount>,
    /// Number of accounts that have their own series.
    named: usize,
    /// Shared counters of the accounts beyond [`ACCOUNTS_MAX`].
    rest: Arc<Counters>,
    /// Times of the last two marks (saved counts). Rates are measured from the older mark.
    marked: [Instant; 2],
}

#[derive(Debug, Default)]
struct TrackedAccount {
    counters: Arc<Counters>,
    /// The counts at the times of [`State::marked`].
    marks: [Counts; 2],
    /// Counts that went to the shared `other` series during earlier periods in which the account had no series of its
    /// own.
    unnamed: Counts,
    /// Counts at the moment when the account last became part of the `other` series, or `None` while the account has
    /// its own series.
    unnamed_from: Option<Counts>,
}

impl TrackedAccount {
    /// Splits the account's counts into the part shown in its own series and the part added to the shared `other`
    /// series.
    fn shares(&self) -> (Counts, Counts) {
        let now = self.counters.read();
        let since = self
            .unnamed_from
            .map_or([0; KINDS + 2], |from| minus(&now, &from));
        let unnamed = plus(&self.unnamed, &since);
        (minus(&now, &unnamed), unnamed)
    }

    fn release_series(&mut self) {
        self.unnamed_from = Some(self.counters.read());
    }

    fn assign_series(&mut self) {
        self.unnamed = self.shares().1;
        self.unnamed_from = None;
    }

    /// Returns the number of requests between the last two marks.
    fn recent_requests(&self) -> u64 {
        let [before, after] = &self.marks;
        minus(after, before)[..KINDS].iter().sum()
    }
}

fn plus(one: &Counts, other: &Counts) -> Counts {
    std::array::from_fn(|at| one[at] + other[at])
}

fn minus(more: &Counts, less: &Counts) -> Counts {
    std::array::from_fn(|at| more[at].saturating_sub(less[at]))
}

impl Default for Accounts {
    fn default() -> Self {
        Self(Mutex::new(State {
            accounts: BTreeMap::new(),
            named: 0,
            rest: Arc::default(),
            marked: [Instant::now(); 2],
        }))
    }
}

impl Accounts {
    /// Counts one request of an account, and the bytes of the request and response bodies.
    pub fn count(
        &self,
        last: &mut LastAccount,
        account: u64,
        kind: RequestKind,
        [bytes_in, bytes_out]: [usize; 2],
    ) {
        let counters = match &mut last.0 {
            Some((served, counters)) if *served == account => counters,
            other => &mut other.insert((account, self.0.lock().counters(account))).1,
        };

        let add = |at: usize, number: u64| counters.0[at].fetch_add(number, Ordering::Relaxed);
        add(kind as usize, 1);
        add(BYTES_IN, bytes_in as u64);
        add(BYTES_OUT, bytes_out as u64);
    }

    /// Saves the current counts for computing rates, and reassigns series to the busiest accounts. Call this every few
    /// seconds.
    pub fn mark(&self, now: Instant) {
        let mut state = self.0.lock();
        if now.saturating_duration_since(state.marked[1]) < MARK_INTERVAL {
            return;
        }

        state.marked = [state.marked[1], now];
        for known in state.accounts.values_mut() {
            known.marks = [known.marks[1], known.counters.read()];
        }
        state.reassign_series();
    }

    /// Returns each account's rates over the last few seconds, busiest account first. Accounts without requests are
    /// omitted.
    pub fn rates(&self, now: Instant) -> Vec<AccountRates> {
        let state = self.0.lock();
        let time = now.saturating_duration_since(state.marked[0]);
        let seconds = time.max(Duration::from_secs(1)).as_secs_f64();
        let rates = state.accounts.iter().filter_map(|(account, known)| {
            let counts = minus(&known.counters.read(), &known.marks[0]);
            AccountRates::from_counts(*account, &counts, seconds)
        });
        let mut rates: Vec<_> = rates.collect();
        rates.sort_by(|one, other| other.requests.total_cmp(&one.requests));
        rates
    }

    /// Returns the counts of each account that has its own series, followed by the total of all other accounts.
    fn shown(&self) -> Vec<(String, Counts)> {
        let state = self.0.lock();
        let mut others = state.rest.read();
        let mut shown = Vec::with_capacity(state.named + 1);

        for (account, known) in &state.accounts {
            let (own, unnamed) = known.shares();
            others = plus(&others, &unnamed);
            if known.unnamed_from.is_none() {
                shown.push((format!("{account:012}"), own));
            }
        }

        shown.push((OTHER.to_owned(), others));
        shown
    }

    pub(crate) fn requests(&self) -> Series<'_> {
        Series {
            accounts: self,
            declared: &table::ACCOUNT_REQUESTS,
            parts: &[
                ("send", &[RequestKind::Send as usize]),
                ("receive", &[RequestKind::Receive as usize]),
                ("empty_receive", &[RequestKind::EmptyReceive as usize]),
                ("other", &[RequestKind::Other as usize]),
                (
                    "refused",
                    &[RequestKind::Refused as usize, RequestKind::Throttled as usize],
                ),
            ],
        }
    }

    pub(crate) fn bytes(&self) -> Series<'_> {
        Series {
            accounts: self,
            declared: &table::ACCOUNT_BYTES,
            parts: &[("in", &[BYTES_IN]), ("out", &[BYTES_OUT])],
        }
    }

    pub(crate) fn throttled(&self) -> Series<'_> {
        Series {
            accounts: self,
            declared: &table::THROTTLED,
            parts: &[("", &[RequestKind::Throttled as usize])],
        }
    }
}

impl State {
    fn counters(&mut self, account: u64) -> Arc<Counters> {
        if let Some(known) = self.accounts.get(&account) {
            return known.counters.clone();
        }
        if self.accounts.len() >= ACCOUNTS_MAX {
            return self.rest.clone();
        }

        let mut known = TrackedAccount::default();
        if self.named < NAMED_MAX {
            self.named += 1;
        } else {
            known.release_series();
        }

        let counters = known.counters.clone();
        self.accounts.insert(account, known);
        counters
    }

    /// Moves the series of the quietest accounts to much busier accounts that have none.
    fn reassign_series(&mut self) {
        if self.accounts.len() <= NAMED_MAX {
            return;
        }

        let (mut named, mut unnamed): (Vec<_>, Vec<_>) = self
            .accounts
            .values_mut()
            .partition(|known| known.unnamed_from.is_none());
        named.sort_by_key(|known| known.recent_requests());
        unnamed.sort_by_key(|known| Reverse(known.recent_requests()));

        for (quiet, busy) in named.into_iter().zip(unnamed) {
            if busy.recent_requests() <= TAKEOVER_FACTOR * quiet.recent_requests() {
                return;
            }
            quiet.release_series();
            busy.assign_series();
        }
    }
}

impl AccountRates {
    fn from_counts(account: u64, counts: &Counts, seconds: f64) -> Option<Self> {
        let requests: u64 = counts[..KINDS].iter().sum();
        let rate = |count: u64| count as f64 / seconds;
        let of = |kind: RequestKind| rate(counts[kind as usize]);
        (requests > 0).then(|| Self {
            account,
            requests: rate(requests),
            sends: of(RequestKind::Send),
            receives: of(RequestKind::Receive),
            empty_receives: of(RequestKind::EmptyReceive),
            refused: of(RequestKind::Refused) + of(RequestKind::Throttled),
            throttled: of(RequestKind::Throttled),
            bytes_in: rate(counts[BYTES_IN]),
            bytes_out: rate(counts[BYTES_OUT]),
        })
    }
}

/// A metric with per-account samples.
#[derive(Debug)]
pub(crate) struct Series<'a> {
    accounts: &'a Accounts,
    declared: &'static DeclaredMetric,
    /// Each value of the optional second label, with the indexes into `Counts` that are summed for that value.
    parts: &'static [(&'static str, &'static [usize])],
}

impl Family for Series<'_> {
    fn declared(&self) -> &'static DeclaredMetric {
        self.declared
    }

    fn samples(&self, page: &mut Page) {
        for (account, counts) in self.accounts.shown() {
            for (part, places) in self.parts {
                let count: u64 = places.iter().map(|at| counts[*at]).sum();
                let values: [&str; 2] = [&account, part];
                let labels: Vec<_> = self.declared.labels.iter().copied().zip(values).collect();
                // A count of zero has no sample.
                if count > 0 {
                    page.sample(self.declared.name, "", &labels, count);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOTHING: [usize; 2] = [0; 2];

    fn ask(accounts: &Accounts, account: u64, requests: usize) {
        let mut last = LastAccount::default();
        for _ in 0..requests {
            accounts.count(&mut last, account, RequestKind::EmptyReceive, NOTHING);
        }
    }

    /// Returns the empty receives of each series.
    fn series(accounts: &Accounts) -> BTreeMap<String, u64> {
        let shown = accounts.shown().into_iter();
        shown
            .map(|(account, counts)| (account, counts[RequestKind::EmptyReceive as usize]))
            .collect()
    }

    #[test]
    fn rates_are_those_of_the_last_seconds_and_the_busiest_comes_first() {
        let accounts = Accounts::default();
        let start = accounts.0.lock().marked[0];
        let at = |seconds| start + Duration::from_secs(seconds);
        ask(&accounts, 1, 1_000);
        accounts.mark(at(5));
        accounts.mark(at(6));
        accounts.mark(at(10));
        assert_eq!(accounts.rates(at(10)), [], "it was long ago");
        ask(&accounts, 2, 50);
        let mut last = LastAccount::default();
        accounts.count(&mut last, 3, RequestKind::Send, [500, 100]);
        accounts.count(&mut last, 3, RequestKind::Throttled, NOTHING);
        let rates = accounts.rates(at(10));
        let [flood, other] = &*rates else {
            panic!("two accounts: {rates:?}")
        };
        assert_eq!(
            (flood.account, flood.requests, flood.empty_receives),
            (2, 10.0, 10.0)
        );
        assert_eq!((other.account, other.requests, other.refused), (3, 0.4, 0.2));
        assert_eq!((other.bytes_in, other.bytes_out), (100.0, 20.0));
    }

    #[test]
    fn one_connection_can_serve_many_accounts() {
        let accounts = Accounts::default();
        let mut last = LastAccount::default();
        for account in [1, 2, 2, 1] {
            accounts.count(&mut last, account, RequestKind::EmptyReceive, NOTHING);
        }
        let series = series(&accounts);
        assert_eq!((series["000000000001"], series["000000000002"]), (2, 2));
    }

    #[test]
    fn a_busy_account_gets_series_of_its_own_and_none_ever_goes_down() {
        let accounts = Accounts::default();
        let start = accounts.0.lock().marked[0];
        for account in 0..=NAMED_MAX as u64 {
            ask(&accounts, account, 10);
        }
        let late = NAMED_MAX as u64;
        let name = format!("{late:012}");
        let mut before = series(&accounts);
        assert!(!before.contains_key(&name), "there are enough");
        assert_eq!(before[OTHER], 10);
        for (round, (busy, is_named)) in [(late, true), (0, true), (late, true), (1, true)]
            .into_iter()
            .enumerate()
        {
            ask(&accounts, busy, 100);
            accounts.mark(start + MARK_INTERVAL * (round as u32 + 1));
            let after = series(&accounts);
            assert_eq!(after.contains_key(&format!("{busy:012}")), is_named);
            assert_eq!(after.len(), NAMED_MAX + 1);
            for (name, count) in &after {
                assert!(before.get(name).is_none_or(|before| before <= count), "{name}");
            }
            before.extend(after);
        }
        let all: u64 = accounts
            .0
            .lock()
            .accounts
            .values()
            .map(|known| known.counters.read()[2])
            .sum();
        assert_eq!(all, 10 * (late + 1) + 400);
    }

    #[test]
    fn accounts_beyond_the_limit_are_counted_together() {
        let accounts = Accounts::default();
        for account in 0..ACCOUNTS_MAX as u64 + 5 {
            ask(&accounts, account, 1);
        }
        assert_eq!(accounts.0.lock().accounts.len(), ACCOUNTS_MAX);
        let series = series(&accounts);
        assert_eq!(series.values().sum::<u64>(), ACCOUNTS_MAX as u64 + 5);
        assert_eq!(series.len(), NAMED_MAX + 1);
    }
}
