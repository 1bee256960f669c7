//! `GET /api/v1/events`: streams changes to consoles as server-sent events.
//!
//! A client subscribes with the `topics` parameter: `queues:orders,invoices` (limited to one account by `tenant`),
//! `operations`, `jobs:exports` or `job:exports/ID`. The server polls the state at most once a second, and sends the
//! items that have changed since the client last received them.
//!
//! No history is kept for a slow client, which simply receives the current state. A client that reconnects first
//! receives a `gap` event, which tells it to reload everything.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use diagnosis::samples::{Sample, SampledQueue};
use futures_util::stream::{self, Stream, StreamExt};
use queue_core::QueueView;
use rest_api::RestApi;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, interval};
use types::{PartitionId, TenantId};

use crate::fanout::{Lines, Partitions, Question};
use crate::operations::operation::OperationIndex;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{invalid, refused};
use crate::protocol::request_context::RequestContext;
use crate::queues::queue::queue_stats;
use crate::routing::endpoint::{
    Access, AdminAnswer, Call, Endpoint, Method, Nothing, Reply, Route, StatusCode,
};
use crate::sampler::Sampler;
use crate::state::account_calls::fetch_job;
use crate::state::resolver::Resolver;

/// Minimum interval between two polls for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum age of a queue sample that a stream may reuse. Less than [`POLL_INTERVAL`], so that no stream reads the same
/// sample in two consecutive polls.
const SAMPLE_AGE_MAX: Duration = Duration::from_millis(500);
/// Interval between keep-alive messages on an idle stream.
const HEARTBEAT: Duration = Duration::from_secs(15);
/// Length of the pause after a poll, as a multiple of the poll's duration. The pause is kept between `POLL_INTERVAL`
/// and `HEARTBEAT`, and leaves time for other requests on the control port.
const PAUSE_FACTOR: u32 = 9;
/// Maximum number of events buffered for a client that has not read them yet.
const EVENTS_AHEAD: usize = 64;

const QUEUE_STATS: &str = "queue.stats";
const JOB_STATS: &str = "job.stats";
const JOB_EVENT: &str = "job.event";
const OP_PROGRESS: &str = "op.progress";

pub(crate) struct StreamEvents;

#[derive(Debug, Deserialize, JsonSchema)]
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

pub(crate) struct EventStream {
    partitions: Partitions,
    operation_index: OperationIndex,
    context: RequestContext,
    tenant: Option<TenantId>,
    topics: Topics,
    /// The job timelines already sent to the client, keyed by account, queue and job id.
    timelines: BTreeMap<String, Vec<Value>>,
    has_gap: bool,
}

/// The items that a client has subscribed to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Topics {
    /// The names of the queues to report. An empty list means all queues, and `None` means no queues.
    queues: Option<Vec<String>>,
    operations: bool,
    /// Queues whose jobs are counted.
    job_queues: Vec<String>,
    /// Individual jobs, each as a queue name and a job id.
    jobs: Vec<(String, String)>,
}

/// A request to a partition for the current state of the items that a client has subscribed to.
///
/// The response consists of lines of the form `KIND NAME DOCUMENT`. For `job.event`, the document is the whole job.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct EventsQuestion {
    tenant: Option<TenantId>,
    topics: Topics,
    /// Whether the response must reflect every change that was acknowledged before this request.
    #[serde(rename = "is_first")]
    is_fresh: bool,
}

impl Route for StreamEvents {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/events";
    type Path = Nothing;
    type Query = EventsQuery;
    type Body = Nothing;
    type Reply = EventStream;
}

impl Endpoint for StreamEvents {
    const SUMMARY: &'static str =
        "Streams changes as server-sent events: queue.stats, op.progress, job.stats, job.event, gap";
    const ACCESS: Access = Access::Viewer;
    const SHOWS_STATE: bool = false;
    type Services = (OperationIndex, Resolver, Partitions);

    async fn run(
        (operation_index, resolver, partitions): &Self::Services,
        call: Call<Self>,
    ) -> Result<EventStream, AdminAnswer> {
        let context = &call.context;
        let EventsQuery { topics, tenant } = call.query;
        let tenant = tenant
            .map(|named| resolver.own_account(&context.caller, &named))
            .transpose()?;
        let topics = Topics::parse(&topics)?;

        Ok(EventStream {
            partitions: partitions.clone(),
            operation_index: operation_index.clone(),
            context: context.clone(),
            tenant,
            topics,
            timelines: BTreeMap::new(),
            has_gap: call.is_resumed,
        })
    }
}

