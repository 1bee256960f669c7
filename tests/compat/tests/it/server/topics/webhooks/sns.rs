//! Subscriptions of SNS with the protocols `http` and `https`.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use harness::cluster::{LIMIT, Trio};
use harness::{Launch, Redis, Server, poll, wait_for};
use ring::signature::{
    RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey,
};
use serde_json::{Value, json};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::server::ParsedCertificate;

use super::{BROKEN, OK, counted, logged};
use crate::fixtures::tls::{Authority, Files};
use crate::fixtures::webhook_endpoint::Endpoint;

pub(super) const TOPIC: &str = "arn:aws:sns:us-east-1:000000000000:events";
/// The interval of checks that advance the clock.
const CLOCK_INTERVAL: Duration = Duration::from_millis(10);

/// Calls an action about the topic, and repeats it while no node leads.
pub(super) fn call(server: &Server, action: &str, parameters: &[(&str, &str)]) -> Result<Value> {
    let form =
        serde_urlencoded::to_string([&[("Action", action), ("TopicArn", TOPIC)], parameters].concat())?;
    let rest = server
        .rest()
        .header("content-type", "application/x-www-form-urlencoded")
        .header("accept", "application/json");
    let reply = rest.retrying().send("POST /", form.as_bytes())?;
    ensure!(reply.status == 200, "{action}: {}", reply.text());
    Ok(serde_json::from_slice(&reply.body).unwrap_or_default())
}

pub(super) fn text(value: &Value) -> Result<&str> {
    value.as_str().context("not a text")
}

pub(super) fn visit(server: &Server, url: &Value) -> Result<Vec<u8>> {
    let path = text(url)?
        .strip_prefix(&server.sqs_url())
        .context("a URL of another server")?;
    let reply = server.rest().retrying().send(&format!("GET {path}"), b"")?;
    ensure!(reply.status == 200, "{url}: {}", reply.text());
    Ok(reply.body)
}

pub(super) fn publish(server: &Server, message: &str) -> Result<Value> {
    call(server, "Publish", &[("Message", message), ("Subject", "news")])
}

/// Checks a signature as a receiver does.
pub(super) fn verify(server: &Server, message: &Value) -> Result<()> {
    /// The bytes before the key itself in the public key info of RSA-2048.
    const KEY_OFFSET: usize = 24;
    let certificate = CertificateDer::from_pem_slice(&visit(server, &message["SigningCertURL"])?)?;
    let key = ParsedCertificate::try_from(&certificate)?.subject_public_key_info();
    let names = "Message MessageId Subject SubscribeURL Timestamp Token TopicArn Type".split(' ');
    let signed: String = names
        .filter_map(|name| Some(format!("{name}\n{}\n", message[name].as_str()?)))
        .collect();
    let algorithm = if message["SignatureVersion"] == "2" {
        &RSA_PKCS1_2048_8192_SHA256
    } else {
        &RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY
    };
    let signature = BASE64_STANDARD.decode(text(&message["Signature"])?)?;
    ensure!(
        UnparsedPublicKey::new(algorithm, &key[KEY_OFFSET..])
            .verify(signed.as_bytes(), &signature)
            .is_ok(),
        "{message}"
    );
    Ok(())
}

pub(super) struct Subscription {
    pub(super) arn: String,
    pub(super) queue: String,
}

impl Subscription {
    pub(super) fn pending(server: &Server, endpoint: &Endpoint) -> Result<Self> {
        call(server, "CreateTopic", &[("Name", "events")])?;
        let (protocol, _) = endpoint.url.split_once(':').context("no scheme")?;
        let answer = call(
            server,
            "Subscribe",
            &[
                ("Protocol", protocol),
                ("Endpoint", &endpoint.url),
                ("ReturnSubscriptionArn", "true"),
            ],
        )?;
        let arn = text(&answer["SubscriptionArn"])?.to_owned();
        Ok(Self {
            queue: arn.replace(&format!("{TOPIC}:"), "sns-hook-"),
            arn,
        })
    }

    /// Returns a confirmed subscription with raw delivery.
    pub(super) fn raw(server: &Server, endpoint: &Endpoint) -> Result<Self> {
        let subscription = Self::pending(server, endpoint)?;
        visit(server, &endpoint.next()?.answer(OK)?.json()?["SubscribeURL"])?;
        subscription.set(server, "RawMessageDelivery", json!(true))?;
        Ok(subscription)
    }

    pub(super) fn set(&self, server: &Server, name: &str, value: Value) -> Result<()> {
        let parameters = [
            ("SubscriptionArn", &*self.arn),
            ("AttributeName", name),
            ("AttributeValue", &value.to_string()),
        ];
        call(server, "SetSubscriptionAttributes", &parameters).map(drop)
    }

