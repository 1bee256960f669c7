//! The [`Journal`] implementation over Redis, used by the broker's partition owner. The owner's thread waits for Redis
//! for a few milliseconds at most, and never sees a Redis outage as an error.

use std::io;
use std::sync::{Arc, Mutex, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use journal::{
    ClockFile, Counters, Eraser, Event, File, Journal, JournalError, KeptSegment, Lag, LogLocation,
    ProposeError, Replay, SnapshotReceipt, SnapshotSink, Space, Ticket, Waker,
};
use tracing::error;
use types::{LogIndex, Term};

use crate::contract::store::{Fence, REPLICA_WAIT, Store, StoreError};
use crate::format::key::Key;
use crate::format::record::{Cursor, Kind, Record};
use crate::lease::session::Session;
use crate::log::eraser::RedisEraser;
use crate::log::segment::{Segment, outage_error};
use crate::log::shared::{Handover, JournalInner, PendingRecord, State};
use crate::log::snapshot::{PIECE_BYTES, Upload};
use crate::server::caveat::Caveat;

/// The journal of one instance. Dropping the journal releases the lease.
#[derive(Debug)]
pub struct RedisJournal {
    shared: Arc<JournalInner>,
    session: Arc<Mutex<Session>>,
    /// The background thread that runs the session.
    pub(crate) thread: Option<JoinHandle<()>>,
    /// The fencing token of the term that was last reported to the broker.
    reported_fence: Option<Fence>,
    /// The position after the last entry that was delivered to the broker.
    delivered: Cursor,
    eraser: RedisEraser,
}

impl RedisJournal {
    pub(crate) fn new(shared: Arc<JournalInner>, session: Arc<Mutex<Session>>) -> Self {
        Self {
            eraser: RedisEraser(shared.clone()),
            shared,
            session,
            thread: None,
            reported_fence: None,
            delivered: Cursor::START,
        }
    }

    pub(crate) fn replay_loaded(&mut self, replay: &mut dyn Replay) -> Result<(), JournalError> {
        let loaded = self.shared.lock().loaded.take();
        self.delivered = loaded.ok_or(JournalError::NothingToReplay)?.replay(replay)?;
        self.shared.wake();
        Ok(())
    }

    fn fence(&self, state: &State) -> Option<Fence> {
        self.shared
            .fence(state)
            .filter(|fence| Some(*fence) == self.reported_fence)
    }

    fn queue_entry(&self, entry: &[u8], expected: Term) -> Result<Ticket, ProposeError> {
        let mut state = self.shared.lock();
        let term = self.fence(&state).map(|fence| fence.term);
        if term != Some(expected) {
            return Err(ProposeError::TermChanged { term });
        }
        ProposeError::check_length(entry)?;

        state.counters.entries += 1;
        let ticket = Ticket(state.counters.entries);
        self.queue(&mut state, (Kind::Entry, expected), entry, Some(ticket));
        Ok(ticket)
    }

    /// Queues a record for the session to write, and returns the position that the payload will have in the log.
    fn queue(
        &self,
        state: &mut State,
        kind: (Kind, Term),
        payload: &[u8],
        ticket: Option<Ticket>,
    ) -> LogLocation {
        let segment_bytes = if state.keeps_segment {
            u32::MAX
        } else if state.tip().end.place.segment <= state.closed_segment {
            0
        } else {
            self.shared.segment_bytes(state)
        };

        let record = Record::new(state.tip(), kind, payload, segment_bytes);
        let place = record.payload_place();
        state.counters.bytes_written += record.bytes.len() as u64;

        let proposal = ticket.map(|ticket| (ticket, self.shared.now() + self.shared.options.timeout));
        state.pending.push_back(PendingRecord {
            record,
            proposal,
            is_sent: false,
        });
        place
    }
}

impl Journal for RedisJournal {
    fn term(&self) -> Option<Term> {
        self.fence(&self.shared.lock()).map(|fence| fence.term)
    }

    fn propose(&mut self, entry: &[u8], expected: Term) -> Result<Ticket, ProposeError> {
        self.queue_entry(entry, expected).inspect(|_| self.shared.nudge())
    }

    fn commits_inline(&self) -> bool {
        true
    }

    fn propose_inline(&mut self, entry: &[u8], expected: Term) -> Result<Ticket, ProposeError> {
        let ticket = self.queue_entry(entry, expected)?;
        if !self
            .session
            .try_lock()
            .is_ok_and(|mut session| session.commit_inline())
        {
            self.shared.nudge();
        }
        Ok(ticket)
    }

    /// Collects the available events without blocking. The session wakes the owner when an entry is committed.
    fn wait(&mut self, events: &mut Vec<Event>) -> Result<(), JournalError> {
        let now = self.shared.now();
        let mut state = self.shared.lock();
        if !state.is_closed && self.thread.as_ref().is_some_and(JoinHandle::is_finished) {
            return Err(JournalError::Poisoned);
        }

        if state.loaded.is_some() {
            events.push(Event::Replaced);
            return Ok(());
        }

        events.append(&mut state.events);
        state.event_bytes = 0;
        self.delivered = state.last_entry.take().unwrap_or(self.delivered);

        for pending in &mut state.pending {
            let late = pending.proposal.take_if(|(_, until)| now >= *until);
            events.extend(late.map(|(ticket, _)| Event::Unknown { ticket }));
        }

        let agrees = state.handover == Handover::Asked;
        if agrees {
            state.handover = Handover::Agreed;
        }
        let fence = self.shared.fence(&state);
        drop(state);

        if std::mem::replace(&mut self.reported_fence, fence) != fence {
            events.push(Event::TermChanged {
                term: fence.map(|fence| fence.term),
            });
        }
        if agrees {
            self.shared.nudge();
        }

        Ok(())
    }

    fn commits_by_itself(&self) -> bool {
        true
    }

    fn set_waker(&mut self, waker: Waker) {
        self.shared.waker.get_or_init(|| waker)();
    }

    fn replay(&mut self, replay: &mut dyn Replay) -> Result<(), JournalError> {
        self.replay_loaded(replay)
    }

    fn begin_snapshot(
        &mut self,
        index: LogIndex,
        segments: &[u32],
    ) -> Result<Box<dyn SnapshotSink>, JournalError> {
        let mut state = self.shared.lock();
        let fence = self.fence(&state).ok_or_else(|| failed(StoreError::Fenced))?;

        let previous = state.manifest.cursor.end.index;
        let committed = self.delivered.end.index;
        let cursor = if index == committed {
            Some(self.delivered)
        } else {
            state.tail.after_entry(index)
        };
        let is_in_range = index.0 > 0 && (previous..=committed).contains(&index);
        let cursor = if is_in_range { cursor } else { None };
        let cursor = cursor.ok_or(JournalError::SnapshotIndex {
            index,
            previous,
            committed,
        })?;

        let copies = state
            .pending
            .iter()
            .rfind(|pending| pending.record.kind == Kind::Copies);
        let needs = copies
            .map_or(state.tail.cursor(), |pending| pending.record.after)
            .end
            .place;

        let name = self.shared.options.machine.random();
        state.uploads.insert(name);
        Ok(Box::new(Sink {
            shared: self.shared.clone(),
            store: None,
            upload: Upload::new(fence, name, cursor),
            segments: segments.to_vec(),
            needs,
            timeout: self
                .thread
                .as_ref()
                .map_or(Duration::ZERO, |_| self.shared.options.timeout),
        }))
    }

    /// Does nothing: the sink has already published the snapshot, on a thread that is allowed to wait for Redis.
    fn complete_snapshot(&mut self, _receipt: SnapshotReceipt) -> Result<(), JournalError> {
        Ok(())
    }

    fn log_bytes_since_snapshot(&self) -> u64 {
        let state = self.shared.lock();
        if state.needs_snapshot {
            u32::MAX.into()
        } else {
            self.delivered.bytes.saturating_sub(state.manifest.cursor.bytes)
        }
    }

    fn snapshot_bytes(&self) -> u64 {
        self.shared.lock().manifest.bytes
    }

    fn snapshot_after_bytes(&self) -> Option<u64> {
        let state = self.shared.lock();
        if self.fence(&state).is_none() || state.keeps_segment {
            return None;
        }

        let space = state.status.server.as_ref().and_then(|server| server.space);

        let least = 2 * u64::from(self.shared.segment_bytes(&state));
        Some(space.map_or(u64::MAX, |space| least.max(space.available / 8 / state.sharers())))
    }

    fn copy_forward(&mut self, copies: &[u8]) -> Result<Option<LogLocation>, JournalError> {
        let mut state = self.shared.lock();
        let Some(fence) = self.fence(&state) else {
            return Ok(None);
        };
        let place = self.queue(&mut state, (Kind::Copies, fence.term), copies, None);
        drop(state);
        self.shared.nudge();
        Ok(Some(place))
    }

    fn segment(&self, number: u32) -> Option<Arc<dyn File>> {
        let mut state = self.shared.lock();
        // Only the owner treats a segment that the manifest no longer needs as gone. A follower's state may be older
        // than the snapshot, and still refer to the segment.
        if !state.manifest.needs(Key::Segment(number)) && self.fence(&state).is_some() {
            return None;
        }

        let held = state.files.get(&number).and_then(Weak::upgrade);
        let file = held.unwrap_or_else(|| {
            Arc::new(Segment {
                shared: self.shared.clone(),
                number,
            })
        });
        state.files.insert(number, Arc::downgrade(&file));
        Some(file)
    }

    fn eraser(&mut self) -> Option<&mut dyn Eraser> {
        Some(&mut self.eraser)
    }

    fn kept(&self) -> Vec<KeptSegment> {
        let state = self.shared.lock();
        self.fence(&state)
            .map(|_| state.manifest.kept.clone())
            .unwrap_or_default()
    }

    fn segment_bytes(&self) -> u64 {
        self.shared.segment_bytes(&self.shared.lock()).into()
    }

    fn clock_file(&self) -> Option<ClockFile> {
        self.shared.options.disk.clone().map(ClockFile::new)
    }

    fn was_received_in_its_term(&self, index: LogIndex) -> bool {
        index > self.shared.lock().last_late
    }

    fn space(&self) -> io::Result<Option<Space>> {
        let state = self.shared.lock();
        let space = state.status.server.as_ref().and_then(|server| server.space);
        let with_garbage = |space: Space| Space {
            available: space.total.min(space.available + state.garbage_bytes),
            ..space
        };
        Ok(space.map(with_garbage))
    }

    fn lag(&self) -> Option<Lag> {
        let state = self.shared.lock();
        let (lag, measured_at) = state.lag?;
        let bytes = lag.bytes + state.tail.cursor().bytes.saturating_sub(measured_at);
        Some(Lag { bytes, ..lag })
    }

    /// Does nothing, because Redis has no torn writes.
    fn seal(&mut self) -> Result<(), JournalError> {
        Ok(())
    }

    fn counters(&self) -> Counters {
        self.shared.lock().counters
    }
}

impl Drop for RedisJournal {
    fn drop(&mut self) {
        self.shared.lock().is_closed = true;
        self.shared.nudge();
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            error!("the thread that talks to Redis has panicked");
        }
    }
}

