//! The owner of one partition, as a plain state machine: requests and the time go in, and a journal entry and replies
//! come out. The owner has no thread, clock or file, so the simulator can run many owners on one thread.
//!
//! [`Owner::step`] turns requests into the commands of one batch, without applying anything (`step.rs`).
//! [`Owner::commit`] applies the batch once the journal reports it as durable, and only then do the clients get their
//! replies (`applied.rs`). Several batches may be in flight. An owner that is not the leader rejects requests
//! (`leading.rs`), and applies the entries that the leader proposed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use admission::Meters;
use journal::LogLocation;
use queue_core::{Command, EntryEncoder, Partition, PartitionSnapshot, PayloadId, QueueError, Tenants};
use types::{BASELINE, LogIndex, QueueId, QueueKey, Slot, TenantId, Timestamp, TopicKey, WallTime, limits};

use crate::capacity::{Capacity, CapacityWaits, HeldLimits, State};
use crate::deliveries::{Deliveries, JobWaits, TopicTally};
use crate::encryption::{Encryption, Keyring};
use crate::owner::agreement::Checkpoint;
use crate::owner::batch::{Batches, Origin};
use crate::owner::job_log::JobLog;
use crate::owner::observer::{Commit, JobCount};
use crate::owner::schedule_clock::ScheduleClock;
use crate::owner::state_clock::OwnerClock;
use crate::owner::ticker::Ticker;
use crate::owner::view_cache::ViewCache;
use crate::protocol::{ReadRequest, Reply, TakenMessage};
use crate::scheduler::Scheduler;
use crate::store::{Contents, ContentsSnapshot, Copies, RecoveredPartition};

/// A reading of both clocks of the machine.
#[derive(Debug, Clone, Copy)]
pub struct ClockSample {
    /// Time since some fixed instant.
    pub monotonic: Duration,
    /// Time of day.
    pub wall: WallTime,
}

/// The minimum waits that SQS enforces between certain queue operations. An operator can relax them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Seconds before a deleted queue's name can be used again.
    pub deleted_name_wait_seconds: u32,
    /// Seconds between two purges of one queue.
    pub purge_wait_seconds: u32,
}

impl Limits {
    /// The waiting periods that SQS enforces.
    pub const STRICT: Self = Self {
        deleted_name_wait_seconds: limits::DELETED_NAME_WAIT_SECONDS,
        purge_wait_seconds: limits::PURGE_WAIT_SECONDS,
    };
    /// No waiting periods.
    pub const RELAXED: Self = Self {
        deleted_name_wait_seconds: 0,
        purge_wait_seconds: 0,
    };
}

/// The output of a step or a commit.
#[derive(Debug)]
pub struct Turn<R> {
    /// The replies to send, each with its destination.
    pub replies: Vec<(R, Reply)>,
    /// Counters of the committed batches, for metrics.
    pub commit: Commit,
    /// Job events, for metrics.
    pub jobs: Vec<JobCount>,
    /// Queues whose access policy changed, each with the text of the new policy, or `None` if the policy was removed.
    pub policies: Vec<(QueueKey, Option<Arc<str>>)>,
    /// Topics that may have changed.
    pub topics: Vec<TopicKey>,
    /// Accounts whose topics may have moved to or from another partition.
    pub accounts: Vec<TenantId>,
    /// Contents of newly published messages, each with its topic.
    pub published: Vec<(TopicKey, Arc<[u8]>)>,
    /// Whether the keys that seal receipt handles have changed.
    pub has_new_seal_keys: bool,
    /// Whether the operator settings or the placement table have changed.
    pub has_new_operations: bool,
    /// Hashes of this node's state, for comparison with the other nodes.
    pub checkpoints: Vec<Checkpoint>,
    /// States to hash for comparison, each with the index of its last entry.
    pub states: Vec<(LogIndex, PartitionSnapshot)>,
}

impl<R> Default for Turn<R> {
    fn default() -> Self {
        Self {
            replies: Vec::new(),
            commit: Commit::default(),
            jobs: Vec::new(),
            policies: Vec::new(),
            topics: Vec::new(),
            accounts: Vec::new(),
            published: Vec::new(),
            has_new_seal_keys: false,
            has_new_operations: false,
            checkpoints: Vec::new(),
            states: Vec::new(),
        }
    }
}

