//! One client connection as the watchdog sees it: what it is doing since when, and what it is to do.
//!
//! One watchdog looks at all connections. A phase is timed by how often it was seen, so that a request neither reads the
//! clock nor sets a timer for it.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use api_core::Trust;
use tracing::debug;
use types::TenantId;

use super::addresses::{AccountAddresses, Addresses, ByRank, Rank};
use super::admission::{Admitted, counted_as};
use super::cpu_share::Meter;

/// How often the watchdog usually looks. Each limit below can be exceeded by so much.
pub(crate) const WATCHDOG: Duration = Duration::from_secs(5);

/// Longest that the head of a request may take to come.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest that the body of a request may take to come.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// With an idle timeout below this, the watchdog looks every second.
const SHORT_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest that a client may take to read 64 KiB of an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// One of so many connections ends when another needs a place.
const ENDED_AT_ONCE: usize = 64;
/// One of so many is among the newest: it may not have had the time to show a key.
const NEWEST: usize = 4;
/// One of so many may be older and still without a key, before these end first: a first request can be slow.
const SLOW_STARTERS: usize = 8;
/// The connections of the smallest accounts end last, up to one of so many.
const SPARED: usize = 3;

/// What a connection is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// No byte of a next request has come.
    Idle,
    /// A request has begun to come.
    Head,
    /// The body of a request is read.
    Body,
    /// The request is worked on.
    Busy,
    /// An answer is written, and the kernel has not taken all of it.
    Answering,
}

/// What a connection is to do. It never goes back to an earlier order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Order {
    /// Answer requests.
    Serve,
    /// Answer what has begun to come, and close.
    Finish,
    /// Close at once: the client is too slow.
    Close,
}

/// A phase and how long the watchdog has seen it, in one word, so that neither is read without the other.
#[derive(Debug, Clone, Copy)]
struct Seen(u32);

impl Seen {
    const LOOKS_BITS: u32 = 24;

    const fn begun(phase: Phase) -> Self {
        let phase = match phase {
            Phase::Idle => 0,
            Phase::Head => 1,
            Phase::Body => 2,
            Phase::Busy => 3,
            Phase::Answering => 4,
        };
        Self(phase << Self::LOOKS_BITS)
    }

    const fn phase(self) -> Phase {
        match self.0 >> Self::LOOKS_BITS {
            0 => Phase::Idle,
            1 => Phase::Head,
            2 => Phase::Body,
            3 => Phase::Busy,
            _ => Phase::Answering,
        }
    }

    /// Counts a look that comes so many seconds after the one before, up to a number that no limit reaches.
    const fn looked_at(self, seconds: u32) -> Self {
        // The first look can come right after the phase began.
        let step = if self.looks() == 0 { 1 } else { seconds };
        if self.looks() + step < 1 << Self::LOOKS_BITS {
            Self(self.0 + step)
        } else {
            self
        }
    }

    /// Returns 0 before the first look, and then one more than the seconds since.
    const fn looks(self) -> u32 {
        self.0 & ((1 << Self::LOOKS_BITS) - 1)
    }

    /// Whether this phase has certainly lasted so long.
    fn has_lasted(self, limit: Duration) -> bool {
        Duration::from_secs(self.looks().saturating_sub(1).into()) >= limit
    }
}

#[derive(Debug)]
struct State {
    /// A [`Seen`].
    seen: AtomicU32,
    /// An [`Order`], as its place among them.
    order: AtomicU8,
    /// Whether the last request named a key of this server.
    has_known_key: AtomicBool,
    /// Wakes the connection's task to a new order.
    waker: Mutex<Option<Waker>>,
    /// Its place among the open connections, until another has it.
    place: Mutex<Option<Admitted>>,
    /// Where it came from.
    peer: Option<IpAddr>,
    is_proxy: bool,
    /// For whom a trusted proxy has sent the latest request.
    forwarded_for: Mutex<Option<IpAddr>>,
    /// An account that has used this address, once that was needed.
    address_account: OnceLock<Option<TenantId>>,
    /// The rank that its address had when that was first needed.
    rank: OnceLock<Rank>,
    meter: Meter,
}

/// What is known of a connection; shared by its task and the watchdog.
#[derive(Debug, Clone)]
pub(crate) struct Connection(Arc<State>);

