//! `holdfast jobs work`, and the example program of the guide.

use std::fs;
use std::io::Read;
use std::process::{Command, Stdio};
use std::thread;

use anyhow::{Context, Result, ensure};
use harness::{
    Process, Scratch, Server, holdfast, interrupt, repository, run_to_end, wait_for, wait_for_end,
};
use serde_json::json;

use super::harness::{LIMIT, api, events, run, server, show, start, submit, wait_for_state};
use crate::fixtures::gateway::{Fault, Gateway, PAGES};

fn work(options: &[&str], script: &str) -> Result<Command> {
    let mut command = holdfast()?;
    command
        .args(["jobs", "work", "exports"])
        .args(options)
        .args(["--", "sh", "-c", script]);
    Ok(command)
}

#[test]
fn the_exit_code_decides_the_outcome() -> Result<()> {
    let server = server()?;
    // The last one is larger than a pipe, and its command does not read it.
    for (id, payload) in [
        ("good", json!({ "a": 1 })),
        ("bad", json!(0)),
        ("flaky", json!(0)),
        ("killed", json!(0)),
        ("large", json!("x".repeat(200_000))),
    ] {
        submit(&server, id, payload)?;
    }
    server.sqs().call(
        "SendMessage",
        json!({ "QueueUrl": "exports", "MessageBody": "plain text" }),
    )?;
    let script = r#"case $HOLDFAST_JOB_ID in
        bad) seq 30000 >&2; echo 'no such report' >&2; exit 65;;
        flaky) exit 3;;
        killed) kill -9 $$;;
        large) sleep 100 & ;;
        *) echo "$HOLDFAST_JOB_KEY $HOLDFAST_JOB_ATTEMPT $HOLDFAST_JOB_KIND $HOLDFAST_JOB_PAYLOAD_VERSION $(cat)";;
    esac"#;
    let options = [
        "--until-empty",
        "--concurrency=3",
        "--endpoint",
        &server.control_url(),
    ];
    let output = run_to_end(&mut work(&options, script)?, LIMIT)?;
    let out = String::from_utf8(output.stdout)?;
    let err = String::from_utf8(output.stderr)?;
    ensure!(output.status.success() && err.contains("no such report"), "{err}");
    ensure!(
        out.contains("exports/good 1 export 1 {\"a\":1}\n") && out.contains("plain text"),
        "{out}"
    );
    for id in ["good", "large"] {
        ensure!(show(&server, "exports", id)?["state"] == "succeeded");
    }
    for (id, class, code, message) in [
        ("bad", "permanent", "exit_65", "no such report"),
        ("flaky", "transient", "exit_3", ""),
        ("killed", "transient", "signal_9", ""),
    ] {
        ensure!(
            show(&server, "exports", id)?["error"]
                == json!({ "class": class, "code": code, "message": message })
        );
    }
    Ok(())
}

#[test]
fn a_command_gets_the_group_and_the_times_of_its_job() -> Result<()> {
    let server = server()?;
    let job = json!({
        "kind": "export",
        "payload": 0,
        "group": "acme",
        "run_at": "2020-05-17T12:00:00.250Z",
        "expires_seconds": 3_600,
    });
    server.rest().put("/jobs/exports/timed", job)?;
    submit(&server, "plain", json!(0))?;

    let script =
        "echo $HOLDFAST_JOB_GROUP,$HOLDFAST_JOB_CREATED,$HOLDFAST_JOB_RUN_AT,$HOLDFAST_JOB_EXPIRES_AT";
    let options = ["--until-empty", "--endpoint", &server.sqs_url()];
    let output = run_to_end(&mut work(&options, script)?, LIMIT)?;
    let printed = String::from_utf8(output.stdout)?;

    for id in ["timed", "plain"] {
        let job = show(&server, "exports", id)?;
        let fields = ["group", "created", "run_at", "expires_at"];
        let line = fields
            .map(|field| job[field].as_str().unwrap_or_default())
            .join(",");
        ensure!(
            printed.lines().any(|printed| printed == line),
            "{line} in {printed}"
        );
    }
    Ok(())
}

