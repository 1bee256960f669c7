//! Applies to a restored state every withdrawal of access that a later backup shows. Access that was granted later is
//! not added.

use queue_core::{Command, Note, Operations, OperatorChange, Partition, Role};
use types::{TenantId, WallTime};

use crate::failure::Failure;
use crate::restore::later_backups::{LaterBackup, LaterBackups};
use crate::restore::pauses::not_amended;
use crate::restore::policies::{Policies, Resource};

/// The actor of the audit notes that a restore writes.
const ACTOR: &str = "restore";
const NOT_WITHDRAWN: &str = "cannot withdraw the access that a later backup shows as withdrawn";

/// The later backups of a restore, and the withdrawals that were applied so far.
#[derive(Debug, Default)]
pub(super) struct Withdrawals {
    later: LaterBackups,
    /// Whether the restore continues although a later backup is unreadable.
    drops_damaged: bool,
    /// A description of each withdrawal.
    pub(super) applied: Vec<String>,
    /// Whether the restored state grants access that an unreadable backup may show as withdrawn.
    pub(super) is_unverified: bool,
}

/// One withdrawal of a credential, with the action and the target of its audit note.
struct Withdrawal {
    changes: Vec<OperatorChange>,
    action: &'static str,
    target: String,
    text: String,
}

/// A comparison of the restored records with those of one later backup.
struct Comparison<'a> {
    restored: &'a Operations,
    later: &'a LaterBackup,
    /// The backups that supersede `later`. A credential or an account that one of them has is not compared.
    newer: &'a [LaterBackup],
    /// The only account to compare, if one account is restored.
    only: Option<TenantId>,
}

impl Withdrawals {
    pub(super) fn new(later: LaterBackups, drops_damaged: bool) -> Self {
        Self {
            later,
            drops_damaged,
            ..Self::default()
        }
    }

    /// Withdraws keys, roles and operators, and suspends accounts, in the state of the first partition.
    pub(super) fn apply_to_records(
        &mut self,
        first: &mut Partition,
        only: Option<TenantId>,
    ) -> Result<(), Failure> {
        // A superseded backup counts for the records that have disappeared since.
        let readable = &self.later.readable;
        let current = readable.iter().rev().filter(|later| !later.is_superseded);
        let superseded = readable
            .iter()
            .enumerate()
            .filter(|(_, later)| later.is_superseded);
        let current = current.map(|later| (later, &readable[..0]));
        let superseded = superseded.map(|(index, later)| (later, &readable[..index]));

        for (later, newer) in current.chain(superseded) {
            let restored = first.operations().clone();
            let comparison = Comparison {
                restored: &restored,
                later,
                newer,
                only,
            };

            let mut withdrawals = comparison.keys();
            withdrawals.extend(comparison.roles());
            withdrawals.extend(comparison.operators());
            withdrawals.extend(comparison.suspensions(first));

            for withdrawal in withdrawals {
                let detail = format!("as in backup {}", later.id);
                let note = note(withdrawal.action, &withdrawal.target, &detail);
                for change in withdrawal.changes.into_iter().chain([note]) {
                    let amended = first.amend(&Command::Operate(Box::new(change)));
                    amended.map_err(|error| not_amended(NOT_WITHDRAWN, &error))?;
                }
                self.applied.push(format!("{}, {detail}", withdrawal.text));
            }
        }
        Ok(())
    }

    /// Gives each selected queue or topic its latest policy, if that policy withdraws access.
    pub(super) fn apply_to_policies(
        &mut self,
        state: &mut Partition,
        is_restored: &dyn Fn(&Resource) -> bool,
    ) -> Result<(), Failure> {
        if self.later.readable.is_empty() && self.later.unreadable.is_empty() {
            return Ok(());
        }

        let mut policies = Policies::default();
        policies.add(state, &|_| true);
        policies.0.retain(|resource, _| is_restored(resource));

        for (resource, policy) in &policies.0 {
            let latest = self.later.policies.latest(resource, policy);
            let last_backup = latest.map(|latest| latest.backup.clone());

            if let Some(latest) = latest
                && latest.policy.withdraws_from(policy)
                && let Some(command) = latest.policy.command(state, resource)
            {
                let amended = state.amend(&command);
                amended.map_err(|error| not_amended(NOT_WITHDRAWN, &error))?;
                self.applied.push(format!(
                    "the policy of {resource} is narrowed, as in backup {}",
                    latest.backup
                ));
            }

            if policy.is_set() {
                self.later.require_backups_after(last_backup.as_deref());
            }
        }

        if policies.0.values().any(|policy| policy.is_set()) {
            self.require_verified()?;
        }
        Ok(())
    }

