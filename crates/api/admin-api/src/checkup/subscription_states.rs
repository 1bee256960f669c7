//! The state of a subscription. Subscription rows, topic rows and the outlooks of webhooks' queues all come from
//! [`SubscriptionStates::status`], which reads the same inputs as the findings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use admin_model::topics::{BlockedBy, SubscriptionState};
use api_core::ApiCore;
use broker::{Broker, KnownTopic};
use diagnosis::findings::{FailingWebhook, Survey};
use diagnosis::samples::{Sample, SampledQueue};
use queue_core::{ArchiveView, Obstacle, ReplayView, Subscription, Topic};
use tokio::time::timeout;
use types::{QueueKey, TenantId, TopicKey};

use super::measure::{WEBHOOKS_MAX, WEBHOOKS_PER_ACCOUNT_MAX};
use super::survey::Surveyor;
use crate::access::directory::Directory;
use crate::access::needed_keys::NeededKeys;
use crate::state::archives::archives_in;
use crate::state::server_state::{FromState, ServerState};

/// Maximum age of the webhook failures in lists of queues and topics, so that such a list rarely polls the nodes.
pub(crate) const FAILURES_AGE_SECONDS: u32 = 2;
/// Timeout for reading the archives of a partition.
const ARCHIVES_WITHIN: Duration = Duration::from_secs(1);

/// Service that collects the data from which the states of subscriptions are derived.
#[derive(Debug, Clone)]
pub(crate) struct SubscriptionCheck {
    broker: Broker,
    directory: Arc<Directory>,
    core: ApiCore,
    surveyor: Surveyor,
}

/// The data that determines the states of the subscriptions of some topics.
pub(crate) struct SubscriptionStates<'a> {
    check: &'a SubscriptionCheck,
    sample: &'a Sample,
    /// The vitals of all nodes, which have the failures of webhooks; `None` if the topics have no webhook.
    survey: Option<Arc<Survey>>,
    archives: BTreeMap<TopicKey, ArchiveView>,
}

/// The state of one subscription.
pub(crate) struct SubscriptionStatus {
    pub(crate) state: SubscriptionState,
    pub(crate) blocked_by: Option<BlockedBy>,
    /// Number of messages that wait for a webhook; `None` for other subscribers.
    pub(crate) waiting: Option<u64>,
}

impl FromState for SubscriptionCheck {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            directory: state.service(),
            core: state.service(),
            surveyor: state.service(),
        }
    }
}

impl SubscriptionCheck {
    /// Collects the data for the subscriptions of `topics`. Failures of webhooks may be `max_age` seconds old.
    pub(crate) async fn states<'a>(
        &'a self,
        sample: &'a Sample,
        topics: &[Arc<KnownTopic>],
        max_age: Option<u32>,
    ) -> SubscriptionStates<'a> {
        let survey = if topics.iter().any(|topic| has_webhook(topic)) {
            Some(Box::pin(self.surveyor.survey(max_age)).await)
        } else {
            None
        };

        let mut archives = BTreeMap::new();
        if topics.iter().any(|topic| topic.archive.is_some())
            && let Ok(Ok(views)) = timeout(ARCHIVES_WITHIN, archives_in(&self.broker)).await
        {
            archives.extend(views.into_iter().map(|view| (view.topic.clone(), view)));
        }

        SubscriptionStates {
            check: self,
            sample,
            survey,
            archives,
        }
    }

    /// Returns the state of each webhook of the partition, by the webhook's queue.
    pub(super) async fn webhook_states(&self, sample: &Sample) -> BTreeMap<QueueKey, SubscriptionState> {
        let mut topics = self.broker.topics().all();
        topics.retain(|topic| has_webhook(topic));
        let states = self.states(sample, &topics, Some(FAILURES_AGE_SECONDS)).await;

        let mut by_queue = BTreeMap::new();
        for topic in &topics {
            for (number, one) in &topic.subscriptions {
                if one.owns_queue
                    && let Some(queue) = &one.queue
                {
                    by_queue.insert(topic.key.queue(queue), states.status(topic, *number, one).state);
                }
            }
        }
        by_queue
    }
}

