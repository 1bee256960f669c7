//! A Redis server's reported configuration and state. `promise.rs` derives the durability promise from these values.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use journal::Space;

use crate::server::caveat::Caveat;
use crate::server::report::Report;

/// Maximum `lag` that `INFO` shows for a responsive replica, in seconds. A replica acknowledges once a second, so a
/// higher lag means that the replica is silent.
const LAG_SECONDS_MAX: u64 = 1;
/// The defaults of `proto-max-bulk-len`, and of the hard and soft limits of a replica's output buffer.
const DEFAULT_BULK_BYTES: u64 = 512 << 20;
const DEFAULT_REPLICA_BUFFER_BYTES: [u64; 2] = [256 << 20, 64 << 20];

/// The configuration and state of a primary, as reported by `INFO` and `CONFIG GET`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The address at which this instance reaches the server, as `host:port`.
    pub address: String,
    /// The random id of the server process, if reported. Instances may reach the same server at different addresses.
    pub run_id: Option<String>,
    /// The server's time in milliseconds since the Unix epoch, if reported, with the interval on the local
    /// [`OsMachine`](crate::OsMachine) clock during which that time was read.
    pub date: Option<(u64, RangeInclusive<Duration>)>,
    /// Advice for each recommended production setting that the server lacks.
    pub advice: Vec<&'static str>,
    /// The version of Redis or Valkey.
    pub version: String,
    /// The server's policy for syncing writes to disk.
    pub persistence: Persistence,
    /// Number of replicas that are connected and responsive.
    pub replicas: u32,
    /// Number of replicas that a failover could promote, including silent replicas.
    pub promotable: u32,
    /// Number of bytes that the most up-to-date responsive replica has not acknowledged, or 0 without such a replica.
    pub replica_lag_bytes: u64,
    /// Size of the server's output buffers for replicas, while a replica is doing a full synchronization.
    pub copy_buffer_bytes: Option<u64>,
    /// The server's total and free memory, if a memory limit or the machine's memory is known.
    pub space: Option<Space>,
    /// The machine's memory that the server does not use, if reported.
    pub spare_bytes: Option<u64>,
    /// The server's `maxmemory-policy`, if the policy may evict the log.
    pub eviction: Option<String>,
    /// The caveats that apply to the server.
    pub caveats: BTreeSet<Caveat>,
    /// The local address from which this instance reaches the server.
    pub local_address: IpAddr,
}

/// The server's policy for syncing writes to disk, from `appendonly` and `appendfsync`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Persistence {
    /// The server syncs before each reply.
    Always,
    /// The server syncs once a second.
    EverySecond,
    /// The operating system decides when to sync.
    Unsynced,
    /// There is no append-only file.
    Off,
    /// The server does not report the setting.
    Unknown,
}

impl Persistence {
    /// Returns the name that `/ready` shows for this setting.
    pub fn name(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::EverySecond => "everysec",
            Self::Unsynced => "no",
            Self::Off => "off",
            Self::Unknown => "unknown",
        }
    }
}

impl Server {
    /// Parses a report. The error explains why the server is unusable. `stated_bytes` is the memory limit that the
    /// operator configured.
    pub(crate) fn parse(
        report: &Report,
        stated_bytes: Option<u64>,
        local_address: IpAddr,
    ) -> Result<Self, String> {
        let version = report
            .field("valkey_version")
            .or(report.field("redis_version"))
            .unwrap_or("unknown");
        let major = version
            .split('.')
            .next()
            .and_then(|major| major.parse::<u32>().ok());
        if major.is_some_and(|major| major < 7) {
            return Err(format!(
                "has version {version}: use Redis 7.0 or later, or Valkey"
            ));
        }

        if report.field("role").is_some_and(|role| role != "master") {
            return Err("is a read-only replica: point redis.url at the primary, or at Sentinel".to_owned());
        }

        let mut server = Self::plain(version, local_address);
        server.read_persistence(report);
        server.read_memory(report, stated_bytes);
        server.read_replicas(report);
        server.read_limits(report);
        server.run_id = report.field("run_id").map(str::to_owned);
        Ok(server)
    }

    /// Returns a server without persistence, replicas or a memory limit.
    pub(crate) fn plain(version: &str, local_address: IpAddr) -> Self {
        Self {
            address: String::new(),
            run_id: None,
            date: None,
            advice: Vec::new(),
            version: version.to_owned(),
            persistence: Persistence::Off,
            replicas: 0,
            promotable: 0,
            replica_lag_bytes: 0,
            copy_buffer_bytes: None,
            space: None,
            spare_bytes: None,
            eviction: None,
            caveats: BTreeSet::new(),
            local_address,
        }
    }

