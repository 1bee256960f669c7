//! Causes each loss of the table in `docs/reference/loss-rules.md`, and looks for it in the metric, the findings, `status` and `doctor`.
//!
//! The losses that take a disaster are checked where one is staged: `redis/loss.rs` and `disasters/recover.rs`.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::cluster::Trio;
use harness::{Connection, Launch, Redis, Relay, Server, Shell, eventually};
use serde_json::{Value, json};

use crate::fixtures::diagnosis::{
    SENTENCES, check_printed, check_shown, counted, find, findings, kept, run_remedies,
};
use crate::fixtures::jobs;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_hours(24);

/// Runs commands whose arguments have no spaces.
fn run(server: &Server, lines: &[&str]) -> Result<()> {
    lines
        .iter()
        .try_for_each(|line| Shell::operator(server).done(line).map(drop))
}

fn send(server: &Server, queue: &str, messages: usize) -> Result<()> {
    let mut sqs = server.sqs();
    let input = json!({ "QueueUrl": queue, "MessageBody": "m" });
    (0..messages).try_for_each(|_| sqs.call("SendMessage", input.clone()).map(drop))
}

fn outlook(server: &Server, queue: &str) -> Result<Value> {
    let path = format!("/queues/000000000000/{queue}");
    Ok(server.admin().get(&path)?["outlook"]["state"].take())
}

#[test]
fn a_test_causes_every_loss_that_the_server_counts() -> Result<()> {
    let tests = [
        include_str!("losses.rs"),
        include_str!("../redis/loss.rs"),
        include_str!("../backups/disasters/recover.rs"),
    ]
    .concat();
    let server = Server::dev()?;
    eventually(|| {
        let reply = server.get("/metrics")?;
        let page = reply.text();
        let series = page
            .lines()
            .filter(|line| line.starts_with("holdfast_losses_total"));
        let mut causes: Vec<_> = series.filter_map(|line| line.split('"').nth(1)).collect();

        // An eviction is counted, but has no finding.
        ensure!(causes.contains(&"evicted"), "{causes:?}");
        causes.retain(|cause| *cause != "evicted");
        ensure!(causes == SENTENCES.map(|(cause, _)| cause), "{causes:?}");
        Ok(())
    })?;
    for (cause, _) in SENTENCES {
        let checks = |line: &str| line.contains("check_shown(") && line.contains(&format!("{cause:?}"));
        ensure!(tests.lines().any(checks), "{cause}");
    }
    Ok(())
}

#[test]
fn expired_dead_letters_are_listed_while_they_are_kept_and_then_for_a_day() -> Result<()> {
    let mut server = Server::dev()?;
    run(
        &server,
        &[
            "queue create dead --retention 1h",
            "queue create orders --dlq dead --max-receives 1",
        ],
    )?;
    send(&server, "orders", 3)?;
    eventually(|| {
        server.sqs().receive("orders", 0)?;
        ensure!(server.sqs().counters("dead")? == [3, 0, 0]);
        Ok(())
    })?;
    for level in ["warning", "critical"] {
        server.advance(16 * MINUTE)?;
        let waiting = find(&server, "code", "dead_letters")?;
        ensure!(waiting["level"] == level && waiting["count"] == 3, "{waiting}");
    }
    check_printed(&server, "3 dead letters")?;
    server.advance(30 * MINUTE)?;
    let dropped = check_shown(&server, "expired", 3)?;
    ensure!(dropped["subject"]["queue"] == "orders", "{dropped}");
    ensure!(dropped["kept"] == true, "{dropped}");

    run(&server, &["queue delete orders --yes", "queue delete dead --yes"])?;
    server.kill()?;
    server.restart()?;
    server.advance(6 * DAY)?;
    ensure!(check_shown(&server, "expired", 3)?["kept"] == true);

    server.advance(DAY)?;
    let lost = check_shown(&server, "dropped_expired", 3)?;
    ensure!(lost["kept"] == false, "{lost}");
    ensure!(lost["remedy"].is_null(), "{lost}");
    ensure!(find(&server, "loss", "expired").is_err());

    server.advance(23 * 60 * MINUTE)?;
    ensure!(check_shown(&server, "dropped_expired", 3)?["age_seconds"].as_u64() >= Some(23 * 3_600));
    server.advance(60 * MINUTE)?;
    ensure!(find(&server, "code", "messages_dropped").is_err());
    check_total(&server, "expired", 3)
}

