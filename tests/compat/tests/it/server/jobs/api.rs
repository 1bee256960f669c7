//! The jobs API and `holdfast jobs` against real servers: quarantine and replay, lists, access, bad input, and what operators see.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::Trio;
use harness::{Launch, Rest, Server, Shell, TOKEN};
use serde_json::{Value, json};

use crate::fixtures::diagnosis::collector;
use crate::fixtures::jobs::{account, call, work};

#[test]
fn a_replay_through_a_follower_waits_for_its_canary_and_outlives_the_leader() -> Result<()> {
    let mut trio = Trio::form()?;
    let leader = trio.leader()?;
    let follower = (leader + 1) % 3;
    let server = &trio.nodes[follower];
    let shell = Shell::of(&trio.nodes[follower]);
    shell.done("queue create exports --dlq dead --max-receives 3")?;
    for (id, code) in [("a", "bad"), ("b", "bad"), ("c", "other"), ("d", "bad")] {
        call(
            server,
            &format!("PUT /jobs/exports/{id}"),
            &json!({ "kind": "export", "payload": [1] }),
        )?;
        work(server, Some(code))?;
    }
    let repeated = "jobs submit exports/a --kind export --payload [1]";
    ensure!(shell.exits(repeated, 5)?.contains("job_quarantined"));
    let again = shell.json("jobs show exports/a")?;
    ensure!(
        again["state"] == "quarantined" && again["repetitions"] == 1,
        "{again}"
    );
    ensure!(shell.json("jobs show exports/a --payload")?["payload"] == json!([1]));
    let groups = &shell.json("jobs quarantine exports")?["groups"];
    ensure!(
        groups[0]["code"] == "bad" && groups[0]["count"] == 3 && groups[1]["id"] == "c",
        "{groups}"
    );
    ensure!(
        shell
            .done("jobs quarantine dead")?
            .contains("try: holdfast jobs quarantine exports")
    );
    shell.fails("jobs replay exports --code none --yes", 4, "nothing to replay")?;
    let replay = "jobs replay exports --code bad --canary 1 --yes";
    ensure!(shell.json(replay)?["to_replay"] == 3);
    shell.fails(replay, 5, "already running")?;
    ensure!(work(server, Some("bad"))? == "a");
    let printed = shell.done("jobs quarantine exports")?;
    ensure!(
        printed.contains("stopped by a failed canary: 1 of 3"),
        "{printed}"
    );

    shell.done(replay)?;
    trio.nodes[leader].kill()?;
    let server = &trio.nodes[follower];
    for id in ["b", "d", "a"] {
        ensure!(work(server, None)? == id);
    }
    let replay = call(server, "GET /quarantine/exports/replay", &Value::Null)?;
    ensure!(
        replay["status"] == "completed" && replay["succeeded"] == 3,
        "{replay}"
    );

    let mended = shell.json("jobs replay exports/c --payload [2]")?;
    ensure!(mended["state"] == "queued" && mended["epoch"] == 1, "{mended}");
    shell.done("jobs submit exports/c --kind export --payload [2]")?;
    Ok(())
}

#[test]
fn a_list_is_sorted_filtered_and_paged() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create exports")?;
    for kind in ["b", "a"] {
        // Nearly all that one call may carry, which is more than one command.
        let job =
            |number| json!({ "id": format!("{kind}-{number:02}"), "kind": kind, "body": "x".repeat(10_400) });
        call(
            &server,
            "POST /jobs/exports",
            &json!({ "jobs": (0..100).map(job).collect::<Vec<_>>() }),
        )?;
    }
    shell.done("jobs cancel exports/b-07 --yes")?;
    shell.done("jobs cancel exports/b-07 --yes")?;
    shell.fails("move exports elsewhere", 5, "has unfinished background jobs")?;
    shell.done("jobs discard exports/b-08 --code obsolete --yes")?;
    for (options, count, first, next) in [
        ("--limit 150", 150, "a-00", json!("b-49")),
        ("--after b-49", 50, "b-50", Value::Null),
        ("--kind b", 100, "b-00", Value::Null),
        ("--prefix a-3", 10, "a-30", Value::Null),
        ("--state cancelled", 1, "b-07", Value::Null),
        ("--code obsolete", 1, "b-08", Value::Null),
    ] {
        let page = shell.json(&format!("jobs list exports {options}"))?;
        let jobs = page["jobs"].as_array().context("jobs")?;
        ensure!(
            jobs.len() == count && jobs[0]["id"] == first && page["next"] == next,
            "{options}: {page}"
        );
        ensure!(page["counts"]["queued"] == 198, "{page}");
    }
    Ok(())
}

