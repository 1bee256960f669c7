//! Pauses, resumes and repeats the outstanding subscribe and unsubscribe confirmations of a topic's webhooks.
//! Pausing a queue does not stop these requests: they bypass queues, and each new leader sends them again.

use queue_core::{Subscription, Topic, TopicStep};

use crate::attributes::{CONFIRMATION_ROUND, SILENT_ROUND};
use crate::cancellation::Cancellation;

/// Returns whether a restore has paused the confirmation request of a subscription.
pub fn is_confirmation_paused(subscription: &Subscription) -> bool {
    let round = subscription.attributes.get(CONFIRMATION_ROUND);
    round.is_some_and(|round| **round == *SILENT_ROUND)
}

/// Returns the steps that pause the outstanding confirmations of a topic, one step for each confirmation.
pub fn pause_confirmations(topic: &Topic) -> Vec<TopicStep> {
    set_rounds(topic, SILENT_ROUND, |_| true)
}

/// Returns the steps that resume the paused confirmations of a topic, one step for each confirmation.
pub fn resume_confirmations(topic: &Topic) -> Vec<TopicStep> {
    set_rounds(topic, &topic.revision.to_string(), is_confirmation_paused)
}

/// Returns the step that sends a webhook's confirmation request again, or `None` unless the webhook is pending.
pub fn resend_confirmation(topic: &Topic, number: u32) -> Option<TopicStep> {
    let known = topic.subscriptions.get(&number)?;
    is_pending_webhook(known).then(|| set_round(number, known, &topic.revision.to_string()))
}

const fn is_pending_webhook(subscription: &Subscription) -> bool {
    subscription.owns_queue && subscription.is_pending
}

fn set_round(number: u32, known: &Subscription, round: &str) -> TopicStep {
    let mut subscription = known.clone();
    subscription
        .attributes
        .insert(CONFIRMATION_ROUND.into(), round.into());

    TopicStep::Update { number, subscription }
}

/// Returns the steps that set the round of each outstanding confirmation whose subscription is selected.
fn set_rounds(topic: &Topic, round: &str, is_selected: fn(&Subscription) -> bool) -> Vec<TopicStep> {
    let mut steps = Vec::new();

    for (&number, known) in &topic.subscriptions {
        if is_pending_webhook(known) && is_selected(known) {
            steps.push(set_round(number, known, round));
        }
    }

    for mut cancelled in Cancellation::names(topic).filter_map(|name| Cancellation::named(topic, name)) {
        if !cancelled.is_announced && is_selected(&cancelled.subscription) {
            let attributes = &mut cancelled.subscription.attributes;
            attributes.insert(CONFIRMATION_ROUND.into(), round.into());
            steps.push(cancelled.store(None));
        }
    }
    steps
}
