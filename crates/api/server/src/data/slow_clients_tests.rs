//! Clients that are slow or say nothing, on connections without sockets and without time: the watchdog is told to look.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use api_core::ApiOptions;
use api_router::Api;
use auth::{Mode, Verifier};
use broker::{
    Broker, BrokerOptions, BudgetLimits, HeldLimits, InboxLimits, Limits, ManualClock, NoObserver,
    SeededRandom,
};
use journal::{LocalJournal, LocalOptions};
use simulator::SimDisk;
use telemetry::Metrics;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::task::yield_now;
use types::WallTime;

use super::{DataPlane, Recorder, ServerPages};
use crate::net::{Addresses, ConnectionTable, OpenFiles};
use crate::node::{Deployment, Endpoints, Health, secrets};

/// More looks than any limit of time has.
const MANY_LOOKS: u32 = 100;

impl crate::net::http1::Stream for DuplexStream {
    fn tcp(&self) -> Option<&tokio::net::TcpStream> {
        None
    }
}

fn broker() -> (Broker, JoinHandle<()>) {
    let options = BrokerOptions {
        limits: Limits::RELAXED,
        inbox: InboxLimits::default(),
        budget: BudgetLimits::default(),
        held: HeldLimits {
            ids_max: 1_000,
            memory_max: u64::MAX,
            ..HeldLimits::NONE
        },
        in_flight_max: types::limits::IN_FLIGHT_MAX,
        dropped_seconds: types::limits::DROPPED_RETENTION_SECONDS,
        kick_on_push: true,
        inline: false,
        erase_after: None,
        snapshot_log_bytes: 64 << 20,
        cache_bytes: 1 << 20,
        reserve_bytes: None,
        clock: Arc::new(ManualClock::new(WallTime::from_millis(1_700_000_000_000))),
        random: Arc::new(SeededRandom::new(1)),
        process: Arc::new(broker::OsProcess),
        observer: Arc::new(NoObserver),
        meters: Default::default(),
        forwarder: None,
        peers: None,
        encryption: Default::default(),
    };
    let (opened, is_open) = std::sync::mpsc::channel();
    let started = Broker::start(
        options,
        Box::new(|recovered| {
            let disk = Arc::new(SimDisk::new(1));
            let (journal, _report) = LocalJournal::open(disk, LocalOptions::default(), recovered)?;
            Ok(Box::new(journal))
        }),
        move |result| opened.send(result).unwrap(),
    );
    is_open.recv().unwrap().unwrap();
    started.unwrap()
}

fn plane(broker: &Broker) -> DataPlane {
    let metrics = Arc::new(Metrics::new(&[]));
    let address = "127.0.0.1:1".parse().unwrap();
    let options = ApiOptions {
        region: "us-east-1".parse().unwrap(),
        assumes_encryption: true,
        public_url: None,
        is_https: false,
        requests_per_tenant_max: None,
        requests_max: None,
        emulation: Default::default(),
        topics: Default::default(),
        is_dev: true,
    };
    let verifier = Verifier::new(Mode::Dev, options.region.clone(), []);
    let api = Api::new(broker.clone(), Arc::new(verifier), options, &metrics.resources);
    let mut flags = config::Flags::default();
    flags.set("dev", "true");
    let defaults = config::load(&flags, &|_| None, &|_| Err(std::io::ErrorKind::NotFound.into())).unwrap();
    let endpoints = Endpoints::new(address, address, false);
    let (_, directory) = secrets::directory(&defaults);
    let health = Health::new(&defaults, broker, endpoints, &Deployment::Alone, &directory, None);
    let pages = ServerPages::without_extras(health);
    let recorder = Recorder::new(metrics, &[], None);
    let open_files = OpenFiles::raise(0, 0);
    DataPlane::new(&defaults, api, pages, recorder, Addresses::default(), open_files)
}

/// Serves one connection whose client does something, between looks of the watchdog.
fn serve(buffer_bytes: usize, client: impl AsyncFnOnce(DuplexStream, &ConnectionTable)) {
    let (broker, commit_thread) = broker();
    let plane = plane(&broker);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .unwrap();
    runtime.block_on(async {
        let connection = plane.connections.connect([10, 0, 0, 1]);
        let (ours, theirs) = duplex(buffer_bytes);
        tokio::join!(
            async {
                plane.serve(theirs, &connection).await;
                drop(connection);
            },
            client(ours, &plane.connections)
        );
    });
    broker.stop();
    commit_thread.join().unwrap();
}