/// Request, body, status and code. `LEASE` is that of the job `a`.
const BAD_INPUT: &str = r#"PUT /jobs/exports/x | {"knd":"a"} | 400 invalid
PUT /jobs/exports/x | {"kind":7} | 400 invalid
PUT /jobs/exports/x | [] | 400 invalid
PUT /jobs/exports/x | {"payload":1,"body":"b"} | 400 invalid
PUT /jobs/exports/x | {"max_attempts":0} | 400 invalid
PUT /jobs/exports/x | {"run_at":"9000-01-01T00:00:00Z"} | 400 invalid
PUT /jobs/exports/x%2Fy | {} | 400 invalid
PUT /jobs/exports/x | {"body":"HALFHALF"} | 413 too_large
POST /jobs/exports | {"jobs":[{"id":"x","body":"HALF"},{"id":"y","body":"HALF"}]} | 413 too_large
PUT /jobs/nowhere/x | {} | 404 not_found
PUT /jobs/exports/a | {"payload":2} | 409 job_conflict
POST /jobs/exports/b/succeed | {"lease":LEASE} | 409 lease_lost
POST /jobs/exports/a/succeed | {"lease":"forged"} | 400 invalid
POST /jobs/exports/a/replay | {} | 409 not_quarantined
GET /jobs/exports?state=asleep | null | 400 invalid
GET /jobs/exports?limit=1 | null | 400 invalid
POST /quarantine/exports/replay | {"rate":0} | 400 invalid
GET /quarantine/exports/replay | null | 404 not_found"#;

#[test]
fn bad_input_and_wrong_keys_change_nothing() -> Result<()> {
    let server = Server::managed()?;
    let owner = server.rest().key(&account(&server, "acme", 1)?);
    let stranger = server.rest().key(&account(&server, "other", 2)?);
    let key_with = |scope: &str| server.admin().create_key("acme", json!({ "scopes": [scope] }));
    let sender = server.rest().key(&key_with("send:exports")?);
    let worker = server.rest().key(&key_with("recv:exports")?);
    let jobs = json!({ "jobs": [{ "id": "a" }, { "id": "x", "knd": 1 }, { "id": "a", "payload": 2 }, { "id": "b" }] });
    let (_, batch) = sender.try_call("POST /jobs/exports", &jobs)?;
    ensure!(
        [0, 1, 2, 3].map(|at| batch["results"][at]["status"].clone()) == [201, 400, 409, 201],
        "{batch}"
    );
    let (_, claimed) = worker.try_call("POST /claims/exports", &json!({ "lease_seconds": 600 }))?;
    let lease = &claimed["jobs"][0]["lease"];
    let jobs = || {
        sender
            .try_call("GET /jobs/exports", &Value::Null)
            .map(|(_, mut page)| page["jobs"].take())
    };
    let before = jobs()?;
    for line in BAD_INPUT.lines() {
        let parts: Vec<_> = line.split(" | ").collect();
        let body = parts[1]
            .replace("HALF", &"x".repeat(600_000))
            .replace("LEASE", &lease.to_string());
        let (status, refusal) = owner.try_call(parts[0], &body.parse()?)?;
        let code = refusal["error"]["code"].as_str().unwrap_or_default();
        ensure!(format!("{status} {code}") == parts[2], "{line}: {refusal}");
    }
    for (caller, request, expected) in [
        (&sender, "POST /claims/exports", 403),
        (&sender, "GET /jobs/exports/a?payload=true", 403),
        (&worker, "GET /jobs/exports/a?payload=true", 200),
        (&worker, "PUT /jobs/exports/x", 403),
        (&worker, "POST /jobs/exports/a/cancel", 403),
        (&worker, "POST /quarantine/exports/replay", 403),
        (&stranger, "GET /jobs/exports/a", 404),
    ] {
        ensure!(caller.try_call(request, &Value::Null)?.0 == expected, "{request}");
    }
    ensure!(
        stranger
            .try_call("POST /jobs/exports/a/succeed", &json!({ "lease": lease }))?
            .0
            == 400
    );
    ensure!(before[1]["id"] == "b" && jobs()? == before);
    Ok(())
}

