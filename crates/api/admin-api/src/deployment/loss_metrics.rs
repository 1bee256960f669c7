//! Totals of data losses and numbers of dropped messages by partition and cause, for `/metrics`.

use std::time::Duration;

use broker::Broker;
use futures_util::future::join_all;
use queue_core::LossCause;
use telemetry::LossSample;
use tokio::time::timeout;

/// Timeout for reading a partition's losses, so that a hanging disk does not block the other metrics.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns the loss totals of the partitions that this node holds. Omits a partition that cannot be read in time.
pub(crate) async fn loss_samples(broker: &Broker) -> Vec<LossSample> {
    let read = |id| async move {
        let broker = broker.in_partition(id).ok()?;
        // Wait for the state to load. A node that is still replaying its log would report lower totals, and old losses
        // would then appear as an increase.
        broker.has_state().await.ok()?;
        Some((id, broker.losses().await.ok()?))
    };

    let reads: Vec<_> = broker
        .held()
        .into_iter()
        .map(|id| timeout(READ_TIMEOUT, read(id)))
        .collect();

    let mut samples = Vec::new();
    for (id, losses) in join_all(reads).await.into_iter().flatten().flatten() {
        for &cause in LossCause::ALL {
            let kept = losses.kept().filter(|(_, of_kept, _)| *of_kept == cause);
            samples.push(LossSample {
                partition: id.0,
                cause: cause.name(),
                total: losses.total(cause),
                kept: kept.map(|(_, _, count)| count).sum(),
            });
        }
    }
    samples
}
