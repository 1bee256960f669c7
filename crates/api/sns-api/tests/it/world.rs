//! A server without sockets, on a simulated disk, and a client that writes JSON values as forms.

use std::sync::Arc;

use admission::{Meters, Permit};
use api_core::{Answer, ApiOptions, Exchange, Request};
use api_router::Api;
use auth::{Header, Headers, Key, ManagedKey, Mode, Secret, Verifier};
use broker::{Broker, BrokerOptions, Commit, HeldLimits, Limits, ManualClock, Observer, SeededRandom};
use journal::{LocalJournal, LocalOptions};
use serde_json::{Value, json};
use simulator::SimDisk;
use topics::{Leniencies, TopicOptions};
use types::{TenantId, TopicKey, WallTime};
use wire::{Dialect, Protocol};

pub(crate) const OWNER: &str = "000000000000";
pub(crate) const TOPICS: &str = "arn:aws:sns:us-east-1:000000000000:";
pub(crate) const QUEUES: &str = "arn:aws:sqs:us-east-1:000000000000:";
/// The owner's keys that have scopes.
const KEYS: [(&str, &str); 4] = [
    ("sender", "send:t"),
    ("reader", "recv:t recv:q"),
    ("subscriber", "recv:t recv:q send:q send:other"),
    ("elsewhere", "send:q recv:q"),
];

/// The result, or status, code and text of the refusal.
pub(crate) type Outcome = Result<Value, String>;

pub(crate) struct World {
    pub(crate) api: Api,
    pub(crate) broker: Broker,
    pub(crate) clock: Arc<ManualClock>,
}

#[derive(Debug)]
struct NoObserver;

impl Observer for NoObserver {
    fn committed(&self, _: &Commit) {}
}

impl World {
    /// Starts a server with the topics `t` and `t.fifo`, and the queues `q` and `q.fifo`.
    pub(crate) async fn new() -> Self {
        let clock = Arc::new(ManualClock::new(WallTime::from_millis(1_700_000_000_000)));
        let broker = start(clock.clone());
        let world = Self {
            api: api(&broker, Mode::Dev, None, &Meters::default()),
            broker,
            clock,
        };
        world.ok("CreateTopic", json!({"Name": "t"})).await;
        world
            .ok(
                "CreateTopic",
                json!({"Name": "t.fifo", "Attributes": {"FifoTopic": "true"}}),
            )
            .await;
        world.ok("sqs:CreateQueue", json!({"QueueName": "q"})).await;
        world
            .ok(
                "sqs:CreateQueue",
                json!({"QueueName": "q.fifo", "Attributes": {"FifoQueue": "true"}}),
            )
            .await;
        world
    }

    /// Replaces the API with one that has these leniencies.
    pub(crate) fn set_leniencies(&mut self, leniencies: Leniencies) {
        let options = ApiOptions {
            topics: TopicOptions {
                leniencies,
                ..TopicOptions::default()
            },
            ..api_options(None)
        };
        self.api = api_with(&self.broker, Mode::Dev, options, &Meters::default());
    }

    /// Replaces the API with that of a development server, or of a production server.
    pub(crate) fn set_dev(&mut self, is_dev: bool) {
        let options = ApiOptions {
            is_dev,
            ..api_options(None)
        };
        self.api = api_with(&self.broker, Mode::Dev, options, &Meters::default());
    }

    /// Replaces the API with that of a server that does not encrypt.
    pub(crate) fn stop_encrypting(&mut self) {
        let options = ApiOptions {
            assumes_encryption: false,
            ..api_options(None)
        };
        self.api = api_with(&self.broker, Mode::Dev, options, &Meters::default());
    }

    pub(crate) async fn ok(&self, action: &str, input: Value) -> Value {
        self.call(OWNER, action, &input).await.unwrap()
    }

    /// Calls `Action` or `service:Action` with a key. `nobody` sends no signature to a server that requires one.
    pub(crate) async fn call(&self, key: &str, action: &str, input: &Value) -> Outcome {
        let (service, action) = action.split_once(':').unwrap_or(("sns", action));
        let credential = credential(key, service);
        let target = format!("AmazonSQS.{action}");
        let signed = ("authorization", &*credential);
        let accept = ("accept", "application/json");
        let answer = match (key, service) {
            (_, "sqs") => {
                post(
                    &self.api,
                    &[signed, ("x-amz-target", &target)],
                    &input.to_string(),
                )
                .await
            }
            ("nobody", _) => {
                post(
                    &api(&self.broker, Mode::Keys, None, &Meters::default()),
                    &[accept],
                    &form(action, input),
                )
                .await
            }
            _ => post(&self.api, &[signed, accept], &form(action, input)).await,
        };
        answer.take.into_iter().for_each(broker::Take::delivered);
        let body: Value = serde_json::from_slice(&answer.body).unwrap();
        if answer.status.is_success() {
            return Ok(body);
        }
        let [code, message] =
            ["Code", "Message"].map(|name| body["Error"][name].as_str().unwrap_or(answer.code));
        Err(format!("{} {code} {message}", answer.status.as_u16()))
    }

