//! Operate: applies an operator's change to accounts, access keys, quotas, queue pauses, notes or personal tokens.

use std::collections::BTreeMap;
use std::sync::Arc;

use types::{QueueKey, TenantId};

use super::credentials::{add_key, add_operator};
use super::{grant, roles, seal};
use crate::accounts::notes::{ClientNotes, NOTES_MAX, Note};
use crate::accounts::operator::{BackupReport, KEYS_MAX, OperatorChange};
use crate::accounts::rights::Operator;
use crate::accounts::tenant::{AccessKey, Quotas, Tenant};
use crate::{
    Context, Credential, Effect, LossSite, OperatorRole, Outcome, Partition, QueueError, RestorePause,
    SAFE_DEFAULTS_LEVEL, SealChange, legacy,
};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    change: &OperatorChange,
) -> Result<Outcome, QueueError> {
    if partition.level < lowest_level(change) {
        return Err(QueueError::LevelTooLow);
    }

    carry_out(partition, context, change).map(|()| Outcome::Done)
}

/// Returns the feature level below which `change` is rejected.
const fn lowest_level(change: &OperatorChange) -> u32 {
    match change {
        OperatorChange::SignOut { .. }
        | OperatorChange::KeepDropped { .. }
        | OperatorChange::RecordAction { .. }
        | OperatorChange::ChangeQuotas { .. }
        | OperatorChange::ClientNotes(_) => SAFE_DEFAULTS_LEVEL,
        OperatorChange::Bulk(_, change) if change.has_details() => SAFE_DEFAULTS_LEVEL,
        OperatorChange::Seal(SealChange::RecordSealKey { .. } | SealChange::PauseRetention(_))
        | OperatorChange::Grant(_) => legacy::LEVEL_23,
        OperatorChange::Seal(_)
        | OperatorChange::ReportBackup { .. }
        | OperatorChange::AddOperator {
            role: OperatorRole::Backup,
            ..
        }
        | OperatorChange::RestoreTenant { .. }
        | OperatorChange::Bulk(..)
        | OperatorChange::RecordLoss(_)
        | OperatorChange::ForgetLosses(_)
        | OperatorChange::LabelKey { .. }
        | OperatorChange::ReportKeyUses(_)
        | OperatorChange::PutRole { .. }
        | OperatorChange::RemoveRole { .. }
        | OperatorChange::AddClaimOperator { .. } => legacy::LEVEL_21,
        OperatorChange::CreateTenant { .. }
        | OperatorChange::DeleteTenant { .. }
        | OperatorChange::SuspendTenant { .. }
        | OperatorChange::SetQuotas { .. }
        | OperatorChange::AddKey { .. }
        | OperatorChange::ExpireKey { .. }
        | OperatorChange::RemoveKey { .. }
        | OperatorChange::PauseQueue { .. }
        | OperatorChange::Note(_)
        | OperatorChange::AddOperator { .. }
        | OperatorChange::RemoveOperator { .. } => 0,
    }
}

