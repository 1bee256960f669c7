//! The durability promise: a description of the data that can still be lost after an HTTP 200 response, with one clause
//! for each kind of Redis failure.

use tracing::{info, warn};

use crate::server::caveat::Caveat;
use crate::server::redis_server::{Persistence, Server};

impl Server {
    /// Describes the possible data loss if each write waits for `waits_for` replicas. The most severe loss comes last.
    pub fn promise(&self, waits_for: u32) -> String {
        let losses = [
            self.loss_in_failover(waits_for),
            self.loss_in_split(waits_for),
            self.loss_in_power_cut(),
            self.loss_in_restart(waits_for),
            self.loss_by_eviction(),
        ];
        let losses: Vec<_> = losses.into_iter().flatten().collect();
        match (losses.is_empty(), waits_for) {
            (false, _) => losses.join("; "),
            (true, 0) => "nothing is lost, even in a power cut of Redis and of all instances".to_owned(),
            // The promise excludes replica promotion after a power cut, because the primary does not report its
            // replicas' persistence settings.
            (true, _) => {
                "nothing is lost, even in a power cut of Redis and of all instances, unless a replica is \
                          promoted that lost power too"
                    .to_owned()
            }
        }
    }

    /// Rates the possible data loss, so that servers can be compared. The four grades are for eviction, a restart or
    /// power cut, a network split, and a failover, in that order. 0 means no loss, and a higher grade means a more
    /// severe loss.
    pub fn grades(&self, waits_for: u32) -> [u8; 4] {
        let by_eviction = u8::from(self.loss_by_eviction().is_some()) + u8::from(self.eviction.is_some());
        let is_alone = u8::from(waits_for == 0);

        let by_restart = match self.persistence {
            Persistence::Off => 7 + 2 * is_alone,
            Persistence::Unknown => 6 + 2 * is_alone,
            _ if self.has(Caveat::AofIncomplete) => 5,
            _ if self.has(Caveat::AofFailing) => 4,
            Persistence::Unsynced => 3,
            _ if self.has(Caveat::NoSyncOnRewrite) || self.has(Caveat::SyncOnRewriteUnknown) => 3,
            Persistence::EverySecond => 2,
            Persistence::Always => 1 - is_alone,
        };

        let is_unguarded = self.loss_in_split(waits_for).is_some();
        let by_split = 2 * u8::from(is_unguarded) + u8::from(self.has(Caveat::NoMajority));
        let by_failover = self.loss_in_failover(waits_for).map_or(0, |_| 1 + is_alone);
        [by_eviction, by_restart, by_split, by_failover]
    }

