//! SendMessageBatch: stores up to ten messages in a queue, each with its own result.

use api_core::message::{AttributeInput, Draft, OutgoingMessage, SentMessage};
use api_core::{Access, ApiError, Code, Context, Reply};
use queue_core::QueueError;
use serde::Deserialize;
use types::{QueueKey, limits};
use wire::{Pairs, Text};

use super::{Action, Doc, QUEUE_URL, required};
use crate::batch::{self, BatchResponse, Entries, FailedEntry};

const ENTRY_NAME: &str = "SendMessageBatchRequestEntry";
/// Approximate size of one entry in the response.
const SENT_BYTES: usize = 160;

pub(crate) struct SendMessageBatch;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Request<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    entries: Option<Entries<RequestEntry<'a>>>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RequestEntry<'a> {
    #[serde(borrow)]
    id: Option<Text<'a>>,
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

impl Action for SendMessageBatch {
    const NAME: &'static str = "SendMessageBatch";
    const ACCESS: Access = Access::Policy("SendMessage");
    const DOC: Doc = Doc {
        summary: "Puts up to ten messages into a queue, each with its own outcome. They are stored together.",
        parameters: &[
            QUEUE_URL,
            required(
                "Entries",
                "One to ten, each with an `Id` of its own (1 to 80 letters, digits, hyphens and underscores) and the \
                 parameters of SendMessage. Together they have at most 1,048,576 bytes.",
            ),
        ],
        errors: &[
            Code::BatchEntryIdsNotDistinct,
            Code::BatchRequestTooLong,
            Code::EmptyBatchRequest,
            Code::InvalidBatchEntryId,
            Code::QueueDoesNotExist,
            Code::TooManyEntriesInBatchRequest,
        ],
        notes: &[
            "What is wrong with one message fails that entry alone. On a FIFO queue it refuses the whole batch, so that nothing \
             overtakes it.",
            "On a standard queue, an entry without a body fails with `EmptyValue`.",
        ],
    };
    type Request<'a> = Request<'a>;

    async fn run<'a>(context: &'a Context<'a>, request: Request<'a>) -> Result<Reply, ApiError> {
        let key = context.queue(request.queue_url.as_ref()).await?;
        let entries = batch::checked(request.entries, ENTRY_NAME, |entry| entry.id.as_ref());
        let entries = batch::missing_queue_first(context, &key, entries).await?;
        let (ids, drafts): (Vec<_>, Vec<_>) = entries.into_iter().map(RequestEntry::into_draft).unzip();
        batch::missing_queue_first(context, &key, check_whole(&drafts, &key)).await?;

        let mut checked = Vec::with_capacity(drafts.len());
        let is_fifo = key.name.is_fifo();
        for (place, draft) in (1..).zip(drafts) {
            let outgoing = if draft.has_body() {
                draft.check(&key.name)
            } else {
                Err(ApiError::EmptyValue(place))
            };
            // On a FIFO queue, reject the whole batch. Otherwise later messages would overtake the invalid message when
            // its sender retries.
            if is_fifo && let Err(error) = &outgoing {
                return batch::missing_queue_first(context, &key, Err(batch_error(error))).await;
            }
            checked.push(outgoing);
        }

        OutgoingMessage::hash_all(checked.iter_mut().flatten());
        let mut to_store = Vec::with_capacity(checked.len());
        let mut store = |outgoing: OutgoingMessage<'_>| {
            let (entry, sent) = outgoing.into_entry(context, &key);
            to_store.push(entry);
            sent
        };
        let checked: Vec<_> = checked
            .into_iter()
            .map(|outgoing| outgoing.map(&mut store))
            .collect();

        // Even if no entry is valid, a missing queue must still be reported.
        let results = if to_store.is_empty() {
            context.broker.find_queue(key).await?;
            Vec::new()
        } else if let Some(forwards) = &context.options.emulation.forwards {
            Box::pin(forwards.enqueue(context, key, to_store)).await?
        } else {
            context.broker.enqueue(key, to_store).await?
        };

        let response = response(context, &ids, checked, results, is_fifo);
        Ok(context.reply_with_capacity(ids.len() * SENT_BYTES, &response))
    }
}

impl<'a> RequestEntry<'a> {
    fn into_draft(self) -> (Text<'a>, Draft<'a>) {
        let draft = Draft {
            body: self.message_body,
            delay_seconds: self.delay_seconds,
            attributes: self.message_attributes.unwrap_or_default(),
            system_attributes: self.message_system_attributes.unwrap_or_default(),
            group: self.message_group_id,
            deduplication_id: self.message_deduplication_id,
        };
        (self.id.expect("checked with the batch as a whole"), draft)
    }
}

/// Checks the rules whose violation rejects the whole batch.
fn check_whole(drafts: &[Draft<'_>], key: &QueueKey) -> Result<(), ApiError> {
    let size = drafts.iter().map(Draft::size).sum();
    if size > limits::BATCH_BYTES_MAX {
        return Err(ApiError::BatchRequestTooLong(size));
    }
    if key.name.is_fifo() && drafts.iter().any(|draft| draft.group.is_none()) {
        return Err(batch_error(&ApiError::missing("MessageGroupId")));
    }
    Ok(())
}

/// Turns the error of one message into an error for the whole batch. As recorded from AWS, the text is the same but the
/// code differs.
fn batch_error(error: &ApiError) -> ApiError {
    ApiError::InvalidParameterValue(error.to_string())
}

fn response<'a>(
    context: &Context<'_>,
    ids: &'a [Text<'a>],
    checked: Vec<Result<SentMessage<'static>, ApiError>>,
    results: Vec<Result<queue_core::EnqueuedMessage, QueueError>>,
    is_fifo: bool,
) -> BatchResponse<'a, SentMessage<'a>> {
    let mut results = results.into_iter();
    let mut response = BatchResponse {
        successful: Vec::with_capacity(ids.len()),
        failed: Vec::new(),
    };

    for (id, checked) in ids.iter().zip(checked) {
        let stored = checked.and_then(|sent| {
            let result = results.next().expect("the broker gives a result for every entry");
            let enqueued = result.map_err(entry_error)?;
            Ok(sent.stored(context, &enqueued, is_fifo))
        });
        match stored {
            Ok(sent) => response.successful.push(sent.with_id(id)),
            Err(error) => response.failed.push(FailedEntry::new(id, &error)),
        }
    }

    response
}

/// Converts the error of one entry. An oversized message gets a different error text than in SendMessage.
fn entry_error(error: QueueError) -> ApiError {
    if let QueueError::MessageTooLong { max_bytes } = error {
        return ApiError::InvalidParameterValue(format!(
            "One or more parameters cannot be validated. Reason: Message must be shorter than {max_bytes} bytes."
        ));
    }
    error.into()
}
