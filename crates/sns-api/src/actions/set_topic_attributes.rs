//! SetTopicAttributes: sets or removes one attribute of a topic.

use queue_core::TopicStep;

use super::{Action, Doc, TOPIC_ARN, optional, required};
use crate::context::{Context, Reply};
use crate::error::Code;
use crate::topic_attributes;

pub(crate) struct SetTopicAttributes;

impl Action for SetTopicAttributes {
    const DOC: Doc = Doc {
        summary: "Sets or removes one attribute of a topic.",
        parameters: &[
            TOPIC_ARN,
            required(
                "AttributeName",
                "`Policy`, `DeliveryPolicy`, `SignatureVersion` (`1` or `2`); for a FIFO topic \
                 `ContentBasedDeduplication` and `FifoThroughputScope` (`Topic` or `MessageGroup`).",
            ),
            optional(
                "AttributeValue",
                "The value. An empty one removes the attribute, unless that is a boolean.",
            ),
        ],
        errors: &[Code::NotFound],
        notes: &[
            "Stored and shown without any effect: `DisplayName`, `KmsMasterKeyId`, `TracingConfig`, `ArchivePolicy`, \
             and `SuccessFeedbackRoleArn`, `FailureFeedbackRoleArn` and `SuccessFeedbackSampleRate` with the prefix \
             `Application`, `Firehose`, `HTTP`, `Lambda` or `SQS`.",
            "A JSON value has at most 30,720 bytes, any other 2,048.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let key = context.topic_key("TopicArn")?;
        let name = context.required("AttributeName")?;
        let value = context.parameters.get("AttributeValue").unwrap_or_default();
        let value = topic_attributes::parse(&key.name, name, value)?;
        context
            .broker()
            .change_topic(
                &key,
                TopicStep::SetAttribute {
                    name: name.into(),
                    value,
                    revision: None,
                },
            )
            .await?;
        context.reply(&())
    }
}
