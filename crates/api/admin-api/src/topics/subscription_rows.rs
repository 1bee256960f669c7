//! Subscriptions as rows in a list: their settings, their delivery totals, and the retry status of webhooks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use admin_model::topics::{FilterScope, PublishTotals, SubscriptionRow};
use api_core::ApiCore;
use broker::{Broker, KnownTopic};
use diagnosis::findings::FailingWebhook;
use diagnosis::samples::Sample;
use futures_util::future::join_all;
use queue_core::{Retries, Subscription, Topic, TopicTotals};
use tokio::time::timeout;
use topics::{FILTER_POLICY, FILTER_POLICY_SCOPE};
use types::{QueueId, TopicKey};

use crate::checkup::SubscriptionCheck;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::refused;
use crate::state::lookups::{Lookups, SharedAnswer};
use crate::state::server_state::{FromState, ServerState};
use crate::topics::conditions::TopicConditions;
use crate::topics::subscriptions::{sees_secrets, settings, subscriber};
use crate::topics::verdicts::delivery_totals;

/// Maximum number of topics whose totals are requested from the leader concurrently.
const TOTALS_AT_ONCE: usize = 32;
/// Timeout for fetching one batch of topics' delivery totals. If no leader responds, the remaining topics are listed
/// without totals.
const TOTALS_WITHIN: Duration = Duration::from_secs(3);

/// The data needed to describe the subscriptions of some topics.
pub(crate) struct SubscriptionRows<'a> {
    describer: &'a SubscriptionDescriber,
    caller: &'a Caller,
    conditions: &'a TopicConditions<'a>,
    retries: Option<Arc<SharedAnswer<BTreeMap<QueueId, Retries>>>>,
    totals: BTreeMap<TopicKey, TopicTotals>,
}

/// A service that describes subscriptions with their state and totals.
#[derive(Debug, Clone)]
pub(crate) struct SubscriptionDescriber {
    broker: Broker,
    lookups: Arc<Lookups>,
    core: ApiCore,
    check: SubscriptionCheck,
}

impl FromState for SubscriptionDescriber {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            lookups: state.service(),
            core: state.service(),
            check: state.service(),
        }
    }
}

impl SubscriptionDescriber {
    /// Collects the states of `topics` and of their subscriptions.
    pub(crate) async fn conditions<'a>(
        &'a self,
        sample: &'a Sample,
        topics: &[Arc<KnownTopic>],
        max_age: Option<u32>,
    ) -> TopicConditions<'a> {
        let states = self.check.states(sample, topics, max_age).await;
        TopicConditions::new(&self.broker, states, topics).await
    }

    /// Collects the data needed to describe the subscriptions of `topics`.
    ///
    /// Scans the partition's messages for retries only if a webhook of these topics has a backlog.
    pub(crate) async fn rows<'a>(
        &'a self,
        caller: &'a Caller,
        conditions: &'a TopicConditions<'a>,
        topics: &[Arc<KnownTopic>],
        max_age: Option<u32>,
    ) -> Result<SubscriptionRows<'a>, AdminAnswer> {
        let compute = async {
            let state = self.broker.state().await.map_err(|error| refused(&error))?;
            let began = Instant::now();
            Ok((state.webhook_retries(), began.elapsed()))
        };
        let retries = if conditions.has_backlog {
            Some(self.lookups.retries.share(&(), max_age, compute).await?)
        } else {
            None
        };

        let totals = fetch_totals(&self.broker, topics).await;
        Ok(SubscriptionRows {
            describer: self,
            caller,
            conditions,
            retries,
            totals,
        })
    }
}

impl SubscriptionRows<'_> {
    /// Returns the number of messages published to a topic since delivery counting started, and that start time.
    pub(crate) fn totals_of(&self, topic: &Topic) -> Option<PublishTotals> {
        self.totals.get(&topic.key).map(|totals| PublishTotals {
            since: totals.since.to_rfc3339(),
            published: totals.published,
        })
    }

    /// Describes the first `max` subscriptions of a topic.
    pub(crate) fn for_topic(&self, topic: &Topic, max: usize) -> Vec<SubscriptionRow> {
        let first = topic.subscriptions.iter().take(max);
        first.map(|(number, one)| self.row(topic, *number, one)).collect()
    }

    /// Returns the record of a webhook's last failure, if the webhook still fails or has messages to retry.
    fn last_failure(&self, topic: &Topic, number: u32, retries: Option<Retries>) -> Option<&FailingWebhook> {
        let failure = self.conditions.states.failure(topic, number)?;
        (failure.failures > 0 || retries?.messages > 0).then_some(failure)
    }

    fn row(&self, topic: &Topic, number: u32, one: &Subscription) -> SubscriptionRow {
        let states = &self.conditions.states;
        let status = states.status(topic, number, one);
        let queue = states.queue(topic, one);
        let sees_secrets = sees_secrets(self.caller);

        let retries = self.retries.as_ref().zip(queue);
        let retries = retries.and_then(|(all, queue)| all.answer.get(&queue.view.id).copied());
        let retries = one.owns_queue.then(|| retries.unwrap_or_default());
        let next_try = retries
            .and_then(|retries| retries.next)
            .zip(self.describer.broker.time());

        let filter = one.attributes.get(FILTER_POLICY).map(ToString::to_string);
        let scope = match one.attributes.get(FILTER_POLICY_SCOPE).map(|scope| &**scope) {
            Some("MessageBody") => FilterScope::Body,
            Some(_) | None => FilterScope::Attributes,
        };

        let region = &self.describer.core.options().region;
        let failure = self.last_failure(topic, number, retries);

        SubscriptionRow {
            arn: sees_secrets.then(|| format!("{}:{}", topic.key.arn(region), topic.subscription_id(number))),
            subscriber: subscriber(topic, number, one, sees_secrets),
            state: status.state.into(),
            blocked_by: status.blocked_by.map(Into::into),
            dead_letter_queue: one.dead_letter_queue.as_ref().map(ToString::to_string),
            totals: self.totals.get(&topic.key).map(|totals| {
                let by_result = totals.subscriptions.get(&number);
                by_result
                    .map(|by_result| delivery_totals(by_result))
                    .unwrap_or_default()
            }),
            raw: one.is_raw,
            filter_scope: filter.is_some().then_some(scope.into()),
            filter,
            per_second: queue
                .and_then(|queue| queue.rates.as_ref())
                .map(|rates| rates.sent),
            waiting: status.waiting,
            last_error: failure.and_then(|failure| failure.error.clone()),
            refused: retries.map(|retries| retries.messages),
            next_try_seconds: next_try.map(|(next, now)| next.since(now).as_secs()),
            attributes: settings(one),
            removal: self.conditions.subscription_removal(topic, number, one),
        }
    }
}

async fn fetch_totals(broker: &Broker, topics: &[Arc<KnownTopic>]) -> BTreeMap<TopicKey, TopicTotals> {
    let mut all = BTreeMap::new();
    for chunk in topics.chunks(TOTALS_AT_ONCE) {
        let asking: Vec<_> = chunk
            .iter()
            .map(|topic| broker.topic_totals(topic.key.clone()))
            .collect();
        let answers = timeout(TOTALS_WITHIN, join_all(asking)).await.unwrap_or_default();
        if answers.iter().all(Result::is_err) {
            break;
        }
        let answered = chunk.iter().zip(answers);
        all.extend(answered.filter_map(|(topic, totals)| Some((topic.key.clone(), *totals.ok()?))));
    }
    all
}
