//! The partition list of the API: each partition's owner, availability and usage.

use std::collections::BTreeMap;

use admin_model::deployment::partitions::{PartitionList, PartitionRow};
use instances::PartitionStatus;
use types::PartitionId;

use crate::accounts::account::{AccountStore, Load};
use crate::accounts::placement::Placements;
use crate::fanout::numbers;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::request_context::RequestContext;
use crate::state::deployment::Deployment;
use crate::state::following::NodeFreshness;

pub(crate) async fn partition_list(
    placements: &Placements,
    account_store: &AccountStore,
    deployment: &Deployment,
    context: &RequestContext,
    max_age: Option<u32>,
) -> Result<PartitionList, AdminAnswer> {
    let loads = account_store.loads(context, None, max_age).await?;
    let mut rows = match deployment.instance() {
        Some(instance) => instance.partitions().into_iter().map(row_of).collect::<Vec<_>>(),
        None => vec![only_partition(deployment)],
    };

    let mut residents = BTreeMap::<u32, Vec<Load>>::new();
    for resident in placements.residents(&context.caller, &loads) {
        residents
            .entry(resident.partition.0)
            .or_default()
            .push(resident.load.unwrap_or_default());
    }

    for row in &mut rows {
        let own = residents.remove(&row.partition).unwrap_or_default();
        row.accounts = own.len();
        if !loads.missing.contains(&PartitionId(row.partition)) {
            row.queues = Some(own.iter().map(|load| load.queues).sum());
            row.messages = Some(own.iter().map(|load| load.usage.messages).sum());
            row.bytes = Some(own.iter().map(|load| load.usage.stored_bytes()).sum());
        }
    }

    Ok(PartitionList {
        partitions: rows,
        missing_partitions: numbers(&loads.missing),
    })
}

/// Describes the partition of a single server or of a Raft cluster.
fn only_partition(deployment: &Deployment) -> PartitionRow {
    let reason = match deployment.freshness() {
        NodeFreshness::Ok => None,
        NodeFreshness::NoLeader => Some("no leader answers this node"),
        NodeFreshness::Behind => Some("this node is starting or behind the leader"),
    };
    PartitionRow {
        available: reason.is_none(),
        reason: reason.map(str::to_owned),
        ..PartitionRow::default()
    }
}

fn row_of(status: PartitionStatus) -> PartitionRow {
    PartitionRow {
        partition: status.id.0,
        available: status.is_available,
        reason: status.reason,
        owner: status.owner,
        standbys: status.standbys,
        shard: status.shard,
        redis_bytes: Some(status.redis_bytes),
        ..PartitionRow::default()
    }
}
