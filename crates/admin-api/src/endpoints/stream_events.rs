//! `GET /api/v1/events`: what changes, as it changes, in server-sent events, for consoles.
//!
//! A client says with `topics` what it looks at: `queues:orders,invoices` (of one account with `tenant`), `operations`, `jobs:exports`,
//! `job:exports/ID`. It gets what is different from what it got before, at most once a second. Nothing is kept for a slow one: it gets the present, and a client
//! that comes back hears `gap` first, to read everything again.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, Stream, StreamExt};
use queue_core::QueueView;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Interval, MissedTickBehavior, interval};
use types::TenantId;

use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing, Reply, StatusCode};
use crate::operations::Operation;
use crate::queues::Queue;
use crate::refusals::invalid;

/// How often a client hears of changes at most.
const EVERY: Duration = Duration::from_secs(1);
/// How often a silent stream says that it lives.
const HEARTBEAT: Duration = Duration::from_secs(15);

pub(crate) struct StreamEvents;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EventsQuery {
    /// queues, queues:NAME, operations, jobs:QUEUE and job:QUEUE/ID, separated by commas; by default, all queues and operations
    #[serde(default = "all_topics")]
    topics: String,
    /// Only queues of this account
    tenant: Option<String>,
}

fn all_topics() -> String {
    "queues,operations".to_owned()
}

pub(crate) struct Watch {
    api: AdminApi,
    tenant: Option<TenantId>,
    topics: Topics,
    /// The timelines that the client knows, by account, queue and id.
    timelines: BTreeMap<String, Vec<Value>>,
    /// What the client knows, by kind and name.
    told: BTreeMap<(&'static str, String), Value>,
    number: u64,
    has_gap: bool,
    every: Interval,
}

/// What a client looks at.
#[derive(Debug, Default, PartialEq, Eq)]
struct Topics {
    /// Names of queues; all if empty.
    queues: Option<Vec<String>>,
    operations: bool,
    /// Queues whose jobs are counted.
    job_queues: Vec<String>,
    /// Single jobs: queue and id.
    jobs: Vec<(String, String)>,
}

impl Endpoint for StreamEvents {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/events";
    const SUMMARY: &'static str =
        "Streams changes as server-sent events: queue.stats, op.progress, job.stats, job.event, gap";
    const SHOWS_STATE: bool = false;
    type Path = Nothing;
    type Query = EventsQuery;
    type Body = Nothing;
    type Reply = Watch;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Watch, AdminAnswer> {
        let EventsQuery { topics, tenant } = call.query;
        let tenant = tenant.map(|named| api.tenant(&named)).transpose()?;
        let topics = Topics::parse(&topics)?;
        let mut every = interval(EVERY);
        every.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Watch {
            api: api.clone(),
            tenant,
            topics,
            timelines: BTreeMap::new(),
            told: BTreeMap::new(),
            number: 0,
            has_gap: call.is_resumed,
            every,
        })
    }
}

impl Reply for Watch {
    const CONTENT_TYPE: &'static str = "text/event-stream";

    fn schema(schemas: &mut SchemaGenerator) -> Schema {
        schemas.subschema_for::<String>()
    }

    fn respond(self, _: StatusCode) -> Response {
        let keep_alive = KeepAlive::new().interval(HEARTBEAT);
        Sse::new(events(self)).keep_alive(keep_alive).into_response()
    }
}

impl Topics {
    fn parse(text: &str) -> Result<Self, AdminAnswer> {
        let (mut names, mut operations) = (None, false);
        let mut of_queues = false;
        let (mut job_queues, mut jobs) = (Vec::new(), Vec::new());
        for topic in text.split(',') {
            match topic.split_once(':') {
                Some(("queues", name)) => {
                    names.get_or_insert_with(Vec::new).push(name.to_owned());
                    of_queues = true;
                }
                Some(("jobs", queue)) => job_queues.push(queue.to_owned()),
                Some(("job", name)) if name.contains('/') => jobs.extend(
                    name.split_once('/')
                        .map(|(queue, id)| (queue.to_owned(), id.to_owned())),
                ),
                None if topic == "queues" => (names, of_queues) = (Some(Vec::new()), true),
                None if topic == "operations" => (operations, of_queues) = (true, false),
                // Further names of the topic before.
                None if of_queues => names.get_or_insert_with(Vec::new).push(topic.to_owned()),
                Some(_) | None => {
                    let cause = "topics are queues, queues:NAME, operations, jobs:QUEUE and job:QUEUE/ID";
                    return Err(invalid(
                        format!("there is no topic {topic:?}"),
                        cause,
                        "?topics=queues:orders,operations",
                    ));
                }
            }
        }
        Ok(Self {
            queues: names,
            operations,
            job_queues,
            jobs,
        })
    }
}

