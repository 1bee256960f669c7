//! No command takes away the majority that commits: a node that is down, halted, hung or full counts as missing.
//!
//! The simulation's scenarios also cover a node that is catching up.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, QUEUE, SECRET, own_addresses, patiently};
use harness::{Launch, Scratch, Server, Shell, eventually, list, wait_for};
use serde_json::json;

use super::copies::copy_directory;
use super::faulty::{FaultyCluster, address_of};
use super::operations::nodes;

const WARNING: &str = "stopping this node ends the majority";

/// Returns the numbers of the leader and of both followers.
fn roles(cluster: &FaultyCluster) -> Result<[usize; 3]> {
    let leader = cluster.trio.leader()?;
    Ok([0, 1, 2].map(|step| (leader + step) % 3))
}

fn send(node: &Server, body: &str) -> Result<()> {
    let input = json!({ "QueueUrl": QUEUE, "MessageBody": body });
    patiently(&mut node.sqs(), "SendMessage", input).map(drop)
}

/// Runs a command that must exit with `code` and print `says`.
fn check(node: &Server, line: &str, code: i32, says: &str) -> Result<String> {
    let output = Shell::of(node).without_path().exits(line, code)?;
    ensure!(output.contains(says), "{line}: {output}");
    Ok(output)
}

/// Checks that the healthy node can be neither removed nor stopped, and that the sick node can be removed.
fn check_only_sick_node_is_spare(healthy: &Server, sick: &str, condition: &str) -> Result<()> {
    let url = healthy.control_url();
    let own = address_of(healthy)?;
    let reason = format!("{sick} {condition}");

    check(
        healthy,
        &format!("cluster remove {url} --node {own} --yes"),
        5,
        &reason,
    )?;
    check(healthy, "check stop", 2, &reason)?;
    send(healthy, "after the rejection")?;

    eventually(|| {
        check(
            healthy,
            &format!("cluster remove {url} --node {sick} --yes"),
            0,
            "add a third node",
        )
    })?;
    send(healthy, "after the removal")
}

#[test]
fn a_healthy_node_cannot_be_removed_while_the_disk_of_another_hangs() -> Result<()> {
    let cluster = FaultyCluster::form()?;
    let [leader, healthy, sick] = roles(&cluster)?.map(|number| (number, &cluster.trio.nodes[number]));
    cluster.hang(sick.0, leader.1)?;

    check_only_sick_node_is_spare(healthy.1, &address_of(sick.1)?, "has a disk that hangs")
        .with_context(|| cluster.trio.logs())
}

#[test]
fn a_healthy_node_cannot_be_removed_while_the_log_of_another_waits_for_space() -> Result<()> {
    let cluster = FaultyCluster::form_from(&Launch::dev().variable("HOLDFAST_RESERVE_BYTES", "0"), [""; 3])?;
    let [leader, healthy, sick] = roles(&cluster)?;
    let nodes = &cluster.trio.nodes;

    cluster.inject(sick, "free_bytes = 0")?;
    wait_for("the log to wait for space", LIMIT, || {
        send(&nodes[leader], &"x".repeat(200_000))?;
        Ok(nodes[sick]
            .get("/ready")?
            .text()
            .contains("waits for space")
            .then_some(()))
    })?;

    check_only_sick_node_is_spare(&nodes[healthy], &address_of(&nodes[sick])?, "has a full disk")
        .with_context(|| cluster.trio.logs())
}

#[test]
fn a_healthy_node_cannot_be_removed_while_another_has_halted() -> Result<()> {
    let mut cluster = FaultyCluster::form()?;
    let [leader, healthy, sick] = roles(&cluster)?;
    let servers = &mut cluster.trio.nodes;
    let address = address_of(&servers[sick])?;

    // A node halts if it starts on an older copy of its directory.
    let older = Scratch::new("older")?;
    servers[sick].stop()?;
    copy_directory(&servers[sick].data_dir(), &older.path().join("data"))?;
    servers[sick].restart()?;
    (0..20).try_for_each(|_| send(&servers[leader], "forgotten"))?;
    wait_for("all nodes to have everything", LIMIT, || {
        let nodes = nodes(&servers[leader].control_url())?;
        Ok(nodes.iter().all(|node| node["lag"] == 0).then_some(()))
    })?;

    servers[sick].kill()?;
    fs::remove_dir_all(servers[sick].data_dir())?;
    copy_directory(&older.path().join("data"), &servers[sick].data_dir())?;
    servers[sick].restart_unready()?;
    wait_for("the node to halt", LIMIT, || {
        Ok(servers[sick].logged("this node has halted").then_some(()))
    })?;

    check_only_sick_node_is_spare(&servers[healthy], &address, "has halted")
        .with_context(|| cluster.trio.logs())
}

