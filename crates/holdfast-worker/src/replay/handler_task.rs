//! Polls a handler with a dedicated waker. The waker shows when the handler is blocked, and whether anything besides
//! its steps and waits can wake it.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use tokio::task::{coop, yield_now};

use crate::replay::thresholds::ROUNDS_MAX;

tokio::task_local! {
    /// The address of the waker with which a handler is being polled, and that handler's wake-up. Tasks that the handler
    /// spawns do not see them.
    static INSIDE_HANDLER: (usize, Arc<Wakeup>);
}

#[derive(Default)]
pub(crate) struct HandlerTask {
    waker: RefCell<Arc<CountedWaker>>,
    polls: Cell<u64>,
    /// Whether the next poll is to happen without Tokio's cooperative budget.
    is_starved: Cell<bool>,
}

/// The future that polls a call.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Poller {
    Handler,
    /// A combinator in the handler that has its own wakers, such as `FuturesUnordered`.
    Nested,
    Spawned,
}

/// The effect of one poll on the number of things that the handler awaits besides its calls.
pub(crate) struct Awaits {
    /// The number after the previous poll.
    pub(crate) before: usize,
    /// The number that have completed since the previous poll.
    pub(crate) completed: usize,
    pub(crate) after: usize,
}

/// The handler's waker. Calls hold an [`uncounted`] waker, so the reference count shows what else the handler awaits.
#[derive(Default)]
struct CountedWaker {
    wakeup: Arc<Wakeup>,
    completed: AtomicUsize,
    /// Whether the handler's own code has woken the handler, for example by releasing a semaphore's permit.
    has_woken_itself: AtomicBool,
}

#[derive(Default)]
struct Wakeup {
    is_blocked: AtomicBool,
    /// The waker of the task that runs both the handler and the engine.
    task: Mutex<Option<Waker>>,
}

impl HandlerTask {
    /// Runs the handler, and calls `observe` after each poll.
    pub(crate) async fn run<T>(&self, handler: impl Future<Output = T>, observe: impl Fn(Awaits)) -> T {
        let mut handler = pin!(handler);
        let mut before = 0;
        poll_fn(|context| {
            let wakeup = Arc::clone(&self.waker.borrow().wakeup);
            *wakeup.task.lock().expect("no waker panics") = Some(context.waker().clone());
            if wakeup.is_blocked.swap(true, Ordering::SeqCst) {
                return Poll::Pending;
            }

            self.polls.set(self.polls.get() + 1);
            if self.is_starved.take() {
                spend_budget();
            }

            let waker = Waker::from(Arc::clone(&self.waker.borrow()));
            let poll = || handler.as_mut().poll(&mut Context::from_waker(&waker));
            let polled = INSIDE_HANDLER.sync_scope((waker.data().addr(), wakeup), poll);
            drop(waker);

            let after = self.awaits();
            let completed = self.waker.borrow().completed.swap(0, Ordering::SeqCst);
            observe(Awaits {
                before,
                completed,
                after,
            });
            before = after;
            polled
        })
        .await
    }

    /// Lets the handler run until it is blocked.
    pub(crate) async fn blocked(&self) {
        for _ in 0..ROUNDS_MAX {
            let polls = self.polls.get();
            yield_now().await;
            if self.polls.get() == polls && self.waker.borrow().wakeup.is_blocked.load(Ordering::SeqCst) {
                return;
            }
        }
    }

    /// Replaces the handler's waker, and polls the handler. Only futures that the handler still awaits clone the new
    /// waker, so its reference count excludes stale holders, such as a socket that was read earlier.
    pub(crate) async fn renew_waker(&self) {
        let wakeup = Arc::clone(&self.waker.borrow().wakeup);
        wakeup.wake_by_ref();
        self.waker.replace(Arc::new(CountedWaker {
            wakeup,
            ..CountedWaker::default()
        }));
        self.blocked().await;
    }

    /// Returns the number of things that the handler awaits besides its calls.
    pub(crate) fn awaits(&self) -> usize {
        Arc::strong_count(&self.waker.borrow()) - 1
    }

    /// Returns whether the handler awaits one of Tokio's timers, sockets, channels, semaphores or tasks. Without a
    /// cooperative budget, each of those asks to be polled again. A `Notify` does not.
    pub(crate) async fn awaits_resource(&self) -> bool {
        let polls = self.polls.get();
        self.is_starved.set(true);
        self.renew_waker().await;
        self.polls.get() > polls + 1
    }

    /// Returns whether the handler has woken itself since the last call of this method.
    pub(crate) fn take_self_wakeup(&self) -> bool {
        self.waker.borrow().has_woken_itself.swap(false, Ordering::SeqCst)
    }
}

impl Wake for CountedWaker {
    fn wake(self: Arc<Self>) {
        self.completed.fetch_add(1, Ordering::SeqCst);
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if INSIDE_HANDLER.try_with(|(_, wakeup)| Arc::ptr_eq(wakeup, &self.wakeup)) == Ok(true) {
            self.has_woken_itself.store(true, Ordering::SeqCst);
        }
        self.wakeup.wake_by_ref();
    }
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.is_blocked.store(false, Ordering::SeqCst);
        if let Some(task) = &*self.task.lock().expect("no waker panics") {
            task.wake_by_ref();
        }
    }
}

/// Returns the owner of `waker`, and an equivalent waker that [`HandlerTask::awaits`] does not count.
pub(crate) fn uncounted(waker: &Waker) -> (Poller, Waker) {
    let inside = INSIDE_HANDLER.try_with(|(address, wakeup)| {
        if *address == waker.data().addr() {
            (Poller::Handler, Arc::clone(wakeup).into())
        } else {
            (Poller::Nested, waker.clone())
        }
    });
    inside.unwrap_or_else(|_| (Poller::Spawned, waker.clone()))
}

/// Awaits a future that is no work in progress, and so must not keep the job from being suspended.
pub(crate) async fn idly<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    poll_fn(|context| {
        future
            .as_mut()
            .poll(&mut Context::from_waker(&uncounted(context.waker()).1))
    })
    .await
}

/// Uses up the task's cooperative budget, which is a `u8`.
fn spend_budget() {
    for _ in 0..u8::MAX {
        if let Poll::Ready(unit) = coop::poll_proceed(&mut Context::from_waker(Waker::noop())) {
            unit.made_progress();
        }
    }
}
