//! One of several partitions, with the contents that an owner stores, and the steps of a move between two
//! partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use queue_core::{
    Applied, Command, Context, Effect, HostChange, Outcome, Partition, PayloadId, QueueError, TransferStep,
    legacy,
};
use types::{LogIndex, Slot, TenantId, Timestamp, WallTime};

use crate::runner::{restored, through_bytes};

pub(crate) const WALL_MILLIS: u64 = 1_700_000_000_000;

pub(crate) struct Host {
    pub(crate) partition: Partition,
    /// Another instance, which applies the same commands and never restarts.
    twin: Partition,
    pub(crate) contents: BTreeMap<Slot, Arc<[u8]>>,
    /// Milliseconds since the test began.
    pub(crate) now: u64,
    /// Milliseconds by which the wall clock is ahead, or behind if negative.
    pub(crate) wall_error_millis: i64,
    /// Value of the state clock when the test began.
    origin: u64,
    pub(crate) index: u64,
}

pub(crate) fn account(number: u64) -> TenantId {
    format!("{number:012}").parse().unwrap()
}

impl Host {
    /// Returns a partition with `id_space`. The first partition has id space 0.
    pub(crate) fn new(id_space: u32, origin: u64) -> Self {
        let mut host = Self::of(Partition::default(), origin, 0);
        host.ask(&Command::RaiseLevel {
            level: legacy::LEVEL_15,
        })
        .unwrap();
        if id_space > 0 {
            let clock = Timestamp::from_millis(origin);
            host.change(HostChange::Found { id_space, clock }).unwrap();
        }
        host
    }

    /// Continues from an existing state, after the entry at `index`.
    pub(crate) fn of(partition: Partition, origin: u64, index: u64) -> Self {
        Self {
            twin: restored(&partition),
            partition,
            contents: BTreeMap::new(),
            now: 0,
            wall_error_millis: 0,
            origin,
            index,
        }
    }

    /// Applies a command as a separate entry.
    pub(crate) fn apply(&mut self, command: &Command) -> Applied {
        self.index += 1;
        let context = Context {
            at: Timestamp::from_millis(self.origin + self.now),
            wall: WallTime::from_millis(
                (WALL_MILLIS + self.now).saturating_add_signed(self.wall_error_millis),
            ),
            index: LogIndex(self.index),
            ordinal: 0,
        };

        let applied = self.partition.apply(context, command);
        let stored = through_bytes(context, command).unwrap();
        assert_eq!(applied, self.twin.apply(context, &stored), "{command:?}");

        let brought = contents_of(command);
        for effect in &applied.effects {
            let (slot, content) = match *effect {
                Effect::Freed { slot, .. } => {
                    self.contents.remove(&slot).expect("a slot has a content");
                    continue;
                }
                Effect::Stored { slot, ordinal } => (slot, brought[ordinal as usize].clone()),
                Effect::Shared { slot, from } => (slot, self.contents[&from].clone()),
                Effect::Available(_)
                | Effect::DeadLettered { .. }
                | Effect::Delivered(_)
                | Effect::Lost { .. }
                | Effect::QueueDeleted(_)
                | Effect::Job { .. } => continue,
            };
            assert_eq!(self.contents.insert(slot, content), None, "slot {slot} was taken");
        }

        if let Ok(Outcome::Enqueued(results)) = &applied.outcome {
            for (result, content) in results.iter().zip(brought) {
                if let Some(slot) = result.as_ref().ok().and_then(|added| added.slot) {
                    self.contents.insert(slot, content);
                }
            }
        }

        applied
    }

    pub(crate) fn ask(&mut self, command: &Command) -> Result<Outcome, QueueError> {
        self.apply(command).outcome
    }

    pub(crate) fn change(&mut self, change: HostChange) -> Result<(), QueueError> {
        self.ask(&Command::Host(Box::new(change))).map(drop)
    }

    pub(crate) fn step(
        &mut self,
        account: TenantId,
        epoch: u64,
        step: TransferStep,
    ) -> Result<(), QueueError> {
        self.change(HostChange::Transfer { account, epoch, step })
    }

    /// Returns the steps that stage the account's current contents.
    pub(crate) fn content_steps(&self, account: TenantId) -> Vec<TransferStep> {
        let listed = self.partition.snapshot().account_contents(account);
        let content = |(slot, id, _): &(Slot, PayloadId, u32)| (*id, self.contents[slot].clone());
        let pieces = listed.chunks(2_000);
        pieces
            .map(|piece| TransferStep::Contents(piece.iter().map(content).collect()))
            .collect()
    }

    /// Returns the steps that stage the account's state in three pieces, and then adopt the account.
    pub(crate) fn state_steps(&self, account: TenantId) -> Vec<TransferStep> {
        let state = self.partition.snapshot().write_account(account);
        let mut steps = Vec::new();
        let mut offset = 0;
        for piece in state.chunks(state.len().div_ceil(3)) {
            let bytes = piece.into();
            steps.push(TransferStep::State { offset, bytes });
            offset += piece.len() as u64;
        }
        steps.push(TransferStep::Adopt { bytes: offset });
        steps
    }

    /// Freezes an account on this partition, and makes `target` adopt the account.
    pub(crate) fn copy_to(&mut self, target: &mut Self, account: TenantId, epoch: u64) {
        target.step(account, epoch, TransferStep::Begin).unwrap();
        self.step(account, epoch, TransferStep::Freeze).unwrap();
        for step in [self.content_steps(account), self.state_steps(account)].concat() {
            target.step(account, epoch, step).unwrap();
        }
    }

    /// Moves an account, at this epoch and the next.
    pub(crate) fn move_to(&mut self, target: &mut Self, account: TenantId, epoch: u64) {
        self.copy_to(target, account, epoch);
        target.step(account, epoch + 1, TransferStep::Open).unwrap();
        self.step(account, epoch + 1, TransferStep::Drop).unwrap();
    }

    pub(crate) fn restart(&mut self) {
        self.check();
        self.partition = restored(&self.partition);
        self.check();
    }

    /// Checks the invariants, that the twin has the same state, and that exactly the slots in use have a
    /// content.
    pub(crate) fn check(&self) {
        self.partition.check_invariants();
        assert_eq!(self.partition.state_hash(), self.twin.state_hash());
        let used = self.partition.slots() - self.partition.free_slots();
        assert_eq!(self.contents.len(), used, "contents");
        for (slot, content) in &self.contents {
            let bytes = self.partition.content_bytes(*slot);
            assert_eq!(
                bytes.map(|bytes| bytes as usize),
                Some(content.len()),
                "slot {slot}"
            );
        }
    }
}

/// Returns the contents that a command carries, ordered by ordinal.
fn contents_of(command: &Command) -> Vec<Arc<[u8]>> {
    if let Command::Enqueue { entries, .. } = command {
        entries.iter().map(|entry| entry.content.clone()).collect()
    } else if let Command::Publish(publish) = command {
        publish.contents().map(|content| content.bytes.clone()).collect()
    } else if let Command::Succeed { success, .. } = command {
        success.contents().cloned().collect()
    } else if let Command::Workflow { call, .. } = command {
        call.contents().cloned().collect()
    } else if let Command::Host(change) = command {
        change.contents().iter().map(|(_, bytes)| bytes.clone()).collect()
    } else {
        Vec::new()
    }
}
