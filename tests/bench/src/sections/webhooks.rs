//! Deliveries to receivers that are down, slow, hanging or fast. With `PREVIOUS_HOLDFAST`, each figure is also measured
//! for that binary.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use anyhow::{Context, Result, ensure};
use harness::{Launch, Reply, Scratch, Server, Stub, in_parallel, poll};
use serde_json::{Value, json};
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use crate::bar::Bar;
use crate::client::Client;
use crate::report::{Report, median};
use crate::{Bench, PREVIOUS};

const ALL_DELIVERED: Bar = Bar::minimum(100.0, "%");
const REQUESTS_WHILE_DOWN: Bar = Bar::bound(10.0, "/s");
const REPEATS: Bar = Bar::bound(3.0, "");
const BESIDE_HANGING: Bar = Bar::minimum(0.9, "");
const AGAINST_PREVIOUS: Bar = Bar::minimum(3.0, "");

/// Number of connections that fill a backlog.
const PUBLISHERS: u64 = 20;
/// Time for which a rate is measured.
const WINDOW: Duration = Duration::from_secs(2);

/// An endpoint whose messages are numbers.
struct Receiver {
    stub: Stub,
    requests: Arc<AtomicU64>,
    accepted: Arc<Mutex<BTreeSet<Vec<u8>>>>,
}

impl Receiver {
    /// Starts a receiver that responds with the status that `handle` returns.
    fn start(
        tls: Option<Arc<ServerConfig>>,
        handle: impl Fn() -> u16 + Send + Sync + 'static,
    ) -> Result<Self> {
        let requests = Arc::new(AtomicU64::new(0));
        let accepted = Arc::new(Mutex::new(BTreeSet::new()));

        let counter = requests.clone();
        let bodies = accepted.clone();
        let stub = Stub::start_at("127.0.0.1:0".parse()?, tls, move |request| {
            counter.fetch_add(1, Ordering::Relaxed);
            let status = handle();
            if status == 200 {
                bodies.lock().expect("no handler panics").insert(request.body);
            }
            Ok(Reply::new(status, ""))
        })?;
        Ok(Self {
            stub,
            requests,
            accepted,
        })
    }

    fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    fn accepted(&self) -> usize {
        self.accepted.lock().expect("no handler panics").len()
    }

    /// Measures the requests per second.
    fn rate(&self, window: Duration) -> f64 {
        let before = self.requests();
        let began = Instant::now();
        thread::sleep(window);
        (self.requests() - before) as f64 / began.elapsed().as_secs_f64()
    }
}

/// A server with one webhook, whose queue is paused and holds a backlog.
struct Backlog {
    server: Server,
    queue: String,
}

impl Backlog {
    fn new(launch: Launch, receiver: &Receiver, messages: u64) -> Result<Self> {
        let server = Server::start(launch.variable("HOLDFAST_LIMITS", "strict"))?;
        server
            .rest()
            .post("/api/topics", json!({ "name": "events", "default_queue": false }))?;
        server
            .rest()
            .post("/webhook/events", json!({ "url": receiver.stub.url() }))?;

        let listed = server.admin().get("/topics/000000000000/events/subscriptions")?;
        let queue = listed["subscriptions"][0]["queue"]
            .as_str()
            .context("no queue")?
            .to_owned();
        let backlog = Self { server, queue };
        backlog.pause()?;

        in_parallel(&(0..PUBLISHERS).collect::<Vec<_>>(), |first| {
            let mut client = Client::connect(&backlog.server)?;
            let mut numbers = (*first..messages).step_by(PUBLISHERS as usize);
            numbers.try_for_each(|number| client.rest("POST /publish/events", &json!(number)).map(drop))
        })?;
        Ok(backlog)
    }

    fn resume(&self) -> Result<()> {
        let path = format!("/queues/000000000000/{}/resume", self.queue);
        self.server.admin().post(&path, Value::Null).map(drop)
    }

    fn pause(&self) -> Result<()> {
        let path = format!("/queues/000000000000/{}/pause", self.queue);
        self.server.admin().post(&path, Value::Null).map(drop)
    }

    /// Fails if the queue is empty, because a rate was then limited by the backlog.
    fn check_not_drained(&self) -> Result<()> {
        let counters = self.server.sqs().counters(&self.queue)?;
        ensure!(counters != [0; 3], "the backlog ended during the measurement");
        Ok(())
    }

    /// Waits until the queue is empty, and advances the clock by `step` between two checks.
    fn wait_until_empty(&self, step: Duration) -> Result<()> {
        poll(
            "an empty queue",
            Duration::from_secs(600),
            Duration::from_millis(200),
            || {
                if !step.is_zero() {
                    self.server.advance(step)?;
                }
                Ok((self.server.sqs().counters(&self.queue)? == [0; 3]).then_some(()))
            },
        )
    }
}

/// Measures the current binary, and the previous one if it is named. Returns the text of both figures, and the first.
fn compare(
    bench: &Bench,
    measure: impl Fn(Launch) -> Result<f64>,
    text: fn(f64) -> String,
) -> Result<(String, f64)> {
    let current = measure(bench.dev())?;
    let before = previous(bench).map(measure).transpose()?;

    let before = before.map(|before| format!(" (previous: {})", text(before)));
    Ok((text(current) + &before.unwrap_or_default(), current))
}

fn previous(bench: &Bench) -> Option<Launch> {
    Some(bench.dev().program(&PathBuf::from(env::var_os(PREVIOUS)?)))
}

