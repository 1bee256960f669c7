//! Deleted bodies leave the files of a node, and of every node of a cluster, while the others stay.

use std::time::Duration;

use anyhow::{Result, ensure};
use harness::cluster::{Trio, patiently};
use harness::{ACCOUNT, Launch, Server, eventually};
use serde_json::json;

use crate::fixtures::undelivered::{drop_message, wait_for_dropped};

const SECRET: &str = "a-deleted-secret";

fn send(server: &Server, body: &str, queue: &str) -> Result<()> {
    patiently(&mut server.sqs(), "CreateQueue", json!({ "QueueName": queue }))?;
    patiently(
        &mut server.sqs(),
        "SendMessage",
        json!({ "QueueUrl": queue, "MessageBody": body }),
    )
    .map(drop)
}

fn purge(server: &Server) -> Result<()> {
    patiently(&mut server.sqs(), "PurgeQueue", json!({ "QueueUrl": "secrets" })).map(drop)
}

/// Waits until the secret is in a file of the server, or in none.
fn wait_until_stored(server: &Server, is_stored: bool) -> Result<()> {
    eventually(|| {
        let found = std::process::Command::new("grep")
            .args(["-ralF", SECRET])
            .arg(server.data_dir())
            .output()?;
        ensure!(
            found.status.code() == Some(i32::from(!is_stored)),
            "{found:?}\n{}",
            server.log_tail()
        );
        Ok(())
    })
}

fn has_live_message(server: &Server) -> Result<()> {
    eventually(|| {
        let received = server.sqs().receive("live", 0)?;
        ensure!(
            received.first().is_some_and(|message| message["Body"] == "stays"),
            "{received:?}"
        );
        Ok(())
    })
}

#[test]
fn a_node_erases_what_was_deleted_before_its_restart() -> Result<()> {
    let mut server = Server::start(Launch::dev())?;
    send(&server, "stays", "live")?;
    send(&server, SECRET, "secrets")?;
    purge(&server)?;
    server.kill()?;
    wait_until_stored(&server, true)?;
    server.set_variable("HOLDFAST_ERASE_AFTER", "2s");
    server.set_variable("HOLDFAST_KEEP_DROPPED", "2h");
    server.restart()?;
    wait_until_stored(&server, false)?;

    // Expired messages go too, because a short retention period keeps no dropped messages.
    server.sqs().call(
        "SetQueueAttributes",
        json!({ "QueueUrl": "secrets", "Attributes": { "MessageRetentionPeriod": "3600" } }),
    )?;
    send(&server, SECRET, "secrets")?;
    wait_until_stored(&server, true)?;
    server.advance(Duration::from_secs(3_700))?;
    wait_until_stored(&server, false)?;

    // A dropped message goes at the end of the time for which it is kept.
    drop_message(&server, ACCOUNT, "mail", SECRET)?;
    server.advance(Duration::from_hours(1))?;
    wait_for_dropped(&server, ACCOUNT, &[SECRET])?;
    server.advance(Duration::from_hours(2))?;
    wait_until_stored(&server, false)?;

    server.kill()?;
    server.restart()?;
    has_live_message(&server)
}

#[test]
fn every_node_of_an_idle_cluster_erases_even_one_that_was_away() -> Result<()> {
    let mut trio = Trio::form_with(&[("HOLDFAST_ERASE_AFTER", "2s")])?;
    let away = trio.leader()?;
    let [one, other] = [1, 2].map(|next| (away + next) % 3);
    send(&trio.nodes[one], "stays", "live")?;
    send(&trio.nodes[one], SECRET, "secrets")?;
    trio.nodes
        .iter()
        .try_for_each(|node| wait_until_stored(node, true))?;
    trio.nodes[away].kill()?;
    purge(&trio.nodes[one])?;
    wait_until_stored(&trio.nodes[one], false)?;
    wait_until_stored(&trio.nodes[other], false)?;
    trio.nodes[away].restart()?;
    wait_until_stored(&trio.nodes[away], false)?;

    // After this election the log ends with an entry of Raft's own.
    send(&trio.nodes[one], SECRET, "secrets")?;
    purge(&trio.nodes[one])?;
    trio.nodes.iter_mut().try_for_each(Server::kill)?;
    trio.nodes.iter_mut().try_for_each(Server::restart_unready)?;
    trio.nodes.iter_mut().try_for_each(Server::wait_until_ready)?;
    trio.nodes
        .iter()
        .try_for_each(|node| wait_until_stored(node, false))?;
    trio.nodes.iter().try_for_each(has_live_message)
}
