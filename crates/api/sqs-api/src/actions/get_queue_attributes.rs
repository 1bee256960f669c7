//! GetQueueAttributes: returns a queue's settings and message counts.

use api_core::{Access, ApiError, Code, Context, Reply};
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;
use types::{QueueKey, QueueName};
use wire::Text;

use super::{Action, Doc, QUEUE_URL, optional};
use crate::attribute_values;

const ALL: &str = "All";
const QUEUE_ARN: &str = "QueueArn";
const VISIBLE: &str = "ApproximateNumberOfMessages";
const DELAYED: &str = "ApproximateNumberOfMessagesDelayed";
const IN_FLIGHT: &str = "ApproximateNumberOfMessagesNotVisible";
const CREATED: &str = "CreatedTimestamp";
const MODIFIED: &str = "LastModifiedTimestamp";
/// An attribute that AWS lacks, so `All` leaves it out.
const WITHHELD: &str = "Holdfast.WithheldMessages";
/// Whether several queues or subscribers use the queue as their dead-letter queue. A key with scopes cannot list them.
const SHARED: &str = "Holdfast.SharedDeadLetterQueue";
/// The queues and subscribers whose dead letters are in the queue.
const OWNERS: &str = "Holdfast.DeadLetterOwners";
/// The attributes that clients cannot set.
const READ_ONLY: [&str; 6] = [QUEUE_ARN, VISIBLE, DELAYED, IN_FLIGHT, CREATED, MODIFIED];

pub(crate) struct GetQueueAttributes;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Request<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    #[serde(borrow)]
    attribute_names: Option<Vec<Text<'a>>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    #[serde(skip_serializing_if = "AttributeMap::is_empty")]
    attributes: AttributeMap,
}

/// Attributes with their values, written as a map.
#[derive(Debug)]
struct AttributeMap(Vec<(&'static str, String)>);

impl AttributeMap {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for AttributeMap {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (name, value) in &self.0 {
            map.serialize_entry(name, value)?;
        }
        map.end()
    }
}

impl Action for GetQueueAttributes {
    const NAME: &'static str = "GetQueueAttributes";
    const ACCESS: Access = Access::OwnerOrAllowed("GetQueueAttributes");
    const DOC: Doc = Doc {
        summary: "Returns attributes of a queue, its counters among them.",
        parameters: &[
            QUEUE_URL,
            optional(
                "AttributeNames",
                "The names of the attributes, or `All`. Without names, no attributes are returned.",
            ),
        ],
        errors: &[Code::InvalidAttributeName, Code::QueueDoesNotExist],
        notes: &[
            "The counters are exact and say how it is now, where those of AWS are approximate and late.",
            "Attributes that were never set are left out. Booleans are shown in lower case.",
            "`Holdfast.WithheldMessages` counts the live messages that wait behind a replay into a FIFO queue, which are in no other counter. `All` leaves it out.",
            "RedrivePolicy is shown in one canonical form, however it was written.",
            "Not at AWS: `Holdfast.SharedDeadLetterQueue` is `true` if several queues or subscribers use the queue as their \
             dead-letter queue, or have dead letters in it. `All` does not include it.",
            "Not at AWS: `Holdfast.DeadLetterOwners` is a JSON object with the `queues` and `subscribers` that have dead letters \
             in the queue. Only the account's keys without scopes get it. `All` does not include it.",
        ],
    };
    type Request<'a> = Request<'a>;

    async fn run<'a>(context: &'a Context<'a>, request: Request<'a>) -> Result<Reply, ApiError> {
        let key = context.queue(request.queue_url.as_ref()).await?;
        let names = request.attribute_names.unwrap_or_default();
        if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
            return Err(attribute_values::unknown(unknown));
        }

        let mut queue = context.broker.describe_queue(key.clone()).await?;
        queue.attributes.sqs_managed_sse &= context.options.is_encrypted(context.broker);
        let mut shown = attribute_values::shown(&queue.attributes, context.arns());
        shown.extend([
            (QUEUE_ARN, context.arns().queue(&key)),
            (VISIBLE, queue.counters.visible.to_string()),
            (DELAYED, queue.counters.delayed.to_string()),
            (IN_FLIGHT, queue.counters.in_flight.to_string()),
            (CREATED, queue.created.as_seconds().to_string()),
            (MODIFIED, queue.modified.as_seconds().to_string()),
        ]);

        if names.iter().any(|name| [SHARED, OWNERS].contains(&name.as_str())) {
            shown.extend(Box::pin(sharing(context, &key)).await?);
        }

        if !names.iter().any(|name| name.as_str() == ALL) {
            shown.retain(|(shown, _)| names.iter().any(|name| name.as_str() == *shown));
        }
        if names.iter().any(|name| name.as_str() == WITHHELD) {
            shown.push((WITHHELD, context.broker.withheld_count(&key).await?.to_string()));
        }

        Ok(context.reply(&Response {
            attributes: AttributeMap(shown),
        }))
    }
}

/// Returns the attributes that describe the users of a dead-letter queue.
async fn sharing(context: &Context<'_>, key: &QueueKey) -> Result<Vec<(&'static str, String)>, ApiError> {
    let owners = context.broker.dead_letter_owners(key).await?;
    let is_shared = context.broker.is_shared_dead_letter_queue(key, &owners).await?;
    let mut shown = vec![(SHARED, is_shared.to_string())];

    if context.principal.tenant == key.tenant && context.principal.is_unrestricted() {
        let queues: Vec<_> = owners.queues.iter().map(QueueName::as_str).collect();
        let subscribers: Vec<_> = owners.subscribers.iter().map(QueueName::as_str).collect();
        shown.push((
            OWNERS,
            json!({ "queues": queues, "subscribers": subscribers }).to_string(),
        ));
    }
    Ok(shown)
}

fn is_known(name: &str) -> bool {
    name == ALL
        || name == SHARED
        || name == OWNERS
        || name == WITHHELD
        || READ_ONLY.contains(&name)
        || attribute_values::is_known(name)
}
