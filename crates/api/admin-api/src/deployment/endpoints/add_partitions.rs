//! `POST /api/v1/partitions`.

use std::ops::Range;
use std::time::{Duration, Instant};

pub(crate) use admin_model::deployment::partitions::AddPartitions;
use admin_model::deployment::partitions::PartitionList;
use broker::{Broker, BrokerError};
use instances::Instance;
use queue_core::{PARTITIONS_MAX, PlacementChange};
use tokio::task::spawn_blocking;
use types::PartitionId;

use crate::accounts::account::AccountStore;
use crate::accounts::placement::Placements;
use crate::deployment::partition_list::partition_list;
use crate::fanout::pause;
use crate::protocol::refusals::{conflict, invalid, refused};
use crate::routing::endpoint::{AdminAnswer, AdminError, Call, Endpoint, StatusCode};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::deployment::Deployment;

/// Maximum time to wait for the new partitions to become available. The clients' timeout is slightly longer.
const AVAILABLE_WITHIN: Duration = Duration::from_secs(25);
const REFUSED: &str = "no partition was added";
const CHECK_HINT: &str = "check before you add more: holdfast partition list";

impl Endpoint for AddPartitions {
    const SUMMARY: &'static str = "Adds partitions, and waits until they are available";
    type Services = (Placements, AccountStore, AuditLog, Broker, Deployment);

    async fn run(
        (placements, account_store, audit, broker, deployment): &Self::Services,
        call: Call<Self>,
    ) -> Result<PartitionList, AdminAnswer> {
        let context = &call.context;
        let instance = placements.partitionable(REFUSED)?.clone();
        if broker.lacks_partitions() {
            let cause = "partitions that partition 0 had lost are being attached".to_owned();
            return Err(unavailable(REFUSED, cause, CHECK_HINT, true));
        }

        let table = broker.placement();
        let count = call.body.count;
        let known = table.count();
        let next = table.next_id().0 as usize;
        if count == 0 || count > PARTITIONS_MAX - known {
            let cause = format!(
                "count must be at least 1, and there can be at most {PARTITIONS_MAX} partitions; there are {known}"
            );
            return Err(invalid(REFUSED, cause, r#"send {"count": 1}"#));
        }

        let tags = choose_tags(instance, count).await?;
        let change = PlacementChange::AddPartitions {
            known: known as u32,
            tags,
        };
        broker.place(change).await.map_err(|error| {
            if error == BrokerError::Unknown {
                unavailable(
                    "the partitions may have been added",
                    error.to_string(),
                    CHECK_HINT,
                    false,
                )
            } else {
                refused(&error)
            }
        })?;

        // The partitions now exist, so later errors are not retryable: a retry would add more partitions.
        let unfinished = |cause: String| {
            unavailable(
                "the partitions were added, but cannot be shown",
                cause,
                CHECK_HINT,
                false,
            )
        };
        let note = AuditNote {
            action: "partition.add",
            target: "",
            detail: &format!("{count} added to {known}"),
        };
        audit
            .note(&context.caller, note)
            .await
            .map_err(|refusal| unfinished(refusal.cause()))?;

        let until = Instant::now() + AVAILABLE_WITHIN;
        while let Some(cause) = unavailable_reason(broker, deployment, next..next + count) {
            if Instant::now() >= until {
                let message = "the partitions were added, but are not available yet";
                return Err(unavailable(message, cause, CHECK_HINT, false));
            }
            pause().await;
        }

        partition_list(placements, account_store, deployment, context, None)
            .await
            .map_err(|refusal| unfinished(refusal.cause()))
    }
}

/// Returns the hash tags for `count` new partitions. Fails if one of their shards could lose acknowledged messages.
async fn choose_tags(instance: Instance, count: usize) -> Result<Vec<u32>, AdminAnswer> {
    let choose = move || -> Result<_, String> {
        let tags = instance.new_tags(count)?;
        let weakness = instance.find_weak_shard(&tags)?;
        Ok((tags, weakness))
    };

    let chosen = spawn_blocking(choose).await;
    match chosen.unwrap_or_else(|panic| Err(panic.to_string())) {
        Ok((tags, None)) => Ok(tags),
        Ok((_, Some(cause))) => Err(conflict(
            "precondition",
            REFUSED.to_owned(),
            cause,
            "fix that shard, and add the partitions again",
        )),
        Err(cause) => Err(unavailable(
            REFUSED,
            cause,
            "check Redis: holdfast redis status",
            true,
        )),
    }
}

/// Returns the reason why one of these partitions is unavailable, or `None` if all are available.
fn unavailable_reason(broker: &Broker, deployment: &Deployment, numbers: Range<usize>) -> Option<String> {
    let placement = broker.placement();
    let all = deployment.instance()?.partitions();

    numbers.map(|number| PartitionId(number as u32)).find_map(|id| {
        let status = all.iter().find(|status| status.id == id);
        let is_available = placement.is_ready(id) && status.is_some_and(|status| status.is_available);
        let reason = status.and_then(|status| status.reason.as_deref());
        (!is_available).then(|| format!("partition {id}: {}", reason.unwrap_or("it is being set up")))
    })
}

fn unavailable(message: &str, cause: String, hint: &str, retryable: bool) -> AdminAnswer {
    let error = AdminError {
        code: "unavailable",
        message: message.to_owned(),
        cause,
        hint: hint.to_owned(),
        retryable,
    };
    AdminAnswer::refused(StatusCode::SERVICE_UNAVAILABLE, &error)
}
