//! Looks for second copies of accounts in the partitions that this instance owns.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::state::api::AdminApi;

const EVERY: Duration = Duration::from_secs(2);

impl AdminApi {
    /// Keeps the list for the vitals and the metric current. Over Redis, it never ends.
    pub(super) async fn watch_second_copies(&self) {
        let mut before = BTreeSet::new();
        while self.instance.is_some() {
            let mut found = BTreeSet::new();
            for partition in self.broker.held() {
                if self.broker.is_partitioned()
                    && let Ok(held) = self.broker.in_partition(partition)
                    && held.leads()
                    && let Ok(state) = held.state().await
                {
                    let accounts = partitions::second_copies(&state, partition, &self.broker.placement());
                    found.extend(accounts.into_iter().map(|account| (partition.0, account)));
                }
            }
            // The placement table is in another log, so it can be a moment behind.
            let lasting = Vec::from_iter(found.intersection(&before).copied());
            self.metrics.second_copies.set(lasting.len() as u64);
            (*self.watch.second_copies(), before) = (lasting, found);
            sleep_until(Instant::now() + EVERY).await;
        }
    }
}
