//! Dropped messages: whether all of them can be recovered, and what keeping them costs senders.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::{Reply, Server, Stub, poll};
use serde_json::json;

use crate::Bench;
use crate::backlog;
use crate::bar::Bar;
use crate::client::Client;
use crate::report::{Report, grouped, median};
use crate::server::Readings;

const ALL_RECOVERED: Bar = Bar::minimum(100.0, "%");
const AGAINST_KEEPING_NONE: Bar = Bar::minimum(0.9, "");

const TOPIC: &str = "arn:aws:sns:us-east-1:000000000000:events";
/// Number of messages that are published during the outage.
const PUBLISHED: u64 = 180;
/// Number of steps in which the six hours of the outage pass.
const OUTAGE_STEPS: u64 = 36;
const OUTAGE_STEP: Duration = Duration::from_secs(600);
/// Number of connections that send while messages expire.
const SENDERS: usize = 16;
const BODY_BYTES: usize = 100;
/// Maximum number of runs for each setting, because each run fills a queue.
const RUNS_MAX: usize = 3;
/// A time beyond the default retention period.
const FIVE_DAYS: Duration = Duration::from_hours(5 * 24);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The state of an SNS endpoint, which returns 503 for notifications until it is up.
#[derive(Debug, Default)]
struct Endpoint {
    token: Option<String>,
    is_up: bool,
    accepted: BTreeSet<String>,
}

/// Publishes to an SNS subscription that is down for six hours, and then returns the dropped messages.
pub(super) fn recovery(bench: &Bench, report: &mut Report) -> Result<()> {
    let server = Server::start(bench.dev())?;
    let endpoint = Arc::new(Mutex::new(Endpoint::default()));
    let _stub = subscribe(&server, &endpoint)?;
    let accepted = || endpoint.lock().expect("no handler panics").accepted.len() as u64;

    for number in 0..PUBLISHED {
        call_sns(
            &server,
            &format!("Action=Publish&TopicArn={TOPIC}&Message={number}"),
        )?;
        if (number + 1).is_multiple_of(PUBLISHED / OUTAGE_STEPS) {
            server.advance(OUTAGE_STEP)?;
            thread::sleep(POLL_INTERVAL);
        }
    }
    endpoint.lock().expect("no handler panics").is_up = true;

    // A timeout is not an error here, because the figure shows the messages that are missing.
    let wait_until = |is_done: &dyn Fn() -> Result<bool>| {
        drop(poll(
            "the deliveries",
            Duration::from_secs(60),
            POLL_INTERVAL,
            || {
                server.advance(Duration::from_secs(5))?;
                Ok(is_done()?.then_some(()))
            },
        ));
    };
    wait_until(&|| Ok(accepted() + kept(&server)? >= PUBLISHED));
    let returned = kept(&server)?;
    if returned > 0 {
        return_dropped(bench, &server)?;
    }
    wait_until(&|| Ok(accepted() == PUBLISHED));

    let percent = 100.0 * accepted() as f64 / PUBLISHED as f64;
    report.bar(
        "recovered after an SNS subscription was down for six hours (test clock)",
        format!("{percent:.1} %; {returned} of {PUBLISHED} were dropped and returned"),
        percent,
        &ALL_RECOVERED,
    );
    Ok(())
}

/// Starts the endpoint, and subscribes it to a new topic with SNS's default delivery policy.
fn subscribe(server: &Server, endpoint: &Arc<Mutex<Endpoint>>) -> Result<Stub> {
    let shared = Arc::clone(endpoint);
    let stub = Stub::start(move |request| {
        let envelope = request.json()?;
        let mut endpoint = shared.lock().expect("no handler panics");

        if let Some(token) = envelope["Token"].as_str() {
            endpoint.token = Some(token.to_owned());
        } else if endpoint.is_up {
            endpoint.accepted.insert(envelope["Message"].to_string());
        } else {
            return Ok(Reply::new(503, ""));
        }
        Ok(Reply::new(200, ""))
    })?;

    let url = stub.url();
    call_sns(server, "Action=CreateTopic&Name=events")?;
    call_sns(
        server,
        &format!("Action=Subscribe&TopicArn={TOPIC}&Protocol=http&Endpoint={url}/hook"),
    )?;

    let token = poll("the confirmation", Duration::from_secs(30), POLL_INTERVAL, || {
        Ok(endpoint.lock().expect("no handler panics").token.clone())
    })?;
    call_sns(
        server,
        &format!("Action=ConfirmSubscription&TopicArn={TOPIC}&Token={token}"),
    )?;
    Ok(stub)
}

