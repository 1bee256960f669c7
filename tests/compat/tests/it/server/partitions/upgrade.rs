//! Instances of an earlier release and of this build share one Redis.

use anyhow::{Result, ensure};
use harness::release::RollingUpgrade;
use harness::{Instances, Redis, RedisCluster, Server, eventually};
use serde_json::json;

use super::account::Account;
use super::deployment::launch;
use super::traffic::Traffic;

/// The key of the registry of instances.
const REGISTRY: &str = "{ssq:leader}:instances";
/// The id of an instance of 0.3.0, and its line in the registry.
const OLD_INSTANCE: (&str, &str) = ("4d47413f985fee52", "old-3115 127.0.0.1:9 0.3.0 23 1799093516697");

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

#[test]
fn an_instance_below_the_baseline_holds_up_the_raise_but_no_later_takeover() -> Result<()> {
    let redis = Redis::start(&[])?;
    let (id, line) = OLD_INSTANCE;
    redis.command(&["HSET", REGISTRY, id, line])?;

    let mut new = Server::start_unready(launch(&redis.url()))?;
    new.wait_until_it_listens()?;
    eventually(|| {
        let ready = new.get("/ready")?.json()?;
        let reason = ready["reason"].as_str().unwrap_or_default();
        ensure!(reason.contains("old-3115 runs version 0.3.0"), "{ready}");
        ensure!(ready["role"] == "follower", "{ready}");
        Ok(())
    })?;

    redis.command(&["HDEL", REGISTRY, id])?;
    new.wait_until_ready()?;

    redis.command(&["HSET", REGISTRY, id, line])?;
    ensure!(new.stop()?.success());
    new.restart()
}
