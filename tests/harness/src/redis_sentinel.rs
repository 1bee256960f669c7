//! A real primary with its replicas and three Sentinels, for one test.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::redis::{Flavor, Redis};
use crate::wait::eventually;
use crate::zones::Zone;

const SENTINELS: usize = 3;
/// Command that shortens Sentinel's timers. By default, discovery takes 10 seconds, and a Sentinel is inactive for 30
/// seconds after a stall.
const PERIODS: &str = "SENTINEL DEBUG tilt-period 100 info-period 500 ping-period 500 publish-period 500";
const TIMEOUTS: &str = "SENTINEL SET main down-after-milliseconds 4000 failover-timeout 5000";

/// A running group with the name `main` and a quorum of two. Dropping it kills all processes.
#[derive(Debug)]
pub struct RedisSentinel {
    /// The initial primary, followed by its replicas. A killed server restarts in its previous role.
    pub servers: Vec<Redis>,
    /// The Sentinels.
    pub sentinels: Vec<Redis>,
    program: PathBuf,
    arguments: Vec<String>,
}

impl RedisSentinel {
    /// Starts a group whose servers have these arguments, and waits until the group is healthy.
    pub fn start(replicas: usize, arguments: &[&str]) -> Result<Self> {
        Self::start_in(&[Zone::LOOPBACK], &Flavor::Redis.program()?, replicas, arguments)
    }

    /// Starts a group with this server program. Servers and Sentinels are each assigned to the zones round-robin.
    pub fn start_in(zones: &[Zone], program: &Path, replicas: usize, arguments: &[&str]) -> Result<Self> {
        let mut group = Self {
            servers: vec![Redis::start_in(&zones[0], program, arguments)?],
            sentinels: Vec::new(),
            program: program.to_owned(),
            arguments: arguments.iter().map(ToString::to_string).collect(),
        };

        for zone in zones.iter().cycle().skip(1).take(replicas) {
            group.add_replica(zone, 0)?;
        }
        for zone in zones.iter().cycle().take(SENTINELS) {
            group.add_sentinel(zone, 0)?;
        }

        group.wait_until_whole()?;
        Ok(group)
    }

    fn add_replica(&mut self, zone: &Zone, primary: usize) -> Result<()> {
        let arguments: Vec<_> = self.arguments.iter().map(String::as_str).collect();
        let replica = Redis::start_in(zone, &self.program, &arguments)?;
        replica.follow(&self.servers[primary])?;
        replica.run("CONFIG REWRITE")?;
        self.servers.push(replica);
        Ok(())
    }

    fn add_sentinel(&mut self, zone: &Zone, primary: usize) -> Result<()> {
        let sentinel = Redis::start_in(zone, &self.program, &["--sentinel"])?;
        let address = self.servers[primary].address();
        let host = address.ip();
        let port = address.port();
        sentinel.run(&format!(
            "{PERIODS}; SENTINEL MONITOR main {host} {port} 2; {TIMEOUTS}"
        ))?;
        self.sentinels.push(sentinel);
        Ok(())
    }

    /// Returns a URL that names every Sentinel.
    pub fn url(&self) -> String {
        let addresses = self
            .sentinels
            .iter()
            .map(|sentinel| sentinel.address().to_string());
        format!(
            "redis+sentinel://{}/main",
            addresses.collect::<Vec<_>>().join(",")
        )
    }

    /// Returns the position of the server that a majority of the Sentinels names as the primary.
    pub fn primary(&self) -> Result<usize> {
        let ask = |sentinel: &Redis| {
            sentinel
                .command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main"])
                .ok()
        };
        let named: Vec<_> = self.sentinels.iter().filter_map(ask).collect();
        let position = self.servers.iter().position(|server| {
            let port = server.port().to_string();
            2 * named.iter().filter(|address| address[1] == port).count() > self.sentinels.len()
        });
        position.with_context(|| format!("the Sentinels name {named:?}"))
    }

