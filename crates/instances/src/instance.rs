//! One instance: its log in Redis, its links, and the way of a request to the owner.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use broker::{Asker, Broker, Checkpoint, Clock, ForwardError, Forwarder, Forwarding, OsRandom, Retry};
use bytes::Bytes;
use journal::Disk;
use journal_redis::{
    AcceptError, Identity, Marker, Options, Peers, Problem, RedisLog, Registration, Salvaged,
};
use link::{
    ClusterId, Handler, HandlerError, Links, NoObserver, NodeId, Outside, Peer, Secret, Security, Tcp,
};
use tokio::runtime::Handle;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, error, info, warn};
use types::{LogIndex, QueueKey};

use crate::agreement::{Hashes, Point, first_difference};
use crate::messages::{self, CATCH_UP, FORWARD, LOOK, REPORT, Report, VITALS, request};
use crate::others::{ASK_TIMEOUT, Other, Others, lock};

/// How often the others are asked for their reports.
const SURVEY_EVERY: Duration = Duration::from_millis(250);
/// Longest pause before an instance that is away is dialled again.
const RECONNECT_MAX: Duration = Duration::from_millis(100);
/// How many hashes are kept for the others to compare with.
const HASHES_MAX: usize = 32;
/// How long an owner that stops waits for its successor, and how often it looks.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);
const HANDOVER_LOOK: Duration = Duration::from_millis(5);
/// How often the owner is sent a request whose answer nobody needs, and how long its term has to last for that to count.
const TELL_EVERY: Duration = Duration::from_millis(500);
const TELL_RETRY: Retry = Retry {
    within: Duration::from_secs(30),
    pauses: (TELL_EVERY, TELL_EVERY),
};
/// How often the owner writes a snapshot for an instance that cannot read the log.
const HELP_EVERY: Duration = Duration::from_secs(30);
/// How often the data directory notes how far the log has come.
const NOTE_EVERY: Duration = Duration::from_secs(60);

/// What an instance needs beside the settings of its log.
#[derive(Debug)]
pub struct Settings {
    /// Where to listen for other instances; none for a free port of the address from which this one reaches Redis.
    pub listen: Option<String>,
    /// Where they reach this one; none for where it listens.
    pub advertise: Option<String>,
    /// How instances authenticate; none for the secret in Redis.
    pub security: Option<Security>,
    /// Whether it is for development: it accepts a loss by itself, and its clock can be moved.
    pub is_dev: bool,
    /// Its data directory, if it has one.
    pub disk: Option<Arc<dyn Disk>>,
    /// The clocks.
    pub clock: Arc<dyn Clock>,
    /// Where the links run.
    pub runtime: Handle,
}

/// An instance. Clones are the same one.
#[derive(Debug, Clone)]
pub struct Instance(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    settings: Settings,
    log: RedisLog,
    own: Mutex<Registration>,
    broker: OnceLock<Broker>,
    others: Others,
    hashes: Mutex<Hashes>,
    has_differed: AtomicBool,
    halted: OnceLock<String>,
    is_leaving: AtomicBool,
    /// What the data directory last noted, and when.
    noted: Mutex<Option<(Marker, Instant)>>,
    vitals: Mutex<Bytes>,
}

/// An instance as operators see it.
#[derive(Debug)]
pub struct Member {
    /// Who it is.
    pub registration: Registration,
    /// Whether it owns the log.
    pub is_owner: bool,
    /// Whether it would take over: it serves, reaches Redis, and is not drained.
    pub is_candidate: bool,
    /// Its last entry; none if it does not answer.
    pub index: Option<LogIndex>,
}

/// What an accepted loss did to the messages in memory.
#[derive(Debug)]
pub struct Accepted {
    /// How many were kept.
    pub kept: u64,
    /// How many were dropped, by queue.
    pub dropped: BTreeMap<QueueKey, u64>,
}

impl Instance {
    /// Prepares an instance. It starts when its log is opened.
    pub fn new(options: Options, settings: Settings) -> Self {
        let (name, level) = (options.name.clone(), broker::level_max());
        Self(Arc::new_cyclic(|inner| {
            let log = RedisLog::new(Options {
                peers: Arc::new(Serving(inner.clone())),
                level,
                ..options
            });
            let version = env!("CARGO_PKG_VERSION").to_owned();
            Inner {
                own: Mutex::new(Registration {
                    instance: log.instance(),
                    name,
                    address: String::new(),
                    version,
                    level,
                }),
                settings,
                log,
                broker: OnceLock::new(),
                others: Others::default(),
                hashes: Mutex::default(),
                has_differed: AtomicBool::new(false),
                halted: OnceLock::new(),
                is_leaving: AtomicBool::new(false),
                noted: Mutex::default(),
                vitals: Mutex::default(),
            }
        }))
    }

