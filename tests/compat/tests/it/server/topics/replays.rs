//! Archives and their replays survive a failover, a crash, an account move and a restore.
//!
//! A replay waits while its target holds half of the account's message quota. The tests use that rule to keep a replay
//! running until they interrupt it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio, advance, patiently};
use harness::topic::Publisher;
use harness::{
    Instances, Launch, Redis, Reply, Scratch, Server, Shell, Stub, eventually, list, poll, wait_for,
};
use serde_json::{Value, json};

use super::webhooks::receiver::{ACCOUNT, advance_until, limit_account, subscriptions};
use crate::fixtures::backups::{Operator, back_up, restored};

/// The numbers of the messages that are published before a replay, and while the replay runs.
const ARCHIVED: Range<u64> = 0..50;
const LIVE: Range<u64> = 50..60;
/// A message quota that stops a replay after 20 messages, and leaves capacity for the live messages.
const QUOTA: u64 = 40;

/// The name of a FIFO topic, and of its subscribed queue.
const ORDERS: &str = "orders.fifo";
/// The standard topic of the webhook.
const EVENTS: &str = "events";
/// The start of every body, which is followed by the message's number.
const BODY_PREFIX: &str = "a-confidential-body-";

/// The number of a message, and whether the message is marked as replayed.
type Arrival = (u64, bool);

/// A replay that a test has started.
struct Replay {
    path: String,
}

impl Replay {
    /// Replays a topic's whole archive to a subscription.
    fn start(server: &Server, topic: &str, subscription: &str) -> Result<Self> {
        let replays = format!("/api/topics/{topic}/replays");
        let input = json!({ "subscription": subscription, "from": "earliest" });
        let started = server.rest().retrying().post(&replays, input)?;

        let id = started["id"].as_str().context("the replay has no id")?;
        Ok(Self {
            path: format!("{replays}/{id}"),
        })
    }

    /// Waits until the quota has stopped the replay partway through the archive.
    fn wait_until_held(&self, server: &Server) -> Result<()> {
        eventually(|| {
            let replay = server.rest().get(&self.path)?;
            ensure!(replay["status"] == "running", "{replay}");
            ensure!(replay["waiting"] == true, "{replay}");
            ensure!(
                replay["done"] != 0 && replay["done"] != replay["total"],
                "{replay}"
            );
            Ok(())
        })
    }

    fn wait_until_completed(&self, server: &Server) -> Result<()> {
        eventually(|| {
            let replay = server.rest().get(&self.path)?;
            ensure!(replay["status"] == "completed", "{replay}");
            ensure!(replay["delivered"] == replay["total"], "{replay}");
            Ok(())
        })
    }
}

/// A webhook's receiver, which accepts a set number of requests and fails all later ones.
struct Receiver {
    stub: Stub,
    state: Arc<Mutex<ReceiverState>>,
}

#[derive(Default)]
struct ReceiverState {
    /// Number of further requests to accept.
    capacity: usize,
    accepted: BTreeSet<Arrival>,
}

impl Receiver {
    /// Starts a receiver that accepts no request yet.
    fn start() -> Result<Self> {
        let state = Arc::new(Mutex::new(ReceiverState::default()));
        let shared = state.clone();

        let stub = Stub::start(move |request| {
            let number = number_of(&String::from_utf8_lossy(&request.body))?;
            let is_replayed = request.header("x-holdfast-replayed") == Some("true");

            let mut state = shared.lock().unwrap();
            if state.capacity == 0 {
                return Ok(Reply::new(500, ""));
            }
            state.capacity -= 1;
            state.accepted.insert((number, is_replayed));
            Ok(Reply::new(200, ""))
        })?;
        Ok(Self { stub, state })
    }

    fn set_capacity(&self, requests: usize) {
        self.state.lock().unwrap().capacity = requests;
    }

    fn capacity(&self) -> usize {
        self.state.lock().unwrap().capacity
    }

    fn accepted(&self) -> BTreeSet<Arrival> {
        self.state.lock().unwrap().accepted.clone()
    }
}

fn number_of(body: &str) -> Result<u64> {
    let number = body.strip_prefix(BODY_PREFIX);
    Ok(number
        .with_context(|| format!("{body} was not published"))?
        .parse()?)
}