/// Has the watchdog look often, while the connection does what it is told.
async fn look_often(connections: &ConnectionTable) {
    for _ in 0..MANY_LOOKS {
        connections.watch(Duration::from_secs(120));
        yield_now().await;
    }
}

/// Checks what a client reads that sends something and nothing more.
fn check(buffer_bytes: usize, sent: &str, expected: &str) {
    serve(buffer_bytes, async |mut client, connections| {
        client.write_all(sent.as_bytes()).await.unwrap();
        yield_now().await;
        look_often(connections).await;
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with(expected), "{sent:?}: {answer}");
        assert!(!expected.is_empty() || answer.is_empty(), "{sent:?}: {answer}");
    });
}

#[test]
fn who_says_nothing_is_cut_off() {
    check(1_024, "", "");
}

#[test]
fn who_does_not_finish_a_head_is_cut_off() {
    check(1_024, "POST / HTTP/1.1\r\nx: ", "");
}

#[test]
fn who_does_not_finish_a_body_is_told_so() {
    check(
        1_024,
        "POST / HTTP/1.1\r\nhost: h\r\ncontent-length: 9\r\n\r\n{",
        "HTTP/1.1 408 ",
    );
}

#[test]
fn who_does_not_read_an_answer_is_cut_off() {
    // No more of the answer than the buffer holds.
    serve(64, async |mut client, connections| {
        client
            .write_all(b"GET /health HTTP/1.1\r\nhost: h\r\n\r\n")
            .await
            .unwrap();
        yield_now().await;
        look_often(connections).await;
        let mut answer = Vec::new();
        client.read_to_end(&mut answer).await.unwrap();
        assert_eq!(answer.len(), 64);
    });
}

fn call(action: &str, body: &str) -> String {
    format!(
        "POST / HTTP/1.1\r\nhost: h\r\ncontent-type: application/x-amz-json-1.0\r\nx-amz-target: AmazonSQS.{action}\r\n\
         content-length: {}\r\n\r\n{body}",
        body.len()
    )
}

#[test]
fn a_long_request_keeps_its_room_until_its_answer_although_its_client_goes() {
    let create = call("CreateQueue", &format!("{:20000}", r#"{"QueueName":"q"}"#));
    serve(1 << 16, async |mut client, _| {
        client.write_all(create.as_bytes()).await.unwrap();
        client.shutdown().await.unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    });
}

#[test]
fn a_poll_that_waits_is_not_slow() {
    let create = call("CreateQueue", r#"{"QueueName":"q"}"#);
    let poll = call("ReceiveMessage", r#"{"QueueUrl":"q","WaitTimeSeconds":20}"#);
    serve(4_096, async |mut client, connections| {
        client.write_all(create.as_bytes()).await.unwrap();
        let mut answer = vec![0; 4_096];
        let read = client.read(&mut answer).await.unwrap();
        assert!(answer[..read].starts_with(b"HTTP/1.1 200 "));
        client.write_all(poll.as_bytes()).await.unwrap();
        yield_now().await;
        look_often(connections).await;
        // The clock of the broker stands still: had anything come, it would be the end of the connection.
        let nothing = tokio::select! {
            biased;
            read = client.read(&mut answer) => Some(read),
            () = yield_now() => None,
        };
        assert!(nothing.is_none(), "{nothing:?}");
    });
}

/// Thousands of polls wait at once, and each holds one of these.
#[test]
fn a_connection_takes_little_memory() {
    let (broker, commit_thread) = broker();
    let plane = plane(&broker);
    let connection = plane.connections.connect([10, 0, 0, 1]);
    let (_ours, theirs) = duplex(1);
    let bytes = size_of_val(&plane.serve(theirs, &connection));
    // With the rest of its task, that fills a block of 2 KiB. The next size is 2.5 KiB.
    assert!(bytes <= 1_856, "{bytes} bytes");
    broker.stop();
    commit_thread.join().unwrap();
}
