//! The callbacks through which the logs and the links call an instance.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use broker::{ForwardingNode, OsRandom};
use bytes::Bytes;
use journal_redis::{Excerpt, Identity, Peers, Registration};
use link::{
    ClusterId, Environment, Handler, HandlerError, Links, NoObserver, NodeId, Peer, PieceSender, Secret,
    Security, Tcp,
};
use tokio::time::Instant;
use tracing::info;
use types::{BASELINE, LogIndex, PartitionId};

use crate::instance::{Instance, InstanceInner};
use crate::messages::{
    self, CATCH_UP, FORWARD, INVITE, LOOK, OBSERVE, RECORDS, RELAY_CONTROL, RELAY_DATA, REPORT, VITALS,
    VOUCHERS,
};
use crate::others::ASK_TIMEOUT;
use crate::relay_handler::RelayHandler;
use crate::report::Report;

/// Maximum delay before an unreachable instance is dialled again.
const RECONNECT_MAX: Duration = Duration::from_millis(100);

/// The interface through which a partition's log reaches the other instances.
#[derive(Debug)]
pub(crate) struct LogPeers {
    pub(crate) inner: Weak<InstanceInner>,
    pub(crate) partition: PartitionId,
}

impl LogPeers {
    fn instance(&self) -> Option<Instance> {
        self.inner.upgrade().map(Instance)
    }
}

impl Peers for LogPeers {
    fn listen(&self, identity: &Identity, local: IpAddr) -> Result<String, String> {
        let instance = self.instance().ok_or("the instance has stopped")?;
        if self.partition != PartitionId::FIRST {
            // All partitions share the first partition's links.
            let address = instance.0.own.lock().address.clone();
            return Ok(address);
        }

        let listening = instance
            .0
            .settings
            .runtime
            .block_on(instance.listen(identity, local));
        listening.map_err(|error| format!("cannot listen for other instances: {error}; check cluster.listen"))
    }

    fn registered(&self, others: Vec<Registration>) {
        if let Some(instance) = self.instance() {
            instance.0.others.registered(others);
            instance.learn_date();
        }
    }

    fn objection(&self) -> Option<String> {
        // Once the level is raised, an old instance cannot read the log, and so must not prevent a failover.
        let instance = self.instance()?;
        if instance.0.level.load(Ordering::Relaxed) >= BASELINE {
            return None;
        }

        let Registration { name, version, .. } = instance.0.others.below_baseline()?;
        Some(format!(
            "the instance {name} runs version {version}, which cannot share a log with this version: stop all old \
             instances. One that was killed stays registered for a minute"
        ))
    }

    fn furthest(&self) -> Option<(LogIndex, u64, String)> {
        let instance = self.instance()?;
        let reports = instance
            .0
            .settings
            .runtime
            .block_on(instance.reports(self.partition));
        reports
            .into_iter()
            .map(|(other, report)| (report.index, report.chain, other.name))
            .max()
    }

    fn exchange_vouchers(&self) {
        if let Some(instance) = self.instance() {
            instance.0.settings.runtime.block_on(instance.exchange_vouchers());
        }
    }

    fn announce(&self) {
        let Some(instance) = self.instance() else { return };
        let runtime = instance.0.settings.runtime.clone();
        let partition = self.partition;
        runtime.spawn(async move { instance.0.others.ask_live(partition, LOOK).await });
    }
}

/// The link handler for requests from other instances. [`HandlerError::Busy`] means that the request had no effect.
#[derive(Debug)]
struct InstanceHandler(Weak<InstanceInner>);

impl InstanceHandler {
    fn instance(&self) -> Result<Instance, HandlerError> {
        self.0.upgrade().map(Instance).ok_or(HandlerError::Busy)
    }
}

impl Handler for InstanceHandler {
    async fn call(&self, peer: Peer, kind: u16, envelope: Bytes) -> Result<Bytes, HandlerError> {
        let instance = self.instance()?;
        let from = peer.node.as_u64();
        let first = instance.0.broker.get().ok_or(HandlerError::Busy)?;
        let (partition, body) = messages::open(envelope)?;

        match kind {
            FORWARD => {
                let asker = ForwardingNode {
                    node: Some(types::NodeId(from)),
                    answer_bytes_max: link::BODY_BYTES_MAX,
                    may_move_clock: instance.0.settings.is_dev,
                };
                let further = if partition == PartitionId::FIRST {
                    None
                } else {
                    Some(instance.broker_of(partition).ok_or(HandlerError::Busy)?)
                };
                Ok(further
                    .as_ref()
                    .unwrap_or(first)
                    .serve_forwarded(&body, asker)
                    .await)
            }
            RELAY_DATA | RELAY_CONTROL => {
                let answer = instance.relay_handler(kind)?.call(from, body);
                Ok(answer.await)
            }
            VOUCHERS => Ok(instance.answer_vouchers(&body)),
            RECORDS => {
                instance
                    .log_of(partition)
                    .ok_or(HandlerError::Busy)?
                    .offer(Excerpt::decode(body));
                Ok(Bytes::new())
            }
            // Boxed to keep the future of each forwarded request small.
            _ => Box::pin(instance.answer(&peer, kind, partition)).await,
        }
    }

