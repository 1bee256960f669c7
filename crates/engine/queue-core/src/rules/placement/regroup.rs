//! Redistributes the accounts of a backup over a different number of partitions. This runs offline, and moves accounts
//! in the same way as a live move.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use types::{LogIndex, PartitionId, TenantId, WallTime};

use crate::stored::account_image::{AccountImage, SnapshotSubset};
use crate::{MarkState, Operations, Partition, PartitionSnapshot, Placement, PlacementError, Sites, legacy};

/// The error returned when the states of a backup cannot be regrouped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RegroupError {
    /// The placement table lists a partition whose state is not in the backup.
    #[error("the state of partition {0} is missing")]
    MissingPartition(PartitionId),
    /// The home partition of an account has dropped the account, or has not adopted it yet.
    #[error("partition {partition} does not hold account {account}, which was moving")]
    MissingAccount {
        /// The account.
        account: TenantId,
        /// The account's home partition.
        partition: PartitionId,
    },
    /// The state of a partition is inconsistent, or shares a queue id with another partition.
    #[error("the state of partition {0} does not fit the others")]
    Damaged(PartitionId),
    /// The layout has too many partitions, or a tag that is 0 or repeated.
    #[error("the new partitions cannot be added: {0}")]
    Layout(#[from] PlacementError),
}

/// Redistributes the accounts of `parts` over `1 + layout.len()` partitions. Returns the index after which all new logs
/// must continue, and the new states.
///
/// - `parts` holds the last log index and the state of each ready partition.
/// - `layout` holds the tag and log id of each new partition after the first.
/// - `sites` describes the capacity of the new partitions. Without it, all partitions have free space.
///
/// Each account is taken from its home partition. Copies in other partitions and all records of moves are dropped.
/// Contents keep their ids.
pub fn regroup(
    mut parts: BTreeMap<PartitionId, (LogIndex, Partition)>,
    layout: &[(u32, u128)],
    sites: Option<Sites>,
    now: WallTime,
) -> Result<(LogIndex, Vec<Partition>), RegroupError> {
    let missing = RegroupError::MissingPartition(PartitionId::FIRST);
    let (_, first) = parts.get(&PartitionId::FIRST).ok_or(missing)?;
    if layout.is_empty() && !first.hosting.is_used {
        let (last, first) = parts.remove(&PartitionId::FIRST).ok_or(missing)?;
        return Ok((last, vec![first]));
    }

    let old = first.operations.placement.clone();
    let accounts = accounts_of(&parts, &old)?;
    let mut table = new_table(&parts, &old, layout, now)?;
    let homes = spread(&accounts, &table, sites);
    if !layout.is_empty() {
        table.accounts = homes.clone();
    }

    let indexes = parts.values().map(|(last, part)| last.0 + part.hosting.root.base);
    let last = LogIndex(indexes.max().unwrap_or_default());
    let mut targets = empty_partitions(&parts, table, last, now)?;

    for (source, (entry, mut part)) in parts {
        // An account image always follows the rules of level 15 or later, at which partitions began.
        part.raise_level(legacy::LEVEL_15, entry);
        let state = part.snapshot();
        drop(part);
        let own = homes.iter().filter(|(account, _)| old.home(**account) == source);
        for target in own.map(|(_, target)| *target).collect::<BTreeSet<_>>() {
            let is_wanted = |account| old.home(account) == source && homes.get(&account) == Some(&target);
            copy(&state, &is_wanted, &mut targets[target.0 as usize]).ok_or(RegroupError::Damaged(source))?;
        }
    }
    Ok((last, targets))
}

/// Returns the size in bytes of each account that is listed in the table or has data in its home partition.
fn accounts_of(
    parts: &BTreeMap<PartitionId, (LogIndex, Partition)>,
    table: &Placement,
) -> Result<BTreeMap<TenantId, u64>, RegroupError> {
    let mut accounts: BTreeMap<_, _> = table.accounts.keys().map(|account| (*account, 0)).collect();
    for partition in table.ids().filter(|id| table.is_ready(*id)) {
        let (_, part) = parts
            .get(&partition)
            .ok_or(RegroupError::MissingPartition(partition))?;
        for (&account, mark) in part.marks() {
            if table.home(account) == partition && matches!(mark.state, MarkState::Arriving | MarkState::Gone)
            {
                return Err(RegroupError::MissingAccount { account, partition });
            }
        }

        let is_own = |account: &TenantId| table.home(*account) == partition && part.has_account(*account);
        let own = part.holders().filter(is_own);
        accounts.extend(own.map(|account| (account, part.held(account).bytes)));
    }
    Ok(accounts)
}

