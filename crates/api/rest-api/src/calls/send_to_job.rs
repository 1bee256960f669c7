//! Sends a message to the inbox of a job.

use api_core::message::value_digest;
use http::StatusCode;
use job_core::{PartName, SendId};
use queue_core::{PartValue, WorkflowCall, WorkflowStep};
use rest_model::parts::{InboxInput, InboxReceipt};
use rest_model::routes;
use serde_json::value::RawValue;

use super::succeed_job::check_output;
use super::{
    Access, ApiError, Call, CallParams, Context, Reply, Shape, bad_field, parse_field, queue, workflows,
};

/// Maximum length of a message's id.
const ID_BYTES_MAX: usize = 128;

pub(crate) struct SendToJob;

impl Call for SendToJob {
    const METHOD: &'static str = routes::SendToJob::METHOD_NAME;
    const PATH: &'static str = routes::SendToJob::TEMPLATE;
    const SUMMARY: &'static str = "Sends a message to the job: 201, or 200 if its `id` was sent before with the same value. Each wait for a \
         `message` takes the oldest unread one of its channel. If the inbox is full, the response is 409 `inbox_full`.";
    const ACCESS: Access = Access::Policy("SendMessage");
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<InboxInput<&RawValue>, InboxReceipt<'_>>(&[201, 200]);
    type Body<'a> = InboxInput<&'a RawValue>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: InboxInput<&'a RawValue>,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let channel: PartName = parse_field("channel", &path.part_name())?;
        let id = body.id.as_deref();
        let output = body.output.unwrap_or(RawValue::NULL);

        let step = WorkflowStep::Send {
            channel: channel.clone(),
            value: PartValue(check_output(output)?),
            digest: value_digest(output.get()),
            id: id.map(check_id).transpose()?,
        };
        let call = WorkflowCall::new(parse_field("id", path.id)?, step);
        let outcome = workflows::send_call(context, &key, call).await?;

        let message = outcome.parts.first().ok_or(ApiError::Internal)?;
        Ok(Reply {
            status: if message.is_new {
                StatusCode::CREATED
            } else {
                StatusCode::OK
            },
            ..context.reply(&InboxReceipt {
                channel: (&*channel).into(),
                id: id.map(Into::into),
            })
        })
    }
}

fn check_id(id: &str) -> Result<SendId, ApiError> {
    let is_printable = id.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    if is_printable && (1..=ID_BYTES_MAX).contains(&id.len()) {
        Ok(SendId::new(id))
    } else {
        Err(bad_field(
            "id",
            "1 to 128 printable ASCII characters",
            r#""payment-81""#,
        ))
    }
}
