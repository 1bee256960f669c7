//! Counts the blocked groups of the FIFO queues that have the finding `group_blocked`.

use std::collections::BTreeMap;
use std::time::Duration;

use broker::Broker;
use diagnosis::samples::{OutlookState, Sample};
use tokio::time::timeout;
use types::QueueKey;

use crate::protocol::refusals::refused;
use crate::state::recent::RecentResults;

/// Maximum number of queues whose groups are counted, because each count reads all groups of the partition.
const QUEUES_MAX: usize = 16;
/// Maximum age of a cached count.
const COUNT_AGE_SECONDS: u32 = 5;
/// Timeout for all counts together.
const COUNTS_WITHIN: Duration = Duration::from_secs(1);

/// Returns the number of blocked groups of each queue that could be counted in time, the longest blocked queues first.
pub(super) async fn blocked_group_counts(
    broker: &Broker,
    recent: &RecentResults,
    sample: &Sample,
) -> BTreeMap<QueueKey, u64> {
    let mut blocked: Vec<_> = sample
        .troubled()
        .filter(|queue| queue.outlook.state == OutlookState::Blocked)
        .collect();
    blocked.sort_by_key(|queue| queue.outlook.since);
    blocked.truncate(QUEUES_MAX);

    let mut counts = BTreeMap::new();
    let count_all = async {
        for queue in blocked {
            let key = queue.view.key();
            let search = async { broker.blocked_groups(key).await.map_err(|error| refused(&error)) };
            let cache = &recent.blocked_groups;
            let found = cache.get(
                key.to_string(),
                Some(COUNT_AGE_SECONDS),
                |is_young, _| is_young,
                search,
            );

            if let Ok((_, groups)) = found.await
                && !groups.is_empty()
            {
                counts.insert(key.clone(), groups.len() as u64);
            }
        }
    };

    // A finding without its count is better than a late finding.
    timeout(COUNTS_WITHIN, count_all).await.ok();
    counts
}
