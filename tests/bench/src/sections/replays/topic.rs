//! The topic that the sections measure, and its clients.
//!
//! The bench is not optimized, so requests are prepared once, and responses are parsed as little as possible.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::{Launch, Server, poll};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Bench;
use crate::client::Client;
use crate::server::Readings;

pub(super) const ACCOUNT: &str = "000000000000";
/// Number of messages in one request.
pub(super) const BATCH: u32 = 10;
pub(super) const BODY_BYTES: usize = 100;
/// Maximum duration of a replay, and of the server's background work.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

const CONNECTIONS: u32 = 16;
pub(super) const ARN: &str = "arn:aws:sns:us-east-1:000000000000:events";
const ARCHIVE: &str = "/api/topics/events/archive";
pub(super) const REPLAYS: &str = "/api/topics/events/replays";
const QUEUE: &str = "subscriber";

/// A memory limit under which the largest archive is not trimmed. Ten million messages take less than 2 GiB, but the
/// shares that leave capacity for a snapshot and for other accounts need a limit of more than 8 GiB.
const MEMORY_BYTES: &str = "16GiB";
/// Interval at which the status of a replay is polled.
pub(super) const STATUS_INTERVAL: Duration = Duration::from_millis(5);
/// A server is idle if it uses less than `IDLE_CPU_MICROS` in `IDLE_WINDOW`.
const IDLE_WINDOW: Duration = Duration::from_millis(200);
const IDLE_CPU_MICROS: f64 = 10_000.0;

/// Returns the settings of the measured servers.
pub(super) fn launch(bench: &Bench) -> Launch {
    bench.dev().variable("HOLDFAST_MEMORY_BYTES", MEMORY_BYTES)
}

/// A server with one topic.
#[derive(Debug)]
pub(super) struct Topic {
    pub(super) server: Server,
}

impl Topic {
    /// Starts a server, and creates a topic without subscribers and without an archive.
    pub(super) fn start(launch: Launch) -> Result<Self> {
        let topic = Self {
            server: Server::start(launch)?,
        };
        topic.call_sns("Action=CreateTopic&Name=events")?;
        Ok(topic)
    }

    /// Starts a server whose topic has an empty archive.
    pub(super) fn with_archive(launch: Launch) -> Result<Self> {
        let topic = Self::start(launch)?;
        topic.server.rest().put(ARCHIVE, json!({ "retention": "1d" }))?;
        Ok(topic)
    }

    /// Returns the archive's description, after checking that the archive has `messages` messages and was never trimmed.
    pub(super) fn check_archive(&self, messages: u32) -> Result<Value> {
        let archive = self.server.rest().get(ARCHIVE)?;
        ensure!(archive["evicted"] == 0, "the archive was trimmed: {archive}");
        ensure!(
            archive["messages"] == messages,
            "{messages} were published: {archive}"
        );
        Ok(archive)
    }

    /// Returns a `PublishBatch` request.
    pub(super) fn prepare_batch(&self, body_bytes: usize) -> Result<Vec<u8>> {
        let body = "x".repeat(body_bytes);
        let mut form = format!("Action=PublishBatch&TopicArn={ARN}");
        for number in 1..=BATCH {
            let entry = format!("PublishBatchRequestEntries.member.{number}");
            form += &format!("&{entry}.Id={number}&{entry}.Message={body}");
        }
        Ok(Client::connect(&self.server)?.prepare_form(&form))
    }

    /// Publishes `messages` messages, a multiple of [`BATCH`].
    pub(super) fn publish(&self, messages: u32, body_bytes: usize) -> Result<()> {
        repeat(&self.server, &self.prepare_batch(body_bytes)?, messages / BATCH)
    }

    /// Subscribes a new queue with raw delivery.
    pub(super) fn subscribe(&self) -> Result<Subscription<'_>> {
        let mut client = Client::connect(&self.server)?;
        let queue = client.create_queue(QUEUE)?;

        let response = self.call_sns(&format!(
            "Action=Subscribe&TopicArn={ARN}&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:{ACCOUNT}:{QUEUE}\
             &Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true"
        ))?;
        let arn = response.split(['<', '>']).find(|text| text.starts_with("arn:"));

        Ok(Subscription {
            server: &self.server,
            client,
            arn: arn.context("the subscription has no ARN")?.to_owned(),
            queue,
        })
    }

    pub(super) fn call_sns(&self, form: &str) -> Result<String> {
        let mut client = Client::connect(&self.server)?;
        let request = client.prepare_form(form);
        Ok(String::from_utf8(client.answer(form, &request)?)?)
    }
}

/// A queue that is subscribed to the topic.
#[derive(Debug)]
pub(super) struct Subscription<'a> {
    server: &'a Server,
    client: Client,
    arn: String,
    /// The URL of the queue.
    pub(super) queue: String,
}

