//! Operators see one system through every instance, and are told when a part of it is missing.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use harness::cluster::LIMIT;
use harness::{Instances, Redis, RedisCluster, Server, TOKEN, eventually, list, poll};
use serde_json::{Value, json};

use super::account::{Account, QUEUE};
use super::deployment::{launch, metric};
use crate::fixtures::dead_letters::sort_out;
use crate::server::admin::confirmed_actions::check_condition_and_id;

/// The paths that list something of all partitions.
const LISTS: [&str; 11] = [
    "/queues",
    "/topics",
    "/jobs",
    "/quarantine",
    "/operations",
    "/find?text=orders",
    "/history",
    "/findings",
    "/tenants",
    "/partitions",
    "/partitions/accounts",
];

fn column(rows: &Value, field: &str) -> Value {
    list(rows).iter().map(|row| row[field].clone()).collect()
}

/// Reads a list in pages of one row, and returns a field of each.
fn paged(instance: &Server, path: &str, rows: &str, field: &str) -> Result<Value> {
    let mut all = Vec::new();
    let mut after = String::new();
    loop {
        let page = instance.admin().get(&format!("{path}&max=1{after}"))?;
        all.extend(list(&page[rows]).iter().map(|row| row[field].clone()));
        ensure!(all.len() < 100, "{path} does not end: {page}");
        match page["next"].as_str() {
            Some(next) => after = format!("&after={next}"),
            None => return Ok(all.into()),
        }
    }
}