impl Connection {
    fn new(place: Option<Admitted>) -> Self {
        Self(Arc::new(State {
            seen: AtomicU32::new(Seen::begun(Phase::Idle).0),
            order: AtomicU8::new(Order::Serve as u8),
            has_known_key: AtomicBool::new(false),
            waker: Mutex::new(None),
            peer: place.as_ref().map(Admitted::client),
            is_proxy: place.as_ref().is_some_and(|place| place.is_proxy),
            forwarded_for: Mutex::new(None),
            address_account: OnceLock::new(),
            rank: OnceLock::new(),
            meter: Meter::new(place.as_ref().map(Admitted::address)),
            place: Mutex::new(place),
        }))
    }

    /// Returns the address that limits apply to: the peer's, unless that is a trusted proxy and asks for somebody else.
    pub(crate) fn client(&self) -> Option<IpAddr> {
        self.forwarded_for().or(self.0.peer)
    }

    /// Returns the address at the other end of the socket.
    pub(crate) fn peer(&self) -> Option<IpAddr> {
        self.0.peer
    }

    /// Whether the peer is a trusted proxy.
    pub(crate) fn is_proxy(&self) -> bool {
        self.0.is_proxy
    }

    /// Returns for whom a trusted proxy has sent the latest request.
    pub(crate) fn forwarded_for(&self) -> Option<IpAddr> {
        let read = || {
            *self
                .0
                .forwarded_for
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        self.is_proxy().then(read).flatten()
    }

    /// Begins a trusted proxy's request for a client, or one of its own. It inherits no key from the request before.
    pub(crate) fn forward_for(&self, client: Option<IpAddr>) {
        *self
            .0
            .forwarded_for
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = client;
        self.meter().move_to(client.or(self.0.peer).map(counted_as));
        self.show_key(false);
    }

    /// Returns what charges its time.
    pub(crate) fn meter(&self) -> &Meter {
        &self.0.meter
    }

    fn seen(&self) -> Seen {
        Seen(self.0.seen.load(Ordering::Relaxed))
    }

    fn enter(&self, phase: Phase) {
        self.0.seen.store(Seen::begun(phase).0, Ordering::Relaxed);
    }

    fn waker(&self) -> MutexGuard<'_, Option<Waker>> {
        // Every change is whole: a panic elsewhere leaves nothing half done.
        self.0.waker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Bytes of a head came.
    pub(crate) fn bytes_came(&self) {
        if self.seen().phase() == Phase::Idle {
            self.enter(Phase::Head);
        }
    }

    /// The head of a request was read.
    pub(crate) fn begin_request(&self) {
        self.enter(Phase::Body);
    }

    /// All of a request has come.
    pub(crate) fn begin_work(&self) {
        self.enter(Phase::Busy);
    }

    /// The kernel does not take more of an answer until the client has read some.
    pub(crate) fn waits_for_client(&self) {
        if self.seen().phase() != Phase::Answering {
            self.enter(Phase::Answering);
        }
    }

    /// The client has read a good part of a long answer: its time for the next part begins.
    pub(crate) fn client_reads(&self) {
        if self.seen().phase() == Phase::Answering {
            self.enter(Phase::Answering);
        }
    }

    /// Takes note of whether the client has a key of this server. Whoever has none is missed least.
    pub(crate) fn show_key(&self, is_known: bool) {
        // A line of memory that others read is written only if it changes.
        if self.has_known_key() != is_known {
            self.0.has_known_key.store(is_known, Ordering::Relaxed);
        }
    }

    pub(crate) fn has_known_key(&self) -> bool {
        self.0.has_known_key.load(Ordering::Relaxed)
    }

    fn place(&self) -> MutexGuard<'_, Option<Admitted>> {
        // Every change is whole: a panic elsewhere leaves nothing half done.
        self.0.place.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_one_of_few(&self) -> bool {
        self.place().as_ref().is_some_and(|place| place.is_one_of_few)
    }

    /// Returns the rank of its address, unless it has shown a key.
    fn keyless_rank(&self, addresses: &Addresses) -> Option<Rank> {
        let client = self.peer().filter(|_| !self.has_known_key())?;
        Some(*self.0.rank.get_or_init(|| addresses.rank(client)))
    }

    /// Whether it may end for another: not with work that a client with a key waits for.
    fn may_end(&self) -> bool {
        !self.has_known_key() || self.seen().phase() != Phase::Busy
    }

    /// Returns whose it is taken to be: by its key, by the key that its first request names, or else by its address.
    fn account(&self, accounts: &AccountAddresses) -> Option<Trust> {
        let trust = self.meter().trust();
        match (trust, self.seen().phase()) {
            (Trust::Proved(_) | Trust::KnownAddress(_), _)
            | (Trust::NewAddress(_), Phase::Body | Phase::Busy)
            | (Trust::Unproved(_), Phase::Busy) => Some(trust),
            (Trust::None | Trust::NewAddress(_) | Trust::Unproved(_), _) => {
                let look_up = || accounts.account_at(self.peer()?);
                self.0
                    .address_account
                    .get_or_init(look_up)
                    .map(Trust::KnownAddress)
            }
        }
    }

    /// Returns the account whose key it has shown.
    fn key_account(&self) -> Option<TenantId> {
        match self.meter().trust() {
            Trust::Proved(account)
            | Trust::KnownAddress(account)
            | Trust::NewAddress(account)
            | Trust::Unproved(account) => self.has_known_key().then_some(account),
            Trust::None => None,
        }
    }

    /// Closes it, whatever it is doing.
    pub(crate) fn close(&self) {
        self.give(Order::Close);
    }

    /// An answer has left, and a next request may have begun to come.
    pub(crate) fn end_request(&self, has_begun_next: bool) {
        self.enter(if has_begun_next { Phase::Head } else { Phase::Idle });
    }

    /// Whether the body of the request has been too slow to come. The watchdog wakes the connection's task to ask.
    pub(crate) fn is_body_overdue(&self) -> bool {
        let seen = self.seen();
        seen.phase() == Phase::Body && seen.has_lasted(BODY_TIMEOUT)
    }

    /// Has a later order wake a task. To be called before [`Self::order`] is.
    fn wake_with(&self, waker: &Waker) {
        let mut known = self.waker();
        if !known.as_ref().is_some_and(|known| known.will_wake(waker)) {
            *known = Some(waker.clone());
        }
    }

    /// Returns what the connection is to do.
    pub(crate) fn order(&self) -> Order {
        match self.0.order.load(Ordering::SeqCst) {
            0 => Order::Serve,
            1 => Order::Finish,
            _ => Order::Close,
        }
    }

    /// Does some work of the connection's task; nothing comes of it if such an order, or a later one, is given before its
    /// end. The work stays where it is pinned: moved in here, it would take its memory twice.
    pub(crate) async fn unless<T>(
        &self,
        order: Order,
        mut work: Pin<&mut impl Future<Output = T>>,
    ) -> Option<T> {
        poll_fn(|context| {
            // Before anything looks at the order, so that a later one wakes this task.
            self.wake_with(context.waker());
            let polled = work.as_mut().poll(context);
            if polled.is_pending() && self.order() >= order {
                Poll::Ready(None)
            } else {
                polled.map(Some)
            }
        })
        .await
    }

    /// Gives an order and wakes the connection's task.
    fn give(&self, order: Order) {
        self.0.order.fetch_max(order as u8, Ordering::SeqCst);
        self.wake();
    }

    /// Lets the connection's task run without waiting for its share of time, because it has memory to free.
    pub(crate) fn hurry(&self) {
        self.meter().hurry();
        self.wake();
    }

    /// Wakes the connection's task.
    fn wake(&self) {
        let waker = self.waker().clone();
        waker.iter().for_each(Waker::wake_by_ref);
    }

    /// Counts one look of the watchdog, and does something about a client that is too slow.
    fn look(&self, seconds: u32, idle_timeout: Duration) {
        let before = self.seen();
        let seen = before.looked_at(seconds);
        // A phase that begins meanwhile has not been seen.
        let counted = self
            .0
            .seen
            .compare_exchange(before.0, seen.0, Ordering::Relaxed, Ordering::Relaxed);
        if counted.is_err() {
            return;
        }
        let (limit, order) = match seen.phase() {
            Phase::Busy => return,
            Phase::Idle => (idle_timeout, Order::Close),
            Phase::Head => (HEAD_TIMEOUT, Order::Close),
            // Woken, the request finds out by itself that it waits for too long, and answers that.
            Phase::Body => (BODY_TIMEOUT, Order::Serve),
            Phase::Answering => (ANSWER_TIMEOUT, Order::Close),
        };
        if seen.has_lasted(limit) {
            debug!(?order, "a client was too slow");
            self.give(order);
        }
    }
}

/// Returns the accounts with the fewest connections, as many as have at most `max` together.
fn smallest_accounts(of_connections: impl Iterator<Item = TenantId>, max: usize) -> HashSet<TenantId> {
    let mut counts = HashMap::<TenantId, usize>::new();
    of_connections.for_each(|account| *counts.entry(account).or_default() += 1);
    let mut counts = Vec::from_iter(counts);
    counts.sort_unstable_by_key(|(account, count)| (*count, *account));
    let fitting = counts.into_iter().scan(max, |left, (account, count)| {
        *left = left.checked_sub(count)?;
        Some(account)
    });
    fitting.collect()
}

/// The open connections of a listener.
#[derive(Debug)]
pub(crate) struct Connections {
    open: Vec<Weak<State>>,
    idle_timeout: Duration,
}

#[cfg(test)]
impl Default for Connections {
    fn default() -> Self {
        Self::new(tests::IDLE_TIMEOUT)
    }
}

impl Connections {
    pub(crate) const fn new(idle_timeout: Duration) -> Self {
        Self {
            open: Vec::new(),
            idle_timeout,
        }
    }

