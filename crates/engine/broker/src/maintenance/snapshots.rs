//! Decides when a snapshot of the state is due, and writes the snapshot.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use journal::{Journal, JournalError, SnapshotReceipt, SnapshotSink};
use queue_core::{Command, Partition};
use tracing::{info, warn};
use types::{LogIndex, WallTime};

use crate::capacity::{SnapshotSpace, snapshot_bytes};
use crate::maintenance::process::Process;
use crate::maintenance::site::Site;
use crate::maintenance::slack::Slack;
use crate::maintenance::threads::{FinishedWork, Threads};
use crate::protocol::{Input, Request};
use crate::store::{ContentsSnapshot, write_snapshot};

/// Maximum time that a restart should spend on replaying the log since the last snapshot.
const APPLYING_MAX: Duration = Duration::from_secs(5);
/// If snapshots are slow, the replay time may exceed [`APPLYING_MAX`], up to this multiple of the last snapshot's
/// duration.
const SNAPSHOTS_IN_APPLYING: u32 = 4;
/// Pause that the snapshot writer makes before each write while entries are being committed. At full speed, the writer
/// delays each commit by milliseconds.
const WRITER_PAUSE: Duration = Duration::from_micros(500);
/// Number of writes for which the snapshot writer keeps pausing after each commit.
const PAUSES_AFTER_COMMIT: u32 = 4;

#[derive(Default)]
pub(crate) struct Snapshots {
    /// Log size in bytes after which a snapshot is due. The threshold is higher if the last snapshot was larger.
    after_log_bytes: u64,
    /// Size to which the log may grow without a snapshot, because the disk has space to spare. If this is 0, the
    /// snapshot writer also runs without pauses.
    slack_bytes: u64,
    /// Bytes of emptied segments that do not bring the next snapshot forward, provided that the log has grown by as
    /// much.
    turnover_bytes: u64,
    is_running: bool,
    /// Whether the running snapshot is the first at the baseline or above, after which no start replays old rules.
    is_first_raised: bool,
    writer: Arc<WriterState>,
    /// Duration of the last snapshot, without pauses. `applying` is the time spent on applying entries since that
    /// snapshot began.
    took: Duration,
    applying: Duration,
    /// Size of the last snapshot, as reported by the journal while no snapshot was running.
    bytes: u64,
    /// Estimated size of the last snapshot, if this process wrote it.
    expected_bytes: Option<u64>,
    /// Size of the replaced snapshot, until its file has been removed.
    leaving_bytes: u64,
    /// The entry index and the count of contents copied by cleaning, both as of the start of the last snapshot. Another
    /// snapshot with the same values would free nothing.
    of: Option<(LogIndex, u64)>,
}

/// The state that the commit thread shares with the thread that writes a snapshot.
#[derive(Debug, Default)]
struct WriterState {
    written_bytes: AtomicU64,
    pauses: AtomicU32,
    pauses_due: AtomicU32,
}

impl Snapshots {
    pub(crate) fn new(after_log_bytes: u64) -> Self {
        Self {
            after_log_bytes,
            ..Self::default()
        }
    }

    /// Records that the file of the replaced snapshot has been removed.
    pub(crate) fn forget_replaced(&mut self) {
        self.leaving_bytes = 0;
    }

    /// Reads the size of the stored snapshot from the journal. That snapshot may come from before a restart, from
    /// another node or from another instance.
    pub(crate) fn follow(&mut self, journal: &dyn Journal) {
        if !self.is_running && self.bytes != journal.snapshot_bytes() {
            self.bytes = journal.snapshot_bytes();
            self.expected_bytes = None;
            // A Redis failover can bring back an older snapshot, and then the same state is worth writing again.
            self.of = None;
        }
    }

    /// Records how long it took to apply entries.
    pub(crate) fn applied(&mut self, took: Duration) {
        self.applying += took;
        if self.is_running && self.slack_bytes > 0 {
            self.writer
                .pauses_due
                .store(PAUSES_AFTER_COMMIT, Ordering::Relaxed);
        }
    }

