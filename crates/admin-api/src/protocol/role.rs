//! The roles of operators.

use std::fmt;

use queue_core::OperatorRole;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What an operator may do; an operator has the rights of a viewer, and an admin those of all roles
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Takes and reports backups, which contain all bodies, and can do nothing else
    Backup,
    /// Sees everything of its accounts but bodies, attributes and the inputs and results of jobs
    #[default]
    Viewer,
    /// Also sends, pauses, moves, replays, purges, deletes, and changes queues and topics
    Operator,
    /// Sees all accounts, and also manages accounts, keys, operators, the cluster and definitions
    Admin,
}

impl Role {
    /// Whether it has the rights of another role.
    pub(crate) fn includes(self, other: Self) -> bool {
        match other {
            Self::Backup => matches!(self, Self::Backup | Self::Admin),
            Self::Viewer | Self::Operator | Self::Admin => self >= other,
        }
    }
}

impl From<OperatorRole> for Role {
    fn from(role: OperatorRole) -> Self {
        match role {
            OperatorRole::Backup => Self::Backup,
            OperatorRole::Viewer => Self::Viewer,
            OperatorRole::Operator => Self::Operator,
            OperatorRole::Admin => Self::Admin,
        }
    }
}

impl From<Role> for OperatorRole {
    fn from(role: Role) -> Self {
        match role {
            Role::Backup => Self::Backup,
            Role::Viewer => Self::Viewer,
            Role::Operator => Self::Operator,
            Role::Admin => Self::Admin,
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
