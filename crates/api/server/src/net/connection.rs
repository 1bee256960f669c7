//! The state of one connection to either port: its client, its current phase, and any order to finish or close.
//!
//! One watchdog (a periodic timeout check) covers all connections of the data port. A phase is timed by counting
//! watchdog checks, so that a request neither reads the clock nor sets a timer.

use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::task::{Poll, Waker};
use std::time::Duration;

use admission::{Client, Permit, Proof};
use parking_lot::Mutex;
use tracing::debug;

use super::addresses::Addresses;
use super::cpu_share::Meter;

/// Maximum time to receive a request head.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time to receive a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time that a client may take to read 64 KiB of a response.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// The stage of a connection's current request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// No byte of the next request has arrived.
    Idle,
    /// Part of a request head has arrived.
    Head,
    /// The request body is being read.
    Body,
    /// The request is being processed.
    Busy,
    /// The response is being written, and the kernel has not accepted all bytes yet.
    Answering,
}

/// An instruction to a connection's task. Orders only escalate, from `Serve` to `Close`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Order {
    /// Keep serving requests.
    Serve,
    /// Finish the request that has begun to arrive, and then close.
    Finish,
    /// Close immediately, for example because the client is too slow or was evicted.
    Close,
}

/// A [`Phase`] and its age as counted by the watchdog, packed into one word so that both are read atomically.
#[derive(Debug, Clone, Copy)]
struct PhaseAge(u32);

impl PhaseAge {
    const TICKS_BITS: u32 = 24;

    const fn begun(phase: Phase) -> Self {
        Self((phase as u32) << Self::TICKS_BITS)
    }

    const fn phase(self) -> Phase {
        match self.0 >> Self::TICKS_BITS {
            0 => Phase::Idle,
            1 => Phase::Head,
            2 => Phase::Body,
            3 => Phase::Busy,
            _ => Phase::Answering,
        }
    }

    /// Returns the age after a watchdog check that comes `seconds` after the previous check. The age saturates far
    /// above any timeout.
    const fn after_tick(self, seconds: u32) -> Self {
        // The first check may come right after the phase began, so it adds no elapsed time.
        let step = if self.ticks() == 0 { 1 } else { seconds };
        if self.ticks() + step < 1 << Self::TICKS_BITS {
            Self(self.0 + step)
        } else {
            self
        }
    }

    /// Returns the phase's age: 0 until the watchdog first checks the phase, and afterwards 1 plus the seconds since
    /// that check.
    const fn ticks(self) -> u32 {
        self.0 & ((1 << Self::TICKS_BITS) - 1)
    }

    /// Returns whether the phase has certainly lasted at least `limit`.
    fn has_lasted(self, limit: Duration) -> bool {
        Duration::from_secs(self.ticks().saturating_sub(1).into()) >= limit
    }
}

/// A connection's permits in the connection table: one for the port's total limit, and one for the per-address limit
/// unless the peer is a trusted proxy.
pub(super) type Slot = (Permit<()>, Option<Permit<IpAddr>>);

/// The shared state of one connection. The connection's task owns the state, and the connection table and the body
/// pools refer to it.
#[derive(Debug)]
pub(crate) struct Connection {
    /// The current phase and its age, packed as a [`PhaseAge`].
    seen: AtomicU32,
    /// An [`Order`], stored as its discriminant.
    order: AtomicU8,
    /// The waker of the connection's task, used to deliver a new order.
    waker: Mutex<Option<Waker>>,
    /// The connection's permits, or `None` after eviction.
    slot: Mutex<Option<Slot>>,
    /// The address at the other end of the socket.
    pub(crate) peer: IpAddr,
    /// Whether the peer is a trusted proxy.
    pub(crate) is_proxy: bool,
    /// Whether the peer is a trusted proxy, or had at most `FEW` connections when this connection arrived. Such a
    /// connection may read its first request without waiting for a CPU share.
    pub(crate) is_one_of_few: bool,
    /// The sender of the latest request.
    client: Mutex<Client>,
    /// The client guessed from the peer's address, computed on first use.
    presumed: OnceLock<Client>,
    /// Whether the latest request named a key of this server or, on the control port, came from an operator.
    has_known_key: AtomicBool,
    /// Whether a trusted proxy forwarded the latest request for another client.
    is_forwarded: AtomicBool,
    /// Recency stamp for eviction: the table's sequence number at the connection's arrival or, on the control port, at
    /// its latest request.
    pub(super) sequence: AtomicU64,
    /// Whether the control port has responded to a request on this connection.
    pub(super) is_answered: AtomicBool,
    meter: Meter,
}

