//! Creating, protecting and deleting queues: the admin API and the command line report the same outcomes.

use anyhow::{Result, ensure};
use harness::{Server, Shell};
use serde_json::{Value, json};

use crate::fixtures::actions::{expecting, rejected};

const ACCOUNT: &str = "000000000000";
const QUEUES: &str = "/queues/000000000000";
const FOREIGN_ARN: &str = "arn:aws:sqs:us-east-1:200000000002:dead";

fn arn(queue: &str) -> String {
    format!("arn:aws:sqs:us-east-1:{ACCOUNT}:{queue}")
}

fn show(server: &Server, queue: &str) -> Result<Value> {
    server.admin().get(&format!("{QUEUES}/{queue}"))
}

fn run(shell: &Shell, lines: &[&str]) -> Result<()> {
    lines.iter().try_for_each(|line| shell.done(*line).map(drop))
}

#[test]
fn a_queue_is_created_with_its_dead_letter_queue_or_not_at_all() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let shell = Shell::of(&server);

    for input in [
        json!({ "name": "q", "dead_letter_queue": "a b", "max_receives": 3 }),
        json!({ "name": "q", "dead_letter_queue": "d", "max_receives": 0 }),
        json!({ "name": "q", "dead_letter_queue": FOREIGN_ARN, "max_receives": 3 }),
        json!({ "name": "q", "dead_letter_queue": "d", "max_receives": 3, "attributes": { "DelaySeconds": "901" } }),
    ] {
        let (status, answer) = admin.try_call(&format!("POST {QUEUES}"), &input)?;
        ensure!(status == 400, "{input}: {answer}");
    }
    shell.exits("queue create q --delay 1h --dlq d --max-receives 3", 2)?;
    assert_eq!(admin.get("/queues")?["total"], 0);

    let input = json!({ "name": " pay ", "fifo": true, "dead_letter_queue": "dead", "max_receives": 3 });
    for created in [true, false] {
        let outcome = admin.post(QUEUES, input.clone())?;
        assert_eq!(outcome["name"], "pay.fifo");
        assert_eq!(outcome["created"], created);
        assert_eq!(
            outcome["dead_letter_queue"],
            json!({ "name": "dead.fifo", "created": created })
        );

        let outcome = shell.json("queue create q --dlq d --max-receives 3")?;
        assert_eq!(outcome["created"], created);
        assert_eq!(outcome["dead_letter_queue"]["created"], created);
    }

    let changed = admin.patch(&format!("{QUEUES}/q"), json!({ "dead_letter_queue": arn("new") }))?;
    assert_eq!(
        changed["dead_letter_queue"],
        json!({ "name": "new", "created": true })
    );
    assert_eq!(
        show(&server, "new")?["dead_letter_sources"][0]["max_receive_count"],
        3
    );

    admin.patch(&format!("{QUEUES}/q"), json!({ "dead_letter_queue": "" }))?;
    assert_eq!(show(&server, "q")?["dead_letter_queue"], Value::Null);
    Ok(())
}

#[test]
fn the_switch_protects_a_queue_and_keeps_its_other_statements() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let mut sqs = server.sqs();
    let policy =
        json!({ "Statement": [{ "Effect": "Deny", "Principal": "*", "Action": "sqs:SendMessage" }] });
    sqs.create_queue("q", json!({ "Policy": policy.to_string() }))?;
    let switch = |protected: bool| {
        admin.put(
            &format!("{QUEUES}/q/protection"),
            json!({ "protected": protected }),
        )
    };

    assert_eq!(switch(true)?["changed"], true);
    assert_eq!(switch(true)?["changed"], false);
    assert_eq!(admin.get("/queues")?["queues"][0]["protected"], true);

    let purge = format!("POST /tenants/{ACCOUNT}/sqs/PurgeQueue");
    let (_, answer) = admin.try_call(&purge, &json!({ "QueueUrl": "q" }))?;
    assert_eq!(answer["error"]["code"], "protected");
    assert_eq!(answer["error"]["message"], "This queue is protected");

    let refusal = format!("{:?}", sqs.refused("PurgeQueue", json!({ "QueueUrl": "q" }))?);
    ensure!(refusal.contains("AccessDenied"), "{refusal}");
    ensure!(refusal.contains("This queue is protected"), "{refusal}");

    // The command fails before it would ask for a confirmation.
    Shell::of(&server).fails("queue delete q", 6, "code:  protected")?;

    switch(false)?;
    assert_eq!(show(&server, "q")?["protected"], false);
    sqs.refused("SendMessage", json!({ "QueueUrl": "q", "MessageBody": "m" }))
        .map(drop)
}

