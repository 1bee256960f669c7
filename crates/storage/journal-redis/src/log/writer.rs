//! The owner's write path: appending new records, rewriting records that Redis has lost, and waiting for replicas.

use std::sync::Arc;
use std::time::Duration;

use journal::{Lag, LogLocation};
use tracing::warn;

use crate::contract::options::Replicas;
use crate::contract::store::{Append, Fence, REPLICA_WAIT, Store, StoreError};
use crate::format::record::{End, Record};
use crate::format::tail::LogComparison;
use crate::log::quorum::Quorum;
use crate::log::shared::{JournalInner, PendingRecord};
use crate::server::caveat::Caveat;
use crate::server::redis_server::Server;

/// Maximum size of one append, unless a single record is larger.
const APPEND_BYTES: usize = 1 << 20;
/// Maximum size of a record that the owner's thread sends itself. The socket accepts this much without blocking.
const INLINE_BYTES_MAX: usize = 32 << 10;
/// Time that the owner's thread waits for the reply to an inline append. A later reply is read by the session's thread.
const INLINE_WAIT: Duration = Duration::from_millis(3);
/// Divisor for the replica lag limit: a replica may lag by `tail_bytes / LAGS_IN_TAIL` bytes.
const LAGS_IN_TAIL: u64 = 4;
/// Output buffer size above which writers are throttled during a replica's full synchronization. By default, Redis
/// restarts the synchronization after a minute at twice this size.
const COPY_BUFFER_BYTES_MAX: u64 = 32 << 20;
/// Timeout of a short `WAIT` that only prompts a replica to report its offset.
const OFFSET_PROBE_TIMEOUT: Duration = Duration::from_millis(10);

/// Returns the lag of a replica that is doing a full synchronization, if no other replica could take over. The lag is
/// used to throttle writers: otherwise the synchronization might never finish, and a failover would promote the replica
/// with its old data.
fn lag_of_copy(server: &Server) -> Option<Lag> {
    if server.replicas > 0 {
        return None;
    }

    let bytes = server.copy_buffer_bytes?;
    let exceeds = Some(COPY_BUFFER_BYTES_MAX).filter(|max| bytes > *max);
    Some(Lag {
        bytes,
        exceeds,
        is_copying: true,
    })
}

#[derive(Debug)]
pub(crate) struct Writer {
    shared: Arc<JournalInner>,
    pub(crate) quorum: Quorum,
    /// The replica's smallest lag in bytes since it exceeded the lag limit. `None` while the replica is within the
    /// limit.
    least_lag: Option<u64>,
    /// Time at which the first pending record was sent early by `send_ahead`. Cleared when the reply is read.
    sent_ahead: Option<Duration>,
}

impl Writer {
    pub(crate) fn new(shared: Arc<JournalInner>) -> Self {
        Self {
            quorum: Quorum::new(shared.clone()),
            shared,
            least_lag: None,
            sent_ahead: None,
        }
    }

    /// Decides how many replicas to wait for.
    pub(crate) fn adapt(
        &mut self,
        store: &mut dyn Store,
        server: &mut Server,
        is_owner: bool,
    ) -> Result<(), StoreError> {
        // Waiting for a replica that is far behind would only make every wait time out.
        let usable = self.least_lag.map_or(server.replicas, |_| 0);
        self.quorum.adapt(store, server, usable, is_owner)
    }

    /// Limits the lag of an asynchronous replica to the size of the in-memory tail, because only the tail can be
    /// rewritten after a failover.
    ///
    /// The owner throttles the heaviest writers based on [`Journal::lag`](journal::Journal::lag). If the lag still
    /// grows, all writes wait here. The result is then `false`, and this method must be called again before the next
    /// write.
    pub(crate) fn pace(
        &mut self,
        store: &mut dyn Store,
        server: &Server,
        is_owner: bool,
    ) -> Result<bool, StoreError> {
        let bytes = server.replica_lag_bytes;
        let max = self.shared.options.tail_bytes / LAGS_IN_TAIL;
        let before = self.least_lag.take();
        let runs_away = before.is_some_and(|least| bytes > least + 2 * max);

        let has_lag = is_owner && self.quorum.waits_for == 0 && server.replicas > 0;
        let timeout = if runs_away {
            REPLICA_WAIT
        } else {
            OFFSET_PROBE_TIMEOUT
        };
        if has_lag && bytes > max && (server.has(Caveat::NoWait) || store.wait(1, timeout)? == 0) {
            self.least_lag = Some(before.unwrap_or(bytes).min(bytes));
        }

        // Report that the limit is exceeded only on the second high measurement. Without `WAIT`, a replica reports its
        // offset only once a second, so the first measurement may be stale.
        let exceeds = before.and(self.least_lag).map(|_| max);
        let mut state = self.shared.lock();
        if !is_owner && bytes > max && self.shared.options.replicas == Replicas::Auto {
            // The owner has stopped waiting for the replica, so this follower's status must not claim that writes wait
            // for a replica.
            state.status.waits_for = 0;
        }

        let lag = has_lag
            .then_some(Lag {
                bytes,
                exceeds,
                is_copying: false,
            })
            .or(if is_owner { lag_of_copy(server) } else { None });
        state.lag = lag.map(|lag| (lag, state.tail.cursor().bytes));
        Ok(!runs_away || self.least_lag.is_none())
    }

