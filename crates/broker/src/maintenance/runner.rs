//! Maintenance of the log and the disk: segments, snapshots, cleaning, room, the seal of an idle log, the kept clock.
//!
//! The commit thread does it between turns. Whatever takes long runs on a thread of its own, which hands its result back.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use journal::{ClockFile, ClockReading, Journal, JournalError, Prepared, SnapshotReceipt};
use queue_core::PartitionSnapshot;
use tracing::{error, warn};
use types::LogIndex;

use crate::capacity::process_memory::REPORT_EVERY;
use crate::capacity::room::{Fullness, LOOK_EVERY, Refused, Room};
use crate::maintenance::cleaning::{Cleaning, ReadContents};
use crate::maintenance::defragment::Defragmenter;
use crate::maintenance::snapshots::Snapshots;
use crate::owner::agreement::Checkpoint;
use crate::owner::state::{Now, Owner};
use crate::partition::handle::PartitionHandle;
use crate::protocol::forward::{MEMORY_LEVEL, encode_request};
use crate::protocol::request::{ReplyTo, Request};

/// Idle time after which the log is sealed.
const SEAL_AFTER: Duration = Duration::from_millis(100);
/// How long a segment or snapshot that failed is left alone: a full disk does not have room a moment later.
const PAUSE: Duration = Duration::from_secs(1);
/// How often a reading of the clock is kept, and how far it may be off before that is done at once.
const KEEP_CLOCK_EVERY: Duration = Duration::from_secs(60);
const CLOCK_STEP_MILLIS: u64 = 100;

/// What is maintained.
pub(crate) struct Site<'a> {
    pub(crate) shared: &'a Arc<PartitionHandle>,
    pub(crate) journal: &'a mut dyn Journal,
    pub(crate) owner: &'a mut Owner<ReplyTo>,
}

impl Site<'_> {
    pub(crate) fn now(&self) -> Duration {
        self.shared.options.clock.monotonic()
    }
}

/// What other threads hand back to the commit thread.
pub(crate) enum Finished {
    Prepared(Prepared),
    Snapshot {
        result: Result<SnapshotReceipt, JournalError>,
        seconds: f64,
    },
    Read(ReadContents),
    /// A state was hashed, to be compared with that of other nodes.
    Hashed(Checkpoint),
    /// A reading of the clock was kept, or that failed and was logged.
    ClockKept,
    /// The thread could not be started, or has panicked.
    Lost,
}

/// Hands a result back when its thread ends, however that is.
struct HandBack {
    shared: Arc<PartitionHandle>,
    finished: Sender<Finished>,
    result: Finished,
}

impl HandBack {
    fn fill(&mut self, result: Finished) {
        self.result = result;
    }
}

impl Drop for HandBack {
    fn drop(&mut self) {
        let result = std::mem::replace(&mut self.result, Finished::Lost);
        // The receiver is gone only when the commit thread has ended, and then nobody needs the result.
        if self.finished.send(result).is_ok() {
            self.shared.inbox.nudge();
        }
    }
}

/// The threads that do what takes long.
pub(crate) struct Threads {
    finished: (Sender<Finished>, Receiver<Finished>),
    /// Those that have not handed their result back.
    running: usize,
}

impl Threads {
    /// Runs work on a thread of its own. Returns whether it was started.
    pub(crate) fn spawn(
        &mut self,
        shared: &Arc<PartitionHandle>,
        name: &str,
        work: impl FnOnce() -> Finished + Send + 'static,
    ) -> bool {
        let mut hand_back = HandBack {
            shared: Arc::clone(shared),
            finished: self.finished.0.clone(),
            result: Finished::Lost,
        };
        let run = async move { hand_back.fill(work()) };
        // One that could not be started hands back that it is lost.
        self.running += 1;
        let started = shared.options.process.spawn(name, Box::pin(run));
        if let Err(failure) = &started {
            warn!(error = %failure, name, "cannot start a thread");
        }
        started.is_ok()
    }

    fn next_finished(&mut self) -> Option<Finished> {
        let finished = self.finished.1.try_recv().ok()?;
        self.running -= 1;
        Some(finished)
    }
}