    fn wait_until_empty(&self, server: &Server) -> Result<()> {
        wait_for("an empty queue", LIMIT, || {
            Ok(matches!(server.sqs().counters(&self.queue), Ok([0, 0, 0])).then_some(()))
        })
    }
}

#[test]
fn metrics_do_not_give_away_the_arn_that_unsubscribes() -> Result<()> {
    let server = Server::dev()?;
    let endpoint = Endpoint::new()?;
    let Subscription { queue, .. } = Subscription::raw(&server, &endpoint)?;
    let (shown, hidden) = queue.split_at(22);
    let twin = json!({ "QueueName": format!("{shown}-twin") });
    server.sqs().call("CreateQueue", twin)?;
    for path in ["/metrics", "/metrics/cloudwatch"] {
        let page = server.get(path)?;
        let page = page.text();
        assert!(
            page.contains(&format!("{shown}*")) && !page.contains(hidden),
            "{page}"
        );
        let mut series: Vec<_> = page.lines().filter(|line| line.contains(shown)).collect();
        series.sort_unstable();
        assert!(series.is_sorted_by(|one, other| one < other), "{page}");
    }
    Ok(())
}

#[test]
fn an_endpoint_confirms_and_gets_signed_and_raw_messages() -> Result<()> {
    let server = Server::start(Launch::dev().variable("HOLDFAST_TOPICS_SIGN", "webhooks"))?;
    let endpoint = Endpoint::new()?;
    let subscription = Subscription::pending(&server, &endpoint)?;
    let first = endpoint.next()?.answer(BROKEN)?;
    let retry = endpoint.next()?.answer(OK)?;
    assert_eq!(first.headers, retry.headers);
    assert_eq!(
        first.headers["x-amz-sns-message-type"],
        "SubscriptionConfirmation"
    );
    verify(&server, &retry.json()?)?;
    publish(&server, "too early")?;
    Subscription::pending(&server, &endpoint)?;
    visit(&server, &endpoint.next()?.answer(OK)?.json()?["SubscribeURL"])?;

    call(
        &server,
        "SetTopicAttributes",
        &[("AttributeName", "SignatureVersion"), ("AttributeValue", "2")],
    )?;
    let published = publish(&server, "hello")?;
    let request = endpoint.next()?.answer(OK)?;
    for (name, value) in [
        ("content-type", "text/plain; charset=UTF-8"),
        ("user-agent", "Amazon Simple Notification Service Agent"),
        ("accept-encoding", "gzip,deflate"),
        ("connection", "Keep-Alive"),
        ("x-amz-sns-message-type", "Notification"),
        ("x-amz-sns-message-id", text(&published["MessageId"])?),
        ("x-amz-sns-topic-arn", TOPIC),
        ("x-amz-sns-subscription-arn", &subscription.arn),
    ] {
        assert_eq!(request.headers[name], value);
    }
    let envelope = request.json()?;
    ensure!(
        envelope["Message"] == "hello"
            && envelope["SignatureVersion"] == "2"
            && !request.headers.contains_key("x-amz-sns-rawdelivery")
    );
    verify(&server, &envelope)?;

    subscription.set(&server, "RawMessageDelivery", json!(true))?;
    subscription.set(
        &server,
        "DeliveryPolicy",
        json!({ "requestPolicy": { "headerContentType": "text/csv" } }),
    )?;
    server
        .sqs()
        .call("DeleteQueue", json!({ "QueueUrl": subscription.queue }))?;
    subscription.wait_until_empty(&server)?;
    publish(&server, "a,b")?;
    let raw = endpoint.next()?.answer(OK)?;
    ensure!(
        raw.body == b"a,b"
            && raw.headers["x-amz-sns-rawdelivery"] == "true"
            && raw.headers["content-type"] == "text/csv"
    );
    subscription.wait_until_empty(&server)?;
    visit(&server, &envelope["UnsubscribeURL"])?;
    endpoint.next()?.answer(OK)?;
    server
        .sqs()
        .refused("GetQueueUrl", json!({ "QueueName": subscription.queue }))?;
    counted(&server, "requests", "delivered", 5)
}

