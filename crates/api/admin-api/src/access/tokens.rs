//! Personal tokens: prefix, hashing and times of last use.

use std::collections::HashMap;

use parking_lot::Mutex;
use queue_core::{Operator, Operators};
use ring::digest::{SHA256, digest};
use types::WallTime;

/// Prefix of every personal token.
pub(crate) const TOKEN_PREFIX: &str = "hfop_";

/// Time at which this node last accepted (or last rejected) each operator's token, keyed by token hash.
#[derive(Debug, Default)]
pub(crate) struct TokenUses(Mutex<HashMap<[u8; 32], WallTime>>);

impl TokenUses {
    pub(crate) fn set(&self, operator: &Operator, now: WallTime) {
        self.0.lock().insert(operator.token_hash, now);
    }

    pub(crate) fn get(&self, operator: &Operator) -> Option<WallTime> {
        self.0.lock().get(&operator.token_hash).copied()
    }

    /// Removes the entries of all operators that are not in `operators`.
    pub(crate) fn keep(&self, operators: &Operators) {
        let mut seen = self.0.lock();
        let kept = operators
            .values()
            .filter_map(|one| seen.remove_entry(&one.token_hash));
        *seen = kept.collect();
    }
}

/// Returns the hash under which a token is stored. Tokens are long and random, so a fast hash is enough.
pub(crate) fn token_hash(token: &str) -> [u8; 32] {
    let hash = digest(&SHA256, token.as_bytes());
    hash.as_ref().try_into().expect("SHA-256 has 32 bytes")
}