/// Lets three messages of the queue `orders` reach the default retention period, and returns their finding.
fn expire_orders(server: &Server) -> Result<Value> {
    run(server, &["queue create orders"])?;
    send(server, "orders", 3)?;
    server.advance(4 * DAY + MINUTE)?;
    check_shown(server, "expired", 3)
}

fn wait_until_none_is_kept(server: &Server) -> Result<()> {
    eventually(|| {
        ensure!(kept(server, "expired")? == 0);
        ensure!(find(server, "code", "messages_dropped").is_err());
        Ok(())
    })
}

#[test]
fn the_remedy_returns_dropped_messages_and_ends_their_finding() -> Result<()> {
    let server = Server::dev()?;
    let finding = expire_orders(&server)?;
    assert_eq!(finding["code"], "messages_dropped");
    assert_eq!(finding["level"], "warning");
    assert_eq!(kept(&server, "expired")?, 3);

    run_remedies(&server)?;

    assert_eq!(server.sqs().counters("orders")?, [3, 0, 0]);
    wait_until_none_is_kept(&server)
}

#[test]
fn deleting_dropped_messages_ends_their_finding() -> Result<()> {
    let server = Server::dev()?;
    expire_orders(&server)?;

    run(
        &server,
        &["messages delete holdfast.dropped --cause expired --wait --yes"],
    )?;

    wait_until_none_is_kept(&server)
}

#[test]
fn a_server_that_keeps_nothing_reports_a_loss_and_offers_no_return() -> Result<()> {
    let server = Server::start(Launch::dev().variable("HOLDFAST_KEEP_DROPPED", "0s"))?;

    let finding = expire_orders(&server)?;

    assert_eq!(finding["kept"], false);
    assert_eq!(
        finding["remedy"],
        "holdfast queue show orders --tenant 000000000000"
    );
    check_printed(&server, "lost for good")
}

#[test]
fn dropped_messages_that_make_way_for_a_send_are_reported_as_lost() -> Result<()> {
    let server = Server::dev()?;
    let account = json!({ "account": "000000000000", "name": "dev", "quotas": { "bytes": 150_000 } });
    server.admin().post("/tenants", account)?;
    run(&server, &["queue create orders"])?;
    let large = json!({ "QueueUrl": "orders", "MessageBody": "x".repeat(100_000) });
    server.sqs().call("SendMessage", large.clone())?;
    server.advance(4 * DAY + MINUTE)?;
    check_shown(&server, "expired", 1)?;

    server.sqs().call("SendMessage", large)?;

    assert_eq!(check_shown(&server, "dropped_evicted", 1)?["kept"], false);
    Ok(())
}

fn check_total(server: &Server, cause: &str, count: u64) -> Result<()> {
    eventually(|| {
        ensure!(counted(server, cause)? == count, "{cause}");
        Ok(())
    })
}

#[test]
fn expiry_is_foreseen_in_flight_and_in_a_pause_and_a_lower_retention_is_counted() -> Result<()> {
    let server = Server::dev()?;
    run(&server, &["queue create slow --retention 1h --visibility 2h"])?;
    send(&server, "slow", 1)?;
    server.sqs().receive("slow", 7_200)?;
    server.advance(35 * MINUTE)?;
    ensure!(outlook(&server, "slow")? == "keeps_up" && find(&server, "code", "expiring").is_err());
    server.advance(10 * MINUTE)?;
    ensure!(outlook(&server, "slow")? == "expiring" && find(&server, "code", "expiring")?["in_flight"] == 1);
    run(&server, &["queue pause slow"])?;
    ensure!(find(&server, "code", "expiring")?["level"] == "critical");
    check_printed(&server, "expires in")?;
    run(&server, &["queue set slow --retention 1m --yes"])?;
    check_shown(&server, "expired", 1).map(drop)
}

