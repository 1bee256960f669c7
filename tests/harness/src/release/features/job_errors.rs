//! Feature levels 18 and 19: stack traces, earlier errors, a handler's attempt limit, and unique keys that are released
//! early.

use anyhow::{Result, ensure};
use serde_json::json;

use super::job_options::claim_only;
use crate::release::content::Account;
use crate::release::site::Site;
use crate::release::survey::read_jobs;
use crate::release::transcript::forget;

/// Fills the queue `errors`. The job `retried` is quarantined and its unique key has blocked another submission. The
/// job `started` released its unique key when it was claimed.
pub(in crate::release) fn add(site: &mut Site, account: &Account) -> Result<()> {
    account.create_queue(site, "errors", json!({}))?;
    let key = &account.key;

    site.rest(
        key,
        "PUT /jobs/errors/retried",
        json!({ "payload": 1, "unique_key": "held", "unique_until": "ended" }),
    )?;

    for code in ["busy", "still_busy"] {
        let failure = json!({
            "lease": claim_only(site, account, "errors", "retried")?, "class": "transient", "code": code, "message": "try later",
            "error_type": "TimeoutError", "stack": "at export (report.js:7)", "retry_after_seconds": 0, "max_attempts": 2,
        });
        site.rest(key, "POST /jobs/errors/retried/fail", failure)?;
    }

    site.rest(key, "PUT /jobs/errors/rival", json!({ "unique_key": "held" }))?;

    site.rest(
        key,
        "PUT /jobs/errors/started",
        json!({ "unique_key": "free", "unique_until": "started" }),
    )?;
    claim_only(site, account, "errors", "started").map(drop)
}

/// Reads the jobs with their errors.
pub(in crate::release) fn read(site: &mut Site, account: &Account) -> Result<()> {
    read_jobs(site, account, "errors", "payload=true")
}

/// Checks that the unique key `held` is still taken, and that `free` can be reused.
pub(in crate::release) fn exercise(site: &mut Site, account: &Account) -> Result<()> {
    for (unique_key, holder) in [("held", "retried"), ("free", "rival")] {
        let job = site.rest(
            &account.key,
            "PUT /jobs/errors/rival",
            json!({ "unique_key": unique_key }),
        )?;
        ensure!(job["id"] == holder, "the key {unique_key} belongs to {job}");
        forget(site, &["created"]);
    }
    Ok(())
}
