//! A reshard that stops in the hash slot of a partition, and is later finished or rolled back.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Flavor, Redis, RedisCluster, in_parallel, list, run_to_end};

use super::fleet::{Fleet, launch_with_defaults, with_snapshots};
use super::shard::node_of_first_partition;

const HEAD: &str = "{ssq:leader}:head";
const FIRST_SEGMENT: &str = "{ssq:leader}:log:1";

#[derive(Clone, Copy, Debug)]
enum End {
    Fixed,
    RolledBack,
}

/// The slot of partition 0, which the source is migrating and the target is importing.
struct OpenSlot<'a> {
    number: String,
    source: &'a Redis,
    target: &'a Redis,
}

impl<'a> OpenSlot<'a> {
    /// Starts instances, and then opens their slot.
    fn start(cluster: &'a RedisCluster) -> Result<(Self, Fleet)> {
        let fleet = Fleet::start(with_snapshots(launch_with_defaults(&cluster.url())), 2)?;
        let first = node_of_first_partition(cluster)?;
        let source = &cluster.nodes[first];
        let target = &cluster.nodes[1 - first];
        let number = source.command(&["CLUSTER", "KEYSLOT", HEAD])?.to_string();
        for (node, state, other) in [(target, "IMPORTING", source), (source, "MIGRATING", target)] {
            let id = other.command(&["CLUSTER", "MYID"])?;
            node.command(&[
                "CLUSTER",
                "SETSLOT",
                &number,
                state,
                id.as_str().context("no id")?,
            ])?;
        }
        Ok((
            Self {
                number,
                source,
                target,
            },
            fleet,
        ))
    }

    fn keys(&self, node: &Redis) -> Result<Vec<String>> {
        let keys = node.command(&["CLUSTER", "GETKEYSINSLOT", &self.number, "1000"])?;
        Ok(list(&keys)
            .iter()
            .filter_map(|key| key.as_str().map(str::to_owned))
            .collect())
    }

    fn migrate_all(&self, from: &Redis, to: &Redis) -> Result<()> {
        loop {
            match &self.keys(from)?[..] {
                [] => return Ok(()),
                keys => migrate(from, to, keys)?,
            }
        }
    }

    /// Runs `redis-cli --cluster fix` as the manual describes.
    fn fix(&self) -> Result<()> {
        let mut fix = Command::new(Flavor::Redis.program()?.with_file_name("redis-cli"));
        fix.args([
            "--cluster",
            "fix",
            &self.source.address().to_string(),
            "--cluster-yes",
        ]);
        let mut output = run_to_end(&mut fix, LIMIT)?;

        // The tool assigns the slot before it moves the keys back, and meanwhile an instance may rewrite a missing key.
        if String::from_utf8_lossy(&output.stdout).contains("Value check failed") {
            output = run_to_end(fix.arg("--cluster-replace"), LIMIT)?;
        }

        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }

    /// Closes the slot, and checks that one node has the whole log.
    fn end(&self, end: End, fleet: &mut Fleet) -> Result<()> {
        let emptied = match end {
            End::Fixed => {
                self.fix()?;
                match self.source.run("EXISTS ssq:leader") {
                    Ok(()) => self.target,
                    Err(_) => self.source,
                }
            }
            End::RolledBack => {
                let stable = format!("CLUSTER SETSLOT {} STABLE", self.number);
                self.source.run(&stable)?;
                self.migrate_all(self.target, self.source)?;
                self.target.run(&stable)?;
                self.target
            }
        };
        fleet.send_until_snapshot()?;
        fleet.check_stored()?;
        let left = self.keys(emptied)?;
        ensure!(left.is_empty(), "{left:?}");
        Ok(())
    }
}

/// Sends more than two segments hold, which makes snapshots due too. Then a new instance has to read the log and take it over.
fn check_served(fleet: &mut Fleet) -> Result<()> {
    fleet.send(120)?;
    fleet.replace(1)?;
    fleet.send(1)
}

fn migrate(from: &Redis, to: &Redis, keys: &[impl AsRef<str>]) -> Result<()> {
    let port = to.port().to_string();
    let mut words = vec!["MIGRATE", "127.0.0.1", &port, "", "0", "30000", "REPLACE", "KEYS"];
    words.extend(keys.iter().map(AsRef::as_ref));
    from.command(&words).map(drop)
}

#[test]
fn a_partition_is_served_while_no_key_of_its_open_slot_has_moved() -> Result<()> {
    in_parallel(&[End::Fixed, End::RolledBack], |end| {
        let cluster = RedisCluster::start(2, &[])?;
        let (slot, mut fleet) = OpenSlot::start(&cluster)?;
        slot.target.run("CONFIG SET maxmemory 1")?;
        let refused = migrate(slot.source, slot.target, &[HEAD]);
        ensure!(refused.is_err_and(|error| format!("{error:#}").contains("OOM")));
        check_served(&mut fleet)?;
        // `SETSLOT STABLE` alone would strand them.
        ensure!(
            slot.keys(slot.target)?.is_empty(),
            "keys were created on the target"
        );
        slot.target.run("CONFIG SET maxmemory 0")?;
        slot.end(*end, &mut fleet)
    })
}

#[test]
fn a_partition_is_served_when_every_key_of_its_open_slot_has_moved() -> Result<()> {
    let cluster = RedisCluster::start(2, &[])?;
    let (slot, mut fleet) = OpenSlot::start(&cluster)?;
    slot.migrate_all(slot.source, slot.target)?;
    check_served(&mut fleet)?;
    slot.end(End::Fixed, &mut fleet)
}

#[test]
fn a_slot_with_keys_on_both_nodes_is_named_with_its_remedy() -> Result<()> {
    let cases = [
        (FIRST_SEGMENT, End::Fixed),
        (HEAD, End::Fixed),
        (FIRST_SEGMENT, End::RolledBack),
    ];
    in_parallel(&cases, |(key, end)| {
        let cluster = RedisCluster::start(2, &[])?;
        let (slot, mut fleet) = OpenSlot::start(&cluster)?;
        migrate(slot.source, slot.target, &[key])?;
        fleet.instances.add_unready()?;
        fleet.wait_until_unready("redis-cli --cluster fix")?;
        fleet.wait_until_unready(&format!("slot {}", slot.number))?;
        fleet.check_unavailable()?;
        ensure!(fleet.metric("holdfast_redis_log_lost")? == 0);
        slot.end(*end, &mut fleet)
    })
}
