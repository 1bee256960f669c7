//! A cluster whose nodes are cut off, stall, or lose their data. `tests/smoke` has the failover of a leader.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, QUEUE, Trio, advance, create_queue, drain, patiently};
use harness::{Scratch, Server, Shell, wait_for};
use serde_json::json;

use super::operations;

#[test]
fn the_longest_requests_and_answers_go_through_any_node_and_longer_ones_stop_nobody() -> Result<()> {
    const BODY_BYTES: usize = 1_048_576;
    let trio = Trio::form()?;
    create_queue(&trio)?;
    let through = |node: &Server| -> Result<()> {
        let mut sqs = node.sqs();
        for number in 0..10 {
            let body = format!("{number}{}", "x".repeat(BODY_BYTES - 1));
            let input = json!({ "QueueUrl": QUEUE, "MessageBody": body });
            patiently(&mut sqs, "SendMessage", input)?;
        }
        let input = json!({ "QueueUrl": QUEUE, "MaxNumberOfMessages": 10, "AttributeNames": ["All"] });
        let output = patiently(&mut sqs, "ReceiveMessage", input)?;
        let messages = output["Messages"].as_array().context("nothing was received")?;
        ensure!(messages.len() == 10, "{} of 10 messages", messages.len());
        for message in messages {
            let count = &message["Attributes"]["ApproximateReceiveCount"];
            ensure!(count == "1", "received {count} times");
            let input = json!({ "QueueUrl": QUEUE, "ReceiptHandle": message["ReceiptHandle"] });
            patiently(&mut sqs, "DeleteMessage", input)?;
        }
        // Neither of these fits into what nodes tell each other.
        let header = json!({ "DataType": "String", "StringValue": "x".repeat(6_000_000) });
        let traced = json!({
            "QueueUrl": QUEUE, "MessageBody": "traced", "MessageSystemAttributes": { "AWSTraceHeader": header },
        });
        patiently(&mut sqs, "SendMessage", traced)?;
        let policy = json!({ "Statement": [], "Id": "x".repeat(5_000_000) }).to_string();
        let input = json!({ "QueueUrl": QUEUE, "Attributes": { "Policy": policy } });
        let refused = sqs.try_call("SetQueueAttributes", &input)?;
        ensure!(
            refused.is_err_and(|refusal| refusal.code == "OverLimit"),
            "a policy of 5 MB was taken"
        );
        let rest = drain(&mut sqs)?;
        ensure!(rest == ["traced"], "{} messages", rest.len());
        Ok(())
    };
    trio.nodes
        .iter()
        .try_for_each(through)
        .with_context(|| trio.logs())
}

#[test]
fn a_node_that_is_cut_off_says_so() -> Result<()> {
    let trio = Trio::form()?;
    create_queue(&trio)?;
    let number = (trio.leader()? + 1) % 3;
    let node = &trio.nodes[number];
    let others = || trio.nodes.iter().filter(|other| other.pid() != node.pid());
    others().try_for_each(Server::suspend)?;
    // Whatever /ready says in these moments.
    let (text, code) = Shell::of(node).run("doctor")?;
    ensure!(
        code == 1 && text.contains("the server does not serve requests"),
        "{code}: {text}"
    );
    wait_for("/ready to say that there is no leader", LIMIT, || {
        let ready = node.get("/ready")?;
        Ok((ready.status == 503 && ready.text().contains("no leader")).then_some(()))
    })?;
    let status = node.get("/api/cluster/status")?.json()?;
    ensure!(
        status["has_quorum"] == false && status["leader"].is_null(),
        "{status}"
    );
    // It does not know whether the caller's key has been revoked.
    let peek = node
        .connect()?
        .request("GET", &format!("/consume/{QUEUE}?peek=true"), &[], b"")?;
    ensure!(peek.status == 503, "{}", peek.text());
    wait_for("the log to say it", LIMIT, || {
        Ok(node.logged("this node cannot reach a majority").then_some(()))
    })?;
    others().try_for_each(Server::resume)?;
    patiently(&mut node.sqs(), "ListQueues", json!({}))?;
    wait_for("/ready to be 200 again", LIMIT, || {
        Ok((node.get("/ready")?.status == 200).then_some(()))
    })
}

