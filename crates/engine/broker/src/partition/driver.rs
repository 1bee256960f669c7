//! Decides when a commit turn runs, and whether on the commit thread or inline on the reactor.
//!
//! A turn starts when the reactors are idle: no task is ready, and no socket has more to read. Only on a slow disk is a
//! turn delayed to collect more requests (`scheduler/commit_delay.rs`).
//!
//! With a single reactor, all clients of a batch wait for the disk sync anyway, so the reactor runs the turn *inline*.
//! This saves two thread wake-ups per batch, which was measured as a quarter of the CPU time of a send. A slow disk
//! would block every connection, so the commit thread takes over until the disk is fast again. A cluster's leader never
//! waits for a sync, so its single reactor proposes and applies inline at any disk speed.
//!
//! Timers, maintenance and requests from other threads are always handled by the commit thread.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use journal::{Journal, JournalError};
use tokio::task::yield_now;
use tracing::{debug, error};
use types::PartitionId;

use crate::capacity::Hold;
use crate::maintenance::{Maintenance, Work};
use crate::owner::Owner;
use crate::partition::commit::Committer;
use crate::partition::handle::{PartitionHandle, Status};
use crate::partition::inbox::KICK_REQUESTS;
use crate::partition::options::{BrokerOptions, JournalOpener};
use crate::partition::resources::Resources;
use crate::protocol::ReplyTo;
use crate::scheduler::CommitDelay;

/// Average sync time above which the commit thread takes over from the reactor.
const SLOW_SYNC: Duration = Duration::from_micros(800);
/// Average sync time below which the reactor commits inline again.
const QUICK_SYNC: Duration = Duration::from_micros(500);
/// Time by which the commit thread may oversleep a timer. If a new timer would be later than this, the thread is woken
/// to shorten its sleep.
const TIMER_SLACK: Duration = Duration::from_millis(5);

/// Minimum sleep between two turns when the commit loop runs as a task. On a single thread, other tasks run only during
/// this sleep.
const TASK_PAUSE: Duration = Duration::from_millis(1);
/// Maximum number of times that the reactor yields to other work before a commit. A busy reactor may never become idle.
const YIELDS_MAX: usize = 8;

/// A running partition: the committer, and the state that decides which thread runs the next turn.
pub(crate) struct Driver {
    handle: Arc<PartitionHandle>,
    committer: Mutex<Option<DriverState>>,
    /// Whether a reactor is ever allowed to commit inline.
    allows_inline: AtomicBool,
    /// Whether a reactor commits inline at the moment, which depends on the disk's speed.
    is_inline: AtomicBool,
}

/// The committer and its scheduling state, locked by the thread that runs a turn.
pub(crate) struct DriverState {
    committer: Committer,
    /// Monotonic time at which the commit thread's sleep ends.
    wakes_at: Duration,
    /// Whether the commit thread has due work, such as checking free disk space. A reactor runs no turn before that
    /// work is done.
    is_overdue: bool,
    average_sync: Duration,
    delay: CommitDelay,
}

impl DriverState {
    /// Returns the owner, and the journal that stores the message contents.
    pub(crate) fn parts(&self) -> (&Owner<ReplyTo>, &dyn Journal) {
        (&self.committer.owner, &*self.committer.journal)
    }

    /// Records that a backup of the current state keeps disk space from being reused, until the returned guard is
    /// dropped.
    pub(crate) fn begin_backup(&mut self) -> Hold {
        let (capacity, state) = self.committer.owner.capacity_mut();
        capacity.disk_mut().begin_backup(state.contents)
    }

    /// Returns the owner and the maintenance of its log, for changes between two turns.
    pub(crate) fn parts_mut(&mut self) -> (&mut Owner<ReplyTo>, &mut Maintenance) {
        (&mut self.committer.owner, &mut self.committer.maintenance)
    }

    /// Waits briefly for more requests if a larger batch is worth the delay. Waits only if the next turn would
    /// itself wait for a sync: a cluster has several batches in flight, and a batch in flight must be applied promptly.
    fn delay_commit(&mut self, handle: &PartitionHandle) {
        let would_sync = self.committer.journal.commits_inline() && self.committer.owner.may_step();
        if !would_sync || self.committer.is_due() {
            return;
        }

        let began = handle.monotonic();
        let before = handle.inbox.len();
        if let Some(wait) = self.delay.plan(began, before, self.average_sync) {
            let after = handle.inbox.gather(wait);
            let took = handle.monotonic().saturating_sub(began);
            self.delay.waited([before, after], took, self.average_sync);
        }
    }

