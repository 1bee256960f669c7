//! Runs the server as a cluster node: setup from the options, status pages, and shutdown.

mod metrics;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ::cluster::{Cluster, ENTRIES_KEPT, ElectionSilence, OpenError, Role, Settings, World};
use admin_api::{LinkFault, id_text};
use broker::{Clock, OsProcess, OsRandom, RecoveredPartition, SnapshotRestorer};
use config::{ClusterOptions, ClusterSecurity};
use http::StatusCode;
use journal::{Disk, Journal, JournalError, LocalOptions, Lock, RecoveryReport};
use link::{Secret, Security, Tcp, Tls};
use serde::Serialize;
use tokio::runtime::{Builder, Runtime};

use super::error::ServeError;
use super::leadership::Leadership;
use crate::net::{CertificateWatch, Pem};

pub(crate) use metrics::measure;

/// Maximum time to finish the requests of other nodes during a shutdown.
const LINKS_TIMEOUT: Duration = Duration::from_secs(1);

/// Builds the runtime for Raft and the links between nodes, which must keep running while a slow disk blocks everything
/// else. A second thread is added only if there is a second reactor: an entry passes through many tasks, and with two
/// threads most handoffs cost a wake-up.
pub(crate) fn runtime(reactors: usize) -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(reactors.min(2))
        .thread_name("cluster")
        .enable_all()
        .build()
}

/// Creates a cluster node, which starts when its journal is opened.
pub(crate) fn prepare(
    options: &ClusterOptions,
    server: &config::Options,
    clock: Arc<dyn Clock>,
    runtime: &Runtime,
    watch: &mut CertificateWatch,
) -> Result<Cluster, ServeError> {
    let settings = Settings {
        name: options.name.clone(),
        listen: options.listen.to_string(),
        advertise: options.advertise.to_string(),
        seeds: options.seeds.iter().map(ToString::to_string).collect(),
        security: security(&options.security, watch)?,
        election_silence: ElectionSilence {
            low: options.election_silence.low,
            high: options.election_silence.high,
        },
        replicate_timeout: options.replicate_timeout,
        entries_kept: ENTRIES_KEPT,
        is_dev: server.auth.dev,
        may_form: server.store.may_create,
        prefers_to_lead: options.preferred_leader,
    };

    let world = World {
        network: Arc::new(Tcp),
        random: Arc::new(OsRandom),
        clock,
        process: Arc::new(OsProcess),
        runtime: runtime.handle().clone(),
    };
    Ok(Cluster::new(settings, world))
}

/// Returns the credentials with which a node authenticates its links, for commands that load certificates only once.
pub fn link_security(options: &ClusterSecurity) -> Result<Security, ServeError> {
    security(options, &mut CertificateWatch::default())
}

pub(crate) fn security(
    options: &ClusterSecurity,
    watch: &mut CertificateWatch,
) -> Result<Security, ServeError> {
    let secret = |secret: &config::ClusterSecret| {
        let made = Secret::new(secret.expose());
        made.ok_or_else(|| ServeError::Cluster("the shared secret is empty".to_owned()))
    };

    Ok(match options {
        ClusterSecurity::Tls { ca, cert, key } => {
            let paths = [ca, cert, key].map(PathBuf::clone);
            Security::Tls(tls(paths, watch).map_err(ServeError::Cluster)?)
        }
        ClusterSecurity::Secret { current, previous } => Security::Secret {
            current: secret(current)?,
            previous: previous.as_ref().map(secret).transpose()?,
        },
        ClusterSecurity::Insecure => Security::Insecure,
    })
}

