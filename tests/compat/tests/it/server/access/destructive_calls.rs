//! A policy can deny destructive calls to the owner, and those that are made leave a line in the log, through every API.

use anyhow::{Result, ensure};
use harness::{Launch, Server, Shell, Signer};
use serde_json::{Value, json};

const ACCOUNT: &str = "000000000000";

fn deny(actions: &[&str]) -> String {
    json!({ "Statement": { "Effect": "Deny", "Principal": "*", "Action": actions } }).to_string()
}

fn setting(queue: &str, name: &str, value: &str) -> Value {
    json!({ "QueueUrl": queue, "Attributes": { name: value } })
}

fn rest(server: &Server, request: &str, body: Value) -> Result<u16> {
    Ok(server
        .rest()
        .key(&Signer::new("AKIAREST", "secret"))
        .try_call(request, &body)?
        .0)
}

/// Calls an action of SNS on the topic `t`.
fn sns(server: &Server, action: &str) -> Result<u16> {
    let form = format!("Version=2010-03-31&TopicArn=arn:aws:sns:us-east-1:{ACCOUNT}:t&Action={action}");
    let headers = [("content-type", "application/x-www-form-urlencoded")];
    Ok(server
        .connect()?
        .request("POST", "/", &headers, form.as_bytes())?
        .status)
}

fn set_topic_policy(server: &Server, actions: &[&str]) -> Result<()> {
    ensure!(
        sns(
            server,
            &format!(
                "SetTopicAttributes&AttributeName=Policy&AttributeValue={}",
                deny(actions)
            )
        )? == 200
    );
    Ok(())
}

#[test]
fn a_deny_that_names_an_action_binds_the_owner() -> Result<()> {
    let server = Server::dev()?;
    let mut sqs = server.sqs();
    ensure!(rest(&server, "POST /api/topics", json!({ "name": "t" }))? == 201);
    ensure!(rest(&server, "POST /api/groups", json!({ "topic": "t", "group": "g" }))? == 201);
    let policy = deny(&[
        "sqs:DeleteQueue",
        "sqs:SetQueueAttributes",
        "sqs:TagQueue",
        "sqs:StartMessageMoveTask",
    ]);
    for queue in ["t", "t--g"] {
        sqs.call("SetQueueAttributes", setting(queue, "Policy", &policy))?;
    }
    for (action, input) in [
        ("DeleteQueue", json!({ "QueueUrl": "t" })),
        ("SetQueueAttributes", setting("t", "MessageRetentionPeriod", "60")),
        ("TagQueue", json!({ "QueueUrl": "t", "Tags": { "a": "b" } })),
        (
            "StartMessageMoveTask",
            json!({ "SourceArn": format!("arn:aws:sqs:us-east-1:{ACCOUNT}:t") }),
        ),
    ] {
        let refusal = format!("{:?}", sqs.refused(action, input)?);
        ensure!(refusal.contains("AccessDenied"), "{action}: {refusal}");
    }
    for path in [
        "queues/delete?queue=t",
        "queues/delete?queue=t--g",
        "groups?topic=t&group=g",
    ] {
        ensure!(
            rest(&server, &format!("DELETE /api/{path}"), Value::Null)? == 403,
            "{path}"
        );
    }
    ensure!(
        rest(
            &server,
            "POST /api/topics",
            json!({ "name": "t", "retain": "60s" })
        )? == 403
    );
    // No refused call was half done.
    ensure!(sns(&server, "Publish&Message=m")? == 200);
    ensure!([sqs.counters("t")?, sqs.counters("t--g")?] == [[1, 0, 0]; 2]);

    sqs.call("SetQueueAttributes", setting("t", "Policy", &deny(&["sqs:*"])))?;
    set_topic_policy(&server, &["sns:DeleteTopic", "sns:SetTopicAttributes"])?;
    ensure!(sns(&server, "DeleteTopic&AttributeName=Policy")? == 403);
    ensure!(
        sns(
            &server,
            "SetTopicAttributes&AttributeName=DisplayName&AttributeValue=x"
        )? == 403
    );
    ensure!(rest(&server, "DELETE /api/queues/delete?queue=t", Value::Null)? == 403);
    set_topic_policy(&server, &["sns:*"])?;
    ensure!(sns(&server, "DeleteTopic")? == 200);
    sqs.call("DeleteQueue", json!({ "QueueUrl": "t" })).map(drop)
}

#[test]
fn a_new_policy_does_not_end_the_protection() -> Result<()> {
    let server = Server::dev()?;
    let mut sqs = server.sqs();
    let shell = Shell::of(&server);
    sqs.create_queue("q", json!({ "Policy": deny(&["sqs:SendMessage"]) }))?;
    shell.done("queue set q --protect")?;

    let malformed = r#"{"Statement":[{"Sid":"HoldfastProtect","Effect":"Maybe"}]}"#.to_owned();
    for policy in [deny(&["sqs:SendMessage"]), malformed, String::new()] {
        sqs.refused("SetQueueAttributes", setting("q", "Policy", &policy))?;
    }
    sqs.refused("DeleteQueue", json!({ "QueueUrl": "q" }))?;

    sqs.call(
        "RemovePermission",
        json!({ "QueueUrl": "q", "Label": "HoldfastProtect" }),
    )?;
    shell.done("queue set q --unprotect")?;
    shell.done("queue delete q --yes").map(drop)
}

