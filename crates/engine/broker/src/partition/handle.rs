//! The state that the reactors and the commit thread of one partition share.

mod departures;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::RwLock;
use queue_core::{Command, DeploymentKeys, Handle, Operations, Partition};
use tokio::runtime;
use tokio::sync::{Mutex, MutexGuard, Notify};
use tokio::time::{Instant, sleep_until, timeout};
use types::{LogIndex, PartitionId, QueueId, Timestamp};

use self::departures::Departures;
use crate::capacity::{DiskStatus, WriteScope};
use crate::deliveries::{ArrivedAnswers, ForwardedReceives, UnconfirmedTakes};
use crate::owner::{ClockSample, SharedClock};
use crate::partition::inbox::Inbox;
use crate::partition::options::BrokerOptions;
use crate::partition::policies::Policies;
use crate::partition::resources::Resources;
use crate::partition::rights::Rights;
use crate::partition::seal::{Sealer, Seals};
use crate::partition::stall::Stall;
use crate::partition::topic_table::TopicTable;
use crate::protocol::{BrokerError, Forwarder, Input, Leader, ReplyTo, Request, WaiterId, encode_request};
use crate::store::Progress;

/// Time for which a follower batches delivery confirmations before sending them to the leader.
const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum time that advancing the clock waits for delivery confirmations.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(1);
/// Maximum time that a forwarded request waits for a paused owner (one that has briefly stopped leading) to resume.
const PAUSE_WAIT: Duration = Duration::from_secs(1);
/// Interval at which a request that waits for a paused owner checks whether the term has ended instead.
const PAUSE_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The lifecycle status of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// The broker is replaying the journal, and accepts no requests.
    Recovering,
    /// The broker is serving requests.
    Serving,
    /// The broker is finishing the accepted requests. Receives no longer wait.
    Stopping,
    /// The broker has stopped, cleanly or because the journal failed.
    Stopped,
}

impl Status {
    const ALL: [Self; 4] = [Self::Recovering, Self::Serving, Self::Stopping, Self::Stopped];
}

/// The callers' view of a partition: the inbox, status flags, and the tables that commit turns publish.
#[derive(Debug)]
pub(crate) struct PartitionHandle {
    id: PartitionId,
    pub(super) resources: Arc<Resources>,
    pub(super) options: BrokerOptions,
    pub(super) inbox: Inbox<ReplyTo>,
    pub(super) seals: Seals,
    pub(super) policies: Policies,
    pub(super) topics: Arc<TopicTable>,
    operations: RwLock<Operations>,
    /// Id of the data key for new contents, or `u64::MAX` while there is no key.
    data_key: AtomicU64,
    key_turn: Mutex<()>,
    /// The kinds of write for which the storage has free space.
    pub(super) disk: DiskStatus,
    pub(super) rights: Rights,
    pub(super) progress: Arc<Progress>,
    pub(super) stall: Stall,
    pub(super) forwarded: Arc<ForwardedReceives>,
    pub(super) unconfirmed: Arc<UnconfirmedTakes>,
    arrived: ArrivedAnswers,
    /// The state clock as it was after the last turn.
    pub(super) clock: SharedClock,
    /// Feature level of the published state; 0 while this node has no state.
    level: AtomicU32,
    /// Whether a follower has reported since the last turn that it is behind.
    pub(super) is_follower_behind: AtomicBool,
    /// The lowest free memory that any follower has reported since the commit thread last read this field.
    pub(super) follower_memory_left: AtomicU64,
    /// Whether this node is the leader, as of the last turn.
    leads: AtomicBool,
    /// Whether the owner is paused, as of the last turn. A paused owner is not leading, but will probably lead again
    /// shortly.
    pub(super) is_paused: AtomicBool,
    /// Whether a new history (a marker of lost or restored data) was requested, and no turn as the leader has handled
    /// the request yet.
    pub(super) wants_history: AtomicBool,
    role_changed: Notify,
    departures: Departures,
    last_waiter: AtomicU64,
    status: AtomicU8,
    /// Whether this node has caught up with the leader since the partition was opened. Always true on a single node.
    has_caught_up: AtomicBool,
    /// Whether this node cannot follow the log while another node serves the partition.
    is_cut_off: AtomicBool,
    /// Whether the process has released the partition.
    is_released: AtomicBool,
    releasing: Notify,
}

