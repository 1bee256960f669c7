//! Tracks changes of rights, so that a waiting receive ends when its caller loses the right to receive.
//!
//! The node that accepts a request authorizes it, using accounts, keys, roles and policies. The commit thread records
//! here when any of these change, and each affected receive then rechecks its right. No messages are taken for a caller
//! that has lost the right, and messages taken at the same moment are given back.
//!
//! A follower can learn of a change later than the leader, which takes the messages for the follower's clients. The
//! leader's response therefore names the last entry that changed rights, and the follower rechecks after applying that
//! entry.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;

use queue_core::{Operations, Operators, Roles, Tenants};
use tokio::sync::{Mutex, MutexGuard, Notify};
use types::{LogIndex, TenantId};

/// Number of buckets into which accounts are hashed. A change for one account rechecks the receives of all accounts in
/// the same bucket.
const BUCKETS: usize = 256;

/// The last log entries of one partition that changed access rights.
#[derive(Debug)]
pub(crate) struct Rights {
    changes: Arc<RightChanges>,
    /// For each bucket of accounts, the last entry that changed its rights.
    entries: [AtomicU64; BUCKETS],
    /// The accounts, roles and operators as of the last call of `follow`, kept to detect changes.
    accounts: parking_lot::Mutex<(Arc<Tenants>, Arc<Roles>, Arc<Operators>)>,
    /// The last entry that changed accounts, roles or operators.
    operated: AtomicU64,
    /// The last entry whose changes are in force on this node.
    applied: AtomicU64,
    /// Signal that `applied` has advanced.
    applying: Notify,
}

impl Rights {
    pub(crate) fn new(changes: Arc<RightChanges>) -> Self {
        Self {
            changes,
            entries: [const { AtomicU64::new(0) }; BUCKETS],
            accounts: parking_lot::Mutex::default(),
            operated: AtomicU64::new(0),
            applied: AtomicU64::new(0),
            applying: Notify::new(),
        }
    }

    /// Records that `entry` changed an account's own rights or the access to its queues, and wakes the affected
    /// receives.
    pub(crate) fn change(&self, account: TenantId, entry: LogIndex) {
        let number = self.changes.changes.fetch_add(1, Ordering::AcqRel) + 1;
        self.entries[bucket(account)].store(entry.0, Ordering::Release);
        let bucket = &self.changes.buckets[bucket(account)];
        bucket.changed.fetch_max(number, Ordering::AcqRel);
        bucket.waiting.notify_waiters();
    }

    /// Records a change for every account whose settings or roles have changed since the last call of this method.
    pub(crate) fn follow(&self, operations: &Operations, entry: LogIndex) {
        let mut accounts = self.accounts.lock();
        self.compare(&mut accounts.0, &operations.tenants, entry);
        self.compare(&mut accounts.1, &operations.roles, entry);

        let operators = std::mem::replace(&mut accounts.2, Arc::clone(&operations.operators));
        if !Arc::ptr_eq(&operators, &operations.operators) {
            self.operated.store(entry.0, Ordering::Release);
        }
    }

    fn compare<T: PartialEq>(
        &self,
        last: &mut Arc<BTreeMap<TenantId, T>>,
        now: &Arc<BTreeMap<TenantId, T>>,
        entry: LogIndex,
    ) {
        let before = std::mem::replace(last, Arc::clone(now));
        if Arc::ptr_eq(&before, now) {
            return;
        }

        self.operated.store(entry.0, Ordering::Release);
        let gone = before.keys().filter(|account| !now.contains_key(account));
        let changed = now
            .iter()
            .filter(|(account, tenant)| before.get(account) != Some(*tenant));
        for account in gone.chain(changed.map(|(account, _)| account)) {
            self.change(*account, entry);
        }
    }

    /// Returns the last log entry that changed any account, role or operator, or the access to the queues in `owner`'s
    /// bucket of accounts.
    pub(crate) fn last_entry(&self, owner: impl Into<Option<TenantId>>) -> LogIndex {
        let own = owner
            .into()
            .map_or(0, |owner| self.entries[bucket(owner)].load(Ordering::Acquire));
        LogIndex(self.operated.load(Ordering::Acquire).max(own))
    }

    /// Records that this node has applied and published the log up to `entry`.
    pub(crate) fn apply(&self, entry: LogIndex) {
        self.applied.store(entry.0, Ordering::Release);
        self.applying.notify_waiters();
    }

