//! The seal key, which encrypts stored secrets, and its rotation.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::route::{Method, Nothing, Route};

/// The id of a seal key, which does not reveal the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyId(pub [u8; 8]);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

/// Shows the seal keys of each node.
#[derive(Debug)]
pub struct ShowSeal;

impl Route for ShowSeal {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/seal";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = SealStatus;
}

/// Encrypts all stored secrets with the current seal key.
#[derive(Debug)]
pub struct RotateSeal;

impl Route for RotateSeal {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/seal/rotate";
    type Path = Nothing;
    type Query = Nothing;
    type Body = SealRotation;
    type Reply = SealStatus;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SealRotation {
    /// Also replaces the key that signs SNS messages, and withdraws its certificate
    #[serde(default)]
    pub new_signing_key: bool,
}

/// The seal keys of all nodes, and the state of the stored secrets on the responding node
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SealStatus {
    /// Id of this node's `auth.seal_key`
    pub key: Option<String>,
    /// Id of this node's `auth.seal_key_previous`
    pub previous_key: Option<String>,
    /// Id of the seal key recorded in the stored state. A node that has this key encrypts new secrets with it
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded_key: Option<String>,
    /// Whether a stored secret, a role session or a node may still depend on the previous key. Backups from before the rotation always do
    pub previous_key_needed: bool,
    /// Expiry of the last role session that may need the previous key; set only if nothing else needs that key
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_sessions_expire: Option<String>,
    /// Number of roles. The seal key signs role sessions, and the previous key still verifies older sessions
    #[serde(default)]
    pub roles: usize,
    /// Time since which new message bodies are encrypted; null if bodies are not encrypted
    pub encrypted_since: Option<String>,
    pub nodes: Vec<NodeSealKeys>,
    pub access_keys: SecretCounts,
    /// The keys that sign SNS messages
    pub signing_keys: SecretCounts,
    /// The keys that encrypt message bodies
    pub data_keys: SecretCounts,
    pub webhook_secrets: SecretCounts,
    /// Unavailable partitions, whose webhook secrets are not counted
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

impl SealStatus {
    /// Adds up the secrets of all kinds.
    pub fn total(&self) -> SecretCounts {
        SecretCounts::sum([
            self.access_keys,
            self.signing_keys,
            self.data_keys,
            self.webhook_secrets,
        ])
    }
}

/// The ids of a node's seal keys
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeSealKeys {
    pub address: String,
    /// Whether the node reports its keys; false for a node that is down or starting
    pub reports: bool,
    /// Whether the node's `store.encryption` is `seal`; null if the node does not report the setting
    #[serde(default)]
    pub encrypts: Option<bool>,
    pub key: Option<String>,
    pub previous_key: Option<String>,
    /// Id of the key with which the node encrypts new secrets
    pub seals_with: Option<String>,
    /// Number of access keys that the node cannot decrypt
    pub rejected_keys: u64,
    /// Ids of the seal keys that the node needs for stored secrets but lacks, where the ids are known
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub missing_keys: BTreeSet<String>,
}

/// Numbers of stored secrets of one kind, by the key that encrypts them
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
pub struct SecretCounts {
    /// Encrypted with `auth.seal_key`
    pub current: u64,
    /// Encrypted with `auth.seal_key_previous`
    pub previous: u64,
    /// Not encrypted
    pub plain: u64,
    /// Encrypted with a key that the node does not have
    pub unreadable: u64,
}

impl SecretCounts {
    /// Adds up counts.
    pub fn sum(all: impl IntoIterator<Item = Self>) -> Self {
        all.into_iter().fold(Self::default(), |sum, one| Self {
            current: sum.current + one.current,
            previous: sum.previous + one.previous,
            plain: sum.plain + one.plain,
            unreadable: sum.unreadable + one.unreadable,
        })
    }
}
