//! Host: initialises a partition, copies quotas to it, and applies the steps that move an account in or out.
//!
//! ```text
//! target  Begin -> Arriving -> Adopt -> Adopted -> OpenCopy -> Serving
//! source  Freeze -> Frozen -> Drop -> Gone, or Open -> Serving
//! ```

use std::sync::Arc;

use types::{LogIndex, QueueId, TenantId, Timestamp};

use super::restore;
use crate::placement::host_state::{ID_SPACE_MAX, QUEUE_NUMBER_BITS};
use crate::rules::placement::staging::stage;
use crate::{
    Context, Effect, HostChange, Mark, MarkState, Outcome, Partition, PlacementError, QueueError, Quotas,
    TransferStep, legacy,
};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    change: &HostChange,
) -> Result<Outcome, QueueError> {
    // Partitions exist from level 15 on, restores of accounts from 21, and restores of queues from 23.
    if partition.level < legacy::LEVEL_15
        || (partition.level < legacy::LEVEL_21 && change.is_recovery())
        || (partition.level < legacy::LEVEL_23 && change.restores_queues())
    {
        return Err(QueueError::LevelTooLow);
    }

    match change {
        HostChange::Found { id_space, clock } => partition.found(*id_space, *clock)?,
        HostChange::Quotas { .. } if !partition.is_founded() => return Err(PlacementError::NotReady.into()),
        HostChange::Quotas { account, quotas } => partition.copy_quotas(*account, *quotas),
        HostChange::Transfer { account, epoch, step } => {
            transfer(partition, context, *account, *epoch, step)?
        }
        HostChange::BeginRestore {
            account,
            contents,
            after,
        } => {
            restore::require_vacant(partition, *account)?;
            return restore::begin(partition, context, *account, *contents, *after).map(Outcome::Moved);
        }
        HostChange::BeginQueueRestore {
            account,
            contents,
            after,
        } => {
            return restore::begin(partition, context, *account, *contents, *after).map(Outcome::Moved);
        }
        HostChange::Restore { account, id, step } => {
            return restore::step(partition, context, *account, *id, step);
        }
    }
    Ok(Outcome::Done)
}

fn transfer(
    partition: &mut Partition,
    context: Context,
    account: TenantId,
    epoch: u64,
    step: &TransferStep,
) -> Result<(), PlacementError> {
    let before = partition.hosting.root.marks.get(&account).copied();
    if before.is_some_and(|mark| epoch < mark.epoch) {
        return Err(PlacementError::Stale);
    }

    let state = before.map(|mark| mark.state);
    let this_attempt = before.filter(|mark| mark.epoch == epoch).map(|mark| mark.state);
    let next = match (step, this_attempt) {
        (TransferStep::Begin, Some(MarkState::Arriving | MarkState::Adopted)) => return Ok(()),
        (TransferStep::Begin, Some(_)) => return Err(PlacementError::Stale),
        (TransferStep::Begin, None) => begin(partition, account, state)?,
        (TransferStep::Contents(contents), Some(MarkState::Arriving)) => {
            stage(partition, context, account, contents, |id| id);
            MarkState::Arriving
        }
        (TransferStep::State { offset, bytes }, Some(MarkState::Arriving)) => {
            partition.hosting.pieces.insert((account, *offset), bytes.clone());
            MarkState::Arriving
        }
        (TransferStep::Adopt { bytes }, Some(MarkState::Arriving)) => {
            partition.adopt_staged(account, *bytes, context.index)?;
            MarkState::Adopted
        }
        (TransferStep::Contents(_) | TransferStep::State { .. } | TransferStep::Adopt { .. }, found) => {
            let repeated = found.filter(|state| *state == MarkState::Adopted);
            repeated.ok_or(PlacementError::NotAdopted)?
        }
        (TransferStep::Merge { .. }, _) => return Err(PlacementError::NotAdopted),
        (TransferStep::Freeze, _) => freeze(state)?,
        (TransferStep::OpenCopy { since }, _) if before.is_none_or(|mark| mark.epoch < *since) => {
            return Err(PlacementError::NotAdopted);
        }
        (TransferStep::Open | TransferStep::OpenCopy { .. }, _) => open(partition, account, state)?,
        (TransferStep::Drop, _) => drop_account(partition, account),
    };

    // Moving the account aborts a restore that is in progress.
    if matches!(state, Some(MarkState::Restoring { .. })) {
        partition.discard_staged(account);
    }

    let mark = Mark {
        epoch,
        state: next,
        has_stayed: before.is_some_and(|mark| mark.has_stayed) || next != MarkState::Arriving,
    };
    let hosting = &mut partition.hosting;
    hosting.is_used = true;
    hosting.root.marks.insert(account, mark);
    hosting.root.last_index = LogIndex::max(hosting.root.last_index, context.index);
    hosting.recount();
    Ok(())
}

