//! When a job frees its unique key.

use std::fs;

use anyhow::{Result, ensure};
use harness::cluster::LIMIT;
use harness::{Launch, Scratch, Shell, wait_for};
use serde_json::json;

use super::queue::{DAY, Queue};

#[test]
fn a_key_until_started_is_free_from_the_first_delivery() -> Result<()> {
    let queue = Queue::new()?;
    let submit = |id| {
        queue.run(&format!(
            "jobs submit q/{id} --unique-key doc --unique-until started"
        ))
    };
    submit("a")?;
    ensure!(submit("b")?.contains("q/a already has this unique key"));
    let running = queue.claim()?;
    ensure!(submit("c")?.contains("q/c is queued") && submit("d")?.contains("q/c already"));
    let next = json!({ "id": "e", "unique_key": "other", "unique_until": "started" });
    queue.report(&running, "succeed", json!({ "jobs": [next] }))?;
    ensure!(submit("f")?.contains("q/c already"));
    ensure!(queue.run("jobs show q/e")?.contains("unique until     started"));
    for body in [
        r#"{"unique_until":"started"}"#,
        r#"{"unique_key":"k","unique_until":"done"}"#,
        r#"{"unique_until":1}"#,
    ] {
        queue.expect("PUT /jobs/q/bad", body, 400, "unique_until must be")?;
    }
    Ok(())
}

#[test]
fn submissions_behind_a_quarantined_job_are_a_finding() -> Result<()> {
    let queue = Queue::new()?;
    queue.run("jobs submit q/a --unique-key doc --unique-until ended")?;
    queue.report(&queue.claim()?, "fail", json!({ "class": "permanent" }))?;
    queue.advance(30 * DAY)?;
    for _ in 0..2 {
        let printed = Shell::of(&queue.0).exits("jobs submit q --unique-key doc", 3)?;
        ensure!(printed.contains("warning: nothing will run until a"), "{printed}");
    }
    ensure!(queue.get("/jobs/q/a")?["blocked_submissions"] == 2);
    let wait_until = |text, is_shown| {
        wait_for("the findings", LIMIT, || {
            Ok((queue.run("status")?.contains(text) == is_shown).then_some(()))
        })
    };
    wait_until("2 submissions skipped", true)?;
    queue.run("jobs replay q/a")?;
    wait_until("submissions skipped", false)
}

#[test]
fn a_key_until_failed_is_free_in_quarantine_and_a_replay_needs_it_back() -> Result<()> {
    let queue = Queue::new()?;
    let job = r#"{"unique_key":"doc","unique_until":"failed"}"#;
    queue.expect("PUT /jobs/q/a", job, 201, "queued")?;
    let running = queue.claim()?;
    queue.expect("PUT /jobs/q/b", job, 200, "running")?;
    queue.report(&running, "fail", json!({ "class": "permanent" }))?;
    queue.expect("PUT /jobs/q/b", job, 201, "queued")?;
    for body in ["", r#"{"payload":2}"#] {
        queue.expect(
            "POST /jobs/q/a/replay",
            body,
            409,
            "Another job holds the unique key",
        )?;
    }
    queue.report(&queue.claim()?, "succeed", json!({}))?;
    queue.run("jobs replay q/a")?;
    queue.expect("PUT /jobs/q/c", job, 200, r#""id":"a""#).map(drop)
}

#[test]
fn unique_until_goes_from_a_configured_schedule_through_definitions_to_its_jobs() -> Result<()> {
    let folder = Scratch::new("job-rules")?;
    let file = folder.path().join("holdfast.toml");
    fs::write(
        &file,
        "[[schedule]]\nname='s'\nqueue='q'\ncron='@daily'\nunique_key='k'\nunique_until='failed'",
    )?;
    let from = Queue::launched(
        Launch::dev()
            .argument("--config")
            .argument(file.to_string_lossy()),
    )?;
    let to = Queue::new()?;
    to.0.admin()
        .post("/definitions", from.0.admin().get("/definitions")?)?;
    ensure!(to.run("schedule show q/s")?.contains("unique until     failed"));
    for _ in 0..2 {
        to.advance(DAY)?;
        to.report(&to.claim()?, "fail", json!({ "class": "permanent" }))?;
    }
    Ok(())
}