#[test]
fn a_confirmation_has_the_content_type_that_was_in_force_when_subscribe_was_answered() -> Result<()> {
    let server = Server::dev()?;
    let endpoint = Endpoint::new()?;
    let set_type = |content_type: &str| {
        let policy = json!({ "http": { "defaultRequestPolicy": { "headerContentType": content_type } } });
        let parameters = [
            ("AttributeName", "DeliveryPolicy"),
            ("AttributeValue", &policy.to_string()),
        ];
        call(&server, "SetTopicAttributes", &parameters)
    };
    let mut link = Value::Null;
    for (in_force, later) in [
        ("text/plain; charset=UTF-8", "application/json"),
        ("application/json", "text/csv"),
    ] {
        Subscription::pending(&server, &endpoint)?;
        // The retry is made after the change for certain, which the first request is only by chance.
        let first = endpoint.next()?;
        set_type(later)?;
        first.answer(BROKEN)?;
        let retry = endpoint.next()?.answer(OK)?;
        assert_eq!(retry.headers["content-type"], in_force);
        link = retry.json()?["SubscribeURL"].take();
    }
    visit(&server, &link)?;
    publish(&server, "a,b")?;
    assert_eq!(endpoint.next()?.answer(OK)?.headers["content-type"], "text/csv");
    Ok(())
}

#[test]
fn failed_messages_are_retried_and_then_dropped_dead_lettered_or_kept() -> Result<()> {
    let server = Server::dev()?;
    let endpoint = Endpoint::new()?;
    let elsewhere = Endpoint::new()?;
    let subscription = Subscription::raw(&server, &endpoint)?;
    let fail = |message: &str, status: &str, attempts: u32| {
        publish(&server, message)?;
        for _ in 0..attempts {
            assert_eq!(endpoint.next()?.answer(status)?.body, message.as_bytes());
        }
        anyhow::Ok(())
    };
    fail(
        "redirected",
        &format!("307 Moved\r\nlocation: {}", elsewhere.url),
        4,
    )?;
    subscription.wait_until_empty(&server)?;
    counted(&server, "undelivered", "dropped", 1)?;
    logged(&server, "dropped a message")?;
    ensure!(elsewhere.try_next()?.is_none());

    let policy = json!({ "http": { "defaultHealthyRetryPolicy": { "numRetries": 1, "numNoDelayRetries": 1, "minDelayTarget": 1, "maxDelayTarget": 1 } } });
    call(
        &server,
        "SetTopicAttributes",
        &[
            ("AttributeName", "DeliveryPolicy"),
            ("AttributeValue", &policy.to_string()),
        ],
    )?;
    subscription.set(
        &server,
        "RedrivePolicy",
        json!({ "deadLetterTargetArn": "arn:aws:sqs:us-east-1:000000000000:dead" }),
    )?;
    fail("kept", BROKEN, 3)?;
    counted(&server, "undelivered", "kept", 1)?;
    logged(&server, "the message is kept")?;
    server.sqs().create_queue("dead", json!({}))?;
    let dead_letter = |step: u64| {
        poll("a dead letter", LIMIT, CLOCK_INTERVAL, || {
            server.advance(Duration::from_secs(step))?;
            Ok(server.sqs().receive("dead", 40_000)?.pop())
        })
    };
    assert_eq!(dead_letter(100)?["Body"], "kept");
    fail("dead", BROKEN, 2)?;
    assert_eq!(dead_letter(0)?["Body"], "dead");
    counted(&server, "requests", "rejected", 9)?;
    let listed = server.admin().get("/topics/000000000000/events/subscriptions")?;
    let totals = &listed["subscriptions"][0]["totals"];
    let counts = ["delivered", "dead_lettered", "dropped"].map(|name| &totals[name]);
    assert_eq!(json!(counts), json!([0, 2, 1]));
    assert_eq!(totals["failures"][0]["causes"][0]["code"], "webhook_failed");
    assert_eq!(
        String::from_utf8(server.log())?
            .matches("a webhook request failed")
            .count(),
        1
    );
    ensure!(!server.logged("secret-path"));
    Ok(())
}

#[test]
fn an_endpoint_gets_up_to_ten_requests_at_once_or_the_rate_of_its_policy() -> Result<()> {
    let server = Server::dev()?;
    let endpoint = Endpoint::new()?;
    let subscription = Subscription::raw(&server, &endpoint)?;
    (0..24).try_for_each(|_| publish(&server, "one of many").map(drop))?;

    // Each success at the limit allows one more request.
    let mut open = vec![endpoint.next()?];
    while open.len() < 10 {
        open.remove(0).answer(OK)?;
        open.extend([endpoint.next()?, endpoint.next()?]);
    }
    wait_for("five to wait", LIMIT, || {
        Ok((server.sqs().counters(&subscription.queue)? == [5, 10, 0]).then_some(()))
    })?;
    subscription.set(
        &server,
        "DeliveryPolicy",
        json!({ "throttlePolicy": { "maxReceivesPerSecond": 10 } }),
    )?;
    open.into_iter()
        .try_for_each(|request| request.answer(OK).map(drop))?;
    (0..5).try_for_each(|_| endpoint.next()?.answer(OK).map(drop))?;
    let began = Instant::now();
    for _ in 0..4 {
        publish(&server, "throttled")?;
        endpoint.next()?.answer(OK)?;
    }
    ensure!(
        began.elapsed() >= Duration::from_millis(300),
        "a busy machine can only make this longer"
    );
    subscription.wait_until_empty(&server)
}

