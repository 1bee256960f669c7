//! ChangeMessageVisibilityBatch: sets how long up to ten received messages stay invisible, counted from now.

use api_core::{Access, ApiError, Code, Context, Reply, Subject};
use serde::Deserialize;
use wire::Text;

use super::change_message_visibility::{check_visibility, visibility_seconds};
use super::{Action, Doc, QUEUE_URL, optional, required};
use crate::batch::{self, BatchResponse, Entries, FailedEntry};

const ENTRY_NAME: &str = "ChangeMessageVisibilityBatchRequestEntry";

pub(crate) struct ChangeMessageVisibilityBatch;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Request<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    entries: Option<Entries<RequestEntry<'a>>>,
    holdfast_lease_seconds: Option<i64>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RequestEntry<'a> {
    #[serde(borrow)]
    id: Option<Text<'a>>,
    #[serde(borrow)]
    receipt_handle: Option<Text<'a>>,
    visibility_timeout: Option<i64>,
}

impl Action for ChangeMessageVisibilityBatch {
    const NAME: &'static str = "ChangeMessageVisibilityBatch";
    const ACCESS: Access = Access::Policy("ChangeMessageVisibility");
    const DOC: Doc = Doc {
        summary: "Says how long up to ten received messages stay invisible, each with its own outcome.",
        parameters: &[
            QUEUE_URL,
            required(
                "Entries",
                "One to ten, each with an `Id` of its own, a `ReceiptHandle` and a `VisibilityTimeout`.",
            ),
            optional(
                "HoldfastLeaseSeconds",
                "An extension for `holdfast push`: the timeout of the receive, or of the last call with this parameter. An entry \
                 whose timeout was changed since fails with `LeaseChanged`. Otherwise, a `VisibilityTimeout` of 0 undoes the \
                 receive, and any other value starts the lease and its 12-hour limit again.",
            ),
        ],
        errors: &[
            Code::BatchEntryIdsNotDistinct,
            Code::EmptyBatchRequest,
            Code::InvalidBatchEntryId,
            Code::QueueDoesNotExist,
            Code::TooManyEntriesInBatchRequest,
        ],
        notes: &[
            "An entry whose message is gone, or whose handle has expired, fails with `ReceiptHandleIsInvalid`. The single call \
             answers InvalidParameterValue.",
        ],
    };
    type Request<'a> = Request<'a>;

    async fn run<'a>(context: &'a Context<'a>, request: Request<'a>) -> Result<Reply, ApiError> {
        let key = context.queue(request.queue_url.as_ref()).await?;
        let entries = batch::checked(request.entries, ENTRY_NAME, |entry| entry.id.as_ref());
        let entries = batch::missing_queue_first(context, &key, entries).await?;

        let mut changes = Vec::with_capacity(entries.len());
        let mut checked = Vec::with_capacity(entries.len());
        for entry in &entries {
            let seconds = visibility_seconds(entry.visibility_timeout);
            let subject = Subject {
                receipt_handle: entry.receipt_handle.as_deref().unwrap_or_default(),
                visibility_seconds: seconds.clone().unwrap_or_default(),
                ..Subject::default()
            };
            let change = seconds.and_then(|seconds| {
                let handle = batch::open_handle(context, &key, entry.receipt_handle.as_ref())?;
                Ok((handle, seconds))
            });
            let refused = change.map(|change| changes.push(change)).err();
            checked.push((entry.id.as_deref().unwrap_or_default(), subject, refused));
        }

        let lease_seconds = request
            .holdfast_lease_seconds
            .map(check_lease_seconds)
            .transpose()?;
        if let Some(lease_seconds) = lease_seconds
            && !changes.is_empty()
        {
            let results = context.broker.change_leases(key, lease_seconds, changes).await?;
            let response = BatchResponse::from_entries_with(checked, results, FailedEntry::from_lease_error);
            return Ok(context.reply(&response));
        }

        // Even if no entry is valid, a missing queue must still be reported.
        let results = if changes.is_empty() {
            context.broker.find_queue(key).await?;
            Vec::new()
        } else {
            context.broker.change_visibility(key, changes).await?
        };

        Ok(context.reply(&BatchResponse::from_entries(checked, results)))
    }
}

fn check_lease_seconds(seconds: i64) -> Result<u32, ApiError> {
    check_visibility(
        seconds,
        "HoldfastLeaseSeconds must be a valid visibility timeout.",
    )
}