    /// Runs a turn, and uses the duration of its sync to decide whether the next turn runs inline.
    fn take_turn(&mut self, driver: &Driver) {
        self.committer.take_turn();
        let Some(sync) = self.committer.take_last_sync() else {
            return;
        };

        self.average_sync = (self.average_sync * 7 + sync) / 8;
        let is_inline = driver.is_inline.load(Ordering::Relaxed);
        if !is_inline {
            let handle = &driver.handle;
            self.delay.committed(handle.monotonic(), handle.inbox.len() > 0);
        }

        if !driver.allows_inline.load(Ordering::Relaxed) {
            return;
        }

        let next_is_inline = if is_inline {
            self.average_sync <= SLOW_SYNC
        } else {
            self.average_sync < QUICK_SYNC
        };
        if next_is_inline != is_inline {
            driver.is_inline.store(next_is_inline, Ordering::Relaxed);
            let micros = u64::try_from(self.average_sync.as_micros()).unwrap_or(u64::MAX);
            // Logged at debug level, because a disk whose sync time is near the thresholds switches constantly.
            debug!(
                average_sync_micros = micros,
                inline = next_is_inline,
                "the driver of commits has changed"
            );
        }
    }
}

impl Driver {
    pub(crate) fn new(id: PartitionId, resources: Arc<Resources>, options: BrokerOptions) -> Arc<Self> {
        Arc::new(Self {
            committer: Mutex::new(None),
            allows_inline: AtomicBool::new(options.inline),
            is_inline: AtomicBool::new(options.inline),
            handle: Arc::new(PartitionHandle::new(id, resources, options)),
        })
    }

    pub(crate) const fn handle(&self) -> &Arc<PartitionHandle> {
        &self.handle
    }

    /// Starts the commit thread. The thread opens the journal, and serves until the inbox is closed and all accepted
    /// requests have a reply.
    pub(crate) fn spawn(
        self: Arc<Self>,
        opener: JournalOpener,
        opened: impl FnOnce(Result<(), JournalError>) + Send + 'static,
    ) -> io::Result<JoinHandle<()>> {
        thread::Builder::new().name("commit".to_owned()).spawn(move || {
            let (stop_guard, committer) = match self.open(opener) {
                Ok(open) => open,
                Err(failure) => return opened(Err(failure)),
            };
            opened(Ok(()));

            let driver = &stop_guard.0;
            let mut next = Some(driver.begin(committer));
            while let Some(sleep) = next {
                next = driver.take_turns(driver.handle.inbox.sleep(sleep), usize::MAX);
            }
        })
    }

    /// Opens the journal, and returns the commit thread's loop as a future, for a single-threaded runtime.
    pub(crate) fn open_as_task(self: Arc<Self>, opener: JournalOpener) -> Result<Work, JournalError> {
        let (stop_guard, committer) = self.open(opener)?;

        Ok(Box::pin(async move {
            let driver = &stop_guard.0;
            let mut next = Some(driver.begin(committer));
            while let Some(sleep) = next {
                next = driver.take_turns(driver.handle.inbox.wait(sleep.max(TASK_PAUSE)).await, 1);
            }
        }))
    }

    fn open(self: Arc<Self>, opener: JournalOpener) -> Result<(StopGuard, Committer), JournalError> {
        let stop_guard = StopGuard(self);
        let handle = &stop_guard.0.handle;
        let committer = Committer::open(handle.clone(), opener).inspect_err(|_| {
            // A partition other than the first can fail to open without stopping the process, so release it.
            if handle.id() != PartitionId::FIRST {
                handle.release();
            }
        })?;

        handle.advance(Status::Serving);
        Ok((stop_guard, committer))
    }

    /// Locks the committer, so that the caller can read the state between two turns. The guard holds `None` before the
    /// first turn and after the last.
    pub(crate) fn between_turns(&self) -> MutexGuard<'_, Option<DriverState>> {
        self.committer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Leaves all turns to the commit thread.
    pub(crate) fn forbid_inline(&self) {
        self.allows_inline.store(false, Ordering::Relaxed);
        self.is_inline.store(false, Ordering::Relaxed);
    }

    /// Installs the committer, and returns the maximum time to sleep before the next turn.
    fn begin(&self, committer: Committer) -> Duration {
        let mut sleep = committer.sleep_duration();
        if committer.commits_by_itself() {
            // Poll immediately, because the journal may have produced events before its waker was installed.
            sleep = Duration::ZERO;
        }

        *self.lock_committer() = Some(DriverState {
            committer,
            wakes_at: self.handle.monotonic() + sleep,
            // Start as overdue: free disk space has not been measured yet, so a reactor would admit any number of
            // sends.
            is_overdue: true,
            average_sync: Duration::ZERO,
            delay: CommitDelay::default(),
        });
        sleep
    }

