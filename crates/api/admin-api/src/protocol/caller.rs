//! The authenticated caller of a request, and the caller's permissions. `access/gate.rs` does the authentication.

use std::collections::BTreeSet;
use std::sync::Arc;

use http::StatusCode;
use queue_core::{Operator, OperatorRole};
use types::{TenantId, WallTime};

use crate::protocol::answer::{AdminAnswer, AdminError, MissingRights};
use crate::protocol::console_session::ConsoleSession;
use crate::protocol::operator_choice::OperatorChoice;
pub use crate::protocol::role::Role;
use crate::protocol::role::role_of;

/// Name of a caller who authenticates with `admin.token`.
pub(crate) const ADMIN: &str = "admin";
/// Name of a caller who authenticates with `admin.viewer_token`. No operator's name can begin with an underscore.
pub(crate) const VIEWER: &str = "_viewer";
/// Name of every caller under `--dev`.
pub(crate) const DEV: &str = "dev";

/// The authenticated caller of a request. The default value is an anonymous caller who sees no account.
#[derive(Debug, Clone, Default)]
pub struct Caller {
    /// The operator's name.
    pub name: Arc<str>,
    /// The caller's role.
    pub role: Role,
    /// Whether the caller may see bodies, attributes, and the inputs and results of jobs.
    pub reads_bodies: bool,
    pub(crate) accounts: Accounts,
    /// The caller's name in the audit log.
    pub(crate) actor: String,
    /// Name of the person who signed in as this operator through an issuer.
    pub(crate) person: Option<String>,
    /// The operators that the person can act as, the default first.
    pub(crate) choices: Vec<OperatorChoice>,
    /// Whether the caller has a personal token or a session. False for `admin.token` as a bearer token, because
    /// programs use that token too.
    pub(crate) is_person: bool,
    /// The hash of the caller's personal token.
    pub(crate) token_hash: Option<[u8; 32]>,
    /// Expiry of the caller's session or personal token.
    pub(crate) expires: Option<WallTime>,
    /// The caller's session, if the caller sent a cookie.
    pub(crate) session: Option<ConsoleSession>,
}

/// The accounts that a caller sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Accounts {
    All,
    Only(Arc<BTreeSet<TenantId>>),
}

impl Default for Accounts {
    fn default() -> Self {
        Self::Only(Arc::default())
    }
}

impl Caller {
    /// Returns an admin caller, as used for `admin.token` and for `--dev`.
    pub(crate) fn admin(name: &str, actor: &str) -> Self {
        Self {
            name: name.into(),
            role: Role::Admin,
            reads_bodies: true,
            accounts: Accounts::All,
            actor: actor.to_owned(),
            ..Self::default()
        }
    }

    /// Returns the caller for `admin.viewer_token`.
    pub(crate) fn viewer() -> Self {
        Self {
            name: VIEWER.into(),
            role: Role::Viewer,
            accounts: Accounts::All,
            actor: "viewer token".to_owned(),
            ..Self::default()
        }
    }

    /// Returns the caller for an operator who authenticated with a personal token.
    pub(crate) fn operator(name: &str, operator: &Operator) -> Self {
        Self {
            name: name.into(),
            role: role_of(operator.role),
            reads_bodies: operator.reads_bodies,
            accounts: match operator.role {
                OperatorRole::Admin => Accounts::All,
                OperatorRole::Backup | OperatorRole::Viewer | OperatorRole::Operator => {
                    Accounts::Only(Arc::new(operator.accounts.clone()))
                }
            },
            actor: name.to_owned(),
            person: None,
            choices: Vec::new(),
            is_person: true,
            token_hash: Some(operator.token_hash),
            expires: None,
            session: None,
        }
    }

    /// Attributes this caller to `person`, who signed in through an issuer and acts as this operator.
    pub(crate) fn signed_in_as(self, person: &str) -> Self {
        Self {
            actor: format!("{person} ({})", self.name),
            person: Some(person.to_owned()),
            ..self
        }
    }

    /// Returns whether the caller may see an account. Lists, counts and sums omit all other accounts.
    #[must_use]
    pub fn sees(&self, tenant: TenantId) -> bool {
        self.accounts().is_none_or(|own| own.contains(&tenant))
    }

    /// Returns the accounts that the caller sees; `None` for all.
    #[must_use]
    pub fn accounts(&self) -> Option<&BTreeSet<TenantId>> {
        match &self.accounts {
            Accounts::All => None,
            Accounts::Only(own) => Some(own),
        }
    }

    /// Rejects a caller whose role does not include `role`.
    pub fn require(&self, role: Role) -> Result<(), AdminAnswer> {
        if self.role.includes(role) {
            return Ok(());
        }
        // Report the missing role as `admin` instead of `backup`. Programs read this field, and a viewer or operator
        // would need `admin`, not `backup`, to gain access.
        let role = if role == Role::Backup { Role::Admin } else { role };

        let error = AdminError {
            code: "forbidden",
            message: format!("this needs the role {role}"),
            cause: format!("{} acts with the role {}", self.name, self.role),
            hint: format!("use the token of an operator with the role {role}"),
            retryable: false,
        };
        let missing = MissingRights {
            role: Some(role),
            ..MissingRights::default()
        };
        Err(AdminAnswer::lacking(StatusCode::FORBIDDEN, &error, missing))
    }

    /// Rejects a caller who may not read message bodies.
    pub fn require_bodies(&self) -> Result<(), AdminAnswer> {
        if self.reads_bodies {
            return Ok(());
        }

        let error = AdminError {
            code: "forbidden",
            message: "this needs the right to read bodies".to_owned(),
            cause: format!(
                "{} may not read bodies, which this call would give access to",
                self.name
            ),
            hint: "use the token of an operator that was created with --reads-bodies".to_owned(),
            retryable: false,
        };
        let missing = MissingRights {
            role: Some(self.role),
            reads_bodies: Some(true),
            ..MissingRights::default()
        };
        Err(AdminAnswer::lacking(StatusCode::FORBIDDEN, &error, missing))
    }
}
