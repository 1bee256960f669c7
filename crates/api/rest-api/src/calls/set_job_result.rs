//! Records the location of a job's result.

use queue_core::WorkerReport;
use schemars::JsonSchema;
use serde::Deserialize;
use wire::Text;

use super::{
    Access, ApiError, Call, CallParams, Context, Reply, ResultInput, Shape, WORKER, WorkedView, work,
};

/// The call that records where a job's result is, or will be, stored.
pub(crate) struct SetJobResult;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    key: Box<str>,
    /// In hexadecimal; given with `size`, once the result is saved
    sha256: Option<Box<str>>,
    size: Option<u64>,
}

impl Call for SetJobResult {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/result";
    const SUMMARY: &'static str = "Reserves the name of the result before the work begins, so that the next attempt can look whether it is there already.";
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
        let Self {
            lease,
            key,
            sha256,
            size,
        } = self;
        Ok((
            lease,
            WorkerReport::SetResult(ResultInput { key, sha256, size }.check()?),
        ))
    }
}
