//! The options of a job over HTTP: what is shown of them, how bad values are refused, and what operators may see and do.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::Server;
use serde_json::{Value, json};

use crate::fixtures::jobs::{account, call, developer};

fn with_exports() -> Result<Server> {
    let server = Server::dev()?;
    server.sqs().create_queue("exports", json!({}))?;
    Ok(server)
}

fn claim(server: &Server) -> Result<Value> {
    Ok(call(server, "POST /claims/exports", &json!({ "lease_seconds": 600 }))?["jobs"][0].clone())
}

#[test]
fn a_job_carries_its_options_and_metadata_to_the_worker_and_through_a_replay() -> Result<()> {
    let server = with_exports()?;
    let metadata = json!({ "traceparent": "00-1-2-01", "user": "ana" });
    let job = json!({
        "payload": 1, "timeout_seconds": 60, "backoff": { "first_seconds": 3600, "factor": 1.5 },
        "unique_key": "report", "metadata": metadata, "group": "g",
    });
    call(&server, "PUT /jobs/exports/a", &job)?;
    ensure!(call(&server, "PUT /jobs/exports/b", &job)?["id"] == "a");
    let backoff = json!({ "first_seconds": 3600, "factor": 1.5, "max_seconds": 3600, "jitter": 0.5 });
    for payload in [1, 2] {
        let job = claim(&server)?;
        let options = json!([job["timeout_seconds"], job["backoff"], job["unique_key"]]);
        ensure!(options == json!([60, backoff, "report"]), "{job}");
        ensure!(
            job["payload"] == payload && job["metadata"] == metadata && job["group"] == "g",
            "{job}"
        );
        let lease = &job["lease"];
        let progress = json!({ "done": payload, "text": "pages" });
        call(
            &server,
            "POST /jobs/exports/a/heartbeat",
            &json!({ "lease": lease, "progress": progress }),
        )?;
        ensure!(call(&server, "GET /jobs/exports/a", &Value::Null)?["progress"] == progress);
        call(
            &server,
            "POST /jobs/exports/a/fail",
            &json!({ "lease": lease, "class": "permanent" }),
        )?;
        call(&server, "POST /jobs/exports/a/replay", &json!({ "payload": 2 }))?;
    }
    Ok(())
}

#[test]
fn a_job_waits_for_longer_than_the_retention_and_can_be_run_now() -> Result<()> {
    const DAY: u64 = 86_400;
    let server = with_exports()?;
    let run = || developer(&server).try_call("POST /jobs/exports/a/run", &Value::Null);
    call(
        &server,
        "PUT /jobs/exports/a",
        &json!({ "delay_seconds": 400 * DAY }),
    )?;
    for (step, mut body) in [
        (
            "fail",
            json!({ "class": "transient", "retry_after_seconds": 7 * DAY }),
        ),
        ("snooze", json!({ "seconds": 7 * DAY })),
        ("fail", json!({ "class": "permanent" })),
    ] {
        server.advance(Duration::from_secs(6 * DAY))?;
        ensure!(claim(&server)?.is_null());
        ensure!(run()?.1["state"] == "queued" && run()?.1["state"] == "queued");
        body["lease"] = claim(&server)?["lease"].take();
        ensure!(run()?.1["state"] == "running");
        call(&server, &format!("POST /jobs/exports/a/{step}"), &body)?;
    }
    let (status, refusal) = run()?;
    ensure!(
        status == 409 && refusal["error"]["code"] == "job_quarantined",
        "{refusal}"
    );
    ensure!(
        refusal["error"]["hint"]
            .as_str()
            .context("a hint")?
            .contains("replay")
    );
    call(&server, "POST /jobs/exports/a/discard", &Value::Null)?;
    ensure!(run()?.1["error"]["code"] == "job_ended");
    Ok(())
}