/// What is under way, and when to look at it again.
pub(crate) struct Maintenance {
    threads: Threads,
    snapshots: Snapshots,
    cleaning: Cleaning,
    room: Room,
    /// In monotonic time; until then nothing is begun.
    paused_until: Duration,
    /// When the last record was written, in monotonic time, until the log is sealed.
    unsealed_since: Option<Duration>,
    /// What the process took when it was last measured.
    resident_bytes: u64,
    defragmenter: Defragmenter,
    /// When the memory needs a look although nothing happens, in monotonic time.
    next_memory_look: Option<Duration>,
    is_hashing: bool,
    is_preparing: bool,
    /// The last reading of the clock that was kept.
    clock: Option<ClockReading>,
}

impl Maintenance {
    pub(crate) fn new(reserve_bytes: Option<u64>) -> Self {
        Self {
            threads: Threads {
                finished: channel(),
                running: 0,
            },
            snapshots: Snapshots::default(),
            cleaning: Cleaning::default(),
            room: Room::new(reserve_bytes),
            paused_until: Duration::ZERO,
            unsealed_since: None,
            resident_bytes: 0,
            defragmenter: Defragmenter::default(),
            next_memory_look: None,
            is_hashing: false,
            is_preparing: false,
            clock: None,
        }
    }

    /// Hears that entries were written to the log, and how long it took to apply them.
    pub(crate) fn applied(&mut self, now: Duration, took: Duration) {
        self.written(now);
        self.snapshots.applied(took);
    }

    /// Hears that something was written to the log.
    pub(crate) fn written(&mut self, now: Duration) {
        self.unsealed_since = Some(now);
    }

    /// Returns how long the commit thread may sleep.
    pub(crate) fn sleep(
        &self,
        now: Duration,
        journal: &dyn Journal,
        owner: &Owner<ReplyTo>,
    ) -> Option<Duration> {
        let seal = self.unsealed_since.map(|since| since + SEAL_AFTER);
        let pause = Some(self.paused_until).filter(|until| *until > now);
        let room = self
            .room
            .next_look(taken_bytes(journal, owner), journal.segment_bytes());
        // The first refusal of an account may be the last thing that happens.
        let report = owner.footprints.refused.get().map(|_| now + LOOK_EVERY);
        let replica = owner.unreplicated.delays_maintenance(now).then(|| now + PAUSE);
        let times = [seal, pause, room, report, replica, self.next_memory_look];
        let next = times.into_iter().flatten().min()?;
        Some(next.saturating_sub(now))
    }

    /// Takes what other threads finished, starts what is due, seals an idle log.
    pub(crate) fn run(&mut self, site: &mut Site<'_>) -> Result<(), JournalError> {
        while let Some(finished) = self.threads.next_finished() {
            self.take(finished, site)?;
        }
        let now = site.shared.now();
        self.keep_clock(site, now);
        let now = now.monotonic;
        let has_looked = self.look_for_room(site, now);
        if now >= self.paused_until {
            self.prepare(site.shared, site.journal);
            self.free_space(site, has_looked, now)?;
        }
        if self.unsealed_since.is_some_and(|since| now >= since + SEAL_AFTER) {
            self.unsealed_since = match site.journal.seal() {
                Ok(()) => None,
                // It has no room for a further segment: what is written is durable without the seal.
                Err(JournalError::Full { .. }) => Some(now),
                Err(failure) => return Err(failure),
            };
        }
        Ok(())
    }

    /// Begins a snapshot and the cleaning of a segment, if they are due.
    fn free_space(
        &mut self,
        site: &mut Site<'_>,
        has_looked: bool,
        now: Duration,
    ) -> Result<(), JournalError> {
        let headroom = self.room.headroom();
        let waits_for_replica = site.owner.unreplicated.delays_maintenance(now);
        // Copies push entries out of the log that is kept in memory for a failover.
        self.cleaning
            .throttle(waits_for_replica && !headroom.is_running_out(), now);
        if waits_for_replica && headroom.last_bytes().is_none() {
            return Ok(());
        }
        let is_short = self.room.is_short();
        let is_due =
            self.snapshots.is_due(site) || (has_looked && self.snapshots.is_worthwhile(site, is_short));
        if is_due
            && !self
                .snapshots
                .begin(site, self.cleaning.copied(), &mut self.threads)?
        {
            self.pause(site.now());
        }
        // Old segments may be many: they are gone through now and then, and not with every turn.
        if has_looked {
            // Before the largest account is refused for what others have deleted.
            let is_tight = self.room.fullness() != Fullness::Roomy || headroom.last_bytes().is_some();
            self.cleaning.begin(site, is_tight, &mut self.threads);
        }
        Ok(())
    }

