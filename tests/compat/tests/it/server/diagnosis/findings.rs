//! What a server says needs attention, in all three modes, and how the terminal shows it.

use std::fs;
use std::thread;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio, create_queue};
use harness::{
    Connection, Launch, Redis, Relay, Scratch, Server, Shell, Signer, TOKEN, Trust, poll, wait_for,
};
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};

use crate::fixtures::backups::back_up;
use crate::fixtures::diagnosis::run_remedies;
use crate::fixtures::jobs;

fn field<'a>(list: &'a Value, name: &str) -> Vec<&'a Value> {
    list.as_array()
        .into_iter()
        .flatten()
        .map(|item| &item[name])
        .collect()
}

/// Waits until the answer at a path satisfies a condition, and returns it.
fn wait_for_answer(server: &Server, path: &str, is_it: impl Fn(&Value) -> bool) -> Result<Value> {
    let look = || Ok(Some(server.admin().get(path)?).filter(&is_it));
    wait_for(path, LIMIT, look).with_context(|| format!("{:?}", server.admin().get(path)))
}

#[test]
fn troubled_queues_are_listed_worst_first_and_the_terminal_says_the_same() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let shell = Shell::of(&server);
    let mut sqs = server.sqs();
    let calm = admin.get("/findings")?;
    ensure!(
        calm["findings"] == json!([]) && calm["knows_queues"] == true,
        "{calm}"
    );
    for (name, retention) in [
        ("a", "9000"),
        ("b", "9000"),
        ("c", "9000"),
        ("short", "600"),
        ("held", "9000"),
    ] {
        sqs.create_queue(name, json!({ "MessageRetentionPeriod": retention }))?;
        sqs.call("SendMessage", json!({ "QueueUrl": name, "MessageBody": "m" }))?;
    }
    shell.done("queue pause held")?;
    server.advance(Duration::from_secs(360))?;
    let list = admin.get("/findings")?;
    ensure!(field(&list["findings"], "code") == ["unread", "paused"], "{list}");
    let worst = &list["findings"][0];
    assert_eq!(
        worst["subject"],
        json!({ "account": "000000000000", "queue": "short" })
    );
    ensure!(
        worst["level"] == "critical" && worst["total"] == 4 && worst["visible"] == 1,
        "{worst}"
    );
    ensure!(
        worst["alert"] == "HoldfastAgeRising" && worst["runbook"] == "age-rising",
        "{worst}"
    );
    ensure!(worst["age_seconds"].as_u64() >= Some(300), "{worst}");
    ensure!(
        worst["first_expires_in_seconds"]
            .as_u64()
            .is_some_and(|left| left <= 240),
        "{worst}"
    );

    let sentence =
        "queue short of account 000000000000: no consumers, 1 message waiting; the first expires in";
    let status = shell.done("status")?;
    ensure!(
        status.contains(sentence) && status.contains("(and 3 more like it)"),
        "{status}"
    );
    ensure!(field(&shell.json("status")?["findings"], "code") == ["unread", "paused"]);
    for shown in [status, shell.done("top --count 1")?] {
        let rows = shown.lines().filter(|line| line.ends_with("no consumers"));
        ensure!(shown.contains("OUTLOOK") && rows.count() == 4, "{shown}");
    }
    // The finding is critical, because a message is about to expire.
    let doctor = shell.exits("doctor", 1)?;
    ensure!(doctor.contains(&format!("FAILED   {sentence}")), "{doctor}");
    ensure!(doctor.matches("queue held of").count() == 1, "{doctor}");

    shell.done("queue delete a --yes")?;
    let list = admin.get("/findings")?;
    ensure!(field(&list["findings"], "total") == [1; 5], "{list}");
    admin.wait_for_finding("messages_removed")?;
    ensure!(
        server
            .admin()
            .anonymous()
            .try_call("GET /findings?max_age=soon", &Value::Null)?
            .0
            == 400
    );
    Ok(())
}