    async fn stream(
        &self,
        peer: Peer,
        kind: u16,
        envelope: Bytes,
        pieces: PieceSender,
    ) -> Result<(), HandlerError> {
        let handler = self.instance()?.relay_handler(kind)?;
        let (_, body) = messages::open(envelope)?;
        handler.stream(peer.node.as_u64(), body, pieces).await
    }
}

impl Instance {
    fn relay_handler(&self, kind: u16) -> Result<Arc<dyn RelayHandler>, HandlerError> {
        self.0
            .relay_handlers
            .lock()
            .get(&kind)
            .cloned()
            .ok_or(HandlerError::Busy)
    }

    /// Handles a request that has no body.
    async fn answer(&self, peer: &Peer, kind: u16, partition: PartitionId) -> Result<Bytes, HandlerError> {
        let local = self.local_partition(partition);
        let from = Some(peer.node.as_u64());

        match kind {
            REPORT => {
                self.0.others.record_peer(peer);
                let local = local.ok_or(HandlerError::Busy)?;
                return Ok(Bytes::from(
                    if partition == PartitionId::FIRST && self.is_partitioned() {
                        self.summary().encode()
                    } else {
                        self.report(&local).encode()
                    },
                ));
            }
            VITALS => return Ok(self.0.vitals.lock().clone()),
            OBSERVE => return Ok(self.observation()),
            LOOK => {
                if let Some(local) = local {
                    local.log.poll_now();
                }
                // Instances that do not hold the partition learn its owner only from summaries.
                if self.is_partitioned() {
                    self.survey(from).await;
                }
            }
            INVITE => {
                local.ok_or(HandlerError::Busy)?.log.invite();
                // Fetch the owner's state clock, so that this instance continues from the same time.
                self.survey(from).await;
            }
            CATCH_UP => {
                if let Some(broker) = self.broker_of(partition).map(|broker| broker.for_operators()) {
                    broker.has_caught_up().await.map_err(|_| HandlerError::Busy)?;
                }
            }
            _ => return Err(HandlerError::UnknownKind),
        }

        Ok(Bytes::new())
    }

    /// Requests reports from the other holders of a partition.
    pub(crate) async fn reports(&self, partition: PartitionId) -> Vec<(Registration, Report)> {
        let answers = self.0.others.ask_live(partition, REPORT).await.into_iter();
        answers
            .filter_map(|(other, answer)| Some((other, Report::decode(&mut &*answer).ok()?)))
            .collect()
    }

    pub(crate) async fn close_links(&self) {
        if let Some(links) = self.0.others.links() {
            links.shutdown(Instant::now() + ASK_TIMEOUT).await;
        }
    }

    async fn listen(&self, identity: &Identity, local: IpAddr) -> std::io::Result<String> {
        let settings = &self.0.settings;
        self.close_links().await;

        let listen = match &settings.listen {
            Some(listen) => listen.clone(),
            // If another process takes the port first, the next attempt picks a different port.
            None => TcpListener::bind((local, 0))?.local_addr()?.to_string(),
        };
        let everywhere = listen
            .parse::<SocketAddr>()
            .ok()
            .filter(|address| address.ip().is_unspecified());
        let reachable = everywhere.map_or(listen.clone(), |address| {
            SocketAddr::new(local, address.port()).to_string()
        });
        let advertise = settings.advertise.clone().unwrap_or(reachable);

        let shared = || {
            Some(Security::Secret {
                current: Secret::new(&**identity.link_secret)?,
                previous: None,
            })
        };
        let mut security = settings.security.clone().or_else(shared);
        if let Some(Security::Secret { previous, .. }) = &mut security
            && settings.accepts_stored_secret
        {
            *previous = Secret::new(&**identity.link_secret);
        }

        let mut options = link::Options::new(
            listen,
            security.ok_or_else(|| std::io::Error::other("link_secret is empty in Redis"))?,
        );
        options.timing.backoff_max = RECONNECT_MAX;
        options.timing.gathers_frames = true;

        let own = link::Identity {
            node: NodeId::new(self.log().instance()).unwrap_or(NodeId::MIN),
            cluster: ClusterId::new(identity.log.to_be_bytes()),
            advertise: advertise.clone(),
            level: broker::level_max(),
        };
        let outside = Environment {
            network: Arc::new(Tcp),
            random: Arc::new(OsRandom),
            clock: settings.clock.clone(),
            observer: Arc::new(NoObserver),
        };

        self.0.others.set_links(
            Links::start(own, options, outside, InstanceHandler(Arc::downgrade(&self.0))).await?,
            &advertise,
        );

        info!(address = advertise, "listening for other instances");
        self.0.own.lock().address.clone_from(&advertise);
        Ok(advertise)
    }
}
