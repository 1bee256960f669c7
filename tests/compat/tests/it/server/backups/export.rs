//! `holdfast export --from-backup`: one queue comes out of a backup without a server, and `import` sends it.

use std::fs;

use anyhow::{Result, ensure};
use harness::{ACCOUNT, Launch, Redis, Server, eventually};
use serde_json::{Value, json};

use crate::fixtures::backups::{Operator, packs, restored};
use crate::fixtures::undelivered::{drop_message, recover};

fn exported(operator: &Operator, arguments: &str) -> Result<Vec<Value>> {
    let (lines, _) = operator.exits(0, &format!("export {arguments} --from-backup backups --to -"))?;
    lines
        .lines()
        .map(|line| Ok(serde_json::from_str(line)?))
        .collect()
}

fn bodies(messages: &[Value]) -> Vec<&str> {
    messages
        .iter()
        .filter_map(|message| message["Body"].as_str())
        .collect()
}

#[test]
fn a_purged_queue_comes_back_in_order_with_messages_in_flight_and_delayed() -> Result<()> {
    let server = Server::dev()?;
    let operator = Operator::of(&server)?;
    let mut sqs = server.sqs();
    sqs.create_queue("orders", json!({}))?;
    let attributes = json!({
        "kind": { "DataType": "String.x", "StringValue": "é" }, "raw": { "DataType": "Binary", "BinaryValue": "AP8=" },
    });
    let mut ids = Vec::new();
    for number in 0..101 {
        let delay = if number == 50 { 900 } else { 0 };
        let input = json!({
            "QueueUrl": "orders", "MessageBody": number.to_string(), "DelaySeconds": delay, "MessageAttributes": attributes,
        });
        ids.push(sqs.call("SendMessage", input)?["MessageId"].take());
    }
    sqs.receive("orders", 600)?;
    ensure!(sqs.counters("orders")?.contains(&90));
    let before = operator.back_up()?;
    operator.run("queue purge orders --yes")?;
    operator.back_up()?;
    ensure!(exported(&operator, "orders")?.is_empty());
    let messages = exported(&operator, &format!("orders --backup {before}"))?;
    ensure!(messages.iter().map(|message| &message["MessageId"]).eq(&ids));

    let export = format!("export orders --from-backup backups --backup {before} --to out");
    operator.run(&format!("{export} --dry-run"))?;
    ensure!(operator.run(&format!("{export} --limit 7"))?["written"] == 7);
    operator.exits(5, &export)?;
    ensure!(operator.run(&format!("{export} --append"))?["written"] == 94);
    let (_, said) = operator.exits(0, "import out orders")?;
    ensure!(
        !said.contains("warning") && sqs.counters("orders")? == [101, 0, 0],
        "{said}"
    );
    let received = sqs.call(
        "ReceiveMessage",
        json!({ "QueueUrl": "orders", "MessageAttributeNames": ["All"] }),
    )?;
    ensure!(
        received["Messages"][0]["MessageAttributes"] == attributes,
        "{received}"
    );

    let pack = packs(&operator.home.path().join("backups"))?.remove(0);
    let mut bytes = fs::read(&pack)?;
    bytes[500] ^= 1;
    fs::write(pack, bytes)?;
    for (code, arguments) in [
        (4, "absent"),
        (4, "orders --tenant nobody"),
        (4, "orders --backup 19990101T000000Z"),
        (2, "orders --delete"),
        (8, &format!("orders --backup {before}")),
    ] {
        operator.exits(
            code,
            &format!("export {arguments} --from-backup backups --to refused"),
        )?;
    }
    ensure!(!operator.home.path().join("refused").exists());
    Ok(())
}

#[test]
fn dead_letters_keep_the_order_of_their_queue_and_published_messages_their_envelope() -> Result<()> {
    let server = Server::dev()?;
    let operator = Operator::of(&server)?;
    let mut sqs = server.sqs();
    operator.run("queue create orders --dlq failed --max-receives 1")?;
    operator.run("send orders --body older")?;
    operator.run("send failed --body newer")?;
    eventually(|| {
        sqs.receive("orders", 0)?;
        ensure!(sqs.counters("failed")? == [2, 0, 0]);
        Ok(())
    })?;
    operator.run("topic create events")?;
    operator.run("sub create events orders")?;
    operator.run("topic publish events --body news")?;
    operator.back_up()?;
    ensure!(bodies(&exported(&operator, "failed")?) == ["newer", "older"]);
    let published = exported(&operator, "orders")?;
    ensure!(serde_json::from_str::<Value>(bodies(&published)[0])?["Message"] == "news");
    ensure!(published[0]["MessageId"] == sqs.receive("orders", 600)?[0]["MessageId"]);
    Ok(())
}

#[test]
fn dropped_messages_are_verified_exported_and_restored_beside_later_ones() -> Result<()> {
    let server = Server::dev()?;
    let operator = Operator::of(&server)?;
    drop_message(&server, ACCOUNT, "mail", "saved")?;
    operator.back_up()?;

    let (report, _) = operator.exits(0, "verify backups --deep")?;
    ensure!(report.contains("1 dropped message"), "{report}");
    assert_eq!(bodies(&exported(&operator, "holdfast.dropped")?), ["saved"]);

    let copy = restored(&operator.home.path().join("backups"), None)?;
    recover(&copy, ACCOUNT, &["saved"])?;

    // The account keeps its own dropped messages, which follow those of the backup.
    drop_message(&server, ACCOUNT, "billing", "later")?;
    let (report, _) = operator.exits(0, &format!("restore backups --account {ACCOUNT}"))?;
    ensure!(report.contains("1 message in holdfast.dropped"), "{report}");
    recover(&server, ACCOUNT, &["saved", "saved", "later"])
}

#[test]
fn encrypted_bodies_of_each_partition_are_exported_without_the_seal_key() -> Result<()> {
    let redis = Redis::start(&[])?;
    let server = Server::start(Launch::managed().variable("HOLDFAST_REDIS_URL", &redis.url()))?;
    server.add_partitions(1)?;
    let operator = Operator::of(&server)?;
    for (name, number) in [("shop", "111122223333"), ("bank", "444455556666")] {
        operator.run(&format!("tenant create {name} --account {number}"))?;
        eventually(|| {
            operator.run(&format!(
                "send q.fifo --create --body {name} --group g --dedup d --tenant {name}"
            ))
        })?;
    }
    operator.back_up()?;
    drop((server, redis));
    let export = "export q.fifo --from-backup backups --to out";
    operator.exits(2, export)?;
    for name in ["shop", "bank"] {
        let messages = exported(&operator, &format!("q.fifo --tenant {name}"))?;
        ensure!(bodies(&messages) == [name] && messages[0]["Attributes"]["MessageGroupId"] == "g");
    }
    Ok(())
}