impl SubscriptionStates<'_> {
    /// Returns the state of a subscription: the first reason that its messages do not reach the subscriber.
    pub(crate) fn status(&self, topic: &Topic, number: u32, one: &Subscription) -> SubscriptionStatus {
        let SubscriptionCheck { core, directory, .. } = self.check;
        let queue = self.queue(topic, one);

        let obstacle = match &one.queue {
            Some(name) if !one.is_pending => core.publisher().obstacle(&topic.key, name, queue.is_some()),
            Some(_) | None => None,
        };
        let blocked_by = match obstacle {
            Some(Obstacle::Denied) => Some(BlockedBy::Denied),
            Some(Obstacle::QueueType) => Some(BlockedBy::QueueType),
            Some(Obstacle::QueueMissing | Obstacle::NeedsEnvelope) | None => None,
        };

        let is_locked = NeededKeys::default().add_webhook(&directory.secrets, one);
        let is_failing = one.owns_queue && self.is_failing(topic, number, queue);
        let is_replay_paused = self.replay(topic, number).is_some_and(|view| view.is_paused);

        let state = match &one.queue {
            None => SubscriptionState::Unsupported,
            Some(_) if one.is_pending => SubscriptionState::Pending,
            Some(_) if is_locked => SubscriptionState::SealKeyMissing,
            Some(_) if obstacle == Some(Obstacle::QueueMissing) => SubscriptionState::QueueMissing,
            Some(_) if blocked_by.is_some() => SubscriptionState::Blocked,
            Some(_) if core.verifier().is_suspended(topic.key.tenant) => SubscriptionState::Suspended,
            Some(_) if is_replay_paused => SubscriptionState::ReplayPaused,
            Some(_) if queue.is_some_and(|queue| queue.view.is_paused) => SubscriptionState::Paused,
            Some(_) if is_failing => SubscriptionState::Failing,
            Some(_) => SubscriptionState::Ok,
        };

        SubscriptionStatus {
            state,
            blocked_by,
            waiting: self.waiting(topic, one),
        }
    }

    /// Returns whether the requests to a webhook fail. Nodes report a limited number of failing webhooks. Beyond that
    /// number, a webhook counts as failing if its queue has made a request since its last success, and is not empty.
    fn is_failing(&self, topic: &Topic, number: u32, queue: Option<&SampledQueue>) -> bool {
        if let Some(last) = self.failure(topic, number) {
            return last.failures > 0;
        }

        let lacks_success = queue.is_some_and(|queue| {
            queue.view.totals.undeleted_from.is_some() && queue.view.counters.total() > 0
        });
        let mut nodes = self.survey.iter().flat_map(|survey| &survey.nodes);
        lacks_success
            && nodes.any(|node| {
                let reported = node.vitals.failing_webhooks.iter();
                let failing = reported.filter(|webhook| webhook.failures > 0);
                may_omit_failures(failing.map(|webhook| webhook.account), topic.key.tenant)
            })
    }

    /// Returns the number of messages that wait for a webhook, or `None` for another subscriber.
    pub(crate) fn waiting(&self, topic: &Topic, one: &Subscription) -> Option<u64> {
        let count = || {
            self.queue(topic, one)
                .map_or(0, |queue| queue.view.counters.total())
        };
        one.owns_queue.then(count)
    }

    /// Returns the queue of a subscription, if that queue exists.
    pub(crate) fn queue(&self, topic: &Topic, one: &Subscription) -> Option<&SampledQueue> {
        self.sample.queue(&topic.key.queue(one.queue.as_ref()?))
    }

    /// Returns the record of a webhook's last failed request.
    pub(crate) fn failure(&self, topic: &Topic, number: u32) -> Option<&FailingWebhook> {
        let nodes = self.survey.as_ref()?.nodes.iter();
        nodes
            .flat_map(|node| &node.vitals.failing_webhooks)
            .find(|webhook| {
                webhook.subscription == number
                    && webhook.account == topic.key.tenant.as_u64()
                    && webhook.topic == topic.key.name.as_str()
            })
    }

    /// Returns the archive of a topic.
    pub(crate) fn archive(&self, topic: &Topic) -> Option<&ArchiveView> {
        self.archives.get(&topic.key)
    }

    /// Returns the latest replay to a subscription.
    pub(crate) fn replay(&self, topic: &Topic, number: u32) -> Option<&ReplayView> {
        self.archive(topic)?.replays.get(&number)
    }
}

fn has_webhook(topic: &Topic) -> bool {
    topic.subscriptions.values().any(|one| one.owns_queue)
}

/// Returns whether a node's report has reached a limit that applies to `account`. `reported` has the account of each
/// failing webhook in the report.
fn may_omit_failures(reported: impl Iterator<Item = u64>, account: TenantId) -> bool {
    let mut all = 0;
    let mut own = 0;
    for other in reported {
        all += 1;
        own += usize::from(other == account.as_u64());
    }

    all >= WEBHOOKS_MAX || own >= WEBHOOKS_PER_ACCOUNT_MAX
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;

    #[test]
    fn only_a_report_below_its_limits_proves_that_a_webhook_does_not_fail() {
        let account: TenantId = "000000000007".parse().unwrap();
        let omits = |of: u64, count: usize| may_omit_failures(repeat_n(of, count), account);

        assert!(!omits(7, WEBHOOKS_PER_ACCOUNT_MAX - 1));
        assert!(omits(7, WEBHOOKS_PER_ACCOUNT_MAX));
        assert!(!omits(8, WEBHOOKS_PER_ACCOUNT_MAX));
        assert!(omits(8, WEBHOOKS_MAX));
    }
}