#[test]
fn https_needs_a_trusted_certificate_and_authorities_are_reloaded() -> Result<()> {
    let trusted = Files::new(&Authority::new()?)?;
    let unknown = Files::new(&Authority::new()?)?;
    let server = Server::start(Launch::dev().variable("HOLDFAST_CA_FILE", &trusted.text("ca.pem")?))?;
    let endpoint = Endpoint::with_tls(&trusted)?;
    let impostor = Endpoint::with_tls(&unknown)?;
    let longest = "x".repeat(262_000);
    Subscription::raw(&server, &endpoint)?;
    publish(&server, &longest)?;
    ensure!(endpoint.next()?.answer(OK)?.body == longest.as_bytes());
    counted(&server, "requests", "delivered", 2)?;
    Subscription::pending(&server, &impostor)?;
    ensure!(impostor.next().is_err());
    logged(&server, "name the file of its authority in HOLDFAST_CA_FILE")?;
    trusted.write("ca.pem", &std::fs::read_to_string(unknown.text("ca.pem")?)?)?;
    logged(&server, "new connections use the certificate")?;
    Subscription::raw(&server, &Endpoint::with_tls(&unknown)?).map(drop)
}

/// Turns the clock until a request with this body comes, and accepts it.
fn arrives(endpoint: &Endpoint, server: &Server, body: &str) -> Result<()> {
    poll(body, LIMIT, CLOCK_INTERVAL, || {
        // Ends the lease. Refused while no node leads.
        drop(server.advance(Duration::from_secs(5)));
        Ok(endpoint
            .try_next()?
            .filter(|request| request.body == body.as_bytes()))
    })?
    .answer(OK)
    .map(drop)
}

#[test]
fn a_request_in_flight_is_repeated_after_kill_9() -> Result<()> {
    let mut server = Server::dev()?;
    let endpoint = Endpoint::new()?;
    let subscription = Subscription::raw(&server, &endpoint)?;
    subscription.set(
        &server,
        "DeliveryPolicy",
        json!({ "healthyRetryPolicy": { "numRetries": 0, "minDelayTarget": 1, "maxDelayTarget": 1 } }),
    )?;
    publish(&server, "again")?;
    let _unanswered = endpoint.next()?;
    server.kill()?;
    server.restart()?;
    arrives(&endpoint, &server, "again")
}

#[test]
fn a_drain_finishes_the_request_in_flight() -> Result<()> {
    let mut server = Server::dev()?;
    let endpoint = Endpoint::new()?;
    let subscription = Subscription::raw(&server, &endpoint)?;
    publish(&server, "once")?;
    let request = endpoint.next()?;
    let mut operator = server.connect()?;
    operator.send(&operator.encode("POST", "/api/drain", &[], b""))?;
    logged(&server, "draining")?;
    request.answer(OK)?;
    assert_eq!(operator.receive()?.status, 200);
    server.kill()?;
    server.restart()?;
    assert_eq!(server.sqs().counters(&subscription.queue)?, [0; 3]);
    Ok(())
}

/// Kills the leader while its request is in flight.
fn survives_its_leader(nodes: &mut [Server], leader: usize) -> Result<()> {
    let endpoint = Endpoint::new()?;
    let other = (leader + 1) % nodes.len();
    Subscription::raw(&nodes[other], &endpoint)?;
    publish(&nodes[other], "again")?;
    let _unanswered = wait_for("the message", LIMIT, || {
        Ok(endpoint.try_next()?.filter(|request| request.body == b"again"))
    })?;
    nodes[leader].kill()?;
    arrives(&endpoint, &nodes[other], "again")
}

#[test]
fn the_next_leader_goes_on_sending() -> Result<()> {
    let mut trio = Trio::form()?;
    let leader = trio.leader()?;
    survives_its_leader(&mut trio.nodes, leader).with_context(|| trio.logs())
}

#[test]
fn the_next_owner_over_redis_goes_on_sending() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = Launch::dev()
        .variable("HOLDFAST_REDIS_URL", &redis.url())
        .variable("HOLDFAST_LEADER_TTL", "1s")
        .variable("HOLDFAST_LEADER_INTERVAL", "300ms");
    // The instance that starts first is the owner.
    survives_its_leader(&mut [Server::start(launch.clone())?, Server::start(launch)?], 0)
}
