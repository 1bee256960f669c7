//! One instance's handle to a log, which opens the journal, reports the status, and carries out an operator's
//! decisions.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use journal::{JournalError, Replay};
use tracing::warn;
use types::LogIndex;

use crate::contract::options::Options;
use crate::driver::redis_journal::RedisJournal;
use crate::format::excerpt::Excerpt;
use crate::lease::session::Session;
use crate::log::shared::{Candidacy, Handover, JournalInner, Neighbours, Problem, State, Status};
use crate::repair::loss::{AcceptError, ReadSegment, SalvagedState};
use crate::repair::rescue::DEPOSIT_FILE;

/// One instance's handle to a log in Redis. Clones share the same state.
#[derive(Debug, Clone)]
pub struct RedisLog {
    shared: Arc<JournalInner>,
    session: Arc<Mutex<Session>>,
}

impl RedisLog {
    /// Prepares an instance. Nothing is sent to Redis yet.
    pub fn new(options: Options) -> Self {
        let shared = Arc::new(JournalInner::new(options));
        Self {
            session: Arc::new(Mutex::new(Session::new(shared.clone()))),
            shared,
        }
    }

    /// Reads the log, retrying until Redis is reachable, and starts the thread that follows and writes the log.
    pub fn open(&self, replay: &mut dyn Replay) -> Result<RedisJournal, JournalError> {
        let failed = |source| JournalError::Io {
            operation: "open",
            file: "the log in Redis".to_owned(),
            source,
        };

        let mut pause = Duration::ZERO;
        while self.shared.lock().loaded.is_none() {
            if !self.shared.pause(pause) {
                return Err(failed(io::ErrorKind::Interrupted.into()));
            }
            pause = self.step();
        }

        let mut journal = self.journal();
        journal.replay_loaded(replay)?;

        let log = self.clone();
        let run = move || {
            while log.shared.pause(log.step()) {}
            log.end();
        };
        journal.thread = Some(
            thread::Builder::new()
                .name("redis".to_owned())
                .spawn(run)
                .map_err(failed)?,
        );
        Ok(journal)
    }

    /// Returns a journal without a thread, for a simulation that calls [`RedisLog::step`]. Its first event is `Replaced`.
    pub fn journal(&self) -> RedisJournal {
        RedisJournal::new(self.shared.clone(), self.session.clone())
    }

    /// Runs one step of the session (the loop that follows or writes the log), and returns the delay until the next
    /// step.
    pub fn step(&self) -> Duration {
        self.shared.span.in_scope(|| self.session().step())
    }

    /// Ends the session: writes the pending records, releases the lease, and records the end of the term in the voucher
    /// (the log's acknowledged position).
    pub fn end(&self) {
        let _span = self.shared.span.enter();
        if let Err(error) = self.session().end() {
            warn!(%error, "cannot release the lease: another instance takes over when it expires");
        }
    }