    /// Makes snapshots as infrequent as the spare disk space (`slack`) allows. `live_bytes` is the total length
    /// of the stored contents. Returns the bytes that one snapshot then frees under a steady backlog.
    pub(crate) fn allow(&mut self, slack: Slack, partition: &Partition, live_bytes: u64) -> u64 {
        // Use the current state's size if it is smaller than the last snapshot, because a smaller state is cheap to
        // write again.
        self.slack_bytes = slack.log_bytes(self.bytes.min(snapshot_bytes(partition)));
        self.turnover_bytes = self.slack_bytes.min(live_bytes);
        self.slack_bytes.midpoint(self.turnover_bytes)
    }

    /// Returns the bytes of log and of emptied segments that count towards the next snapshot.
    ///
    /// A steady backlog empties one old segment for each segment that it fills. Counting both would start a snapshot
    /// when the log has only half of its allowed size.
    fn counted_bytes(&self, log_bytes: u64, empty_bytes: u64) -> u64 {
        log_bytes + empty_bytes.saturating_sub(self.turnover_bytes.min(log_bytes))
    }

    pub(crate) fn is_running(&self) -> bool {
        self.is_running
    }

    pub(crate) fn begin_anew(&mut self) {
        self.of = None;
        self.is_first_raised = false;
    }

    /// Allows another snapshot of the same state, unless the last snapshot is still being written.
    pub(crate) fn allow_repeat(&mut self) {
        if !self.is_running {
            self.of = None;
        }
    }

    pub(crate) fn space(&self, partition: &Partition) -> SnapshotSpace {
        let next = snapshot_bytes(partition);
        // Reserve space for the next snapshot plus the state's growth. Two snapshots exist at once, and removing the
        // older, smaller one frees less than the following snapshot needs.
        let both = next + next.saturating_sub(self.bytes);
        SnapshotSpace {
            next_bytes: both.saturating_sub(self.writer.written_bytes.load(Ordering::Relaxed)),
            leaving_bytes: self.leaving_bytes,
            is_running: self.is_running,
        }
    }

    /// Returns whether a restart would be slow, because the log since the last snapshot is large or expensive to apply,
    /// or would replay data from before the feature level was raised to the baseline.
    pub(crate) fn is_due(&self, site: &Site<'_>) -> bool {
        let applying_max = APPLYING_MAX.max(SNAPSHOTS_IN_APPLYING * self.took);
        site.journal.log_bytes_since_snapshot() >= self.log_bytes_max(site)
            || self.applying >= applying_max
            || site.owner.awaits_raised_snapshot()
    }

    pub(crate) fn log_bytes_max(&self, site: &Site<'_>) -> u64 {
        let latest = site.journal.snapshot_after_bytes().unwrap_or(u64::MAX);
        self.after_log_bytes
            .min(latest)
            .max(self.bytes)
            .max(self.slack_bytes)
    }

    /// Returns whether a snapshot would free enough space: from the log, from emptied segments, and from replacing a
    /// larger snapshot.
    pub(crate) fn is_worthwhile(&self, site: &Site<'_>, is_short: bool) -> bool {
        let log_bytes = site.journal.log_bytes_since_snapshot();
        let kept = site.journal.kept().into_iter();
        let empty_bytes: u64 = kept
            .filter(|kept| site.owner.contents().live(kept.segment).contents == 0)
            .map(|kept| kept.bytes)
            .sum();

        let worthwhile = if is_short {
            2 * site.journal.segment_bytes()
        } else {
            // Take the snapshot before the log uses up the last space for messages.
            let disk = site.owner.capacity().disk();
            let headroom = disk.headroom();
            let beside_jobs = disk
                .headroom_beside_jobs(site.owner.partition())
                .last_bytes()
                .filter(|left| *left > 0);
            let last_room = beside_jobs
                .or(headroom.last_bytes())
                .map_or(u64::MAX, |left| (left / 2).max(2 * site.journal.segment_bytes()));
            // On a small disk, the largest account would be rejected before the `last_room` threshold is reached, so
            // take the snapshot earlier still. Once that account is rejected, keep unreclaimed data small, or the
            // second largest account is rejected too.
            let parts = if headroom.last_bytes().is_some() { 8 } else { 4 };
            let early = headroom.left().map_or(u64::MAX, |left| left / parts);
            let early = early.max(self.bytes).max(2 * site.journal.segment_bytes());
            self.log_bytes_max(site).min(last_room).min(early)
        };

        let shrunk_bytes = self
            .bytes
            .min(self.expected_bytes.unwrap_or(u64::MAX))
            .saturating_sub(snapshot_bytes(site.owner.partition()));
        log_bytes > 0 && self.counted_bytes(log_bytes, empty_bytes) + shrunk_bytes >= worthwhile
    }

