//! This node's copy of the stored accounts and keys, shared by both ports.
//!
//! The commit thread publishes each change to the `Directory`, which forwards accounts, keys and roles to the verifier
//! of request signatures.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use auth::{AccountRules, Key, ManagedKey, Role, Scope, Secret, SessionKey, Verifier};
use broker::Broker;
use queue_core::{AccessKey, NewCredential, Operations, OperatorChange, SealChange};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;
use tracing::warn;
use types::TenantId;

use crate::access::needed_keys::NeededKeys;
use crate::access::secret_box::{KeyId, Protection, SecretBox};
use crate::access::tokens::TokenUses;
use crate::protocol::caller::Caller;

/// Maximum time to wait for a committed change to reach this node.
pub(super) const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// This node's copy of what operators have stored: accounts, keys, roles, operators and the audit log.
#[derive(Debug)]
pub struct Directory {
    pub(super) verifier: Arc<Verifier>,
    /// This node's seal keys, which encrypt stored secrets.
    pub secrets: Arc<SecretBox>,
    census: watch::Sender<Arc<KeyCensus>>,
    /// Whether another node can decrypt access keys that this node cannot. Assumed to be true until the nodes' seal
    /// keys have been compared.
    pub(crate) yields: AtomicBool,
    /// Whether this node rejects role sessions (temporary credentials), because roles exist and most nodes have a
    /// different seal key.
    pub(crate) refuses_sessions: AtomicBool,
    /// Time at which this node last wrote an audit note about a read, for each actor, action and target. Used to write
    /// at most one such note per minute.
    pub(crate) readings: Mutex<HashMap<[String; 3], u64>>,
    pub(crate) last_seen: TokenUses,
    /// Time at which this node last rejected each expired token.
    pub(crate) last_refused: TokenUses,
    records: watch::Sender<Operations>,
    /// Whether this is a development server that has not yet warned that stored keys are not checked.
    is_dev_warning_pending: AtomicBool,
}

/// Summary of which stored access keys this node's seal keys can decrypt.
#[derive(Debug, Default)]
pub(crate) struct KeyCensus {
    /// Number of access keys that each seal key decrypts.
    pub(crate) opened: BTreeMap<KeyId, u64>,
    pub(crate) unreadable: BTreeSet<(TenantId, Box<str>)>,
}

impl Directory {
    /// Creates an empty directory that forwards accounts, keys and roles to `verifier`.
    #[must_use]
    pub fn new(verifier: Arc<Verifier>, secrets: SecretBox, is_dev: bool) -> Self {
        Self {
            verifier,
            secrets: Arc::new(secrets),
            census: watch::Sender::default(),
            yields: AtomicBool::new(true),
            refuses_sessions: AtomicBool::new(false),
            readings: Mutex::default(),
            last_seen: TokenUses::default(),
            last_refused: TokenUses::default(),
            records: watch::Sender::default(),
            is_dev_warning_pending: AtomicBool::new(is_dev),
        }
    }

    /// Enables the verifier to issue and accept role sessions (temporary credentials).
    ///
    /// The session key is derived from both the journal and a seal key. The journal makes the key unique to the
    /// deployment, and the seal key prevents forging a session from a backup alone. Only a development server works
    /// without a seal key.
    pub fn open_sessions_with(&self, broker: &Broker, is_dev: bool) {
        let broker = broker.clone();
        let secrets = Arc::clone(&self.secrets);
        self.verifier.open_sessions_with(Box::new(move || {
            let parts = secrets
                .session_parts()
                .into_iter()
                .chain(is_dev.then_some(&[][..]));
            let derive = |part: &[u8]| broker.derived_key(&[b"role sessions ", part].concat()).ok();
            parts.filter_map(derive).map(SessionKey::new).collect()
        }));
    }

    /// Returns this node's current copy of the operator records: accounts, keys, roles, operators and the audit log.
    pub(crate) fn records(&self) -> Operations {
        self.records.borrow().clone()
    }

    /// Waits until this node's records satisfy `is_reached`, but only as long as for a committed change.
    pub(crate) async fn wait_briefly_for(&self, is_reached: impl FnMut(&Operations) -> bool) {
        let mut records = self.records.subscribe();
        drop(timeout(APPLY_TIMEOUT, records.wait_for(is_reached)).await);
    }

    pub(crate) fn census(&self) -> Arc<KeyCensus> {
        Arc::clone(&self.census.borrow())
    }

    /// Returns the seal keys that this node lacks for decrypting the stored access keys and data keys.
    pub fn missing_keys(&self) -> NeededKeys {
        let records = self.records();
        let mut needed = NeededKeys::new(&records);
        for (tenant, id) in &self.census().unreadable {
            if let Some(key) = records.tenants.get(tenant).and_then(|tenant| tenant.keys.get(id)) {
                needed.add(&self.secrets, id, &key.secret);
            }
        }
        needed.add_data_keys(&self.secrets, records.sealing.data_keys.values());
        needed
    }

