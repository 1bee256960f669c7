//! Subscriptions as lists show them: their settings, their rate, and how a webhook fares.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use broker::KnownTopic;
use queue_core::{Retries, Subscription, Topic};
use schemars::JsonSchema;
use serde::Serialize;
use topics::{FILTER_POLICY, FILTER_POLICY_SCOPE};
use types::QueueId;

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;
use crate::samples::{Sample, SampledQueue};
use crate::state::api::AdminApi;
use crate::state::lookups::Computed;
use crate::topics::subscriptions::{Subscriber, sees_secrets, settings};

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Subscription")]
pub(crate) struct SubscriptionRow {
    /// Null for a viewer, because it is enough to unsubscribe
    arn: Option<String>,
    #[serde(flatten)]
    subscriber: Subscriber,
    state: SubscriptionState,
    /// Whether it gets messages without an envelope
    raw: bool,
    /// Its filter policy, as JSON text
    filter: Option<String>,
    filter_scope: Option<FilterScope>,
    /// Messages that arrive in its queue, also from other senders
    per_second: Option<f64>,
    /// Messages of a webhook that are tried again after a failed request
    refused: Option<u64>,
    /// Until the first of them is tried again
    next_try_seconds: Option<u64>,
    /// Attributes as for SetSubscriptionAttributes
    attributes: BTreeMap<String, String>,
}

/// `pending` is not confirmed yet; `unsupported` has a protocol that gets no messages
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum SubscriptionState {
    Ok,
    Pending,
    QueueMissing,
    Unsupported,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum FilterScope {
    Attributes,
    Body,
}

/// What the subscriptions of some topics are described from.
pub(crate) struct SubscriptionRows<'a> {
    api: &'a AdminApi,
    sample: &'a Sample,
    retries: Option<Arc<Computed<BTreeMap<QueueId, Retries>>>>,
}

impl<'a> SubscriptionRows<'a> {
    /// Goes through the messages of the server only if a webhook of these topics has any.
    pub(crate) async fn new(
        api: &'a AdminApi,
        sample: &'a Sample,
        topics: &[Arc<KnownTopic>],
        max_age: Option<u32>,
    ) -> Result<Self, AdminAnswer> {
        let has_backlog = |topic: &Arc<KnownTopic>| {
            let webhooks = topic.subscriptions.values().filter(|one| one.owns_queue);
            let mut queues = webhooks.filter_map(|one| queue_of(sample, topic, one));
            queues.any(|queue| queue.view.counters.total() > 0)
        };
        let compute = async {
            let state = api.broker.state().await.map_err(|error| refused(&error))?;
            let began = Instant::now();
            Ok((state.webhook_retries(), began.elapsed()))
        };
        let retries = match topics.iter().any(has_backlog) {
            true => Some(api.lookups.retries.share(&(), max_age, compute).await?),
            false => None,
        };
        Ok(Self { api, sample, retries })
    }

    /// Describes the first subscriptions of a topic.
    pub(crate) fn of(&self, topic: &Topic, max: usize) -> Vec<SubscriptionRow> {
        let first = topic.subscriptions.iter().take(max);
        first.map(|(number, one)| self.row(topic, *number, one)).collect()
    }

    fn row(&self, topic: &Topic, number: u32, one: &Subscription) -> SubscriptionRow {
        let (queue, sees_secrets) = (queue_of(self.sample, topic, one), sees_secrets(&self.api.caller));
        let retries = self.retries.as_ref().zip(queue);
        let retries = retries.and_then(|(all, queue)| all.answer.get(&queue.view.id).copied());
        let retries = one.owns_queue.then(|| retries.unwrap_or_default());
        let next_try = retries
            .and_then(|retries| retries.next)
            .zip(self.api.broker.time());
        let filter = one.attributes.get(FILTER_POLICY).map(ToString::to_string);
        let scope = match one.attributes.get(FILTER_POLICY_SCOPE).map(|scope| &**scope) {
            Some("MessageBody") => FilterScope::Body,
            Some(_) | None => FilterScope::Attributes,
        };
        let region = &self.api.apis.core.options().region;
        SubscriptionRow {
            arn: sees_secrets.then(|| format!("{}:{}", topic.key.arn(region), topic.subscription_id(number))),
            subscriber: Subscriber::of(topic, number, one, sees_secrets),
            state: match &one.queue {
                None => SubscriptionState::Unsupported,
                Some(_) if one.is_pending => SubscriptionState::Pending,
                Some(_) if queue.is_none() => SubscriptionState::QueueMissing,
                Some(_) => SubscriptionState::Ok,
            },
            raw: one.is_raw,
            filter_scope: filter.is_some().then_some(scope),
            filter,
            per_second: queue
                .and_then(|queue| queue.rates.as_ref())
                .map(|rates| rates.sent),
            refused: retries.map(|retries| retries.messages),
            next_try_seconds: next_try.map(|(next, now)| next.since(now).as_secs()),
            attributes: settings(one),
        }
    }
}

fn queue_of<'s>(sample: &'s Sample, topic: &Topic, one: &Subscription) -> Option<&'s SampledQueue> {
    sample.queue(&topic.key.queue(one.queue.as_ref()?))
}