    /// Returns its log.
    pub fn log(&self) -> &RedisLog {
        &self.0.log
    }

    /// Takes the broker that serves forwarded requests, and begins to watch the others.
    pub fn serve(&self, broker: &Broker) {
        self.0.broker.get_or_init(|| broker.clone());
        self.0.settings.runtime.spawn(self.clone().watch());
    }

    /// Returns why it serves no more: its state differs from that of the others.
    pub fn halted(&self) -> Option<&str> {
        self.0.halted.get().map(String::as_str)
    }

    async fn watch(self) {
        let mut helped: Option<Instant> = None;
        loop {
            self.survey().await;
            self.judge();
            let status = self.log().status();
            let has_lost = |other: Other| other.report.is_some_and(|report| report.has_lost);
            if status.is_owner
                && helped.is_none_or(|at| at.elapsed() >= HELP_EVERY)
                && self.0.others.all().into_iter().any(has_lost)
            {
                warn!("another instance cannot read the log in Redis: writing a new snapshot");
                self.log().ask_for_snapshot();
                helped = Some(Instant::now());
            }
            if status.marker.is_some_and(|marker| self.is_note_due(marker)) {
                block_in_place(|| self.note());
            }
            if self.0.settings.is_dev
                && matches!(status.problem, Some(Problem::Lost(_)))
                && let Err(error) = block_in_place(|| self.accept_loss())
            {
                debug!(%error, "the loss was not accepted here");
            }
            sleep_until(Instant::now() + SURVEY_EVERY).await;
        }
    }

    /// Asks the others how they are, and follows the owner's clock.
    async fn survey(&self) {
        let hear = |report: &Report| {
            if let (Some((term, at)), Some(broker)) = (report.clock, self.0.broker.get())
                && term == self.log().status().term
            {
                broker.follow_time(term, at);
            }
        };
        self.0.others.survey(hear).await;
    }

    /// Sets what other instances get when they ask for the vitals of this one. Instances do not read them.
    pub fn set_vitals(&self, vitals: Vec<u8>) {
        *lock(&self.0.vitals) = vitals.into();
    }

    /// Asks another instance for its vitals. An older version has none.
    pub async fn ask_vitals(&self, other: &Registration) -> Option<Bytes> {
        let (instance, other) = (self.clone(), other.clone());
        let asked = async move { instance.0.others.ask(&other, request(VITALS, &[])).await };
        self.0.settings.runtime.spawn(asked).await.ok()?
    }

    /// Returns all instances, this one first.
    pub async fn members(&self) -> Vec<Member> {
        self.survey().await;
        let others = self
            .0
            .others
            .all()
            .into_iter()
            .map(|other| (other.registration, other.report));
        let own = (lock(&self.0.own).clone(), Some(self.report()));
        let member = |(registration, report): (Registration, Option<Report>)| Member {
            registration,
            is_owner: report.as_ref().is_some_and(|report| report.clock.is_some()),
            is_candidate: report.as_ref().is_some_and(|report| report.is_candidate),
            index: report.map(|report| report.index),
        };
        [own].into_iter().chain(others).map(member).collect()
    }

    fn report(&self) -> Report {
        let (status, broker) = (self.log().status(), self.0.broker.get());
        let is_serving = broker.is_some_and(|broker| broker.status() == broker::Status::Serving)
            && self.halted().is_none();
        Report {
            // A halted instance never writes its entries again, so nobody may wait for that.
            index: if self.halted().is_some() {
                LogIndex(0)
            } else {
                status.index
            },
            chain: status.chain,
            has_lost: matches!(status.problem, Some(Problem::Lost(_))),
            is_candidate: is_serving && status.is_up && !self.0.is_leaving.load(Ordering::Relaxed),
            clock: broker
                .and_then(Broker::leading_time)
                .filter(|_| status.is_owner)
                .map(|at| (status.term, at)),
            hashes: lock(&self.0.hashes).clone(),
        }
    }

    /// Reads everything anew if this instance differs from the others, and halts if it differs again.
    fn judge(&self) {
        let reports = Vec::from_iter(self.0.others.all().into_iter().filter_map(|other| other.report));
        let others = Vec::from_iter(
            reports
                .iter()
                .map(|report| (&report.hashes, report.clock.is_some())),
        );
        let mut own = lock(&self.0.hashes);
        let Some(index) = first_difference(&own, &others) else {
            return;
        };
        own.clear();
        if !self.0.has_differed.swap(true, Ordering::Relaxed) {
            error!(
                index,
                "the state of this instance differs from that of the others: reading it from Redis again"
            );
            return self.log().reload();
        }
        let reason = self.0.halted.get_or_init(|| {
            format!("the state of this instance differs from that of the others again, at entry {index}: check its binary and its memory, then restart it")
        });
        error!(reason, "this instance has halted");
        self.log().halt();
    }