/// Returns the archived messages, marked as replayed, followed by the live messages.
fn replayed_then_live() -> Vec<Arrival> {
    let replayed = ARCHIVED.map(|number| (number, true));
    replayed.chain(LIVE.map(|number| (number, false))).collect()
}

fn create_archive(server: &Server, topic: &str) -> Result<()> {
    let path = format!("/api/topics/{topic}/archive");

    // A new cluster rejects the request until it has raised its feature level.
    eventually(|| server.rest().put(&path, json!({ "retention": "30d" }))).map(drop)
}

fn publish(server: &Server, topic: &str, numbers: Range<u64>) -> Result<()> {
    let mut publisher = Publisher::new(server, topic)?;
    for number in numbers {
        let mut action = format!("Publish&Message={BODY_PREFIX}{number}");
        if topic == ORDERS {
            action += &format!("&MessageGroupId=one&MessageDeduplicationId={number}");
        }
        publisher.call(&action)?;
    }
    Ok(())
}

/// Fills the archive of the FIFO topic, and then subscribes an empty queue. Returns the subscription's ARN.
fn archive_orders(server: &Server) -> Result<String> {
    let mut topic = Publisher::new(server, ORDERS)?;
    topic.call("CreateTopic&Attributes.entry.1.key=FifoTopic&Attributes.entry.1.value=true")?;
    create_archive(server, ORDERS)?;
    publish(server, ORDERS, ARCHIVED)?;

    let queue = json!({ "QueueName": ORDERS, "Attributes": { "FifoQueue": "true" } });
    patiently(&mut server.sqs(), "CreateQueue", queue)?;
    topic.subscribe(ORDERS)
}

/// Starts a replay into the FIFO queue that the quota stops, and publishes the first half of the live messages.
fn hold_replay_of_orders(server: &Server) -> Result<Replay> {
    let subscription = archive_orders(server)?;
    limit_account(server, json!({ "messages": QUOTA }))?;

    let replay = Replay::start(server, ORDERS, &subscription)?;
    replay.wait_until_held(server)?;

    publish(server, ORDERS, LIVE.start..LIVE.start.midpoint(LIVE.end))?;
    Ok(replay)
}

/// Publishes the other live messages, and checks that the FIFO queue delivers every message once and in order.
fn finish_replay_of_orders(server: &Server, replay: &Replay) -> Result<()> {
    replay.wait_until_held(server)?;
    publish(server, ORDERS, LIVE.start.midpoint(LIVE.end)..LIVE.end)?;

    assert_eq!(consume_orders(server, LIVE.end)?, Vec::from_iter(0..LIVE.end));
    replay.wait_until_completed(server)?;
    assert_eq!(eventually(|| server.sqs().counters(ORDERS))?, [0; 3]);
    Ok(())
}

/// Receives and deletes at least `count` messages of the FIFO queue, and returns their numbers in order of arrival.
fn consume_orders(server: &Server, count: u64) -> Result<Vec<u64>> {
    let mut sqs = server.sqs();
    let mut arrivals = Vec::new();
    let mut attempt = 0_u32;

    let consumed = poll("the orders", 2 * LIMIT, Duration::from_millis(5), || {
        // With an attempt id, a receive that is repeated after a 503 returns the same messages.
        attempt += 1;
        let input = json!({
            "QueueUrl": ORDERS, "MaxNumberOfMessages": 10, "VisibilityTimeout": 600, "WaitTimeSeconds": 1,
            "MessageAttributeNames": ["All"], "ReceiveRequestAttemptId": attempt.to_string(),
        });
        let output = patiently(&mut sqs, "ReceiveMessage", input)?;

        for message in list(&output["Messages"]) {
            let number = number_of(message["Body"].as_str().context("no body")?)?;
            arrivals.push(number);

            let input = json!({ "QueueUrl": ORDERS, "ReceiptHandle": message["ReceiptHandle"] });
            patiently(&mut sqs, "DeleteMessage", input)?;
        }
        Ok((arrivals.len() as u64 >= count).then_some(()))
    });

    consumed.with_context(|| format!("only {arrivals:?} arrived"))?;
    Ok(arrivals)
}

/// Returns the only subscription of the standard topic, as the admin API lists it.
fn webhook(server: &Server) -> Result<Value> {
    let page = subscriptions(server)?;
    let first = list(&page["subscriptions"]).first();
    first.cloned().context("the topic has no subscription")
}

