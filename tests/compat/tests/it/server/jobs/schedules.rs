//! Schedules against real servers: their calls, restarts and backups, a failover, the configuration file and definitions.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio, patiently};
use harness::{Launch, Scratch, Server, Shell, eventually, holdfast, run_to_end};
use serde_json::{Value, json};

use crate::fixtures::backups::{back_up, restored};
use crate::fixtures::jobs::{call, developer, each_second, wait_for_ticks};

fn get(server: &Server, path: &str) -> Result<Value> {
    call(server, &format!("GET {path}"), &Value::Null)
}

fn with_queues(names: &[&str]) -> Result<Server> {
    let server = Server::dev()?;
    for name in names {
        let attributes = if name.ends_with(".fifo") {
            json!({ "FifoQueue": "true" })
        } else {
            json!({})
        };
        server.sqs().create_queue(name, attributes)?;
    }
    Ok(server)
}

#[test]
fn a_schedule_is_set_shown_paused_run_and_deleted() -> Result<()> {
    let server = with_queues(&["jobs"])?;
    let none = Value::Null;
    let definition = json!({
        "cron": "0 0 29 2 *", "timezone": "Asia/Tokyo", "paused": false, "kind": "report", "payload": { "a": 1 },
        "max_attempts": 3, "timeout_seconds": 60, "metadata": { "team": "shop" },
    });
    let (status, created) = developer(&server).try_call("PUT /schedules/jobs/leap", &definition)?;
    let next = created["next"].as_array().context("no next ticks")?;
    let is_midnight = |time: &Value| {
        time.as_str()
            .is_some_and(|time| time.ends_with("-02-28T15:00:00.000Z"))
    };
    ensure!(
        status == 201 && next.len() == 5 && next.iter().all(is_midnight),
        "{created}"
    );
    ensure!(
        created["missed"] == "latest" && created.get("payload").is_none(),
        "{created}"
    );
    ensure!(get(&server, "/schedules/jobs/leap?payload=true")?["payload"] == json!({ "a": 1 }));

    call(&server, "POST /schedules/jobs/leap/pause", &none)?;
    let (status, again) = developer(&server).try_call("PUT /schedules/jobs/leap", &definition)?;
    ensure!(
        status == 200 && again["paused"] == true && again["next"] == json!([]),
        "{again}"
    );
    for expected in [201, 200] {
        let (status, job) =
            developer(&server).try_call("POST /schedules/jobs/leap/run", &json!({ "id": "now" }))?;
        ensure!(status == expected && job["schedule"] == "leap", "{job}");
    }
    let claimed = &call(&server, "POST /claims/jobs", &none)?["jobs"][0];
    for field in ["kind", "payload", "max_attempts", "timeout_seconds", "metadata"] {
        ensure!(claimed[field] == definition[field], "{field}: {claimed}");
    }
    let resumed = call(&server, "POST /schedules/jobs/leap/resume", &none)?;
    ensure!(
        resumed["next"] == created["next"] && resumed["last"]["job_id"] == "now",
        "{resumed}"
    );

    call(
        &server,
        "PUT /schedules/jobs/other",
        &json!({ "cron": "@yearly" }),
    )?;
    server.sqs().call("PurgeQueue", json!({ "QueueUrl": "jobs" }))?;
    let first = get(&server, "/schedules/jobs?max=1")?;
    let second = get(&server, "/schedules/jobs?after=leap")?;
    ensure!(
        first["next"] == "leap" && first["schedules"][0] == resumed,
        "{first}"
    );
    ensure!(
        second["next"].is_null() && second["schedules"][0]["name"] == "other",
        "{second}"
    );
    call(&server, "DELETE /schedules/jobs/leap", &none)?;
    ensure!(developer(&server).try_call("GET /schedules/jobs/leap", &none)?.0 == 404);
    server.sqs().call("DeleteQueue", json!({ "QueueUrl": "jobs" }))?;
    ensure!(developer(&server).try_call("GET /schedules/jobs", &none)?.0 == 404);
    Ok(())
}

