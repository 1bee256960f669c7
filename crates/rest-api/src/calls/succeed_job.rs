//! Ends a job well.

use queue_core::WorkStep;
use serde::Deserialize;
use wire::Text;

use super::{Access, ApiError, Call, Context, Place, Reply, ResultInput, work};

/// Ends a job well.
pub(crate) struct SucceedJob;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    result: Option<ResultInput>,
}

impl Call for SucceedJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/succeed";
    const SUMMARY: &'static str =
        "Ends the job, keeps the name of its result and deletes its message, all in one step.";
    const TAKES: &'static str = "`lease`, `result` (with `key`, `sha256` and `size`)";
    const ACCESS: Access = Access::Policy("DeleteMessage");
    type Body<'a> = Body<'a>;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body<'a>) -> Result<Reply, ApiError> {
        let result = body.result.map(ResultInput::check).transpose()?;
        work(context, path, &body.lease, WorkStep::Succeed(result)).await
    }
}