    /// Returns whether a caveat applies to the server.
    pub fn has(&self, caveat: Caveat) -> bool {
        self.caveats.contains(&caveat)
    }

    /// Returns the start of a `redis-cli` command for the server.
    pub(crate) fn redis_cli(&self) -> String {
        match self.address.rsplit_once(':') {
            Some((host, port)) => format!("redis-cli -h {} -p {port}", host.trim_matches(['[', ']'])),
            None => "redis-cli".to_owned(),
        }
    }

    pub(crate) fn note(&mut self, caveat: Caveat, applies: bool) {
        self.caveats.extend(applies.then_some(caveat));
    }

    fn read_persistence(&mut self, report: &Report) {
        self.persistence = match (report.setting("appendfsync"), report.has_aof()) {
            (Some(_), Some(false)) => Persistence::Off,
            (Some("always"), Some(true)) => Persistence::Always,
            (Some("everysec"), Some(true)) => Persistence::EverySecond,
            (Some("no"), Some(true)) => Persistence::Unsynced,
            // Report `Unknown` even with `aof_enabled:0`, because a hosted service without `CONFIG` may persist data by
            // other means.
            (_, _) => Persistence::Unknown,
        };
        self.note(
            Caveat::PersistenceUnknown,
            self.persistence == Persistence::Unknown,
        );

        if matches!(self.persistence, Persistence::Always | Persistence::EverySecond) {
            let skips = report.setting("no-appendfsync-on-rewrite");
            self.note(Caveat::SyncOnRewriteUnknown, skips.is_none());
            self.note(Caveat::NoSyncOnRewrite, skips.is_some_and(|word| word != "no"));
        }

        let fails = report.field("aof_last_write_status") == Some("err");
        self.note(Caveat::AofFailing, fails && report.has_aof() == Some(true));
    }

    fn read_memory(&mut self, report: &Report, stated_bytes: Option<u64>) {
        let shown = report
            .number("maxmemory")
            .or_else(|| report.setting("maxmemory")?.parse().ok());
        let is_known = shown.is_some() || stated_bytes.is_some();
        let limit = [shown, stated_bytes]
            .into_iter()
            .flatten()
            .filter(|bytes| *bytes > 0)
            .min();

        let machine = report.number("total_system_memory").filter(|bytes| *bytes > 0);
        let not_counted = report.number("mem_not_counted_for_evict").unwrap_or(0);
        let used = report
            .number("used_memory")
            .unwrap_or(0)
            .saturating_sub(not_counted);
        self.space = limit.or(machine).map(|total| Space {
            total,
            available: total.saturating_sub(used),
        });
        self.spare_bytes = machine.map(|all| all.saturating_sub(used));

        self.note(Caveat::LimitUnknown, !is_known || self.space.is_none());
        self.note(Caveat::UsageUnknown, self.space.is_some() && used == 0);
        if is_known && limit.is_none() {
            self.advice.extend(stated_bytes.is_none().then_some(
                "Redis has no memory limit, so its machine can run out of memory before sends are refused: set maxmemory",
            ));
            return;
        }

        let policy = report
            .field("maxmemory_policy")
            .or(report.setting("maxmemory-policy"));
        // A volatile policy can evict only the lease key, which does not decide ownership.
        let evicts = |policy: &&str| *policy != "noeviction" && !policy.starts_with("volatile-");
        self.eviction = policy.filter(evicts).map(str::to_owned);
        self.note(Caveat::PolicyUnknown, policy.is_none());
    }

    fn read_replicas(&mut self, report: &Report) {
        let Some(listed) = report.replicas() else {
            return self.note(Caveat::ReplicasUnknown, true);
        };
        let answering: Vec<_> = listed.iter().filter(|replica| answers(replica)).collect();
        // Ignore offsets of 0: the proxies of some services list a replica whose offset is always 0.
        let offsets = answering
            .iter()
            .filter_map(|replica| number_of(replica, "offset="));
        let best = offsets.filter(|offset| *offset > 0).max();

        let written = report.number("master_repl_offset").unwrap_or(0);
        let is_copying = listed.iter().any(|replica| !replica.contains("state=online"));
        // An active replication backlog without a replica means that a replica was connected recently, and Sentinel may
        // still promote that replica.
        let had_replica = report.number("repl_backlog_active") == Some(1);

        self.replicas = answering.len() as u32;
        self.promotable = (listed.len() as u32).max(had_replica.into());
        self.replica_lag_bytes = best.map_or(0, |best| written.saturating_sub(best));
        self.copy_buffer_bytes = is_copying.then(|| report.number("mem_clients_slaves").unwrap_or(0));
    }

