//! Makes the states from a backup safe to serve, and reports the result to the operator.
//!
//! Every kind of restore passes its states through [`Notices`], which pauses webhooks and schedules, and withdraws the
//! access that later backups show as withdrawn.

use std::collections::BTreeSet;

use backup::StoredBackup;
use broker::{OsRandom, new_history};
use cli::backup::resume_command;
use queue_core::{Command, Operations, Partition, RESTORE_PAUSE_ACTION};
use serde_json::{Value, json};
use types::{QueueId, QueueName, TenantId, WallTime};

use crate::backups::damage::DamageReport;
use crate::backups::seal_keys::SealKeys;
use crate::directory::locked_directory::count;
use crate::failure::Failure;
use crate::restore::later_backups::LaterBackups;
use crate::restore::pauses::Pauses;
use crate::restore::policies::Resource;
use crate::restore::withdrawals::{Withdrawals, note};

/// The part of a backup that is restored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Extent {
    #[default]
    Whole,
    Account(TenantId),
    Queues(TenantId),
}

/// The notices and warnings for the operator, collected from the states of one restore.
#[derive(Default)]
pub(crate) struct Notices {
    /// The id of the restored backup.
    backup: String,
    extent: Extent,
    pauses: Pauses,
    withdrawals: Withdrawals,
    /// The data that was lost to damage.
    pub(crate) dropped: DamageReport,
    /// Number of topics with an archive.
    archives: u64,
    /// Number of messages in the archives.
    archived: u64,
    /// Number of messages in the accounts' queues of dropped messages.
    recoverable: u64,
    /// Number of replays that had not ended.
    replays: u64,
    /// Whether the restore brings back access keys, roles or operators.
    has_credentials: bool,
    /// The seal keys needed to decrypt the restored secrets. Set only for a full restore.
    seal_keys: Option<SealKeys>,
    /// The warning about an account's webhooks whose seal key the server lacks.
    pub(crate) locked_webhooks: Option<String>,
}

impl Notices {
    /// Begins the restore of `stored`, and reads the backups that follow it.
    pub(crate) fn new(stored: &StoredBackup, drops_damaged: bool) -> Result<Self, Failure> {
        Ok(Self {
            backup: stored.manifest().id.clone(),
            withdrawals: Withdrawals::new(LaterBackups::read(stored)?, drops_damaged),
            ..Self::default()
        })
    }

    /// Prepares the records of the first partition for a full restore. Call this before [`Self::prepare`].
    pub(crate) fn prepare_records(&mut self, first: &mut Partition) -> Result<(), Failure> {
        self.withdrawals.apply_to_records(first, None)?;
        self.check_credentials(first.operations(), None)?;

        // The note makes servers store the schedules of their configuration files paused.
        let paused = note(RESTORE_PAUSE_ACTION, &self.backup, "");
        let noted = first.amend(&Command::Operate(Box::new(paused)));
        noted.expect("every state takes a further note");
        Ok(())
    }

    /// Prepares the record of one account in the state of the first partition.
    pub(crate) fn prepare_record(
        &mut self,
        first: &mut Partition,
        account: TenantId,
        with_keys: bool,
    ) -> Result<(), Failure> {
        self.extent = Extent::Account(account);
        self.withdrawals.apply_to_records(first, Some(account))?;

        if with_keys {
            self.check_credentials(first.operations(), Some(account))
        } else {
            self.withdrawals.applied.clear();
            Ok(())
        }
    }

    /// Rejects restored credentials that cannot be compared with every later backup.
    fn check_credentials(&mut self, operations: &Operations, only: Option<TenantId>) -> Result<(), Failure> {
        let is_restored = |account: &TenantId| only.is_none_or(|only| only == *account);
        let mut records = operations.tenants.iter();

        self.has_credentials = records
            .any(|(account, record)| is_restored(account) && !record.keys.is_empty())
            || operations.roles.keys().any(is_restored)
            || (only.is_none() && !operations.operators.is_empty());
        if self.has_credentials {
            self.withdrawals.require_verified()?;
        }
        Ok(())
    }

    /// Prepares a state for a full restore, and collects its notices. Also gives the state a new history id, so that
    /// backups taken after the restore are not mistaken for successors of earlier backups.
    pub(crate) fn prepare(&mut self, state: &mut Partition) -> Result<(), Failure> {
        let begun = state.amend(&new_history(&OsRandom));
        begun.expect("every state takes a further key");
        self.seal_keys.get_or_insert_default().seal_data_keys(state);
        self.prepare_accounts(state, &|_| true)?;

        let operations = state.operations();
        self.seal_keys
            .get_or_insert_default()
            .add_state(operations, state.topics());
        Ok(())
    }

    /// Pauses the selected accounts, and withdraws the access of their policies and webhooks.
    pub(crate) fn prepare_accounts(
        &mut self,
        state: &mut Partition,
        is_restored: &dyn Fn(TenantId) -> bool,
    ) -> Result<(), Failure> {
        self.add_archives(state, is_restored);
        let accounts = state.holders().filter(|account| is_restored(*account));
        self.recoverable += accounts
            .map(|account| state.dropped_messages(account))
            .sum::<u64>();

        let is_of_restored = |resource: &Resource| match resource {
            Resource::Queue(key) => is_restored(key.tenant),
            Resource::Topic(key) => is_restored(key.tenant),
        };
        self.withdrawals.apply_to_policies(state, &is_of_restored)?;
        self.withdrawals.apply_to_webhooks(state, is_restored)?;
        self.pauses.pause_accounts(state, is_restored)
    }

