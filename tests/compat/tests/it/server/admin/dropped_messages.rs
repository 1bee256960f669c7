//! Operators list, export, delete and return the messages that the server has given up on, and clients see none of them.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::{ACCOUNT, Launch, Scratch, Server, Shell, VIEWER_TOKEN, eventually, list};
use serde_json::{Value, json};

use crate::fixtures::topics::{text, wait_for_counters};
use crate::fixtures::webhook_endpoint::Endpoint;

const DROPPED: &str = "holdfast.dropped";
const OK: &str = "200 OK";
const HOUR: Duration = Duration::from_hours(1);

/// Runs commands whose arguments have no spaces.
fn run(shell: &Shell, lines: &[&str]) -> Result<()> {
    lines.iter().try_for_each(|line| shell.done(line).map(drop))
}

/// Waits until the dropped messages have the `expected` counts, by source and cause.
fn wait_for_dropped(shell: &Shell, expected: &Value) -> Result<()> {
    eventually(|| {
        let shown = shell.json("messages sources holdfast.dropped")?;
        let mut found = json!({});
        for source in list(&shown["sources"]) {
            found[text(source, "source")] = source["causes"].clone();
        }

        ensure!(found == *expected, "{shown}");
        Ok(())
    })
}

/// Publishes two messages to the missing queues `mail` and `billing`.
fn drop_four(shell: &Shell) -> Result<()> {
    run(
        shell,
        &[
            "topic create events",
            "sub create events mail --create --raw",
            "sub create events billing --create --raw",
            "queue delete mail --yes",
            "queue delete billing --yes",
        ],
    )?;
    shell.exits("topic publish events one", 3)?;
    shell.exits("topic publish events two", 3).map(drop)
}

/// Fetches a link that the server has sent to a webhook.
fn visit(server: &Server, link: &Value) -> Result<()> {
    let link = link.as_str().context("no link")?;
    let path = link.strip_prefix(&server.sqs_url()).context("another server")?;
    let reply = server.rest().send(&format!("GET {path}"), b"")?;
    ensure!(reply.status == 200, "{}", reply.text());
    Ok(())
}

/// Subscribes a new endpoint to the topic `events`. Returns the endpoint and the name of its queue.
fn subscribe(server: &Server) -> Result<(Endpoint, String)> {
    let shell = Shell::of(server);
    let endpoint = Endpoint::new()?;
    shell.done(&format!("sub create events {}", endpoint.url))?;
    visit(server, &endpoint.next()?.answer(OK)?.json()?["SubscribeURL"])?;

    let listed = shell.json("sub list events")?;
    let row = list(&listed["items"])
        .iter()
        .find(|row| row["subscriber"] == endpoint.url);
    let queue = text(row.context("no subscription")?, "queue");
    Ok((endpoint, queue))
}

/// Answers the next request with `status`, and returns the published message.
fn answer(endpoint: &Endpoint, status: &str) -> Result<String> {
    Ok(text(&endpoint.next()?.answer(status)?.json()?, "Message"))
}

#[test]
fn a_message_that_a_webhook_kept_rejecting_returns_to_that_webhook_alone() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(
        &shell,
        &["topic create events", "sub create events audit --create"],
    )?;
    let (endpoint, queue) = subscribe(&server)?;

    shell.done("topic publish events hello")?;
    for _ in 0..4 {
        assert_eq!(answer(&endpoint, "503 Unavailable")?, "hello");
    }
    wait_for_dropped(&shell, &json!({ &queue: { "webhook_failed": 1 } }))?;
    ensure!(endpoint.try_next()?.is_none());

    let moved = shell.done("messages move holdfast.dropped --cause webhook_failed --wait --yes")?;
    ensure!(moved.contains("moved 1 message"), "{moved}");
    assert_eq!(answer(&endpoint, OK)?, "hello");
    assert_eq!(server.sqs().counters("audit")?, [1, 0, 0]);
    wait_for_dropped(&shell, &json!({}))
}