    /// Lowers every recorded entry index to at most `entry`. The later entries were lost, so no request may wait for
    /// those entries.
    pub(crate) fn rewind(&self, entry: LogIndex) {
        for changed in self.entries.iter().chain([&self.operated]) {
            changed.fetch_min(entry.0, Ordering::AcqRel);
        }
    }

    pub(crate) fn last_applied(&self) -> LogIndex {
        LogIndex(self.applied.load(Ordering::Acquire))
    }

    pub(crate) fn has_applied(&self, entry: LogIndex) -> bool {
        self.last_applied() >= entry
    }

    /// Waits until this node has applied and published the log up to `entry`.
    pub(crate) async fn applied(&self, entry: LogIndex) {
        loop {
            // Subscribe before checking, so that no notification is missed in between.
            let applying = self.applying.notified();
            if self.has_applied(entry) {
                return;
            }
            applying.await;
        }
    }
}

/// A coalescer that lets many callers share one request to the leader, so that clients with invalid keys cannot flood
/// the leader through a follower.
#[derive(Debug)]
pub(crate) struct Rounds<T> {
    begun: AtomicU64,
    /// The number and result of the last finished round (one shared request to the leader).
    last: Mutex<Option<(u64, T)>>,
}

impl<T> Default for Rounds<T> {
    fn default() -> Self {
        Self {
            begun: AtomicU64::new(0),
            last: Mutex::new(None),
        }
    }
}

impl<T: Clone> Rounds<T> {
    /// Returns the result of a round (one shared request to the leader) that began after this call. Runs `round` only
    /// if no other caller has run such a round.
    pub(crate) async fn join(&self, round: impl Future<Output = T>) -> T {
        let arrived = self.begun.load(Ordering::SeqCst);
        let mut last = self.last.lock().await;
        if let Some((_, result)) = last.as_ref().filter(|(number, _)| *number > arrived) {
            return result.clone();
        }

        let number = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
        let result = round.await;
        *last = Some((number, result.clone()));
        result
    }
}

/// A process-wide notifier that wakes receives whose rights have changed. It spans all partitions, because a caller's
/// account may be in a different partition than the queue.
#[derive(Debug)]
pub(crate) struct RightChanges {
    /// Number of changes so far. Each change is in force before it is counted.
    changes: AtomicU64,
    buckets: Box<[Bucket]>,
}

#[derive(Debug, Default)]
struct Bucket {
    /// Sequence number of the bucket's last change.
    changed: AtomicU64,
    waiting: Notify,
    /// Lock held while one receive rechecks its right, so that other tasks can run between two rechecks.
    rechecking: Mutex<()>,
}

impl Default for RightChanges {
    fn default() -> Self {
        Self {
            changes: AtomicU64::new(0),
            buckets: (0..BUCKETS).map(|_| Bucket::default()).collect(),
        }
    }
}

impl RightChanges {
    /// Waits until `has_changed` is true: rights have changed in the bucket of either account since the change counter
    /// was `seen`.
    pub(crate) async fn changed(&self, accounts: &[TenantId; 2], seen: u64) {
        // Subscribe before checking, so that no notification is missed in between.
        let listen = |at: usize| self.buckets[bucket(accounts[at])].waiting.notified();
        let mut caller_changed = pin!(listen(0));
        let mut owner_changed = pin!(listen(1));

        if !self.has_changed(*accounts, seen) {
            poll_fn(|context| match caller_changed.as_mut().poll(context) {
                Poll::Pending if accounts[0] != accounts[1] => owner_changed.as_mut().poll(context),
                polled @ (Poll::Pending | Poll::Ready(())) => polled,
            })
            .await;
        }
    }

    /// Acquires the lock that lets only one receive at a time recheck its permission. All accounts in `owner`'s bucket
    /// share the lock.
    pub(crate) async fn recheck_turn(&self, owner: TenantId) -> MutexGuard<'_, ()> {
        self.buckets[bucket(owner)].rechecking.lock().await
    }

    /// Returns the number of changes so far.
    pub(crate) fn seen(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// Returns whether rights have changed in the bucket of either account since the change counter was `seen`.
    pub(crate) fn has_changed(&self, accounts: [TenantId; 2], seen: u64) -> bool {
        let is_new = |account| self.buckets[bucket(account)].changed.load(Ordering::Acquire) > seen;
        accounts.into_iter().any(is_new)
    }
}

const fn bucket(account: TenantId) -> usize {
    (account.as_u64() % BUCKETS as u64) as usize
}
