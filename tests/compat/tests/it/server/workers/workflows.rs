//! Workflows in the Rust library and on the command line. What all libraries share is in `tests/contract`.

use std::future::pending;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::Shell;
use holdfast_worker::rusqlite::{Connection, Transaction};
use holdfast_worker::{Child, Event, Handler, Job, JobError, NewJob, SqliteLedger, Steps, Worker};
use serde_json::{Value, json};
use tokio::task::yield_now;
use tokio::time::timeout;

use super::harness::{LIMIT, api, client, drain, run, server, show};

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn a_client_signals_a_workflow_reads_its_parts_and_replays_it_afresh() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let outcomes = Arc::new(Mutex::new(Vec::new()));
    let runs = Arc::new(Mutex::new(0));
    let worker = || {
        let outcomes = Arc::clone(&outcomes);
        let runs = Arc::clone(&runs);
        let order = Handler::workflow(async move |job: Job<()>, _| {
            let steps = job.steps();
            let count = async |_: &str| {
                let mut runs = runs.lock().expect("no step panics");
                *runs += 1;
                Ok(u128::MAX - *runs)
            };
            let number = steps.run("count", count).await?;
            let child = Child::in_queue("created", NewJob::new("echo", &7)?);
            let echoed: Vec<u8> = steps.gather("echo", [child], None).await?;
            if steps.signal("approved", HOUR).await? {
                Ok((number.to_string(), echoed))
            } else {
                Err(JobError::permanent("declined", ""))
            }
        });
        let worker = Worker::new(client.clone(), "exports").create_queues();
        worker.handle("order", 1..=1, order).observe(move |event| {
            if let Event::Finished(_, outcome) = event {
                outcomes.lock().expect("no observer panics").push(outcome.name());
            }
        })
    };
    let run_until_the_signal = async || {
        drain(worker()).await?;
        let echo = Handler::with_output(async |job: Job<u8>, _| Ok(job.payload));
        drain(Worker::new(client.clone(), "created").handle("echo", 1..=1, echo)).await?;
        drain(worker()).await
    };

    let order = client.submit_job("exports", &NewJob::new("order", &())?).await?;
    run_until_the_signal().await?;
    let job = order.get().await?;
    ensure!(
        job.waiting_for
            .is_some_and(|wait| wait.what == "signal" && wait.name == "approved")
    );
    ensure!(job.parts == 3 && job.children.is_some_and(|children| children.succeeded == 1));
    ensure!(order.signal("approved", &false).await? && !order.signal("approved", &false).await?);
    assert_eq!(
        order.signal("approved", &true).await.unwrap_err().code(),
        "job_conflict"
    );
    assert_eq!(order.signal("a/b", &true).await.unwrap_err().code(), "setup");
    drain(worker()).await?;
    assert_eq!(*outcomes.lock().unwrap(), ["waiting", "waiting", "quarantined"]);

    let parts = order.parts_with_outputs().await?;
    ensure!(
        parts
            .iter()
            .map(|part| &part.name)
            .eq(["count", "echo", "echo.0", "approved"]),
        "{parts:?}"
    );
    assert_eq!(parts[0].output::<u128>()?, u128::MAX - 1);
    assert_eq!(order.parts().await?[0].output::<Option<u128>>()?, None);
    let child = client.job("created", parts[2].id.as_deref().unwrap_or_default());
    ensure!(
        child
            .get()
            .await?
            .parent
            .is_some_and(|parent| parent.id == order.id())
    );

    order.replay_fresh().await?;
    order.signal("approved", &true).await?;
    run_until_the_signal().await?;
    let output: (String, Vec<u8>) = order.result(LIMIT).await?;
    assert_eq!(output, ((u128::MAX - 2).to_string(), vec![7]));
    Ok(())
}

