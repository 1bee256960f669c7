//! Leases jobs to a worker from the first of several queues that has jobs available.

use job_core::limits::CLAIM_QUEUES_MAX;
use schemars::JsonSchema;
use serde::Deserialize;
use types::QueueKey;
use wire::Text;

use super::claim_jobs::{self, ClaimJobs, ClaimedJobs, claim};
use super::{Access, ApiError, Call, CallParams, Context, Reply, Shape, named_queue};
use crate::field;

pub(crate) struct ClaimFromQueues;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ClaimFromQueues")]
pub(crate) struct Body<'a> {
    /// The names of 1 to 16 queues, the most urgent first
    #[serde(borrow)]
    #[schemars(with = "Vec<String>")]
    queues: Option<Vec<Text<'a>>>,
    /// The worker's name
    #[serde(borrow)]
    worker: Option<Text<'a>>,
    /// From 1 to 100
    max: Option<u32>,
    /// Up to 20
    wait_seconds: Option<u32>,
    lease_seconds: Option<u32>,
    /// The kinds for which the worker has a failure hook, up to 256, or `["*"]` for all
    on_failure: Option<Vec<String>>,
}

impl Call for ClaimFromQueues {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/claims";
    const SUMMARY: &'static str = "Leases jobs of the first of several queues that has any, and waits on all \
         of them. Each job names its `queue`. All queues must exist, and the key needs the right to receive from each.";
    const ACCESS: Access = ClaimJobs::ACCESS;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, ClaimedJobs<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(context: &'a Context<'a>, _: CallParams<'a>, body: Body<'a>) -> Result<Reply, ApiError> {
        let names = body.queues.unwrap_or_default();
        field::QUEUES.require(names.len() <= CLAIM_QUEUES_MAX)?;

        let mut keys = Vec::with_capacity(names.len());
        for (at, name) in names.iter().enumerate() {
            let key = named_queue(context, name).map_err(|error| error.within(&format!("queues[{at}]")))?;
            field::QUEUES.require(!keys.contains(&key))?;
            keys.push(key);
        }
        let (first, others) = keys.split_first().ok_or_else(|| field::QUEUES.refusal())?;

        let body = claim_jobs::Body {
            worker: body.worker,
            max: body.max,
            wait_seconds: body.wait_seconds,
            lease_seconds: body.lease_seconds,
            on_failure: body.on_failure,
        };

        let claimed = claim(context, first, others, body).await;
        if matches!(claimed, Err(ApiError::QueueDoesNotExist)) {
            return Err(missing(context, &keys).await);
        }
        claimed
    }
}

/// Returns the error for a claim on a queue that does not exist. The error names the queue, unless the queue has been
/// created since.
async fn missing(context: &Context<'_>, keys: &[QueueKey]) -> ApiError {
    for (at, key) in keys.iter().enumerate() {
        let found = context.broker.find_queue(key.clone()).await;
        if let Err(error @ ApiError::QueueDoesNotExist) = found.map_err(ApiError::from) {
            return error.within(&format!("queues[{at}] ({})", key.name));
        }
    }
    ApiError::QueueDoesNotExist
}
