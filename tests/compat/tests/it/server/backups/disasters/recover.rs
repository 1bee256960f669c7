//! `holdfast cluster recover`, what leads an operator to it, and what it refuses.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, SECRET, Trio, own_addresses, patiently};
use harness::{Launch, Scratch, Server, Shell, eventually, wait_for};
use serde_json::{Value, json};

use super::nodes::{destroy, send, status, take_all, wait_for_replication, wait_for_votes};
use crate::fixtures::diagnosis::check_shown;

const QUEUE: &str = "orders.fifo";
/// With these, a node has a snapshot, and entries after it.
const SMALL_FILES: [(&str, &str); 2] = [
    ("HOLDFAST_SNAPSHOT_LOG_BYTES", "64KiB"),
    ("HOLDFAST_SEGMENT_BYTES", "1MiB"),
];

/// Runs a command that must end with this code and print these texts.
fn check(line: &str, code: i32, texts: &[&str]) -> Result<String> {
    let printed = Shell::at("").without_path().exits(line, code)?;
    ensure!(
        texts.iter().all(|text| printed.contains(text)),
        "{line}: {printed}"
    );
    Ok(printed)
}

/// Returns the flags that name a running node's directory and address.
fn flags_of(node: &Server) -> Result<String> {
    let status = status(node)?;
    let address = status["address"].as_str().context("no address")?;
    Ok(format!(
        "--data-dir {} --advertise {address}",
        node.data_dir().display()
    ))
}

fn fill(node: &Server, count: usize) -> Result<()> {
    let mut sqs = node.sqs();
    patiently(&mut sqs, "CreateQueue", json!({ "QueueName": "idle" }))?;
    patiently(
        &mut sqs,
        "CreateQueue",
        json!({ "QueueName": QUEUE, "Attributes": { "FifoQueue": "true" } }),
    )?;
    send(&mut sqs, QUEUE, 0..count)
}

fn files_of(node: &Server) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(node.data_dir())? {
        let path = entry?.path();
        if !path
            .file_name()
            .is_some_and(|name| name.eq_ignore_ascii_case("lock"))
        {
            files.insert(path.clone(), fs::read(path)?);
        }
    }
    Ok(files)
}

/// Checks that three nodes vote, and that the last two have all messages without the first.
fn check_survives_the_first(nodes: &mut [Server], count: usize) -> Result<()> {
    wait_for_votes(nodes)?;
    // A change of voters has two steps, and the first node's vote is needed until the second.
    send(&mut nodes[0].sqs(), QUEUE, count..count + 1)?;
    eventually(|| check(&format!("cluster transfer {}", nodes[0].control_url()), 0, &[]))?;
    wait_for_replication(nodes)?;
    nodes[0].kill()?;
    assert_eq!(
        take_all(&mut nodes[1].sqs(), QUEUE)?,
        (0..=count).collect::<Vec<_>>()
    );
    Ok(())
}

/// Destroys all nodes but the one that is so many places after the leader, and recovers that.
fn recover_from(after_leader: usize, variables: &[(&str, &str)]) -> Result<()> {
    let mut trio = Trio::form_with(variables)?;
    fill(&trio.nodes[0], 300)?;
    wait_for_replication(&trio.nodes)?;
    let survivor = (trio.leader()? + after_leader) % 3;
    let nodes = &mut trio.nodes;
    nodes.swap(0, survivor);
    let flags = flags_of(&nodes[0])?;
    let directory = nodes[0].data_dir().display().to_string();
    let recover = format!("cluster recover {flags}");
    nodes[1..].iter_mut().try_for_each(destroy)?;
    let doctor = format!("doctor --endpoint {}", nodes[0].sqs_url());
    eventually(|| check(&doctor, 1, &["cluster recover"]))?;
    check(&recover, 5, &["stop the server first"])?;
    nodes[0].kill()?;

    let before = files_of(&nodes[0])?;
    let counts = "2 queues with 300 messages";
    check(
        &format!("verify --deep {directory}"),
        0,
        &[counts, "may be uncommitted"],
    )?;
    let advice = check(
        &format!("repair {directory}"),
        5,
        &["last copy", "cluster recover"],
    )?
    .to_lowercase();
    ensure!(
        !advice.contains("delete") && !advice.contains("remove"),
        "{advice}"
    );
    check(&format!("cluster init {flags}"), 0, &["cluster recover"])?;
    check(&format!("{recover} --dry-run"), 0, &["last term", counts])?;
    check(
        &recover,
        5,
        &[
            "can lack acknowledged",
            "may take effect",
            "must stay off",
            "--yes",
        ],
    )?;
    ensure!(files_of(&nodes[0])? == before, "the directory has changed");

    check(&format!("{recover} --yes"), 0, &["the first of cluster"])?;
    nodes.iter_mut().try_for_each(Server::restart_unready)?;
    check_survives_the_first(nodes, 300)
}

#[test]
fn the_leader_alone_brings_back_everything() -> Result<()> {
    recover_from(0, &[])
}

#[test]
fn a_follower_with_a_snapshot_brings_back_everything() -> Result<()> {
    recover_from(1, &SMALL_FILES)
}