/// Archives messages while the receiver is down for longer than a webhook keeps them. Returns the subscription's ARN.
fn lose_events_in_an_outage(node: &Server, receiver: &Receiver) -> Result<String> {
    Publisher::new(node, EVENTS)?.call("CreateTopic")?;
    create_archive(node, EVENTS)?;
    let input = json!({ "url": receiver.stub.url() });
    node.rest().retrying().post("/webhook/events", input)?;
    publish(node, EVENTS, ARCHIVED)?;

    let five_days = Duration::from_secs(5 * 86_400);
    wait_for("the clock to advance", LIMIT, || Ok(node.advance(five_days).ok()))?;

    let subscription = eventually(|| webhook(node))?;
    let queue = subscription["queue"].as_str().context("no queue")?;
    advance_until(node, 10, || {
        let counters = node.sqs().counters(queue)?;
        ensure!(counters == [0; 3], "{counters:?}");
        Ok(())
    })?;
    Ok(subscription["arn"].as_str().context("no ARN")?.to_owned())
}

fn check_no_plain_text(trio: &Trio) -> Result<()> {
    let mut grep = Command::new("grep");
    grep.args(["-ralF", BODY_PREFIX]);
    grep.args(trio.nodes.iter().map(Server::data_dir));

    // The exit code is ignored, because a node may remove a file during the search.
    let files = String::from_utf8(grep.output()?.stdout)?;
    ensure!(files.is_empty(), "bodies are in plain text in {files}");
    Ok(())
}

#[test]
fn a_webhook_gets_the_messages_of_an_outage_through_a_failover_of_an_encrypted_cluster() -> Result<()> {
    let mut trio = Trio::form_with(&[
        ("HOLDFAST_ENCRYPTION", "seal"),
        ("HOLDFAST_SEAL_KEY", "a seal key of the tests that is long enough"),
    ])?;
    let receiver = Receiver::start()?;
    let subscription = lose_events_in_an_outage(&trio.nodes[0], &receiver)?;
    check_no_plain_text(&trio)?;

    // The receiver accepts only the first messages, so the replay cannot end before the failover.
    let node = &trio.nodes[0];
    limit_account(node, json!({ "messages": QUOTA }))?;
    let replay = Replay::start(node, EVENTS, &subscription)?;
    receiver.set_capacity(5);
    advance_until(node, 10, || {
        ensure!(receiver.capacity() == 0, "only {:?} arrived", receiver.accepted());
        Ok(())
    })?;
    replay.wait_until_held(node)?;
    publish(node, EVENTS, LIVE.start..LIVE.start.midpoint(LIVE.end))?;

    let leader = trio.leader()?;
    trio.nodes[leader].kill()?;
    let survivor = &trio.nodes[(leader + 1) % 3];
    replay.wait_until_held(survivor).with_context(|| trio.logs())?;
    publish(survivor, EVENTS, LIVE.start.midpoint(LIVE.end)..LIVE.end)?;

    // Advance the clock past the leases of the old leader's requests.
    receiver.set_capacity(usize::MAX);
    advance(survivor)?;
    let expected: BTreeSet<_> = replayed_then_live().into_iter().collect();
    advance_until(survivor, 10, || {
        let accepted = receiver.accepted();
        ensure!(accepted == expected, "{accepted:?}");
        Ok(())
    })
    .with_context(|| trio.logs())?;

    replay.wait_until_completed(survivor)?;
    check_no_plain_text(&trio)
}

#[test]
fn a_replay_waits_for_its_webhook_so_a_cancel_stops_the_rest() -> Result<()> {
    const WINDOW: u64 = 256;
    let server = Server::start(Launch::dev().variable("HOLDFAST_FSYNC", "off"))?;
    let receiver = Receiver::start()?;
    Publisher::new(&server, EVENTS)?.call("CreateTopic")?;
    create_archive(&server, EVENTS)?;
    publish(&server, EVENTS, 0..WINDOW + 50)?;

    let input = json!({ "url": receiver.stub.url() });
    server.rest().post("/webhook/events", input)?;
    let subscription = eventually(|| webhook(&server))?;
    let arn = subscription["arn"].as_str().context("no ARN")?;

    // The receiver accepts nothing, so the replay stops after its first window.
    let replay = Replay::start(&server, EVENTS, arn)?;
    eventually(|| {
        let shown = server.rest().get(&replay.path)?;
        ensure!(shown["delivered"] == WINDOW, "{shown}");
        Ok(())
    })?;
    server.rest().send(&format!("DELETE {}", replay.path), b"")?;

    let cancelled = server.rest().get(&replay.path)?;
    assert_eq!(cancelled["status"], "cancelled");
    assert_eq!(cancelled["delivered"], WINDOW);

    let copied = Shell::of(&server).json(&format!("sub replay {EVENTS} {arn} --from earliest --all"))?;
    assert_eq!(copied["delivered"], WINDOW + 50);
    Ok(())
}

