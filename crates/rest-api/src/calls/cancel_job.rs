//! Ends a job before it has succeeded.

use queue_core::JobStep;
use serde::Deserialize;

use super::{Access, ApiError, Call, Context, Place, Reply, decide, queue, show};

/// Ends a job before it has succeeded.
pub(crate) struct CancelJob;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body {
    #[serde(default)]
    force: bool,
}

impl Call for CancelJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/cancel";
    const SUMMARY: &'static str = "Cancels the job. A running job ends when its worker stops or its lease expires; with `force`, it ends at once.";
    const TAKES: &'static str = "`force`";
    const ACCESS: Access = Access::Owner;
    type Body<'a> = Body;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body) -> Result<Reply, ApiError> {
        let step = JobStep::Cancel {
            is_forced: body.force,
        };
        let (answer, key) = decide(context, queue(context, path)?, path.id, step).await?;
        show(context, &key, path.id, &answer)
    }
}
