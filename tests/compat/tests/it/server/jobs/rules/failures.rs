//! What a failure report carries: the handler's limit of attempts, and the error's type and stack trace.

use anyhow::{Result, ensure};
use harness::{Launch, Rest, Server};
use serde_json::{Value, json};

use super::queue::Queue;
use crate::fixtures::jobs::account;

fn failure() -> Value {
    json!({ "class": "transient", "max_attempts": 1, "error_type": "SecretError", "stack": "Secret\u{1b}[2J\n  at mail.js:7" })
}

/// Submits a job to the queue `exports`, lets it fail, and returns the answer to the report.
fn fail(owner: &Rest, id: &str, mut report: Value) -> Result<Value> {
    let job = json!({ "unique_key": id, "unique_until": "ended" });
    owner.try_call(&format!("PUT /jobs/exports/{id}"), &job)?;
    report["lease"] = owner.try_call("POST /claims/exports", &Value::Null)?.1["jobs"][0]["lease"].take();
    let (_, job) = owner.try_call(&format!("POST /jobs/exports/{id}/fail"), &report)?;
    ensure!(job["state"] == "quarantined", "{id}: {job}");
    Ok(job)
}

#[test]
fn the_handlers_limit_holds_for_a_job_without_its_own() -> Result<()> {
    let queue = Queue::new()?;
    for (own, state) in [(None, "quarantined"), (Some(10), "waiting")] {
        let backoff = json!({ "first_seconds": 86_400 });
        queue.call(
            "PUT /schedules/q/s",
            json!({ "cron": "@daily", "paused": true, "max_attempts": own, "backoff": backoff }),
        )?;
        queue.run("schedule run q/s")?;
        let job = queue.claim()?;
        ensure!(
            job["own_max_attempts"] == own.is_some() && job["feature_level"].as_u64() >= Some(26),
            "{job}"
        );
        ensure!(queue.report(&job, "fail", failure())?["state"] == state);
    }
    // No report follows a timeout, so a heartbeat names the limit.
    queue.call("PUT /jobs/q/slow", json!({ "timeout_seconds": 300 }))?;
    queue.report(
        &queue.claim()?,
        "heartbeat",
        json!({ "max_attempts": 1, "lease_seconds": 600 }),
    )?;
    queue.advance(301)?;
    ensure!(queue.quarantined("slow")?["attempt"] == 1);
    queue
        .expect(
            "POST /jobs/q/slow/heartbeat",
            r#"{"lease":"","max_attempts":0}"#,
            400,
            "max_attempts must be",
        )
        .map(drop)
}

#[test]
fn jobs_show_prints_a_stack_trace_line_by_line() -> Result<()> {
    let queue = Queue::new()?;
    queue.call("PUT /jobs/q/a", json!({}))?;
    queue.report(&queue.claim()?, "fail", failure())?;
    let printed = queue.run("jobs show q/a --payload")?;
    for line in [
        "error type       SecretError",
        "stack            Secret [2J",
        "                   at mail.js:7",
    ] {
        ensure!(printed.lines().any(|own| own == line), "{printed}");
    }
    Ok(())
}

#[test]
fn only_those_who_may_read_bodies_see_a_stack_trace() -> Result<()> {
    let server = Server::start(Launch::managed().variable("HOLDFAST_LOG", "info,jobs=debug"))?;
    let admin = server.admin();
    let owner = server.rest().key(&account(&server, "shop", 1)?);
    let sender = server
        .rest()
        .key(&admin.create_key("shop", json!({ "scopes": ["send:exports"] }))?);
    let blind = admin.create_operator("blind", "operator", &["shop"], false)?;
    let reader = admin.create_operator("reader", "viewer", &["shop"], true)?;
    let operate = |token: &str, method: &str, path: &str, body: &Value| {
        server
            .admin()
            .token(token)
            .try_call(&format!("{method} {path}"), body)
    };
    // The status, and how many of the two texts an answer shows.
    let seen = |(status, answer): (u16, Value)| (status, answer.to_string().matches("Secret").count());
    let none = Value::Null;
    ensure!(!fail(&owner, "a", failure())?.to_string().contains("Secret"));
    for (caller, token, expected) in [(&owner, &reader, (200, 2)), (&sender, &blind, (403, 0))] {
        ensure!(seen(caller.try_call("GET /jobs/exports/a?payload=true", &none)?) == expected);
        for path in [
            "/tenants/shop/jobs/exports/a?payload=true",
            "/jobs/shop/exports/a?reveal=true",
        ] {
            ensure!(seen(operate(token, "GET", path, &none)?) == expected, "{path}");
        }
    }
    for path in [
        "/jobs",
        "/jobs/shop/exports/a",
        "/quarantine",
        "/find?text=exports",
        "/findings",
        "/activity",
    ] {
        ensure!(seen(operate(&blind, "GET", path, &none)?) == (200, 0), "{path}");
    }
    for (method, path, body) in [
        ("GET", "/jobs/exports/a", &none),
        ("GET", "/jobs/exports/a?wait=1", &none),
        ("GET", "/jobs/exports", &none),
        ("GET", "/quarantine/exports", &none),
        ("PUT", "/jobs/exports/a", &none),
        ("PUT", "/jobs/exports/b", &json!({ "unique_key": "a" })),
        ("POST", "/jobs/exports", &json!({ "jobs": [{ "id": "a" }] })),
    ] {
        ensure!(
            seen(sender.try_call(&format!("{method} {path}"), body)?) == (200, 0),
            "{path}"
        );
        ensure!(
            seen(operate(&blind, method, &format!("/tenants/shop{path}"), body)?) == (200, 0),
            "{path}"
        );
    }
    fail(&owner, "c", failure())?;
    for change in ["a/replay", "a/run", "a/cancel", "c/discard"] {
        let path = format!("/tenants/shop/jobs/exports/{change}");
        ensure!(seen(operate(&blind, "POST", &path, &none)?) == (200, 0), "{path}");
    }
    ensure!(!server.logged("SecretError") && !server.logged("mail.js"));
    Ok(())
}

#[test]
fn stack_traces_do_not_use_up_the_quota_of_an_account() -> Result<()> {
    let server = Server::managed()?;
    let owner = server.rest().key(&account(&server, "shop", 1)?);
    server
        .admin()
        .patch("/tenants/shop", json!({ "quotas": { "bytes": 100_000 } }))?;
    let mut report = failure();
    report["stack"] = "x".repeat(4_096).into();
    for id in 0..40 {
        fail(&owner, &id.to_string(), report.clone())?;
    }
    for (id, has_stack) in [(0, true), (39, false)] {
        let (_, job) = owner.try_call(&format!("GET /jobs/exports/{id}?payload=true"), &Value::Null)?;
        ensure!(
            job["error"]["stack"].is_string() == has_stack && job["error"]["error_type"] == "SecretError",
            "{job}"
        );
    }
    Ok(())
}
