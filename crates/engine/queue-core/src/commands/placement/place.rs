//! Place: changes the placement table, which maps accounts to partitions and is stored in the first partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use types::{PartitionId, TenantId, WallTime};

use super::attach;
use crate::placement::host_state::ID_SPACE_MAX;
use crate::placement::table::{ENDED_MOVES_MAX, EPOCH_MAX};
use crate::{
    AccountMove, Context, MovePhase, Outcome, PARTITIONS_MAX, Partition, PartitionEntry, Placement,
    PlacementChange, PlacementError, QueueError, legacy,
};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    change: &PlacementChange,
) -> Result<Outcome, QueueError> {
    // Partitions exist from level 15 on, and can be attached and renewed from 21.
    if partition.level < legacy::LEVEL_15 || (partition.level < legacy::LEVEL_21 && change.is_recovery()) {
        return Err(QueueError::LevelTooLow);
    }
    if partition.is_founded() {
        return Err(PlacementError::NoSuchPartition.into());
    }

    // Readers share the table, so it must be copied anyway. Working on the copy also means that a rejected change has
    // no effect.
    let mut table = Placement::clone(&partition.operations.placement);
    let number = change_table(partition, &mut table, change, context.wall)?;
    if table != *partition.operations.placement {
        partition.operations.placement = Arc::new(table);
        partition.hosting.is_used = true;
    }

    Ok(number.map_or(Outcome::Done, Outcome::Moved))
}

/// Applies the change to `table`. Returns the resulting move epoch or partition number, if the change has one.
fn change_table(
    partition: &mut Partition,
    table: &mut Placement,
    change: &PlacementChange,
    now: WallTime,
) -> Result<Option<u64>, PlacementError> {
    match change {
        PlacementChange::AddPartitions { known, .. } if *known as usize != table.count() => {
            Err(PlacementError::Changed)
        }
        PlacementChange::AddPartitions { tags, .. } => table.add_partitions(tags, now).map(|()| None),
        PlacementChange::Ready { partition, log } => {
            let entry = table.partitions.get_mut(partition);
            entry
                .ok_or(PlacementError::NoSuchPartition)?
                .log
                .get_or_insert(*log);
            Ok(None)
        }
        PlacementChange::Place { account, avoid } => {
            Ok(Some(place(partition, table, *account, avoid).0.into()))
        }
        PlacementChange::StartMove { account, to } => start(table, *account, *to, now).map(Some),
        PlacementChange::Attempt { id } => {
            table.move_in(*id, MovePhase::Copying, None)?.copied_bytes = 0;
            table.enter_phase(*id, MovePhase::Copying).map(Some)
        }
        PlacementChange::Progress {
            id,
            epoch,
            copied_bytes,
            total_bytes,
        } => {
            let one = table.move_in(*id, MovePhase::Copying, Some(*epoch))?;
            one.copied_bytes = *copied_bytes;
            one.total_bytes = *total_bytes;
            Ok(None)
        }
        PlacementChange::Switch { id, epoch } => {
            table.move_in(*id, MovePhase::Copying, Some(*epoch))?.copy_epoch = *epoch;
            table.enter_phase(*id, MovePhase::Switched).map(Some)
        }
        PlacementChange::Cancel { id, reason } => cancel(table, *id, reason.clone()),
        PlacementChange::Revert { id, epoch, reason } => {
            table.move_in(*id, MovePhase::Switched, Some(*epoch))?.reason = Some(reason.clone());
            table.enter_phase(*id, MovePhase::Cancelling).map(Some)
        }
        PlacementChange::Finish {
            id,
            epoch,
            pause_millis,
        } => finish(table, (*id, *epoch), *pause_millis, now).map(|()| None),
        PlacementChange::Recover { known, .. } if *known != table.epoch => Err(PlacementError::Changed),
        PlacementChange::Recover {
            account, home, epoch, ..
        } => recover(table, *account, (*home, *epoch), now).map(|()| None),
        PlacementChange::Attach { logs } => attach::begin(partition, table, logs, now).map(|()| None),
        PlacementChange::Attached {
            partition: id,
            id_space,
            used,
            accounts,
            moved,
        } => attach::finish(partition, table, (*id, *id_space), *used, accounts, moved).map(|()| None),
        PlacementChange::RenewIdSpace { partition } => attach::renew(table, *partition).map(|()| None),
    }
}

