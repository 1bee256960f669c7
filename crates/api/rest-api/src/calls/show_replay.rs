//! Shows the latest bulk replay of a queue.

use rest_model::replay::BulkReplay;
use rest_model::routes;
use types::QueueKey;

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, JobRefusal, READER, Reply, Shape, Time, queue,
};

pub(crate) struct ShowReplay;

impl Call for ShowReplay {
    const METHOD: &'static str = routes::ShowReplay::METHOD_NAME;
    const PATH: &'static str = routes::ShowReplay::TEMPLATE;
    const SUMMARY: &'static str = "Shows the latest replay: `to_replay`, `replayed`, `succeeded`, `quarantined`, `skipped`, and its `status`: \
         `running`, `completed`, `cancelled`, or `stopped` by a canary.";
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, BulkReplay<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        latest(context, key).await
    }
}

/// Responds with the progress of the queue's latest bulk replay.
pub(super) async fn latest(context: &Context<'_>, key: QueueKey) -> Result<Reply, ApiError> {
    let replay = context.broker.job_summary(key).await?.replay;
    let replay = replay.ok_or(ApiError::Job(JobRefusal::NoReplay, None))?;
    Ok(context.reply(&BulkReplay {
        status: replay.status.name().into(),
        to_replay: replay.to_replay(),
        replayed: replay.replayed,
        succeeded: replay.succeeded,
        quarantined: replay.quarantined,
        skipped: replay.skipped,
        started: Time(replay.started),
        code: replay.plan.filter.code.as_deref().map(Into::into),
        kind: replay.plan.filter.kind.as_deref().map(Into::into),
        group: replay.plan.filter.group.as_deref().map(Into::into),
        payload_version: replay.plan.filter.payload_version,
        rate: replay.plan.rate,
        canary: replay.plan.canary,
        max: replay.plan.max,
    }))
}
