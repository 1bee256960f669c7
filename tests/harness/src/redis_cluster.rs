//! A real Redis Cluster for one test: its shards, their failovers, and the migration of hash slots.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::port::Port;
use crate::process::wait_for;
use crate::redis::{Flavor, Redis};

const LIMIT: Duration = Duration::from_secs(60);
const SLOTS: usize = 16_384;
/// Without the second setting, one shard that is away stops all others.
const SETTINGS: &str = "--cluster-enabled yes --cluster-require-full-coverage no --cluster-allow-replica-migration no \
     --cluster-replica-validity-factor 0 --cluster-node-timeout 5000";

/// A running cluster. Dropping it kills all nodes.
#[derive(Debug)]
pub struct RedisCluster {
    /// The first primaries, then their replicas in the same order. A node may be killed and restarted.
    pub nodes: Vec<Redis>,
    shards: usize,
    _buses: Vec<Port>,
}

impl RedisCluster {
    /// Starts primaries with equal shares of the hash slots. With three or more, the others go on while one is away.
    pub fn start(shards: usize, arguments: &[&str]) -> Result<Self> {
        Self::start_program(&Flavor::Redis.program()?, shards, arguments)
    }

    /// Starts such primaries with the server program at this path.
    pub fn start_program(program: &Path, shards: usize, arguments: &[&str]) -> Result<Self> {
        Self::form(program, shards, shards, arguments)
    }

    /// Starts primaries with one replica each.
    pub fn start_with_replicas(shards: usize, arguments: &[&str]) -> Result<Self> {
        Self::form(&Flavor::Redis.program()?, shards, 2 * shards, arguments)
    }

    fn form(program: &Path, shards: usize, count: usize, arguments: &[&str]) -> Result<Self> {
        let (mut nodes, mut buses) = (Vec::<Redis>::new(), Vec::new());
        for position in 0..count {
            let bus = Port::reserve()?;
            let settings = format!("{SETTINGS} --cluster-port {}", bus.number());
            let words = settings.split_whitespace().chain(arguments.iter().copied());
            let node = Redis::start_program(program, &Vec::from_iter(words))?;
            node.run(&format!("CLUSTER SET-CONFIG-EPOCH {}", position + 1))?;
            if position < shards {
                let (first, end) = (position * SLOTS / shards, (position + 1) * SLOTS / shards);
                node.run(&format!("CLUSTER ADDSLOTSRANGE {first} {}", end - 1))?;
            }
            // Gossip would take seconds to introduce them.
            for other in &nodes {
                other.run(&format!(
                    "CLUSTER MEET 127.0.0.1 {} {}",
                    node.port(),
                    bus.number()
                ))?;
            }
            nodes.push(node);
            buses.push(bus);
        }
        for (primary, replica) in nodes.iter().zip(&nodes[shards..]) {
            let command = format!("CLUSTER REPLICATE {}", id(primary)?);
            wait_for("a replica to know its primary", LIMIT, || {
                Ok(replica.run(&command).ok())
            })?;
        }
        let cluster = Self {
            nodes,
            shards,
            _buses: buses,
        };
        cluster.wait_until_whole()?;
        Ok(cluster)
    }

    /// Returns a URL that names every node.
    pub fn url(&self) -> String {
        let addresses = self.nodes.iter().map(|node| node.address().to_string());
        format!("redis://{}", Vec::from_iter(addresses).join(","))
    }

    /// Returns the position of the node with this address, such as `127.0.0.1:7000`.
    pub fn position(&self, address: &str) -> Result<usize> {
        let mut nodes = self.nodes.iter();
        let position = nodes.position(|node| node.address().to_string() == address);
        position.with_context(|| format!("{address} is no node of the cluster"))
    }

    /// Returns the position of the other node of the same shard, in a cluster with replicas.
    pub fn partner(&self, node: usize) -> usize {
        (node + self.shards) % self.nodes.len()
    }

    /// Whether a node runs and is a primary.
    pub fn is_primary(&self, node: usize) -> bool {
        self.nodes[node].info("role").is_ok_and(|role| role == "master")
    }

    /// Waits until all nodes serve and agree on the primaries, and the replicas have caught up.
    pub fn wait_until_whole(&self) -> Result<()> {
        wait_for("the nodes of the cluster to agree", LIMIT, || {
            let positions = 0..self.nodes.len();
            let primaries = Vec::from_iter(positions.filter(|node| self.is_primary(*node)));
            let mut is_whole = primaries.len() == self.shards;
            for node in &self.nodes {
                // A node that loads its data answers with errors.
                let known = text(node, &["CLUSTER", "NODES"]).unwrap_or_default();
                let has = |position: usize| {
                    let address = format!("{}@", self.nodes[position].address());
                    let role = if primaries.contains(&position) {
                        "master"
                    } else {
                        "slave"
                    };
                    let is_well = |line: &str| line.contains(role) && !line.contains("fail");
                    known.lines().any(|line| line.contains(&address) && is_well(line))
                };
                is_whole &= (0..self.nodes.len()).all(has)
                    && text(node, &["CLUSTER", "INFO"])
                        .unwrap_or_default()
                        .contains("cluster_state:ok\r\ncluster_slots_assigned:16384");
            }
            Ok(is_whole.then_some(()))
        })?;
        for node in (0..self.nodes.len()).filter(|node| !self.is_primary(*node)) {
            self.nodes[node].catch_up(&self.nodes[self.partner(node)])?;
        }
        Ok(())
    }

    /// Moves a hash slot with its keys from one primary to another, a few keys at a time, as `redis-cli --cluster reshard` does.
    pub fn migrate(&self, slot: u64, from: usize, to: usize) -> Result<()> {
        ensure!(from != to, "slot {slot} is there already");
        let (source, target) = (&self.nodes[from], &self.nodes[to]);
        let (source_id, target_id) = (id(source)?, id(target)?);
        target.run(&format!("CLUSTER SETSLOT {slot} IMPORTING {source_id}"))?;
        source.run(&format!("CLUSTER SETSLOT {slot} MIGRATING {target_id}"))?;
        let (port, number) = (target.port().to_string(), slot.to_string());
        loop {
            let keys = source.command(&["CLUSTER", "GETKEYSINSLOT", &number, "3"])?;
            let keys = Vec::from_iter(
                keys.as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(|key| key.as_str()),
            );
            if keys.is_empty() {
                break;
            }
            let mut words = vec!["MIGRATE", "127.0.0.1", &port, "", "0", "30000", "KEYS"];
            words.extend(keys);
            source.command(&words)?;
        }
        let others =
            (0..self.nodes.len()).filter(|node| ![from, to].contains(node) && self.is_primary(*node));
        for node in [to, from].into_iter().chain(others) {
            self.nodes[node].run(&format!("CLUSTER SETSLOT {slot} NODE {target_id}"))?;
        }
        Ok(())
    }
}

fn id(node: &Redis) -> Result<String> {
    text(node, &["CLUSTER", "MYID"])
}

fn text(node: &Redis, command: &[&str]) -> Result<String> {
    let reply = node.command(command)?;
    Ok(reply.as_str().context("the reply is no text")?.to_owned())
}