#[test]
fn a_blocked_group_names_its_message_until_that_is_deleted() -> Result<()> {
    let server = Server::dev()?;
    let mut sqs = server.sqs();
    let attributes =
        json!({ "FifoQueue": "true", "ContentBasedDeduplication": "true", "VisibilityTimeout": "7200" });
    let url = sqs.create_queue("steps.fifo", attributes)?;
    for step in 0..21 {
        sqs.call(
            "SendMessage",
            json!({ "QueueUrl": url, "MessageBody": format!("step {step}"), "MessageGroupId": "g" }),
        )?;
    }
    let received = sqs.call("ReceiveMessage", json!({ "QueueUrl": url }))?;
    ensure!(outlook(&server, "steps.fifo")? == "keeps_up");
    server.advance(61 * MINUTE)?;
    let blocked = find(&server, "code", "group_blocked")?;
    ensure!(blocked["group"] == "g" && blocked["count"] == 20, "{blocked}");
    harness::eventually(|| {
        let counted = server.admin().get("/findings?code=group_blocked")?;
        ensure!(counted["findings"][0]["blocked_groups"] == 1, "{counted}");
        Ok(())
    })?;
    ensure!(outlook(&server, "steps.fifo")? == "blocked");
    check_printed(&server, "blocked for 1")?;
    let shown = Shell::operator(&server).done(&[
        "messages",
        "show",
        "--reveal",
        "steps.fifo",
        &blocked["sequence"].to_string(),
    ])?;
    ensure!(shown.contains("step 0"), "{shown}");

    // The next message is as old, but its lease is new.
    sqs.call(
        "DeleteMessage",
        json!({ "QueueUrl": url, "ReceiptHandle": received["Messages"][0]["ReceiptHandle"] }),
    )?;
    sqs.call("ReceiveMessage", json!({ "QueueUrl": url }))?;
    ensure!(outlook(&server, "steps.fifo")? != "blocked");
    Ok(())
}

#[test]
fn deliberate_losses_are_held_and_a_reset_forgets_them() -> Result<()> {
    let server = Server::dev()?;
    run(
        &server,
        &[
            "queue create exports",
            "topic create events",
            "group create events mail",
            "topic publish events m",
        ],
    )?;
    send(&server, "exports", 5)?;
    run(
        &server,
        &[
            "messages delete exports 1 --yes",
            "messages delete exports --until 3 --yes",
        ],
    )?;
    check_shown(&server, "deleted", 3)?;
    run(
        &server,
        &[
            "queue purge exports --yes",
            "group delete events mail --yes",
            "jobs submit exports/a --kind k --payload 1",
        ],
    )?;
    jobs::work(&server, Some("bad"))?;
    run(
        &server,
        &[
            "jobs discard exports/a --yes",
            "jobs submit exports/b --kind k --payload 1",
            "jobs send exports/b notes --output 1",
        ],
    )?;
    jobs::call(&server, "POST /jobs/exports/b/cancel", &json!({}))?;
    for finding in [
        check_shown(&server, "purged", 2)?,
        check_shown(&server, "queue_deleted", 1)?,
        check_shown(&server, "job_discarded", 1)?,
        check_shown(&server, "job_cancelled", 1)?,
        check_shown(&server, "inbox_unread", 1)?,
    ] {
        ensure!(finding["level"] == "held", "{finding}");
    }
    run(&server, &["doctor"])?;
    Connection::open(server.control_address())?.request("POST", "/_holdfast/reset", &[], b"")?;
    ensure!(findings(&server)?.iter().all(|finding| finding["loss"].is_null()));
    check_total(&server, "purged", 2)
}

#[test]
fn dropped_deliveries_name_their_queue_and_cause() -> Result<()> {
    let server = Server::dev()?;
    let policy = json!({ "Statement": [{ "Effect": "Deny", "Principal": "*", "Action": "sqs:SendMessage", "Resource": "*" }] });
    let attributes = (0..11)
        .map(|number| format!("--attr a{number}=v"))
        .collect::<Vec<_>>()
        .join(" ");
    run(
        &server,
        &[
            "topic create events",
            "sub create events gone --create",
            "sub create events analytics --create",
            "sub create events raw --create --raw",
            "sub create events saved --create --raw --dlq dead",
            "queue delete gone --yes",
            &format!("queue set analytics --attribute Policy={policy}"),
        ],
    )?;
    let shell = Shell::operator(&server);
    shell.exits("topic publish events m", 3)?;
    shell.exits(&format!("topic publish events m {attributes}"), 3)?;

    for (finding, queue) in [
        (check_shown(&server, "delivery_no_queue", 2)?, "gone"),
        (check_shown(&server, "delivery_denied", 2)?, "analytics"),
        (check_shown(&server, "delivery_invalid", 1)?, "raw"),
    ] {
        assert_eq!(finding["subject"]["queue"], queue);

        let cause = finding["loss"].as_str().unwrap_or_default();
        let search = format!("--from {queue} --cause {cause}");
        let remedy = format!("holdfast messages move holdfast.dropped {search} --wait --tenant 000000000000");
        assert_eq!(finding["remedy"], remedy);
    }
    Ok(())
}

