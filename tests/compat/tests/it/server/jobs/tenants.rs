//! The calls that an application with many customers needs: queue control with an access key, inherited groups,
//! replacements, lifetimes and failure hooks.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio, patiently};
use harness::{Server, Signer, wait_for};
use serde_json::{Value, json};

use crate::fixtures::jobs::{Caller, account, wait_until_parked};

/// Returns a caller of a development server that has the queue `exports`.
fn developer(server: &Server) -> Result<Caller<'_>> {
    patiently(
        &mut server.sqs(),
        "CreateQueue",
        json!({ "QueueName": "exports" }),
    )?;
    Ok(Caller(server, Signer::new("any", "any")))
}

fn get(caller: &Caller<'_>, path: &str) -> Result<Value> {
    caller.done(&format!("GET /jobs/exports{path}"), &Value::Null)
}

fn put(caller: &Caller<'_>, id: &str, job: Value) -> Result<Value> {
    caller.done(&format!("PUT /jobs/exports/{id}"), &job)
}

/// Claims one job with a worker that has a default hook.
fn claim(caller: &Caller<'_>) -> Result<Value> {
    let body = json!({ "wait_seconds": 20, "lease_seconds": 600, "on_failure": ["*"] });
    let job = caller.done("POST /claims/exports", &body)?["jobs"][0].take();
    ensure!(job.is_object(), "no job");
    Ok(job)
}

fn ask(caller: &Caller<'_>, job: &Value, verb: &str, mut body: Value) -> Result<(u16, Value)> {
    body["lease"] = job["lease"].clone();
    let id = job["id"].as_str().context("no id")?;
    caller.ask(&format!("POST /jobs/exports/{id}/{verb}"), &body)
}

fn tell(caller: &Caller<'_>, job: &Value, verb: &str, body: Value) -> Result<Value> {
    let (status, answer) = ask(caller, job, verb, body)?;
    ensure!(status == 200, "{verb}: {status} {answer}");
    Ok(answer)
}

fn wait_for_state(caller: &Caller<'_>, id: &str, state: &str) -> Result<Value> {
    wait_for(state, LIMIT, || {
        Ok(Some(get(caller, &format!("/{id}"))?).filter(|job| job["state"] == state))
    })
}

#[test]
fn only_a_key_without_scopes_controls_a_queue_and_a_sender_cancels_only_what_has_not_started() -> Result<()> {
    let server = Server::managed()?;
    let owner = Caller(&server, account(&server, "acme", 1)?);
    let stranger = Caller(&server, server.admin().create_account("other", "200000000002")?);
    let scoped = |scope| {
        Ok::<_, anyhow::Error>(Caller(
            &server,
            server.admin().create_key("acme", json!({ "scopes": [scope] }))?,
        ))
    };
    let sender = scoped("send:exports")?;
    let worker = scoped("recv:exports")?;
    let elsewhere = scoped("send:other")?;

    for (verb, body) in [
        ("pause", json!({})),
        ("resume", json!({})),
        ("cancel", json!({ "all": true })),
        ("discard", json!({ "all": true })),
        ("run", json!({ "all": true })),
    ] {
        let request = format!("POST /jobs/exports/{verb}");
        for (caller, status) in [(&sender, 403), (&worker, 403), (&stranger, 404), (&owner, 200)] {
            let (found, answer) = caller.ask(&request, &body)?;
            ensure!(found == status, "{request}: {found} {answer}");
        }
    }

    put(&sender, "started", json!({}))?;
    tell(&worker, &claim(&worker)?, "snooze", json!({ "seconds": 600 }))?;
    put(&sender, "queued", json!({}))?;
    for (caller, id, status) in [
        (&worker, "queued", 403),
        (&elsewhere, "queued", 403),
        (&sender, "started", 403),
        (&sender, "queued", 200),
        (&sender, "queued", 200),
    ] {
        let (found, answer) = caller.ask(
            &format!("POST /jobs/exports/{id}/cancel"),
            &json!({ "force": true }),
        )?;
        ensure!(found == status, "{id}: {found} {answer}");
    }
    ensure!(get(&sender, "/started")?["state"] == "waiting");
    Ok(())
}

