//! The changes that operators make: accounts, keys, limits, paused queues, and the audit log.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use types::{MessageId, QueueKey, TenantId, WallTime};

use super::action_ids::{ActionAttempt, ActionIds, ActionStep};
use super::grant::Grant;
use super::key_details::{KeyDetails, KeyUse};
use super::notes::{
    ALL_ACCOUNTS_TARGET, ClientNotes, Note, NoteIndex, NumberedNote, RESTORE_PAUSE_ACTION,
    RESTORE_RESUME_ACTION, StoredClientNotes,
};
use super::origin::{Credential, Origin};
use super::rights::{Operator, OperatorRole, Operators};
use super::role::{ClaimRule, Role, Roles};
use super::sign_outs::{SessionId, SignOuts};
use super::tenant::{Quotas, Tenant};
use crate::placement::table::Placement;
use crate::{Bulk, BulkChange, DeploymentKeys, LossCause, Losses, QueueError, SealChange};

/// Maximum number of access keys per account.
pub const KEYS_MAX: usize = 100;
/// Maximum number of operators.
pub const OPERATORS_MAX: usize = 1_000;

/// The accounts that are managed through the admin API, by id.
pub type Tenants = BTreeMap<TenantId, Tenant>;

/// One change by an operator. Variants are stored by index, so a new variant must come last, with a new feature level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperatorChange {
    /// Creates a managed account: a record that holds the account's name, quotas and access keys.
    CreateTenant {
        /// The account, which may already have queues.
        tenant: TenantId,
        /// The display name of the account.
        name: Box<str>,
    },
    /// Removes a managed account that has no queues, together with its keys.
    DeleteTenant {
        /// The account.
        tenant: TenantId,
    },
    /// Suspends or resumes an account. All requests of a suspended account are rejected.
    SuspendTenant {
        /// The account.
        tenant: TenantId,
        /// Whether the account's requests are rejected.
        is_suspended: bool,
    },
    /// Sets the quotas of an account. Existing usage above a new quota is not removed.
    SetQuotas {
        /// The account.
        tenant: TenantId,
        /// The complete set of quotas.
        quotas: Quotas,
    },
    /// Adds an access key to an account.
    AddKey {
        /// The account.
        tenant: TenantId,
        /// The id of the key, which must be unique.
        id: Box<str>,
        /// The key's secret, encrypted with the seal key.
        secret: Box<[u8]>,
        /// The key's permissions. An empty list allows everything.
        scopes: Vec<Box<str>>,
        /// Time at which the key expires.
        expires: Option<WallTime>,
    },
    /// Sets the expiry time of an access key.
    ExpireKey {
        /// The account.
        tenant: TenantId,
        /// The id of the key.
        id: Box<str>,
        /// Time at which the key expires; `None` for never.
        expires: Option<WallTime>,
    },
    /// Removes an access key.
    RemoveKey {
        /// The account.
        tenant: TenantId,
        /// The id of the key.
        id: Box<str>,
    },
    /// Pauses or resumes delivery from a queue. A paused queue still accepts messages.
    PauseQueue {
        /// The queue.
        key: QueueKey,
        /// Whether delivery is paused.
        is_paused: bool,
    },
    /// Adds a note to the audit log.
    Note(Note),
    /// Adds an operator with a personal token. Fails with the same errors as `AddKey`: `KeyExists` or `TooManyKeys`.
    AddOperator {
        /// The operator's name, which must be unique.
        name: Box<str>,
        /// The operator's role.
        role: OperatorRole,
        /// Whether the operator may read message bodies.
        reads_bodies: bool,
        /// The accounts that the operator may access.
        accounts: BTreeSet<TenantId>,
        /// The SHA-256 of the token.
        token_hash: [u8; 32],
    },
    /// Removes an operator. Fails with `NoSuchKey` if the operator does not exist.
    RemoveOperator {
        /// The operator's name.
        name: Box<str>,
    },
    /// Creates a managed account from its record in a backup.
    RestoreTenant {
        /// The account.
        tenant: TenantId,
        /// The account's name, quotas and keys.
        record: Box<Tenant>,
    },
    /// Changes the seal key, the data keys or the encryption settings.
    Seal(SealChange),
    /// Records that a backup has succeeded.
    ReportBackup {
        /// The id of the backup.
        id: Box<str>,
    },
    /// Labels an access key.
    LabelKey {
        /// The account.
        tenant: TenantId,
        /// The id of the key.
        id: Box<str>,
        /// The new label; `None` removes the label.
        label: Option<Box<str>>,
    },
    /// Records when a node last accepted these keys.
    ReportKeyUses(Vec<KeyUse>),
    /// Records that the log has lost entries.
    RecordLoss(LossCause),
    /// Clears the recent losses and the dropped messages of one account, or of all accounts if `None`.
    ForgetLosses(Option<TenantId>),
    /// Changes the record of a bulk action.
    Bulk(MessageId, BulkChange),
    /// Creates or replaces a role. Fails with the errors used for keys: `KeyExists`, `NoSuchKey` or `TooManyKeys`.
    PutRole {
        /// The account.
        tenant: TenantId,
        /// The name of the role.
        name: Box<str>,
        /// The role. Its creation time is ignored.
        role: Box<Role>,
        /// The id of the role to replace, as in a compare-and-swap; `None` requires that no role has this name yet.
        replaces: Option<u64>,
    },
    /// Removes a role. Fails with `NoSuchKey` if the role does not exist.
    RemoveRole {
        /// The account.
        tenant: TenantId,
        /// The name of the role.
        name: Box<str>,
    },
    /// Adds an operator whose users sign in with a claim from an identity provider.
    AddClaimOperator {
        /// The operator's name, which must be unique.
        name: Box<str>,
        /// The operator's rights. The token hash is random and matches no token. The creation time is ignored.
        operator: Box<Operator>,
        /// The claim required to sign in.
        rule: ClaimRule,
    },
    /// Stores an operator, an access key or a role, and records which admin API caller created or changed the
    /// credential.
    Grant(Box<Grant>),
    /// Closes a console session. Requires feature level 27.
    SignOut {
        /// The name of the operator that opened the session.
        operator: Box<str>,
        /// The session.
        session: SessionId,
    },
    /// Sets the time for which dropped messages are kept; 0 keeps none. Requires feature level 27.
    KeepDropped {
        /// The time in seconds.
        seconds: u32,
    },
    /// Records, completes or forgets the id of an action. Requires feature level 27.
    RecordAction {
        /// The name of the operator that performs the action.
        operator: Box<str>,
        /// The attempt to perform the action.
        attempt: ActionAttempt,
        /// The attempt's progress.
        step: ActionStep,
    },
    /// Sets those quotas of an account that differ between `before` and `after`, and keeps the others, even if they
    /// have changed meanwhile. Requires feature level 27.
    ChangeQuotas {
        /// The account.
        tenant: TenantId,
        /// The quotas that the proposer has read.
        before: Box<Quotas>,
        /// The same quotas with the operator's changes.
        after: Box<Quotas>,
    },
    /// Adds notes about clients' calls to the audit log. Requires feature level 27.
    ClientNotes(ClientNotes),
}

