//! The state that the session shares with the owner's thread and with readers. Redis is never called while the state is
//! locked.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::{OnceLock, Weak};
use std::time::Duration;

use journal::{Counters, Disk, Event, File, Lag, LogLocation, Source, Ticket, Waker};
use parking_lot::{Condvar, Mutex, MutexGuard};
use tracing::{Span, error_span};
use types::{LogIndex, PartitionId, Term};

use crate::contract::options::Options;
use crate::contract::store::{Fence, LeaseOwner, Store, StoreError};
use crate::format::excerpt::Excerpt;
use crate::format::manifest::Manifest;
use crate::format::marker::Marker;
use crate::format::record::{Cursor, Kind, Record};
use crate::format::tail::Tail;
use crate::log::reader::LoadedState;
use crate::log::spill::Spill;
use crate::log::takeover_delay::TakeoverDelay;
use crate::server::caveat::Caveat;
use crate::server::redis_server::Server;

/// Maximum number of connections for reading message contents.
const READERS_MAX: usize = 8;
/// Minimum number of segments that must fit into Redis's memory. This caps the segment size, so that the memory kept
/// free as a reserve has space for many segments.
const SEGMENTS_IN_MEMORY: u64 = 128;
/// Minimum segment size when several logs share the memory. The server is inspected after each segment, so smaller
/// segments would be costly.
const SHARED_SEGMENT_BYTES_MIN: u64 = 64 << 10;

/// The status of one instance's view of a log.
#[derive(Debug, Clone, Default)]
pub struct Status {
    /// The primary's configuration and state at the last inspection.
    pub server: Option<Server>,
    /// Number of replicas that a write waits for.
    pub waits_for: u32,
    /// Whether Redis has responded within the last lease TTL.
    pub is_up: bool,
    /// The reason that this instance cannot follow the log, or that the log has no owner.
    pub problem: Option<Problem>,
    /// The current term.
    pub term: Term,
    /// The owner of the current term, unless the owner has released the lease.
    pub holder: Option<LeaseOwner>,
    /// Whether this instance owns the log now.
    pub is_owner: bool,
    /// Whether this instance's log matched the log in Redis at the last poll as a follower.
    pub is_current: bool,
    /// The last entry that this instance has.
    pub index: LogIndex,
    /// The chain hash (a running hash of all records) of this instance's log.
    pub chain: u64,
    /// The log id and last known entry, to be saved in the data directory.
    pub marker: Option<Marker>,
    /// Number of entries by which this instance was behind Redis at the last poll.
    pub lag_entries: u64,
    /// Number of terms that this instance has begun.
    pub terms: u64,
    /// Number of entries that this instance has rewritten after Redis lost them.
    pub entries_written_again: u64,
    /// Number of acknowledged entries that this instance has dropped, because another owner continued without them.
    pub entries_dropped: u64,
    /// The file that holds the most recently dropped entries.
    pub dropped_file: Option<String>,
    /// Size of the part of the log that a starting instance needs.
    pub log_bytes: u64,
    /// Size of the compressed snapshot.
    pub snapshot_bytes: u64,
}

/// The logs of other partitions in the same server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Neighbours {
    /// Number of other logs.
    pub logs: u32,
    /// Total size of the other logs' segments and snapshots.
    pub bytes: u64,
}

/// A problem with the log. The text describes the cause and a remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// A problem from which the instance recovers by itself once the cause is gone.
    Waiting(String),
    /// A loss of acknowledged entries, which needs an operator's decision.
    Lost(String),
}

/// A record of this instance that is not committed yet.
#[derive(Debug)]
pub(crate) struct PendingRecord {
    pub(crate) record: Record,
    /// The proposal's ticket and deadline. `None` for a record of copied contents, and once the outcome has been
    /// reported as unknown.
    pub(crate) proposal: Option<(Ticket, Duration)>,
    /// Whether the record may have reached Redis.
    pub(crate) is_sent: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Lease {
    pub(crate) fence: Fence,
    pub(crate) until: Duration,
}

/// The progress of an owner's voluntary release of the lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handover {
    None,
    Asked,
    /// The owner's thread has seen the request to release the lease, and proposes no more entries.
    Agreed,
}

/// An instance's willingness to take over a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Candidacy {
    AtOnce,
    IfNobodyElse,
    Never,
}

/// The eraser's request that garbage collection delete all unneeded segments up to and including `segment`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sweep {
    pub(crate) segment: u32,
    pub(crate) is_urgent: bool,
    pub(crate) is_done: bool,
}