fn call_sns(server: &Server, form: &str) -> Result<()> {
    let mut client = Client::connect(server)?;
    let request = client.prepare_form(form);
    client.answer(form, &request).map(drop)
}

fn return_dropped(bench: &Bench, server: &Server) -> Result<()> {
    let output = Command::new(&bench.binaries.holdfast)
        .env("HOLDFAST_ENDPOINT", server.sqs_url())
        .args("messages move holdfast.dropped --cause webhook_failed --wait --yes".split(' '))
        .output()
        .context("cannot run holdfast")?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

fn kept(server: &Server) -> Result<u64> {
    Ok(server.metrics()?.sum("holdfast_dropped_messages")? as u64)
}

/// Compares the rate of sends during an expiry on a server that keeps the messages with one that keeps none.
pub(super) fn sends(bench: &Bench, report: &mut Report) -> Result<()> {
    let mut keeping = Vec::new();
    let mut discarding = Vec::new();
    for _ in 0..bench.effort.runs.min(RUNS_MAX) {
        keeping.push(rate_during_expiry(bench, true)?);
        discarding.push(rate_during_expiry(bench, false)?);
    }

    let keeping = median(keeping);
    let discarding = median(discarding);
    let ratio = keeping / discarding;
    report.bar(
        &format!(
            "sends while {} messages expire and are kept / with broker.keep_dropped = 0 ({SENDERS} connections)",
            grouped(bench.effort.deep)
        ),
        format!("{keeping:.0} / {discarding:.0} per second = {ratio:.2}"),
        ratio,
        &AGAINST_KEEPING_NONE,
    );
    Ok(())
}

/// Measures the sends per second to one queue, from the start of another queue's expiry to its end.
fn rate_during_expiry(bench: &Bench, keeps_dropped: bool) -> Result<f64> {
    let keep = if keeps_dropped { "7d" } else { "0s" };
    let server = Server::start(bench.dev().variable("HOLDFAST_KEEP_DROPPED", keep))?;
    backlog::fill(&server, "old", bench.effort.deep, BODY_BYTES)?;

    // The longest retention period keeps the new messages out of the expiry.
    let attributes = json!({ "MessageRetentionPeriod": "1209600" });
    let live = server.sqs().create_queue("live", attributes)?;
    let input = json!({ "QueueUrl": live, "MessageBody": backlog::body("", BODY_BYTES) });

    let sent = AtomicU64::new(0);
    let is_over = AtomicBool::new(false);
    let send = || -> Result<()> {
        let mut client = Client::connect(&server)?;
        let request = client.prepare("SendMessage", &input)?;
        while !is_over.load(Ordering::Relaxed) {
            client.repeat(&request)?;
            sent.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    };

    let rate = thread::scope(|scope| {
        let senders: Vec<_> = (0..SENDERS).map(|_| scope.spawn(send)).collect();
        let began = Instant::now();
        let expiry = expire(&server, bench.effort.deep);
        let rate = sent.load(Ordering::Relaxed) as f64 / began.elapsed().as_secs_f64();

        is_over.store(true, Ordering::Relaxed);
        for sender in senders {
            sender.join().expect("a sender does not panic")?;
        }
        expiry.map(|()| rate)
    })?;

    let expected = if keeps_dropped { bench.effort.deep } else { 0 };
    let found = kept(&server)?;
    ensure!(
        found == u64::from(expected),
        "{found} messages were kept, not {expected}"
    );
    Ok(rate)
}

/// Advances the clock beyond the default retention period, and waits until `messages` messages have expired.
fn expire(server: &Server, messages: u32) -> Result<()> {
    server.advance(FIVE_DAYS)?;
    poll("the expiry", Duration::from_secs(600), POLL_INTERVAL, || {
        let expired = server
            .metrics()?
            .labelled("holdfast_losses_total", "cause=\"expired\"");
        // A partition that is too busy to be read in time has no series.
        Ok(expired
            .is_ok_and(|expired| expired >= f64::from(messages))
            .then_some(()))
    })
}
