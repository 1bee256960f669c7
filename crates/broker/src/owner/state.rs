//! The owner of one partition as a plain state machine: requests and the time go in, an entry to journal and answers
//! come out. It has no thread, no clock and no file, so the simulator runs many of them on one thread.
//!
//! [`Owner::step`] turns requests into the commands of one batch; nothing of it is applied. [`Owner::commit`] applies
//! the batch once the journal says that it is durable, and only then are its clients answered (`applied.rs`). Several
//! batches may be on their way. An owner that does not lead refuses what it is asked (`leading.rs`), and applies what
//! another one proposed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use journal::Place;
use queue_core::{
    COMMAND_BYTES_MAX, Command, EntryEncoder, Handle, Partition, PartitionSnapshot, PayloadId, Publish,
    PublishEntry, Published, QueueError, entry_hash,
};
use types::{LogIndex, QueueId, QueueKey, Slot, TenantId, Term, Timestamp, TopicKey, WallTime, limits};

use crate::capacity::configured_accounts::ConfiguredAccounts;
use crate::capacity::process_memory::ProcessMemory;
use crate::capacity::room::{Footprints, Headroom};
use crate::deliveries::forwarded::ForwardedReceives;
use crate::deliveries::repeated::RepeatedLeases;
use crate::deliveries::unconfirmed::Unconfirmed;
use crate::deliveries::waiters::{Waiter, Waiters};
use crate::owner::agreement::Checkpoint;
use crate::owner::batch::{Batch, Batches, Origin, Pending};
use crate::owner::job_log::JobLog;
use crate::owner::observer::{Commit, JobCount};
use crate::owner::receives::Peek;
use crate::owner::shown::LastShown;
use crate::owner::state_clock::{HeardClock, StateClock};
use crate::protocol::request::{Input, Read, Reply, Request, Taken, WaiterId, Write};
use crate::protocol::share::Pool;
use crate::scheduler::allowance::{Allowance, COMMAND_WORK, TICK_WORK, Work};
use crate::scheduler::backlog::{Backlog, Waiting};
use crate::scheduler::pace::Pace;
use crate::scheduler::unreplicated::Unreplicated;
use crate::store::contents::{Contents, ContentsSnapshot};
use crate::store::copies::Copies;
use crate::store::replay::Recovered;

/// A reading of both clocks of the machine.
#[derive(Debug, Clone, Copy)]
pub struct Now {
    /// Time since some fixed instant.
    pub monotonic: Duration,
    /// Time of day.
    pub wall: WallTime,
}

/// The waits of SQS that an operator can relax.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Seconds before a deleted queue's name can be used again.
    pub deleted_name_wait_seconds: u32,
    /// Seconds between two purges of one queue.
    pub purge_wait_seconds: u32,
}

impl Limits {
    /// The waits of SQS.
    pub const STRICT: Self = Self {
        deleted_name_wait_seconds: limits::DELETED_NAME_WAIT_SECONDS,
        purge_wait_seconds: limits::PURGE_WAIT_SECONDS,
    };
    /// No waits.
    pub const RELAXED: Self = Self {
        deleted_name_wait_seconds: 0,
        purge_wait_seconds: 0,
    };
}

/// How much all accounts may hold together. One that has its share gets no more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeldLimits {
    /// Most queues and topics. Snapshots, peeks and metrics take the commit thread some time for each.
    pub queues_max: u64,
    /// Most deduplication ids, of 64 bytes each. None is forgotten early.
    pub ids_max: u64,
    /// Most bytes of memory for queues and messages, without contents.
    pub memory_max: u64,
    /// Most bytes of memory that the whole process may take.
    pub process_memory_max: u64,
    /// Most bytes of memory for jobs. Beyond it those that ended long ago are forgotten early.
    pub jobs_memory_max: u64,
    /// Others leave room for these accounts before they have a queue.
    pub configured: ConfiguredAccounts,
}