#[test]
fn dead_letters_quarantined_jobs_and_a_failing_webhook_are_found() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let shell = Shell::of(&server);
    let mut sqs = server.sqs();
    shell.done("queue create orders --dlq dead --max-receives 1")?;
    sqs.call("SendMessage", json!({ "QueueUrl": "orders", "MessageBody": "m" }))?;
    admin.get("/findings")?;
    wait_for("a dead letter", LIMIT, || {
        sqs.receive("orders", 0)?;
        Ok((sqs.counters("dead")?[0] == 1).then_some(()))
    })?;
    let dead = admin.wait_for_finding("new_dead_letters")?;
    ensure!(
        dead["count"] == 1 && dead["source"] == "orders" && dead["subject"]["queue"] == "dead",
        "{dead}"
    );

    sqs.create_queue("exports", json!({}))?;
    jobs::call(
        &server,
        "PUT /jobs/exports/a",
        &json!({ "kind": "export", "payload": 1 }),
    )?;
    jobs::work(&server, Some("bad"))?;
    let quarantine = admin.wait_for_finding("quarantine")?;
    ensure!(
        quarantine["count"] == 1 && quarantine["subject"]["queue"] == "exports",
        "{quarantine}"
    );

    // A relay without a target closes every connection.
    let endpoint = Relay::start(&[])?;
    let url = format!("{}/hook", endpoint.url());
    let rest = server
        .rest()
        .key(&Signer::new("any", "any"))
        .header("content-type", "application/json");
    let calls = [
        ("/api/topics", json!({ "name": "events" })),
        ("/webhook/events", json!({ "url": url })),
    ];
    for (path, body) in calls
        .into_iter()
        .chain([1, 2, 3].map(|body| ("/publish/events", json!(body))))
    {
        let reply = rest.send(&format!("POST {path}"), body.to_string().as_bytes())?;
        ensure!(reply.status / 100 == 2, "{path}: {}", reply.text());
    }
    let failing = admin.wait_for_finding("webhook_failing")?;
    ensure!(
        failing["subject"]["topic"] == "events" && failing["cause"] == "failed",
        "{failing}"
    );
    run_remedies(&server)?;
    shell.done(&["sub", "delete", "events", &url, "--yes"])?;
    let list = admin.get("/findings")?;
    ensure!(!list.to_string().contains("webhook_failing"), "{list}");
    Ok(())
}

#[test]
fn an_operator_sees_the_findings_of_its_own_accounts() -> Result<()> {
    let server = Server::start(Launch::managed().variable("HOLDFAST_SEAL_KEY", "any long text"))?;
    let admin = server.admin();
    for (name, account) in [("shop", "200000000001"), ("other", "200000000002")] {
        let tenant =
            json!({ "name": name, "account": account, "quotas": { "queues": 1, "requests_per_second": 0 } });
        admin.post("/tenants", tenant)?;
        admin.post(
            &format!("/tenants/{name}/sqs/CreateQueue"),
            json!({ "QueueName": "q" }),
        )?;
    }
    let key = admin.create_key("other", json!({}))?;
    // Each check is also the load that gets the account throttled.
    poll("throttling", LIMIT, Duration::from_millis(10), || {
        for _ in 0..20 {
            key.call(server.sqs_address(), "ListQueues", &json!({}))?;
        }
        let list = admin.get("/findings?tenant=other")?;
        Ok(field(&list["findings"], "code")
            .contains(&&json!("throttled"))
            .then_some(()))
    })?;
    let ana = admin.create_operator("ana", "viewer", &["shop"], false)?;
    let ask = |path: &str| {
        server
            .admin()
            .token(&ana)
            .try_call(&format!("GET {path}"), &Value::Null)
    };
    for list in [ask("/findings?max_age=2")?.1, admin.get("/findings?tenant=shop")?] {
        ensure!(field(&list["findings"], "code") == ["account_limit"], "{list}");
        let limit = &list["findings"][0];
        ensure!(
            limit["subject"]["tenant"] == "shop" && limit["limit"] == "queues" && limit["used"] == 1,
            "{limit}"
        );
    }
    ensure!(ask("/findings?tenant=200000000002")?.0 == 404 && ask("/server")?.0 == 200);
    ensure!(
        server
            .admin()
            .anonymous()
            .try_call("GET /findings", &Value::Null)?
            .0
            == 401
    );
    Ok(())
}

