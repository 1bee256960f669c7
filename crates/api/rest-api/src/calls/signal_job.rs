//! Sends a signal to a job.

use api_core::message::value_digest;
use http::StatusCode;
use queue_core::{PartValue, WorkflowCall, WorkflowStep};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::succeed_job::check_output;
use super::{Access, ApiError, Call, CallParams, Context, Reply, Shape, parse_field, queue, workflows};
use crate::part_view::PartView;

pub(crate) struct SignalJob;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    /// The value of the signal: any JSON of up to 1 MiB
    #[serde(borrow)]
    #[schemars(with = "Option<serde_json::Value>")]
    output: Option<&'a RawValue>,
}

impl Call for SignalJob {
    const METHOD: &'static str = "PUT";
    const PATH: &'static str = "/jobs/{queue}/{id}/signals/{signal}";
    const SUMMARY: &'static str = "Sends a signal to the job: 201, or 200 if it was sent before with the same value. It ends a wait for it, \
         or is kept for a later one. After that wait has timed out, the answer is 409 `too_late`.";
    const TAKES: &'static str = "`output` (any JSON, up to 1 MiB)";
    const ACCESS: Access = Access::Policy("SendMessage");
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, PartView<'_>>(&[201, 200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let output = body.output.unwrap_or(RawValue::NULL);
        let step = WorkflowStep::Signal {
            name: parse_field("name", &path.part_name())?,
            value: PartValue(check_output(output)?),
            digest: value_digest(output.get()),
        };
        let call = WorkflowCall::new(parse_field("id", path.id)?, step);
        let outcome = workflows::send_call(context, &key, call).await?;

        let part = outcome.parts.first().ok_or(ApiError::Internal)?;
        Ok(Reply {
            status: if part.is_new {
                StatusCode::CREATED
            } else {
                StatusCode::OK
            },
            ..context.reply(&PartView::new(part))
        })
    }
}
