//! Documents and commands report the real state of a webhook, and what removing the webhook destroys.

use anyhow::{Context, Result, ensure};
use harness::{Server, Shell, eventually, list};
use serde_json::{Value, json};

use super::receiver::{ACCOUNT, Receiver, limit_account, publish_all, status, subscriptions};
use crate::fixtures::webhook_endpoint::Endpoint;

fn topic_row(server: &Server) -> Result<Value> {
    Ok(server.admin().get("/topics")?["topics"][0].take())
}

#[test]
fn a_webhook_that_cannot_deliver_looks_healthy_nowhere() -> Result<()> {
    let server = Server::dev()?;
    let receiver = Receiver::start(|_| status(500))?;
    receiver.register(&server)?;
    publish_all(&server, 0..3)?;
    let queue = format!("/queues/{ACCOUNT}/{}", receiver.queue(&server)?);

    let has_state = |state: &str| {
        eventually(|| {
            let row = receiver.row(&server)?;
            ensure!(row["state"] == state, "{row}");
            ensure!(row["waiting"] == 3, "{row}");

            let topic = topic_row(&server)?;
            ensure!(topic["state"] == state, "{topic}");
            ensure!(topic["waiting"] == 3, "{topic}");

            let shown = server.admin().get(&queue)?;
            ensure!(shown["webhook_state"] == state, "{shown}");
            ensure!(shown["outlook"]["level"] != "good", "{shown}");
            Ok(())
        })
    };
    has_state("failing")?;

    server.admin().post(&format!("{queue}/pause"), json!({}))?;
    has_state("paused")?;

    let finding = server.admin().wait_for_finding("paused")?;
    assert_eq!(finding["subject"]["topic"], "events");
    assert_eq!(finding["url"], receiver.url());
    assert_eq!(finding["page"]["names"], json!([ACCOUNT, "events"]));

    let listed = Shell::of(&server).done("sub list events")?;
    ensure!(
        listed.contains("its queue is paused; 3 messages waiting"),
        "{listed}"
    );

    limit_account(&server, json!({}))?;
    server
        .admin()
        .patch("/tenants/dev", json!({ "suspended": true }))?;
    has_state("suspended")
}

#[test]
fn a_publish_to_a_webhook_is_queued_and_a_removal_counts_it() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let receiver = Receiver::start(|_| status(500))?;
    shell.done("topic create events")?;
    receiver.register(&server)?;
    shell.done("sub create events billing --create")?;

    let published = shell.json(r#"topic publish events {"n":1}"#)?;
    assert_eq!(published["deliveries"]["queued"], 1);
    let recent = shell.done("topic recent events")?;
    ensure!(recent.contains("queued for 1 webhook"), "{recent}");

    let removal = subscriptions(&server)?["removal"].take();
    assert_eq!(removal["dropped_messages"], 1);
    ensure!(removal["kept_seconds"].is_u64(), "{removal}");
    assert_eq!(receiver.row(&server)?["removal"], removal);

    let consequence = "dropping 1 undelivered webhook message (kept in holdfast.dropped";
    shell.fails("topic delete events", 5, consequence)?;
    shell.fails(&format!("sub delete events {}", receiver.url()), 5, consequence)
}

#[test]
fn a_repeated_creation_says_so_and_a_confirmation_can_be_resent() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let endpoint = Endpoint::new()?;
    let subscribe = format!("sub create events {}", endpoint.url);

    assert_eq!(shell.json("topic create events")?["already_exists"], false);
    assert_eq!(shell.json("topic create events")?["already_exists"], true);
    let create = format!("/tenants/{ACCOUNT}/sns/CreateTopic");
    assert_eq!(
        server.admin().post(&create, json!({ "Name": "events" }))?["AlreadyExists"],
        true
    );

    assert_eq!(shell.json(&subscribe)?["already_exists"], false);
    endpoint.next()?.answer(super::OK)?;

    assert_eq!(shell.json(&subscribe)?["confirmation_resent"], true);
    endpoint.next()?.answer(super::OK)?;

    let rows = subscriptions(&server)?;
    let pending = list(&rows["subscriptions"]).first().context("no subscription")?;
    let resend = format!("/topics/{ACCOUNT}/events/confirmations");
    server
        .admin()
        .post(&resend, json!({ "number": pending["number"] }))?;
    assert_eq!(
        endpoint.next()?.headers["x-amz-sns-message-type"],
        "SubscriptionConfirmation"
    );

    let short = json!({ "url": endpoint.url, "secret": "whsec_YQ==" });
    let (code, rejection) = server.rest().try_call("POST /webhook/events", &short)?;
    assert_eq!(code, 400);
    ensure!(
        rejection.to_string().contains("at least 24 bytes, got 1"),
        "{rejection}"
    );
    Ok(())
}
