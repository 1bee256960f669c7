//! A managed account: its quotas and its access keys.
//!
//! The state stores these settings, and enforces the quotas on stored data. Checks that depend on the wall clock or on
//! a request (key expiry, key permissions, request rate) are made where requests arrive.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::WallTime;

/// An account managed through the admin API. Accounts whose keys exist only in a configuration file have no such
/// record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenant {
    /// The display name of the account, which is unique.
    pub name: Box<str>,
    /// Time at which the account was created.
    pub created: WallTime,
    /// Whether the account's requests are rejected.
    pub is_suspended: bool,
    /// The account's quotas.
    pub quotas: Quotas,
    /// The account's access keys, by id.
    pub keys: BTreeMap<Box<str>, AccessKey>,
}

/// The limits on an account's usage. `None` means no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quotas {
    /// Maximum number of queues and topics together.
    pub queues_max: Option<u64>,
    /// Maximum number of messages in all of the account's queues.
    pub messages_max: Option<u64>,
    /// Maximum bytes of everything that the server stores for the account: see [`Footprint`](crate::Footprint).
    pub bytes_max: Option<u64>,
    /// Maximum number of messages in flight in all of the account's queues.
    pub in_flight_max: Option<u64>,
    /// Maximum number of requests per second that one node accepts.
    pub requests_per_second_max: Option<u64>,
}

impl Quotas {
    /// Returns these quotas with every limit that differs between `before` and `after` taken from `after`.
    #[must_use]
    pub fn with_changes(self, before: &Self, after: &Self) -> Self {
        let merged = |limit: fn(&Self) -> Option<u64>| {
            if limit(before) == limit(after) {
                limit(&self)
            } else {
                limit(after)
            }
        };

        Self {
            queues_max: merged(|quotas| quotas.queues_max),
            messages_max: merged(|quotas| quotas.messages_max),
            bytes_max: merged(|quotas| quotas.bytes_max),
            in_flight_max: merged(|quotas| quotas.in_flight_max),
            requests_per_second_max: merged(|quotas| quotas.requests_per_second_max),
        }
    }
}

/// An access key. The secret is sealed (encrypted) before it reaches the state, so the state never sees the plaintext.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessKey {
    /// The sealed secret.
    pub secret: Box<[u8]>,
    /// The key's permissions. An empty list allows everything.
    pub scopes: Vec<Box<str>>,
    /// Time at which the key was created.
    pub created: WallTime,
    /// Time at which the key expires.
    pub expires: Option<WallTime>,
}

impl std::fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessKey")
            .field("scopes", &self.scopes)
            .field("created", &self.created)
            .field("expires", &self.expires)
            .finish_non_exhaustive()
    }
}
