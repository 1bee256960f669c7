//! What the endpoints share that restore one account. The client reads the backup, and each call is one step in the account's
//! partition, so any instance can take any of them.

use broker::BrokerError;
use queue_core::{HostChange, PlacementError, QueueError, RECOVERY_LEVEL, TransferStep};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::TenantId;

use crate::protocol::refusals::{conflict, invalid, refused};
use crate::routing::endpoint::{AdminAnswer, AdminApi};

pub(crate) const REFUSED: &str = "the account was not restored";
/// Longest id of a backup in a note.
const BACKUP_ID_BYTES_MAX: usize = 64;

/// The restore that a path names.
#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct RestorePath {
    /// Account number (12 digits) or name
    pub(crate) tenant: String,
    /// Id of the restore
    pub(crate) id: u64,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Restore {
    pub(crate) id: u64,
    /// Account number, 12 digits
    pub(crate) account: String,
    /// The partition that the account lives in
    pub(crate) partition: u32,
}

impl AdminApi {
    /// Returns the account that is to be restored from a backup.
    pub(crate) fn restorable(&self, tenant: &str, backup: &str) -> Result<TenantId, AdminAnswer> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        if !(1..=BACKUP_ID_BYTES_MAX).contains(&backup.len()) || !backup.bytes().all(is_plain) {
            return Err(invalid(
                REFUSED,
                "backup is not the id of a backup",
                "see holdfast backup list DIR",
            ));
        }
        let account = self.tenant(tenant)?;
        let checked = self
            .broker
            .knows_keys()
            .and_then(|()| self.broker.require_level(RECOVERY_LEVEL));
        checked.map_err(|error| self.refuse_restore(account, &error))?;
        Ok(account)
    }

    pub(crate) async fn restore_step(
        &self,
        path: &RestorePath,
        step: TransferStep,
    ) -> Result<Restore, AdminAnswer> {
        let (account, id) = (self.tenant(&path.tenant)?, path.id);
        let taken = self
            .broker
            .host(
                self.broker.home(account),
                HostChange::Restore { account, id, step },
            )
            .await;
        taken.map_err(|error| self.refuse_restore(account, &error))?;
        Ok(self.restore(account, id))
    }

    pub(crate) fn restore(&self, account: TenantId, id: u64) -> Restore {
        Restore {
            id,
            account: account.to_string(),
            partition: self.broker.home(account).0,
        }
    }

    pub(crate) fn refuse_restore(&self, account: TenantId, error: &BrokerError) -> AdminAnswer {
        let is = |refusal: QueueError| *error == BrokerError::Queue(refusal);
        let (code, cause, hint) = if is(QueueError::TenantHasQueues) {
            (
                "conflict",
                format!("account {account} has queues or topics, and a restore overwrites nothing"),
                "if its messages are intact, add --record-only to restore only its name, limits and keys. Otherwise stop its clients, export what its queues still hold, and delete its queues and topics, also those that accept-loss has left empty; then run this again",
            )
        } else if is(QueueError::LevelTooLow) {
            (
                "precondition",
                format!("it needs feature level {RECOVERY_LEVEL}, and not every server has this version yet"),
                "upgrade all servers; the feature level rises a moment later",
            )
        } else if is(PlacementError::Stale.into()) {
            (
                "conflict",
                "this restore has ended: another one or a move has begun, or it was idle for minutes"
                    .to_owned(),
                "run it again",
            )
        } else if is(PlacementError::Damaged.into()) {
            (
                "conflict",
                "what has arrived of the account is incomplete or damaged".to_owned(),
                "check the backup with holdfast verify DIR --deep, and run this again",
            )
        } else if *error == BrokerError::NoRoom {
            (
                "no_space",
                format!(
                    "partition {} lacks the space for the account",
                    self.broker.home(account)
                ),
                "make room, or choose another partition first: holdfast partition move ACCOUNT --to N",
            )
        } else {
            return refused(error);
        };
        conflict(code, REFUSED.to_owned(), cause, hint)
    }
}
