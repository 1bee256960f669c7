//! Puts a job off.

use queue_core::WorkStep;
use serde::Deserialize;
use wire::Text;

use super::{Access, ApiError, Call, Context, Place, Reply, WORKER, check_seconds, work};

/// Puts a job off.
pub(crate) struct SnoozeJob;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    seconds: u32,
}

impl Call for SnoozeJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/snooze";
    const SUMMARY: &'static str = "Postpones the job without counting an attempt.";
    const TAKES: &'static str = "`lease`, `seconds`";
    const ACCESS: Access = WORKER;
    type Body<'a> = Body<'a>;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body<'a>) -> Result<Reply, ApiError> {
        let seconds = body.seconds;
        check_seconds("seconds", Some(seconds), 0)?;
        work(context, path, &body.lease, WorkStep::Snooze { seconds }).await
    }
}
