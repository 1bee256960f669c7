//! Rates, outlooks and history of queues, on a server whose clock is advanced.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio};
use harness::{Server, Shell, Sqs, wait_for};
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);

fn queue(server: &Server, name: &str) -> Result<Value> {
    server.admin().get(&format!("/queues/000000000000/{name}"))
}

fn names(list: &Value) -> Vec<&str> {
    let queues = list["queues"].as_array().into_iter().flatten();
    queues.filter_map(|queue| queue["name"].as_str()).collect()
}

/// Returns the points of a history that are known.
fn known(points: &Value) -> Vec<f64> {
    points
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_f64)
        .collect()
}

fn send(sqs: &mut Sqs, queue: &str, messages: usize) -> Result<()> {
    let entries: Vec<_> = (0..messages)
        .map(|id| json!({ "Id": id.to_string(), "MessageBody": "hi" }))
        .collect();
    sqs.call(
        "SendMessageBatch",
        json!({ "QueueUrl": queue, "Entries": entries }),
    )
    .map(drop)
}

fn receive(sqs: &mut Sqs, queue: &str, messages: usize) -> Result<Vec<Value>> {
    let input = json!({ "QueueUrl": queue, "MaxNumberOfMessages": messages });
    let output = sqs.call("ReceiveMessage", input)?;
    Ok(output["Messages"].as_array().cloned().unwrap_or_default())
}

fn consume(sqs: &mut Sqs, queue: &str, messages: usize) -> Result<()> {
    for message in receive(sqs, queue, messages)? {
        sqs.call(
            "DeleteMessage",
            json!({ "QueueUrl": queue, "ReceiptHandle": message["ReceiptHandle"] }),
        )?;
    }
    Ok(())
}

/// Creates `orders`, which dead-letters after one receive, and `orders-dlq` with two dead letters.
fn dead_letters(server: &Server) -> Result<()> {
    let mut sqs = server.sqs();
    sqs.create_queue("orders-dlq", json!({}))?;
    let arn = &queue(server, "orders-dlq")?["attributes"]["QueueArn"];
    let policy = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 1 }).to_string();
    sqs.create_queue(
        "orders",
        json!({ "RedrivePolicy": policy, "VisibilityTimeout": "0" }),
    )?;
    send(&mut sqs, "orders", 2)?;
    wait_for("two dead letters", LIMIT, || {
        receive(&mut sqs, "orders", 2)?;
        Ok((sqs.counters("orders-dlq")?[0] == 2).then_some(()))
    })
}

