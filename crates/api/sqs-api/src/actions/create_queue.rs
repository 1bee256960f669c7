//! CreateQueue: creates a queue, or returns the existing queue if it has the same name and attributes.

use api_core::tags::{self, Tags};
use api_core::{ApiError, Code, Context, Reply};
use broker::{BrokerError, QueueDescription};
use queue_core::{AttributeChange, AttributeName, QueueAttributes, QueueError};
use serde::{Deserialize, Serialize};
use topics::Leniency;
use types::{QueueKey, QueueName};
use wire::{Pairs, Text};

use super::{Action, Doc, optional, required};
use crate::attribute_values::{self, FIFO_QUEUE, PassedAttributes};
use crate::lenient_attributes::{LenientAttributes, fit_type};
use crate::policy_text;

pub(crate) struct CreateQueue;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Request<'a> {
    #[serde(borrow)]
    queue_name: Option<Text<'a>>,
    #[serde(borrow)]
    attributes: Option<Pairs<'a, Text<'a>>>,
    #[serde(borrow, rename = "tags", alias = "Tags")]
    tags: Option<Pairs<'a, Text<'a>>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    queue_url: String,
}

impl Action for CreateQueue {
    const NAME: &'static str = "CreateQueue";
    const IS_FOR_QUEUE: bool = false;
    const DOC: Doc = Doc {
        summary: "Creates a queue, or finds the one that has this name and these attributes.",
        parameters: &[
            required(
                "QueueName",
                "1 to 80 letters, digits, hyphens and underscores; the name of a FIFO queue ends in `.fifo`.",
            ),
            optional(
                "Attributes",
                "Any of the attributes of SetQueueAttributes, and `FifoQueue`.",
            ),
            optional("tags", "Up to 50 tags."),
        ],
        errors: &[
            Code::InvalidAttributeName,
            Code::InvalidAttributeValue,
            Code::QueueDeletedRecently,
            Code::QueueNameExists,
        ],
        notes: &[
            "Creating a queue that exists compares only the attributes that are passed, with their present values. \
             If tags are passed, they must be exactly those of the queue. Otherwise the answer is QueueAlreadyExists.",
            "The wait of 60 seconds after a queue was deleted does not apply with relaxed limits, as in `--dev`.",
        ],
    };
    type Request<'a> = Request<'a>;

    async fn run<'a>(context: &'a Context<'a>, request: Request<'a>) -> Result<Reply, ApiError> {
        let name = request.queue_name.ok_or_else(|| ApiError::missing("QueueName"))?;
        let mut attributes = request.attributes.unwrap_or_default();
        fit_type(context, &name, &mut attributes);
        let mut key = QueueKey {
            tenant: context.principal.tenant,
            name: parse_name(&name, &attributes)?,
        };
        if let Some(names) = context.regional_names() {
            let stored = names.queue(key.clone(), None).await?;
            context.warn_of_shared_url(&key, &stored).await?;
            key = stored;
        }

        // Validate the attributes and tags.
        let lenient = LenientAttributes {
            context,
            key: &key,
            is_new: true,
        };
        lenient.prepare(&mut attributes).await?;
        let PassedAttributes { mut changes, .. } =
            attribute_values::parse(&attributes, &key, context.options)?;

        let mut wanted = QueueAttributes::defaults(key.name.is_fifo());
        changes.iter().for_each(|change| wanted.change(change));
        let checked = attribute_values::check_throughput(&wanted);
        context
            .options
            .leniencies()
            .excuse(Leniency::ThroughputLimit, &key, checked)?;

        let mut tags = tags::parse(&request.tags.unwrap_or_default(), &key.name)?;
        check_redrive(context, &key, &changes, &attributes).await?;
        if !context.options.is_encrypted(context.broker) {
            // Boxed, so that other calls do not reserve memory for this future.
            Box::pin(leave_unencrypted(context, &key, &mut changes)).await?;
        }
        context.note_policy(&key, &changes);

        // An init script may overwrite the settings of a queue from an earlier run.
        let takeover = &context.options.emulation.takeover;
        let claim = context
            .entrance
            .and_then(|_| takeover.claim(format_args!("queue {key}")));
        if claim.is_some() {
            // Boxed, so that other calls do not reserve memory for this future.
            Box::pin(take_over(context, &key, &changes, &mut tags)).await?;
        }

        // If the queue exists, do not treat differences in policy statement ids, or differences that the emulated
        // program tolerates, as conflicts.
        let present = existing_queue(context, &key, &changes, &tags).await?;
        if let Some(present) = &present {
            ignore_statement_ids(&mut changes, present);
            ignore_differences(context, &key, &mut changes, present);
        }
        let has_other_tags = present.is_some_and(|present| tags::conflict(&present.tags, &tags));

        context.broker.create_queue(key.clone(), changes, tags).await?;
        if let Some(claim) = claim {
            claim.complete();
        }

        if has_other_tags && !context.options.leniencies().allow(Leniency::TagsDiffer, &key) {
            return Err(ApiError::QueueTagsDiffer);
        }
        Ok(context.reply(&Response {
            queue_url: context.queue_url(&key),
        }))
    }
}

