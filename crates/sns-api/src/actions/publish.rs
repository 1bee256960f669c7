//! Publish: sends a message to every subscription whose filter it passes.

use sqs_api::topic_policy::PUBLISH;
use types::limits;

use super::{Action, Doc, optional, required};
use crate::context::{Access, Context, Reply};
use crate::error::{Code, invalid, missing};
use crate::message::{Draft, publish};

pub(crate) struct Publish;

impl Action for Publish {
    const ACCESS: Access = Access::Policy(PUBLISH);
    const DOC: Doc = Doc {
        summary: "Sends a message to every subscription whose filter it passes.",
        parameters: &[
            required("TopicArn", "The topic. `TargetArn` can be given instead."),
            required(
                "Message",
                "The body. With its attributes it has at most 262,144 bytes.",
            ),
            optional("Subject", "1 to 100 characters, without control characters."),
            optional(
                "MessageStructure",
                "With `json` the body is an object: `default` is the text for everyone, and `sqs`, `http` and `https` \
                 replace it for one protocol.",
            ),
            optional(
                "MessageAttributes",
                "Up to 100, of the types `String`, `String.Array`, `Number` and `Binary`. With more than 10, delivery to \
                 a raw subscription fails.",
            ),
            optional(
                "MessageGroupId",
                "Required for a FIFO topic. A standard topic passes it on.",
            ),
            optional(
                "MessageDeduplicationId",
                "Only for a FIFO topic, and required unless it has `ContentBasedDeduplication`.",
            ),
        ],
        errors: &[Code::NotFound, Code::ParameterValueInvalid, Code::ValidationError],
        notes: &[
            "The answer comes when the message is durable in all its queues.",
            "A repeat to a FIFO topic within five minutes is not delivered, and gets the first `MessageId` and \
             `SequenceNumber`.",
            "The header `X-Amzn-Trace-Id` becomes the `AWSTraceHeader` of each copy.",
            "The attribute `Holdfast.JobId` makes the message a [job](jobs.md) in each queue, as in SendMessage.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let parameter = ["TopicArn", "TargetArn"]
            .into_iter()
            .find(|name| context.parameters.get(name).is_some());
        let key = context.topic_key(parameter.ok_or_else(|| missing("TopicArn or TargetArn"))?)?;
        let draft: Draft<'_> = context.decode()?;
        let outgoing = draft.check(&key.name, "")?;
        if outgoing.bytes() > limits::PUBLISHED_BYTES_MAX {
            return Err(invalid("Message too long"));
        }
        let mut results = publish(context, &key, &[outgoing]).await?;
        context.reply(&results.pop().expect("each message has a result")?)
    }
}