impl Connection {
    pub(super) fn new(peer: IpAddr, slot: Slot, is_one_of_few: bool) -> Self {
        Self {
            seen: AtomicU32::new(PhaseAge::begun(Phase::Idle).0),
            order: AtomicU8::new(Order::Serve as u8),
            waker: Mutex::new(None),
            peer,
            is_proxy: slot.1.is_none(),
            is_one_of_few,
            slot: Mutex::new(Some(slot)),
            client: Mutex::new(Client {
                address: peer,
                ..Client::ANONYMOUS.with(Proof::Pending, None)
            }),
            presumed: OnceLock::new(),
            has_known_key: AtomicBool::new(false),
            is_forwarded: AtomicBool::new(false),
            sequence: AtomicU64::new(0),
            is_answered: AtomicBool::new(false),
            meter: Meter::default(),
        }
    }

    /// Returns the sender of the latest request, to whom limits apply.
    pub(crate) fn client(&self) -> Client {
        *self.client.lock()
    }

    pub(crate) fn set_client(&self, client: Client) {
        *self.client.lock() = client;
    }

    /// Returns the client guessed from the peer's address. The result is cached, because eviction needs it repeatedly.
    pub(super) fn presumed(&self, addresses: &Addresses) -> Client {
        *self.presumed.get_or_init(|| addresses.presume(self.peer))
    }

    /// Starts a request from a trusted proxy, on behalf of `address` or, if `None`, of the proxy itself. The request
    /// does not inherit the previous request's key.
    pub(crate) fn forward_for(&self, address: Option<IpAddr>) {
        self.client.lock().address = address.unwrap_or(self.peer);
        self.is_forwarded.store(address.is_some(), Ordering::Relaxed);
        self.set_has_known_key(false);
    }

    pub(crate) fn is_forwarded(&self) -> bool {
        self.is_forwarded.load(Ordering::Relaxed)
    }

    /// Records that the control port has responded on this connection.
    pub(crate) fn mark_answered(&self) {
        self.is_answered.store(true, Ordering::Relaxed);
    }

    /// Returns the [`Meter`] that charges the connection's CPU time.
    pub(crate) fn meter(&self) -> &Meter {
        &self.meter
    }

    fn seen(&self) -> PhaseAge {
        PhaseAge(self.seen.load(Ordering::Relaxed))
    }

    pub(super) fn phase(&self) -> Phase {
        self.seen().phase()
    }

    /// Returns the age of the current phase: 0 before the first watchdog check, and at least 2 after the second check.
    pub(super) fn stalled_for(&self) -> u32 {
        self.seen().ticks()
    }

    pub(super) fn enter(&self, phase: Phase) {
        self.seen.store(PhaseAge::begun(phase).0, Ordering::Relaxed);
    }

    /// Records that bytes of a request head have arrived.
    pub(crate) fn mark_head_started(&self) {
        if self.phase() == Phase::Idle {
            self.enter(Phase::Head);
        }
    }

    /// Records that a request head is complete, and starts the body timeout.
    pub(crate) fn begin_request(&self) {
        self.enter(Phase::Body);
    }

    /// Records that a request is complete. The watchdog does not time a busy connection.
    pub(crate) fn begin_work(&self) {
        self.enter(Phase::Busy);
    }

    /// Records that the kernel accepts no more of the response until the client reads.
    pub(crate) fn mark_write_blocked(&self) {
        if self.phase() != Phase::Answering {
            self.enter(Phase::Answering);
        }
    }

    /// Restarts the response timeout after the client has read another part of a long response.
    pub(crate) fn mark_write_progress(&self) {
        if self.phase() == Phase::Answering {
            self.enter(Phase::Answering);
        }
    }