/// The owner of one partition: holds the state, builds the entries, and applies them. `R` is the destination of a
/// reply.
#[derive(Debug)]
pub struct Owner<R> {
    pub(super) partition: Partition,
    pub(super) contents: Contents,
    /// The last entry applied.
    pub(super) index: LogIndex,
    /// The wall-clock time of the last applied entry.
    pub(super) last_wall: WallTime,
    /// See [`RecoveredPartition::replays_old_rules`].
    pub(super) replays_old_rules: bool,
    /// Queues that have an access policy.
    pub(super) with_policy: BTreeMap<QueueId, QueueKey>,
    pub(super) limits: Limits,
    pub(super) capacity: Capacity,
    pub(super) scheduler: Scheduler<R>,
    pub(super) deliveries: Deliveries<R>,
    pub(super) job_waits: JobWaits<R>,
    /// Whether this owner is the leader, and so may propose entries and serve reads.
    pub(super) leads: bool,
    /// Whether the leader must neither reply nor propose until the journal has confirmed its leadership again.
    pub(super) is_paused: bool,
    pub(super) clock: OwnerClock,
    /// The latest monotonic time that was passed to the owner.
    pub(super) monotonic: Duration,
    /// Both clocks at the last step.
    pub(super) stepped: ClockSample,
    /// Earliest time at which an idle partition is woken to remove expired messages.
    pub(super) cleanup_from: Timestamp,
    /// Monotonic time until which the owner proposes no commands of its own, because the journal has just rejected a
    /// batch.
    pub(super) quiet_until: Duration,
    pub(super) batches: Batches<R>,
    /// Deferred reads, each waiting for the timers that were due when the read arrived.
    pub(super) reads: Vec<(ReadRequest, R, Timestamp)>,
    pub(super) shown: ViewCache,
    pub(super) job_log: JobLog,
    pub(super) topic_tally: TopicTally,
    pub(super) ticker: Ticker,
    pub(super) capacity_waits: CapacityWaits,
    pub(super) schedule_clock: ScheduleClock,
    /// The account settings, as stored in the first partition. `None` in the first partition itself.
    pub(super) accounts: Option<Arc<Tenants>>,
    /// The data keys, used to encrypt the jobs that schedules create.
    pub(crate) keyring: Arc<Keyring>,
    /// Whether this partition still awaits its id space, the range from which it allocates ids. Always false in the
    /// first partition.
    pub(crate) lacks_id_space: bool,
    /// Whether this is the first partition, and other partitions have yet to be added to the placement table.
    pub(crate) lacks_partitions: bool,
}

impl<R> Owner<R> {
    /// Creates a leading owner for a recovered partition, without limits on the accounts' usage. The state clock
    /// continues from its last time.
    pub fn new(recovered: RecoveredPartition, limits: Limits, now: ClockSample) -> Self {
        let capacity = Capacity::new(HeldLimits::NONE, Arc::default(), Meters::default());
        Self::with(recovered, limits, now, capacity, Deliveries::new(None, None))
    }

    /// Creates the owner of a recovered partition as part of a running broker.
    pub(crate) fn with(
        recovered: RecoveredPartition,
        limits: Limits,
        now: ClockSample,
        capacity: Capacity,
        deliveries: Deliveries<R>,
    ) -> Self {
        Self {
            clock: OwnerClock::new(recovered.partition.clock(), now.monotonic),
            with_policy: queues_with_policy(&recovered.partition),
            partition: recovered.partition,
            contents: recovered.contents,
            index: recovered.index,
            last_wall: recovered.last_wall,
            replays_old_rules: recovered.replays_old_rules,
            limits,
            capacity,
            scheduler: Scheduler::default(),
            deliveries,
            job_waits: JobWaits::default(),
            leads: true,
            is_paused: false,
            monotonic: now.monotonic,
            stepped: now,
            cleanup_from: Timestamp::ZERO,
            quiet_until: Duration::ZERO,
            batches: Batches::default(),
            reads: Vec::new(),
            shown: ViewCache::default(),
            job_log: JobLog::default(),
            topic_tally: TopicTally::new(now.wall),
            ticker: Ticker::default(),
            capacity_waits: CapacityWaits::default(),
            schedule_clock: ScheduleClock::default(),
            accounts: None,
            keyring: Arc::new(Keyring::new(Encryption::default())),
            lacks_id_space: false,
            lacks_partitions: false,
        }
    }

