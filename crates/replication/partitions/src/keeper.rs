//! Background duties of a partition's owner, such as initializing the partition and moving accounts. Duties are always
//! derived from the current placement table, so a new owner continues them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker::{Broker, BrokerError};
use queue_core::{HostChange, MovePhase, PartitionEntry, Placement, PlacementChange, Quotas};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{debug, info};
use types::{PartitionId, TenantId};

use crate::attaching::{attach, place_paused_accounts};
use crate::copies::pause_second_copies;
use crate::mover::carry_out;
use crate::repair::reopen_accounts;

/// Interval at which the keeper checks which partitions this instance owns.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval at which the account quotas copied into a partition are compared with the originals in the first partition.
/// A quota change normally updates both at once, so this check only fixes a change that failed halfway.
const QUOTAS_EVERY: Duration = Duration::from_secs(5);
/// Interval between repair passes, which reconcile a partition with the placement table. The first pass runs as soon as
/// this instance owns the partition.
const REPAIR_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    Attach(PartitionId),
    Found(PartitionId),
    Quotas(PartitionId),
    Repair(PartitionId),
    Move(u64),
}

/// Performs the background duties of the partitions that this instance owns. Never returns. `log_of` maps a partition
/// that this instance holds to the id of that partition's log.
pub async fn keep(broker: Broker, log_of: impl Fn(PartitionId) -> Option<u128> + Send + Sync + 'static) {
    let log_of = Arc::new(log_of);
    let mut running = BTreeMap::<Duty, JoinHandle<()>>::new();
    loop {
        let placement = broker.placement();
        if placement.count() == 1 {
            broker.placement_changed(&placement).await;
            continue;
        }

        let owns = |id: &PartitionId| broker.in_partition(*id).is_ok_and(|partition| partition.leads());
        let owned = broker.held().into_iter().filter(owns);
        let due: Vec<_> = owned.flat_map(|id| duties(&placement, id)).collect();

        running.retain(|duty, task| {
            if !due.contains(duty) {
                task.abort();
                return false;
            }
            !task.is_finished()
        });

        for duty in due {
            let start = || {
                let broker = broker.clone();
                let log_of = log_of.clone();
                tokio::spawn(async move { perform(&broker, duty, &*log_of).await })
            };
            running.entry(duty).or_insert_with(start);
        }

        timeout(POLL_INTERVAL, broker.placement_changed(&placement))
            .await
            .ok();
    }
}

/// Returns the duties of a partition's owner. Only one account is copied at a time, to leave most of the shard's
/// capacity to clients.
fn duties(placement: &Placement, id: PartitionId) -> Vec<Duty> {
    if placement
        .partitions
        .get(&id)
        .is_some_and(PartitionEntry::is_attaching)
    {
        return vec![Duty::Attach(id)];
    }

    if !placement.is_ready(id) {
        return vec![Duty::Found(id)];
    }

    let mut duties = vec![Duty::Repair(id)];
    duties.extend((id != PartitionId::FIRST).then_some(Duty::Quotas(id)));
    let mut is_copying = false;
    for leaving in placement.moves.values().filter(|one| one.from == id) {
        let is_due = match leaving.phase {
            MovePhase::Copying => !std::mem::replace(&mut is_copying, true),
            MovePhase::Switched | MovePhase::Cancelling => true,
            MovePhase::Done | MovePhase::Cancelled => false,
        };
        duties.extend(is_due.then_some(Duty::Move(leaving.id)));
    }
    duties
}

