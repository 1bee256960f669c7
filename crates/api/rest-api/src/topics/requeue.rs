//! Requeues a message that the client sends back in full, usually after `auto_ack` has deleted the original.

use std::collections::BTreeMap;

use api_core::{Access, ApiError, Context, Reply};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::StatusCode;
use queue_core::{AttributeChange, RedrivePolicy};
use schemars::JsonSchema;
use serde::Deserialize;
use types::{QueueKey, limits};

use super::message::IncomingMessage;
use super::name::Name;
use super::parameters::{StatusAnswer, reply};
use crate::call::{Call, CallParams};
use crate::calls::invalid;
use crate::shape::Shape;

/// Number of failures after which a message goes to the dead-letter queue, as in TinyMQ.
const FAILURES_MAX: u32 = 3;

pub(crate) struct RequeueMessage;

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Body {
    id: String,
    topic: String,
    payload: String,
    #[serde(default)]
    retry_count: u32,
    headers: Option<BTreeMap<String, String>>,
}

impl Call for RequeueMessage {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/requeue";
    const SUMMARY: &'static str = "Adds a copy of a consumed message to its standard queue, and deletes the original if it is still there: 202. After the \
        third failure the copy goes to the dead-letter queue; a queue without one gets `NAME-dlq`.";
    const ACCESS: Access = Access::Policy("SendMessage");
    const BODY_BYTES_MAX: usize = 4 << 20;
    const SHAPE: Option<Shape> = Shape::new::<Body, StatusAnswer>(&[202]);
    type Body<'a> = Body;

    async fn run<'a>(context: &'a Context<'a>, _: CallParams<'a>, body: Body) -> Result<Reply, ApiError> {
        let name = Name::new(context, &body.topic)?;
        let queue = context.authorise(name.queue.clone())?;
        context.authorise_for("DeleteMessage", &queue)?;
        if queue.name.is_fifo() {
            return Err(invalid("A copy would lose its place in a FIFO queue: use /nack."));
        }
        context.broker.knows_handles()?;

        let payload = BASE64_STANDARD
            .decode(&body.payload)
            .map_err(|_| invalid("The payload must be base64."))?;
        let is_dead = body.retry_count >= FAILURES_MAX - 1;
        // Reset the count for a dead letter, so that the message starts at zero after a redrive.
        let retries = if is_dead { 0 } else { body.retry_count + 1 };
        let headers = body.headers.unwrap_or_default();
        let incoming = IncomingMessage::new(
            &payload,
            headers
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_bytes())),
            retries,
        )?;
        let (entry, _) = incoming.draft().check(&queue.name)?.into_entry(context, &queue);

        let target = if is_dead {
            dead_letter_queue(context, &name).await?
        } else {
            queue.clone()
        };
        context
            .broker
            .enqueue(target, vec![entry])
            .await?
            .pop()
            .transpose()?;

        if let Some(handle) = context.broker.open(queue.tenant, &body.id) {
            context
                .broker
                .delete(queue, vec![handle])
                .await?
                .pop()
                .transpose()?;
        }

        Ok(reply(
            context,
            StatusCode::ACCEPTED,
            &StatusAnswer { status: "requeued" },
        ))
    }
}

async fn dead_letter_queue(context: &Context<'_>, name: &Name) -> Result<QueueKey, ApiError> {
    if let Some(policy) = context
        .broker
        .describe_queue(name.queue.clone())
        .await?
        .attributes
        .redrive_policy
    {
        return Ok(policy.dead_letter_queue);
    }

    // The client may hold the only copy of the message. If no dead-letter queue can be created, use the original queue
    // instead of failing.
    let (Ok(dead), true) = (
        Name::new(context, &format!("{}.dlq", name.given)),
        context.principal.is_unrestricted()
            && context.check_denial("SetQueueAttributes", &name.queue).is_ok(),
    ) else {
        return Ok(name.queue.clone());
    };

    // A dead letter keeps its age, so a new dead-letter queue gets the longest retention. An existing one stays as it is.
    let retention = AttributeChange::MessageRetentionPeriod(*limits::RETENTION_SECONDS.end());
    match context
        .broker
        .create_queue(dead.queue.clone(), vec![retention], Vec::new())
        .await
    {
        Ok(_) | Err(broker::BrokerError::Queue(queue_core::QueueError::AttributeDiffers(_))) => {}
        Err(error) => return Err(error.into()),
    }

    // Set a redrive policy only so that the dead letters can be moved back later. Use the highest allowed receive
    // count, so that the policy rarely affects consumers that do not call `/requeue`.
    let policy = RedrivePolicy {
        dead_letter_queue: dead.queue.clone(),
        max_receive_count: *limits::MAX_RECEIVE_COUNT.end(),
    };
    context
        .broker
        .set_queue_attributes(
            name.queue.clone(),
            vec![AttributeChange::RedrivePolicy(Some(policy))],
        )
        .await?;
    Ok(dead.queue)
}