pub(crate) struct State {
    pub(crate) tail: Tail,
    pub(crate) pending: VecDeque<PendingRecord>,
    /// A state loaded from Redis, which the owner must replay before handling `events`.
    pub(crate) loaded: Option<LoadedState>,
    pub(crate) events: Vec<Event>,
    pub(crate) event_bytes: usize,
    /// The log position after the last entry in `events`.
    pub(crate) last_entry: Option<Cursor>,
    /// The last entry that this instance did not receive live: the entry was read during a full reload, or after its
    /// term had ended.
    pub(crate) last_late: LogIndex,
    /// The last entry that may have been acknowledged to a client. A follower can read a later entry that the owner
    /// then fails to commit.
    pub(crate) acknowledged: LogIndex,
    /// Whether the owner acknowledges writes only after a replica has them, as announced in the owner's voucher
    /// (acknowledged position). This can be true even while no replica responds.
    pub(crate) owner_awaits_replicas: bool,
    /// Records handed over by a stopping instance, waiting for the session to add them to the log.
    pub(crate) offered: Vec<Excerpt>,
    /// Whether Redis had all committed records at the last poll or lease renewal.
    pub(crate) is_stored: bool,
    /// The position up to which the log is considered safely stored, because Redis and all its replicas have had those
    /// records for some time.
    pub(crate) settled: LogLocation,
    /// Whether the newest segment has to keep growing, because a slot migration prevents Redis from creating keys.
    pub(crate) keeps_segment: bool,
    /// The last segment that erasure has closed to new records, or 0 for none.
    pub(crate) closed_segment: u32,
    pub(crate) sweep: Option<Sweep>,
    pub(crate) lease: Option<Lease>,
    pub(crate) handover: Handover,
    pub(crate) candidacy: Candidacy,
    pub(crate) takeover_delay: TakeoverDelay,
    pub(crate) neighbours: Neighbours,
    /// Whether the state has to be reloaded from Redis before this instance serves.
    pub(crate) must_load: bool,
    pub(crate) manifest: Manifest,
    /// Whether a snapshot is needed now, because one was requested or because Redis lacks data that a starting instance
    /// needs.
    pub(crate) needs_snapshot: bool,
    /// Size of the unneeded keys in Redis, which are removed quickly when memory is short.
    pub(crate) garbage_bytes: u64,
    /// The lag of a replica that writes do not wait for, and the size of the log when the lag was measured.
    pub(crate) lag: Option<(Lag, u64)>,
    /// The random names of the snapshots being uploaded. Garbage collection keeps their pieces.
    pub(crate) uploads: BTreeSet<u64>,
    /// The segments that readers may still have open.
    pub(crate) files: BTreeMap<u32, Weak<dyn File>>,
    pub(crate) counters: Counters,
    pub(crate) status: Status,
    /// Time at which Redis last reported or confirmed the log's owner.
    pub(crate) last_contact: Option<Duration>,
    pub(crate) is_closed: bool,
    is_nudged: bool,
}

impl State {
    /// Returns the position after the last record, committed or not.
    pub(crate) fn tip(&self) -> Cursor {
        self.pending
            .back()
            .map_or(self.tail.cursor(), |pending| pending.record.after)
    }

    /// Returns the id of the known log and the last entry that this instance has seen in that log, including before a
    /// restart.
    pub(crate) fn marker(&self) -> Option<Marker> {
        let noted = self.status.marker?;
        Some(Marker {
            index: noted.index.max(self.tail.cursor().end.index),
            ..noted
        })
    }

    /// Returns the number of logs that share the memory of Redis, including this log.
    pub(crate) fn sharers(&self) -> u64 {
        u64::from(self.neighbours.logs) + 1
    }

    /// Returns whether there are no events, pending records or loaded state for the owner's thread.
    pub(crate) fn is_quiet(&self) -> bool {
        self.events.is_empty() && self.pending.is_empty() && self.loaded.is_none()
    }

    /// Returns the last entry known to be acknowledged, given that the log was read up to `last`. The entry `last`
    /// itself may still be waiting for a replica.
    fn acknowledged_of(&self, last: LogIndex) -> LogIndex {
        let may_be_pending = self.status.waits_for > 0 || self.owner_awaits_replicas;
        LogIndex(last.0.saturating_sub(may_be_pending.into()))
    }

