//! One instance's state machine for a log. The session follows the log, takes over when the owner is gone, rewrites
//! records that Redis has lost, and leads.
//!
//! The session advances in steps, and has no thread or timer of its own. A lost connection ends the term. The owner
//! then begins a new term, which fences off any request from the old connection, and reads the log to learn the outcome
//! of its writes.

use std::sync::Arc;
use std::time::Duration;

use journal::LogLocation;
use tracing::{error, info, warn};
use types::{LogIndex, Term};

use crate::contract::options::fresh_identity;
use crate::contract::registry::{Registration, Registry};
use crate::contract::store::{Fence, Head, Identity, LogName, NO_INSTANCE, Store, StoreError};
use crate::format::key::Key;
use crate::format::manifest::Manifest;
use crate::format::marker::Marker;
use crate::format::tail::LogComparison;
use crate::format::term_starts::TermStarts;
use crate::format::voucher::Reach;
use crate::lease::admission_state::Admission;
use crate::lease::repair_state::{Fork, Rescue};
use crate::log::garbage::Garbage;
use crate::log::reader::{LoadedState, read_next};
use crate::log::shared::{Handover, JournalInner, Lease, Problem};
use crate::log::writer::Writer;
use crate::protocol::refusal::migrating;
use crate::server::caveat::Caveat;

/// Interval at which a follower polls the log, and at which a lost connection is retried.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which the session inspects the server, renews its registration and collects garbage.
const INSPECT_EVERY: Duration = Duration::from_secs(1);
/// Server inspection interval for a follower whose log is not growing, in partitions other than the first. An instance
/// may follow many such logs.
const INSPECT_IDLE_EVERY: Duration = Duration::from_secs(5);
/// Interval at which an instance that may not join the log repeats its checks.
const ADMISSION_RETRY: Duration = Duration::from_millis(500);
/// Delay before an instance that finds no log creates a new log.
const CREATE_AFTER: Duration = Duration::from_millis(300);
/// Limit on the total size of the records queued for the owner's thread. At this limit, a follower pauses reading the
/// log.
const EVENT_BYTES_MAX: usize = 16 << 20;

/// Maximum size of the newest segment while a slot migration prevents Redis from creating keys.
const KEPT_SEGMENT_BYTES_MAX: u32 = 32 << 20;
/// Maximum age of a confirmation of the primary by the witnesses (Sentinels or Cluster primaries) that a lease renewal
/// accepts. All logs of an instance share these confirmations.
const CONFIRMED_FOR: Duration = Duration::from_millis(500);

/// The reason that a step of the session failed.
#[derive(Debug)]
pub(crate) enum Stop {
    Store(StoreError),
    /// The instance may not begin a term for now. The text gives the reason.
    Blocked(String),
    /// The instance may not join the log. The text gives the reason and the fix.
    Rejected(String),
    /// The primary may have been replaced, so the instance must not serve from that primary.
    Unconfirmed(String),
    /// Redis lacks data that this instance cannot rewrite. Another instance may still be able to.
    Lost(String),
}

