//! `DELETE /api/v1/tenants/{tenant}/restores/{id}`.

pub(crate) use admin_model::backups::CancelRestore;
use admin_model::backups::Restore;
use queue_core::TransferStep;

use crate::backups::restores::Restores;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, Runs};
use crate::state::audit_log::{AuditLog, AuditNote};

impl Endpoint for CancelRestore {
    const SUMMARY: &'static str = "Discards what a restore has sent";
    const RUNS: Runs = Runs::Here;
    type Services = (Restores, AuditLog);

    async fn run((restores, audit): &Self::Services, call: Call<Self>) -> Result<Restore, AdminAnswer> {
        let caller = &call.context.caller;
        let restore = restores
            .restore_step(caller, &call.path, TransferStep::Drop)
            .await?;

        let note = AuditNote {
            action: "tenant.restore-cancel",
            target: &restore.account,
            detail: "the data that the restore had sent was discarded",
        };
        audit.note_if_possible(caller, note).await;

        Ok(restore)
    }
}
