//! A full disk recovers without an operator once the live messages fit.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{QUEUE, Trio, create_queue, drain, patiently};
use harness::{Launch, Server, Shell, eventually, poll};
use serde_json::json;

const BODY_BYTES: usize = 250_000;
/// Timeout for a recovery on a busy machine.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Sends this many megabytes. Each body begins with `name` and its number.
fn send_backlog(node: &Server, name: &str, megabytes: usize) -> Result<usize> {
    let mut sqs = node.sqs();
    let count = megabytes * 1_000_000 / BODY_BYTES;
    for number in 0..count {
        let body = format!("{name} {number} {}", "x".repeat(BODY_BYTES));
        patiently(
            &mut sqs,
            "SendMessage",
            json!({ "QueueUrl": QUEUE, "MessageBody": body }),
        )?;
    }
    Ok(count)
}

/// Waits until a node is ready, and can take over from another node.
fn wait_for_recovery(trio: &Trio, node: usize) -> Result<()> {
    let other = Shell::of(&trio.nodes[(node + 1) % 3]);
    let recovered = poll("the node to recover", RECOVERY_TIMEOUT, POLL_INTERVAL, || {
        let is_ready = trio.nodes[node].get("/ready")?.status == 200;
        Ok((is_ready && other.run("check stop")?.1 == 0).then_some(()))
    });
    recovered.with_context(|| trio.logs())
}

fn make_leader(trio: &Trio, node: usize) -> Result<()> {
    let status = trio.nodes[node].get("/api/cluster/status")?.json()?;
    let id = status["id"].as_str().context("no id")?;
    let line = format!("cluster transfer {} --to {id}", trio.nodes[node].control_url());
    eventually(|| {
        Shell::at("").done(&line)?;
        ensure!(trio.leader()? == node, "another node is the leader");
        Ok(())
    })
}

#[test]
fn a_follower_that_filled_its_disk_returns_after_the_backlog_is_consumed() -> Result<()> {
    let trio = Trio::form_of(|number, launch| launch.small_disk(if number == 2 { 24 } else { 96 }))?;
    create_queue(&trio)?;
    make_leader(&trio, 0)?;

    let count = send_backlog(&trio.nodes[0], "backlog", 32)?;
    eventually(|| {
        let ready = trio.nodes[2].get("/ready")?;
        ensure!(
            ready.status == 503 && ready.text().contains("is full"),
            "{ready:?}"
        );
        Ok(())
    })?;

    ensure!(drain(&mut trio.nodes[0].sqs())?.len() == count);
    let count = send_backlog(&trio.nodes[0], "kept", 1)?;
    wait_for_recovery(&trio, 2)?;

    make_leader(&trio, 2)?;
    let bodies = drain(&mut trio.nodes[2].sqs())?;
    ensure!(bodies.len() == count && bodies.iter().all(|body| body.starts_with("kept ")));
    Ok(())
}

#[test]
fn a_follower_catches_up_with_a_large_backlog_that_turned_over_while_it_was_down() -> Result<()> {
    let mut trio = Trio::form_of(|_, launch| launch.small_disk(64))?;
    create_queue(&trio)?;
    make_leader(&trio, 0)?;

    // The old and the new backlog do not fit side by side.
    send_backlog(&trio.nodes[0], "old", 37)?;
    wait_for_recovery(&trio, 2)?;
    trio.nodes[2].kill()?;
    drain(&mut trio.nodes[0].sqs())?;
    let count = send_backlog(&trio.nodes[0], "new", 37)?;

    trio.nodes[2].restart_unready()?;
    trio.nodes[2].wait_until_it_listens()?;
    wait_for_recovery(&trio, 2)?;

    make_leader(&trio, 2)?;
    let bodies = drain(&mut trio.nodes[2].sqs())?;
    ensure!(bodies.len() == count && bodies.iter().all(|body| body.starts_with("new ")));
    ensure!(!trio.nodes[2].logged("ERROR"), "{}", trio.nodes[2].log_tail());
    Ok(())
}

