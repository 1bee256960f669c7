//! Feature level 26: topic archives, and a running replay with live messages that wait behind it.
//!
//! The replay stands still at its account's quota, so it has an account of its own.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::release::call::Call;
use crate::release::site::{LIMIT, Site};
use crate::release::survey::{list, receive_all, text};
use crate::release::transcript::forget;
use crate::wait_for;

/// The name and number of the account whose replay is in the snapshot.
pub(in crate::release) const EARLY: (&str, &str) = ("early-replay", "888888888881");
/// The name and number of the account whose replay is only in the log.
pub(in crate::release) const LATE: (&str, &str) = ("late-replay", "888888888882");

const ARCHIVED: usize = 5;
const LIVE: usize = 2;
/// The quota under which a replay delivers three messages, and live messages are still accepted.
const MESSAGES_MAX: usize = 6;

/// Creates an account with the archived topics `shipments` and `rates.fifo`, and starts a replay of `rates.fifo`.
pub(in crate::release) fn add(site: &mut Site, (name, number): (&str, &str)) -> Result<()> {
    site.control("POST /api/v1/tenants", json!({ "name": name, "account": number }))?;
    let publish = |site: &mut Site, body: &str| {
        run(
            site,
            name,
            &format!("topic publish rates.fifo {body} --group a --dedup {body}"),
        )
    };

    for line in [
        "topic create shipments --archive 365d",
        "topic publish shipments standard --attr kind=old",
        "sub create shipments tracking --create --raw",
        "topic create rates.fifo --archive 365d",
    ] {
        run(site, name, line)?;
    }
    for number in 0..ARCHIVED {
        publish(site, &format!("archived-{number}"))?;
    }

    run(site, name, "sub create rates.fifo rates.fifo --create --raw")?;
    set_quota(site, name, MESSAGES_MAX)?;
    run(
        site,
        name,
        "sub replay rates.fifo rates.fifo --from earliest --detach",
    )?;
    wait_for("the replay to reach the quota", LIMIT, || {
        let archive = site.ask(read_archive(name, "rates.fifo"))?.answer;
        Ok((archive["replays"][0]["delivered"] == MESSAGES_MAX / 2).then_some(()))
    })?;

    for number in 0..LIVE {
        publish(site, &format!("live-{number}"))?;
    }
    site.wait_until_caught_up()
}

fn run(site: &mut Site, account: &str, line: &str) -> Result<Value> {
    site.verb(None, &format!("{line} --tenant {account} --json"))
}

fn set_quota(site: &mut Site, account: &str, messages: usize) -> Result<()> {
    let quotas = json!({ "quotas": { "messages": messages } });
    site.control(&format!("PATCH /api/v1/tenants/{account}"), quotas)
        .map(drop)
}

fn read_archive(account: &str, topic: &str) -> Call {
    Call::get(
        0,
        &format!("/api/v1/tenants/{account}/api/topics/{topic}/archive"),
    )
}

/// Reads both archives, lets the running replay end, and replays the other archive.
pub(in crate::release) fn exercise(site: &mut Site, (name, number): (&str, &str)) -> Result<()> {
    site.call(read_archive(name, "shipments"))?;
    let archive = site.call(read_archive(name, "rates.fifo"))?;
    let replay = &archive["replays"][0];
    ensure!(
        replay["status"] == "running" && replay["withheld"] == LIVE,
        "no live messages wait behind a running replay: {archive}"
    );

    set_quota(site, name, 100)?;
    forget(site, &["near_limits", "usage"]);
    site.verb(None, &format!("ops watch {} --json", text(replay, "id")?))?;

    receive_all(site, number, "rates.fifo")?;
    let received = site
        .steps
        .last()
        .map_or(&[][..], |step| list(&step.answer, "Messages"));
    let bodies: Vec<_> = received
        .iter()
        .filter_map(|message| message["Body"].as_str())
        .collect();
    ensure!(
        bodies.len() == ARCHIVED + LIVE && bodies.is_sorted(),
        "the live messages do not follow the archived ones: {bodies:?}"
    );

    run(site, name, "sub replay shipments tracking --from earliest")?;
    forget(site, &["id", "started"]);
    ensure!(
        receive_all(site, number, "tracking")? == 1,
        "the archived message is gone"
    );
    Ok(())
}
