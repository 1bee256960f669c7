//! A server without sockets: the API over a broker whose disk is simulated and whose clock stands still.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::thread::JoinHandle;
use std::time::Duration;

use api_core::{Answer, ApiOptions, Exchange, Refusal};
use api_router::Api;
use auth::{Header, Headers, Mode, Verifier};
use broker::{
    Broker, BrokerOptions, Commit, HeldLimits, InboxLimits, JournalOpener, Limits, ManualClock, Observer,
    SeededRandom,
};
use http::Request;
use http::request::Parts;
use journal::{Disk, LocalJournal, LocalOptions};
use queue_core::{HostChange, OperatorChange, PlacementChange, Quotas, ScheduleStep};
use simulator::SimDisk;
use types::{PartitionId, Region, Timestamp, WallTime};
use wire::{Dialect, Protocol};

/// The address that clients of a world use.
pub(crate) const HOST: &str = "localhost:4100";
/// The time of day at which every world begins.
const BEGINNING: WallTime = WallTime::from_millis(1_700_000_000_000);

/// Deduplication ids that all accounts may hold together.
pub(crate) const IDS_MAX: u64 = 1_000;

pub(crate) struct World {
    pub(crate) api: Api,
    broker: Broker,
    commit_thread: Option<JoinHandle<()>>,
    clock: Arc<ManualClock>,
    disk: Arc<dyn Disk>,
    longest: Arc<LongestEntry>,
    budget: broker::BudgetLimits,
    mode: Mode,
    public_url: Option<String>,
    hour: Hour,
    _in_progress: Option<admission::Permit>,
    runtime: tokio::runtime::Runtime,
}

/// Remembers how long the longest entry was.
#[derive(Debug, Default)]
struct LongestEntry(AtomicU64);

impl Observer for LongestEntry {
    fn committed(&self, commit: &Commit) {
        self.0.fetch_max(commit.entry_bytes, Ordering::SeqCst);
    }
}

/// How late it is, by the time of day and by the clock that leases go by. Nothing ends early, so what ends at a time is over
/// within the next millisecond: each later time is reached a millisecond later than the one before. One that ends in 999 is
/// meant to be just before an end.
#[derive(Debug, Clone, Copy, Default)]
struct Hour {
    time: Duration,
    clock: Duration,
    turns: u64,
}

impl Hour {
    /// Turns to a later time; returns by how much the clock goes on.
    fn turn(&mut self, time: Duration) -> Duration {
        self.turns += 1;
        let beyond = match time.subsec_millis() {
            999 => 0,
            _ => self.turns,
        };
        let before = std::mem::replace(&mut self.clock, time + Duration::from_millis(beyond));
        self.time = time;
        self.clock - before
    }
}

/// What happens while a long poll waits.
pub(crate) enum Interlude {
    /// Another request is answered.
    Call(Box<Request<Vec<u8>>>),
    /// A change of attributes and another write of one account reach the owner together, and are answered.
    Both(Box<[Request<Vec<u8>>; 2]>),
    /// Time passes.
    Pass(Duration),
}

/// An answer in parts.
pub(crate) struct Response {
    pub(crate) status: u16,
    headers: Vec<(&'static str, String)>,
    pub(crate) body: String,
    pub(crate) action: &'static str,
    pub(crate) code: &'static str,
    /// The partition to whose holder the server would relay the request.
    pub(crate) relayed_to: Option<PartitionId>,
}

impl Response {
    /// Returns the body as JSON.
    pub(crate) fn value(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).unwrap_or_else(|_| panic!("no JSON: {}", self.body))
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(given, _)| *given == name)?;
        Some(value)
    }
}

impl World {
    pub(crate) fn new() -> Self {
        Self::with(Mode::Dev, None)
    }

