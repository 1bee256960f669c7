//! Runs the maintenance of the log and the disk: segments, snapshots, cleaning, erasure, free space, sealing an idle
//! log, and saving the clock.
//!
//! The commit thread runs maintenance between turns. Slow work runs on a background thread, which sends its result
//! back.

use std::sync::atomic::Ordering;
use std::time::Duration;

use journal::{ClockFile, ClockReading, Journal, JournalError, Space};
use queue_core::PartitionSnapshot;
use tracing::{error, warn};
use types::LogIndex;

use crate::capacity::{
    CHECK_EVERY, DiskSample, DiskSpace, Fullness, REPORT_EVERY, RefusedSenders, snapshot_bytes,
};
use crate::maintenance::cleaning::Cleaner;
use crate::maintenance::defragment::{Defragmenter, Relocation};
use crate::maintenance::erasure::Erasure;
use crate::maintenance::erasure_round::Need;
use crate::maintenance::site::Site;
use crate::maintenance::slack::Slack;
use crate::maintenance::snapshots::Snapshots;
use crate::maintenance::threads::{FinishedWork, Threads};
use crate::owner::{Checkpoint, ClockSample, Owner};
use crate::protocol::{ReplyTo, Request, encode_request};

/// Idle time after which the log is sealed: a record is appended which states that all committed entries are durable.
const SEAL_AFTER: Duration = Duration::from_millis(100);
/// Delay before retrying a failed segment or snapshot. A full disk is unlikely to have space a moment later.
const PAUSE: Duration = Duration::from_secs(1);
/// Time for which maintenance frees all the space that it can, after a request to do so.
const URGENT_FOR: Duration = Duration::from_secs(5);
/// Interval at which a reading of the clock is saved.
const KEEP_CLOCK_EVERY: Duration = Duration::from_secs(60);
/// Clock drift from the saved reading at which a new reading is saved immediately.
const CLOCK_STEP_MILLIS: u64 = 100;

/// The maintenance work in progress, and the times at which more work is due.
pub(crate) struct Maintenance {
    threads: Threads,
    snapshots: Snapshots,
    cleaning: Cleaner,
    erasure: Option<Erasure>,
    disk_space: DiskSpace,
    /// Monotonic time before which no new work is started.
    paused_until: Duration,
    /// Monotonic time before which no segment is prepared. A failure to prepare one must not pause the snapshots and the
    /// cleaning that free the disk.
    prepares_from: Duration,
    /// Monotonic time until which the disk is treated as nearly full.
    urgent_until: Option<Duration>,
    is_snapshot_requested: bool,
    /// Monotonic time at which the last record was written. `None` once the log is sealed.
    unsealed_since: Option<Duration>,
    /// Resident memory of the process at the last measurement.
    resident_bytes: u64,
    defragmenter: Defragmenter,
    /// Monotonic time at which memory must be sampled again, even if the partition is idle.
    next_memory_check: Option<Duration>,
    is_hashing: bool,
    is_preparing: bool,
    /// The last saved reading of the clock.
    clock: Option<ClockReading>,
}

impl Maintenance {
    pub(crate) fn new(
        threads: Threads,
        reserve_bytes: Option<u64>,
        snapshot_log_bytes: u64,
        erase_after: Option<Duration>,
    ) -> Self {
        Self {
            threads,
            snapshots: Snapshots::new(snapshot_log_bytes),
            cleaning: Cleaner::default(),
            erasure: erase_after.map(Erasure::new),
            disk_space: DiskSpace::new(reserve_bytes),
            paused_until: Duration::ZERO,
            prepares_from: Duration::ZERO,
            urgent_until: None,
            is_snapshot_requested: false,
            unsealed_since: None,
            resident_bytes: 0,
            defragmenter: Defragmenter::default(),
            next_memory_check: None,
            is_hashing: false,
            is_preparing: false,
            clock: None,
        }
    }

    /// Records that entries were written to the log, and how long it took to apply them.
    pub(crate) fn applied(&mut self, now: Duration, took: Duration) {
        self.unsealed_since = Some(now);
        self.snapshots.applied(took);
    }

    /// Requests a snapshot of the current state, unless the last snapshot has that state.
    pub(crate) fn request_snapshot(&mut self) {
        self.is_snapshot_requested = true;
    }

