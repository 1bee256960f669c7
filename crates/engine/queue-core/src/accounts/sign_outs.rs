//! The console sessions that were closed before their expiry.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use types::WallTime;

/// Maximum number of closed sessions that are remembered for one operator.
pub const SIGN_OUTS_MAX: usize = 256;

/// The identity of a console session. Sessions are ordered by their expiry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SessionId {
    /// The time at which the session ends by itself.
    pub expires: WallTime,
    /// The first bytes of the SHA-256 of the session's cookie.
    pub digest: [u8; 8],
}

/// The closed sessions, by the name of the operator that opened them.
///
/// An operator's list is bounded without ever reopening a session: while the list is full, every session that expires
/// before the oldest entry counts as closed too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignOuts(BTreeMap<Box<str>, BTreeSet<SessionId>>);

impl SignOuts {
    /// Returns whether a session of an operator is closed.
    pub fn contains(&self, operator: &str, session: SessionId) -> bool {
        self.0.get(operator).is_some_and(|closed| {
            let is_full = closed.len() >= SIGN_OUTS_MAX;
            closed.contains(&session) || is_full && closed.first().is_some_and(|oldest| session < *oldest)
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Closes a session, and forgets the operator's sessions that have expired.
    pub(crate) fn add(&mut self, operator: &str, session: SessionId, now: WallTime) {
        let closed = self.0.entry(operator.into()).or_default();
        closed.retain(|known| known.expires > now);

        closed.insert(session);
        if closed.len() > SIGN_OUTS_MAX {
            closed.pop_first();
        }
    }

    /// Forgets the sessions of a removed operator, which ended with the operator's token.
    pub(crate) fn forget(&mut self, operator: &str) {
        self.0.remove(operator);
    }
}
