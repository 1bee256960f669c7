//! Webhooks that are created over plain HTTP, on servers with accounts and without `--dev`.

use anyhow::{Result, ensure};
use harness::{Launch, Rest, Server, Shell};
use serde_json::json;

use super::{OK, counted, logged};
use crate::fixtures::webhook_endpoint::Endpoint;

/// An account with the topic `events`.
struct Account(Rest);

impl Account {
    fn new(server: &Server, name: &str, id: &str) -> Result<Self> {
        let key = server.admin().create_account(name, id)?;
        let account = Self(server.rest().key(&key).header("content-type", "application/json"));
        account.post("/api/topics", br#"{"name":"events"}"#)?;
        Ok(account)
    }

    fn post(&self, path: &str, body: &[u8]) -> Result<()> {
        let reply = self.0.send(&format!("POST {path}"), body)?;
        ensure!(reply.status / 100 == 2, "{path}: {}", reply.text());
        Ok(())
    }

    fn subscribe(&self, url: &str) -> Result<()> {
        self.post(
            "/webhook/events",
            json!({ "url": url, "secret": "Jefe" }).to_string().as_bytes(),
        )
    }

    fn publish(&self, body: &[u8]) -> Result<()> {
        self.post("/publish/events", body)
    }
}

/// Starts a server that may reach the test, with 64 requests in flight.
fn open_server() -> Result<Server> {
    let launch = Launch::managed().variable("HOLDFAST_TOPICS_WEBHOOK_ALLOW", "10.0.0.0/8, 127.0.0.1");
    Server::start(
        launch
            .variable(
                "HOLDFAST_SEAL_KEY",
                "a long text that seals the secrets of webhooks",
            )
            .open_files_max(1_024),
    )
}

#[test]
fn loopback_is_refused_without_dev() -> Result<()> {
    let server = Server::managed()?;
    let endpoint = Endpoint::new()?;
    let account = Account::new(&server, "shop", "200000000001")?;
    account.subscribe(&endpoint.url)?;
    account.subscribe(&endpoint.url.replace("127.0.0.1", "localhost"))?;
    account.publish(b"never")?;
    server.wait_for_metric("holdfast_webhook_requests_total{result=\"blocked\"}", |count| {
        count >= 2
    })?;
    ensure!(endpoint.try_next()?.is_none());
    server.admin().wait_for_finding("webhook_failing")?;
    let (found, _) = Shell::operator(&server).run("doctor")?;
    ensure!(found.contains("is not a public address"), "{found}");
    logged(&server, "add its network to topics.webhook_allow")
}

#[test]
fn a_body_arrives_as_it_was_published_with_its_hmac() -> Result<()> {
    let server = open_server()?;
    let endpoint = Endpoint::new()?;
    let account = Account::new(&server, "shop", "200000000001")?;
    account.subscribe(&endpoint.url)?;
    // Test case 2 of RFC 4231.
    account.publish(b"what do ya want for nothing?")?;
    let request = endpoint.next()?.answer(OK)?;
    assert_eq!(request.body, b"what do ya want for nothing?");
    assert_eq!(
        request.headers["x-tinymq-signature"],
        "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
    );
    assert_eq!(request.headers["content-type"], "application/json");
    account.publish(b"\x00\xff")?;
    assert_eq!(endpoint.next()?.answer(OK)?.body, b"\x00\xff");
    Ok(())
}

#[test]
fn a_webhook_keeps_its_secret_until_it_is_set_to_empty() -> Result<()> {
    let server = open_server()?;
    let endpoint = Endpoint::new()?;
    let account = Account::new(&server, "shop", "200000000001")?;
    account.subscribe(&endpoint.url)?;

    for (input, is_signed) in [
        (json!({ "url": endpoint.url }), true),
        (json!({ "url": endpoint.url, "secret": null }), true),
        (json!({ "url": endpoint.url, "secret": "" }), false),
    ] {
        account.post("/webhook/events", input.to_string().as_bytes())?;
        account.publish(b"m")?;
        let request = endpoint.next()?.answer(OK)?;
        ensure!(
            request.headers.contains_key("x-tinymq-signature") == is_signed,
            "{input}"
        );
    }
    Ok(())
}

#[test]
fn an_operator_adds_a_webhook_with_all_its_attributes_or_not_at_all() -> Result<()> {
    let server = open_server()?;
    let endpoint = Endpoint::new()?;
    let account = Account::new(&server, "shop", "200000000001")?;
    let admin = server.admin();
    let create = |scope: &str| {
        let attributes = json!({ "FilterPolicy": r#"{"order":{"total":[12]}}"#, "FilterPolicyScope": scope });
        let webhook = json!({ "url": endpoint.url, "secret": "Jefe", "attributes": attributes });
        admin.try_call("POST /topics/shop/events/webhooks", &webhook)
    };

    // A nested filter is valid only for the body.
    assert_eq!(create("MessageAttributes")?.0, 400);
    assert_eq!(create("MessageBody")?.0, 201);
    assert_eq!(create("MessageBody")?.0, 409);

    account.publish(br#"{"order":{"total":11}}"#)?;
    account.publish(br#"{"order":{"total":12}}"#)?;
    let request = endpoint.next()?.answer(OK)?;
    assert_eq!(request.body, br#"{"order":{"total":12}}"#);
    ensure!(request.headers.contains_key("x-tinymq-signature"));
    Ok(())
}

#[test]
fn stalled_endpoints_hold_up_no_other_account_and_a_suspended_account_sends_nothing() -> Result<()> {
    let server = open_server()?;
    let stalled = Endpoint::new()?;
    let healthy = Endpoint::new()?;
    let admin = server.admin();
    let noisy = Account::new(&server, "noisy", "200000000001")?;
    let quiet = Account::new(&server, "quiet", "200000000002")?;
    (0..100).try_for_each(|number| noisy.subscribe(&format!("{}/{number}", stalled.url)))?;
    quiet.subscribe(&healthy.url)?;
    noisy.publish(b"stalls")?;
    let open: Vec<_> = (0..32).map(|_| stalled.next()).collect::<Result<_>>()?;
    let only_quiet_sends = || {
        for _ in 0..10 {
            quiet.publish(b"passes")?;
            healthy.next()?.answer(OK)?;
        }
        ensure!(stalled.try_next()?.is_none());
        Ok(())
    };
    only_quiet_sends()?;
    admin.patch("/tenants/noisy", json!({ "suspended": true }))?;
    open.into_iter()
        .try_for_each(|request| request.answer(OK).map(drop))?;
    only_quiet_sends()?;
    admin.patch("/tenants/noisy", json!({ "suspended": false }))?;
    (32..100).try_for_each(|_| stalled.next()?.answer(OK).map(drop))?;
    counted(&server, "requests", "delivered", 120)
}
