//! `GET /api/v1/history`.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::queue_history::{History, HistoryPeriod};

pub(crate) struct ShowHistory;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct HistoryQuery {
    /// Only the queues of this account
    tenant: Option<String>,
    /// How far back; one hour by default
    #[serde(default, rename = "for")]
    period: HistoryPeriod,
    /// Accepts numbers that are up to so many seconds old, which costs the server less
    max_age: Option<u32>,
}

impl Endpoint for ShowHistory {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/history";
    const SUMMARY: &'static str = "Shows the sums of all queues over the last 15 minutes to 24 hours";
    const ACCESS: Access = Access::Viewer;
    type Path = Nothing;
    type Query = HistoryQuery;
    type Body = Nothing;
    type Reply = History;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<History, AdminAnswer> {
        let accounts = api.accounts_meant(call.query.tenant.as_deref())?;
        let sample = api.sample(call.query.max_age).await?;
        let window = call.query.period.window();
        let points = api.sampler.sums_history(&sample, accounts.as_deref(), window);
        Ok(History::new(api, &sample, &points, window))
    }
}
