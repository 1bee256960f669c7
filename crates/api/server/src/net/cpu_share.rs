//! Shares the reactors' CPU time fairly among accounts.
//!
//! A reactor runs ready connections in order, so thousands of connections from one account would delay all other
//! accounts. To prevent that, each poll of a connection is timed and charged to a payer, usually the account. A payer
//! that has used up its time slice yields to the other payers. Meanwhile, the payer's connections wait in the payer's
//! own line, in which addresses take turns. No payer waits while a reactor is idle.
//!
//! `FairQueue` is not used here: the runtime orders the polls, and a queue in front of the runtime would cost every
//! request a shared lock and a wake-up.

use std::collections::HashMap;
use std::future::poll_fn;
use std::net::IpAddr;
use std::num::NonZero;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::ready;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use admission::{Client, Proof, Rank, counted_as};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::task::yield_now;
use tokio::time::timeout;
use turns::TurnsHeld;

/// CPU time that a payer may use before yielding to other payers.
const SLICE: Duration = Duration::from_millis(5);
/// Maximum number of one payer's waiting connections that may be runnable at once, per processor. A payer is the party
/// that is charged for CPU time, usually an account.
const RUNNABLE_PER_PROCESSOR: usize = 4;
/// Number of polls that a connection needs to read its first request. The first poll finds the socket not ready yet.
const FIRST_POLLS: u8 = 2;

/// Number of times that a reactor has run out of work.
static IDLE_TIMES: AtomicU64 = AtomicU64::new(0);
static IDLE: Notify = Notify::const_new();

/// Records that a reactor is idle. No connection is waiting for CPU time then, so all slices are reset.
pub(crate) fn note_idle() {
    IDLE_TIMES.fetch_add(1, Ordering::Relaxed);
    IDLE.notify_waiters();
}

/// Waits until a reactor is idle, for no longer than `at_most`.
pub(crate) async fn wait_for_idle(at_most: Duration) {
    timeout(at_most, IDLE.notified()).await.unwrap_or_default();
}

/// The CPU shares of all payers (usually accounts) that have a connection.
#[derive(Debug)]
pub(crate) struct CpuShares {
    shares: Mutex<HashMap<Client, Arc<Share>>>,
    runnable_max: usize,
}

#[derive(Debug)]
struct Share {
    payer: Client,
    spent_nanos: AtomicU64,
    /// Value of [`IDLE_TIMES`] when this share was last charged.
    idle_times: AtomicU64,
    line: Semaphore,
    /// Held by the single connection that waits for the next slice. If several connections waited, each would renew the
    /// slice.
    renewing: Semaphore,
    /// One semaphore per address, which lets only a few of the address's connections into `line` at once.
    lanes: Mutex<HashMap<Option<IpAddr>, Arc<Semaphore>>>,
    runnable_max: usize,
}

/// The CPU time meter of one connection.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    shares: Mutex<ChargedClient>,
    is_hurried: AtomicBool,
}

#[derive(Debug, Default)]
struct ChargedClient {
    /// The client's address, which selects the per-address semaphore that the connection waits on.
    address: Option<IpAddr>,
    current: Option<Arc<Share>>,
    /// The previous share, if the connection switched to a verified account's share during the current poll. The poll
    /// is charged to both shares. Otherwise the previous share would never be used up.
    admitted_by: Option<Arc<Share>>,
    /// Number of upcoming polls that may run without waiting for the current payer's share.
    polls_ahead: u8,
}

impl CpuShares {
    pub(crate) fn new() -> Self {
        Self {
            shares: Mutex::default(),
            runnable_max: RUNNABLE_PER_PROCESSOR * available_parallelism().map_or(1, NonZero::get),
        }
    }

    /// Selects the CPU share that a connection is charged to. Shares are keyed by the client's account and `Proof`, or
    /// by the address's rank before the first request.
    pub(crate) fn assign(&self, meter: &Meter, client: Client) {
        let payer = Client {
            rank: if client.proof == Proof::Pending {
                client.rank
            } else {
                Rank::Unknown
            },
            ..Client::ANONYMOUS.with(client.proof, client.account)
        };

        let mut charged = meter.shares.lock();
        charged.address = Some(counted_as(client.address));
        if charged.current.as_ref().is_none_or(|share| share.payer != payer) {
            let new = || {
                Arc::new(Share {
                    payer,
                    spent_nanos: AtomicU64::new(0),
                    idle_times: AtomicU64::new(0),
                    line: Semaphore::new(self.runnable_max),
                    renewing: Semaphore::new(1),
                    lanes: Mutex::default(),
                    runnable_max: self.runnable_max,
                })
            };
            let share = self.shares.lock().entry(payer).or_insert_with(new).clone();

            let previous = charged.current.replace(share);
            charged.polls_ahead = 0;
            if payer.proof == Proof::Signed {
                charged.admitted_by = previous;
            }
        }
    }