impl Reply for EventStream {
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
        let mut names = None;
        let mut operations = false;
        let mut of_queues = false;
        let mut job_queues = Vec::new();
        let mut jobs = Vec::new();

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
                // A bare name continues the preceding `queues:` list.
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

fn events(watch: EventStream) -> impl Stream<Item = Result<Event, Infallible>> {
    let (sender, mut receiver) = mpsc::channel(EVENTS_AHEAD);
    let mut client = Client {
        events: sender.clone(),
        known: BTreeMap::new(),
        number: 0,
        poll_number: 0,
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

impl EventStream {
    async fn run(mut self, client: &mut Client) {
        if self.has_gap {
            client.send("gap", &text_of(&json!({ "schema": 1 }))).await;
        }

        let mut every = interval(POLL_INTERVAL);
        loop {
            every.tick().await;
            let began = Instant::now();
            self.poll(client).await;
            let worked = began.elapsed().saturating_sub(std::mem::take(&mut client.waited));
            every.reset_after((worked * PAUSE_FACTOR).clamp(POLL_INTERVAL, HEARTBEAT));
        }
    }

    /// Polls the current state, and sends the client everything that has changed since the last poll.
    async fn poll(&mut self, client: &mut Client) {
        let Topics {
            queues,
            job_queues,
            jobs,
            ..
        } = &self.topics;

        // The partitions that this poll could not read completely (`None` for all). Their items must not be reported as
        // gone.
        let mut unseen = Some(Vec::new());
        if queues.is_some() || !job_queues.is_empty() || !jobs.is_empty() {
            // The first poll must reflect every change that was acknowledged before the stream started.
            unseen = self.poll_queues(client, client.poll_number == 0).await;
            // After a partition changes owner, the shared sample can be older than the last poll and lack a new queue.
            // Check a fresh sample before reporting a queue as gone.
            if unseen
                .as_ref()
                .is_some_and(|unseen| client.misses_a_queue(unseen))
            {
                unseen = self.poll_queues(client, true).await;
            }
        }

        let mut knows_operations = true;
        if self.topics.operations {
            let found = self.operation_index.operations(&self.context, self.tenant).await;
            knows_operations = found.as_ref().is_ok_and(|found| found.is_complete);
            for operation in found.map(|found| found.operations).unwrap_or_default() {
                client
                    .update(OP_PROGRESS, &operation.id, &text_of(&operation), None)
                    .await;
            }
        }

        let was_seen = |partition: Option<PartitionId>| match partition {
            Some(partition) => unseen.as_ref().is_some_and(|unseen| !unseen.contains(&partition)),
            None => knows_operations,
        };
        client.end_poll(&was_seen).await;
    }

    /// Polls the partitions, and sends the client the changes to queues and jobs.
    ///
    /// Returns the partitions that could not be read completely, or `None` if the whole poll failed.
    async fn poll_queues(&mut self, client: &mut Client, is_fresh: bool) -> Option<Vec<PartitionId>> {
        let question = EventsQuestion {
            tenant: self.tenant,
            topics: self.topics.clone(),
            is_fresh,
        };
        let gathered = self
            .partitions
            .gather(&self.context, &question, self.tenant)
            .await
            .ok()?;

        let mut unseen = gathered.missing;
        for (partition, Lines(mut lines)) in gathered.parts {
            while let Some(line) = lines.next().await {
                match line {
                    Ok(line) => self.forward_line(&line, partition, client).await,
                    Err(_) => unseen.push(partition),
                }
            }
        }
        Some(unseen)
    }

    async fn forward_line(&mut self, line: &str, partition: PartitionId, client: &mut Client) {
        let (kind, rest) = line.split_once(' ').unwrap_or_default();
        let (name, text) = rest.split_once(' ').unwrap_or_default();
        match kind {
            QUEUE_STATS => client.update(QUEUE_STATS, name, text, Some(partition)).await,
            JOB_STATS => client.update(JOB_STATS, name, text, Some(partition)).await,
            JOB_EVENT => self.send_job_events(name, text, client).await,
            _ => {}
        }
    }

    async fn send_job_events(&mut self, account: &str, job: &str, client: &mut Client) {
        let job: Value = serde_json::from_str(job).unwrap_or_default();
        let timeline = job["timeline"].as_array().cloned().unwrap_or_default();
        let name = format!("{account}/{}/{}", job["queue"], job["id"]);

        let sent = self.timelines.insert(name, timeline.clone()).unwrap_or_default();
        for mut event in timeline.into_iter().filter(|event| !sent.contains(event)) {
            event["account"] = account.into();
            for field in ["queue", "id", "state"] {
                event[field] = job[field].clone();
            }
            client.send(JOB_EVENT, &text_of(&event)).await;
        }
    }
}

impl Question for EventsQuestion {
    const NAME: &'static str = "events";
    type Part = Lines;
    type Services = (Arc<Sampler>, RestApi);

    async fn answer(
        &self,
        (sampler, rest): &Self::Services,
        context: &RequestContext,
    ) -> Result<Lines, AdminAnswer> {
        let max_age = if self.is_fresh {
            Duration::ZERO
        } else {
            SAMPLE_AGE_MAX
        };
        let sample = sampler.sample(max_age).await.map_err(|error| refused(&error))?;

        let places = 0..self.queues(&sample).len();
        let shared = Arc::new((self.clone(), rest.clone(), context.caller.clone(), sample));
        let lines = stream::iter(places).then(move |place| {
            let shared = Arc::clone(&shared);
            async move {
                let (question, rest, caller, sample) = &*shared;
                consume_budget().await;
                stream::iter(
                    question
                        .lines_of(rest, caller, &question.queues(sample)[place].view)
                        .await,
                )
            }
        });
        Ok(Lines(lines.flatten().map(Ok).boxed()))
    }
}

impl EventsQuestion {
    fn queues<'a>(&self, sample: &'a Sample) -> &'a [SampledQueue] {
        self.tenant
            .map_or(sample.queues(), |tenant| sample.of_account(tenant))
    }

    async fn lines_of(&self, rest: &RestApi, caller: &Caller, view: &QueueView) -> Vec<String> {
        let tenant = view.key().tenant;
        let queue = view.key().name.as_str();
        let mut lines = Vec::new();
        if !caller.sees_queue(view.key()) {
            return lines;
        }

        let is_among = |names: &[String]| names.iter().any(|name| name == queue);
        if self
            .topics
            .queues
            .as_ref()
            .is_some_and(|names| names.is_empty() || is_among(names))
        {
            lines.push(format!(
                "{QUEUE_STATS} {tenant}/{queue} {}",
                text_of(&queue_stats(view, None))
            ));
        }

        for (name, id) in &self.topics.jobs {
            if name == queue
                && let Some(job) = Box::pin(fetch_job(rest, tenant, queue, id)).await
            {
                lines.push(format!("{JOB_EVENT} {tenant} {job}"));
            }
        }

        if is_among(&self.topics.job_queues) {
            let counts: BTreeMap<_, _> = view.jobs().collect();
            let stats = json!({ "account": tenant.to_string(), "queue": queue, "counts": counts });
            lines.push(format!("{JOB_STATS} {tenant}/{queue} {stats}"));
        }
        lines
    }
}

/// The server-side state of the client that reads an event stream.
struct Client {
    events: mpsc::Sender<Event>,
    /// The items sent to the client, by kind and name. There can be 100,000 queues, so only a hash of each item is
    /// kept.
    known: BTreeMap<(&'static str, String), ShownItem>,
    /// The id of the last event sent.
    number: u64,
    /// The number of the current poll.
    poll_number: u64,
    /// Time that the current poll has spent waiting for the client to read.
    waited: Duration,
}

struct ShownItem {
    hash: u64,
    /// The number of the last poll that found the item.
    poll_number: u64,
    /// The partition in which the item was found, or `None` for an operation.
    partition: Option<PartitionId>,
}

impl Client {
    /// Sends an item to the client, unless the client already has the same version.
    async fn update(&mut self, kind: &'static str, name: &str, text: &str, partition: Option<PartitionId>) {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(text);
        let poll_number = self.poll_number;
        let before = self.known.insert(
            (kind, name.to_owned()),
            ShownItem {
                hash,
                poll_number,
                partition,
            },
        );

        if before.is_some_and(|before| before.hash == hash) {
            consume_budget().await;
        } else {
            self.send(kind, text).await;
        }
    }