async fn misuse_a_wait(job: Job<String>, cx: Steps<SqliteLedger>) -> Result<(), JobError> {
    let steps = job.steps();
    match job.payload.as_str() {
        "swallowed" => drop(steps.sleep("rest", HOUR).await),
        "dropped" => {
            // A wait that the handler no longer polls ends no lease, so the transaction may begin.
            let mut rest = pin!(steps.sleep("rest", HOUR));
            tokio::select! {
                biased;
                _ = &mut rest => {}
                () = async { for _ in 0..40 { yield_now().await } } => {}
            }
        }
        "late" => {
            return cx
                .transaction(|_| Ok(()))
                .await
                .and(steps.sleep("rest", HOUR).await);
        }
        _ => {
            let spawned = async move { job.steps().run("spawned", async |key| Ok(key.len())).await };
            tokio::spawn(spawned).await??;
            return Ok(());
        }
    }
    cx.transaction(|_| Err(JobError::permanent("too_early", "")))
        .await
}

#[tokio::test]
async fn no_ledger_records_a_workflow_that_waits() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let ids = ["swallowed", "dropped", "late", "spawned"];
    for id in ids {
        client
            .submit_job("exports", &NewJob::new("flow", &id)?.id(id))
            .await?;
    }
    let ledger = SqliteLedger::new(Connection::open_in_memory()?)?;
    let worker = Worker::with_ledger(client, "exports", ledger).workflow("flow", 1..=1, misuse_a_wait);
    timeout(LIMIT, worker.until_empty().run_until(pending::<()>())).await??;
    let mut found = Vec::new();
    for id in ids {
        let job = show(&server, "exports", id)?;
        found.push(json!([job["state"], job["error"]["code"]]));
    }
    let expected = json!([
        ["waiting", null],
        ["quarantined", "too_early"],
        ["quarantined", "step_after_transaction"],
        ["succeeded", null]
    ]);
    assert_eq!(Value::from(found), expected);
    Ok(())
}

#[tokio::test]
async fn each_round_of_a_continued_job_commits_its_transaction() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let billing = client
        .submit_job("exports", &NewJob::new("bill", &1)?.id("sub-8"))
        .await?;
    let billed = Arc::new(Mutex::new(Vec::new()));
    let months = Arc::clone(&billed);
    let bill = async move |job: Job<u8>, cx: Steps<SqliteLedger>| {
        if job.payload < 3 {
            job.follow_up(job.queue(), NewJob::new("bill", &(job.payload + 1))?.id(job.id()))?;
        }
        let work = |_: &Transaction<'_>| {
            months.lock().expect("no transaction panics").push(job.payload);
            Ok(())
        };
        cx.transaction(work).await
    };
    let ledger = SqliteLedger::new(Connection::open_in_memory()?)?;
    let worker = Worker::with_ledger(client, "exports", ledger).workflow("bill", 1..=1, bill);
    timeout(LIMIT, worker.until_empty().run_until(pending::<()>())).await??;
    assert_eq!(billing.get().await?.state, "succeeded");
    assert_eq!(*billed.lock().unwrap(), [1, 2, 3]);
    Ok(())
}

#[tokio::test]
async fn a_command_that_is_a_child_keeps_its_key_and_returns_its_output() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let parent = client.submit_job("exports", &NewJob::new("parent", &())?).await?;
    let keys = Arc::new(Mutex::new(Vec::new()));
    let worker = || {
        let keys = Arc::clone(&keys);
        let gather = async move |job: Job<()>, _: Steps| {
            let child = Child::in_queue("commands", NewJob::new("echo", &())?);
            let printed: Vec<String> = job.steps().gather("echo", [child], None).await?;
            keys.lock().expect("no handler panics").extend(printed);
            Err::<(), _>(JobError::permanent("again", ""))
        };
        Worker::new(client.clone(), "exports")
            .create_queues()
            .workflow("parent", 1..=1, gather)
    };
    for _ in 0..2 {
        drain(worker()).await?;
        let mut work = Shell::of(&server).command("jobs work commands --until-empty -- sh -c")?;
        ensure!(run(work.arg("echo key-$HOLDFAST_JOB_KEY"), &server)?.success());
        drain(worker()).await?;
        parent.replay_fresh().await?;
    }
    let keys = keys.lock().unwrap();
    ensure!(
        keys.len() == 2 && keys[0] == keys[1] && keys[0].len() == "key-".len() + 32,
        "{keys:?}"
    );
    Ok(())
}