#[test]
fn a_node_that_starts_alone_does_not_show_an_empty_server() -> Result<()> {
    let mut trio = Trio::form()?;
    create_queue(&trio)?;
    trio.nodes.iter_mut().try_for_each(Server::kill)?;
    let node = &mut trio.nodes[0];
    node.restart_unready()?;
    node.wait_until_it_listens()?;
    wait_for("/ready to say that there is no leader", LIMIT, || {
        Ok(node.get("/ready")?.text().contains("no leader").then_some(()))
    })?;
    Shell::of(node).exits("definitions export", 7)?;
    // The other nodes may have these.
    for path in ["tenants/shop/keys", "tenants/111122223333/keys", "audit"] {
        let reply = node.get(&format!("/api/v1/{path}"))?;
        ensure!(reply.status == 503, "{path}: {}", reply.text());
    }
    Shell::of(node).exits("key rotate HFAK3NYTARFPE453AQWQ", 7)?;

    // The console needs these two documents to report the outage.
    node.admin().get("/session")?;
    let server = node.admin().get("/server")?;
    assert_eq!(server["writes"], "nothing");
    assert_eq!(server["writes_cause"], "no_leader");

    let (status, _) = Shell::of(node).run("status")?;
    ensure!(status.contains("nothing can be written"), "{status}");
    Ok(())
}

#[test]
fn a_leader_whose_disk_hangs_hands_over() -> Result<()> {
    let home = Scratch::new("hung")?;
    let faults = |number: usize| home.path().join(number.to_string());
    let trio = Trio::form_of(|number, launch| {
        launch.variable("HOLDFAST_FAULTS", &faults(number).display().to_string())
    })?;
    create_queue(&trio)?;
    let first = trio.leader()?;
    fs::write(faults(first), "stall_sync_millis = 600000")?;
    let other = &trio.nodes[(first + 1) % 3];
    let send = || {
        patiently(
            &mut other.sqs(),
            "SendMessage",
            json!({ "QueueUrl": QUEUE, "MessageBody": "m" }),
        )
    };
    wait_for("the leader to hand over", LIMIT, || {
        send()?;
        Ok(trio.nodes[first]
            .logged("a write to the log has not finished")
            .then_some(()))
    })?;
    send().map(drop)
}

#[test]
fn a_leader_that_stops_hands_over_first() -> Result<()> {
    let mut trio = Trio::form()?;
    create_queue(&trio)?;
    let first = trio.leader()?;
    trio.nodes[first].stop()?;
    let second = trio.leader()?;
    ensure!(second != first);
    let mut sqs = trio.nodes[second].sqs();
    patiently(
        &mut sqs,
        "SendMessage",
        json!({ "QueueUrl": QUEUE, "MessageBody": "after" }),
    )?;
    trio.nodes[first].restart()?;
    let counted = drain(&mut trio.nodes[first].sqs())?;
    ensure!(counted.contains(&"after".to_owned()), "{counted:?}");
    Ok(())
}

#[test]
fn a_node_that_lost_its_disk_gets_the_whole_state() -> Result<()> {
    // More entries than stay in the log behind a snapshot.
    const SENT: usize = 1_500;
    let mut trio = Trio::form_with(&[
        ("HOLDFAST_SNAPSHOT_LOG_BYTES", "64KiB"),
        ("HOLDFAST_SEGMENT_BYTES", "1MiB"),
        ("HOLDFAST_CACHE_BYTES", "64KiB"),
    ])?;
    create_queue(&trio)?;
    let lost = (trio.leader()? + 1) % 3;
    trio.nodes[lost].kill()?;
    fs::remove_dir_all(trio.nodes[lost].data_dir())?;
    let leader = trio.leader()?;
    let mut sqs = trio.nodes[leader].sqs();
    let text = "x".repeat(2_000);
    for number in 0..SENT {
        let input = json!({ "QueueUrl": QUEUE, "MessageBody": format!("{number} {text}") });
        patiently(&mut sqs, "SendMessage", input)?;
    }
    // A leader keeps its log for a voter that is away. The next one has let the beginning go.
    let leader = wait_for("the other node to lead", 3 * LIMIT, || {
        trio.nodes[leader].stop()?;
        trio.nodes[leader].restart()?;
        Ok(Some(trio.leader()?).filter(|next| *next != leader))
    })?;
    trio.nodes[lost].restart().with_context(|| trio.logs())?;
    wait_for("the whole state to be sent", LIMIT, || {
        let is_sent = trio.nodes[lost].logged("receiving the state of the leader");
        Ok(is_sent.then_some(()))
    })
    .with_context(|| trio.logs())?;
    // With the other follower away, the new node is needed for every commit, and has it all.
    let other = (0..3)
        .find(|number| ![lost, leader].contains(number))
        .context("three nodes")?;
    wait_for("the new node to have the place of the lost one", LIMIT, || {
        let reply = trio.nodes[lost].get("/api/cluster/status")?;
        let status = reply.json()?;
        let peers = status["peers"].as_array().context("peers")?;
        Ok((status["role"] == "follower" && peers.len() == 2).then_some(()))
    })
    .with_context(|| trio.logs())?;
    trio.nodes[other].kill()?;
    trio.nodes[leader].stop()?;
    trio.nodes[other].restart().with_context(|| trio.logs())?;
    let mut bodies = drain(&mut trio.nodes[lost].sqs()).with_context(|| trio.logs())?;
    advance(&trio.nodes[lost])?;
    bodies.extend(drain(&mut trio.nodes[lost].sqs()).with_context(|| trio.logs())?);
    let numbers: BTreeSet<_> = bodies
        .iter()
        .filter_map(|body| body.split_once(' ')?.0.parse::<usize>().ok())
        .collect();
    ensure!(numbers.len() == SENT, "{} of {SENT} messages", numbers.len());
    ensure!(bodies.iter().all(|body| body.ends_with(&text)));
    Ok(())
}