    /// Sets the limits on the accounts' usage, for an owner that is driven directly and not by a broker.
    pub fn set_held_limits(&mut self, limits: HeldLimits) {
        self.capacity = Capacity::new(limits, Arc::default(), Meters::default());
    }

    /// Returns the state.
    pub fn partition(&self) -> &Partition {
        &self.partition
    }

    /// Returns the state mutably, for defragmentation. Only entries may change the state's data.
    pub(crate) fn partition_mut(&mut self) -> &mut Partition {
        &mut self.partition
    }

    pub(crate) fn contents(&self) -> &Contents {
        &self.contents
    }

    pub(crate) fn set_cache_bytes(&mut self, bytes: usize) {
        self.contents.set_cache_bytes(bytes);
    }

    pub(crate) fn set_accounts(&mut self, accounts: Arc<Tenants>) {
        self.accounts = Some(accounts);
    }

    /// Returns whether `account` is set, and this partition does not currently serve that account.
    pub(super) fn is_elsewhere(&self, account: Option<TenantId>) -> bool {
        account.is_some_and(|account| !self.partition.serves(account) || self.may_be_unattached(account))
    }

    pub(crate) fn capacity(&self) -> &Capacity {
        &self.capacity
    }

    /// Returns the admission control, together with the view of the state that it measures.
    pub(crate) fn capacity_mut(&mut self) -> (&mut Capacity, State<'_>) {
        let partition = &self.partition;
        let contents = &self.contents;
        let now = self.clock.now(self.monotonic);
        (
            &mut self.capacity,
            State {
                partition,
                contents,
                now,
            },
        )
    }

    pub(crate) fn scheduler(&self) -> &Scheduler<R> {
        &self.scheduler
    }

    pub(crate) fn scheduler_mut(&mut self) -> &mut Scheduler<R> {
        &mut self.scheduler
    }

    pub(crate) fn leads(&self) -> bool {
        self.leads
    }

    /// Returns whether the state has reached the lowest feature level at which requests are served.
    pub(crate) fn has_baseline(&self) -> bool {
        self.partition.level() >= BASELINE
    }

    /// Returns whether the state has reached the baseline, but a restart would still begin below the baseline.
    pub(crate) fn awaits_raised_snapshot(&self) -> bool {
        self.replays_old_rules && self.has_baseline()
    }

    /// Records that a snapshot at the baseline or above is durable.
    pub(crate) fn record_raised_snapshot(&mut self) {
        self.replays_old_rules = false;
    }

    /// Returns the last entry that was applied.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the wall time of the last entry that was applied.
    pub fn last_wall(&self) -> WallTime {
        self.last_wall
    }

    /// Returns the state clock at a monotonic time, and never a time before the last entry.
    pub(crate) fn at(&self, monotonic: Duration) -> Timestamp {
        self.clock.now(monotonic).max(self.partition.clock())
    }

    /// Returns the number of parked receives and waits for jobs.
    pub fn parked(&self) -> usize {
        self.deliveries.parked().len() + self.job_waits.len()
    }

    /// Returns the number of batches without an outcome.
    pub fn batches(&self) -> usize {
        self.batches.len()
    }

    /// Sets the maximum number of batches in flight.
    pub fn allow_batches(&mut self, max: usize) {
        self.batches.set_max(max);
    }

    /// Records that applying the batches since the last call took from `began` to `now`, in monotonic time. The
    /// duration determines the size of the next batches.
    pub fn applying_took(&mut self, began: Duration, now: Duration) {
        self.scheduler
            .applying_took(began, now, self.deliveries.polls_ended());
    }