/// Loads the certificates of the links, and registers the files for reloading.
fn tls([ca, cert, key]: [PathBuf; 3], watch: &mut CertificateWatch) -> Result<Tls, String> {
    let tls =
        Tls::from_pem(&read(&ca)?, &read(&cert)?, &read(&key)?, None).map_err(|error| error.to_string())?;

    let files = vec![
        (Pem::Chain("cluster.tls_cert"), cert.clone()),
        (Pem::Key, key.clone()),
        (Pem::Authorities("cluster.tls_ca"), ca.clone()),
    ];
    let shared = tls.clone();
    watch.add(files, move || {
        let renewed = shared.renew(&read(&ca)?, &read(&cert)?, &read(&key)?);
        renewed.map_err(|error| error.to_string())
    });

    Ok(tls)
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    input::read_bytes(path, crate::net::tls::PEM_BYTES_MAX)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// Opens a node's journal: recovers the stored state, starts Raft, and begins cluster discovery.
pub(crate) fn open(
    cluster: &Cluster,
    disk: Arc<dyn Disk>,
    lock: Box<dyn Lock>,
    options: LocalOptions,
    recovered: &mut RecoveredPartition,
) -> Result<(Box<dyn Journal>, RecoveryReport), JournalError> {
    match cluster.open(disk, lock, options, &mut SnapshotRestorer(recovered)) {
        Ok((journal, report)) => Ok((Box::new(journal), report)),
        Err(OpenError::Journal(error)) => Err(error),
        Err(error @ (OpenError::Node(_) | OpenError::Listen { .. })) => Err(JournalError::Io {
            operation: "start",
            file: "the node of the cluster".to_owned(),
            source: io::Error::other(error),
        }),
    }
}

/// Shuts down the links and Raft.
pub(crate) async fn end(cluster: &Cluster) {
    cluster.shutdown(LINKS_TIMEOUT).await;
}

#[derive(Serialize)]
struct Status<'a> {
    id: String,
    address: &'a str,
    role: &'static str,
    term: u64,
    leader: Option<String>,
    has_quorum: bool,
    has_lost_majority: bool,
    peers: Vec<PeerStatus<'a>>,
}

#[derive(Serialize)]
struct PeerStatus<'a> {
    id: String,
    address: &'a str,
    role: &'static str,
    reachable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    link_fault: Option<LinkFault>,
}

/// Serves `GET /api/cluster/status`: this node's view of the cluster, and whether a leader responds.
pub(crate) fn status(cluster: &Cluster, leadership: &Leadership) -> (StatusCode, String) {
    let Some(node) = cluster.started() else {
        let body = r#"{"status":"recovering"}"#.to_owned();
        return (StatusCode::SERVICE_UNAVAILABLE, body);
    };

    let view = node.view();
    let vitals = admin_api::measure_cluster(cluster);
    let has_leader = leadership.has_leader();
    let leader = if has_leader { view.leader } else { None };

    let role_of = |id: u64, has_vote: bool| match (leader == Some(id), has_vote) {
        (true, _) => "leader",
        (false, true) => "follower",
        (false, false) => "learner",
    };

    let others = view.members.iter().filter(|(id, _)| **id != view.id);
    let peers = others.map(|(id, (address, has_vote))| PeerStatus {
        id: id_text(*id),
        address,
        role: role_of(*id, *has_vote),
        reachable: cluster.reaches(*id),
        link_fault: vitals.fault_at(address),
    });

    let status = Status {
        id: id_text(view.id),
        address: cluster.address(),
        role: match view.role {
            _ if cluster.is_removed() => "removed",
            Role::Leader if view.has_quorum => "leader",
            Role::Leader | Role::Candidate => "candidate",
            Role::Follower => "follower",
            Role::Learner => "learner",
        },
        term: view.term,
        leader: leader.map(id_text),
        has_quorum: has_leader,
        has_lost_majority: leadership.has_lost_majority(),
        peers: peers.collect(),
    };
    (StatusCode::OK, admin_api::encode(&status))
}

#[derive(Serialize)]
struct Leader<'a> {
    id: String,
    address: &'a str,
    term: u64,
    since: u64,
}

/// Serves `GET /leader`: the current leader, if that leader responds to this node.
pub(crate) fn leader(cluster: &Cluster, has_leader: bool) -> (StatusCode, String) {
    let started = if has_leader { cluster.started() } else { None };
    let view = started.map(::cluster::Node::view);
    let found = view.as_ref().and_then(|view| {
        let leader = view.leader?;
        Some(Leader {
            id: id_text(leader),
            address: &view.members.get(&leader)?.0,
            term: view.term,
            since: view.leader_since_millis,
        })
    });

    match found {
        Some(leader) => (StatusCode::OK, admin_api::encode(&leader)),
        None => (StatusCode::SERVICE_UNAVAILABLE, r#"{"leader":null}"#.to_owned()),
    }
}
