//! Sets, shows and removes the limits of a queue's jobs.

use job_core::limits::{LIFETIME_SECONDS, LIMITED_JOBS, RATE_SECONDS};
use queue_core::{JobLimits, Rate};
use rest_model::limits::{LimitsView, QueueLimits, RateLimit};
use rest_model::routes;
use types::QueueKey;

use super::{Access, ApiError, Call, CallParams, Context, EmptyBody, READER, Reply, Shape, queue};
use crate::field::{self, Field};

/// Validates the limits. The error names the limit that is out of range.
pub fn check_limits(limits: QueueLimits) -> Result<JobLimits, ApiError> {
    let fits = |jobs: Option<u32>| jobs.is_none_or(|jobs| LIMITED_JOBS.contains(&jobs));
    field::CONCURRENCY.require(fits(limits.concurrency))?;
    field::CONCURRENCY_PER_GROUP.require(fits(limits.concurrency_per_group))?;
    let is_lifetime = |seconds| LIFETIME_SECONDS.contains(&seconds);
    field::QUARANTINE_SECONDS.require(limits.quarantine_seconds.is_none_or(is_lifetime))?;

    Ok(JobLimits {
        concurrency: limits.concurrency,
        concurrency_per_group: limits.concurrency_per_group,
        rate: check_rate(limits.rate, field::RATE_JOBS, field::RATE_SECONDS)?,
        rate_per_group: check_rate(
            limits.rate_per_group,
            field::GROUP_RATE_JOBS,
            field::GROUP_RATE_SECONDS,
        )?,
        quarantine_seconds: limits.quarantine_seconds,
    })
}

fn check_rate(rate: Option<RateLimit>, of_jobs: Field, of_seconds: Field) -> Result<Option<Rate>, ApiError> {
    let Some(RateLimit { jobs, per_seconds }) = rate else {
        return Ok(None);
    };

    of_jobs.require(LIMITED_JOBS.contains(&jobs))?;
    of_seconds.require(RATE_SECONDS.contains(&per_seconds))?;
    Ok(Some(Rate { jobs, per_seconds }))
}

/// Converts stored limits into their document.
pub fn queue_limits(limits: JobLimits) -> QueueLimits {
    let document = |Rate { jobs, per_seconds }| RateLimit { jobs, per_seconds };
    QueueLimits {
        concurrency: limits.concurrency,
        concurrency_per_group: limits.concurrency_per_group,
        rate: limits.rate.map(document),
        rate_per_group: limits.rate_per_group.map(document),
        quarantine_seconds: limits.quarantine_seconds,
    }
}

pub(crate) struct SetLimits;

impl Call for SetLimits {
    const METHOD: &'static str = routes::SetLimits::METHOD_NAME;
    const PATH: &'static str = routes::SetLimits::TEMPLATE;
    const SUMMARY: &'static str = "Replaces the limits of the queue; one that is left out is removed. They bind claims and \
         ReceiveMessage alike, and stop no job that runs.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<QueueLimits, LimitsView<'_>>(&[200]);
    type Body<'a> = QueueLimits;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: QueueLimits,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        context
            .broker
            .set_limits(key.clone(), check_limits(body)?)
            .await?;
        show(context, key).await
    }
}

pub(crate) struct ShowLimits;

impl Call for ShowLimits {
    const METHOD: &'static str = routes::ShowLimits::METHOD_NAME;
    const PATH: &'static str = routes::ShowLimits::TEMPLATE;
    const SUMMARY: &'static str = "Shows the limits of the queue, and how many jobs are `running`.";
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, LimitsView<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        show(context, queue(context, path)?).await
    }
}

pub(crate) struct RemoveLimits;

impl Call for RemoveLimits {
    const METHOD: &'static str = routes::RemoveLimits::METHOD_NAME;
    const PATH: &'static str = routes::RemoveLimits::TEMPLATE;
    const SUMMARY: &'static str = "Removes all limits of the queue.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, LimitsView<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        SetLimits::run(context, path, QueueLimits::default()).await
    }
}

async fn show(context: &Context<'_>, key: QueueKey) -> Result<Reply, ApiError> {
    let status = context.broker.limits(key.clone()).await?;
    Ok(context.reply(&LimitsView {
        queue: key.name.as_str().into(),
        limits: queue_limits(status.limits),
        running: status.running,
    }))
}
