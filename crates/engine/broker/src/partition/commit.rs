//! The commit turn, through which every request passes.
//!
//! [`Committer::turn`] has five steps:
//! 1. **Poll** the journal for entries that were committed in the background, and for changes of leadership.
//! 2. **Batch** the requests that are waiting in the inbox.
//! 3. **Write** the batch to the journal as one entry.
//! 4. **Apply** the durable entries in log order.
//! 5. **Respond** to the clients.
//!
//! Requests that arrive during a disk sync wake no thread, and form the next batch. In a cluster, a turn only proposes
//! its entry, and a later turn applies the entry and responds.
//!
//! `driver.rs` decides when a turn runs, and on which thread. Background work on the log is in the `maintenance`
//! folder.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use journal::{Event, Journal, JournalError, ProposeError, Source};
use tracing::{error, info, warn};
use types::{PartitionId, Term};

use crate::maintenance::{Maintenance, Relocation, Site};
use crate::owner::{ClockSample, Owner, Turn};
use crate::partition::handle::PartitionHandle;
use crate::protocol::{Input, Reply, ReplyTo, Request, TakenMessage, encode_request};
use crate::scheduler::BEHIND;
use crate::store::HeldContent;

/// Maximum time that the commit thread sleeps between turns.
const SLEEP_MAX: Duration = Duration::from_secs(60);
/// Interval at which the leader checks whether all nodes are upgraded.
const LEVEL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The runner of commit turns. It connects the partition's owner to the journal that makes the owner's entries durable.
pub(super) struct Committer {
    pub(super) handle: Arc<PartitionHandle>,
    pub(super) journal: Box<dyn Journal>,
    pub(super) owner: Owner<ReplyTo>,
    /// The term in which this process may propose entries, or `None` if this process is not the leader.
    pub(super) term: Option<Term>,
    /// Whether the state has everything that a leader sets up at the start of a term, such as the seal key and the
    /// feature level.
    pub(super) is_initialised: bool,
    /// The seal key that marks a new history (the log after a data loss or restore), kept here until the state contains
    /// the key.
    pub(super) next_history: Option<[u8; 32]>,
    /// Requests that were taken from the inbox and are not in a batch yet.
    pub(super) inputs: Vec<Input<ReplyTo>>,
    /// Buffer with the encoded entry of the last batch.
    pub(super) entry: Vec<u8>,
    /// Journal events that have yet to be applied.
    pub(super) events: Vec<Event>,
    /// Replies and state changes that the current turn has to publish.
    pub(super) output: Turn<ReplyTo>,
    pub(super) maintenance: Maintenance,
    /// Number of waiting long polls last reported to the observer.
    pub(super) parked: usize,
    /// Feature level last reported to the other nodes.
    pub(super) reported_level: u32,
    /// The journal's counters as of the last commit that was reported to the observer.
    pub(super) reported_counters: journal::Counters,
    /// Duration of the last turn's disk sync in nanoseconds, if that turn committed a batch. The value is 0 if the turn
    /// did not wait for a sync itself.
    pub(super) last_sync_nanos: Option<u64>,
}

impl Committer {
    /// Runs one commit turn, and aborts the process if the journal fails.
    pub(super) fn take_turn(&mut self) {
        self.with_stall_watch(Self::turn);
    }

    /// Runs the five steps of a commit turn: poll, batch, write, apply and respond.
    pub(super) fn turn(&mut self) -> Result<(), JournalError> {
        self.poll_journal()?;
        self.raise_to_baseline()?;

        if self.inputs.is_empty() && self.owner.may_step() {
            self.handle
                .inbox
                .take(&mut self.inputs, self.owner.scheduler().waiting());
        }

        // Read the clock after draining the inbox, so that no lease starts before its request arrived.
        let now = self.handle.now();
        if self.batch(now) && self.write(now)? {
            self.apply(now)?;
        }

        self.respond();
        Ok(())
    }

    /// Polls the journal for background commits and leadership changes, and applies them.
    fn poll_journal(&mut self) -> Result<(), JournalError> {
        if !self.commits_by_itself() && self.term.is_some() {
            return Ok(());
        }

        self.handle.inbox.clear_journal_events();
        self.journal.poll(&mut self.events)?;
        if self.journal.term().is_some() {
            // Resume the owner before the inbox is drained, because requests that arrived during a pause cause no
            // further wake-up.
            self.owner.set_paused(false);
        }

        self.apply(self.handle.now())
    }

