//! Reads the topic archives of one partition, and their metrics.

use std::time::Duration;

use broker::{Broker, BrokerError};
use futures_util::future::join_all;
use queue_core::ArchiveView;
use telemetry::ArchiveSample;
use tokio::time::timeout;
use types::WallTime;

use crate::state::usage::is_home_of;

/// Maximum time that a scrape waits for the archives of a partition.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the archives of the accounts that are assigned to the partition of `broker`, as this node has applied them.
/// A partition without archives costs no request to its owner.
pub(crate) async fn archives_in(broker: &Broker) -> Result<Vec<ArchiveView>, BrokerError> {
    if broker.topics().all().iter().all(|topic| topic.archive.is_none()) {
        return Ok(Vec::new());
    }

    let mut archives = broker.archives().await?;
    archives.retain(|archive| is_home_of(broker, archive.topic.tenant));
    Ok(archives)
}

/// Returns the metrics of the archives in the partitions that this node holds. A partition that does not respond in
/// time is left out.
pub(crate) async fn archive_samples(broker: &Broker) -> Vec<ArchiveSample> {
    let read = |id| async move {
        let broker = broker.in_partition(id).ok()?;
        archives_in(&broker).await.ok()
    };
    let reads: Vec<_> = broker
        .held()
        .into_iter()
        .map(|id| timeout(READ_TIMEOUT, read(id)))
        .collect();

    let partitions = join_all(reads).await;
    let mut archives: Vec<ArchiveView> = partitions.into_iter().flatten().flatten().flatten().collect();
    archives.sort_by(|one, other| one.topic.cmp(&other.topic));
    archives.dedup_by(|one, other| one.topic == other.topic);

    let now = broker.wall_now();
    archives.iter().map(|archive| sample(archive, now)).collect()
}

fn sample(archive: &ArchiveView, now: WallTime) -> ArchiveSample {
    let oldest = archive.oldest.unwrap_or(now);
    ArchiveSample {
        tenant: archive.topic.tenant.to_string(),
        topic: archive.topic.name.to_string(),
        messages: archive.messages,
        bytes: archive.bytes,
        oldest_age_seconds: now.as_seconds().saturating_sub(oldest.as_seconds()),
        retention_seconds: archive.retention_seconds.into(),
        evicted: archive.evicted,
    }
}