#[test]
fn a_bad_schedule_is_refused_with_its_field_and_nothing_is_stored() -> Result<()> {
    let server = with_queues(&["jobs", "jobs.fifo"])?;
    let daily = |field: &str, value: Value| json!({ "cron": "@daily", field: value });
    for (body, status, says) in [
        (json!({}), 400, "cron or every_seconds"),
        (daily("every_seconds", json!(5)), 400, "cron or every_seconds"),
        (json!({ "cron": "0 0 0 * * *" }), 400, "cron must be"),
        (json!({ "cron": "0 25 * * *" }), 400, "the hour cannot be `25`"),
        (json!({ "cron": "0 0 30 2 *" }), 400, "no date matches"),
        (json!({ "every_seconds": 0 }), 400, "every_seconds must be"),
        (json!({ "every_seconds": -1 }), 400, "every_seconds must be"),
        (daily("timezone", json!("Berlin")), 400, "timezone must be"),
        (daily("missed", json!("some")), 400, "missed must be"),
        (daily("overlap", json!("replace")), 400, "overlap must be"),
        (
            daily("backoff", json!({ "factor": 0 })),
            400,
            "backoff.factor must be",
        ),
        (daily("payload", json!("x".repeat(16_384))), 413, "16384 bytes"),
    ] {
        let (got, refusal) = developer(&server).try_call("PUT /schedules/jobs/s", &body)?;
        let message = refusal["error"]["message"].as_str().unwrap_or_default();
        ensure!(
            got == status && message.contains(says) && message.contains("Example"),
            "{refusal}"
        );
    }
    for (path, status) in [("jobs/a:b", 400), ("jobs.fifo/s", 400), ("missing/s", 404)] {
        let (got, refusal) =
            developer(&server).try_call(&format!("PUT /schedules/{path}"), &each_second())?;
        ensure!(got == status, "{path}: {refusal}");
    }
    ensure!(get(&server, "/schedules/jobs")?["schedules"] == json!([]));

    // With a group, a FIFO queue takes it; clients of SQS see an ordinary job.
    call(
        &server,
        "PUT /schedules/jobs.fifo/s",
        &json!({ "every_seconds": 1, "group": "g", "body": "work" }),
    )?;
    let receive = json!({ "QueueUrl": "jobs.fifo", "WaitTimeSeconds": 20, "MessageAttributeNames": ["All"] });
    let message = &server.sqs().call("ReceiveMessage", receive)?["Messages"][0];
    let id = message["MessageAttributes"]["Holdfast.JobId"]["StringValue"].as_str();
    ensure!(
        message["Body"] == "work" && id.is_some_and(|id| id.starts_with("s-2")),
        "{message}"
    );
    Ok(())
}

#[test]
fn keys_with_scopes_read_schedules_but_do_not_change_them() -> Result<()> {
    let server = Server::managed()?;
    let none = Value::Null;
    let admin = server.admin();
    let owner = admin.create_account("acme", "200000000001")?;
    owner.call(
        server.sqs_address(),
        "CreateQueue",
        &json!({ "QueueName": "jobs" }),
    )?;
    admin.put("/tenants/acme/schedules/jobs/s", json!({ "cron": "@yearly" }))?;
    let owner = server.rest().key(&owner);
    let key_with = |scope: &str| admin.create_key("acme", json!({ "scopes": [scope] }));
    let sender = server.rest().key(&key_with("send:jobs")?);
    let worker = server.rest().key(&key_with("recv:jobs")?);
    for (request, body, statuses) in [
        ("GET /schedules/jobs", &none, [200, 200, 200]),
        ("GET /schedules/jobs/s?payload=true", &none, [403, 200, 200]),
        (
            "PUT /schedules/jobs/s",
            &json!({ "cron": "@monthly" }),
            [403, 403, 200],
        ),
        ("POST /schedules/jobs/s/pause", &none, [403, 403, 200]),
        ("POST /schedules/jobs/s/resume", &none, [403, 403, 200]),
        ("POST /schedules/jobs/s/run", &none, [403, 403, 201]),
        ("DELETE /schedules/jobs/s", &none, [403, 403, 200]),
    ] {
        for (caller, expected) in [&sender, &worker, &owner].into_iter().zip(statuses) {
            let (status, answer) = caller.try_call(request, body)?;
            ensure!(status == expected, "{request}: {answer}");
        }
    }
    Ok(())
}