    /// Encodes the waiting requests into `self.entry`. Returns whether there is an entry to write.
    fn batch(&mut self, now: ClockSample) -> bool {
        self.check_term();

        let is_first = self.handle.id() == PartitionId::FIRST;
        self.owner.lacks_id_space = !is_first && !self.owner.partition().is_founded();
        self.owner.lacks_partitions = is_first && self.handle.resources.directory.lacks_partitions();
        if !is_first && self.owner.partition().has_schedules() {
            // The schedules of a suspended account do not tick.
            self.owner
                .set_accounts(self.handle.resources.directory.accounts());
        }

        let Self {
            owner,
            inputs,
            entry,
            output,
            ..
        } = self;
        if !owner.may_step() {
            owner.end_waits(now, output);
            return false;
        }
        owner.step(now, inputs, entry, output)
    }

    /// Proposes the batch's entry to the journal, and waits until the entry is durable.
    ///
    /// Returns `false` without waiting if the journal rejects the entry, or if the journal commits on other threads.
    pub(super) fn write(&mut self, now: ClockSample) -> Result<bool, JournalError> {
        let proposed = match self.term {
            Some(term) if self.owner.has_made_routine() => self.journal.propose_routine(&self.entry, term),
            Some(term) => self.journal.propose_inline(&self.entry, term),
            None => Err(ProposeError::TermChanged { term: None }),
        };

        let has_space = !matches!(proposed, Err(ProposeError::Full { .. }));
        self.handle.disk.wrote(has_space, now.monotonic);

        match proposed {
            Ok(ticket) => self.owner.proposed(ticket),
            Err(ProposeError::Journal(failure)) => return Err(failure),
            Err(
                refusal @ (ProposeError::TermChanged { .. }
                | ProposeError::TooLarge { .. }
                | ProposeError::Full { .. }),
            ) => {
                warn!(reason = %refusal, "the journal rejected a batch");
                if matches!(refusal, ProposeError::TermChanged { .. }) {
                    self.owner.suspend();
                }
                self.owner.abandon(&Reply::NotTaken, &mut self.output);
                return Ok(false);
            }
        }

        if !self.journal.commits_inline() {
            return Ok(false);
        }
        self.journal.wait(&mut self.events)?;
        Ok(true)
    }

    /// Handles the journal's events in order. This applies durable entries, whichever node proposed them.
    pub(super) fn apply(&mut self, now: ClockSample) -> Result<(), JournalError> {
        let mut events = std::mem::take(&mut self.events);
        let mut is_written = false;
        // Start timing here, to exclude the time that the journal took to commit inline.
        let began = self.handle.monotonic();

        for event in events.drain(..) {
            match event {
                Event::Committed {
                    index,
                    source: Source::Own(ticket),
                    place,
                    ..
                } => {
                    is_written = true;
                    let entry = (index, place);
                    let is_known = self.owner.commit_proposal(ticket, entry, now, &mut self.output);
                    assert!(is_known, "{ticket:?} committed, and is not on its way");
                    self.report_commit();
                }
                Event::Committed {
                    index,
                    source: Source::Foreign(bytes),
                    place,
                    term,
                } => {
                    is_written = true;
                    self.owner
                        .commit_foreign(index, &bytes, place, now, &mut self.output)
                        .map_err(|source| JournalError::Replay { index, source })?;
                    if self.journal.was_received_in_its_term(index) {
                        self.owner.record_leader_entry(term);
                    }
                }
                Event::Rejected { ticket } => {
                    self.owner
                        .abandon_proposal(ticket, &Reply::NotTaken, &mut self.output);
                }
                Event::Unknown { ticket } => {
                    self.owner
                        .abandon_proposal(ticket, &Reply::Unknown, &mut self.output);
                }
                Event::TermChanged { term } => self.change_term(term, now),
                // The log has already verified these copies when reading them back.
                Event::Copied { copies, place } => self.owner.copied(&copies, place),
                Event::Replaced => self.replace(now)?,
            }
        }
        self.events = events;

        if is_written {
            let after = self.handle.monotonic();
            self.maintenance
                .applied(after, after.saturating_sub(now.monotonic));
            self.report_apply_time(began, after);
        }
        Ok(())
    }

