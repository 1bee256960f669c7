//! What a real server keeps of jobs: through any retention, and when the same JSON comes in another spelling.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::cluster::LIMIT;
use harness::{Server, Signer, poll};
use serde_json::{Value, json};

use crate::fixtures::jobs::{call, developer, work};

const DAY: Duration = Duration::from_secs(24 * 3_600);

fn sqs(server: &Server, action: &str, input: &Value) -> Result<(u16, Value)> {
    Signer::configured().call(server.sqs_address(), action, input)
}

#[test]
fn a_job_that_is_read_while_it_is_submitted_comes_with_its_payload() -> Result<()> {
    let server = Server::dev()?;
    let key = Signer::configured();
    sqs(&server, "CreateQueue", &json!({ "QueueName": "exports" }))?;
    for id in 0..200 {
        let put = format!("PUT /jobs/exports/{id}");
        let get = format!("GET /jobs/exports/{id}?payload=true");
        let job = thread::scope(|scope| {
            let submitting = scope.spawn(|| call(&server, &put, &json!({ "payload": id })));
            // The first answer after the commit is the one that matters.
            let found = poll("the job", LIMIT, Duration::from_millis(2), || {
                let (status, job) = server.rest().key(&key).try_call(&get, &Value::Null)?;
                Ok((status != 404).then_some(job))
            });
            submitting.join().expect("it does not panic").and(found)
        })?;
        ensure!(job["payload"] == id, "{job}");
    }
    Ok(())
}

#[test]
fn a_backlog_behind_a_rate_runs_and_an_unclaimed_job_is_quarantined_with_its_payload() -> Result<()> {
    let server = Server::dev()?;
    for name in ["exports", "unserved"] {
        sqs(&server, "CreateQueue", &json!({ "QueueName": name }))?;
    }
    call(
        &server,
        "PUT /limits/exports",
        &json!({ "rate": { "jobs": 2, "per_seconds": DAY.as_secs() } }),
    )?;
    call(&server, "PUT /jobs/unserved/a", &json!({ "payload": 7 }))?;
    for id in 0..20 {
        call(&server, &format!("PUT /jobs/exports/{id}"), &json!({}))?;
    }
    for id in 0..20 {
        ensure!(work(&server, None)? == id.to_string());
        if id % 2 == 1 {
            server.advance(DAY + Duration::from_secs(1))?;
        }
    }
    let job = call(&server, "GET /jobs/unserved/a?payload=true", &Value::Null)?;
    ensure!(
        job["state"] == "quarantined" && job["error"]["code"] == "expired" && job["payload"] == 7,
        "{job}"
    );
    Ok(())
}

#[test]
fn json_payloads_compare_by_value_over_http_and_sqs() -> Result<()> {
    let server = Server::dev()?;
    let (_, queue) = sqs(&server, "CreateQueue", &json!({ "QueueName": "exports" }))?;
    let attributes = json!({ "Holdfast.JobId": { "DataType": "String", "StringValue": "a" } });
    for (text, over_http, over_sqs) in [
        (r#"{"user": "é", "month": 5}"#, 201, 200),
        (r#"{"month":5,"user":"é"}"#, 200, 200),
        ("{ \"month\": 5,\n  \"user\": \"\\u00e9\" }", 200, 200),
        (r#"{"month":5.0,"user":"é"}"#, 409, 400),
    ] {
        let body = json!({ "body": text });
        let (status, answer) = developer(&server).try_call("PUT /jobs/exports/a", &body)?;
        ensure!(status == over_http, "{text}: {answer}");
        let send =
            json!({ "QueueUrl": queue["QueueUrl"], "MessageBody": text, "MessageAttributes": attributes });
        let (status, answer) = sqs(&server, "SendMessage", &send)?;
        ensure!(status == over_sqs, "{text}: {answer}");
    }
    Ok(())
}