#[test]
fn a_bulk_cancel_takes_one_group_in_pages_and_leaves_later_jobs() -> Result<()> {
    let server = Server::dev()?;
    let caller = developer(&server)?;
    for batch in 0..12 {
        let group = |n| if n < 10 { "globex" } else { "acme" };
        let jobs = (0..100).map(
            |n| json!({ "id": format!("{batch}-{n}"), "group": group(n), "delay_seconds": 600 * (n % 2) }),
        );
        caller.done("POST /jobs/exports", &json!({ "jobs": jobs.collect::<Vec<_>>() }))?;
    }
    ensure!(caller.done("POST /jobs/exports/pause", &json!({}))?["paused"] == true);
    let page = get(&caller, "?max=1&group=globex")?;
    ensure!(
        page["scheduled"] == 600 && page["due"] == 600 && page["paused"] == true,
        "{page}"
    );
    ensure!(
        page["jobs"][0]["group"] == "globex" && page["jobs"][0]["wait"]["reason"] == "paused",
        "{page}"
    );

    let cancel = |body| caller.done("POST /jobs/exports/cancel", &body);
    ensure!(cancel(json!({ "group": "acme", "dry_run": true }))?["done"] == 1_080);
    let first = cancel(json!({ "group": "acme" }))?;
    ensure!(first["done"] == 1_000, "{first}");
    put(&caller, "later", json!({ "group": "acme" }))?;
    let second = cancel(json!({ "group": "acme", "after": first["next"] }))?;
    ensure!(
        second == json!({ "done": 80, "requested": 0, "skipped": 0, "skipped_by_reason": {}, "next": null }),
        "{second}"
    );

    let counts = get(&caller, "?max=0")?["counts"].take();
    ensure!(
        counts["cancelled"] == 1_080 && counts["queued"] == 121,
        "{counts}"
    );
    Ok(())
}

#[test]
fn a_replay_of_one_group_leaves_the_others_and_a_quarantined_job_frees_its_key() -> Result<()> {
    let server = Server::dev()?;
    let caller = developer(&server)?;
    for group in ["acme", "globex"] {
        put(&caller, group, json!({ "group": group, "unique_key": "sync" }))?;
        let job = caller.done("POST /claims/exports", &json!({}))?["jobs"][0].take();
        let failed = tell(
            &caller,
            &job,
            "fail",
            json!({ "class": "permanent", "code": "*errors.errorString" }),
        )?;
        ensure!(
            failed["id"] == group && failed["error_code"] == "_errors.errorString",
            "{failed}"
        );
    }

    let replay = caller.done("POST /quarantine/exports/replay", &json!({ "group": "globex" }))?;
    ensure!(
        replay["to_replay"] == 1 && replay["group"] == "globex",
        "{replay}"
    );
    ensure!(claim(&caller)?["id"] == "globex");
    ensure!(get(&caller, "/acme")?["state"] == "quarantined");
    Ok(())
}

#[test]
fn children_and_follow_ups_inherit_the_group_unless_they_name_one_or_none() -> Result<()> {
    let server = Server::dev()?;
    let caller = developer(&server)?;
    put(&caller, "parent", json!({ "group": "acme" }))?;
    let parent = claim(&caller)?;

    let jobs = |prefix: &str| {
        [
            json!({ "id": format!("{prefix}0") }),
            json!({ "id": format!("{prefix}1"), "group": "globex" }),
            json!({ "id": format!("{prefix}2"), "group": null }),
        ]
    };
    let parts = jobs("child").map(|job| json!({ "name": job["id"], "job": job }));
    tell(&caller, &parent, "parts", json!({ "parts": parts }))?;
    tell(&caller, &parent, "succeed", json!({ "jobs": jobs("next") }))?;

    for prefix in ["child", "next"] {
        for (number, group) in [json!("acme"), json!("globex"), Value::Null]
            .into_iter()
            .enumerate()
        {
            let job = get(&caller, &format!("/{prefix}{number}"))?;
            ensure!(job["group"] == group, "{job}");
        }
    }
    Ok(())
}

#[test]
fn a_key_that_another_kind_holds_rejects_a_submission_and_a_follow_up() -> Result<()> {
    let server = Server::dev()?;
    let caller = developer(&server)?;
    put(&caller, "first", json!({ "kind": "export", "unique_key": "own" }))?;
    let first = claim(&caller)?;
    put(
        &caller,
        "holder",
        json!({ "kind": "reindex", "unique_key": "42" }),
    )?;

    let email = json!({ "id": "mail", "kind": "email", "unique_key": "42" });
    let (status, answer) = caller.ask("PUT /jobs/exports/mail", &email)?;
    let message = answer["error"]["message"].to_string();
    ensure!(
        status == 409 && message.contains("reindex") && message.contains("email"),
        "{answer}"
    );
    ensure!(ask(&caller, &first, "succeed", json!({ "jobs": [email] }))?.0 == 409);

    // The key of the job that succeeds is free for its follow-up.
    tell(
        &caller,
        &first,
        "succeed",
        json!({ "jobs": [{ "id": "mail", "kind": "email", "unique_key": "own" }] }),
    )?;
    ensure!(get(&caller, "/mail")?["state"] == "queued");
    Ok(())
}

