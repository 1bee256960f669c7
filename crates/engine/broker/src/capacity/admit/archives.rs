//! Keeps replays out of the way of live traffic, when memory or disk space runs short. The state machine does the same
//! for quotas.

use admission::Resource;
use queue_core::{REPLAY_BATCH, ReplayDemand};
use types::TenantId;

use super::Capacity;
use crate::capacity::shares::State;

/// Divisor `N`: a replay waits once its account's memory could not grow by `1/N`. That is before trimming begins, so a
/// replay does not evict its own messages.
const REPLAY_DIVISOR: u64 = 4;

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