    /// Records whether the client has a key of this server. Eviction uses this flag to rank connections.
    pub(crate) fn set_has_known_key(&self, is_known: bool) {
        // Write only on change, to avoid invalidating a cache line that other threads read.
        if self.has_known_key() != is_known {
            self.has_known_key.store(is_known, Ordering::Relaxed);
        }
    }

    pub(crate) fn has_known_key(&self) -> bool {
        self.has_known_key.load(Ordering::Relaxed)
    }

    /// Closes the connection, and frees its slot immediately.
    pub(super) fn evict(&self) {
        self.slot.lock().take();
        self.close();
    }

    pub(super) fn is_evicted(&self) -> bool {
        self.slot.lock().is_none()
    }

    /// Orders the connection to close, in any phase.
    pub(crate) fn close(&self) {
        self.escalate(Order::Close);
    }

    /// Records that a response was written. `has_begun_next` is true if part of the next request has already arrived.
    pub(crate) fn end_request(&self, has_begun_next: bool) {
        self.enter(if has_begun_next { Phase::Head } else { Phase::Idle });
    }

    /// Returns whether the request body has exceeded [`BODY_TIMEOUT`]. The watchdog wakes the connection's task to call
    /// this.
    pub(crate) fn is_body_overdue(&self) -> bool {
        let seen = self.seen();
        seen.phase() == Phase::Body && seen.has_lasted(BODY_TIMEOUT)
    }

    /// Registers the waker for later orders. Must be called before [`Self::order`] is read.
    pub(super) fn wake_with(&self, waker: &Waker) {
        let mut known = self.waker.lock();
        if !known.as_ref().is_some_and(|known| known.will_wake(waker)) {
            *known = Some(waker.clone());
        }
    }

    /// Returns the connection's current [`Order`].
    pub(crate) fn order(&self) -> Order {
        match self.order.load(Ordering::SeqCst) {
            0 => Order::Serve,
            1 => Order::Finish,
            _ => Order::Close,
        }
    }

    /// Runs `work`, or returns `None` if the connection receives `order` or a stronger order first. `work` is taken by
    /// pinned reference, because moving the future in would store it twice.
    pub(crate) fn unless<T>(
        &self,
        order: Order,
        mut work: Pin<&mut impl Future<Output = T>>,
    ) -> impl Future<Output = Option<T>> {
        poll_fn(move |context| {
            // Register the waker before the order is read, so that a later order wakes this task.
            self.wake_with(context.waker());
            let polled = work.as_mut().poll(context);
            if polled.is_pending() && self.order() >= order {
                Poll::Ready(None)
            } else {
                polled.map(Some)
            }
        })
    }

    /// Escalates the connection's order, and wakes the connection's task.
    pub(super) fn escalate(&self, order: Order) {
        self.order.fetch_max(order as u8, Ordering::SeqCst);
        self.wake();
    }

    /// Lets the connection's task run without waiting for its CPU share, because the task has memory to free.
    pub(crate) fn hurry(&self) {
        self.meter().hurry();
        self.wake();
    }

    /// Wakes the connection's task.
    fn wake(&self) {
        let waker = self.waker.lock().clone();
        waker.iter().for_each(Waker::wake_by_ref);
    }

