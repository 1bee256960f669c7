//! The state of a queue that its workers create: the throttles of groups, and the declared failure hooks.

pub(crate) mod throttles;

use job_core::Hooks;
use serde::{Deserialize, Serialize};

use self::throttles::Throttles;

/// Bytes charged for each kind that has a failure hook.
const HOOK_BYTES: u64 = 128;

/// The part of a queue's record that is stored from feature level 27 on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkerState {
    pub(crate) throttles: Throttles,
    /// The hooks that claims have declared. A job that expires has no worker, so these decide whether it waits for one.
    pub(crate) hooks: Option<Hooks>,
}

impl WorkerState {
    pub(crate) fn is_empty(&self) -> bool {
        self.throttles.is_empty() && self.hooks.is_none()
    }

    /// Returns the bytes that are charged to the account.
    pub(crate) fn bytes(&self) -> u64 {
        let kinds = self.hooks.as_ref().map_or(0, Hooks::listed_kinds);
        self.throttles.bytes() + kinds as u64 * HOOK_BYTES
    }
}
