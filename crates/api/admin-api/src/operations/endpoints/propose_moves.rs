//! `GET /api/v1/partitions/rebalance`: proposes moves without starting them.
//!
//! An account whose move is still copying data is counted in the destination partition.

use std::sync::Arc;

pub(crate) use admin_model::deployment::moves::ProposeMoves;
use admin_model::deployment::moves::{ProposedMove, ProposedMoves};
use broker::Broker;
use partitions::rebalance;

use crate::access::directory::Directory;
use crate::accounts::account::{AccountStore, name_of};
use crate::accounts::placement::Placements;
use crate::fanout::numbers;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};

impl Endpoint for ProposeMoves {
    const SUMMARY: &'static str = "Proposes moves of accounts that even out the partitions";
    type Services = (Placements, AccountStore, Broker, Arc<Directory>);

    async fn run(
        (placements, account_store, broker, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<ProposedMoves, AdminAnswer> {
        let context = &call.context;
        let loads = account_store.loads(context, None, None).await?;
        let placement = broker.placement();
        let tenants = directory.records().tenants;

        let mut accounts = placements.account_loads(&context.caller, &loads);
        accounts.retain(|load| placement.running_move(load.account).is_none());
        let sites = placements.sites(&context.caller, &loads);
        let proposals = turns::aside(|| rebalance(&accounts, sites));

        let moves = proposals.into_iter().map(|proposal| ProposedMove {
            account: proposal.account.to_string(),
            name: name_of(&tenants, proposal.account),
            from: proposal.from.0,
            to: proposal.to.0,
            bytes: proposal.bytes,
        });
        Ok(ProposedMoves {
            moves: moves.collect(),
            missing_partitions: numbers(&loads.missing),
        })
    }
}
