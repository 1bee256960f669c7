//! Orphan logs: logs in Redis that the placement table does not list, because the first partition was lost or rolled
//! back.
//!
//! Each instance searches for orphans, and adds the orphans of its own deployment to the table. The owners of these
//! logs do the rest (`partitions/attaching.rs`).

use std::collections::BTreeSet;
use std::time::Duration;

use broker::Broker;
use journal_redis::{Problem, Sibling};
use queue_core::{FoundLog, PlacementChange};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use tracing::debug;

use crate::instance::Instance;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between searches of Redis.
const SEARCH_EVERY: Duration = Duration::from_secs(10);
/// Interval between searches while there is no sign of a second partition.
const SEARCH_ALONE_EVERY: Duration = Duration::from_secs(60);
/// Time after a data loss for which this instance waits for logs without a deployment id to be attached. Only the
/// instance that accepts the loss knows that these logs are wanted.
const NAMELESS_WAIT: Duration = Duration::from_secs(5);

/// A log that belongs to no partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OrphanLog {
    /// The number in the hash tag of the log's keys.
    pub tag: u32,
    /// Whether the log names another deployment, and so is never attached.
    pub is_foreign: bool,
}

impl Instance {
    /// Returns the logs that belonged to no partition at the last search. Returns nothing while the placement table is
    /// unknown.
    pub fn orphan_logs(&self) -> Vec<OrphanLog> {
        let Some(broker) = self.0.broker.get().filter(|broker| self.knows_table(broker)) else {
            return Vec::new();
        };
        let orphan = |(found, is_foreign): (FoundLog, bool)| OrphanLog {
            tag: found.tag,
            is_foreign,
        };
        self.orphans(broker).into_iter().map(orphan).collect()
    }

    /// Searches Redis for orphan logs (logs that the placement table does not list) now. From now on, every orphan is
    /// added to the table, even without a deployment id, unless it belongs to another deployment.
    pub async fn claim_orphans(&self) {
        self.0.orphans.lock().takes_nameless = true;
        if let Err(reason) = self.search().await {
            debug!(%reason, "Redis was not searched for logs");
        }
    }

    /// Returns the number of logs that the placement table still lacks, not counting logs of other deployments.
    pub fn awaited_logs(&self) -> usize {
        self.0
            .broker
            .get()
            .map_or(0, |broker| self.own_orphans(broker, true).len())
    }

    /// Periodically searches for orphan logs, and adds this deployment's orphans to the placement table. Never returns.
    pub(crate) async fn watch_orphans(self, broker: Broker) {
        let mut searched = None;
        let mut due = Instant::now();
        let mut lost_at = None;
        loop {
            let table = broker.placement();
            let status = self.log().status();
            let is_lost = matches!(status.problem, Some(Problem::Lost(_)));
            lost_at = is_lost.then(Instant::now).or(lost_at);

            let occasion = Some((status.term, status.is_up, is_lost));
            if searched != occasion || Instant::now() >= due {
                let done = self.search().await;
                let done = done.inspect_err(|reason| debug!(%reason, "Redis was not searched for logs"));
                let is_alone = done.is_ok() && lost_at.is_none() && self.0.orphans.lock().found.is_empty();
                let pause = if is_alone {
                    SEARCH_ALONE_EVERY
                } else {
                    SEARCH_EVERY
                };
                searched = occasion;
                due = Instant::now() + pause;
            }

            let was_lost = lost_at.is_some_and(|at| at.elapsed() < NAMELESS_WAIT);
            if let Err(reason) = self.attach_orphans(&broker, was_lost).await {
                debug!(%reason, "logs were not attached: trying again");
            }
            timeout(POLL_INTERVAL, broker.placement_changed(&table))
                .await
                .ok();
        }
    }

    async fn attach_orphans(&self, broker: &Broker, was_lost: bool) -> Result<(), String> {
        if self.own_orphans(broker, true).is_empty() {
            broker.set_awaits_logs(false);
            return Ok(());
        }

        if !self.knows_table(broker) {
            broker.set_awaits_logs(true);
            return Ok(());
        }

        if is_blank(broker).await {
            // Also attach logs without a deployment id. A blank first partition next to other logs means that a loss
            // was accepted, by an instance that stopped before attaching those logs.
            self.0.orphans.lock().takes_nameless = true;
        }

        let takes_nameless = self.0.orphans.lock().takes_nameless;
        broker.set_awaits_logs(!self.own_orphans(broker, takes_nameless || was_lost).is_empty());
        if self.own_orphans(broker, takes_nameless).is_empty() {
            return Ok(());
        }

        // Search again first. Otherwise a log that was deleted since the last search would be attached, and then
        // reported as lost.
        self.search().await?;
        let logs = self.own_orphans(broker, takes_nameless);
        let attached = broker.place(PlacementChange::Attach { logs }).await;
        attached.map(drop).map_err(|error| error.to_string())
    }

    async fn search(&self) -> Result<(), String> {
        let connector = self.0.settings.connector.clone();
        let siblings = spawn_blocking(move || connector.siblings()).await;
        let siblings = siblings.map_err(|error| error.to_string())??;

        let describe = |sibling: &Sibling| {
            let tag = sibling.tag;
            let log = sibling.log;
            let name = sibling.name.as_ref();
            let partition = name.map(|name| name.partition);
            (FoundLog { tag, log, partition }, name.map(|name| name.deployment))
        };
        self.0.orphans.lock().found = siblings.iter().map(describe).collect();
        Ok(())
    }

    fn knows_table(&self, broker: &Broker) -> bool {
        let status = self.log().status();
        broker.is_usable() && status.marker.is_some() && !matches!(status.problem, Some(Problem::Lost(_)))
    }

    /// Returns the logs that the table lacks, each with whether it belongs to another deployment.
    fn orphans(&self, broker: &Broker) -> Vec<(FoundLog, bool)> {
        let tags: BTreeSet<_> = broker
            .placement()
            .partitions
            .values()
            .map(|entry| entry.tag)
            .collect();

        let own = self.log().status().marker.map(|marker| marker.log);
        let search = self.0.orphans.lock();
        let lacking = search
            .found
            .iter()
            .filter(|(found, _)| !tags.contains(&found.tag));
        lacking
            .map(|(found, named)| (*found, own.is_some() && named.is_some() && *named != own))
            .collect()
    }

    fn own_orphans(&self, broker: &Broker, with_nameless: bool) -> Vec<FoundLog> {
        let mut orphans = self.orphans(broker);
        orphans.retain(|(found, is_foreign)| !is_foreign && (with_nameless || found.partition.is_some()));
        orphans.into_iter().map(|(found, _)| found).collect()
    }
}

/// Returns whether the first partition has no accounts, and knows of no other partition.
async fn is_blank(broker: &Broker) -> bool {
    !broker.is_partitioned()
        && broker.operations().tenants.is_empty()
        && broker
            .state()
            .await
            .is_ok_and(|state| state.accounts().is_empty())
}