    /// Returns how often [`Self::look`] is to be called.
    pub(crate) fn look_interval(&self) -> Duration {
        match self.idle_timeout < SHORT_IDLE_TIMEOUT {
            true => Duration::from_secs(1),
            false => WATCHDOG,
        }
    }

    /// Adds a connection, which stays until its last clone is gone.
    pub(crate) fn open(&mut self, place: Option<Admitted>) -> Connection {
        let connection = Connection::new(place);
        self.open.push(Arc::downgrade(&connection.0));
        connection
    }

    /// Ends those whose requests have not come whole: the server stops, and has accepted none of them.
    pub(crate) fn end_unfinished(&self) {
        let open = self.open.iter().filter_map(Weak::upgrade).map(Connection);
        let is_unfinished = |connection: &Connection| {
            matches!(connection.seen().phase(), Phase::Idle | Phase::Head | Phase::Body)
        };
        open.filter(is_unfinished)
            .for_each(|connection| connection.give(Order::Close));
    }

    /// Ends those whose clients have not read their answer for two looks or more: the server stops, and is not held up by them.
    pub(crate) fn end_unread(&self) {
        let open = self.open.iter().filter_map(Weak::upgrade).map(Connection);
        let is_unread = |connection: &Connection| {
            let seen = connection.seen();
            seen.phase() == Phase::Answering && seen.looks() >= 2
        };
        open.filter(is_unread).for_each(|connection| connection.close());
    }

