//! Names the result of a job.

use queue_core::WorkStep;
use serde::Deserialize;
use wire::Text;

use super::{Access, ApiError, Call, Context, Place, Reply, ResultInput, WORKER, work};

/// Says where the result of a job will be, or is.
pub(crate) struct SetJobResult;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    key: Box<str>,
    sha256: Option<Box<str>>,
    size: Option<u64>,
}

impl Call for SetJobResult {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/result";
    const SUMMARY: &'static str = "Reserves the name of the result before the work begins, so that the next attempt can look whether it is there already.";
    const TAKES: &'static str = "`lease`, `key`; `sha256` and `size` once it is saved";
    const ACCESS: Access = WORKER;
    type Body<'a> = Body<'a>;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body<'a>) -> Result<Reply, ApiError> {
        let Body {
            lease,
            key,
            sha256,
            size,
        } = body;
        let result = ResultInput { key, sha256, size }.check()?;
        work(context, path, &lease, WorkStep::SetResult(result)).await
    }
}