impl HeldLimits {
    /// As much as anybody likes.
    pub const NONE: Self = Self {
        queues_max: u64::MAX,
        ids_max: u64::MAX,
        memory_max: u64::MAX,
        process_memory_max: u64::MAX,
        jobs_memory_max: u64::MAX,
        configured: ConfiguredAccounts::None,
    };
}

/// What came out of a step or commit.
#[derive(Debug)]
pub struct Turn<R> {
    /// Answers, each with the place where it goes.
    pub replies: Vec<(R, Reply)>,
    /// What was committed, for whoever counts.
    pub commit: Commit,
    /// The same for jobs.
    pub jobs: Vec<JobCount>,
    /// Queues whose access policy changed, with the text of the new one.
    pub policies: Vec<(QueueKey, Option<Arc<str>>)>,
    /// Topics that may have changed.
    pub topics: Vec<TopicKey>,
    /// Contents that were published.
    pub published: Vec<(TopicKey, Arc<[u8]>)>,
    /// Whether the keys changed that seal receipt handles.
    pub has_new_seal_keys: bool,
    /// Whether operators have said something new.
    pub has_new_operations: bool,
    /// What this node came to, for comparison with others.
    pub checkpoints: Vec<Checkpoint>,
    /// States to hash for comparison, each as it was after its entry.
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
            published: Vec::new(),
            has_new_seal_keys: false,
            has_new_operations: false,
            checkpoints: Vec::new(),
            states: Vec::new(),
        }
    }
}

/// A batch closes when its entry has so many bytes; one command always fits.
pub(crate) const BATCH_BYTES: usize = 256 * 1024;
/// Receives are taken along with the messages that they wait for until the entry has so many bytes.
pub(crate) const WITH_RECEIVES_BYTES: usize = BATCH_BYTES + COMMAND_BYTES_MAX;

/// An account has only one batch with more work than this on its way.
const HEAVY_WORK: usize = 2 * BATCH_BYTES;

// Whatever a batch is made of, the journal takes its entry: a receive and a tick have less than 1 KiB.
const _: () = assert!(WITH_RECEIVES_BYTES + 1_024 <= journal::ENTRY_BYTES_MAX);

/// Jobs that ended more recently are never forgotten to make room.
const JOBS_KEPT: Duration = Duration::from_secs(3_600);
/// At most so often is an idle partition woken to remove expired messages.
const CLEANUP_SECONDS: u32 = 10;
/// How long the owner leaves a journal alone that refused a batch, with what it proposes by itself.
pub(crate) const QUIET: Duration = Duration::from_millis(100);

