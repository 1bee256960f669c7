//! Starts a bulk replay of quarantined jobs.

use job_core::ReplayPlan;
use serde::Deserialize;

use super::show_replay::latest;
use super::{Access, ApiError, Call, Context, Place, Reply, filter, invalid, queue, refused};

pub(in crate::rest) struct StartReplay;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::rest) struct Body {
    code: Option<String>,
    kind: Option<String>,
    payload_version: Option<u32>,
    rate: Option<u32>,
    canary: Option<u64>,
    max: Option<u64>,
}

impl Call for StartReplay {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/quarantine/{queue}/replay";
    const SUMMARY: &'static str = "Replays the quarantined jobs that match, oldest first, and continues after a restart. The first `canary` \
         jobs must end before the others start; if one of them is quarantined again, the replay stops.";
    const TAKES: &'static str = "`code`, `kind`, `payload_version`, `rate` (jobs a second), `canary`, `max`";
    const ACCESS: Access = Access::Owner;
    type Body<'a> = Body;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        if body.rate == Some(0) || body.max == Some(0) {
            return Err(invalid("rate and max must be at least 1."));
        }
        let filter = filter(body.code.as_deref(), body.kind.as_deref(), body.payload_version)?;
        let home = context.broker.job_summary(key.clone()).await?.home;
        let count = context.pictures.read(context.broker, key.tenant, |picture| {
            picture.quarantine(home, &filter).count
        });
        let plan = ReplayPlan {
            expected: count.await?.min(body.max.unwrap_or(u64::MAX)),
            filter,
            rate: body.rate,
            canary: body.canary.unwrap_or(0),
            max: body.max,
        };
        context
            .broker
            .replay_jobs(key.clone(), Some(plan))
            .await
            .map_err(refused)?;
        latest(context, key).await
    }
}
