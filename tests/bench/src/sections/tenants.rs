//! Benchmarks of jobs for many customers: a failing group, a rate per group, blocked groups and idle workers.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use harness::Server;
use serde_json::{Value, json};
use xtask::install::{self, home, node_packages};

use super::job_libraries::{median_of, on_redis, on_server, program, programs};
use crate::Bench;
use crate::bar::Bar;
use crate::client::Client;
use crate::report::{Report, grouped, median};

const WAIT_BESIDE_FAILURES: Bar = Bar::bound(2.0, "");
const REJECTED_CALLS: Bar = Bar::bound(0.1, "");
const CLAIM_BESIDE_BLOCKED: Bar = Bar::bound(1.5, "");
const MEMORY_BESIDE_BULLMQ: Bar = Bar::bound(1.0, "");

/// Runs a Node.js program against a new server in each run, and returns the figures.
fn node_runs(bench: &Bench, script: &str, count: u32) -> Result<Vec<Value>> {
    let run = |_| {
        let server = Server::start(bench.signed())?;
        on_server(&mut program(install::node(), script, count), &server)
    };
    (0..bench.effort.runs).map(run).collect()
}

/// Compares the wait of healthy customers beside one whose jobs all fail with their wait alone.
pub(super) fn failing_customer(bench: &Bench, report: &mut Report) -> Result<()> {
    let runs = node_runs(bench, "failing_customer.mjs", 500)?;
    let [beside, alone] = ["beside_millis", "alone_millis"].map(|field| median_of(&runs, field));
    report.bar(
        "median wait of 20 healthy customers beside 500 failing jobs of another / alone, Node worker",
        format!("{beside:.1} / {alone:.1} ms = {:.2}", beside / alone),
        beside / alone,
        &WAIT_BESIDE_FAILURES,
    );
    Ok(())
}

/// Counts the calls that a provider rejects if `rate_per_group` matches its limit.
pub(super) fn provider_rate(bench: &Bench, report: &mut Report) -> Result<()> {
    let jobs = 150;
    let rejected = median_of(&node_runs(bench, "provider_rate.mjs", jobs)?, "rejected") / f64::from(jobs);
    report.bar(
        "calls that a provider of 5 calls in 2 s rejects, for each of 150 jobs",
        format!("{rejected:.3}"),
        rejected,
        &REJECTED_CALLS,
    );
    Ok(())
}

/// Compares the idle memory of a Node.js process that has 43 workers with BullMQ's.
pub(super) fn idle_workers(bench: &Bench, report: &mut Report) -> Result<()> {
    let workers = 43;
    let packages = home()?.join("node-peers");
    node_packages(&packages, &programs())?;

    let ours = median_of(&node_runs(bench, "idle_workers.mjs", workers)?, "megabytes");
    let mut bullmq = program(install::node(), "idle_workers.mjs", workers);
    bullmq.env("NODE_PATH", packages.join("node_modules"));
    let theirs = (0..bench.effort.runs).map(|_| on_redis(&mut bullmq, &mut String::new()));
    let theirs = median_of(&theirs.collect::<Result<Vec<_>>>()?, "megabytes");

    report.bar(
        "idle memory of a Node.js process with 43 workers / BullMQ",
        format!("{ours:.0} / {theirs:.0} MB = {:.2}", ours / theirs),
        ours / theirs,
        &MEMORY_BESIDE_BULLMQ,
    );
    Ok(())
}

/// Compares a claim beside 100,000 groups that are held or at their rate with one beside 100.
pub(super) fn blocked_groups(bench: &Bench, report: &mut Report) -> Result<()> {
    let server = Server::start(bench.dev())?;
    let mut client = Client::connect(&server)?;
    let sizes = [100_000, 100];
    for groups in sizes {
        block_groups(&mut client, groups)?;
    }

    let mut micros = [Vec::new(), Vec::new()];
    for number in 0..bench.effort.operations {
        for (groups, micros) in sizes.into_iter().zip(&mut micros) {
            let id = format!("free-{number}");
            client.rest(&format!("PUT /jobs/q{groups}/{id}"), &json!({ "group": id }))?;

            let began = Instant::now();
            let claimed = client.rest(
                &format!("POST /claims/q{groups}"),
                &json!({ "lease_seconds": 3_600 }),
            )?;
            micros.push(began.elapsed().as_secs_f64() * 1e6);
            ensure!(claimed["jobs"][0]["id"] == id, "{claimed}");
        }
    }

    let [many, few] = micros.map(median);
    report.bar(
        &format!(
            "a claim beside {} / 100 groups that are held or at their rate (--dev)",
            grouped(sizes[0])
        ),
        format!("{many:.0} / {few:.0} us = {:.2}", many / few),
        many / few,
        &CLAIM_BESIDE_BLOCKED,
    );
    Ok(())
}

/// Creates a queue in which each group has a due job. Half of the groups are at their rate, and half are held.
fn block_groups(client: &mut Client, groups: u32) -> Result<()> {
    let queue = format!("q{groups}");
    client.create_queue(&queue)?;
    let limits = json!({ "rate_per_group": { "jobs": 1, "per_seconds": 3_600 } });
    client.rest(&format!("PUT /limits/{queue}"), &limits)?;

    for first in (0..groups).step_by(50) {
        let of_group = |group: u32| {
            ["a", "b"].map(|job| json!({ "id": format!("{group}-{job}"), "group": group.to_string() }))
        };
        let jobs: Vec<_> = (first..first + 50).flat_map(of_group).collect();
        client.rest(&format!("POST /jobs/{queue}"), &json!({ "jobs": jobs }))?;

        let claimed = client.rest(&format!("POST /claims/{queue}"), &json!({ "max": 100 }))?;
        let report = |(position, job): (usize, &Value)| {
            if position.is_multiple_of(2) {
                json!({ "id": job["id"], "lease": job["lease"], "step": "succeed" })
            } else {
                json!({ "id": job["id"], "lease": job["lease"], "step": "snooze", "seconds": 3_600, "group": true, "ran": false })
            }
        };
        let reports: Vec<_> = claimed["jobs"]
            .as_array()
            .context("no jobs")?
            .iter()
            .enumerate()
            .map(report)
            .collect();
        ensure!(reports.len() == 50, "each group starts one job");
        client.rest(&format!("POST /reports/{queue}"), &json!({ "reports": reports }))?;
    }
    Ok(())
}