#[test]
fn the_dropped_messages_of_a_webhook_never_name_its_queue() -> Result<()> {
    // A relay without a target closes every connection.
    let server = Server::dev()?;
    let endpoint = Relay::start(&[])?;
    let url = format!("{}/hook", endpoint.url());
    for (topic, retries) in [("once", 0), ("patient", 50)] {
        run(&server, &[&format!("topic create {topic}")])?;
        jobs::call(&server, &format!("POST /webhook/{topic}"), &json!({ "url": url }))?;
        let policy = json!({ "healthyRetryPolicy": { "numRetries": retries } });
        run(
            &server,
            &[
                &format!("sub set {topic} {url} --attribute DeliveryPolicy={policy}"),
                &format!("topic publish {topic} m"),
            ],
        )?;
    }
    run(&server, &[&format!("sub delete patient {url} --yes")])?;

    let failed = check_shown(&server, "webhook_failed", 1)?;
    assert_eq!(
        failed["subject"],
        json!({ "account": "000000000000", "topic": "once" })
    );
    assert_eq!(failed["level"], "warning");

    let removed = check_shown(&server, "unsubscribed", 1)?;
    assert_eq!(removed["subject"], json!({ "account": "000000000000" }));
    assert_eq!(removed["level"], "held");
    check_printed(&server, "--to QUEUE")?;

    for finding in [failed, removed] {
        ensure!(!finding.to_string().contains("sns-hook-"), "{finding}");
    }
    check_total(&server, "queue_deleted", 0)
}

#[test]
fn missed_and_overlapping_ticks_are_counted() -> Result<()> {
    let server = Server::dev()?;
    run(
        &server,
        &[
            "queue create exports",
            "schedule set exports/sync --every 24h --overlap skip --kind sync",
        ],
    )?;
    server.advance(3 * 24 * 60 * MINUTE)?;
    check_shown(&server, "tick_missed", 2)?;
    server.advance(24 * 60 * MINUTE)?;
    check_shown(&server, "tick_overlap", 1).map(drop)
}

#[test]
fn schedules_that_are_deleted_with_their_queue_are_named_until_a_reset() -> Result<()> {
    const MEANT: &str = "exports with 0 messages and 1 schedule (nightly)";
    let mut server = Server::dev()?;
    let create = [
        "queue create exports",
        "schedule set exports/nightly --cron @yearly --kind export",
    ];
    run(&server, &create)?;

    let shell = Shell::operator(&server);
    let (prompt, _) = shell.run("queue delete exports")?;
    ensure!(prompt.contains(MEANT), "{prompt}");
    let dry_run = shell.done("queue delete exports --dry-run")?;
    ensure!(dry_run.contains(MEANT), "{dry_run}");
    let result = shell.done("queue delete exports --yes")?;
    ensure!(result.contains(MEANT), "{result}");

    run(&server, &["queue create exports"])?;
    server.kill()?;
    server.restart()?;
    let finding = check_shown(&server, "schedule_deleted", 1)?;
    assert_eq!(finding["schedules"], json!(["nightly"]));
    check_printed(&server, "1 schedule (nightly) deleted with the queue")?;

    run(&server, &create)?;
    Connection::open(server.control_address())?.request("POST", "/_holdfast/reset", &[], b"")?;
    ensure!(findings(&server)?.iter().all(|finding| finding["loss"].is_null()));
    Ok(())
}