fn visible_metric(instance: &Server, account: &Account) -> Result<u64> {
    let labels = format!(r#"tenant="{}",queue="{QUEUE}",state="visible""#, account.number);
    metric(instance, &format!("holdfast_queue_messages{{{labels}}}"))
}

/// Gives an account so many messages, the topic `news`, and a quarantined job in the queue `exports`.
fn fill(instance: &Server, account: &Account, messages: usize) -> Result<()> {
    let call = |method: &str, path: &str, body: Value| {
        instance
            .admin()
            .call(&format!("{method} /tenants/{}/{path}", account.name), body)
    };
    account.send(instance, &vec!["m"; messages])?;
    call("POST", "sns/CreateTopic", json!({ "Name": "news" }))?;
    call("POST", "sqs/CreateQueue", json!({ "QueueName": "exports" }))?;
    let job = format!("jobs/exports/of-{}", account.name);
    call("PUT", &job, json!({ "kind": "export" }))?;
    let claimed = call(
        "POST",
        "claims/exports",
        json!({ "worker": "w", "max": 1, "wait_seconds": 10 }),
    )?;
    let failure = json!({ "lease": claimed["jobs"][0]["lease"], "class": "permanent", "code": "broken" });
    call("POST", &format!("{job}/fail"), failure).map(drop)
}

#[test]
fn every_instance_shows_and_manages_all_partitions() -> Result<()> {
    let redis = Redis::start(&[])?;
    let instances = Instances::start(launch(&redis.url()), 3, 4)?;
    let accounts: [Account; 4] = Account::several(&instances[0], 0)?;
    for (account, messages) in accounts.iter().zip([2, 4, 1, 3]) {
        fill(&instances[0], account, messages)?;
    }
    for instance in &instances {
        check_queues(instance, &accounts)?;
        check_other_lists(instance)?;
    }
    let relayer = &instances[instances.relayer(1)?];
    check_rights(relayer)?;
    check_long_answers(relayer, &accounts[1])?;
    check_operations(relayer)?;
    let other = &instances[(instances.relayer(1)? + 1) % 3];
    check_condition_and_id(&relayer.admin(), &other.admin(), "team1", "of-team1")?;
    check_definitions(&instances)?;
    check_move(&instances, &accounts[3])
}

#[test]
fn dead_letters_are_sorted_out_through_another_instance() -> Result<()> {
    let redis = Redis::start(&[])?;
    let instances = Instances::start(launch(&redis.url()), 3, 4)?;
    let accounts: [Account; 2] = Account::several(&instances[0], 0)?;
    let relayer = &instances[instances.relayer(1)?];
    sort_out(relayer, &accounts[1].name)
}

fn check_queues(instance: &Server, accounts: &[Account]) -> Result<()> {
    let admin = instance.admin();
    let all = admin.get("/queues?prefix=orders")?;
    assert_eq!(column(&all["queues"], "partition"), json!([0, 1, 2, 3]));
    assert_eq!(column(&all["queues"], "visible"), json!([2, 4, 1, 3]));
    ensure!(
        all["total"] == 4 && all["sums"]["queues"] == 8 && all.get("missing_partitions").is_none(),
        "{all}"
    );
    let by_size = "/queues?prefix=orders&sort=visible";
    assert_eq!(
        paged(instance, by_size, "queues", "visible")?,
        json!([4, 3, 2, 1])
    );
    let middle = admin.get(&format!("{by_size}&skip=1&max=2"))?;
    assert_eq!(column(&middle["queues"], "visible"), json!([3, 2]));
    ensure!(admin.get(&format!("{by_size}&skip=9"))?["queues"] == json!([]));

    let tenants = admin.get("/tenants")?;
    assert_eq!(
        column(&column(&tenants["tenants"], "usage"), "queues"),
        json!([3, 3, 3, 3])
    );
    let partitions = admin.get("/partitions")?;
    assert_eq!(column(&partitions["partitions"], "queues"), json!([2, 2, 2, 2]));
    for (account, messages) in accounts.iter().zip([2_u64, 4, 1, 3]) {
        let queue = format!("/queues/{}/{QUEUE}", account.name);
        ensure!(admin.get(&queue)?["visible"] == messages);
        ensure!(list(&admin.get(&format!("{queue}/messages"))?["messages"]).len() as u64 == messages);
        eventually(|| {
            ensure!(
                visible_metric(instance, account)? == messages,
                "the metric of {}",
                account.name
            );
            Ok(())
        })?;
    }
    eventually(|| {
        let history = admin.get("/history?for=15m")?;
        ensure!(list(&history["visible"]).last() == Some(&json!(10)), "{history}");
        Ok(())
    })
}

fn check_other_lists(instance: &Server) -> Result<()> {
    let admin = instance.admin();
    let teams = json!(["team0", "team1", "team2", "team3"]);
    assert_eq!(paged(instance, "/topics?prefix=news", "topics", "tenant")?, teams);
    let jobs = paged(instance, "/jobs?kind=export", "jobs", "tenant")?;
    assert_eq!(jobs, json!(["team3", "team2", "team1", "team0"]));
    assert_eq!(admin.get("/jobs")?["counts"]["quarantined"], 4);
    assert_eq!(column(&admin.get("/quarantine")?["groups"], "tenant"), teams);
    assert_eq!(
        column(&admin.get("/find?text=of-team")?["results"], "tenant"),
        teams
    );
    let findings = admin.get("/findings")?;
    let mut lines = list(&findings["findings"]).iter();
    ensure!(
        lines.any(|line| line["code"] == "quarantine" && line["total"] == 4),
        "{findings}"
    );
    for team in 0..4 {
        ensure!(admin.get(&format!("/jobs/team{team}/exports/of-team{team}"))?["state"] == "quarantined");
        let messages = admin.get(&format!("/queues/team{team}/{QUEUE}/messages"))?;
        let id = messages["messages"][0]["message_id"]
            .as_str()
            .context("no message")?;
        let found = admin.get(&format!("/find?text={id}"))?;
        assert_eq!(column(&found["results"], "tenant"), json!([teams[team]]));
    }
    let mut events = Events::open(instance)?;
    for partition in 0..4 {
        ensure!(events.read()?["account"] == format!("20000000000{partition}"));
    }
    Ok(())
}

/// The holder goes by the rights of whoever asks, and the audit log names that operator.
fn check_rights(relayer: &Server) -> Result<()> {
    let admin = relayer.admin();
    let viewer = admin.create_operator("vera", "viewer", &["team1"], false)?;
    let operator = admin.create_operator("otto", "operator", &["team1"], false)?;
    let ask = |token: &str, method: &str, path: &str| {
        let admin = admin.clone().token(token).header("x-holdfast-actor", "alice");
        admin.try_call(&format!("{method} {path}"), &Value::Null)
    };
    let (_, queues) = ask(&viewer, "GET", "/queues")?;
    assert_eq!(column(&queues["queues"], "tenant"), json!(["team1", "team1"]));
    let (_, partitions) = ask(&viewer, "GET", "/partitions")?;
    assert_eq!(column(&partitions["partitions"], "accounts"), json!([0, 1, 0, 0]));
    for (token, method, path, expected) in [
        (&viewer, "GET", "/queues/team1/orders/messages", 200),
        (&viewer, "GET", "/queues/team1/orders/messages?reveal=true", 403),
        (&viewer, "GET", "/queues/team2/orders", 404),
        (&viewer, "GET", "/queues/team1/nothing", 404),
        (&viewer, "POST", "/tenants/team1/sqs/PurgeQueue", 403),
        (&operator, "POST", "/dry-run/queues/team1/orders/pause", 200),
    ] {
        let (status, answer) = ask(token, method, path)?;
        ensure!(status == expected, "{method} {path}: {status} {answer}");
    }
    assert_eq!(admin.get("/queues/team1/orders")?["state"], "ok");
    ensure!(ask(&operator, "POST", "/queues/team1/orders/pause")?.0 == 200);
    eventually(|| {
        let queue = admin.get("/queues/team1/orders")?;
        ensure!(
            queue["state"] == "paused" && queue["paused_by"] == "otto",
            "{queue}"
        );
        Ok(())
    })?;
    admin.post("/queues/team1/orders/resume", Value::Null).map(drop)
}

/// An answer of several megabytes comes from the holder as a stream.
fn check_long_answers(relayer: &Server, account: &Account) -> Result<()> {
    account.call(relayer, "CreateQueue", json!({ "QueueName": "large" }))?;
    let bodies: Vec<_> = (0..10).map(|digit| digit.to_string().repeat(200_000)).collect();
    for body in &bodies {
        account.call(
            relayer,
            "SendMessage",
            json!({ "QueueUrl": "large", "MessageBody": body }),
        )?;
    }
    let page = relayer
        .admin()
        .get(&format!("/queues/{}/large/messages?reveal=true", account.name))?;
    ensure!(
        column(&page["messages"], "body") == json!(bodies),
        "the bodies differ"
    );
    Ok(())
}

fn check_operations(relayer: &Server) -> Result<()> {
    let admin = relayer.admin();
    // At one message a second, this runs for longer than a test may.
    let entries: Vec<_> = (0..10)
        .map(|id| json!({ "Id": id.to_string(), "MessageBody": "m" }))
        .collect();
    for _ in 0..30 {
        admin.post(
            "/tenants/team1/sqs/SendMessageBatch",
            json!({ "QueueUrl": "large", "Entries": entries }),
        )?;
    }
    let counted = admin.get("/queues/team1/large/sources")?;
    let all = json!({ "incarnation": counted["incarnation"], "until": counted["until"], "rate": 1 });
    let started = admin.post("/queues/team1/large/messages/delete", all)?;
    let id = started["operation"]["id"].as_str().context("no operation")?;
    let listed = admin.get("/operations")?;
    ensure!(
        listed["operations"][0]["id"] == id && listed["operations"][0]["kind"] == "delete",
        "{listed}"
    );
    admin.post(&format!("/dry-run/operations/{id}/cancel"), Value::Null)?;
    assert_eq!(admin.get(&format!("/operations/{id}"))?["state"], "running");
    let cancelled = admin.post(&format!("/operations/{id}/cancel"), Value::Null)?;
    assert_eq!(cancelled["state"], "cancelled");
    ensure!(admin.try_call("GET /operations/nothing", &Value::Null)?.0 == 404);
    Ok(())
}

fn check_definitions(instances: &Instances) -> Result<()> {
    let mut wanted = instances[0].admin().get("/definitions")?;
    ensure!(
        list(&wanted["queues"]).len() == 9 && list(&wanted["topics"]).len() == 4,
        "{wanted}"
    );
    let queues = wanted["queues"].as_array_mut().context("no queues")?;
    for queue in queues.iter_mut() {
        queue["attributes"]["VisibilityTimeout"] = json!("77");
    }
    // These accounts have no partition yet.
    for number in 0..4 {
        let mut queue = queues[0].clone();
        queue["account"] = json!(format!("30000000000{number}"));
        queues.push(queue);
    }
    let planned = instances[1]
        .admin()
        .post("/definitions?dry_run=true", wanted.clone())?;
    ensure!(list(&planned["differences"]).len() == 13, "{planned}");
    assert_eq!(
        list(&instances[1].admin().get("/partitions/accounts")?["accounts"]).len(),
        4
    );
    let imported = instances[1].admin().post("/definitions", wanted.clone())?;
    ensure!(list(&imported["differences"]).len() == 13, "{imported}");
    for instance in instances {
        assert_eq!(instance.admin().get("/definitions")?, wanted);
    }
    assert_eq!(
        column(&json!(instances.partitions()?), "accounts"),
        json!([2, 2, 2, 2])
    );
    Ok(())
}

/// An account is in every list exactly once while it moves, and the move is an operation.
fn check_move(instances: &Instances, account: &Account) -> Result<()> {
    let instance = &instances[0];
    for (to, expected) in [(3, 409), (4, 404)] {
        let (status, answer) = instance.admin().try_call(
            "POST /partitions/moves",
            &json!({ "tenant": account.name, "to": to }),
        )?;
        ensure!(status == expected, "to {to}: {status} {answer}");
    }
    let id = instances.start_move(&account.name, 1)?;
    poll("the end of the move", 2 * LIMIT, Duration::from_millis(2), || {
        let has_ended = instance.admin().get(&format!("/partitions/moves/{id}"))?["state"] == "done";
        for instance in instances {
            let queues = instance.admin().get("/queues?prefix=orders&max_age=30")?;
            ensure!(
                queues["total"] == 4 || queues.get("missing_partitions").is_some(),
                "{queues}"
            );
            let (status, answer) = instance
                .admin()
                .try_call(&format!("GET /queues/{}/{QUEUE}", account.name), &Value::Null)?;
            ensure!(matches!(status, 200 | 503), "{status} {answer}");
        }
        Ok(has_ended.then_some(()))
    })?;
    let queues = instance
        .admin()
        .get(&format!("/queues?tenant={}", account.name))?;
    assert_eq!(column(&queues["queues"], "partition"), json!([1, 1]));
    let operation = &instance.admin().get("/operations")?["operations"][0];
    ensure!(
        operation["id"] == format!("move-{id}")
            && operation["state"] == "completed"
            && operation["to_partition"] == 1,
        "{operation}"
    );
    ensure!(
        instance
            .admin()
            .try_call(&format!("POST /operations/move-{id}/cancel"), &Value::Null)?
            .0
            == 409
    );
    Ok(())
}

#[test]
fn a_missing_partition_is_named_and_never_looks_empty() -> Result<()> {
    let mut cluster = RedisCluster::start(3, &["--appendonly", "yes", "--appendfsync", "always"])?;
    let instances = Instances::start(launch(&cluster.url()), 3, 3)?;
    let accounts: [Account; 3] = Account::several(&instances[0], 0)?;
    let mut events = Events::open(&instances[0])?;
    for account in &accounts {
        ensure!(events.read()?["account"] == account.number);
    }
    for away in [2, 0] {
        let node = cluster.position(&instances.shard(away)?)?;
        cluster.nodes[node].kill()?;
        for instance in &instances {
            eventually(|| check_missing(instance, &accounts, away))?;
        }
        accounts[1].send(&instances[0], &["m"])?;
        loop {
            let event = events.read()?;
            ensure!(event.get("gone").is_none(), "{event}");
            if event["account"] == accounts[1].number {
                break;
            }
        }
        cluster.nodes[node].restart()?;
        instances.settle()?;
        for instance in &instances {
            eventually(|| {
                let queues = instance.admin().get("/queues")?;
                ensure!(
                    queues["total"] == 3 && queues.get("missing_partitions").is_none(),
                    "{queues}"
                );
                Ok(())
            })?;
        }
    }
    Ok(())
}

fn check_missing(instance: &Server, accounts: &[Account], away: usize) -> Result<()> {
    let admin = instance.admin();
    for path in LISTS {
        let answer = admin.get(path)?;
        ensure!(answer["missing_partitions"] == json!([away]), "{path}: {answer}");
    }
    let row = &admin.get("/partitions")?["partitions"][away];
    ensure!(
        row["available"] == false && row["accounts"] == 1 && row["queues"].is_null(),
        "{row}"
    );
    let findings = admin.get("/findings")?;
    let is_it =
        |line: &Value| line["code"] == "partition_unavailable" && line["subject"]["partition"] == away;
    ensure!(list(&findings["findings"]).iter().any(is_it), "{findings}");
    let name = &accounts[away].name;
    for path in [
        format!("/queues?tenant={name}"),
        "/definitions".to_owned(),
        "/operations/nothing".to_owned(),
    ] {
        let (status, answer) = admin.try_call(&format!("GET {path}"), &Value::Null)?;
        ensure!(
            status == 503 && answer["error"]["retryable"] == true,
            "{path}: {status} {answer}"
        );
    }
    ensure!(admin.get("/queues")?["total"] == 2);
    admin
        .get(&format!("/queues/{}/{QUEUE}/messages", accounts[1].name))
        .map(drop)
}

/// The events of the queues that are called [`QUEUE`].
struct Events(BufReader<TcpStream>);

impl Events {
    fn open(instance: &Server) -> Result<Self> {
        let mut stream = TcpStream::connect(instance.control_address())?;
        stream.set_read_timeout(Some(LIMIT))?;
        write!(
            stream,
            "GET /api/v1/events?topics=queues:{QUEUE} HTTP/1.0\r\nauthorization: Bearer {TOKEN}\r\n\r\n"
        )?;
        Ok(Self(BufReader::new(stream)))
    }

    fn read(&mut self) -> Result<Value> {
        for line in (&mut self.0).lines() {
            if let Some(data) = line?.strip_prefix("data: ") {
                return Ok(serde_json::from_str(data)?);
            }
        }
        bail!("the stream has ended")
    }
}
