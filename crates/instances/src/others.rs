//! The other instances, and the links to them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use broker::ForwardError;
use bytes::Bytes;
use futures_util::future::join_all;
use journal_redis::Registration;
use link::{LinkError, Links, NodeId, Peer, Request, Target};
use tokio::time::Instant;
use tracing::debug;

use crate::messages::{REPORT, Report, request};

/// How long an instance may take to answer anything but a forwarded request.
pub(crate) const ASK_TIMEOUT: Duration = Duration::from_millis(500);
/// After so many missed reports in a row, nobody waits for an instance until it answers again.
const MISSES_MAX: u32 = 2;

#[derive(Debug, Clone)]
pub(crate) struct Other {
    pub(crate) registration: Registration,
    /// Its answer to the last request for one.
    pub(crate) report: Option<Report>,
    misses: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Others {
    /// None until Redis has said which log it is.
    links: Mutex<Option<Links>>,
    /// Where the others reach this instance.
    address: Mutex<String>,
    known: Mutex<BTreeMap<u64, Other>>,
}

impl Others {
    pub(crate) fn links(&self) -> Option<Links> {
        lock(&self.links).clone()
    }

    pub(crate) fn set_links(&self, links: Links, address: &str) {
        address.clone_into(&mut lock(&self.address));
        *lock(&self.links) = Some(links);
    }

    /// Takes the registry. An instance that answers stays known without it: Redis may have forgotten it.
    pub(crate) fn registered(&self, registry: Vec<Registration>) {
        let mut known = lock(&self.known);
        known.retain(|id, other| {
            other.misses < MISSES_MAX || registry.iter().any(|registered| registered.instance == *id)
        });
        for registration in registry {
            let new = Other {
                registration: registration.clone(),
                report: None,
                misses: 0,
            };
            known.entry(new.registration.instance).or_insert(new).registration = registration;
        }
    }

    /// Hears from an instance, which may have started since the registry was read.
    pub(crate) fn heard(&self, peer: &Peer) {
        let instance = peer.node.as_u64();
        let (name, address) = (peer.address.clone(), peer.address.clone());
        let registration = Registration {
            instance,
            name,
            address,
            version: String::new(),
            level: peer.level,
        };
        lock(&self.known).entry(instance).or_insert(Other {
            registration,
            report: None,
            misses: 0,
        });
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

    pub(crate) fn all(&self) -> Vec<Other> {
        let (own, known) = (lock(&self.address).clone(), lock(&self.known));
        let answering = known.values().filter(|other| other.report.is_some());
        let taken = Vec::from_iter(answering.map(|other| &other.registration.address).chain([&own]));
        // A killed instance stays registered for a minute, and its successor may listen at its address.
        let is_replaced =
            |other: &Other| other.misses >= MISSES_MAX && taken.contains(&&other.registration.address);
        known
            .values()
            .filter(|other| !is_replaced(other))
            .cloned()
            .collect()
    }

    pub(crate) fn lowest_level(&self) -> Option<u32> {
        lock(&self.known)
            .values()
            .map(|other| other.registration.level)
            .min()
    }

    pub(crate) async fn call(
        &self,
        (id, address): (u64, String),
        request: Request,
        within: Duration,
    ) -> Result<Bytes, ForwardError> {
        let (links, target) = (self.links().ok_or(ForwardError::NotSent)?, target(id, address));
        links
            .call(&target, request, Instant::now() + within)
            .await
            .map_err(|error| {
                debug!(%error, address = target.address, "an instance did not answer");
                match error {
                    LinkError::NotSent(_) => ForwardError::NotSent,
                    LinkError::Unknown(_) => ForwardError::Unknown,
                }
            })
    }

    pub(crate) async fn ask(&self, other: &Registration, request: Request) -> Option<Bytes> {
        self.call((other.instance, other.address.clone()), request, ASK_TIMEOUT)
            .await
            .ok()
    }

    /// Asks all that have answered lately, and returns their answers.
    pub(crate) async fn ask_live(&self, kind: u16) -> Vec<(Registration, Bytes)> {
        let live = self.all().into_iter().filter(|other| other.misses < MISSES_MAX);
        let asked = live.map(|Other { registration, .. }| async move {
            let answer = self.ask(&registration, request(kind, &[])).await?;
            Some((registration, answer))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Asks all for their reports. `hear` gets each as it arrives.
    pub(crate) async fn survey(&self, hear: impl Fn(&Report)) {
        let hear = &hear;
        let asked = self
            .all()
            .into_iter()
            .map(|Other { registration, .. }| async move {
                let answer = self.ask(&registration, request(REPORT, &[])).await;
                let report = answer
                    .and_then(|answer| Report::decode(&answer).ok())
                    .inspect(hear);
                if let Some(other) = lock(&self.known).get_mut(&registration.instance) {
                    other.misses = if report.is_some() {
                        0
                    } else {
                        other.misses.saturating_add(1)
                    };
                    other.report = report;
                }
            });
        join_all(asked).await;
        self.hang_up();
    }
}

fn target(id: u64, address: String) -> Target {
    Target {
        node: NodeId::new(id),
        address,
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every change is whole.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
