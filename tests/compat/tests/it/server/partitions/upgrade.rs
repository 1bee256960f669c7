//! Instances of an earlier release and of this build share one Redis.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::{QUEUE, drain, patiently};
use harness::release::RollingUpgrade;
use harness::{Instances, Redis, RedisCluster, Scratch, Server, Shell, eventually};
use serde_json::json;

use super::account::Account;
use super::deployment::launch;
use super::traffic::Traffic;

/// The feature level of the release 9852436, the last without partitions.
const OLD_FAULTS: &str = "feature_level = 11\n";
/// The account of unsigned requests.
const ACCOUNT: &str = "000000000000";

/// `cargo xtask upgrade` names the binary of a release. Without it, the instances begin with this build too.
#[test]
fn a_rolling_upgrade_under_traffic_loses_nothing() -> Result<()> {
    let cluster = RedisCluster::start_with_replicas(3, &[])?;
    // With early snapshots, each version reads those of the other.
    let new = launch(&cluster.url()).variable("HOLDFAST_SNAPSHOT_LOG_BYTES", "64KiB");
    let upgrade = RollingUpgrade::from_environment()?;
    let old = new.clone().program(&upgrade.old);
    let mut instances = Instances::start(old.clone(), 3, 4)?;
    let accounts: [Account; 4] = Account::several(&instances[0], 0)?;
    for (partition, account) in accounts.iter().enumerate() {
        ensure!(instances.home(&account.number)? == partition, "{}", account.name);
    }
    instances.launch = new.clone();
    Traffic::during(&mut instances, &accounts, |instances, traffic| {
        // The first instance is rolled back once.
        for (position, launch) in [(0, &new), (0, &old), (0, &new), (1, &new), (2, &new)] {
            upgrade.check_unfinished(instances)?;

            let instance = &mut instances[position];
            for account in &accounts {
                account.call(instance, "CreateQueue", json!({ "QueueName": "ballast" }))?;
                let input = json!({ "QueueUrl": "ballast", "MessageBody": "x".repeat(70_000) });
                account.call(instance, "SendMessage", input)?;
            }
            ensure!(instance.stop()?.success());
            instance.set_launch(launch.clone());
            instance.restart()?;
            traffic.check_served(instances)?;
            instances.settle()?;
            if position == 1 {
                // Both versions follow a failover.
                let primary = cluster.position(&instances.shard(0)?)?;
                cluster.promote(cluster.partner(primary), "CLUSTER FAILOVER")?;
            }
            traffic.check_served(instances)?;
        }

        upgrade.wait_for_encryption(instances)?;
        traffic.check_served(instances)?;
        ensure!(!instances.iter().any(|instance| instance.logged("ERROR")));
        Ok(())
    })
}

/// The old instance is this build with a file of faults that makes it act as the version of that release's feature level.
#[test]
fn partitions_are_refused_until_the_last_old_instance_is_gone() -> Result<()> {
    let redis = Redis::start(&[])?;
    let scratch = Scratch::new("versions")?;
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
    let shell = Shell::operator(new);
    let check_refused = || {
        let reason = "partitions need feature level 15, and not every instance has this version yet";
        // Around a change of the owner, it can be refused for another reason.
        eventually(|| shell.fails("partition add", 5, reason))
    };
    send(new, "2 through the new one")?;
    check_refused()?;

    // Only an owner raises the level, and an instance that is silent may come back.
    old.suspend()?;
    eventually(|| {
        let ready = new.get("/ready")?.json()?;
        ensure!(ready["role"] == "owner", "{ready}");
        Ok(())
    })?;
    send(new, "3 with a new owner")?;
    check_refused()?;
    old.resume()?;
    send(old, "4 through the old one")?;

    ensure!(old.stop()?.success());
    eventually(|| shell.done("partition add --dry-run"))?;
    shell.done("partition add")?;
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
