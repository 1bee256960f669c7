//! The bounded queue of requests for a partition's owner. A commit turn takes all waiting requests at once, as the next
//! batch.
//!
//! A *kick* wakes the commit thread if there is work. A *nudge* wakes the commit thread unconditionally.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use admission::{Meters, Resource, Rule};
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::timeout;
use types::TenantId;

use crate::protocol::{BrokerError, Input, Reply};
use crate::scheduler::{Wait, WaitingLoad};

/// Limits on the requests that wait for the commit thread. Requests beyond the limits get a retryable error.
#[derive(Debug, Clone, Copy)]
pub struct InboxLimits {
    /// Maximum number of waiting requests.
    pub requests_max: usize,
    /// Maximum total length of the waiting message contents.
    pub bytes_max: usize,
}

impl Default for InboxLimits {
    fn default() -> Self {
        Self {
            requests_max: 16_384,
            bytes_max: 64 * 1024 * 1024,
        }
    }
}

/// Number of waiting requests at which a commit starts even though the reactors are still busy.
pub(crate) const KICK_REQUESTS: usize = 256;
/// Number of waiting bytes at which a commit starts even though the reactors are still busy.
const KICK_BYTES: u64 = 256 * 1024;
/// Age of the oldest request at which a commit starts even though the reactors are still busy. The commit thread then
/// syncs while the reactors keep reading.
const KICK_AGE: Duration = Duration::from_micros(500);
/// Number of requests between two checks of [`KICK_AGE`]. Reading the clock costs more than the rest of a push.
const REQUESTS_PER_AGE_CHECK: usize = 8;

#[derive(Debug)]
struct State<R> {
    inputs: Vec<Input<R>>,
    /// The number and total size of `inputs`.
    new: WaitingLoad,
    /// Arrival time of the oldest request in `inputs`.
    since: Option<Instant>,
    is_kicked: bool,
    is_closed: bool,
    /// Number of requests that a delayed commit is waiting for.
    wanted: Option<usize>,
    /// Each account's request count and bytes in `inputs`. Computed only once the inbox is full enough for an account
    /// to exceed its share.
    held: Option<BTreeMap<Option<TenantId>, WaitingLoad>>,
    /// Each account's load that the owner has already taken but not yet written.
    taken: BTreeMap<Option<TenantId>, WaitingLoad>,
    /// The sum of `taken`.
    all_taken: WaitingLoad,
}

impl<R> State<R> {
    /// Returns an account's load in the inbox and in the owner's backlog.
    fn held_by(&mut self, tenant: Option<TenantId>) -> WaitingLoad {
        if tenant.is_none() {
            return WaitingLoad::default();
        }

        let held = self.held.get_or_insert_with(|| waiting(&self.inputs));
        let of = |counted: &BTreeMap<_, WaitingLoad>| counted.get(&tenant).copied().unwrap_or_default();
        of(held).plus(of(&self.taken))
    }

    /// Returns whether the batch is so large that more requests would barely lower the commit cost per request.
    fn is_large_batch(&self) -> bool {
        self.inputs.len() >= KICK_REQUESTS || self.new.bytes >= KICK_BYTES
    }

    fn is_short_of_wanted(&self) -> bool {
        self.wanted.is_some_and(|wanted| self.inputs.len() < wanted) && !self.is_large_batch()
    }

    fn is_old(&self) -> bool {
        self.inputs.len().is_multiple_of(REQUESTS_PER_AGE_CHECK)
            && self.since.is_some_and(|since| since.elapsed() >= KICK_AGE)
    }
}

#[derive(Debug)]
pub(crate) struct Inbox<R> {
    state: Mutex<State<R>>,
    kicked: Condvar,
    /// The equivalent of `kicked` for a commit loop that runs as a task.
    kicked_task: Notify,
    /// Signal to the reactor that the first request of a batch has arrived, or that the journal has new events.
    first: Notify,
    /// Whether `inputs` is not empty.
    has_inputs: AtomicBool,
    /// Whether the journal has events that no turn has polled yet.
    has_journal_events: AtomicBool,
    requests: Rule,
    bytes: Rule,
    meters: Meters,
    kick_on_push: bool,
}

impl<R> Inbox<R> {
    pub(super) fn new(limits: InboxLimits, kick_on_push: bool, meters: Meters) -> Self {
        let state = State {
            inputs: Vec::new(),
            new: WaitingLoad::default(),
            since: None,
            is_kicked: false,
            is_closed: false,
            wanted: None,
            held: None,
            taken: BTreeMap::new(),
            all_taken: WaitingLoad::default(),
        };
        Self {
            state: Mutex::new(state),
            kicked: Condvar::new(),
            kicked_task: Notify::new(),
            first: Notify::new(),
            has_inputs: AtomicBool::new(false),
            has_journal_events: AtomicBool::new(false),
            requests: Resource::InboxRequests.rule(limits.requests_max as u64),
            bytes: Resource::InboxBytes.rule(limits.bytes_max as u64),
            meters,
            kick_on_push,
        }
    }