impl PartitionHandle {
    pub(super) fn new(id: PartitionId, resources: Arc<Resources>, options: BrokerOptions) -> Self {
        Self {
            inbox: Inbox::new(options.inbox, options.kick_on_push, options.meters.clone()),
            seals: Seals::default(),
            policies: Policies::default(),
            topics: Arc::new(TopicTable::new(
                id,
                resources.directory.clone(),
                resources.keyring.clone(),
            )),
            operations: RwLock::default(),
            data_key: AtomicU64::new(u64::MAX),
            key_turn: Mutex::default(),
            disk: DiskStatus::default(),
            rights: Rights::new(resources.right_changes.clone()),
            progress: Arc::default(),
            stall: Stall::default(),
            forwarded: Arc::default(),
            unconfirmed: Arc::default(),
            arrived: ArrivedAnswers::default(),
            clock: SharedClock::default(),
            level: AtomicU32::new(0),
            is_follower_behind: AtomicBool::new(false),
            follower_memory_left: AtomicU64::new(u64::MAX),
            leads: AtomicBool::new(false),
            is_paused: AtomicBool::new(false),
            wants_history: AtomicBool::new(false),
            role_changed: Notify::new(),
            departures: Departures::default(),
            last_waiter: AtomicU64::new(0),
            status: AtomicU8::new(Status::Recovering as u8),
            has_caught_up: AtomicBool::new(options.forwarder.is_none()),
            is_cut_off: AtomicBool::new(false),
            is_released: AtomicBool::new(false),
            releasing: Notify::new(),
            id,
            resources,
            options,
        }
    }

    pub(crate) const fn id(&self) -> PartitionId {
        self.id
    }

    pub(crate) fn resources(&self) -> &Resources {
        &self.resources
    }

    pub(crate) const fn options(&self) -> &BrokerOptions {
        &self.options
    }

    pub(crate) const fn inbox(&self) -> &Inbox<ReplyTo> {
        &self.inbox
    }

    pub(crate) const fn policies(&self) -> &Policies {
        &self.policies
    }

    pub(crate) const fn topics(&self) -> &Arc<TopicTable> {
        &self.topics
    }

    pub(crate) fn operations(&self) -> Operations {
        self.operations.read().clone()
    }

    pub(crate) fn sealing(&self) -> Arc<DeploymentKeys> {
        let operations = self.operations.read();
        operations.sealing.clone()
    }

    /// Returns the id of the data key for new contents.
    pub(crate) fn data_key(&self) -> Option<u32> {
        self.data_key.load(Ordering::Acquire).try_into().ok()
    }

