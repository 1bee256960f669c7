//! Logic shared by the endpoints that restore one account or some of its queues.
//!
//! The client reads the backup and uploads the data in steps. Each request applies one step to the account's partition,
//! so any instance can handle any request.

use admin_model::backups::{Restore, RestorePath};
use broker::{Broker, BrokerError};
use queue_core::{HostChange, PlacementError, QueueError, TransferStep};
use types::{QueueKey, QueueName, TenantId};

use crate::protocol::caller::Caller;
use crate::protocol::refusals::{conflict, invalid, refused};
use crate::routing::endpoint::AdminAnswer;
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

pub(crate) const REFUSED: &str = "the account was not restored";
pub(crate) const QUEUES_REFUSED: &str = "no queue was restored";
/// Maximum number of queues that one restore can name.
const QUEUES_MAX: usize = 100;
const NOT_EMPTY_HINT: &str = "stop its producers and pause its schedules; let its consumers empty it, or export its messages and purge it; then run this again";
/// Maximum length of a backup id in an audit note.
const BACKUP_ID_BYTES_MAX: usize = 64;

/// Parses the names of the queues to restore.
pub(crate) fn queue_names(names: &[String]) -> Result<Vec<QueueName>, AdminAnswer> {
    let parsed: Option<Vec<QueueName>> = names.iter().map(|name| name.parse().ok()).collect();
    parsed.filter(|names| names.len() <= QUEUES_MAX).ok_or_else(|| {
        let cause = format!("a restore takes the names of at most {QUEUES_MAX} queues");
        invalid(
            QUEUES_REFUSED,
            cause,
            "check the names, or restore the queues in several runs",
        )
    })
}

/// Returns the detail text of the audit note for a restore.
pub(crate) fn audit_detail(backup: &str, queues: &[QueueName]) -> String {
    match queues {
        [] => format!("backup {backup}"),
        [queue] => format!("backup {backup}, queue {queue}"),
        [queue, others @ ..] => format!("backup {backup}, queue {queue} and {} more", others.len()),
    }
}

/// Service that validates and executes the steps of a restore.
#[derive(Debug, Clone)]
pub(crate) struct Restores {
    resolver: Resolver,
    broker: Broker,
}

impl FromState for Restores {
    fn from_state(state: &ServerState) -> Self {
        Self {
            resolver: state.service(),
            broker: state.service(),
        }
    }
}

impl Restores {
    /// Rejects a restore that needs a higher feature level than the deployment has.
    pub(crate) fn require_restore_level(&self, level: u32) -> Result<(), AdminAnswer> {
        self.broker.require_level(level).map_err(|error| {
            if error == QueueError::LevelTooLow.into() {
                level_too_low(level)
            } else {
                refused(&error)
            }
        })
    }

    /// Rejects a restore of queues unless each queue is empty or missing.
    pub(crate) async fn require_empty_queues(
        &self,
        tenant: TenantId,
        names: &[QueueName],
    ) -> Result<(), AdminAnswer> {
        for name in names {
            let key = QueueKey {
                tenant,
                name: name.clone(),
            };
            match self.broker.messages_at_home(key).await {
                Ok(1..) => {
                    let cause = format!("queue {name} is not empty, and a restore overwrites nothing");
                    return Err(conflict(
                        "conflict",
                        QUEUES_REFUSED.to_owned(),
                        cause,
                        NOT_EMPTY_HINT,
                    ));
                }
                Ok(0) | Err(BrokerError::Queue(QueueError::NoSuchQueue)) => {}
                Err(error) => return Err(refused(&error)),
            }
        }
        Ok(())
    }

    /// Converts an error from the last step of a queue restore into an API error.
    pub(crate) fn refuse_queues(&self, account: TenantId, error: &BrokerError) -> AdminAnswer {
        let (cause, hint) = if *error == BrokerError::Queue(PlacementError::QueueNotEmpty.into()) {
            (
                "a queue got messages during the restore".to_owned(),
                NOT_EMPTY_HINT,
            )
        } else if *error == BrokerError::Queue(PlacementError::WebhookDeleted.into()) {
            (
                "the queue is that of a webhook whose subscription was deleted".to_owned(),
                "read its messages with `holdfast export QUEUE --from-backup DIR --to FILE`",
            )
        } else if let BrokerError::Queue(QueueError::QuotaExceeded(quota)) = error {
            (
                format!("account {account} would exceed its limit of {}", quota.noun()),
                "raise the limit, and run this again; see holdfast tenant --help",
            )
        } else {
            return self.refuse_restore(account, error);
        };
        conflict("conflict", QUEUES_REFUSED.to_owned(), cause, hint)
    }

    /// Validates the backup id, and returns the account to restore.
    pub(crate) fn restorable(
        &self,
        caller: &Caller,
        tenant: &str,
        backup: &str,
    ) -> Result<TenantId, AdminAnswer> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        if !(1..=BACKUP_ID_BYTES_MAX).contains(&backup.len()) || !backup.bytes().all(is_plain) {
            return Err(invalid(
                REFUSED,
                "backup is not the id of a backup",
                "see holdfast backup list DIR",
            ));
        }

        let account = self.resolver.own_account(caller, tenant)?;
        self.broker.knows_keys().map_err(|error| refused(&error))?;
        Ok(account)
    }

    pub(crate) async fn restore_step(
        &self,
        caller: &Caller,
        path: &RestorePath,
        step: TransferStep,
    ) -> Result<Restore, AdminAnswer> {
        let account = self.resolver.own_account(caller, &path.tenant)?;
        let id = path.id;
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
                "to restore one empty or missing queue, add --queue NAME. If its messages are intact, add --record-only to restore only its name, limits and keys. Otherwise stop its clients, export what its queues still hold, and delete its queues and topics, also those that accept-loss has left empty; then run this again",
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

fn level_too_low(level: u32) -> AdminAnswer {
    conflict(
        "precondition",
        REFUSED.to_owned(),
        format!("it needs feature level {level}, and not every server has this version yet"),
        "upgrade all servers; the feature level rises a moment later",
    )
}