    fn take(&mut self, finished: Finished, site: &mut Site<'_>) -> Result<(), JournalError> {
        self.is_preparing &= !matches!(finished, Finished::Prepared(_) | Finished::Lost);
        let is_done = match finished {
            Finished::Prepared(prepared) => match site.journal.install(prepared) {
                Ok(()) => true,
                Err(failure @ JournalError::SyncFailed { .. }) => return Err(failure),
                Err(failure) => {
                    warn!(error = %failure, "cannot prepare the next log segment; trying again");
                    false
                }
            },
            Finished::Snapshot { result, seconds } => self.snapshots.complete(result, seconds, site)?,
            Finished::Read(read) => {
                self.written(site.now());
                self.cleaning.copy_forward(read, site, &mut self.threads)?
            }
            Finished::Hashed(checkpoint) => {
                self.is_hashing = false;
                if let Some(leader) = &site.shared.options.peers {
                    leader.compare(checkpoint);
                }
                true
            }
            Finished::ClockKept => true,
            Finished::Lost => {
                error!("maintenance did not run: its thread could not be started, or panicked");
                true
            }
        };
        if !is_done {
            self.pause(site.now());
        }
        Ok(())
    }

    fn pause(&mut self, now: Duration) {
        self.paused_until = now + PAUSE;
    }

    /// Has the next segment made, and old ones removed.
    pub(crate) fn prepare(&mut self, shared: &Arc<PartitionHandle>, journal: &mut dyn Journal) {
        if let Some(preparation) = journal.take_preparation() {
            // Lost if no thread can be started: then segments are made while a proposal waits.
            self.is_preparing = self.threads.spawn(shared, "journal-prepare", move || {
                Finished::Prepared(preparation.run())
            });
        } else if !self.is_preparing {
            self.snapshots.leaving_bytes = 0;
        }
    }

    /// Keeps a reading of the clock once a minute, and when it goes another way than the last one says.
    fn keep_clock(&mut self, site: &Site<'_>, now: Now) {
        let reading = site.owner.clock_reading(now);
        let is_known = self.clock.is_some_and(|kept| {
            let passed = now.monotonic.saturating_sub(kept.monotonic.unwrap_or_default());
            let at = reading.at.as_millis();
            passed < KEEP_CLOCK_EVERY && kept.at.plus(passed).as_millis().abs_diff(at) < CLOCK_STEP_MILLIS
        });
        if is_known {
            return;
        }
        if let Some(file) = site.journal.clock_file() {
            self.clock = Some(reading);
            self.threads.spawn(site.shared, "clock", move || {
                keep_reading(&file, &reading);
                Finished::ClockKept
            });
        }
    }

    /// Looks now and then whether there is room for more messages. Returns whether it was time.
    fn look_for_room(&mut self, site: &mut Site<'_>, now: Duration) -> bool {
        let taken_bytes = taken_bytes(site.journal, site.owner);
        if !self.room.is_due(now, taken_bytes, site.journal.segment_bytes()) {
            return false;
        }
        self.snapshots.follow(site.journal);
        let options = &site.shared.options;
        options.observer.cached(site.owner.contents.cached_bytes());
        let partition = site.owner.partition();
        let remembered = partition.jobs_remembered(site.owner.clock.now(now));
        options
            .observer
            .ledger(partition.ledger().memory_bytes(), remembered);
        site.owner.unreplicated.look(site.journal.lag(), now);
        self.next_memory_look = self.look_at_memory(site.shared, site.owner, now);
        match site.journal.space() {
            Ok(Some(space)) => {
                self.room.look(space, self.snapshots.room(site.owner));
                let is_short = self.room.is_short();
                let leader = options.peers.as_deref();
                let has_quorum = leader.is_none_or(|leader| leader.room(space, self.room.fullness()));
                site.owner.refuse_sends(is_short || !has_quorum);
                let of_quorum = leader
                    .filter(|_| site.owner.leads)
                    .and_then(|leader| leader.quorum_margin());
                site.owner.headroom = self.room.headroom().at_most(of_quorum);
                site.owner.measure_footprints(site.journal, now);
                // A follower without space still forwards sends.
                let is_follower = leader.is_some() && !site.owner.leads;
                self.room.refused = match site.owner.footprints.refused.get() {
                    _ if !has_quorum || (is_short && !is_follower) => Refused::All,
                    Some(_) => Refused::Account,
                    None => Refused::Nobody,
                };
                site.shared.resources.disk.refuse(self.room.refused);
                options.observer.room(space, is_short, self.room.refused);
            }
            Ok(None) => {}
            Err(failure) => warn!(error = %failure, "cannot read the free disk space"),
        }
        true
    }