#[test]
fn metrics_show_the_limits_of_a_queue_and_count_timeouts() -> Result<()> {
    let server = with_exports()?;
    server.sqs().create_queue("free", json!({}))?;
    call(
        &server,
        "PUT /limits/exports",
        &json!({ "concurrency": 3, "rate": { "jobs": 30, "per_seconds": 60 } }),
    )?;
    for (id, timeout) in [("a", 60), ("b", 6_000)] {
        call(
            &server,
            &format!("PUT /jobs/exports/{id}"),
            &json!({ "timeout_seconds": timeout, "max_attempts": 1 }),
        )?;
        claim(&server)?;
    }
    server.advance(Duration::from_secs(61))?;
    ensure!(call(&server, "GET /jobs/exports/a", &Value::Null)?["state"] == "quarantined");
    let page = server.get("/metrics")?.text();
    let is_wanted =
        |line: &&str| line.starts_with("holdfast_queue_limit") || line.starts_with("holdfast_queue_running");
    let expected = [
        r#"holdfast_queue_limit{tenant="000000000000",queue="exports",limit="concurrency"} 3"#,
        r#"holdfast_queue_limit{tenant="000000000000",queue="exports",limit="rate"} 0.5"#,
        r#"holdfast_queue_running{tenant="000000000000",queue="exports"} 1"#,
    ];
    ensure!(page.lines().filter(is_wanted).eq(expected), "{page}");
    server.wait_for_metric("holdfast_jobs_timed_out_total", |count| count == 1)
}

/// Call, body, and what the refusal says. `LONG` stands for 257 bytes.
const BAD_VALUES: &str = r#"x | {"timeout_seconds":0} | timeout_seconds must be whole seconds from 1 to 2592000 (30 days). Example: "timeout_seconds": 300
x | {"timeout_seconds":2592001} | timeout_seconds must be
x | {"timeout_seconds":"1m"} | timeout_seconds must be
x | {"backoff":{"factor":0.5}} | backoff.factor must be a number from 1 to 100. Example: "factor": 1.5
x | {"backoff":{"first_seconds":-1}} | backoff.first_seconds must be
x | {"backoff":{"first":1}} | unknown field `first`
x | {"unique_key":""} | unique_key must be
x | {"unique_key":"LONG"} | unique_key must be
x | {"delay_seconds":34560001} | delay_seconds must be whole seconds from 0 to 34560000 (400 days)
x | {"run_at":"tomorrow"} | run_at must be
x | {"metadata":{"a":"1","b":"1","c":"1","d":"1","e":"1","f":"1","g":"1","h":"1"}} | metadata must be an object of up to 7
x | {"metadata":{"a":1}} | metadata must be
x | {"metadata":{"a b":"1"}} | metadata:
x | {"metadata":{"Holdfast.JobKind":"other"}} | reserved
x | {"queue":"other"} | not the one in the path
a/heartbeat | {"progress":{"text":"LONG"}} | progress must be
a/heartbeat | {"progress":{"done":0.5}} | progress must be
a/heartbeat | {"timeout_seconds":0} | timeout_seconds must be
a/fail | {"class":"transient","retry_after_seconds":604801} | retry_after_seconds must be whole seconds from 0 to 604800 (7 days)
a/fail | {"class":"transient","backoff":{"jitter":2}} | backoff.jitter must be
a/snooze | {"seconds":604801} | seconds must be whole seconds from 0 to 604800 (7 days)"#;

#[test]
fn a_bad_value_is_refused_with_its_field_and_rule_and_changes_nothing() -> Result<()> {
    let server = with_exports()?;
    call(&server, "PUT /jobs/exports/a", &Value::Null)?;
    let lease = claim(&server)?["lease"].take();
    let jobs = || call(&server, "GET /jobs/exports", &Value::Null).map(|mut page| page["jobs"].take());
    let before = jobs()?;
    for line in BAD_VALUES.lines() {
        let parts: Vec<_> = line.split(" | ").collect();
        let mut method = "PUT";
        let mut body = parts[1].replace("LONG", &"x".repeat(257)).parse::<Value>()?;
        if parts[0] != "x" {
            method = "POST";
            body["lease"] = lease.clone();
        }
        let request = format!("{method} /jobs/exports/{}", parts[0]);
        let (status, refusal) = developer(&server).try_call(&request, &body)?;
        let message = refusal["error"]["message"].as_str().unwrap_or_default();
        ensure!(status == 400 && message.contains(parts[2]), "{line}: {refusal}");
    }
    ensure!(jobs()? == before);
    Ok(())
}

