//! A job that is exported and imported, or moved, arrives as the job, or stays behind with exit code 3.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::Server;
use serde_json::{Value, json};

use crate::fixtures::backups::Operator;

const KEPT: [&str; 11] = [
    "id",
    "kind",
    "payload_version",
    "payload",
    "group",
    "metadata",
    "max_attempts",
    "timeout_seconds",
    "backoff",
    "unique_key",
    "unique_until",
];

/// A server with the queue `from`, its dead-letter queue `dead`, and the queue `to`.
struct Site {
    server: Server,
    operator: Operator,
}

impl Site {
    fn new() -> Result<Self> {
        let server = Server::dev()?;
        let operator = Operator::of(&server)?;
        operator.run("queue create from --dlq dead --max-receives 4")?;
        operator.run("queue create to")?;
        Ok(Self { server, operator })
    }

    fn submit(&self, id: &str, job: Value) -> Result<()> {
        self.server.rest().put(&format!("/jobs/from/{id}"), job).map(drop)
    }

    fn submit_full(&self, id: &str) -> Result<Value> {
        let job = json!({
            "kind": "bill", "payload_version": 3, "payload": { "cents": 990 }, "group": "acme", "metadata": { "user": "ada" },
            "max_attempts": 7, "timeout_seconds": 60, "backoff": { "first_seconds": 9 }, "unique_key": id, "unique_until": "ended",
        });
        self.submit(id, job)?;
        self.job(&format!("from/{id}"))
    }

    fn job(&self, path: &str) -> Result<Value> {
        self.server.rest().get(&format!("/jobs/{path}?payload=true"))
    }

    fn claim(&self, queue: &str) -> Result<Value> {
        Ok(self.server.rest().post(&format!("/claims/{queue}"), json!({}))?["jobs"][0].take())
    }

    /// Quarantines the next job of `from`, which first records a step if `has_step` is set.
    fn quarantine(&self, has_step: bool) -> Result<()> {
        let job = self.claim("from")?;
        let path = format!("/jobs/from/{}", job["id"].as_str().context("no job")?);
        let rest = self.server.rest();
        if has_step {
            let step = json!({ "lease": job["lease"], "parts": [{ "name": "charge", "output": 1 }] });
            rest.post(&format!("{path}/parts"), step)?;
        }

        let failure = json!({ "lease": job["lease"], "class": "permanent", "code": "no" });
        rest.post(&format!("{path}/fail"), failure).map(drop)
    }

    fn count(&self, queue: &str) -> Result<u64> {
        Ok(self.server.sqs().counters(queue)?.into_iter().sum())
    }

    fn is_partial(&self, line: &str, says: &str) -> Result<()> {
        let (_, said) = self.operator.exits(3, line)?;
        ensure!(said.contains(says), "{line}: {said}");
        Ok(())
    }

    fn write(&self, name: &str, record: &Value) -> Result<()> {
        Ok(fs::write(
            self.operator.home.path().join(name),
            record.to_string(),
        )?)
    }
}

fn assert_same(copy: &Value, original: &Value) {
    for field in KEPT {
        assert_eq!(copy[field], original[field], "{field}");
    }
}

fn text(value: &str) -> Value {
    json!({ "DataType": "String", "StringValue": value })
}

#[test]
fn jobs_arrive_with_their_options_from_a_server_and_from_a_backup() -> Result<()> {
    let site = Site::new()?;
    let full = site.submit_full("full")?;
    site.submit("due", json!({ "kind": "k", "expires_seconds": 3600 }))?;
    site.submit(
        "later",
        json!({ "kind": "k", "delay_seconds": 7200, "expires_seconds": 60 }),
    )?;
    site.operator.run("send from plain")?;
    site.operator.back_up()?;

    for (queue, source) in [("live", ""), ("saved", "--from-backup backups")] {
        site.operator.run(&format!("queue create {queue}"))?;
        site.operator
            .run(&format!("export from --to {queue}.jsonl {source}"))?;
        site.operator.run(&format!("import {queue}.jsonl {queue}"))?;
        assert_eq!(site.count(queue)?, 4);

        let due = site.job(&format!("{queue}/due"))?;
        assert_eq!(due["expires_at"], site.job("from/due")?["expires_at"]);
        assert_eq!(due["own_max_attempts"], false);

        let copy = site.job(&format!("{queue}/later"))?;
        let original = site.job("from/later")?;
        assert_eq!(copy["wait"]["until"], original["wait"]["until"]);
        ensure!(copy["expires_at"].as_str() > copy["run_at"].as_str(), "{copy}");
        ensure!(
            copy["expires_at"].as_str() <= original["expires_at"].as_str(),
            "{copy}"
        );

        // Only the plain message is added again.
        site.operator.run(&format!("import {queue}.jsonl {queue}"))?;
        assert_eq!(site.count(queue)?, 5);
        assert_same(&site.claim(queue)?, &full);
    }
    Ok(())
}