pub(super) fn outage(bench: &Bench, report: &mut Report) -> Result<()> {
    let delivered_percent = |launch| {
        let is_up = Arc::new(AtomicBool::new(false));
        let state = is_up.clone();
        let receiver = Receiver::start(
            None,
            move || if state.load(Ordering::Relaxed) { 200 } else { 503 },
        )?;
        let backlog = Backlog::new(launch, &receiver, 1_000)?;
        backlog.resume()?;

        for _ in 0..36 {
            backlog.server.advance(Duration::from_secs(600))?;
            thread::sleep(Duration::from_millis(300));
        }
        is_up.store(true, Ordering::Relaxed);
        backlog.wait_until_empty(Duration::from_secs(5))?;
        Ok(receiver.accepted() as f64 / 10.0)
    };
    let (figure, value) = compare(bench, delivered_percent, |percent| format!("{percent:.1} %"))?;
    report.bar(
        "delivered after a six-hour outage (test clock)",
        figure,
        value,
        &ALL_DELIVERED,
    );

    for status in [503, 500] {
        let request_rate = |launch| {
            let receiver = Receiver::start(None, move || status)?;
            let backlog = Backlog::new(launch, &receiver, 100_000)?;
            backlog.resume()?;
            Ok(receiver.rate(5 * WINDOW))
        };
        let (figure, value) = compare(bench, request_rate, |rate| format!("{rate:.1} /s"))?;
        let name = format!("requests to a webhook that returns {status}, with 100,000 messages waiting");
        report.bar(&name, figure, value, &REQUESTS_WHILE_DOWN);
    }
    Ok(())
}

pub(super) fn slow_receiver(bench: &Bench, report: &mut Report) -> Result<()> {
    let repeats = |launch| {
        let worker = Mutex::new(());
        let receiver = Receiver::start(None, move || {
            let _turn = worker.lock();
            thread::sleep(Duration::from_millis(2_500));
            200
        })?;
        let backlog = Backlog::new(launch, &receiver, 30)?;

        backlog.resume()?;
        backlog.wait_until_empty(Duration::ZERO)?;
        Ok((receiver.requests() - 30) as f64)
    };

    let (figure, value) = compare(bench, repeats, |repeats| format!("{repeats}"))?;
    report.bar(
        "repeats among 30 messages, at a receiver that handles one at a time in 2.5 s",
        figure,
        value,
        &REPEATS,
    );
    Ok(())
}

pub(super) fn hanging_neighbours(bench: &Bench, report: &mut Report) -> Result<()> {
    let ratio = |launch| {
        // The receiver takes 10 ms, so its rate depends on the number of requests that it gets at once.
        let healthy = Receiver::start(None, || {
            thread::sleep(Duration::from_millis(10));
            200
        })?;
        let backlog = Backlog::new(launch, &healthy, 50_000)?;
        backlog.resume()?;
        let alone = healthy.rate(3 * WINDOW);

        let hanging = Receiver::start(None, || {
            thread::sleep(Duration::from_secs(20));
            503
        })?;
        let rest = backlog.server.rest();
        for number in 0..50 {
            rest.post(
                "/webhook/others",
                json!({ "url": format!("{}/{number}", hanging.stub.url()) }),
            )?;
        }
        (0..100).try_for_each(|number| rest.post("/publish/others", json!(number)).map(drop))?;

        // This time includes the first timeouts, after 15 seconds.
        let beside = healthy.rate(16 * WINDOW);
        backlog.check_not_drained()?;
        Ok(beside / alone)
    };

    let (figure, value) = compare(bench, ratio, |ratio| format!("{ratio:.2}"))?;
    report.bar(
        "rate of a healthy webhook beside 50 hanging ones / its rate alone",
        figure,
        value,
        &BESIDE_HANGING,
    );
    Ok(())
}

pub(super) fn https(bench: &Bench, report: &mut Report) -> Result<()> {
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let certificate = rcgen::CertificateParams::new(["localhost".to_owned()])?.self_signed(&pair)?;
    let key = PrivateKeyDer::Pkcs8(pair.serialize_der().into());
    let tls = ServerConfig::builder_with_provider(harness::tls_provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth();
    let tls = Arc::new(tls.with_single_cert(vec![certificate.der().clone()], key)?);

    let scratch = Scratch::new("webhooks")?;
    let authority = scratch.path().join("ca.pem");
    fs::write(&authority, certificate.pem())?;

    let rate = |launch: Launch| {
        let receiver = Receiver::start(Some(tls.clone()), || 200)?;
        let launch = launch.variable("HOLDFAST_CA_FILE", &authority.to_string_lossy());
        let backlog = Backlog::new(launch, &receiver, 400_000)?;

        backlog.resume()?;
        let rates = (0..3).map(|_| receiver.rate(WINDOW)).collect();
        backlog.pause()?;
        backlog.check_not_drained()?;
        anyhow::Ok(median(rates))
    };

    let name = "deliveries to one fast HTTPS receiver / the previous binary's (fsync always)";
    let current = rate(bench.dev())?;
    match previous(bench).map(rate).transpose()? {
        Some(before) => {
            let figure = format!("{current:.0} / {before:.0} per second = {:.2}", current / before);
            report.bar(name, figure, current / before, &AGAINST_PREVIOUS);
        }
        None => report.missing(
            name,
            &format!("{current:.0} per second; {PREVIOUS} is not set"),
            &AGAINST_PREVIOUS,
        ),
    }
    Ok(())
}
