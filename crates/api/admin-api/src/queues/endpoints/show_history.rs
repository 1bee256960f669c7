//! `GET /api/v1/history`.

use std::sync::Arc;

use broker::Broker;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::TenantId;

use crate::fanout::{Partitions, Question, numbers};
use crate::protocol::refusals::refused;
use crate::protocol::request_context::RequestContext;
use crate::queues::history::{History, HistoryPeriod};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint, Method, Nothing, Route};
use crate::sampler::Sampler;
use crate::state::clock::seconds_since;
use crate::state::resolver::Resolver;

pub(crate) struct ShowHistory;

#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct HistoryQuery {
    /// Only the queues of this account
    tenant: Option<String>,
    /// The period to show; one hour by default
    #[serde(default, rename = "for")]
    period: HistoryPeriod,
    /// Accepts numbers that are up to so many seconds old, which costs the server less
    max_age: Option<u32>,
}

/// A request for the history of one partition, summed over the queues of the given accounts.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HistoryQuestion {
    accounts: Option<Vec<TenantId>>,
    period: HistoryPeriod,
    max_age: Option<u32>,
}

impl Route for ShowHistory {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/history";
    type Path = Nothing;
    type Query = HistoryQuery;
    type Body = Nothing;
    type Reply = History;
}

impl Endpoint for ShowHistory {
    const SUMMARY: &'static str = "Shows the sums of all queues over the last 15 minutes to 24 hours";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Partitions, Broker);

    async fn run(
        (resolver, partitions, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<History, AdminAnswer> {
        let context = &call.context;
        let only = resolver.optional_account(&context.caller, call.query.tenant.as_deref())?;
        let question = HistoryQuestion {
            accounts: context.caller.accounts_meant(only),
            period: call.query.period,
            max_age: call.query.max_age,
        };

        let mut gathered = partitions.gather(context, &question, only).await?.require_any()?;
        // Start the sum from the oldest partition that has queues. Partitions without queues are skipped, because they
        // would only add gaps.
        gathered.parts.sort_by_key(|(_, (has_queues, _))| !has_queues);
        let mut parts = gathered.parts.into_iter();
        let (_, (_, mut sums)) = parts
            .next()
            .ok_or_else(|| refused(&broker::BrokerError::Recovering))?;

        let placement = broker.placement();
        for (partition, (_, history)) in parts.filter(|(_, (has_queues, _))| *has_queues) {
            let created = placement.partitions.get(&partition).map(|entry| entry.created);
            sums = sums.plus(history, seconds_since(broker, created.unwrap_or_default()) as u64);
        }

        sums.missing_partitions = numbers(&gathered.missing);
        Ok(sums)
    }
}

impl Question for HistoryQuestion {
    const NAME: &'static str = "history";
    /// Whether the accounts have queues in the partition, and the summed history of those queues.
    type Part = (bool, History);
    type Services = Arc<Sampler>;

    async fn answer(&self, sampler: &Self::Services, _: &RequestContext) -> Result<Self::Part, AdminAnswer> {
        let sample = sampler.sample_within(self.max_age).await?;
        let window = self.period.window();
        let points = sampler.sums_history(&sample, self.accounts.as_deref(), window);
        let has_queues = match &self.accounts {
            Some(accounts) => accounts.iter().any(|id| !sample.of_account(*id).is_empty()),
            None => !sample.queues().is_empty(),
        };
        Ok((has_queues, History::new(sampler, &sample, &points, window)))
    }
}