/// Flips a bit in a file of a node wherever a text begins in it, and returns how often.
fn flip(directory: &Path, text: &str) -> Result<usize> {
    let mut flipped = 0;
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let Ok(bytes) = fs::read(&path) else { continue };
        let is_there = |at: &usize| bytes[*at..].starts_with(text.as_bytes());
        for at in (0..bytes.len()).filter(is_there) {
            let file = fs::OpenOptions::new().write(true).open(&path)?;
            file.write_all_at(&[bytes[at] ^ 4], at as u64)?;
            flipped += 1;
        }
    }
    Ok(flipped)
}

#[test]
fn what_is_damaged_at_the_leader_comes_from_another_node() -> Result<()> {
    let trio = Trio::form_with(&[("HOLDFAST_CACHE_BYTES", "0")])?;
    let serve = || -> Result<()> {
        create_queue(&trio)?;
        let leader = trio.leader()?;
        let mut sqs = trio.nodes[leader].sqs();
        let body = "this is not what it was".to_owned();
        patiently(
            &mut sqs,
            "SendMessage",
            json!({ "QueueUrl": QUEUE, "MessageBody": body }),
        )?;
        ensure!(
            flip(&trio.nodes[leader].data_dir(), &body)? > 0,
            "it is not on the disk"
        );
        wait_for("the message", LIMIT, || {
            let input = json!({ "QueueUrl": QUEUE, "VisibilityTimeout": 1, "WaitTimeSeconds": 2 });
            let output = patiently(&mut sqs, "ReceiveMessage", input)?;
            Ok((output["Messages"][0]["Body"] == body.as_str()).then_some(()))
        })?;
        ensure!(trio.leader()? != leader, "the node with the damage leads");
        Ok(())
    };
    serve().with_context(|| trio.logs())
}

/// Copies a data directory, which has no directories in it.
fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir(to)?;
    for file in fs::read_dir(from)? {
        let file = file?;
        fs::copy(file.path(), to.join(file.file_name()))?;
    }
    Ok(())
}

#[test]
fn a_node_on_an_older_copy_of_its_data_is_told_and_halts() -> Result<()> {
    let mut trio = Trio::form()?;
    create_queue(&trio)?;
    let leader = trio.leader()?;
    let node = (leader + 1) % 3;
    trio.nodes[node].stop()?;
    let data = trio.nodes[node].data_dir();
    let older = data.with_extension("older");
    copy(&data, &older)?;
    trio.nodes[node].restart()?;
    let mut sqs = trio.nodes[leader].sqs();
    for number in 0..20 {
        let input = json!({ "QueueUrl": QUEUE, "MessageBody": number.to_string() });
        patiently(&mut sqs, "SendMessage", input)?;
    }
    wait_for("all nodes to have everything", LIMIT, || {
        let nodes = operations::nodes(&trio.nodes[leader].control_url())?;
        Ok(nodes.iter().all(|node| node["lag"] == 0).then_some(()))
    })?;
    trio.nodes[node].kill()?;
    fs::remove_dir_all(&data)?;
    fs::rename(&older, &data)?;
    trio.nodes[node].restart_unready()?;
    trio.nodes[node].wait_until_it_listens()?;
    let ready = wait_for("the node to halt", LIMIT, || {
        let reply = trio.nodes[node].get("/ready")?;
        Ok(reply.text().contains("halted").then_some(reply))
    })
    .with_context(|| trio.logs())?;
    ensure!(
        ready.status == 503 && ready.text().contains("an older copy"),
        "{}",
        ready.text()
    );
    let bodies = drain(&mut sqs)?;
    ensure!(bodies.len() == 20, "the others go on with everything: {bodies:?}");
    Ok(())
}
