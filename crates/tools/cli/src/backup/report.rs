//! The admin API calls around a backup: checking the token beforehand, and reporting the backup to the server
//! afterwards.

use ::backup::Manifest;
use admin_model::backups::{BackupReport, ReportBackup};
use admin_model::operations::{ListOperations, OperationsQuery};
use admin_model::route::Nothing;

use crate::connection::operator::Operator;
use crate::display::output::complain;
use crate::invocation::failure::Failure;

/// Checks that the server accepts the token, before any backup file is created.
pub(super) fn check_access(server: &Operator) -> Result<(), Failure> {
    // Only the `backup` role lacks the viewer rights that `ListOperations` needs, so a rejection that demands `viewer`
    // still proves that the token is valid.
    let has_backup_role = |refused: &Failure| {
        let document = refused.document.as_ref();
        document.is_some_and(|document| document["error"]["role"] == "viewer")
    };
    match server.fetch::<ListOperations>(&Nothing {}, &OperationsQuery::default()) {
        Err(refused) if !has_backup_role(&refused) => Err(refused),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Reports a stored backup to the server. A backup that leaves out a partition is not reported, so that the alert for
/// missing backups still fires.
pub(super) fn report(server: &Operator, manifest: &Manifest) {
    if !manifest.left_out.is_empty() {
        return;
    }

    let report = BackupReport {
        backup: manifest.id.clone(),
    };
    if let Err(failure) = server.send::<ReportBackup>(&Nothing {}, &Nothing {}, &report) {
        complain(format_args!(
            "warning: backup {} is stored, but the server has not recorded it: {}",
            manifest.id, failure.cause
        ));
    }
}