/// The owner of one partition.
#[derive(Debug)]
pub struct Owner<R> {
    pub(crate) partition: Partition,
    pub(crate) contents: Contents,
    /// The last entry applied.
    pub(crate) index: LogIndex,
    /// The wall time of that entry.
    pub(crate) last_wall: WallTime,
    pub(crate) clock: StateClock,
    /// The term of the leader whose clock this one follows.
    pub(crate) clock_term: Term,
    /// What was heard of the clock of the node that leads in this term.
    pub(crate) heard_clock: Option<(Term, HeardClock)>,
    /// The clock as the entries of a later leader show it, until that one's own is heard.
    pub(crate) unheard: Option<StateClock>,
    pub(crate) limits: Limits,
    /// Whether this owner may propose, and answer from its state.
    pub(crate) leads: bool,
    /// Whether it did so in the last step.
    pub(crate) serves: bool,
    pub(crate) waiters: Waiters<R>,
    pub(crate) last_arrival: u64,
    /// Receives that were woken: they become commands of the next batch.
    pub(crate) woken: Vec<Waiter<R>>,
    /// Takes to undo or to hide in the next batch: commands that may be given twice.
    pub(crate) releases: Vec<Command>,
    /// What found no room in the last batch.
    pub(crate) backlog: Backlog<R>,
    /// Reads that wait for timers to be applied that were due when they came.
    pub(crate) reads: Vec<(Read, R, Timestamp)>,
    pub(crate) shown: LastShown,
    /// Own entries whose clients were told that nobody knows what became of them, by their hashes. If one is committed after
    /// all, nobody has what it took.
    pub(crate) unanswered: VecDeque<u64>,
    /// Takes whose answers have not arrived yet; none if nobody says what becomes of answers.
    pub(crate) unconfirmed: Option<Arc<Unconfirmed>>,
    /// Whether `unconfirmed` has the takes whose answers were on their way when this owner began to lead.
    pub(crate) knows_earlier_takes: bool,
    /// What was taken for clients of other nodes; none if there are none.
    pub(crate) forwarded: Option<Arc<ForwardedReceives>>,
    pub(crate) repeated: RepeatedLeases,
    /// Queues of which a receive that hides nothing has no answer yet.
    pub(crate) peeks: BTreeMap<QueueId, Peek>,
    /// The batch that is being made.
    pub(crate) batch: Vec<Pending<R>>,
    pub(crate) batches: Batches<R>,
    pub(crate) allowance: Allowance,
    pub(crate) pace: Pace,
    pub(crate) unreplicated: Unreplicated,
    /// The work that was applied since the owner last heard how long that took.
    pub(crate) applied: Work,
    /// When the owner was last told the time.
    pub(crate) monotonic: Duration,
    /// Both clocks at the last step.
    stepped: Now,
    pub(crate) job_log: JobLog,
    /// From when on an idle partition is woken to remove expired messages.
    pub(crate) cleanup_from: Timestamp,
    /// Until then nothing is proposed that no client asked for: the journal has just refused a batch.
    pub(crate) quiet_until: Duration,
    pub(crate) polls_ended: bool,
    pub(crate) sends_refused: bool,
    pub(crate) headroom: Headroom,
    pub(crate) footprints: Footprints,
    pub(crate) held: HeldLimits,
    pub(crate) memory: ProcessMemory,
    /// Queues that have an access policy.
    pub(crate) with_policy: BTreeMap<QueueId, QueueKey>,
}

impl<R> Owner<R> {
    /// Takes over a recovered partition, and leads. The state clock goes on from its last time.
    pub fn new(recovered: Recovered, limits: Limits, now: Now) -> Self {
        let clock = StateClock::new(recovered.partition.clock(), now.monotonic);
        let has_policy = |queue: &&queue_core::Queue| queue.attributes().policy.is_some();
        let with_policy = recovered.partition.queues().filter(has_policy);
        let with_policy = with_policy
            .map(|queue| (queue.id(), queue.key().clone()))
            .collect();
        Self {
            partition: recovered.partition,
            contents: recovered.contents,
            index: recovered.index,
            last_wall: recovered.last_wall,
            clock,
            clock_term: Term(0),
            heard_clock: None,
            unheard: None,
            limits,
            leads: true,
            serves: true,
            waiters: Waiters::default(),
            last_arrival: 0,
            woken: Vec::new(),
            releases: Vec::new(),
            backlog: Backlog::default(),
            reads: Vec::new(),
            shown: LastShown::default(),
            unanswered: VecDeque::new(),
            unconfirmed: None,
            knows_earlier_takes: false,
            forwarded: None,
            repeated: RepeatedLeases::default(),
            peeks: BTreeMap::new(),
            batch: Vec::new(),
            batches: Batches::new(1),
            allowance: Allowance::default(),
            pace: Pace::default(),
            unreplicated: Unreplicated::default(),
            applied: Work::default(),
            monotonic: now.monotonic,
            cleanup_from: Timestamp::ZERO,
            stepped: now,
            job_log: JobLog::default(),
            quiet_until: Duration::ZERO,
            polls_ended: false,
            sends_refused: false,
            headroom: Headroom::default(),
            footprints: Footprints::default(),
            held: HeldLimits::NONE,
            memory: ProcessMemory::default(),
            with_policy,
        }
    }

    /// Returns the state.
    pub fn partition(&self) -> &Partition {
        &self.partition
    }

