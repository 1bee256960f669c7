//! The Node and Python job libraries beside BullMQ and Celery, the time from a submission to its result, and what a sick worker costs.
//!
//! The programs in `xtask/peers` do the measuring, and each prints its figures as one line of JSON. They also run by hand.

use std::ffi::OsStr;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use harness::{ACCESS_KEY_ID, SECRET_ACCESS_KEY, Server, VIEWER_TOKEN};
use serde_json::Value;
use xtask::install::{self, home, node_packages, python_packages};
use xtask::tools::{capture, root};

use crate::Bench;
use crate::bar::Bar;
use crate::peers::redis::{ALWAYS, Redis};
use crate::report::{Report, grouped, median};

pub(super) const CONCURRENCY: &str = "16";
const BESIDE_BULLMQ: Bar = Bar::at_least(1.0, 2.0, "");
const BESIDE_CELERY: Bar = Bar::at_least(2.0, 5.0, "");
const BEYOND_SYNCS: Bar = Bar::bound(5.0, "ms");
const BESIDE_SICK_WORKER: Bar = Bar::bound(1.5, "");
/// Celery's default pool, and the one that is like our worker's. The faster one counts.
const POOLS: [&str; 2] = ["prefork", "threads"];

/// Compares the Node worker with BullMQ.
pub(super) fn node(bench: &Bench, report: &mut Report) -> Result<()> {
    let packages = home()?.join("node-peers");
    node_packages(&packages, &programs())?;
    let jobs = bench.effort.drained / 5;
    let drain = |script: &str| {
        let mut command = program(install::node(), script, jobs);
        command
            .arg(CONCURRENCY)
            .env("NODE_PATH", packages.join("node_modules"));
        command
    };
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    let mut durability = String::new();
    for _ in 0..bench.effort.runs {
        let server = Server::start(bench.signed())?;
        ours.push(on_server(&mut drain("drain_holdfast.mjs"), &server)?);
        drop(server);
        theirs.push(on_redis(&mut drain("drain_bullmq.mjs"), &mut durability)?);
    }
    let name = format!("Node worker / BullMQ ({durability})");
    let rates = [&ours, &theirs].map(|runs| median_of(runs, "per_second"));
    compare(report, &name, jobs, rates, &BESIDE_BULLMQ);
    let [ours, theirs] = [&ours, &theirs].map(|runs| median_of(runs, "cpu_micros"));
    report.line(
        "CPU time of the worker's process for each job, Node worker / BullMQ",
        format!("{ours:.0} / {theirs:.0} us"),
    );
    Ok(())
}

/// Compares the Python worker with Celery.
pub(super) fn python(bench: &Bench, report: &mut Report) -> Result<()> {
    let packages = home()?.join("python-peers");
    let requirements = fs::read_to_string(programs().join("requirements.txt"))?;
    python_packages(&packages, &requirements)?;
    let jobs = bench.effort.drained / 50;
    let drain = |script: &str| {
        let mut command = program(packages.join("bin/python"), script, jobs);
        command
            .arg(CONCURRENCY)
            .env("PYTHONPATH", root().join("clients/python"))
            .env("PYTHONDONTWRITEBYTECODE", "1");
        command
    };
    let mut ours = Vec::new();
    let mut durability = String::new();
    let mut theirs = POOLS.map(|pool| (pool, Vec::new()));
    for _ in 0..bench.effort.runs {
        let server = Server::start(bench.signed())?;
        ours.push(on_server(&mut drain("drain_holdfast.py"), &server)?);
        drop(server);
        for (pool, runs) in &mut theirs {
            runs.push(on_redis(drain("drain_celery.py").arg(*pool), &mut durability)?);
        }
    }
    let mut pools = theirs.map(|(pool, runs)| (pool, median_of(&runs, "per_second")));
    pools.sort_by(|(_, one), (_, other)| other.total_cmp(one));
    let [(faster, rate), (slower, slower_rate)] = pools;
    let name = format!("Python worker / Celery with late acks and the {faster} pool ({durability})");
    let rates = [median_of(&ours, "per_second"), rate];
    compare(report, &name, jobs, rates, &BESIDE_CELERY);
    report.line(
        &format!("Celery with the {slower} pool"),
        format!("{slower_rate:.0} per s"),
    );
    Ok(())
}