    /// Checks the settings that affect the server's availability.
    fn read_limits(&mut self, report: &Report) {
        let needs_all = report.setting("cluster-require-full-coverage") == Some("yes");
        self.note(
            Caveat::FullCoverage,
            needs_all && report.number("cluster_enabled") == Some(1),
        );

        let bulk = report
            .setting("proto-max-bulk-len")
            .and_then(|bytes| bytes.parse::<u64>().ok());
        self.note(
            Caveat::ShortStrings,
            bulk.is_some_and(|bytes| bytes < DEFAULT_BULK_BYTES),
        );
        self.note(
            Caveat::ShortReplies,
            report
                .buffer_limits("normal")
                .is_some_and(|limits| limits != [0, 0]),
        );

        let limits = report.buffer_limits("slave").or(report.buffer_limits("replica"));
        let mut limits = limits.into_iter().flatten().zip(DEFAULT_REPLICA_BUFFER_BYTES);
        if self.promotable > 0 && limits.any(|(bytes, default)| (1..=default).contains(&bytes)) {
            self.advice.push(
                "under load, a replica may never finish copying the data set: raise client-output-buffer-limit, for example to replica 1gb 1gb 60",
            );
        }
    }

    /// Returns an error message if the server's eviction policy could evict the log.
    pub(crate) fn eviction_refusal(&self) -> Option<String> {
        let policy = self.eviction.as_ref()?;
        let or = if self.has(Caveat::LimitUnknown) {
            "; Redis does not show its maxmemory, so if it has no limit, set redis.maxmemory_bytes to 0"
        } else {
            ""
        };
        Some(format!(
            "Redis has maxmemory-policy {policy}, which can evict messages: set it to noeviction or to a volatile policy, \
             as with `{} CONFIG SET maxmemory-policy noeviction`{or}",
            self.redis_cli()
        ))
    }
}

fn number_of(replica: &str, prefix: &str) -> Option<u64> {
    replica
        .split(',')
        .find_map(|part| part.strip_prefix(prefix)?.parse().ok())
}

fn answers(replica: &str) -> bool {
    replica.contains("state=online") && number_of(replica, "lag=").is_none_or(|lag| lag <= LAG_SECONDS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(info: &str) -> Result<Server, String> {
        let report = Report {
            info: info.replace(' ', "\r\n"),
            ..Report::default()
        };
        Server::parse(&report, None, [127, 0, 0, 1].into())
    }

    #[test]
    fn the_lag_is_that_of_the_best_replica_that_answers() {
        for (replicas, lag) in [
            (
                "slave0:state=online,offset=10,lag=0 slave1:state=online,offset=30,lag=1",
                70,
            ),
            (
                "slave0:state=online,offset=10,lag=9 slave1:state=wait_bgsave,offset=0,lag=0",
                0,
            ),
            ("slave0:state=online,offset=0,lag=0", 0),
        ] {
            let server = parse(&format!("master_repl_offset:100 {replicas}")).unwrap();
            assert_eq!(server.replica_lag_bytes, lag, "{replicas}");
        }
    }

    #[test]
    fn the_buffer_for_replicas_counts_only_while_one_is_copying() {
        for (state, expected) in [("wait_bgsave", Some(9)), ("send_bulk", Some(9)), ("online", None)] {
            let info =
                format!("mem_clients_slaves:9 slave_expires_tracked_keys:0 slave0:state={state},lag=9");
            assert_eq!(parse(&info).unwrap().copy_buffer_bytes, expected);
        }
    }

    #[test]
    fn unusable_servers_are_recognised() {
        assert!(parse("redis_version:6.2.1").unwrap_err().contains("7.0"));
        assert!(parse("role:slave").unwrap_err().contains("replica"));
        let evicts = |info| parse(info).unwrap().eviction.is_some();
        assert!(evicts("maxmemory:9 maxmemory_policy:allkeys-lru"));
        assert!(evicts("maxmemory_policy:allkeys-lru total_system_memory:9"));
        assert!(evicts("maxmemory:9 maxmemory_policy:eviction"));
        assert!(!evicts("maxmemory:0 maxmemory_policy:allkeys-lru"));
        assert!(!evicts("maxmemory:9 maxmemory_policy:volatile-lru"));
    }
}