#[test]
fn a_dead_letter_arrives_as_its_job() -> Result<()> {
    let site = Site::new()?;
    let full = site.submit_full("a")?;
    site.quarantine(false)?;

    site.operator.run("export dead --to copy.jsonl")?;
    site.is_partial("import copy.jsonl from", "holdfast jobs replay from/a")?;
    site.operator.run("move dead from")?;
    assert_eq!(site.job("from/a")?["epoch"], 1);

    site.quarantine(false)?;
    site.operator.run("export dead --to taken.jsonl --delete")?;
    site.operator.run("import taken.jsonl from")?;
    assert_eq!(site.job("from/a")?["state"], "queued");

    site.quarantine(false)?;
    site.operator.run("move dead to")?;
    assert_eq!(site.count("dead")?, 0);
    assert_same(&site.claim("to")?, &full);

    site.operator.run("queue create other")?;
    site.operator.run("import taken.jsonl other")?;
    assert_same(&site.claim("other")?, &full);
    Ok(())
}

#[test]
fn a_workflow_with_steps_is_never_copied() -> Result<()> {
    let site = Site::new()?;
    site.submit("order", json!({ "kind": "k" }))?;
    site.quarantine(true)?;
    site.submit("simple", json!({ "kind": "k" }))?;
    site.quarantine(false)?;
    site.operator.back_up()?;

    for (file, source) in [("live", ""), ("saved", "--from-backup backups")] {
        site.is_partial(&format!("export dead --to {file} {source}"), "restore --queue")?;
        site.is_partial(&format!("import {file} to --dry-run"), "job order")?;
        site.is_partial(&format!("import {file} to --yes"), "holdfast backup create")?;
        assert_eq!(site.count("to")?, 1);
    }

    site.is_partial("export dead --to taken --delete", "1 job left in dead")?;
    site.is_partial("move dead to --yes", "restore --queue")?;
    assert_eq!(site.count("dead")?, 1);

    site.operator.run("move dead from")?;
    assert_eq!(site.claim("from")?["parts"], 1);
    Ok(())
}

#[test]
fn a_job_that_would_not_run_is_reported() -> Result<()> {
    let site = Site::new()?;
    let rest = site.server.rest();
    rest.put("/jobs/to/ended", json!({ "body": "1" }))?;
    rest.post("/jobs/to/ended/cancel", json!({}))?;
    rest.put("/jobs/to/taken", json!({ "body": "2", "unique_key": "k" }))?;

    for (id, job, says) in [
        ("ended", json!({}), "has ended in to as cancelled"),
        ("taken", json!({}), "job_conflict"),
        (
            "keyed",
            json!({ "unique_key": "k" }),
            "the job taken holds its unique key",
        ),
        (
            "stale",
            json!({ "expires_at": "2020-01-01T00:00:00Z" }),
            "expired at 2020",
        ),
    ] {
        site.write(
            id,
            &json!({ "Body": "1", "MessageAttributes": { "Holdfast.JobId": text(id) }, "Job": job }),
        )?;
        site.is_partial(&format!("import {id} to"), says)?;
    }
    assert_eq!(site.count("to")?, 1);
    Ok(())
}

#[test]
fn an_export_without_options_imports_as_jobs_once_confirmed() -> Result<()> {
    let site = Site::new()?;
    let binary = json!({ "DataType": "Binary", "BinaryValue": "AP8=" });
    let attributes = json!({ "Holdfast.JobId": text("a"), "Holdfast.JobKind": text("k"), "raw": binary });
    site.write(
        "old",
        &json!({ "MessageId": "m", "Body": "1", "MessageAttributes": attributes }),
    )?;

    site.operator.exits(5, "import old to")?;
    for _ in 0..2 {
        site.operator.run("import old to --yes")?;
    }

    assert_eq!(site.job("to/a")?["kind"], "k");
    assert_eq!(site.count("to")?, 1);
    let (line, _) = site.operator.exits(0, "export to --to -")?;
    assert_eq!(
        serde_json::from_str::<Value>(&line)?["MessageAttributes"],
        attributes
    );
    Ok(())
}

#[test]
fn a_published_job_arrives_without_its_envelope() -> Result<()> {
    let site = Site::new()?;
    site.operator.run("topic create events")?;
    site.operator.run("sub create events from")?;
    site.operator
        .run("topic publish events 42 --attr Holdfast.JobId=a")?;

    site.operator.run("export from --to published")?;
    site.operator.run("import published to")?;

    assert_eq!(site.job("to/a")?["payload"], 42);
    Ok(())
}