    /// Returns whether this node rejects credentials that other nodes accept: access keys that another node may be able
    /// to decrypt, or the role sessions issued by most nodes.
    pub fn is_locked_out(&self) -> bool {
        (self.yields.load(Relaxed) && !self.census.borrow().unreadable.is_empty())
            || self.refuses_sessions.load(Relaxed)
    }

    /// Replaces this node's copy of the operator records and updates the verifier.
    ///
    /// If the accounts changed, returns the number of access keys that this node cannot use and therefore rejects.
    pub fn update(&self, operations: &Operations) -> Option<usize> {
        let is_same = Arc::ptr_eq(&self.records.borrow().tenants, &operations.tenants);
        self.secrets.follow(operations.sealing.seal_key.map(KeyId));

        let mut rejected = 0;
        if !is_same {
            let accounts = operations.tenants.iter().map(|(tenant, managed)| AccountRules {
                tenant: *tenant,
                is_suspended: managed.is_suspended,
                requests_per_second_max: managed.quotas.requests_per_second_max,
            });
            let keys = operations.tenants.iter().flat_map(|(tenant, managed)| {
                let keys = managed.keys.iter();
                keys.map(|(id, key)| (*tenant, id, key))
            });

            let mut census = KeyCensus::default();
            let keys = keys
                .map(|(tenant, id, key)| self.key(tenant, id, key, &mut census))
                .inspect(|key| rejected += usize::from(key.is_none()))
                .flatten();
            self.verifier.set_accounts_and_keys(accounts, keys);
            self.census.send_replace(Arc::new(census));

            let has_keys = operations
                .tenants
                .iter()
                .any(|(_, managed)| !managed.keys.is_empty());
            if has_keys && self.is_dev_warning_pending.swap(false, Relaxed) {
                warn!(
                    "access keys are stored here, but a development server does not check them: any caller can act as any account"
                );
            }
        }

        if !Arc::ptr_eq(&self.records.borrow().roles, &operations.roles) {
            let roles = operations.roles.iter().flat_map(|(tenant, roles)| {
                roles
                    .iter()
                    .filter_map(|(name, stored)| role(*tenant, name, stored))
            });
            self.verifier.set_roles(roles);
        }

        if !Arc::ptr_eq(&self.records.borrow().operators, &operations.operators) {
            self.last_seen.keep(&operations.operators);
            self.last_refused.keep(&operations.operators);
        }

        self.records.send_replace(operations.clone());
        (!is_same).then_some(rejected)
    }

    fn key(&self, tenant: TenantId, id: &str, key: &AccessKey, census: &mut KeyCensus) -> Option<ManagedKey> {
        let Some((protection, secret)) = self.secrets.unseal(id, &key.secret) else {
            census.unreadable.insert((tenant, id.into()));
            return None;
        };
        if let Protection::Key(seal_key) = protection {
            *census.opened.entry(seal_key).or_default() += 1;
        }

        let secret = String::from_utf8(secret).ok()?;
        let scopes = scopes(&key.scopes).inspect_err(|reason| {
            warn!(key = id, %reason, "an access key has a scope of a newer version and is rejected");
        });

        Some(ManagedKey {
            key: Key {
                tenant,
                access_key_id: id.to_owned(),
                secret: Secret::new(secret),
            },
            scopes: scopes.ok()?,
            expires: key.expires,
        })
    }

    /// Waits until the caller loses access because the session is closed or an operator is removed: either the operator
    /// that the caller acts as, or the session's default operator.
    pub(crate) async fn removed(&self, caller: &Caller) {
        let session = caller.session.as_ref();
        let is_removed = |records: &Operations| {
            let stored = records.operators.get(&*caller.name);
            let default = caller.choices.first();
            stored.map(|operator| operator.token_hash) != caller.token_hash
                || default.is_some_and(|default| default.find(records).is_none())
                || session.is_some_and(|session| session.is_closed(records))
        };

        // The sender lives as long as `self`.
        drop(self.records.subscribe().wait_for(is_removed).await);
    }

    /// Waits until the records satisfy `holds`, or until the timeout `within` expires.
    pub(crate) async fn wait_until(&self, within: Duration, holds: impl FnMut(&Operations) -> bool) {
        drop(timeout(within, self.records.subscribe().wait_for(holds)).await);
    }

