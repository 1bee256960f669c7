//! The consequences of deleting a topic or a subscription, for confirmations.

use admin_model::topics::Removal;
use serde_json::json;

use super::archive;
use super::deliveries::described_subscriptions;
use super::sns::name_in;
use super::subscription_list::{subscriber_of, subscriptions};
use crate::connection::session::Session;
use crate::connection::sns::SubscriptionEntry;
use crate::display::output::counted;
use crate::display::time::exact;
use crate::queues::queue::messages_in;
use crate::queues::subscribers::WEBHOOK_QUEUE_PREFIX;

/// Returns the clause that states the consequences of deleting a topic, or an empty string if there are none.
pub(super) fn of_topic(session: &mut Session, topic_arn: &str) -> String {
    let listed = subscriptions(session, json!({ "TopicArn": topic_arn })).unwrap_or_default();
    if listed.iter().all(SubscriptionEntry::is_of_queue) {
        return String::new();
    }

    match described_subscriptions(session, topic_arn) {
        Some(described) => clause(described.removal, true),
        None => clause(count_with_key(session, &listed), false),
    }
}

/// Returns the clause that states the consequences of deleting a subscription, or an empty string if there are none.
pub(super) fn of_subscription(session: &mut Session, listed: &SubscriptionEntry) -> String {
    if listed.is_of_queue() {
        let known = archive::fetch_if_supported(session, name_in(&listed.topic_arn));
        let replays = known.iter().flat_map(|known| &known.replays);
        let own = replays.filter(|replay| replay.is_running_to(subscriber_of(listed)));

        let removal = Removal {
            ended_replays: own.count(),
            ..Removal::default()
        };
        return clause(removal, false);
    }

    let described = described_subscriptions(session, &listed.topic_arn);
    let mut rows = described.into_iter().flat_map(|list| list.subscriptions);
    match rows.find(|row| row.arn.as_deref().map(name_in) == Some(name_in(&listed.subscription_arn))) {
        Some(row) => clause(row.removal, true),
        None => clause(count_with_key(session, std::slice::from_ref(listed)), false),
    }
}

/// Counts the messages that wait for webhooks, for a caller without access to the admin API.
fn count_with_key(session: &mut Session, listed: &[SubscriptionEntry]) -> Removal {
    let mut removal = Removal::default();
    for webhook in listed.iter().filter(|one| !one.is_of_queue()) {
        if let Some(arn) = webhook.confirmed_arn() {
            let queue = format!("{WEBHOOK_QUEUE_PREFIX}{}", name_in(arn));
            removal.dropped_messages += messages_in(session, &queue).unwrap_or(0);
        }
    }
    removal
}

/// Formats the consequences. `knows_fate` is false if the server could not be asked whether it keeps dropped messages.
fn clause(removal: Removal, knows_fate: bool) -> String {
    let mut text = String::new();

    if removal.dropped_messages > 0 {
        let fate = match removal.kept_seconds {
            Some(seconds) => format!(" (kept in holdfast.dropped for {})", exact(seconds.into())),
            None if knows_fate => " for good".to_owned(),
            None => String::new(),
        };
        let messages = counted(removal.dropped_messages, "undelivered webhook message");
        text += &format!(", dropping {messages}{fate}");
    }

    if removal.ended_replays > 0 {
        text += &format!(", ending {}", counted(removal.ended_replays, "running replay"));
    }
    text
}