    fn session(&self) -> MutexGuard<'_, Session> {
        self.session.lock().expect("no step of the session has panicked")
    }

    /// Interrupts a [`RedisLog::open`] call that is still waiting for Redis.
    pub fn close(&self) {
        self.shared.lock().is_closed = true;
        self.shared.nudge();
    }

    /// Returns the random id of this instance, which is not 0.
    pub fn instance(&self) -> u64 {
        self.shared.instance
    }

    /// Returns the instance's current status.
    pub fn status(&self) -> Status {
        let state = self.shared.lock();
        let cursor = state.tail.cursor();
        let manifest = &state.manifest;
        let kept: u64 = manifest.kept.iter().map(|kept| kept.bytes).sum();

        Status {
            is_up: self.is_up(&state),
            is_owner: self.shared.fence(&state).is_some(),
            index: cursor.end.index,
            chain: cursor.end.chain,
            marker: state.marker(),
            log_bytes: kept + cursor.bytes.saturating_sub(manifest.cursor.bytes),
            snapshot_bytes: manifest.bytes,
            ..state.status.clone()
        }
    }

    fn is_up(&self, state: &State) -> bool {
        state
            .last_contact
            .is_some_and(|last_contact| self.shared.now() < last_contact + self.shared.options.ttl)
    }

    /// Returns whether Redis has recently returned a usable log. After contact is lost, the result turns `false` a
    /// third of the lease TTL before [`RedisLog::other_owner`] turns `None`, which leaves time to reroute requests.
    pub fn has_recent_contact(&self) -> bool {
        let state = self.shared.lock();
        let within = self.shared.options.ttl * 2 / 3;
        let is_recent = state
            .last_contact
            .is_some_and(|last_contact| self.shared.now() < last_contact + within);
        is_recent && !matches!(state.status.problem, Some(Problem::Lost(_)))
    }

    /// Returns the id and address of the owner, if the owner is another instance. Returns `None` while this instance
    /// cannot follow the log, because its outdated state would accept access keys that have since been revoked.
    pub fn other_owner(&self) -> Option<(u64, String)> {
        let state = self.shared.lock();
        let holder = state.status.holder.as_ref()?;
        let follows = self.is_up(&state) && !matches!(state.status.problem, Some(Problem::Lost(_)));
        (follows && holder.instance != self.shared.instance)
            .then(|| (holder.instance, holder.address.clone()))
    }

    /// Returns the chain hash of the log up to entry `index`, or `None` if that entry is not in memory or a reload is
    /// pending. Instances with equal hashes must have equal states at that entry.
    pub fn chain_at(&self, index: LogIndex) -> Option<u64> {
        let state = self.shared.lock();
        // Until a reloaded state has been applied, the state machine's entries belong to another history.
        if state.loaded.is_some() || state.must_load {
            return None;
        }

        state.tail.chain_at(index)
    }

    /// Returns the records after an entry that are still in memory.
    pub fn records_since(&self, index: LogIndex) -> Vec<Excerpt> {
        let tail = self.shared.lock().tail.clone();
        Excerpt::from_records(tail.since(index))
    }

    /// Returns whether Redis had all of this instance's records at the last contact.
    pub fn was_stored(&self) -> bool {
        self.shared.lock().is_stored
    }

    /// Returns the recent in-memory records that are not yet known to be safely replicated, and that Redis may
    /// therefore lack after an outage.
    pub fn unsettled(&self) -> Vec<Excerpt> {
        let state = self.shared.lock();
        let tail = state.tail.clone();
        let settled = state.settled;
        drop(state);
        Excerpt::from_records(tail.after(settled))
    }

    /// Saves records in the data directory for the next start. Returns `false` if there is no data directory, or if
    /// messages must not be stored there.
    pub fn deposit(&self, excerpts: &[Excerpt]) -> io::Result<bool> {
        let Some(disk) = self.shared.disk_for_records() else {
            return Ok(false);
        };
        // Keep the records of an earlier deposit, which this run may not have recovered yet.
        let mut all = Excerpt::load(disk, DEPOSIT_FILE)?;
        all.retain(|earlier| !excerpts.contains(earlier));
        all.extend_from_slice(excerpts);
        Excerpt::save(all.into_iter(), disk, DEPOSIT_FILE).map(|()| true)
    }

    /// Accepts records from a stopping instance. Records that do not continue this log are ignored.
    pub fn offer(&self, excerpts: Vec<Excerpt>) {
        self.shared.lock().offered.extend(excerpts);
        self.shared.nudge();
    }

    /// Polls the log now instead of at the next interval.
    pub fn poll_now(&self) {
        self.shared.nudge();
    }

    /// Requests a snapshot from the owner now, so that later starts do not read the log before that snapshot.
    pub fn request_snapshot(&self) {
        self.shared.lock().needs_snapshot = true;
        self.shared.wake();
    }

    /// Sets the number and size of the other logs that share the server's memory.
    pub fn set_neighbours(&self, neighbours: Neighbours) {
        self.shared.lock().neighbours = neighbours;
    }

    /// Sets whether this instance waits briefly before taking a released lease, to let another instance take the lease
    /// first. An expired lease is taken immediately in either case.
    pub fn set_defers(&self, defers: bool) {
        self.shared.lock().takeover_delay.is_on = defers;
    }

    /// Marks this instance as the current owner's chosen successor. For the next lease TTL, the instance takes a
    /// released lease without waiting for other instances.
    pub fn invite(&self) {
        self.shared.lock().takeover_delay.invited_until = self.shared.now() + self.shared.options.ttl;
    }

    /// Releases the lease once all proposals are committed, and retakes the lease only if no other instance takes it
    /// shortly afterwards.
    pub fn give_way(&self) {
        let mut state = self.shared.lock();
        state.takeover_delay.is_on = true;
        state.takeover_delay.invited_until = Duration::ZERO;
        drop(state);
        self.hand_over(Candidacy::AtOnce);
    }

    /// Releases the lease once all proposals are committed. Afterwards, this instance takes over only if no other
    /// instance does.
    pub fn retire(&self) {
        self.hand_over(Candidacy::IfNobodyElse);
    }

    /// Releases the lease, and never takes over again.
    pub fn halt(&self) {
        self.hand_over(Candidacy::Never);
    }

    /// Releases the lease, and reads the state from Redis again.
    pub fn reload(&self) {
        self.shared.lock().must_load = true;
        self.hand_over(Candidacy::AtOnce);
    }

    fn hand_over(&self, candidacy: Candidacy) {
        let mut state = self.shared.lock();
        state.candidacy = state.candidacy.max(candidacy);
        if state.handover == Handover::None {
            state.handover = Handover::Asked;
        }
        drop(state);
        self.shared.wake();
    }

    /// Accepts that Redis has lost data that no instance can rewrite, and resumes service. `salvage` is called to
    /// produce a replacement state if the log has to be rebuilt from memory.
    pub fn accept_loss(
        &self,
        salvage: impl FnOnce(ReadSegment<'_>) -> io::Result<SalvagedState>,
    ) -> Result<(), AcceptError> {
        let accepted = self.shared.span.in_scope(|| self.session().accept_loss(salvage));
        self.shared.nudge();
        accepted
    }
}
