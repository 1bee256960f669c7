//! The rows of a workflow's history, and the replay from a row whose failure is recorded.

use anyhow::{Context, Result, ensure};
use harness::{Server, Shell};
use serde_json::{Value, json};

use super::caller::{Caller, check_equal, child, says, step};

fn rows(caller: &Caller<'_>, id: &str) -> Result<Vec<Value>> {
    let listed = caller.get(&format!("/jobs/flows/{id}/rows?fold=true"))?;
    listed["rows"].as_array().cloned().context("a list of rows")
}

/// Returns each row as `TYPE NAME STATE`.
fn outline(rows: &[Value]) -> Vec<String> {
    let words = |row: &Value| {
        ["type", "name", "state"]
            .map(|field| row[field].as_str().unwrap_or("-"))
            .join(" ")
    };
    rows.iter().map(words).collect()
}

/// Returns the last event of a job's timeline that has this name.
fn event(caller: &Caller<'_>, id: &str, name: &str) -> Result<Value> {
    let job = caller.get(&format!("/jobs/flows/{id}"))?;
    let mut events = job["timeline"].as_array().context("a timeline")?.iter();
    events
        .rfind(|event| event["event"] == name)
        .cloned()
        .context("the event")
}

fn suspend(caller: &Caller<'_>, id: &str, waits: &Value) -> Result<()> {
    let claim = caller.start(&format!("flows/{id}"))?;
    check_equal(
        &claim.tell("wait", json!({ "any": waits }))?["state"],
        &json!("waiting"),
    )
}

#[test]
fn a_wait_that_has_ended_has_its_type_its_result_and_its_start() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let sleep = json!({ "name": "nap", "for": "time", "seconds": 600 });
    let signal = json!({ "name": "go", "for": "signal", "seconds": 9_000 });
    let receive = json!({ "name": "reply", "for": "message", "of": "chat", "seconds": 600 });

    for (id, wait, effect, expected) in [
        ("slept", &sleep, "ends_sleep", ["sleep", "nap", "elapsed"]),
        (
            "silent",
            &receive,
            "times_out_message",
            ["message", "reply", "timed_out"],
        ),
    ] {
        suspend(&caller, id, &json!([wait]))?;
        assert_eq!(caller.get(&format!("/jobs/flows/{id}"))?["run_effect"], effect);
        caller.done(&format!("POST /jobs/flows/{id}/run"), &json!({}))?;
        caller.claim(&format!("flows/{id}"))?;

        assert_eq!(outline(&rows(&caller, id)?), [expected.join(" ")]);
        let ended = event(&caller, id, "wait_ended")?;
        assert_eq!(
            json!([ended["wait"], ended["outcome"]]),
            json!([expected[0], expected[2]])
        );
    }

    suspend(&caller, "signalled", &json!([signal]))?;
    caller.done("PUT /jobs/flows/signalled/signals/go", &json!({}))?;
    caller.claim("flows/signalled")?;
    let signalled = rows(&caller, "signalled")?;
    assert_eq!(outline(&signalled), ["signal go received"]);
    assert_eq!(
        signalled[0]["at"],
        event(&caller, "signalled", "wait_started")?["at"]
    );

    suspend(&caller, "raced", &json!([sleep, signal]))?;
    caller.done("PUT /jobs/flows/raced/signals/go", &json!({}))?;
    let abandoned = json!({ "name": "nap", "failed": "abandoned", "output": {} });
    caller.claim("flows/raced")?.add(&[abandoned])?;
    assert_eq!(
        outline(&rows(&caller, "raced")?),
        ["signal go received", "sleep nap cancelled"]
    );

    suspend(&caller, "cancelled", &json!([sleep]))?;
    caller.done("POST /jobs/flows/cancelled/cancel", &json!({}))?;
    assert_eq!(outline(&rows(&caller, "cancelled")?), ["sleep - cancelled"]);
    Ok(())
}

#[test]
fn a_step_that_hangs_follows_the_steps_before_it_and_a_gather_is_one_row() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let claim = caller.start("flows/a")?;
    claim.add(&[step("first", 1), child("all.0"), child("all.1")])?;
    claim.add(&[step("second", 2)])?;
    claim.tell("heartbeat", json!({ "steps": ["third"] }))?;

    let mut shown = rows(&caller, "a")?;
    let gather = shown.iter().position(|row| row["type"] == "children");
    let gather = shown.remove(gather.context("a gather")?);
    assert_eq!(gather["children"]["queued"], 2);

    assert_eq!(
        outline(&shown),
        [
            "step first succeeded",
            "step second succeeded",
            "step third running"
        ]
    );
    assert_eq!(shown[2]["at"], shown[1]["ended"]);
    assert_eq!(shown[2]["estimated"], true);
    assert_eq!(
        shown[0]["millis"],
        Value::Null,
        "the worker has reported no duration"
    );
    Ok(())
}

#[test]
fn a_replay_runs_again_from_a_failure_that_the_workflow_has_caught() -> Result<()> {
    let server = Server::dev()?;
    let caller = Caller::of(&server).with_queues()?;
    let shell = Shell::of(&server);
    let catch_and_fail = |id: &str, mut next: Value| {
        let claim = caller.start(&format!("flows/{id}"))?;
        claim.add(&[step("reserve", 1)])?;
        let failure = json!({ "name": "charge", "failed": "declined", "output": {} });
        next["seen"] = claim.add(&[failure])?["parts"][0]["sequence"].take();
        claim.add(&[next])?;
        claim.tell("fail", json!({ "class": "permanent" }))
    };

    for (id, options) in [("same", ""), ("edited", " --payload 2 --keep-steps")] {
        catch_and_fail(id, step("apologise", 1))?;
        says(
            &shell.done(&format!("jobs show flows/{id}"))?,
            &["--from-step charge"],
        )?;
        shell.done(&format!("jobs replay flows/{id} --from-step charge{options}"))?;

        caller.claim(&format!("flows/{id}"))?;
        assert_eq!(outline(&rows(&caller, id)?), ["step reserve succeeded"]);
    }

    catch_and_fail("refunded", child("refund"))?;
    let refunded = rows(&caller, "refunded")?;
    ensure!(
        refunded[1]["kept_by_replay"] == true && refunded[1]["can_rerun"] == false,
        "{refunded:?}"
    );
    for name in ["charge", "reserve"] {
        let body = json!({ "from_step": name });
        caller.refused(
            "POST /jobs/flows/refunded/replay",
            &body,
            "400 invalid",
            "from_step",
        )?;
    }
    Ok(())
}