#[test]
fn a_missing_command_stops_the_worker_and_costs_no_attempt() -> Result<()> {
    let server = server()?;
    submit(&server, "a", json!(0))?;
    let arguments = [
        "jobs",
        "work",
        "exports",
        "--endpoint",
        &server.sqs_url(),
        "--",
        "./missing",
    ];
    let output = run_to_end(holdfast()?.args(arguments), LIMIT)?;
    ensure!(output.status.code() == Some(1));
    ensure!(String::from_utf8(output.stderr)?.contains("cannot run ./missing"));
    ensure!(show(&server, "exports", "a")?["attempt"] == 0);
    Ok(())
}

#[test]
fn a_proxys_page_is_an_outage_for_heartbeats_and_reports() -> Result<()> {
    let server = server()?;
    let scratch = Scratch::new("work")?;
    let gateway = Gateway::start(&server)?;
    let script = "touch started; until [ -e go ]; do sleep 0.02; done";
    let mut command = work(&["--lease=10m", "--endpoint", &gateway.url], script)?;
    let _worker = start(command.current_dir(scratch.path()), &server)?;
    submit(&server, "a", json!(0))?;
    wait_for("the command", LIMIT, || {
        Ok(scratch.path().join("started").exists().then_some(()))
    })?;
    let show_pages = || {
        for page in PAGES {
            gateway.set(page);
            gateway.wait_for_failures(1)?;
        }
        gateway.set(Fault::None);
        anyhow::Ok(())
    };
    gateway.set(PAGES[0]);
    fs::write(scratch.path().join("go"), "")?;
    show_pages()?;
    ensure!(wait_for_state(&server, "exports", "a", "succeeded")?["attempt"] == 1);

    // The claim that is waiting ends with this job, so the pages meet its first heartbeat.
    gateway.set(PAGES[0]);
    submit(&server, "b", json!(0))?;
    show_pages()?;
    ensure!(wait_for_state(&server, "exports", "b", "succeeded")?["attempt"] == 1);
    Ok(())
}

#[test]
fn a_claim_that_arrives_after_its_lease_starts_no_command() -> Result<()> {
    let server = server()?;
    let scratch = Scratch::new("work")?;
    submit(&server, "a", json!(0))?;
    let gateway = Gateway::start(&server)?;
    gateway.set(Fault::Delay);
    let mut command = work(
        &["--lease=3s", "--endpoint", &gateway.url],
        "touch $HOLDFAST_JOB_ID",
    )?;
    let _worker = start(command.current_dir(scratch.path()), &server)?;
    wait_for("the claim", LIMIT, || {
        Ok((show(&server, "exports", "a")?["attempt"] == 1).then_some(()))
    })?;
    let claim = json!({ "wait_seconds": 20, "lease_seconds": 600 });
    ensure!(api(&server).post("/claims/exports", claim)?["jobs"][0]["id"] == "a");
    gateway.set(Fault::None);
    submit(&server, "b", json!(0))?;
    wait_for_state(&server, "exports", "b", "succeeded")?;
    ensure!(!scratch.path().join("a").exists());
    Ok(())
}

/// Runs a job whose command and child ignore SIGTERM, and checks that `event` ends both.
fn check_group_ends(event: impl FnOnce(&Server, &mut Process) -> Result<()>) -> Result<(Server, Process)> {
    let server = server()?;
    let scratch = Scratch::new("work")?;
    submit(&server, "a", json!(0))?;
    ensure!(
        Command::new("mkfifo")
            .arg(scratch.path().join("alive"))
            .status()?
            .success()
    );
    let alive = scratch.path().join("alive");
    // It sees the end of the pipe only when every process of the command has ended.
    let reader = thread::spawn(move || fs::read(alive));
    let mut command = work(
        &["--lease=3s", "--grace=0s"],
        "trap '' TERM; exec > alive; sleep 100 & touch started; wait",
    )?;
    let mut worker = start(command.current_dir(scratch.path()), &server)?;
    wait_for("the command", LIMIT, || {
        Ok(scratch.path().join("started").exists().then_some(()))
    })?;
    event(&server, &mut worker)?;
    wait_for("the group to end", LIMIT, || {
        Ok(reader.is_finished().then_some(()))
    })?;
    reader.join().expect("reading does not panic")?;
    Ok((server, worker))
}

