//! Lets a job wait for a time, a signal or its children, without a worker.

use job_core::limits::DELAY_SECONDS_MAX;
use job_core::{PartState, Wait, WaitFor};
use queue_core::WorkflowStep;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wire::Text;

use super::{
    Access, ApiError, Call, Context, Place, Reply, Shape, WORKER, bad_field, open_lease, queue, word,
    workflows,
};

pub(crate) struct SuspendJob;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    #[schemars(with = "String")]
    lease: Text<'a>,
    #[serde(borrow)]
    #[schemars(with = "String")]
    name: Text<'a>,
    #[serde(borrow, rename = "for")]
    #[schemars(with = "String", extend("enum" = WaitFor::ALL.map(WaitFor::name)))]
    target: Text<'a>,
    /// Up to 400 days, which is the default
    // Any JSON, so that a wrong type is refused with the rule of this call, and not with that of a snooze.
    #[serde(borrow)]
    #[schemars(with = "Option<u32>")]
    seconds: Option<&'a RawValue>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "WaitState")]
struct Waited {
    /// `running` if the wait is over and the lease stays; otherwise the lease has ended
    #[schemars(extend("enum" = ["running", "waiting", "cancelled"]))]
    state: &'static str,
    /// Whether the wait is over because its time has run out
    timed_out: bool,
}

impl Call for SuspendJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/wait";
    const SUMMARY: &'static str = "Ends the lease until the time is over, the signal of this name has arrived, or no child is open whose name \
         begins with this name and a dot (without such children: no child at all). If that is so already, the `state` is `running` and the \
         lease stays. A wait counts no attempt.";
    const TAKES: &'static str =
        "`lease`, `name`, `for` (time, signal or children), `seconds` (up to 400 days)";
    const ACCESS: Access = WORKER;
    const SHAPE: Option<Shape> = Shape::of::<Body<'_>, Waited>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body<'a>) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let target = WaitFor::ALL
            .into_iter()
            .find(|target| target.name() == body.target.as_str());
        let seconds = body
            .seconds
            .map_or(Ok(DELAY_SECONDS_MAX), |json| json.get().parse())
            .ok();
        let seconds = seconds.filter(|seconds| *seconds <= DELAY_SECONDS_MAX);
        let wait = Wait {
            target: target.ok_or_else(|| bad_field("for", "time, signal or children", "\"signal\""))?,
            name: word("name", &body.name)?,
            seconds: seconds
                .ok_or_else(|| bad_field("seconds", "whole seconds from 0 to 34560000 (400 days)", "3600"))?,
        };
        let step = WorkflowStep::Wait(open_lease(context, &key, &body.lease)?, wait);
        let (state, parts) = workflows::tell(context, path, &key, step).await?;
        Ok(context.reply(&Waited {
            state: state.name(),
            timed_out: parts.iter().any(|part| part.state == PartState::TimedOut),
        }))
    }
}