/// A sink that uploads a snapshot over a dedicated connection.
#[derive(Debug)]
struct Sink {
    shared: Arc<JournalInner>,
    store: Option<Box<dyn Store>>,
    upload: Upload,
    segments: Vec<u32>,
    /// Position that the log must reach before the snapshot is published: the end of the last record whose contents the
    /// snapshot may refer to.
    needs: LogLocation,
    /// Timeout for the record at `needs` to be committed. Zero if there is no session thread to write the record.
    timeout: Duration,
}

impl Sink {
    /// Waits, up to the timeout, until the log is committed as far as `needs`. Redis rejects the snapshot before that.
    fn wait_for_contents(&self) {
        let until = self.shared.now() + self.timeout;
        while self.shared.lock().tail.cursor().end.place < self.needs && self.shared.now() < until {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    fn can_wait_for_replica(&self) -> bool {
        let state = self.shared.lock();
        state
            .status
            .server
            .as_ref()
            .is_some_and(|server| server.replicas > 0 && !server.has(Caveat::NoWait))
    }

    fn connect(&mut self) -> Result<Box<dyn Store>, JournalError> {
        self.store
            .take()
            .map_or_else(|| self.shared.options.connect.connect().map_err(failed), Ok)
    }
}

impl SnapshotSink for Sink {
    fn write(&mut self, bytes: &[u8]) -> Result<(), JournalError> {
        let mut store = self.connect()?;
        for part in bytes.chunks(PIECE_BYTES) {
            let pieces = self.upload.manifest.pieces;
            self.upload.write(&mut *store, part).map_err(failed)?;
            // Commits share the replication link. Waiting after each piece keeps commits from queueing behind the whole
            // snapshot.
            if self.upload.manifest.pieces > pieces && self.can_wait_for_replica() {
                store.wait(1, REPLICA_WAIT).map_err(failed)?;
            }
        }

        self.store = Some(store);
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> Result<SnapshotReceipt, JournalError> {
        self.wait_for_contents();
        let cursor = self.upload.manifest.cursor;
        if cursor.end.index >= self.shared.lock().manifest.cursor.end.index {
            let mut store = self.connect()?;
            self.upload
                .publish(&mut *store, &self.segments, self.needs)
                .map_err(failed)?;

            let mut state = self.shared.lock();
            // Update the cached manifest only in the same term. In a later term, the session has already read the
            // current manifest from Redis.
            if state.status.term == self.upload.fence.term {
                state.garbage_bytes += state.manifest.bytes;
                state.manifest = self.upload.manifest.clone();
                state.needs_snapshot = false;
            }
        }

        Ok(SnapshotReceipt::new(
            cursor.end.index,
            self.upload.manifest.bytes,
            cursor.bytes,
            self.segments.clone(),
        ))
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        self.shared.lock().uploads.remove(&self.upload.manifest.name);
    }
}

fn failed(error: StoreError) -> JournalError {
    JournalError::Io {
        operation: "store",
        file: "a snapshot in Redis".to_owned(),
        source: outage_error(error),
    }
}