/// A backup that has succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupReport {
    /// Time at which the backup was reported.
    pub at: WallTime,
    /// The id of the backup.
    pub id: Box<str>,
}

/// The state that operators manage. The collections are shared with snapshots and readers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Operations {
    /// The accounts that are managed through the admin API.
    pub tenants: Arc<Tenants>,
    /// The audit notes of operators, oldest first.
    pub notes: Arc<VecDeque<Note>>,
    /// The audit notes of clients, which have their own limit, so that they displace no note of an operator.
    pub(crate) client_notes: Arc<StoredClientNotes>,
    /// The order of all audit notes, and the record of dropped notes.
    pub(crate) note_index: Arc<NoteIndex>,
    /// The operators, by name.
    pub operators: Arc<Operators>,
    /// The claim rules of operators who sign in with a claim instead of a token, by operator name.
    pub claim_rules: Arc<BTreeMap<Box<str>, ClaimRule>>,
    /// The roles of accounts.
    pub roles: Arc<Roles>,
    /// The expiry times of operators that have one, by operator name.
    pub operator_expiries: Arc<BTreeMap<Box<str>, WallTime>>,
    /// The console sessions that were closed before their expiry.
    pub sign_outs: Arc<SignOuts>,
    /// The ids of operators' recent actions.
    pub action_ids: Arc<ActionIds>,
    /// The provenance (creator and granting actors) of each operator, access key and role for which it was recorded.
    pub origins: Arc<BTreeMap<Credential, Origin>>,
    /// The table that assigns accounts to partitions. Empty except in the first partition.
    pub placement: Arc<Placement>,
    /// Copies of the quotas of this partition's accounts. Used only in partitions other than the first.
    pub copied_quotas: Arc<BTreeMap<TenantId, Quotas>>,
    /// The id of the current seal key, and the sealed data keys that encrypt contents.
    pub sealing: Arc<DeploymentKeys>,
    /// The queues in which a missing seal key has paused retention, and for how long.
    pub retention_pauses: Arc<crate::RetentionPauses>,
    /// Labels and last uses, by the ids of access keys.
    pub key_details: Arc<BTreeMap<Box<str>, KeyDetails>>,
    /// The last backup that was reported.
    pub last_backup: Option<BackupReport>,
    /// The latest bulk actions, the oldest first.
    pub bulks: Arc<Vec<Bulk>>,
    /// Seconds for which dropped messages are kept, unless the default applies.
    pub(crate) dropped_seconds: Option<u32>,
    /// Counts of lost messages and jobs. Private, because the broker refreshes its copies of this struct only after an
    /// operator's change, so the counts in a copy would be stale.
    pub(crate) losses: Arc<Losses>,
}

