//! `POST /api/v1/tenants/{tenant}/restores/{id}/finish`.

pub(crate) use admin_model::backups::FinishRestore;
use admin_model::backups::{FinishedRestore, QueueRestoreResult, RestoreEnd};
use broker::Broker;
use queue_core::{RestoredQueues, TransferStep};

use crate::backups::restores::{Restores, audit_detail, queue_names};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, Runs};
use crate::state::audit_log::{AuditLog, AuditNote};

fn result(restored: &RestoredQueues) -> QueueRestoreResult {
    let schedules = restored.schedules.iter();
    QueueRestoreResult {
        created: restored.created.iter().map(ToString::to_string).collect(),
        messages: restored.messages,
        other_messages: restored.other_messages,
        jobs: restored.jobs,
        skipped_jobs: restored.skipped_jobs,
        forgotten_children: restored.forgotten_children,
        schedules: schedules.map(|(queue, name)| format!("{queue}/{name}")).collect(),
    }
}

impl Endpoint for FinishRestore {
    const SUMMARY: &'static str =
        "Builds the account or the queues from what a restore has sent, in one step";
    const RUNS: Runs = Runs::Here;
    type Services = (Restores, AuditLog, Broker);

    async fn run(
        (restores, audit, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<FinishedRestore, AdminAnswer> {
        let caller = &call.context.caller;
        let RestoreEnd {
            backup,
            state_bytes: bytes,
            queues,
        } = call.body;

        let account = restores.restorable(caller, &call.path.tenant, &backup)?;
        let queues = queue_names(&queues)?;
        let detail = audit_detail(&backup, &queues);

        let (restore, restored) = if queues.is_empty() {
            (
                restores
                    .restore_step(caller, &call.path, TransferStep::Adopt { bytes })
                    .await?,
                None,
            )
        } else {
            let merged = broker.restore_queues(account, call.path.id, bytes, queues).await;
            let restored = merged.map_err(|error| restores.refuse_queues(account, &error))?;
            (restores.restore(account, call.path.id), Some(result(&restored)))
        };

        let note = AuditNote {
            action: "tenant.restore",
            target: &restore.account,
            detail: &detail,
        };
        // A failure here is only logged, because the restore has succeeded and its start is already in the audit log.
        if audit.note(caller, note).await.is_err() {
            tracing::warn!(
                actor = caller.actor,
                "the end of a restore is missing from the audit log"
            );
        }

        Ok(FinishedRestore { restore, restored })
    }
}