    /// Commits the log's next record, written by this instance or another, and queues the event for the owner.
    pub(crate) fn commit(&mut self, record: Record) {
        let own = self
            .pending
            .pop_front_if(|pending| pending.record.after == record.after);
        if own.is_none() {
            self.abandon();
        }

        let Cursor { end, term, .. } = record.after;
        let place = record.payload_place();
        match record.kind {
            Kind::Entry => {
                self.acknowledged = match own {
                    Some(_) => end.index,
                    None => self.acknowledged_of(end.index),
                };
                let source = match own.and_then(|own| own.proposal) {
                    Some((ticket, _)) => Source::Own(ticket),
                    None => Source::Foreign(record.payload().to_vec()),
                };
                self.events.push(Event::Committed {
                    index: end.index,
                    term,
                    source,
                    place: Some(place),
                });
                self.last_entry = Some(record.after);
            }
            Kind::Copies if own.is_some() => {}
            Kind::Copies => self.events.push(Event::Copied {
                copies: record.payload().to_vec(),
                place,
            }),
        }

        if term != self.status.term {
            self.last_late = end.index;
        }

        self.event_bytes += record.bytes.len();
        self.tail.push(&record);
    }

    /// Drops the lease and all pending records, because another instance has written or may write.
    pub(crate) fn abandon(&mut self) {
        self.lease = None;
        for PendingRecord {
            record,
            proposal,
            is_sent,
        } in self.pending.drain(..)
        {
            // The owner's state already points to these copied contents, which may never be written, so the state must
            // be reloaded.
            self.must_load |= record.kind == Kind::Copies;
            self.events.extend(proposal.map(|(ticket, _)| {
                if is_sent {
                    Event::Unknown { ticket }
                } else {
                    Event::Rejected { ticket }
                }
            }));
        }
    }

    /// Replaces the tail and the manifest with a state loaded from Redis.
    pub(crate) fn replace(&mut self, loaded: LoadedState) {
        self.abandon();
        self.events.clear();

        self.tail = loaded.log.clone();
        self.tail.trim();
        self.last_entry = None;
        self.last_late = self.tail.cursor().end.index;
        self.acknowledged = self.acknowledged_of(self.last_late);
        self.settled = Cursor::START.end.place;

        self.manifest = loaded.manifest.clone();
        self.loaded = Some(loaded);
        self.must_load = false;
    }
}

#[derive(Default)]
struct Readers {
    idle: Vec<Box<dyn Store>>,
    busy: usize,
    /// Number of times that the session has connected. A read connection opened at a lower count is not reused, because
    /// it may lead to a former primary.
    generation: u64,
}

pub(crate) struct JournalInner {
    pub(crate) options: Options,
    /// The random id of this instance.
    pub(crate) instance: u64,
    pub(crate) waker: OnceLock<Waker>,
    /// The span that adds the partition to the session's log lines. Disabled for the first partition.
    pub(crate) span: Span,
    state: Mutex<State>,
    /// The spill file, which keeps older records on disk while Redis has no replica. Lock this mutex before `state`, so
    /// that no thread waits for the disk while holding `state`.
    spill: Mutex<Spill>,
    nudged: Condvar,
    readers: Mutex<Readers>,
    reader_returned: Condvar,
}

impl fmt::Debug for JournalInner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JournalInner")
            .field("instance", &self.instance)
            .finish_non_exhaustive()
    }
}