#[test]
fn a_single_server_reports_its_backup_a_full_disk_and_one_that_hangs() -> Result<()> {
    let home = Scratch::new("findings")?;
    let faults = home.path().join("faults.toml");
    let server = Server::start(Launch::dev().variable("HOLDFAST_FAULTS", &faults.display().to_string()))?;
    let mut sqs = server.sqs();
    sqs.create_queue("q", json!({}))?;
    let info = wait_for_answer(&server, "/server", |info| {
        info["nodes"][0]["disk_used_percent"].is_u64()
    })?;
    ensure!(
        info["mode"] == "single" && info["durability"] == "synced" && info["copies"] == 1,
        "{info}"
    );
    ensure!(
        info["sqs_url"] == server.sqs_url() && info["last_backup"].is_null(),
        "{info}"
    );
    let node = &info["nodes"][0];
    ensure!(
        node["role"] == "leader" && node["status"] == "serving" && node["sync_millis"].is_f64(),
        "{info}"
    );
    back_up(&server.control_url(), &home.path().join("backup"))?;
    wait_for_answer(&server, "/server", |info| info["last_backup"].is_string())?;

    fs::write(&faults, "free_bytes = 0")?;
    let full = server.admin().wait_for_finding("disk_full")?;
    ensure!(
        full["level"] == "critical" && full["subject"] == json!({}),
        "{full}"
    );
    run_remedies(&server)?;
    let (doctor, _) = Shell::of(&server).run("doctor")?;
    ensure!(
        doctor.contains("the disk is") && !doctor.contains("server: storage is full"),
        "{doctor}"
    );

    fs::write(&faults, "stall_sync_millis = 600000")?;
    // These sends end with the server.
    let send = json!({ "QueueUrl": "q", "MessageBody": "m" });
    thread::spawn(move || while sqs.try_call("SendMessage", &send).is_ok() {});
    let list = wait_for_answer(&server, "/findings", |list| {
        list.to_string().contains("slow_disk")
    })?;
    ensure!(
        list["knows_queues"] == false && list["complete"] == false && list["nodes_serving"] == 0,
        "{list}"
    );
    ensure!(server.admin().get("/server")?["status"] == "stalled");
    Ok(())
}

#[test]
fn a_certificate_is_found_before_it_expires() -> Result<()> {
    let home = Scratch::new("findings")?;
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::new(["localhost".to_owned(), "127.0.0.1".to_owned()])?;
    params.not_after = (SystemTime::now() + Duration::from_secs(86_400)).into();
    let certificate = params.self_signed(&key)?.pem();
    let mut launch = Launch::dev().trust(Trust::new(&certificate, None)?);
    for (variable, text) in [
        ("HOLDFAST_TLS_CERT", certificate),
        ("HOLDFAST_TLS_KEY", key.serialize_pem()),
    ] {
        let path = home.path().join(variable);
        fs::write(&path, text)?;
        launch = launch.variable(variable, &path.display().to_string());
    }
    let list = Server::start(launch)?.get("/api/v1/findings")?.json()?;
    let left = list["findings"][0]["seconds_left"].as_u64();
    ensure!(field(&list["findings"], "code") == ["certificate"], "{list}");
    ensure!(
        left.is_some_and(|left| (80_000..=86_400).contains(&left)),
        "{list}"
    );
    Ok(())
}

