//! Pauses and resumes a queue.

use queue_core::{OperatorChange, WEBHOOK_QUEUE_PREFIX};
use rest_model::queue_control::QueuePause;
use rest_model::routes;

use super::{Access, ApiError, Call, CallParams, Context, EmptyBody, Reply, Shape, invalid, queue};

pub(crate) struct PauseJobs;

impl Call for PauseJobs {
    const METHOD: &'static str = routes::PauseJobs::METHOD_NAME;
    const PATH: &'static str = routes::PauseJobs::TEMPLATE;
    const SUMMARY: &'static str =
        "Pauses the queue. It accepts jobs, but delivers nothing. Running jobs go on.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, QueuePause<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        set_paused(context, path, true).await
    }
}

pub(crate) struct ResumeJobs;

impl Call for ResumeJobs {
    const METHOD: &'static str = routes::ResumeJobs::METHOD_NAME;
    const PATH: &'static str = routes::ResumeJobs::TEMPLATE;
    const SUMMARY: &'static str = "Resumes the queue.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, QueuePause<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        set_paused(context, path, false).await
    }
}

async fn set_paused(context: &Context<'_>, path: CallParams<'_>, is_paused: bool) -> Result<Reply, ApiError> {
    let key = queue(context, path)?;
    // A restore pauses webhooks, and only an operator may resume them.
    if key.name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX) {
        return Err(invalid(
            "Only an operator can pause or resume the queue of a webhook.",
        ));
    }

    context
        .broker
        .operate(OperatorChange::PauseQueue { key, is_paused })
        .await?;
    Ok(context.reply(&QueuePause {
        queue: path.queue.into(),
        paused: is_paused,
    }))
}
