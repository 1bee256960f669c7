//! A cluster is upgraded node by node; what only the new version understands is used when all nodes are new.
//!
//! A node is old while its file of faults says so: it acts as the previous release.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, QUEUE, Trio, create_queue, drain, patiently};
use harness::release::RollingUpgrade;
use harness::{Launch, Scratch, Server, Shell, Signer, Sqs, TOKEN, wait_for};
use serde_json::json;

use crate::fixtures::stored_text;

/// The log line of an old node that finds an entry of a later feature level.
const REFUSED: &str = "this version understands 26 at most";

/// Returns the log line of a node whose cluster has reached the feature level of this version.
fn raised_line(server: &Server) -> Result<String> {
    let level = &Shell::of(server).json("version")?["feature_level"];
    Ok(format!("the feature level of the cluster level={level}"))
}

/// Says for each of three nodes whether it is old.
struct Versions(Scratch);

impl Versions {
    fn all_old() -> Result<Self> {
        let versions = Self(Scratch::new("versions")?);
        (0..3).try_for_each(|node| versions.make_old(node))?;
        Ok(versions)
    }

    fn file(&self, node: usize) -> PathBuf {
        self.0.path().join(format!("{node}.toml"))
    }

    fn make_old(&self, node: usize) -> Result<()> {
        self.set_level(node, 26)
    }

    fn set_level(&self, node: usize, level: u32) -> Result<()> {
        Ok(fs::write(self.file(node), format!("feature_level = {level}\n"))?)
    }

    fn make_new(&self, node: usize) -> Result<()> {
        Ok(fs::remove_file(self.file(node))?)
    }

    fn launch(&self, node: usize, launch: Launch) -> Launch {
        launch.variable("HOLDFAST_FAULTS", &self.file(node).display().to_string())
    }
}

#[test]
fn a_cluster_is_upgraded_node_by_node_and_old_nodes_have_no_place_in_it_then() -> Result<()> {
    let versions = Versions::all_old()?;
    let mut trio = Trio::form_of(|node, launch| versions.launch(node, launch))?;
    let upgraded = upgrade(&mut trio, &versions);
    upgraded.with_context(|| trio.logs())
}

fn upgrade(trio: &mut Trio, versions: &Versions) -> Result<()> {
    create_queue(trio)?;
    let mut sent = Vec::new();
    let send = |trio: &Trio, sent: &mut Vec<String>| -> Result<()> {
        for node in &trio.nodes[..2] {
            let body = format!("message {}", sent.len());
            let input = json!({ "QueueUrl": QUEUE, "MessageBody": body });
            patiently(&mut node.sqs(), "SendMessage", input)?;
            sent.push(body);
        }
        Ok(())
    };
    send(trio, &mut sent)?;
    let raised = raised_line(&trio.nodes[0])?;
    for number in 0..3 {
        let is_raised = trio.nodes.iter().any(|node| node.logged(&raised));
        ensure!(!is_raised, "an old node would have to understand it");
        trio.nodes[number].stop()?;
        versions.make_new(number)?;
        trio.nodes[number].restart()?;
        send(trio, &mut sent)?;
    }
    wait_for("the level to be raised", LIMIT, || {
        let is_raised = trio.nodes.iter().all(|node| node.logged(&raised));
        Ok(is_raised.then_some(()))
    })?;
    let mut found = drain(&mut trio.nodes[1].sqs())?;
    found.sort();
    sent.sort();
    ensure!(found == sent, "{found:?} instead of {sent:?}");

    // One goes back: it must neither serve nor have a say.
    let old = &mut trio.nodes[2];
    old.stop()?;
    versions.make_old(2)?;
    old.restart_unready()?;
    // The others refuse it, unless it comes to an entry first that it does not understand, and ends.
    wait_for("the old node to be turned away", LIMIT, || {
        let is_away = old.logged("the peer refused: feature level too old") || old.logged(REFUSED);
        Ok(is_away.then_some(()))
    })?;
    send(trio, &mut sent)
}

#[test]
fn a_node_below_the_baseline_is_named_with_the_remedy_while_the_others_serve() -> Result<()> {
    let versions = Versions::all_old()?;
    let mut trio = Trio::form_of(|node, launch| versions.launch(node, launch))?;
    create_queue(&trio)?;

    // An empty directory, because a node that reads a later level in its log ends before it meets the others.
    let old = &mut trio.nodes[2];
    old.stop()?;
    fs::remove_dir_all(old.data_dir())?;
    versions.set_level(2, 23)?;
    old.restart_unready()?;

    wait_for("the rejection", LIMIT, || {
        let is_named = |node: &Server| node.logged("feature level too old: stop all old nodes");
        Ok(trio.nodes[..2].iter().any(is_named).then_some(()))
    })
    .with_context(|| trio.logs())?;
    let input = json!({ "QueueUrl": QUEUE, "MessageBody": "served" });
    patiently(&mut trio.nodes[0].sqs(), "SendMessage", input).map(drop)
}

