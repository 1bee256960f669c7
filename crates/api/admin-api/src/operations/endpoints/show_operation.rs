//! `GET /api/v1/operations/{id}`.

use std::sync::Arc;

use admin_model::operations::Operation;
pub(crate) use admin_model::operations::ShowOperation;
use broker::Broker;

use crate::access::directory::Directory;
use crate::operations::moves::{AccountMoves, move_id};
use crate::operations::operation;
use crate::operations::operation::{AT_OPERATION, find_bulk, find_work};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint, Runs};
use crate::state::operation_notes::add_stopper;

impl Endpoint for ShowOperation {
    const SUMMARY: &'static str = "Shows an operation";
    const ACCESS: Access = Access::Viewer;
    const RUNS: Runs = AT_OPERATION;
    type Services = (AccountMoves, Broker, Arc<Directory>);

    async fn run(
        (moves, broker, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<Operation, AdminAnswer> {
        let caller = &call.context.caller;
        if let Some(id) = move_id(&call.path.id) {
            return Ok(operation::from_move(
                broker,
                &moves.account_move(caller, id).await?,
            ));
        }

        let mut shown = match find_bulk(directory, caller, &call.path.id) {
            Some(bulk) => operation::from_bulk(broker, caller, &bulk),
            None => find_work(broker, caller, &call.path.id)
                .await?
                .document(broker, caller),
        };
        add_stopper(&directory.records(), &mut shown.progress);
        Ok(shown)
    }
}