    /// Whether one that was to end for others has not done so yet.
    pub(crate) fn are_ending(&self) -> bool {
        let mut open = self.open.iter().filter_map(Weak::upgrade).map(Connection);
        open.any(|connection| connection.place().is_none())
    }

    /// Ends some connections for others, of one address or of all, and returns how many. First those end whose clients have
    /// shown no key, unless they are few, new or have priority, then those that have sent no whole request; of these, those of the
    /// account and then of the address that has most, and the quietest and oldest of them. Their places are free at once.
    pub(crate) fn make_room(&mut self, of: Option<IpAddr>, addresses: &Addresses) -> usize {
        // In a flood, the closed ones soon outnumber the open ones a hundred times.
        self.open.retain(|connection| connection.strong_count() > 0);
        let of = of.map(counted_as);
        let open = self.open.iter().filter_map(Weak::upgrade).map(Connection);
        let open: Vec<_> = open
            .filter_map(|connection| {
                let address = connection.place().as_ref()?.address();
                let is_meant = of.is_none_or(|of| of == address);
                let address = connection.forwarded_for().map_or(address, counted_as);
                let account = connection.account(&addresses.accounts);
                is_meant.then_some((connection, address, account))
            })
            .collect();
        let mut of_address = HashMap::<IpAddr, usize>::new();
        let mut of_account = HashMap::<Option<Trust>, usize>::new();
        for (_, address, account) in &open {
            *of_address.entry(*address).or_default() += 1;
            *of_account.entry(*account).or_default() += 1;
        }
        // Beside an account whose connections are all busy or new, only theirs would be left to end.
        let with_keys = open
            .iter()
            .filter_map(|(connection, ..)| connection.key_account());
        let spared = smallest_accounts(with_keys, open.len() / SPARED);
        let old = open.len() - open.len() / NEWEST;
        let keyless = open[..old]
            .iter()
            .filter(|(connection, ..)| !connection.has_known_key());
        let are_many_keyless = keyless.count() > open.len() / SLOW_STARTERS;
        let ranks = open
            .iter()
            .filter_map(|(connection, ..)| connection.keyless_rank(addresses));
        let is_preferred = ByRank::preferred(ranks, open.len() / SLOW_STARTERS, open.len());
        let is_small = |rank: &Rank| *is_preferred.of(*rank);
        let may_end = open
            .iter()
            .enumerate()
            .filter(|(_, (connection, ..))| connection.may_end());
        let mut may_end: Vec<_> = may_end
            .map(|(age, (connection, address, account))| {
                let preferred = connection.keyless_rank(addresses).filter(is_small);
                let worth = match connection.has_known_key() {
                    true if matches!(account, Some(Trust::Proved(account)) if spared.contains(account)) => 3,
                    false if age >= old || preferred > Some(Rank::Proved) => 2,
                    false if are_many_keyless && preferred < Some(Rank::Regular) => 0,
                    true | false => 1,
                };
                let rank = (
                    worth,
                    Reverse(of_account.get(account)),
                    Reverse(of_address[address]),
                    Reverse(connection.seen().looks()),
                    age,
                );
                (rank, connection)
            })
            .collect();
        may_end.sort_unstable_by_key(|(rank, _)| *rank);
        // Several at once, as a look at all of them takes its time.
        may_end.truncate(open.len() / ENDED_AT_ONCE + 1);
        for (_, connection) in &may_end {
            connection.place().take();
            connection.give(Order::Close);
        }
        may_end.len()
    }