#[test]
fn each_queue_gets_the_outlook_that_fits_and_the_worst_come_first() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let mut sqs = server.sqs();
    dead_letters(&server)?;
    for name in ["growing", "draining", "undeleted", "paused"] {
        sqs.create_queue(name, json!({}))?;
    }
    sqs.create_queue("unread", json!({ "MessageRetentionPeriod": "700" }))?;
    for name in [
        "unread",
        "undeleted",
        "paused",
        "draining",
        "draining",
        "draining",
    ] {
        send(&mut sqs, name, 10)?;
    }
    server
        .admin()
        .header("x-holdfast-actor", "alice")
        .post("/queues/000000000000/paused/pause", Value::Null)?;
    for _ in 0..6 {
        send(&mut sqs, "growing", 5)?;
        consume(&mut sqs, "growing", 2)?;
        consume(&mut sqs, "draining", 2)?;
        receive(&mut sqs, "undeleted", 1)?;
        server.advance(MINUTE)?;
        admin.get("/queues")?;
    }
    let list = admin.get("/queues?sort=outlook")?;
    let queues = list["queues"].as_array().context("queues")?;
    let outlooks = queues.iter().map(|queue| {
        json!([
            queue["name"],
            queue["outlook"]["state"],
            queue["outlook"]["level"]
        ])
    });
    let expected = json!([
        ["unread", "unread", "critical"],
        ["growing", "growing", "warning"],
        ["undeleted", "undeleted", "warning"],
        ["orders-dlq", "new_dead_letters", "warning"],
        ["paused", "paused", "held"],
        ["draining", "draining", "good"],
        ["orders", "keeps_up", null],
    ]);
    ensure!(outlooks.collect::<Value>() == expected, "{list}");
    ensure!(
        queues[1]["outlook"]["per_minute"] == 3 && queues[3]["outlook"]["count"] == 2,
        "{list}"
    );
    ensure!(
        queues[4]["paused_by"] == "alice (dev)" && queues[6]["dead_letters"] == 2,
        "{list}"
    );
    ensure!(queues[5]["outlook"]["seconds"].as_u64() >= Some(540), "{list}");
    let unread = queue(&server, "unread")?;
    ensure!(
        unread["outlook"]["age_seconds"].as_u64() >= Some(360) && unread["last_received"].is_null(),
        "{unread}"
    );
    ensure!(
        unread["first_expires_in_seconds"]
            .as_u64()
            .is_some_and(|seconds| seconds <= 340),
        "{unread}"
    );
    let dlq = queue(&server, "orders-dlq")?;
    let source = json!([{ "account": "000000000000", "name": "orders", "max_receive_count": 1 }]);
    ensure!(
        dlq["dead_letter_sources"] == source && dlq["is_dead_letter_queue"] == true,
        "{dlq}"
    );

    server.advance(60 * MINUTE)?;
    let orders = queue(&server, "orders")?;
    let dlq = queue(&server, "orders-dlq")?;
    ensure!(
        orders["outlook"]["state"] == "idle" && dlq["outlook"]["state"] == "dead_letters",
        "{orders} {dlq}"
    );
    ensure!(
        orders["last_received_seconds"].as_u64() >= Some(66 * 60),
        "{orders}"
    );
    Ok(())
}

#[test]
fn a_queue_that_has_lost_messages_needs_attention_and_a_scheduled_job_is_not_old() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::operator(&server);
    let mut sqs = server.sqs();
    sqs.create_queue("lossy", json!({ "MessageRetentionPeriod": "60" }))?;
    for name in ["later", "waiting"] {
        sqs.create_queue(name, json!({}))?;
    }
    send(&mut sqs, "lossy", 2)?;
    shell.done("jobs submit later --kind remind --delay 24h")?;
    server.advance(2 * MINUTE)?;
    send(&mut sqs, "waiting", 1)?;

    let lossy = queue(&server, "lossy")?;
    let later = queue(&server, "later")?;
    ensure!(
        lossy["outlook"]["state"] == "attention" && lossy["findings"][0]["code"] == "messages_dropped",
        "{lossy}"
    );
    ensure!(
        later["oldest_due_age_seconds"].is_null() && later["waiting_jobs"]["scheduled"] == 1,
        "{later}"
    );
    ensure!(names(&server.admin().get("/queues?sort=oldest")?) == ["later", "waiting", "lossy"]);
    ensure!(names(&shell.json("status")?) == ["waiting", "later", "lossy"]);
    for command in ["status", "top --count 1", "queue list", "queue show lossy"] {
        let text = shell.done(command)?;
        ensure!(text.contains("needs attention"), "{text}");
    }
    Ok(())
}

#[test]
fn an_acceptable_wait_is_set_shown_imported_exceeded_and_removed() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::operator(&server);
    shell.done("queue create resets --max-wait 1h")?;
    shell.fails("queue create resets --max-wait 2h", 5, "acceptable wait")?;
    shell.fails("queue create resets --max-wait none", 5, "acceptable wait")?;
    shell.done("queue create resets --max-wait 1h")?;
    shell.done("queue set resets --max-wait 2m")?;
    ensure!(shell.json("queue show resets")?["max_wait_seconds"] == 120);

    let definitions = server.admin().get("/definitions")?;
    shell.done("queue set resets --max-wait 1d")?;
    server.admin().post("/definitions", definitions)?;
    let series = r#"holdfast_queue_max_wait_seconds{tenant="000000000000",queue="resets"}"#;
    ensure!(server.metric(series)? == 120);

    // A pause does not excuse the wait.
    send(&mut server.sqs(), "resets", 1)?;
    shell.done("queue pause resets")?;
    server.advance(3 * MINUTE)?;
    let late = queue(&server, "resets")?;
    ensure!(late["max_wait_seconds"] == 120, "{late}");
    ensure!(late["findings"][0]["code"] == "wait_exceeded", "{late}");

    shell.done("queue set resets --max-wait none")?;
    let unset = queue(&server, "resets")?;
    ensure!(unset["max_wait_seconds"].is_null(), "{unset}");
    ensure!(unset["findings"][0]["code"] == "paused", "{unset}");
    Ok(())
}

