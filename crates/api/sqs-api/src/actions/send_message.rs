//! SendMessage: stores one message in a queue.

use api_core::message::{AttributeInput, Draft};
use api_core::{Access, ApiError, Code, Context, Reply};
use serde::Deserialize;
use wire::{Pairs, Text};

use super::{Action, Doc, Parameter, QUEUE_URL, optional, required};

pub(crate) struct SendMessage;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Request<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    message_body: Option<Text<'a>>,
    delay_seconds: Option<i64>,
    #[serde(borrow)]
    message_attributes: Option<Pairs<'a, AttributeInput<'a>>>,
    #[serde(borrow)]
    message_system_attributes: Option<Pairs<'a, AttributeInput<'a>>>,
    #[serde(borrow)]
    message_group_id: Option<Text<'a>>,
    #[serde(borrow)]
    message_deduplication_id: Option<Text<'a>>,
}

/// The documented parameters of a message. An entry of SendMessageBatch has the same parameters.
pub(super) const MESSAGE_BODY: Parameter = required(
    "MessageBody",
    "The body: at least one character, of those that XML allows. Body and attributes have at most 1,048,576 bytes.",
);
pub(super) const DELAY_SECONDS: Parameter = optional(
    "DelaySeconds",
    "0 to 900 seconds before the message can be received. A FIFO queue accepts only 0, and applies its own delay.",
);
pub(super) const MESSAGE_ATTRIBUTES: Parameter = optional(
    "MessageAttributes",
    "Up to ten attributes of type String, Number or Binary, each with a label of the client's own if it likes.",
);
pub(super) const MESSAGE_SYSTEM_ATTRIBUTES: Parameter = optional(
    "MessageSystemAttributes",
    "`AWSTraceHeader`; the header `X-Amzn-Trace-Id` sets the same. A value that is not a trace header, or is longer than 1 KiB, is dropped.",
);
pub(super) const MESSAGE_GROUP_ID: Parameter = optional(
    "MessageGroupId",
    "1 to 128 letters, digits and punctuation. A FIFO queue needs it; a standard queue [serves its groups in turn](#fair-queues).",
);
pub(super) const MESSAGE_DEDUPLICATION_ID: Parameter = optional(
    "MessageDeduplicationId",
    "1 to 128 letters, digits and punctuation, for FIFO queues that do not deduplicate by content.",
);

impl Action for SendMessage {
    const NAME: &'static str = "SendMessage";
    const ACCESS: Access = Access::Policy("SendMessage");
    const DOC: Doc = Doc {
        summary: "Puts a message into a queue. The answer comes when the message is durable.",
        parameters: &[
            QUEUE_URL,
            MESSAGE_BODY,
            DELAY_SECONDS,
            MESSAGE_ATTRIBUTES,
            MESSAGE_SYSTEM_ATTRIBUTES,
            MESSAGE_GROUP_ID,
            MESSAGE_DEDUPLICATION_ID,
        ],
        errors: &[Code::InvalidMessageContents, Code::QueueDoesNotExist],
        notes: &[
            "A sequence number has twenty digits and grows by one with each message of its queue.",
            "A Number is a decimal number of up to 38 significant digits, whose magnitude is 0 or from 1e-128 to 1e+126. \
             An exponent is expanded, as on AWS: `1e3` comes back as `1000`. Any other number comes back as it was sent.",
            "The attribute `Holdfast.JobId` makes the message a background job: it succeeds once, and a failed one goes to the \
             dead-letter queue only when its attempts are over. See [the guide to jobs](../guides/jobs.md).",
        ],
    };
    type Request<'a> = Request<'a>;

    async fn run<'a>(context: &'a Context<'a>, request: Request<'a>) -> Result<Reply, ApiError> {
        // Resolve the queue, and check that the caller may send to the queue.
        let key = context.queue(request.queue_url.as_ref()).await?;

        // Validate the message, and encode it as an entry for the broker.
        let draft = Draft {
            body: request.message_body,
            delay_seconds: request.delay_seconds,
            attributes: request.message_attributes.unwrap_or_default(),
            system_attributes: request.message_system_attributes.unwrap_or_default(),
            group: request.message_group_id,
            deduplication_id: request.message_deduplication_id,
        };

        let mut outgoing = draft.check(&key.name)?;
        outgoing.hash_in_group(context).await;
        let (entry, sent) = outgoing.into_entry(context, &key);

        // The broker returns only after the entry has been committed and applied.
        let entries = vec![entry];
        let is_fifo = key.name.is_fifo();
        let mut results = match &context.options.emulation.forwards {
            None => context.broker.enqueue(key, entries).await?,
            // Boxed, so that servers without forwarding do not reserve memory for this future.
            Some(forwards) => Box::pin(forwards.enqueue(context, key, entries)).await?,
        };
        let enqueued = results
            .pop()
            .expect("the broker gives a result for every entry")?;

        Ok(context.reply(&sent.stored(context, &enqueued, is_fifo)))
    }
}