    /// Measures the process, and acts on the result. Returns when that is needed again.
    fn look_at_memory(
        &mut self,
        shared: &PartitionHandle,
        owner: &mut Owner<ReplyTo>,
        now: Duration,
    ) -> Option<Duration> {
        // The measurement is 0 if it fails, as when the process is out of files.
        self.resident_bytes = match shared.options.process.resident_bytes() {
            0 => self.resident_bytes,
            measured => measured,
        };
        let next_report = report_memory(shared, owner, self.resident_bytes, now);
        self.defragmenter
            .hear(self.resident_bytes, owner.held.process_memory_max, now);
        let goes_on = self
            .defragmenter
            .step(&mut owner.partition, &shared.policies, &shared.topics);
        goes_on.then(|| now + LOOK_EVERY).or(next_report)
    }

    /// Hashes a state, to be compared with that of other nodes. One at a time: what is compared seldom may be left out.
    pub(crate) fn hash_state(
        &mut self,
        shared: &Arc<PartitionHandle>,
        index: LogIndex,
        state: PartitionSnapshot,
    ) {
        if self.is_hashing || shared.options.peers.is_none() {
            return;
        }
        self.is_hashing = self.threads.spawn(shared, "state-hash", move || {
            let hash = state.hash();
            let since = None;
            Finished::Hashed(Checkpoint { index, since, hash })
        });
    }

    /// Writes contents to the log that are in memory only: they came with a snapshot of an earlier version.
    pub(crate) fn store_pinned(&mut self, site: &mut Site<'_>) -> Result<(), JournalError> {
        if self.cleaning.store_pinned(site)? {
            self.written(site.now());
        }
        Ok(())
    }

    /// Begins anew with another state.
    pub(crate) fn begin_anew(&mut self) {
        self.snapshots.begin_anew();
        self.cleaning.begin_anew();
    }

    /// Waits for the threads that still run: whoever opens the directory next must be alone in it.
    pub(crate) fn wait(&mut self) {
        while self.threads.running > 0 && self.threads.finished.1.recv().is_ok() {
            self.threads.running -= 1;
        }
    }
}

/// Returns a figure that grows by what requests take of the storage: the log, and the state in two snapshots. A publish to many queues
/// writes little, and adds much to the state.
fn taken_bytes(journal: &dyn Journal, owner: &Owner<ReplyTo>) -> u64 {
    journal.counters().bytes_written + 2 * owner.state_bytes()
}

/// A follower whose memory runs short tells its leader, and returns when it has to do that again.
fn report_memory(
    shared: &PartitionHandle,
    owner: &mut Owner<ReplyTo>,
    resident_bytes: u64,
    now: Duration,
) -> Option<Duration> {
    let reported = shared.follower_memory_left.swap(u64::MAX, Ordering::Relaxed);
    let bytes = owner.look_at_memory(resident_bytes, reported, now)?;
    let is_understood = owner.partition().level() >= MEMORY_LEVEL;
    let leader = shared.options.forwarder.as_ref().filter(|_| is_understood)?;
    leader.notify_leader(encode_request(&Request::MemoryLeft { bytes }).into());
    Some(now + REPORT_EVERY)
}

/// Keeps a reading of the clock. Without it less time passes over the next restart than could.
pub(crate) fn keep_reading(file: &ClockFile, reading: &ClockReading) {
    if let Err(error) = file.write(reading) {
        warn!(%error, "the clock cannot be kept beside the log: leases and delays may end late after a restart");
    }
}
