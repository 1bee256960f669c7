//! Detects queues and subscriptions whose dead-letter queue cannot take messages.

use std::collections::BTreeSet;
use std::time::Duration;

use broker::Broker;
use diagnosis::findings::{Finding, of_redrive_policy, of_subscription_dead_letters};
use diagnosis::samples::Sample;
use tokio::time::timeout;
use types::{QueueName, TopicKey};

/// Timeout for reading the state that confirms a missing queue.
const STATE_WITHIN: Duration = Duration::from_secs(1);

/// Returns the findings about the dead-letter queues of this partition.
pub(super) async fn dead_letter_findings(broker: &Broker, sample: &Sample) -> Vec<Finding> {
    let mut missing = unsampled_by_topic(broker, sample);
    // The sample is older than the topics, and may lack the dead-letter queue of a new subscription.
    if !missing.is_empty()
        && let Ok(Ok(state)) = timeout(STATE_WITHIN, broker.state()).await
    {
        missing.retain(|(topic, name)| state.queue_id(&topic.queue(name)).is_none());
    }

    let of_topics = missing
        .iter()
        .map(|(topic, name)| of_subscription_dead_letters(topic, name, sample.wall));
    let of_queues = sample
        .queues()
        .iter()
        .filter_map(|queue| of_redrive_policy(queue, sample));
    of_queues.chain(of_topics).collect()
}

/// Returns the dead-letter queues of subscriptions that `sample` lacks, each with its topic.
fn unsampled_by_topic(broker: &Broker, sample: &Sample) -> BTreeSet<(TopicKey, QueueName)> {
    let mut missing = BTreeSet::new();
    for topic in broker.topics().all() {
        for subscription in topic.subscriptions.values() {
            if let Some(name) = &subscription.dead_letter_queue
                && sample.queue(&topic.key.queue(name)).is_none()
            {
                missing.insert((topic.key.clone(), name.clone()));
            }
        }
    }
    missing
}