/// Times a job from its submission to its result, with one idle Node worker.
pub(super) fn round_trip(bench: &Bench, report: &mut Report) -> Result<()> {
    let server = Server::start(bench.signed())?;
    let mut command = program(install::node(), "round_trip.mjs", bench.effort.operations);
    command.arg(server.control_url()).arg(VIEWER_TOKEN);
    let runs = (0..bench.effort.runs).map(|_| on_server(&mut command, &server));
    let runs = runs.collect::<Result<Vec<_>>>()?;
    let [beyond, whole, syncs] =
        ["beyond_syncs_millis", "millis", "syncs"].map(|field| median_of(&runs, field));
    report.bar(
        "submit to result, one idle Node worker, p50 beyond the two syncs that it needs",
        format!("{beyond:.2} ms; {whole:.2} ms in all, with {syncs:.0} syncs"),
        beyond,
        &BEYOND_SYNCS,
    );
    Ok(())
}

/// Times a backlog on a healthy worker, alone and beside one on which every job fails.
pub(super) fn sick_worker(bench: &Bench, report: &mut Report) -> Result<()> {
    let jobs = 300;
    let server = Server::start(bench.signed())?;
    let mut command = program("python3", "sick_worker.py", jobs);
    command
        .arg(&bench.binaries.holdfast)
        .arg(install::node())
        .env("PYTHONPATH", root().join("clients/python"))
        .env("PYTHONDONTWRITEBYTECODE", "1");
    let runs = (0..bench.effort.runs).map(|_| on_server(&mut command, &server));
    let runs = runs.collect::<Result<Vec<_>>>()?;
    for (library, name) in [("python", "Python"), ("node", "Node"), ("command", "`jobs work`")] {
        let fields = ["beside", "alone"].map(|company| format!("{library}_{company}"));
        let [beside, alone] = fields.each_ref().map(|field| median_of(&runs, field));
        let slowest = runs
            .iter()
            .filter_map(|run| run[&fields[0]].as_f64())
            .fold(0.0, f64::max);
        report.bar(
            &format!(
                "{jobs} jobs of 0.2 s, concurrency 4, a healthy worker beside a sick one / alone, {name}"
            ),
            format!(
                "{beside:.1} / {alone:.1} s = {:.2}; slowest run {slowest:.1} s",
                beside / alone
            ),
            beside / alone,
            &BESIDE_SICK_WORKER,
        );
    }
    Ok(())
}

fn compare(report: &mut Report, name: &str, jobs: u32, [ours, theirs]: [f64; 2], bar: &Bar) {
    report.bar(
        &format!("{} empty jobs, concurrency {CONCURRENCY}, {name}", grouped(jobs)),
        format!("{ours:.0} / {theirs:.0} per s = {:.2}", ours / theirs),
        ours / theirs,
        bar,
    );
}

pub(super) fn program(interpreter: impl AsRef<OsStr>, script: &str, jobs: u32) -> Command {
    let mut command = Command::new(interpreter);
    command.arg(programs().join(script)).arg(jobs.to_string());
    command
}

pub(super) fn programs() -> PathBuf {
    root().join("xtask/peers")
}

pub(super) fn on_server(command: &mut Command, server: &Server) -> Result<Value> {
    figures(command.envs([
        ("HOLDFAST_ENDPOINT", server.sqs_url().as_str()),
        ("HOLDFAST_ACCESS_KEY_ID", ACCESS_KEY_ID),
        ("HOLDFAST_SECRET_ACCESS_KEY", SECRET_ACCESS_KEY),
    ]))
}

/// Runs a program against a new Redis, and notes how durable that was.
pub(super) fn on_redis(command: &mut Command, durability: &mut String) -> Result<Value> {
    let redis = Redis::start(ALWAYS)?;
    *durability = redis.to_string();
    figures(command.env("REDIS_URL", redis.url()))
}

pub(super) fn figures(command: &mut Command) -> Result<Value> {
    let printed = capture(command)?;
    let last = printed.lines().next_back().unwrap_or_default();
    serde_json::from_str(last).with_context(|| format!("{command:?} printed {printed:?}"))
}

pub(super) fn median_of(runs: &[Value], field: &str) -> f64 {
    median(runs.iter().filter_map(|run| run[field].as_f64()).collect())
}