#[test]
fn every_api_that_deletes_a_queue_logs_its_schedules() -> Result<()> {
    let launch = Launch::dev().variable("HOLDFAST_LOG_FORMAT", "json");
    let server = Server::start(launch.variable("HOLDFAST_LOG", "info"))?;
    run(&server, &["queue create plain"])?;
    jobs::call(&server, "POST /api/topics", &json!({ "name": "t" }))?;
    jobs::call(
        &server,
        "POST /api/groups",
        &json!({ "topic": "t", "group": "g" }),
    )?;
    for schedule in ["plain/a", "plain/b", "t--g/c", "t/d"] {
        run(
            &server,
            &[&format!("schedule set {schedule} --cron @yearly --kind export")],
        )?;
    }

    server.sqs().call("DeleteQueue", json!({ "QueueUrl": "plain" }))?;
    let group = Shell::operator(&server).json("group delete t g --yes")?;
    assert_eq!(group["schedules"], json!(["c"]));
    jobs::call(&server, "DELETE /api/queues/delete?queue=t", &Value::Null)?;

    eventually(|| {
        let log = String::from_utf8(server.log())?;
        let lines = log
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let deletions = lines.filter(|line| line["message"] == "queue deleted");
        let named: Vec<_> = deletions.map(|line| line["schedules"].clone()).collect();
        ensure!(named == ["a,b", "c", "d"], "{log}");
        Ok(())
    })?;
    check_total(&server, "schedule_deleted", 4)
}

#[test]
fn a_repair_is_shown_after_the_next_start() -> Result<()> {
    const BODY: &str = "the-body-that-is-damaged";
    let mut server = Server::dev()?;
    run(&server, &["queue create orders", &format!("send orders {BODY}")])?;
    send(&server, "orders", 5)?;
    server.kill()?;
    for file in fs::read_dir(server.data_dir())? {
        let path = file?.path();
        let mut bytes = if path.is_file() {
            fs::read(&path)?
        } else {
            continue;
        };
        if let Some(at) = bytes
            .windows(BODY.len())
            .position(|window| window == BODY.as_bytes())
        {
            bytes[at] ^= 4;
            fs::write(path, bytes)?;
            break;
        }
    }
    Shell::operator(&server).exits(&["repair", &server.data_dir().to_string_lossy(), "--yes"], 3)?;
    server.restart()?;
    check_shown(&server, "log_repaired", 1).map(drop)
}

/// Purges one message of a new account.
fn purge_in(server: &Server, name: &str, number: u8) -> Result<()> {
    let key = server.admin().create_account(name, &format!("2{number:011}"))?;
    let mut sqs = server.sqs().signing(key);
    sqs.create_queue("exports", json!({}))?;
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "exports", "MessageBody": "m" }),
    )?;
    sqs.call("PurgeQueue", json!({ "QueueUrl": "exports" })).map(drop)
}

#[test]
fn a_viewer_sees_only_the_losses_of_its_accounts() -> Result<()> {
    let server = Server::managed()?;
    purge_in(&server, "shop", 1)?;
    purge_in(&server, "bank", 2)?;
    let viewer = server
        .admin()
        .create_operator("ann", "viewer", &["shop"], false)?;
    let (_, list) = server
        .admin()
        .token(&viewer)
        .try_call("GET /findings", &Value::Null)?;
    let losses = list["findings"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|finding| finding["loss"] == "purged");
    assert_eq!(
        losses
            .map(|finding| &finding["subject"]["tenant"])
            .collect::<Vec<_>>(),
        ["shop"]
    );
    Ok(())
}

#[test]
fn every_node_shows_the_same_loss_after_a_failover() -> Result<()> {
    let mut trio = Trio::form()?;
    let leader = trio.leader()?;
    run(
        &trio.nodes[leader],
        &[
            "queue create orders",
            "send orders m",
            "queue delete orders --yes",
        ],
    )?;
    trio.nodes[leader].kill()?;
    check_shown(&trio.nodes[(leader + 1) % 3], "queue_deleted", 1)?;
    trio.nodes[leader].restart()?;
    trio.nodes
        .iter()
        .try_for_each(|node| check_shown(node, "queue_deleted", 1).map(drop))
}

#[test]
fn a_loss_in_a_partition_outlasts_the_instance_that_saw_it() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = Launch::dev().variable("HOLDFAST_REDIS_URL", &redis.url());
    let mut first = Server::start(launch.clone())?;
    first.add_partitions(1)?;
    run(
        &first,
        &["queue create orders", "send orders m", "queue purge orders --yes"],
    )?;
    let second = Server::start(launch)?;
    check_shown(&first, "purged", 1)?;
    first.stop()?;
    check_shown(&second, "purged", 1).map(drop)
}
