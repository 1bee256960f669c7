//! What lists and pages say of a job: why it waits, and where and why it has failed.

use anyhow::{Context, Result, ensure};
use harness::{Server, Shell, eventually};
use serde_json::{Value, json};

use super::caller::{Caller, check_equal, child, step};

/// Returns the line of a table that begins with this cell, with single blanks between its cells.
fn row(table: &str, first: &str) -> Result<String> {
    let mut rows = table
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>());
    let found = rows.find(|cells| cells.first() == Some(&first));
    Ok(found
        .with_context(|| format!("no row {first} in {table}"))?
        .join(" "))
}

fn ids(shell: &Shell, options: &str) -> Result<Value> {
    let page = shell.json(&format!("jobs list {options}"))?;
    let jobs = page["jobs"].as_array().context("a list of jobs")?;
    let mut ids: Vec<_> = jobs.iter().filter_map(|job| job["id"].as_str()).collect();
    ids.sort_unstable();
    Ok(json!(ids))
}

#[test]
fn lists_say_why_each_job_waits_and_select_by_it() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let retry = json!({ "class": "transient", "code": "Down", "retry_after_seconds": 9_000 });
    caller.start("flows/retry")?.tell("fail", retry)?;
    caller
        .start("flows/snoozed")?
        .tell("snooze", json!({ "seconds": 9_000 }))?;
    let wait = |name: &str, target: &str| json!({ "name": name, "for": target, "seconds": 9_000 });
    caller
        .start("flows/sleep")?
        .wait(wait("trial", "time"), "waiting")?;
    caller
        .start("flows/signal")?
        .wait(wait("approved", "signal"), "waiting")?;
    let parent = caller.start("flows/children")?;
    parent.add(&[child("resize.0"), child("resize.1")])?;
    parent.wait(wait("resize", "children"), "waiting")?;
    caller.done("PUT /jobs/flows/scheduled", &json!({ "delay_seconds": 9_000 }))?;
    caller.done("PUT /jobs/flows/unsupported", &json!({ "kind": "send_invoce" }))?;
    caller
        .claim("flows/unsupported")?
        .tell("fail", json!({ "class": "unsupported" }))?;

    let of_queue = shell.done("jobs list flows")?;
    let of_all = shell.done("jobs list")?;
    for (id, words) in [
        ("retry", "retry in 2h"),
        ("snoozed", "snooze ends in 2h"),
        ("sleep", "sleep trial ends in 2h"),
        ("signal", "signal approved"),
        ("children", "children of resize"),
        ("scheduled", "scheduled in 2h"),
        ("unsupported", "a worker for send_invoce"),
    ] {
        ensure!(row(&of_queue, id)?.contains(words), "{of_queue}");
        ensure!(row(&of_all, &format!("flows/{id}"))?.contains(words), "{of_all}");
        check_equal(&ids(&shell, &format!("--waiting-for {id}"))?, &json!([id]))?;
    }
    ensure!(of_all.contains("2 children of resize"), "{of_all}");
    ensure!(shell.done("jobs show flows/retry")?.contains("retry in 2h"));
    check_equal(
        &ids(&shell, "flows --waiting-for suspended")?,
        &json!(["children", "signal", "sleep"]),
    )?;
    check_equal(&ids(&shell, "--waiting-for retry --code Other")?, &json!([]))?;

    shell.done("jobs run flows --waiting-for scheduled --yes")?;
    check_equal(&ids(&shell, "flows --state queued")?, &json!(["scheduled"]))?;
    check_equal(&ids(&shell, "--waiting-for scheduled")?, &json!([]))?;
    // The replay of a whole queue knows nothing of waits, and must not drop the option.
    shell.fails(
        "jobs replay flows --waiting-for retry --max 1 --yes",
        2,
        "--waiting-for",
    )
}

#[test]
fn a_due_job_names_the_limit_or_the_pause_that_keeps_it_back() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    caller.done("PUT /limits/flows", &json!({ "concurrency": 1 }))?;
    caller.start("flows/first")?;
    for job in ["flows/second", "kids/third"] {
        caller.done(&format!("PUT /jobs/{job}"), &json!({}))?;
    }
    check_equal(&ids(&shell, "--waiting-for paused")?, &json!([]))?;
    shell.done("queue pause kids")?;
    check_equal(&ids(&shell, "--waiting-for limit")?, &json!(["second"]))?;
    check_equal(&ids(&shell, "--waiting-for paused")?, &json!(["third"]))?;
    eventually(|| {
        let job = server.admin().get("/jobs/000000000000/flows/second")?;
        check_equal(&job["wait"], &json!({ "reason": "limit" }))
    })?;
    shell.fails(
        "jobs cancel --waiting-for limit --yes",
        2,
        "between the count and the action",
    )
}

#[test]
fn a_list_has_the_first_waits_of_a_job_and_its_page_has_all() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let timer =
        |number: u32| json!({ "name": format!("t{number}"), "for": "time", "seconds": 9_000 + number });
    let any: Vec<_> = (0..40).map(timer).collect();
    caller
        .start("flows/a")?
        .tell("wait", json!({ "any": any, "seen": 0 }))?;
    let count = |job: &Value| job["waits"].as_array().map(Vec::len);
    for page in [caller.get("/jobs/flows")?, server.admin().get("/jobs")?] {
        let job = &page["jobs"][0];
        ensure!(
            count(job) == Some(3) && job["waits_total"] == 40 && job["wait"]["others"] == 39,
            "{job}"
        );
    }
    ensure!(count(&caller.get("/jobs/flows/a")?) == Some(40));
    ensure!(Shell::of(&server).done("jobs list")?.contains("and 37 more"));
    Ok(())
}

#[test]
fn a_failure_shows_its_step_and_a_child_its_own_error() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let failure = |code: &str, step: &str| json!({ "class": "transient", "code": code, "failed_step": step, "max_attempts": 1 });
    let parent = caller.start("flows/a")?;
    parent.add(&[step("list", 1), child("resize.0")])?;
    caller
        .claim("kids/resize.0")?
        .tell("fail", failure("ValueError", "crop"))?;
    parent.refused(
        "fail",
        failure("Declined", "no name"),
        "400 invalid",
        "failed_step",
    )?;
    parent.tell("fail", failure("Declined", "charge"))?;

    let shown = shell.done("jobs show flows/a")?;
    let charge = row(&shown, "charge")?;
    ensure!(
        charge.starts_with("charge step failed ~") && charge.ends_with(" - Declined"),
        "{shown}"
    );
    ensure!(
        row(&shown, "resize.0")?.ends_with(" ValueError in crop"),
        "{shown}"
    );
    ensure!(row(&shell.done("jobs list")?, "flows/a")?.contains(" Declined in charge "));
    let parts = caller.get("/jobs/flows/a/parts?type=child")?;
    check_equal(&parts["parts"][0]["error"]["code"], &json!("max_attempts"))?;

    shell.done("jobs replay flows/a")?;
    caller
        .claim("flows/a")?
        .tell("fail", json!({ "class": "permanent" }))?;
    ensure!(caller.get("/jobs/flows/a")?.get("failed_step").is_none());
    Ok(())
}
