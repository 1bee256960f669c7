//! What a Redis server says about itself, and what an answer "200" means on it.

use std::net::IpAddr;

use journal::Space;

/// A replica acknowledges once a second. One that has not for longer is silent.
const LAG_SECONDS_MAX: u64 = 1;

/// A primary, from `INFO` and `CONFIG GET`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The version of Redis or Valkey.
    pub version: String,
    /// When it writes to its disk.
    pub persistence: Persistence,
    /// Replicas that are connected and answer.
    pub replicas: u32,
    /// How many bytes the best of them has not acknowledged; 0 without any.
    pub replica_lag_bytes: u64,
    /// What it buffers for replicas, while one of them is copying the data set.
    pub copy_buffer_bytes: Option<u64>,
    /// Its memory, if it names a limit.
    pub space: Option<Space>,
    /// The memory of its machine that it does not use, if it says.
    pub spare_bytes: Option<u64>,
    /// Its `maxmemory-policy`, if that may evict the log.
    pub eviction: Option<String>,
    /// The address from which this instance reaches it.
    pub local_address: IpAddr,
}

/// The setting `appendfsync`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Persistence {
    /// Before it answers.
    Always,
    /// Once a second.
    EverySecond,
    /// When the operating system decides to.
    Unsynced,
    /// There is no append-only file.
    Off,
    /// The server does not say.
    Unknown,
}

impl Persistence {
    /// Returns the word for it in `/ready`.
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
    /// Reads the answers; the error says why the server cannot be used.
    pub(crate) fn parse(
        info: &str,
        appendfsync: Option<&str>,
        local_address: IpAddr,
    ) -> Result<Self, String> {
        let fields = || info.lines().filter_map(|line| line.split_once(':'));
        let field = |name: &str| fields().find(|(found, _)| *found == name).map(|(_, value)| value);
        let number = |name| field(name)?.parse::<u64>().ok().filter(|number| *number > 0);
        let version = field("valkey_version")
            .or(field("redis_version"))
            .unwrap_or("unknown");
        if version
            .split('.')
            .next()
            .and_then(|major| major.parse::<u32>().ok())
            .is_some_and(|major| major < 7)
        {
            return Err(format!(
                "has version {version}: use Redis 7.0 or later, or Valkey"
            ));
        }
        if field("role").is_some_and(|role| role != "master") {
            return Err("is a read-only replica: point redis.url at the primary, or at Sentinel".to_owned());
        }
        let used = number("used_memory")
            .unwrap_or(0)
            .saturating_sub(number("mem_not_counted_for_evict").unwrap_or(0));
        let total = number("maxmemory").or(number("total_system_memory"));
        let evicts = |policy: &&str| policy.starts_with("allkeys") && number("maxmemory").is_some();
        let replicas = fields().filter(|(name, value)| name.starts_with("slave") && answers(value));
        let offsets = Vec::from_iter(replicas.map(|(_, replica)| number_of(replica, "offset=")));
        let lag = |best: &u64| number("master_repl_offset").unwrap_or(0).saturating_sub(*best);
        let has_copy = fields().any(|(name, value)| name.starts_with("slave") && is_copying(value));
        Ok(Self {
            version: version.to_owned(),
            persistence: match (appendfsync, field("aof_enabled")) {
                (Some(_), Some("0")) => Persistence::Off,
                (Some("always"), _) => Persistence::Always,
                (Some("everysec"), _) => Persistence::EverySecond,
                (Some("no"), _) => Persistence::Unsynced,
                (_, _) => Persistence::Unknown,
            },
            replicas: offsets.len() as u32,
            replica_lag_bytes: offsets.iter().flatten().max().map_or(0, lag),
            copy_buffer_bytes: has_copy.then(|| number("mem_clients_slaves").unwrap_or(0)),
            space: total.map(|total| Space {
                total,
                available: total.saturating_sub(used),
            }),
            spare_bytes: number("total_system_memory").map(|all| all.saturating_sub(used)),
            eviction: field("maxmemory_policy").filter(evicts).map(str::to_owned),
            local_address,
        })
    }