#[test]
fn a_cancel_ends_the_process_group() -> Result<()> {
    let (server, _worker) =
        check_group_ends(|server, _| api(server).post("/jobs/exports/a/cancel", json!({})).map(drop))?;
    wait_for_state(&server, "exports", "a", "cancelled").map(drop)
}

#[test]
fn a_lost_lease_ends_the_process_group() -> Result<()> {
    check_group_ends(|server, _| {
        api(server)
            .post("/jobs/exports/a/cancel", json!({ "force": true }))
            .map(drop)
    })
    .map(drop)
}

#[test]
fn a_silent_server_ends_the_process_group() -> Result<()> {
    check_group_ends(|server, _| server.suspend())?.0.resume()
}

#[test]
fn a_killed_worker_ends_the_process_group() -> Result<()> {
    check_group_ends(|_, worker| Ok(worker.kill()?)).map(drop)
}

#[test]
fn a_stop_returns_an_unfinished_job_without_using_an_attempt() -> Result<()> {
    let (server, mut worker) = check_group_ends(|_, worker| interrupt(worker))?;
    ensure!(wait_for_end(&mut worker, LIMIT)?.success());
    let job = show(&server, "exports", "a")?;
    ensure!(
        job["attempt"] == 0 && events(&job).ends_with(&["snoozed"]),
        "{job}"
    );
    Ok(())
}

#[test]
fn a_stop_lets_a_running_job_finish_and_claims_no_other() -> Result<()> {
    let server = server()?;
    let scratch = Scratch::new("work")?;
    submit(&server, "a", json!(0))?;
    submit(&server, "b", json!(0))?;
    let mut command = work(&[], "kill -TERM $PPID; until [ -e go ]; do sleep 0.05; done")?;
    let mut worker = start(
        command.current_dir(scratch.path()).stderr(Stdio::piped()),
        &server,
    )?;
    let mut said = [0; 8];
    worker.stderr.as_mut().context("no pipe")?.read_exact(&mut said)?;
    ensure!(&said == b"stopping");
    fs::write(scratch.path().join("go"), "")?;
    ensure!(wait_for_end(&mut worker, LIMIT)?.success());
    ensure!(show(&server, "exports", "a")?["state"] == "succeeded");
    ensure!(!events(&show(&server, "exports", "b")?).contains(&"delivered"));
    Ok(())
}

#[test]
fn the_example_writes_a_report() -> Result<()> {
    let server = server()?;
    let scratch = Scratch::new("example")?;
    let mut command = Command::new(env!("CARGO_BIN_EXE_export-worker"));
    let mut worker = start(command.current_dir(scratch.path()), &server)?;
    submit(&server, "export-42", json!({ "report": "sales" }))?;
    submit(&server, "export-43", json!({ "report": "unknown" }))?;
    let job = wait_for_state(&server, "exports", "export-42", "succeeded")?;
    ensure!(job["result"]["key"] == "reports/export-42.csv");
    ensure!(fs::read_to_string(scratch.path().join("reports/export-42.csv"))?.starts_with("month,total"));
    let job = wait_for_state(&server, "exports", "export-43", "quarantined")?;
    ensure!(job["error"]["code"] == "unknown_report_kind");
    interrupt(&worker)?;
    ensure!(wait_for_end(&mut worker, LIMIT)?.success());
    Ok(())
}