    /// Gives the webhooks of the selected accounts their latest secrets, and pauses those that were removed.
    pub(super) fn apply_to_webhooks(
        &mut self,
        state: &mut Partition,
        is_restored: &dyn Fn(TenantId) -> bool,
    ) -> Result<(), Failure> {
        let mut withdrawals = Vec::new();
        for topic in state.topics().filter(|topic| is_restored(topic.key.tenant)) {
            withdrawals.extend(self.later.webhooks.withdrawals(state, topic));
        }

        for withdrawal in withdrawals {
            let amended = withdrawal
                .commands
                .iter()
                .try_for_each(|command| state.amend(command));
            amended.map_err(|error| not_amended(NOT_WITHDRAWN, &error))?;
            self.applied.push(withdrawal.text);
        }
        Ok(())
    }

    /// Rejects the restore of a credential or a policy if a later backup is unreadable, unless damage is accepted.
    pub(super) fn require_verified(&mut self) -> Result<(), Failure> {
        let Some((id, cause)) = self.later.unreadable.first() else {
            return Ok(());
        };

        if self.drops_damaged {
            self.is_unverified = true;
            return Ok(());
        }
        Err(Failure {
            code: Failure::DAMAGED,
            what: format!("the later backup {id} cannot be read, so the restore could bring back withdrawn access"),
            cause: cause.clone(),
            place: format!("backup {id}"),
            hint: "make that backup readable, or add --drop-damaged and check all keys, roles, operators and policies \
                   before clients connect"
                .to_owned(),
        })
    }

    /// Returns the warning for a restore that has skipped unreadable later backups.
    pub(super) fn warning(&self) -> Option<String> {
        let ids: Vec<_> = self.later.unreadable.iter().map(|(id, _)| id.as_str()).collect();
        self.is_unverified.then(|| {
            format!(
                "these later backups cannot be read, so access that only they show as withdrawn works again: {}",
                ids.join(", ")
            )
        })
    }
}