    /// Acquires the lock that lets only one request at a time create or copy this partition's first data key.
    pub(crate) async fn key_turn(&self) -> MutexGuard<'_, ()> {
        self.key_turn.lock().await
    }

    /// Adds a partition's data keys to the keyring. Only the first partition's keys determine whether this node counts
    /// as locked, meaning unable to decrypt.
    pub(super) fn learn_keys(&self, partition: &Partition) {
        let keyring = &self.resources.keyring;
        let sealing = &partition.operations().sealing;
        if self.id == PartitionId::FIRST {
            keyring.follow(sealing);
        } else {
            keyring.learn(sealing);
        }
    }

    /// Publishes the operators' settings as of `entry`. Accounts, access keys and the placement are taken only from the
    /// first partition.
    pub(super) fn publish_operations(&self, partition: &Partition, entry: LogIndex) {
        let operations = partition.operations();

        // Update the keyring first, so that every key in the published state is usable.
        self.learn_keys(partition);
        let current = operations.sealing.current().map_or(u64::MAX, |key| key.id.into());
        self.data_key.store(current, Ordering::Release);
        *self.operations.write() = operations.clone();

        if self.id == PartitionId::FIRST {
            self.resources.directory.follow(partition);
            self.options.observer.operated(operations);
            self.rights.follow(operations, entry);
        }
    }

    pub(crate) fn writable(&self) -> WriteScope {
        self.disk.writable(self.monotonic())
    }

    pub(crate) const fn rights(&self) -> &Rights {
        &self.rights
    }

    pub(crate) fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Returns the signer and verifier of receipt handles, or `None` until its key (the first seal key) arrives with
    /// the log.
    pub(crate) fn sealer(&self) -> Option<Arc<Sealer>> {
        self.seals.get()
    }

    /// Returns the forwarder, or `None` on a single node.
    pub(crate) fn forwarder(&self) -> Option<&dyn Forwarder> {
        self.options.forwarder.as_deref()
    }

    pub(crate) fn level(&self) -> u32 {
        self.level.load(Ordering::Acquire)
    }

    /// Publishes the state's feature level. Call this before publishing the rest of the state, and before waking
    /// requests that wait for the state.
    pub(super) fn publish_level(&self, partition: &Partition) {
        self.level.store(partition.level(), Ordering::Release);
    }

    pub(crate) fn status(&self) -> Status {
        Status::ALL[usize::from(self.status.load(Ordering::Acquire))]
    }

    /// Advances to a later status. An earlier status is ignored.
    pub(crate) fn advance(&self, to: Status) {
        self.status.fetch_max(to as u8, Ordering::AcqRel);
    }

    pub(crate) fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Acquire)
    }

    pub(crate) fn request_new_history(&self) {
        self.wants_history.store(true, Ordering::Release);
        self.inbox.nudge();
    }

    pub(crate) fn set_caught_up(&self) {
        self.has_caught_up.store(true, Ordering::Release);
    }

    /// Fails if the partition has not caught up since it was opened, and so has only its last snapshot or no state at
    /// all.
    pub(crate) fn require_state(&self) -> Result<(), BrokerError> {
        match self.status() {
            Status::Recovering => Err(self.explain(BrokerError::Recovering)),
            Status::Serving if !self.has_caught_up() => Err(self.explain(BrokerError::NoLeader)),
            Status::Serving | Status::Stopping | Status::Stopped => Ok(()),
        }
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_cut_off.load(Ordering::Relaxed)
    }

    pub(crate) fn set_cut_off(&self, is_cut_off: bool) {
        self.is_cut_off.store(is_cut_off, Ordering::Relaxed);
    }

    /// Returns whether this node has the partition's state and keeps that state up to date.
    pub(crate) fn is_usable(&self) -> bool {
        self.status() != Status::Recovering && (self.has_caught_up() || self.leads()) && !self.is_cut_off()
    }

    /// Rejects every new request. The commit thread exits once it has responded to the accepted requests.
    pub(crate) fn stop(&self) {
        self.advance(Status::Stopping);
        self.inbox.close();
    }

    /// Stops the partition while the process keeps running.
    pub(crate) fn release(&self) {
        self.is_released.store(true, Ordering::Release);
        self.releasing.notify_waiters();
        self.stop();
    }

    pub(crate) fn is_released(&self) -> bool {
        self.is_released.load(Ordering::Acquire)
    }

    pub(crate) async fn released(&self) {
        // Subscribe before checking, so that no notification is missed in between.
        let releasing = self.releasing.notified();
        if !self.is_released() {
            releasing.await;
        }
    }

    /// Replaces a generic unavailability error with an error that names this partition, if the partition was released
    /// or there are several partitions.
    pub(crate) fn explain(&self, error: BrokerError) -> BrokerError {
        let is_away = matches!(error, BrokerError::NoLeader | BrokerError::Recovering);
        if self.is_released() && (is_away || error == BrokerError::Stopping) {
            BrokerError::NotHeld(self.id)
        } else if is_away && self.resources.directory.is_partitioned() {
            BrokerError::Unavailable(self.id)
        } else {
            error
        }
    }

    pub(crate) fn leads(&self) -> bool {
        self.leads.load(Ordering::Acquire)
    }

    pub(super) fn set_leads(&self, leads: bool) {
        if self.leads.swap(leads, Ordering::AcqRel) != leads {
            self.role_changed.notify_waiters();
        }
    }

    /// Returns the current leader, without involving the commit thread. Returns `None` if no leader is known, or if
    /// this node is the leader but its commit turn is stalled.
    pub(crate) fn leader(&self) -> Option<Leader> {
        let leader = self.forwarder()?.leader();
        leader.filter(|leader| *leader != Leader::Own || !self.is_stalled())
    }

    /// Records the current leader. If this node has lost leadership and the commit thread has not noticed, stops
    /// routing requests to the local owner.
    pub(crate) fn check_leader(&self) {
        self.departures.record_check(self.leader());
        if self.leads() && self.has_left(Leader::Own) {
            self.set_leads(false);
            // Trigger a turn, which restores the `leads` flag if this node has become the leader again by now.
            self.inbox.nudge();
        }
    }

    /// Returns whether a node lost leadership so long ago that no more responses are expected from that node.
    pub(crate) fn has_left(&self, leader: Leader) -> bool {
        self.departures.is_gone(leader) && self.leader() != Some(leader)
    }

    /// Waits until [`Self::has_left`] returns true.
    pub(crate) async fn departure(&self, leader: Leader) {
        loop {
            // Subscribe before checking, so that no notification is missed in between.
            let next = self.departures.next();
            if self.has_left(leader) {
                return;
            }
            next.await;
        }
    }

    /// Sleeps for `longest`, or until this node gains or loses leadership.
    pub(crate) async fn pause(&self, longest: Duration) {
        drop(timeout(longest, self.role_changed.notified()).await);
    }

    /// Returns whether this node is the leader, after waiting briefly for a paused owner to resume. Without the wait,
    /// an owner that pauses often would reject almost every retry that arrives over a slow link.
    pub(crate) async fn leads_after_pause(&self) -> bool {
        if self.is_paused.load(Ordering::Acquire) {
            let resumed = async {
                while !self.leads() && self.is_paused.load(Ordering::Acquire) {
                    self.pause(PAUSE_CHECK_INTERVAL).await;
                }
            };
            // Boxed, so that the future of each forwarded request stays small.
            Box::pin(timeout(PAUSE_WAIT, resumed)).await.unwrap_or_default();
        }
        self.leads()
    }

    /// Waits until this node has applied and published the log up to `entry`.
    pub(crate) async fn applied(&self, entry: LogIndex) {
        if let Some(forwarder) = self.forwarder()
            && !self.rights.has_applied(entry)
        {
            forwarder.hurry();
            self.rights.applied(entry).await;
        }
    }

    pub(crate) fn monotonic(&self) -> Duration {
        self.options.clock.monotonic()
    }

    pub(crate) fn now(&self) -> ClockSample {
        ClockSample {
            monotonic: self.monotonic(),
            wall: self.options.clock.wall(),
        }
    }

    /// Returns the state clock's time, or `None` before the first turn.
    pub(crate) fn time(&self) -> Option<Timestamp> {
        self.clock.now(self.monotonic(), self.leads())
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.stall.lasted(self.monotonic()).is_some()
    }

    pub(crate) fn next_waiter(&self) -> WaiterId {
        WaiterId(self.last_waiter.fetch_add(1, Ordering::Relaxed))
    }

    /// Sends a fire-and-forget request to this node's owner.
    pub(crate) fn notify_owner(&self, request: Request) {
        if self.inbox.push(Input { request, reply: None }).is_ok() {
            self.inbox.kick();
        }
    }

    /// Sends a fire-and-forget request to the leader. The request can be lost, for example if there is no leader for a
    /// while or this owner has stopped. The leases that the request would have released then run to their end.
    pub(crate) fn notify_leader(&self, request: Request) {
        match self.forwarder() {
            Some(forwarder) if !self.leads() => forwarder.notify_leader(encode_request(&request).into()),
            _ => self.notify_owner(request),
        }
    }

    /// Records a follower's report, which needs no commit turn. Returns whether `request` was such a report.
    pub(crate) fn record_report(&self, request: &Request) -> bool {
        if let Request::Undelivered { waiter } = request {
            self.give_back(self.forwarded.undelivered(*waiter, self.monotonic()));
        } else if let Request::Delivered { waiters } = request {
            self.unconfirmed.remove(&self.forwarded.delivered(waiters));
        } else if let Request::MemoryLeft { bytes } = request {
            self.follower_memory_left.fetch_min(*bytes, Ordering::Relaxed);
        } else if *request == Request::Behind {
            self.is_follower_behind.store(true, Ordering::Relaxed);
        } else {
            return false;
        }
        true
    }

    /// Records that messages are being sent to the node that forwarded the receive with the id `waiter`.
    pub(crate) fn record_answer(&self, waiter: WaiterId, handles: Vec<Handle>) {
        if waiter == WaiterId::NONE {
            // No node will confirm the delivery, so treat the messages as delivered.
            self.unconfirmed.remove(&handles);
        } else {
            self.give_back(self.forwarded.answered(waiter, handles, self.monotonic()));
        }
    }

    /// Waits until the responses in flight are confirmed as delivered.
    ///
    /// A client gets its response before the confirmation arrives here. Without this wait, a test client could advance
    /// the clock past the end of the lease first, and its receive would not be counted.
    pub(crate) async fn await_confirmations(&self) {
        let pending = self.unconfirmed.pending();
        let deadline = Instant::now() + CONFIRMATION_WAIT;
        while self.unconfirmed.has_any(&pending) && Instant::now() < deadline {
            sleep_until(Instant::now() + CONFIRMATION_INTERVAL).await;
        }
    }

    /// Records that a receive's response has reached the client. If the receive was forwarded with the id `waiter`, the
    /// leader is notified, in one batch with the confirmations of the next few milliseconds.
    pub(crate) fn confirm(self: &Arc<Self>, waiter: WaiterId, handles: &[Handle]) {
        if waiter == WaiterId::NONE {
            return self.unconfirmed.remove(handles);
        }
        if !self.arrived.add(waiter) {
            return;
        }

        let partition = self.clone();
        let notify = move || {
            let waiters = partition.arrived.take();
            partition.notify_leader(Request::Delivered { waiters });
        };

        match runtime::Handle::try_current() {
            Ok(runtime) => {
                runtime.spawn(async move {
                    sleep_until(Instant::now() + CONFIRMATION_INTERVAL).await;
                    notify();
                });
            }
            Err(_) => notify(),
        }
    }

    /// Tells the leader to undo the receives of these messages, which makes the messages visible again.
    pub(crate) fn give_back(&self, handles: impl IntoIterator<Item = Handle>) {
        self.send_release(handles.into_iter().collect(), |queue, handles| {
            Command::GiveBack { queue, handles }
        });
    }

    /// Tells the leader to keep these messages hidden until their leases end, without counting the receive.
    pub(crate) fn withhold(&self, handles: Vec<Handle>) {
        self.send_release(handles, |queue, handles| Command::Withhold { queue, handles });
    }

    fn send_release(&self, handles: Vec<Handle>, command: impl FnOnce(QueueId, Vec<Handle>) -> Command) {
        if let Some(queue) = handles.first().map(|handle| handle.queue) {
            self.notify_leader(Request::Release(command(queue, handles)));
        }
    }
}
