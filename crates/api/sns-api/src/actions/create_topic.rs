//! CreateTopic: creates a topic, or returns the ARN of an existing topic with that name.

use std::sync::Arc;

use broker::KnownTopic;
use queue_core::{Texts, TopicStep};
use serde::{Deserialize, Serialize};
use topics::{Leniency, MAXIMUM_MESSAGE_SIZE};
use types::TopicKey;
use wire::Pairs;

use super::{Action, Doc, optional, required};
use crate::context::{Caller, Context, Reply};
use crate::error::{Code, SnsError, invalid};
use crate::tags::Tags;
use crate::{new_topic, topic_attributes};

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
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    already_exists: bool,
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
        errors: &[
            Code::TagLimitExceeded,
            Code::TopicLimitExceeded,
            Code::ValidationError,
        ],
        notes: &[
            "If the topic exists, it must have the attributes and tags that are given. Others are not compared.",
            "Not at AWS: with `ReturnAlreadyExists=true`, the response has `AlreadyExists` if the topic existed.",
            "A topic counts as a queue for the account's `queues_max`.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let request: Request<'_> = context.decode()?;
        let given = request
            .attributes
            .0
            .iter()
            .map(|(name, value)| (name.as_str(), *value));
        let is_operator = matches!(context.caller, Caller::Operator(_));
        let leniencies = context.api.options().leniencies();
        let given = given.filter(|(name, value)| {
            is_operator || !topic_attributes::is_ignored(leniencies, request.name, name, value)
        });
        let (name, attributes) =
            new_topic::parse(request.name, given, request.data_protection_policy, is_operator)?;

        let mut key = TopicKey {
            tenant: context.account()?,
            name,
        };
        if let Some(names) = context.regional_names() {
            key = names.topic(key, None)?;
        }
        let tags = context.decode::<Tags<'_>>()?.parse()?;

        let claim = context.claim(format_args!("topic {key}"));
        if claim.is_some() {
            take_over(context, &key, &attributes, &tags).await?;
        }

        // Many clients call CreateTopic before every publish, so an existing topic must not cost a write.
        let found = context.find(&key).await?;
        let already_exists = found.is_some() && context.reports_existing();
        let topic = match found {
            Some(topic) => {
                // An earlier request may have failed between the creation of the topic and that of its archive.
                context.api.publisher().archive_by_policy(&topic).await?;
                topic
            }
            None => create(context, &key, &attributes, &tags).await?,
        };
        if let Some(claim) = claim {
            claim.complete();
        }

        let topic_arn = context.arn(&key);
        let mut in_force = topic_attributes::shown(&topic, &topic_arn);
        let size = topics::message_bytes_max(&topic).to_string();
        in_force.insert(MAXIMUM_MESSAGE_SIZE.into(), size.into());
        if !includes(&in_force, &attributes)
            && (is_operator || !leniencies.allow(Leniency::TopicDiffers, &key))
        {
            return Err(
                invalid("Attributes Reason: Topic already exists with different attributes")
                    .because(types::Reason::AlreadyExists),
            );
        }
        if !includes(&topic.tags, &tags) {
            return Err(invalid("Tags Reason: Topic already exists with different tags")
                .because(types::Reason::AlreadyExists));
        }

        context.reply(&Response {
            topic_arn,
            already_exists,
        })
    }
}

/// Creates a topic that does not exist, if this server can carry out all its attributes.
async fn create(
    context: &Context<'_>,
    key: &TopicKey,
    attributes: &Texts,
    tags: &Texts,
) -> Result<Arc<KnownTopic>, SnsError> {
    for (name, value) in attributes {
        topic_attributes::check_new(context, &key.name, name, value, None)?;
    }

    let publisher = context.api.publisher();
    Ok(publisher.create(key, attributes.clone(), tags.clone()).await?)
}

/// Overwrites an existing topic's attributes and tags with the requested values, for an init script that expects an
/// empty server. An attribute change that the topic does not allow is skipped.
async fn take_over(
    context: &Context<'_>,
    key: &TopicKey,
    attributes: &Texts,
    tags: &Texts,
) -> Result<(), SnsError> {
    let Some(stored) = context.find(key).await? else {
        return Ok(());
    };

    for (name, value) in attributes {
        let changed = context.change(key, |topic| {
            let is_new = topic.attributes.get(name) != Some(value);
            if !is_new {
                return Ok(None);
            }

            Ok(topic_attributes::change_step(topic, name, Some(value)).ok())
        });
        changed.await?;
    }

    if !includes(&stored.tags, tags) {
        let step = TopicStep::Tag {
            set: tags.clone(),
            remove: Vec::new(),
        };
        context.broker().change_topic(key, step).await?;
    }
    Ok(())
}

fn includes(all: &Texts, some: &Texts) -> bool {
    some.iter().all(|(name, value)| all.get(name) == Some(value))
}