#[test]
fn operators_see_what_happens_to_a_job_but_never_its_contents() -> Result<()> {
    const SECRET: &str = "canary-of-a-job";
    let (address, posts) = collector()?;
    let launch = Launch::managed()
        .variable("HOLDFAST_LOG", "trace")
        .variable("OTEL_EXPORTER_OTLP_ENDPOINT", &format!("http://{address}"));
    let mut server = Server::start(launch)?;
    let admin = server.admin();
    let key = account(&server, "acme", 1)?;
    let call = |request: &str, body: Value| server.rest().key(&key).try_call(request, &body);
    for job in [
        json!({ "body": SECRET }),
        json!({ "body": SECRET }),
        json!({ "max_attempts": SECRET }),
    ] {
        call("PUT /jobs/exports/a", job)?;
    }
    let lease = call("POST /claims/exports", Value::Null)?.1["jobs"][0]["lease"].take();
    call(
        "POST /jobs/exports/a/heartbeat",
        json!({ "lease": lease, "checkpoint": SECRET }),
    )?;
    call(
        "POST /jobs/exports/a/fail",
        json!({ "lease": lease, "class": "permanent", "code": "bad", "message": SECRET }),
    )?;
    ensure!(call("POST /jobs/exports/a/succeed", json!({ "lease": lease }))?.0 == 409);
    let shown = admin.get("/tenants/acme/jobs/exports/a?payload=true")?;
    ensure!(
        shown["body"] == SECRET && shown["error"]["message"] == SECRET,
        "{shown}"
    );
    admin.post("/tenants/acme/jobs/exports/a/discard", Value::Null)?;

    let mut seen = server.get("/metrics")?.text() + &events(&server)?;
    seen += &admin.get("/audit")?.to_string();
    server.stop()?;
    seen += &String::from_utf8_lossy(&server.log());
    let traces: Vec<_> = posts.try_iter().flat_map(|(_, body)| body).collect();
    let traces = String::from_utf8_lossy(&traces);
    ensure!(traces.contains("FailJob") && !traces.contains(SECRET) && !seen.contains(SECRET));
    for expected in [
        r#"holdfast_jobs_quarantined_total{reason="worker"} 1"#,
        r#"holdfast_jobs_ended_total{state="discarded"} 1"#,
        r#"queue="exports",state="discarded"} 1"#,
        "holdfast_jobs_repeated_total 1",
        "holdfast_jobs_late_calls_total 1",
        "holdfast_job_run_seconds_count 1",
        "holdfast_jobs_remembered_seconds 1209600",
        "event: job.event",
        "job.reveal",
        "job.discard",
    ] {
        ensure!(seen.contains(expected), "{expected}");
    }
    ensure!(seen.lines().any(|line| {
        ["INFO", "job event", "quarantined"]
            .iter()
            .all(|word| line.contains(word))
    }));
    Ok(())
}

/// Reads the event stream of the job `a` up to the counts of its queue.
fn events(server: &Server) -> Result<String> {
    let mut stream = TcpStream::connect(server.control_address())?;
    let path = "/api/v1/events?topics=jobs:exports,job:exports/a";
    write!(
        stream,
        "GET {path} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {TOKEN}\r\n\r\n"
    )?;
    let mut stream = BufReader::new(stream);
    let mut text = String::new();
    while !text.contains("event: job.stats") {
        ensure!(stream.read_line(&mut text)? > 0, "{text}");
    }
    Ok(text)
}