#[test]
fn a_list_is_filtered_counted_sorted_and_cut_and_is_fresh_unless_an_age_is_allowed() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let mut sqs = server.sqs();
    dead_letters(&server)?;
    sqs.create_queue("Back-Orders", json!({}))?;
    sqs.create_queue("mail", json!({}))?;
    send(&mut sqs, "mail", 5)?;
    admin.post("/queues/000000000000/mail/pause", Value::Null)?;
    for (query, expected, total) in [
        ("text=oRDER", &["Back-Orders", "orders", "orders-dlq"][..], 3),
        ("show=with_messages&sort=visible", &["mail", "orders-dlq"], 2),
        (
            "show=with_messages&sort=visible&order=asc",
            &["orders-dlq", "mail"],
            2,
        ),
        ("show=dead_letters", &["orders-dlq"], 1),
        ("show=paused", &["mail"], 1),
        ("sort=dead_letters&max=1", &["orders"], 4),
        ("order=desc&skip=1&max=2", &["orders", "mail"], 4),
        ("after=000000000000/gone", &["mail", "orders", "orders-dlq"], 4),
        ("skip=18446744073709551615", &[], 4),
    ] {
        let list = admin.get(&format!("/queues?{query}"))?;
        ensure!(
            names(&list) == expected && list["total"] == total,
            "{query}: {list}"
        );
    }
    let list = admin.get("/queues?text=order&show=paused")?;
    let counts = json!({ "all": 3, "with_messages": 1, "dead_letters": 1, "paused": 0 });
    ensure!(list["counts"] == counts && list["sums"]["visible"] == 7, "{list}");
    for path in [
        "/queues?history=0",
        "/queues?history=60&max=10000",
        "/queues?max_age=-1",
        "/history?for=2h",
    ] {
        let (status, refusal) = server
            .admin()
            .anonymous()
            .try_call(&format!("GET {path}"), &Value::Null)?;
        ensure!(
            status == 400 && refusal["error"]["code"] == "invalid",
            "{path}: {refusal}"
        );
    }

    // The server's own sample may come in between, but not each time.
    wait_for("an answer from the last sample", LIMIT, || {
        let before = admin.get("/queues")?["sums"]["visible"].clone();
        send(&mut sqs, "mail", 1)?;
        let shared = admin.get("/queues?max_age=600")?;
        ensure!(admin.get("/queues")?["sums"]["visible"] != before);
        Ok((shared["sums"]["visible"] == before).then_some(()))
    })?;
    sqs.create_queue("new", json!({}))?;
    ensure!(queue(&server, "new?max_age=600")?["name"] == "new");
    sqs.call("DeleteQueue", json!({ "QueueUrl": "new" }))?;
    ensure!(
        server
            .admin()
            .anonymous()
            .try_call("GET /queues/000000000000/new?max_age=600", &Value::Null)?
            .0
            == 404
    );
    Ok(())
}