impl Comparison<'_> {
    fn keys(&self) -> Vec<Withdrawal> {
        let mut withdrawals = Vec::new();
        let accounts = self.restored.tenants.iter();
        for (&tenant, record) in accounts.filter(|(tenant, _)| self.includes(**tenant)) {
            let later_keys = self
                .later
                .operations
                .tenants
                .get(&tenant)
                .map(|later| &later.keys);

            for (id, key) in &record.keys {
                if self.is_in_newer(|newer| {
                    newer
                        .tenants
                        .get(&tenant)
                        .is_some_and(|one| one.keys.contains_key(id))
                }) {
                    continue;
                }

                let later = later_keys.and_then(|keys| keys.get(id));
                let is_revoked = match later {
                    Some(later) => !covers(&later.scopes, &key.scopes),
                    None => self.was_removed("key.revoke", id, Some(tenant), key.created),
                };
                let expires = later.and_then(|later| later.expires);
                let earlier_end = expires.filter(|end| key.expires.is_none_or(|own| *end < own));

                let target = id.to_string();
                let id = id.clone();
                let (change, action, result) = match earlier_end {
                    _ if is_revoked => (
                        OperatorChange::RemoveKey { tenant, id },
                        "key.revoke",
                        "is revoked".to_owned(),
                    ),
                    Some(end) => {
                        let result = format!("expires at {}", end.to_rfc3339());
                        (
                            OperatorChange::ExpireKey { tenant, id, expires },
                            "key.expire",
                            result,
                        )
                    }
                    None => continue,
                };
                withdrawals.push(Withdrawal {
                    changes: vec![change],
                    action,
                    text: format!("key {target} of account {tenant} {result}"),
                    target,
                });
            }
        }
        withdrawals
    }

    fn roles(&self) -> Vec<Withdrawal> {
        let mut withdrawals = Vec::new();
        let accounts = self.restored.roles.iter();
        for (&tenant, roles) in accounts.filter(|(tenant, _)| self.includes(**tenant)) {
            for (name, role) in roles {
                if self.is_in_newer(|newer| newer.role(tenant, name).is_some()) {
                    continue;
                }

                let target = format!("{tenant}/{name}");
                let is_deleted = self.was_removed("role.delete", &target, Some(tenant), role.created);
                let is_changed = ["role.change", "role.replace"]
                    .iter()
                    .any(|action| self.has_noted(action, &target, role.created));

                let (change, action, result) = match self.later.operations.role(tenant, name) {
                    None if is_deleted => {
                        let name = name.clone();
                        (
                            OperatorChange::RemoveRole { tenant, name },
                            "role.delete",
                            "deleted",
                        )
                    }
                    Some(later) if (is_deleted || is_changed) && !allows_all_of(later, role) => {
                        let change = OperatorChange::PutRole {
                            tenant,
                            name: name.clone(),
                            role: Box::new(later.clone()),
                            replaces: Some(role.id),
                        };
                        (change, "role.change", "replaced")
                    }
                    Some(_) | None => continue,
                };
                withdrawals.push(Withdrawal {
                    changes: vec![change],
                    action,
                    target,
                    text: format!("role {name} of account {tenant} is {result}"),
                });
            }
        }
        withdrawals
    }

    /// Returns the removals of operators. An operator's rights cannot be changed, so a demoted operator was removed and
    /// created again, with another token.
    fn operators(&self) -> Vec<Withdrawal> {
        if self.only.is_some() {
            return Vec::new();
        }

        let mut withdrawals = Vec::new();
        for (name, operator) in self.restored.operators.iter() {
            let has_token = |operations: &Operations| {
                let later = operations.operators.get(name);
                later.is_some_and(|later| later.token_hash == operator.token_hash)
            };
            let is_kept = has_token(&self.later.operations) || self.is_in_newer(has_token);

            if !is_kept && self.was_removed("operator.remove", name, None, operator.created) {
                withdrawals.push(Withdrawal {
                    changes: vec![OperatorChange::RemoveOperator { name: name.clone() }],
                    action: "operator.remove",
                    target: name.to_string(),
                    text: format!("operator {name} is removed"),
                });
            }
        }
        withdrawals
    }

    fn suspensions(&self, first: &Partition) -> Vec<Withdrawal> {
        let mut withdrawals = Vec::new();
        for (&tenant, later) in self.later.operations.tenants.iter() {
            let is_outdated = self.is_in_newer(|newer| newer.tenants.contains_key(&tenant));
            if !later.is_suspended || is_outdated || !self.includes(tenant) {
                continue;
            }

            let mut changes = Vec::new();
            match self.restored.tenants.get(&tenant) {
                Some(record) if record.is_suspended => continue,
                Some(record) if self.later.is_descendant || record.name == later.name => {}
                // The account's keys are in the configuration file, and its record was created for the suspension.
                None if self.later.is_descendant || first.has_account(tenant) => {
                    let is_taken = self
                        .restored
                        .tenants
                        .values()
                        .any(|other| other.name == later.name);
                    let name = if is_taken {
                        format!("account-{tenant}").into()
                    } else {
                        later.name.clone()
                    };
                    changes.push(OperatorChange::CreateTenant { tenant, name });
                }
                Some(_) | None => continue,
            }

            changes.push(OperatorChange::SuspendTenant {
                tenant,
                is_suspended: true,
            });
            withdrawals.push(Withdrawal {
                changes,
                action: "tenant.suspend",
                target: tenant.to_string(),
                text: format!("account {tenant} is suspended"),
            });
        }
        withdrawals
    }

    fn is_in_newer(&self, has_record: impl Fn(&Operations) -> bool) -> bool {
        self.newer.iter().any(|newer| has_record(&newer.operations))
    }

    fn includes(&self, account: TenantId) -> bool {
        self.only.is_none_or(|only| only == account)
    }

    /// Returns whether a credential that the later backup lacks was removed, rather than lost or never created there.
    fn was_removed(&self, action: &str, target: &str, account: Option<TenantId>, created: WallTime) -> bool {
        self.later.is_descendant
            || self.has_noted(action, target, created)
            || account.is_some_and(|account| self.has_noted("tenant.delete", &account.to_string(), created))
    }

    /// Returns whether the later backup has an audit note from `since` on that the restored state lacks.
    fn has_noted(&self, action: &str, target: &str, since: WallTime) -> bool {
        self.later.operations.notes.iter().any(|note| {
            *note.action == *action
                && *note.target == *target
                && note.at >= since
                && !self.restored.notes.contains(note)
        })
    }
}

/// Returns the change that writes an audit note of the restore.
pub(super) fn note(action: &str, target: &str, detail: &str) -> OperatorChange {
    OperatorChange::Note(Note {
        at: WallTime::default(),
        actor: ACTOR.into(),
        action: action.into(),
        target: target.into(),
        detail: detail.into(),
    })
}

/// Returns whether the scopes `later` include all scopes of `earlier`. An empty list allows everything.
fn covers(later: &[Box<str>], earlier: &[Box<str>]) -> bool {
    later.is_empty() || (!earlier.is_empty() && earlier.iter().all(|scope| later.contains(scope)))
}

/// Returns whether `later` admits every subject and session of `earlier`, with every permission.
fn allows_all_of(later: &Role, earlier: &Role) -> bool {
    later.id == earlier.id
        && later.issuer == earlier.issuer
        && later.session_seconds_max >= earlier.session_seconds_max
        && earlier
            .subjects
            .iter()
            .all(|subject| later.subjects.contains(subject))
        && covers(&later.scopes, &earlier.scopes)
}