/// Parses the queue name. The `.fifo` suffix must agree with the `FifoQueue` attribute.
pub(crate) fn parse_name(name: &str, attributes: &Pairs<'_, Text<'_>>) -> Result<QueueName, ApiError> {
    let fifo_queue = attributes.0.iter().rfind(|(name, _)| name.as_str() == FIFO_QUEUE);
    let is_fifo = fifo_queue.is_some_and(|(_, value)| value.eq_ignore_ascii_case("true"));

    let parsed = name
        .parse::<QueueName>()
        .ok()
        .filter(|name| name.is_fifo() == is_fifo);
    let Some(parsed) = parsed else {
        return Err(ApiError::InvalidParameterValue(
            if is_fifo {
                "The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end \
                 with .fifo suffix and be 1 to 80 in length."
            } else {
                "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length"
            }
            .to_owned(),
        ));
    };

    // A standard queue must not have the attribute at all, not even with the value `false`.
    if fifo_queue.is_some() && !is_fifo {
        return Err(attribute_values::unknown(FIFO_QUEUE));
    }
    Ok(parsed)
}

/// Checks that the dead-letter queue in a new redrive policy exists, and that its allow policy admits `source`.
pub(crate) async fn check_redrive(
    context: &Context<'_>,
    source: &QueueKey,
    changes: &[AttributeChange],
    given: &Pairs<'_, Text<'_>>,
) -> Result<(), ApiError> {
    let policy = changes.iter().find_map(|change| {
        if let AttributeChange::RedrivePolicy(policy) = change {
            policy.as_ref()
        } else {
            None
        }
    });
    // A queue may be its own dead-letter queue, even before the queue exists, so that case needs no check.
    let Some(policy) = policy.filter(|policy| policy.dead_letter_queue != *source) else {
        return Ok(());
    };

    let name = AttributeName::RedrivePolicy.as_str();
    let target = context
        .broker
        .describe_queue(policy.dead_letter_queue.clone())
        .await;
    if matches!(target, Err(BrokerError::Queue(QueueError::NoSuchQueue)))
        && context
            .options
            .leniencies()
            .allow(Leniency::DeadLettersMissing, &policy.dead_letter_queue)
    {
        return Ok(());
    }

    let target = target.map_err(|error| {
        if error != BrokerError::Queue(QueueError::NoSuchQueue) {
            return error.into();
        }
        let text = given.0.iter().rfind(|(given, _)| given.as_str() == name);
        let text = text.map_or("", |(_, text)| text.as_str());
        ApiError::invalid_value(text, name, "Dead letter target does not exist.")
    })?;
    if target.attributes.admits(source) {
        return Ok(());
    }

    let policy = format!(
        "RedrivePolicy(maxReceiveCount={}, deadLetterTargetArn={})",
        policy.max_receive_count,
        context.arns().queue(&policy.dead_letter_queue)
    );
    Err(ApiError::invalid_value(
        policy,
        name,
        "The value for the dead-letter queue's RedriveAllowPolicy attribute prevents you from completing this request.",
    ))
}

/// Rejects a request for encryption on a server that does not encrypt, and makes a new queue record that it is not
/// encrypted.
async fn leave_unencrypted(
    context: &Context<'_>,
    key: &QueueKey,
    changes: &mut Vec<AttributeChange>,
) -> Result<(), ApiError> {
    let present = match context.broker.describe_queue(key.clone()).await {
        Err(BrokerError::Queue(QueueError::NoSuchQueue)) => None,
        described => Some(described?.attributes),
    };
    attribute_values::reject_new_encryption(changes, present.as_ref())?;

    // An existing queue reports `false` whatever it stores, so a request with that value must not conflict.
    let unencrypted = AttributeChange::SqsManagedSseEnabled(false);
    changes.retain(|change| *change != unencrypted);
    if present.is_none() {
        changes.push(unencrypted);
    }
    Ok(())
}