    /// Frees the spill file (older records kept on disk) if a replica has nearly caught up. Must be called only while
    /// Redis has the whole log.
    pub(crate) fn release_spill(&self) {
        let lag_max = self.shared.options.tail_bytes / LAGS_IN_TAIL;
        let is_near = |server: &Server| server.replicas > 0 && server.replica_lag_bytes <= lag_max;
        if self.shared.lock().status.server.as_ref().is_some_and(is_near) {
            self.shared.spill().release();
        }
    }

    /// Waits until the awaited replicas have acknowledged all earlier writes.
    pub(crate) fn wait(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let acknowledged = store.wait(self.quorum.waits_for, REPLICA_WAIT)?;
        self.quorum.check(store, acknowledged)
    }

    /// Sends the first pending record early, if the record is short. Returns whether [`Writer::flush`] can commit the
    /// record without waiting.
    pub(crate) fn send_ahead(&mut self, store: &mut dyn Store, fence: Fence) -> Result<bool, StoreError> {
        if self.sent_ahead.is_some() {
            return Ok(false);
        }

        let mut state = self.shared.lock();
        let end = state.tail.cursor().end.place;
        let is_short = |first: &&mut PendingRecord| first.record.bytes.len() <= INLINE_BYTES_MAX;
        let Some(first) = state.pending.front_mut().filter(is_short) else {
            return Ok(false);
        };

        first.is_sent = true;
        let record = first.record.clone();
        let began = self.shared.now();
        drop(state);

        let append = Append {
            end,
            segment: record.place().segment,
            bytes: &record.bytes,
        };
        let is_answered = store.send_ahead(fence, append, self.quorum.waits_for, INLINE_WAIT)?;
        self.sent_ahead = Some(began);
        Ok(is_answered)
    }

    /// Returns whether a reply is outstanding, so that [`Writer::flush`] must be the next call on the connection.
    pub(crate) fn awaits_reply(&self) -> bool {
        self.sent_ahead.is_some()
    }

    /// Appends the next batch of pending records, and commits the batch once Redis has replied. Returns whether more
    /// records are pending.
    pub(crate) fn flush(&mut self, store: &mut dyn Store, fence: Fence) -> Result<bool, StoreError> {
        let sent_ahead = self.sent_ahead.take();
        let most = sent_ahead.map_or(usize::MAX, |_| 1);
        let (end, records) = {
            let state = self.shared.lock();
            (
                state.tail.cursor().end.place,
                batch(
                    state
                        .pending
                        .iter()
                        .take(most)
                        .map(|pending| pending.record.clone()),
                ),
            )
        };

        if records.is_empty() {
            return Ok(false);
        }

        let began = sent_ahead.unwrap_or_else(|| self.shared.now());
        let appended = self.append(store, fence, end, &records);
        let nanos = (self.shared.now() - began).as_nanos() as u64;

        let mut state = self.shared.lock();
        if let Err(StoreError::Unavailable(_) | StoreError::Unreplicated) = appended {
            state
                .pending
                .iter_mut()
                .take(records.len())
                .for_each(|pending| pending.is_sent = true);
        }
        appended?;

        state.counters.syncs += 1;
        state.counters.sync_nanos += nanos;
        state.counters.last_sync_nanos = nanos;
        records.into_iter().for_each(|record| state.commit(record));
        Ok(!state.pending.is_empty())
    }

    /// Appends the committed records that Redis lacks.
    pub(crate) fn write_again(
        &mut self,
        store: &mut dyn Store,
        fence: Fence,
        stored: End,
    ) -> Result<(), StoreError> {
        let mut end = stored;
        loop {
            let is_spilled = self.shared.lock().tail.compare(end) == LogComparison::BeyondRepair;
            let records = if is_spilled {
                self.shared.spill().after(end).ok_or(StoreError::Length)?
            } else {
                batch(self.shared.lock().tail.after(end.place))
            };
            let Some(last) = records.last() else { break };

            self.append(store, fence, end.place, &records)?;
            self.shared.lock().status.entries_written_again += last.after.end.index.0 - end.index.0;
            end = last.after.end;
        }

        warn!(
            entries = end.index.0 - stored.index.0,
            "Redis had lost the end of the log: it was written again"
        );
        Ok(())
    }

    fn append(
        &mut self,
        store: &mut dyn Store,
        fence: Fence,
        end: LogLocation,
        records: &[Record],
    ) -> Result<(), StoreError> {
        let bytes = match records {
            [only] => only.bytes.clone(),
            several => several
                .iter()
                .map(|record| &*record.bytes)
                .collect::<Vec<_>>()
                .concat()
                .into(),
        };

        let append = Append {
            end,
            segment: records[0].place().segment,
            bytes: &bytes,
        };
        let acknowledged = store.append(fence, append, self.quorum.waits_for)?;
        self.quorum.check(store, acknowledged)
    }
}

/// Returns the leading records that fit into one append.
fn batch(records: impl Iterator<Item = Record>) -> Vec<Record> {
    let mut bytes = 0;
    let fits = |record: &Record| {
        let is_first = bytes == 0;
        bytes += record.bytes.len();
        is_first || (bytes <= APPEND_BYTES && record.place().offset > 0)
    };
    records.take_while(fits).collect()
}
