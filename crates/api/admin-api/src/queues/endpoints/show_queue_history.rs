//! `GET /api/v1/queues/{tenant}/{queue}/history`.

use std::sync::Arc;

use admin_model::paths::QueuePath;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::protocol::refusals::not_found;
use crate::queues::history::{History, HistoryPeriod};
use crate::queues::queue::QueueFinder;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint, Method, Nothing, Route};
use crate::sampler::Sampler;

pub(crate) struct ShowQueueHistory;

#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct QueueHistoryQuery {
    /// The period to show; one hour by default
    #[serde(default, rename = "for")]
    period: HistoryPeriod,
    /// Accepts numbers that are up to so many seconds old, which costs the server less
    max_age: Option<u32>,
}

impl Route for ShowQueueHistory {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/history";
    type Path = QueuePath;
    type Query = QueueHistoryQuery;
    type Body = Nothing;
    type Reply = History;
}

impl Endpoint for ShowQueueHistory {
    const SUMMARY: &'static str = "Shows the numbers of a queue over the last 15 minutes to 24 hours";
    const ACCESS: Access = Access::Viewer;
    type Services = (QueueFinder, Arc<Sampler>);

    async fn run((queues, sampler): &Self::Services, call: Call<Self>) -> Result<History, AdminAnswer> {
        let (sample, key) = queues
            .sample_with(&call.context, &call.path, call.query.max_age)
            .await?;
        let queue = sample
            .queue(&key)
            .ok_or_else(|| not_found("queue", &call.path.queue, None))?;
        let window = call.query.period.window();
        let points = sampler.queue_history(&sample, queue, window);
        Ok(History::new(sampler, &sample, &points, window))
    }
}
