//! `GET /api/v1/queues/{tenant}/{queue}/sources`: counts a queue's messages by the queue they were dead-lettered from.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use admin_model::messages::ListSources;
use admin_model::messages::{Publishers, Source, SourceList, SubscriberBacklog};
use broker::Broker;
use queue_core::{PartitionSnapshot, SourceCount, Sources, WEBHOOK_QUEUE_PREFIX};
use tokio::time::timeout;
use types::{QueueId, QueueKey, Sequence};

use crate::messages::publishers::read_publishers;
use crate::operations::operation;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::refused;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::clock::seconds_since;
use crate::state::recent::RecentResults;
use crate::state::resolver::Resolver;

/// Maximum number of sources in a page.
const LISTED_MAX: usize = 100;
/// Maximum number of sources for which the originating topics are looked up. Each lookup scans the queue's messages.
const SAMPLED_MAX: usize = 8;
/// Timeout for getting the queue's current message count from the leader.
const LEADER_TIMEOUT: Duration = Duration::from_millis(250);

impl Endpoint for ListSources {
    const SUMMARY: &'static str =
        "Counts dead letters, or the messages of holdfast.dropped, by source and cause";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Broker, Arc<RecentResults>);

    async fn run(
        (resolver, broker, recent): &Self::Services,
        call: Call<Self>,
    ) -> Result<SourceList, AdminAnswer> {
        let context = &call.context;
        let key = resolver
            .message_queue_key(context, &call.path.tenant, &call.path.queue)
            .await?;

        let described = timeout(LEADER_TIMEOUT, broker.describe_queue(key.clone())).await;
        let held = match described {
            Ok(Ok(queue)) => Some(queue.counters.total()),
            Ok(Err(error @ broker::BrokerError::Queue(_))) => return Err(refused(&error)),
            Ok(Err(_)) | Err(_) => None,
        };

        let is_usable = |is_young, (_, counted): &(QueueId, Sources)| {
            (is_young || counted.task.is_none()) && !held.is_some_and(|held| has_drained(counted, held))
        };
        let count = async {
            let scan = |state: &PartitionSnapshot, queue| state.sources(queue, Sequence(u64::MAX));
            let counted = broker.scan_queue(&key, scan).await;
            counted.map_err(|error| refused(&error))
        };
        let shared = recent
            .sources
            .get(key.to_string(), call.query.max_age, is_usable, count);
        let (age, counted) = shared.await?;

        let publishers = publishers(broker, recent, &key, &counted.1, call.query.max_age).await;
        let after = call.query.after.unwrap_or_default();
        Ok(list(
            broker,
            &context.caller,
            &key,
            &counted,
            &publishers,
            age,
            after,
        ))
    }
}

type PublishersBySource = BTreeMap<Option<QueueKey>, Publishers>;

/// Returns the topics that the queue's undeliverable SNS messages were published to, grouped by source queue.
///
/// Ordinary source queues are skipped: a subscription's dead letter either has no source queue or comes from a
/// webhook's queue.
async fn publishers(
    broker: &Broker,
    recent: &RecentResults,
    key: &QueueKey,
    counted: &Sources,
    max_age: Option<u32>,
) -> PublishersBySource {
    let mut found = BTreeMap::new();
    for source in counted.counts.keys() {
        let is_queue = source
            .as_ref()
            .is_some_and(|source| !source.name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX));
        if is_queue || found.len() == SAMPLED_MAX {
            continue;
        }

        let asked = format!("{key} {source:?}");
        let sample = Box::pin(read_publishers(broker, key, source.as_ref()));
        let shared = recent.publishers.get(asked, max_age, |_, _| true, sample).await;
        // Ignore errors: the counts are useful even if contents cannot be read, for example without the seal key.
        let publishers = shared.map(|(_, publishers)| Arc::unwrap_or_clone(publishers));
        found.insert(source.clone(), publishers.unwrap_or_default());
    }
    found
}

/// Returns whether the cached counts are outdated because the queue has drained. `held` is the current message count.
///
/// A queue has drained if it has shrunk to empty, or to at most the number of messages that the move or delete task in
/// `counted` was going to leave.
fn has_drained(counted: &Sources, held: u64) -> bool {
    let before: u64 = counted.counts.values().map(|count| count.messages).sum();
    let task = counted.task.as_ref();
    let stay = task.map_or(0, |task| {
        before.saturating_sub(task.to_move.saturating_sub(task.moved))
    });
    held <= stay && held < before
}

fn subscribers(caller: &Caller, counted: &Sources) -> Vec<SubscriberBacklog> {
    let mut counts: Vec<_> = counted.subscribers.iter().collect();
    counts.sort_by_key(|(_, count)| Reverse(count.messages));

    counts
        .into_iter()
        .map(|(key, count)| SubscriberBacklog {
            queue: caller.name_of(key),
            exists: count.can_return,
            messages: count.messages,
        })
        .collect()
}

fn causes(counted: &Sources, source: Option<&QueueKey>) -> BTreeMap<String, u64> {
    let mut causes = BTreeMap::new();
    for ((origin, cause), count) in &counted.causes {
        if origin.as_ref() == source {
            causes.insert(cause.name().to_owned(), *count);
        }
    }
    causes
}

fn list(
    broker: &Broker,
    caller: &Caller,
    key: &QueueKey,
    (queue, counted): &(QueueId, Sources),
    publishers: &PublishersBySource,
    age: Duration,
    after: usize,
) -> SourceList {
    let mut counts: Vec<_> = counted.counts.iter().collect();
    counts.sort_by_key(|(_, count)| Reverse(count.messages));

    let source = |(source, count): (&Option<QueueKey>, &SourceCount)| Source {
        source: source.as_ref().map(|key| caller.name_of(key)),
        exists: count.can_return,
        messages: count.messages,
        first: count.first.to_rfc3339(),
        last: count.last.to_rfc3339(),
        first_age_seconds: seconds_since(broker, count.first),
        last_age_seconds: seconds_since(broker, count.last),
        receives: count.receives,
        causes: causes(counted, source.as_ref()),
        publishers: publishers.get(source).cloned().unwrap_or_default(),
        subscribers: match source {
            Some(_) => Vec::new(),
            None => subscribers(caller, counted),
        },
    };

    let returnable = counted.counts.values().filter(|count| count.can_return);
    let returnable: u64 = returnable.map(|count| count.messages).sum();
    let end = after.saturating_add(LISTED_MAX);
    SourceList {
        incarnation: queue.0,
        until: counted.until.0,
        messages: counted.counts.values().map(|count| count.messages).sum(),
        returnable: returnable + counted.returnable_to_subscribers(),
        total: counts.len(),
        next: (end < counts.len()).then_some(end),
        sources: counts
            .into_iter()
            .skip(after)
            .take(LISTED_MAX)
            .map(source)
            .collect(),
        counted_seconds_ago: age.as_secs_f64(),
        operation: counted
            .task
            .as_ref()
            .map(|task| operation::from_task(broker, caller, key, task)),
    }
}