    /// Runs at least one turn, and up to `turns_max` while more are due and the inbox is open. Returns the time to
    /// sleep, or `None` after the final turns of a shutdown.
    fn take_turns(&self, is_closed: bool, turns_max: usize) -> Option<Duration> {
        let mut guard = self.lock_committer();
        if is_closed && let Some(mut state) = guard.take() {
            // The committer is now out of the mutex, so no reactor can interleave with the final turns.
            drop(guard);
            state.committer.end();
            return None;
        }

        let state = guard.as_mut()?;
        state.delay_commit(&self.handle);

        let mut turns = 0;
        while turns == 0 || (turns < turns_max && state.committer.is_due() && !self.handle.inbox.is_closed())
        {
            state.take_turn(self);
            state.committer.maintain();
            turns += 1;
        }

        let sleep = if state.committer.is_due() {
            Duration::ZERO
        } else {
            state.committer.sleep_duration()
        };

        state.wakes_at = self.handle.monotonic() + sleep;
        state.is_overdue = false;
        Some(sleep)
    }

    /// Starts a commit turn whenever requests are waiting and the reactor is otherwise idle. Runs forever as a task on
    /// the reactors.
    pub(crate) async fn drive(&self) {
        let mut seen = 0;
        loop {
            self.handle.inbox.first().await;

            // Yield until the inbox stops growing. If the last batch had a single request, assume that this batch does
            // too, which saves one poll of the sockets.
            seen = usize::from(seen == 1);
            for _ in 0..YIELDS_MAX {
                // This returns after every ready task has run and the sockets were polled again.
                yield_now().await;
                let waiting = self.handle.inbox.len();
                if waiting == seen || waiting >= KICK_REQUESTS {
                    break;
                }
                seen = waiting;
            }

            self.commit_or_kick();
        }
    }

    /// Commits the waiting requests inline if allowed, and otherwise wakes the commit thread.
    fn commit_or_kick(&self) {
        // A follower never commits inline, because it may have many entries to apply.
        if !self.is_inline.load(Ordering::Relaxed) || !self.handle.leads() {
            self.handle.inbox.kick();
            return;
        }

        let mut guard = match self.committer.try_lock() {
            Ok(guard) => guard,
            // The commit thread holds the lock. Signal that thread, so that it runs another turn right after the
            // current one.
            Err(TryLockError::WouldBlock) => return self.handle.inbox.kick(),
            // A turn has panicked and the partition is shutting down, so nothing more may be committed.
            Err(TryLockError::Poisoned(_)) => return,
        };
        let Some(state) = guard.as_mut() else { return };

        if state.is_overdue {
            drop(guard);
            return self.handle.inbox.kick();
        }

        let panic_guard = PanicGuard(&self.handle);
        state.take_turn(self);
        drop(panic_guard);

        // Wake the commit thread if this turn set a timer that is due before the thread's sleep ends.
        let sleep = state.committer.sleep_duration();
        state.is_overdue = sleep.is_zero();
        let needed = self.handle.monotonic() + sleep;
        if needed + TIMER_SLACK < state.wakes_at {
            state.wakes_at = needed;
            drop(guard);
            self.handle.inbox.nudge();
        }
    }

    /// Locks the committer for the commit thread. If a turn has panicked on a reactor, the commit thread unwinds too.
    fn lock_committer(&self) -> MutexGuard<'_, Option<DriverState>> {
        self.committer.lock().unwrap_or_else(|_| {
            error!("a commit turn has panicked: the service ends, so that nothing is answered on top of it");
            // Skip the panic hook, because the original panic has already printed its message.
            std::panic::resume_unwind(Box::new("a commit turn has panicked on a reactor"))
        })
    }
}

/// A guard that stops the partition when its commit thread exits, for any reason. Waiting requests then fail instead of
/// hanging.
struct StopGuard(Arc<Driver>);

impl Drop for StopGuard {
    fn drop(&mut self) {
        let handle = &self.0.handle;
        handle.inbox.abandon();
        handle.advance(Status::Stopped);
        *self.0.between_turns() = None;
        if !handle.is_released() {
            handle.resources.ended.notify_one();
        }
    }
}

/// A guard that wakes the commit thread if a turn panics on a reactor. The commit thread then stops the partition, so
/// that no request hangs.
struct PanicGuard<'a>(&'a PartitionHandle);

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.inbox.nudge();
        }
    }
}
