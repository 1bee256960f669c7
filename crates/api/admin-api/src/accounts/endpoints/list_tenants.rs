//! `GET /api/v1/tenants`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

pub(crate) use admin_model::accounts::tenants::ListTenants;
use admin_model::accounts::tenants::{Accounts, TenantsQuery, UnmanagedAccount};
use broker::Broker;
use telemetry::Metrics;
use types::TenantId;

use crate::access::directory::Directory;
use crate::accounts::account::{AccountStore, managed_account};
use crate::accounts::activity::activities_of;
use crate::accounts::keys::AccessKeys;
use crate::accounts::operators::list_operators;
use crate::fanout::numbers;
use crate::protocol::caller::Role;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};

impl Endpoint for ListTenants {
    const SUMMARY: &'static str = "Lists accounts with their usage and their request rates on this node";
    const ACCESS: Access = Access::Viewer;
    type Services = (AccessKeys, AccountStore, Broker, Arc<Directory>, Arc<Metrics>);

    async fn run(
        (access_keys, account_store, broker, directory, metrics): &Self::Services,
        call: Call<Self>,
    ) -> Result<Accounts, AdminAnswer> {
        let context = &call.context;
        let TenantsQuery { max_age, details } = call.query;
        let loads = account_store.loads(context, None, max_age).await?;

        let tenants = directory.records().tenants;
        let activity = activities_of(metrics);
        let own = || tenants.iter().filter(|(id, _)| context.caller.sees(**id));
        let shown = own().map(|(id, tenant)| managed_account(broker, *id, tenant, &loads, activity(*id)));
        let keys = own().flat_map(|(id, tenant)| access_keys.keys_of(*id, tenant));

        let mut others: BTreeSet<_> = loads.accounts.keys().copied().collect();
        let placement = broker.placement();
        let unknown = placement
            .accounts
            .iter()
            .filter(|(_, home)| loads.missing.contains(home));
        others.extend(unknown.map(|(id, _)| *id));

        let rates = metrics.accounts.rates(Instant::now());
        others.extend(
            rates
                .iter()
                .filter_map(|rates| format!("{:012}", rates.account).parse::<TenantId>().ok()),
        );
        others.retain(|id| !tenants.contains_key(id) && context.caller.sees(*id));

        let unmanaged = others.into_iter().map(|id| UnmanagedAccount {
            account: id.to_string(),
            usage: loads.usage(id),
            per_second: activity(id),
            missing_partitions: loads.missing_home(placement.home(id)),
        });

        Ok(Accounts {
            tenants: shown.collect(),
            unmanaged: unmanaged.collect(),
            access_keys: details.then(|| keys.collect()),
            operators: (details && context.caller.role == Role::Admin)
                .then(|| list_operators(broker, directory)),
            missing_partitions: numbers(&loads.missing),
        })
    }
}
