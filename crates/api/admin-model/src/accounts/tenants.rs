//! Accounts and their resource usage.

#![allow(missing_docs, reason = "a comment would become a description in the schema")]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::accounts::activity::Activity;
use crate::accounts::keys::Key;
use crate::accounts::operators::Operator;
use crate::accounts::quotas::{AccountQuotas, Limit, OpenQuotas, QuotaChanges};
use crate::open_enum::OpenEnum;
use crate::paths::AccountPath;
use crate::route::{Method, Nothing, Route, is_default};

/// A managed account
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Account {
    /// Account number, 12 digits
    pub account: String,
    pub name: String,
    pub created: String,
    /// Whether the account is suspended, so that its requests are rejected
    pub suspended: bool,
    /// Number of access keys
    pub keys: usize,
    #[serde(deserialize_with = "OpenQuotas::deserialize")]
    pub quotas: AccountQuotas,
    pub usage: AccountUsage,
    /// The account's request rates on this node
    pub per_second: Activity,
    /// The limits of which the account uses 95 % or more
    pub near_limits: Vec<OpenEnum<Limit>>,
    /// The account's partition, if that partition is unavailable. `usage` is then unknown, and shown as zero
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// Usage of an account
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
pub struct AccountUsage {
    /// Queues and topics
    pub queues: u64,
    pub messages: u64,
    /// Bytes without the archives of topics, which make way for other data
    pub bytes: u64,
    pub in_flight: u64,
    /// Bytes in the archives of topics; missing if there are none
    #[serde(default, skip_serializing_if = "crate::route::is_default")]
    pub archived_bytes: u64,
}

impl AccountUsage {
    /// Returns the bytes that the account occupies in its partition, including its archives.
    pub const fn stored_bytes(&self) -> u64 {
        self.bytes + self.archived_bytes
    }
}

/// Lists the accounts.
#[derive(Debug)]
pub struct ListTenants;

impl Route for ListTenants {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/tenants";
    type Path = Nothing;
    type Query = TenantsQuery;
    type Body = Nothing;
    type Reply = Accounts;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TenantsQuery {
    /// Maximum age of the usage figures, in seconds; by default the figures are current
    pub max_age: Option<u32>,
    /// Whether to add the access keys and, for an admin, the operators
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub details: bool,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Accounts {
    pub tenants: Vec<Account>,
    pub unmanaged: Vec<UnmanagedAccount>,
    /// With `details`: the keys of the managed accounts
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_keys: Option<Vec<Key>>,
    /// With `details`, for admins only: the operators
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operators: Option<Vec<Operator>>,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// An account that is not managed, and has queues or topics or makes requests
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct UnmanagedAccount {
    /// Account number, 12 digits
    pub account: String,
    pub usage: AccountUsage,
    /// The account's request rates on this node
    pub per_second: Activity,
    /// The account's partition, if that partition is unavailable. `usage` is then unknown, and shown as zero
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// Shows a managed account.
#[derive(Debug)]
pub struct ShowTenant;

impl Route for ShowTenant {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/tenants/{tenant}";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Account;
}

/// Creates an account, or starts managing one.
#[derive(Debug)]
pub struct CreateTenant;

impl Route for CreateTenant {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants";
    type Path = Nothing;
    type Query = Nothing;
    type Body = NewAccount;
    type Reply = Account;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAccount {
    /// Account number, 12 digits; by default a random one
    #[schemars(regex(pattern = "^[0-9]{12}$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// Letters, digits, hyphens, underscores and dots, at most 64
    pub name: String,
    #[serde(default)]
    #[schemars(with = "AccountQuotas", default = "AccountQuotas::default")]
    pub quotas: QuotaChanges,
}

/// Changes the limits of an account, suspends or resumes it.
#[derive(Debug)]
pub struct ChangeTenant;

impl Route for ChangeTenant {
    const METHOD: Method = Method::PATCH;
    const PATH: &'static str = "/api/v1/tenants/{tenant}";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = AccountChange;
    type Reply = Account;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AccountChange {
    /// Whether to suspend the account, so that its requests are rejected
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suspended: Option<bool>,
    /// Limits to change; null removes a limit, and omitted limits do not change
    #[schemars(with = "Option<AccountQuotas>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quotas: Option<Map<String, Value>>,
}

/// Stops managing an account.
#[derive(Debug)]
pub struct DeleteTenant;

impl Route for DeleteTenant {
    const METHOD: Method = Method::DELETE;
    const PATH: &'static str = "/api/v1/tenants/{tenant}";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = DeletedAccount;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DeletedAccount {
    /// Account number
    pub deleted: String,
    /// The partitions from which a second copy of the account was also deleted
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(!default)]
    pub second_copies: Vec<u32>,
}
