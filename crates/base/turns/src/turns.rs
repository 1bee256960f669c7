//! Fair scheduling of long work in turns (permissions to run one piece of work), and the threads on which that work
//! runs.

use std::cell::Cell;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use admission::{FairQueue, RateLimits};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::sync::Notify;
use tokio::task::{JoinHandle, block_in_place, spawn_blocking};
use tokio::time::{Instant, sleep_until};

/// Duration from which a turn counts as long. After a long turn that made another key wait, the turn's key is paused.
const LONG_TURN: Duration = Duration::from_millis(10);
/// Maximum length of a pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Time after the end of a key's pause during which the key still counts as a competitor when other keys' pauses are
/// computed.
const PAUSE_RETENTION: Duration = Duration::from_secs(2);

/// A fair scheduler that lets a few tasks work at a time. Each key has its own queue, and keys are served round robin.
#[derive(Debug)]
pub struct Turns(Arc<TurnsInner>);

#[derive(Debug)]
struct TurnsInner {
    state: Mutex<State>,
    slots: u32,
    is_by_time: bool,
    started: Instant,
}

#[derive(Debug)]
struct State {
    free_slots: u32,
    waiting: FairQueue<u64, Arc<Notify>>,
    pauses: RateLimits<u64>,
}

/// A request for a slot, which first waits in the queue and then holds the slot.
struct Turn<'a> {
    shared: &'a Arc<TurnsInner>,
    key: u64,
    granted: Arc<Notify>,
    began: Option<Duration>,
    _held: HeldTurn,
}

impl Turns {
    /// Creates a scheduler with `slots` concurrent turns. After a long turn that made another key wait, the key is
    /// paused, so that the key uses about half of the total slot time at most.
    pub fn new(slots: usize) -> Self {
        Self::with(slots, false)
    }

    /// Creates a scheduler for work whose duration a client controls. Time is divided into equal shares: one for each
    /// key that recently took long turns, and one for all other keys together.
    pub(crate) fn by_time(slots: usize) -> Self {
        Self::with(slots, true)
    }

    fn with(slots: usize, is_by_time: bool) -> Self {
        let slots = u32::try_from(slots).unwrap_or(u32::MAX);
        let state = Mutex::new(State {
            free_slots: slots,
            waiting: FairQueue::new(1),
            pauses: RateLimits::new(Duration::ZERO, PAUSE_MAX),
        });
        Self(Arc::new(TurnsInner {
            state,
            slots,
            is_by_time,
            started: Instant::now(),
        }))
    }

    /// Waits for a turn, which lasts until the returned guard is dropped.
    pub async fn next(&self, key: u64) -> impl Drop + use<'_> {
        let mut turn = Turn {
            shared: &self.0,
            key,
            granted: Arc::default(),
            began: None,
            _held: HeldTurn::new(),
        };

        self.0.state.lock().waiting.push(key, Arc::clone(&turn.granted));
        self.0.grant();
        turn.granted.notified().await;
        turn.began = Some(self.0.started.elapsed());
        turn
    }
}

impl TurnsInner {
    /// Grants the free slots to waiting keys that are not paused.
    fn grant(&self) {
        let state = &mut *self.state.lock();
        let now = self.started.elapsed();
        while state.free_slots > 0
            && let Some((key, granted)) = state.waiting.pop(|key, _| state.pauses.paused_until(key) <= now)
        {
            state.waiting.charge(key, 1);
            state.free_slots -= 1;
            granted.notify_one();
        }
    }

    /// Pauses a key whose turn was long and made another key wait. Merely skipping a round would help only queued
    /// requests. A pause also leaves time for a client that is between two steps of a request, and so is not queued.
    fn charge(self: &Arc<Self>, State { waiting, pauses, .. }: &mut State, key: u64, began: Duration) {
        let now = self.started.elapsed();
        let took = now.saturating_sub(began);
        if took < LONG_TURN
            || !waiting.any_front(|other, _| other != key && pauses.paused_until(other) <= now)
        {
            return;
        }

        let lately = now.saturating_sub(PAUSE_RETENTION);
        pauses.expire(lately);
        let rivals = pauses
            .paused(lately)
            .filter(|(other, _)| self.is_by_time && *other != key);
        let parts = rivals.fold(2, |parts: u32, _| parts + 1);
        pauses.charge(key, began, now, took * parts / self.slots);

        // Grant again when the pause ends. There is no runtime if the turn is dropped during the runtime's shutdown.
        if let Ok(runtime) = Handle::try_current() {
            let shared = Arc::clone(self);
            let end = self.started + pauses.paused_until(key);
            runtime.spawn(async move {
                sleep_until(end).await;
                shared.grant();
            });
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        let is_this = |granted: &Arc<Notify>| Arc::ptr_eq(granted, &self.granted);
        match self.began {
            Some(began) => self.shared.charge(&mut state, self.key, began),
            None if state.waiting.remove(self.key, is_this).is_some() => return,
            None => {}
        }

        state.free_slots += 1;
        drop(state);
        self.shared.grant();
    }
}

thread_local! {
    /// The [`TurnsHeld`] of the task that this thread polls.
    static HELD: Cell<u8> = const { Cell::new(0) };
}

/// Number of turns that a task holds or waits for. Other tasks can be blocked until those turns end, so a scheduler
/// must not delay a task whose count is nonzero.
#[derive(Debug, Default)]
pub struct TurnsHeld(u8);

impl TurnsHeld {
    /// Returns whether the task neither holds nor waits for a turn.
    pub fn is_empty(&self) -> bool {
        self.0 == 0
    }