fn events(watch: Watch) -> impl Stream<Item = Result<Event, Infallible>> {
    let rounds = stream::unfold(watch, |mut watch| async move {
        watch.every.tick().await;
        let changes = watch.look().await;
        Some((stream::iter(changes), watch))
    });
    rounds.flatten().map(Ok)
}

impl Watch {
    /// Returns what is new since the last look.
    async fn look(&mut self) -> Vec<Event> {
        let mut now: BTreeMap<(&'static str, String), Value> = BTreeMap::new();
        if let Some(names) = &self.topics.queues
            && let Ok(queues) = self.api.broker.queues().await
        {
            let is_watched = |queue: &&QueueView| {
                let key = queue.key();
                self.tenant.is_none_or(|tenant| tenant == key.tenant)
                    && (names.is_empty() || names.iter().any(|name| name == key.name.as_str()))
            };
            for queue in queues.iter().filter(is_watched) {
                let name = format!("{}/{}", queue.key().tenant, queue.key().name);
                now.insert(("queue.stats", name), json!(Queue::new(queue, None)));
            }
        }
        if self.topics.operations
            && let Ok(found) = self.api.operations().await
        {
            for (source, task) in &found {
                let operation = Operation::new(source, task);
                now.insert(("op.progress", operation.id.clone()), json!(operation));
            }
        }
        let mut events = Vec::new();
        if std::mem::take(&mut self.has_gap) {
            events.push(self.event("gap", &json!({ "schema": 1 })));
        }
        events.extend(self.look_at_jobs(&mut now).await);
        let gone: Vec<_> = self
            .told
            .keys()
            .filter(|name| !now.contains_key(*name))
            .cloned()
            .collect();
        for (kind, name) in gone {
            events.push(self.event(kind, &json!({ "name": name, "gone": true })));
        }
        for (name, value) in &now {
            if self.told.get(name) != Some(value) {
                events.push(self.event(name.0, value));
            }
        }
        self.told = now;
        events
    }

    /// Adds the job counts of watched queues to `now`, and returns the new events of watched jobs.
    async fn look_at_jobs(&mut self, now: &mut BTreeMap<(&'static str, String), Value>) -> Vec<Event> {
        let Topics { job_queues, jobs, .. } = &self.topics;
        if job_queues.is_empty() && jobs.is_empty() {
            return Vec::new();
        }
        let queues = self.api.broker.queues().await.unwrap_or_default();
        let mut news = Vec::new();
        for view in queues
            .iter()
            .filter(|queue| self.tenant.is_none_or(|tenant| tenant == queue.key().tenant))
        {
            let (tenant, queue) = (view.key().tenant, view.key().name.as_str());
            if job_queues.iter().any(|name| name == queue) {
                let counts: BTreeMap<_, _> = view.jobs().collect();
                let stats = json!({ "account": tenant.to_string(), "queue": queue, "counts": counts });
                now.insert(("job.stats", format!("{tenant}/{queue}")), stats);
            }
            for (_, id) in jobs.iter().filter(|(name, _)| name == queue) {
                let Some(job) = self.api.job(tenant, queue, id).await else {
                    continue;
                };
                let timeline = job["timeline"].as_array().cloned().unwrap_or_default();
                let told = self
                    .timelines
                    .insert(format!("{tenant}/{queue}/{id}"), timeline.clone())
                    .unwrap_or_default();
                for mut event in timeline.into_iter().filter(|event| !told.contains(event)) {
                    event["account"] = tenant.to_string().into();
                    for field in ["queue", "id", "state"] {
                        event[field] = job[field].clone();
                    }
                    news.push(event);
                }
            }
        }
        news.iter().map(|event| self.event("job.event", event)).collect()
    }

    fn event(&mut self, kind: &str, data: &Value) -> Event {
        self.number += 1;
        Event::default()
            .id(self.number.to_string())
            .event(kind)
            .data(data.to_string())
    }
}
