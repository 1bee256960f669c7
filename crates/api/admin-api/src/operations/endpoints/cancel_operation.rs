//! `POST /api/v1/operations/{id}/cancel`.

use std::sync::Arc;
use std::time::Duration;

pub(crate) use admin_model::operations::CancelOperation;
use admin_model::operations::Operation;
use broker::Broker;
use queue_core::{ArchiveStep, Operations, TopicStep};

use crate::access::directory::Directory;
use crate::operations::bulk::BulkActions;
use crate::operations::moves::{AccountMoves, move_id};
use crate::operations::operation;
use crate::operations::operation::{AT_OPERATION, AccountWork, find_bulk, find_work};
use crate::protocol::refusals::refused;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint, Runs};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::operation_notes::{self, CANCEL};
use crate::state::recent::RecentResults;

/// Time that the request waits for the audit log to have the outcome of the cancelled operation.
const OUTCOME_WAIT: Duration = Duration::from_secs(2);

impl Endpoint for CancelOperation {
    const SUMMARY: &'static str = "Cancels an operation; finished work is not undone";
    const ACCESS: Access = Access::Operator;
    const RUNS: Runs = AT_OPERATION;
    type Services = (
        AccountMoves,
        BulkActions,
        AuditLog,
        Broker,
        Arc<Directory>,
        Arc<RecentResults>,
    );

    async fn run(
        (moves, bulk_actions, audit, broker, directory, recent): &Self::Services,
        call: Call<Self>,
    ) -> Result<Operation, AdminAnswer> {
        let caller = &call.context.caller;
        let id = call.path.id;

        if let Some(id) = move_id(&id) {
            return Ok(operation::from_move(
                broker,
                &moves.cancel_move(caller, id).await?,
            ));
        }
        if let Some(bulk) = find_bulk(directory, caller, &id) {
            return bulk_actions.cancel_bulk(caller, &bulk).await;
        }

        let work = find_work(broker, caller, &id).await?;
        let target = match work {
            AccountWork::Task(source, task) => {
                let target = format!("{}/{}", source.tenant, source.name);
                let cancelled = broker.cancel_move_task(source, task.id).await;
                recent.forget();
                cancelled.map_err(|error| refused(&error))?;
                target
            }
            AccountWork::Replay(topic, view) => {
                let step = TopicStep::Archive(ArchiveStep::Cancel {
                    number: view.number,
                    id: view.replay.request.id,
                });
                let cancelled = broker.change_topic(&topic, step).await;
                cancelled.map_err(|error| refused(&error))?;
                format!("{}/{}", topic.tenant, topic.name)
            }
        };

        let note = AuditNote {
            action: CANCEL,
            target: &target,
            detail: &id,
        };
        audit.note(caller, note).await?;

        let is_recorded = |records: &Operations| {
            operation_notes::find(records, CANCEL, &id).is_some()
                && !operation_notes::unfinished(records).contains_key(&id)
        };
        directory.wait_until(OUTCOME_WAIT, is_recorded).await;

        let mut cancelled = find_work(broker, caller, &id).await?.document(broker, caller);
        operation_notes::add_stopper(&directory.records(), &mut cancelled.progress);
        Ok(cancelled)
    }
}