impl From<StoreError> for Stop {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Role {
    Follower,
    /// The last known owner of the log, which may take over again without waiting.
    Claimant,
    Owner {
        fence: Fence,
        renewed: Duration,
    },
}

#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) shared: Arc<JournalInner>,
    store: Option<Box<dyn Store>>,
    pub(crate) role: Role,
    pub(crate) writer: Writer,
    pub(crate) garbage: Garbage,
    registry: Registry,
    pub(super) admission: Admission,
    pub(crate) rescue: Rescue,
    pub(crate) fork: Fork,
    /// The start positions of recent terms, as this instance recorded them in its last term.
    pub(super) starts: TermStarts,
    /// The term and `Reach` (the servers guaranteed to have all writes) that this instance last announced in a voucher
    /// (acknowledged position). `None` once the term has ended.
    pub(super) vouched: Option<(Term, Reach)>,
    /// The log that this instance has joined, and the instance's registration.
    pub(super) member: Option<(Identity, Registration)>,
    /// The highest term that this instance has seen.
    pub(super) term: Term,
    /// Time of the last server inspection, and the size of the log at that time.
    inspected: Option<(Duration, u64)>,
    /// The owner's last seen heartbeat, as `(fence, counter)`, and the time at which the heartbeat last changed.
    pub(super) beat: ((Fence, u64), Duration),
    /// Address of the Redis primary on which the current term was first seen.
    pub(super) fenced_on: String,
    /// Time at which the session last reconnected, or found that Redis lacks entries. Followers wait after that time,
    /// so that the last owner, which has the most entries, takes over first.
    pub(super) disturbed: Duration,
    /// The owner's heartbeat counter when this instance last found entries missing in Redis, and required them for a
    /// takeover through `Head::floor`. `None` if no entries are missing.
    pub(super) demanded: Option<u64>,
    pub(crate) lost_since: Option<Duration>,
    /// Progress of a repair while Redis lacks entries: the end of the log at the last poll, and a deadline that is
    /// extended whenever the log grows.
    repair: Option<(LogLocation, Duration)>,
    /// Wall-clock start time of the last term in which this instance's log matched Redis, as recorded by that term's
    /// owner. Used to recognize an outdated log.
    pub(super) agreed_millis: u64,
    /// A peer that has more entries than Redis, and so blocks a takeover: the peer's name, its last entry, and the time
    /// at which to stop waiting if the peer no longer responds.
    pub(super) awaited: Option<(String, LogIndex, Duration)>,
}

impl Session {
    pub(crate) fn new(shared: Arc<JournalInner>) -> Self {
        Self {
            writer: Writer::new(shared.clone()),
            shared,
            store: None,
            role: Role::Follower,
            garbage: Garbage::default(),
            registry: Registry::default(),
            admission: Admission::default(),
            rescue: Rescue::default(),
            fork: Fork::Unknown,
            starts: TermStarts::default(),
            vouched: None,
            member: None,
            term: Term(0),
            inspected: None,
            beat: Default::default(),
            fenced_on: String::new(),
            disturbed: Duration::ZERO,
            demanded: None,
            lost_since: None,
            repair: None,
            agreed_millis: 0,
            awaited: None,
        }
    }

    /// Runs one step, and returns the delay until the next step. A new proposal cuts the delay short.
    pub(crate) fn step(&mut self) -> Duration {
        let only_followed = self.only_follows();
        let offered = std::mem::take(&mut self.shared.lock().offered);
        if !offered.is_empty() && matches!(self.role, Role::Follower) {
            self.extend_tail(&self.best_branch(offered));
        }

        let stepped = self.connect().map_err(Stop::Store).and_then(|mut store| {
            let stepped = self.act(&mut *store);
            self.store = Some(store);
            stepped
        });
        let pause = match stepped {
            Ok(pause) => {
                self.lost_since = None;
                self.report(None);
                pause
            }
            Err(stop) => self.stopped(stop),
        };

        if !(only_followed && self.only_follows() && self.shared.lock().is_quiet()) {
            self.shared.wake();
        }
        pause
    }

    /// Returns whether this instance is a follower of a partition other than the first.
    fn only_follows(&self) -> bool {
        matches!(self.role, Role::Follower) && !self.shared.is_first()
    }

    fn act(&mut self, store: &mut dyn Store) -> Result<Duration, Stop> {
        if let Role::Owner { fence, .. } = self.role
            && self.writer.awaits_reply()
        {
            self.writer.flush(store, fence)?;
        }

        if self.is_inspection_due() {
            self.inspect(store)?;
            self.review_admission(store)?;
        }

        match self.role {
            Role::Owner { fence, renewed } => self.lead(store, fence, renewed),
            Role::Follower | Role::Claimant => self.follow(store),
        }
    }