#[test]
fn the_verbs_show_signal_and_replay_a_workflow() -> Result<()> {
    let server = server()?;
    server.sqs().create_queue("bulk", json!({}))?;
    let shell = Shell::of(&server);
    let claim = |queue: &str| {
        anyhow::Ok(api(&server).post(&format!("/claims/{queue}"), json!({}))?["jobs"][0].take())
    };
    let report = |job: &Value, verb: &str, mut body: Value| {
        let [queue, id] = ["queue", "id"].map(|name| job[name].as_str().unwrap_or_default());
        body["lease"] = job["lease"].clone();
        api(&server).post(&format!("/jobs/{queue}/{id}/{verb}"), body)
    };
    let fail = |job: &Value, code: &str| report(job, "fail", json!({ "class": "permanent", "code": code }));
    let child = |name: &str, id: &str| json!({ "name": name, "job": { "id": id, "queue": "bulk", "kind": "resize" } });

    shell.done("jobs submit exports/a")?;
    let parent = claim("exports")?;
    let steps = (0..24).map(|number| json!({ "name": format!("step-{number}"), "output": number }));
    report(
        &parent,
        "parts",
        json!({ "parts": steps.chain([child("all.0", "b")]).collect::<Vec<_>>() }),
    )?;
    report(
        &parent,
        "wait",
        json!({ "name": "all", "for": "children", "seconds": 3_600 }),
    )?;
    let shown = shell.done("jobs show exports/a")?;
    for line in [
        "waiting for      children all, since 2",
        "children         1 queued\n",
        "\n5 more parts: ",
    ] {
        ensure!(shown.contains(line), "{shown}");
    }
    let shown = shell.done("jobs show exports/a --parts")?;
    ensure!(
        shown.matches("step-").count() == 24 && shown.contains("bulk/b") && !shown.contains("more part"),
        "{shown}"
    );
    let shown = shell.done("jobs show bulk/b")?;
    ensure!(shown.contains("parent           exports/a\n"));
    shell.fails("jobs replay exports/a --children", 4, "nothing to replay")?;

    let middle = claim("bulk")?;
    report(&middle, "parts", json!({ "parts": [child("inner.0", "c")] }))?;
    fail(&claim("bulk")?, "broken")?;
    fail(&middle, "child_failed")?;
    fail(&claim("exports")?, "child_failed")?;
    let said = shell.done("jobs replay exports/a --children --dry-run")?;
    assert_eq!(
        said,
        "would replay 2 quarantined child jobs of exports/a, then the job itself\n"
    );
    shell.fails("jobs replay exports --children", 2, "one job")?;
    assert_eq!(
        shell.done("jobs replay exports/a --children")?,
        "replayed 2 child jobs\nexports/a is queued\n"
    );
    ensure!(show(&server, "bulk", "c")?["state"] == "queued");

    shell.done("jobs signal exports/a go --output 1 --dry-run")?;
    let preview = shell.done("jobs signal exports/a go --dry-run")?;
    ensure!(preview.contains(r#""output": null"#), "{preview}");
    assert_eq!(
        shell.done("jobs signal exports/a go --output -2")?,
        "exports/a has the signal go\n"
    );
    ensure!(shell.json("jobs signal exports/a go --output -2")?["state"] == "succeeded");
    shell.fails("jobs signal exports/a go", 5, "keeps its first value")?;
    shell.fails("jobs signal exports/a other --output yes", 2, "not JSON")?;
    shell.fails("jobs signal exports/missing go", 4, "")?;
    report(
        &claim("exports")?,
        "wait",
        json!({ "name": "late", "for": "signal", "seconds": 60 }),
    )?;
    shell.done("jobs run exports/a")?;
    shell.fails("jobs signal exports/a late", 5, "when the wait timed out")?;
    let timeline = shell.done("jobs timeline exports/a")?;
    for words in [
        "for its children, at most 1h",
        "no child is open",
        "for a signal, at most 1m",
        "the time is over",
    ] {
        ensure!(timeline.contains(words), "{timeline}");
    }

    fail(&claim("exports")?, "declined")?;
    ensure!(shell.json("jobs replay exports/a --fresh")?["parts"].is_null());
    shell.done("jobs cancel exports/a --yes")?;
    shell.fails("jobs signal exports/a go", 5, "how the job ended")
}
