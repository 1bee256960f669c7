//! Whose turn it is to do what takes long, and where it is done.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::{JoinHandle, block_in_place, spawn_blocking};
use tokio::time::{Instant, sleep_until};

/// After a turn of at least this length, those who wait in other lines get as much time.
const LONG_TURN: Duration = Duration::from_millis(10);
/// How long a line's long turns count against it, even if nobody waits in it meanwhile.
const DEBT_FOR: Duration = Duration::from_secs(2);

/// Lets a few work at a time. Whoever comes again and again waits behind itself, and the others get their turn in between.
#[derive(Debug)]
pub struct Turns {
    turns: Semaphore,
    /// A line for everyone who waits, of which the first waits for the turn.
    lines: Lines,
    debts: Option<Debts>,
}

/// Deficit round robin: a line skips one round for each [`LONG_TURN`] that its turn took.
#[derive(Debug, Default)]
struct Debts(Mutex<HashMap<u64, Debt>>);

#[derive(Debug)]
struct Debt {
    time: Duration,
    until: Instant,
}

impl Debts {
    fn add(&self, who: u64, took: Duration) {
        let (mut debts, now) = (
            self.0.lock().unwrap_or_else(PoisonError::into_inner),
            Instant::now(),
        );
        debts.retain(|_, debt| now < debt.until);
        let time = debts.get(&who).map_or(took, |debt| debt.time + took);
        debts.insert(
            who,
            Debt {
                time,
                until: now + DEBT_FOR,
            },
        );
    }

    /// Pays for one round. Returns false if the line owes none.
    fn skip_round(&self, who: u64) -> bool {
        let mut debts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let debt = debts
            .get_mut(&who)
            .filter(|debt| debt.time >= LONG_TURN && Instant::now() < debt.until);
        debt.map(|debt| debt.time -= LONG_TURN).is_some()
    }
}

#[derive(Debug, Default)]
struct Lines(Mutex<HashMap<u64, Line>>);

#[derive(Debug)]
struct Line {
    first: Arc<Semaphore>,
    yields_until: Option<Instant>,
}

struct Turn<'a> {
    place: Place<'a>,
    debts: Option<&'a Debts>,
    began: Instant,
    _permit: SemaphorePermit<'a>,
    _held: Held,
}

/// A place in a line, which is gone with the last in it.
struct Place<'a> {
    lines: &'a Lines,
    who: u64,
    line: Arc<Semaphore>,
}

impl Lines {
    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Line>> {
        // Every change is whole.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn place(&self, who: u64) -> Place<'_> {
        let mut lines = self.lock();
        let line = lines.entry(who).or_insert_with(|| Line {
            first: Arc::new(Semaphore::new(1)),
            yields_until: None,
        });
        let line = Arc::clone(&line.first);
        Place {
            lines: self,
            who,
            line,
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let (took, mut lines) = (self.began.elapsed(), self.place.lines.lock());
        if took >= LONG_TURN
            && lines.len() > 1
            && let Some(line) = lines.get_mut(&self.place.who)
        {
            line.yields_until = Some(Instant::now() + took);
            if let Some(debts) = self.debts {
                debts.add(self.place.who, took);
            }
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut lines = self.lines.lock();
        // Only under the lock do others get it: this one and that of the table are the last.
        if Arc::strong_count(&self.line) == 2 {
            lines.remove(&self.who);
        }
    }
}

impl Turns {
    /// Lets so many work at a time.
    pub fn new(at_a_time: usize) -> Self {
        Self {
            turns: Semaphore::new(at_a_time),
            lines: Lines::default(),
            debts: None,
        }
    }

    /// Gives the lines equal time instead of equally many turns, for work whose length a client chooses.
    pub(crate) fn by_time(at_a_time: usize) -> Self {
        Self {
            debts: Some(Debts::default()),
            ..Self::new(at_a_time)
        }
    }

    /// Waits for a turn, which lasts until what is returned is dropped. All who come with the same number share a line.
    pub async fn next(&self, who: u64) -> impl Drop + use<'_> {
        let place = self.lines.place(who);
        let first = place.line.acquire().await;
        let held = Held::new();
        let permit = loop {
            let permit = self.turns.acquire().await.expect("it is never closed");
            if self.debts.as_ref().is_some_and(|debts| debts.skip_round(who)) {
                continue;
            }
            let yields_until = self
                .lines
                .lock()
                .get_mut(&who)
                .and_then(|line| line.yields_until.take());
            let Some(until) = yields_until.filter(|until| *until > Instant::now()) else {
                break permit;
            };
            drop(permit);
            Box::pin(sleep_until(until)).await;
        };
        drop(first);
        Turn {
            place,
            debts: self.debts.as_ref(),
            began: Instant::now(),
            _permit: permit,
            _held: held,
        }
    }
}

thread_local! {
    /// The [`TurnsHeld`] of the task that this thread polls.
    static HELD: Cell<u8> = const { Cell::new(0) };
}

/// Counts the turns that a task holds or is next in line for. Others wait for such a task, so a scheduler must not delay it.
#[derive(Debug, Default)]
pub struct TurnsHeld(u8);

impl TurnsHeld {
    /// Whether nobody waits for the task.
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

/// One of them. Outside [`TurnsHeld::track`] the count means nothing.
struct Held;

impl Held {
    fn new() -> Self {
        HELD.set(HELD.get().wrapping_add(1));
        Self
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        HELD.set(HELD.get().wrapping_sub(1));
    }
}

/// Does what takes long while another thread goes on with the tasks of this one, if there can be another.
pub fn aside<T>(work: impl FnOnce() -> T) -> T {
    // Not generic: `block_in_place` is large, and would be compiled again for each caller.
    fn run(work: &mut dyn FnMut()) {
        if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
            work();
        } else {
            block_in_place(work);
        }
    }
    let (mut work, mut result) = (Some(work), None);
    run(&mut || result = work.take().map(|work| work()));
    result.expect("the work has run once")
}

/// Runs work that waits, such as for a disk, on threads that [`aside`] does not need. The caller bounds how many run at once.
pub fn spawn_waiting<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    static POOL: LazyLock<Runtime> = LazyLock::new(|| {
        let pool = Builder::new_current_thread().thread_name("waiting").build();
        pool.expect("a runtime without I/O opens nothing")
    });
    // A simulated clock stands still only for work on its own runtime.
    match Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        true => spawn_blocking(work),
        false => POOL.spawn_blocking(work),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tokio::task::yield_now;

    use super::*;

    /// Returns the order in which the waiting get their turns after a turn of the line 1.
    async fn order_after(took: Duration, waiting: [u64; 5]) -> Vec<u64> {
        let (turns, order) = (Arc::new(Turns::new(1)), Arc::new(Mutex::new(Vec::new())));
        let first = turns.next(1).await;
        let mut tasks = Vec::new();
        for who in waiting {
            let (turns, order) = (turns.clone(), order.clone());
            tasks.push(tokio::spawn(async move {
                let _turn = turns.next(who).await;
                order.lock().unwrap().push(who);
            }));
            yield_now().await;
        }
        tokio::time::advance(took).await;
        drop(first);
        for task in tasks {
            task.await.unwrap();
        }
        assert!(turns.lines.lock().is_empty());
        order.lock().unwrap().clone()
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
}