#[test]
fn the_messages_of_an_unsubscribed_webhook_move_to_a_new_one() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("topic create events")?;
    let (old, old_queue) = subscribe(&server)?;

    shell.done("topic publish events first")?;
    let first = old.next()?.answer(OK)?.json()?;
    wait_for_counters(&server, &old_queue, [0, 0, 0])?;
    run(
        &shell,
        &[
            &format!("queue pause {old_queue}"),
            "topic publish events waiting",
        ],
    )?;
    visit(&server, &first["UnsubscribeURL"])?;
    wait_for_dropped(&shell, &json!({ &old_queue: { "unsubscribed": 1 } }))?;

    let (new, new_queue) = subscribe(&server)?;
    let line = format!("messages move holdfast.dropped --from {old_queue} --wait --yes");
    shell.fails(&line, 5, "no longer exists")?;
    shell.done(&format!("{line} --to {new_queue}"))?;
    assert_eq!(answer(&new, OK)?, "waiting");
    Ok(())
}

#[test]
fn a_webhook_does_not_get_the_dropped_messages_of_several_sources() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    drop_four(&shell)?;
    let (_endpoint, queue) = subscribe(&server)?;

    let line = format!("messages move holdfast.dropped --cause delivery_no_queue --to {queue} --wait --yes");
    shell.fails(&line, 5, "other queues or subscribers")?;
    shell.done(&format!("{line} --from mail")).map(drop)
}

#[test]
fn a_publish_that_was_rejected_is_not_kept() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    drop_four(&shell)?;

    let reply = server.rest().send("POST /publish/events", b"again")?;
    assert_eq!(reply.status, 409);
    let two = json!({ "delivery_no_queue": 2 });
    wait_for_dropped(&shell, &json!({ "mail": two, "billing": two }))
}

#[test]
fn a_copy_that_a_raw_subscription_could_not_accept_returns_in_a_signed_envelope() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(
        &shell,
        &["topic create events", "sub create events raw --create --raw"],
    )?;
    let attributes: Vec<_> = (0..11).map(|number| format!("--attr a{number}=1")).collect();
    shell.exits(&format!("topic publish events wide {}", attributes.join(" ")), 3)?;
    shell.done("messages move holdfast.dropped --from raw --wait --yes")?;

    let received = server
        .sqs()
        .call("ReceiveMessage", json!({ "QueueUrl": "raw" }))?;
    let envelope: Value = serde_json::from_str(&text(&received["Messages"][0], "Body"))?;
    ensure!(!text(&envelope, "Signature").is_empty(), "{envelope}");
    Ok(())
}

#[test]
fn undeliverable_copies_return_to_their_own_queues_by_source_and_cause() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let only_s3 = json!({ "Statement": [{
        "Effect": "Allow", "Principal": { "Service": "s3.amazonaws.com" }, "Action": "sqs:SendMessage", "Resource": "*",
    }] });
    run(
        &shell,
        &[
            "topic create events",
            "sub create events healthy --create",
            "sub create events gone --create",
            "sub create events denied --create",
            "sub create events raw --create --raw",
            "queue delete gone --yes",
            &format!("queue set denied --attribute Policy={only_s3}"),
        ],
    )?;

    let attributes: Vec<_> = (0..11).map(|number| format!("--attr a{number}=v")).collect();
    shell.exits(&format!("topic publish events m {}", attributes.join(" ")), 3)?;
    let expected = json!({
        "gone": { "delivery_no_queue": 1 }, "denied": { "delivery_denied": 1 }, "raw": { "delivery_invalid": 1 },
    });
    wait_for_dropped(&shell, &expected)?;

    let listed = shell.done("peek holdfast.dropped --cause delivery_denied")?;
    ensure!(listed.contains("delivery_denied"), "{listed}");
    assert_eq!(listed.lines().count(), 2, "{listed}");
    ensure!(
        shell
            .done("messages sources holdfast.dropped")?
            .contains("1 delivery_invalid")
    );
    shell.fails("peek holdfast.dropped --cause expird", 2, "did you mean expired?")?;

    // One subscriber does not get the copies of the others by mistake.
    shell.fails(
        "messages move holdfast.dropped --until 3 --to denied --yes",
        5,
        "other queues",
    )?;

    run(
        &shell,
        &[
            "queue create gone",
            "messages move holdfast.dropped --from gone --cause delivery_no_queue --wait --yes",
        ],
    )?;
    assert_eq!(server.sqs().counters("gone")?, [1, 0, 0]);
    assert_eq!(server.sqs().counters("denied")?, [0, 0, 0]);

    shell.done("messages move holdfast.dropped --until 3 --wait --yes")?;
    for queue in ["healthy", "gone", "denied", "raw"] {
        assert_eq!(server.sqs().counters(queue)?, [1, 0, 0], "{queue}");
    }
    ensure!(shell.done("ops list")?.contains(DROPPED));
    Ok(())
}