#[test]
fn a_deletion_names_what_it_breaks_and_a_finding_follows() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::operator(&server);
    run(
        &shell,
        &[
            "queue create orders --dlq dead --max-receives 3",
            "topic create events",
            "sub create events dead",
            "schedule set dead/nightly --cron @yearly --kind export",
            "jobs submit dead/a --body x",
        ],
    )?;

    assert_eq!(show(&server, "dead")?["deletion"], Value::Null);
    let expected = json!({
        "dead_letter_sources": { "names": ["orders"], "total": 1 },
        "subscriptions": [{ "topic": "events", "role": "subscriber" }],
        "subscriptions_total": 1,
        "schedules": { "names": ["nightly"], "total": 1 },
        "unfinished_jobs": 1,
    });
    assert_eq!(show(&server, "dead?deletion=true")?["deletion"], expected);

    let unaware = json!({ "deletion": { "schedules": { "names": [], "total": 0 } } });
    let error = rejected(
        &expecting(&server.admin(), &unaware),
        &format!("POST /tenants/{ACCOUNT}/sqs/DeleteQueue"),
        &json!({ "QueueUrl": "dead" }),
        (412, "changed"),
    )?;
    assert_eq!(error["current"]["deletion"], expected);

    for shell in [&shell, &Shell::of(&server)] {
        let question = shell.exits("queue delete dead", 5)?;
        for part in [
            "1 unfinished job",
            "dead-letter queue of orders",
            "topic events",
            "nightly",
        ] {
            ensure!(question.contains(part), "{part}: {question}");
        }
    }

    let check = |sentence: &str| -> Result<()> {
        let orders = show(&server, "orders")?;
        assert_eq!(orders["outlook"]["state"], "attention");
        assert_eq!(orders["findings"][0]["code"], "dead_letter_queue_unusable");
        ensure!(orders["findings"].to_string().contains(sentence), "{orders}");
        Ok(())
    };
    shell.done("queue delete dead --yes")?;
    check("dead does not exist")?;
    shell.done("queue set orders --dlq orders --max-receives 3")?;
    check("its own dead-letter queue")?;

    shell.done("queue set orders --dlq closed --max-receives 3")?;
    let denial = json!({ "redrivePermission": "denyAll" }).to_string();
    let settings = json!({ "attributes": { "RedriveAllowPolicy": denial } });
    server.admin().patch(&format!("{QUEUES}/closed"), settings)?;
    check("closed does not allow it as a source")
}

#[test]
fn a_subscription_takes_no_url_of_a_queue_and_reports_a_deleted_dead_letter_queue() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let shell = Shell::operator(&server);
    run(
        &shell,
        &["topic create events", "queue create orders", "queue create dead"],
    )?;
    let topic = format!("arn:aws:sns:us-east-1:{ACCOUNT}:events");
    let subscribe = format!("/tenants/{ACCOUNT}/sns/Subscribe");

    let url = format!("{}/{ACCOUNT}/orders", server.sqs_url());
    for (path, input) in [
        (
            format!("/topics/{ACCOUNT}/events/webhooks"),
            json!({ "url": url }),
        ),
        (
            subscribe.clone(),
            json!({ "TopicArn": topic, "Protocol": "http", "Endpoint": url }),
        ),
    ] {
        let (status, answer) = admin.try_call(&format!("POST {path}"), &input)?;
        assert_eq!(status, 400, "{answer}");
        ensure!(
            answer.to_string().contains("subscribe the queue orders"),
            "{answer}"
        );
    }

    let input = json!({
        "TopicArn": topic,
        "Protocol": "sqs",
        "Endpoint": arn("orders"),
        "Attributes.entry.1.key": "RedrivePolicy",
        "Attributes.entry.1.value": json!({ "deadLetterTargetArn": arn("dead") }).to_string(),
    });
    admin.post(&subscribe, input)?;
    shell.done("queue delete dead --yes")?;

    let finding = admin.wait_for_finding("dead_letter_queue_unusable")?;
    assert_eq!(finding["variant"], "subscription");
    assert_eq!(finding["subject"]["topic"], "events");
    Ok(())
}

#[test]
fn a_cached_document_has_the_present_incarnation_and_messages() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create q")?;
    let first = show(&server, "q")?;

    shell.done("send q hello")?;
    assert_eq!(show(&server, "q?max_age=600")?["messages"], 1);

    run(&shell, &["queue delete q --yes", "queue create q"])?;
    let second = show(&server, "q?max_age=600")?;
    assert_ne!(second["incarnation"], first["incarnation"]);
    assert_eq!(second["incarnation"], show(&server, "q/messages")?["incarnation"]);
    Ok(())
}

#[test]
fn a_url_or_arn_stands_for_a_name_of_the_same_account() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let shell = Shell::of(&server);
    run(
        &shell,
        &[
            "queue create dead",
            "topic create events",
            "jobs submit dead/a --body x",
        ],
    )?;
    let suggest = |like: &str| {
        admin.try_call(
            &format!("GET /topics/{ACCOUNT}/events/queues?like={like}"),
            &Value::Null,
        )
    };

    let url = format!("{}/{ACCOUNT}/dead", server.sqs_url());
    for text in ["%20dead%20".to_owned(), url, arn("dead")] {
        assert_eq!(
            admin.get(&format!("/find?text={text}"))?["results"][0]["name"],
            "dead"
        );
        assert_eq!(admin.get(&format!("/queues?text={text}"))?["total"], 1);
        assert_eq!(
            admin.get(&format!("/jobs?queue={text}"))?["jobs"][0]["queue"],
            "dead"
        );
        assert_eq!(suggest(&text)?.1["queue"], "dead");
    }
    assert_eq!(show(&server, &arn("dead"))?["name"], "dead");
    assert_eq!(suggest("https://example.com/hooks/dead")?.1["queue"], Value::Null);

    assert_eq!(suggest(FOREIGN_ARN)?.0, 400);
    assert_eq!(
        admin.get(&format!("/find?text={FOREIGN_ARN}"))?["results"],
        json!([])
    );
    for path in [
        format!("{QUEUES}/{FOREIGN_ARN}"),
        format!("/jobs?tenant={ACCOUNT}&queue={FOREIGN_ARN}"),
    ] {
        assert_eq!(
            admin.try_call(&format!("GET {path}"), &Value::Null)?.0,
            400,
            "{path}"
        );
    }
    Ok(())
}

#[test]
fn the_queues_of_a_suspended_account_are_not_healthy() -> Result<()> {
    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    run(
        &shell,
        &[
            "tenant create shop --account 200000000001",
            "queue create orders --tenant shop",
            "tenant suspend shop --yes",
        ],
    )?;

    let list = server.admin().get("/queues")?;
    assert_eq!(list["queues"][0]["outlook"]["state"], "suspended");
    assert_eq!(list["queues"][0]["outlook"]["level"], "held");
    Ok(())
}
