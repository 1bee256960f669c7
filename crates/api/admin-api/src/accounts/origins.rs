//! Records who created each operator, access key and role, and lists the credentials that trace back to an operator.

use admin_model::accounts::operators::{CreatedCredential, CreatedCredentials, CredentialKind};
use queue_core::{Actor, Credential, Grant, NewCredential, Operations, OperatorChange, Origin};
use types::WallTime;

use crate::protocol::caller::{ADMIN, Caller, DEV};

/// Lists the credentials that an operator created, changed or restored, directly or through other operators, even if
/// that operator has been removed. The name `admin` stands for the admin token.
pub(crate) fn created_through(operations: &Operations, operator: &str) -> CreatedCredentials {
    let origins = operations.origins.iter();
    let credentials = origins.filter_map(|(credential, origin)| {
        let through: Vec<String> = origin
            .through
            .iter()
            .filter(|actor| actor.operator.as_deref().unwrap_or(ADMIN) == operator)
            .map(|actor| actor.name.to_string())
            .collect();
        (!through.is_empty()).then(|| created_credential(operations, credential, through))
    });

    let keys: usize = operations.tenants.values().map(|tenant| tenant.keys.len()).sum();
    let roles: usize = operations.roles.values().map(|roles| roles.len()).sum();
    let known = operations
        .origins
        .values()
        .filter(|origin| origin.creator.is_some());

    CreatedCredentials {
        credentials: credentials.collect(),
        unknown_creators: (operations.operators.len() + keys + roles).saturating_sub(known.count()),
    }
}

fn created_credential(
    operations: &Operations,
    credential: &Credential,
    through: Vec<String>,
) -> CreatedCredential {
    let (kind, name, account, expires) = match credential {
        Credential::Operator(name) => {
            let expires = operations.operator_expiries.get(name).copied();
            (CredentialKind::Operator, name, None, expires)
        }
        Credential::Key(account, id) => {
            let tenant = operations.tenants.get(account);
            let expires = tenant.and_then(|tenant| tenant.keys.get(id)?.expires);
            (CredentialKind::Key, id, Some(account), expires)
        }
        Credential::Role(account, name) => (CredentialKind::Role, name, Some(account), None),
    };

    CreatedCredential {
        kind: kind.into(),
        name: name.to_string(),
        account: account.map(ToString::to_string),
        created_by: operations.creator(credential).map(str::to_owned),
        through,
        expires: expires.map(WallTime::to_rfc3339),
    }
}

/// Returns the change that stores a credential and records the caller as its creator. For a credential restored from a
/// backup, `restored` is the creator information in that backup.
pub(crate) fn grant(caller: &Caller, credential: NewCredential, restored: Option<Origin>) -> OperatorChange {
    let name = &*caller.name;
    let actor = Actor {
        name: caller.actor.as_str().into(),
        operator: (![ADMIN, DEV].contains(&name)).then(|| name.into()),
    };
    OperatorChange::Grant(Box::new(Grant {
        credential,
        actor,
        restored,
    }))
}