/// Overwrites an existing queue's attributes and tags with the requested values, for an init script that expects an
/// empty server. Empties `tags` if the queue exists.
///
/// Attributes that the request omits keep their values. Resetting the retention period to its default, even briefly
/// until the script sets another value, would delete messages.
async fn take_over(
    context: &Context<'_>,
    key: &QueueKey,
    changes: &[AttributeChange],
    tags: &mut Tags,
) -> Result<(), ApiError> {
    let stored = match context.broker.describe_queue(key.clone()).await {
        Err(BrokerError::Queue(QueueError::NoSuchQueue)) => return Ok(()),
        described => described?,
    };

    let mut changes = changes.to_vec();
    if changes.contains(&AttributeChange::SqsManagedSseEnabled(true)) {
        // A queue cannot have both kinds of encryption.
        changes.push(AttributeChange::KmsMasterKeyId(None));
    }

    let mut wanted = stored.attributes.clone();
    changes.iter().for_each(|change| wanted.change(change));
    if wanted != stored.attributes {
        context.broker.set_queue_attributes(key.clone(), changes).await?;
    }

    let tags = std::mem::take(tags);
    if tags.iter().any(|tag| !stored.tags.contains(tag)) {
        context.broker.tag_queue(key.clone(), tags).await?;
    }
    Ok(())
}

/// Fetches the existing queue's description, but only if the request has tags or a policy to compare, or the server
/// tolerates differing attributes. Returns `None` otherwise, or if the queue is missing.
async fn existing_queue(
    context: &Context<'_>,
    key: &QueueKey,
    changes: &[AttributeChange],
    tags: &Tags,
) -> Result<Option<QueueDescription>, ApiError> {
    let has_policy = changes
        .iter()
        .any(|change| change.name() == AttributeName::Policy);
    if tags.is_empty() && !has_policy && !context.options.leniencies().has(Leniency::QueueDiffers) {
        return Ok(None);
    }

    match context.broker.describe_queue(key.clone()).await {
        Ok(queue) => Ok(Some(queue)),
        Err(BrokerError::Queue(QueueError::NoSuchQueue)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Treats a policy as equal to the existing queue's policy if only the statement ids differ, as AWS does.
fn ignore_statement_ids(changes: &mut [AttributeChange], present: &QueueDescription) {
    let Some(stored) = &present.attributes.policy else {
        return;
    };
    for change in changes {
        if let AttributeChange::Policy(Some(text)) = change
            && policy_text::are_equivalent(text, stored)
        {
            text.clone_from(stored);
        }
    }
}

/// Drops requested attributes that conflict with the existing queue, if the server is configured to tolerate the
/// difference. The attributes in `COMPARED` are never dropped, and must still match.
fn ignore_differences(
    context: &Context<'_>,
    key: &QueueKey,
    changes: &mut Vec<AttributeChange>,
    present: &QueueDescription,
) {
    const COMPARED: [AttributeName; 3] = [
        AttributeName::VisibilityTimeout,
        AttributeName::DelaySeconds,
        AttributeName::ReceiveMessageWaitTimeSeconds,
    ];

    let leniencies = context.options.leniencies();
    changes.retain(|change| {
        let name = change.name();
        let mut changed = present.attributes.clone();
        changed.change(change);
        changed == present.attributes
            || COMPARED.contains(&name)
            || !leniencies.allow(Leniency::QueueDiffers, format_args!("{name} of {key}"))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_attribute_have_to_agree() {
        let standard = "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length";
        let fifo = "The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must \
                    end with .fifo suffix and be 1 to 80 in length.";
        let unknown = "Unknown Attribute FifoQueue.";
        for (name, fifo_queue, expected) in [
            ("q", None, Ok(())),
            ("q.fifo", Some("true"), Ok(())),
            ("q.fifo", Some("True"), Ok(())),
            ("q", Some("true"), Err(fifo)),
            ("q", Some("false"), Err(unknown)),
            ("q.fifo", None, Err(standard)),
            ("q.fifo", Some("false"), Err(standard)),
            ("a/b", None, Err(standard)),
            ("", None, Err(standard)),
            (".fifo", Some("true"), Err(fifo)),
        ] {
            let pairs = fifo_queue.map(|value| (Text::from(FIFO_QUEUE), Text::from(value)));
            let result = parse_name(name, &Pairs(pairs.into_iter().collect()));
            let result = result.map(|_| ()).map_err(|error| error.to_string());
            assert_eq!(result, expected.map_err(str::to_owned), "{name} {fifo_queue:?}");
        }
    }
}
