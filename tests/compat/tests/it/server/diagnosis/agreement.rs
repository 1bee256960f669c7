//! The API, `status`, `top`, `doctor` and the metrics give one diagnosis, and its remedies run.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::cluster::{LIMIT, Trio, patiently};
use harness::{Launch, Redis, Server, Shell, Signer, TOKEN, list, wait_for};
use serde_json::{Value, json};

use crate::fixtures::diagnosis::run_remedies;
use crate::fixtures::jobs;

/// Runs a command line that has no quotes.
fn run(server: &Server, line: &str) -> Result<String> {
    Shell::operator(server).without_path().done(line)
}

/// Sorts codes, and leaves out `slow_disk`, which is true of a busy test machine.
fn sorted<'a>(codes: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut codes: Vec<_> = codes.filter(|code| *code != "slow_disk").collect();
    codes.sort_unstable();
    codes
}

/// Checks that each view shows exactly these findings, each once and with its remedy.
fn all_show(server: &Server, expected: &[&str]) -> Result<()> {
    let shell = Shell::operator(server).without_path();
    let answer = server.admin().get("/findings")?;
    for view in [&answer, &shell.json("status")?, &shell.json("top --count 1")?] {
        let codes = list(&view["findings"])
            .iter()
            .filter_map(|one| one["code"].as_str());
        ensure!(sorted(codes) == expected, "{view}");
    }
    let report: Value = serde_json::from_str(&shell.run("doctor --json")?.0)?;
    let codes = list(&report["findings"])
        .iter()
        .flat_map(|check| list(&check["codes"]));
    ensure!(sorted(codes.filter_map(Value::as_str)) == expected, "{report}");
    for text in [run(server, "status")?, run(server, "top --count 1")?] {
        for remedy in list(&answer["findings"])
            .iter()
            .filter_map(|one| one["remedy"].as_str())
        {
            ensure!(text.contains(&format!("try: {remedy}\n")), "{text}");
        }
    }
    Ok(())
}

fn metrics_show(server: &Server, expected: &[&str]) -> Result<()> {
    wait_for("the findings in the metrics", LIMIT, || {
        let reply = server.get("/metrics?queues=0")?;
        let page = reply.text();
        let codes = page
            .lines()
            .filter_map(|line| line.strip_prefix("holdfast_findings{code=\"")?.split('"').next());
        Ok((page.contains("\nholdfast_findings_complete 1") && sorted(codes) == expected).then_some(()))
    })
}

fn cause_and_repair(server: &Server, lasting: &[&str]) -> Result<()> {
    for line in [
        "tenant create shop --account 200000000001",
        "tenant create late --account 200000000002",
        "tenant suspend late --yes",
        "queue create --tenant shop -- --help",
        "queue pause --tenant shop -- --help",
        "topic create events --tenant shop",
    ] {
        run(server, line)?;
    }
    let arn = |service, name| format!("arn:aws:{service}:us-east-1:200000000001:{name}");
    let subscription =
        json!({ "TopicArn": arn("sns", "events"), "Protocol": "sqs", "Endpoint": arn("sqs", "absent") });
    server.admin().post("/tenants/shop/sns/Subscribe", subscription)?;
    server.admin().wait_for_finding("missing_queue")?;
    let expected = [&["account_suspended", "missing_queue", "paused"], lasting].concat();
    all_show(server, &expected)?;
    metrics_show(server, &expected)?;
    run_remedies(server)?;
    all_show(server, lasting)
}

#[test]
fn remedies_end_their_findings_on_one_node() -> Result<()> {
    cause_and_repair(
        &Server::start(Launch::managed().argument("--fsync=off"))?,
        &["weak_durability"],
    )
}

#[test]
fn remedies_end_their_findings_at_a_follower() -> Result<()> {
    let trio = Trio::form_from(&Launch::managed(), |_, launch| launch)?;
    let follower = &trio.nodes[(trio.leader()? + 1) % 3];
    settled(follower)?;
    cause_and_repair(follower, &[])
}

#[test]
fn remedies_end_their_findings_over_partitions() -> Result<()> {
    let redis = Redis::start(&["--appendonly", "no"])?;
    let server = Server::start(Launch::managed().variable("HOLDFAST_REDIS_URL", &redis.url()))?;
    server.add_partitions(2)?;
    cause_and_repair(&server, &["weak_durability"])
}

