//! The calls that end or extend the lease of a consumed message: ack, nack and extend.
//!
//! SQS accepts the receipt handle of an expired lease, but these calls must reject such a handle. They therefore use
//! the command for job workers, which also works on plain messages.

use api_core::{Access, ApiError, Context, Reply};
use broker::BrokerError;
use queue_core::{Handle, JobCall, JobChange, QueueError, WorkerReport};
use schemars::JsonSchema;
use serde::Deserialize;
use types::{QueueKey, limits};

use super::name::{Name, groups};
use super::parameters::{StatusAnswer, seconds};
use crate::call::{Call, CallParams};
use crate::calls::{EmptyBody, invalid};
use crate::shape::Shape;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Options {
    group: Option<String>,
    /// Up to 12h
    delay: Option<String>,
    /// Up to 12h
    by: Option<String>,
}

pub(crate) struct AckMessage;

impl Call for AckMessage {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/ack/{topic}/{id}";
    const SUMMARY: &'static str = "Deletes a consumed message; this is its `ack_url`. 409 if the lease has ended, also after an earlier ack.";
    const HAS_QUERY: bool = true;
    const UNLISTED_FIELDS: &'static [&'static str] = &["delay", "by"];
    const ACCESS: Access = Access::Policy("DeleteMessage");
    const SHAPE: Option<Shape> = Shape::new::<Options, StatusAnswer>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        settle(context, params, &params.options()?, None).await
    }
}

pub(crate) struct NackMessage;

impl Call for NackMessage {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/nack/{topic}/{id}";
    const SUMMARY: &'static str = "Returns a consumed message to its queue, at once or after the delay.";
    const HAS_QUERY: bool = true;
    const UNLISTED_FIELDS: &'static [&'static str] = &["by"];
    const ACCESS: Access = Access::Policy("ChangeMessageVisibility");
    const SHAPE: Option<Shape> = Shape::new::<Options, StatusAnswer>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let options: Options = params.options()?;
        let delay = seconds("delay", options.delay.as_deref(), limits::VISIBILITY_SECONDS)?;
        settle(context, params, &options, Some(delay.unwrap_or(0))).await
    }
}

pub(crate) struct ExtendLease;

impl Call for ExtendLease {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/extend/{topic}/{id}";
    const SUMMARY: &'static str = "Sets the lease to end after the given time, counted from now.";
    const HAS_QUERY: bool = true;
    const UNLISTED_FIELDS: &'static [&'static str] = &["delay"];
    const ACCESS: Access = NackMessage::ACCESS;
    const SHAPE: Option<Shape> = Shape::new::<Options, StatusAnswer>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let options: Options = params.options()?;
        let by = seconds("by", options.by.as_deref(), 1..=limits::VISIBILITY_SECONDS_MAX)?;
        settle(
            context,
            params,
            &options,
            Some(by.ok_or_else(|| ApiError::missing("by"))?),
        )
        .await
    }
}

/// Hides a leased message for `hidden_seconds` from now, or deletes the message if `hidden_seconds` is `None`.
async fn settle(
    context: &Context<'_>,
    params: CallParams<'_>,
    options: &Options,
    hidden_seconds: Option<u32>,
) -> Result<Reply, ApiError> {
    let name = Name::in_path(context, params)?;
    let queue = context.authorise(match &options.group {
        Some(group) => name.group_queue(group)?,
        None => name.queue.clone(),
    })?;

    context.broker.knows_handles()?;
    let handle = context.broker.open(queue.tenant, params.id).ok_or_else(|| {
        invalid("This is not a receipt handle. Use the id or ack_url from /consume, not the message_id.")
    })?;

    let mut is_done = change(context, queue, handle, hidden_seconds).await;
    if let Err(BrokerError::Queue(QueueError::ForeignReceipt | QueueError::NoSuchQueue)) = is_done
        && options.group.is_none()
        && let Some(queue) = group_of(context, &name, handle).await?
    {
        is_done = change(context, context.authorise(queue)?, handle, hidden_seconds).await;
    }

    match is_done {
        Ok(true) => Ok(context.reply(&StatusAnswer { status: "success" })),
        Ok(false)
        | Err(BrokerError::Queue(
            QueueError::NoSuchJob | QueueError::ReceiptExpired | QueueError::VisibilityNotChangeable,
        )) => Err(ApiError::LeaseOver),
        Err(BrokerError::Queue(QueueError::ForeignReceipt)) => {
            Err(invalid("The message was consumed from another topic or group."))
        }
        Err(error) => Err(error.into()),
    }
}

/// Changes the visibility of a leased message, or deletes the message if `seconds` is `None`. Returns whether the lease
/// was still active.
async fn change(
    context: &Context<'_>,
    queue: QueueKey,
    handle: Handle,
    seconds: Option<u32>,
) -> Result<bool, BrokerError> {
    let broker = context.broker;
    let step = seconds.map_or(WorkerReport::Succeed(None), |_| WorkerReport::Heartbeat {
        seconds,
        checkpoint: None,
        progress: None,
        timeout_seconds: None,
        max_attempts: None,
        steps: None,
    });

    // The command requires a job id. A random id matches no job, so the step applies to a plain message.
    let id = broker
        .new_message_id()
        .to_string()
        .parse()
        .expect("a UUID is a job id");
    match broker
        .update_job(
            queue.clone(),
            JobCall {
                id,
                step: JobChange::Work(handle, step),
            },
        )
        .await
    {
        Err(BrokerError::Queue(QueueError::ForeignReceipt)) => {}
        told => return Ok(told?.refused.is_none()),
    }

    // The message may carry a job whose id is unknown here. Fall back to the SQS commands, which need no job id.
    let mut results = match seconds {
        Some(seconds) => broker.change_visibility(queue, vec![(handle, seconds)]).await?,
        None => broker.delete(queue, vec![handle]).await?,
    };
    Ok(results.pop().transpose()?.is_some())
}

/// Finds the queue of the group that a handle belongs to, for a client that names only the topic.
async fn group_of(
    context: &Context<'_>,
    name: &Name,
    handle: Handle,
) -> Result<Option<QueueKey>, BrokerError> {
    let Some(topic) = context
        .broker
        .current_topics_of(name.topic.tenant)
        .await?
        .get(&name.topic)
    else {
        return Ok(None);
    };

    let found = context.broker.queue_name(name.topic.tenant, handle.queue).await?;
    let group = groups(&topic).find(|(_, queue)| Some(*queue) == found.as_ref());
    Ok(group.map(|(_, queue)| name.topic.queue(queue)))
}
