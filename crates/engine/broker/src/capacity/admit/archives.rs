//! Keeps topic archives and their replays out of the way of live traffic, when memory or disk space runs short. The state
//! machine does the same for quotas.

use admission::Resource;
use queue_core::{Command, Partition, REPLAY_BATCH, ReplayDemand};
use types::{TenantId, TopicKey};

use super::{Capacity, Refusal};
use crate::capacity::disk_space::SMALL_ACCOUNT_BYTES;
use crate::capacity::shares::State;

/// Divisor `N`: an archive is trimmed once its account's memory could not grow by `1/N`.
const TRIM_DIVISOR: u64 = 8;
/// Divisor `N`: a replay waits once its account's memory could not grow by `1/N`. That is before trimming begins, so a
/// replay does not evict its own messages.
const REPLAY_DIVISOR: u64 = 4;
/// Number of messages that are trimmed at a time for memory.
const MEMORY_TRIM: u32 = 1_000;
/// Maximum number of messages that are trimmed at a time for disk space.
const DISK_TRIM_MAX: u32 = 5_000;

impl Capacity {
    /// Returns whether a replay may copy its next batch. A target that is nearly empty needs no headroom, because an
    /// archive that fills its share could otherwise never be replayed.
    pub(super) fn admits_replay(&mut self, state: State<'_>, demand: ReplayDemand) -> bool {
        let ReplayDemand {
            tenant,
            memory,
            backlog,
            is_urgent,
        } = demand;
        if is_urgent {
            return true;
        }
        if self.disk.is_full() || self.disk.exceeds_share(state, &self.shares, tenant) {
            return false;
        }
        if backlog < REPLAY_BATCH {
            return self
                .shares
                .of(Resource::StateMemory, state, tenant)
                .admit(memory)
                .is_ok();
        }

        let headroom = self.disk.headroom();
        let disk_is_tight = headroom
            .after(headroom.reserve_bytes() / REPLAY_DIVISOR)
            .lacking_beside_archives()
            > 0;
        !disk_is_tight && self.can_grow(state, tenant, REPLAY_DIVISOR)
    }

    /// Requests a trim if a command was rejected for lack of memory, or if a send leaves little memory.
    pub(super) fn watch_archives(
        &mut self,
        state: State<'_>,
        command: &Command,
        verdict: &Result<(), Refusal>,
    ) {
        use Resource::{ProcessMemory, SnapshotMemory, StateMemory};

        let is_rejected = matches!(
            verdict,
            Err(Refusal::Short(ProcessMemory | SnapshotMemory | StateMemory, _))
        );
        let is_send = matches!(command, Command::Enqueue { .. } | Command::Publish(_));

        if (is_rejected || is_send)
            && let Some(tenant) = state.partition.account_of(command)
            && state.partition.archived_messages(tenant) > 0
            && (is_rejected || !self.can_grow(state, tenant, TRIM_DIVISOR))
        {
            self.trim_for = Some(tenant);
        }
    }

    /// Returns the topic whose archive must be trimmed now, and the number of messages to remove.
    pub(crate) fn take_trim(&mut self, partition: &Partition) -> Option<(TopicKey, u32)> {
        if let Some(tenant) = self.trim_for.take()
            && let Some(archive) = partition.largest_archive(Some(tenant))
        {
            self.memory.forget_peak(tenant);
            return Some((archive.topic.clone(), MEMORY_TRIM));
        }

        let trimming = self.disk.trimming();
        if trimming.wanted() == 0 {
            return None;
        }

        // All accounts share the disk, so the largest archive goes first. A small one would free next to nothing.
        let archive = partition.largest_archive(None);
        let Some(archive) = archive.filter(|archive| archive.bytes > SMALL_ACCOUNT_BYTES) else {
            trimming.give_up();
            return None;
        };

        let average = archive.bytes.div_ceil(archive.messages);
        let bytes = trimming.wanted().min(archive.bytes - SMALL_ACCOUNT_BYTES);
        let messages =
            u32::try_from(bytes.div_ceil(average)).map_or(DISK_TRIM_MAX, |count| count.min(DISK_TRIM_MAX));

        trimming.count(u64::from(messages) * average);
        Some((archive.topic.clone(), messages))
    }

    /// Returns whether an account's memory could grow by the part `1/divisor`.
    fn can_grow(&self, state: State<'_>, tenant: TenantId, divisor: u64) -> bool {
        let has_room = |resource| {
            let share = self.shares.of(resource, state, tenant);
            share.admit(share.own / divisor).is_ok()
        };
        let memory = state.partition.held(tenant).memory;

        has_room(Resource::StateMemory)
            && has_room(Resource::SnapshotMemory)
            && !self.memory.is_exceeded_by(memory + memory / divisor)
    }
}