#[test]
fn a_schedule_misses_no_tick_through_a_kill_and_a_restore() -> Result<()> {
    let mut server = with_queues(&["jobs"])?;
    call(&server, "PUT /schedules/jobs/s", &each_second())?;
    wait_for_ticks(|path| get(&server, path))?;
    let backups = Scratch::new("backups")?;
    back_up(&server.control_url(), backups.path())?;
    server.kill()?;
    server.restart()?;
    let copy = restored(backups.path(), None)?;
    copy.admin().post("/restore/resume", json!({}))?;
    wait_for_ticks(|path| get(&server, path))?;
    wait_for_ticks(|path| get(&copy, path))?;
    let metrics = copy.get("/metrics")?.text();
    let series = "holdfast_schedule_ticks_total{outcome=\"submitted\"}";
    ensure!(
        metrics.contains(series) && !metrics.contains(&format!("{series} 0\n")),
        "{metrics}"
    );
    Ok(())
}

#[test]
fn a_schedule_that_was_set_through_a_follower_misses_no_tick_when_its_leader_is_killed() -> Result<()> {
    let mut trio = Trio::form()?;
    let leader = trio.leader()?;
    let follower = (leader + 1) % 3;
    patiently(
        &mut trio.nodes[follower].sqs(),
        "CreateQueue",
        json!({ "QueueName": "jobs" }),
    )?;
    call(&trio.nodes[follower], "PUT /schedules/jobs/s", &each_second())?;
    let listed = get(&trio.nodes[follower], "/schedules/jobs")?;
    ensure!(listed["schedules"][0]["every_seconds"] == 1, "{listed}");
    ensure!(
        developer(&trio.nodes[follower])
            .try_call("GET /schedules/jobs/t", &Value::Null)?
            .0
            == 404
    );
    wait_for_ticks(|path| get(&trio.nodes[follower], path))?;
    trio.nodes[leader].kill()?;
    wait_for_ticks(|path| get(&trio.nodes[follower], path)).with_context(|| trio.logs())?;
    ensure!(get(&trio.nodes[follower], "/schedules/jobs/s")?["skipped"] == 0);
    Ok(())
}

const TABLE: &str = "
[[schedule]]
name = 's'
queue = 'jobs'
every = '300d'
missed = 'ALL'
timeout = '5m'
payload = { pages = [1, 2] }
backoff = { first_seconds = 10 }
";

#[test]
fn each_start_stores_the_schedules_of_the_file_and_leaves_their_pauses() -> Result<()> {
    let folder = Scratch::new("schedules")?;
    let path = folder.path().join("holdfast.toml");
    for (wrong, says) in [
        (
            TABLE.replace("every = '300d'", "cron = '0 0 31 2 *'"),
            "no date matches",
        ),
        (
            TABLE.replace("every = '300d'", "cron = '@daily'\ntimezone = 'Berlin'"),
            "IANA",
        ),
        (TABLE.replace("'300d'", "'500ms'"), "schedule.every"),
        (TABLE.replace("timeout", "timeuot"), "timeout"),
        (TABLE.replace("queue = 'jobs'", ""), "has no queue"),
        (TABLE.repeat(2), "declared twice"),
    ] {
        fs::write(&path, wrong)?;
        let output = run_to_end(
            holdfast()?
                .args(["config", "validate", "--dev", "--config"])
                .arg(&path),
            LIMIT,
        )?;
        let said = String::from_utf8(output.stderr)?;
        ensure!(
            output.status.code() == Some(2) && said.contains(says) && said.contains("holdfast.toml"),
            "{said}"
        );
    }
    fs::write(&path, TABLE)?;
    // Without zones of the system, those of the binary count.
    let launch = Launch::dev().variable("TZDIR", &folder.path().to_string_lossy());
    let mut server = Server::start(launch.argument("--config").argument(path.to_string_lossy()))?;
    let shown = get(&server, "/schedules/jobs/s?payload=true")?;
    ensure!(
        shown["every_seconds"] == 300 * 86_400 && shown["missed"] == "all" && shown["timeout_seconds"] == 300,
        "{shown}"
    );
    ensure!(
        shown["payload"] == json!({ "pages": [1, 2] }) && shown["backoff"]["first_seconds"] == 10,
        "{shown}"
    );
    call(&server, "POST /schedules/jobs/s/pause", &Value::Null)?;
    fs::write(
        &path,
        TABLE.replace("every = '300d'", "cron = '@yearly'\ntimezone = 'Europe/Berlin'"),
    )?;
    server.stop()?;
    server.restart()?;
    let shown = get(&server, "/schedules/jobs/s")?;
    ensure!(
        shown["timezone"] == "Europe/Berlin" && shown["paused"] == true,
        "{shown}"
    );
    Ok(())
}