#[test]
fn messages_that_expired_in_a_pause_or_as_new_dead_letters_return_to_their_queues() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(
        &shell,
        &[
            "queue create paused.fifo",
            "queue create dead --retention 4d",
            "queue create orders --dlq dead --max-receives 1",
            "send paused.fifo held --group g --dedup 1",
            "send orders failed",
            "queue pause paused.fifo",
        ],
    )?;

    server.advance(94 * HOUR)?;
    eventually(|| {
        server.sqs().receive("orders", 0)?;
        ensure!(server.sqs().counters("dead")? == [1, 0, 0]);
        Ok(())
    })?;
    server.advance(3 * HOUR)?;
    wait_for_dropped(
        &shell,
        &json!({ "paused.fifo": { "expired": 1 }, "orders": { "expired": 1 } }),
    )?;
    ensure!(
        shell
            .done("messages show holdfast.dropped 1")?
            .contains("cause: expired")
    );

    run(
        &shell,
        &[
            "queue resume paused.fifo",
            "messages move holdfast.dropped --from paused.fifo --to paused.fifo --wait --yes",
            "messages move holdfast.dropped --cause expired --wait --yes",
        ],
    )?;
    assert_eq!(server.sqs().receive("paused.fifo", 30)?[0]["Body"], "held");
    assert_eq!(server.sqs().receive("orders", 30)?[0]["Body"], "failed");
    Ok(())
}

#[test]
fn dropped_messages_are_exported_resent_and_deleted_in_the_account_of_the_key() -> Result<()> {
    let server = Server::managed()?;
    let key = server.admin().create_account("shop", ACCOUNT)?;
    let shell = Shell::operator(&server).key(&key);
    drop_four(&shell)?;

    let scratch = Scratch::new("dropped")?;
    let export = |name: &str, options: &str| -> Result<Vec<String>> {
        let file = scratch.path().join(name);
        shell.done(&format!(
            "export holdfast.dropped --to {} {options}",
            file.display()
        ))?;
        let body = |line: &str| -> Result<String> { Ok(text(&serde_json::from_str::<Value>(line)?, "Body")) };
        let lines = fs::read_to_string(file)?;
        lines.lines().map(body).collect()
    };
    assert_eq!(
        export("mail", "--from mail --cause delivery_no_queue")?,
        ["one", "two"]
    );
    assert_eq!(export("none", "--cause expired")?.len(), 0);

    run(
        &shell,
        &[
            "queue create other",
            "messages delete holdfast.dropped --from billing --cause delivery_no_queue --wait --yes",
        ],
    )?;
    shell.exits("messages delete other --from= --yes", 2)?;

    let listed = shell.json("peek holdfast.dropped")?;
    let first = &listed["messages"][0]["sequence"];
    shell.done(&format!(
        "messages resend holdfast.dropped {first} --to other --delete-original"
    ))?;
    assert_eq!(shell.json("messages count other")?["matches"], 1);

    assert_eq!(export("rest", "--delete")?, ["two"]);
    assert_eq!(shell.json("messages count holdfast.dropped")?["matches"], 0);
    Ok(())
}

