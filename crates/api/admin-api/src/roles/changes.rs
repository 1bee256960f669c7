//! Stores and removes roles.
//!
//! The conditions under which a write would fail can be checked in advance, so that a dry run detects them and an
//! import stops before making any change.

use std::sync::Arc;

use broker::{Broker, BrokerError};
use identity::Issuers;
use queue_core::{NewCredential, Operations, OperatorChange, Origin, QueueError, ROLES_MAX, Role};
use types::TenantId;

use crate::access::directory::Directory;
use crate::accounts::origins::grant;
use crate::checkup::SealKeyCheck;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{conflict, invalid, refused};
use crate::protocol::rule::Rule;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::server_state::{FromState, ServerState};

/// Service that validates, stores and removes roles, which workloads assume to get temporary credentials.
#[derive(Debug, Clone)]
pub(crate) struct RoleStore {
    key_check: SealKeyCheck,
    audit: AuditLog,
    broker: Broker,
    directory: Arc<Directory>,
    issuers: Arc<Issuers>,
}

impl FromState for RoleStore {
    fn from_state(state: &ServerState) -> Self {
        Self {
            key_check: state.service(),
            audit: state.service(),
            broker: state.service(),
            directory: state.service(),
            issuers: state.service(),
        }
    }
}

impl RoleStore {
    /// Rejects an issuer from which this node does not accept workload tokens.
    pub(crate) fn require_workload_issuer(&self, name: &str, message: &str) -> Result<(), AdminAnswer> {
        let cause = match self.issuers.get(name) {
            Some(issuer) if issuer.takes_workloads() => return Ok(()),
            Some(_) => format!("issuer {name:?} has no audience, so it only signs people in"),
            None => format!("there is no issuer {name:?} in auth.issuers"),
        };

        let usable = self.issuers.iter().filter(|issuer| issuer.takes_workloads());
        let usable = usable.map(|issuer| issuer.name()).collect::<Vec<_>>().join(", ");
        let remedy = "configure it with an audience in [[auth.issuers]], and restart each node";
        let hint = if usable.is_empty() {
            remedy.to_owned()
        } else {
            format!("use one of {usable}; or {remedy}")
        };
        Err(invalid(message, cause, hint).with_rule(&Rule::new("issuer").with_value(name)))
    }

    /// Fails if `more` additional roles would exceed the account's limit.
    pub(crate) fn require_role_capacity(
        &self,
        tenant: TenantId,
        more: usize,
        message: &str,
    ) -> Result<(), AdminAnswer> {
        let roles = self.directory.records().roles;
        if roles.get(&tenant).map_or(0, |roles| roles.len()) + more > ROLES_MAX {
            Err(refused_role(message, tenant, &QueueError::TooManyKeys.into()))
        } else {
            Ok(())
        }
    }

    /// Stores a role, replacing `old` if present, and writes an audit note. The sessions of `old` stay valid if both
    /// roles have the same id. For a role restored from a backup, `restored` is the creator information in that backup.
    pub(crate) async fn put_role(
        &self,
        caller: &Caller,
        tenant: TenantId,
        name: &str,
        role: &Role,
        old: Option<&Role>,
        restored: Option<Origin>,
    ) -> Result<(), AdminAnswer> {
        // Record the seal key in the journal first. Role sessions are not stored, so a node has no other way to learn
        // which key signs them.
        Box::pin(self.key_check.record_seal_key()).await;

        let credential = NewCredential::Role {
            tenant,
            name: name.into(),
            role: role.clone(),
            replaces: old.map(|old| old.id),
        };
        let change = grant(caller, credential, restored);
        let stored = self.broker.operate(change.clone()).await;
        stored.map_err(|error| refused_role(&format!("cannot store role {name}"), tenant, &error))?;
        self.directory.wait_until_applied(&change).await;

        let action = match old {
            None => "role.create",
            Some(old) if old.id == role.id => "role.change",
            Some(_) => "role.replace",
        };
        let note = AuditNote {
            action,
            target: &target(tenant, name),
            detail: &detail(role),
        };
        self.audit.note(caller, note).await
    }

    /// Deletes a role and writes an audit note.
    pub(crate) async fn remove_role(
        &self,
        caller: &Caller,
        tenant: TenantId,
        name: &str,
        role: &Role,
    ) -> Result<(), AdminAnswer> {
        let note = AuditNote {
            action: "role.delete",
            target: &target(tenant, name),
            detail: &detail(role),
        };
        let change = OperatorChange::RemoveRole {
            tenant,
            name: name.into(),
        };
        self.audit.change(caller, note, change).await
    }
}

/// Returns whether the audit log records that a role was deleted or replaced. Notes from before the role's creation
/// refer to an earlier role with the same name.
pub(crate) fn has_ended(records: &Operations, tenant: TenantId, name: &str, role: &Role) -> bool {
    let target = target(tenant, name);
    let notes = records.notes.iter();
    let mut notes = notes.filter(|note| *note.target == *target && note.at >= role.created);
    notes.any(|note| match &*note.action {
        "role.delete" => true,
        // Ignore the note that installed this role as a replacement. That note starts with the role's own id.
        "role.replace" => !note.detail.starts_with(&id_text(role)),
        _ => false,
    })
}

/// Converts a failure to store a role into an error response. The state machine uses the same errors for roles as for
/// access keys.
pub(crate) fn refused_role(message: &str, tenant: TenantId, error: &BrokerError) -> AdminAnswer {
    let is = |refusal: QueueError| *error == BrokerError::Queue(refusal);
    let (rule, cause, hint) = if is(QueueError::KeyExists) {
        (
            Rule::new("name_taken"),
            format!("account {tenant} has a role with this name"),
            "choose another name, or delete that role first",
        )
    } else if is(QueueError::NoSuchKey) {
        (
            Rule::new("changed_meanwhile"),
            "the role was deleted or replaced at the same time".to_owned(),
            "try again",
        )
    } else if is(QueueError::TooManyKeys) {
        (
            Rule::new("role_quota").with_max(ROLES_MAX),
            format!("account {tenant} would have more than {ROLES_MAX} roles"),
            "delete unused roles, or give one role several subjects",
        )
    } else {
        return refused(error);
    };
    conflict("conflict", message.to_owned(), cause, hint).with_rule(&rule)
}

fn target(tenant: TenantId, name: &str) -> String {
    format!("{tenant}/{name}")
}

fn id_text(role: &Role) -> String {
    format!("id={:016x}", role.id)
}

fn detail(role: &Role) -> String {
    format!(
        "{} issuer={} subjects={:?} scopes={:?} max_session_seconds={}",
        id_text(role),
        role.issuer,
        role.subjects,
        role.scopes,
        role.session_seconds_max
    )
}