    /// Starts a snapshot, unless one is running or it would free nothing. `copied` is the number of contents that
    /// cleaning has copied so far. Returns false if the journal could not begin the snapshot, so the caller should
    /// pause before retrying.
    pub(crate) fn begin(
        &mut self,
        site: &mut Site<'_>,
        copied: u64,
        threads: &mut Threads,
    ) -> Result<bool, JournalError> {
        let of = Some((site.owner.index(), copied));
        let is_elsewhere = site.journal.snapshot_after_bytes().is_none();
        if self.is_running || is_elsewhere || site.owner.index().0 == 0 || self.of == of {
            return Ok(true);
        }

        let clock = Arc::clone(site.clock);
        let began = clock.monotonic();
        let begun = site
            .journal
            .begin_snapshot(site.owner.index(), &site.owner.contents().segments());
        let mut sink = match begun {
            Ok(sink) => PacedSink {
                sink,
                writer: self.writer.clone(),
                process: threads.process(),
            },
            Err(JournalError::Full { file }) => {
                warn!(file, "no disk space for a snapshot; the log is kept");
                return Ok(false);
            }
            Err(failure @ JournalError::SyncFailed { .. }) => return Err(failure),
            Err(failure) => {
                warn!(error = %failure, "cannot start a snapshot; the log is kept until the next one");
                return Ok(false);
            }
        };

        let wall = site.owner.last_wall();
        let (state, contents) = site.owner.snapshot();
        let held = clock.monotonic().saturating_sub(began);
        site.observer.snapshot_begun(held);
        self.is_running = threads.spawn("journal-snapshot", move || {
            let started = clock.monotonic();
            let result = store_snapshot(&mut sink, wall, &state, &contents).and_then(|()| sink.sink.finish());
            FinishedWork::Snapshot {
                result,
                seconds: clock.monotonic().saturating_sub(started).as_secs_f64(),
            }
        });

        self.of = if self.is_running { of } else { None };
        self.is_first_raised = site.owner.awaits_raised_snapshot();
        self.applying = Duration::ZERO;
        self.expected_bytes = Some(snapshot_bytes(site.owner.partition()));
        site.owner.capacity_mut().0.disk_mut().begin_snapshot();

        // Have the nodes compare their states. Once per snapshot is often enough, and costs little next to the
        // snapshot.
        if site.forwarder.is_some() && site.owner.leads() {
            let request = Request::Internal(Command::Compare);
            site.owner
                .scheduler_mut()
                .push(None, Input { request, reply: None });
        }
        Ok(true)
    }

    /// Completes a snapshot, so that the log before the snapshot can be removed. Returns false if the snapshot has
    /// failed.
    pub(crate) fn complete(
        &mut self,
        result: Result<SnapshotReceipt, JournalError>,
        seconds: f64,
        site: &mut Site<'_>,
    ) -> Result<bool, JournalError> {
        self.is_running = false;
        let paused = WRITER_PAUSE * std::mem::take(&mut self.writer).pauses.load(Ordering::Relaxed);
        match result {
            Ok(receipt) => {
                self.leaving_bytes = self.bytes;
                site.owner.capacity_mut().0.disk_mut().complete_snapshot();
                self.bytes = receipt.bytes();
                self.took = Duration::from_secs_f64(seconds).saturating_sub(paused);
                site.observer.snapshot(receipt.bytes(), seconds);
                info!(index = %receipt.index(), bytes = receipt.bytes(), seconds, "snapshot");
                site.journal.complete_snapshot(receipt)?;
                if self.is_first_raised {
                    site.owner.record_raised_snapshot();
                    info!("took the snapshot of the raised level");
                }
                Ok(true)
            }
            Err(JournalError::SyncFailed { file, source }) => Err(JournalError::SyncFailed { file, source }),
            Err(failure) => {
                warn!(error = %failure, "a snapshot failed; the log is kept until the next one");
                self.of = None;
                Ok(false)
            }
        }
    }
}

