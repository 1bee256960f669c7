//! Restores an account, or some of its queues, from a backup. The steps are the same as on the target of a move, with
//! two differences:
//!
//! - The account is still served while the backup is staged (uploaded but not yet in use), so an interrupted restore
//!   does not lock clients out.
//! - Queues and contents get new ids, because the ids in the backup may have been reused or may come from another
//!   deployment.

use types::{LogIndex, QueueId, Slot, TenantId};

use crate::placement::host_state::INDEX_MAX;
use crate::rules::placement::staging::stage;
use crate::stored::account_image::AccountImage;
use crate::{
    Context, Mark, MarkState, Outcome, Partition, PayloadId, PlacementError, QueueError, TransferStep, legacy,
};

/// Starts a restore by reserving one log index for each content. Returns the first index, which is also the id of the
/// restore.
pub(in crate::commands) fn begin(
    partition: &mut Partition,
    context: Context,
    account: TenantId,
    contents: u32,
    after: LogIndex,
) -> Result<u64, QueueError> {
    require_served(partition, account)?;
    let last = context.index.max(after);
    if last > INDEX_MAX {
        return Err(PlacementError::Damaged.into());
    }

    let id = last.0 + 1;
    partition.hosting.root.base += id + u64::from(contents) - context.index.0;
    partition.discard_staged(account);
    let at = partition.clock;
    set_state(partition, account, MarkState::Restoring { id, contents, at });
    Ok(id)
}

pub(in crate::commands) fn step(
    partition: &mut Partition,
    context: Context,
    account: TenantId,
    asked: u64,
    step: &TransferStep,
) -> Result<Outcome, QueueError> {
    let (id, contents) = match partition.marks().get(&account).map(|mark| mark.state) {
        Some(MarkState::Restoring { id, contents, .. }) if id == asked => (id, contents),
        Some(_) | None => return Err(PlacementError::Stale.into()),
    };

    // Only `Adopt` requires an empty account, because the staging steps are also used to restore single queues into an
    // account that has data. Below feature level 23, every step except `Drop` requires an empty account.
    if matches!(step, TransferStep::Adopt { .. })
        || (*step != TransferStep::Drop && partition.level < legacy::LEVEL_23)
    {
        require_vacant(partition, account)?;
    } else if *step != TransferStep::Drop {
        require_served(partition, account)?;
    }

    let ordinal = partition.hosting.root.id_space << PayloadId::POSITION_BITS;
    let new_id = |place: u64| PayloadId {
        index: LogIndex(id + place),
        ordinal,
    };
    let at = partition.clock;
    let mut outcome = Outcome::Done;
    let next = match step {
        TransferStep::Contents(staged) => {
            if staged
                .iter()
                .any(|(place, _)| place.index.0 >= u64::from(contents))
            {
                return Err(PlacementError::Damaged.into());
            }
            stage(partition, context, account, staged, |place| new_id(place.index.0));
            MarkState::Restoring { id, contents, at }
        }
        TransferStep::State { offset, bytes } => {
            partition.hosting.pieces.insert((account, *offset), bytes.clone());
            MarkState::Restoring { id, contents, at }
        }
        TransferStep::Adopt { bytes } => {
            let (image, slots, last_queue) = renumbered_image(partition, account, *bytes, new_id)?;
            partition.catalog.set_last_id(last_queue);
            partition.catalog.forget_deleted(account);
            partition.adopt(image, slots, account);
            partition.begin_history(context);
            MarkState::Serving
        }
        TransferStep::Merge { bytes, queues } => {
            let (image, slots, last_queue) = renumbered_image(partition, account, *bytes, new_id)?;
            let queues = partition.check_merge(&image, queues, account)?;
            partition.catalog.set_last_id(last_queue);
            outcome = Outcome::Restored(Box::new(partition.merge(image, slots, queues, account)));
            partition.begin_history(context);
            MarkState::Serving
        }
        TransferStep::Drop => {
            partition.discard_staged(account);
            MarkState::Serving
        }
        TransferStep::Begin | TransferStep::Freeze | TransferStep::Open | TransferStep::OpenCopy { .. } => {
            return Err(PlacementError::NotAdopted.into());
        }
    };

    set_state(partition, account, next);
    Ok(outcome)
}

/// Decodes the uploaded account image and assigns new queue and content ids. Returns the image, the slot of each
/// content, and the last queue id assigned.
fn renumbered_image(
    partition: &Partition,
    account: TenantId,
    bytes: u64,
    new_id: impl Fn(u64) -> PayloadId,
) -> Result<(AccountImage, Vec<Slot>, QueueId), PlacementError> {
    let mut image = partition.staged_image(account, bytes)?;
    let last_queue = image.renumber_queues(partition.catalog.last_id());
    image.renumber_contents(new_id);
    let slots = partition.find_contents(&image, account);
    Ok((image, slots.ok_or(PlacementError::Damaged)?, last_queue))
}

fn require_served(partition: &Partition, account: TenantId) -> Result<(), QueueError> {
    if partition.serves(account) {
        Ok(())
    } else {
        Err(QueueError::Elsewhere)
    }
}

pub(super) fn require_vacant(partition: &Partition, account: TenantId) -> Result<(), QueueError> {
    require_served(partition, account)?;

    // Dropped messages do not count, because the restore keeps them.
    let (_, own) = partition.queues_and_topics(account);
    if own > 0 {
        Err(QueueError::TenantHasQueues)
    } else {
        Ok(())
    }
}

/// Sets the account's move or restore state in this partition. The epoch is kept, because only moves change the epoch.
fn set_state(partition: &mut Partition, account: TenantId, state: MarkState) {
    let hosting = &mut partition.hosting;
    let epoch = hosting.root.marks.get(&account).map_or(0, |mark| mark.epoch);
    hosting.root.marks.insert(
        account,
        Mark {
            epoch,
            state,
            has_stayed: true,
        },
    );
    hosting.is_used = true;
    hosting.recount();
}