/// Builds the placement table of the new partitions, without accounts. The partitions get new id spaces (id prefixes),
/// because existing queue ids still use the old prefixes.
fn new_table(
    parts: &BTreeMap<PartitionId, (LogIndex, Partition)>,
    old: &Placement,
    layout: &[(u32, u128)],
    now: WallTime,
) -> Result<Placement, PlacementError> {
    let spaces = parts.values().map(|(_, part)| part.hosting.root.id_space);
    let mut table = Placement {
        epoch: old.epoch,
        id_spaces: spaces.fold(old.id_spaces, u32::max),
        ..Placement::default()
    };
    table.add_partitions(&layout.iter().map(|(tag, _)| *tag).collect::<Vec<_>>(), now)?;
    for (entry, (_, log)) in table.partitions.values_mut().zip(layout) {
        entry.log = Some(*log);
    }
    Ok(table)
}

/// Assigns each account to the most suitable partition, starting with the largest account.
fn spread(
    accounts: &BTreeMap<TenantId, u64>,
    table: &Placement,
    sites: Option<Sites>,
) -> BTreeMap<TenantId, PartitionId> {
    let mut sites = sites.unwrap_or_else(|| {
        let mut sites = Sites::default();
        sites.add_shard(None, table.ids());
        sites
    });

    let mut homes = BTreeMap::new();
    let by_size: BTreeSet<_> = accounts
        .iter()
        .map(|(account, bytes)| (Reverse(*bytes), *account))
        .collect();
    for (Reverse(bytes), account) in by_size {
        let id = sites.choose(bytes).map_or(PartitionId::FIRST, |(id, _)| id);
        sites.arrive(id, bytes);
        homes.insert(account, id);
    }
    homes
}

/// Creates the partitions of `table`, without queues or topics. The first partition inherits the deployment-wide state
/// of the old first partition.
fn empty_partitions(
    parts: &BTreeMap<PartitionId, (LogIndex, Partition)>,
    table: Placement,
    last: LogIndex,
    now: WallTime,
) -> Result<Vec<Partition>, PlacementError> {
    let (_, old) = &parts[&PartitionId::FIRST];
    let clock = parts
        .values()
        .map(|(_, part)| part.clock)
        .max()
        .unwrap_or_default();
    let empty = |_| {
        let mut partition = Partition {
            clock,
            wall: now,
            in_flight_max: old.in_flight_max,
            ..Partition::default()
        };
        // Partitions exist from level 15 on.
        partition.raise_level(old.level.max(legacy::LEVEL_15), last);
        partition.operations.dropped_seconds = old.operations.dropped_seconds;
        partition
    };

    let mut partitions: Vec<_> = table.ids().map(empty).collect();
    for (partition, entry) in partitions[1..].iter_mut().zip(table.partitions.values()) {
        partition.found(entry.id_space, clock)?;
    }

    for (account, tenant) in old.operations.tenants.iter() {
        partitions[0].accounts.set_quotas(*account, tenant.quotas);
        let home = table.home(*account);
        if home != PartitionId::FIRST {
            partitions[home.0 as usize].copy_quotas(*account, tenant.quotas);
        }
    }

    let first = &mut partitions[0];
    first.hosting.is_used = true;
    first.catalog.set_last_id(old.catalog.last_id());
    first.seal_keys.clone_from(&old.seal_keys);
    first.topics.root = old.topics.root.clone();
    first.operations = Operations {
        placement: Arc::new(table),
        ..old.operations.clone()
    };

    // The states were captured at different times, so the first partition may lack a data key that another partition
    // has.
    for partition in &mut partitions {
        let keys = parts
            .values()
            .flat_map(|(_, part)| part.operations.sealing.data_keys.values());
        Arc::make_mut(&mut partition.operations.sealing).merge(keys);
    }
    Ok(partitions)
}

/// Copies the wanted accounts of `state` into `target`. Returns `None` if the accounts are damaged or their queue ids
/// are in use there.
fn copy(
    state: &PartitionSnapshot,
    is_wanted: &dyn Fn(TenantId) -> bool,
    target: &mut Partition,
) -> Option<()> {
    // No other account is arriving, so the contents of all these accounts can be staged under an arbitrary account id.
    let staged_for = TenantId::DEV;
    let cut = SnapshotSubset::new(state, is_wanted);
    let image = AccountImage::read(vec![&cut.to_bytes()], 0, target.in_flight_max()).ok()?;

    for (_, id, bytes) in cut.contents() {
        target.stage(staged_for, id, bytes);
    }
    let slots = target.find_contents(&image, staged_for)?;
    target.adopt(image, slots, staged_for);
    // Discard the effects, because no receive is waiting offline.
    target.end_change();
    Some(())
}