    /// Commits a pending record on the owner's thread, if Redis replies immediately. Returns whether no work is left
    /// for the next step.
    pub(crate) fn commit_inline(&mut self) -> bool {
        let is_due = self.is_inspection_due();
        let (Role::Owner { fence, renewed }, Some(store)) = (self.role, self.store.as_deref_mut()) else {
            return false;
        };
        if is_due || self.shared.now() >= renewed + self.shared.options.interval {
            return false;
        }

        let sent = self.writer.send_ahead(store, fence);
        sent.and_then(|is_answered| Ok(is_answered && !self.writer.flush(store, fence)?))
            .unwrap_or_else(|error| {
                self.stopped(error.into());
                false
            })
    }

    pub(crate) fn connect(&mut self) -> Result<Box<dyn Store>, StoreError> {
        if let Some(store) = self.store.take() {
            return Ok(store);
        }

        let store = self.shared.options.connect.connect()?;
        self.shared.close_readers();
        self.fork = Fork::Unknown;
        self.inspected = None;
        self.demanded = None;
        self.disturbed = self.shared.now();
        Ok(store)
    }

    fn stopped(&mut self, stop: Stop) -> Duration {
        let mut pause = POLL_INTERVAL;
        if let Role::Owner { .. } = self.role {
            self.role = Role::Claimant;
            pause = Duration::ZERO;
        }

        self.close_voucher();
        let now = self.shared.now();
        let lost_since = self.lost_since.take();

        match stop {
            Stop::Store(StoreError::Unavailable(text)) => {
                self.store = None;
                self.report(Some(Problem::Waiting(text)));
                // Keep the lease, so that clients see only a delay if Redis is back in time.
                return pause;
            }
            Stop::Store(StoreError::Fenced | StoreError::Length) => {}
            Stop::Store(StoreError::Unreplicated) => self.inspected = None,
            Stop::Unconfirmed(text) => {
                self.store = None;
                self.report(Some(Problem::Waiting(text)));
            }
            Stop::Blocked(text) => self.report(Some(Problem::Waiting(text))),
            Stop::Rejected(text) => {
                self.report(Some(Problem::Waiting(text)));
                pause = ADMISSION_RETRY;
            }
            Stop::Lost(text) => {
                let since = *self.lost_since.insert(lost_since.unwrap_or(now));
                if now - since >= 2 * self.shared.options.ttl {
                    self.report(Some(Problem::Lost(text)));
                    pause = INSPECT_EVERY;
                } else {
                    let text =
                        "Redis lacks a part of the log: waiting for another instance to write it again";
                    self.report(Some(Problem::Waiting(text.to_owned())));
                }
            }
        }

        self.shared.lock().lease = None;
        pause
    }

    /// Stores a problem in the status, and logs the problem if it has changed.
    fn report(&self, problem: Option<Problem>) {
        if std::mem::replace(&mut self.shared.lock().status.problem, problem.clone()) == problem {
            return;
        }
        match problem {
            None => info!("the log in Redis is available again"),
            Some(Problem::Waiting(reason)) => {
                warn!(reason, "the log in Redis is not available")
            }
            Some(Problem::Lost(reason)) => error!(
                reason,
                "Redis has lost acknowledged entries: this instance has stopped serving"
            ),
        }
    }

    fn is_inspection_due(&self) -> bool {
        let state = self.shared.lock();
        self.inspected.is_none_or(|(at, bytes)| {
            let is_idle =
                self.only_follows() && state.tail.cursor().bytes == bytes && state.status.problem.is_none();
            let every = if is_idle {
                INSPECT_IDLE_EVERY
            } else {
                INSPECT_EVERY
            };

            self.shared.now() >= at + every
                || state.tail.cursor().bytes >= bytes + u64::from(self.shared.segment_bytes(&state))
        })
    }