    /// Informs the owner of the time spent applying entries. On a follower, also notifies the leader if applying took
    /// too long.
    fn report_apply_time(&mut self, began: Duration, now: Duration) {
        if self.handle.is_follower_behind.swap(false, Ordering::Relaxed) {
            self.owner.scheduler_mut().follower_is_behind(now);
        }
        self.owner.applying_took(began, now);

        if let Some(leader) = &self.handle.options.forwarder
            && self.term.is_none()
            && now.saturating_sub(began) >= BEHIND
        {
            leader.notify_leader(encode_request(&Request::Behind).into());
        }
    }

    /// Handles a change of leadership. `term` is `Some` if this process is now the leader.
    fn change_term(&mut self, term: Option<Term>, now: ClockSample) {
        info!(term = term.map(|term| term.0), "the term has changed");
        self.term = term;
        if let Some(term) = term {
            self.owner.begin_term(term);
        }

        self.is_initialised = false;
        // Waiting requests belong to the previous term, so end them whichever node leads now.
        self.owner.end_term(now, &mut self.output);

        // Publish the clock before the new role: followers keep the latest time that they see in a term, so even the
        // first reading must be correct.
        self.handle.clock.store(self.owner.serving_clock());
        self.handle.set_leads(term.is_some() && self.owner.has_baseline());
    }

    /// Publishes the turn's state changes, and then sends the replies. In this order, a client that gets a reply finds
    /// its change in force.
    fn respond(&mut self) {
        self.owner.publish_totals();
        for count in self.output.jobs.drain(..) {
            self.handle.options.observer.job(count);
        }
        self.publish();

        for (reply_to, mut reply) in self.output.replies.drain(..) {
            if let Reply::Received(taken) = &mut reply {
                add_files(&*self.journal, taken);
                let firsts = taken.iter().map(|taken| &taken.delivery);
                for first in firsts.filter(|delivery| delivery.receive_count == 1) {
                    let waited = first
                        .first_received
                        .as_millis()
                        .saturating_sub(first.sent.as_millis());
                    self.handle.options.observer.delivered(waited);
                }
            } else if let Reply::Parts(found) = &mut reply {
                add_files(&*self.journal, &mut found.outputs);
            }

            // If the client has disconnected, give the received messages back.
            if let Err(Reply::Received(messages)) = reply_to.send(reply) {
                self.owner.give_back(&messages);
            }
        }

        // A follower cannot commit the commands that return messages to their queues, so forward those commands to the
        // leader.
        if let Some(leader) = &self.handle.options.forwarder
            && self.term.is_none()
        {
            for release in self.owner.take_releases() {
                leader.notify_leader(encode_request(&release).into());
            }
        }

        self.handle.clock.store(self.owner.serving_clock());
        let parked = self.owner.parked();
        if std::mem::replace(&mut self.parked, parked) != parked {
            self.handle.options.observer.parked(parked);
        }
    }

    /// Publishes changed policies, topics, keys and accounts to the tables that the reactors read.
    fn publish(&mut self) {
        let handle = &self.handle;
        let index = self.owner.index();
        handle.publish_level(self.owner.partition());

        for (key, policy) in self.output.policies.drain(..) {
            let owner = key.tenant;
            handle.policies.set(key, policy);
            handle.rights.change(owner, index);
        }

        for key in self.output.topics.drain(..) {
            handle.topics.follow(self.owner.partition(), &key);
        }
        for account in self.output.accounts.drain(..) {
            handle.topics.follow_account(self.owner.partition(), account);
        }
        for run in self.output.published.chunk_by(|one, next| one.0 == next.0) {
            if let Some(topic) = handle.topics.get(&run[0].0) {
                topic.counts.rate.add(run.len() as u64, self.owner.last_wall());
            }
        }

        if std::mem::take(&mut self.output.has_new_seal_keys) {
            handle.seals.set(self.owner.partition());
        }
        if std::mem::take(&mut self.output.has_new_operations) {
            handle.publish_operations(self.owner.partition(), index);
        }

        // Feed the taps (topic observers) only now: the operators' settings published above may include the data key
        // needed to decrypt these messages.
        for (key, content) in self.output.published.drain(..) {
            if handle.resources.taps.is_watched(&key)
                && let Ok(content) = handle.resources.keyring.open(&content)
            {
                handle.resources.taps.push(&key, &content);
            }
        }

        if handle.options.forwarder.is_some() {
            handle.rights.apply(index);
        }
        self.report_to_peers();
    }

