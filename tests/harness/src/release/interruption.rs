//! Opens a store under the worst conditions of an upgrade: the servers are killed after they have raised the feature
//! level and before they have taken the snapshot of that level, and a cluster's last node stays down.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use anyhow::{Context, Result, bail, ensure};

use super::archive::{REDIS_FILE, load_redis};
use super::call::{Call, Step};
use super::program::Program;
use super::site::{LIMIT, Site};
use super::store::{Store, unpack_store};
use super::transcript::{replay, take_steps};
use super::version::Version;
use crate::{Direction, Redis, Relay, wait_for};

/// The lowest feature level at which a server serves.
const BASELINE: u32 = 26;
/// The log line of a server whose first snapshot at [`BASELINE`] or above is durable.
const SNAPSHOT_TAKEN: &str = "took the snapshot of the raised level";
/// The log line of a server that cannot create the file of a snapshot.
const SNAPSHOT_BLOCKED: &str = "cannot start a snapshot";
/// Number of log indexes, from the first, at which snapshots are blocked. Every store's log is shorter.
const BLOCKED_INDEXES: u64 = 2_000;
/// The nodes of a cluster that are started first.
const MAJORITY: Range<usize> = 0..2;
/// The node of a cluster that stays down until the transcript has ended.
const LATE_NODE: usize = 2;

/// Checks a [`Store::Killed`], [`Store::Cluster`] or [`Store::Redis`] like [`super::check_store`], with an interrupted
/// upgrade. The store of a release at the baseline needs no raise, so its servers are not killed.
pub fn check_interrupted_upgrade(program: &Program, fixture: &Path, store: Store) -> Result<()> {
    let needs_raise = Version::read(fixture)?.feature_level < BASELINE;
    let check = || {
        let (mut site, mut transcript) = unpack_store(program, fixture, store, |_| Ok(()))?;
        // Releases up to 0.4.0 report encryption even if they store plain text, and an absent node or instance
        // postpones the default encryption.
        transcript.forget(&["SqsManagedSseEnabled"]);
        let (of_late_node, steps): (Vec<_>, Vec<_>) = transcript
            .after_start
            .into_iter()
            .partition(|step| matches!(step.call, Call::Control { node: LATE_NODE, .. }));

        start(&mut site, store, needs_raise)?;
        if needs_raise {
            wait_for_lines(&site, SNAPSHOT_TAKEN, site.node_count())?;
        }
        replay(&site, &steps)?;

        if store == Store::Cluster {
            check_late_node(&mut site, &of_late_node)?;
        }
        Ok(())
    };
    let outcome: Result<()> = check();
    outcome.with_context(|| format!("{} does not open whole", store.archive(fixture).display()))
}

/// Starts a store's servers. With `needs_raise`, a first start is killed between the raise and its snapshot.
fn start(site: &mut Site, store: Store, needs_raise: bool) -> Result<()> {
    if store == Store::Redis {
        let redis = load_redis(site.home())?;
        if needs_raise {
            kill_before_upload(site, &redis)?;
        }
        return site.serve_redis(redis);
    }

    if needs_raise {
        let obstacles = block_snapshots(site.home(), store)?;
        serve_directories(site, store)?;
        wait_for_lines(site, SNAPSHOT_BLOCKED, 1)?;
        kill(site)?;
        obstacles.iter().try_for_each(fs::remove_dir)?;
    }
    serve_directories(site, store)
}

/// Starts a single server, or the majority of a cluster, which must have reached the baseline once it is ready.
fn serve_directories(site: &mut Site, store: Store) -> Result<()> {
    if store != Store::Cluster {
        return site.serve("data");
    }

    site.serve_nodes(MAJORITY)?;
    for node in MAJORITY {
        wait_for(&format!("node {node} to report the baseline"), LIMIT, || {
            let level = site.metric(node, "holdfast_cluster_feature_level")?;
            Ok((level >= u64::from(BASELINE)).then_some(()))
        })?;
    }
    Ok(())
}

/// Puts a folder in the place of each temporary file that a snapshot may need, and returns those folders. The journal
/// lists only files, so it does not remove them at its start.
fn block_snapshots(home: &Path, store: Store) -> Result<Vec<PathBuf>> {
    let data_dirs = if store == Store::Cluster {
        MAJORITY.map(|node| home.join(format!("node{node}"))).collect()
    } else {
        vec![home.join("data")]
    };

    let mut obstacles = Vec::new();
    for data_dir in data_dirs {
        let path_of = |index| data_dir.join(format!("snapshot-{index:020}.snap.tmp"));
        obstacles.extend((1..=BLOCKED_INDEXES).map(path_of));
    }
    obstacles.iter().try_for_each(fs::create_dir)?;
    Ok(obstacles)
}

/// Starts an instance behind a relay that lets no new snapshot reach Redis, and kills the instance at its first attempt.
fn kill_before_upload(site: &mut Site, redis: &Redis) -> Result<()> {
    let dump = fs::read_to_string(site.home().join(REDIS_FILE))?;
    let (sender, attempts) = mpsc::channel();
    let relay = Relay::filtering(&[redis.address()], move |direction| {
        let dump = dump.clone();
        let sender = sender.clone();
        move |bytes: &mut Vec<u8>| {
            if matches!(direction, Direction::ToServer) && names_new_snapshot(bytes, &dump) {
                sender.send(())?;
                bail!("the snapshot must not reach Redis");
            }
            Ok(())
        }
    })?;

    site.start_instance(&format!("redis://{}", relay.address()))?;
    attempts.recv_timeout(LIMIT).with_context(|| site.log())?;
    kill(site)?;

    // Let the lease expire at once.
    redis.command(&["DEL", "ssq:leader"]).map(drop)
}

/// Returns whether a request to Redis has the key of a piece of a snapshot that the dump lacks.
fn names_new_snapshot(request: &[u8], dump: &str) -> bool {
    let request = String::from_utf8_lossy(request);
    let pieces = request.split("}:snap:").skip(1);
    pieces
        .filter_map(|rest| rest.split_once(':'))
        .any(|(name, _)| !dump.contains(name))
}

/// Kills the servers, which must not have taken the snapshot yet.
fn kill(site: &mut Site) -> Result<()> {
    site.kill();

    let log = site.log();
    ensure!(!log.contains(SNAPSHOT_TAKEN), "the kill came too late; {log}");
    Ok(())
}

fn wait_for_lines(site: &Site, text: &str, count: usize) -> Result<()> {
    let are_logged = || Ok((site.log().matches(text).count() >= count).then_some(()));
    wait_for(&format!("{count} log lines with {text:?}"), LIMIT, are_logged).with_context(|| site.log())
}

/// Starts the node that was down. The node must catch up, and respond to its recorded reads as the first node does now.
fn check_late_node(site: &mut Site, reads: &[Step]) -> Result<()> {
    ensure!(
        !reads.is_empty(),
        "the transcript has no read from node {LATE_NODE}"
    );
    site.serve_nodes(LATE_NODE..LATE_NODE + 1)?;

    for read in reads {
        if let Call::Control { path, .. } = &read.call {
            site.get(path)?;
        }
    }
    let mut expected = take_steps(site);
    for (step, read) in expected.iter_mut().zip(reads) {
        step.call.clone_from(&read.call);
    }
    replay(site, &expected)
}
