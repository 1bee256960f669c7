//! What operators see of a workflow and do about it, on the command line.

use std::fs::{self, File};

use anyhow::{Result, ensure};
use harness::{Scratch, Server, Shell, eventually};
use serde_json::{Value, json};

use super::caller::{Caller, Claim, check_equal, child, says, step};

fn fail(job: &Claim<'_>, code: &str) -> Result<Value> {
    job.tell("fail", json!({ "class": "permanent", "code": code }))
}

/// Lets the only child of a new parent fail, and records that as a `workflow` does. Returns the parent, and the record's sequence.
fn with_failed_child<'a>(caller: &'a Caller<'_>, name: &str) -> Result<(Claim<'a>, Value)> {
    let parent = caller.start(&format!("flows/{name}"))?;
    parent.add(&[child(&format!("{name}.0"))])?;
    fail(&caller.claim(&format!("kids/{name}.0"))?, "no_address")?;
    let output = json!({ "count": 1, "code": "child_failed", "message": "" });
    let outcome = json!({ "name": name, "gather": true, "failed": "child_failed", "output": output });
    let sequence = parent.add(&[outcome])?["parts"][0]["sequence"].take();
    Ok((parent, sequence))
}

#[test]
fn no_bulk_replay_ships_what_a_parent_has_refunded() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let state = |job: &str| anyhow::Ok(caller.get(&format!("/jobs/{job}"))?["state"].take());
    let (refunded, seen) = with_failed_child(&caller, "refunded")?;
    refunded.add(&[json!({ "name": "refund", "output": null, "seen": seen })])?;
    fail(&refunded, "child_failed")?;
    fail(&with_failed_child(&caller, "stuck")?.0, "child_failed")?;
    // This handler may be in the middle of its refund.
    with_failed_child(&caller, "refunding")?;

    shell.done("jobs replay kids --code no_address --yes")?;
    let skipped = "skipped 2 jobs (2 whose parent no longer wants them)";
    eventually(|| {
        says(
            &shell.done("jobs quarantine kids")?,
            &["completed: 1 of 1 replayed", skipped],
        )
    })?;
    check_equal(&state("kids/stuck.0")?, &json!("queued"))?;

    let printed = shell.done("jobs replay kids --all --yes")?;
    says(&printed, &["for 0 jobs; skipped 2 ", "no longer wants them"])?;
    let printed = shell.done("jobs replay flows/refunded --children")?;
    says(&printed, &["replayed 0 child jobs\nskipped 1 child job whose"])?;
    let replay = "POST /jobs/kids/refunded.0/replay";
    caller.refused(
        replay,
        &json!({ "if_wanted": true }),
        "409 too_late",
        "no longer wants",
    )?;
    caller.refused(
        replay,
        &json!({ "if_wanted": true, "fresh": true }),
        "400 invalid",
        "if_wanted",
    )?;
    check_equal(&state("kids/refunded.0")?, &json!("quarantined"))?;

    shell.done("jobs replay kids/refunded.0 kids/refunding.0 --yes")?;
    check_equal(&state("kids/refunded.0")?, &json!("queued"))?;
    check_equal(&state("kids/refunding.0")?, &json!("queued"))
}

#[test]
fn a_corrected_payload_names_what_it_drops_unless_the_steps_are_kept() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let first = caller.start("flows/a")?;
    first.add(&[step("charge", 1), step("reserve", 2)])?;
    shell.done("jobs signal flows/a approved")?;
    fail(&first, "bad_postcode")?;
    says(
        &shell.done("jobs replay --help")?,
        &["drops a workflow's steps", "--keep-steps"],
    )?;
    shell.fails("jobs replay flows/a --keep-steps", 2, "needs --payload")?;

    assert_eq!(
        shell.done("jobs replay flows/a --payload 2 --keep-steps")?,
        "flows/a is queued\n"
    );
    let second = caller.claim("flows/a")?;
    check_equal(&second.job["digest"], &first.job["digest"])?;
    check_equal(
        &json!([second.job["payload"], second.job["parts"]]),
        &json!([2, 3]),
    )?;
    fail(&second, "bad_postcode")?;

    assert_eq!(
        shell.done("jobs replay flows/a --payload 3")?,
        "flows/a is queued\ndropped 2 steps, 1 signal and 0 child jobs: the workflow starts over\n"
    );
    Ok(())
}

#[test]
fn lists_show_each_wait_with_its_date_and_a_sleeper_is_no_backlog() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    ensure!(!shell.done("jobs list flows")?.contains("WAITING-FOR"));
    let job = caller.start("flows/a")?;
    let steps: Vec<_> = (0..25)
        .map(|number| step(&format!("pack-{number}"), number))
        .collect();
    job.add(&steps)?;
    let failure = json!({ "code": "no_truck", "message": "" });
    job.add(&[json!({ "name": "ship", "failed": "no_truck", "output": failure })])?;
    let any = json!([
        { "name": "rest", "for": "time", "seconds": 3_600 },
        { "name": "day-2", "for": "signal", "of": "approved", "seconds": 86_400 },
    ]);
    job.tell("wait", json!({ "any": any, "seen": 0 }))?;

    let waits = caller.get("/jobs/flows/a")?["waits"].take();
    let [rest, approved] = [0, 1].map(|at| waits[at]["until"].as_str().unwrap_or_default());
    let shown = shell.done("jobs show flows/a")?;
    says(
        &shown,
        &[
            "timer rest, since 2",
            rest,
            "signal approved (day-2), since 2",
            approved,
        ],
    )?;
    let is_failed =
        |line: &str| line.starts_with("ship ") && line.contains(" failed ") && line.ends_with("no_truck");
    ensure!(shown.lines().any(is_failed), "{shown}");
    let listed = format!("timer rest until {rest:.19}Z, signal approved (day-2) until {approved:.19}Z");
    for command in ["jobs list flows", "jobs list", "jobs list --id-contains a"] {
        says(&shell.done(command)?, &["WAITING-FOR", &listed])?;
    }

    let series = r#"holdfast_queue_oldest_due_message_age_seconds{tenant="000000000000",queue="flows"}"#;
    assert_eq!(server.metric(series)?, 0);
    Ok(())
}

#[test]
fn a_signal_of_one_mebibyte_passes_the_command_line_and_a_longer_one_is_refused() -> Result<()> {
    let server = Server::dev()?;
    let scratch = Scratch::new("signal")?;
    let caller = Caller::of(&server).with_queues()?;
    caller.start("flows/a")?;
    let path = scratch.path().join("signal.json");
    let send = |arguments: &str, bytes: usize| {
        fs::write(&path, format!("\"{}\"\n", "x".repeat(bytes - 2)))?;
        let mut command =
            Shell::of(&server).command(&format!("jobs signal flows/a {arguments} --output -"))?;
        let output = command.stdin(File::open(&path)?).output()?;
        anyhow::Ok((output.status.success(), String::from_utf8(output.stderr)?))
    };
    for arguments in ["by-key", "by-operator --tenant 000000000000"] {
        let (is_sent, said) = send(arguments, (1 << 20) + 1)?;
        ensure!(!is_sent && said.contains("1048576"), "{said}");
        let (is_sent, said) = send(arguments, 1 << 20)?;
        ensure!(is_sent, "{said}");
    }
    let parts = caller.get("/jobs/flows/a/parts")?["parts"].take();
    let lengths = json!([parts[0]["output_bytes"], parts[1]["output_bytes"]]);
    check_equal(&lengths, &json!([1 << 20, 1 << 20]))
}