    /// Returns the accounts whose requests are held back from the next batch.
    pub(super) fn paused(&self) -> BTreeSet<TenantId> {
        if !self.leads || self.deliveries.polls_ended() {
            return BTreeSet::new();
        }
        let paused = self.scheduler.pauses(self.monotonic).map(|(account, _)| account);
        paused.chain(self.batches.heavy_accounts()).flatten().collect()
    }

    /// Returns whether [`Self::step`] may be called: either another batch is allowed, or the owner is not the leader
    /// and only rejects requests.
    pub fn may_step(&self) -> bool {
        (self.batches.has_room() && !self.is_paused) || !self.leads
    }

    /// Returns whether requests that did not fit into the last batch are ready for the next batch.
    pub fn is_behind(&self) -> bool {
        !self.scheduler.is_empty() && self.may_step() && self.scheduler.has_ready(&self.paused())
    }

    /// Undoes a receive whose response did not reach its client. The messages are given back in the next batch.
    pub fn give_back(&mut self, messages: &[TakenMessage]) {
        let handles = messages.iter().map(|message| message.delivery.handle);
        self.deliveries.give_back(handles.collect());
    }

    /// Replies to the waiting requests whose deadline has passed.
    pub(crate) fn end_waits(&mut self, now: ClockSample, turn: &mut Turn<R>) {
        self.deliveries.expire(now.monotonic, &mut turn.replies);
        if !self.job_waits.is_empty() {
            self.end_job_waits(now.monotonic, turn);
        }
    }

    /// Publishes this partition's usage to the other partitions of the process and to the metrics.
    pub(crate) fn publish_totals(&mut self) {
        let polls = self.parked() as u64;
        let (capacity, state) = self.capacity_mut();
        capacity.publish(state, polls);
    }

    /// Takes a snapshot of state and contents; both share memory with the owner.
    pub fn snapshot(&self) -> (PartitionSnapshot, ContentsSnapshot) {
        (self.partition.snapshot(), self.contents.snapshot())
    }

    /// Returns whether a slot still holds this content, in this segment.
    pub(crate) fn holds(&self, slot: Slot, id: PayloadId, segment: u32) -> bool {
        let payload = self.partition.payload(slot).filter(|payload| payload.id == id);
        let stored = payload.and_then(|payload| self.contents.stored(slot, payload.content_bytes));
        stored.is_some_and(|stored| stored.place.segment == segment)
    }

    /// Drops this node's copy of each content for which `is_needed` returns false. Returns the number of slots that
    /// lost their content. The messages stay in the state.
    pub(crate) fn drop_contents(&mut self, is_needed: impl Fn(PayloadId) -> bool) -> u64 {
        let state = self.partition.snapshot();
        let mut dropped = 0;
        for slot in (0..).map(Slot).take(state.slots()) {
            if let Some((id, bytes)) = state.content(slot)
                && self.contents.stored(slot, bytes).is_some()
                && !is_needed(id)
            {
                self.contents.clear(slot, bytes);
                dropped += 1;
            }
        }
        dropped
    }

    /// Records that contents were copied to a new position in the log.
    pub(crate) fn copied(&mut self, copies: &[u8], place: LogLocation) {
        let copies = Copies::decode(copies).expect("copies are read as they were written");
        copies.take(&self.partition, &mut self.contents, place);
    }

    /// Adds a command to the open batch.
    pub(super) fn push(&mut self, mut command: Command, origin: Origin<R>, encoder: &mut EntryEncoder<'_>) {
        let earlier = self.batches.unapplied();
        let now = self.at(self.monotonic);
        self.deliveries
            .propose(&mut command, earlier, &self.partition, now);
        encoder.push(&command);
        self.batches.add(command, origin);
    }
}

pub(super) fn queues_with_policy(partition: &Partition) -> BTreeMap<QueueId, QueueKey> {
    let queues = partition
        .queues()
        .filter(|queue| queue.attributes().policy.is_some());
    queues.map(|queue| (queue.id(), queue.key().clone())).collect()
}

pub(super) fn elsewhere() -> Reply {
    Reply::Refused(QueueError::Elsewhere)
}

pub(super) fn missing() -> Reply {
    Reply::Refused(QueueError::NoSuchQueue)
}