#[test]
fn history_fills_by_the_state_clock_and_begins_anew_with_a_new_queue_and_a_reset() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let mut sqs = server.sqs();
    sqs.create_queue("orders", json!({}))?;
    admin.get("/queues")?;
    for _ in 0..12 {
        send(&mut sqs, "orders", 6)?;
        server.advance(MINUTE)?;
        admin.get("/queues")?;
    }
    let list = admin.get("/queues?history=20")?;
    let line = &list["queues"][0]["history"]["visible"];
    ensure!(
        line[0].is_null() && line[19] == 72 && known(line).len() >= 13 && known(line).is_sorted(),
        "{list}"
    );
    for path in [
        "/queues/000000000000/orders/history",
        "/history",
        "/history?tenant=000000000000",
    ] {
        let history = admin.get(path)?;
        let mut rates = known(&history["sent_per_second"]);
        rates.sort_by(f64::total_cmp);
        ensure!(
            (0.08..=0.12).contains(&rates[rates.len() / 2]),
            "{path}: {history}"
        );
        ensure!(
            history["visible"][59] == 72 && history["oldest_age_seconds"][59].as_u64() >= Some(720),
            "{history}"
        );
    }
    for (period, step, points) in [("15m", 10, 90), ("4h", 60, 240), ("24h", 600, 144)] {
        let history = queue(&server, &format!("orders/history?for={period}"))?;
        ensure!(
            history["step_seconds"] == step && history["visible"][points - 1] == 72,
            "{history}"
        );
    }

    server.advance(5 * MINUTE)?;
    let history = queue(&server, "orders/history")?;
    ensure!(
        history["visible"][57].is_null() && known(&history["visible"]).len() >= 14,
        "a gap: {history}"
    );
    sqs.create_queue("other", json!({}))?;
    admin.get("/queues")?;
    sqs.call("DeleteQueue", json!({ "QueueUrl": "orders" }))?;
    server.advance(MINUTE + Duration::from_secs(1))?;
    sqs.create_queue("orders", json!({}))?;
    let history = queue(&server, "orders/history")?;
    ensure!(
        known(&history["visible"]).iter().all(|visible| *visible == 0.0),
        "{history}"
    );
    ensure!(known(&admin.get("/history")?["visible"]).contains(&72.0));
    let mut control = harness::Connection::open(server.control_address())?;
    ensure!(control.request("POST", "/_holdfast/reset", &[], b"")?.status == 200);
    let history = admin.get("/history")?;
    ensure!(
        known(&history["visible"]).iter().all(|visible| *visible == 0.0),
        "{history}"
    );
    Ok(())
}

#[test]
fn after_a_restart_nothing_is_claimed_that_was_not_seen_and_outlooks_need_no_history() -> Result<()> {
    let mut server = Server::dev()?;
    dead_letters(&server)?;
    server.advance(6 * MINUTE)?;
    server.sqs().create_queue("invoices", json!({}))?;
    send(&mut server.sqs(), "invoices", 1)?;
    let states = |server: &Server| -> Result<Value> {
        let list = server.admin().get("/queues?history=9")?;
        Ok(json!([
            list["queues"][0]["outlook"]["state"],
            list["queues"][2]["outlook"]["state"]
        ]))
    };
    ensure!(states(&server)? == json!(["keeps_up", "new_dead_letters"]));
    server.advance(6 * MINUTE)?;
    ensure!(states(&server)? == json!(["unread", "dead_letters"]));
    send(&mut server.sqs(), "orders", 1)?;
    wait_for("a new dead letter", LIMIT, || {
        receive(&mut server.sqs(), "orders", 1)?;
        Ok((states(&server)?[1] == "new_dead_letters").then_some(()))
    })?;
    ensure!(
        server.stop()?.success() && !server.logged("panicked"),
        "{}",
        server.log_tail()
    );
    server.set_variable("HOLDFAST_HISTORY_BYTES", "0");
    server.restart()?;
    ensure!(states(&server)? == json!(["keeps_up", "dead_letters"]));
    server.advance(6 * MINUTE)?;
    ensure!(states(&server)? == json!(["unread", "dead_letters"]));
    ensure!(known(&queue(&server, "invoices/history")?["visible"]).is_empty());
    Ok(())
}

