//! The retries and checkpoints of single steps.

use anyhow::{Result, ensure};
use harness::{Server, Shell};
use serde_json::{Value, json};

use super::caller::{Caller, check_equal, says, step};

#[test]
fn a_step_waits_for_its_retry_without_using_an_attempt_of_the_job() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let claim = caller.start("flows/a")?;

    let retry = json!({ "name": "book", "attempt": 1, "seconds": 3_600, "code": "busy", "message": "later" });
    for _ in 0..2 {
        claim.tell("parts", json!({ "retries": [retry] }))?;
    }
    let wait = json!({ "any": [{ "name": "book", "for": "retry" }] });
    check_equal(&claim.tell("wait", wait)?["state"], &json!("waiting"))?;

    let job = caller.get("/jobs/flows/a")?;
    check_equal(&job["wait"]["reason"], &json!("retry"))?;
    check_equal(&job["failed_step"], &json!("book"))?;
    check_equal(&job["unfinished_steps"][0]["attempts"], &json!(1))?;
    says(
        &shell.done("jobs show flows/a")?,
        &["retry of book", "busy, 1 failed attempt"],
    )?;

    shell.done("jobs run flows/a")?;
    let claim = caller.claim("flows/a")?;
    check_equal(&claim.job["failures"], &json!(0))?;
    let state = &claim.job["steps"][0];
    check_equal(
        &json!([state["name"], state["attempts"], state["due"]]),
        &json!(["book", 1, true]),
    )?;

    claim.add(&[step("book", 1)])?;
    check_equal(&caller.get("/jobs/flows/a")?["unfinished_steps"], &Value::Null)
}

#[test]
fn each_step_has_its_own_checkpoint_which_only_a_claim_shows() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let claim = caller.start("flows/a")?;

    claim.tell(
        "heartbeat",
        json!({ "checkpoint": "page 3", "checkpoint_step": "first" }),
    )?;
    let report =
        json!({ "id": "a", "step": "heartbeat", "checkpoint": "page 5", "checkpoint_step": "second" });
    caller.done(
        "POST /reports/flows",
        &json!({ "reports": [claim.leased(report)] }),
    )?;
    claim.tell("snooze", json!({ "seconds": 0 }))?;
    ensure!(!caller.get("/jobs/flows/a")?.to_string().contains("page "));

    let job = caller.claim("flows/a")?.job;
    let steps = &job["steps"];
    check_equal(
        &json!([job["checkpoint"], steps[0]["checkpoint"], steps[1]["checkpoint"]]),
        &json!([null, "page 3", "page 5"]),
    )
}