    fn is_note_due(&self, now: Marker) -> bool {
        lock(&self.0.noted).is_none_or(|(noted, at)| {
            let is_misleading = noted.log != now.log || noted.index > now.index || noted.index.0 == 0;
            noted != now && (is_misleading || at.elapsed() >= NOTE_EVERY)
        })
    }

    /// Notes in the data directory how far the log has come.
    fn note(&self) {
        let mut noted = lock(&self.0.noted);
        let Some(marker) = self.log().status().marker else {
            return;
        };
        *noted = Some((marker, Instant::now()));
        if let Some(Err(error)) = self.0.settings.disk.as_deref().map(|disk| marker.write(disk)) {
            warn!(%error, "cannot write to the data directory: if this instance starts alone, it may not notice an emptied Redis");
        }
    }

    /// Goes on after Redis has lost the log. None if the log in Redis was taken as it is. It blocks.
    pub fn accept_loss(&self) -> Result<Option<Accepted>, AcceptError> {
        let (broker, mut accepted) = (self.0.broker.get().ok_or(AcceptError::NoState)?, None);
        self.log().accept_loss(|read| {
            let broker::Salvage {
                index,
                segments,
                snapshot,
                kept,
                dropped,
            } = broker.salvage(read)?;
            accepted = Some(Accepted { kept, dropped });
            Ok(Salvaged {
                index,
                segments,
                snapshot,
            })
        })?;
        for (queue, dropped) in accepted.iter().flat_map(|accepted| &accepted.dropped) {
            warn!(%queue, dropped, "dropped messages whose bodies Redis had lost");
        }
        warn!(
            kept = accepted.as_ref().map(|accepted| accepted.kept),
            "the loss was accepted"
        );
        self.note();
        Ok(accepted)
    }

    /// Hands the log over if another instance can take it. From then on this one takes over only if no other does.
    pub async fn stop_leading(&self) {
        self.0.is_leaving.store(true, Ordering::Relaxed);
        let was_owner = self.log().status().is_owner;
        if was_owner && !self.reports().await.iter().any(|(_, report)| report.is_candidate) {
            return;
        }
        self.log().retire();
        let until = Instant::now() + HANDOVER_TIMEOUT;
        while was_owner && self.log().other_owner().is_none() && Instant::now() < until {
            sleep_until(Instant::now() + HANDOVER_LOOK).await;
        }
    }

    async fn reports(&self) -> Vec<(Registration, Report)> {
        let answers = self.0.others.ask_live(REPORT).await.into_iter();
        answers
            .filter_map(|(other, answer)| Some((other, Report::decode(&answer).ok()?)))
            .collect()
    }

    /// Ends the links, after the journal has ended.
    pub async fn shutdown(&self) {
        self.note();
        self.close_links().await;
    }

    async fn close_links(&self) {
        if let Some(links) = self.0.others.links() {
            links.shutdown(Instant::now() + ASK_TIMEOUT).await;
        }
    }

    async fn listen(&self, identity: &Identity, local: IpAddr) -> std::io::Result<String> {
        let settings = &self.0.settings;
        self.close_links().await;
        let listen = match &settings.listen {
            Some(listen) => listen.clone(),
            // If another process takes the port first, the next try finds another.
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
        let security = settings.security.clone().or_else(shared);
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
        let outside = Outside {
            network: Arc::new(Tcp),
            random: Arc::new(OsRandom),
            clock: settings.clock.clone(),
            observer: Arc::new(NoObserver),
        };
        self.0.others.set_links(
            Links::start(own, options, outside, Serving(Arc::downgrade(&self.0))).await?,
            &advertise,
        );
        info!(address = advertise, "listening for other instances");
        lock(&self.0.own).address.clone_from(&advertise);
        Ok(advertise)
    }
}

impl Forwarder for Instance {
    fn forward(&self, body: Bytes, within: Duration, arrival: Option<broker::Arrival>) -> Forwarding {
        let instance = self.clone();
        Box::pin(async move {
            let owner = instance
                .log()
                .other_owner()
                .filter(|_| instance.halted().is_none());
            instance
                .0
                .others
                .call(
                    owner.ok_or(ForwardError::NoLeader)?,
                    link::Request {
                        arrival,
                        ..request(FORWARD, &body)
                    },
                    within,
                )
                .await
        })
    }

