//! Finds the subscriptions that use a dead-letter queue. The SNS calls for this need only an access key.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;

use crate::connection::request::Answer;
use crate::connection::session::Session;
use crate::connection::sns::{SubscriptionEntry, dead_letter_target};
use crate::connection::sqs::AttributesOutput;
use crate::invocation::failure::{Failure, Kind};

/// The prefix of a webhook's queue name. The rest of the name is the subscription's id.
pub(crate) const WEBHOOK_QUEUE_PREFIX: &str = "sns-hook-";

/// The output of ListSubscriptions.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    subscriptions: Option<Vec<SubscriptionEntry>>,
    next_token: Option<String>,
}

/// The only attribute of a subscription that this module reads.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Attributes {
    redrive_policy: Option<String>,
}

/// Returns whether any subscription has the dead-letter queue `dead`.
pub(crate) fn is_used_by_subscription(session: &mut Session, dead: &str) -> Result<bool, Failure> {
    for entry in list(session)? {
        if has_dead_letter_queue(session, &entry, dead)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the subscribers that have the dead-letter queue `dead`: the name of each one's queue, with that name or the
/// webhook's URL for display.
pub(crate) fn with_dead_letter_queue(
    session: &mut Session,
    dead: &str,
) -> Result<BTreeMap<String, String>, Failure> {
    let mut subscribers = BTreeMap::new();
    for entry in list(session)? {
        if has_dead_letter_queue(session, &entry, dead)? {
            let queue = queue_of(&entry);
            let shown = if entry.is_of_queue() {
                queue.clone()
            } else {
                entry.endpoint
            };
            subscribers.insert(queue, shown);
        }
    }
    Ok(subscribers)
}

/// Returns the topic of each subscription that delivers its messages to the queue with the ARN `arn`.
pub(super) fn topics_of(session: &mut Session, arn: &str) -> Result<Vec<String>, Failure> {
    let entries = list(session)?;
    let own = entries.iter().filter(|entry| entry.endpoint == arn);
    Ok(own.map(|entry| last_part(&entry.topic_arn).to_owned()).collect())
}

fn list(session: &mut Session) -> Result<Vec<SubscriptionEntry>, Failure> {
    let mut entries = Vec::new();
    let mut input = json!({});
    loop {
        let output = session.query("cannot list subscriptions", "sns", "ListSubscriptions", &input)?;
        let page: Page = Answer::read(output)?.reply;
        entries.extend(page.subscriptions.into_iter().flatten());

        match page.next_token {
            Some(token) => input["NextToken"] = token.into(),
            None => return Ok(entries),
        }
    }
}

fn has_dead_letter_queue(
    session: &mut Session,
    entry: &SubscriptionEntry,
    dead: &str,
) -> Result<bool, Failure> {
    let Some(arn) = entry.confirmed_arn() else {
        return Ok(false);
    };

    let input = json!({ "SubscriptionArn": arn });
    let what = "cannot read a subscription";
    let output = match session.query(what, "sns", "GetSubscriptionAttributes", &input) {
        // The subscription was deleted after it was listed.
        Err(failure) if failure.kind == Kind::NotFound => return Ok(false),
        output => output?,
    };

    let output: AttributesOutput<Attributes> = Answer::read(output)?.reply;
    let policy = output.attributes.redrive_policy;
    let target = policy.as_deref().and_then(dead_letter_target);
    Ok(target.is_some_and(|arn| last_part(&arn) == dead))
}

/// Returns the name of the queue that receives a subscription's messages.
fn queue_of(entry: &SubscriptionEntry) -> String {
    if entry.is_of_queue() {
        last_part(&entry.endpoint).to_owned()
    } else {
        format!("{WEBHOOK_QUEUE_PREFIX}{}", last_part(&entry.subscription_arn))
    }
}

fn last_part(arn: &str) -> &str {
    arn.rsplit(':').next().unwrap_or(arn)
}
