//! Drives the replays of the partitions that this node leads.
//!
//! A replay's position is part of the state, and a batch is ignored unless it starts at that position. So any new
//! leader continues where the last one stopped. Only the [`Pace`] of a replay starts afresh.

mod pace;

use std::collections::HashMap;
use std::time::Duration;

use broker::{Broker, BrokerError};
use queue_core::{ArchiveStep, ReplayBatch, ReplayView, TopicError, TopicReplayStatus, TopicStep};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};
use types::{MessageId, PartitionId, TopicKey};

use self::pace::{Pace, shorten};
use crate::archive::missing_archive;
use crate::filter::FILTER_POLICY;
use crate::led_partitions::LedPartitions;
use crate::publisher::Publisher;

/// Shortest and longest delay of a replay that cannot continue.
const DELAY_MIN: Duration = Duration::from_millis(5);
const DELAY_MAX: Duration = Duration::from_millis(500);
/// Divisor of the time since a replay's last progress that gives its next delay. The replay thus continues well before
/// its consumer has emptied the target.
const DELAY_DIVISOR: u32 = 4;
/// Minimum interval between two searches for new replays, so that many topic changes cost little.
const SEARCH_INTERVAL: Duration = Duration::from_millis(5);
/// Interval at which the search is repeated while a partition is unavailable, or while a topic waits for its archive.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A replay's partition, topic and subscription number.
type ReplayKey = (PartitionId, TopicKey, u32);

/// The result of one attempt to advance a replay.
enum Progress {
    Advanced,
    Waiting,
    Ended,
}

/// Runs replays, and creates the archives that topics ask for in their `ArchivePolicy`, until `stop` is true.
pub async fn run_replays(publisher: Publisher, mut stop: watch::Receiver<bool>) {
    let mut tasks = JoinSet::new();
    let mut running = HashMap::new();

    loop {
        let searching = async {
            let partitions = LedPartitions::new(&publisher.broker);
            let is_complete = start_replays(&publisher, &partitions, &mut tasks, &mut running).await;
            pause(SEARCH_INTERVAL).await;

            tokio::select! {
                () = partitions.changed() => {}
                Some(_) = tasks.join_next() => {}
                () = pause(RETRY_INTERVAL), if !is_complete => {}
            }
        };

        tokio::select! {
            () = searching => {}
            _ = stop.wait_for(|is_stopped| *is_stopped) => return,
        }
    }
}

/// Starts a task for each active replay that has none. Returns `false` if the search has to be repeated.
async fn start_replays(
    publisher: &Publisher,
    partitions: &LedPartitions<'_>,
    tasks: &mut JoinSet<()>,
    running: &mut HashMap<ReplayKey, AbortHandle>,
) -> bool {
    running.retain(|_, task| !task.is_finished());

    let mut is_complete = true;
    let mut has_archives = false;
    for (_, topic) in partitions.topics() {
        has_archives |= topic.archive.is_some();
        if missing_archive(&topic).is_some() {
            is_complete &= publisher.archive_by_policy(&topic).await == Ok(true);
        }
    }
    if !has_archives {
        return is_complete;
    }

    for home in partitions.homes() {
        let Ok(archives) = home.archives().await else {
            is_complete = false;
            continue;
        };

        for archive in archives {
            for view in archive.replays.values().filter(|view| view.replay.is_active()) {
                let key = (home.partition_id(), archive.topic.clone(), view.number);
                running.entry(key).or_insert_with(|| {
                    tasks.spawn(drive(
                        publisher.clone(),
                        home.clone(),
                        archive.topic.clone(),
                        view.number,
                    ))
                });
            }
        }
    }
    is_complete
}

/// Advances the replay of one subscription until it ends, or until another node is responsible for it.
async fn drive(publisher: Publisher, home: Broker, key: TopicKey, number: u32) {
    let mut advanced = Instant::now();
    let mut pace = Pace::new(MessageId::default(), advanced);

    while home.leads() && home.placement().home(key.tenant) == home.partition_id() {
        match advance(&publisher, &key, number, &mut pace).await {
            Ok(Progress::Advanced) => advanced = Instant::now(),
            Ok(Progress::Ended) => return,
            // Every error is temporary: capacity is short, a key is missing, or the account is moving.
            Ok(Progress::Waiting) | Err(_) => {
                let delay = advanced.elapsed() / DELAY_DIVISOR;
                pause(delay.clamp(DELAY_MIN, DELAY_MAX)).await;
            }
        }
    }

    // The search may find the replay again before it learns of the change.
    pause(DELAY_MAX).await;
}

async fn advance(
    publisher: &Publisher,
    key: &TopicKey,
    number: u32,
    pace: &mut Pace,
) -> Result<Progress, BrokerError> {
    let Some(view) = publisher.broker.topic_replay(key, number).await? else {
        return Ok(Progress::Ended);
    };

    if !view.replay.is_active() {
        if let TopicReplayStatus::Failed(reason) = view.replay.status {
            tracing::warn!(topic = %key, replay = %view.replay.request.id, ?reason, "the replay of a topic's archive has failed");
        }
        return Ok(Progress::Ended);
    }

    let allowance = pace.allowance(&view, Instant::now());
    if view.is_target_full || allowance == 0 {
        return Ok(Progress::Waiting);
    }

    let mut batch = next_batch(publisher, key, &view).await?;
    shorten(&mut batch, allowance);

    let step = TopicStep::Archive(ArchiveStep::Advance(batch));
    publisher.broker.change_topic(key, step).await?;

    Ok(Progress::Advanced)
}

/// Returns the next batch of a replay, with the verdicts of the subscription's filter and of the queue policies.
async fn next_batch(
    publisher: &Publisher,
    key: &TopicKey,
    view: &ReplayView,
) -> Result<ReplayBatch, BrokerError> {
    let mut batch = view.next_batch();
    if batch.from == batch.until {
        return Ok(batch);
    }

    // The topic is read after the replay, so that a new subscription and its filter are known.
    let topic = publisher.broker.topics_of(key.tenant)?.get(key);
    let subscription = topic.and_then(|topic| topic.subscriptions.get(&view.number).cloned());
    let subscription = subscription.ok_or(TopicError::NoSuchSubscription)?;

    batch.is_denied = !publisher.may_deliver(key, &view.replay.target);
    batch.is_dead_letter_denied = subscription
        .dead_letter_queue
        .as_ref()
        .is_some_and(|queue| !publisher.may_deliver(key, queue));

    if subscription.attributes.contains_key(FILTER_POLICY) {
        let page = publisher
            .filter_page(key, &subscription, &view.replay.request, batch.from..batch.until)
            .await?;
        batch.until = page.until;
        batch.filtered = page.filtered;
    }
    Ok(batch)
}

async fn pause(delay: Duration) {
    sleep_until(Instant::now() + delay).await;
}
