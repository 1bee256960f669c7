//! Reports about many jobs: the outcomes of actions, held groups, quarantine groups and filters.

use anyhow::{Context, Result};
use harness::{Server, Shell, eventually};
use serde_json::{Value, json};

use super::caller::{Caller, check_equal, says};

const ACCOUNT: &str = "000000000000";

fn column(list: &Value, field: &str) -> Value {
    let rows = list.as_array().into_iter().flatten();
    rows.map(|row| row[field].clone()).collect()
}

/// Runs a bulk action on named jobs, and checks `[done, requested, skipped_by_reason]` of its operation.
fn check_action(server: &Server, action: &str, jobs: &Value, expected: &Value) -> Result<()> {
    let request = json!({ "action": action, "jobs": jobs });
    let started = server
        .admin()
        .post(&format!("/tenants/{ACCOUNT}/job-actions"), request)?;
    let path = format!("/operations/{}", started["id"].as_str().context("an id")?);

    eventually(|| {
        let shown = server.admin().get(&path)?;
        check_equal(&shown["state"], &json!("completed"))?;
        check_equal(
            &json!([shown["done"], shown["requested"], shown["skipped_by_reason"]]),
            expected,
        )
    })
}

#[test]
fn a_bulk_action_reports_requested_cancels_and_the_reason_for_each_skip() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let sleep = |name: &str| json!({ "name": name, "for": "time", "seconds": 9_000 });
    let named = |id: &str| json!({ "queue": "flows", "id": id });
    caller.start("flows/hung")?;
    caller.start("flows/done")?.tell("succeed", json!({}))?;
    caller.start("flows/asleep")?.wait(sleep("first"), "waiting")?;

    let all = json!(["hung", "done", "asleep", "missing"].map(named));
    let reasons = json!({ "wrong_state": 1, "ended": 1, "workflow_waits": 1, "gone": 1 });
    check_action(&server, "run", &all, &json!([0, 0, reasons]))?;

    // The workflow goes on to another wait after the operator has seen it.
    let mut seen = named("asleep");
    seen["wait_id"] = caller.get("/jobs/flows/asleep")?["wait_id"].take();
    caller.done("POST /jobs/flows/asleep/run", &json!({}))?;
    caller.claim("flows/asleep")?.wait(sleep("second"), "waiting")?;
    check_action(
        &server,
        "cancel",
        &json!([seen, named("hung")]),
        &json!([0, 1, { "changed": 1 }]),
    )?;

    let shell = Shell::of(&server);
    says(
        &shell.done("jobs list flows")?,
        &["running (cancellation requested)"],
    )?;
    caller.start("flows/busy")?;
    let printed = shell.done("jobs cancel flows --id-contains busy --yes")?;
    says(
        &printed,
        &["completed for 0 jobs; cancellation requested for 1 job"],
    )
}

#[test]
fn quarantine_groups_have_pages_and_only_the_replayed_group_shows_the_replay() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    for (id, code) in [("a", "first"), ("b", "first"), ("c", "first"), ("d", "second")] {
        let failure = json!({ "class": "permanent", "code": code });
        caller.start(&format!("flows/{id}"))?.tell("fail", failure)?;
    }
    // The replay stays running, because nobody finishes its canary.
    let replay = caller.done(
        "POST /quarantine/flows/replay",
        &json!({ "code": "first", "canary": 1 }),
    )?;

    let first = server.admin().get("/quarantine?max=1")?;
    assert_eq!(first["groups"][0]["replaying"]["started"], replay["started"]);

    let next = first["next"].as_str().context("a next page")?;
    let second = server.admin().get(&format!("/quarantine?max=1&after={next}"))?;
    assert_eq!(column(&second["groups"], "error_code"), json!(["second"]));
    assert_eq!(second["groups"][0]["replaying"], Value::Null);
    assert_eq!(second["groups"][0]["is_behind_replay"], true);
    assert_eq!(second["next"], Value::Null);
    Ok(())
}

#[test]
fn held_groups_are_listed_with_their_reason_and_their_waiting_jobs() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let submit =
        |id: &str, group: &str| caller.done(&format!("PUT /jobs/flows/{id}"), &json!({ "group": group }));
    caller.done(
        "PUT /limits/flows",
        &json!({ "rate_per_group": { "jobs": 1, "per_seconds": 3_600 } }),
    )?;

    submit("a-1", "acme")?;
    caller
        .claim("flows/a-1")?
        .tell("snooze", json!({ "seconds": 9_000, "group": true }))?;
    submit("b-1", "bolt")?;
    caller.claim("flows/b-1")?;
    submit("a-2", "acme")?;
    submit("b-2", "bolt")?;

    let held = caller.get("/limits/flows/groups")?;
    assert_eq!(column(&held["groups"], "reason"), json!(["hold", "rate"]));
    assert_eq!(column(&held["groups"], "waiting"), json!([2, 1]));

    for (id, reason) in [("a-2", "group_held"), ("b-2", "limit")] {
        assert_eq!(
            caller.get(&format!("/jobs/flows/{id}"))?["wait"]["reason"],
            reason
        );

        let rows = server.admin().get(&format!("/jobs?wait={reason}"))?;
        assert_eq!(column(&rows["jobs"], "id"), json!([id]));
    }

    let first = caller.get("/limits/flows/groups?max=1")?;
    assert_eq!(first["total"], 2);
    let next = first["next"].as_str().context("a next page")?;
    let printed = Shell::of(&server).done(&format!("jobs limits flows --after {next}"))?;
    says(&printed, &["bolt", "its rate", "total: 2 held groups"])
}

#[test]
fn jobs_are_selected_by_their_schedule_and_their_unread_messages() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);

    let claim = caller.start("flows/deaf")?;
    caller.done("POST /jobs/flows/deaf/inbox/chat", &json!({ "output": 1 }))?;
    claim.tell("succeed", json!({ "output": [7] }))?;
    for name in ["sales", "eu-sales"] {
        caller.done(
            &format!("PUT /schedules/flows/{name}"),
            &json!({ "cron": "@yearly" }),
        )?;
        caller.done(
            &format!("POST /schedules/flows/{name}/run"),
            &json!({ "id": format!("{name}-1") }),
        )?;
    }

    let listed = shell.json("jobs list flows --schedule sales")?;
    assert_eq!(column(&listed["jobs"], "id"), json!(["sales-1"]));
    assert_eq!(
        server.admin().get("/job-matches?action=cancel&schedule=sales")?["count"],
        1
    );

    let finding = server.admin().wait_for_finding("messages_removed")?;
    let remedy = finding["remedy"]
        .as_str()
        .and_then(|remedy| remedy.strip_prefix("holdfast "));
    let printed = shell.done(remedy.context("a remedy")?)?;
    says(&printed, &["holdfast jobs show flows/deaf", "--payload"])?;

    let job = server
        .admin()
        .get(&format!("/jobs/{ACCOUNT}/flows/deaf?output=true"))?;
    check_equal(&json!([job["output"], job["revealed"]]), &json!(["[7]", null]))
}