    /// Triggers a failover, and returns the new primary's index once a majority of Sentinels agrees. The old primary is
    /// demoted later.
    pub fn fail_over(&self) -> Result<usize> {
        let old = eventually(|| self.primary())?;
        let port = self.servers[old].port().to_string();
        let runs = |sentinel: &&Redis| sentinel.run("PING").is_ok();
        let sentinel = self.sentinels.iter().find(runs).context("no Sentinel runs")?;

        eventually(|| {
            if sentinel.command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main"])?[1] == port {
                // Sentinel rejects this command while a previous failover is in progress.
                sentinel.run("SENTINEL FAILOVER main")?;
            }
            Some(self.primary()?)
                .filter(|new| *new != old)
                .context("the primary is the same")
        })
    }

    /// Replaces a server by a new replica at the same index, after a failover if the server is the primary. Returns the
    /// killed old server.
    pub fn replace(&mut self, server: usize) -> Result<Redis> {
        let zone = self.servers[server].zone().clone();
        self.add_replica(&zone, self.primary()?)?;
        self.wait_until_whole()?;
        if self.primary()? == server {
            self.fail_over()?;
            self.wait_until_whole()?;
        }
        self.remove(server)
    }

    /// Kills a replica, makes the Sentinels forget it, and returns the killed server. The last server moves to the
    /// freed index.
    pub fn remove(&mut self, server: usize) -> Result<Redis> {
        let old = self.servers.swap_remove(server);
        self.retire(old)
    }

    /// Replaces a Sentinel by a new Sentinel at the same index. Returns the killed old Sentinel.
    pub fn replace_sentinel(&mut self, sentinel: usize) -> Result<Redis> {
        let zone = self.sentinels[sentinel].zone().clone();
        self.add_sentinel(&zone, self.primary()?)?;
        self.wait_until_whole()?;
        let old = self.sentinels.swap_remove(sentinel);
        self.retire(old)
    }

    /// Kills `old`, and resets the Sentinels one at a time. A Sentinel forgets a process only on a reset.
    fn retire(&self, mut old: Redis) -> Result<Redis> {
        old.kill()?;
        for sentinel in &self.sentinels {
            sentinel.run("SENTINEL RESET main")?;
            eventually(|| self.check_view(sentinel, self.primary()?))?;
        }
        Ok(old)
    }

    /// Waits until every Sentinel reaches all processes and names the same primary, and the replicas have caught up.
    pub fn wait_until_whole(&self) -> Result<()> {
        eventually(|| {
            let primary = self.primary()?;
            for sentinel in &self.sentinels {
                self.check_view(sentinel, primary)?;
            }
            let mut replicas = (0..self.servers.len()).filter(|server| *server != primary);
            replicas.try_for_each(|replica| self.servers[replica].catch_up(&self.servers[primary]))
        })
    }

    fn check_view(&self, sentinel: &Redis, primary: usize) -> Result<()> {
        let port = self.servers[primary].port().to_string();
        let ask = |subject| sentinel.command(&["SENTINEL", subject, "main"]);
        let seen = ask("MASTER")?;
        ensure!(has(&seen, &[("flags", "master"), ("port", &port)]), "{seen}");

        let following = [
            ("flags", "slave"),
            ("master-link-status", "ok"),
            ("master-port", &port),
        ];
        for (subject, count, fields) in [
            ("REPLICAS", self.servers.len() - 1, &following[..]),
            ("SENTINELS", self.sentinels.len() - 1, &[("flags", "sentinel")]),
        ] {
            let seen = ask(subject)?;
            let rows = seen.as_array().into_iter().flatten();
            ensure!(rows.filter(|row| has(row, fields)).count() == count, "{seen}");
        }
        Ok(())
    }
}

/// Returns whether a flat list of names and values contains all of `fields`.
fn has(row: &Value, fields: &[(&str, &str)]) -> bool {
    let words = row.as_array().into_iter().flatten().filter_map(Value::as_str);
    // Ignore the `master_down` flag: it is another Sentinel's last report on the primary, and can linger long after a
    // failover.
    let words: Vec<_> = words.map(|word| word.trim_end_matches(",master_down")).collect();
    fields
        .iter()
        .all(|(name, value)| words.as_chunks().0.contains(&[*name, *value]))
}