#[test]
fn operators_need_the_right_to_bodies_for_all_that_can_quote_an_input_and_their_changes_are_noted()
-> Result<()> {
    const SECRET: &str = "canary-of-a-job";
    let server = Server::managed()?;
    account(&server, "acme", 1)?;
    let blind = server
        .admin()
        .create_operator("blind", "operator", &["acme"], false)?;
    let admin = |method: &str, path: &str, body| {
        server
            .admin()
            .call(&format!("{method} /tenants/acme/{path}"), body)
    };
    let as_blind = |method: &str, path: &str, body| {
        server
            .admin()
            .token(&blind)
            .try_call(&format!("{method} {path}"), &body)
    };

    let mut job = json!({ "payload": SECRET, "unique_key": SECRET, "metadata": { "user": SECRET } });
    admin("PUT", "jobs/exports/a", job.clone())?;
    job["cron"] = "@yearly".into();
    admin("PUT", "schedules/exports/yearly", job)?;
    let lease = admin("POST", "claims", json!({ "queues": ["exports"] }))?["jobs"][0]["lease"].take();
    let reports = json!([{ "id": "a", "step": "heartbeat", "lease": lease, "progress": { "done": 1, "text": SECRET } }]);
    admin("POST", "reports/exports", json!({ "reports": reports }))?;
    for path in [
        "/tenants/acme/jobs/exports/a?wait=0",
        "/tenants/acme/jobs/exports",
        "/tenants/acme/schedules/exports",
        "/tenants/acme/schedules/exports/yearly",
        "/jobs/acme/exports/a",
    ] {
        let (status, shown) = as_blind("GET", path, Value::Null)?;
        ensure!(
            status == 200 && !shown.to_string().contains(SECRET),
            "{path}: {shown}"
        );
    }
    for (method, path, body) in [
        ("GET", "jobs/exports/a?output=true", Value::Null),
        ("GET", "schedules/exports/yearly?payload=true", Value::Null),
        ("POST", "claims", json!({ "queues": ["exports"] })),
        (
            "POST",
            "reports/exports",
            json!({ "reports": reports, "claim": {} }),
        ),
    ] {
        ensure!(
            as_blind(method, &format!("/tenants/acme/{path}"), body)?.0 == 403,
            "{path}"
        );
    }

    let worker = server
        .admin()
        .create_key("acme", json!({ "scopes": ["recv:exports", "send:exports"] }))?;
    let worker = server.rest().key(&worker);
    ensure!(worker.try_call("POST /jobs/exports/a/run", &Value::Null)?.0 == 403);
    admin(
        "POST",
        "jobs/exports/a/succeed",
        json!({ "lease": lease, "output": SECRET }),
    )?;
    admin("PUT", "jobs/exports/b", json!({ "delay_seconds": 60 }))?;
    for (method, path, action) in [
        ("GET", "jobs/exports/a?output=true", "job.reveal"),
        ("POST", "jobs/exports/b/run", "job.run"),
        ("GET", "schedules/exports/yearly?payload=true", "schedule.reveal"),
        ("POST", "schedules/exports/yearly/pause", "schedule.pause"),
        ("POST", "schedules/exports/yearly/resume", "schedule.resume"),
        ("POST", "schedules/exports/yearly/run", "schedule.run"),
        ("DELETE", "schedules/exports/yearly", "schedule.delete"),
        ("PUT", "limits/exports", "limits.set"),
        ("DELETE", "limits/exports", "limits.remove"),
    ] {
        let body = if method == "PUT" {
            json!({ "concurrency": 2 })
        } else {
            Value::Null
        };
        admin(method, path, body)?;
        let audit = server.admin().get("/audit")?;
        ensure!(audit["notes"][0]["action"] == action, "{path}: {audit}");
    }
    let audit = server.admin().get("/audit")?.to_string();
    ensure!(
        audit.contains("schedule.set") && audit.contains("job.claim") && !audit.contains(SECRET),
        "{audit}"
    );
    let revealed = &server.admin().get("/jobs/acme/exports/a?reveal=true")?["revealed"];
    ensure!(
        revealed["output"] == format!("\"{SECRET}\"") && revealed["unique_key"] == SECRET,
        "{revealed}"
    );
    Ok(())
}
