//! Three processes as one: any node serves any client, and what was answered outlives every leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use harness::cluster::{LIMIT, QUEUE, Trio, advance, create_queue, drain, is_retryable, patiently};
use harness::{Server, Sqs, wait_for};
use serde_json::json;

#[test]
fn any_node_serves_any_client() -> Result<()> {
    let trio = Trio::form()?;
    let serve = || -> Result<()> {
        create_queue(&trio)?;
        for (number, node) in trio.nodes.iter().enumerate() {
            let body = format!("through node {number}");
            patiently(
                &mut node.sqs(),
                "SendMessage",
                json!({ "QueueUrl": QUEUE, "MessageBody": body }),
            )?;
        }
        for node in &trio.nodes {
            let counted = || {
                Ok(node
                    .sqs()
                    .counters(QUEUE)
                    .ok()
                    .filter(|counters| *counters == [3, 0, 0]))
            };
            wait_for("all three to be counted", LIMIT, counted)?;
        }
        let mut bodies: Vec<_> = drain(&mut trio.nodes[1].sqs())?;
        bodies.sort();
        ensure!(
            bodies == ["through node 0", "through node 1", "through node 2"],
            "{bodies:?}"
        );
        for number in 0..3 {
            let waiting = &trio.nodes[number];
            let sending = &trio.nodes[(number + 1) % 3];
            let messages = thread::scope(|scope| {
                let poll = scope.spawn(|| {
                    let input = json!({ "QueueUrl": QUEUE, "WaitTimeSeconds": 20 });
                    patiently(&mut waiting.sqs(), "ReceiveMessage", input)
                });
                wait_for("the poll to wait", LIMIT, || {
                    Ok((parked(&trio)? == 1).then_some(()))
                })?;
                let began = Instant::now();
                patiently(
                    &mut sending.sqs(),
                    "SendMessage",
                    json!({ "QueueUrl": QUEUE, "MessageBody": "woken" }),
                )?;
                let output = poll.join().expect("the poll does not panic")?;
                ensure!(
                    began.elapsed() < Duration::from_secs(15),
                    "the poll ended by its time"
                );
                Ok::<_, anyhow::Error>(output)
            })?;
            ensure!(messages["Messages"][0]["Body"] == "woken", "{messages}");
            let handle = &messages["Messages"][0]["ReceiptHandle"];
            patiently(
                &mut sending.sqs(),
                "DeleteMessage",
                json!({ "QueueUrl": QUEUE, "ReceiptHandle": handle }),
            )?;
        }
        Ok(())
    };
    serve().with_context(|| trio.logs())
}

/// Returns how many receives wait, on all nodes together.
fn parked(trio: &Trio) -> Result<u64> {
    trio.nodes
        .iter()
        .map(|node| node.metric("holdfast_long_polls_parked"))
        .sum()
}

/// What senders know.
#[derive(Default)]
struct Account {
    sent: BTreeSet<String>,
    unknown: BTreeSet<String>,
}

/// Sends through all nodes in turn until told to stop.
fn send(number: usize, nodes: &[std::net::SocketAddr], account: &Mutex<Account>, stop: &AtomicBool) {
    let mut clients: Vec<_> = nodes.iter().map(|address| Sqs::new(*address)).collect();
    for count in 0.. {
        if stop.load(Ordering::Acquire) {
            return;
        }
        let body = format!("{number}.{count}");
        let input = json!({ "QueueUrl": QUEUE, "MessageBody": body });
        let client = &mut clients[count % nodes.len()];
        let answer = client.try_call("SendMessage", &input);
        let mut account = account.lock().expect("no sender panicked");
        match answer {
            Ok(Ok(_)) => drop(account.sent.insert(body)),
            // Also of a node that is away: nobody says whether it was sent.
            Ok(Err(_)) | Err(_) => drop(account.unknown.insert(body)),
        }
    }
}

#[test]
fn nothing_that_was_answered_is_lost_with_a_leader() -> Result<()> {
    const KILLS: usize = 4;
    let mut trio = Trio::form()?;
    create_queue(&trio)?;
    let account = Mutex::new(Account::default());
    for _ in 0..KILLS {
        let leader = trio.leader()?;
        let addresses: Vec<_> = trio.nodes.iter().map(Server::sqs_address).collect();
        let stop = AtomicBool::new(false);
        let sent = |account: &Mutex<Account>| account.lock().expect("no sender panicked").sent.len();
        let began = sent(&account);
        let served = thread::scope(|scope| {
            let senders: Vec<_> = (0..4)
                .map(|number| {
                    let addresses = &addresses;
                    let account = &account;
                    let stop = &stop;
                    let number = began * 10 + number;
                    scope.spawn(move || send(number, addresses, account, stop))
                })
                .collect();
            let served = wait_for("sends before the kill", LIMIT, || {
                Ok((sent(&account) > began + 50).then_some(()))
            })
            .and_then(|()| trio.nodes[leader].kill())
            .and_then(|()| {
                let before = sent(&account);
                wait_for("sends after the kill", LIMIT, || {
                    Ok((sent(&account) > before + 50).then_some(()))
                })
            });
            stop.store(true, Ordering::Release);
            for sender in senders {
                sender.join().expect("a sender does not panic");
            }
            served
        });
        served.with_context(|| trio.logs())?;
        trio.nodes[leader].restart()?;
    }
    let account = account.into_inner().expect("no sender panicked");
    let mut received = BTreeMap::<String, usize>::new();
    // What a receive took whose answer was lost is visible again after its lease.
    let passes = trio.nodes.iter().map(|node| (node, false));
    for (node, is_late) in passes.chain([(&trio.nodes[0], true)]) {
        if is_late {
            advance(node)?;
        }
        for body in drain(&mut node.sqs()).with_context(|| trio.logs())? {
            *received.entry(body).or_default() += 1;
        }
    }
    let lost: Vec<_> = account
        .sent
        .iter()
        .filter(|body| !received.contains_key(*body))
        .collect();
    ensure!(
        lost.is_empty(),
        "{} of {} sent messages are lost: {lost:?}",
        lost.len(),
        account.sent.len()
    );
    let strange: Vec<_> = received
        .iter()
        .filter(|(body, count)| {
            **count > 1 || !(account.sent.contains(*body) || account.unknown.contains(*body))
        })
        .collect();
    ensure!(strange.is_empty(), "received twice, or never sent: {strange:?}");
    Ok(())
}

#[test]
fn without_a_quorum_nothing_is_answered_as_done() -> Result<()> {
    let mut trio = Trio::form()?;
    create_queue(&trio)?;
    let leader = trio.leader()?;
    for (number, node) in trio.nodes.iter_mut().enumerate() {
        if number != leader {
            node.kill()?;
        }
    }
    let last = &trio.nodes[leader];
    let mut sqs = last.sqs();
    let send = json!({ "QueueUrl": QUEUE, "MessageBody": "nobody can promise this" });
    let refusal = match sqs.try_call("SendMessage", &send)? {
        Ok(output) => bail!("a send was answered without a quorum: {output}"),
        Err(refusal) => refusal,
    };
    ensure!(is_retryable(&refusal), "{refusal:?}");
    let ready = wait_for("/ready to say that there is no leader", LIMIT, || {
        let reply = last.get("/ready")?;
        Ok((reply.status == 503).then_some(reply))
    })?;
    ensure!(ready.text().contains("no leader"), "{}", ready.text());
    ensure!(last.get("/health")?.status == 200);
    let reply = last.get("/leader")?;
    ensure!(
        reply.status == 503 && reply.text().contains("null"),
        "{}",
        reply.text()
    );
    Ok(())
}
