//! Salvages a partition after shared storage has lost its log: keeps the in-memory state, with every message whose
//! content can still be read.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use journal::{Journal, Replay};
use queue_core::{Command, Handle, HostChange, LossCause, MarkState, Partition, PayloadId, TransferStep};
use types::{LeaseToken, LogIndex, QueueId, QueueKey, Slot, TenantId};

use crate::handle::Broker;
use crate::offline::inspect::{messages, slots};
use crate::offline::rewrite::{DISCARD_MAX, entry_of, loss_report, new_history, write_whole};
use crate::store::{Contents, HeldContent, RecoveredPartition, StoredContent, recover, write_snapshot};

/// A callback that fetches missing contents by id from other partitions, as far as those still have them.
type ReadSpare<'a> = &'a dyn Fn(&BTreeSet<PayloadId>) -> io::Result<BTreeMap<PayloadId, Arc<[u8]>>>;

/// A salvaged state that does not depend on any lost data.
#[derive(Debug)]
pub struct Salvage {
    /// The index of the state's last entry.
    pub index: LogIndex,
    /// The stored segments that the state needs. Contents that were only in memory are in the snapshot itself.
    pub segments: Vec<u32>,
    /// The encoded snapshot of the state.
    pub snapshot: Vec<u8>,
    /// Number of messages that are kept.
    pub kept: u64,
    /// Number of messages that are dropped, by queue.
    pub dropped: BTreeMap<QueueKey, u64>,
}

impl Broker {
    /// Builds a [`Salvage`] without changing the broker's own state. `read` returns the stored bytes of a segment.
    /// Commit turns are blocked while the contents are checked.
    pub fn salvage(
        &self,
        read: &mut dyn FnMut(u32) -> io::Result<Vec<u8>>,
        spare: ReadSpare<'_>,
    ) -> io::Result<Salvage> {
        let guard = self.driver().between_turns();
        let (owner, journal) = guard
            .as_ref()
            .ok_or_else(|| io::Error::other("no state is loaded"))?
            .parts();

        let (state, contents) = owner.snapshot();
        let mut snapshot = Vec::new();
        let mut copy = recover();
        write_snapshot(owner.last_wall(), &state, &contents, &mut snapshot)?;
        copy.snapshot(owner.index(), &mut &*snapshot)
            .map_err(io::Error::other)?;

        let mut lost = BTreeMap::<QueueId, Vec<Handle>>::new();
        for (segment, contents) in by_segment(&copy) {
            let bytes = read(segment)?;
            let mut missing = Vec::new();
            for (slot, stored) in contents {
                let found = bytes
                    .get(stored.place.offset as usize..)
                    .and_then(|rest| rest.get(..stored.bytes as usize));
                if found.is_some_and(|found| stored.fits(found)) {
                    continue;
                }

                copy.contents.clear(slot, stored.bytes);
                let Some(payload) = copy.partition.payload(slot) else {
                    continue;
                };
                match in_memory(owner.contents(), journal, slot, stored) {
                    Some(content) => copy.contents.set(slot, content, None),
                    None => missing.push((slot, stored, payload)),
                }
            }

            let found = spare(&missing.iter().map(|(_, _, payload)| payload.id).collect())?;
            for (slot, stored, payload) in missing {
                let queue = payload.queue;
                let sequence = payload.sequence;
                let token = LeaseToken(0);
                match found.get(&payload.id).filter(|content| stored.fits(content)) {
                    Some(content) => copy.contents.set(slot, content.clone(), None),
                    None => lost.entry(queue).or_default().push(Handle {
                        queue,
                        slot,
                        sequence,
                        token,
                    }),
                }
            }
        }

        drop(guard);
        self.driver().handle().inbox().nudge();

        drop_damaged_copies(&mut copy, &mut lost)?;
        let dropped = discard(&mut copy, &lost)?;
        if let Some(report) = loss_report(&copy, LossCause::RedisLossAccepted) {
            apply(&mut copy, &report)?;
        }
        apply(&mut copy, &new_history(&*self.driver().handle().options().random))?;

        snapshot.clear();
        write_whole(&copy, &mut snapshot)?;
        Ok(Salvage {
            index: copy.index,
            segments: copy.contents.segments(),
            snapshot,
            kept: messages(&copy),
            dropped,
        })
    }
}

fn by_segment(state: &RecoveredPartition) -> BTreeMap<u32, Vec<(Slot, StoredContent)>> {
    let mut segments = BTreeMap::<_, Vec<_>>::new();
    for slot in slots(state) {
        let bytes = state.partition.content_bytes(slot);
        if let Some(stored) = bytes.and_then(|bytes| state.contents.stored(slot, bytes)) {
            segments
                .entry(stored.place.segment)
                .or_default()
                .push((slot, stored));
        }
    }
    segments
}

