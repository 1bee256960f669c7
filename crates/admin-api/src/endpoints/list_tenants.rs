//! `GET /api/v1/tenants`.

use std::collections::BTreeSet;
use std::time::Instant;

use schemars::JsonSchema;
use serde::Serialize;
use types::TenantId;

use crate::accounts::{Account, AccountUsage};
use crate::activity::Activity;
use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::refusals::refused;

pub(crate) struct ListTenants;

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Accounts {
    tenants: Vec<Account>,
    unmanaged: Vec<UnmanagedAccount>,
}

/// An account that is not managed, and has queues or topics or makes requests
#[derive(Debug, Serialize, JsonSchema)]
struct UnmanagedAccount {
    /// Account number, 12 digits
    account: String,
    usage: AccountUsage,
    /// Its requests on this node
    per_second: Activity,
}

impl Endpoint for ListTenants {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/tenants";
    const SUMMARY: &'static str = "Lists all accounts with their usage and their request rates on this node";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Accounts;

    async fn run(api: &AdminApi, _: Call<Self>) -> Result<Accounts, AdminAnswer> {
        let usage = api.usages().await?;
        let tenants = api.directory.said().tenants;
        let activity = api.activities();
        let shown = tenants
            .iter()
            .map(|(id, tenant)| Account::new(*id, tenant, usage(*id), activity(*id)));
        let queues = api.broker.queues().await.map_err(|error| refused(&error))?;
        let mut others = BTreeSet::from_iter(queues.iter().map(|queue| queue.key().tenant));
        others.extend(api.broker.topics().all().iter().map(|topic| topic.key.tenant));
        let rates = api.metrics.accounts.rates(Instant::now());
        others.extend(
            rates
                .iter()
                .filter_map(|rates| format!("{:012}", rates.account).parse::<TenantId>().ok()),
        );
        others.retain(|id| tenants.get(id).is_none());
        let unmanaged = others.into_iter().map(|id| UnmanagedAccount {
            account: id.to_string(),
            usage: usage(id).into(),
            per_second: activity(id),
        });
        Ok(Accounts {
            tenants: shown.collect(),
            unmanaged: unmanaged.collect(),
        })
    }
}
