//! The number of replicas that a write waits for, and the conditions for continuing with fewer. Decision 0010 has the
//! reasoning.

use std::sync::Arc;
use std::time::Duration;

use tracing::warn;

use crate::contract::options::Replicas;
use crate::contract::store::{Group, Links, Store, StoreError, Witnesses};
use crate::format::voucher::Reach;
use crate::log::shared::JournalInner;
use crate::server::caveat::Caveat;
use crate::server::redis_server::Server;

/// Time for which writes stop waiting for a replica after a `WAIT` timed out. By the end of this time, the primary
/// itself reports the replica as unresponsive.
const SILENT_FOR: Duration = Duration::from_secs(3);
/// Timeout for a replica to catch up so that writes wait for it again. Writes pause during this wait.
const REJOIN_WITHIN: Duration = Duration::from_millis(250);
/// Time after which a missing replica is no longer counted, once Sentinel or the Cluster has stopped listing the
/// replica.
const FORGET_UNLISTED_AFTER: Duration = Duration::from_secs(30);
/// Time after which the owner no longer counts a missing replica, if no Sentinel or Cluster node lists the replicas.
const FORGET_AFTER: Duration = Duration::from_secs(3_600);

#[derive(Debug)]
pub(crate) struct Quorum {
    shared: Arc<JournalInner>,
    pub(crate) group: Group,
    /// Number of replicas that a failover could promote.
    pub(crate) known: u32,
    /// Time at which `known` was last confirmed.
    known_at: Duration,
    /// Number of replicas recorded in the head of the log.
    pub(crate) recorded: u32,
    /// Minimum number of replicas that the `redis.replicas` setting requires.
    required: u32,
    /// Whether the witnesses (Sentinels or Cluster primaries) must confirm the primary before writes continue without a
    /// replica.
    pub(crate) is_guarded: bool,
    /// The primary's replica connection counts just before this term began. Set only if a known replica is missing and
    /// writes wait for all connected replicas.
    links: Option<Links>,
    pub(crate) waits_for: u32,
    /// Temporary cap on the awaited replicas after a `WAIT` timed out: the number that responded, and the time at which
    /// the cap expires.
    answered: (u32, Duration),
}

/// Returns the minimum number of replicas that, together with the primary, form a majority.
fn majority(replicas: u32) -> u32 {
    replicas.div_ceil(2)
}

impl Quorum {
    pub(crate) fn new(shared: Arc<JournalInner>) -> Self {
        Self {
            shared,
            group: Group::default(),
            known: 0,
            known_at: Duration::ZERO,
            recorded: 0,
            required: 0,
            is_guarded: false,
            links: None,
            waits_for: 0,
            answered: (0, Duration::ZERO),
        }
    }

    /// Decides how many replicas a write waits for, given that `usable` replicas are responsive. Adds the resulting
    /// risks to `server` as caveats.
    pub(crate) fn adapt(
        &mut self,
        store: &mut dyn Store,
        server: &mut Server,
        usable: u32,
        is_owner: bool,
    ) -> Result<(), StoreError> {
        self.count(store.group(), server, is_owner);

        let setting = self.shared.options.replicas;
        let can_wait = !server.has(Caveat::NoWait);
        let is_fixed = matches!(setting, Replicas::Exactly(_));
        let is_hidden = server.has(Caveat::ReplicasUnknown);
        let adapts = !is_fixed && can_wait && !is_hidden;
        self.is_guarded = adapts && self.group.witnesses != Witnesses::None;

        self.required = match setting {
            Replicas::Auto => 0,
            Replicas::Majority => majority(self.known).max(is_hidden.into()),
            Replicas::Exactly(count) => count,
        };
        let wanted = match self.answered {
            _ if !adapts => 0,
            (count, until) if self.shared.now() < until => usable.min(count),
            _ => usable,
        };
        match wanted.max(self.required) {
            fewer if is_owner && fewer < self.waits_for => self.drop_to(fewer)?,
            more if is_owner && more > self.waits_for && can_wait => self.rise_to(store, more)?,
            count => self.wait_for(count),
        }

        if is_owner {
            self.check_links(store)?;
        }

        let is_minority = self.waits_for < majority(self.known);
        let goes_on_alone = adapts && setting == Replicas::Auto && self.known > 0;
        server.promotable = self.known;
        server.note(
            Caveat::NoWitnesses,
            goes_on_alone && self.group.witnesses != Witnesses::Majority,
        );
        server.note(Caveat::NoMajority, goes_on_alone && is_minority);
        server.note(Caveat::ReplicasBelowMajority, is_fixed && is_minority);
        Ok(())
    }

    /// Updates the number of known replicas. A primary that is cut off soon lists no replicas, so a higher count
    /// applies immediately and a lower count only after a delay.
    fn count(&mut self, group: Group, server: &Server, is_owner: bool) {
        let now = self.shared.now();
        if group.primary != self.group.primary {
            self.known = 0;
            self.answered = (0, Duration::ZERO);
        }

        let (listed, kept_for) = match group.replicas {
            Some(listed) => (listed, FORGET_UNLISTED_AFTER),
            None if is_owner => (0, FORGET_AFTER),
            None => (self.recorded, FORGET_UNLISTED_AFTER),
        };

        let seen = server.promotable.max(listed);
        if seen >= self.known || self.shared.lock().status.problem.is_some() {
            self.known = self.known.max(seen);
            self.known_at = now;
        } else if now >= self.known_at + kept_for {
            self.known = seen;
            self.known_at = now;
        }
        self.group = group;
    }