#[test]
fn a_fifo_replay_continues_after_a_kill_with_the_live_messages_behind_it() -> Result<()> {
    let mut server = Server::dev()?;
    let replay = hold_replay_of_orders(&server)?;

    server.kill()?;
    server.restart()?;

    finish_replay_of_orders(&server, &replay)
}

#[test]
fn a_fifo_replay_continues_after_its_account_has_moved_over_redis() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = Launch::dev().variable("HOLDFAST_REDIS_URL", &redis.url());
    let instances = Instances::start(launch, 2, 2)?;
    let replay = hold_replay_of_orders(&instances[0])?;

    let other_partition = 1 - instances.home(ACCOUNT)?;
    let id = instances.start_move(ACCOUNT, other_partition)?;
    let moved = instances.wait_for_move(id, &["done", "cancelled"])?;
    ensure!(moved["state"] == "done", "{moved}");

    finish_replay_of_orders(&instances[1], &replay)
}

#[test]
fn a_restored_archive_can_be_replayed() -> Result<()> {
    let original = Server::dev()?;
    let subscription = archive_orders(&original)?;
    let backups = Scratch::new("backups")?;
    back_up(&original.control_url(), backups.path())?;

    let server = restored(backups.path(), None)?;
    let replay = Replay::start(&server, ORDERS, &subscription)?;
    publish(&server, ORDERS, LIVE)?;

    assert_eq!(consume_orders(&server, LIVE.end)?, Vec::from_iter(0..LIVE.end));
    replay.wait_until_completed(&server)
}

#[test]
fn commands_count_and_carry_the_live_messages_that_wait_behind_a_replay() -> Result<()> {
    let server = Server::dev()?;
    let operator = Operator::of(&server)?;
    let replay = hold_replay_of_orders(&server)?;

    let replayed = server.sqs().counters(ORDERS)?[0];
    let live = LIVE.start..LIVE.start.midpoint(LIVE.end);
    let expected: Vec<u64> = (0..replayed).chain(live).collect();

    for verb in ["delete", "purge"] {
        let rehearsed = operator.run(&format!("queue {verb} {ORDERS} --dry-run"))?;
        assert_eq!(rehearsed["messages"], expected.len(), "{verb}");
    }

    operator.back_up()?;
    let verified = operator.run("verify backups --deep")?;
    let state = &verified["backups"][0]["state"];
    assert_eq!(state["messages"], expected.len());
    assert_eq!(state["archived"], LIVE.start.midpoint(LIVE.end));

    for (file, source) in [("live.jsonl", ""), ("saved.jsonl", " --from-backup backups")] {
        operator.run(&format!("export {ORDERS} --to {file}{source}"))?;
        assert_eq!(exported_numbers(&operator, file)?, expected, "{file}");
    }

    // The replay fails once its queue is gone, so nothing but the restore fills the queue again.
    operator.run(&format!("queue delete {ORDERS} --yes"))?;
    eventually(|| {
        let shown = server.rest().get(&replay.path)?;
        ensure!(shown["status"] == "failed", "{shown}");
        Ok(())
    })?;
    operator.run(&format!("restore backups --account {ACCOUNT} --queue {ORDERS}"))?;

    assert_eq!(consume_orders(&server, expected.len() as u64)?, expected);
    Ok(())
}

fn exported_numbers(operator: &Operator, file: &str) -> Result<Vec<u64>> {
    let text = std::fs::read_to_string(operator.home.path().join(file))?;
    let number = |line: &str| {
        let message: Value = serde_json::from_str(line)?;
        number_of(message["Body"].as_str().context("no body")?)
    };
    text.lines().map(number).collect()
}