#[test]
fn the_rust_snippets_of_the_readme_are_code_that_tests_run() -> Result<()> {
    let read = |path: &str| fs::read_to_string(repository().join(path));
    let squeezed = |text: &str| text.split_whitespace().collect::<String>();
    let tested = [
        read("crates/holdfast-worker/examples/export.rs")?,
        read("crates/holdfast-worker/tests/it/main.rs")?,
        read("crates/holdfast-worker/tests/it/tenants.rs")?,
        read("crates/holdfast-worker/tests/it/workflow_guide.rs")?,
        read("tests/compat/tests/it/server/workers/ledgers.rs")?,
        read("tests/compat/tests/it/server/workers/queue_control.rs")?,
        read("tests/compat/tests/it/server/workers/results.rs")?,
        read("tests/compat/tests/it/server/workers/tasks.rs")?,
    ];
    let tested = squeezed(&tested.concat());
    let readme = read("crates/holdfast-worker/README.md")?;
    let blocks: Vec<_> = readme.split("\n```rust").skip(1).collect();
    ensure!(!blocks.is_empty());
    for block in blocks {
        let code = block
            .split_once('\n')
            .and_then(|(_, rest)| rest.split_once("```"));
        let (code, _) = code.context("an unclosed block")?;
        ensure!(tested.contains(&squeezed(code)), "no test runs this:\n{code}");
    }
    Ok(())
}

#[test]
fn a_command_gets_its_queues_declines_jobs_and_keeps_its_digits() -> Result<()> {
    let server = Server::dev()?;
    server
        .sqs()
        .create_queue("exports", json!({ "VisibilityTimeout": "77" }))?;
    for id in ["newer", "later", "digits", "checksum"] {
        submit(&server, id, json!(0))?;
    }
    let script = r#"case $HOLDFAST_JOB_ID in
        newer) exit 69;;
        later) exit 75;;
        digits) printf %s '[ 123456789012345678901234, "a \" b\\", 0.10 ]';;
        checksum) echo 12e4567;;
    esac"#;
    let line = "jobs work --queues=new.fifo,exports --create-queues --until-empty --output \
        --unsupported-exit-code=69 --snooze-exit-code=75 --snooze=1h -- sh -c";
    ensure!(run(holdfast()?.args(line.split(' ')).arg(script), &server)?.success());
    api(&server).get("/jobs/new.fifo")?;
    for (id, says) in [
        ("newer", r#""class":"unsupported""#),
        ("later", r#""seconds":3600"#),
        ("digits", r#""output":[123456789012345678901234,"a \" b\\",0.10]"#),
        ("checksum", r#""output":"12e4567""#),
    ] {
        let path = format!("/jobs/exports/{id}?output=true");
        let reply = server.connect()?.request("GET", &path, &[], &[])?;
        ensure!(reply.text().contains(says), "{}", reply.text());
    }
    for wrong in [
        "--max-attempts=0",
        "--queues=exports",
        "--snooze-exit-code=65",
        "--snooze-exit-code=3 --snooze=8d",
        "--snooze-exit-code=3 --unsupported-exit-code=3",
    ] {
        let mut command = work(&wrong.split(' ').collect::<Vec<_>>(), "true")?;
        ensure!(run(&mut command, &server)?.code() == Some(2), "{wrong}");
    }
    Ok(())
}

#[test]
fn sigterm_for_the_worker_and_its_command_costs_no_attempt() -> Result<()> {
    let server = server()?;
    let scratch = Scratch::new("work")?;
    submit(&server, "a", json!(0))?;
    let script = r#"kill $PPID; until [ -e "$HOLDFAST_JOB_STOPPING_FILE" ]; do sleep 0.02; done; kill $$"#;
    let mut command = work(&["--grace=1h"], script)?;
    ensure!(run(command.env("TMPDIR", scratch.path()), &server)?.success());
    ensure!(show(&server, "exports", "a")?["attempt"] == 0);
    ensure!(fs::read_dir(scratch.path())?.count() == 0);
    Ok(())
}