/// Returns the home partition of an account, choosing a partition if necessary, and records the home in the table.
fn place(
    partition: &Partition,
    table: &mut Placement,
    account: TenantId,
    avoid: &[PartitionId],
) -> PartitionId {
    let home = match table.accounts.get(&account) {
        Some(home) => *home,
        None if partition.has_account(account) => PartitionId::FIRST,
        None => emptiest(partition, table, avoid),
    };
    table.accounts.insert(account, home);
    home
}

/// Returns the ready partition with the fewest accounts, skipping the partitions in `avoid`. Falls back to the first
/// partition.
fn emptiest(partition: &Partition, table: &Placement, avoid: &[PartitionId]) -> PartitionId {
    let mut counts: BTreeMap<PartitionId, u64> = BTreeMap::new();
    let is_unlisted =
        |account: &TenantId| !table.accounts.contains_key(account) && partition.has_account(*account);
    let unlisted = partition
        .holders()
        .filter(is_unlisted)
        .map(|_| PartitionId::FIRST);
    for home in table.accounts.values().copied().chain(unlisted) {
        *counts.entry(home).or_default() += 1;
    }

    let usable = table
        .ids()
        .filter(|id| table.is_ready(*id) && !avoid.contains(id));
    let emptiest = usable.min_by_key(|id| counts.get(id).copied().unwrap_or_default());
    emptiest.unwrap_or(PartitionId::FIRST)
}

fn start(
    table: &mut Placement,
    account: TenantId,
    to: PartitionId,
    now: WallTime,
) -> Result<u64, PlacementError> {
    let from = table.home(account);
    if !table.has(to) {
        return Err(PlacementError::NoSuchPartition);
    }
    if table.running_move(account).is_some() {
        return Err(PlacementError::MoveRunning);
    }
    if from == to {
        return Err(PlacementError::AlreadyThere);
    }
    if !table.is_ready(to) {
        return Err(PlacementError::NotReady);
    }

    let id = table.epoch + 1;
    let started = AccountMove {
        id,
        account,
        from,
        to,
        phase: MovePhase::Copying,
        epoch: id,
        copy_epoch: 0,
        started: now,
        ended: None,
        copied_bytes: 0,
        total_bytes: 0,
        pause_millis: None,
        reason: None,
    };
    table.moves.insert(id, started);
    table.enter_phase(id, MovePhase::Copying)
}

fn cancel(table: &mut Placement, id: u64, reason: Option<Box<str>>) -> Result<Option<u64>, PlacementError> {
    let one = table.moves.get_mut(&id).ok_or(PlacementError::NoSuchMove)?;
    match one.phase {
        MovePhase::Copying => {
            one.reason = reason;
            table.enter_phase(id, MovePhase::Cancelling).map(Some)
        }
        MovePhase::Cancelling | MovePhase::Cancelled => Ok(None),
        MovePhase::Switched | MovePhase::Done => Err(PlacementError::TooLate),
    }
}

