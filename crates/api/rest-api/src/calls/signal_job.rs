//! Sends a signal to a job.

use api_core::message::value_digest;
use http::StatusCode;
use queue_core::{PartValue, WorkflowCall, WorkflowStep};
use rest_model::parts::{PartView, SignalInput};
use rest_model::routes;
use serde_json::value::RawValue;

use super::succeed_job::check_output;
use super::{Access, ApiError, Call, CallParams, Context, Reply, Shape, parse_field, queue, workflows};
use crate::part_view::part_view;

pub(crate) struct SignalJob;

impl Call for SignalJob {
    const METHOD: &'static str = routes::SignalJob::METHOD_NAME;
    const PATH: &'static str = routes::SignalJob::TEMPLATE;
    const SUMMARY: &'static str = "Sends a signal to the job: 201, or 200 if it was sent before with the same value. It ends a wait for it, \
         or is kept for a later one. After that wait has timed out, the answer is 409 `too_late`.";
    const ACCESS: Access = Access::Policy("SendMessage");
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<SignalInput<&RawValue>, PartView<'_>>(&[201, 200]);
    type Body<'a> = SignalInput<&'a RawValue>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: SignalInput<&'a RawValue>,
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
            ..context.reply(&part_view(part))
        })
    }
}
