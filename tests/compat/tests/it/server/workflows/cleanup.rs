//! A cancel of a job with the flag `cleanup`, which the 0.4.0 libraries set, reaches the handler, and a forced cancel does not.

use anyhow::{Result, ensure};
use harness::{Server, Shell};
use serde_json::{Value, json};

use super::caller::{Caller, Claim, check_equal, child, says, step};

fn sleep() -> Value {
    json!({ "any": [{ "name": "rest", "for": "time", "seconds": 3_600 }] })
}

/// Starts the job `flows/a` with the flag, and records its first step.
fn charged<'a>(caller: &'a Caller<'_>) -> Result<Claim<'a>> {
    let claim = caller.start("flows/a")?;
    claim.tell("heartbeat", json!({ "cleanup": true }))?;
    claim.add(&[step("charge", 1)])?;
    Ok(claim)
}

#[test]
fn a_cancelled_sleeper_wakes_cleans_up_and_ends_as_cancelled() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    charged(&caller)?.tell("wait", sleep())?;
    let cancelled = caller.done("POST /jobs/flows/a/cancel", &json!({}))?;
    check_equal(&cancelled["cancelling"], &json!(true))?;

    let claim = caller.claim("flows/a")?;
    let flags = json!([claim.job["cleanup"], claim.job["cancelling"], claim.job["cancel"]]);
    check_equal(&flags, &json!([true, true, false]))?;
    let interrupted = json!({ "name": "rest", "failed": "cancelled", "output": { "code": "cancelled" } });
    claim.add(&[interrupted])?;
    claim.add(&[step("refund", 1)])?;

    check_equal(&claim.tell("succeed", json!({}))?["state"], &json!("cancelled"))
}

#[test]
fn every_call_of_the_worker_reports_the_cancel() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let claim = charged(&caller)?;
    caller.done("POST /jobs/flows/a/cancel", &json!({}))?;

    let report = claim.leased(json!({ "id": "a", "step": "heartbeat" }));
    let mut reported = caller.done("POST /reports/flows", &json!({ "reports": [report] }))?;
    for response in [
        reported["results"][0].take(),
        claim.tell("heartbeat", json!({}))?,
        claim.add(&[step("reserve", 1)])?,
        claim.tell("wait", sleep())?,
    ] {
        ensure!(response["cancelling"] == true, "{response}");
        ensure!(response["cancel"] != true, "{response}");
    }
    check_equal(&caller.get("/jobs/flows/a")?["state"], &json!("running"))?;

    let mut shielded = sleep();
    shielded["cancelling"] = true.into();
    check_equal(&claim.tell("wait", shielded)?["state"], &json!("waiting"))
}

#[test]
fn the_command_line_shows_a_cleanup_and_can_skip_it() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    charged(&caller)?.tell("wait", sleep())?;

    says(
        &shell.done("jobs cancel flows/a --yes")?,
        &["flows/a is cancelling", "holdfast jobs cancel flows/a", "--force"],
    )?;
    says(&shell.done("jobs show flows/a")?, &["(cancelling)"])?;
    says(&shell.done("jobs list flows")?, &["(cancelling)"])?;
    let detail = server.admin().get("/jobs/000000000000/flows/a")?;
    check_equal(&detail["cancelling"], &json!(true))?;

    assert_eq!(
        shell.done("jobs cancel flows/a --force --yes")?,
        "flows/a is cancelled\n"
    );
    caller.check_idle()
}

#[test]
fn a_parent_cancels_the_children_of_one_gather() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let claim = caller.start("flows/a")?;
    claim.add(&[child("ship.0"), child("mail.0")])?;

    claim.tell("parts", json!({ "cancel_children": ["ship"] }))?;

    check_equal(&caller.get("/jobs/kids/ship.0")?["state"], &json!("cancelled"))?;
    check_equal(&caller.get("/jobs/kids/mail.0")?["state"], &json!("queued"))
}

#[test]
fn the_command_line_says_how_a_failed_cleanup_continues_and_which_messages_a_replay_drops() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let claim = charged(&caller)?;
    for _ in 0..2 {
        shell.done("jobs send flows/a notes")?;
    }
    claim.tell(
        "wait",
        json!({ "any": [{ "name": "note", "for": "message", "of": "notes" }] }),
    )?;
    caller.done("POST /jobs/flows/a/cancel", &json!({}))?;
    claim.tell("fail", json!({ "class": "permanent" }))?;

    let cancelled = shell.done("jobs cancel flows/a --yes")?;
    ensure!(
        cancelled.contains("to continue: holdfast jobs replay flows/a"),
        "{cancelled}"
    );

    let replayed = shell.done("jobs replay flows/a --fresh --yes")?;
    ensure!(
        replayed.contains("dropped 1 step,") && replayed.contains("dropped 1 received message"),
        "{replayed}"
    );
    check_equal(&caller.claim("flows/a")?.job["cancelling"], &json!(true))
}