#[rustfmt::skip] // One line for the fields of each change.
fn carry_out(partition: &mut Partition, context: Context, change: &OperatorChange) -> Result<(), QueueError> {
    match change {
        OperatorChange::Seal(change) => seal::apply(partition, context, change)?,
        OperatorChange::ReportBackup { id } => report_backup(partition, context, id),
        OperatorChange::RecordLoss(cause) => partition.record_loss(*cause, LossSite::default(), 1),
        OperatorChange::ForgetLosses(account) => {
            Arc::make_mut(&mut partition.operations.losses).forget(*account);
            partition.delete_dropped(*account);
        }
        OperatorChange::KeepDropped { seconds } => partition.keep_dropped_for(*seconds),
        OperatorChange::Bulk(id, change) => {
            change.apply(*id, &mut partition.operations.bulks, context.wall)?
        }
        OperatorChange::CreateTenant { tenant, name } => create(partition, context, *tenant, name)?,
        OperatorChange::RestoreTenant { tenant, record } => restore(partition, *tenant, record)?,
        OperatorChange::DeleteTenant { tenant } => delete(partition, *tenant)?,
        OperatorChange::SuspendTenant { tenant, is_suspended } => suspend(partition, *tenant, *is_suspended)?,
        OperatorChange::SetQuotas { tenant, quotas } => set_quotas(partition, *tenant, *quotas)?,
        OperatorChange::ChangeQuotas { tenant, before, after } => change_quotas(partition, *tenant, before, after)?,
        OperatorChange::RecordAction { operator, attempt, step } => {
            Arc::make_mut(&mut partition.operations.action_ids).apply(operator, *attempt, *step, context.wall)?;
        }
        OperatorChange::AddKey { tenant, id, secret, scopes, expires } => {
            let key = AccessKey {
                secret: secret.clone(),
                scopes: scopes.clone(),
                created: context.wall,
                expires: *expires,
            };
            add_key(&mut partition.operations, *tenant, id, key)?;
        }
        OperatorChange::ExpireKey { tenant, id, expires } => {
            let key = tenant_mut(partition, *tenant)?.keys.get_mut(id);
            key.ok_or(QueueError::NoSuchKey)?.expires = *expires;
        }
        OperatorChange::RemoveKey { tenant, id } => remove_key(partition, *tenant, id)?,
        OperatorChange::LabelKey { tenant, id, label } => {
            partition.operations.label_key(*tenant, id, label.as_deref())?;
        }
        OperatorChange::ReportKeyUses(uses) => partition.operations.record_key_uses(uses, context.wall),
        OperatorChange::PauseQueue { key, is_paused } => pause(partition, key, *is_paused)?,
        OperatorChange::Note(note) => add_note(partition, context, note),
        OperatorChange::ClientNotes(notes) => add_client_notes(partition, context, notes),
        OperatorChange::AddOperator { name, role, reads_bodies, accounts, token_hash } => {
            let operator = Operator {
                role: *role,
                reads_bodies: *reads_bodies,
                accounts: accounts.clone(),
                token_hash: *token_hash,
                created: context.wall,
            };
            add_operator(&mut partition.operations, name, operator, None)?;
        }
        OperatorChange::RemoveOperator { name } => remove_operator(partition, name)?,
        OperatorChange::SignOut { operator, session } => {
            Arc::make_mut(&mut partition.operations.sign_outs).add(operator, *session, context.wall);
        }
        OperatorChange::AddClaimOperator { name, operator, rule } => {
            let operator = Operator { created: context.wall, ..Operator::clone(operator) };
            add_operator(&mut partition.operations, name, operator, Some(rule))?;
        }
        OperatorChange::Grant(granted) => grant::apply(&mut partition.operations, context, granted)?,
        OperatorChange::PutRole { tenant, name, role, replaces } => {
            roles::put(&mut partition.operations, (*tenant, name), role, *replaces, context.wall)?;
        }
        OperatorChange::RemoveRole { tenant, name } => roles::remove(&mut partition.operations, *tenant, name)?,
    }
    Ok(())
}

fn set_quotas(partition: &mut Partition, tenant: TenantId, quotas: Quotas) -> Result<(), QueueError> {
    tenant_mut(partition, tenant)?.quotas = quotas;
    partition.note_holds_of(tenant);
    partition.accounts.set_quotas(tenant, quotas);
    Ok(())
}

fn change_quotas(
    partition: &mut Partition,
    tenant: TenantId,
    before: &Quotas,
    after: &Quotas,
) -> Result<(), QueueError> {
    let quotas = tenant_mut(partition, tenant)?.quotas.with_changes(before, after);
    set_quotas(partition, tenant, quotas)
}

fn remove_operator(partition: &mut Partition, name: &str) -> Result<(), QueueError> {
    let removed = Arc::make_mut(&mut partition.operations.operators).remove(name);
    removed.ok_or(QueueError::NoSuchKey)?;
    Arc::make_mut(&mut partition.operations.claim_rules).remove(name);
    Arc::make_mut(&mut partition.operations.operator_expiries).remove(name);
    Arc::make_mut(&mut partition.operations.sign_outs).forget(name);

    partition
        .operations
        .forget_origin(&Credential::Operator(name.into()));
    Ok(())
}

fn suspend(partition: &mut Partition, tenant: TenantId, is_suspended: bool) -> Result<(), QueueError> {
    tenant_mut(partition, tenant)?;
    partition.note_holds_of(tenant);
    tenant_mut(partition, tenant)?.is_suspended = is_suspended;
    Ok(())
}

fn pause(partition: &mut Partition, key: &QueueKey, is_paused: bool) -> Result<(), QueueError> {
    let id = partition.queue_id(key).ok_or(QueueError::NoSuchQueue)?;
    partition.note_hold(id);
    partition.unmark_restore_pause(id, &RestorePause::Webhook);

    let queue = partition.queues.get_mut(&id).ok_or(QueueError::NoSuchQueue)?;
    // The messages that were in a paused queue are kept when they expire.
    if queue.is_paused && partition.level >= SAFE_DEFAULTS_LEVEL {
        queue.record.held_until = queue.record.held_until.max(Some(partition.clock));
    }
    queue.is_paused = is_paused;
    if queue.has_available() {
        partition.effects.push(Effect::Available(id));
    }
    Ok(())
}