    fn notify_leader(&self, body: Bytes) {
        let instance = self.clone();
        self.0.settings.runtime.spawn(async move {
            let term = || instance.log().status().term;
            let send = || instance.forward(body.clone(), ASK_TIMEOUT, None);
            TELL_RETRY
                .notify_leader((&instance.0.broker, &body), (term, TELL_EVERY), send)
                .await;
        });
    }

    fn notify_all(&self, body: Bytes) {
        for other in self.0.others.all() {
            let (instance, request) = (self.clone(), request(FORWARD, &body));
            self.0.settings.runtime.spawn(async move {
                let ask = || instance.0.others.ask(&other.registration, request.clone());
                Retry::NOTIFY_ALL.run(|| async { ask().await.is_some() }).await
            });
        }
    }

    fn hurry(&self) {
        self.log().look_now();
    }

    fn spread(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let own = async {
            tokio::time::timeout(ASK_TIMEOUT, self.0.broker.get()?.for_operators().has_caught_up())
                .await
                .ok()
        };
        // Whoever misses it has the change with its next look at Redis.
        Box::pin(async { drop(tokio::join!(own, self.0.others.ask_live(CATCH_UP))) })
    }
}

impl broker::Peers for Instance {
    fn compare(&self, Checkpoint { index, since, hash }: Checkpoint) {
        let mut hashes = lock(&self.0.hashes);
        let Some(chain) = self.log().chain_at(index).filter(|_| self.halted().is_none()) else {
            return;
        };
        hashes.insert(
            Point {
                index: index.0,
                chain,
                since: since.map_or(u64::MAX, |since| since.0),
            },
            hash,
        );
        if hashes.len() > HASHES_MAX {
            hashes.pop_first();
        }
    }

    fn level(&self, _unheard: u32) -> u32 {
        self.0
            .others
            .lowest_level()
            .unwrap_or(u32::MAX)
            .min(broker::level_max())
    }

    fn raised(&self, level: u32) {
        self.0.others.links().inspect(|links| links.set_level_min(level));
    }
}

/// The instance as its log and its links call it.
#[derive(Debug)]
struct Serving(Weak<Inner>);

impl Serving {
    fn instance(&self) -> Option<Instance> {
        self.0.upgrade().map(Instance)
    }
}

impl Peers for Serving {
    fn listen(&self, identity: &Identity, local: IpAddr) -> Result<String, String> {
        let instance = self.instance().ok_or("the instance has stopped")?;
        let listening = instance
            .0
            .settings
            .runtime
            .block_on(instance.listen(identity, local));
        listening.map_err(|error| format!("cannot listen for other instances: {error}; check cluster.listen"))
    }

    fn registered(&self, others: Vec<Registration>) {
        self.instance()
            .inspect(|instance| instance.0.others.registered(others));
    }

    fn furthest(&self) -> Option<(LogIndex, u64, String)> {
        let instance = self.instance()?;
        let reports = instance.0.settings.runtime.block_on(instance.reports());
        reports
            .into_iter()
            .map(|(other, report)| (report.index, report.chain, other.name))
            .max()
    }

    fn announce(&self) {
        let Some(instance) = self.instance() else { return };
        let runtime = instance.0.settings.runtime.clone();
        runtime.spawn(async move { instance.0.others.ask_live(LOOK).await });
    }
}

impl Handler for Serving {
    async fn call(&self, peer: Peer, kind: u16, envelope: Bytes) -> Result<Bytes, HandlerError> {
        let instance = self.instance().ok_or(HandlerError::Busy)?;
        let (broker, body) = (
            instance.0.broker.get().ok_or(HandlerError::Busy)?,
            messages::open(&envelope)?,
        );
        match kind {
            FORWARD => {
                let asker = Asker {
                    node: Some(types::NodeId(peer.node.as_u64())),
                    answer_bytes_max: link::answer_bytes_max(peer.level),
                    may_move_clock: instance.0.settings.is_dev,
                };
                return Ok(broker.serve_forwarded(body, asker).await);
            }
            REPORT => {
                instance.0.others.heard(&peer);
                return Ok(instance.report().encode());
            }
            VITALS => return Ok(lock(&instance.0.vitals).clone()),
            LOOK => instance.log().look_now(),
            CATCH_UP => broker
                .for_operators()
                .has_caught_up()
                .await
                .map_err(|_| HandlerError::Busy)?,
            _ => return Err(HandlerError::UnknownKind),
        }
        Ok(Bytes::new())
    }
}
