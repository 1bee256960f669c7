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
    /// Holds back the job's whole group until then. A later hold can only extend it
    group: Option<bool>,
    /// False if the handler was not called, so that the delivery does not count against a rate
    ran: Option<bool>,
}

impl Call for SnoozeJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/snooze";
    const SUMMARY: &'static str = "Postpones the job without counting an attempt. With `group`, no job of its group starts before then.";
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
        check_wait(field::SNOOZE, self.seconds)?;
        let report = WorkerReport::Snooze {
            seconds: self.seconds,
            holds_group: self.group == Some(true),
            is_unstarted: self.ran == Some(false),
        };
        Ok((self.lease, report))
    }
}