impl Subscription<'_> {
    /// Starts a replay, and returns its id.
    pub(super) fn start_replay(&mut self, from: &str) -> Result<String> {
        self.start(json!({ "from": from }))
    }

    fn start(&mut self, mut input: Value) -> Result<String> {
        input["subscription"] = self.arn.as_str().into();
        let replay = self.client.rest(&format!("POST {REPLAYS}"), &input)?;
        Ok(replay["id"].as_str().context("the replay has no id")?.to_owned())
    }

    pub(super) fn cancel_replay(&self, id: &str) -> Result<()> {
        let reply = self.server.rest().send(&format!("DELETE {REPLAYS}/{id}"), b"")?;
        ensure!(reply.status < 300, "{}", reply.text());
        Ok(())
    }

    /// Replays the whole archive of `messages` messages, and returns the time until all of them are in the queue.
    pub(super) fn replay_all(&mut self, messages: u32) -> Result<Duration> {
        let mut connection = self.server.connect()?;

        let began = Instant::now();
        let id = self.start(json!({ "from": "earliest", "all": true }))?;
        let path = format!("{REPLAYS}/{id}");
        let replay = poll("the replay to end", TIMEOUT, STATUS_INTERVAL, || {
            let replay = connection.request("GET", &path, &[], b"")?.json()?;
            Ok((replay["status"] != "running").then_some(replay))
        })?;
        let elapsed = began.elapsed();

        ensure!(replay["delivered"] == messages, "{replay}");
        Ok(elapsed)
    }

    /// Empties the queue, and waits until the server has freed the messages.
    pub(super) fn purge(&mut self) -> Result<()> {
        self.client
            .call("PurgeQueue", &json!({ "QueueUrl": self.queue }))?;
        wait_until_idle(self.server)
    }
}

/// A connection that receives and deletes batches.
#[derive(Debug)]
pub(super) struct Consumer<'a> {
    pub(super) client: Client,
    queue: &'a str,
    receive: Vec<u8>,
}

#[derive(Deserialize)]
struct Received {
    #[serde(default, rename = "Messages")]
    messages: Vec<ReceivedMessage>,
}

#[derive(Deserialize)]
struct ReceivedMessage {
    #[serde(rename = "ReceiptHandle")]
    handle: String,
}

impl<'a> Consumer<'a> {
    pub(super) fn connect(server: &Server, queue: &'a str) -> Result<Self> {
        let client = Client::connect(server)?;
        let input = json!({ "QueueUrl": queue, "MaxNumberOfMessages": BATCH });
        let receive = client.prepare("ReceiveMessage", &input)?;
        Ok(Self {
            client,
            queue,
            receive,
        })
    }

    /// Receives and deletes one batch, and returns the number of its messages.
    pub(super) fn consume(&mut self) -> Result<u32> {
        let response = self.client.answer("ReceiveMessage", &self.receive)?;
        let received: Received = serde_json::from_slice(&response)?;
        if received.messages.is_empty() {
            return Ok(0);
        }

        let mut entries = Vec::new();
        for (id, message) in received.messages.iter().enumerate() {
            entries.push(format!(r#"{{"Id":"{id}","ReceiptHandle":"{}"}}"#, message.handle));
        }
        let input = format!(
            r#"{{"QueueUrl":"{}","Entries":[{}]}}"#,
            self.queue,
            entries.join(",")
        );

        let delete = self.client.prepare_json("DeleteMessageBatch", input.as_bytes());
        self.client.repeat(&delete)?;
        Ok(u32::try_from(entries.len())?)
    }
}

/// Runs `work` on one thread for each connection, with the thread's number, and returns the sum of the results.
pub(super) fn on_all_connections(work: impl Fn(u32) -> Result<u32> + Sync) -> Result<u32> {
    let work = &work;
    thread::scope(|scope| {
        let threads: Vec<_> = (0..CONNECTIONS)
            .map(|number| scope.spawn(move || work(number)))
            .collect();

        let mut sum = 0;
        for thread in threads {
            sum += thread.join().expect("a client does not panic")?;
        }
        Ok(sum)
    })
}

/// Sends a prepared request `count` times, and waits until the server is idle again.
pub(super) fn repeat(server: &Server, request: &[u8], count: u32) -> Result<()> {
    on_all_connections(|number| {
        let mut client = Client::connect(server)?;
        for _ in (number..count).step_by(CONNECTIONS as usize) {
            client.answer("a batch", request)?;
        }
        Ok(0)
    })?;
    wait_until_idle(server)
}

/// Waits until the server has finished its background work, such as a snapshot, which would disturb the next measurement.
pub(super) fn wait_until_idle(server: &Server) -> Result<()> {
    poll("the server to be idle", TIMEOUT, Duration::ZERO, || {
        let before = server.cpu()?;
        thread::sleep(IDLE_WINDOW);
        Ok((server.cpu()?.micros_since(&before) < IDLE_CPU_MICROS).then_some(()))
    })
}

/// Returns the order of the two sides in a run. Each side goes first in turn, because the disk may still be busy.
pub(super) const fn sides(run: usize) -> [usize; 2] {
    if run.is_multiple_of(2) { [0, 1] } else { [1, 0] }
}
