//! Stores a marker in every free text of an account, and checks that the APIs and the command line show each one.

use std::sync::LazyLock;

use anyhow::{Context, Result, ensure};
use harness::{Reply, Server, Shell, Stub, eventually, list};
use serde_json::{Value, json};

use super::account::Account;

pub(super) const MARKER: &str = "Zq7xKw3vJ9pLm2Rt";

/// Returns a text that has the marker, and says which field it is in.
pub(super) fn marked(field: &str) -> String {
    format!("{MARKER}-{field}")
}

/// Checks that an answer has the marked text of each of these fields.
pub(super) fn check_shown(answer: impl ToString, fields: &str) -> Result<()> {
    let answer = answer.to_string();
    for field in fields.split(' ') {
        ensure!(answer.contains(&marked(field)), "no {field} in {answer}");
    }
    Ok(())
}

/// Calls an action of SNS about the account's topic `alerts`.
pub(super) fn sns(account: &Account, node: &Server, action: &str, mut parameters: Value) -> Result<Value> {
    parameters["TopicArn"] = format!("arn:aws:sns:us-east-1:{}:alerts", account.number).into();
    let path = format!("/tenants/{}/sns/{action}", account.name);
    node.admin().retrying().post(&path, parameters)
}

pub(super) fn furnish(account: &Account, node: &Server) -> Result<()> {
    for queue in ["cards", "checks", "nightly"] {
        account.call(node, "CreateQueue", json!({ "QueueName": queue }))?;
    }
    furnish_jobs(account, node)?;
    let metadata = json!({ marked("name"): marked("value") });
    let schedule =
        json!({ "every_seconds": 1, "paused": true, "payload": marked("payload"), "metadata": metadata });
    check_shown(
        account.rest(node, "PUT /schedules/nightly/s", schedule)?,
        "name value",
    )?;
    sns(account, node, "CreateTopic", json!({ "Name": "alerts" }))?;
    subscribe_address(account, node)
}

/// Subscribes an endpoint that never confirms, and so gets no message.
fn subscribe_address(account: &Account, node: &Server) -> Result<()> {
    static SILENT: LazyLock<Stub> =
        LazyLock::new(|| Stub::start(|_| Ok(Reply::new(200, ""))).expect("a port is free"));

    let address = format!("{}/{}", SILENT.url(), marked("address"));
    let subscription = json!({ "Protocol": "http", "Endpoint": address });
    sns(account, node, "Subscribe", subscription).map(drop)
}

/// Leaves a quarantined job with a step, a signal, a failed child and a child that has succeeded.
fn furnish_jobs(account: &Account, node: &Server) -> Result<()> {
    let post = |path: &str, body| account.rest(node, &format!("POST {path}"), body);
    let claim = |queue: &str| -> Result<Value> {
        Ok(post(&format!("/claims/{queue}"), json!({ "wait_seconds": 20 }))?["jobs"][0].take())
    };
    let failure = |job: &Value, class: &str, field: &str| {
        json!({
            "lease": job["lease"], "class": class, "retry_after_seconds": 0,
            "message": marked(field), "error_type": marked("type"), "stack": marked("stack"),
        })
    };
    account.rest(node, "PUT /jobs/cards/a", json!({ "max_attempts": 2 }))?;
    account.rest(
        node,
        "PUT /jobs/cards/a/signals/go",
        json!({ "output": marked("signal") }),
    )?;
    let first = claim("cards")?;
    let parts = json!([
        { "name": "step", "output": marked("step") },
        { "name": "bad", "job": { "queue": "checks", "id": "bad" } },
        { "name": "good", "job": { "queue": "checks", "id": "good" } },
    ]);
    post(
        "/jobs/cards/a/parts",
        json!({ "lease": first["lease"], "parts": parts }),
    )?;
    let progress = json!({ "text": marked("progress") });
    let heartbeat =
        json!({ "lease": first["lease"], "checkpoint": marked("checkpoint"), "progress": progress });
    post("/jobs/cards/a/heartbeat", heartbeat)?;
    post(
        "/jobs/cards/a/result",
        json!({ "lease": first["lease"], "key": marked("result") }),
    )?;
    let failed = post("/jobs/cards/a/fail", failure(&first, "transient", "earlier"))?;
    check_shown(failed, "earlier progress result")?;
    let second = claim("cards")?;
    check_shown(&second, "checkpoint earlier progress result")?;
    post("/jobs/cards/a/fail", failure(&second, "transient", "last"))?;
    for _ in 0..2 {
        let child = claim("checks")?;
        if child["id"] == "bad" {
            post("/jobs/checks/bad/fail", failure(&child, "permanent", "child"))?;
        } else {
            let result = json!({ "key": marked("saved") });
            post(
                "/jobs/checks/good/succeed",
                json!({ "lease": child["lease"], "result": result, "output": 1 }),
            )?;
        }
    }
    Ok(())
}

pub(super) fn check_furnished(account: &Account, node: &Server) -> Result<()> {
    const OF_JOB: &str = "last earlier type stack progress result";
    const OF_SCHEDULE: &str = "payload name value";
    let get = |path: &str| account.rest(node, &format!("GET {path}"), Value::Null);
    check_shown(get("/jobs/cards/a?payload=true")?, OF_JOB)?;
    check_shown(get("/jobs/cards/a?wait=1")?, "last")?;
    check_shown(get("/jobs/cards/a/parts?output=true")?, "step signal child")?;
    check_shown(get("/jobs/checks")?, "child saved")?;
    check_shown(
        account.rest(node, "PUT /jobs/cards/a", json!({ "max_attempts": 2 }))?,
        "last",
    )?;
    check_shown(get("/schedules/nightly/s?payload=true")?, OF_SCHEDULE)?;
    check_shown(get("/schedules/nightly")?, "name value")?;

    // What the console reads.
    let admin = node.admin().retrying();
    let name = &account.name;
    let job = admin.get(&format!("/jobs/{name}/cards/a?reveal=true"))?;
    check_shown(job, &format!("{OF_JOB} checkpoint"))?;
    check_shown(
        admin.get(&format!("/jobs?tenant={name}&reveal=true"))?,
        "last child",
    )?;
    let schedule = format!("/schedules/{name}/nightly/s");
    admin.patch(&schedule, json!({ "timezone": "UTC" }))?;
    check_shown(admin.get(&format!("{schedule}?reveal=true"))?, OF_SCHEDULE)?;
    let shell = Shell::operator(node);
    let exported = eventually(|| shell.done("definitions export"))?;
    check_shown(exported, &format!("{OF_SCHEDULE} address"))?;
    let shown = Shell::of(node)
        .key(&account.key)
        .done("jobs show cards/a --payload")?;
    check_shown(shown, "last stack")?;

    subscribe_address(account, node)?;
    let listed = sns(account, node, "ListSubscriptionsByTopic", json!({}))?.to_string();
    ensure!(listed.matches(&marked("address")).count() == 1, "{listed}");

    account.rest(node, "POST /schedules/nightly/s/resume", json!({}))?;
    let ticked = account.rest(node, "POST /claims/nightly", json!({ "wait_seconds": 20 }))?;
    account.rest(node, "POST /schedules/nightly/s/pause", json!({}))?;
    check_shown(list(&ticked["jobs"]).first().context("no tick")?, OF_SCHEDULE)
}