/// A directory that the next version has written to is not opened by this one, in any way that could lose something.
#[test]
fn a_single_node_that_was_upgraded_does_not_go_back() -> Result<()> {
    let versions = Versions::all_old()?;
    versions.make_new(0)?;
    let mut server = Server::start(versions.launch(0, Launch::dev()))?;
    server.stop()?;
    versions.make_old(0)?;
    ensure!(server.restart().is_err(), "it started");
    ensure!(server.logged(REFUSED), "{}", server.log_tail());
    versions.make_new(0)?;
    server.restart()
}

/// A client that sends to all nodes in turn.
#[derive(Default)]
struct Sender {
    addresses: Mutex<Vec<SocketAddr>>,
    acknowledged: AtomicUsize,
    is_stopped: AtomicBool,
}

impl Sender {
    /// Sends until it is stopped, and returns the acknowledged bodies.
    fn run(&self) -> BTreeSet<String> {
        let mut bodies = BTreeSet::new();
        for number in (0_usize..).take_while(|_| !self.is_stopped.load(Ordering::Relaxed)) {
            let address = self.addresses.lock().unwrap()[number % 3];
            let body = format!("{number} {}", "x".repeat(2_000));

            let input = json!({ "QueueUrl": QUEUE, "MessageBody": body });
            let mut sqs = Sqs::new(address).signing(Signer::configured());
            if let Ok(Ok(_)) = sqs.try_call("SendMessage", &input) {
                bodies.insert(body);
                self.acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            thread::sleep(Duration::from_millis(10));
        }
        bodies
    }

    fn send_to(&self, trio: &Trio) {
        *self.addresses.lock().unwrap() = trio.nodes.iter().map(Server::sqs_address).collect();
    }

    fn wait_for_more(&self) -> Result<()> {
        let wanted = self.acknowledged.load(Ordering::Relaxed) + 50;
        wait_for("more sends", LIMIT, || {
            Ok((self.acknowledged.load(Ordering::Relaxed) >= wanted).then_some(()))
        })
    }
}

/// `cargo xtask upgrade` names the binary of a release. Without it, the nodes begin with this build too.
#[test]
fn a_rolling_upgrade_under_traffic_loses_nothing() -> Result<()> {
    let upgrade = RollingUpgrade::from_environment()?;
    // With early snapshots, a node that was away may receive the state of the other version.
    let launch = Launch::with_keys()
        .variable("HOLDFAST_ADMIN_TOKEN", TOKEN)
        .variable("HOLDFAST_SNAPSHOT_LOG_BYTES", "64KiB");
    let mut trio = Trio::form_from(&launch.program(&upgrade.old), |_, launch| launch)?;

    let client = |node: &Server| node.sqs().signing(Signer::configured());
    patiently(
        &mut client(&trio.nodes[0]),
        "CreateQueue",
        json!({ "QueueName": QUEUE }),
    )?;

    let sender = Sender::default();
    sender.send_to(&trio);
    let (rolled, sent) = thread::scope(|scope| {
        let sending = scope.spawn(|| sender.run());
        let rolled = roll(&mut trio, &sender, &upgrade);

        sender.is_stopped.store(true, Ordering::Relaxed);
        (rolled, sending.join().unwrap())
    });
    rolled.with_context(|| trio.logs())?;

    let secret = "sent after the upgrade";
    let input = json!({ "QueueUrl": QUEUE, "MessageBody": secret });
    patiently(&mut client(&trio.nodes[0]), "SendMessage", input)?;
    for node in &trio.nodes {
        ensure!(
            stored_text::count(&node.data_dir(), secret)? == 0,
            "a new body is stored in plain text"
        );
    }

    let received: BTreeSet<String> = drain(&mut client(&trio.nodes[0]))?.into_iter().collect();
    ensure!(received.contains(secret), "the encrypted message is lost");
    ensure!(
        sent.is_subset(&received),
        "{} of {} are lost",
        sent.difference(&received).count(),
        sent.len()
    );
    Ok(())
}

/// Upgrades each node in turn, and returns once sends were acknowledged under the encryption that follows.
fn roll(trio: &mut Trio, sender: &Sender, upgrade: &RollingUpgrade) -> Result<()> {
    let RollingUpgrade { old, new, .. } = upgrade;

    // The first node is rolled back once.
    for (node, program) in [(0, new), (0, old), (0, new), (1, new), (2, new)] {
        upgrade.check_unfinished(&trio.nodes)?;
        replace_program(trio, sender, node, program)?;
    }

    upgrade.wait_for_encryption(&trio.nodes)?;
    sender.wait_for_more()
}

/// Follows the steps of the manual for one node.
fn replace_program(trio: &mut Trio, sender: &Sender, number: usize, program: &Path) -> Result<()> {
    let node = &mut trio.nodes[number];
    Shell::at("")
        .token(TOKEN)
        .done(&format!("cluster drain {} --wait 20s", node.control_url()))?;
    ensure!(node.stop()?.success());
    sender.wait_for_more()?;

    node.set_program(program);
    node.restart()?;
    sender.send_to(trio);
    sender.wait_for_more()
}