/// A sink that counts the written bytes, and pauses between pieces to leave the disk to commits.
#[derive(Debug)]
struct PacedSink {
    sink: Box<dyn SnapshotSink>,
    writer: Arc<WriterState>,
    process: Arc<dyn Process>,
}

impl SnapshotSink for PacedSink {
    fn write(&mut self, bytes: &[u8]) -> Result<(), JournalError> {
        let writer = &self.writer;
        // The separate load and subtraction cannot underflow, because only this thread lowers the count.
        if writer.pauses_due.load(Ordering::Relaxed) > 0 {
            writer.pauses_due.fetch_sub(1, Ordering::Relaxed);
            writer.pauses.fetch_add(1, Ordering::Relaxed);
            self.process.sleep(WRITER_PAUSE);
        }
        writer
            .written_bytes
            .fetch_add(bytes.len() as u64, Ordering::Relaxed);
        self.sink.write(bytes)
    }

    fn finish(self: Box<Self>) -> Result<SnapshotReceipt, JournalError> {
        self.sink.finish()
    }
}

pub(crate) fn store_snapshot(
    sink: &mut dyn SnapshotSink,
    wall: WallTime,
    state: &queue_core::PartitionSnapshot,
    contents: &ContentsSnapshot,
) -> Result<(), JournalError> {
    store(sink, |out| write_snapshot(wall, state, contents, out))
}

/// Runs `write` with a buffered writer that writes into the snapshot sink.
pub(crate) fn store(
    sink: &mut dyn SnapshotSink,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<(), JournalError> {
    let mut out = SinkWriter {
        sink,
        failure: None,
        // A single write is shorter than `BYTES`, so the buffer never has to grow.
        buffer: Vec::with_capacity(2 * SinkWriter::BYTES),
    };

    let written = write(&mut out).and_then(|()| out.flush());
    match (written, out.failure) {
        (Ok(()), _) => Ok(()),
        (Err(_), Some(failure)) => Err(failure),
        (Err(source), None) => Err(JournalError::Io {
            operation: "encode",
            file: "snapshot".to_owned(),
            source,
        }),
    }
}

/// An adapter from [`Write`] to a [`SnapshotSink`] that preserves the sink's own error.
struct SinkWriter<'a> {
    sink: &'a mut dyn SnapshotSink,
    failure: Option<JournalError>,
    buffer: Vec<u8>,
}

impl SinkWriter<'_> {
    const BYTES: usize = 64 * 1024;
}

impl Write for SinkWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= Self::BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let written = self.sink.write(&self.buffer);
        self.buffer.clear();
        written.map_err(|failure| {
            self.failure = Some(failure);
            io::Error::other("the snapshot could not be written")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_turnover_of_a_backlog_counts_once_towards_a_snapshot() {
        let snapshots = Snapshots {
            turnover_bytes: 100,
            ..Snapshots::default()
        };

        assert_eq!(snapshots.counted_bytes(60, 60), 60, "steady");
        assert_eq!(snapshots.counted_bytes(60, 0), 60, "growing");
        assert_eq!(snapshots.counted_bytes(1, 90), 90, "draining");
        assert_eq!(snapshots.counted_bytes(150, 150), 200, "beyond the slack");
        assert_eq!(Snapshots::default().counted_bytes(60, 60), 120, "without slack");
    }
}
