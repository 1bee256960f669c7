//! Checks the age of the last backup that a client reported.

use std::sync::Arc;

use broker::Broker;
use diagnosis::findings::Watch;
use telemetry::Metrics;

use crate::access::directory::Directory;
use crate::state::server_state::{FromState, ServerState};

/// Service that tracks when the last backup was reported.
#[derive(Debug, Clone)]
pub(crate) struct BackupMonitor {
    broker: Broker,
    directory: Arc<Directory>,
    metrics: Arc<Metrics>,
    watch: Arc<Watch>,
}

impl FromState for BackupMonitor {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            directory: state.service(),
            metrics: state.service(),
            watch: state.service(),
        }
    }
}

impl BackupMonitor {
    /// Updates the backup metrics.
    pub(crate) fn measure_backups(&self) {
        if self.knows_backups() {
            let last = self.directory.records().last_backup;
            self.metrics
                .backup_last_success
                .set(last.map_or(0, |last| last.at.as_seconds()));
        }

        if self.watch.backup_interval.is_some() {
            self.metrics.backup_overdue.set(self.is_backup_overdue().into());
        }
    }

    /// Returns the seconds since the last reported backup, or `None` if no backup was ever reported.
    pub(crate) fn backup_age_seconds(&self) -> Option<u64> {
        let last = self.directory.records().last_backup?;
        Some(
            self.broker
                .wall_now()
                .as_seconds()
                .saturating_sub(last.at.as_seconds()),
        )
    }

    /// Returns whether `backup.expect_every` has passed since the last reported backup or, if there is none, since this
    /// node started.
    pub(crate) fn is_backup_overdue(&self) -> bool {
        let age = self
            .backup_age_seconds()
            .unwrap_or_else(|| self.watch.uptime().as_secs());
        self.knows_backups()
            && self
                .watch
                .backup_interval
                .is_some_and(|interval| age > interval.as_secs())
    }

    fn knows_backups(&self) -> bool {
        self.broker.knows_keys().is_ok()
    }
}