#[test]
fn a_drain_that_ends_the_majority_needs_force_and_every_view_warns() -> Result<()> {
    let mut cluster = FaultyCluster::form()?;
    let [_, follower, down] = roles(&cluster)?;
    let address = address_of(&cluster.trio.nodes[down])?;
    eventually(|| {
        check(
            &cluster.trio.nodes[follower],
            "check stop",
            0,
            "can commit without",
        )
    })?;

    cluster.trio.nodes[down].kill()?;
    let node = &cluster.trio.nodes[follower];
    let url = node.control_url();
    let warning = format!("{WARNING}: {address} is not in reach");

    check(node, "check stop", 2, &warning)?;
    for (options, code) in [
        ("", 5),
        (" --dry-run", 5),
        (" --wait 1s", 5),
        (" --force --dry-run", 0),
    ] {
        check(node, &format!("cluster drain {url}{options}"), code, &warning)?;
    }
    let (report, _) = Shell::of(node).without_path().run("doctor")?;
    ensure!(report.contains(&warning), "{report}");

    eventually(|| {
        let server = node.admin().get("/server")?;
        let spare = list(&server["nodes"])
            .iter()
            .filter(|row| row["can_stop"] == true);
        let spare: Vec<_> = spare.map(|row| &row["address"]).collect();
        ensure!(spare == [&json!(address)], "{server}");
        Ok(())
    })?;
    send(node, "nothing has drained the node")?;

    check(node, &format!("cluster drain {url} --force"), 0, &warning)?;
    ensure!(node.get("/ready")?.status == 503);
    Ok(())
}

#[test]
fn a_drain_waits_until_the_missing_node_is_back() -> Result<()> {
    let mut cluster = FaultyCluster::form()?;
    let [leader, follower, down] = roles(&cluster)?;
    let nodes = &mut cluster.trio.nodes;
    nodes[down].kill()?;

    let line = format!("cluster drain {} --wait 2m", nodes[follower].control_url());
    let drain = Shell::at("").start(&line)?;
    drain.wait_for("waiting, because")?;
    send(&nodes[follower], "while the drain waits")?;

    nodes[down].restart()?;
    let output = drain.finish()?;
    ensure!(output.contains("is draining"), "{output}");

    // The drained node now counts as missing.
    check(&nodes[leader], "check stop", 2, "is drained")?;
    nodes[follower].stop()?;
    send(&nodes[leader], "after the stop")
}

#[test]
fn the_only_voter_is_drained_only_by_force_and_without_waiting() -> Result<()> {
    let [address, ..] = own_addresses();
    let launch = Launch::dev()
        .variable("HOLDFAST_CLUSTER_LISTEN", &address)
        .variable("HOLDFAST_CLUSTER_SEEDS", &address)
        .variable("HOLDFAST_CLUSTER_SECRET", SECRET);
    let mut node = Server::start(launch)?;
    node.wait_until_ready()?;
    let line = format!("cluster drain {} --wait 1h", node.control_url());

    check(&node, &line, 5, "it is the only voter")?;
    ensure!(node.get("/ready")?.status == 200);

    check(&node, &format!("{line} --force"), 0, "it is the only voter")?;
    ensure!(node.get("/ready")?.status == 503);
    Ok(())
}

#[test]
fn check_stop_is_unknown_for_a_single_server() -> Result<()> {
    check(&Server::dev()?, "check stop", 3, "not a node of a cluster").map(drop)
}
