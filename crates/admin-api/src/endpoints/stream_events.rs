//! `GET /api/v1/events`: what changes, as it changes, in server-sent events, for consoles.
//!
//! A client says with `topics` what it looks at: `queues:orders,invoices` (of one account with `tenant`), `operations`, `jobs:exports`,
//! `job:exports/ID`. It gets what is different from what it got before, at most once a second. Nothing is kept for a slow one: it gets the present, and a client
//! that comes back hears `gap` first, to read everything again.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, Stream, StreamExt};
use queue_core::QueueView;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, interval};
use types::TenantId;

use crate::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing, Reply, StatusCode};
use crate::queues::QueueStats;
use crate::refusals::invalid;

/// How often a client hears of changes at most.
const EVERY: Duration = Duration::from_secs(1);
/// How old a sample may be that streams share. It is less than [`EVERY`], so that none looks at the same sample twice.
const SAMPLE_AGE_MAX: Duration = Duration::from_millis(500);
/// How often a silent stream says that it lives.
const HEARTBEAT: Duration = Duration::from_secs(15);
/// After a long look a stream pauses so many times as long, to leave the control port to others.
const PAUSE_FACTOR: u32 = 9;
/// Events that can wait for the client to read them.
const EVENTS_AHEAD: usize = 64;

pub(crate) struct StreamEvents;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EventsQuery {
    /// queues, queues:NAME, operations, jobs:QUEUE and job:QUEUE/ID, separated by commas; by default, all queues and operations
    #[serde(default = "all_topics")]
    topics: String,
    /// Only queues and operations of this account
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
    has_gap: bool,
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
    const ACCESS: Access = Access::Viewer;
    const SHOWS_STATE: bool = false;
    type Path = Nothing;
    type Query = EventsQuery;
    type Body = Nothing;
    type Reply = Watch;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Watch, AdminAnswer> {
        let EventsQuery { topics, tenant } = call.query;
        let tenant = tenant.map(|named| api.tenant(&named)).transpose()?;
        let topics = Topics::parse(&topics)?;
        Ok(Watch {
            api: api.clone(),
            tenant,
            topics,
            timelines: BTreeMap::new(),
            has_gap: call.is_resumed,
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
    let (sender, mut receiver) = mpsc::channel(EVENTS_AHEAD);
    let mut client = Client {
        events: sender.clone(),
        known: BTreeMap::new(),
        number: 0,
        look: 0,
        waited: Duration::ZERO,
    };
    tokio::spawn(async move {
        tokio::select! {
            () = sender.closed() => {}
            () = watch.run(&mut client) => {}
        }
    });
    stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok)
}

impl Watch {
    async fn run(mut self, client: &mut Client) {
        if self.has_gap {
            client.send("gap", &json!({ "schema": 1 })).await;
        }
        let mut every = interval(EVERY);
        loop {
            every.tick().await;
            let began = Instant::now();
            self.look(client).await;
            let worked = began.elapsed().saturating_sub(std::mem::take(&mut client.waited));
            every.reset_after((worked * PAUSE_FACTOR).clamp(EVERY, HEARTBEAT));
        }
    }

    /// Tells the client what is new since the last look.
    async fn look(&mut self, client: &mut Client) {
        let Topics {
            queues,
            job_queues,
            jobs,
            ..
        } = &self.topics;
        // The first look has everything that was answered before the stream began.
        let max_age = if client.look == 0 {
            Duration::ZERO
        } else {
            SAMPLE_AGE_MAX
        };
        if (queues.is_some() || !job_queues.is_empty() || !jobs.is_empty())
            && let Ok(sample) = self.api.sampler.sample(max_age).await
        {
            let queues = self
                .tenant
                .map_or(sample.queues(), |tenant| sample.of_account(tenant));
            for queue in queues {
                if self.api.caller.sees_queue(queue.view.key()) {
                    self.look_at_queue(&queue.view, client).await;
                }
            }
        }
        if self.topics.operations
            && let Ok(found) = self.api.operations(self.tenant).await
        {
            for operation in found.operations {
                client
                    .update("op.progress", operation.id.clone(), &operation)
                    .await;
            }
        }
        client.end_look().await;
    }

    async fn look_at_queue(&mut self, view: &QueueView, client: &mut Client) {
        let (tenant, queue) = (view.key().tenant, view.key().name.as_str());
        let is_among = |names: &[String]| names.iter().any(|name| name == queue);
        let name = || format!("{tenant}/{queue}");
        if self
            .topics
            .queues
            .as_ref()
            .is_some_and(|names| names.is_empty() || is_among(names))
        {
            client
                .update("queue.stats", name(), &QueueStats::new(view, None))
                .await;
        }
        for (_, id) in self.topics.jobs.iter().filter(|(name, _)| name == queue) {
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
                client.send("job.event", &event).await;
            }
        }
        if is_among(&self.topics.job_queues) {
            let counts: BTreeMap<_, _> = view.jobs().collect();
            let stats = json!({ "account": tenant.to_string(), "queue": queue, "counts": counts });
            client.update("job.stats", name(), &stats).await;
        }
    }
}

/// The reader of a stream.
struct Client {
    events: mpsc::Sender<Event>,
    /// What it was told, by kind and name. Accounts can make 100,000 queues, so only a hash is kept of each.
    known: BTreeMap<(&'static str, String), Known>,
    /// The id of its last event.
    number: u64,
    /// The number of the look in progress.
    look: u64,
    /// How long that look has waited for it to read.
    waited: Duration,
}

struct Known {
    hash: u64,
    /// The last look that found it.
    look: u64,
}

impl Client {
    /// Sends something unless the client knows it as it is.
    async fn update(&mut self, kind: &'static str, name: String, value: &(impl Serialize + Sync)) {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(text_of(value));
        let before = self.known.insert(
            (kind, name),
            Known {
                hash,
                look: self.look,
            },
        );
        match before.is_some_and(|before| before.hash == hash) {
            true => consume_budget().await,
            false => self.send(kind, value).await,
        }
    }

    /// Names what this look has not found again.
    async fn end_look(&mut self) {
        let look = self.look;
        let gone = Vec::from_iter(self.known.extract_if(.., |_, known| known.look != look));
        for ((kind, name), _) in gone {
            self.send(kind, &json!({ "name": name, "gone": true })).await;
        }
        self.look += 1;
    }

    async fn send(&mut self, kind: &str, value: &(impl Serialize + Sync)) {
        self.number += 1;
        let event = Event::default()
            .id(self.number.to_string())
            .event(kind)
            .data(text_of(value));
        let began = Instant::now();
        if self.events.send(event).await.is_err() {
            // The task ends as soon as it waits.
            std::future::pending::<()>().await;
        }
        self.waited += began.elapsed();
    }
}

fn text_of(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all keys are texts")
}