impl JournalInner {
    pub(crate) fn new(options: Options) -> Self {
        let state = State {
            tail: Tail::new(Cursor::START, options.tail_bytes),
            pending: VecDeque::new(),
            loaded: None,
            events: Vec::new(),
            event_bytes: 0,
            last_entry: None,
            last_late: LogIndex(0),
            acknowledged: LogIndex(0),
            owner_awaits_replicas: false,
            offered: Vec::new(),
            settled: Cursor::START.end.place,
            is_stored: true,
            keeps_segment: false,
            closed_segment: 0,
            sweep: None,
            lease: None,
            handover: Handover::None,
            candidacy: Candidacy::AtOnce,
            takeover_delay: TakeoverDelay::default(),
            neighbours: Neighbours::default(),
            must_load: true,
            manifest: Manifest::NONE,
            needs_snapshot: false,
            garbage_bytes: 0,
            lag: None,
            uploads: BTreeSet::new(),
            files: BTreeMap::new(),
            counters: Counters::default(),
            status: Status {
                marker: options.marker,
                ..Status::default()
            },
            last_contact: None,
            is_closed: false,
            is_nudged: false,
        };

        Self {
            instance: options
                .instance
                .unwrap_or_else(|| options.machine.random().max(1)),
            span: if options.partition == PartitionId::FIRST {
                Span::none()
            } else {
                error_span!(parent: None, "log", partition = options.partition.0)
            },
            options,
            waker: OnceLock::new(),
            state: Mutex::new(state),
            spill: Mutex::default(),
            nudged: Condvar::new(),
            readers: Mutex::default(),
            reader_returned: Condvar::new(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Appends the records trimmed from the tail to the spill file, and returns the locked spill.
    pub(crate) fn spill(&self) -> MutexGuard<'_, Spill> {
        let mut spill = self.spill.lock();
        let trimmed = self.lock().tail.take_trimmed(spill.is_active());
        spill.append(trimmed);
        spill
    }

    /// Starts saving trimmed records to the spill file if Redis has lost its last replica.
    pub(crate) fn watch_replicas(&self, server: &Server) {
        self.spill().watch(server, &self.options);
        // This second call makes the tail start collecting trimmed records.
        drop(self.spill());
    }

    /// Returns the data directory, unless messages must be kept off the local disk.
    pub(crate) fn disk_for_records(&self) -> Option<&dyn Disk> {
        if self.options.spill_bytes_max > 0 {
            self.options.disk.as_deref()
        } else {
            None
        }
    }

    pub(crate) fn is_first(&self) -> bool {
        self.options.partition == PartitionId::FIRST
    }

    /// Returns the command with which an operator accepts a loss in this log.
    pub(crate) fn accept_command(&self) -> String {
        if self.is_first() {
            "holdfast redis accept-loss".to_owned()
        } else {
            format!(
                "holdfast redis accept-loss --partition {}",
                self.options.partition
            )
        }
    }

    /// Queries the server's configuration and state. If the server hides its memory usage, the estimated size of the
    /// other logs is also subtracted from the free memory.
    pub(crate) fn server(&self, store: &mut dyn Store) -> Result<Server, StoreError> {
        let mut server = store.server()?;
        if server.has(Caveat::UsageUnknown)
            && let Some(space) = &mut server.space
        {
            space.available = space
                .available
                .saturating_sub(self.lock().neighbours.bytes * 5 / 4);
        }
        Ok(server)
    }

    pub(crate) fn now(&self) -> Duration {
        self.options.machine.now()
    }

    /// Returns the current fencing token, or `None` if this instance has no valid lease or has agreed to release the
    /// lease.
    pub(crate) fn fence(&self, state: &State) -> Option<Fence> {
        let lease = state
            .lease
            .filter(|lease| self.now() < lease.until && state.handover != Handover::Agreed);
        lease.map(|lease| lease.fence)
    }

    pub(crate) fn segment_bytes(&self, state: &State) -> u32 {
        let space = state.status.server.as_ref().and_then(|server| server.space);
        let most = u64::from(self.options.segment_bytes);
        // Shrink segments when memory is small or shared: each log may write a whole segment between two checks of the
        // free memory, and keeps a few obsolete segments.
        space.map_or(most, |space| {
            let alone = space.total / SEGMENTS_IN_MEMORY;
            let shared = (alone / state.sharers()).max(SHARED_SEGMENT_BYTES_MIN);
            space.segment_bytes(most.min(alone).min(shared))
        }) as u32
    }

    /// Wakes the owner's thread to poll for events.
    pub(crate) fn wake(&self) {
        if let Some(waker) = self.waker.get() {
            waker();
        }
    }

    /// Wakes the session to run its next step now.
    pub(crate) fn nudge(&self) {
        self.lock().is_nudged = true;
        self.nudged.notify_one();
    }

    /// Waits until `nudge` is called or `pause` has elapsed. Returns whether the journal is still open.
    pub(crate) fn pause(&self, pause: Duration) -> bool {
        let mut state = self.lock();
        self.nudged
            .wait_while_for(&mut state, |state| !state.is_nudged, pause);

        state.is_nudged = false;
        !state.is_closed
    }

    /// Runs `read` on a pooled connection separate from the session's, so that the read does not delay commits.
    pub(crate) fn read<T>(
        &self,
        read: impl Fn(&mut dyn Store) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let is_full = |readers: &mut Readers| readers.busy >= READERS_MAX;
        let mut readers = self.readers.lock();
        self.reader_returned
            .wait_while_for(&mut readers, is_full, self.options.timeout);
        if is_full(&mut readers) {
            return Err(StoreError::Unavailable(
                "Redis does not answer reads in time".to_owned(),
            ));
        }

        readers.busy += 1;
        let idle = readers.idle.pop();
        let generation = readers.generation;
        drop(readers);

        let attempt = |mut store: Box<dyn Store>| read(&mut *store).map(|found| (found, store));
        // The server may have closed an idle connection.
        let done = match idle.map(attempt) {
            Some(Ok(done)) => Ok(done),
            Some(Err(_)) | None => self.options.connect.connect().and_then(attempt),
        };

        let mut readers = self.readers.lock();
        readers.busy -= 1;
        self.reader_returned.notify_one();

        let (found, store) = done?;
        if readers.generation == generation {
            readers.idle.push(store);
        }
        Ok(found)
    }

    pub(crate) fn close_readers(&self) {
        let mut readers = self.readers.lock();
        readers.generation += 1;
        readers.idle.clear();
    }
}