#[test]
fn every_node_shows_a_rejected_tick_and_an_edit_counts_it_as_skipped() -> Result<()> {
    const CAUSE: &str = "the account has reached its limit of messages";
    let trio = Trio::form()?;
    let leader = &trio.nodes[trio.leader()?];
    let shell = Shell::operator(leader);
    for line in [
        "tenant create dev --account 000000000000 --max-messages 1",
        "queue create exports",
        "send exports fills-the-quota",
        "schedule set exports/nightly --every 24h --kind export",
    ] {
        shell.done(line)?;
    }

    let due = get(leader, "/schedules/exports/nightly")?["next"][0].take();
    let date = due.as_str().context("no next tick")?;
    leader.advance(Duration::from_secs(24 * 3_600))?;

    for node in &trio.nodes {
        eventually(|| {
            let shown = get(node, "/schedules/exports/nightly")?;
            ensure!(
                shown["overdue"] == json!({ "at": due, "cause": CAUSE }),
                "{shown}"
            );

            for line in [
                "schedule show exports/nightly",
                "schedule list exports",
                "schedule list",
            ] {
                let text = Shell::operator(node).done(line)?;
                ensure!(
                    text.contains(&format!("since {date}, because {CAUSE}")),
                    "{line}: {text}"
                );
            }
            Ok(())
        })?;
    }

    shell.done("schedule edit exports/nightly --every 300d")?;
    let shown = get(leader, "/schedules/exports/nightly")?;
    ensure!(shown["skipped"] == 1, "{shown}");
    ensure!(shown.get("overdue").is_none(), "{shown}");
    Ok(())
}

#[test]
fn definitions_carry_schedules_to_another_server() -> Result<()> {
    let from = with_queues(&["jobs"])?;
    let to = Server::dev()?;
    let none = Value::Null;
    let text = r#"{"id": 123456789012345678901234567890}"#;
    let full = json!({ "cron": "@yearly", "timezone": "Asia/Tokyo", "body": text, "backoff": {}, "metadata": { "a": "b" } });
    call(&from, "PUT /schedules/jobs/a", &full)?;
    call(
        &from,
        "PUT /schedules/jobs/b",
        &json!({ "cron": "@yearly", "payload": [1], "payload_version": 2 }),
    )?;
    call(&from, "POST /schedules/jobs/b/pause", &none)?;
    let export = |server: &Server| server.admin().get("/definitions");
    let mut exported = export(&from)?;
    ensure!(exported["schedules"][0]["settings"]["body"] == text, "{exported}");
    let import = |query: &str, document: &Value| -> Result<Vec<Value>> {
        let answer = to
            .admin()
            .post(&format!("/definitions{query}"), document.clone())?;
        ensure!(answer.get("refusals").is_none(), "{answer}");
        Ok(answer["differences"]
            .as_array()
            .context("no differences")?
            .clone())
    };
    let foreseen = import("?dry_run=true", &exported)?;
    ensure!(
        foreseen.len() == 3 && import("", &exported)? == foreseen,
        "{foreseen:?}"
    );
    ensure!(export(&to)? == exported && import("", &exported)?.is_empty());
    ensure!(get(&to, "/schedules/jobs")? == get(&from, "/schedules/jobs")?);

    exported["schedules"][1]["settings"]["paused"] = false.into();
    let changed = import("", &exported)?;
    ensure!(
        changed.len() == 1 && changed[0]["changes"] == json!({ "paused": false }),
        "{changed:?}"
    );
    ensure!(export(&to)? == exported);
    exported["schedules"][0]["settings"]["cron"] = "never".into();
    let compared = to.admin().post("/definitions?dry_run=true", exported)?;
    ensure!(
        compared["refusals"].to_string().contains("jobs/a: cron must be"),
        "{compared}"
    );
    Ok(())
}

#[test]
fn a_job_that_is_run_by_hand_is_scheduled_at_the_time_of_that_call() -> Result<()> {
    let server = Server::dev()?;
    server.sqs().create_queue("q", json!({}))?;
    let rest = server.rest();
    rest.call("PUT /schedules/q/s", json!({ "cron": "@yearly" }))?;

    let job = rest.call("POST /schedules/q/s/run", json!({}))?;
    let claimed = rest.call("POST /claims/q", json!({}))?;

    ensure!(job["scheduled_at"].is_string(), "{job}");
    assert_eq!(claimed["jobs"][0]["scheduled_at"], job["created"]);
    Ok(())
}