    /// Returns whether a known queue is missing from the current poll, although the queue's partition was read
    /// completely.
    fn misses_a_queue(&self, unseen: &[PartitionId]) -> bool {
        let missed = self
            .known
            .values()
            .filter(|known| known.poll_number != self.poll_number);
        missed
            .filter_map(|known| known.partition)
            .any(|partition| !unseen.contains(&partition))
    }

    /// Ends the current poll. Reports as gone each known item that the poll did not find, provided that `was_seen`
    /// confirms that the item's partition was read.
    async fn end_poll(&mut self, was_seen: &(dyn Fn(Option<PartitionId>) -> bool + Sync)) {
        let poll_number = self.poll_number;
        let gone: Vec<_> = self
            .known
            .extract_if(.., |_, known| {
                known.poll_number != poll_number && was_seen(known.partition)
            })
            .collect();
        for ((kind, name), _) in gone {
            self.send(kind, &text_of(&json!({ "name": name, "gone": true })))
                .await;
        }

        self.poll_number += 1;
    }

    async fn send(&mut self, kind: &str, text: &str) {
        self.number += 1;
        let event = Event::default()
            .id(self.number.to_string())
            .event(kind)
            .data(text);

        let began = Instant::now();
        if self.events.send(event).await.is_err() {
            // The client has disconnected. Wait forever, so that the `select!` in `events` ends the task.
            std::future::pending::<()>().await;
        }
        self.waited += began.elapsed();
    }
}

fn text_of(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all map keys are strings")
}