#[test]
fn a_purge_frees_a_disk_that_another_program_has_filled() -> Result<()> {
    let mut server = Server::start(Launch::dev().small_disk(64))?;
    let mut sqs = server.sqs();
    sqs.create_queue(QUEUE, json!({}))?;
    sqs.create_queue("other", json!({}))?;
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "other", "MessageBody": "kept" }),
    )?;
    sqs.create_queue("small", json!({}))?;
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "small", "MessageBody": "purged" }),
    )?;
    send_backlog(&server, "purged", 30)?;

    let filler = server.data_dir().join("filler");
    ensure!(
        fs::write(filler, vec![7; 64 << 20]).is_err(),
        "the disk is not full"
    );
    server.wait_for_metric("holdfast_disk_short", |short| short == 1)?;

    // An operator's purge must also store its id.
    let confirmed = server.admin().header("idempotency-key", "purge");
    confirmed.post(
        "/tenants/000000000000/sqs/PurgeQueue",
        json!({ "QueueUrl": "small" }),
    )?;
    ensure!(sqs.receive("small", 30)?.is_empty());

    sqs.call("PurgeQueue", json!({ "QueueUrl": QUEUE }))?;
    let input = json!({ "QueueUrl": QUEUE, "MessageBody": "after" });
    let sent = poll("a send to succeed", RECOVERY_TIMEOUT, POLL_INTERVAL, || {
        Ok(sqs.try_call("SendMessage", &input)?.ok())
    });
    sent.with_context(|| server.log_tail())?;

    server.kill()?;
    server.restart()?;
    let mut sqs = server.sqs();
    ensure!(drain(&mut sqs)? == ["after"]);
    ensure!(sqs.receive("other", 30)?[0]["Body"] == "kept");
    Ok(())
}

#[test]
fn a_full_follower_returns_although_live_messages_are_scattered_over_its_disk() -> Result<()> {
    let trio = Trio::form_of(|number, launch| launch.small_disk(if number == 2 { 60 } else { 200 }))?;
    create_queue(&trio)?;
    make_leader(&trio, 0)?;

    let mut sqs = trio.nodes[0].sqs();
    sqs.create_queue("kept", json!({}))?;
    for number in 0..1_600 {
        let queue = if number % 8 == 0 { "kept" } else { QUEUE };
        let body = format!("{number} {}", "x".repeat(50_000));
        patiently(
            &mut sqs,
            "SendMessage",
            json!({ "QueueUrl": queue, "MessageBody": body }),
        )?;
    }
    patiently(&mut sqs, "PurgeQueue", json!({ "QueueUrl": QUEUE }))?;

    wait_for_recovery(&trio, 2)?;
    make_leader(&trio, 2)?;
    ensure!(trio.nodes[2].sqs().counters("kept")? == [200, 0, 0]);
    Ok(())
}

#[test]
fn a_received_state_takes_little_more_space_than_its_messages() -> Result<()> {
    let mut trio = Trio::form_of(|number, launch| launch.small_disk(if number == 2 { 60 } else { 200 }))?;
    create_queue(&trio)?;
    make_leader(&trio, 0)?;
    trio.nodes[2].kill()?;

    // The first backlog is too large for the follower, so it has to receive the state.
    send_backlog(&trio.nodes[0], "purged", 70)?;
    let mut sqs = trio.nodes[0].sqs();
    patiently(&mut sqs, "PurgeQueue", json!({ "QueueUrl": QUEUE }))?;
    sqs.create_queue("kept", json!({}))?;
    for number in 0..800 {
        let body = format!("{number} {}", "x".repeat(50_000));
        patiently(
            &mut sqs,
            "SendMessage",
            json!({ "QueueUrl": "kept", "MessageBody": body }),
        )?;
    }

    trio.nodes[2].restart_unready()?;
    trio.nodes[2].wait_until_it_listens()?;
    wait_for_recovery(&trio, 2)
}
