//! `POST /api/v1/redis/accept-loss`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

pub(crate) use admin_model::deployment::redis::AcceptLoss;
use admin_model::deployment::redis::AcceptedLoss;
use broker::Broker;
use instances::{Instance, PartitionStatus};
use journal_redis::AcceptError;
use queue_core::{LossCause, Placement};
use tokio::task::spawn_blocking;
use types::PartitionId;

use crate::fanout::pause;
use crate::protocol::refusals::conflict;
use crate::routing::endpoint::{AdminAnswer, AdminError, Call, Endpoint, Runs, StatusCode};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::deployment::Deployment;

/// Maximum time that the request waits for orphaned logs (logs of no partition) to be added to the placement table.
const ATTACHED_WITHIN: Duration = Duration::from_secs(25);
const REFUSED: &str = "the loss was not accepted";

impl Endpoint for AcceptLoss {
    const SUMMARY: &'static str = "Resumes with the remaining data after Redis has lost the log";
    const RUNS: Runs = Runs::AtPartition;
    type Services = (AuditLog, Broker, Deployment);

    async fn run(
        (audit, broker, deployment): &Self::Services,
        call: Call<Self>,
    ) -> Result<AcceptedLoss, AdminAnswer> {
        let caller = &call.context.caller;
        let instance = deployment.require_instance()?.clone();
        let partition = call.query.partition.map_or(PartitionId::FIRST, PartitionId);
        let before = broker.placement();

        let accepted = spawn_blocking(move || instance.accept_loss_of(partition)).await;
        let accepted = accepted.unwrap_or_else(|panic| Err(AcceptError::Salvage(panic.into())));
        if matches!(accepted, Err(AcceptError::NothingLost))
            && let Some(refused) = lost_elsewhere(partition, &deployment.require_instance()?.partitions())
        {
            return Err(refused);
        }

        let is_first = partition == PartitionId::FIRST;
        let accepted = match accepted {
            // No log is lost now, but an earlier loss left orphaned logs (logs of no partition), which are reattached
            // below.
            Err(AcceptError::NothingLost) if is_first && own_orphans(deployment) > 0 => None,
            accepted => accepted.map_err(refusal)?,
        };

        let (attached, attaching) = if is_first && accepted.is_none() {
            attach(broker, deployment.require_instance()?, &before).await
        } else {
            (Vec::new(), 0)
        };

        let dropped = accepted.iter().flat_map(|accepted| &accepted.dropped);
        let dropped: BTreeMap<_, _> = dropped
            .map(|(queue, count)| (queue.to_string(), *count))
            .collect();
        let detail = format!("dropped {}", dropped.values().sum::<u64>());
        let target = broker.is_partitioned().then(|| format!("partition {partition}"));
        let note = AuditNote {
            action: "redis.accept-loss",
            target: target.as_deref().unwrap_or_default(),
            detail: &detail,
        };

        // A failed audit write does not fail the request. The instance may need longer to resume than the write waits,
        // and the operator must still learn what was dropped.
        if audit.note(caller, note).await.is_err() {
            tracing::warn!(
                actor = caller.actor,
                "the accepted loss is missing from the audit log"
            );
        }

        // Record the loss for the findings only if no state was salvaged, because a salvaged state already contains
        // that record.
        if accepted.is_none() {
            record_loss(broker, partition).await;
        }

        Ok(AcceptedLoss {
            kept: accepted.map(|accepted| accepted.kept),
            dropped,
            attached,
            attaching: (attaching > 0).then_some(attaching),
        })
    }
}

async fn record_loss(broker: &Broker, partition: PartitionId) {
    let recorded = async {
        let broker = broker.in_partition(partition)?;
        broker.record_loss(LossCause::RedisLossAccepted).await
    };
    if let Err(error) = recorded.await {
        tracing::warn!(%error, "the accepted loss is missing from the findings");
    }
}

/// Counts the orphaned logs (logs that belong to no partition), except those of another deployment.
fn own_orphans(deployment: &Deployment) -> usize {
    let orphans = deployment.instance().into_iter().flat_map(Instance::orphan_logs);
    orphans.filter(|orphan| !orphan.is_foreign).count()
}

/// Requests that the orphaned logs are attached to the placement table, and waits for them.
///
/// Returns the partitions that have become ready, and the number that were still not ready at the deadline.
async fn attach(broker: &Broker, instance: &Instance, before: &Placement) -> (Vec<u32>, usize) {
    let until = Instant::now() + ATTACHED_WITHIN;
    instance.claim_orphans().await;

    loop {
        let unlisted = instance.awaited_logs();
        let table = broker.placement();
        let attaching = unlisted
            + table
                .partitions
                .values()
                .filter(|entry| entry.is_attaching())
                .count();

        if attaching == 0 || Instant::now() >= until {
            let gained = table
                .ids()
                .filter(|id| table.is_ready(*id) && !before.is_ready(*id));
            return (gained.map(|id| id.0).collect(), attaching);
        }
        pause().await;
    }
}

/// Returns an error that names the other partitions that have lost their logs, if there are any.
fn lost_elsewhere(asked: PartitionId, all: &[PartitionStatus]) -> Option<AdminAnswer> {
    let lost = all.iter().filter(|one| one.is_lost && one.id != asked);
    let lost: Vec<_> = lost.map(|one| format!("partition {}", one.id)).collect();
    let hint = format!("holdfast redis accept-loss --{}", lost.first()?);

    let cause = format!(
        "this call is for partition {asked}, but Redis has lost the log of {}",
        lost.join(" and ")
    );
    Some(conflict("conflict", REFUSED.to_owned(), cause, &hint))
}

fn refusal(error: AcceptError) -> AdminAnswer {
    let (status, code) = match error {
        AcceptError::NothingLost | AcceptError::Elsewhere(_) | AcceptError::NoState => {
            (StatusCode::CONFLICT, "conflict")
        }
        AcceptError::Store(_) | AcceptError::Salvage(_) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
    };

    let error = AdminError {
        code,
        message: REFUSED.to_owned(),
        cause: error.to_string(),
        hint: "`holdfast redis status` shows all instances".to_owned(),
        retryable: status.is_server_error(),
    };
    AdminAnswer::refused(status, &error)
}