    /// Says what can be lost, if each write waits for so many replicas.
    pub fn promise(&self, waits_for: u32) -> &'static str {
        match self.persistence {
            _ if self.replicas > 0 && waits_for == 0 => {
                "a failover of Redis while all instances die can lose what the promoted replica lacks"
            }
            Persistence::Always if self.replicas > waits_for => {
                "nothing is lost, unless all instances die and a replica is promoted that has not answered"
            }
            Persistence::Always => "nothing is lost, even in a power cut of Redis and of all instances",
            Persistence::EverySecond => {
                "a power cut of Redis and of all instances can lose the last 2 seconds"
            }
            Persistence::Unsynced => {
                "a power cut of Redis and of all instances can lose what Redis has not synced"
            }
            Persistence::Off | Persistence::Unknown if waits_for > 0 => {
                "losing the primary and its replicas at once can lose everything"
            }
            Persistence::Off => "a restart of Redis can lose everything",
            Persistence::Unknown => {
                "Redis does not say how it persists: a restart of Redis may lose everything"
            }
        }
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

fn is_copying(replica: &str) -> bool {
    replica.contains("state=") && !replica.contains("state=online")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(info: &str, appendfsync: Option<&str>) -> Result<Server, String> {
        Server::parse(&info.replace(' ', "\r\n"), appendfsync, [127, 0, 0, 1].into())
    }

    #[test]
    fn the_promise_is_the_weakest_that_fits() {
        let replicas = "aof_enabled:1 slave0:state=online,lag=0 slave1:state=online,lag=9 slave2:state=wait_bgsave,lag=0";
        for (info, appendfsync, waits_for, says) in [
            ("aof_enabled:1", Some("always"), 0, "nothing is lost, even"),
            ("aof_enabled:0", Some("always"), 0, "can lose everything"),
            ("aof_enabled:1", None, 0, "does not say"),
            (replicas, Some("always"), 0, "the promoted replica lacks"),
            (replicas, Some("always"), 1, "nothing is lost, even"),
            (replicas, Some("everysec"), 1, "the last 2 seconds"),
        ] {
            let promise = parse(info, appendfsync).unwrap().promise(waits_for);
            assert!(promise.contains(says), "{info}: {promise}");
        }
    }

    #[test]
    fn the_lag_is_that_of_the_best_replica_that_answers() {
        let lag = |replicas| {
            parse(&format!("master_repl_offset:100 {replicas}"), None)
                .unwrap()
                .replica_lag_bytes
        };
        assert_eq!(
            lag("slave0:state=online,offset=10,lag=0 slave1:state=online,offset=30,lag=1"),
            70
        );
        assert_eq!(
            lag("slave0:state=online,offset=10,lag=9 slave1:state=wait_bgsave,offset=0,lag=0"),
            0
        );
    }

    #[test]
    fn the_buffer_for_replicas_counts_only_while_one_is_copying() {
        for (state, expected) in [("wait_bgsave", Some(9)), ("send_bulk", Some(9)), ("online", None)] {
            let info =
                format!("mem_clients_slaves:9 slave_expires_tracked_keys:0 slave0:state={state},lag=9");
            assert_eq!(parse(&info, None).unwrap().copy_buffer_bytes, expected);
        }
    }

    #[test]
    fn unusable_servers_are_recognised() {
        assert!(parse("redis_version:6.2.1", None).unwrap_err().contains("7.0"));
        assert!(parse("role:slave", None).unwrap_err().contains("replica"));
        let evicts = |info| parse(info, None).unwrap().eviction.is_some();
        assert!(evicts("maxmemory:9 maxmemory_policy:allkeys-lru"));
        assert!(!evicts("maxmemory:0 maxmemory_policy:allkeys-lru"));
        assert!(!evicts("maxmemory:9 maxmemory_policy:volatile-lru"));
    }
}