fn finish(
    table: &mut Placement,
    (id, epoch): (u64, u64),
    pause_millis: Option<u64>,
    now: WallTime,
) -> Result<(), PlacementError> {
    let one = table.moves.get_mut(&id).ok_or(PlacementError::NoSuchMove)?;
    if one.epoch != epoch {
        return Err(PlacementError::Changed);
    }
    one.phase = match one.phase {
        MovePhase::Copying => return Err(PlacementError::Changed),
        MovePhase::Switched => MovePhase::Done,
        MovePhase::Cancelling => MovePhase::Cancelled,
        MovePhase::Done | MovePhase::Cancelled => return Ok(()),
    };

    one.ended = Some(now);
    one.pause_millis = pause_millis;

    // Prune the oldest ended moves. Always keep the move that just ended, even if the wall clock went backwards.
    let others = table.moves.values().filter(|other| other.id != id);
    let ended: BTreeSet<_> = others
        .filter_map(|other| Some((other.ended?, other.id)))
        .collect();
    for (_, old) in ended.into_iter().rev().skip(ENDED_MOVES_MAX - 1) {
        table.moves.remove(&old);
    }
    Ok(())
}

fn recover(
    table: &mut Placement,
    account: TenantId,
    (home, epoch): (PartitionId, u64),
    now: WallTime,
) -> Result<(), PlacementError> {
    if !table.is_ready(home) {
        return Err(PlacementError::NoSuchPartition);
    }
    if epoch > EPOCH_MAX {
        return Err(PlacementError::Changed);
    }

    table.epoch = table.epoch.max(epoch) + 1;
    let from = table.home(account);
    let running = table.running_move(account).map(|one| (one.id, one.phase));
    if from == home {
        return running.map_or(Ok(()), |(id, phase)| table.enter_phase(id, phase).map(drop));
    }

    let id = running.map_or_else(|| start(table, account, home, now), |(id, _)| Ok(id))?;
    let one = table.moves.get_mut(&id).ok_or(PlacementError::NoSuchMove)?;
    one.from = from;
    one.to = home;
    one.copy_epoch = 0;
    one.reason = None;
    table.enter_phase(id, MovePhase::Switched).map(drop)
}

impl Placement {
    /// Adds one partition per Redis key tag in `tags`, each with a new id space (id prefix).
    pub(crate) fn add_partitions(&mut self, tags: &[u32], now: WallTime) -> Result<(), PlacementError> {
        let spaces_left = ID_SPACE_MAX.saturating_sub(self.id_spaces) as usize;
        if self.count() + tags.len() > PARTITIONS_MAX || tags.len() > spaces_left {
            return Err(PlacementError::TooManyPartitions);
        }

        let mut used: BTreeSet<_> = self.partitions.values().map(|entry| entry.tag).collect();
        for &tag in tags {
            if tag == 0 || !used.insert(tag) {
                return Err(PlacementError::Changed);
            }
            self.id_spaces += 1;
            let entry = PartitionEntry {
                tag,
                id_space: self.id_spaces,
                log: None,
                created: now,
            };
            self.partitions.insert(self.next_id(), entry);
        }
        Ok(())
    }

    /// Returns the account move `id`, or an error unless the move is in `phase` and matches `epoch` (if given).
    fn move_in(
        &mut self,
        id: u64,
        phase: MovePhase,
        epoch: Option<u64>,
    ) -> Result<&mut AccountMove, PlacementError> {
        let one = self.moves.get_mut(&id).ok_or(PlacementError::NoSuchMove)?;
        if one.phase == phase && epoch.is_none_or(|epoch| epoch == one.epoch) {
            Ok(one)
        } else {
            Err(PlacementError::Changed)
        }
    }

    /// Sets the phase of a running move, and returns the move's new epoch. The account's home becomes the target
    /// partition in the `Switched` phase, and the source partition in other phases.
    fn enter_phase(&mut self, id: u64, phase: MovePhase) -> Result<u64, PlacementError> {
        let one = self.moves.get_mut(&id).ok_or(PlacementError::NoSuchMove)?;
        self.epoch += 1;
        one.phase = phase;
        one.epoch = self.epoch;

        let home = if phase == MovePhase::Switched {
            one.to
        } else {
            one.from
        };
        self.accounts.insert(one.account, home);
        Ok(self.epoch)
    }
}
