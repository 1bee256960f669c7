//! `POST /api/v1/partitions/keep-copy`.

pub(crate) use admin_model::deployment::moves::KeepCopy;
use admin_model::deployment::moves::KeptCopy;
use broker::Broker;
use partitions::{KeepCopyError, keep_copy};
use types::{PartitionId, TenantId};

use crate::accounts::placement::Placements;
use crate::fanout::numbered_partition;
use crate::operations::moves::{AccountMoves, move_document};
use crate::protocol::refusals::{conflict, refused};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

const REFUSED: &str = "no copy was deleted";

impl Endpoint for KeepCopy {
    const SUMMARY: &'static str =
        "Keeps one of the copies that an account has after a loss in Redis, and deletes the others";
    type Services = (Placements, AccountMoves, Resolver, AuditLog, Broker);

    async fn run(
        (placements, moves, resolver, audit, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<KeptCopy, AdminAnswer> {
        let caller = &call.context.caller;
        placements.partitionable(REFUSED)?;
        let account = resolver.own_account(caller, &call.body.tenant)?;
        let partition = numbered_partition(broker, call.body.partition)?;

        let kept = keep_copy(broker, account, partition).await;
        let kept = kept.map_err(|error| refusal(&error, account, partition))?;

        let note = AuditNote {
            action: "partition.keep-copy",
            target: &account.to_string(),
            detail: &format!(
                "kept in partition {partition}, deleted in {}",
                listed(&kept.deleted)
            ),
        };
        audit.note(caller, note).await?;

        let switch = match kept.move_id {
            Some(id) => Some(move_document(&moves.account_move(caller, id).await?)),
            None => None,
        };
        Ok(KeptCopy {
            account: account.to_string(),
            partition: partition.0,
            deleted: kept.deleted.iter().map(|id| id.0).collect(),
            switch,
        })
    }
}

fn refusal(error: &KeepCopyError, account: TenantId, partition: PartitionId) -> AdminAnswer {
    let (cause, hint) = match error {
        KeepCopyError::OnlyCopy(home) => (
            format!("account {account} has no second copy; it lives in partition {home}"),
            "to move it, use: holdfast partition move ACCOUNT --to N",
        ),
        KeepCopyError::NoCopy(copies) => (
            format!(
                "account {account} has no copy in partition {partition}, only in {}",
                listed(copies)
            ),
            "choose one of those",
        ),
        KeepCopyError::Broker(error) => return refused(error),
    };
    conflict("conflict", REFUSED.to_owned(), cause, hint)
}

fn listed(partitions: &[PartitionId]) -> String {
    partitions
        .iter()
        .map(PartitionId::to_string)
        .collect::<Vec<_>>()
        .join(" and ")
}