    pub(crate) fn with(mode: Mode, public_url: Option<&str>) -> Self {
        let clock = Arc::new(ManualClock::new(BEGINNING));
        let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(1));
        let budget = broker::BudgetLimits::default();
        let longest = Arc::<LongestEntry>::default();
        let (broker, commit_thread) = start(clock.clone(), disk.clone(), longest.clone(), budget);
        Self {
            budget,
            longest,
            api: api(&broker, mode, public_url, None),
            broker,
            commit_thread: Some(commit_thread),
            clock,
            disk,
            mode,
            public_url: public_url.map(str::to_owned),
            hour: Hour::default(),
            _in_progress: None,
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_time()
                .build()
                .unwrap(),
        }
    }

    /// Makes a server that takes any key, but reads regions and accounts as one without `--dev` does, and as AWS does.
    pub(crate) fn with_strict_names() -> Self {
        let mut world = Self::new();
        let options = ApiOptions {
            is_dev: false,
            ..world.api.core.options().clone()
        };
        let verifier = Verifier::new(Mode::Dev, options.region.clone(), []);
        world.api = Api::new(
            world.broker.clone(),
            Arc::new(verifier),
            options,
            &Default::default(),
        );
        world
    }

    /// Makes a server with so much room for contents in flight.
    pub(crate) fn with_room(bytes_max: u64) -> Self {
        let mut world = Self::new();
        world.budget.bytes_max = bytes_max;
        world.restart();
        world
    }

    /// Receives from a queue and holds the answer, like a client that does not read.
    pub(crate) fn hold(&self, key: types::QueueKey, max: u32) -> broker::ReceivedBatch {
        let options = broker::ReceiveOptions {
            max,
            visibility_timeout_seconds: None,
            wait_seconds: Some(0),
            attempt: None,
            worker: None,
        };
        self.runtime.block_on(self.broker.receive(key, options)).unwrap()
    }

    /// Makes a server on which the default account has as many requests in progress as it may.
    pub(crate) fn busy() -> Self {
        let mut world = Self::new();
        world.api = api(&world.broker, world.mode, None, Some(1));
        let (parts, ()) = Request::new(()).into_parts();
        let head = head(&parts, &[]);
        let mut exchange = Exchange::new(Protocol::Json, &[]);
        let admitted = world.api.core.admit(Dialect::Sqs, &mut exchange, &head, &[]);
        world._in_progress = Some(world.runtime.block_on(admitted).unwrap().1);
        world
    }

    /// Sets the limit of bytes of an account, as an operator does.
    pub(crate) fn limit_bytes(&self, account: &str, bytes: u64) {
        let tenant = account.parse().unwrap();
        let name = account.into();
        let quotas = Quotas {
            bytes_max: Some(bytes),
            ..Quotas::default()
        };
        let changes = [
            OperatorChange::CreateTenant { tenant, name },
            OperatorChange::SetQuotas { tenant, quotas },
        ];
        for change in changes {
            self.runtime.block_on(self.broker.operate(change)).unwrap();
        }
    }

    /// Stores a schedule without checking whether its times mislead.
    pub(crate) fn store_schedule(&self, queue: &str, name: &str, body: &str) {
        let key = types::QueueKey {
            tenant: types::TenantId::DEV,
            name: queue.parse().unwrap(),
        };
        self.runtime.block_on(async {
            let (name, definition) = self.api.rest.read_schedule(&key, name, body).unwrap();
            let step = ScheduleStep::Put(Arc::new(definition));
            self.broker.change_schedule(key, name, step).await.unwrap();
        });
    }

    /// Adds a second partition, whose commits this observer hears.
    pub(crate) fn add_partition(&self, observer: Arc<dyn Observer>) -> PartitionId {
        let broker = &self.broker;
        let partition = PartitionId(1);
        let (opened, is_open) = std::sync::mpsc::channel();
        let opened = move |result| opened.send(result).unwrap();
        let options = options(self.clock.clone(), observer, self.budget);
        let opener = opener(Arc::new(SimDisk::new(2)));
        broker.hold(partition, options, opener, opened).unwrap();
        is_open.recv().unwrap().unwrap();
        self.runtime.block_on(async {
            let known = 1;
            let tags = vec![7];
            let clock = Timestamp::ZERO;
            broker
                .place(PlacementChange::AddPartitions { known, tags })
                .await
                .unwrap();
            let id_space = broker.placement().partitions[&partition].id_space;
            broker
                .host(partition, HostChange::Found { id_space, clock })
                .await
                .unwrap();
            broker
                .place(PlacementChange::Ready { partition, log: 1 })
                .await
                .unwrap();
        });
        partition
    }

    /// Stops the server and starts it on the same disk.
    pub(crate) fn restart(&mut self) {
        self.broker.stop();
        self.commit_thread.take().unwrap().join().unwrap();
        let (broker, commit_thread) = start(
            self.clock.clone(),
            self.disk.clone(),
            self.longest.clone(),
            self.budget,
        );
        self.api = api(&broker, self.mode, self.public_url.as_deref(), None);
        self.broker = broker;
        self.commit_thread = Some(commit_thread);
    }

    /// Returns the bytes of the longest entry that was journaled.
    pub(crate) fn longest_entry(&self) -> usize {
        usize::try_from(self.longest.0.load(Ordering::SeqCst)).unwrap()
    }

    /// Calls a long poll, and what happens while it waits. Returns the answer of the poll.
    pub(crate) fn poll(&mut self, poll: &str, meanwhile: Vec<Interlude>) -> Response {
        self.wait(json_request("ReceiveMessage", poll), meanwhile)
    }

    /// Does the same with any request that waits.
    pub(crate) fn wait(&mut self, poll: Request<Vec<u8>>, meanwhile: Vec<Interlude>) -> Response {
        let clock = self.clock.clone();
        let mut hour = self.hour;
        let poll = self.answer(poll);
        let done = async |request| {
            let answer = self.answer(request).await;
            assert_eq!(answer.status, 200, "{}", answer.body);
        };
        let others = async {
            for event in meanwhile {
                match event {
                    Interlude::Call(request) => done(*request).await,
                    Interlude::Both(both) => {
                        let [one, other] = *both;
                        // The change first reads the old attributes for the audit log. The owner answers an account's reads in order.
                        let mut read = json_request("ListQueues", "{}");
                        let mut one = Box::pin(done(one));
                        let caller = other.headers()["authorization"].clone();
                        read.headers_mut().insert("authorization", caller);
                        let begun =
                            std::future::poll_fn(|context| Poll::Ready(one.as_mut().poll(context))).await;
                        done(read).await;
                        let rest = async {
                            if begun.is_pending() {
                                one.await
                            }
                        };
                        tokio::join!(rest, done(other));
                    }
                    Interlude::Pass(time) => {
                        clock.advance(hour.turn(hour.time + time));
                    }
                }
            }
        };
        // The poll is asked first, and so waits before anything else is asked.
        let (answer, ()) = self.runtime.block_on(async { tokio::join!(poll, others) });
        self.hour = hour;
        answer
    }

    async fn answer(&self, request: Request<Vec<u8>>) -> Response {
        let mut request = request;
        request
            .headers_mut()
            .entry("host")
            .or_insert(HOST.parse().unwrap());
        call(&self.api, request).await
    }

    /// Calls an action in AWS JSON as another account.
    pub(crate) fn json_as(&self, account: &str, action: &str, body: impl Into<Vec<u8>>) -> Response {
        self.call(json_request_as(account, action, body))
    }

    /// Turns the clocks to so much after the beginning.
    pub(crate) fn turn_to(&mut self, time: Duration) {
        assert!(time >= self.hour.time, "time does not go back");
        if time > self.hour.time {
            self.clock.advance(self.hour.turn(time));
        }
        let passed = u64::try_from(time.as_millis()).unwrap();
        self.clock
            .set_wall(WallTime::from_millis(BEGINNING.as_millis() + passed));
    }

    pub(crate) fn call(&self, request: Request<Vec<u8>>) -> Response {
        self.runtime.block_on(self.answer(request))
    }

    /// Calls an action in AWS JSON.
    pub(crate) fn json(&self, action: &str, body: impl Into<Vec<u8>>) -> Response {
        self.json_at("/", action, body)
    }

    pub(crate) fn json_at(&self, path: &str, action: &str, body: impl Into<Vec<u8>>) -> Response {
        let request = Request::post(path)
            .header("content-type", "application/x-amz-json-1.0")
            .header("x-amz-target", format!("AmazonSQS.{action}"));
        self.call(request.body(body.into()).unwrap())
    }

    /// Posts a form.
    pub(crate) fn form(&self, path: &str, form: impl Into<Vec<u8>>) -> Response {
        self.call(form_request(path, form))
    }

    pub(crate) fn get(&self, path_and_query: &str) -> Response {
        self.call(Request::get(path_and_query).body(Vec::new()).unwrap())
    }
}

