//! All instances are replaced while a shard is away, and that shard comes back without the end of its log.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use harness::{RedisCluster, Server};
use serde_json::json;

use super::account::{Account, QUEUE};
use super::deployment::{Deployment, launch, operator};
use crate::redis::fleet::{eventually, get, in_parallel};

/// A deployment in which the shard of partition 1 has lost its replica, and then its primary.
struct Outage {
    deployment: Deployment,
    cluster: RedisCluster,
    replica: usize,
    accounts: [Account; 2],
    /// What the replica has of the second account's messages.
    replicated: BTreeSet<String>,
    /// What was acknowledged, and not deleted.
    expected: BTreeSet<String>,
}

impl Outage {
    fn begin(replicas: &str) -> Result<Self> {
        let mut cluster = RedisCluster::start_with_replicas(3, &[])?;
        let launch = launch(&cluster.url()).variable("HOLDFAST_REDIS_REPLICAS", replicas);
        let mut deployment = Deployment::start(launch, 3, 2)?;
        let accounts: [Account; 2] = deployment.accounts()?;
        ensure!(deployment.home(&accounts[1])? == 1 && deployment.shard(0)? != deployment.shard(1)?);
        let primary = cluster.position(&deployment.shard(1)?)?;
        let (replica, instance) = (cluster.partner(primary), &deployment.instances[0]);
        let bodies = Vec::from_iter((0..50).map(|number| format!("{number:02}")));
        let (early, late) = bodies.split_at(20);
        accounts[1].send(instance, early)?;
        cluster.nodes[replica].catch_up(&cluster.nodes[primary])?;
        cluster.nodes[replica].run("SAVE")?;
        cluster.nodes[replica].kill()?;
        accounts[1].drain(instance)?;
        accounts[1].send(instance, late)?;
        cluster.nodes[primary].kill()?;
        eventually(|| {
            let ready = get(instance, "/ready")?;
            ensure!(ready["unavailable_partitions"] == json!([1]), "{ready}");
            Ok(())
        })?;
        let [replicated, expected] = [early, late].map(|bodies| BTreeSet::from_iter(bodies.to_vec()));
        Ok(Self {
            deployment,
            cluster,
            replica,
            accounts,
            replicated,
            expected,
        })
    }

    /// Starts each new instance on an empty directory, and ends an old one when it is ready.
    fn roll(&mut self, end: fn(&mut Server) -> Result<()>) -> Result<()> {
        for _ in 0..self.deployment.instances.len() {
            self.deployment.add_instances(1)?;
            let mut old = self.deployment.instances.remove(0);
            end(&mut old)?;
            eprintln!("replaced process {}: {}", old.pid(), old.log_tail());
        }
        Ok(())
    }

    fn promote_replica(&mut self) -> Result<()> {
        self.cluster.nodes[self.replica].restart()?;
        self.cluster.promote(self.replica, "CLUSTER FAILOVER TAKEOVER")
    }

    fn check_messages(&self, expected: &BTreeSet<String>) -> Result<()> {
        let found = BTreeSet::from_iter(self.accounts[1].drain(&self.deployment.instances[0])?);
        let (lost, back) = ((expected - &found).len(), (&found - expected).len());
        ensure!(
            found == *expected,
            "{lost} of {} lost, and {back} deleted ones are back",
            expected.len()
        );
        Ok(())
    }
}

#[test]
fn p4_a_rollout_while_a_shard_is_away_loses_nothing() -> Result<()> {
    in_parallel(&["auto", "0"], |replicas| {
        let mut outage = Outage::begin(replicas)?;
        outage.roll(|old| {
            ensure!(old.stop()?.success(), "{}", old.log_tail());
            Ok(())
        })?;
        outage.promote_replica()?;
        outage.check_messages(&outage.expected)
    })
}

#[test]
fn p4_the_log_is_reported_lost_if_its_holders_are_killed_instead() -> Result<()> {
    in_parallel(&[("auto", false), ("0", true)], |(replicas, is_at_once)| {
        let mut outage = Outage::begin(replicas)?;
        let input = json!({ "QueueUrl": QUEUE, "VisibilityTimeout": 0 });
        let check_refused = |outage: &Outage| {
            let mut sqs = outage.accounts[1].sqs(&outage.deployment.instances[0]);
            let refusal = sqs.refused("ReceiveMessage", input.clone())?;
            ensure!(refusal.status == 503, "{refusal:?}");
            Ok(())
        };
        check_refused(&outage)?;
        if *is_at_once {
            outage.deployment.kill_all();
            outage.deployment.add_instances(2)?;
        } else {
            outage.roll(Server::kill)?;
        }
        outage.promote_replica()?;
        eventually(|| {
            let row = &outage.deployment.partitions()?[1];
            ensure!(
                row["available"] == false && row["reason"].to_string().contains("accept-loss"),
                "{row}"
            );
            Ok(())
        })?;
        check_refused(&outage)?;
        let instances = &outage.deployment.instances;
        ensure!(
            instances
                .iter()
                .any(|instance| instance.logged("Redis has lost acknowledged entries"))
        );
        outage.accounts[0].send(&instances[0], &["unaffected"])?;

        let accept = ["redis", "accept-loss", "--partition", "1", "--yes"];
        eventually(|| operator(&instances[0]).done(&accept))?;
        outage.check_messages(&outage.replicated)?;
        // The next instance must not report the same loss again.
        outage.deployment.kill_all();
        outage.deployment.add_instances(1)?;
        outage.check_messages(&BTreeSet::new())
    })
}
