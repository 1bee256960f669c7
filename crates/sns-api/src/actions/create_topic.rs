//! CreateTopic: creates a topic, or returns the ARN of the one that exists.

use queue_core::Texts;
use serde::{Deserialize, Serialize};
use types::{TopicKey, TopicName};
use wire::Pairs;

use super::{Action, Doc, optional, required};
use crate::context::{Context, Reply};
use crate::error::{Code, SnsError, invalid};
use crate::tags::Tags;
use crate::topic_attributes;

pub(crate) struct CreateTopic;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Request<'a> {
    name: &'a str,
    attributes: Pairs<'a, &'a str>,
    data_protection_policy: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    topic_arn: String,
}

impl Action for CreateTopic {
    const DOC: Doc = Doc {
        summary: "Creates a topic, or returns the ARN of the one that exists.",
        parameters: &[
            required(
                "Name",
                "1 to 256 letters, digits, hyphens and underscores. That of a FIFO topic ends in `.fifo`.",
            ),
            optional(
                "Attributes",
                "Those of SetTopicAttributes, and `FifoTopic`, which must be `true` for a FIFO topic.",
            ),
            optional("Tags", "As in TagResource."),
            optional("DataProtectionPolicy", "As in PutDataProtectionPolicy."),
        ],
        errors: &[Code::TagLimitExceeded, Code::TopicLimitExceeded],
        notes: &[
            "If the topic exists, it must have the attributes and tags that are given. Others are not compared.",
            "A topic counts as a queue for the account's `queues_max`.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let request: Request<'_> = context.decode()?;
        let key = TopicKey {
            tenant: context.account()?,
            name: request.name.parse().map_err(|_| invalid("Topic Name"))?,
        };
        let attributes = request
            .parse_attributes(&key.name)
            .map_err(SnsError::in_attributes)?;
        if attributes.contains_key(topic_attributes::FIFO_TOPIC) != key.name.is_fifo() {
            return Err(invalid("Topic Name"));
        }
        let tags = context.decode::<Tags<'_>>()?.parse()?;
        // Many clients call this before every publish, which should not cost a write.
        let topic = match context.find(&key).await? {
            Some(topic) => topic,
            None => {
                context
                    .api
                    .publisher()
                    .create(&key, attributes.clone(), tags.clone())
                    .await?
            }
        };
        let topic_arn = context.arn(&key);
        if !includes(&topic_attributes::shown(&topic, &topic_arn), &attributes) {
            return Err(invalid(
                "Attributes Reason: Topic already exists with different attributes",
            ));
        }
        if !includes(&topic.tags, &tags) {
            return Err(invalid("Tags Reason: Topic already exists with different tags"));
        }
        context.reply(&Response { topic_arn })
    }
}

impl Request<'_> {
    fn parse_attributes(&self, topic: &TopicName) -> Result<Texts, SnsError> {
        let mut stored = Texts::new();
        for (name, value) in &self.attributes.0 {
            let value = match name.as_str() {
                topic_attributes::FIFO_TOPIC => {
                    topic_attributes::boolean(name, value)?.then(|| "true".into())
                }
                name => topic_attributes::parse(topic, name, value)?,
            };
            stored.extend(value.map(|value| (name.as_str().into(), value)));
        }
        let name = topic_attributes::DATA_PROTECTION_POLICY;
        stored.extend(
            topic_attributes::document(name, self.data_protection_policy)?.map(|value| (name.into(), value)),
        );
        Ok(stored)
    }
}

fn includes(all: &Texts, some: &Texts) -> bool {
    some.iter().all(|(name, value)| all.get(name) == Some(value))
}
