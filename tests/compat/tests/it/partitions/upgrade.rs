//! Partitions wait until no instance of an earlier release shares the Redis.
//!
//! The old instance is this build with a file of faults that makes it act as the version of that release's feature level.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::{QUEUE, drain, patiently};
use harness::{Redis, Scratch, Server};
use serde_json::json;

use super::deployment::{launch, operator};
use crate::redis::fleet::{eventually, get};

/// The feature level of the release 9852436, the last without partitions.
const OLD_FAULTS: &str = "feature_level = 11\n";
/// The account of unsigned requests.
const ACCOUNT: &str = "000000000000";

#[test]
fn partitions_are_refused_until_the_last_old_instance_is_gone() -> Result<()> {
    let (redis, scratch) = (Redis::start(&[])?, Scratch::new("versions")?);
    let faults = scratch.path().join("old.toml");
    fs::write(&faults, OLD_FAULTS)?;
    // Faults need `--dev`.
    let dev = || launch(&redis.url()).argument("--dev");
    let mut old = Server::start(dev().variable("HOLDFAST_FAULTS", &faults.display().to_string()))?;
    patiently(&mut old.sqs(), "CreateQueue", json!({ "QueueName": QUEUE }))?;
    send(&old, "1 alone")?;
    let new = Server::start(dev())?;
    let upgraded = upgrade(&mut old, &new);
    upgraded.with_context(|| format!("old: {}\nnew: {}", old.log_tail(), new.log_tail()))
}

fn upgrade(old: &mut Server, new: &Server) -> Result<()> {
    let shell = operator(new);
    let check_refused = || {
        let reason = "partitions need feature level 15, and not every instance has this version yet";
        // Around a change of the owner, it can be refused for another reason.
        eventually(|| shell.fails(&["partition", "add"], 5, reason))
    };
    send(new, "2 through the new one")?;
    check_refused()?;

    // Only an owner raises the level, and an instance that is silent may come back.
    old.suspend()?;
    eventually(|| {
        let ready = get(new, "/ready")?;
        ensure!(ready["role"] == "owner", "{ready}");
        Ok(())
    })?;
    send(new, "3 with a new owner")?;
    check_refused()?;
    old.resume()?;
    send(old, "4 through the old one")?;

    ensure!(old.stop()?.success());
    eventually(|| shell.done(&["partition", "add", "--dry-run"]))?;
    shell.done(&["partition", "add"])?;
    let said = shell.done(&["partition", "move", ACCOUNT, "--to", "1"])?;
    ensure!(said.contains("from partition 0 to 1"), "{said}");
    let mut found = drain(&mut new.sqs())?;
    found.sort();
    // A send that got 503 may have been stored before it was repeated.
    found.dedup();
    let sent = [
        "1 alone",
        "2 through the new one",
        "3 with a new owner",
        "4 through the old one",
    ];
    ensure!(found == sent, "{found:?}");
    Ok(())
}

fn send(instance: &Server, body: &str) -> Result<()> {
    let input = json!({ "QueueUrl": QUEUE, "MessageBody": body });
    patiently(&mut instance.sqs(), "SendMessage", input).map(drop)
}
