//! The other instances, and the links to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker::ForwardError;
use bytes::Bytes;
use futures_util::future::join_all;
use journal_redis::Registration;
use link::{LinkError, Links, NodeId, Peer, Pieces, Request, Target};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::debug;
use types::{BASELINE, PartitionId};

use crate::messages::{REPORT, request};
use crate::report::{HeldPartition, Summary};

/// Timeout for short requests to another instance. Forwarded and relayed client calls use their caller's timeout.
pub(crate) const ASK_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of consecutive unanswered status requests after which an instance is considered silent. A silent instance is
/// left out of most requests until it responds again.
const MISSES_MAX: u32 = 2;

#[derive(Debug, Clone)]
pub(crate) struct OtherInstance {
    pub(crate) registration: Registration,
    /// The last summary that the instance has sent.
    summary: Option<Arc<Summary>>,
    misses: u32,
}

impl OtherInstance {
    fn new(registration: Registration) -> Self {
        Self {
            registration,
            summary: None,
            misses: 0,
        }
    }

    pub(crate) fn is_silent(&self) -> bool {
        self.misses >= MISSES_MAX
    }

    /// Returns the instance's summary, if the instance responded to the latest request.
    pub(crate) fn fresh(&self) -> Option<&Summary> {
        if self.misses == 0 {
            self.summary.as_deref()
        } else {
            None
        }
    }

    /// Returns the instance's last status summary, unless the instance is silent. A single missed response is
    /// tolerated, so that it does not reroute requests.
    pub(crate) fn recent(&self) -> Option<&Summary> {
        if self.is_silent() {
            None
        } else {
            self.summary.as_deref()
        }
    }

    /// Returns the instance's recent status in a partition, if the instance holds that partition.
    pub(crate) fn holding(&self, partition: PartitionId) -> Option<&HeldPartition> {
        self.recent()?.held.get(&partition)
    }
}

#[derive(Debug, Default)]
pub(crate) struct OtherInstances {
    /// The links to the other instances. `None` until the log's id has been read from Redis.
    links: Mutex<Option<Links>>,
    /// Address at which the other instances reach this instance.
    address: Mutex<String>,
    known: Mutex<BTreeMap<u64, OtherInstance>>,
}

impl OtherInstances {
    pub(crate) fn links(&self) -> Option<Links> {
        self.links.lock().clone()
    }

    pub(crate) fn set_links(&self, links: Links, address: &str) {
        address.clone_into(&mut self.address.lock());
        *self.links.lock() = Some(links);
    }

    /// Updates the known instances from the registry. An unregistered instance stays known while it responds, because
    /// Redis may have lost its registration.
    pub(crate) fn registered(&self, registry: Vec<Registration>) {
        let mut known = self.known.lock();
        known.retain(|id, other| {
            !other.is_silent() || registry.iter().any(|registered| registered.instance == *id)
        });
        for registration in registry {
            let new = OtherInstance::new(registration.clone());
            known.entry(new.registration.instance).or_insert(new).registration = registration;
        }
    }

    /// Records an instance that has sent a request. The instance may have started after the registry was read.
    pub(crate) fn record_peer(&self, peer: &Peer) {
        let instance = peer.node.as_u64();
        let name = peer.address.clone();
        let address = peer.address.clone();
        let registration = Registration {
            instance,
            name,
            address,
            version: String::new(),
            level: peer.level,
        };
        self.known
            .lock()
            .entry(instance)
            .or_insert(OtherInstance::new(registration));
    }

    /// Stops dialling instances that are gone.
    fn hang_up(&self) {
        let (Some(links), all) = (self.links(), self.all()) else {
            return;
        };

        let is_known = |target: &Target| {
            all.iter()
                .any(|other| NodeId::new(other.registration.instance) == target.node)
        };
        links
            .peers()
            .iter()
            .filter(|peer| !peer.is_connected() && !is_known(&peer.target))
            .for_each(|peer| links.forget(&peer.target));
    }

    pub(crate) fn all(&self) -> Vec<OtherInstance> {
        let own = self.address.lock().clone();
        let known = self.known.lock();
        let answering = known.values().filter(|other| other.fresh().is_some());
        let taken: Vec<_> = answering
            .map(|other| &other.registration.address)
            .chain([&own])
            .collect();

        // Skip a silent instance whose address has been reused. A killed instance stays registered for a minute, and
        // its successor may listen at the same address.
        let is_replaced =
            |other: &OtherInstance| other.is_silent() && taken.contains(&&other.registration.address);
        known
            .values()
            .filter(|other| !is_replaced(other))
            .cloned()
            .collect()
    }

