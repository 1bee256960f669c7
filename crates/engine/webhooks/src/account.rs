//! One account's share of the webhook sender: concurrent requests, time on the sender's thread, and log lines.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use admission::{Meters, Permit, Pool, RateLimit, RateLimits, Resource};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};
use types::TenantId;

/// Maximum number of requests in flight per account.
pub const SLOTS_MAX: u64 = 64;
/// Time for which an account may use the thread before the account must pause.
const BURST: Duration = Duration::from_millis(5);
/// Maximum length of an account's pause. Only a stall of the whole process could cause a longer pause, and the account
/// must not be penalised for that.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Minimum interval between two log lines of the same kind for one account.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// A permit for one request, which covers a message in memory and either a socket or a thread for the name lookup.
#[derive(Debug)]
pub struct Slot {
    permit: Permit,
    /// The permits of the smaller limits that the request's [`Priority`] has.
    _limits: Vec<OwnedSemaphorePermit>,
}

/// The claim of a request on its account's slots. Some slots are kept for the higher priorities, so that endpoints that
/// hang or are very busy leave some for the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// The only request to its endpoint, which may use any slot.
    First,
    /// A request to an endpoint that already has one in flight. Such requests and those after a timeout together use at
    /// most three quarters of the slots.
    Additional,
    /// A request to an endpoint whose last request timed out. Such requests use at most half of the slots.
    AfterTimeout,
}

impl Slot {
    /// Returns the account that holds the slot.
    pub(crate) const fn account(&self) -> TenantId {
        self.permit.key()
    }
}

/// The resources that all webhooks of one account share.
#[derive(Debug)]
pub struct Account {
    id: TenantId,
    slots: Pool,
    /// The slots that requests below [`Priority::First`] may use.
    low_priority_slots: Arc<Semaphore>,
    /// The slots that requests with [`Priority::AfterTimeout`] may use.
    after_timeout_slots: Arc<Semaphore>,
    started: Instant,
    /// The account's budget of thread time. Tasks queue for the lock in order, so only one task sleeps during a pause.
    thread_time: Mutex<RateLimit>,
    log_lines: parking_lot::Mutex<RateLimits<&'static str>>,
}

/// Creates the pool of request slots that all accounts share.
pub fn slots(requests_max: u64, meters: &Meters) -> Pool {
    let rule = Resource::WebhookRequests
        .rule(requests_max)
        .with_account_max(SLOTS_MAX);
    Pool::new(Resource::WebhookRequests, rule, meters)
}

impl Account {
    /// Creates an account that shares the pool from [`slots`], of `requests_max` slots, with the other accounts.
    pub fn new(id: TenantId, slots: Pool, requests_max: u16) -> Self {
        // No account gets more than half of the server's slots.
        let share = usize::from(requests_max / 2).clamp(1, SLOTS_MAX as usize);

        Self {
            id,
            slots,
            low_priority_slots: Arc::new(Semaphore::new((3 * share).div_ceil(4))),
            after_timeout_slots: Arc::new(Semaphore::new(share.div_ceil(2))),
            started: Instant::now(),
            thread_time: Mutex::new(RateLimit::new(BURST, PAUSE_MAX)),
            log_lines: RateLimits::per(LOG_INTERVAL).into(),
        }
    }

    /// Waits for a request slot. Apart from its first slot, an account gets a slot only if at least as many slots
    /// remain free as the account then holds.
    pub async fn slot(&self, priority: Priority) -> Slot {
        let mut limits = Vec::new();
        for limit in self.limits(priority) {
            limits.push(limit.clone().acquire_owned().await.expect("it is never closed"));
        }

        Slot {
            permit: self.slots.acquire(self.id, 1).await,
            _limits: limits,
        }
    }

    /// Returns a slot if one is available without waiting.
    pub fn try_slot(&self, priority: Priority) -> Option<Slot> {
        let limits = self
            .limits(priority)
            .map(|limit| limit.clone().try_acquire_owned().ok());

        Some(Slot {
            _limits: limits.collect::<Option<_>>()?,
            permit: self.slots.try_acquire(self.id, 1).ok()?,
        })
    }

    fn limits(&self, priority: Priority) -> impl Iterator<Item = &Arc<Semaphore>> {
        let after_timeout = (priority == Priority::AfterTimeout).then_some(&self.after_timeout_slots);
        let low_priority = (priority != Priority::First).then_some(&self.low_priority_slots);
        after_timeout.into_iter().chain(low_priority)
    }

    /// Runs a task within the account's budget. All tasks of an account together get at most half of the thread's time,
    /// however costly their TLS handshakes are.
    pub async fn pace(self: Arc<Self>, mut task: impl Future<Output = ()> + Unpin) {
        loop {
            let limit = self.thread_time.lock().await;
            if limit.paused_until() > self.started.elapsed() {
                // Sleep until a whole burst is available again, because timers are too coarse to pause after each step.
                sleep_until(self.started + limit.paused_until() + BURST).await;
            }

            let began = Instant::now();
            let is_done = poll_fn(|context| Poll::Ready(Pin::new(&mut task).poll(context).is_ready())).await;
            limit.charge(began - self.started, 2 * began.elapsed());
            drop(limit);

            if is_done {
                return;
            }

            // The task has registered our waker, so yield until the task wakes us.
            let mut next = Poll::Pending;
            poll_fn(|_| std::mem::replace(&mut next, Poll::Ready(()))).await;
        }
    }

    /// Returns whether a line of this kind may be logged now.
    pub(crate) fn may_log(&self, kind: &'static str) -> bool {
        let mut lines = self.log_lines.lock();
        lines.is_due(kind, self.started.elapsed())
    }
}