    /// Applies one watchdog check: ages the current phase, and acts if the phase has timed out.
    pub(super) fn check_timeouts(&self, seconds: u32, idle_timeout: Duration) {
        let before = self.seen();
        let seen = before.after_tick(seconds);

        // If a new phase began in the meantime, skip this check.
        let counted = self
            .seen
            .compare_exchange(before.0, seen.0, Ordering::Relaxed, Ordering::Relaxed);
        if counted.is_err() {
            return;
        }

        let (limit, order) = match seen.phase() {
            Phase::Busy => return,
            Phase::Idle => (idle_timeout, Order::Close),
            Phase::Head => (HEAD_TIMEOUT, Order::Close),
            // Only wake the task, which detects the timeout itself and responds with an error.
            Phase::Body => (BODY_TIMEOUT, Order::Serve),
            Phase::Answering => (ANSWER_TIMEOUT, Order::Close),
        };

        if seen.has_lasted(limit) {
            debug!(?order, "a client was too slow");
            self.escalate(order);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::task::Wake;

    use super::*;
    use crate::net::connection_table::{ConnectionTable, WATCHDOG};

    const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Returns after how many looks a connection in a phase gets another order, or is woken.
    fn looks_until_woken(begin: impl Fn(&Connection)) -> (u32, Order) {
        let connections = ConnectionTable::with_max(9);
        let connection = connections.connect([10, 0, 0, 1]);
        begin(&connection);
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(wakes.clone());
        connection.wake_with(&waker);
        assert_eq!(connection.order(), Order::Serve);
        for ticks in 1..100 {
            connections.watch(IDLE_TIMEOUT);
            if wakes.0.load(Ordering::SeqCst) > 0 {
                return (ticks, connection.order());
            }
        }
        panic!("never woken");
    }

    #[test]
    fn a_slow_client_is_noticed_within_one_look_of_its_limit() {
        let ticks = |limit: Duration| u32::try_from(limit.as_secs() / WATCHDOG.as_secs()).unwrap() + 1;
        let check = |begin: &dyn Fn(&Connection), limit: Duration, expected: Order| {
            assert_eq!(looks_until_woken(begin), (ticks(limit), expected), "{limit:?}");
        };
        check(&|_| {}, IDLE_TIMEOUT, Order::Close);
        check(&Connection::mark_head_started, HEAD_TIMEOUT, Order::Close);
        check(&Connection::begin_request, BODY_TIMEOUT, Order::Serve);
        check(&Connection::mark_write_blocked, ANSWER_TIMEOUT, Order::Close);
    }

    #[test]
    fn every_step_of_a_request_begins_a_new_time() {
        let connections = ConnectionTable::with_max(9);
        let connection = connections.connect([10, 0, 0, 1]);
        for _ in 0..20 {
            for step in [
                Connection::mark_head_started,
                Connection::begin_request,
                Connection::begin_work,
                Connection::mark_write_blocked,
                Connection::mark_write_progress,
                Connection::mark_write_progress,
                |connection: &Connection| connection.end_request(true),
                |connection: &Connection| connection.end_request(false),
            ] {
                step(&connection);
                connections.watch(IDLE_TIMEOUT);
                connections.watch(IDLE_TIMEOUT);
                assert!(!connection.is_body_overdue());
                assert_eq!(connection.order(), Order::Serve);
            }
        }
    }

    #[test]
    fn a_body_is_overdue_only_while_its_request_is_at_work() {
        let connections = ConnectionTable::with_max(9);
        let connection = connections.connect([10, 0, 0, 1]);
        connection.begin_request();
        for _ in 0..10 {
            connections.watch(IDLE_TIMEOUT);
        }
        assert!(connection.is_body_overdue());
        connection.begin_request();
        assert!(!connection.is_body_overdue());
    }

    #[test]
    fn an_order_reaches_every_open_connection_and_stays() {
        let connections = ConnectionTable::with_max(9);
        let first = connections.connect([10, 0, 0, 1]);
        let second = connections.connect([10, 0, 0, 1]);
        drop(connections.connect([10, 0, 0, 1]));
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(wakes.clone());
        for connection in [&first, &second] {
            connection.wake_with(&waker);
            assert_eq!(connection.order(), Order::Serve);
        }
        connections.finish();
        assert_eq!(wakes.0.load(Ordering::SeqCst), 2);
        first.escalate(Order::Close);
        first.escalate(Order::Finish);
        assert_eq!((first.order(), second.order()), (Order::Close, Order::Finish));
        assert_eq!(connections.open().len(), 2, "the closed one is forgotten");
    }

    #[test]
    fn a_server_that_stops_waits_a_moment_for_clients_that_do_not_read() {
        let connections = ConnectionTable::with_max(9);
        let [unread, busy] = [Phase::Answering, Phase::Busy].map(|phase| {
            let connection = connections.connect([10, 0, 0, 1]);
            connection.enter(phase);
            connection
        });
        for order in [Order::Serve, Order::Close] {
            connections.watch(IDLE_TIMEOUT);
            connections.close_unread();
            assert_eq!((unread.order(), busy.order()), (order, Order::Serve));
        }
    }
}