    fn inspect(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let server = self.shared.lock().status.server.clone();
        let is_migrating = server.is_some_and(|server| server.has(Caveat::SlotMigrating));
        let garbage_bytes = match self.role {
            // Skip garbage collection during a slot migration, because the keys may be on two nodes.
            Role::Owner { .. } if is_migrating => 0,
            Role::Owner { fence, .. } => self.garbage.collect(store, &self.shared, fence)?,
            Role::Follower | Role::Claimant => {
                let head = store.look()?;
                self.writer.quorum.recorded = head.as_ref().map_or(0, |head| head.replicas);
                Garbage::measure(store, head)?
            }
        };

        let mut server = self.shared.server(store)?;
        self.shared.watch_replicas(&server);
        let is_owner = matches!(self.role, Role::Owner { .. });
        self.writer.adapt(store, &mut server, is_owner)?;
        self.settle(&server);
        let may_go_on = self.writer.pace(store, &server, is_owner)?;

        let mut state = self.shared.lock();
        let before = state.status.server.replace(server.clone());
        let waits_for = state.status.waits_for;
        state.garbage_bytes = garbage_bytes;
        state.keeps_segment = self.writer.quorum.group.leaving_slot.is_some();
        drop(state);

        if is_owner {
            self.writer.release_spill();
        }
        server.log_changes(before.as_ref(), waits_for);

        self.inspected = may_go_on.then(|| (self.shared.now(), self.shared.lock().tail.cursor().bytes));
        self.register(store)
    }

    fn register(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        if let Some((_, own)) = &self.member
            && self.shared.is_first()
        {
            let times = (self.shared.now(), self.shared.options.machine.wall_millis());
            self.shared
                .options
                .peers
                .registered(self.registry.refresh(store, own, times)?);
        }
        Ok(())
    }

    /// Rejects a server on which an owner could not keep its durability promise.
    fn check_server(&self) -> Result<(), Stop> {
        self.check_still_durable()?;

        let state = self.shared.lock();
        let Some(server) = &state.status.server else {
            return Ok(());
        };

        if let Some(refusal) = server.eviction_refusal() {
            return Err(Stop::Blocked(refusal));
        }

        if let Some(slot) = self.writer.quorum.group.leaving_slot
            && state.tail.cursor().end.place.offset > KEPT_SEGMENT_BYTES_MAX
        {
            return Err(Stop::Blocked(migrating(&server.address, slot)));
        }

        match self.writer.quorum.refusal(server) {
            // This error drops the connection, and the next connection immediately checks again whether WAIT is
            // allowed.
            Some(text) if server.has(Caveat::NoWait) => Err(StoreError::Unavailable(text).into()),
            Some(text) => Err(Stop::Blocked(text)),
            None => Ok(()),
        }
    }

    fn lead(&mut self, store: &mut dyn Store, fence: Fence, renewed: Duration) -> Result<Duration, Stop> {
        self.check_server()?;

        let due = renewed + self.shared.options.interval;
        let has_regained = self
            .vouched
            .is_some_and(|(_, reach)| reach != self.writer.quorum.reach());
        if self.shared.now() >= due || has_regained {
            self.renew(store, fence)?;
        }
        if has_regained {
            // Publish the new voucher (acknowledged position) now. Until the other instances learn that writes wait for
            // the replica again, they would not take over if that replica were promoted.
            self.shared.options.peers.exchange_vouchers();
        }

        // Read the handover state before flushing: once the handover is agreed, nothing more is proposed.
        let hands_over = self.shared.lock().handover == Handover::Agreed;
        if self.writer.flush(store, fence)? {
            return Ok(Duration::ZERO);
        }
        if hands_over {
            self.release(store, fence)?;
            return Ok(Duration::ZERO);
        }

        Ok(due.saturating_sub(self.shared.now()).min(INSPECT_EVERY))
    }

