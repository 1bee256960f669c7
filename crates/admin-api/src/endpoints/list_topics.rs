//! `GET /api/v1/topics`: topics of all accounts, page by page.

use std::sync::atomic::Ordering;

use broker::KnownTopic;
use queue_core::{QueueView, Tenants};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::TopicKey;

use crate::accounts::name_of;
use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::refusals::{invalid, refused};
use crate::subscriptions::find_queue;

const PAGE: usize = 1_000;
const PAGE_MAX: usize = 10_000;
/// Most missing queues that are named for one topic.
const MISSING_MAX: usize = 10;

pub(crate) struct ListTopics;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicsQuery {
    /// Only topics of this account
    tenant: Option<String>,
    /// Only topics whose names start with this
    #[serde(default)]
    prefix: String,
    /// `next` of the previous page
    after: Option<String>,
    /// Topics per page, 1 to 10000
    max: Option<usize>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct TopicList {
    topics: Vec<Topic>,
    /// `after` for the next page; null on the last page
    next: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct Topic {
    account: String,
    /// The name of the account, if it is managed
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<String>,
    name: String,
    arn: String,
    /// standard or fifo
    #[serde(rename = "type")]
    kind: &'static str,
    created: String,
    subscriptions: usize,
    /// Subscribed queues that do not exist; at most 10 are named
    missing_queues: Vec<String>,
    /// Messages published through this node since it started
    published_total: u64,
    /// Deliveries of those messages that no queue could take
    dropped_total: u64,
}

impl Endpoint for ListTopics {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/topics";
    const SUMMARY: &'static str = "Lists topics of all accounts";
    type Path = Nothing;
    type Query = TopicsQuery;
    type Body = Nothing;
    type Reply = TopicList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<TopicList, AdminAnswer> {
        let TopicsQuery {
            tenant,
            prefix,
            after,
            max,
        } = call.query;
        let tenant = tenant.map(|named| api.tenant(&named)).transpose()?;
        let after = after.as_deref().map(page_end).transpose()?;
        let max = max.unwrap_or(PAGE).clamp(1, PAGE_MAX);
        let queues = api.broker.queues().await.map_err(|error| refused(&error))?;
        let mut found = api.broker.topics().all();
        found.retain(|topic| {
            tenant.is_none_or(|tenant| tenant == topic.key.tenant)
                && after.as_ref().is_none_or(|after| *after < topic.key)
                && topic.key.name.as_str().starts_with(&prefix)
        });
        let tenants = api.directory.said().tenants;
        Ok(TopicList {
            topics: found
                .iter()
                .take(max)
                .map(|topic| shown(api, topic, &queues, &tenants))
                .collect(),
            next: (found.len() > max).then(|| found[max - 1].key.to_string()),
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

fn shown(api: &AdminApi, topic: &KnownTopic, queues: &[QueueView], tenants: &Tenants) -> Topic {
    let key = &topic.key;
    let subscribed = topic.subscriptions.values().filter_map(|one| one.queue.as_ref());
    let missing = subscribed.filter(|name| find_queue(queues, &key.queue(name)).is_none());
    Topic {
        account: key.tenant.to_string(),
        tenant: name_of(tenants, key.tenant),
        name: key.name.to_string(),
        arn: key.arn(&api.sqs.options().region),
        kind: if key.name.is_fifo() { "fifo" } else { "standard" },
        created: topic.created.to_rfc3339(),
        subscriptions: topic.subscriptions.len(),
        missing_queues: missing.take(MISSING_MAX).map(ToString::to_string).collect(),
        published_total: topic.counts.published.load(Ordering::Relaxed),
        dropped_total: topic.counts.dropped.load(Ordering::Relaxed),
    }
}
