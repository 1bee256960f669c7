//! Detects subscriptions whose next delivery would fail, or whose envelopes depend on a single node, and the problems
//! of archives and replays.

use std::time::Duration;

use api_core::ApiCore;
use broker::Broker;
use diagnosis::findings::{Finding, of_archive, of_missing_public_url, of_subscription, reported_url};
use diagnosis::samples::Sample;
use queue_core::ArchiveView;
use tokio::time::timeout;
use topics::describe_failure;
use turns::aside;

use crate::state::archives::archives_in;

const STATE_WITHIN: Duration = Duration::from_secs(1);
/// Maximum number of subscriptions whose policies are evaluated inline. With more subscriptions, the work runs as
/// blocking work, so that `/health` is not delayed.
const INLINE_MAX: usize = 500;

/// Returns the findings about the subscriptions of this partition.
pub(super) async fn subscription_findings(broker: &Broker, core: &ApiCore, sample: &Sample) -> Vec<Finding> {
    let topics = broker.topics().all();
    let subscriptions: usize = topics.iter().map(|topic| topic.subscriptions.len()).sum();

    let find = |exists: &dyn Fn(&types::QueueKey) -> bool| {
        let mut findings = Vec::new();
        for topic in &topics {
            for subscription in topic.subscriptions.values().filter(|one| !one.is_pending) {
                let Some(queue) = &subscription.queue else {
                    continue;
                };
                let obstacle = core
                    .publisher()
                    .obstacle(&topic.key, queue, exists(&topic.key.queue(queue)));
                let Some(obstacle) = obstacle else { continue };

                let shown = (!subscription.owns_queue).then_some(queue);
                let mut finding = of_subscription(&topic.key, shown, obstacle, sample.wall);
                finding.numbers.url = subscription
                    .owns_queue
                    .then(|| reported_url(&subscription.endpoint));
                findings.push(finding);
            }
        }
        findings
    };

    let find = |exists: &dyn Fn(&types::QueueKey) -> bool| {
        if subscriptions > INLINE_MAX {
            aside(|| find(exists))
        } else {
            find(exists)
        }
    };

    let suspected = find(&|key| sample.queue(key).is_some());
    // The sample is older than the topics and may lack the queue of a new subscription, so confirm against the current
    // state.
    if !suspected.is_empty()
        && let Ok(Ok(state)) = timeout(STATE_WITHIN, broker.state()).await
    {
        return find(&|key| state.queue_id(key).is_some());
    }
    suspected
}

/// Returns a finding for each topic that sends envelopes to a webhook, for a deployment of several nodes that has no
/// public URL.
pub(super) fn public_url_findings(broker: &Broker, sample: &Sample) -> Vec<Finding> {
    let topics = broker.topics().all().into_iter();
    topics
        .filter(|topic| {
            topic
                .subscriptions
                .values()
                .any(|one| one.owns_queue && !one.is_raw)
        })
        .map(|topic| of_missing_public_url(&topic.key, sample.wall))
        .collect()
}

/// Returns the findings about the archives and replays of this partition.
pub(super) async fn archive_findings(broker: &Broker) -> Vec<Finding> {
    let Ok(Ok(archives)) = timeout(STATE_WITHIN, archives_in(broker)).await else {
        return Vec::new();
    };

    // With the earlier time of the sample, a whole archive would seem shorter than its retention.
    let now = broker.wall_now();
    let mut findings = Vec::new();
    for archive in &archives {
        for mut finding in of_archive(archive, |failure| describe_failure(failure).1, now) {
            let replay = finding.numbers.operation.as_deref();
            finding.numbers.url = replay.and_then(|id| replay_url(broker, archive, id));
            findings.push(finding);
        }
    }
    findings
}

/// Returns the URL of the webhook that the replay `id` delivers to, as long as the subscription exists.
fn replay_url(broker: &Broker, archive: &ArchiveView, id: &str) -> Option<String> {
    let mut replays = archive.replays.iter();
    let (number, _) = replays.find(|(_, view)| view.replay.request.id.to_string() == id)?;

    let topic = broker.topics().get(&archive.topic)?;
    let subscription = topic.subscriptions.get(number)?;
    subscription
        .owns_queue
        .then(|| reported_url(&subscription.endpoint))
}