#[test]
fn an_operator_is_told_only_of_its_accounts_and_a_viewer_not_of_webhook_queues() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    for (account, name) in [("200000000001", "shop"), ("200000000002", "media")] {
        admin.post("/tenants", json!({ "account": account, "name": name }))?;
        let call = |action: &str, input| admin.post(&format!("/tenants/{name}/sqs/{action}"), input);
        call("CreateQueue", json!({ "QueueName": name }))?;
        call("CreateQueue", json!({ "QueueName": "sns-hook-secret" }))?;
        call("SendMessage", json!({ "QueueUrl": name, "MessageBody": "hi" }))?;
    }
    let ana = admin.create_operator("ana", "viewer", &["shop"], false)?;
    let ask = |method: &str, path: &str| {
        server
            .admin()
            .token(&ana)
            .try_call(&format!("{method} {path}"), &Value::Null)
    };
    ensure!(admin.get("/queues")?["total"] == 4 && admin.get("/history")?["visible"][59] == 2);
    let (_, list) = ask("GET", "/queues?max_age=600")?;
    ensure!(
        names(&list) == ["shop"] && list["counts"]["all"] == 1 && list["sums"]["visible"] == 1,
        "{list}"
    );
    ensure!(ask("GET", "/history")?.1["visible"][59] == 1);
    for path in [
        "/queues?tenant=media",
        "/history?tenant=200000000002",
        "/queues/media/media",
        "/queues/media/media/history",
    ] {
        ensure!(ask("GET", path)?.0 == 404, "{path}");
    }
    ensure!(ask("POST", "/queues/shop/shop/pause")?.0 == 403);
    Ok(())
}

#[test]
fn a_queue_tells_its_topics_and_its_listeners_and_a_sample_has_all_pages_of_queues() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let body = br#"{"topic":"events","group":"audit"}"#;
    let created = server.connect()?.request(
        "POST",
        "/api/groups",
        &[("content-type", "application/json")],
        body,
    )?;
    ensure!(created.status == 201, "{}", created.text());
    let mut poller = server.sqs();
    let poll = thread::spawn(move || {
        poller.call(
            "ReceiveMessage",
            json!({ "QueueUrl": "events--audit", "WaitTimeSeconds": 20 }),
        )
    });
    let group = wait_for("a listener", LIMIT, || {
        Ok(Some(queue(&server, "events--audit")?).filter(|group| group["listeners"] == 1))
    })?;
    ensure!(
        group["subscriber"] == "group"
            && group["topics"] == json!([{ "name": "events", "dead_letters": false }]),
        "{group}"
    );
    send(&mut server.sqs(), "events--audit", 1)?;
    ensure!(poll.join().is_ok_and(|polled| polled.is_ok()));

    let before = admin.get("/queues")?["total"].as_u64().context("total")?;
    let makers = [0, 1, 2, 3, 4, 5, 6, 7].map(|maker| {
        let mut sqs = server.sqs();
        thread::spawn(move || {
            (0..130).try_for_each(|at| sqs.create_queue(&format!("q{at}-{maker}"), json!({})).map(drop))
        })
    });
    ensure!(
        makers
            .into_iter()
            .all(|maker| maker.join().is_ok_and(|made| made.is_ok()))
    );
    server.advance(MINUTE)?;
    let paged = admin.get("/queues?max_age=2&max=10000")?;
    ensure!(paged["total"] == before + 1_040 && names(&paged) == names(&admin.get("/queues?max=10000")?));
    Ok(())
}

#[test]
fn every_node_of_a_cluster_has_rates_and_history_and_only_the_leader_knows_listeners() -> Result<()> {
    let trio = Trio::form()?;
    let mut sqs = trio.nodes[0].sqs();
    sqs.create_queue("orders", json!({}))?;
    let mut knowing = 0;
    for node in &trio.nodes {
        let shown = wait_for("a rate", LIMIT, || {
            send(&mut sqs, "orders", 1)?;
            let (_, shown) = node
                .admin()
                .anonymous()
                .try_call("GET /queues/000000000000/orders?max_age=1", &Value::Null)?;
            Ok(Some(shown).filter(|shown| shown["sent_per_second"].as_f64() > Some(0.0)))
        })?;
        knowing += usize::from(!shown["listeners"].is_null());
        ensure!(queue(node, "orders/history")?["visible"][59].as_u64() > Some(0));
    }
    ensure!(knowing < 3);
    Ok(())
}