    /// Returns the last entry that was applied.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the wall time of the last entry that was applied.
    pub fn last_wall(&self) -> WallTime {
        self.last_wall
    }

    /// Returns the number of parked receives.
    pub fn parked(&self) -> usize {
        self.waiters.len()
    }

    /// Returns the number of batches without an outcome.
    pub fn batches(&self) -> usize {
        self.batches.len()
    }

    /// Allows so many batches without an outcome at a time.
    pub fn allow_batches(&mut self, max: usize) {
        self.batches.set_max(max);
    }

    /// Hears between which monotonic times its batches were applied since the last call. The next ones are made by that.
    pub fn applying_took(&mut self, began: Duration, now: Duration) {
        let applied = std::mem::take(&mut self.applied);
        if let total @ 1.. = applied.total() {
            let took = now.saturating_sub(began);
            self.allowance.took(total, took);
            self.backlog.applied(&applied, took, self.polls_ended);
            self.pace.applied(&applied, began, now);
        }
    }

    /// Returns the accounts that get nothing into the next batch: they rest, or have more than a whole batch of work in one that is on its way.
    fn held_back(&self) -> BTreeSet<TenantId> {
        if !self.leads || self.polls_ended {
            return BTreeSet::new();
        }
        let resting = self.rests().map(|(account, _)| account);
        let heavy = self.batches.work().filter(|(_, work)| *work > HEAVY_WORK);
        resting
            .chain(heavy.map(|(account, _)| account))
            .flatten()
            .collect()
    }

    /// Returns who rests, for its work or for a replica, and until when. `None` stands for ticks.
    fn rests(&self) -> impl Iterator<Item = (Option<TenantId>, Duration)> {
        let for_replica = self.unreplicated.rests(self.monotonic);
        let for_replica = for_replica.map(|(account, end)| (Some(account), end));
        self.pace.rests(self.monotonic).chain(for_replica)
    }

    /// Whether another step is possible: it may make a batch, or refuses everything.
    pub fn may_step(&self) -> bool {
        self.batches.has_room() || !self.leads
    }

    /// Whether requests are left over that found no room in the last batch, and may find it in the next.
    pub fn is_behind(&self) -> bool {
        !self.backlog.is_empty() && self.may_step() && self.backlog.next_turn(&self.held_back()).is_some()
    }

    /// Returns what each account has waiting that found no room in the last batch; nothing if all did.
    pub(crate) fn waiting(&self) -> BTreeMap<Option<TenantId>, Waiting> {
        self.backlog.waiting()
    }

    /// Undoes, with the next batch, a receive whose answer did not reach its client.
    pub fn give_back(&mut self, messages: &[Taken]) {
        let handles: Vec<_> = messages.iter().map(|message| message.delivery.handle).collect();
        if let Some(first) = handles.first() {
            let queue = first.queue;
            self.releases.push(Command::GiveBack { queue, handles });
        }
    }

    /// Takes a snapshot of state and contents; both share memory with the owner.
    pub fn snapshot(&self) -> (PartitionSnapshot, ContentsSnapshot) {
        (self.partition.snapshot(), self.contents.snapshot())
    }

    /// Decides whether messages are taken: not while the disk has no room for more.
    pub(crate) fn refuse_sends(&mut self, refuses: bool) {
        self.sends_refused = refuses;
    }

    /// Whether an account may have its share of deduplication ids: with less than half of them held none has.
    fn ids_are_many(&self) -> bool {
        self.partition.held_by_all().ids >= self.held.ids_max / 2
    }

    /// Whether a slot still holds this content, in this segment.
    pub(crate) fn holds(&self, slot: Slot, id: PayloadId, segment: u32) -> bool {
        let payload = self.partition.payload(slot).filter(|payload| payload.id == id);
        let stored = payload.and_then(|payload| self.contents.stored(slot, payload.content_bytes));
        stored.is_some_and(|stored| stored.place.segment == segment)
    }

