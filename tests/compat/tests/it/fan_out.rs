//! One publish, many queues: through any node, across crashes, and on the disk.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use anyhow::{Context, Result, ensure};
use compat::{Connection, Scratch, Server, wait_for};
use serde_json::json;

use crate::backup::{back_up, restored};
use crate::cluster::{LIMIT, Trio, patiently};

const QUEUES: usize = 10;

/// A client of one topic on one node.
pub(crate) struct Publisher {
    connection: Connection,
    name: String,
}

impl Publisher {
    pub(crate) fn new(node: &Server, name: &str) -> Result<Self> {
        Ok(Self {
            connection: node.connect()?,
            name: name.to_owned(),
        })
    }

    /// Returns the answer; none if it is to be tried again.
    pub(crate) fn try_call(&mut self, action: &str) -> Result<Option<String>> {
        let form = format!(
            "Name={0}&TopicArn=arn:aws:sns:us-east-1:000000000000:{0}&Action={action}",
            self.name
        );
        let reply = self.connection.request("POST", "/", &[], form.as_bytes())?;
        ensure!([200, 503].contains(&reply.status), "{}", reply.text());
        Ok((reply.status == 200).then(|| reply.text()))
    }

    pub(crate) fn call(&mut self, action: &str) -> Result<String> {
        wait_for("an answer of SNS", LIMIT, || self.try_call(action))
    }

    /// Returns the ARN of the subscription.
    fn subscribe(&mut self, queue: &str) -> Result<String> {
        let answer = self.call(&format!(
            "Subscribe&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:000000000000:{queue}\
             &Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true"
        ))?;
        Ok(answer
            .split(['<', '>'])
            .find(|text| text.starts_with("arn:"))
            .context("no ARN")?
            .to_owned())
    }
}

/// Makes the topic `t` with the queues `q0`, `q1` and so on.
pub(crate) fn create_topic(node: &Server, queues: usize) -> Result<Publisher> {
    let mut topic = Publisher::new(node, "t")?;
    topic.call("CreateTopic")?;
    for queue in (0..queues).map(|number| format!("q{number}")) {
        patiently(&mut node.sqs(), "CreateQueue", json!({ "QueueName": queue }))?;
        topic.subscribe(&queue)?;
    }
    Ok(topic)
}

/// Receives everything, and returns the numbers that the bodies begin with.
pub(crate) fn numbers(node: &Server, queue: &str) -> Result<BTreeSet<usize>> {
    let (mut sqs, mut numbers) = (node.sqs(), BTreeSet::new());
    loop {
        let output = patiently(
            &mut sqs,
            "ReceiveMessage",
            json!({ "QueueUrl": queue, "MaxNumberOfMessages": 10, "VisibilityTimeout": 600 }),
        )?;
        let Some(messages) = output["Messages"]
            .as_array()
            .filter(|messages| !messages.is_empty())
        else {
            return Ok(numbers);
        };
        for message in messages {
            numbers.insert(
                message["Body"]
                    .as_str()
                    .context("no body")?
                    .trim_end_matches('x')
                    .parse()?,
            );
        }
    }
}

/// Subscribes through one node and publishes through another, 25 times so often.
pub(crate) fn subscribe_then_publish(nodes: &[Server], tries: usize) -> Result<()> {
    let client = &|name: String| -> Result<()> {
        let mut through = nodes
            .iter()
            .map(|node| Publisher::new(node, &name))
            .collect::<Result<Vec<_>>>()?;
        through[0].call("CreateTopic")?;
        patiently(&mut nodes[0].sqs(), "CreateQueue", json!({ "QueueName": name }))?;
        for number in 0..tries {
            let (one, another) = (number % 3, (number + 1 + number % 2) % 3);
            let arn = through[one].subscribe(&name)?;
            through[another].call(&format!("Publish&Message={number}"))?;
            through[another].call(&format!("Unsubscribe&SubscriptionArn={arn}"))?;
        }
        let found = numbers(&nodes[0], &name)?.len();
        ensure!(found == tries, "{found} of {tries} have arrived");
        Ok(())
    };
    thread::scope(|scope| {
        let clients = Vec::from_iter((0..25).map(|number| scope.spawn(move || client(format!("t{number}")))));
        clients
            .into_iter()
            .try_for_each(|client| client.join().expect("a client does not panic"))
    })
}

#[test]
fn a_subscription_gets_what_is_published_right_after_it_through_another_node_10000_times() -> Result<()> {
    let trio = Trio::form()?;
    subscribe_then_publish(&trio.nodes, 400).with_context(|| trio.logs())
}