    /// Raises the number of awaited replicas, once the additional replicas have caught up on all earlier writes.
    fn rise_to(&mut self, store: &mut dyn Store, wanted: u32) -> Result<(), StoreError> {
        let count = store.wait(wanted, REJOIN_WITHIN)?.clamp(self.waits_for, wanted);
        if count < wanted {
            self.answered = (count, self.shared.now() + SILENT_FOR);
        }
        self.wait_for(count.max(self.required));
        Ok(())
    }

    fn drop_to(&mut self, count: u32) -> Result<(), StoreError> {
        warn!(
            answering = count,
            of = self.known,
            "a replica of Redis does not answer"
        );
        self.wait_for(count);
        if self.is_guarded {
            Err(StoreError::Unreplicated)
        } else {
            Ok(())
        }
    }

    fn wait_for(&mut self, replicas: u32) {
        self.waits_for = replicas;
        self.shared.lock().status.waits_for = replicas;
    }

    /// Returns the primary's replication links, if a known replica is missing but writes wait for every connected
    /// replica.
    fn awaited_links(&self, store: &mut dyn Store) -> Result<Option<Links>, StoreError> {
        if self.reach() == Reach::Any || self.waits_for == 0 {
            return Ok(None);
        }
        Ok(store.links()?.filter(|links| links.connected <= self.waits_for))
    }

    /// Records the primary's replica connection counts. Must be called before the new fencing token is written, so that
    /// no replica receives the token unnoticed.
    pub(crate) fn begin_term(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        self.links = self.awaited_links(store)?;
        Ok(())
    }

    /// Fails, which ends the term, if the replica connections differ from those recorded at the start of the term.
    /// `WAIT` does not report which replicas acknowledged, so after such a change any replica may lack a write.
    fn check_links(&self, store: &mut dyn Store) -> Result<(), StoreError> {
        if self.awaited_links(store)? == self.links {
            Ok(())
        } else {
            Err(StoreError::Unreplicated)
        }
    }

    /// Returns whether at most one side of a network split can acknowledge writes.
    pub(crate) fn is_exclusive(&self) -> bool {
        self.is_guarded || self.required >= majority(self.known).max(1)
    }

    /// Checks whether a write may be committed, given the number of replicas that acknowledged the write.
    pub(crate) fn check(&mut self, store: &mut dyn Store, acknowledged: u32) -> Result<(), StoreError> {
        if acknowledged >= self.waits_for {
            return self.links.map_or(Ok(()), |_| self.check_links(store));
        }
        if acknowledged < self.required {
            return Err(StoreError::Unavailable(self.too_few(acknowledged)));
        }
        self.answered = (acknowledged, self.shared.now() + SILENT_FOR);
        self.drop_to(acknowledged)
    }

    /// Returns an error message if the server cannot provide the replicas that the setting requires.
    pub(crate) fn refusal(&self, server: &Server) -> Option<String> {
        if self.required > 0 && server.has(Caveat::NoWait) {
            return Some(format!(
                "redis.replicas is {}, but Redis refuses WAIT: allow that command, or set redis.replicas to auto or 0",
                self.setting()
            ));
        }
        (server.replicas < self.required && !server.has(Caveat::ReplicasUnknown))
            .then(|| self.too_few(server.replicas))
    }

    fn setting(&self) -> String {
        match self.shared.options.replicas {
            Replicas::Majority => format!("majority ({} of {})", self.required, self.known.max(1)),
            Replicas::Auto | Replicas::Exactly(_) => self.required.to_string(),
        }
    }

    fn too_few(&self, answering: u32) -> String {
        format!(
            "redis.replicas is {}, but the number of replicas that answer is {answering}: start a replica, or set it to auto",
            self.setting()
        )
    }

    /// Returns the servers that are guaranteed to have every acknowledged write.
    pub(crate) fn reach(&self) -> Reach {
        match self.waits_for {
            count if !self.is_guarded || count >= self.known => Reach::Any,
            1.. if self.links.is_some() => Reach::Term,
            _ => Reach::only(&self.group.primary),
        }
    }

    /// Fails if a replica is missing and the witnesses (Sentinels or Cluster primaries) do not confirm the primary,
    /// because that replica may have been promoted. Always succeeds unless `is_guarded` is set.
    pub(crate) fn confirm(&self, store: &mut dyn Store, age: Duration) -> Result<(), String> {
        match self.reach() {
            Reach::Any => Ok(()),
            Reach::Term | Reach::Primary(_) => self.check_witnesses(store, age),
        }
    }

    /// Confirms the primary before a takeover, like [`Quorum::confirm`]. If the primary has changed, the witnesses are
    /// queried even when writes wait for no replica: a Cluster may list no replica for a promoted server while the
    /// former primary is still running.
    pub(crate) fn confirm_successor(
        &self,
        store: &mut dyn Store,
        former_primary: &str,
    ) -> Result<(), String> {
        if self.is_guarded && self.waits_for == 0 && self.group.primary != former_primary {
            self.check_witnesses(store, Duration::ZERO)
        } else {
            self.confirm(store, Duration::ZERO)
        }
    }

    fn check_witnesses(&self, store: &mut dyn Store, age: Duration) -> Result<(), String> {
        if store.is_confirmed(age) {
            return Ok(());
        }
        Err(format!(
            "Redis at {} may have been replaced: {} of its {} replicas answer, and no majority of the Sentinels or of the Cluster's \
             primaries confirms it. Check the network from this instance to them, or remove those that are gone for good",
            self.group.primary, self.waits_for, self.known
        ))
    }
}
