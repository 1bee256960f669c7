//! Tracks the last use of each access key.
//!
//! A request only records the use in memory. Each node writes the recorded uses to the journal in the background, so
//! all nodes agree, even after a restart.

use std::sync::Arc;
use std::time::Duration;

use broker::Broker;
use queue_core::{KeyUse, Operations, OperatorChange};
use tokio::time::{MissedTickBehavior, interval, timeout};
use types::WallTime;

use crate::access::directory::Directory;

/// Interval at which a node checks whether a report is due.
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// Minimum advance in a key's time of last use that triggers a report. Keys in constant use cause about one journal
/// write per period.
const PRECISION_SECONDS: u64 = 60;
/// Maximum number of keys in one report. The remaining keys go into the next report.
const REPORTED_MAX: usize = 1_000;
/// Maximum time by which the last report may delay shutdown.
const REPORT_WITHIN: Duration = Duration::from_millis(500);

impl Directory {
    /// Periodically writes this node's key uses to the journal. Never returns.
    pub async fn keep_reporting_key_uses(self: Arc<Self>, broker: Broker) {
        let mut ticks = interval(CHECK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.report_key_uses(&broker).await;
        }
    }

    /// Writes a final report of key uses to the journal at shutdown, if a report is due.
    pub async fn report_last_key_uses(&self, broker: &Broker) {
        let _ = timeout(REPORT_WITHIN, Box::pin(self.report_key_uses(broker))).await;
    }

    /// Returns the latest use of a key, whether stored in the journal or seen only by this node.
    pub(crate) fn last_used(&self, records: &Operations, id: &str) -> Option<WallTime> {
        stored_use(records, id).max(self.verifier.last_used(id))
    }

    async fn report_key_uses(&self, broker: &Broker) {
        let uses = self.uses_to_report();
        if uses.is_empty() {
            return;
        }

        if let Err(error) = broker.operate(OperatorChange::ReportKeyUses(uses)).await {
            tracing::debug!(%error, "cannot record the use of access keys yet");
        }
    }

    /// Returns the key uses to write to the journal. A key is due if its stored time is missing or at least
    /// `PRECISION_SECONDS` behind. Once one key is due, other unreported uses are included too, so that busy keys share
    /// a write.
    fn uses_to_report(&self) -> Vec<KeyUse> {
        let records = self.records();

        let mut due = Vec::new();
        let mut newer = Vec::new();

        self.verifier.for_each_used_key(|principal, at| {
            let id = &*principal.access_key_id;
            let list = match stored_use(&records, id) {
                Some(stored) if at <= stored => return,
                Some(stored) if at.as_seconds() < stored.as_seconds() + PRECISION_SECONDS => &mut newer,
                Some(_) | None => &mut due,
            };
            list.push(KeyUse {
                tenant: principal.tenant,
                id: id.into(),
                at,
            });
        });

        if !due.is_empty() {
            due.append(&mut newer);
            due.truncate(REPORTED_MAX);
        }
        due
    }
}

fn stored_use(records: &Operations, id: &str) -> Option<WallTime> {
    records.key_details.get(id)?.last_used
}