    /// Hears that contents were written once more, at this place.
    pub(crate) fn copied(&mut self, copies: &[u8], place: Place) {
        let copies = Copies::decode(copies).expect("copies are read as they were written");
        copies.take(&self.partition, &mut self.contents, place);
    }

    /// Turns requests into a batch and writes its entry to `entry`; answers what needs no entry. Returns whether
    /// there is a batch, which then has to be committed or abandoned. Not allowed unless [`Owner::may_step`].
    pub fn step(
        &mut self,
        now: Now,
        inputs: &mut Vec<Input<R>>,
        entry: &mut Vec<u8>,
        turn: &mut Turn<R>,
    ) -> bool {
        debug_assert!(self.may_step(), "no more batches than are allowed");
        (self.monotonic, self.stepped) = (now.monotonic, now);
        self.cancel(inputs);
        // Mostly everything fits, in the order in which it came.
        let mut inputs = inputs.drain(..);
        let held_back = self.held_back();
        if !self.leads || !self.backlog.is_empty() || !held_back.is_empty() {
            self.backlog.add(inputs.by_ref(), &self.partition);
        }
        self.go_on(now.monotonic);
        if !self.leads {
            self.refuse(turn);
            self.end_waits(now, turn);
            return false;
        }
        let at = self.clock.now(now.monotonic).max(self.partition.clock());
        self.look_at_answers(at);
        let overdue = self.backlog.take_overdue().into_iter();
        let throttled = |input: Input<R>| Some((input.reply?, Reply::Throttled(Pool::Requests)));
        turn.replies.extend(overdue.filter_map(throttled));
        entry.clear();
        let mut encoder = EntryEncoder::begin(entry, at, now.wall);
        let mut work = self.go_on_with_takes(at, &held_back, &mut encoder, turn);
        // New requests have their own allowance, so that woken receives cannot keep them out.
        let (work_max, mut unwritten) = (self.work(&encoder) + self.allowance.work(), 0);
        while encoder.len() + encoder.extra_work() + unwritten < BATCH_BYTES
            && self.work(&encoder) < work_max
            && let Some(input) = self.backlog.pop(&held_back).or_else(|| inputs.next())
        {
            let (account, lookups) = (input.request.payer(&self.partition), input.request.lookups());
            let (before, len) = (self.work(&encoder), encoder.len());
            self.accept(input, now, at, &mut encoder, turn);
            work.add(account, self.work(&encoder) - before);
            let written = (encoder.len() - len) as u64;
            unwritten += if written == 0 { lookups } else { 0 };
            self.unreplicated.wrote(account, written, now.monotonic);
        }
        self.backlog.add(inputs, &self.partition);
        self.end_waits(now, turn);
        self.take_what_comes(&mut encoder);
        let has_tick = self.push_what_is_due(at, &mut work, &mut encoder);
        let (entry_bytes, contents) = (encoder.len() as u64, encoder.finish());
        debug_assert!(
            entry.len() <= journal::ENTRY_BYTES_MAX,
            "a batch fits into an entry"
        );
        if self.batch.is_empty() {
            return false;
        }
        self.batches.push(Batch {
            ticket: None,
            commands: std::mem::take(&mut self.batch),
            contents,
            entry_bytes,
            work,
            entry_hash: entry_hash(entry),
            at,
            wall: now.wall,
            monotonic: now.monotonic,
            has_tick,
        });
        true
    }

    /// Ends the batch with the commands that no client asks for. Returns whether a tick is among them.
    fn push_what_is_due(&mut self, at: Timestamp, work: &mut Work, encoder: &mut EntryEncoder<'_>) -> bool {
        let has_tick = self.needs_tick(at, self.monotonic);
        if has_tick {
            self.cleanup_from = at.plus_seconds(CLEANUP_SECONDS);
            self.push(Command::Tick, Origin::Nobody, encoder);
            work.add(None, TICK_WORK);
        }
        if let Some(before) = self.jobs_to_forget(at) {
            self.push(Command::ForgetJobs { before }, Origin::Nobody, encoder);
        }
        has_tick
    }

