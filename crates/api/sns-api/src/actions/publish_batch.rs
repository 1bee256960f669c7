//! PublishBatch: publishes up to ten messages in order.

use api_core::topic_policy::PUBLISH;
use serde::{Deserialize, Serialize};
use types::{TopicName, limits};

use super::{Action, Doc, TOPIC_ARN, required};
use crate::context::{Access, Context, Reply};
use crate::error::{Code, SnsError};
use crate::message::{AcceptedMessage, Draft, OutgoingMessage, publish};

pub(crate) struct PublishBatch;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Request<'a> {
    #[serde(borrow, rename = "PublishBatchRequestEntries")]
    entries: Vec<Draft<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response<'a> {
    successful: Vec<AcceptedMessage<'a>>,
    failed: Vec<FailedEntry<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct FailedEntry<'a> {
    id: &'a str,
    code: &'static str,
    message: String,
    sender_fault: bool,
}

/// A batch that is not rejected as a whole.
struct CheckedBatch<'a> {
    /// The messages of the valid entries.
    outgoing: Vec<OutgoingMessage<'a>>,
    /// The result of each entry's validation, in the order of the request.
    verdicts: Vec<Result<(), SnsError>>,
}

impl Action for PublishBatch {
    const ACCESS: Access = Access::Policy(PUBLISH);
    const DOC: Doc = Doc {
        summary: "Publishes up to ten messages in order.",
        parameters: &[
            TOPIC_ARN,
            required(
                "PublishBatchRequestEntries",
                "1 to 10 messages as in Publish, together within the topic's `MaximumMessageSize`. Each has an `Id` of 1 to 80 \
                 letters, digits, hyphens and underscores.",
            ),
        ],
        errors: &[
            Code::BatchEntryIdsNotDistinct,
            Code::BatchRequestTooLong,
            Code::EmptyBatchRequest,
            Code::InvalidBatchEntryId,
            Code::NotFound,
            Code::ParameterValueInvalid,
            Code::TooManyEntriesInBatchRequest,
            Code::ValidationError,
        ],
        notes: &[
            "In a standard topic, an entry with an invalid `Message` or `Subject` is listed in `Failed`. Any other invalid \
             entry rejects the whole batch, and so does every invalid entry in a FIFO topic. A missing topic is reported first.",
            "A batch that makes more than 1,000 copies or about 1 MiB is stored in parts. If a later part fails, its \
             entries and all after it are listed in `Failed`.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let key = context.topic_key("TopicArn")?;
        let Request { entries } = context.decode()?;

        let CheckedBatch { outgoing, verdicts } = match check(&entries, &key.name) {
            Ok(batch) if !batch.outgoing.is_empty() => batch,
            // Nothing will be published, so look the topic up here: a missing topic must be reported in preference to
            // invalid entries.
            checked => context.topic(&key).await.and(checked)?,
        };

        let too_long = || {
            Code::BatchRequestTooLong
                .with("The length of all the messages put together is more than the limit.")
        };
        let mut results = publish(context, &key, &outgoing, too_long).await?.into_iter();

        let mut successful = Vec::new();
        let mut failed = Vec::new();
        for (Draft { id, .. }, verdict) in entries.iter().zip(verdicts) {
            let result = verdict.and_then(|()| results.next().expect("each message has a result"));
            match result {
                Ok(accepted) => successful.push(accepted.with_id(id)),
                Err(SnsError {
                    status,
                    code,
                    message,
                    ..
                }) => failed.push(FailedEntry {
                    id,
                    code,
                    message,
                    sender_fault: status < 500,
                }),
            }
        }

        context.reply(&Response { successful, failed })
    }
}

/// Validates the entries. An invalid subject or body fails only its own entry, except in a FIFO topic, where later
/// entries must not overtake the failed one.
fn check<'a>(entries: &'a [Draft<'_>], topic: &TopicName) -> Result<CheckedBatch<'a>, SnsError> {
    check_ids(entries)?;

    let mut outgoing = Vec::with_capacity(entries.len());
    let mut verdicts = Vec::with_capacity(entries.len());
    for (number, entry) in (1..).zip(entries) {
        match entry.check_entry(topic, &format!("publishBatchRequestEntries.{number}.member."))? {
            Ok(message) => {
                outgoing.push(message);
                verdicts.push(Ok(()));
            }
            Err(error) if topic.is_fifo() => return Err(error),
            Err(error) => verdicts.push(Err(error)),
        }
    }

    Ok(CheckedBatch { outgoing, verdicts })
}

fn check_ids(entries: &[Draft<'_>]) -> Result<(), SnsError> {
    if entries.is_empty() {
        return Err(Code::EmptyBatchRequest.with("The batch request doesn't contain any entries."));
    }
    if entries.len() > limits::BATCH_ENTRIES_MAX {
        return Err(Code::TooManyEntriesInBatchRequest
            .with("The batch request contains more entries than permissible."));
    }

    for (at, Draft { id, .. }) in entries.iter().enumerate() {
        let refuse = |what| {
            Code::InvalidBatchEntryId.with(format!(
                "The Id of a batch entry in the batch request {what}: {id}"
            ))
        };

        if id.len() > limits::BATCH_ENTRY_ID_BYTES_MAX {
            return Err(refuse("is too long"));
        }
        if id.is_empty()
            || !id
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        {
            return Err(refuse("contains an impermissible character"));
        }
        if entries[..at].iter().any(|earlier| earlier.id == *id) {
            return Err(Code::BatchEntryIdsNotDistinct
                .with("Two or more batch entries in the request have the same Id."));
        }
    }
    Ok(())
}