fn report_backup(partition: &mut Partition, context: Context, id: &str) {
    let at = context.wall;
    let id = id.into();
    partition.operations.last_backup = Some(BackupReport { at, id });
}

fn add_note(partition: &mut Partition, context: Context, note: &Note) {
    let notes = Arc::make_mut(&mut partition.operations.notes);
    let note = Note {
        at: context.wall,
        ..note.clone()
    };

    if partition.level >= SAFE_DEFAULTS_LEVEL {
        Arc::make_mut(&mut partition.operations.note_index).add(notes, note);
        return;
    }

    notes.push_back(note);
    while notes.len() > NOTES_MAX {
        notes.pop_front();
    }
}

fn add_client_notes(partition: &mut Partition, context: Context, added: &ClientNotes) {
    let operations = &mut partition.operations;
    if added.notes.is_empty() {
        return;
    }

    let index = Arc::make_mut(&mut operations.note_index);
    index.begin(&operations.notes);
    index.add_clients(Arc::make_mut(&mut operations.client_notes), added, context.wall);
}

fn create(partition: &mut Partition, context: Context, id: TenantId, name: &str) -> Result<(), QueueError> {
    require_new(partition, id, name)?;
    let tenant = Tenant {
        name: name.into(),
        created: context.wall,
        is_suspended: false,
        quotas: Quotas::default(),
        keys: BTreeMap::new(),
    };
    Arc::make_mut(&mut partition.operations.tenants).insert(id, tenant);
    Ok(())
}

fn restore(partition: &mut Partition, id: TenantId, record: &Tenant) -> Result<(), QueueError> {
    require_new(partition, id, &record.name)?;
    if record.keys.len() > KEYS_MAX {
        return Err(QueueError::TooManyKeys);
    }

    let shares_key = |other: &Tenant| other.keys.keys().any(|key| record.keys.contains_key(key));
    if partition.operations.tenants.values().any(shares_key) {
        return Err(QueueError::KeyExists);
    }

    partition.accounts.set_quotas(id, record.quotas);
    Arc::make_mut(&mut partition.operations.tenants).insert(id, record.clone());
    Ok(())
}

fn require_new(partition: &Partition, id: TenantId, name: &str) -> Result<(), QueueError> {
    let tenants = &partition.operations.tenants;
    if tenants.contains_key(&id) || tenants.values().any(|tenant| &*tenant.name == name) {
        Err(QueueError::TenantExists)
    } else {
        Ok(())
    }
}

fn delete(partition: &mut Partition, id: TenantId) -> Result<(), QueueError> {
    tenant_mut(partition, id)?;
    if partition.accounts.usage(id).queues + partition.accounts.topics(id) > 0 {
        return Err(QueueError::TenantHasQueues);
    }

    partition.delete_dropped(Some(id));
    partition.accounts.set_quotas(id, Quotas::default());
    let removed = Arc::make_mut(&mut partition.operations.tenants).remove(&id);
    for key in removed.iter().flat_map(|tenant| tenant.keys.keys()) {
        partition.operations.forget_key(id, key);
    }

    if partition.operations.roles.contains_key(&id) {
        let roles = Arc::make_mut(&mut partition.operations.roles).remove(&id);
        for name in roles.into_iter().flat_map(BTreeMap::into_keys) {
            partition.operations.forget_origin(&Credential::Role(id, name));
        }
    }

    partition.anonymize_losses(id);
    // The account id may be reused later, so operators must lose their access to it now.
    for operator in Arc::make_mut(&mut partition.operations.operators).values_mut() {
        operator.accounts.remove(&id);
    }
    Ok(())
}

fn remove_key(partition: &mut Partition, tenant: TenantId, id: &str) -> Result<(), QueueError> {
    let key = tenant_mut(partition, tenant)?.keys.remove(id);
    key.ok_or(QueueError::NoSuchKey)?;
    partition.operations.forget_key(tenant, id);
    Ok(())
}

/// Returns the record of an account for modification.
fn tenant_mut(partition: &mut Partition, id: TenantId) -> Result<&mut Tenant, QueueError> {
    // Check first, because `Arc::make_mut` may copy all accounts, which is wasted if the account does not exist.
    if !partition.operations.tenants.contains_key(&id) {
        return Err(QueueError::NoSuchTenant);
    }

    let tenants = Arc::make_mut(&mut partition.operations.tenants);
    tenants.get_mut(&id).ok_or(QueueError::NoSuchTenant)
}
