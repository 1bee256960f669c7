//! One account's share of the sender: requests in flight, time on its thread, and lines in the log.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, PoisonError};
use std::task::Poll;
use std::time::Duration;

use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep_until};

/// Most requests that one account has in flight.
pub const SLOTS_MAX: usize = 64;
/// How often an account that has its share checks whether others have freed slots, which makes that share larger.
const POOL_CHECK: Duration = Duration::from_millis(100);
/// How long an account may use the thread before it has to pause.
const BURST: Duration = Duration::from_millis(5);
/// The longest such pause. A longer step means that the whole process stood still.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The time between two log lines of one kind about one account.
const LOG_EVERY: Duration = Duration::from_secs(60);

/// What the webhooks of one account use together.
#[derive(Debug)]
pub struct Account {
    pool: Arc<Semaphore>,
    slots: watch::Sender<usize>,
    /// Its webhooks wait here in order, so at most one of them waits for the pool.
    line: Mutex<()>,
    /// When its pauses have made up for its work.
    rested_at: Mutex<Instant>,
    logged_at: std::sync::Mutex<HashMap<&'static str, Instant>>,
}

/// The right to one request: a message in memory, and a socket or a thread that resolves a name.
#[derive(Debug)]
pub struct Slot {
    slots: watch::Sender<usize>,
    permit: Option<OwnedSemaphorePermit>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        // Returned first, so that the task that wakes up finds it in the pool.
        drop(self.permit.take());
        self.slots.send_modify(|slots| *slots -= 1);
    }
}

impl Account {
    /// Makes an account that shares a pool of slots with the others.
    pub fn new(pool: Arc<Semaphore>) -> Self {
        Self {
            pool,
            slots: watch::Sender::default(),
            line: Mutex::default(),
            rested_at: Mutex::new(Instant::now()),
            logged_at: Default::default(),
        }
    }

    /// Waits for a slot. An account never gets more of them than it leaves free.
    pub async fn slot(&self) -> Slot {
        let _first = self.line.lock().await;
        let mut changes = self.slots.subscribe();
        while !self.has_room() {
            tokio::select! {
                _ = changes.changed() => {}
                () = sleep_until(Instant::now() + POOL_CHECK) => {}
            }
        }
        self.count(
            self.pool
                .clone()
                .acquire_owned()
                .await
                .expect("the pool is never closed"),
        )
    }

    /// Returns a slot if one is available without waiting.
    pub fn try_slot(&self) -> Option<Slot> {
        let _first = self.line.try_lock().ok().filter(|_| self.has_room())?;
        Some(self.count(self.pool.clone().try_acquire_owned().ok()?))
    }

    fn has_room(&self) -> bool {
        let slots = *self.slots.borrow();
        slots == 0 || (slots < SLOTS_MAX && slots + 1 < self.pool.available_permits())
    }

    fn count(&self, permit: OwnedSemaphorePermit) -> Slot {
        self.slots.send_modify(|slots| *slots += 1);
        Slot {
            slots: self.slots.clone(),
            permit: Some(permit),
        }
    }

    /// Runs a task of the account. All of them together get half of the thread at most, however costly their handshakes are.
    pub async fn pace(self: Arc<Self>, mut task: impl Future<Output = ()> + Unpin) {
        loop {
            let mut rested_at = self.rested_at.lock().await;
            if *rested_at > Instant::now() + BURST {
                sleep_until(*rested_at).await;
            }
            let began = Instant::now();
            let is_done = poll_fn(|context| Poll::Ready(Pin::new(&mut task).poll(context).is_ready())).await;
            *rested_at = began.max(*rested_at) + (2 * began.elapsed()).min(PAUSE_MAX);
            drop(rested_at);
            if is_done {
                return;
            }
            // The task has registered our waker: wait until it is used.
            let mut next = Poll::Pending;
            poll_fn(|_| std::mem::replace(&mut next, Poll::Ready(()))).await;
        }
    }

    /// Whether a line of this kind may be logged now.
    pub(crate) fn may_log(&self, kind: &'static str) -> bool {
        let mut logged_at = self.logged_at.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = logged_at.get(kind).is_none_or(|at| at.elapsed() >= LOG_EVERY);
        logged_at.extend(is_due.then(|| (kind, Instant::now())));
        is_due
    }
}