    pub(super) fn renew(&mut self, store: &mut dyn Store, fence: Fence) -> Result<(), Stop> {
        self.writer
            .quorum
            .confirm(store, CONFIRMED_FOR)
            .map_err(Stop::Unconfirmed)?;

        let sent = self.shared.now();
        let ttl = self.shared.options.ttl;
        let end = self.shared.lock().tail.cursor().end;
        store.renew(fence, end.place, ttl)?;
        if self.writer.quorum.recorded != self.writer.quorum.known {
            self.label(store, fence)?;
        }

        self.vouch(store, fence.term, end.index, true)?;
        self.role = Role::Owner { fence, renewed: sent };

        let mut state = self.shared.lock();
        // Use only 90% of the TTL, because the clocks of other machines may run up to 10% faster.
        state.lease = Some(Lease {
            fence,
            until: sent + ttl * 9 / 10,
        });
        state.last_contact = Some(sent);
        state.is_stored = true;
        Ok(())
    }

    pub(super) fn release(&mut self, store: &mut dyn Store, fence: Fence) -> Result<(), StoreError> {
        self.shared.lock().lease = None;
        store.release(fence)?;
        self.step_down();
        info!(term = fence.term.0, "released the lease");
        self.shared.options.peers.announce();
        Ok(())
    }

    pub(crate) fn step_down(&mut self) {
        self.role = Role::Follower;
        self.close_voucher();
        let mut state = self.shared.lock();
        state.abandon();
        state.handover = Handover::None;
    }

    /// Writes the pending records, releases the lease and leaves the registry.
    pub(crate) fn end(&mut self) -> Result<(), StoreError> {
        let left = self.leave();
        self.close_voucher();
        left.inspect_err(|error| {
            self.shared.lock().status.problem = Some(Problem::Waiting(error.to_string()))
        })
    }

    fn leave(&mut self) -> Result<(), StoreError> {
        let Some(mut store) = self.store.take() else {
            return Ok(());
        };

        if let Role::Owner { fence, .. } = self.role {
            while self.writer.flush(&mut *store, fence)? {}
            self.release(&mut *store, fence)?;
        }

        if self.shared.is_first() {
            store.register(&[(self.shared.instance, String::new())])?;
        }
        Ok(())
    }

    fn follow(&mut self, store: &mut dyn Store) -> Result<Duration, Stop> {
        // Read the voucher (the acknowledged position) before the head. In this order, the voucher can be ahead of the
        // head only if Redis has lost entries.
        let voucher = self.foreign_voucher();
        let vouched = voucher.map_or(LogIndex(0), |voucher| voucher.index);
        let Some(mut head) = self.look(store)? else {
            return self.create(store);
        };

        // A former owner (claimant) reads new records only after taking over again, because only then have the replicas
        // confirmed its pending records.
        let is_follower = matches!(self.role, Role::Follower);
        let stored = if is_follower {
            self.catch_up(store, &head, EVENT_BYTES_MAX)?
        } else {
            self.compare(&head)
        };

        self.shared.lock().status.is_current = stored == LogComparison::Same && head.end.index >= head.floor;
        self.shared.lock().is_stored = matches!(stored, LogComparison::Same | LogComparison::Longer);
        if let (LogComparison::Same, Some(holder)) = (stored, &head.holder) {
            self.agreed_millis = holder.since_millis;
        }
        if is_follower && stored == LogComparison::Same {
            self.writer.release_spill();
        }

        if is_follower && stored == LogComparison::Longer {
            return Ok(POLL_INTERVAL / 10);
        }

        let (is_short, is_overruled) = self.demand(store, &mut head, stored)?;
        if is_overruled && (stored != LogComparison::Shorter || self.fork.end().is_some()) {
            head.end = self.fork.end().unwrap_or(head.end);
            self.load(store, &head)?;
            self.adopt(&head);
            return Ok(Duration::ZERO);
        }

        if self.is_being_repaired(&head) && is_follower {
            return Err(Stop::Blocked(
                "another instance is writing again what Redis has lost".to_owned(),
            ));
        }

        let has = self.shared.lock().tip().end.index.max(head.end.index);
        let is_behind = has < head.floor
            || voucher.is_some_and(|voucher| {
                !self.has_vouched_entry(&head, &voucher) || self.is_bypassed(&head, &voucher)
            });
        if is_behind && self.search_deposits(store, &head)? {
            return Ok(Duration::ZERO);
        }

        if stored == LogComparison::BeyondRepair || has < head.floor {
            if head
                .holder
                .as_ref()
                .is_some_and(|holder| holder.instance == NO_INSTANCE)
            {
                let text = "a restore has not finished: wait for it, or run `holdfast restore` again";
                return Err(Stop::Blocked(text.to_owned()));
            }
            return Err(self.lacks(&head, head.floor.max(vouched)));
        }

        self.check_server()?;
        if let Some(objection) = self.shared.options.peers.objection() {
            return Err(Stop::Blocked(objection));
        }

        // Do not take over while a loaded state is waiting to be applied: the instance would hold the lease without
        // serving.
        let is_loading = self.shared.lock().loaded.is_some();
        if self.may_take_over(&head, is_short, is_overruled)? && !is_loading {
            self.check_succession(store, &head)?;
            self.take_over(store, &head)?;
            return Ok(Duration::ZERO);
        }
        Ok(POLL_INTERVAL)
    }