    /// Waits until a committed change has been applied on this node, so that the client's next request here sees the
    /// change.
    pub(crate) async fn wait_until_applied(&self, change: &OperatorChange) {
        let mut records = self.records.subscribe();
        let heard = timeout(
            APPLY_TIMEOUT,
            records.wait_for(|records| is_applied(records, change)),
        );
        if heard.await.is_err() {
            warn!("a change is committed, but has not reached this node yet");
        }
    }
}

/// Parses stored scopes. Fails on a scope from a newer version, because ignoring that scope could give a key or role
/// more rights than intended.
fn scopes(stored: &[Box<str>]) -> Result<Vec<Scope>, auth::ScopeError> {
    stored.iter().map(|scope| scope.parse()).collect()
}

fn role(tenant: TenantId, name: &str, stored: &queue_core::Role) -> Option<Role> {
    let scopes = scopes(&stored.scopes).inspect_err(|reason| {
        warn!(account = %tenant, role = name, %reason, "a role has a scope of a newer version and is rejected");
    });
    let scopes = scopes.ok()?;
    Some(Role {
        tenant,
        name: name.into(),
        id: stored.id,
        issuer: stored.issuer.clone(),
        subjects: stored.subjects.clone(),
        scopes: (!scopes.is_empty()).then(|| scopes.into()),
        session_seconds_max: stored.session_seconds_max,
    })
}

/// Returns whether `records` have this role, whatever its time of creation.
fn has_role(records: &Operations, tenant: TenantId, name: &str, role: &queue_core::Role) -> bool {
    records.role(tenant, name).is_some_and(|stored| {
        *stored
            == queue_core::Role {
                created: stored.created,
                ..role.clone()
            }
    })
}

/// Returns whether `records` already reflect `change`.
fn is_applied(records: &Operations, change: &OperatorChange) -> bool {
    let managed = |tenant: &TenantId| records.tenants.get(tenant);
    let key = |tenant: &TenantId, id: &str| managed(tenant).and_then(|managed| managed.keys.get(id));

    match change {
        OperatorChange::CreateTenant { tenant, .. } | OperatorChange::RestoreTenant { tenant, .. } => {
            managed(tenant).is_some()
        }
        OperatorChange::DeleteTenant { tenant } => managed(tenant).is_none(),
        OperatorChange::SuspendTenant { tenant, is_suspended } => {
            managed(tenant).is_none_or(|managed| managed.is_suspended == *is_suspended)
        }
        OperatorChange::SetQuotas { tenant, quotas } => {
            managed(tenant).is_none_or(|managed| managed.quotas == *quotas)
        }
        OperatorChange::ChangeQuotas {
            tenant,
            before,
            after,
        } => {
            managed(tenant).is_none_or(|managed| managed.quotas.with_changes(before, after) == managed.quotas)
        }
        OperatorChange::AddKey { tenant, id, .. } => key(tenant, id).is_some(),
        OperatorChange::ExpireKey { tenant, id, expires } => {
            key(tenant, id).is_none_or(|key| key.expires == *expires)
        }
        OperatorChange::RemoveKey { tenant, id } => key(tenant, id).is_none(),
        OperatorChange::PutRole {
            tenant, name, role, ..
        } => has_role(records, *tenant, name, role),
        OperatorChange::Grant(grant) => match &grant.credential {
            NewCredential::Operator { name, .. } => records.operators.contains_key(name),
            NewCredential::Key { tenant, id, .. } => key(tenant, id).is_some(),
            NewCredential::Role {
                tenant, name, role, ..
            } => has_role(records, *tenant, name, role),
        },
        OperatorChange::RemoveRole { tenant, name } => records.role(*tenant, name).is_none(),
        OperatorChange::AddOperator { name, .. } | OperatorChange::AddClaimOperator { name, .. } => {
            records.operators.contains_key(name)
        }
        OperatorChange::RemoveOperator { name } => !records.operators.contains_key(name),
        OperatorChange::SignOut { operator, session } => records.sign_outs.contains(operator, *session),
        OperatorChange::Bulk(id, _) => records.bulks.iter().any(|bulk| bulk.id == *id),
        OperatorChange::ReportBackup { id } => {
            records.last_backup.as_ref().is_some_and(|last| last.id == *id)
        }
        OperatorChange::Seal(SealChange::UseSealKey { id }) => records.sealing.seal_key == Some(*id),
        OperatorChange::LabelKey { id, label, .. } => records
            .key_details
            .get(id)
            .is_some_and(|details| details.label == *label),
        OperatorChange::ReportKeyUses(_)
        | OperatorChange::Seal(_)
        | OperatorChange::PauseQueue { .. }
        | OperatorChange::RecordLoss(_)
        | OperatorChange::ForgetLosses(_)
        | OperatorChange::KeepDropped { .. }
        | OperatorChange::ClientNotes(_)
        | OperatorChange::RecordAction { .. }
        | OperatorChange::Note(_) => true,
    }
}