    /// Removes the payers that have no connection.
    pub(crate) fn prune(&self) {
        self.shares.lock().retain(|_, share| {
            share.lanes.lock().retain(|_, lane| Arc::strong_count(lane) > 1);
            Arc::strong_count(share) > 1
        });
    }
}

impl Share {
    fn is_spent(&self) -> bool {
        Duration::from_nanos(self.spent_nanos.load(Ordering::Relaxed)) >= SLICE
    }

    async fn wait(self: Arc<Self>, address: Option<IpAddr>) {
        // Each address may queue twice the runnable limit, so that `line` stays full while connections are waiting.
        let new = || Arc::new(Semaphore::new(2 * self.runnable_max));
        let lane = self.lanes.lock().entry(address).or_insert_with(new).clone();
        let _in_line = lane.acquire().await.expect("the semaphore is never closed");
        let _runnable = self.line.acquire().await.expect("the semaphore is never closed");

        if !self.is_spent() {
            return;
        }
        let _renewing = self
            .renewing
            .acquire()
            .await
            .expect("the semaphore is never closed");
        if self.is_spent() {
            // Yield, so that other ready tasks run and the sockets are polled before the slice is renewed.
            yield_now().await;
            self.spent_nanos.store(0, Ordering::Relaxed);
        }
    }
}

impl Meter {
    /// Lets the connection's next poll run without waiting for the payer's share. The poll is still charged.
    pub(crate) fn hurry(&self) {
        self.is_hurried.store(true, Ordering::Relaxed);
    }

    /// Lets a new connection read its first request without waiting. Behind a flood, the connection would be evicted
    /// before it could identify itself.
    pub(crate) fn read_first(&self) {
        self.shares.lock().polls_ahead = FIRST_POLLS;
    }

    /// Returns the future that the connection must await before its next poll, if any. Boxed, because delays are rare.
    fn delay(&self) -> Option<Pin<Box<impl Future<Output = ()> + use<>>>> {
        let charged = self.shares.lock();
        if charged.polls_ahead > 0 {
            return None;
        }

        let share = charged.current.as_ref()?;
        (share.is_spent() || share.line.available_permits() == 0)
            .then(|| Box::pin(share.clone().wait(charged.address)))
    }

    /// Returns whether the connection must wait before its next poll.
    pub(crate) fn is_delayed(&self) -> bool {
        self.delay().is_some()
    }

    fn charge(&self, time: Duration) {
        let mut charged = self.shares.lock();
        charged.polls_ahead = charged.polls_ahead.saturating_sub(1);
        for share in charged.admitted_by.take().iter().chain(&charged.current) {
            let idle_times = IDLE_TIMES.load(Ordering::Relaxed);
            if share.idle_times.load(Ordering::Relaxed) != idle_times {
                share.idle_times.store(idle_times, Ordering::Relaxed);
                share.spent_nanos.store(0, Ordering::Relaxed);
            }
            let nanos = time.min(SLICE).subsec_nanos();
            share.spent_nanos.fetch_add(nanos.into(), Ordering::Relaxed);
        }
    }

