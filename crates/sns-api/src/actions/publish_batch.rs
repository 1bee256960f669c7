//! PublishBatch: publishes up to ten messages in order.

use serde::{Deserialize, Serialize};
use sqs_api::topic_policy::PUBLISH;
use types::limits;

use super::{Action, Doc, TOPIC_ARN, required};
use crate::context::{Access, Context, Reply};
use crate::error::{Code, SnsError};
use crate::message::{Accepted, Draft, publish};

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
    successful: Vec<Accepted<'a>>,
    failed: Vec<Failed<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Failed<'a> {
    id: &'a str,
    code: &'static str,
    message: String,
    sender_fault: bool,
}

impl Action for PublishBatch {
    const ACCESS: Access = Access::Policy(PUBLISH);
    const DOC: Doc = Doc {
        summary: "Publishes up to ten messages in order.",
        parameters: &[
            TOPIC_ARN,
            required(
                "PublishBatchRequestEntries",
                "1 to 10 messages as in Publish, of at most 262,144 bytes together. Each has an `Id` of 1 to 80 letters, \
                 digits, hyphens and underscores.",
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
            "One invalid entry refuses the whole batch.",
            "A batch that makes more than 1,000 copies is stored in parts. If a later part fails, its entries and all \
             after it are listed in `Failed`.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let key = context.topic_key("TopicArn")?;
        let Request { entries } = context.decode()?;
        check_ids(&entries)?;
        let mut outgoing = Vec::with_capacity(entries.len());
        for (number, entry) in (1..).zip(&entries) {
            outgoing.push(entry.check(&key.name, &format!("publishBatchRequestEntries.{number}.member."))?);
        }
        if outgoing.iter().map(|one| one.bytes()).sum::<usize>() > limits::PUBLISHED_BYTES_MAX {
            return Err(Code::BatchRequestTooLong
                .with("The length of all the messages put together is more than the limit."));
        }
        let results = publish(context, &key, &outgoing).await?;
        let (mut successful, mut failed) = (Vec::new(), Vec::new());
        for (Draft { id, .. }, result) in entries.iter().zip(results) {
            match result {
                Ok(accepted) => successful.push(accepted.with_id(id)),
                Err(SnsError {
                    status,
                    code,
                    message,
                }) => failed.push(Failed {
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
