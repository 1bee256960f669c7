//! Postpones a job without counting an attempt.

use queue_core::WorkerReport;
use schemars::JsonSchema;
use serde::Deserialize;
use wire::Text;

use super::{Access, ApiError, Call, CallParams, Context, Reply, Shape, WORKER, WorkedView, work};
use crate::field;
use crate::job_fields::check_wait;

/// The call that postpones a job.
pub(crate) struct SnoozeJob;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    /// Up to 7 days
    seconds: u32,
}

impl Call for SnoozeJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/snooze";
    const SUMMARY: &'static str = "Postpones the job without counting an attempt.";
    const ACCESS: Access = WORKER;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, WorkedView<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let (lease, report) = body.into_report()?;
        work(context, path, &lease, report).await
    }
}

impl<'a> Body<'a> {
    /// Validates the body, and returns the lease and the worker's report.
    pub(super) fn into_report(self) -> Result<(Text<'a>, WorkerReport), ApiError> {
        let Self { lease, seconds } = self;
        check_wait(field::SNOOZE, seconds)?;
        Ok((lease, WorkerReport::Snooze { seconds }))
    }
}
