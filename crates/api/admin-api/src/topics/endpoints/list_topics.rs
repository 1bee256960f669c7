//! `GET /api/v1/topics`: topics of all accounts, page by page.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use admin_model::encoded_json::EncodedJson;
use admin_model::queues::QueueType;
pub(crate) use admin_model::topics::ListTopics;
use admin_model::topics::{Topic, TopicList};
use api_core::ApiCore;
use broker::{Broker, KnownTopic};
use diagnosis::samples::Sample;
use job_core::contains;
use queue_core::Tenants;
use serde::{Deserialize, Serialize};
use types::TopicKey;

use crate::access::directory::Directory;
use crate::accounts::account::name_of;
use crate::checkup::FAILURES_AGE_SECONDS;
use crate::fanout::{Partitions, Question, numbers};
use crate::jobs::lists::{Scope, given, scope_of};
use crate::protocol::caller::Caller;
use crate::protocol::refusals::invalid;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::sampler::Sampler;
use crate::state::resolver::Resolver;
use crate::topics::conditions::TopicConditions;
use crate::topics::subscription_rows::SubscriptionDescriber;
use crate::topics::subscriptions::sees_secrets;

const PAGE: usize = 1_000;
const PAGE_MAX: usize = 10_000;
/// Maximum number of subscribed but nonexistent queues that are listed for one topic.
const MISSING_MAX: usize = 10;
/// Maximum number of subscriptions shown with one topic.
const SUBSCRIBERS_MAX: usize = 100;

/// A request for one page of a partition's topics.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TopicsQuestion {
    scope: Scope,
    prefix: String,
    text: String,
    after: Option<TopicKey>,
    max: usize,
    subscribers: bool,
    max_age: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct TopicsPart {
    topics: Vec<(TopicKey, EncodedJson<Topic>)>,
    /// Number of matching topics that follow `after`, including those beyond this page.
    rest: usize,
    total: usize,
}

impl Endpoint for ListTopics {
    const SUMMARY: &'static str = "Lists topics of all accounts";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Partitions);

    async fn run(
        (resolver, partitions): &Self::Services,
        call: Call<Self>,
    ) -> Result<TopicList, AdminAnswer> {
        let context = &call.context;
        let query = call.query;
        let (tenant, text) = resolver.search(&context.caller, query.tenant, &query.text)?;
        let question = TopicsQuestion {
            scope: scope_of(resolver, &context.caller, tenant, None)?,
            prefix: query.prefix,
            text,
            after: given(query.after).as_deref().map(page_end).transpose()?,
            max: query.max.unwrap_or(PAGE).clamp(1, PAGE_MAX),
            subscribers: query.subscribers,
            max_age: query.max_age,
        };

        let gathered = partitions
            .gather(context, &question, question.scope.only())
            .await?
            .require_any()?;

        let mut all = TopicsPart::default();
        for (_, part) in gathered.parts {
            all.topics.extend(part.topics);
            all.rest += part.rest;
            all.total += part.total;
        }

        all.topics.sort_by(|(one, _), (other, _)| one.cmp(other));
        all.topics.truncate(question.max);
        let last = if all.rest > question.max {
            all.topics.last()
        } else {
            None
        };

        Ok(TopicList {
            next: last.map(|(key, _)| key.to_string()),
            topics: all.topics.into_iter().map(|(_, topic)| topic).collect(),
            total: all.total,
            missing_partitions: numbers(&gathered.missing),
        })
    }
}

impl Question for TopicsQuestion {
    const NAME: &'static str = "topics";
    type Part = TopicsPart;
    type Services = (
        SubscriptionDescriber,
        Broker,
        Arc<Directory>,
        Arc<Sampler>,
        ApiCore,
    );

    async fn answer(
        &self,
        (describer, broker, directory, sampler, core): &Self::Services,
        context: &RequestContext,
    ) -> Result<TopicsPart, AdminAnswer> {
        let caller = &context.caller;
        let sample = sampler.sample_within(self.max_age).await?;
        let mut found = broker.topics().all();
        found.retain(|topic| {
            let name = topic.key.name.as_str();
            self.scope.has_account(topic.key.tenant)
                && name.starts_with(&self.prefix)
                && contains(name.as_bytes(), self.text.as_bytes())
        });

        let rest = &found[found.partition_point(|topic| Some(&topic.key) <= self.after.as_ref())..];
        let page = &rest[..self.max.min(rest.len())];
        let failures_age = if self.subscribers {
            self.max_age
        } else {
            self.max_age.max(Some(FAILURES_AGE_SECONDS))
        };
        let conditions = describer.conditions(&sample, page, failures_age).await;
        let rows = if self.subscribers {
            Some(describer.rows(caller, &conditions, page, self.max_age).await?)
        } else {
            None
        };

        let tenants = directory.records().tenants;
        let topics = page.iter().map(|topic| {
            let row = Topic {
                subscribers: rows.as_ref().map(|rows| rows.for_topic(topic, SUBSCRIBERS_MAX)),
                totals: rows.as_ref().and_then(|rows| rows.totals_of(topic)),
                ..topic_document(broker, core, caller, topic, &sample, &conditions, &tenants)
            };
            (topic.key.clone(), EncodedJson::new(&row))
        });

        Ok(TopicsPart {
            topics: topics.collect(),
            rest: rest.len(),
            total: found.len(),
        })
    }
}

fn page_end(text: &str) -> Result<TopicKey, AdminAnswer> {
    let key = text.split_once('/').and_then(|(tenant, name)| {
        Some(TopicKey {
            tenant: tenant.parse().ok()?,
            name: name.parse().ok()?,
        })
    });
    key.ok_or_else(|| {
        invalid(
            format!("after cannot be {text:?}"),
            "it must be ACCOUNT/TOPIC",
            "use `next` of the previous page",
        )
    })
}

fn topic_document(
    broker: &Broker,
    core: &ApiCore,
    caller: &Caller,
    topic: &KnownTopic,
    sample: &Sample,
    conditions: &TopicConditions<'_>,
    tenants: &Tenants,
) -> Topic {
    let key = &topic.key;
    let named = topic
        .subscriptions
        .values()
        .filter(|one| !one.owns_queue || sees_secrets(caller));
    let subscribed = named.filter_map(|one| one.queue.as_ref());
    let missing = subscribed.filter(|name| sample.queue(&key.queue(name)).is_none());
    let missing: Vec<_> = missing.collect();

    let (state, subscriptions_in_state) = conditions.worst_state(topic);
    let removal = conditions.topic_removal(topic);

    Topic {
        account: key.tenant.to_string(),
        tenant: name_of(tenants, key.tenant),
        name: key.name.to_string(),
        arn: key.arn(&core.options().region),
        kind: if key.name.is_fifo() {
            QueueType::Fifo.into()
        } else {
            QueueType::Standard.into()
        },
        created: topic.created.to_rfc3339(),
        subscriptions: topic.subscriptions.len(),
        missing_queues: missing
            .iter()
            .take(MISSING_MAX)
            .map(ToString::to_string)
            .collect(),
        missing_queues_total: missing.len(),
        state: state.into(),
        subscriptions_in_state,
        waiting: removal.dropped_messages,
        removal,
        published_total: topic.counts.published.load(Ordering::Relaxed),
        dropped_total: topic.counts.dropped.load(Ordering::Relaxed),
        published_per_second: topic.counts.rate.per_second(broker.wall_now()),
        subscribers: None,
        totals: None,
    }
}