    /// Returns whether another instance is rewriting lost records, as shown by the log growing towards the required
    /// entry `Head::floor`. A repair can outlast the lease, which is not renewed until the log is complete.
    fn is_being_repaired(&mut self, head: &Head) -> bool {
        let now = self.shared.now();
        let until = match self.repair {
            Some((place, _)) if place < head.end.place => now + self.shared.options.ttl,
            Some((_, until)) => until,
            None => now,
        };

        self.repair = (head.end.index < head.floor).then_some((head.end.place, until));
        self.repair.is_some() && now < until
    }

    /// Reads the head (the log's metadata), and updates this instance's role and status according to the log's current
    /// owner.
    pub(super) fn look(&mut self, store: &mut dyn Store) -> Result<Option<Head>, Stop> {
        let sent = self.shared.now();
        let Some(head) = self.read_head(store)? else {
            return Ok(None);
        };

        // This check precedes the report of a loss, which a development instance would accept by itself.
        self.keep_out_of_production(store, &head)?;
        if let Some(known) = self.marker().filter(|known| known.log != head.identity.log) {
            return Err(Stop::Lost(format!(
                "Redis has the log {:032x}, but this instance knows the log {:032x}, up to entry {}. Check redis.url and \
                 redis.prefix. To keep what this instance has, back up the other log, stop its instances and delete its keys; to forget it \
                 and join that log, run `{}`",
                head.identity.log,
                known.log,
                known.index,
                self.shared.accept_command()
            )));
        }

        self.admit(store, &head)?;
        self.join(store, &head)?;
        self.note_acknowledgements(&head);

        let is_own = head
            .holder
            .as_ref()
            .is_some_and(|holder| holder.instance == self.shared.instance);
        if is_own && head.fence.term >= self.term {
            self.role = Role::Claimant;
        } else if head.fence.term >= self.term {
            self.step_down();
        }

        self.term = self.term.max(head.fence.term);
        if self.beat.0.0 != head.fence {
            self.fenced_on.clone_from(&self.writer.quorum.group.primary);
        }
        if self.beat.0 != (head.fence, head.beat) {
            self.beat = ((head.fence, head.beat), self.shared.now());
        }

        let mut state = self.shared.lock();
        state.last_contact = Some(sent);
        state.takeover_delay.see(head.holder.is_none(), sent);
        state.status.term = head.fence.term;
        state.status.holder = head.holder.clone();
        state.status.lag_entries = head.end.index.0.saturating_sub(state.tail.cursor().end.index.0);
        state.manifest = Manifest::decode(&head.manifest).unwrap_or(Manifest::NONE);
        Ok(Some(head))
    }