    /// Returns the warning of each caveat, including its remedy.
    pub fn warnings(&self) -> Vec<&'static str> {
        self.caveats.iter().map(|caveat| caveat.warning()).collect()
    }

    /// Logs each new caveat, a change of the replica count to or from zero, and a change of persistence since the last
    /// inspection.
    pub(crate) fn log_changes(&self, before: Option<&Self>, waits_for: u32) {
        for caveat in &self.caveats {
            if before.is_none_or(|before| !before.has(*caveat)) {
                warn!("{}", caveat.warning());
            }
        }

        let Some(before) = before else { return };
        match (before.replicas, self.replicas) {
            (1.., 0) => {
                warn!("Redis has lost its last replica: do not fail over until one has caught up")
            }
            (0, replicas @ 1..) => info!(replicas, "a replica of Redis has caught up"),
            (_, _) => {}
        }

        if before.persistence != self.persistence {
            let appendfsync = self.persistence.name();
            let promise = self.promise(waits_for);
            warn!(appendfsync, promise, "the persistence of Redis has changed");
        }
    }

    fn loss_in_failover(&self, waits_for: u32) -> Option<&'static str> {
        match (self.has(Caveat::ReplicasUnknown), waits_for) {
            (true, 0) => Some(
                "Redis does not list its replicas: a failover while the owner is dead or unreachable may lose what the promoted replica lacks",
            ),
            (false, _) if self.promotable <= waits_for => None,
            (false, 0) => Some(
                "a failover of Redis while the owner is dead or unreachable can lose what the promoted replica lacks",
            ),
            (_, _) => Some(
                "writes can be lost if the owner is dead or unreachable and a replica is promoted that has not answered",
            ),
        }
    }

    fn loss_in_split(&self, waits_for: u32) -> Option<&'static str> {
        let is_blind = waits_for == 0 && (self.has(Caveat::NoWait) || self.has(Caveat::ReplicasUnknown));
        (is_blind || self.has(Caveat::NoWitnesses) || self.has(Caveat::ReplicasBelowMajority))
            .then_some("if the owner is cut off with a primary that is replaced, what it acknowledges meanwhile can be lost")
    }

    fn loss_in_power_cut(&self) -> Option<&'static str> {
        const UNSYNCED: &str = "a power cut of Redis and of all instances can lose what Redis has not synced";
        match self.persistence {
            Persistence::Off | Persistence::Unknown => None,
            Persistence::Unsynced => Some(UNSYNCED),
            Persistence::Always | Persistence::EverySecond if self.has(Caveat::NoSyncOnRewrite) => Some(
                "a power cut of Redis and of all instances can lose what Redis has not synced, which is all that it took \
                 during a rewrite or a save (no-appendfsync-on-rewrite yes)",
            ),
            Persistence::Always | Persistence::EverySecond if self.has(Caveat::SyncOnRewriteUnknown) => Some(
                "Redis does not show no-appendfsync-on-rewrite: a power cut of Redis and of all instances may lose what \
                 Redis has not synced",
            ),
            Persistence::EverySecond => {
                Some("a power cut of Redis and of all instances can lose the last 2 seconds")
            }
            Persistence::Always => None,
        }
    }

    /// Describes the possible loss in a restart. A primary that restarts empty also empties its replicas.
    fn loss_in_restart(&self, waits_for: u32) -> Option<&'static str> {
        match (self.persistence, waits_for) {
            (Persistence::Off, 0) => Some("a restart of Redis can lose everything"),
            (Persistence::Off, _) => Some(
                "restarting the primary without a failover or losing the primary and its replicas at once can lose everything",
            ),
            (Persistence::Unknown, 0) => {
                Some("Redis does not say how it persists: a restart of Redis may lose everything")
            }
            (Persistence::Unknown, _) => Some(
                "Redis does not say how it persists: restarting the primary without a failover or losing the primary and its \
                 replicas at once can lose everything",
            ),
            (_, _) if self.has(Caveat::AofIncomplete) => {
                Some("until the append-only file is complete, a restart of Redis may lose everything")
            }
            (_, _) if self.has(Caveat::AofFailing) => {
                Some("a restart of Redis can lose what it has failed to write to its append-only file")
            }
            (_, _) => None,
        }
    }

    fn loss_by_eviction(&self) -> Option<&'static str> {
        match self.eviction {
            Some(_) => Some("Redis evicts keys when it is full, which can lose everything"),
            None => self.has(Caveat::PolicyUnknown).then_some(
                "Redis does not show its maxmemory-policy: if it evicts keys, that can lose everything",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::server::report::Report;

    use super::*;

    const SAFE: &str = "aof_enabled:1 connected_slaves:0 maxmemory:0";
    const ALWAYS: &str = "appendfsync=always no-appendfsync-on-rewrite=no";
    const EVERYSEC: &str = "appendfsync=everysec no-appendfsync-on-rewrite=no";

    fn promise(info: &str, settings: &'static str, waits_for: u32) -> String {
        let settings = settings.split(' ').filter_map(|pair| pair.split_once('='));
        let report = Report {
            info: info.replace(' ', "\r\n"),
            settings: settings.map(|(name, value)| (name, value.to_owned())).collect(),
            ..Report::default()
        };
        Server::parse(&report, None, [127, 0, 0, 1].into())
            .unwrap()
            .promise(waits_for)
    }

    #[test]
    fn nothing_is_lost_only_if_every_setting_was_seen_and_is_safe() {
        assert_eq!(
            promise(SAFE, ALWAYS, 0),
            "nothing is lost, even in a power cut of Redis and of all instances"
        );
        for field in SAFE.split(' ') {
            let promise = promise(&SAFE.replace(field, ""), ALWAYS, 0);
            assert!(
                promise.starts_with("Redis does not"),
                "without {field}: {promise}"
            );
        }
        let replica = format!("{SAFE} slave0:state=online,lag=0");
        assert!(promise(&replica, ALWAYS, 1).ends_with("a replica is promoted that lost power too"));
    }

    #[test]
    fn the_promise_names_every_way_to_lose_a_write() {
        let online = "slave0:state=online,lag=0";
        let silent = "slave0:state=online,lag=9";
        let both = "slave0:state=online,lag=0 slave1:state=wait_bgsave,lag=0";
        for (info, settings, waits_for, says) in [
            ("aof_enabled:0", ALWAYS, 0, &["can lose everything"][..]),
            ("", "", 0, &["does not say how it persists"]),
            (
                "",
                "appendfsync=always",
                0,
                &["does not show no-appendfsync-on-rewrite"],
            ),
            (
                "",
                "appendfsync=always no-appendfsync-on-rewrite=yes",
                0,
                &["has not synced"],
            ),
            (
                "",
                "appendfsync=everysec no-appendfsync-on-rewrite=yes",
                0,
                &["has not synced"],
            ),
            ("aof_last_write_status:err", ALWAYS, 0, &["failed to write"]),
            ("repl_backlog_active:1", ALWAYS, 0, &["promoted replica lacks"]),
            (silent, ALWAYS, 0, &["promoted replica lacks"]),
            (both, ALWAYS, 1, &["has not answered"]),
            (online, EVERYSEC, 1, &["the last 2 seconds"]),
            (
                online,
                EVERYSEC,
                0,
                &["promoted replica lacks", "the last 2 seconds"],
            ),
            (
                "aof_enabled:0 slave0:state=online",
                ALWAYS,
                0,
                &["promoted replica lacks", "lose everything"],
            ),
            (
                "aof_enabled:0 slave0:state=online",
                ALWAYS,
                1,
                &["restarting the primary"],
            ),
            ("maxmemory:9", ALWAYS, 0, &["does not show its maxmemory-policy"]),
        ] {
            let promise = promise(&format!("{info} {SAFE}"), settings, waits_for);
            let clauses: Vec<_> = promise.split("; ").collect();
            assert_eq!(clauses.len(), says.len(), "{info} {settings}: {promise}");
            assert!(
                clauses
                    .iter()
                    .zip(says)
                    .all(|(clause, says)| clause.contains(says)),
                "{promise}"
            );
            assert!(!promise.contains("nothing is lost"), "{promise}");
        }
    }
}
