//! The bounds of replays: the replayed messages in front of a live one, and the memory of many filtered replays.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::{Reply, Stub, list, poll};
use serde_json::{Value, json};

use super::topic::{ACCOUNT, ARN, BODY_BYTES, REPLAYS, STATUS_INTERVAL, TIMEOUT, Topic, launch};
use crate::Bench;
use crate::bar::Bar;
use crate::client::Client;
use crate::process::peak_bytes;
use crate::report::Report;

const IN_FRONT: Bar = Bar::bound(300.0, "");
const PEAK_MEMORY: Bar = Bar::bound(256.0, "MiB");

const WEBHOOK_MESSAGES: u32 = 3_000;
/// Time that the webhook's receiver takes for each request.
const RESPONSE_DELAY: Duration = Duration::from_millis(100);

const FILTERED_REPLAYS: u32 = 600;
const FILTERED_MESSAGES: u32 = 5_000;
const FILTERED_BODY_BYTES: usize = 10_000;
/// Maximum duration of the filtered replays, which read 30 GB together.
const FILTERED_TIMEOUT: Duration = Duration::from_secs(900);

/// Counts the replayed messages that a slow webhook gets before a message that is published after the replay's start.
pub(crate) fn live_message(bench: &Bench, report: &mut Report) -> Result<()> {
    let topic = Topic::with_archive(launch(bench))?;
    topic.publish(WEBHOOK_MESSAGES, BODY_BYTES)?;

    let replayed = Arc::new(AtomicU32::new(0));
    let in_front = Arc::new(OnceLock::new());
    let receiver = start_receiver(replayed.clone(), in_front.clone())?;
    let input = json!({ "url": receiver.url() });
    topic.server.rest().post("/webhook/events", input)?;

    let path = format!("/topics/{ACCOUNT}/events/subscriptions");
    let listed = topic.server.admin().get(&path)?;
    let input = json!({ "subscription": listed["subscriptions"][0]["arn"], "from": "earliest" });
    topic.server.rest().post(REPLAYS, input)?;

    poll("the first request", TIMEOUT, STATUS_INTERVAL, || {
        Ok((replayed.load(Ordering::Relaxed) > 0).then_some(()))
    })?;
    topic.call_sns(&format!("Action=Publish&TopicArn={ARN}&Message=live"))?;
    let messages = poll("the live message", TIMEOUT, STATUS_INTERVAL, || {
        Ok(in_front.get().copied())
    })?;

    report.bar(
        "replayed messages in front of a live one, of 3,000, at a webhook that takes 100 ms (--dev, fsync always)",
        messages.to_string(),
        f64::from(messages),
        &IN_FRONT,
    );
    Ok(())
}

/// Starts a slow receiver that counts the replayed messages, and records that count when a live message arrives.
fn start_receiver(replayed: Arc<AtomicU32>, in_front: Arc<OnceLock<u32>>) -> Result<Stub> {
    Stub::start(move |request| {
        if request.header("x-holdfast-replayed").is_some() {
            replayed.fetch_add(1, Ordering::Relaxed);
        } else {
            in_front.get_or_init(|| replayed.load(Ordering::Relaxed));
        }

        thread::sleep(RESPONSE_DELAY);
        Ok(Reply::new(200, ""))
    })
}

/// Measures the peak memory of a small server on which every subscription replays the archive through a filter.
pub(crate) fn many_filters(bench: &Bench, report: &mut Report) -> Result<()> {
    let topic = Topic::with_archive(bench.dev().variable("HOLDFAST_MEMORY_BYTES", "512MiB"))?;
    topic.publish(FILTERED_MESSAGES, FILTERED_BODY_BYTES)?;

    let mut client = Client::connect(&topic.server)?;
    let mut subscriptions = Vec::new();
    for customer in 0..FILTERED_REPLAYS {
        subscriptions.push(subscribe_customer(&topic, &mut client, customer)?);
    }
    for arn in subscriptions {
        let input = json!({ "subscription": arn, "from": "earliest" });
        client.rest(&format!("POST {REPLAYS}"), &input)?;
    }

    let archive = poll(
        "the replays to end",
        FILTERED_TIMEOUT,
        Duration::from_secs(1),
        || {
            let archive = topic.check_archive(FILTERED_MESSAGES)?;
            Ok((count_replays(&archive, "running") == 0).then_some(archive))
        },
    )?;
    let completed = count_replays(&archive, "completed");
    ensure!(
        completed == FILTERED_REPLAYS as usize,
        "only {completed} completed"
    );

    let mebibytes = peak_bytes(topic.server.pid())? as f64 / f64::from(1_u32 << 20);
    report.bar(
        "peak memory of 600 filtered replays of 5,000 messages of 10 KB, on a server with 512 MiB (--dev, fsync always)",
        format!("{mebibytes:.0} MiB"),
        mebibytes,
        &PEAK_MEMORY,
    );
    Ok(())
}

/// Subscribes a new queue with the filter `{"customer":[NUMBER]}`, and returns the subscription's ARN.
fn subscribe_customer(topic: &Topic, client: &mut Client, customer: u32) -> Result<String> {
    let queue = format!("customer-{customer}");
    client.create_queue(&queue)?;

    let response = topic.call_sns(&format!(
        "Action=Subscribe&TopicArn={ARN}&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:{ACCOUNT}:{queue}\
         &Attributes.entry.1.key=FilterPolicy&Attributes.entry.1.value=%7B%22customer%22%3A%5B{customer}%5D%7D"
    ))?;
    let arn = response.split(['<', '>']).find(|text| text.starts_with("arn:"));
    Ok(arn.context("the subscription has no ARN")?.to_owned())
}

fn count_replays(archive: &Value, status: &str) -> usize {
    let replays = list(&archive["replays"]).iter();
    replays.filter(|replay| replay["status"] == status).count()
}