fn in_memory(
    contents: &Contents,
    journal: &dyn Journal,
    slot: Slot,
    stored: StoredContent,
) -> Option<Arc<[u8]>> {
    if let HeldContent::Memory(content) = contents.get(slot, stored.bytes) {
        return Some(content);
    }
    let mut content = vec![0; stored.bytes as usize];
    journal
        .segment(stored.place.segment)?
        .read_cached_at(&mut content, stored.place.offset.into())
        .ok()??;
    stored.fits(&content).then(|| content.into())
}

/// Drops this partition's copy of each account that is moving here and has lost a content. The source still has these
/// accounts intact, so the move restarts or is cancelled, and no data is lost. Also cancels any restore that has lost a
/// content.
fn drop_damaged_copies(
    state: &mut RecoveredPartition,
    lost: &mut BTreeMap<QueueId, Vec<Handle>>,
) -> io::Result<()> {
    for handle in lost.values().flatten() {
        if let Some(cancel) = cancel_restore(&state.partition, handle.slot) {
            apply(state, &cancel)?;
        }
    }

    let partition = &state.partition;
    let mut damaged = BTreeSet::<(TenantId, u64)>::new();
    for (queue, handles) in lost.iter_mut() {
        handles.retain(|handle| {
            let staged = partition.staged_account(handle.slot);
            let account = staged.or_else(|| partition.account_of_queue(*queue));
            let arriving = account.and_then(|account| {
                let mark = partition.marks().get(&account)?;
                matches!(mark.state, MarkState::Arriving | MarkState::Adopted)
                    .then_some((account, mark.epoch))
            });
            damaged.extend(arriving);
            arriving.is_none() && partition.payload(handle.slot).is_some()
        });
    }
    lost.retain(|_, handles| !handles.is_empty());

    damaged.into_iter().try_for_each(|(account, epoch)| {
        let step = TransferStep::Drop;
        apply(
            state,
            &Command::Host(Box::new(HostChange::Transfer { account, epoch, step })),
        )
    })
}

/// Returns the command that cancels an unfinished restore, if the slot holds a content that the restore has staged
/// (stored, but not yet attached to a queue).
pub(super) fn cancel_restore(partition: &Partition, slot: Slot) -> Option<Command> {
    let account = partition.staged_account(slot)?;
    let step = TransferStep::Drop;
    let MarkState::Restoring { id, .. } = partition.marks().get(&account)?.state else {
        return None;
    };
    Some(Command::Host(Box::new(HostChange::Restore { account, id, step })))
}

/// Removes messages from their queues, and returns their number by queue.
fn discard(
    state: &mut RecoveredPartition,
    lost: &BTreeMap<QueueId, Vec<Handle>>,
) -> io::Result<BTreeMap<QueueKey, u64>> {
    let mut dropped = BTreeMap::new();
    for (id, handles) in lost {
        dropped.extend(
            state
                .partition
                .queue(*id)
                .map(|queue| (queue.key().clone(), handles.len() as u64)),
        );
        for handles in handles.chunks(DISCARD_MAX) {
            let queue = *id;
            let handles = handles.to_vec();
            apply(state, &Command::Discard { queue, handles })?;
        }
    }
    Ok(dropped)
}

fn apply(state: &mut RecoveredPartition, command: &Command) -> io::Result<()> {
    let entry = entry_of(state, command);
    state
        .apply(state.index.next(), &entry, None)
        .map_err(io::Error::other)
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn an_arriving_account_that_has_lost_a_content_is_dropped_whole() {
        let mut state = recover();
        let account = TenantId::DEV;
        let epoch = 3;
        let level = queue_core::LEVEL;
        apply(&mut state, &Command::RaiseLevel { level }).unwrap();
        let content = |ordinal| {
            let index = LogIndex(9);
            (PayloadId { index, ordinal }, Arc::from(&b"body"[..]))
        };
        for step in [
            TransferStep::Begin,
            TransferStep::Contents(vec![content(0), content(1)]),
        ] {
            let change = HostChange::Transfer { account, epoch, step };
            apply(&mut state, &Command::Host(Box::new(change))).unwrap();
        }
        let payload = state.partition.payload(Slot(1)).unwrap();
        let handle = Handle {
            queue: payload.queue,
            slot: Slot(1),
            sequence: payload.sequence,
            token: LeaseToken(0),
        };
        let mut lost = BTreeMap::from([(payload.queue, vec![handle])]);
        drop_damaged_copies(&mut state, &mut lost).unwrap();
        assert!(lost.is_empty(), "no message is lost");
        assert_eq!(state.partition.marks()[&account].state, MarkState::Gone);
        assert!(slots(&state).all(|slot| state.partition.payload(slot).is_none()));
        state.partition.check_invariants();
    }
}