    /// Reports the metrics of one commit to the observer.
    fn report_commit(&mut self) {
        let counters = self.journal.counters();
        let mut commit = std::mem::take(&mut self.output.commit);
        commit.journal_bytes = counters.bytes_written - self.reported_counters.bytes_written;
        commit.syncs = counters.syncs - self.reported_counters.syncs;
        commit.sync_nanos = counters.sync_nanos - self.reported_counters.sync_nanos;
        commit.segments_waited_for =
            counters.segments_waited_for - self.reported_counters.segments_waited_for;

        // Count the sync time as 0 if nothing was synced, or if another thread waited for the sync, because the disk
        // then blocked no client.
        self.last_sync_nanos = Some(if commit.syncs > 0 && self.journal.commits_inline() {
            counters.last_sync_nanos
        } else {
            0
        });

        self.reported_counters = counters;
        self.handle.options.observer.committed(&commit);
    }

    /// Runs due maintenance of the log and the disk. Never call this on a reactor, whose clients would have to wait.
    pub(super) fn maintain(&mut self) {
        self.with_stall_watch(|committer| {
            let handle = committer.handle.clone();
            let (maintenance, mut site) = committer.maintenance_and_site();
            maintenance.run(&mut site, &|moved| match moved {
                Relocation::Queue(key) => handle.policies.relocate(key),
                Relocation::Topic(topic) => handle.topics.relocate(topic),
            })
        });
    }

    /// Runs work that may block on the journal, and records its start and end so that other threads can detect a stall.
    fn with_stall_watch(&mut self, work: impl FnOnce(&mut Self) -> Result<(), JournalError>) {
        self.handle.stall.begin_turn(self.handle.monotonic());
        let done = work(self);
        self.abort_on_error(done);
        self.handle.stall.end_turn(self.handle.monotonic());
    }

    /// Returns the maintenance state, and a [`Site`] that borrows the journal, the owner and the other parts that
    /// maintenance works on.
    pub(super) fn maintenance_and_site(&mut self) -> (&mut Maintenance, Site<'_>) {
        let options = &self.handle.options;
        let site = Site {
            journal: &mut *self.journal,
            owner: &mut self.owner,
            clock: &options.clock,
            process: &*options.process,
            observer: &*options.observer,
            forwarder: options.forwarder.as_deref(),
            peers: options.peers.as_deref(),
            disk: &self.handle.disk,
            follower_memory_left: &self.handle.follower_memory_left,
        };
        (&mut self.maintenance, site)
    }

    /// Aborts the process on a journal error. After such an error the journal's contents are unknown, so no further
    /// request may be acknowledged.
    fn abort_on_error(&self, done: Result<(), JournalError>) {
        if let Err(failure) = done {
            error!(error = %failure, "the journal has failed: aborting, so that nothing is answered on top of it");
            self.handle.options.process.abort();
        }
    }

    /// Returns whether the journal commits in the background, so that its events have to be polled.
    pub(super) fn commits_by_itself(&self) -> bool {
        self.journal.commits_by_itself()
    }

    /// Returns whether another turn is due immediately, even without new requests.
    pub(super) fn is_due(&self) -> bool {
        let now = self.handle.monotonic();
        self.has_ready_requests() || self.owner.next_wake().is_some_and(|at| at <= now)
    }

    /// Returns whether accepted requests are ready for the next turn.
    pub(super) fn has_ready_requests(&self) -> bool {
        (!self.inputs.is_empty() && self.owner.may_step()) || self.owner.is_behind()
    }

    /// Takes the duration of the last disk sync, if the last turn committed a batch.
    pub(super) fn take_last_sync(&mut self) -> Option<Duration> {
        self.last_sync_nanos.take().map(Duration::from_nanos)
    }

    /// Returns how long the commit thread may sleep before a timer, maintenance or a level check is due.
    pub(super) fn sleep_duration(&self) -> Duration {
        let now = self.handle.monotonic();
        let timer = self.owner.next_wake().map(|at| at.saturating_sub(now));
        let maintenance = self.maintenance.sleep(now, &*self.journal, &self.owner);
        let level = self.awaits_level().then_some(LEVEL_CHECK_INTERVAL);

        timer
            .into_iter()
            .chain(maintenance)
            .chain(level)
            .min()
            .unwrap_or(SLEEP_MAX)
            .min(SLEEP_MAX)
    }
}

/// Attaches the segment file to each message whose content is on disk.
fn add_files(journal: &dyn Journal, taken: &mut [TakenMessage]) {
    for taken in taken {
        if let HeldContent::Disk(stored) = taken.content {
            taken.file = journal.segment(stored.place.segment);
        }
    }
}
