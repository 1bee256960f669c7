//! Evaluation of queue policies for deliveries from a topic. Like filters, the policies are evaluated before a publish
//! is proposed.

use std::sync::Arc;

use auth::Policy;
use broker::{Broker, BrokerError, QueuePolicy};
use queue_core::{DeniedQueues, PublishEntry, WEBHOOK_QUEUE_PREFIX};
use turns::LongWork;
use types::{QueueKey, QueueName, TopicKey};

use crate::leniency::{Leniencies, Leniency};
use crate::regions::Arns;

/// Maximum total size of the policies to evaluate as ordinary work. Larger policies go through `LongWork::run_slow`.
const QUICK_BYTES_MAX: usize = 256 << 10;

/// An evaluator of queue policies for the deliveries from one topic.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueuePolicies<'a> {
    pub(crate) broker: &'a Broker,
    pub(crate) topic: &'a TopicKey,
    /// The ARN formatter for the server's own region.
    pub(crate) arns: Arns<'a>,
    /// Whether the regions in a policy's ARNs are ignored.
    pub(crate) is_dev: bool,
    pub(crate) leniencies: &'a Leniencies,
}

/// A subscription's target queue or dead-letter queue that has a policy.
struct GuardedQueue {
    number: u32,
    is_dead_letter: bool,
    key: QueueKey,
    policy: Arc<QueuePolicy>,
}

impl QueuePolicies<'_> {
    /// Returns whether a queue in the topic's account accepts deliveries from the topic.
    pub(crate) fn admit(self, queue: &QueueName) -> bool {
        if self.leniencies.has(Leniency::DeniedDelivery) {
            return true;
        }

        let key = self.topic.queue(queue);
        let policy = self.broker.policy(&key);
        policy.is_none_or(|policy| self.admits(&key, &policy, &self.arns.topic_in_policy(self.topic)))
    }

    /// Returns the subscriptions selected for these messages whose queue or dead-letter queue has a policy that denies
    /// the delivery.
    pub(crate) async fn denied(
        self,
        entries: &[PublishEntry],
        long_work: &LongWork,
    ) -> Result<DeniedQueues, BrokerError> {
        let denied = self.denied_now(entries, long_work).await;
        // Check that this node still holds the account's partition. Otherwise the queues would appear to have no
        // policies.
        self.broker.require_held(self.topic.tenant)?;
        if denied.is_empty() {
            return Ok(denied);
        }

        // A follower may not know yet that a policy was relaxed. Catch up and check again, so that no message is lost
        // to a stale policy.
        self.broker.current_topics_of(self.topic.tenant).await?;
        Ok(self.denied_now(entries, long_work).await)
    }

    async fn denied_now(self, entries: &[PublishEntry], long_work: &LongWork) -> DeniedQueues {
        let bytes = self
            .guarded(entries)
            .iter()
            .map(|queue| queue.policy.text_bytes())
            .sum();

        // The queues are looked up again, so that a publish keeps no old policies in memory while it waits for its turn.
        let work = || {
            let arn = self.arns.topic_in_policy(self.topic);
            let mut denied = DeniedQueues::default();
            for queue in self.guarded(entries) {
                if !self.admits(&queue.key, &queue.policy, &arn) && !self.excuses(&queue.key.name) {
                    if queue.is_dead_letter {
                        denied.dead_letter_queues.insert(queue.number);
                    } else {
                        denied.queues.insert(queue.number);
                    };
                }
            }
            denied
        };

        match bytes {
            0 => DeniedQueues::default(),
            1..=QUICK_BYTES_MAX => long_work.run(|| Some(self.topic.tenant), bytes, work).await,
            _ => long_work.run_slow(self.topic.tenant, work).await,
        }
    }

    fn excuses(self, queue: &QueueName) -> bool {
        // The name of a webhook's queue is a secret.
        let name = Some(queue.as_str()).filter(|name| !name.starts_with(WEBHOOK_QUEUE_PREFIX));
        let name = name.unwrap_or("a webhook");
        self.leniencies
            .allow(Leniency::DeniedDelivery, format_args!("{} to {name}", self.topic))
    }

    fn guarded(self, entries: &[PublishEntry]) -> Vec<GuardedQueue> {
        let topics = self.broker.topics_of(self.topic.tenant).ok();
        let Some(topic) = topics.and_then(|topics| topics.get(self.topic)) else {
            return Vec::new();
        };

        let contents = entries.iter().flat_map(|entry| &entry.contents);
        let mut numbers: Vec<_> = contents.flat_map(|content| &content.subscriptions).collect();
        numbers.sort_unstable();
        numbers.dedup();

        let subscriptions = numbers
            .into_iter()
            .filter_map(|number| topic.subscriptions.get_key_value(number));
        let queues = subscriptions.flat_map(|(number, one)| {
            [
                (*number, false, &one.queue),
                (*number, true, &one.dead_letter_queue),
            ]
        });

        let guarded = queues.filter_map(|(number, is_dead_letter, name)| {
            let key = self.topic.queue(name.as_ref()?);
            Some(GuardedQueue {
                number,
                is_dead_letter,
                policy: self.broker.policy(&key)?,
                key,
            })
        });
        guarded.collect()
    }

    fn admits(self, queue: &QueueKey, policy: &QueuePolicy, topic_arn: &str) -> bool {
        let read = |text: &str| {
            let read = if self.is_dev {
                Policy::read_anywhere
            } else {
                Policy::read
            };
            read(text, &self.arns.queue_in_policy(queue), &["SendMessage"]).unwrap_or_default()
        };

        policy
            .read_for_topics(read)
            .admits_topic(topic_arn, self.topic.tenant, self.broker.wall_now())
    }
}
