//! Cancels a bulk replay.

use rest_model::replay::BulkReplay;
use rest_model::routes;

use super::show_replay::latest;
use super::{Access, ApiError, Call, CallParams, Context, EmptyBody, Reply, Shape, queue};

pub(crate) struct StopReplay;

impl Call for StopReplay {
    const METHOD: &'static str = routes::StopReplay::METHOD_NAME;
    const PATH: &'static str = routes::StopReplay::TEMPLATE;
    const SUMMARY: &'static str = "Cancels the replay. Jobs that were already replayed stay in the queue.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, BulkReplay<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        context.broker.replay_jobs(key.clone(), None).await?;
        latest(context, path, key).await
    }
}
