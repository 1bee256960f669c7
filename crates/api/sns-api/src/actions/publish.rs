//! Publish: sends a message to every subscription whose filter matches the message.

use api_core::topic_policy::PUBLISH;
use topics::Leniency;
use types::TopicKey;

use super::subscribe::is_phone_number;
use super::{Action, Doc, optional, required};
use crate::context::{Access, Context, Reply};
use crate::error::{Code, SnsError, invalid, missing};
use crate::message::{Draft, publish};
use crate::mobile::is_platform_endpoint;

pub(crate) struct Publish;

impl Action for Publish {
    const ACCESS: Access = Access::Policy(PUBLISH);
    const DOC: Doc = Doc {
        summary: "Sends a message to every subscription whose filter it passes.",
        parameters: &[
            required("TopicArn", "The topic. `TargetArn` can be given instead."),
            required(
                "Message",
                "The body. With its attributes it has at most the topic's `MaximumMessageSize`, 262,144 bytes by default.",
            ),
            optional("Subject", "1 to 100 characters, without control characters."),
            optional(
                "MessageStructure",
                "With `json` the body is an object: `default` is the text for everyone, and `sqs`, `http` and `https` \
                 replace it for one protocol unless they are an object or `null`. Other values that are not strings arrive \
                 as written. An empty text fails for a raw subscription of a queue.",
            ),
            optional(
                "MessageAttributes",
                "Up to 100, of the types `String`, `String.Array`, `Number` and `Binary`. With more than 10, delivery to \
                 a raw subscription fails. A string has no characters above U+FFFF. A number has up to 38 digits, and \
                 is 0 or has a magnitude from 10^-128 to below 10^126. Names that begin with `AWS.` or `Amazon.` are \
                 reserved.",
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
            "Not at AWS: with `ReturnDeliveries=true`, the topic's own account also gets `Deliveries`, with the counts \
             `Delivered`, `Filtered`, `DeadLettered` and `Dropped`, and whether the message is a `Duplicate`. \
             `Queued` is the part of `Delivered` that waits to be sent to webhooks.",
            "The header `X-Amzn-Trace-Id` becomes the `AWSTraceHeader` of each copy.",
            "The attribute `Holdfast.JobId` makes the message a [job](jobs.md) in each queue, as in SendMessage.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        if context.api.options().leniencies().has(Leniency::TextMessage)
            && let Some(number) = context
                .parameters
                .get("PhoneNumber")
                .filter(|number| !number.is_empty())
        {
            return text_message(context, number);
        }

        let key = destination(context)?;
        let draft: Draft<'_> = context.decode()?;
        let outgoing = [draft.check(&key.name)?];

        let mut results = publish(context, &key, &outgoing, || invalid("Message too long")).await?;
        context.reply(&results.pop().expect("each message has a result")?)
    }
}

/// Handles a Publish to a phone number: accepts the message, but sends no SMS.
fn text_message(context: &Context<'_>, number: &str) -> Reply {
    if !is_phone_number(number) {
        return Err(invalid(format!(
            "PhoneNumber Reason: {number:.80} is not valid to publish to"
        )));
    }

    let accepted = context.decode::<Draft<'_>>()?.discard(context)?;
    context
        .api
        .options()
        .leniencies()
        .allow(Leniency::TextMessage, number);
    context.reply(&accepted)
}

fn destination(context: &Context<'_>) -> Result<TopicKey, SnsError> {
    let given = |name: &str| context.parameters.get(name).filter(|arn| !arn.is_empty());
    match (given("TopicArn"), given("TargetArn")) {
        (Some(_), Some(_)) => Err(invalid(
            "TopicArn Reason: Both TopicArn and TargetArn specified. Use only one or the other.",
        )),
        (Some(_), None) => context.topic_key("TopicArn"),
        (None, Some(arn)) if is_platform_endpoint(arn) => Err(invalid(
            "TargetArn Reason: No endpoint found for the target arn specified",
        )),
        (None, Some(_)) => context.topic_key("TargetArn"),
        (None, None) if context.parameters.get("TopicArn").is_some() => context.topic_key("TopicArn"),
        (None, None) => Err(missing("TopicArn or TargetArn")),
    }
}
