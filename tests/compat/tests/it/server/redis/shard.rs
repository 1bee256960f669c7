//! A primary with one replica that stores the log of partition 0: by themselves, under Sentinel, or in a Redis Cluster.

use anyhow::{Context, Result, ensure};
use harness::{Launch, Redis, RedisCluster, RedisSentinel, eventually};

use super::fleet::{Fleet, launch_with_defaults};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Pair,
    Sentinel,
    Cluster,
}

enum Servers {
    Pair(Vec<Redis>),
    Sentinel(RedisSentinel),
    Cluster(RedisCluster),
}

pub(super) struct Shard {
    servers: Servers,
    primary: usize,
    replica: usize,
}

impl Shard {
    /// Starts the servers, and two instances with this value of `redis.replicas`. The replica has all that they have sent.
    pub(super) fn start(kind: Kind, replicas: &str) -> Result<(Self, Fleet)> {
        let (servers, primary, replica) = match kind {
            Kind::Pair => {
                let primary = Redis::start(&[])?;
                let replica = primary.replica(&[])?;
                (Servers::Pair(vec![primary, replica]), 0, 1)
            }
            Kind::Sentinel => (Servers::Sentinel(RedisSentinel::start(1, &[])?), 0, 1),
            Kind::Cluster => {
                let mut cluster = RedisCluster::start(3, &[])?;
                let primary = node_of_first_partition(&cluster)?;
                let replica = cluster.add_replica(primary)?;
                (Servers::Cluster(cluster), primary, replica)
            }
        };
        let shard = Self {
            servers,
            primary,
            replica,
        };
        // Tests search the files of dropped entries for their bodies.
        let fleet = Fleet::start(shard.launch(replicas).unencrypted(), 2)?;
        fleet.wait_for_replicas(1, u32::from(replicas != "0"))?;
        shard.replica().catch_up(shard.primary())?;
        Ok((shard, fleet))
    }

    fn launch(&self, replicas: &str) -> Launch {
        let launch = launch_with_defaults(&match &self.servers {
            Servers::Pair(_) => format!("{},{}", self.primary().url(), self.replica().address()),
            Servers::Sentinel(group) => group.url(),
            Servers::Cluster(cluster) => cluster.url(),
        });
        match replicas {
            "auto" => launch,
            _ => launch.variable("HOLDFAST_REDIS_REPLICAS", replicas),
        }
    }

    fn server(&self, position: usize) -> &Redis {
        match &self.servers {
            Servers::Pair(servers) => &servers[position],
            Servers::Sentinel(group) => &group.servers[position],
            Servers::Cluster(cluster) => &cluster.nodes[position],
        }
    }

    fn server_mut(&mut self, position: usize) -> &mut Redis {
        match &mut self.servers {
            Servers::Pair(servers) => &mut servers[position],
            Servers::Sentinel(group) => &mut group.servers[position],
            Servers::Cluster(cluster) => &mut cluster.nodes[position],
        }
    }

    pub(super) fn primary(&self) -> &Redis {
        self.server(self.primary)
    }

    pub(super) fn replica(&self) -> &Redis {
        self.server(self.replica)
    }

    pub(super) fn sentinels(&self) -> &[Redis] {
        match &self.servers {
            Servers::Sentinel(group) => &group.sentinels,
            Servers::Pair(_) | Servers::Cluster(_) => &[],
        }
    }

    /// Suspends the replica and closes its link, so that it cannot catch up from its socket buffer.
    pub(super) fn stop_replica(&self) -> Result<()> {
        self.replica().suspend()?;
        self.primary().run("CLIENT KILL TYPE replica")
    }

    /// Kills the primary and promotes the replica, whatever it lacks. The two exchange their roles.
    pub(super) fn fail_over(&mut self) -> Result<()> {
        self.server_mut(self.primary).kill()?;
        self.replica().resume()?;
        match &self.servers {
            Servers::Pair(_) => self.replica().promote()?,
            Servers::Sentinel(group) => eventually(|| {
                ensure!(
                    group.primary()? == self.replica,
                    "Sentinel has not promoted the replica"
                );
                Ok(())
            })?,
            Servers::Cluster(cluster) => cluster.promote(self.replica, "CLUSTER FAILOVER TAKEOVER")?,
        }
        (self.primary, self.replica) = (self.replica, self.primary);
        Ok(())
    }

    /// Starts the former primary as a replica.
    pub(super) fn restart_replica(&mut self) -> Result<()> {
        let port = self.primary().port().to_string();
        let is_cluster = matches!(self.servers, Servers::Cluster(_));
        let replica = self.server_mut(self.replica);
        if is_cluster {
            replica.restart()
        } else {
            replica.restart_as_new(&["--replicaof", "127.0.0.1", &port])
        }
    }
}

/// Returns the position of the primary that has the hash slot of partition 0.
pub(super) fn node_of_first_partition(cluster: &RedisCluster) -> Result<usize> {
    let mut nodes = cluster.nodes.iter();
    nodes
        .position(|node| node.run("EXISTS ssq:leader").is_ok())
        .context("no node has the slot")
}
