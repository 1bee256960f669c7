//! Operators and their rights.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use types::{TenantId, WallTime};

/// All operators by name, whether they sign in with a personal token or with an identity provider claim.
pub type Operators = BTreeMap<Box<str>, Operator>;

/// A named user of the admin API. The state only stores the rights; the admin API enforces them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operator {
    /// The operator's role.
    pub role: OperatorRole,
    /// Whether the operator may read message bodies.
    pub reads_bodies: bool,
    /// The accounts that the operator may access. Empty for an admin, who may access all accounts.
    pub accounts: BTreeSet<TenantId>,
    /// The SHA-256 of the token.
    pub token_hash: [u8; 32],
    /// Time at which the operator was created.
    pub created: WallTime,
}

/// The permission level of an operator. Variants are stored by index, so their order must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperatorRole {
    /// Has read-only access.
    Viewer,
    /// Has a viewer's access, and may change queues and messages.
    Operator,
    /// Has an operator's access, and may manage the server.
    Admin,
    /// May only take backups and report their success.
    Backup,
}

impl OperatorRole {
    /// Returns the name of the role, as `--role` accepts it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Admin => "admin",
            Self::Backup => "backup",
        }
    }
}