    /// Looks at each once.
    pub(crate) fn look(&mut self) {
        let seconds = u32::try_from(self.look_interval().as_secs()).unwrap_or(1);
        let idle_timeout = self.idle_timeout;
        self.open.retain(|connection| {
            let connection = connection.upgrade().map(Connection);
            connection
                .iter()
                .for_each(|connection| connection.look(seconds, idle_timeout));
            connection.is_some()
        });
    }

    /// Lets each answer what has begun to come, and close.
    pub(crate) fn finish(&self) {
        let open = self.open.iter().filter_map(Weak::upgrade).map(Connection);
        open.for_each(|connection| connection.give(Order::Finish));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::task::Wake;

    use telemetry::Metrics;

    use super::*;
    use crate::net::admission::Admission;
    use crate::net::cpu_share::{CpuShares, Payer};
    use crate::net::open_files::OpenFiles;

    pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Returns after how many looks a connection in a phase gets another order, or is woken.
    fn looks_until_woken(begin: impl Fn(&Connection)) -> (u32, Order) {
        let mut connections = Connections::default();
        let connection = connections.open(None);
        begin(&connection);
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(wakes.clone());
        connection.wake_with(&waker);
        assert_eq!(connection.order(), Order::Serve);
        for looks in 1..100 {
            connections.look();
            if wakes.0.load(Ordering::SeqCst) > 0 {
                return (looks, connection.order());
            }
        }
        panic!("never woken");
    }

    #[test]
    fn a_slow_client_is_noticed_within_one_look_of_its_limit() {
        let looks = |limit: Duration| u32::try_from(limit.as_secs() / WATCHDOG.as_secs()).unwrap() + 1;
        let check = |begin: &dyn Fn(&Connection), limit: Duration, expected: Order| {
            assert_eq!(looks_until_woken(begin), (looks(limit), expected), "{limit:?}");
        };
        check(&|_| {}, IDLE_TIMEOUT, Order::Close);
        check(&Connection::bytes_came, HEAD_TIMEOUT, Order::Close);
        check(&Connection::begin_request, BODY_TIMEOUT, Order::Serve);
        check(&Connection::waits_for_client, ANSWER_TIMEOUT, Order::Close);
    }

    #[test]
    fn every_step_of_a_request_begins_a_new_time() {
        let mut connections = Connections::default();
        let connection = connections.open(None);
        for _ in 0..20 {
            for step in [
                Connection::bytes_came,
                Connection::begin_request,
                Connection::begin_work,
                Connection::waits_for_client,
                Connection::client_reads,
                Connection::client_reads,
                |connection: &Connection| connection.end_request(true),
                |connection: &Connection| connection.end_request(false),
            ] {
                step(&connection);
                connections.look();
                connections.look();
                assert!(!connection.is_body_overdue());
                assert_eq!(connection.order(), Order::Serve);
            }
        }
    }

    #[test]
    fn a_body_is_overdue_only_while_its_request_is_at_work() {
        let mut connections = Connections::default();
        let connection = connections.open(None);
        connection.begin_request();
        for _ in 0..10 {
            connections.look();
        }
        assert!(connection.is_body_overdue());
        connection.begin_request();
        assert!(!connection.is_body_overdue());
    }

    #[test]
    fn an_order_reaches_every_open_connection_and_stays() {
        let mut connections = Connections::default();
        let (first, second) = (connections.open(None), connections.open(None));
        drop(connections.open(None));
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(wakes.clone());
        for connection in [&first, &second] {
            connection.wake_with(&waker);
            assert_eq!(connection.order(), Order::Serve);
        }
        connections.finish();
        assert_eq!(wakes.0.load(Ordering::SeqCst), 2);
        first.give(Order::Close);
        first.give(Order::Finish);
        assert_eq!((first.order(), second.order()), (Order::Close, Order::Finish));
        connections.look();
        assert_eq!(connections.open.len(), 2, "the closed one is forgotten");
    }

    #[test]
    fn a_server_that_stops_waits_a_moment_for_clients_that_do_not_read() {
        let mut connections = Connections::default();
        let [unread, busy] = [Phase::Answering, Phase::Busy].map(|phase| {
            let connection = connections.open(None);
            connection.enter(phase);
            connection
        });
        for order in [Order::Serve, Order::Close] {
            connections.look();
            connections.end_unread();
            assert_eq!((unread.order(), busy.order()), (order, Order::Serve));
        }
    }

    #[test]
    fn a_slow_first_request_outlasts_the_largest_account_and_strangers() {
        let [calm, greedy] = ["000000000001", "000000000002"].map(|digits| digits.parse().unwrap());
        // The oldest connection, whether its address is known, how many have no key with it, and which ends.
        for (first, phase, is_known, keyless, ended) in [
            (Trust::None, Phase::Head, false, 5, 5),
            (Trust::None, Phase::Head, false, 6, 0),
            (Trust::None, Phase::Idle, true, 20, 1),
            (Trust::NewAddress(calm), Phase::Body, false, 20, 1),
            (Trust::Unproved(calm), Phase::Body, false, 20, 0),
        ] {
            let admission = Admission::new(40, None, OpenFiles::raise(0, 0), Arc::new(Metrics::new(&[])));
            let (mut connections, cpu) = (Connections::default(), CpuShares::new());
            let addresses = Addresses::default();
            addresses
                .accounts
                .add(calm, [10, 0, u8::from(!is_known), 0].into());
            let open = Vec::from_iter((0..40).map(|age| {
                let connection = connections.open(admission.admit([10, 0, 0, age].into(), &0).ok());
                let (trust, phase) = match age {
                    0 => (first, phase),
                    _ if age < keyless => (Trust::None, phase),
                    1..20 => (Trust::Proved(greedy), Phase::Idle),
                    // Long polls as first requests.
                    20.. => (Trust::Unproved(greedy), Phase::Busy),
                };
                cpu.assign(connection.meter(), Payer::Client(trust));
                connection.show_key(age >= keyless);
                connection.enter(phase);
                connection
            }));
            assert_eq!(connections.make_room(None, &addresses), 1);
            assert_eq!(open[ended].order(), Order::Close, "{first:?}, {keyless}");
        }
    }

    #[test]
    fn a_small_account_keeps_its_connections_beside_one_whose_own_are_all_busy_or_new() {
        let [calm, greedy] = ["000000000001", "000000000002"].map(|digits| digits.parse().unwrap());
        for (of_calm, ended) in [(13, 30), (14, 0)] {
            let admission = Admission::new(40, None, OpenFiles::raise(0, 0), Arc::new(Metrics::new(&[])));
            let (mut connections, cpu) = (Connections::default(), CpuShares::new());
            let open = Vec::from_iter((0..40).map(|age| {
                let connection = connections.open(admission.admit([10, 0, 0, age].into(), &0).ok());
                let (trust, phase) = match age {
                    _ if age < of_calm => (Trust::Proved(calm), Phase::Idle),
                    ..30 => (Trust::Unproved(greedy), Phase::Busy),
                    30.. => (Trust::None, Phase::Idle),
                };
                cpu.assign(connection.meter(), Payer::Client(trust));
                connection.show_key(trust != Trust::None);
                connection.enter(phase);
                connection
            }));
            assert_eq!(connections.make_room(None, &Addresses::default()), 1);
            assert_eq!(open[ended].order(), Order::Close, "{of_calm}");
        }
    }

    #[test]
    fn known_addresses_are_preferred_unless_they_fill_the_port() {
        for networks in 1..16 {
            let admission = Admission::new(1_000, None, OpenFiles::raise(0, 0), Arc::new(Metrics::new(&[])));
            let network = |number| format!("10.0.{number}.0/24").parse().unwrap();
            let addresses = Addresses::new((1..=16).map(network).collect());
            let mut connections = Connections::default();
            let mut open =
                |address: [u8; 4]| connections.open(Some(admission.admit(address.into(), &0).unwrap()));
            let [probe, client, regular] = [[10, 0, 1, 1], [10, 0, 0, 1], [10, 0, 0, 2]].map(&mut open);
            client.show_key(true);
            addresses.answered([10, 0, 0, 2].into(), std::time::Instant::now());
            let _flood = Vec::from_iter((0..200).map(|host| open([10, 0, 2 + host % networks, host])));
            assert!(connections.make_room(None, &addresses) > 2);
            assert_eq!(
                [probe.order(), client.order(), regular.order()],
                [Order::Serve; 3],
                "{networks}"
            );
        }
    }

    #[test]
    fn whoever_is_missed_least_ends_for_another() {
        let metrics = Arc::new(Metrics::new(&[]));
        let admission = Admission::new(1_000, None, OpenFiles::raise(0, 0), metrics.clone());
        let mut connections = Connections::default();
        let mut open = |address: &str, has_known_key, phase| {
            let place = admission.admit(address.parse().unwrap(), &0).unwrap();
            let connection = connections.open(Some(place));
            connection.show_key(has_known_key);
            connection.enter(phase);
            connection
        };
        let working = [Phase::Busy; 3].map(|phase| open("10.0.0.1", true, phase));
        let in_order = [
            // Without a key, of the address that has most; then alone.
            open("10.0.0.1", false, Phase::Busy),
            open("10.0.0.1", false, Phase::Head),
            open("10.0.0.2", false, Phase::Idle),
            open("10.0.0.1", true, Phase::Answering),
            open("10.0.0.1", true, Phase::Body),
            open("10.0.0.3", true, Phase::Idle),
            // It may not have had the time to show a key.
            open("10.0.0.1", false, Phase::Idle),
        ];
        for (ended, connection) in in_order.iter().enumerate() {
            assert_eq!(connection.order(), Order::Serve, "{ended}");
            let address = (ended == 2).then(|| "10.0.0.2".parse().unwrap());
            assert_eq!(connections.make_room(address, &Addresses::default()), 1);
            assert_eq!(connection.order(), Order::Close, "{ended}");
        }
        assert_eq!(connections.make_room(None, &Addresses::default()), 0);
        assert!(
            working
                .iter()
                .all(|connection| connection.order() == Order::Serve)
        );
        assert_eq!(
            metrics.connections_open.get(),
            3,
            "the places of the others are free"
        );
    }
}