async fn perform(broker: &Broker, duty: Duty, log_of: &(dyn Fn(PartitionId) -> Option<u128> + Sync)) {
    let (done, pause) = match duty {
        Duty::Attach(id) => (attach(broker, id).await, POLL_INTERVAL),
        Duty::Found(id) => (found_partition(broker, id, log_of).await, POLL_INTERVAL),
        Duty::Quotas(id) => (copy_quotas(broker, id).await, QUOTAS_EVERY),
        Duty::Repair(id) => (repair(broker, id).await, REPAIR_EVERY),
        Duty::Move(id) => return carry_out(broker, id).await,
    };

    let done =
        done.inspect_err(|reason| debug!(?duty, %reason, "a partition duty failed, and will be retried"));
    let pause = if done.is_ok() {
        pause
    } else {
        pause.min(QUOTAS_EVERY)
    };
    sleep_until(Instant::now() + pause).await;
}

/// Prepares a new partition, and then lets accounts be placed there.
async fn found_partition(
    broker: &Broker,
    partition: PartitionId,
    log_of: &(dyn Fn(PartitionId) -> Option<u128> + Sync),
) -> Result<(), BrokerError> {
    give_id_space(broker, partition).await?;
    let log = log_of(partition).ok_or(BrokerError::Recovering)?;
    info!(%partition, "founded a partition");
    broker
        .place(PlacementChange::Ready { partition, log })
        .await
        .map(drop)
}

/// Initializes a partition with its clock and its id space (the prefix that keeps its ids unique). Does nothing if the
/// partition already has them.
async fn give_id_space(broker: &Broker, partition: PartitionId) -> Result<(), BrokerError> {
    let id_space = broker
        .placement()
        .partitions
        .get(&partition)
        .map(|entry| entry.id_space);
    let (Some(id_space), Some(clock)) = (id_space, broker.time()) else {
        return Err(BrokerError::Recovering);
    };
    broker
        .host(partition, HostChange::Found { id_space, clock })
        .await
}

async fn repair(broker: &Broker, partition: PartitionId) -> Result<(), BrokerError> {
    let held = broker.in_partition(partition)?;

    // Initialize the partition again if its Redis has lost the whole log, including the first entry.
    if partition != PartitionId::FIRST
        && held.queues().await?.is_empty()
        && held.state().await?.id_space() == 0
    {
        broker.place(PlacementChange::RenewIdSpace { partition }).await?;
        give_id_space(broker, partition).await?;
    }

    // Wait first: an account that seems lost may be in a partition that is about to be attached.
    while broker.lacks_partitions() {
        sleep_until(Instant::now() + POLL_INTERVAL).await;
    }

    let placed = place_paused_accounts(broker, partition).await;
    let reopened = reopen_accounts(broker, partition).await;
    pause_second_copies(broker, partition)
        .await
        .and(reopened)
        .and(placed)
}

async fn copy_quotas(broker: &Broker, partition: PartitionId) -> Result<(), BrokerError> {
    if differing_quotas(broker, partition)?.is_empty() {
        return Ok(());
    }

    // Catch up first: the partition's copy of a quota may be newer than this instance's view of the original.
    broker.has_caught_up().await?;
    for (account, quotas) in differing_quotas(broker, partition)? {
        broker
            .host(partition, HostChange::Quotas { account, quotas })
            .await?;
    }
    Ok(())
}

/// Returns the accounts whose copied quotas in a partition differ from the originals, with the original quotas.
fn differing_quotas(
    broker: &Broker,
    partition: PartitionId,
) -> Result<BTreeMap<TenantId, Quotas>, BrokerError> {
    let first = broker.operations();
    let copies = broker.in_partition(partition)?.operations().copied_quotas;

    let limited = first
        .tenants
        .iter()
        .filter(|(_, tenant)| tenant.quotas != Quotas::default());
    let accounts = limited.map(|(account, _)| *account).chain(copies.keys().copied());

    let differing = accounts.filter_map(|account| {
        let quotas = first
            .tenants
            .get(&account)
            .map(|tenant| tenant.quotas)
            .unwrap_or_default();
        let is_copied = copies.get(&account).copied().unwrap_or_default() == quotas;
        (!is_copied && first.placement.home(account) == partition).then_some((account, quotas))
    });
    Ok(differing.collect())
}
