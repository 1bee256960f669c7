//! `POST /api/v1/tenants/{tenant}/record`.

use std::collections::BTreeMap;
use std::sync::Arc;

use admin_model::backups::{RestoredRecord, SavedRecord};
use admin_model::findings::seal_keys_text;
use broker::Broker;
use queue_core::{
    KEYS_MAX, NewCredential, Note, ORIGIN_ACTORS_MAX, Operations, OperatorChange, Origin, QueueError, Role,
    Tenant,
};
use serde::Deserialize;
use types::TenantId;

use crate::access::directory::Directory;
use crate::access::secret_box::SecretBox;
use crate::accounts::endpoints::create_tenant::check_name;
use crate::accounts::keys::AccessKeys;
use crate::accounts::labels::checked_label;
use crate::accounts::origins::grant;
use crate::backups::restores::{REFUSED, Restores};
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{conflict, invalid, refused};
use crate::roles::changes::{RoleStore, has_ended};
use crate::roles::request::{checked_role, request_like};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, Runs};
use crate::state::audit_log::{AuditLog, AuditNote};

/// The roles of one account, by name.
type Roles = BTreeMap<Box<str>, Role>;
/// The origins (creator information) of an account's keys or roles, indexed by key id or role name.
type Origins = BTreeMap<Box<str>, Origin>;

/// Maximum length of a creator's name in a restored key or role. The limit is generous, because the name can combine a
/// person's name and an operator's name.
const ACTOR_BYTES_MAX: usize = 1_024;

pub(crate) type RestoreRecord = admin_model::backups::RestoreRecord<LabelledRecord>;

/// An account record with the labels of its keys, its roles, and the origins of both.
#[derive(Debug, Deserialize)]
pub(crate) struct LabelledRecord {
    #[serde(flatten)]
    record: Tenant,
    #[serde(default)]
    labels: BTreeMap<Box<str>, String>,
    #[serde(default)]
    roles: Roles,
    #[serde(default)]
    key_origins: Origins,
    #[serde(default)]
    role_origins: Origins,
}

impl Endpoint for RestoreRecord {
    const SUMMARY: &'static str =
        "Restores the name, quotas, keys and roles of an account that has lost them";
    const RUNS: Runs = Runs::Here;
    type Services = (Restores, RoleStore, AccessKeys, AuditLog, Broker, Arc<Directory>);