#[test]
fn concurrent_replacements_leave_one_job_with_its_own_id_and_the_last_payload() -> Result<()> {
    let server = Server::dev()?;
    let caller = developer(&server)?;
    let change = |id: String| json!({ "id": id, "payload": id, "metadata": { "request": id }, "unique_key": "page", "unique_until": "started", "replace": true, "delay_seconds": 600 });

    let holders = thread::scope(|scope| {
        let submit = |number| {
            let (caller, change) = (&caller, &change);
            scope.spawn(move || put(caller, &format!("c{number}"), change(format!("c{number}"))))
        };
        let threads: Vec<_> = (0..8).map(submit).collect();
        threads
            .into_iter()
            .map(|thread| Ok(thread.join().unwrap()?["id"].take()))
            .collect::<Result<Vec<_>>>()
    })?;
    ensure!(holders.iter().all(|id| *id == holders[0]), "{holders:?}");

    let holder = holders[0].as_str().context("no id")?;
    for last in ["the-last", holder] {
        let batch = ["b0", "b1", last].map(|id| change(id.to_owned()));
        let results = caller.done("POST /jobs/exports", &json!({ "jobs": batch }))?;
        ensure!(results["results"][0]["status"] == 200, "{results}");
        ensure!(results["results"][2]["status"] == 200, "{results}");

        let shown = get(&caller, &format!("/{holder}?payload=true"))?;
        ensure!(shown["payload"] == last, "{shown}");
        ensure!(shown["metadata"]["request"] == last, "{shown}");
    }

    caller.done("POST /jobs/exports/run", &json!({ "all": true }))?;
    let input = json!({ "QueueUrl": "exports", "MaxNumberOfMessages": 10, "MessageAttributeNames": ["All"] });
    let messages = server.sqs().call("ReceiveMessage", input)?["Messages"].take();
    ensure!(messages.as_array().map(Vec::len) == Some(1), "{messages}");
    ensure!(
        messages[0]["MessageAttributes"]["Holdfast.JobId"]["StringValue"] == holder,
        "{messages}"
    );
    Ok(())
}

#[test]
fn a_workflow_resumes_after_its_lifetime_and_both_lifetimes_run_its_undos() -> Result<()> {
    let server = Server::dev()?;
    let caller = developer(&server)?;
    let charge = json!({ "mark": ["charge"], "parts": [{ "name": "charge", "output": 1 }] });

    put(&caller, "expiring", json!({ "expires_seconds": 60 }))?;
    let job = claim(&caller)?;
    tell(&caller, &job, "parts", charge.clone())?;
    tell(
        &caller,
        &job,
        "wait",
        json!({ "name": "rest", "for": "time", "seconds": 100 }),
    )?;
    server.advance(Duration::from_secs(120))?;

    let resumed = claim(&caller)?;
    ensure!(resumed["on_failure"].is_null(), "{resumed}");
    tell(
        &caller,
        &resumed,
        "fail",
        json!({ "class": "transient", "retry_after_seconds": 0 }),
    )?;
    let hook = claim(&caller)?;
    ensure!(
        hook["on_failure"] == true && hook["error"]["code"] == "expired",
        "{hook}"
    );
    ensure!(ask(&caller, &hook, "succeed", json!({ "output": 1 }))?.0 == 400);
    tell(&caller, &hook, "succeed", json!({}))?;
    ensure!(claim(&caller)?["cancelling"] == true);

    caller.done("PUT /limits/exports", &json!({ "quarantine_seconds": 60 }))?;
    put(&caller, "failing", json!({}))?;
    let job = claim(&caller)?;
    tell(&caller, &job, "parts", charge)?;
    tell(&caller, &job, "fail", json!({ "class": "permanent" }))?;
    tell(&caller, &claim(&caller)?, "succeed", json!({}))?;
    server.advance(Duration::from_secs(120))?;
    let undoing = claim(&caller)?;
    ensure!(
        undoing["id"] == "failing" && undoing["cancelling"] == true,
        "{undoing}"
    );
    Ok(())
}

