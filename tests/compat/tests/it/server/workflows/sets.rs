//! Sets of waits, the order of parts and failed steps, as a worker sees them.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::Trio;
use harness::{Launch, Server};
use serde_json::{Value, json};

use super::caller::{Caller, check_equal, child, step};

/// Returns the parts that a query finds, each as `[name, sequence, state]`.
fn ordered(caller: &Caller<'_>, query: &str) -> Result<Value> {
    let page = caller.get(&format!("/jobs/flows/a/parts{query}"))?;
    let parts = page["parts"].as_array().into_iter().flatten();
    Ok(parts
        .map(|part| json!([part["name"], part["sequence"], part["state"]]))
        .collect())
}

/// Races a signal, a gather and a sleep, and is cancelled in the end.
fn race(server: &Server) -> Result<()> {
    let caller = Caller::of(server).with_queues()?;
    let claim = caller.start("flows/a")?;
    claim.add(&[step("first", 1), child("c.0"), child("c.slow")])?;
    let any = json!([
        { "name": "day-1", "for": "signal", "of": "approved" },
        { "name": "c", "for": "gather", "seconds": 7_200 },
        { "name": "rest", "for": "time", "seconds": 3_600 },
    ]);
    let answer = claim.tell("wait", json!({ "any": any, "seen": 1, "stay": true }))?;
    check_equal(&json!([answer["state"], answer["over"]]), &json!(["running", []]))?;
    let running = caller.get("/jobs/flows/a")?;
    let waits = &running["waits"];
    let shown = json!([
        running["waiting_for"],
        waits[0]["name"],
        waits[1]["for"],
        waits[2]["of"]
    ]);
    check_equal(&shown, &json!([null, "rest", "children", "approved"]))?;

    ensure!(claim.tell("wait", json!({ "any": any, "seen": 1 }))?["state"] == "waiting");
    let waiting = caller.get("/jobs/flows/a")?;
    check_equal(
        &json!([waiting["waits"], waiting["waiting_for"]]),
        &json!([waits, waits[0]]),
    )?;
    caller.check_idle()?;
    caller.claim("kids/c.0")?.tell("succeed", json!({}))?;

    let claim = caller.claim("flows/a")?;
    check_equal(
        &json!([claim.job["woken_by"], claim.job["waits"]]),
        &json!(["c", null]),
    )?;
    let mut names: Vec<String> = serde_json::from_value(claim.job["wait_names"].clone())?;
    names.sort();
    assert_eq!(names, ["c", "day-1", "rest"]);
    let signal = caller.done("PUT /jobs/flows/a/signals/approved", &json!({}))?;
    ensure!(signal["sequence"] == 2, "{signal}");
    caller.done("POST /jobs/flows/a/cancel", &json!({}))?;
    let answer = claim.tell("wait", json!({ "any": any, "seen": 1 }))?;
    let shown = json!([answer["state"], answer["over"], answer["cancel"]]);
    check_equal(&shown, &json!(["running", ["day-1", "c"], true]))?;
    let stored = claim.add(&[json!({ "name": "c", "output": { "count": 1 }, "gather": true })])?;
    check_equal(
        &json!([stored["cancel"], stored["parts"][0]["sequence"]]),
        &json!([true, 3]),
    )?;
    let expected = json!([["c", 3, "succeeded"], ["approved", 2, "succeeded"]]);
    check_equal(&ordered(&caller, "?since=1")?, &expected)?;
    ensure!(claim.tell("wait", json!({ "any": [any[2]] }))?["state"] == "cancelled");
    ensure!(caller.get("/jobs/flows/a")?.get("waits").is_none());
    Ok(())
}

#[test]
fn the_first_event_of_a_set_wakes_the_job_and_the_other_waits_keep_their_dates() -> Result<()> {
    race(&Server::dev()?)
}

#[test]
fn a_follower_passes_on_sequences_ended_waits_and_a_cancel() -> Result<()> {
    let trio = Trio::form()?;
    let follower = (trio.leader()? + 1) % trio.nodes.len();
    race(&trio.nodes[follower]).with_context(|| trio.logs())
}

