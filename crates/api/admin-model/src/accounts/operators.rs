//! Operators, their roles, and the credentials that were created through them.

#![allow(missing_docs, reason = "a comment would become a description in the schema")]

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::OpenEnum;
use crate::route::{Method, Nothing, Route};

/// An operator, without the token
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Operator {
    pub name: String,
    pub role: OpenEnum<Role>,
    /// Whether the operator may read bodies, attributes, and the inputs and results of jobs
    pub reads_bodies: bool,
    /// Account numbers; null for the roles admin and backup, which cover all
    pub accounts: Option<Vec<String>>,
    /// The issuer through which people sign in as this operator; null if the operator has a token
    pub issuer: Option<String>,
    /// The claim that a person needs to sign in as this operator, as NAME=VALUE
    pub claim: Option<String>,
    pub created: String,
    /// The creator of the operator, as named in the audit log; null if the creator is not recorded
    pub created_by: Option<String>,
    /// Time at which the operator's token, sign-in and sessions stop working; null for never
    pub expires: Option<String>,
    /// Whether the operator has expired
    pub expired: bool,
    /// Time of the operator's last request to this node since the node started
    pub last_seen: Option<String>,
}

/// The permissions of an operator. The role `operator` includes `viewer`, and `admin` includes all roles
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Takes and reports backups, which contain all bodies, and can do nothing else
    Backup,
    /// Reads everything in the assigned accounts except bodies, attributes, and the inputs and results of jobs
    #[default]
    Viewer,
    /// Also sends, pauses, moves, replays, purges, deletes, and changes queues and topics
    Operator,
    /// Sees all accounts, and also manages accounts, keys, operators, the cluster and definitions
    Admin,
}

impl Role {
    /// Returns whether this role has all the permissions of `other`.
    pub fn includes(self, other: Self) -> bool {
        match other {
            Self::Backup => matches!(self, Self::Backup | Self::Admin),
            Self::Viewer | Self::Operator | Self::Admin => self >= other,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Backup => "backup",
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Admin => "admin",
        })
    }
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct OperatorPath {
    /// The name of the operator
    pub name: String,
}

/// Lists the operators.
#[derive(Debug)]
pub struct ListOperators;

impl Route for ListOperators {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/operators";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Operators;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Operators {
    pub operators: Vec<Operator>,
}

/// Creates an operator.
#[derive(Debug)]
pub struct CreateOperator;

impl Route for CreateOperator {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/operators";
    type Path = Nothing;
    type Query = Nothing;
    type Body = OperatorRequest;
    type Reply = NewOperator;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OperatorRequest {
    /// Letters, digits and `.`, `_`, `-`, `@`, at most 64; the first is a letter or digit
    pub name: String,
    pub role: Role,
    /// Account numbers or names: 1 to 100, but none for the roles admin and backup
    #[serde(default)]
    pub tenants: Vec<String>,
    /// Whether the operator may read bodies, attributes, and the inputs and results of jobs
    #[serde(default)]
    pub reads_bodies: bool,
    /// With `claim`: the issuer through which people sign in as this operator. Such an operator has no token
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The claim that a person needs to sign in as this operator, as NAME=VALUE, such as groups=sre
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// Lifetime of the operator; by default, the operator never expires
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_in_seconds: Option<u64>,
}

/// A new operator; only this response contains the token
#[derive(Serialize, Deserialize, JsonSchema)]
#[allow(missing_debug_implementations, reason = "it contains a token")]
pub struct NewOperator {
    #[serde(flatten)]
    pub operator: Operator,
    /// Absent for an operator with a claim
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

/// Removes an operator.
#[derive(Debug)]
pub struct RemoveOperator;

impl Route for RemoveOperator {
    const METHOD: Method = Method::DELETE;
    const PATH: &'static str = "/api/v1/operators/{name}";
    type Path = OperatorPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = RemovedOperator;
}

/// A removed operator, with the credentials that were created through the operator and still work
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemovedOperator {
    #[serde(flatten)]
    pub operator: Operator,
    #[serde(flatten)]
    pub created: CreatedCredentials,
}

/// Lists the credentials that were created through an operator.
#[derive(Debug)]
pub struct ListCredentials;

impl Route for ListCredentials {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/operators/{name}/credentials";
    type Path = OperatorPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = CreatedCredentials;
}

/// The operators, access keys and roles that exist and were created through an operator
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CreatedCredentials {
    /// Credentials that the operator created, changed or restored, directly or through other operators. Includes the
    /// credentials of earlier operators with the same name
    pub credentials: Vec<CreatedCredential>,
    /// Number of operators, keys and roles on the server with no recorded creator
    pub unknown_creators: usize,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CreatedCredential {
    pub kind: OpenEnum<CredentialKind>,
    /// The name of the operator or role, or the id of the key
    pub name: String,
    /// Account number; null for an operator
    pub account: Option<String>,
    /// The creator of the credential, as named in the audit log
    pub created_by: Option<String>,
    /// The callers that acted as the requested operator
    pub through: Vec<String>,
    pub expires: Option<String>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CredentialKind {
    Operator,
    Key,
    Role,
}