    fn join(&mut self, store: &mut dyn Store, head: &Head) -> Result<(), Stop> {
        if self
            .member
            .as_ref()
            .is_some_and(|(joined, _)| *joined == head.identity)
        {
            return Ok(());
        }

        let options = &self.shared.options;
        if self.shared.is_first() {
            options.connect.recall(&options.vouchers)?;
        }

        let address = options
            .peers
            .listen(&head.identity, store.server()?.local_address)
            .map_err(Stop::Blocked)?;

        let own = Registration {
            instance: self.shared.instance,
            name: options.name.clone(),
            address,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            level: options.level,
        };

        self.member = Some((head.identity.clone(), own));
        Ok(self.register(store)?)
    }

    /// Returns the id of the log that this instance has joined.
    pub(crate) fn log(&self) -> Option<u128> {
        self.member.as_ref().map(|(identity, _)| identity.log)
    }

    pub(crate) fn marker(&self) -> Option<Marker> {
        self.shared.lock().marker()
    }

    /// Accepts the log in Redis as it is, by resetting this instance's marker (the saved log id and last known entry).
    pub(crate) fn adopt(&self, head: &Head) {
        self.shared.lock().status.marker = Some(Marker {
            log: head.identity.log,
            index: LogIndex(0),
        });
    }

    /// Creates the missing head (the log's metadata), either for the log that this instance knows or for a new log.
    fn create(&mut self, store: &mut dyn Store) -> Result<Duration, Stop> {
        let mut known = self.marker();
        let machine = &self.shared.options.machine;
        // If Redis was just emptied, let the running instances recreate the head first.
        if known.is_none() && self.shared.now() < self.disturbed + CREATE_AFTER {
            return Ok(POLL_INTERVAL);
        }

        if known.is_none() && self.shared.is_first() {
            // If other partitions have logs, the first partition's log was lost. Require entry 1, so that no instance
            // takes over an empty log.
            let newest = self.shared.options.connect.newest_sibling().map_err(|error| {
                Stop::Blocked(format!(
                    "a new log is created only when every shard answers: {error}"
                ))
            })?;
            let log = |name: Option<LogName>| {
                name.map_or_else(|| fresh_identity(&**machine).log, |name| name.deployment)
            };
            known = newest.map(|sibling| Marker {
                log: log(sibling.name),
                index: LogIndex(1),
            });
        }

        let fresh = || {
            let fresh = fresh_identity(&**machine);
            Identity {
                log: known.map_or(fresh.log, |known| known.log),
                ..fresh
            }
        };
        let identity = self
            .member
            .as_ref()
            .map_or_else(fresh, |(identity, _)| identity.clone());

        let marks = self.admit_creation(identity.log, known.is_some())?;

        // The segments may still exist even though the head is gone.
        let stored = store.keys()?.into_iter().filter_map(Key::segment).max();
        let segment = stored.unwrap_or(self.shared.lock().tail.cursor().end.place.segment);
        store.demand(&identity, segment, known.map_or(LogIndex(0), |known| known.index))?;
        store.mark(identity.log, marks)?;
        self.demanded = None;
        Ok(Duration::ZERO)
    }

    pub(crate) fn compare(&self, head: &Head) -> LogComparison {
        if self.shared.spill().after(head.end).is_some() {
            return LogComparison::Shorter;
        }

        let state = self.shared.lock();
        match state.tail.compare(head.end) {
            // A former primary is back with a history from an earlier term. That history must not replace the newer
            // history.
            LogComparison::Diverged | LogComparison::Longer
                if head.holder.is_some() && head.fence.term < state.tail.cursor().term =>
            {
                LogComparison::BeyondRepair
            }
            // An outdated log can also have a higher term number, so compare the terms' start times too. A wrong clock
            // only delays this instance until it sees that log's owner renew the lease.
            LogComparison::Diverged
                if head
                    .holder
                    .as_ref()
                    .is_some_and(|holder| holder.since_millis < self.agreed_millis) =>
            {
                LogComparison::BeyondRepair
            }
            // The newest segment was deleted or emptied, which is data loss and not a write by another owner.
            LogComparison::Diverged if head.end.place.offset == 0 => LogComparison::BeyondRepair,
            stored @ (LogComparison::Same
            | LogComparison::Longer
            | LogComparison::Shorter
            | LogComparison::BeyondRepair
            | LogComparison::Diverged) => stored,
        }
    }

