//! The access keys of an account, and their rotation.

#![allow(missing_docs, reason = "a comment would become a description in the schema")]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::accounts::nullable::given;
use crate::paths::AccountPath;
use crate::route::{Method, Nothing, Route};

/// An access key, without its secret
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Key {
    pub access_key_id: String,
    pub account: String,
    /// Permissions; if empty, everything is allowed
    pub scopes: Vec<Box<str>>,
    pub label: Option<Box<str>>,
    pub created: String,
    /// The creator of the key, as named in the audit log; null if the creator is not recorded
    pub created_by: Option<String>,
    /// Time of the key's last authenticated request on any node, to within a minute; null if no use is recorded
    pub last_used: Option<String>,
    /// Seconds since `last_used`
    pub last_used_seconds: Option<u64>,
    pub expires: Option<String>,
    pub expires_in_seconds: Option<u64>,
    /// Seconds from `created` to `expires`
    pub lifetime_seconds: Option<u64>,
    /// Whether the key has expired
    pub expired: bool,
    /// Whether this node can decrypt the key's secret
    pub readable: bool,
    /// Whether the key's secret is stored encrypted
    pub encrypted: bool,
}

/// Path parameters that identify an access key.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeyPath {
    /// The id of the access key
    pub key: String,
}

/// Lists the keys of an account.
#[derive(Debug)]
pub struct ListKeys;

impl Route for ListKeys {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/keys";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = KeyList;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeyList {
    pub keys: Vec<Key>,
}

/// Creates a key.
#[derive(Debug)]
pub struct CreateKey;

impl Route for CreateKey {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/keys";
    type Path = AccountPath;
    type Query = NewKeyQuery;
    type Body = KeyWish;
    type Reply = NewKey;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NewKeyQuery {
    /// The host name that the client used to reach the control port; a server that listens on all addresses uses this
    /// host in `endpoint`
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub host: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct KeyWish {
    /// Permissions: admin, send:NAME or recv:NAME, where NAME is a queue or topic and may end in *; if empty, everything is allowed
    pub scopes: Vec<String>,
    /// Lifetime of the key; by default, the key never expires
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub expires_in_seconds: Option<u64>,
    /// A description of the key's purpose; at most 100 characters
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub label: Option<String>,
}

/// A new access key; only this response contains its secret
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct NewKey {
    pub access_key_id: String,
    pub secret_access_key: String,
    pub account: String,
    /// Permissions; if empty, everything is allowed
    pub scopes: Vec<Box<str>>,
    pub expires: Option<String>,
    pub label: Option<Box<str>>,
    /// The URL of the data port, for SDKs
    pub endpoint: String,
    /// The region to sign requests for
    pub region: String,
}

/// Replaces a key.
#[derive(Debug)]
pub struct RotateKey;

impl Route for RotateKey {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/keys/{key}/rotate";
    type Path = KeyPath;
    type Query = NewKeyQuery;
    type Body = Rotation;
    type Reply = NewKey;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rotation {
    /// Grace period during which the old key stays valid
    #[serde(default = "a_day")]
    pub grace_seconds: u64,
    /// Lifetime of the new key; by default, the new key inherits the old key's original expiry
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_in_seconds: Option<u64>,
}

const fn a_day() -> u64 {
    86_400
}

/// Changes the expiry or the label of a key.
#[derive(Debug)]
pub struct ChangeKey;

impl Route for ChangeKey {
    const METHOD: Method = Method::PATCH;
    const PATH: &'static str = "/api/v1/keys/{key}";
    type Path = KeyPath;
    type Query = Nothing;
    type Body = KeyChange;
    type Reply = KeyEnd;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeyChange {
    /// The new expiry, in seconds from now; null for never. If the field is omitted, the expiry does not change
    #[serde(default, deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub expires_in_seconds: Option<Option<u64>>,
    /// A description of the key's purpose; at most 100 characters. Null or an empty string removes the label
    #[serde(default, deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub label: Option<Option<String>>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeyEnd {
    pub access_key_id: String,
    pub expires: Option<String>,
    pub label: Option<Box<str>>,
}

/// Revokes a key.
#[derive(Debug)]
pub struct RevokeKey;

impl Route for RevokeKey {
    const METHOD: Method = Method::DELETE;
    const PATH: &'static str = "/api/v1/keys/{key}";
    type Path = KeyPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = RevokedKey;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RevokedKey {
    /// Id of the key
    pub revoked: String,
}