#[test]
fn a_waiting_worker_with_the_hook_gets_an_expired_job_past_one_that_has_waited_longer() -> Result<()> {
    let server = Server::dev()?;
    let caller = developer(&server)?;
    caller.done("POST /jobs/exports/pause", &json!({}))?;

    thread::scope(|scope| {
        let without_hook =
            scope.spawn(|| caller.done("POST /claims/exports", &json!({ "wait_seconds": 20 })));
        wait_until_parked(&[&server], 1)?;
        let with_hook = scope.spawn(|| claim(&caller));
        wait_until_parked(&[&server], 2)?;

        put(&caller, "stale", json!({ "expires_seconds": 1 }))?;
        let waiting = wait_for_state(&caller, "stale", "waiting")?;
        ensure!(waiting["wait"]["reason"] == "on_failure", "{waiting}");
        caller.done("POST /jobs/exports/resume", &json!({}))?;
        ensure!(with_hook.join().unwrap()?["id"] == "stale");

        put(&caller, "fresh", json!({}))?;
        ensure!(without_hook.join().unwrap()?["jobs"][0]["id"] == "fresh");
        Ok(())
    })
}

#[test]
fn holds_rates_hooks_lifetimes_and_pauses_survive_a_failover() -> Result<()> {
    let mut trio = Trio::form()?;
    let leader = trio.leader()?;
    let other = (leader + 1) % 3;
    {
        let caller = developer(&trio.nodes[other])?;
        caller.done(
            "PUT /limits/exports",
            &json!({ "rate_per_group": { "jobs": 1, "per_seconds": 3_600 } }),
        )?;
        put(&caller, "held-1", json!({}))?;
        tell(
            &caller,
            &claim(&caller)?,
            "snooze",
            json!({ "seconds": 3_600, "group": true }),
        )?;
        put(&caller, "limited-1", json!({ "group": "acme" }))?;
        tell(&caller, &claim(&caller)?, "succeed", json!({}))?;
        put(&caller, "failed", json!({ "group": "globex", "kind": "export" }))?;
        tell(
            &caller,
            &claim(&caller)?,
            "fail",
            json!({ "class": "permanent", "code": "broken" }),
        )?;

        put(&caller, "held-2", json!({}))?;
        put(&caller, "limited-2", json!({ "group": "acme" }))?;
        caller.done("POST /jobs/exports/pause", &json!({}))?;
        put(
            &caller,
            "stale",
            json!({ "group": "initech", "expires_seconds": 1 }),
        )?;
    }

    trio.nodes[leader].kill()?;
    let caller = Caller(&trio.nodes[other], Signer::new("any", "any"));
    wait_for_state(&caller, "stale", "waiting")?;
    ensure!(get(&caller, "?max=0")?["paused"] == true);
    caller.done("POST /jobs/exports/resume", &json!({}))?;

    let mut ends = Vec::new();
    for _ in 0..2 {
        let hook = claim(&caller)?;
        ensure!(hook["on_failure"] == true, "{hook}");
        ends.push(tell(&caller, &hook, "succeed", json!({}))?["state"].take());
    }
    ensure!(
        ends.contains(&json!("quarantined")) && ends.contains(&json!("discarded")),
        "{ends:?}"
    );

    ensure!(caller.done("POST /claims/exports", &json!({}))?["jobs"] == json!([]));
    for (id, reason) in [("/held-2", "group_held"), ("/limited-2", "limit")] {
        ensure!(get(&caller, id)?["wait"]["reason"] == reason);
    }
    Ok(())
}

#[test]
fn a_waiting_worker_gets_a_hook_although_the_rate_is_used_up() -> Result<()> {
    let server = Server::dev()?;
    let caller = developer(&server)?;
    let rate = json!({ "jobs": 1, "per_seconds": 3_600 });
    caller.done(
        "PUT /limits/exports",
        &json!({ "rate": rate, "rate_per_group": rate }),
    )?;
    let export = json!({ "group": "acme", "kind": "export" });
    put(&caller, "report", export.clone())?;
    let job = claim(&caller)?;

    let hook = thread::scope(|scope| {
        let waiting = scope.spawn(|| claim(&caller));
        wait_until_parked(&[&server], 1)?;
        tell(
            &caller,
            &job,
            "fail",
            json!({ "class": "permanent", "code": "broken" }),
        )?;
        waiting.join().unwrap()
    })?;
    ensure!(hook["on_failure"] == true, "{hook}");

    let repeated = put(&caller, "report", export)?;
    ensure!(repeated["next_state"] == "quarantined", "{repeated}");
    Ok(())
}