/// After a restart nobody knows whether a claim was answered. If it was the job's only attempt, it must not count.
#[test]
fn a_job_whose_delivery_may_have_been_lost_is_not_quarantined() -> Result<()> {
    let mut server = Server::dev()?;
    let queue = server.sqs().create_queue("exports", json!({}))?;
    for id in ["silent", "heard"] {
        call(
            &server,
            &format!("PUT /jobs/exports/{id}"),
            &json!({ "max_attempts": 1 }),
        )?;
    }
    let received = server.sqs().receive(&queue, 600)?;
    call(
        &server,
        "POST /jobs/exports/heard/heartbeat",
        &json!({ "lease": received[1]["ReceiptHandle"] }),
    )?;
    server.kill()?;
    server.restart()?;
    server.advance(Duration::from_secs(601))?;
    for (id, state) in [("silent", "queued"), ("heard", "quarantined")] {
        let job = call(&server, &format!("GET /jobs/exports/{id}"), &Value::Null)?;
        ensure!(job["state"] == state, "{job}");
    }
    Ok(())
}

#[test]
fn an_account_with_many_jobs_leaves_memory_for_its_neighbour() -> Result<()> {
    let server = Server::start(Launch::managed().variable("HOLDFAST_JOBS_MEMORY_BYTES", "1MiB"))?;
    let greedy = server.rest().key(&account(&server, "greedy", 1)?);
    let calm = server.rest().key(&account(&server, "calm", 2)?);
    let submit = |caller: &Rest, round: u32| {
        let jobs: Vec<_> = (0..100)
            .map(|id| json!({ "id": format!("{round:0100}-{id}") }))
            .collect();
        caller
            .try_call("POST /jobs/exports", &json!({ "jobs": jobs }))
            .map(|(status, _)| status)
    };
    let mut round = 0;
    while submit(&greedy, round)? == 200 {
        round += 1;
        ensure!(round < 200, "jobs have no limit");
    }
    ensure!([submit(&greedy, round)?, submit(&greedy, 0)?, submit(&calm, 0)?] == [503, 200, 200]);
    // Its jobs grow as they run, until that is refused too.
    let mut status = 200;
    while status == 200 {
        let claimed;
        (status, claimed) = greedy.try_call(
            "POST /claims/exports",
            &json!({ "max": 10, "lease_seconds": 600 }),
        )?;
        ensure!(claimed["jobs"] != json!([]), "jobs grow without a limit");
        for job in claimed["jobs"].as_array().into_iter().flatten() {
            let request = format!(
                "POST /jobs/exports/{}/heartbeat",
                job["id"].as_str().context("an id")?
            );
            greedy.try_call(
                &request,
                &json!({ "lease": job["lease"], "checkpoint": "c".repeat(1_024) }),
            )?;
        }
    }
    ensure!([status, submit(&calm, 1)?] == [429, 200]);
    Ok(())
}

#[test]
fn a_new_payload_keeps_the_group_and_drops_the_old_result() -> Result<()> {
    let server = Server::dev()?;
    server
        .sqs()
        .create_queue("q.fifo", json!({ "FifoQueue": "true" }))?;
    let jobs = [1, 2].map(|payload| json!({ "id": "a", "group": "g", "payload": payload }));
    for status in [201, 200] {
        let results = &call(&server, "POST /jobs/q.fifo", &json!({ "jobs": jobs }))?["results"];
        ensure!(
            results[0]["status"] == status && results[1]["status"] == 409,
            "{results}"
        );
    }
    let lease = &call(&server, "POST /claims/q.fifo", &Value::Null)?["jobs"][0]["lease"];
    call(
        &server,
        "POST /jobs/q.fifo/a/result",
        &json!({ "lease": lease, "key": "old" }),
    )?;
    call(
        &server,
        "POST /jobs/q.fifo/a/fail",
        &json!({ "lease": lease, "class": "permanent" }),
    )?;
    call(&server, "POST /jobs/q.fifo/a/replay", &json!({ "payload": 2 }))?;
    let job = &call(&server, "POST /claims/q.fifo", &Value::Null)?["jobs"][0];
    ensure!(job["payload"] == 2 && job["result"].is_null(), "{job}");
    Ok(())
}