    /// Reads the records that Redis has and this instance lacks, until `bytes_max` bytes are queued for the owner's
    /// thread. Reloads the whole state if the logs have diverged or a reload is pending. Returns how the logs compare
    /// afterwards.
    pub(super) fn catch_up(
        &mut self,
        store: &mut dyn Store,
        head: &Head,
        bytes_max: usize,
    ) -> Result<LogComparison, Stop> {
        loop {
            let stored = self.compare(head);
            let state = self.shared.lock();
            let at = state.tail.cursor();
            let must_load = state.must_load;
            let is_full = state.event_bytes >= bytes_max;
            drop(state);

            match stored {
                LogComparison::Same | LogComparison::Longer if must_load => self.load(store, head)?,
                LogComparison::Diverged => self.load(store, head)?,
                LogComparison::Longer if !is_full => match read_next(store, at, head.end.place)? {
                    Some(records) => {
                        let mut state = self.shared.lock();
                        records.into_iter().for_each(|record| state.commit(record));
                    }
                    None => self.load(store, head)?,
                },
                LogComparison::Same
                | LogComparison::Longer
                | LogComparison::Shorter
                | LogComparison::BeyondRepair => return Ok(stored),
            }
        }
    }

    /// Replaces the state of this instance with the snapshot and log in Redis.
    pub(crate) fn load(&mut self, store: &mut dyn Store, head: &Head) -> Result<(), Stop> {
        let damaged = |part| self.lost(&format!("{part} is missing or damaged in Redis"));
        let loaded = LoadedState::fetch(store, head, self.shared.options.tail_bytes)?.map_err(damaged)?;

        let own = self.shared.lock().tail.clone();
        let common = own
            .last_common(&loaded.log)
            .or_else(|| head.starts.end_of(own.cursor().term));
        if let Some(common) = common
            && self.log() == Some(head.identity.log)
        {
            self.drop_entries(&own, common);
        }

        let mut state = self.shared.lock();
        state.replace(loaded);
        state.status.marker.get_or_insert(Marker {
            log: head.identity.log,
            index: LogIndex(0),
        });
        drop(state);

        info!(
            had = own.cursor().end.index.0,
            last_index = head.end.index.0,
            "read the snapshot and the log from Redis"
        );
        Ok(())
    }

    /// Raises `Head::floor` if Redis lacks entries that this instance has seen, so that no instance takes over without
    /// those entries.
    ///
    /// Returns whether Redis lacks such entries, and whether an owner has since continued the log without them.
    fn demand(
        &mut self,
        store: &mut dyn Store,
        head: &mut Head,
        stored: LogComparison,
    ) -> Result<(bool, bool), StoreError> {
        let known = self.marker().map_or(LogIndex(0), |known| known.index);
        if !matches!(stored, LogComparison::Shorter | LogComparison::BeyondRepair) && head.end.index >= known
        {
            self.demanded = None;
            return Ok((false, false));
        }

        match self.demanded {
            Some(beat) if head.floor.0 == 0 && head.beat > beat => {
                self.demanded = None;
                return Ok((true, true));
            }
            Some(_) => {}
            None => self.disturbed = self.shared.now(),
        }

        self.demanded = Some(head.beat);
        if head.floor < known {
            store.demand(&head.identity, head.end.place.segment, known)?;
            head.floor = known;
        }
        Ok((true, false))
    }
}
