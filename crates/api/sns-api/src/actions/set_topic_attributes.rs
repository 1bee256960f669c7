//! SetTopicAttributes: sets or removes one attribute of a topic.

use queue_core::{ARCHIVE_POLICY, TopicError};

use super::{Action, Doc, TOPIC_ARN, optional, required};
use crate::context::{Caller, Context, Reply};
use crate::error::Code;
use crate::topic_attributes::{self, Source};

pub(crate) struct SetTopicAttributes;

impl Action for SetTopicAttributes {
    const DOC: Doc = Doc {
        summary: "Sets or removes one attribute of a topic.",
        parameters: &[
            TOPIC_ARN,
            required(
                "AttributeName",
                "`Policy`, `DeliveryPolicy`, `MaximumMessageSize`, `SignatureVersion` (`1` or `2`); for a FIFO topic \
                 `ArchivePolicy`, `ContentBasedDeduplication` and `FifoThroughputScope` (`Topic` or `MessageGroup`).",
            ),
            optional(
                "AttributeValue",
                "The value. An empty one removes the attribute, unless that is a boolean or `MaximumMessageSize`.",
            ),
        ],
        errors: &[Code::NotFound],
        notes: &[
            "`MaximumMessageSize` is from 1,024 to 1,048,576 bytes; while it is not set, 262,144 apply. For more than that, \
             the topic must have at most 100 subscriptions, all of `sqs`, `lambda` or `firehose`.",
            "`FifoThroughputScope` cannot go back from `MessageGroup`.",
            "`ArchivePolicy` keeps the topic's messages for a [replay](../guides/replay.md). Its `MessageRetentionPeriod` is \
             from 1 to 365 days. **`{}` deletes the archived messages** and ends their replays. It is rejected only \
             while more than 65,536 live messages wait behind those replays.",
            "`KmsMasterKeyId` selects no key: the server [encrypts](../operations/encryption.md) all topics or none. A server that \
             does not encrypt rejects a new value.",
            "Stored and shown without any effect: `DisplayName` (up to 100 characters), `TracingConfig` \
             (`PassThrough` or `Active`), and `SuccessFeedbackRoleArn`, `FailureFeedbackRoleArn` and \
             `SuccessFeedbackSampleRate` (0 to 100) with the prefix `Application`, `Firehose`, \
             `HTTP`, `Lambda` or `SQS`.",
            "A JSON value has at most 30,720 bytes, any other 2,048.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let key = context.topic_key("TopicArn")?;
        let name = context.required("AttributeName")?;
        let value = context.parameters.get("AttributeValue").unwrap_or_default();
        let source = Source {
            is_in_map: false,
            is_operator: matches!(context.caller, Caller::Operator(_)),
        };

        let leniencies = context.api.options().leniencies();
        if !source.is_operator && topic_attributes::is_ignored(leniencies, key.name.as_str(), name, value) {
            context.find(&key).await?.ok_or(TopicError::NoSuchTopic)?;
            return context.reply(&());
        }

        let is_empty_archive_policy = name == ARCHIVE_POLICY && value.is_empty() && !source.is_operator;
        let value = topic_attributes::parse(&key.name, name, value, source)?;
        let changed = context.change(&key, |topic| {
            // AWS rejects an empty value too. A tool sends one when the policy is merely left out of its file.
            if is_empty_archive_policy && key.name.is_fifo() && topic.archive.is_some() {
                return Err(crate::error::invalid(
                    "ArchivePolicy: the value must not be empty; {} deletes the archive with its messages",
                ));
            }

            let text = value.as_deref().unwrap_or_default();
            topic_attributes::check_new(context, &key.name, name, text, Some(topic))?;

            topic_attributes::change_step(topic, name, value.as_deref()).map(Some)
        });
        changed.await?;
        context.reply(&())
    }
}