fn begin(
    partition: &mut Partition,
    account: TenantId,
    state: Option<MarkState>,
) -> Result<MarkState, PlacementError> {
    // Never overwrite a copy that has been served: it may hold acknowledged messages that no other copy has.
    if state != Some(MarkState::Adopted) && partition.has_account(account) {
        return Err(PlacementError::AlreadyServed);
    }
    clear(partition, account);
    Ok(MarkState::Arriving)
}

const fn freeze(state: Option<MarkState>) -> Result<MarkState, PlacementError> {
    match state {
        None | Some(MarkState::Serving | MarkState::Restoring { .. } | MarkState::Frozen) => {
            Ok(MarkState::Frozen)
        }
        Some(MarkState::Arriving | MarkState::Adopted | MarkState::Gone) => Err(PlacementError::NotAdopted),
    }
}

fn open(
    partition: &mut Partition,
    account: TenantId,
    state: Option<MarkState>,
) -> Result<MarkState, PlacementError> {
    let is_whole = match state {
        Some(MarkState::Serving | MarkState::Restoring { .. } | MarkState::Frozen | MarkState::Adopted) => {
            true
        }
        Some(MarkState::Arriving | MarkState::Gone) => false,
        // The partition has no record of the move, so its log may have lost the whole move. Require existing data, so
        // that the partition does not serve an empty account.
        None => partition.has_account(account),
    };
    if !is_whole {
        return Err(PlacementError::NotAdopted);
    }

    for id in queues_of(partition, account) {
        if partition.has_available(id) {
            partition.effects.push(Effect::Available(id));
        }
    }
    Ok(MarkState::Serving)
}

fn drop_account(partition: &mut Partition, account: TenantId) -> MarkState {
    clear(partition, account);
    if partition.operations.copied_quotas.contains_key(&account) {
        partition.copy_quotas(account, Quotas::default());
    }
    MarkState::Gone
}

/// Removes all data of an account from the partition, including staged data (received for an unfinished move or
/// restore). The slots and job rows of the account's queues are reclaimed incrementally.
fn clear(partition: &mut Partition, account: TenantId) {
    partition.discard_staged(account);
    let topics = partition.topics().filter(|topic| topic.key.tenant == account);
    for topic in topics.cloned().collect::<Vec<_>>() {
        partition.remove_topic(&topic);
    }
    for id in queues_of(partition, account) {
        partition.remove_queue(id);
        partition.hosting.root.departed.insert(id, account);
    }
    partition.catalog.forget_deleted(account);
}

fn queues_of(partition: &Partition, account: TenantId) -> Vec<QueueId> {
    let own = partition
        .queues
        .values()
        .filter(|queue| queue.key().tenant == account);
    own.map(|queue| queue.id()).collect()
}

impl Partition {
    /// Initialises a new partition: assigns its id space (the prefix of its queue and content ids), and advances its
    /// clock to at least `clock`.
    pub(crate) fn found(&mut self, id_space: u32, clock: Timestamp) -> Result<(), PlacementError> {
        if !(1..=ID_SPACE_MAX).contains(&id_space) {
            return Err(PlacementError::NoSuchPartition);
        }
        if self.hosting.root.id_space == id_space {
            return Ok(());
        }

        // Reject a partition that has already issued queue ids, or that is the first partition. Existing account marks
        // (move records) are allowed, because a partition whose log was lost can receive the last step of a move before
        // being initialised again.
        if self.catalog.last_id() != QueueId(0) || self.operations.placement.count() > 1 {
            return Err(PlacementError::Changed);
        }

        self.hosting.is_used = true;
        self.hosting.root.id_space = id_space;
        self.catalog
            .set_last_id(QueueId(u64::from(id_space) << QUEUE_NUMBER_BITS));
        self.clock = self.clock.max(clock);
        Ok(())
    }

    /// Stores a copy of an account's quotas in a partition other than the first.
    pub(crate) fn copy_quotas(&mut self, account: TenantId, quotas: Quotas) {
        let copies = Arc::make_mut(&mut self.operations.copied_quotas);
        if quotas == Quotas::default() {
            copies.remove(&account);
        } else {
            copies.insert(account, quotas);
        };
        self.note_holds_of(account);
        self.accounts.set_quotas(account, quotas);
    }
}
