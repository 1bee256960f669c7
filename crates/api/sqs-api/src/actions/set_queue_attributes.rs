//! SetQueueAttributes: changes the given attributes of a queue, and leaves the others unchanged.

use api_core::{ApiError, Code, Context, Reply};
use queue_core::{AttributeChange, AttributeName};
use serde::Deserialize;
use topics::Leniency;
use wire::{Pairs, Text};

use super::create_queue::check_redrive;
use super::{Action, Doc, QUEUE_URL, required};
use crate::attribute_values::{self, FIFO_QUEUE, PassedAttributes};
use crate::lenient_attributes::LenientAttributes;

pub(crate) struct SetQueueAttributes;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Request<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    attributes: Option<Pairs<'a, Text<'a>>>,
}

impl Action for SetQueueAttributes {
    const NAME: &'static str = "SetQueueAttributes";
    const DOC: Doc = Doc {
        summary: "Changes the attributes that are named, and no others.",
        parameters: &[
            QUEUE_URL,
            required(
                "Attributes",
                "`VisibilityTimeout` (0 to 43,200 s), `DelaySeconds` (0 to 900), `MessageRetentionPeriod` (60 to \
                 1,209,600 s), `MaximumMessageSize` (1,024 to 1,048,576 bytes), `ReceiveMessageWaitTimeSeconds` (0 to \
                 20), `Policy`, `RedrivePolicy`, `RedriveAllowPolicy`, `KmsMasterKeyId`, \
                 `KmsDataKeyReusePeriodSeconds` (60 to 86,400), `SqsManagedSseEnabled`; for FIFO queues also \
                 `ContentBasedDeduplication`, `DeduplicationScope`, `FifoThroughputLimit`.",
            ),
        ],
        errors: &[
            Code::InvalidAttributeName,
            Code::InvalidAttributeValue,
            Code::QueueDoesNotExist,
        ],
        notes: &[
            "An empty text removes `Policy`, `RedrivePolicy`, `RedriveAllowPolicy` and `KmsMasterKeyId`.",
            "`Policy` is evaluated: see Access below. It is shown as it was written, unless it names an account by its digits: \
             then it has the ARN instead, and its members are sorted.",
            "A new `Policy` of a [protected](../operations/deletion.md#protecting-a-queue) queue must keep the statement \
             `HoldfastProtect`. Only RemovePermission removes that statement.",
            "A new `DelaySeconds` of a FIFO queue holds for messages whose delay still runs, counted from when they \
             were sent; on a standard queue it holds for later messages.",
            "The server [encrypts](../operations/encryption.md) all queues or none, and uses no KMS key. A server that does not \
             encrypt reports `SqsManagedSseEnabled` as `false`, and rejects a change that turns either kind of encryption on.",
            "`RedriveAllowPolicy` is enforced when a queue names this one as its dead-letter queue, and again when a message \
             is due to move: a message of a queue that is no longer allowed stays where it is.",
            "A later change of `DeduplicationScope` counts for the messages that are sent from then on. \
             There is no throughput quota for `FifoThroughputLimit` to limit.",
        ],
    };
    type Request<'a> = Request<'a>;

    async fn run<'a>(context: &'a Context<'a>, request: Request<'a>) -> Result<Reply, ApiError> {
        let key = context.queue(request.queue_url.as_ref()).await?;
        let mut attributes = request.attributes.unwrap_or_default();
        if attributes.0.is_empty() {
            return Err(ApiError::missing("Attribute.Name"));
        }

        let lenient = LenientAttributes {
            context,
            key: &key,
            is_new: false,
        };
        lenient.prepare(&mut attributes).await?;
        let PassedAttributes {
            mut changes,
            fifo_queue,
        } = attribute_values::parse(&attributes, &key, context.options)?;

        match fifo_queue {
            Some(_) if !key.name.is_fifo() => return Err(attribute_values::unknown(FIFO_QUEUE)),
            Some(false) => {
                return Err(ApiError::InvalidAttributeValue(format!(
                    "Invalid value for the parameter {FIFO_QUEUE}. Reason: Modifying queue type is not supported."
                )));
            }
            Some(true) | None => {}
        }

        if changes.contains(&AttributeChange::SqsManagedSseEnabled(true)) {
            // A queue cannot have both kinds of encryption, so SQS-managed encryption replaces the KMS key.
            changes.push(AttributeChange::KmsMasterKeyId(None));
        }

        // The owner may always change the policy, so that a denial can be lifted. Any other change can be denied.
        if changes
            .iter()
            .any(|change| change.name() != AttributeName::Policy)
        {
            context.check_denial(Self::NAME, &key)?;
        }

        if !context.options.is_encrypted(context.broker) {
            let present = context.broker.describe_queue(key.clone()).await?.attributes;
            attribute_values::reject_new_encryption(&changes, Some(&present))?;
        }

        context.check_protection(&key, &changes)?;
        check_redrive(context, &key, &changes, &attributes).await?;
        context.note_policy(&key, &changes);

        if changes.iter().any(is_about_throughput) {
            let mut wanted = context.broker.describe_queue(key.clone()).await?.attributes;
            changes.iter().for_each(|change| wanted.change(change));
            let checked = attribute_values::check_throughput(&wanted);
            context
                .options
                .leniencies()
                .excuse(Leniency::ThroughputLimit, &key, checked)?;
        }

        context.broker.set_queue_attributes(key, changes).await?;
        Ok(context.reply(&()))
    }
}

fn is_about_throughput(change: &AttributeChange) -> bool {
    let name = change.name();
    name == AttributeName::DeduplicationScope || name == AttributeName::FifoThroughputLimit
}
