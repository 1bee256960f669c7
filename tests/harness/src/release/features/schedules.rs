//! Feature level 14: schedules.
//!
//! Schedules follow the wall clock, and a fixture may be opened on any date. Each schedule is therefore either paused,
//! or skips ticks because its last job is still queued.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::job_options::with_all_options;
use crate::release::call::Call;
use crate::release::content::Account;
use crate::release::site::{LIMIT, Site};
use crate::release::survey::{read_jobs, text};
use crate::release::transcript::forget;
use crate::wait_for;

/// Adds an active, a paused and a deleted schedule to the queue `scheduled`.
pub(in crate::release) fn add(site: &mut Site, account: &Account) -> Result<()> {
    account.create_queue(site, "scheduled", json!({}))?;

    let active = json!({
        "cron": "0 6 * * 1-5", "timezone": "Europe/Berlin", "overlap": "skip", "paused": true,
        "kind": "report", "payload": { "format": "pdf" }, "payload_version": 2, "max_attempts": 5,
    });

    let mut paused = with_all_options("hourly");
    paused["every_seconds"] = 3_600.into();
    paused["missed"] = "all".into();
    paused["paused"] = true.into();

    for (request, body) in [
        ("PUT /schedules/scheduled/active", active),
        ("POST /schedules/scheduled/active/run", json!({ "id": "by-hand" })),
        ("POST /schedules/scheduled/active/resume", json!({})),
        ("PUT /schedules/scheduled/paused", paused.clone()),
        ("PUT /schedules/scheduled/deleted", paused),
        ("DELETE /schedules/scheduled/deleted", Value::Null),
    ] {
        site.rest(&account.key, request, body)?;
    }
    Ok(())
}

/// Adds a schedule to the queue `ticks`, waits until the schedule has submitted a job and skipped a tick, then pauses
/// the schedule. Takes up to two seconds.
pub(in crate::release) fn add_ticks(site: &mut Site, account: &Account) -> Result<()> {
    account.create_queue(site, "ticks", json!({}))?;
    let schedule = json!({ "every_seconds": 1, "overlap": "skip", "missed": "none", "kind": "ping" });
    site.rest(&account.key, "PUT /schedules/ticks/ping", schedule)?;

    wait_for("a tick to be skipped", LIMIT, || {
        let shown = site.ask(Call::rest(&account.key, "GET /schedules/ticks/ping", Value::Null))?;
        Ok(shown.answer["skipped"].as_u64().filter(|count| *count > 0))
    })?;

    site.rest(&account.key, "POST /schedules/ticks/ping/pause", json!({}))
        .map(drop)
}

/// Reads the schedules and jobs of the queue `scheduled`.
pub(in crate::release) fn read(site: &mut Site, account: &Account) -> Result<()> {
    for path in ["", "/active?payload=true", "/paused?payload=true"] {
        site.rest(
            &account.key,
            &format!("GET /schedules/scheduled{path}"),
            Value::Null,
        )?;
        forget(site, &["next", "skipped"]);
    }
    read_jobs(site, account, "scheduled", "payload=true")
}

/// Submits a job from the stored schedule `paused`, then resumes the schedule `ping` and waits for a tick. All accounts
/// resume before any account waits, so the waits overlap.
pub(in crate::release) fn exercise(site: &mut Site, accounts: &[Account]) -> Result<()> {
    for account in accounts {
        let key = &account.key;
        site.rest(
            key,
            "POST /schedules/scheduled/paused/run",
            json!({ "id": "again" }),
        )?;
        forget(site, &["created", "scheduled_at"]);

        read_jobs(site, account, "ticks", "payload=true")?;
        let schedule = site.rest(key, "GET /schedules/ticks/ping", Value::Null)?;
        let last = text(&schedule["last"], "job_id")?;
        site.rest(key, &format!("POST /jobs/ticks/{last}/cancel"), json!({}))?;
        site.rest(key, "POST /schedules/ticks/ping/resume", json!({}))?;
        forget(site, &["last", "next", "skipped"]);
    }

    for account in accounts {
        let claim = site.rest(&account.key, "POST /claims/ticks", json!({ "wait_seconds": 20 }))?;
        ensure!(
            claim["jobs"][0]["schedule"] == "ping",
            "the schedule does not tick"
        );
        forget(site, &["created", "id", "scheduled_at"]);
    }
    Ok(())
}