    /// Frees as much disk space as possible during the next seconds. `has_dead_data` means that even another snapshot
    /// of the same entry would free some.
    pub(crate) fn free_urgently(&mut self, now: Duration, has_dead_data: bool) {
        self.urgent_until = Some(now + URGENT_FOR);
        self.request_snapshot();
        if has_dead_data {
            self.snapshots.begin_anew();
        }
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
        let disk_space = self
            .disk_space
            .next_check(taken_bytes(journal, owner), journal.segment_bytes());
        // Wake up to log a rejected account, because no further request may arrive to trigger the warning.
        let report = owner
            .capacity()
            .disk()
            .refuses_an_account()
            .then(|| now + CHECK_EVERY);
        let replica = owner.scheduler().delays_maintenance(now).then(|| now + PAUSE);
        let erasure = self.erasure.as_ref().map(|erasure| now + erasure.sleep());
        let urgent = self.urgent_until.map(|_| now + CHECK_EVERY);
        let times = [
            urgent,
            (self.prepares_from > now).then_some(self.prepares_from),
            seal,
            pause,
            disk_space,
            report,
            replica,
            erasure,
            self.next_memory_check,
        ];
        let next = times.into_iter().flatten().min()?;
        Some(next.saturating_sub(now))
    }

    /// Handles the results of background threads, starts the work that is due, and seals an idle log. `relocated` is
    /// called for each item that has moved in memory.
    pub(crate) fn run(
        &mut self,
        site: &mut Site<'_>,
        relocated: &dyn Fn(Relocation<'_>),
    ) -> Result<(), JournalError> {
        while let Some(finished) = self.threads.next_finished() {
            self.take(finished, site)?;
        }

        let now = ClockSample {
            monotonic: site.now(),
            wall: site.clock.wall(),
        };
        self.save_clock(site, now);

        let now = now.monotonic;
        self.urgent_until.take_if(|until| now >= *until);
        let has_sampled = self.sample(site, relocated, now);
        if now >= self.paused_until {
            if now >= self.prepares_from {
                self.prepare(site.journal);
            }
            self.free_space(site, has_sampled, now)?;
        }

        if self.unsealed_since.is_some_and(|since| now >= since + SEAL_AFTER) {
            self.unsealed_since = match site.journal.seal_idle() {
                Ok(()) => None,
                // There is no space for another segment. The written data is durable without the seal, so retry later.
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
        has_sampled: bool,
        now: Duration,
    ) -> Result<(), JournalError> {
        let headroom = self.disk_space.headroom();
        let waits_for_replica = site.owner.scheduler().delays_maintenance(now);
        // Throttle cleaning while a replica lags, because copies push entries out of the log that is kept in memory for
        // a failover.
        self.cleaning
            .throttle(waits_for_replica && !headroom.is_running_out(), now);
        if waits_for_replica && headroom.last_bytes().is_none() {
            return Ok(());
        }

        let is_short = self.disk_space.is_short() || self.urgent_until.is_some();
        let is_tight = self.is_tight();
        let mut is_wanted = !self.snapshots.is_running() && std::mem::take(&mut self.is_snapshot_requested);
        let mut forced = None;
        if has_sampled && let Some(erasure) = self.erasure.as_mut() {
            // Copies made for erasure free little, so they may use only a small part of the free space.
            let spare = headroom
                .left()
                .map_or(u64::MAX, |left| if is_tight { 0 } else { left / 8 });
            let emptied_bytes_max = self.snapshots.log_bytes_max(site).min(spare);
            match erasure.step(
                site,
                emptied_bytes_max,
                self.cleaning.unreadable(),
                &mut self.threads,
            )? {
                Need::NewBeginning => {
                    self.snapshots.allow_repeat();
                    is_wanted = true;
                }
                Need::Snapshot => is_wanted = true,
                Need::Cleaning(segment) => forced = Some(segment),
                Need::Time | Need::Nothing => {}
            }
        }

        let is_due = is_wanted
            || self.snapshots.is_due(site)
            || (has_sampled && self.snapshots.is_worthwhile(site, is_short));
        if is_due
            && !self
                .snapshots
                .begin(site, self.cleaning.copied(), &mut self.threads)?
        {
            self.paused_until = site.now() + PAUSE;
        }

        // There can be many old segments, so look for one to clean only after a free-space sample, and not on every
        // turn.
        if has_sampled {
            let slack = self.slack(site);
            self.cleaning
                .begin(site, is_tight, slack, forced, &mut self.threads);
        }
        Ok(())
    }

    /// Returns whether space must be freed soon, before the largest account is rejected because of data that other
    /// accounts have deleted.
    fn is_tight(&self) -> bool {
        self.disk_space.fullness() != Fullness::Roomy
            || self.disk_space.headroom().last_bytes().is_some()
            || self.urgent_until.is_some()
    }

    fn slack(&self, site: &Site<'_>) -> Slack {
        let free_bytes = self.disk_space.headroom().left();
        if site.journal.is_on_disk() && !self.is_tight() {
            free_bytes.map_or_else(Slack::default, Slack::new)
        } else {
            Slack::default()
        }
    }

    fn take(&mut self, finished: FinishedWork, site: &mut Site<'_>) -> Result<(), JournalError> {
        self.is_preparing &= !matches!(finished, FinishedWork::Prepared(_) | FinishedWork::Lost);
        let is_done = match finished {
            FinishedWork::Prepared(prepared) => match site.journal.install(prepared) {
                Ok(()) => true,
                Err(failure @ JournalError::SyncFailed { .. }) => return Err(failure),
                Err(failure) => {
                    warn!(error = %failure, "cannot prepare the next log segment; trying again");
                    self.prepares_from = site.now() + PAUSE;
                    true
                }
            },
            FinishedWork::Snapshot { result, seconds } => self.snapshots.complete(result, seconds, site)?,
            FinishedWork::Read(read) => {
                self.unsealed_since = Some(site.now());
                self.cleaning.copy_forward(read, site, &mut self.threads)?
            }
            FinishedWork::Hashed(checkpoint) => {
                self.is_hashing = false;
                if let Some(peers) = site.peers {
                    peers.compare(checkpoint);
                }
                true
            }
            FinishedWork::Counted(census) => {
                if let Some(erasure) = &mut self.erasure {
                    erasure.counted(census, site, &mut self.threads);
                }
                true
            }
            FinishedWork::ClockSaved => true,
            FinishedWork::Lost => {
                error!("maintenance did not run: its thread could not be started, or panicked");
                true
            }
        };

        if !is_done {
            self.paused_until = site.now() + PAUSE;
        }
        Ok(())
    }

    /// Creates the next segment and removes old segments, on a background thread.
    pub(crate) fn prepare(&mut self, journal: &mut dyn Journal) {
        if let Some(preparation) = journal.take_preparation() {
            // If no thread can be started, the preparation is dropped. The segment is then created on demand, which
            // delays a proposal.
            self.is_preparing = self.threads.spawn("journal-prepare", move || {
                FinishedWork::Prepared(preparation.run())
            });
        } else if !self.is_preparing {
            self.snapshots.forget_replaced();
        }
    }

    /// Saves a reading of the clock once a minute, and whenever the clock deviates from the last saved reading.
    fn save_clock(&mut self, site: &Site<'_>, now: ClockSample) {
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
            self.threads.spawn("clock", move || {
                save_clock_reading(&file, &reading);
                FinishedWork::ClockSaved
            });
        }
    }

    /// Samples the replica's lag, the memory and the disk, if a sample is due. Returns whether a sample was taken.
    fn sample(&mut self, site: &mut Site<'_>, relocated: &dyn Fn(Relocation<'_>), now: Duration) -> bool {
        let taken_bytes = taken_bytes(site.journal, site.owner);
        if !self
            .disk_space
            .is_due(now, taken_bytes, site.journal.segment_bytes())
        {
            return false;
        }

        self.snapshots.follow(site.journal);
        site.observer.cached(site.owner.contents().cached_bytes());
        let partition = site.owner.partition();
        let remembered = partition.jobs_remembered(site.owner.at(now));
        site.observer
            .ledger(partition.ledger().memory_bytes(), remembered);
        site.owner.scheduler_mut().record_lag(site.journal.lag(), now);

        // The measurement is 0 if it fails, for example when the process is out of file descriptors.
        if let measured @ 1.. = site.process.resident_bytes() {
            self.resident_bytes = measured;
        }
        let next_report = report_memory(site, self.resident_bytes, now);
        let memory_bytes = site.owner.capacity().limits().process_memory_max;
        self.defragmenter
            .record_memory(self.resident_bytes, memory_bytes, now);
        let goes_on = self.defragmenter.step(site.owner.partition_mut(), relocated);
        self.next_memory_check = goes_on.then(|| now + CHECK_EVERY).or(next_report);

        match site.journal.space() {
            Ok(Some(space)) => self.sample_disk(site, space, now),
            Ok(None) => {}
            Err(failure) => warn!(error = %failure, "cannot read the free disk space"),
        }
        true
    }

    fn sample_disk(&mut self, site: &mut Site<'_>, space: Space, now: Duration) {
        let snapshots = self.snapshots.space(site.owner.partition());
        self.disk_space.update(space, snapshots);
        site.journal
            .set_reserve(snapshots.next_bytes, self.disk_space.headroom().reserve_bytes());

        let slack = self.slack(site);
        let live_bytes = site.owner.contents().live_bytes();
        let freed_bytes = self.snapshots.allow(slack, site.owner.partition(), live_bytes);
        // Keep the segment files that a snapshot frees, because reuse avoids deleting files and zeroing new ones.
        site.journal.set_spare_bytes(freed_bytes);

        let is_short = self.disk_space.is_short();
        let leads = site.owner.leads();
        let has_quorum = site
            .peers
            .is_none_or(|peers| peers.disk_space(space, self.disk_space.fullness()));
        let of_quorum = site
            .peers
            .filter(|_| leads)
            .and_then(|peers| peers.quorum_margin());

        let sample = DiskSample {
            journal: site.journal,
            headroom: self.disk_space.headroom().at_most(of_quorum),
            is_full: is_short || !has_quorum,
            leads,
            cleaning_waits: site.owner.scheduler().delays_maintenance(now),
        };
        let (capacity, state) = site.owner.capacity_mut();
        capacity.sample_disk(state, sample, now);

        // A follower's full disk rejects no sender, because the follower still forwards sends to the leader.
        let is_follower = site.peers.is_some() && !leads;
        let refused = if !has_quorum || (is_short && !is_follower) {
            RefusedSenders::All
        } else if capacity.disk().refuses_an_account() {
            RefusedSenders::Account
        } else {
            RefusedSenders::Nobody
        };

        self.disk_space.set_refused(refused);
        site.disk.refuse(refused);
        site.observer.disk_space(space, is_short, refused);
    }

    /// Hashes a state in the background, for comparison with the other nodes. Does nothing while another hash is
    /// running, because an occasional comparison may be skipped.
    pub(crate) fn hash_state(&mut self, index: LogIndex, state: PartitionSnapshot) {
        if self.is_hashing {
            return;
        }
        self.is_hashing = self.threads.spawn("state-hash", move || {
            let hash = state.hash();
            let since = None;
            FinishedWork::Hashed(Checkpoint { index, since, hash })
        });
    }

    /// Writes the contents that exist only in memory to the log. Such contents come from a snapshot of an earlier
    /// version.
    pub(crate) fn store_pinned(&mut self, site: &mut Site<'_>) -> Result<(), JournalError> {
        if self.cleaning.store_pinned(site)? {
            self.unsealed_since = Some(site.now());
        }
        Ok(())
    }

    /// Resets maintenance after the state has been replaced.
    pub(crate) fn reset(&mut self, site: &mut Site<'_>) {
        if let Some(erasure) = &mut self.erasure {
            erasure.begin_anew(site);
        }
        self.snapshots.begin_anew();
        self.cleaning.begin_anew();
    }

    /// Waits for the running background threads, because the next user of the directory needs exclusive access.
    pub(crate) fn wait(&mut self) {
        self.threads.join();
    }
}

/// Returns a counter that grows with the storage that requests use: the bytes written to the log, plus twice the
/// snapshot size. The snapshot size is included because a publish to many queues writes little, but adds much to the
/// state.
fn taken_bytes(journal: &dyn Journal, owner: &Owner<ReplyTo>) -> u64 {
    journal.counters().bytes_written + 2 * snapshot_bytes(owner.partition())
}

/// Records the memory of the process. If this node is a follower that is short of memory, also notifies the leader and
/// returns the time of the next report.
fn report_memory(site: &mut Site<'_>, resident_bytes: u64, now: Duration) -> Option<Duration> {
    let reported = site.follower_memory_left.swap(u64::MAX, Ordering::Relaxed);
    let (capacity, state) = site.owner.capacity_mut();
    let bytes = capacity.sample_memory(state, resident_bytes, reported, now)?;
    if site.owner.leads() {
        return None;
    }

    let forwarder = site.forwarder?;
    forwarder.notify_leader(encode_request(&Request::MemoryLeft { bytes }).into());
    Some(now + REPORT_EVERY)
}

/// Saves a reading of the clock. If saving fails, the state clock may fall behind real time at the next restart.
pub(crate) fn save_clock_reading(file: &ClockFile, reading: &ClockReading) {
    if let Err(error) = file.write(reading) {
        warn!(%error, "cannot save the clock next to the log: leases and delays may end late after a restart");
    }
}
