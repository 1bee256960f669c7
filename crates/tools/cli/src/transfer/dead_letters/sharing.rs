//! Finds out whether the destination of a move shares the source, as their dead-letter queue, with others. The
//! destination would then get the dead letters of the others too.

use client::Action;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::connection::session::{Session, name_of};
use crate::invocation::failure::{Failure, Kind};
use crate::queues::subscribers::{self, WEBHOOK_QUEUE_PREFIX};

/// The attribute through which Holdfast tells any key whether a dead-letter queue has several users.
const SHARED: &str = "Holdfast.SharedDeadLetterQueue";
/// The attribute that holds the [`Owners`] as JSON.
const OWNERS: &str = "Holdfast.DeadLetterOwners";

/// The queues and subscribers that have messages in a dead-letter queue, whether or not they still use it.
#[derive(Debug, Default, Deserialize)]
struct Owners {
    queues: Vec<String>,
    subscribers: Vec<String>,
}

/// The other users of a destination's dead-letter queue.
#[derive(Debug)]
pub(crate) enum Sharing {
    /// The destination is the only user of the dead-letter queue, or no user at all.
    Unshared,
    /// The destination and the named others are subscribers, whose messages a move task on the server keeps apart.
    Subscribers(String),
    /// The named others are users too, and a move task would not keep their messages apart.
    Queues(String),
    /// The named queues no longer use the dead-letter queue, but have messages in it. A receive shows which ones.
    FormerQueues(String),
    /// The dead-letter queue has several users, but the key may not list them.
    Unlisted,
    /// The server, such as AWS, does not list the subscriptions that use the dead-letter queue.
    Unknown {
        /// Whether the server listed the source queues.
        has_sources: bool,
    },
}

impl Sharing {
    /// Inspects the users of the queue at `url`, for a move to the queue named `destination`.
    pub(crate) fn find(session: &mut Session, url: &str, destination: &str) -> Result<Self, Failure> {
        let is_aws = session.access.endpoint.aws_region().is_some();
        let described = if is_aws { None } else { describe(session, url) };
        let (is_shared, owners) = described.unzip();
        if is_shared == Some(false) {
            return Ok(Self::Unshared);
        }

        let sources = source_queues(session, url);
        let subscribers = if is_aws {
            None
        } else {
            match subscribers::with_dead_letter_queue(session, name_of(url)) {
                // Other SQS servers have no topics, and a key with scopes may not list them.
                Err(failure) if failure.kind != Kind::Unavailable => None,
                listed => Some(listed?),
            }
        };
        let has_sources = sources.is_some();
        let is_complete = has_sources && subscribers.is_some();

        let mut others = sources.unwrap_or_default();
        let mut subscribers = subscribers.unwrap_or_default();
        let mut owners = owners.unwrap_or_default();

        let is_subscriber = subscribers.contains_key(destination);
        let mut users = others.iter().chain(&owners.queues).chain(&owners.subscribers);
        let is_user = is_subscriber || users.any(|name| name == destination);

        // A webhook's dead letters name its queue as their source, but the webhook counts as a subscriber.
        let is_webhook = |name: &mut String| name.starts_with(WEBHOOK_QUEUE_PREFIX);
        owners
            .subscribers
            .extend(owners.queues.extract_if(.., is_webhook));
        owners
            .subscribers
            .retain(|name| name != destination && !subscribers.contains_key(name));
        owners.queues.retain(|name| name != destination);
        others.retain(|name| name != destination);
        subscribers.remove(destination);

        let are_all_former_queues =
            is_complete && others.is_empty() && subscribers.is_empty() && owners.subscribers.is_empty();
        others.extend(owners.queues);
        others.extend(owners.subscribers);
        let are_all_subscribers = is_complete && is_subscriber && others.is_empty();
        others.extend(subscribers.into_values());
        others.sort();
        others.dedup();

        Ok(if is_user && !others.is_empty() {
            let others = others.join(", ");
            if are_all_subscribers {
                Self::Subscribers(others)
            } else if are_all_former_queues {
                Self::FormerQueues(others)
            } else {
                Self::Queues(others)
            }
        } else if is_complete {
            Self::Unshared
        } else if is_shared.is_some() {
            Self::Unlisted
        } else {
            Self::Unknown { has_sources }
        })
    }
}

/// Returns the failure of a move that would give `destination` the dead letters of `others`.
pub(crate) fn misrouted(dead: &str, destination: &str, others: &str) -> Failure {
    Failure::new(
        Kind::Precondition,
        format!("{destination} would get the dead letters of other queues"),
        format!("{dead} is also the dead-letter queue of {others}"),
        format!(
            "return each message to its own queue: holdfast redrive start {dead}; or only those of one: \
             holdfast redrive start {dead} --from {destination}"
        ),
    )
}

/// Returns whether a dead-letter queue has several users, and the owners of its messages if the key may list them.
/// Returns `None` if the server is not Holdfast.
fn describe(session: &mut Session, url: &str) -> Option<(bool, Owners)> {
    let input = json!({ "QueueUrl": url, "AttributeNames": [SHARED, OWNERS] });
    let output = session.call("", Action::GetQueueAttributes, &input).ok()?;

    let is_shared = output["Attributes"][SHARED].as_str()?.parse().ok()?;
    let owners = output["Attributes"][OWNERS].as_str();
    let owners = owners.and_then(|text| serde_json::from_str(text).ok());
    Some((is_shared, owners.unwrap_or_default()))
}

/// Returns the names of the queues whose redrive policies name the queue at `url`, or `None` if they cannot be listed.
/// Webhooks are left out, because they count as subscribers.
fn source_queues(session: &mut Session, url: &str) -> Option<Vec<String>> {
    let input = json!({ "QueueUrl": url });
    let output = session
        .call("", Action::ListDeadLetterSourceQueues, &input)
        .ok()?;

    let urls = output["queueUrls"].as_array().into_iter().flatten();
    let names = urls.filter_map(Value::as_str).map(name_of);
    Some(
        names
            .filter(|name| !name.starts_with(WEBHOOK_QUEUE_PREFIX))
            .map(str::to_owned)
            .collect(),
    )
}