#[test]
fn a_publish_is_in_all_queues_or_in_none_when_leaders_are_killed() -> Result<()> {
    let mut trio = Trio::form_with(&[("HOLDFAST_SNAPSHOT_LOG_BYTES", "64KiB")])?;
    create_topic(&trio.nodes[0], QUEUES)?;
    let answered = Mutex::new(BTreeSet::new());
    let count = || answered.lock().expect("nobody panics").len();
    for round in 0..3 {
        let (leader, enough, stop) = (trio.leader()?, count() + 150, AtomicBool::new(false));
        let clients = (0..6)
            .map(|client| Publisher::new(&trio.nodes[client % 3], "t"))
            .collect::<Result<Vec<_>>>()?;
        let publish = &|mut topic: Publisher, first: usize| {
            for number in (first..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                if let Ok(Some(_)) = topic.try_call(&format!("Publish&Message={number:x<500}")) {
                    answered.lock().expect("nobody panics").insert(number);
                }
            }
        };
        thread::scope(|scope| {
            for (client, topic) in clients.into_iter().enumerate() {
                scope.spawn(move || publish(topic, (round * 6 + client) << 32));
            }
            let killed = wait_for("publishes", LIMIT, || Ok((count() >= enough).then_some(())))
                .and_then(|()| trio.nodes[leader].kill());
            stop.store(true, Ordering::Relaxed);
            killed
        })?;
        trio.nodes[leader].restart()?;
    }
    let first = numbers(&trio.nodes[0], "q0")?;
    ensure!(
        first.is_superset(&answered.into_inner()?),
        "an answered publish is lost"
    );
    for queue in 1..QUEUES {
        ensure!(
            numbers(&trio.nodes[queue % 3], &format!("q{queue}"))? == first,
            "q{queue} differs"
        );
    }
    Ok(())
}

#[test]
fn a_node_that_was_away_gets_shared_contents_with_the_state_and_can_back_them_up() -> Result<()> {
    let mut trio = Trio::form_with(&[
        ("HOLDFAST_SNAPSHOT_LOG_BYTES", "64KiB"),
        ("HOLDFAST_SEGMENT_BYTES", "1MiB"),
    ])?;
    trio.nodes[2].stop()?;
    let mut topic = create_topic(&trio.nodes[0], QUEUES)?;
    // The log keeps 1,024 entries before its last snapshot for a follower.
    for number in 0..1_500 {
        topic.call(&format!("Publish&Message={number:x<2000}"))?;
    }
    // A leader also keeps the entries that it is still trying to send, so the follower takes over.
    let leader = trio.leader()?;
    trio.nodes[leader].kill()?;
    trio.nodes[2].restart()?;
    Publisher::new(&trio.nodes[2], "t")?.call("Publish&Message=1500")?;
    wait_for("a state transfer", LIMIT, || {
        Ok(trio.nodes[2].logged("the state was replaced").then_some(()))
    })
    .with_context(|| trio.logs())?;
    let backups = Scratch::new("backups")?;
    back_up(&trio.nodes[2].control_url(), backups.path())?;
    let server = restored(backups.path(), None)?;
    Publisher::new(&server, "t")?.call("Publish&Message=1501")?;
    for queue in ["q0", "q9"] {
        ensure!(
            numbers(&server, queue)? == (0..1_502).collect(),
            "{queue} is not whole"
        );
    }
    Ok(())
}

#[test]
fn the_disk_holds_a_content_once_for_100_queues() -> Result<()> {
    let mut server = Server::dev()?;
    let mut topic = create_topic(&server, 100)?;
    let before = journal_bytes(&server)?;
    topic.call(&format!("Publish&Message={:x<1024}", 0))?;
    let entry_bytes = journal_bytes(&server)? - before;
    ensure!(
        (1_024..=3_072).contains(&entry_bytes),
        "the journal took {entry_bytes} bytes"
    );

    // 50 MB, spread over 300 MB of log.
    let (mut sqs, body) = (server.sqs(), "x".repeat(250_000));
    sqs.create_queue("elsewhere", json!({}))?;
    let other = json!({ "QueueUrl": "elsewhere", "MessageBody": body.repeat(4) });
    for number in 1..=250 {
        topic.call(&format!("Publish&Message={number}{}", &body[..200_000]))?;
        sqs.call("SendMessage", other.clone())?;
        sqs.call("PurgeQueue", json!({ "QueueUrl": "elsewhere" }))?;
    }
    for queue in 0..99 {
        sqs.call("PurgeQueue", json!({ "QueueUrl": format!("q{queue}") }))?;
    }
    let used = wait_for("less than 250 MB on the disk", LIMIT, || {
        sqs.call("SendMessage", other.clone())?;
        sqs.call("PurgeQueue", json!({ "QueueUrl": "elsewhere" }))?;
        let files = std::fs::read_dir(server.data_dir())?.filter_map(|file| file.ok()?.metadata().ok());
        Ok(Some(files.map(|file| file.len()).sum::<u64>())
            .filter(|used| (50_000_000..250_000_000).contains(used)))
    })?;
    println!("{entry_bytes} bytes for 1 KiB, {used} bytes for 50 MB");
    server.kill()?;
    server.restart()?;
    ensure!(numbers(&server, "q99")? == (0..=250).collect());
    Ok(())
}

fn journal_bytes(server: &Server) -> Result<u64> {
    let page = server.get("/metrics")?.text();
    Ok(page
        .lines()
        .find_map(|line| line.strip_prefix("holdfast_wal_written_bytes_total "))
        .context("no such metric")?
        .parse()?)
}