#[test]
fn a_cluster_that_runs_is_not_recovered_and_an_old_node_is_refused() -> Result<()> {
    let mut trio = Trio::form()?;
    let scratch = Scratch::new("recover")?;
    let nodes = &mut trio.nodes;
    fill(&nodes[0], 10)?;
    wait_for_replication(nodes)?;
    // The last seed survives, and the first one returns: an empty node asks that one first.
    nodes.reverse();
    let config = scratch.path().join("holdfast.toml");
    fs::write(&config, format!("[cluster]\nsecret = \"{SECRET}\"\n"))?;
    let without_secret = format!("cluster recover {}", flags_of(&nodes[0])?);
    let recover = format!("{without_secret} --config {}", config.display());
    nodes[0].kill()?;
    eventually(|| check(&format!("{recover} --dry-run"), 5, &["still has a leader"]))?;
    check(&format!("{recover} --yes"), 5, &["was not recovered"])?;
    check(&format!("{without_secret} --yes"), 5, &["may have a leader"])?;

    send(&mut nodes[2].sqs(), QUEUE, 100..101)?;
    destroy(&mut nodes[1])?;
    eventually(|| check(&format!("{recover} --dry-run"), 0, &["without a leader"]))?;
    nodes[2].kill()?;
    check(&format!("{recover} --yes"), 0, &[])?;
    nodes[0].restart()?;
    nodes[2].restart_unready()?;
    nodes[2].wait_until_it_listens()?;
    wait_for("the old node to be refused", LIMIT, || {
        Ok(nodes[2].logged("other cluster").then_some(()))
    })?;
    nodes[1].restart_unready()?;
    wait_for_votes(&mut nodes[..2])?;
    check_shown(&nodes[1], "cluster_recovered", 1)?;
    assert_eq!(nodes[2].get("/ready")?.status, 503);
    assert_eq!(take_all(&mut nodes[1].sqs(), QUEUE)?, (0..10).collect::<Vec<_>>());
    Ok(())
}

#[test]
fn nodes_that_ran_empty_join_a_restored_one_and_get_votes() -> Result<()> {
    let mut trio = Trio::form()?;
    let scratch = Scratch::new("backups")?;
    let nodes = &mut trio.nodes;
    let backups = scratch.path().display();
    fill(&nodes[0], 20)?;
    eventually(|| {
        check(
            &format!(
                "backup create --unencrypted {} --to {backups}",
                nodes[0].control_url()
            ),
            0,
            &[],
        )
    })?;
    let first = flags_of(&nodes[0])?;
    let last = flags_of(&nodes[2])?;
    nodes[1..].iter_mut().try_for_each(destroy)?;
    wait_for("the loss of the leader", LIMIT, || {
        Ok((nodes[0].get("/ready")?.status == 503).then_some(()))
    })?;
    for node in &mut nodes[1..] {
        let known = node.log().len();
        node.restart_unready()?;
        // By then it has taken the id of the old cluster from the first seed.
        let has_asked = || String::from_utf8_lossy(&node.log()[known..]).contains("no cluster yet");
        wait_for("an attempt to join", LIMIT, || Ok(has_asked().then_some(())))?;
    }
    // One of them keeps running, and the other starts again.
    nodes[2].kill()?;
    check(&format!("cluster recover {last} --yes"), 5, &["has no data"])?;
    destroy(&mut nodes[0])?;
    check(
        &format!("restore {backups} --data-dir {}", nodes[0].data_dir().display()),
        0,
        &[],
    )?;
    check(&format!("cluster init {first}"), 0, &[])?;
    nodes[0].restart_unready()?;
    nodes[2].restart_unready()?;
    check_survives_the_first(nodes, 20)
}

#[test]
fn a_damaged_node_with_its_own_settings_moves_to_a_new_address() -> Result<()> {
    let [old, new, other] = own_addresses();
    let mut node = Server::dev()?;
    fill(&node, 20)?;
    node.stop()?;
    let directory = node.data_dir().display().to_string();
    let recover = format!("cluster recover --yes --data-dir {directory} --advertise {new}");
    check(&recover, 5, &["single node", "cluster init"])?;
    check(
        &format!("cluster init --name prod --data-dir {directory} --advertise {old}"),
        0,
        &[],
    )?;
    check(&recover.replace(&new, "no-port"), 2, &["not a valid address"])?;
    check(&recover.replace(&directory, &format!("{directory}/none")), 4, &[])?;

    for (path, mut bytes) in files_of(&node)? {
        if let Some(at) = bytes.windows(6).position(|window| window == b"<0>xxx") {
            bytes[at] ^= 1;
            fs::write(path, bytes)?;
        }
    }
    let damaged = files_of(&node)?;
    check(&format!("verify --deep {directory}"), 8, &["last copy"])?;
    check(&recover, 8, &["lost in queue", "--drop-damaged"])?;
    ensure!(files_of(&node)? == damaged, "the directory has changed");
    let done: Value = serde_json::from_str(&check(&format!("{recover} --drop-damaged --json"), 0, &[])?)?;
    ensure!(
        done["is_done"] == true && done["new_cluster"] != done["cluster"],
        "{done}"
    );

    let settings = node.data_dir().join("cluster.toml");
    let before = String::from_utf8_lossy(&damaged[&settings]);
    let after = fs::read_to_string(&settings)?;
    let mut kept = before.lines().skip(1).map(|line| line.replace(&old, &new));
    ensure!(kept.all(|line| after.contains(&line)), "{before}\n{after}");
    let seeds = format!("{new},{other}");
    let launch = Launch::dev()
        .variable("HOLDFAST_CLUSTER_SEEDS", &seeds)
        .variable("HOLDFAST_CLUSTER_SECRET", SECRET);
    node.set_launch(launch.clone());
    node.restart()?;
    let mut nodes = [
        node,
        Server::start(launch.variable("HOLDFAST_CLUSTER_LISTEN", &other))?,
    ];
    wait_for_votes(&mut nodes)?;
    assert_eq!(take_all(&mut nodes[1].sqs(), QUEUE)?, (1..20).collect::<Vec<_>>());
    Ok(())
}