    /// Returns the work of the batch that is being made, as bytes of sends.
    fn work(&self, encoder: &EntryEncoder<'_>) -> usize {
        self.batch.len() * COMMAND_WORK + encoder.extra_work()
    }

    /// Answers the receives whose time is over.
    pub(crate) fn end_waits(&mut self, now: Now, turn: &mut Turn<R>) {
        while let Some(waiter) = self.waiters.expire(now.monotonic) {
            turn.replies.push((waiter.reply, Reply::Received(Vec::new())));
        }
    }

    /// Returns the monotonic time of the next step that is needed without a new request.
    pub fn next_wake(&self) -> Option<Duration> {
        if self.is_behind() {
            return Some(Duration::ZERO);
        }
        if !self.leads || !self.batches.has_room() {
            return self.waiters.next_deadline();
        }
        let must_forget = self.jobs_to_forget(self.partition.clock()).is_some();
        let held_back = self.held_back();
        let has_woken = self
            .woken
            .iter()
            .any(|waiter| !held_back.contains(&waiter.tenant));
        let has_work = must_forget || has_woken || !self.releases.is_empty();
        let own = has_work.then_some(self.quiet_until).into_iter();
        let own = own.chain(self.next_tick().map(|at| at.max(self.ticks_from())));
        own.chain(self.next_look())
            .chain(self.rests().map(|(_, end)| end))
            .chain(self.waiters.next_deadline())
            .min()
    }

    /// Returns the monotonic time before which no tick is proposed by itself.
    fn ticks_from(&self) -> Duration {
        self.quiet_until.max(self.pace.rest_end(None))
    }

    /// Returns the monotonic time of the next tick; none while one is on its way.
    fn next_tick(&self) -> Option<Duration> {
        if self.batches.has_tick() {
            return None;
        }
        let has_work = !self.reads.is_empty() || self.partition.has_garbage();
        let work = has_work.then_some(Duration::ZERO);
        let due = self.partition.next_due().filter(|_| !self.waiters.is_empty());
        let cleanup = self.partition.next_expiry().map(|at| at.max(self.cleanup_from));
        let timers = due
            .into_iter()
            .chain(cleanup)
            .chain(self.next_ids_over())
            .chain(self.partition.next_task())
            .map(|at| self.clock.monotonic_at(at));
        work.into_iter().chain(timers).chain(self.next_start()).min()
    }

    /// Returns when deduplication ids are to be freed: at once if there are many.
    fn next_ids_over(&self) -> Option<Timestamp> {
        let over = self.partition.next_ids_over()?;
        Some(match self.ids_are_many() {
            true => over,
            false => over.max(self.cleanup_from),
        })
    }

    /// Returns until when jobs must have ended that are to be forgotten; none while there is memory, or no such job.
    fn jobs_to_forget(&self, at: Timestamp) -> Option<Timestamp> {
        let (ledger, before) = (self.partition.ledger(), at.minus(JOBS_KEPT));
        let is_due = ledger.first_end()? <= before && self.monotonic >= self.quiet_until;
        (is_due && ledger.memory_bytes() as u64 > self.held.jobs_memory_max).then_some(before)
    }

    /// Returns the monotonic time at which the next `run_at` of a job comes.
    fn next_start(&self) -> Option<Duration> {
        let run_at = self.partition.ledger().next_start()?;
        let millis = run_at.as_millis().saturating_sub(self.stepped.wall.as_millis());
        Some(
            self.stepped
                .monotonic
                .saturating_add(Duration::from_millis(millis)),
        )
    }

