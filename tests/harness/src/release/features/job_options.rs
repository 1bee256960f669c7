//! Feature level 14: timeouts, backoff, unique keys, progress, outputs and follow-ups of jobs, and the limits of a queue.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::release::content::{Account, LEASE_SECONDS};
use crate::release::site::Site;
use crate::release::survey::{list, read_jobs};

const DAY_SECONDS: u32 = 86_400;
/// The delay of the jobs `delayed` and `hurried`.
pub(in crate::release) const DELAY_SECONDS: u32 = 400 * DAY_SECONDS;

/// Returns a job submission that sets every option. The body is not canonical JSON, so the server stores a digest of
/// the parsed value.
pub(super) fn with_all_options(unique_key: &str) -> Value {
    json!({
        "kind": "report", "body": r#"{ "b": 1, "a": 2 }"#, "timeout_seconds": DAY_SECONDS, "backoff": backoff(),
        "unique_key": unique_key, "metadata": { "customer": "acme" }, "group": "acme",
    })
}

fn backoff() -> Value {
    json!({ "first_seconds": LEASE_SECONDS, "factor": 1.5, "max_seconds": 7 * DAY_SECONDS, "jitter": 0.25 })
}

/// Fills the queues `reports`, `mail` and `limited`. Returns the lease of the job `progressing`.
pub(in crate::release) fn add(site: &mut Site, account: &Account) -> Result<Value> {
    for queue in ["reports", "mail", "limited"] {
        account.create_queue(site, queue, json!({}))?;
    }

    let key = &account.key;
    let follow_up =
        json!({ "queue": "mail", "id": "follow-up", "kind": "notify", "payload": { "report": 42 } });
    let progress = json!({ "done": 3, "total": 10, "text": "page 3" });
    let mut lease = Value::Null;

    // A handler's backoff and timeout apply only to a job that was submitted without these options.
    for (id, job, call, mut body) in [
        (
            "finished",
            with_all_options("finished"),
            "succeed",
            json!({ "output": { "rows": 42 }, "jobs": [follow_up] }),
        ),
        (
            "snoozed",
            with_all_options("snoozed"),
            "snooze",
            json!({ "seconds": 7 * DAY_SECONDS }),
        ),
        (
            "failed",
            json!({}),
            "fail",
            json!({ "class": "transient", "code": "busy", "backoff": backoff() }),
        ),
        (
            "progressing",
            json!({}),
            "heartbeat",
            json!({ "lease_seconds": LEASE_SECONDS, "timeout_seconds": DAY_SECONDS, "progress": progress }),
        ),
    ] {
        site.rest(key, &format!("PUT /jobs/reports/{id}"), job)?;
        lease = claim_only(site, account, "reports", id)?;
        body["lease"] = lease.clone();
        site.rest(key, &format!("POST /jobs/reports/{id}/{call}"), body)?;
    }

    // Use a delay, which follows the state clock. A `run_at` date would come due while the fixture is stored in the
    // repository.
    for id in ["delayed", "hurried"] {
        let mut job = with_all_options(id);
        job["delay_seconds"] = DELAY_SECONDS.into();
        site.rest(key, &format!("PUT /jobs/reports/{id}"), job)?;
    }
    site.rest(key, "POST /jobs/reports/hurried/run", json!({}))?;

    add_limits(site, account)?;
    Ok(lease)
}

/// Sets limits under which only the job `b1` can be claimed next. The group limit blocks `a2`, and the rate limit
/// blocks `c1`.
fn add_limits(site: &mut Site, account: &Account) -> Result<()> {
    let limits = json!({ "concurrency": 5, "concurrency_per_group": 1, "rate": { "jobs": 2, "per_seconds": DAY_SECONDS } });
    site.rest(&account.key, "PUT /limits/limited", limits)?;
    for id in ["a1", "a2", "b1", "c1"] {
        site.rest(
            &account.key,
            &format!("PUT /jobs/limited/{id}"),
            json!({ "group": &id[..1] }),
        )?;
        if id == "a1" {
            claim_only(site, account, "limited", id)?;
        }
    }
    Ok(())
}

/// Claims the available jobs of `queue`, checks that the job `id` is the only one, and returns its lease.
pub(super) fn claim_only(site: &mut Site, account: &Account, queue: &str, id: &str) -> Result<Value> {
    let claim = json!({ "worker": "fixture", "max": 10, "lease_seconds": LEASE_SECONDS });
    let answer = site.rest(&account.key, &format!("POST /claims/{queue}"), claim)?;
    let jobs = list(&answer, "jobs");
    ensure!(
        jobs.len() == 1 && jobs[0]["id"] == id,
        "{queue} gave {answer} instead of {id}"
    );
    Ok(jobs[0]["lease"].clone())
}

/// Reads the jobs with their outputs, and the limits.
pub(in crate::release) fn read(site: &mut Site, account: &Account) -> Result<()> {
    for queue in ["reports", "mail", "limited"] {
        read_jobs(site, account, queue, "payload=true&output=true")?;
    }
    site.rest(&account.key, "GET /limits/limited", Value::Null)
        .map(drop)
}

/// Uses a stored payload digest, unique key and lease, then claims the jobs that are due and within the limits.
pub(in crate::release) fn exercise(site: &mut Site, account: &Account) -> Result<()> {
    for (request, body) in [
        (
            "PUT /jobs/reports/finished",
            json!({ "kind": "report", "payload": { "a": 2, "b": 1 } }),
        ),
        (
            "PUT /jobs/reports/rival",
            json!({ "kind": "report", "unique_key": "snoozed" }),
        ),
        (
            "POST /jobs/reports/progressing/succeed",
            json!({ "lease": account.report_lease, "output": "done" }),
        ),
    ] {
        site.rest(&account.key, request, body)?;
    }

    for (queue, id) in [("reports", "hurried"), ("mail", "follow-up"), ("limited", "b1")] {
        claim_only(site, account, queue, id)?;
    }
    Ok(())
}