    /// Counts the turns that begin and end during one poll of the task.
    pub fn track<T>(&mut self, poll: impl FnOnce() -> T) -> T {
        HELD.set(self.0);
        let polled = poll();
        self.0 = HELD.get();
        polled
    }
}

/// A guard that counts one turn in [`TurnsHeld`]. The count is meaningless outside [`TurnsHeld::track`].
struct HeldTurn;

impl HeldTurn {
    fn new() -> Self {
        HELD.set(HELD.get().wrapping_add(1));
        Self
    }
}

impl Drop for HeldTurn {
    fn drop(&mut self) {
        HELD.set(HELD.get().wrapping_sub(1));
    }
}

/// Runs long work on this thread while another thread takes over this thread's tasks. On a current-thread runtime, the
/// work simply runs inline.
pub fn aside<T>(work: impl FnOnce() -> T) -> T {
    // This inner function is not generic, because `block_in_place` is large and would be compiled again for each
    // caller.
    fn run(work: &mut dyn FnMut()) {
        if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
            work();
        } else {
            block_in_place(work);
        }
    }

    let mut work = Some(work);
    let mut result = None;
    run(&mut || result = work.take().map(|work| work()));
    result.expect("the work has run once")
}

/// Runs blocking work, such as disk IO, on a separate pool, so that the work does not occupy the threads that [`aside`]
/// needs. The caller must bound how many such calls run at once.
pub fn spawn_waiting<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    static POOL: LazyLock<Runtime> = LazyLock::new(|| {
        let pool = Builder::new_current_thread().thread_name("waiting").build();
        pool.expect("a runtime without I/O opens nothing")
    });

    // Use the current runtime if it is single-threaded, because a simulated clock waits only for blocking work on its
    // own runtime.
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        spawn_blocking(work)
    } else {
        POOL.spawn_blocking(work)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;
    use tokio::task::yield_now;
    use tokio::time::timeout;

    use super::*;

    /// Returns the order in which the waiting get their turns after a turn of the line 1.
    async fn order_after(took: Duration, waiting: [u64; 5]) -> Vec<u64> {
        let turns = Arc::new(Turns::new(1));
        let order = Arc::new(Mutex::new(Vec::new()));
        let first = turns.next(1).await;
        let mut tasks = Vec::new();
        for who in waiting {
            let turns = turns.clone();
            let order = order.clone();
            tasks.push(tokio::spawn(async move {
                let _turn = turns.next(who).await;
                order.lock().push(who);
            }));
            yield_now().await;
        }
        tokio::time::advance(took).await;
        drop(first);
        for task in tasks {
            task.await.unwrap();
        }
        assert!(turns.0.state.lock().waiting.is_empty());
        order.lock().clone()
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_comes_again_and_again_waits_behind_itself() {
        assert_eq!(
            order_after(Duration::ZERO, [1, 1, 1, 2, 3]).await,
            [1, 2, 3, 1, 1]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_turn_lets_many_short_ones_go_first() {
        assert_eq!(order_after(LONG_TURN, [1, 1, 2, 2, 2]).await, [2, 2, 2, 1, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn short_turns_do_not_wait_for_a_long_one_of_every_other_line() {
        for connections in [1, 4] {
            let turns = Arc::new(Turns::by_time(1));
            for who in (1..=8).cycle().take(8 * connections) {
                let turns = turns.clone();
                tokio::spawn(async move {
                    loop {
                        let _turn = turns.next(who).await;
                        sleep_until(Instant::now() + 10 * LONG_TURN).await;
                    }
                });
            }
            sleep_until(Instant::now() + Duration::from_secs(5)).await;
            let began = Instant::now();
            for _ in 0..50 {
                drop(turns.next(0).await);
            }
            // Plain rounds would take 40 s.
            assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_gives_up_frees_its_place_or_its_slot() {
        let turns = Turns::new(1);
        let first = turns.next(1).await;
        let [mut waiting, mut granted] = [2, 3].map(|key| Box::pin(turns.next(key)));
        assert!(timeout(Duration::ZERO, &mut waiting).await.is_err());
        assert!(timeout(Duration::ZERO, &mut granted).await.is_err());
        drop((waiting, first, granted));
        assert!(timeout(Duration::ZERO, turns.next(4)).await.is_ok());
    }
}
