//! Roles, which workloads assume with a token, and the issuers of those tokens.

#![allow(missing_docs, reason = "a comment would become a description in the schema")]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::accounts::keys::NewKeyQuery;
use crate::paths::AccountPath;
use crate::route::{Method, Nothing, Route};

/// A role, which workloads assume with a token from the role's issuer
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct WorkloadRole {
    pub name: String,
    /// Account number, 12 digits
    pub account: String,
    /// The value for AWS_ROLE_ARN
    pub arn: String,
    /// The name of an issuer in `auth.issuers`
    pub issuer: Box<str>,
    /// Patterns, of which a token's subject must match one; `*` and `?` are wildcards
    pub subjects: Vec<Box<str>>,
    /// Permissions; if empty, everything is allowed
    pub scopes: Vec<Box<str>>,
    /// Maximum session duration that a workload can request
    pub max_session_seconds: u32,
    pub created: String,
    /// The creator of the role, as named in the audit log; null if the creator is not recorded
    pub created_by: Option<String>,
}

/// Creates a role.
#[derive(Debug)]
pub struct CreateRole;

impl Route for CreateRole {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/roles";
    type Path = AccountPath;
    type Query = NewKeyQuery;
    type Body = RoleRequest;
    type Reply = NewRole;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleRequest {
    /// Letters, digits and `_+=,.@-`, at most 64; the first is a letter or digit
    pub name: String,
    /// The name of an issuer in `auth.issuers` that has an audience
    pub issuer: Box<str>,
    /// 1 to 20 patterns, of which a token's subject must match one; `*` and `?` are wildcards
    pub subjects: Vec<Box<str>>,
    /// Permissions, as for an access key; if empty, everything is allowed
    #[serde(default)]
    pub scopes: Vec<Box<str>>,
    /// Maximum session duration that a workload can request: 900 to 43200, by default 43200
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_session_seconds: Option<u64>,
}

/// A new role, with the settings that a workload needs to assume the role
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NewRole {
    #[serde(flatten)]
    pub role: WorkloadRole,
    /// The URL of the data port, which also serves STS
    pub endpoint: String,
    /// The region to sign requests for
    pub region: String,
}

/// Lists the roles of an account.
#[derive(Debug)]
pub struct ListRoles;

impl Route for ListRoles {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/roles";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = RoleList;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RoleList {
    pub roles: Vec<WorkloadRole>,
}

/// Deletes a role.
#[derive(Debug)]
pub struct DeleteRole;

impl Route for DeleteRole {
    const METHOD: Method = Method::DELETE;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/roles/{role}";
    type Path = RolePath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = WorkloadRole;
}

/// Path parameters that identify a role.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RolePath {
    /// Account number (12 digits) or name
    pub tenant: String,
    /// The name of the role
    pub role: String,
}

/// Lists the issuers that are configured on the responding node.
#[derive(Debug)]
pub struct ListIssuers;

impl Route for ListIssuers {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/issuers";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = IssuerList;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct IssuerList {
    pub issuers: Vec<Issuer>,
}

/// The status of an issuer from `auth.issuers` on the responding node
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Issuer {
    pub name: String,
    /// The `iss` claim of the issuer's tokens
    pub url: String,
    /// Whether roles can use this issuer
    pub workloads: bool,
    /// Whether people can sign in with this issuer
    pub sign_in: bool,
    /// Number of the issuer's keys that this node has
    pub keys: usize,
    /// Seconds since the keys were fetched; null if the keys were never fetched
    pub fetched_seconds_ago: Option<u64>,
    /// The error of the last fetch; null if that fetch did not fail
    pub failure: Option<String>,
}