fn start(
    clock: Arc<ManualClock>,
    disk: Arc<dyn Disk>,
    longest: Arc<LongestEntry>,
    budget: broker::BudgetLimits,
) -> (Broker, JoinHandle<()>) {
    let (opened, is_open) = std::sync::mpsc::channel();
    let opened = move |result| opened.send(result).unwrap();
    let started = Broker::start(options(clock, longest, budget), opener(disk), opened).unwrap();
    is_open.recv().unwrap().unwrap();
    started
}

fn options(
    clock: Arc<ManualClock>,
    observer: Arc<dyn Observer>,
    budget: broker::BudgetLimits,
) -> BrokerOptions {
    BrokerOptions {
        limits: Limits::STRICT,
        inbox: InboxLimits::default(),
        budget,
        held: HeldLimits {
            ids_max: IDS_MAX,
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
        clock,
        random: Arc::new(SeededRandom::new(1)),
        process: Arc::new(broker::OsProcess),
        observer,
        meters: Default::default(),
        forwarder: None,
        peers: None,
        encryption: broker::Encryption::default(),
    }
}

fn opener(disk: Arc<dyn Disk>) -> JournalOpener {
    let local = LocalOptions {
        first_segment_bytes: 256 << 10,
        segment_bytes: 8 << 20,
        ..LocalOptions::default()
    };
    Box::new(move |recovered| {
        let (journal, _report) = LocalJournal::open(disk, local, recovered)?;
        Ok(Box::new(journal))
    })
}

fn api(broker: &Broker, mode: Mode, public_url: Option<&str>, requests_per_tenant_max: Option<u32>) -> Api {
    let region: Region = "us-east-1".parse().unwrap();
    let key = auth::Key {
        tenant: "123456789012".parse().unwrap(),
        access_key_id: "AKIDEXAMPLE".to_owned(),
        secret: auth::Secret::new("secret"),
    };
    let verifier = Arc::new(Verifier::new(mode, region.clone(), [key]));
    let options = ApiOptions {
        region,
        assumes_encryption: true,
        public_url: public_url.map(str::to_owned),
        is_https: false,
        requests_per_tenant_max,
        requests_max: None,
        emulation: Default::default(),
        topics: Default::default(),
        is_dev: mode == Mode::Dev,
    };
    Api::new(broker.clone(), verifier, options, &Default::default())
}

/// Returns a form that is posted.
pub(crate) fn form_request(path: &str, form: impl Into<Vec<u8>>) -> Request<Vec<u8>> {
    let request =
        Request::post(path).header("content-type", "application/x-www-form-urlencoded; charset=utf-8");
    request.body(form.into()).unwrap()
}

/// Returns a call of an action in AWS JSON.
pub(crate) fn json_request(action: &str, body: impl Into<Vec<u8>>) -> Request<Vec<u8>> {
    Request::post("/")
        .header("content-type", "application/x-amz-json-1.0")
        .header("x-amz-target", format!("AmazonSQS.{action}"))
        .body(body.into())
        .unwrap()
}

/// Returns the same as another account makes it.
pub(crate) fn json_request_as(account: &str, action: &str, body: impl Into<Vec<u8>>) -> Request<Vec<u8>> {
    sign_as(account, json_request(action, body))
}

/// Lets another account make a request.
pub(crate) fn sign_as(account: &str, mut request: Request<Vec<u8>>) -> Request<Vec<u8>> {
    let authorization = format!(
        "AWS4-HMAC-SHA256 Credential={account}/20231114/us-east-1/sqs/aws4_request, SignedHeaders=host, Signature={}",
        "0".repeat(64)
    );
    request
        .headers_mut()
        .insert("authorization", authorization.parse().unwrap());
    request
}

impl Drop for World {
    fn drop(&mut self) {
        self.broker.stop();
    }
}

/// Has a request answered.
pub(crate) async fn call(api: &Api, request: Request<Vec<u8>>) -> Response {
    let (parts, body) = request.into_parts();
    let headers = headers(&parts);
    response(api.call(&head(&parts, &headers), &body).await)
}

/// Has a request refused by the server.
pub(crate) fn refuse(request: &Request<()>, kind: Refusal) -> Response {
    let (parts, ()) = request.clone().into_parts();
    response(api_router::refusal(&head(&parts, &headers(&parts)), b"", kind))
}

fn headers(parts: &Parts) -> Vec<Header<'_>> {
    let headers = parts.headers.iter();
    headers
        .map(|(name, value)| Header {
            name: name.as_str(),
            value: value.as_bytes(),
        })
        .collect()
}

fn head<'a>(parts: &'a Parts, headers: &'a [Header<'a>]) -> api_core::Request<'a> {
    api_core::Request {
        method: parts.method.as_str(),
        path: parts.uri.path(),
        query: parts.uri.query(),
        authority: parts.uri.authority().map(http::uri::Authority::as_str),
        client: None,
        requester: admission::Client::ANONYMOUS,
        sender: None,
        poll: None,
        relayed: None,
        is_https: None,
        forwarded_host: None,
        headers: Headers(headers),
    }
}

/// Takes an answer apart. Its messages count as delivered.
fn response(mut answer: Answer) -> Response {
    if let Some(take) = answer.take.take() {
        take.delivered();
    }
    Response {
        status: answer.status.as_u16(),
        headers: answer
            .headers()
            .map(|(name, value)| (name, value.to_owned()))
            .collect(),
        body: String::from_utf8(answer.body.to_vec()).unwrap(),
        action: answer.action,
        code: answer.code,
        relayed_to: answer.not_held().map(|(partition, _)| partition),
    }
}
