//! Collects the consequences of deleting a queue.

use admin_model::queues::{Deletion, NameList, QueueSubscription, Subscriber, SubscriptionRole};
use broker::Broker;
use diagnosis::samples::{Sample, SampledQueue};

use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::refused;

/// Returns the consequences of deleting `queue`, which is a queue of `sample`.
pub(crate) async fn deletion_of(
    broker: &Broker,
    caller: &Caller,
    sample: &Sample,
    queue: &SampledQueue,
) -> Result<Deletion, AdminAnswer> {
    let state = broker.state().await.map_err(|error| refused(&error))?;
    let schedules = state
        .schedules()
        .filter(|schedule| schedule.queue == queue.view.id);
    let schedules = schedules.map(|schedule| schedule.name.to_string());

    let sources = sample.sources(queue).map(|source| source.view.key());
    let sources = sources.filter(|key| caller.sees_queue(key));

    let subscriptions = sample.topics(queue).take(NameList::LISTED_MAX);
    let subscriptions = subscriptions.map(|(topic, is_for_dead_letters)| QueueSubscription {
        topic: topic.to_string(),
        role: role(queue, topic.as_str(), is_for_dead_letters).into(),
    });

    let jobs = queue.view.jobs();
    let unfinished = jobs.filter(|(name, _)| Deletion::UNFINISHED_STATES.contains(name));

    Ok(Deletion {
        dead_letter_sources: NameList::new(sources.map(|key| key.name.to_string()).collect()),
        subscriptions: subscriptions.collect(),
        subscriptions_total: sample.topics(queue).count(),
        schedules: NameList::new(schedules.collect()),
        unfinished_jobs: unfinished.map(|(_, count)| count).sum(),
    })
}

fn role(queue: &SampledQueue, topic: &str, is_for_dead_letters: bool) -> SubscriptionRole {
    if is_for_dead_letters {
        return SubscriptionRole::DeadLetters;
    }

    // The queue of one topic's consumer group can be a plain subscriber of another topic.
    let group_prefix = format!("{}--", topic.trim_end_matches(".fifo"));
    match queue.subscriber {
        Some(Subscriber::Webhook) => SubscriptionRole::Webhook,
        Some(Subscriber::Group) if queue.view.key().name.as_str().starts_with(&group_prefix) => {
            SubscriptionRole::Group
        }
        Some(Subscriber::Group) | None => SubscriptionRole::Subscriber,
    }
}