    /// Runs the work of the connection within its payer's share.
    pub(crate) fn run<T>(&self, mut work: Pin<&mut impl Future<Output = T>>) -> impl Future<Output = T> {
        let mut delay = None;
        let mut turns = TurnsHeld::default();
        poll_fn(move |context| {
            // Never delay a connection that holds or waits for a turn in a shared `Turns` queue, because other accounts
            // may be waiting behind that connection.
            if delay.is_none() && turns.is_empty() {
                delay = self.delay();
            }

            if self.is_hurried.load(Ordering::Relaxed) {
                self.is_hurried.store(false, Ordering::Relaxed);
            } else if let Some(delay) = &mut delay {
                ready!(delay.as_mut().poll(context));
            }
            delay = None;

            let started = Instant::now();
            let polled = turns.track(|| work.as_mut().poll(context));
            self.charge(started.elapsed());
            polled
        })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::task::JoinSet;
    use turns::Turns;
    use types::TenantId;

    use super::*;

    const FLOOD: usize = 5_000;
    const STRANGER: Client = Client::ANONYMOUS;
    const ACCOUNT: Client = STRANGER.with(Proof::Signed, Some(TenantId::DEV));
    const NEWCOMER: Client = STRANGER.with(Proof::Pending, None);

    /// Connections that each use up a slice, and the order in which they finish.
    struct Reactor {
        shares: CpuShares,
        tasks: JoinSet<&'static str>,
    }

    impl Reactor {
        fn new() -> Self {
            Self {
                shares: CpuShares {
                    runnable_max: 4,
                    ..CpuShares::new()
                },
                tasks: JoinSet::new(),
            }
        }

        fn spawn(
            &mut self,
            payer: Client,
            name: &'static str,
            work: impl Future<Output = ()> + Send + 'static,
        ) {
            let meter = Meter::default();
            let address = [0, 0, 0, u8::from(name == "neighbour")].into();
            self.shares.assign(&meter, Client { address, ..payer });
            self.tasks.spawn(async move {
                meter.run(pin!(work)).await;
                meter.charge(SLICE);
                name
            });
        }

        fn flood(&mut self) {
            (0..FLOOD).for_each(|_| self.spawn(STRANGER, "flood", async {}));
        }

        async fn place_of_neighbour(self) -> usize {
            let order = self.tasks.join_all().await;
            self.shares.prune();
            assert!(self.shares.shares.lock().is_empty());
            order.iter().position(|name| *name == "neighbour").unwrap()
        }
    }

    #[tokio::test]
    async fn a_neighbour_overtakes_thousands_of_expensive_requests() {
        let mut reactor = Reactor::new();
        reactor.flood();
        reactor.spawn(ACCOUNT, "neighbour", async {});
        assert!(reactor.place_of_neighbour().await < 50);
    }

    #[tokio::test]
    async fn a_payer_gets_one_slice_for_each_step_of_a_neighbour() {
        let mut reactor = Reactor::new();
        reactor.flood();
        reactor.spawn(ACCOUNT, "neighbour", async {
            for _ in 0..100 {
                yield_now().await;
            }
        });
        let place = reactor.place_of_neighbour().await;
        assert!(place < 150, "{place}");
    }

    #[test]
    fn a_new_connection_is_read_at_once_but_then_waits_like_any_other() {
        let shares = CpuShares::new();
        let newcomer = NEWCOMER;
        let [probe, forger, flood] = [newcomer, newcomer, STRANGER].map(|payer| {
            let meter = Meter::default();
            shares.assign(&meter, payer);
            meter.charge(SLICE);
            meter
        });
        probe.read_first();
        for is_delayed in [false, false, true] {
            shares.assign(&probe, newcomer);
            assert_eq!(probe.is_delayed(), is_delayed);
            probe.charge(SLICE);
        }
        forger.read_first();
        shares.assign(&forger, STRANGER);
        assert!(forger.is_delayed() && flood.is_delayed());
    }

    #[tokio::test]
    async fn a_connection_that_is_hurried_does_not_wait_in_its_line() {
        let mut reactor = Reactor::new();
        let meter = Meter::default();
        reactor.flood();
        reactor.shares.assign(&meter, STRANGER);
        meter.hurry();
        reactor
            .tasks
            .spawn(async move { meter.run(pin!(async { "neighbour" })).await });
        assert!(reactor.place_of_neighbour().await < 50);
    }

    #[test]
    fn the_first_request_of_a_connection_delays_the_next_new_connection() {
        let shares = CpuShares::new();
        let account = TenantId::DEV;
        let [first, next, probe] = [(); 3].map(|()| Meter::default());
        for meter in [&first, &next, &probe] {
            shares.assign(
                meter,
                Client {
                    rank: Rank::Proved,
                    ..NEWCOMER
                },
            );
        }
        for meter in [&first, &next] {
            shares.assign(meter, STRANGER.with(Proof::KnownAddress, Some(account)));
        }
        shares.assign(&first, ACCOUNT);
        first.charge(SLICE);
        assert!(first.is_delayed() && next.is_delayed() && !probe.is_delayed());
    }

    #[tokio::test]
    async fn another_address_of_the_same_payer_overtakes_them_too() {
        let mut reactor = Reactor::new();
        reactor.flood();
        reactor.spawn(STRANGER, "neighbour", async {});
        assert!(reactor.place_of_neighbour().await < 50);
    }

    #[tokio::test]
    async fn a_connection_that_holds_a_turn_does_not_wait_in_its_line() {
        let mut reactor = Reactor::new();
        let turns = Arc::new(Turns::new(1));
        let same = turns.clone();
        reactor.spawn(STRANGER, "holder", async move {
            let _turn = same.next(1).await;
            yield_now().await;
        });
        reactor.flood();
        reactor.spawn(ACCOUNT, "neighbour", async move { drop(turns.next(2).await) });
        assert!(reactor.place_of_neighbour().await < 50);
    }
}
