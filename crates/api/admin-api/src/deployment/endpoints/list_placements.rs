//! `GET /api/v1/partitions/accounts`.

use std::sync::Arc;

pub(crate) use admin_model::deployment::partitions::ListPlacements;
use admin_model::deployment::partitions::{PlacedAccount, PlacementList};

use crate::access::directory::Directory;
use crate::accounts::account::{AccountStore, name_of};
use crate::accounts::placement::Placements;
use crate::fanout::numbers;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};

impl Endpoint for ListPlacements {
    const SUMMARY: &'static str = "Lists the accounts with their partitions";
    const ACCESS: Access = Access::Viewer;
    type Services = (Placements, AccountStore, Arc<Directory>);

    async fn run(
        (placements, account_store, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<PlacementList, AdminAnswer> {
        let context = &call.context;
        let loads = account_store.loads(context, None, call.query.max_age).await?;
        let tenants = directory.records().tenants;
        let accounts = placements
            .residents(&context.caller, &loads)
            .into_iter()
            .map(|resident| PlacedAccount {
                account: resident.account.to_string(),
                name: name_of(&tenants, resident.account),
                partition: resident.partition.0,
                messages: resident.load.map(|load| load.usage.messages),
                bytes: resident.load.map(|load| load.usage.stored_bytes()),
            });
        Ok(PlacementList {
            accounts: accounts.collect(),
            missing_partitions: numbers(&loads.missing),
        })
    }
}