#[test]
fn unencrypted_and_rejected_keys_show_everywhere() -> Result<()> {
    let mut server = Server::start(Launch::managed().with_keyless_store().unencrypted())?;
    run(&server, "tenant create shop --account 200000000001")?;
    server.admin().create_key("shop", json!({}))?;
    ensure!(server.admin().wait_for_finding("keys_unencrypted")?["level"] == "held");
    for (seal_key, code, level, exit_code) in [
        ("the first", "keys_unencrypted", "warning", 0),
        ("another", "keys_rejected", "critical", 1),
    ] {
        server.stop()?;
        server.set_variable("HOLDFAST_SEAL_KEY", seal_key);
        server.restart()?;
        ensure!(server.admin().wait_for_finding(code)?["level"] == level);
        all_show(&server, &[code])?;
        ensure!(Shell::operator(&server).without_path().run("doctor")?.1 == exit_code);
        run_remedies(&server)?;
    }
    let (without_token, _) = Shell::of(&server).run("doctor")?;
    ensure!(
        !without_token.contains("rejects 1 access key") && without_token.contains("were not checked"),
        "{without_token}"
    );
    Ok(())
}

#[test]
fn remedies_that_only_look_change_no_message() -> Result<()> {
    let server = Server::dev()?;
    for line in [
        "tenant create full --account 200000000001 --max-queues 0",
        "queue create orders --dlq dead --max-receives 5",
        "send orders --body m",
        "send dead --body m",
        "send purged --create --body m",
        "queue purge purged --yes",
        "queue create exports",
        "jobs submit exports/a --kind export --payload 1",
    ] {
        run(&server, line)?;
    }
    jobs::work(&server, Some("bad"))?;
    let mut sqs = server.sqs();
    sqs.create_queue(
        "a.fifo",
        json!({ "FifoQueue": "true", "ContentBasedDeduplication": "true" }),
    )?;
    for body in ["1", "2"] {
        sqs.call(
            "SendMessage",
            json!({ "QueueUrl": "a.fifo", "MessageBody": body, "MessageGroupId": "g" }),
        )?;
        sqs.receive("a.fifo", 7_200)?;
    }
    server.admin().wait_for_finding("quarantine")?;
    server.advance(Duration::from_secs(3_600))?;
    server.get("/metrics?queues=1")?;
    all_show(
        &server,
        &[
            "account_limit",
            "dead_letters",
            "group_blocked",
            "messages_removed",
            "quarantine",
            "queues_unwatched",
            "unread",
        ],
    )?;
    run_remedies(&server)?;
    ensure!(sqs.counters("dead")? == [1, 0, 0] && sqs.counters("a.fifo")? == [1, 1, 0]);
    Ok(())
}

/// Waits until a node has heard that the others have started.
fn settled(server: &Server) -> Result<()> {
    wait_for("all nodes to serve", LIMIT, || {
        let answer = server.admin().get("/findings")?;
        let is_settled = answer["complete"] == true && answer["nodes"] == answer["nodes_serving"];
        Ok((is_settled
            && list(&answer["findings"])
                .iter()
                .all(|one| one["code"] != "no_vote"))
        .then_some(()))
    })
}

fn stays_healthy(server: &Server) -> Result<()> {
    settled(server)?;
    all_show(server, &[])?;
    let mut sqs = server.sqs().signing(Signer::configured());
    let url = sqs.create_queue("busy", json!({}))?;
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let traffic = scope.spawn(|| -> Result<()> {
            while !is_over.load(Relaxed) {
                patiently(
                    &mut sqs,
                    "SendMessage",
                    json!({ "QueueUrl": url, "MessageBody": "m" }),
                )?;
                for message in
                    list(&patiently(&mut sqs, "ReceiveMessage", json!({ "QueueUrl": url }))?["Messages"])
                {
                    patiently(
                        &mut sqs,
                        "DeleteMessage",
                        json!({ "QueueUrl": url, "ReceiptHandle": message["ReceiptHandle"] }),
                    )?;
                }
            }
            Ok(())
        });
        let looked = metrics_show(server, &[]).and_then(|()| all_show(server, &[]));
        is_over.store(true, Relaxed);
        traffic.join().expect("the client does not panic").and(looked)
    })
}

#[test]
fn healthy_servers_show_no_finding_idle_or_busy() -> Result<()> {
    let launch = Launch::with_keys().variable("HOLDFAST_ADMIN_TOKEN", TOKEN);
    let dev = Server::dev()?;
    let single = Server::start(launch.clone())?;
    let trio = Trio::form_from(&launch, |_, launch| launch)?;
    stays_healthy(&dev)?;
    stays_healthy(&single)?;
    stays_healthy(&trio.nodes[(trio.leader()? + 1) % 3])?;
    dev.advance(Duration::from_secs(7_200))?;
    all_show(&dev, &[])
}