    /// Returns the confirmation token of the newest subscription of `t`.
    pub(crate) fn token(&self) -> String {
        let topic = self
            .broker
            .topics()
            .get(&TopicKey {
                tenant: TenantId::DEV,
                name: "t".parse().unwrap(),
            })
            .unwrap();
        String::from_utf8(topic.subscriptions.values().next_back().unwrap().secret.to_vec()).unwrap()
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.broker.stop();
    }
}

pub(crate) fn credential(key: &str, service: &str) -> String {
    format!("AWS4-HMAC-SHA256 Credential={key}/20231114/us-east-1/{service}/aws4_request")
}

pub(crate) async fn post(api: &Api, headers: &[(&str, &str)], body: &str) -> Answer {
    let headers: Vec<_> = headers
        .iter()
        .map(|(name, value)| Header {
            name,
            value: value.as_bytes(),
        })
        .collect();
    api.call(&head(&headers), body.as_bytes()).await
}

pub(crate) fn head<'a>(headers: &'a [Header<'a>]) -> Request<'a> {
    Request {
        method: "POST",
        path: "/",
        query: None,
        authority: None,
        headers: Headers(headers),
        client: None,
        requester: admission::Client::ANONYMOUS,
        sender: None,
        poll: None,
        relayed: None,
        is_https: None,
        forwarded_host: None,
    }
}

pub(crate) fn form(action: &str, input: &Value) -> String {
    let mut pairs = vec![("Action".to_owned(), action.to_owned())];
    flatten("", input, &mut pairs);
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish()
}

fn flatten(path: &str, value: &Value, pairs: &mut Vec<(String, String)>) {
    if let Some(items) = value.as_array() {
        for (number, item) in (1..).zip(items) {
            flatten(&format!("{path}.member.{number}"), item, pairs);
        }
    } else if let Some(members) = value.as_object() {
        for (number, (name, value)) in (1..).zip(members) {
            let entry = format!("{path}.entry.{number}");
            match path.rsplit('.').next() {
                Some("Attributes") => flatten(&entry, &json!({"key": name, "value": value}), pairs),
                Some("MessageAttributes") => flatten(&entry, &json!({"Name": name, "Value": value}), pairs),
                _ => flatten(&format!("{path}.{name}"), value, pairs),
            }
        }
    } else if let Some(text) = value.as_str() {
        pairs.push((path[1..].to_owned(), text.to_owned()));
    }
}

/// Returns an API on which the owner has as many requests in progress as it may, until the permit is dropped.
pub(crate) async fn busy_api(broker: &Broker, meters: &Meters) -> (Api, Permit) {
    let api = api(broker, Mode::Dev, Some(1), meters);
    let head = head(&[]);
    let mut exchange = Exchange::new(Protocol::QueryXml, &[]);
    let (_, permit) = api
        .core
        .admit(Dialect::Sns, &mut exchange, &head, &[])
        .await
        .unwrap();
    (api, permit)
}

pub(crate) fn api(broker: &Broker, mode: Mode, requests_per_tenant_max: Option<u32>, meters: &Meters) -> Api {
    api_with(broker, mode, api_options(requests_per_tenant_max), meters)
}

fn api_options(requests_per_tenant_max: Option<u32>) -> ApiOptions {
    ApiOptions {
        region: "us-east-1".parse().unwrap(),
        assumes_encryption: true,
        public_url: None,
        is_https: false,
        requests_per_tenant_max,
        requests_max: None,
        emulation: Default::default(),
        topics: Default::default(),
        is_dev: false,
    }
}

fn api_with(broker: &Broker, mode: Mode, options: ApiOptions, meters: &Meters) -> Api {
    let verifier = Verifier::new(mode, options.region.clone(), []);
    let keys = KEYS.map(|(id, scopes)| ManagedKey {
        key: Key {
            tenant: TenantId::DEV,
            access_key_id: id.to_owned(),
            secret: Secret::new("secret"),
        },
        scopes: scopes.split(' ').map(|scope| scope.parse().unwrap()).collect(),
        expires: None,
    });
    verifier.set_accounts_and_keys([], keys);
    Api::new(broker.clone(), Arc::new(verifier), options, meters)
}

fn start(clock: Arc<ManualClock>) -> Broker {
    let options = BrokerOptions {
        limits: Limits::STRICT,
        inbox: Default::default(),
        budget: Default::default(),
        held: HeldLimits::NONE,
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
        observer: Arc::new(NoObserver),
        meters: Default::default(),
        forwarder: None,
        peers: None,
        encryption: broker::Encryption::default(),
    };
    let local = LocalOptions {
        first_segment_bytes: 256 << 10,
        segment_bytes: 8 << 20,
        ..LocalOptions::default()
    };
    let (opened, is_open) = std::sync::mpsc::channel();
    let started = Broker::start(
        options,
        Box::new(move |recovered| {
            Ok(Box::new(
                LocalJournal::open(Arc::new(SimDisk::new(1)), local, recovered)?.0,
            ))
        }),
        move |result| opened.send(result).unwrap(),
    );
    is_open.recv().unwrap().unwrap();
    started.unwrap().0
}
