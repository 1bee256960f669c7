//! Every change has its own entry in the audit log, through either port.

use anyhow::{Context, Result, ensure};
use harness::{Server, Shell, Signer, eventually};
use serde_json::{Value, json};

const ACCOUNT: &str = "000000000000";
const KEY: &str = "AKIAAPP";

/// Returns some fields of each entry, oldest first.
fn entries(server: &Server, fields: &[&str]) -> Result<Value> {
    let log = server.admin().get("/audit")?;
    let notes = log["notes"].as_array().context("no notes")?;
    let row = |note: &Value| fields.iter().map(|field| note[*field].clone()).collect::<Value>();
    Ok(notes.iter().rev().map(row).collect())
}

#[test]
fn each_change_has_one_entry_with_its_values_through_either_port() -> Result<()> {
    let server = Server::dev()?;
    let mut sqs = server.sqs().signing(Signer::new(KEY, "secret"));
    let queue = json!({ "QueueUrl": "q" });
    let timeout = |seconds: &str| json!({ "QueueUrl": "q", "Attributes": { "VisibilityTimeout": seconds } });
    let as_operator = |action: &str, input: Value| {
        let path = format!("/tenants/{ACCOUNT}/sqs/{action}");
        server.admin().post(&path, input)
    };

    // The repeats change nothing.
    for _ in 0..2 {
        sqs.call("CreateQueue", json!({ "QueueName": "q" }))?;
        sqs.call("SetQueueAttributes", timeout("60"))?;
        sqs.call("SendMessage", json!({ "QueueUrl": "q", "MessageBody": "m" }))?;
    }
    as_operator("SetQueueAttributes", timeout("90"))?;
    as_operator("SetQueueAttributes", timeout("90"))?;
    for _ in 0..3 {
        as_operator("PurgeQueue", queue.clone())?;
    }
    sqs.call("DeleteQueue", queue)?;

    assert_eq!(
        entries(&server, &["by_client", "action", "detail"])?,
        json!([
            [true, "queue.create", ""],
            [true, "queue.set", "VisibilityTimeout from 30 to 60"],
            [false, "queue.set", "VisibilityTimeout from 60 to 90"],
            [false, "queue.purge", "2 messages deleted"],
            [false, "queue.purge", "0 messages deleted"],
            [false, "queue.purge", "0 messages deleted"],
            [true, "queue.delete", "0 messages deleted"],
        ])
    );
    assert_eq!(entries(&server, &["actor"])?[0], json!([KEY]));
    Ok(())
}

#[test]
fn the_queue_routes_note_each_change_once_and_a_move_task_gets_its_outcome() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let queue = format!("/queues/{ACCOUNT}/q");
    let sqs = format!("/tenants/{ACCOUNT}/sqs");

    // The repeats change nothing.
    for (request, input) in [
        (
            format!("POST /queues/{ACCOUNT}"),
            json!({ "name": "q", "dead_letter_queue": "dead", "max_receives": 3 }),
        ),
        (
            format!("PATCH {queue}"),
            json!({ "attributes": { "VisibilityTimeout": "60" } }),
        ),
        (
            format!("POST {sqs}/TagQueue"),
            json!({ "QueueUrl": "q", "Tags": { "holdfast:max-wait-seconds": "300" } }),
        ),
        (format!("PUT {queue}/protection"), json!({ "protected": true })),
        (format!("POST {queue}/pause"), Value::Null),
    ] {
        admin.call(&request, input.clone())?;
        admin.call(&request, input)?;
    }

    let noted = entries(&server, &["action", "detail"])?;
    let noted = noted.as_array().context("no entries")?;
    let actions: Value = noted.iter().map(|entry| entry[0].clone()).collect();
    assert_eq!(
        actions,
        json!([
            "queue.create",
            "queue.create",
            "queue.set",
            "queue.tag",
            "queue.protect",
            "queue.pause"
        ])
    );
    assert_eq!(noted[2][1], "VisibilityTimeout from 30 to 60");
    assert_eq!(noted[3][1], "tag holdfast:max-wait-seconds set to 300");

    let input = json!({ "QueueUrl": "dead", "AttributeNames": ["QueueArn"] });
    let dead = admin.post(&format!("{sqs}/GetQueueAttributes"), input)?;
    let input = json!({ "SourceArn": dead["Attributes"]["QueueArn"] });
    admin.post(&format!("{sqs}/StartMessageMoveTask"), input)?;

    eventually(|| {
        let noted = entries(&server, &["action", "target"])?;
        ensure!(
            noted[7] == json!(["operation.end", format!("{ACCOUNT}/dead")]),
            "{noted}"
        );
        Ok(())
    })
}

#[test]
fn a_clients_protection_and_rejected_purge_have_entries() -> Result<()> {
    let server = Server::dev()?;
    let mut sqs = server.sqs().signing(Signer::new(KEY, "secret"));
    let queue = json!({ "QueueUrl": "q" });
    sqs.call("CreateQueue", json!({ "QueueName": "q" }))?;
    Shell::of(&server).done("queue set q --protect")?;

    sqs.refused("PurgeQueue", queue.clone())?;
    sqs.refused(
        "DryRun",
        json!({ "Call": "PurgeQueue", "Input": queue.to_string() }),
    )?;
    sqs.refused("PurgeQueue", json!({ "QueueUrl": "missing" }))?;

    assert_eq!(
        entries(&server, &["action", "rejected"])?,
        json!([
            ["queue.create", false],
            ["queue.protect", false],
            ["queue.purge", true]
        ])
    );
    assert_eq!(
        entries(&server, &["detail"])?[2],
        json!(["rejected: the queue is protected"])
    );

    // The command line sends only the confirmed call.
    let shell = Shell::of(&server);
    shell.exits("queue purge q", 6)?;
    shell.exits("queue delete q --yes", 6)?;
    let all = entries(&server, &["action", "rejected"])?;
    assert_eq!(all[3], json!(["queue.delete", true]));
    assert_eq!(all[4], json!(null));
    Ok(())
}

#[test]
fn pages_of_one_account_are_stable_while_entries_arrive() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let create = |name: &str| server.sqs().call("CreateQueue", json!({ "QueueName": name }));
    admin.post("/tenants", json!({ "account": "200000000001", "name": "shop" }))?;
    for name in ["a", "b", "c"] {
        create(name)?;
    }

    let path = format!("/audit?tenant={ACCOUNT}&max=2");
    let first = admin.get(&path)?;
    assert_eq!(first["total"], 3);
    ensure!(first["dropped_until"].is_null(), "{first}");

    create("d")?;
    let second = admin.get(&format!("{path}&after={}", first["next"]))?;
    assert_eq!(second["notes"][0]["target"], format!("{ACCOUNT}/a"));
    ensure!(second["next"].is_null(), "{second}");
    Ok(())
}