/// Without an election or a checkpoint, two followers have no request for each other.
#[test]
fn followers_of_an_idle_cluster_do_not_report_each_other_as_down() -> Result<()> {
    let trio = Trio::form()?;
    let joined = trio.join(Launch::dev())?;
    for node in trio.nodes.iter().chain([&joined]) {
        wait_for_answer(node, "/server", |info| info["nodes_serving"] == 4)?;
    }
    Ok(())
}

#[test]
fn a_follower_shows_all_nodes_and_still_answers_without_a_leader() -> Result<()> {
    let mut trio = Trio::form()?;
    create_queue(&trio)?;
    let leader = trio.leader()?;
    let asked = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let has_all = |info: &Value| {
        field(&info["nodes"], "disk_free_bytes")
            .iter()
            .all(|free| free.is_u64())
    };
    let info = wait_for_answer(&trio.nodes[asked], "/server", |info| {
        info["nodes_serving"] == 3 && has_all(info)
    })?;
    ensure!(info["mode"] == "cluster" && info["copies"] == 2, "{info}");
    let count = |name, value: Value| {
        field(&info["nodes"], name)
            .into_iter()
            .filter(|own| **own == value)
            .count()
    };
    assert_eq!(
        [count("role", json!("leader")), count("is_self", json!(true))],
        [1, 1]
    );
    assert_eq!(count("can_lead", json!(true)), 2);

    Connection::open(trio.nodes[other].control_address())?.request("POST", "/api/drain", &[], b"")?;
    ensure!(trio.nodes[asked].admin().wait_for_finding("node_down")?["level"] == "held");
    trio.nodes[other].kill()?;
    trio.nodes[leader].suspend()?;
    let list = wait_for_answer(&trio.nodes[asked], "/findings", |list| {
        field(&list["findings"], "code") == ["no_leader", "node_down", "node_down"]
    })?;
    ensure!(list["findings"][0]["subject"]["node"] == list["node"], "{list}");
    // Now it has no state either.
    trio.nodes[asked].kill()?;
    trio.nodes[asked].restart_unready()?;
    trio.nodes[asked].wait_until_it_listens()?;
    let list = wait_for_answer(&trio.nodes[asked], "/findings", |list| {
        list["findings"][0]["code"] == "no_leader"
    })?;
    ensure!(
        list["knows_queues"] == false && list["complete"] == false,
        "{list}"
    );
    let info = trio.nodes[asked].admin().get("/server")?;
    ensure!(
        info["status"] == "no_leader" && info["nodes_serving"] == 0,
        "{info}"
    );
    Ok(())
}

#[test]
fn instances_show_each_other_and_say_when_redis_is_gone() -> Result<()> {
    let mut redis = Redis::start(&["--appendonly", "yes"])?;
    let launch = Launch::with_keys()
        .variable("HOLDFAST_REDIS_URL", &redis.url())
        .variable("HOLDFAST_ADMIN_TOKEN", TOKEN)
        .variable("HOLDFAST_LEADER_TTL", "1s")
        .variable("HOLDFAST_LEADER_INTERVAL", "300ms");
    let _first = Server::start(launch.clone())?;
    let second = Server::start(launch)?;
    let has_all = |info: &Value| {
        field(&info["nodes"], "memory_max_bytes")
            .iter()
            .all(|max| max.is_u64())
    };
    let info = wait_for_answer(&second, "/server", |info| {
        info["nodes_serving"] == 2 && has_all(info)
    })?;
    ensure!(
        info["mode"] == "redis" && info["durability"] == "unsynced",
        "{info}"
    );
    ensure!(info["redis"]["version"] == redis.info("redis_version")?, "{info}");
    redis.kill()?;
    wait_for_answer(&second, "/findings", |list| {
        field(&list["findings"], "code") == ["redis_down"]
    })?;
    ensure!(second.admin().get("/server")?["status"] == "no_redis");
    Ok(())
}
