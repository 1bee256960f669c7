//! Feature levels 22 and 23: a typed step result, a job that waits for any of several events, and a job that has
//! continued in a new round.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::job_options::claim_only;
use crate::release::call::LAST_LEASE;
use crate::release::content::Account;
use crate::release::site::Site;
use crate::release::survey::{list, read_jobs};
use crate::release::transcript::forget;

/// The duration of the waits of the job `racing`, which end on a date.
pub(in crate::release) const WAIT_SECONDS: u32 = 30 * 86_400;

/// Returns a step result in the format that the libraries use for values that JSON cannot represent
/// (`docs/internals/formats/recorded.md`).
fn typed_result() -> Value {
    json!({
        "$holdfast": 1,
        "value": { "price": "20", "sizes": [1, 2] },
        "types": [[["price"], "decimal"], [["sizes"], "tuple"]],
    })
}

/// Fills the queue `rounds`: `racing` waits for a timer or one of two signals, and `looping` is queued for its second round.
pub(in crate::release) fn add(site: &mut Site, account: &Account) -> Result<()> {
    let key = &account.key;
    account.create_queue(site, "rounds", json!({}))?;

    site.rest(
        key,
        "PUT /jobs/rounds/racing",
        json!({ "kind": "flow", "payload": 1 }),
    )?;
    let lease = claim_only(site, account, "rounds", "racing")?;
    record_step(site, account, "racing", &lease, &typed_result())?;
    let state = wait_for_any(site, account, &lease)?;
    ensure!(state == "waiting", "the job with a set of waits is {state}");

    site.rest(
        key,
        "PUT /jobs/rounds/looping",
        json!({ "kind": "flow", "payload": 1 }),
    )?;
    let lease = claim_only(site, account, "rounds", "looping")?;
    record_step(site, account, "looping", &lease, &json!("first round"))?;
    site.rest(
        key,
        "PUT /jobs/rounds/looping/signals/unread",
        json!({ "output": "kept" }),
    )?;

    let next_round = json!({ "id": "looping", "kind": "flow", "payload": 2 });
    let continuation = json!({ "lease": lease, "continue": true, "jobs": [next_round] });
    site.rest(key, "POST /jobs/rounds/looping/succeed", continuation)?;
    Ok(())
}

/// Reports the step `quote`, and returns the output that is stored for that step.
fn record_step(site: &mut Site, account: &Account, id: &str, lease: &Value, output: &Value) -> Result<Value> {
    let step = json!({ "name": "quote", "output": output, "duration_ms": 12 });
    let body = json!({ "lease": lease, "parts": [step] });
    let mut stored = site.rest(&account.key, &format!("POST /jobs/rounds/{id}/parts"), body)?;
    Ok(stored["parts"][0]["output"].take())
}

/// Makes the job `racing` wait for the first of three events, and returns the job's state.
fn wait_for_any(site: &mut Site, account: &Account, lease: &Value) -> Result<Value> {
    let waits = [("deadline", "time"), ("done", "signal"), ("error", "signal")]
        .map(|(name, event)| json!({ "name": name, "for": event, "seconds": WAIT_SECONDS }));
    let body = json!({ "lease": lease, "any": waits });
    let mut response = site.rest(&account.key, "POST /jobs/rounds/racing/wait", body)?;
    Ok(response["state"].take())
}

/// Reads both jobs with their parts.
pub(in crate::release) fn read(site: &mut Site, account: &Account) -> Result<()> {
    read_jobs(site, account, "rounds", "payload=true&output=true")?;
    for id in ["racing", "looping"] {
        site.rest(
            &account.key,
            &format!("GET /jobs/rounds/{id}/parts?output=true"),
            Value::Null,
        )?;
    }
    Ok(())
}

/// Runs both jobs to completion. `racing` cannot be claimed until one of its signals arrives.
pub(in crate::release) fn exercise(site: &mut Site, account: &Account) -> Result<()> {
    let key = &account.key;
    let lease = Value::from(LAST_LEASE);

    claim_only(site, account, "rounds", "looping")?;
    let parts = site.rest(key, "GET /jobs/rounds/looping/parts?output=true", Value::Null)?;
    let names: Vec<_> = list(&parts, "parts").iter().map(|part| &part["name"]).collect();
    ensure!(names == ["unread"], "the second round has the parts {parts}");
    site.rest(
        key,
        "POST /jobs/rounds/looping/succeed",
        json!({ "lease": lease }),
    )?;

    site.rest(
        key,
        "PUT /jobs/rounds/racing/signals/error",
        json!({ "output": "no font" }),
    )?;
    forget(site, &["ended", "started"]);
    claim_only(site, account, "rounds", "racing")?;

    let recorded = record_step(site, account, "racing", &lease, &json!("repeated"))?;
    ensure!(
        recorded == typed_result(),
        "the typed result has become {recorded}"
    );
    site.rest(key, "POST /jobs/rounds/racing/succeed", json!({ "lease": lease }))?;
    Ok(())
}