    fn needs_tick(&self, at: Timestamp, monotonic: Duration) -> bool {
        if self.batches.has_tick() || monotonic < self.pace.rest_end(None) {
            return false;
        }
        if !self.reads.is_empty() {
            return true;
        }
        let is_due = |time: Option<Timestamp>| time.is_some_and(|time| time <= at);
        let is_needed = self.partition.has_garbage()
            || is_due(self.partition.next_task())
            || self.next_start().is_some_and(|start| start <= monotonic)
            || is_due(self.next_ids_over())
            || (!self.waiters.is_empty() && is_due(self.partition.next_due()))
            || (is_due(self.partition.next_expiry()) && (at >= self.cleanup_from || !self.batch.is_empty()));
        is_needed && monotonic >= self.quiet_until
    }

    /// Takes the receives out whose clients have gone, wherever they stand, before anything is taken for them.
    fn cancel(&mut self, inputs: &mut Vec<Input<R>>) {
        let cancelled = |input: &Input<R>| {
            if let Request::Cancel { waiter } = input.request {
                Some(waiter)
            } else {
                None
            }
        };
        let gone: BTreeSet<WaiterId> = inputs.iter().filter_map(cancelled).collect();
        if gone.is_empty() {
            return;
        }
        let stays = |input: &Input<R>| {
            if let Request::Receive(receive) = &input.request {
                !gone.contains(&receive.waiter)
            } else {
                !matches!(input.request, Request::Cancel { .. })
            }
        };
        inputs.retain(stays);
        self.backlog.take_if(|_, input| !stays(input));
        self.batches.cancel(|waiter| gone.contains(&waiter));
        for id in &gone {
            self.waiters.cancel(*id);
        }
        let is_gone = |waiter: &mut Waiter<R>| gone.contains(&waiter.id);
        let woken: Vec<_> = self.woken.extract_if(.., is_gone).collect();
        self.wake_for_the_rest(woken.iter().map(|waiter| waiter.queue).collect());
    }

    /// Wakes one waiter of each queue that still has a message: whoever was woken for it took another, did not come
    /// to it, or moved as many messages to the dead-letter queue as one receive may. One is enough, as the next one
    /// follows when that one is served.
    pub(crate) fn wake_for_the_rest(&mut self, mut queues: Vec<QueueId>) {
        if self.waiters.is_empty() {
            return;
        }
        queues.sort_unstable();
        queues.dedup();
        for queue in queues {
            let is_served = self.woken.iter().any(|waiter| waiter.queue == queue);
            if !is_served && self.partition.has_available(queue) {
                self.woken.extend(self.waiters.wake(queue));
            }
        }
    }

    /// Takes the room of a batch that is done for the next one.
    pub(crate) fn reuse(&mut self, commands: Vec<Pending<R>>) {
        debug_assert!(commands.is_empty() && self.batch.is_empty());
        self.batch = commands;
    }

    pub(crate) fn push(&mut self, mut command: Command, origin: Origin<R>, encoder: &mut EntryEncoder<'_>) {
        if let Command::GiveBack { queue, handles } = &mut command {
            let now = self.clock.now(self.monotonic).max(self.partition.clock());
            self.note_asked_again(*queue, now);
            let runs = |handle: &Handle| self.partition.lease_end(handle).is_some_and(|end| end > now);
            handles.retain(|handle| !(self.repeated.has(handle) && runs(handle)));
        }
        if let Command::GiveBack { handles, .. } | Command::Withhold { handles, .. } = &command
            && let Some(unconfirmed) = &self.unconfirmed
        {
            unconfirmed.remove(handles);
        }
        encoder.push(&command);
        self.batch.push(Pending { command, origin });
    }

    /// Looks for receives on their way that will repeat an answer: whoever gives back what that answer had comes after them.
    fn note_asked_again(&mut self, id: QueueId, now: Timestamp) {
        for pending in self.batches.commands().chain(&self.batch) {
            if let Command::Receive {
                queue,
                attempt: Some(attempt),
                ..
            } = &pending.command
                && *queue == id
            {
                self.repeated
                    .add(self.partition.attempted(id, attempt, now).iter());
            }
        }
    }

