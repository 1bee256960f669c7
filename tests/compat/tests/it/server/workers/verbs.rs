//! The verbs for results, timeouts, limits and schedules.

use anyhow::{Context, Result, ensure};
use harness::Shell;
use serde_json::json;

use super::harness::{api, server, show, start};

#[test]
fn a_command_returns_its_output_to_a_waiting_submitter() -> Result<()> {
    let server = server()?;
    server.sqs().create_queue("bulk", json!({}))?;
    let shell = Shell::of(&server);
    let script = r#"case $HOLDFAST_JOB_KIND in
        hang) sleep 100;;
        flood) seq 500000;;
        text) echo "from $HOLDFAST_JOB_QUEUE";;
        *) echo "$HOLDFAST_JOB_METADATA";;
    esac"#;
    let mut work = shell.command("jobs work exports bulk --weight bulk=2 --output --timeout 3s -- sh -c")?;
    let _worker = start(work.arg(script), &server)?;

    let job = shell.json("jobs submit exports --metadata user=a=b --wait")?;
    ensure!(job["output"] == json!({ "user": "a=b" }), "{job}");
    ensure!(job["id"].as_str().map(str::len) == Some(32), "{job}");
    let large = json!({ "metadata": { "note": "x".repeat(200_000) } });
    api(&server).put("/jobs/exports/large", large)?;
    assert_eq!(
        shell.done("jobs wait exports/large")?,
        "exports/large is succeeded\n"
    );
    let (said, code) = shell.run("jobs work exports --weight bulk=2 -- true")?;
    ensure!(code == 2 && said.contains("weight of bulk"), "{said}");
    let said = shell.done("jobs submit bulk/b --kind text --wait 30s")?;
    assert_eq!(said, "bulk/b is succeeded\n\"from bulk\"\n");
    assert_eq!(shell.done("jobs wait bulk/b")?, said);
    ensure!(!shell.done("jobs show bulk/b")?.contains("from bulk"));
    ensure!(shell.done("jobs show bulk/b --output")?.contains("from bulk"));
    shell.done("jobs submit exports/h --kind hang --max-attempts 1")?;
    shell.fails("jobs wait exports/h", 1, "is quarantined")?;
    ensure!(
        shell
            .done("jobs timeline exports/h")?
            .contains("attempt 1  timeout")
    );
    shell.fails("jobs submit exports --kind flood --wait", 1, "invalid_output")
}

#[test]
fn a_job_is_submitted_with_its_options_shown_and_run_early() -> Result<()> {
    let server = server()?;
    let shell = Shell::of(&server);
    let options =
        "--timeout 10m --backoff 1m --backoff-factor 1.5 --backoff-max 1d --unique-key k --delay 30d";
    shell.done(&format!("jobs submit exports/a {options}"))?;
    let said = shell.done("jobs submit exports --unique-key k")?;
    ensure!(
        said.starts_with("exports/a already has this unique key"),
        "{said}"
    );
    shell.fails("jobs submit exports --backoff-factor 1000", 2, "factor")?;
    shell.fails("jobs wait exports/a --timeout 0s", 5, "is still")?;
    shell.fails("jobs run exports/missing --dry-run", 4, "")?;
    let claim = || api(&server).post("/claims/exports", json!({}));
    shell.done("jobs run exports/a --dry-run")?;
    ensure!(claim()?["jobs"] == json!([]));

    shell.done("jobs run exports/a")?;
    let progress = json!({ "done": 3, "total": 10, "text": "rows\u{1b}" });
    let heartbeat = json!({ "lease": claim()?["jobs"][0]["lease"], "progress": progress });
    api(&server).post("/jobs/exports/a/heartbeat", heartbeat)?;
    let shown = shell.done("jobs show exports/a")?;
    for line in [
        "timeout seconds  600",
        "60s to 86400s, factor 1.5",
        "progress         3 of 10 rows \n",
    ] {
        ensure!(shown.contains(line), "{shown}");
    }

    shell.done("jobs limits exports --concurrency 4 --concurrency-per-group 1")?;
    shell.done("jobs limits exports --clear --dry-run")?;
    assert_eq!(
        shell.done("jobs limits exports --rate 100/m --concurrency-per-group none")?,
        "concurrency            4\nconcurrency per group  none\nrate                   100/60s\n\
         rate per group         none\nquarantine             none\nrunning                1\n"
    );
    ensure!(shell.json("jobs limits exports --clear")?["concurrency"].is_null());
    Ok(())
}

#[test]
fn a_schedule_is_set_shown_paused_run_and_deleted() -> Result<()> {
    let server = server()?;
    let shell = Shell::of(&server);
    let set =
        "schedule set exports/yearly --cron @yearly --timezone Europe/Berlin --kind export --payload [7]";
    shell.done(&format!("{set} --dry-run"))?;
    assert_eq!(shell.done("schedule list exports")?, "exports has no schedules\n");
    shell.done(set)?;
    shell.done("schedule create exports/idle --every 1h --paused --overlap skip")?;
    shell.fails("schedule set exports/bad --cron often", 2, "cron")?;
    shell.fails(
        "schedule set exports/bad --cron @daily --timezone Mars",
        2,
        "timezone",
    )?;

    let shown = shell.done("schedule show exports/yearly --payload")?;
    ensure!(
        shown.contains("@yearly (Europe/Berlin)") && shown.contains("[7]"),
        "{shown}"
    );
    ensure!(shown.matches("-12-31T23:00:00").count() == 5, "{shown}");
    let list = shell.done("schedule list exports")?;
    ensure!(
        list.contains("every 1h") && list.contains("paused") && list.lines().count() == 3,
        "{list}"
    );
    assert_eq!(
        shell.done("schedule pause exports/yearly")?,
        "exports/yearly is paused\n"
    );
    ensure!(shell.done("schedule resume exports/yearly")?.contains("next: 2"));
    let job = shell.json("schedule run exports/yearly")?;
    ensure!(show(&server, "exports", job["id"].as_str().context("no id")?)?["kind"] == "export");

    shell.fails("schedule delete exports/yearly", 5, "--yes")?;
    assert_eq!(
        shell.done("schedule delete exports/yearly --yes")?,
        "deleted exports/yearly\n"
    );
    shell.fails("schedule show exports/yearly", 4, "holdfast schedule list")
}
