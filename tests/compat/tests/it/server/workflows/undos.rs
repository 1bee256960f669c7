//! The undos of a job, as the API, the command line and the findings show them.

use std::time::Duration;

use anyhow::Result;
use harness::{Server, Shell};
use serde_json::json;

use super::caller::{Caller, Claim, check_equal, says, step};

/// Starts a job, and records its marked step `charge`.
fn charged<'a>(caller: &'a Caller<'_>, job: &str) -> Result<Claim<'a>> {
    let claim = caller.start(job)?;
    let response = claim.tell("parts", json!({ "mark": ["charge"] }))?;
    check_equal(&response["marked"], &json!(["charge"]))?;
    claim.add(&[step("charge", 1)])?;
    Ok(claim)
}

#[test]
fn a_cancel_names_the_undos_that_it_waits_for_and_becomes_a_finding() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    charged(&caller, "flows/a")?.tell("fail", json!({ "class": "permanent" }))?;

    let fresh = json!({ "fresh": true });
    caller.refused(
        "POST /jobs/flows/a/replay",
        &fresh,
        "409 undos_due",
        "Cancel the job first",
    )?;
    says(
        &shell.done("jobs cancel flows/a --yes")?,
        &["is cancelling", "the undo of charge", "--force"],
    )?;
    says(
        &shell.done("jobs show flows/a")?,
        &["queued (cancelling)", "undos due"],
    )?;

    server.advance(Duration::from_hours(2))?;
    let finding = server.admin().wait_for_finding("long_cancel")?;
    check_equal(&finding["jobs"], &json!(["a"]))?;

    let claim = caller.claim("flows/a")?;
    check_equal(
        &json!([claim.job["cancelling"], claim.job["undos"]]),
        &json!([true, ["charge"]]),
    )?;
    claim.add(&[step("undo:charge", 1)])?;
    let ended = claim.tell("fail", json!({ "class": "permanent", "code": "cancelled" }))?;
    check_equal(&ended["state"], &json!("cancelled"))
}

#[test]
fn force_and_discard_say_which_undos_they_skip_and_a_cancel_says_if_there_are_none() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);

    for (job, command) in [("flows/a", "cancel --force"), ("flows/b", "discard")] {
        charged(&caller, job)?;
        says(
            &shell.done(&format!("jobs {command} {job} --yes"))?,
            &["skipped the undo of charge"],
        )?;
        check_equal(
            &caller.get(&format!("/jobs/{job}"))?["skipped_undos"],
            &json!(["charge"]),
        )?;
    }

    caller.start("flows/c")?.add(&[step("charge", 1)])?;
    says(&shell.done("jobs cancel flows/c --yes")?, &["nothing to undo"])
}

#[test]
fn a_bulk_cancel_runs_the_undos_of_quarantined_jobs_only_if_it_names_that_state() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    charged(&caller, "flows/a")?.tell("fail", json!({ "class": "permanent" }))?;
    caller.done("PUT /jobs/flows/b", &json!({}))?;

    for (filter, state) in [("--all", "quarantined"), ("--state quarantined", "queued")] {
        shell.done(&format!("jobs cancel flows {filter} --yes"))?;
        check_equal(&caller.get("/jobs/flows/a")?["state"], &json!(state))?;
    }
    Ok(())
}

#[test]
fn the_undos_of_a_quarantined_job_run_although_another_job_has_taken_its_unique_key() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let submit = |id: &str| {
        caller.done(
            &format!("PUT /jobs/flows/{id}"),
            &json!({ "payload": 1, "unique_key": "order-7", "unique_until": "failed" }),
        )
    };
    submit("a")?;
    let claim = caller.claim("flows/a")?;
    claim.tell("parts", json!({ "mark": ["charge"] }))?;
    claim.tell("fail", json!({ "class": "permanent" }))?;
    submit("b")?;
    caller.claim("flows/b")?;

    caller.done("POST /jobs/flows/a/cancel", &json!({}))?;
    check_equal(&caller.claim("flows/a")?.job["cancelling"], &json!(true))?;
    check_equal(&submit("c")?["id"], &json!("b"))
}