    /// Adds a request, or rejects the request if the inbox is closed or full.
    ///
    /// The commit thread is not woken for every request. Usually the reactor starts the turn once it is idle: see
    /// `driver.rs`.
    pub(crate) fn push(&self, input: Input<R>) -> Result<(), BrokerError> {
        let bytes = input.request.free_bytes();
        let mut state = self.state.lock();
        if state.is_closed {
            return Err(BrokerError::Stopping);
        }

        let tenant = input.request.tenant();
        if !input.request.frees_capacity() {
            self.admit(&mut state, tenant, bytes as u64)?;
        }

        if let Some(held) = &mut state.held {
            held.entry(tenant).or_default().add(&input.request);
        }
        state.new.add(&input.request);
        state.inputs.push(input);
        self.record(&state);

        // Wake the commit thread if the batch is large or old enough. The first request also alerts the reactor.
        let has_gathered = state.wanted.is_some() && !state.is_short_of_wanted();
        if has_gathered {
            state.wanted = None;
            state.is_kicked = false;
        }
        let is_due = self.kick_on_push || has_gathered || state.is_large_batch() || state.is_old();

        if state.since.is_none() {
            state.since = Some(Instant::now());
            self.has_inputs.store(true, Ordering::Release);
            self.first.notify_one();
        }

        if is_due {
            self.wake(state);
        }
        Ok(())
    }

    /// Checks that one more request of `bytes` bytes fits into the inbox and into the account's share.
    fn admit(&self, state: &mut State<R>, tenant: Option<TenantId>, bytes: u64) -> Result<(), BrokerError> {
        let all = state.all_taken.plus(state.new);

        // While the inbox is at most half full, no account can exceed its share, because no account holds more than the
        // free capacity. Per-account counting is therefore needed only when commits fall behind.
        if 2 * (all.requests + 1) <= self.requests.capacity()
            && 2 * (all.bytes + bytes) <= self.bytes.capacity()
        {
            return Ok(());
        }

        let own = state.held_by(tenant);
        let refuse = |resource, shortage| {
            self.meters.count_refusal(resource);
            Err(Reply::from_shortage(shortage, Resource::InboxRequests).into())
        };
        if let Err(shortage) = self.requests.admit(all.requests, own.requests, 1) {
            return refuse(Resource::InboxRequests, shortage);
        }

        match self.bytes.admit(all.bytes, own.bytes, bytes) {
            Err(shortage) if bytes > 0 => refuse(Resource::InboxBytes, shortage),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Reports the inbox's load to the meters.
    fn record(&self, state: &State<R>) {
        let all = state.all_taken.plus(state.new);
        let meters = &self.meters;
        meters.record(Resource::InboxRequests, all.requests, self.requests.capacity());
        meters.record(Resource::InboxBytes, all.bytes, self.bytes.capacity());
    }

    /// Wakes the commit thread if requests or journal events are waiting.
    pub(crate) fn kick(&self) {
        if self.has_inputs.load(Ordering::Acquire) || self.has_journal_events.load(Ordering::Acquire) {
            self.wake(self.state.lock());
        }
    }

    /// Signals that the journal has new events, so that a reactor starts a turn just as for a request.
    pub(crate) fn announce_journal_events(&self) {
        self.has_journal_events.store(true, Ordering::Release);
        self.first.notify_one();
    }

    /// Clears the flag for new journal events. Call this before polling the journal, so that any event that the poll
    /// misses starts another turn.
    pub(crate) fn clear_journal_events(&self) {
        self.has_journal_events.swap(false, Ordering::AcqRel);
    }

    /// Waits for the first request of a batch, or for new journal events.
    pub(crate) async fn first(&self) {
        self.first.notified().await;
    }

    /// Wakes the commit thread even if no request is waiting, because some other state needs attention.
    pub(crate) fn nudge(&self) {
        self.wake(self.state.lock());
    }

    fn wake(&self, mut state: MutexGuard<'_, State<R>>) {
        if !std::mem::replace(&mut state.is_kicked, true) {
            drop(state);
            self.kicked.notify_one();
            self.kicked_task.notify_one();
        }
    }

    /// Blocks until the commit thread is woken, or for at most `longest`. Returns whether the inbox is closed.
    pub(crate) fn sleep(&self, longest: Duration) -> bool {
        let mut state = self.state.lock();
        // Requests that arrived during the last turn wait for their reactor to become idle, but no longer than
        // `KICK_AGE`.
        let longest = if state.inputs.is_empty() {
            longest
        } else {
            longest.min(KICK_AGE)
        };

        if !state.is_kicked && !state.is_closed && !longest.is_zero() {
            let waits = |state: &mut State<R>| !state.is_kicked && !state.is_closed;
            self.kicked.wait_while_for(&mut state, waits, longest);
        }

        state.is_kicked = false;
        state.is_closed
    }

    /// Blocks until enough requests have arrived for a delayed commit, or until the delay ends. Returns the number of
    /// requests in the inbox.
    pub(crate) fn gather(&self, wait: Wait) -> usize {
        let mut state = self.state.lock();
        // Set `is_kicked`, so that idle reactors see a wake-up as already pending and do not wake this thread again.
        state.wanted = Some(wait.requests);
        state.is_kicked = true;

        let waits = |state: &mut State<R>| state.is_short_of_wanted() && !state.is_closed;
        self.kicked.wait_while_for(&mut state, waits, wait.longest);

        // Clearing a pending wake-up is safe, because a turn follows immediately.
        state.wanted = None;
        state.is_kicked = false;
        state.inputs.len()
    }

    /// Waits like [`Inbox::sleep`], but without blocking the thread.
    pub(crate) async fn wait(&self, longest: Duration) -> bool {
        let is_awake = {
            let state = self.state.lock();
            state.is_kicked || state.is_closed
        };
        if !is_awake {
            // A timeout and a kick are handled alike.
            drop(timeout(longest, self.kicked_task.notified()).await);
        }

        let mut state = self.state.lock();
        state.is_kicked = false;
        state.is_closed
    }

    /// Moves all waiting requests into `inputs`. `taken` is the owner's backlog from earlier turns, which still counts
    /// against the limits.
    pub(crate) fn take(&self, inputs: &mut Vec<Input<R>>, taken: BTreeMap<Option<TenantId>, WaitingLoad>) {
        debug_assert!(inputs.is_empty(), "the last batch was taken whole");
        let mut state = self.state.lock();
        std::mem::swap(&mut state.inputs, inputs);

        state.new = WaitingLoad::default();
        state.since = None;
        state.held = None;

        state.all_taken = taken
            .values()
            .copied()
            .fold(WaitingLoad::default(), WaitingLoad::plus);
        state.taken = taken;

        self.record(&state);
        self.has_inputs.store(false, Ordering::Release);
    }

    /// Rejects every new request, and wakes the commit thread for its final turns.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.kicked.notify_all();
        self.kicked_task.notify_one();
    }

    /// Returns whether the inbox rejects new requests.
    pub(crate) fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }

    /// Rejects every new request, and drops the waiting requests, which will never be served.
    pub(crate) fn abandon(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        let inputs = std::mem::take(&mut state.inputs);
        self.has_inputs.store(false, Ordering::Release);
        // Unlock first: dropping a request wakes its client, which may need the lock.
        drop(state);
        drop(inputs);
    }

    /// Returns the number of waiting requests, including the owner's backlog.
    pub(crate) fn len(&self) -> usize {
        let state = self.state.lock();
        state.inputs.len() + usize::try_from(state.all_taken.requests).unwrap_or(usize::MAX)
    }
}

/// Sums the load of `inputs` by account.
fn waiting<R>(inputs: &[Input<R>]) -> BTreeMap<Option<TenantId>, WaitingLoad> {
    let mut held = BTreeMap::<_, WaitingLoad>::new();
    for Input { request, .. } in inputs {
        held.entry(request.tenant()).or_default().add(request);
    }
    held
}

#[cfg(test)]
mod tests {
    use queue_core::Command;

    use super::*;
    use crate::protocol::{ReadRequest, Request};

    #[test]
    fn a_delayed_commit_resumes_when_its_requests_arrive_or_the_inbox_closes() {
        let inbox = Inbox::<()>::new(InboxLimits::default(), false, Meters::default());
        let gather_while = |requests, act: &dyn Fn()| {
            let longest = Duration::from_secs(3_600);
            std::thread::scope(|scope| {
                let inbox = &inbox;
                let gathering = scope.spawn(move || inbox.gather(Wait { requests, longest }));
                while inbox.state.lock().wanted.is_none() {
                    std::thread::yield_now();
                }
                act();
                gathering.join().unwrap()
            })
        };
        let push = |count| {
            for request in vec![Request::Read(ReadRequest::LastEntry); count] {
                inbox.push(Input { request, reply: None }).unwrap();
                inbox.kick();
            }
        };
        assert_eq!(gather_while(3, &|| push(3)), 3);
        assert_eq!(
            gather_while(usize::MAX, &|| push(KICK_REQUESTS - 3)),
            KICK_REQUESTS
        );
        inbox.take(&mut Vec::new(), BTreeMap::new());
        assert_eq!(gather_while(3, &|| inbox.close()), 0);
    }

    #[test]
    fn releases_do_not_count_against_the_capacity_of_the_inbox() {
        let inbox = Inbox::<()>::new(InboxLimits::default(), false, Meters::default());
        let push = |request| inbox.push(Input { request, reply: None });
        for _ in 0..=inbox.requests.capacity() {
            let (queue, handles) = Default::default();
            push(Request::Release(Command::GiveBack { queue, handles })).unwrap();
        }
        assert_eq!(push(Request::Read(ReadRequest::LastEntry)), Ok(()));
    }
}