#[test]
fn an_import_of_older_definitions_lifts_no_protection_and_no_quota() -> Result<()> {
    let server = Server::dev()?;
    let mut sqs = server.sqs();
    let admin = server.admin();
    admin.post("/tenants", json!({ "account": "200000000001", "name": "shop" }))?;
    sqs.create_queue("q", json!({ "Policy": deny(&["sqs:SendMessage"]) }))?;
    let older = admin.get("/definitions")?;

    Shell::of(&server).done("queue set q --protect")?;
    Shell::of(&server).done("tenant set-quota shop --max-queues 5")?;
    let newer = admin.get("/definitions")?;

    let imported = admin.post("/definitions", older)?;
    ensure!(imported["differences"] == json!([]), "{imported}");
    ensure!(admin.get("/definitions")? == newer);
    sqs.refused("DeleteQueue", json!({ "QueueUrl": "q" })).map(drop)
}

#[test]
fn protection_binds_operators_too_and_keeps_the_rest_of_the_policy() -> Result<()> {
    let server = Server::dev()?;
    let mut sqs = server.sqs();
    let shell = Shell::of(&server);
    sqs.create_queue("q", json!({ "Policy": deny(&["sqs:SendMessage"]) }))?;
    for _ in 0..2 {
        shell.done("queue set q --protect")?;
    }
    for (verb, action) in [("purge", "PurgeQueue"), ("delete", "DeleteQueue")] {
        shell.fails(&["queue", verb, "q", "--yes"], 6, "--unprotect")?;
        shell.fails(&["queue", verb, "q", "--dry-run"], 6, "This queue is protected")?;
        let answer = server.admin().try_call(
            &format!("POST /tenants/{ACCOUNT}/sqs/{action}"),
            &json!({ "QueueUrl": "q" }),
        )?;
        ensure!(answer.0 == 403, "{answer:?}");
        ensure!(answer.1["error"]["code"] == "protected", "{answer:?}");
    }
    shell.done("queue set q --unprotect")?;
    sqs.refused("SendMessage", json!({ "QueueUrl": "q", "MessageBody": "m" }))?;
    shell.done("queue delete q --yes")?;
    // The server ignores a policy that it cannot read, which must not pass for protection.
    sqs.create_queue(
        "odd",
        json!({ "Policy": r#"{"Statement":[{"Effect":"Maybe"}]}"# }),
    )?;
    shell.fails("queue set odd --protect", 5, "can still be deleted")
}

#[test]
fn each_destructive_call_leaves_one_line() -> Result<()> {
    let server = Server::start(
        Launch::dev()
            .variable("HOLDFAST_LOG_FORMAT", "json")
            .variable("HOLDFAST_LOG", "info"),
    )?;
    let admin = server.admin();
    let mut sqs = server.sqs().signing(Signer::new("AKIASQS", "secret"));
    ensure!(rest(&server, "POST /api/topics", json!({ "name": "t" }))? == 201);
    ensure!(rest(&server, "POST /api/groups", json!({ "topic": "t", "group": "g" }))? == 201);
    ensure!(
        [
            sns(&server, "Publish&Message=m")?,
            sns(&server, "Publish&Message=m")?
        ] == [200; 2]
    );
    let queue = json!({ "QueueUrl": "t" });

    // These destroy nothing.
    sqs.call(
        "SetQueueAttributes",
        setting("t", "MessageRetentionPeriod", "1209600"),
    )?;
    sqs.call(
        "DryRun",
        json!({ "Call": "PurgeQueue", "Input": queue.to_string() }),
    )?;
    sqs.refused("DeleteQueue", json!({ "QueueUrl": "missing" }))?;

    sqs.call(
        "SetQueueAttributes",
        setting("t", "MessageRetentionPeriod", "3600"),
    )?;
    sqs.call("AddPermission", json!({ "QueueUrl": "t", "Label": "l", "AWSAccountIds": ["111111111111"], "Actions": ["SendMessage"] }))?;
    sqs.call("PurgeQueue", queue.clone())?;
    ensure!(rest(&server, "DELETE /api/groups?topic=t&group=g", Value::Null)? == 200);
    set_topic_policy(&server, &["sns:Publish"])?;
    ensure!(sns(&server, "DeleteTopic")? == 200);
    admin.try_call(&format!("POST /tenants/{ACCOUNT}/sqs/DeleteQueue"), &queue)?;

    let t = format!("{ACCOUNT}/t");
    let g = format!("{ACCOUNT}/t--g");
    let here = "127.0.0.1";
    let expected = [
        json!({ "message": "retention shortened", "queue": t, "messages": 2, "old_seconds": 1_209_600, "new_seconds": 3_600 }),
        json!({ "message": "queue policy changed", "action": "AddPermission", "queue": t }),
        json!({ "message": "queue purged", "key_id": "AKIASQS", "address": here, "queue": t, "messages": 2, "outcome": "done" }),
        json!({ "message": "queue deleted", "key_id": "AKIAREST", "address": here, "queue": g, "messages": 2 }),
        json!({ "message": "subscription deleted", "topic": t, "item": "t--g" }),
        json!({ "message": "topic policy changed", "topic": t }),
        json!({ "message": "topic deleted", "address": here, "topic": t, "subscriptions": 1 }),
        json!({ "message": "queue deleted", "key_id": "operator", "queue": t, "messages": 0 }),
    ];
    let log = String::from_utf8(server.log())?;
    let lines = log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let lines: Vec<_> = lines.filter(|line| line["target"] == "audit").collect();
    ensure!(lines.len() == expected.len(), "{log}");
    for (line, expected) in lines.iter().zip(&expected) {
        let mut fields = expected.as_object().into_iter().flatten();
        ensure!(
            fields.all(|(name, value)| line[name] == *value),
            "{line}, not {expected}"
        );
    }
    Ok(())
}
