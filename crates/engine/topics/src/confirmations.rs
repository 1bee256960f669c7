//! Pauses and resumes the outstanding subscribe and unsubscribe confirmations of a topic's webhooks, for a restore.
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

/// Returns the steps that set the round of each outstanding confirmation whose subscription is selected.
fn set_rounds(topic: &Topic, round: &str, is_selected: fn(&Subscription) -> bool) -> Vec<TopicStep> {
    let mut steps = Vec::new();

    for (&number, known) in &topic.subscriptions {
        if known.owns_queue && known.is_pending && is_selected(known) {
            let mut subscription = Subscription::clone(known);
            subscription
                .attributes
                .insert(CONFIRMATION_ROUND.into(), round.into());
            steps.push(TopicStep::Update { number, subscription });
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