    /// Pauses the selected queues of an account, and narrows their policies.
    pub(crate) fn prepare_queues(
        &mut self,
        state: &mut Partition,
        account: TenantId,
        ids: &BTreeSet<QueueId>,
    ) -> Result<(), Failure> {
        self.extent = Extent::Queues(account);

        let queues = ids.iter().filter_map(|id| state.queue(*id));
        let selected: BTreeSet<_> = queues.map(|queue| Resource::Queue(queue.key().clone())).collect();
        self.withdrawals
            .apply_to_policies(state, &|resource| selected.contains(resource))?;
        self.pauses.pause_queues(state, ids)
    }

    /// Returns whether any webhook or schedule was paused.
    pub(crate) const fn has_pauses(&self) -> bool {
        !self.pauses.is_empty()
    }

    /// Returns whether messages were dropped, or a later backup was skipped.
    pub(crate) fn is_incomplete(&self) -> bool {
        !self.dropped.queues.is_empty() || self.withdrawals.is_unverified
    }

    /// Counts the archives, their messages and their active replays.
    fn add_archives(&mut self, state: &Partition, is_restored: &dyn Fn(TenantId) -> bool) {
        // The counts do not depend on the time.
        let archives = state.archive_views(WallTime::from_millis(0));

        for archive in archives
            .iter()
            .filter(|archive| is_restored(archive.topic.tenant))
        {
            let active = archive.replays.values().filter(|view| view.replay.is_active());
            self.archives += 1;
            self.archived += archive.messages;
            self.replays += active.count() as u64;
        }
    }

    /// Returns the field `activity` of the JSON output.
    pub(crate) fn document(&self) -> Value {
        // For single queues, only the server knows which schedules come back, and its response lists them.
        let schedules = match self.extent {
            Extent::Whole | Extent::Account(_) => self.pauses.schedules,
            Extent::Queues(_) => 0,
        };
        let mut document = json!({
            "paused": true,
            "webhooks": self.pauses.webhooks,
            "webhook_deliveries": self.pauses.deliveries,
            "schedules": schedules,
            "withdrawn": self.withdrawals.applied,
            "warnings": self.warnings(),
            "resume": self.resume().into_iter().collect::<Vec<_>>(),
        });

        if self.archives > 0 {
            document["archives"] = self.archives.into();
            document["archived_messages"] = self.archived.into();
        }
        if self.recoverable > 0 {
            document["dropped_messages"] = self.recoverable.into();
        }
        document
    }

    /// Prints the archives, the withdrawals, the pauses and the warnings. Prints nothing in JSON mode, where the
    /// document holds them.
    pub(crate) fn report(&self, is_json: bool) {
        if is_json {
            return;
        }

        if self.archives > 0 {
            cli::say!(
                "  the backup also has {} with {}",
                count(self.archives, "topic archive"),
                count(self.archived, "message")
            );
        }

        if self.recoverable > 0 {
            cli::say!(
                "  the backup also has {} in {}",
                count(self.recoverable, "message"),
                QueueName::DROPPED
            );
        }

        if self.replays > 0 {
            cli::say!(
                "  {} of archived messages will continue. See `holdfast ops list`",
                count(self.replays, "replay"),
            );
        }

        for withdrawal in &self.withdrawals.applied {
            cli::say!("  {withdrawal}");
        }
        if self.has_credentials {
            cli::say!(
                "  no backup shows what was withdrawn after the newest one: check keys, roles and operators before clients connect"
            );
        }

        self.report_pauses();
        for warning in self.warnings() {
            cli::complain(format_args!("warning: {warning}"));
        }
    }

    fn report_pauses(&self) {
        let Some(command) = self.resume() else { return };
        let verb = if cli::is_dry_run() {
            "would pause"
        } else {
            "paused"
        };

        match self.extent {
            Extent::Whole => {
                cli::say!(
                    "  {verb} {}; schedules of the configuration file start paused too",
                    self.pauses.text()
                );
                cli::say!("  unless this is a trial, run this once the server is ready: {command}");
            }
            Extent::Account(_) => {
                cli::say!("  {verb} {}", self.pauses.text());
                cli::say!("  unless this is a trial, resume them: {command}");
            }
            // The server's response names the paused schedules.
            Extent::Queues(_) => {}
        }
    }

    /// Returns the command that ends the pauses. A full restore always has one, because the backup does not show the
    /// schedules of the configuration file.
    fn resume(&self) -> Option<String> {
        match self.extent {
            Extent::Whole => Some(resume_command(None)),
            Extent::Account(account) | Extent::Queues(account) => {
                self.has_pauses().then(|| resume_command(Some(account)))
            }
        }
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = self.dropped.warnings();
        warnings.extend(self.withdrawals.warning());
        warnings.extend(
            self.seal_keys
                .as_ref()
                .and_then(|keys| keys.warning("the backup")),
        );
        warnings.extend(self.locked_webhooks.clone());
        warnings
    }
}