    /// Makes a command part of the batch, or refuses it if it is too long for any entry. The APIs bound everything that they
    /// take, so none of their clients should get here.
    fn push_bounded(
        &mut self,
        command: Command,
        reply: Option<R>,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) {
        if encoder.push_bounded(&command) {
            let origin = reply.map_or(Origin::Nobody, Origin::Client);
            self.batch.push(Pending { command, origin });
        } else {
            turn.replies.extend(reply.map(|reply| (reply, too_long())));
        }
    }

    /// Takes one request: answers it from applied state, parks it, or makes it a command.
    fn accept(
        &mut self,
        input: Input<R>,
        now: Now,
        at: Timestamp,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) {
        let Input { request, reply } = input;
        let done = match request {
            Request::Write(write) => match self.command(write) {
                Ok(command) => return self.push_bounded(command, reply, encoder, turn),
                Err(refused) => refused,
            },
            Request::Internal(command) => return self.push_bounded(command, reply, encoder, turn),
            Request::Release(command) => return self.push(command, Origin::Nobody, encoder),
            Request::Receive(receive) => return self.receive(receive, reply, now, at, encoder, turn),
            Request::Read(read) => {
                let Some(reply) = reply else { return };
                return self.read(read, reply, at, turn);
            }
            Request::Look(look) => self.look(look),
            Request::AdvanceClock { by } => {
                self.clock.advance(by);
                Reply::Done
            }
            Request::EndPolls => {
                self.end_polls(turn);
                Reply::Done
            }
            // Done before any request is taken.
            Request::Cancel { .. } | Request::Undelivered { .. } | Request::Delivered { .. } => return,
            // Whoever takes the turns hears of it.
            Request::Behind | Request::MemoryLeft { .. } => return,
            // This is the clock that others follow.
            Request::FollowClock { .. } => return,
        };
        turn.replies.extend(reply.map(|reply| (reply, done)));
    }

    /// Returns the command of a change, unless it is answered at once: with the id of its queue, and the waits that this owner keeps.
    fn command(&self, write: Write) -> Result<Command, Reply> {
        let Write { key, mut command } = write;
        self.gate(&command)?;
        if let (Some(queue), Some(key)) = (command.queue_mut(), &key) {
            *queue = self.partition.queue_id(key).ok_or_else(missing)?;
        }
        if let Command::CreateQueue {
            deleted_name_wait_seconds: wait,
            ..
        } = &mut command
        {
            *wait = self.limits.deleted_name_wait_seconds;
        } else if let Command::PurgeQueue {
            purge_wait_seconds: wait,
            ..
        } = &mut command
        {
            *wait = self.limits.purge_wait_seconds;
        }
        if let Command::Publish(publish) = &command
            && self.changes_nothing(publish)
        {
            let result = |message: &PublishEntry| Published {
                message_id: message.message_id,
                ..Published::default()
            };
            return Err(Reply::Published(publish.messages.iter().map(result).collect()));
        }
        self.admit(&command)?;
        Ok(command)
    }

    /// Whether a publish needs no entry: nobody gets it, and there is no id to remember.
    fn changes_nothing(&self, publish: &Publish) -> bool {
        publish
            .messages
            .iter()
            .all(|message| message.copies() == 0 && message.deduplication.is_none())
            && self
                .partition
                .topic(&publish.key)
                .is_some_and(|topic| publish.revision == Some(topic.revision))
    }

    pub(crate) fn end_polls(&mut self, turn: &mut Turn<R>) {
        self.polls_ended = true;
        let woken = std::mem::take(&mut self.woken);
        let parked = std::iter::from_fn(|| self.waiters.pop());
        let empty = |waiter: Waiter<R>| (waiter.reply, Reply::Received(Vec::new()));
        turn.replies.extend(woken.into_iter().chain(parked).map(empty));
    }
}

fn too_long() -> Reply {
    let max_bytes = u32::try_from(COMMAND_BYTES_MAX).unwrap_or(u32::MAX);
    Reply::Refused(QueueError::MessageTooLong { max_bytes })
}

pub(crate) fn missing() -> Reply {
    Reply::Refused(QueueError::NoSuchQueue)
}