    /// Returns the holder of a partition with the highest rank. Instances for which `rank` returns `None` are skipped.
    pub(crate) fn best<R: Ord>(
        &self,
        partition: PartitionId,
        rank: impl Fn(&OtherInstance, &HeldPartition) -> Option<R>,
    ) -> Option<Registration> {
        let known = self.known.lock();
        let ranked = known
            .values()
            .filter_map(|other| Some((rank(other, other.holding(partition)?)?, other)));
        let (_, best) = ranked.max_by(|(one, _), (other, _)| one.cmp(other))?;
        Some(best.registration.clone())
    }

    /// Returns the instance that recently reported owning a partition.
    pub(crate) fn owner(&self, partition: PartitionId) -> Option<Registration> {
        self.best(partition, |_, holding| holding.term)
    }

    /// Returns the lowest feature level of the instances that can take part, which are those at the baseline or above.
    pub(crate) fn lowest_level(&self) -> Option<u32> {
        let known = self.known.lock();
        let levels = known.values().map(|other| other.registration.level);
        levels.filter(|level| *level >= BASELINE).min()
    }

    /// Returns a registered instance below the baseline. An instance that had this instance's address has stopped.
    pub(crate) fn below_baseline(&self) -> Option<Registration> {
        let own = self.address.lock().clone();
        let known = self.known.lock();
        let mut registered = known.values().map(|other| &other.registration);
        registered
            .find(|other| other.level < BASELINE && other.address != own)
            .cloned()
    }

    pub(crate) async fn call(
        &self,
        (id, address): (u64, String),
        request: Request,
        within: Duration,
    ) -> Result<Bytes, ForwardError> {
        let links = self.links().ok_or(ForwardError::NotSent)?;
        let target = target(id, address);
        let answer = links.call(&target, request, Instant::now() + within).await;
        answer.map_err(|error| loss(&target.address, &error))
    }

    pub(crate) async fn stream(
        &self,
        (id, address): (u64, String),
        request: Request,
    ) -> Result<Pieces, ForwardError> {
        let links = self.links().ok_or(ForwardError::NotSent)?;
        let target = target(id, address);
        let pieces = links.stream(&target, request, Instant::now() + ASK_TIMEOUT).await;
        pieces.map_err(|error| loss(&target.address, &error))
    }

    pub(crate) async fn ask(&self, other: &Registration, request: Request) -> Option<Bytes> {
        self.call((other.instance, other.address.clone()), request, ASK_TIMEOUT)
            .await
            .ok()
    }

    /// Sends a request to all instances that are not silent, and returns the successful responses.
    pub(crate) async fn ask_live(&self, partition: PartitionId, kind: u16) -> Vec<(Registration, Bytes)> {
        let live = self.all().into_iter().filter(|other| !other.is_silent());
        let asked = live.map(|OtherInstance { registration, .. }| async move {
            let answer = self.ask(&registration, request(partition, kind, &[])).await?;
            Some((registration, answer))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Requests the summary of one instance, or of all. Calls `on_summary` with each summary as it arrives.
    pub(crate) async fn survey(&self, only: Option<u64>, on_summary: &(dyn Fn(&Summary) + Sync)) {
        let mut others = self.all();
        others.retain(|other| only.is_none_or(|id| id == other.registration.instance));

        let asked = others
            .into_iter()
            .map(|OtherInstance { registration, .. }| async move {
                let answer = self
                    .ask(&registration, request(PartitionId::FIRST, REPORT, &[]))
                    .await;
                let summary = answer
                    .and_then(|answer| Summary::decode(&answer).ok())
                    .inspect(on_summary);
                if let Some(other) = self.known.lock().get_mut(&registration.instance) {
                    match summary {
                        Some(summary) => (other.summary, other.misses) = (Some(Arc::new(summary)), 0),
                        None => other.misses = other.misses.saturating_add(1),
                    }
                }
            });

        join_all(asked).await;
        self.hang_up();
    }
}

/// Logs a link error, and converts it to a [`ForwardError`].
pub(crate) fn loss(address: &str, error: &LinkError) -> ForwardError {
    debug!(%error, address, "an instance did not answer");
    match error {
        LinkError::NotSent(_) => ForwardError::NotSent,
        LinkError::Unknown(_) => ForwardError::Unknown,
    }
}

fn target(id: u64, address: String) -> Target {
    Target {
        node: NodeId::new(id),
        ..Target::anyone(address)
    }
}