impl Operations {
    /// Returns a role of an account.
    pub fn role(&self, tenant: TenantId, name: &str) -> Option<&Role> {
        self.roles.get(&tenant)?.get(name)
    }

    /// Returns the operator with this name, unless the operator has expired.
    pub fn active_operator(&self, name: &str, now: WallTime) -> Option<&Operator> {
        let has_expired = self.operator_expiries.get(name).is_some_and(|end| *end <= now);
        if has_expired {
            None
        } else {
            self.operators.get(name)
        }
    }

    /// Returns the name of a credential's creator, if the creator was recorded.
    pub fn creator(&self, credential: &Credential) -> Option<&str> {
        self.origins.get(credential)?.creator.as_deref()
    }

    /// Returns the id of the backup from which the whole deployment was restored, if no operator has resumed `account`
    /// since.
    pub fn unresumed_restore(&self, account: TenantId) -> Option<&str> {
        let account = account.to_string();
        let decides = |note: &&Note| match &*note.action {
            RESTORE_PAUSE_ACTION => true,
            RESTORE_RESUME_ACTION => *note.target == *ALL_ACCOUNTS_TARGET || *note.target == *account,
            _ => false,
        };

        let last = self.notes.iter().rfind(decides)?;
        (*last.action == *RESTORE_PAUSE_ACTION).then_some(&*last.target)
    }

    /// Returns the audit notes of operators and clients, newest first.
    pub fn audit_log(&self) -> Vec<NumberedNote<'_>> {
        let of_operators = self
            .notes
            .iter()
            .enumerate()
            .map(|(position, note)| NumberedNote {
                number: self.note_index.number(position),
                is_client: false,
                note,
            });
        let of_clients = self.client_notes.iter().map(|(number, note)| NumberedNote {
            number: *number,
            is_client: true,
            note,
        });

        let mut all: Vec<_> = of_operators.chain(of_clients).collect();
        all.sort_by_key(|numbered| Reverse(numbered.number));
        all
    }

    /// Returns the time until which audit notes may be missing, or `None` if no note was dropped. `selects` chooses the
    /// accounts, with `None` for the deployment.
    pub fn notes_dropped_until(&self, selects: impl Fn(Option<TenantId>) -> bool) -> Option<WallTime> {
        self.note_index.dropped_until(&self.notes, selects)
    }

    pub(crate) fn forget_origin(&mut self, credential: &Credential) {
        if self.origins.contains_key(credential) {
            Arc::make_mut(&mut self.origins).remove(credential);
        }
    }

    pub(crate) fn label_key(
        &mut self,
        tenant: TenantId,
        id: &str,
        label: Option<&str>,
    ) -> Result<(), QueueError> {
        self.details_mut(tenant, id).ok_or(QueueError::NoSuchKey)?.label = label.map(Box::from);
        Ok(())
    }

    /// Updates the last use of each key. Skips keys that were revoked in the meantime.
    pub(crate) fn record_key_uses(&mut self, uses: &[KeyUse], now: WallTime) {
        for used in uses {
            if let Some(details) = self.details_mut(used.tenant, &used.id) {
                // Clamp to `now`, because a future time from a node with a wrong clock would hide all later uses.
                details.last_used = details.last_used.max(Some(used.at)).min(Some(now));
            }
        }
    }

    pub(crate) fn forget_key(&mut self, tenant: TenantId, id: &str) {
        self.forget_origin(&Credential::Key(tenant, id.into()));
        Arc::make_mut(&mut self.key_details).remove(id);
    }

    fn details_mut(&mut self, tenant: TenantId, id: &str) -> Option<&mut KeyDetails> {
        self.tenants.get(&tenant)?.keys.get(id)?;
        Some(Arc::make_mut(&mut self.key_details).entry(id.into()).or_default())
    }
}
