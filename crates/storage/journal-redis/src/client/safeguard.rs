//! The durability check of `store.fsync = always`: Redis must sync each write, or have a replica that confirms writes.

use std::time::Duration;

use crate::contract::options::Replicas;
use crate::contract::store::{Store, StoreError};
use crate::format::marks::Safeguard;
use crate::server::caveat::Caveat;
use crate::server::redis_server::{Persistence, Server};

/// Timeout for a replica to confirm the writes so far.
const CONFIRM_WITHIN: Duration = Duration::from_millis(250);

/// The durability check of one primary.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DurabilityCheck<'a> {
    pub(crate) server: &'a Server,
    /// The value of `redis.replicas`.
    pub(crate) replicas: Replicas,
}

impl DurabilityCheck<'_> {
    /// Returns the safeguard that the server has now. A replica counts only if it responds to `WAIT`, because the
    /// proxies of some services list replicas that never confirm a write.
    pub(crate) fn probe(self, store: &mut dyn Store) -> Result<Option<Safeguard>, StoreError> {
        match self.reported() {
            Some(Safeguard::Replica) if store.wait(1, CONFIRM_WITHIN)? == 0 => Ok(self.without_replica()),
            reported => Ok(reported),
        }
    }

    /// Returns the safeguard that the server reports.
    pub(crate) fn reported(self) -> Option<Safeguard> {
        let may_have_replica = self.server.replicas > 0 || self.server.has(Caveat::ReplicasUnknown);
        if may_have_replica && self.wait_obstacle().is_none() {
            Some(Safeguard::Replica)
        } else {
            self.without_replica()
        }
    }

    /// Returns the safeguard that the primary has on its own.
    pub(crate) fn without_replica(self) -> Option<Safeguard> {
        let syncs = self.server.persistence == Persistence::Always
            && !self.server.has(Caveat::NoSyncOnRewrite)
            && !self.server.has(Caveat::AofIncomplete);
        syncs.then_some(Safeguard::Sync)
    }

    /// Returns an error message unless the server has the safeguard `found`, or the log's `recorded` safeguard still
    /// counts.
    ///
    /// A recorded replica counts while writes would wait for one, because the quorum's rules govern a lost replica. A
    /// recorded sync counts until the server reports a setting that contradicts the record.
    pub(crate) fn rejection(self, found: Option<Safeguard>, recorded: Option<Safeguard>) -> Option<String> {
        let still_counts = match recorded {
            Some(Safeguard::Replica) => self.wait_obstacle().is_none(),
            Some(Safeguard::Sync) => self.weak_setting().is_none(),
            None => false,
        };
        (found.is_none() && !still_counts).then(|| self.message())
    }

    /// Returns the reported setting with which the server acknowledges unsynced writes.
    fn weak_setting(self) -> Option<&'static str> {
        match self.server.persistence {
            Persistence::Off => Some("appendonly no"),
            Persistence::Unsynced => Some("appendfsync no"),
            Persistence::EverySecond => Some("appendfsync everysec"),
            Persistence::Always if self.server.has(Caveat::NoSyncOnRewrite) => {
                Some("no-appendfsync-on-rewrite yes")
            }
            Persistence::Always | Persistence::Unknown => None,
        }
    }

    /// Returns the step that is needed before writes wait for a replica, or `None` if they would wait.
    fn wait_obstacle(self) -> Option<&'static str> {
        match self.replicas {
            _ if self.server.has(Caveat::NoWait) => Some("allow WAIT, so that a replica can confirm writes"),
            Replicas::Exactly(0) => Some("add a replica and set HOLDFAST_REDIS_REPLICAS=auto"),
            Replicas::Auto if self.server.has(Caveat::ReplicasUnknown) => {
                Some("set HOLDFAST_REDIS_REPLICAS=1 if Redis has a replica that it does not list")
            }
            Replicas::Auto | Replicas::Majority | Replicas::Exactly(_) => None,
        }
    }

    fn message(self) -> String {
        let redis_cli = self.server.redis_cli();
        let (cause, fix) = match (self.weak_setting(), self.server.persistence) {
            (Some(setting), _) => (
                format!("it has {setting}"),
                format!(
                    "Run `{redis_cli} CONFIG SET appendonly yes appendfsync always no-appendfsync-on-rewrite no && \
                     {redis_cli} CONFIG REWRITE`"
                ),
            ),
            (None, Persistence::Unknown) => (
                "it does not show appendfsync".to_owned(),
                "Allow CONFIG GET and use appendfsync always".to_owned(),
            ),
            (None, _) => (
                "its append-only file is not complete yet".to_owned(),
                "Wait for the first rewrite to finish".to_owned(),
            ),
        };

        let alternative = self.wait_obstacle().unwrap_or("add a replica");
        format!(
            "Redis at {} can lose acknowledged messages, although store.fsync is always: {cause}, and no replica confirms \
             writes. {fix}, or {alternative}. To accept such losses, set HOLDFAST_FSYNC=off",
            self.server.address
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(persistence: Persistence, replicas: u32, caveats: &[Caveat]) -> Server {
        Server {
            address: "[::1]:6380".to_owned(),
            persistence,
            replicas,
            caveats: caveats.iter().copied().collect(),
            ..Server::plain("7.0.0", [127, 0, 0, 1].into())
        }
    }

    fn rejection(server: &Server, replicas: Replicas, recorded: Option<Safeguard>) -> Option<String> {
        let check = DurabilityCheck { server, replicas };
        check.rejection(check.reported(), recorded)
    }

    #[test]
    fn a_server_without_replicas_must_sync_every_write() {
        for (persistence, caveats, cause) in [
            (Persistence::Off, &[][..], "appendonly no"),
            (Persistence::Unsynced, &[], "appendfsync no"),
            (Persistence::EverySecond, &[], "appendfsync everysec"),
            (Persistence::Unknown, &[], "does not show appendfsync"),
            (Persistence::Always, &[Caveat::NoSyncOnRewrite], "rewrite yes"),
            (Persistence::Always, &[Caveat::AofIncomplete], "not complete"),
        ] {
            let message = rejection(&server(persistence, 0, caveats), Replicas::Auto, None).unwrap();
            assert!(message.contains(cause), "{message}");
            assert!(message.ends_with("HOLDFAST_FSYNC=off"), "{message}");
        }

        let synced = server(Persistence::Always, 0, &[]);
        assert_eq!(rejection(&synced, Replicas::Auto, None), None);
    }

    #[test]
    fn the_fix_names_the_server() {
        let message = rejection(&server(Persistence::Off, 0, &[]), Replicas::Auto, None).unwrap();
        assert!(
            message.contains("`redis-cli -h ::1 -p 6380 CONFIG SET"),
            "{message}"
        );
    }

    #[test]
    fn a_replica_counts_only_if_writes_wait_for_it() {
        for (listed, caveats, setting, passes) in [
            (1, &[][..], Replicas::Auto, true),
            (1, &[], Replicas::Majority, true),
            (1, &[], Replicas::Exactly(0), false),
            (1, &[Caveat::NoWait], Replicas::Auto, false),
            (0, &[Caveat::ReplicasUnknown], Replicas::Auto, false),
            (0, &[Caveat::ReplicasUnknown], Replicas::Exactly(1), true),
        ] {
            let server = server(Persistence::Unknown, listed, caveats);
            for recorded in [None, Some(Safeguard::Replica)] {
                let message = rejection(&server, setting, recorded);
                assert_eq!(message.is_none(), passes, "{caveats:?} {setting:?} {recorded:?}");
            }
        }
    }

    #[test]
    fn a_log_that_has_passed_may_lose_its_replica_but_not_its_sync() {
        let weak = server(Persistence::EverySecond, 0, &[]);
        assert_eq!(rejection(&weak, Replicas::Auto, Some(Safeguard::Replica)), None);
        assert!(rejection(&weak, Replicas::Auto, Some(Safeguard::Sync)).is_some());

        let hidden = server(Persistence::Unknown, 0, &[]);
        assert_eq!(rejection(&hidden, Replicas::Auto, Some(Safeguard::Sync)), None);
    }
}