    async fn run(
        (restores, role_store, access_keys, audit, broker, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<RestoredRecord, AdminAnswer> {
        let caller = &call.context.caller;
        let SavedRecord { backup, record } = call.body;
        let LabelledRecord {
            mut record,
            mut labels,
            mut roles,
            key_origins,
            mut role_origins,
        } = record;

        let tenant = restores.restorable(caller, &call.path.tenant, &backup)?;
        check_name(&record.name)?;
        key_origins
            .values()
            .chain(role_origins.values())
            .try_for_each(check_origin)?;

        if !record.keys.is_empty() || !roles.is_empty() {
            caller.require_bodies()?;
        }

        broker.has_caught_up().await.map_err(|error| refused(&error))?;
        let now = broker.operations();
        let present = now.tenants.get(&tenant);

        // Restore keys only if the account's record was lost. If the backed-up record still exists, any missing key was
        // removed on purpose.
        let was_lost = present.is_none_or(|present| present.created != record.created);
        record.keys.retain(|id, _| was_lost && may_restore_key(&now, id));
        check(&now, tenant, &record)?;
        reseal(directory, &mut record)?;

        roles.retain(|name, role| {
            was_lost && now.role(tenant, name).is_none() && !has_ended(&now, tenant, name, role)
        });
        let roles = renewed(role_store, broker, tenant, roles)?;

        labels.retain(|id, _| record.keys.contains_key(id));
        for label in labels.values() {
            checked_label(Some(label))?;
        }

        let restored = RestoredRecord {
            name: present.unwrap_or(&record).name.to_string(),
            created: present.is_none(),
            keys: record.keys.keys().map(ToString::to_string).collect(),
            roles: roles.keys().map(ToString::to_string).collect(),
        };

        let note = AuditNote {
            action: "tenant.restore-record",
            target: &tenant.to_string(),
            detail: &format!("backup {backup}, keys: {}", restored.keys.len()),
        };
        let account = (tenant, record);
        let is_new = restored.created;
        store(audit, broker, caller, note, account, key_origins, is_new).await?;

        for (id, label) in &labels {
            access_keys.label_key(caller, tenant, id, Some(label)).await?;
        }
        for (name, role) in &roles {
            let origin = role_origins.remove(name).unwrap_or_default();
            role_store
                .put_role(caller, tenant, name, role, None, Some(origin))
                .await?;
        }
        Ok(restored)
    }
}

/// Stores the whole record of a new account, or only the keys of an existing account.
async fn store(
    audit: &AuditLog,
    broker: &Broker,
    caller: &Caller,
    note: AuditNote<'_>,
    (tenant, mut record): (TenantId, Tenant),
    mut origins: Origins,
    is_new: bool,
) -> Result<(), AdminAnswer> {
    // `RestoreTenant` cannot record who created each key, so add the keys one by one.
    let added = std::mem::take(&mut record.keys);

    if is_new {
        record.created = broker.wall_now();
        let record = Box::new(record);
        let restore = OperatorChange::RestoreTenant { tenant, record };
        audit.change(caller, note, restore).await?;
    }

    for (id, key) in added {
        let origin = origins.remove(&id).unwrap_or_default();
        let credential = NewCredential::Key { tenant, id, key };
        let add = grant(caller, credential, Some(origin));
        audit.change(caller, note, add).await?;
    }
    Ok(())
}

fn check_origin(origin: &Origin) -> Result<(), AdminAnswer> {
    let actors = origin.through.iter();
    let names = actors.flat_map(|actor| actor.operator.iter().chain([&actor.name]));
    let is_name = |name: &str| name.len() <= ACTOR_BYTES_MAX && !name.contains(char::is_control);
    if origin.through.len() <= ORIGIN_ACTORS_MAX && names.chain(&origin.creator).all(|name| is_name(name)) {
        return Ok(());
    }

    Err(invalid(
        REFUSED,
        format!(
            "a key or role can have {ORIGIN_ACTORS_MAX} creators, each of at most {ACTOR_BYTES_MAX} bytes and without control characters"
        ),
        "send the record as the backup stores it",
    ))
}

/// Validates roles and assigns new ids, so that role sessions issued before the account's record was lost stay invalid.
///
/// A role is restored even if its issuer is not configured, as in a full restore. A finding reports the missing issuer.
fn renewed(
    role_store: &RoleStore,
    broker: &Broker,
    tenant: TenantId,
    roles: Roles,
) -> Result<Roles, AdminAnswer> {
    if !roles.is_empty() {
        role_store.require_role_capacity(tenant, roles.len(), REFUSED)?;
    }

    let renew = |(name, role): (Box<str>, Role)| {
        let message = format!("{REFUSED}, because of role {name:?}");
        let role = checked_role(&request_like(&name, role), &message, broker.wall_now())?;
        Ok((name, role))
    };
    roles.into_iter().map(renew).collect()
}

/// Returns whether a key may be restored: no account has the key, and the audit log records no revocation or change of
/// expiry for it.
fn may_restore_key(now: &Operations, id: &str) -> bool {
    let ends_it = |note: &Note| matches!(&*note.action, "key.revoke" | "key.expire") && &*note.target == id;
    !now.notes.iter().any(ends_it) && !now.tenants.values().any(|tenant| tenant.keys.contains_key(id))
}

fn check(now: &Operations, tenant: TenantId, record: &Tenant) -> Result<(), AdminAnswer> {
    let namesake = now.tenants.iter().find(|(_, other)| other.name == record.name);
    if let Some((other, _)) = namesake
        && !now.tenants.contains_key(&tenant)
    {
        let cause = format!("its name {} now belongs to account {other}", record.name);
        let hint = format!("give it another name first: holdfast tenant create NAME --account {tenant}");
        return Err(conflict("conflict", REFUSED.to_owned(), cause, &hint));
    }

    let present_keys = now.tenants.get(&tenant).map_or(0, |present| present.keys.len());
    if present_keys + record.keys.len() > KEYS_MAX {
        return Err(refused(&QueueError::TooManyKeys.into()));
    }
    Ok(())
}

/// Re-seals the secrets of access keys with this deployment's seal key, so that all nodes can decrypt them.
fn reseal(directory: &Directory, record: &mut Tenant) -> Result<(), AdminAnswer> {
    let secrets = &directory.secrets;
    for (id, key) in &mut record.keys {
        let Some(secret) = secrets.open(id, &key.secret) else {
            let needed = seal_keys_text(&SecretBox::named_key(&key.secret).into_iter().collect());
            return Err(conflict(
                "conflict",
                REFUSED.to_owned(),
                format!(
                    "the secret of key {id} cannot be decrypted with this server's auth.seal_key: it needs {needed}"
                ),
                "set the seal key that the backed-up server had, or restore without --with-keys",
            ));
        };
        key.secret = secrets.seal(id, &secret);
    }
    Ok(())
}