#[test]
fn a_viewer_sees_dropped_messages_but_not_the_queue_of_a_webhook() -> Result<()> {
    let server = Server::start(Launch::managed().variable("HOLDFAST_TOPICS_WEBHOOK_ALLOW", "127.0.0.1/32"))?;
    let key = server.admin().create_account("shop", ACCOUNT)?;
    let shell = Shell::operator(&server).key(&key);
    let endpoint = Endpoint::new()?;
    shell.done("topic create events")?;
    server
        .rest()
        .key(&key)
        .post("/webhook/events", json!({ "url": endpoint.url }))?;

    let listed = shell.json("sub list events")?;
    let row = list(&listed["items"])
        .iter()
        .find(|row| row["subscriber"] == endpoint.url);
    let queue = text(row.context("no subscription")?, "queue");
    run(
        &shell,
        &[
            &format!("queue pause {queue}"),
            "topic publish events m",
            &format!("sub delete events {} --yes", endpoint.url),
        ],
    )?;
    wait_for_dropped(&shell, &json!({ &queue: { "unsubscribed": 1 } }))?;

    let viewer = Shell::of(&server).token(VIEWER_TOKEN);
    for line in [
        "peek holdfast.dropped",
        "messages sources holdfast.dropped",
        "messages show holdfast.dropped 1",
    ] {
        let shown = viewer.done(&format!("{line} --tenant shop --json"))?;
        ensure!(shown.contains("unsubscribed"), "{shown}");
        ensure!(!shown.contains(&queue), "{shown}");
    }
    viewer
        .exits("messages delete holdfast.dropped 1 --tenant shop --yes", 6)
        .map(drop)
}

#[test]
fn no_client_sees_or_addresses_the_dropped_messages() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    drop_four(&shell)?;
    shell.done("queue create orders")?;

    let mut sqs = server.sqs();
    let arn = format!("arn:aws:sqs:us-east-1:000000000000:{DROPPED}");
    let url = format!("{}/000000000000/{DROPPED}", server.sqs_url());
    let redrive = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 1 }).to_string();
    for (action, input) in [
        ("CreateQueue", json!({ "QueueName": DROPPED })),
        ("GetQueueUrl", json!({ "QueueName": DROPPED })),
        ("GetQueueAttributes", json!({ "QueueUrl": url })),
        ("SendMessage", json!({ "QueueUrl": url, "MessageBody": "m" })),
        ("ReceiveMessage", json!({ "QueueUrl": url })),
        ("PurgeQueue", json!({ "QueueUrl": url })),
        ("DeleteQueue", json!({ "QueueUrl": url })),
        ("StartMessageMoveTask", json!({ "SourceArn": arn })),
        (
            "SetQueueAttributes",
            json!({ "QueueUrl": "orders", "Attributes": { "RedrivePolicy": redrive } }),
        ),
    ] {
        ensure!(sqs.refused(action, input)?.status < 500, "{action}");
    }
    assert_eq!(list(&sqs.call("ListQueues", json!({}))?["QueueUrls"]).len(), 1);

    let subscribe = json!({ "TopicArn": "arn:aws:sns:us-east-1:000000000000:events", "Protocol": "sqs", "Endpoint": arn });
    let (status, _) = server
        .admin()
        .try_call("POST /tenants/000000000000/sns/Subscribe", &subscribe)?;
    assert_eq!(status, 400);

    for path in ["consume", "jobs", "schedules", "limits"] {
        let reply = server.rest().send(&format!("GET /{path}/{DROPPED}"), b"")?;
        assert_eq!(reply.status, 404, "{path}");
    }
    for path in ["GET /api/queues", "GET /api/topics"] {
        ensure!(!server.rest().send(path, b"")?.text().contains(DROPPED), "{path}");
    }

    // An operator cannot change the queue or add to it either.
    shell.done("send orders m")?;
    shell.exits("queue pause holdfast.dropped", 4)?;
    shell.exits("messages move orders 1 --to holdfast.dropped --yes", 4)?;
    shell.exits("messages resend orders 1 --to holdfast.dropped", 4)?;
    assert_eq!(shell.json("messages count holdfast.dropped")?["matches"], 4);
    Ok(())
}

#[test]
fn a_server_that_keeps_nothing_has_no_dropped_messages() -> Result<()> {
    let server = Server::start(Launch::dev().variable("HOLDFAST_KEEP_DROPPED", "0"))?;
    let shell = Shell::of(&server);
    drop_four(&shell)?;

    for line in [
        "peek holdfast.dropped",
        "messages sources holdfast.dropped",
        "messages move holdfast.dropped --cause expired --yes",
        "export holdfast.dropped --to -",
    ] {
        let shown = shell.exits(line, 4)?;
        ensure!(shown.contains("has no dropped messages"), "{shown}");
    }
    Ok(())
}
