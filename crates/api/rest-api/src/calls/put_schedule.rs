//! Creates or changes a schedule.

use std::sync::Arc;

use broker::BrokerError;
use http::StatusCode;
use queue_core::{QueueError, ScheduleStep};
use rest_model::routes;
use rest_model::schedule::ScheduleView;
use rest_model::submission::ScheduleInput;

use super::schedule_fields::{check_input, named, schedule_view, timing_rejection, with_overdue};
use super::{Access, ApiError, Call, CallParams, Context, Reply, Shape, invalid};

pub(crate) struct PutSchedule;

impl Call for PutSchedule {
    const METHOD: &'static str = routes::PutSchedule::METHOD_NAME;
    const PATH: &'static str = routes::PutSchedule::TEMPLATE;
    const SUMMARY: &'static str = "Creates a [schedule](../guides/schedules.md) (201), or replaces its definition (200). The same definition \
         again changes nothing, and leaves a pause in place.";
    const ACCESS: Access = Access::Owner;
    /// Larger than the default, because JSON escaping can take six bytes per character.
    const BODY_BYTES_MAX: usize = 128 * 1024;
    const SHAPE: Option<Shape> = Shape::new::<ScheduleInput<'_>, ScheduleView<'_>>(&[201, 200]);
    type Body<'a> = ScheduleInput<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: ScheduleInput<'a>,
    ) -> Result<Reply, ApiError> {
        let (key, name) = named(context, path)?;
        let definition = check_input(body, &key, &name)?.into_definition(context, &key)?;
        if let Some(reason) = timing_rejection(context.broker, &key, &name, &definition.timing).await? {
            return Err(invalid(&reason));
        }

        let step = ScheduleStep::Put(Arc::new(definition));
        let answer = context
            .broker
            .change_schedule(key.clone(), name.clone(), step)
            .await
            .map_err(refused)?;

        // The change has taken effect, so a failed read must not fail the call.
        let overdue = context.broker.overdue_tick(key, name).await.unwrap_or_default();

        let view = with_overdue(
            schedule_view(path.queue, &answer.schedule, context),
            overdue.as_ref(),
        );
        Ok(Reply {
            status: if answer.is_new {
                StatusCode::CREATED
            } else {
                StatusCode::OK
            },
            ..context.reply(&view)
        })
    }
}

fn refused(error: BrokerError) -> ApiError {
    if let BrokerError::Queue(QueueError::MessageTooLong { max_bytes }) = error {
        ApiError::TooLarge(format!(
            "The job of the schedule is longer than the queue's MaximumMessageSize of {max_bytes} bytes."
        ))
    } else {
        error.into()
    }
}
