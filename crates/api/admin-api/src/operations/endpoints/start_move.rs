//! `POST /api/v1/partitions/moves`.

use admin_model::deployment::moves::Move;
pub(crate) use admin_model::deployment::moves::StartMove;
use broker::{Broker, BrokerError};
use queue_core::{Fit, MovePhase, PlacementChange};
use types::{PartitionId, TenantId};

use crate::accounts::account::AccountStore;
use crate::accounts::placement::Placements;
use crate::fanout::numbered_partition;
use crate::operations::moves::{AccountMoves, move_document, operation_id};
use crate::protocol::refusals::{conflict, refused};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

const REFUSED: &str = "the account was not moved";

impl Endpoint for StartMove {
    const SUMMARY: &'static str = "Starts to move an account to another partition, while it is served";
    type Services = (Placements, AccountMoves, AccountStore, Resolver, AuditLog, Broker);

    async fn run(
        (placements, moves, account_store, resolver, audit, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<Move, AdminAnswer> {
        let context = &call.context;
        placements.partitionable(REFUSED)?;
        let account = resolver.own_account(&context.caller, &call.body.tenant)?;
        let to = numbered_partition(broker, call.body.to)?;
        check_placement(broker, account, to)?;

        // Concurrent moves to the same shard need space too, so load all accounts' usage if another move is copying.
        let is_only_move = broker
            .placement()
            .moves
            .values()
            .all(|one| one.phase != MovePhase::Copying);
        let loads = account_store
            .loads(context, is_only_move.then_some(account), None)
            .await?;
        let source = broker.home(account);
        if loads.missing.contains(&source) {
            return Err(refused(&BrokerError::Unavailable(source)));
        }

        let sites = placements.sites(&context.caller, &loads);
        let bytes = loads.usage(account).stored_bytes();
        let fit = sites
            .fit(to, bytes)
            .ok_or_else(|| refused(&BrokerError::Unavailable(to)))?;
        if let (Fit::Full, Some(free)) = (fit, sites.free_bytes(to)) {
            return Err(conflict(
                "no_space",
                REFUSED.to_owned(),
                format!(
                    "the shard of partition {to} lacks the space: it takes {free} more bytes, and the account holds {bytes}"
                ),
                "choose another partition, or give the shard more memory",
            ));
        }

        let started = broker.place(PlacementChange::StartMove { account, to }).await;
        let id = started.map_err(|error| refused(&error))?;

        let note = AuditNote {
            action: "partition.move",
            target: &account.to_string(),
            detail: &format!("to partition {to}, operation {}", operation_id(id)),
        };
        audit.note(&context.caller, note).await?;
        Ok(move_document(&moves.account_move(&context.caller, id).await?))
    }
}

/// Rejects a move that the placement table would reject. A dry run stops before the write, so it would not detect the
/// conflict otherwise.
fn check_placement(broker: &Broker, account: TenantId, to: PartitionId) -> Result<(), AdminAnswer> {
    let placement = broker.placement();
    let (cause, hint) = match placement.running_move(account) {
        Some(running) => (
            format!(
                "account {account} is being moved already, by operation {}",
                operation_id(running.id)
            ),
            "wait until that has ended, or cancel it: holdfast ops list",
        ),
        None if placement.home(account) == to => (
            format!("account {account} is already in partition {to}"),
            "choose another partition: holdfast partition list",
        ),
        None => return Ok(()),
    };
    Err(conflict("conflict", REFUSED.to_owned(), cause, hint))
}