#[test]
fn a_failed_step_is_read_back_until_a_replay_clears_it() -> Result<()> {
    let launch = Launch::dev()
        .variable("HOLDFAST_SEAL_KEY", "the seal key of this test, which is long")
        .variable("HOLDFAST_ENCRYPTION", "seal");
    let mut server = Server::start(launch)?;
    let document = json!({ "code": "declined", "message": "no funds" });
    let failed = |name, seen| json!({ "name": name, "output": document, "failed": "declined", "seen": seen });
    {
        let caller = Caller::of(&server).with_queues()?;
        let claim = caller.start("flows/a")?;
        claim.add(&[failed("ship", 0)])?;
        claim.add(&[failed("refund", 1)])?;
        let known = claim.add(&[step("ship", 1)])?;
        let part = &known["parts"][0];
        let error = json!({ "class": "permanent", "code": "declined", "message": null });
        let shown = json!([part["state"], part["error"], part["output"], part["sequence"]]);
        check_equal(&shown, &json!(["failed", error, document, 1]))?;
        claim.tell(
            "fail",
            json!({ "class": "permanent", "code": "diverged", "message": "why" }),
        )?;
        caller.done("POST /jobs/flows/a/replay", &json!({ "accept_path": true }))?;
    }
    server.kill()?;
    server.restart()?;
    let caller = Caller::of(&server);
    let claim = caller.claim("flows/a")?;
    let shown = json!([claim.job["accepts_divergence"], claim.job["failures"]]);
    check_equal(&shown, &json!([true, 0]))?;
    check_equal(
        &caller.parts("flows/a")?,
        &json!([["step", "ship", "failed", document]]),
    )?;
    claim.add(&[step("refund", 1)])?;
    let expected = json!([["refund", 3, "succeeded"], ["ship", 1, "failed"]]);
    check_equal(&ordered(&caller, "")?, &expected)
}

#[test]
fn an_advance_of_the_clock_brings_every_pending_wait_nearer() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let sleep = |name: &str, minutes: u32| json!({ "name": name, "for": "time", "seconds": minutes * 60 });
    let mut any = vec![sleep("one", 10), sleep("two", 20), sleep("three", 30)];
    caller.start("flows/a")?.tell("wait", json!({ "any": any }))?;
    server.advance(Duration::from_secs(25 * 60))?;
    let claim = caller.claim("flows/a")?;
    any.push(sleep("four", 10));
    let over = || claim.tell("wait", json!({ "any": any, "stay": true }));
    check_equal(&over()?["over"], &json!(["one", "two"]))?;
    server.advance(Duration::from_secs(11 * 60))?;
    check_equal(&over()?["over"], &json!(["one", "two", "three", "four"]))?;
    let expected = json!([["four", 4, "timed_out"], ["three", 3, "timed_out"]]);
    check_equal(&ordered(&caller, "?since=2")?, &expected)
}

#[test]
fn a_record_lets_the_timeout_begin_again() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    caller.done("PUT /jobs/flows/a", &json!({ "timeout_seconds": 600 }))?;
    let claim = caller.claim("flows/a")?;
    for (name, restarts) in [("one", true), ("two", true), ("three", false)] {
        server.advance(Duration::from_secs(400))?;
        claim.tell(
            "parts",
            json!({ "parts": [step(name, 1)], "restart_timeout": restarts }),
        )?;
    }
    server.advance(Duration::from_secs(400))?;
    claim.refused(
        "parts",
        json!({ "parts": [step("four", 1)] }),
        "409 lease_lost",
        "",
    )
}

#[test]
fn a_malformed_set_or_record_is_refused_and_stores_nothing() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let claim = caller.start("flows/a")?;
    let rest = json!({ "name": "x", "for": "time" });
    let many: Vec<_> = (0..1_001)
        .map(|number| json!({ "name": format!("{number:0128}"), "for": "time" }))
        .collect();
    let failed_child = json!({ "name": "c.0", "job": child("c.0")["job"], "failed": "bad" });
    for (verb, body, text) in [
        ("wait", json!({}), "either one wait"),
        (
            "wait",
            json!({ "name": "x", "for": "time", "stay": true }),
            "either one wait",
        ),
        ("wait", json!({ "any": [rest], "seconds": 5 }), "either one wait"),
        ("wait", json!({ "any": [] }), "1 to 1000 waits"),
        ("wait", json!({ "any": many }), "1 to 1000 waits"),
        (
            "wait",
            json!({ "any": [rest, { "name": "x", "for": "gather" }] }),
            "any[1]",
        ),
        (
            "wait",
            json!({ "any": [rest, { "name": "y", "for": "time", "of": "go" }] }),
            "Only a wait for a signal",
        ),
        (
            "wait",
            json!({ "name": "x", "for": "room", "bytes": 3 << 20 }),
            "2 MiB",
        ),
        (
            "parts",
            json!({ "parts": [{ "name": "c", "output": 1, "gather": true }] }),
            "needs its first child",
        ),
        (
            "parts",
            json!({ "parts": [{ "name": "s", "output": 1, "failed": "a b" }] }),
            "failed",
        ),
        ("parts", json!({ "parts": [failed_child] }), "either an output"),
    ] {
        claim.refused(verb, body, "400 invalid", text)?;
    }
    let job = caller.get("/jobs/flows/a")?;
    check_equal(
        &json!([job["state"], job["parts"], job["waits"]]),
        &json!(["running", null, null]),
    )
}
