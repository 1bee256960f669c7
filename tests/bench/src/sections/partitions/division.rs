//! What divides among shards and instances, and what a single partition pays for that.

use std::collections::BTreeMap;
use std::env;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::Server;

use super::deployment::{Deployment, over};
use super::shards::Shards;
use crate::bar::Bar;
use crate::load::Scenario;
use crate::peers::redis::{EVERY_SECOND, Redis};
use crate::report::{Report, grouped, median};
use crate::server::Readings;
use crate::{Bench, PREVIOUS};

const STORAGE: Bar = Bar::minimum(3.2, "x");
const SMALLEST_SHARD: Bar = Bar::minimum(20.0, "%");
const LARGEST_SHARD: Bar = Bar::bound(30.0, "%");
const COMMIT_THREAD: Bar = Bar::bound(0.35, "");
const STATE: Bar = Bar::bound(0.6, "");
const PREVIOUS_VERSION: Bar = Bar::bound(1.03, "x");

const ACCOUNTS: usize = 16;
/// So little that two cores can fill four of them.
const SHARD_BYTES_PER_SECOND: u32 = 2_000_000;
const PAIRS: usize = 9;

/// Compares one partition with four, on four shards of a fixed bandwidth.
pub(crate) fn storage(bench: &Bench, report: &mut Report) -> Result<()> {
    let measure = |partitions: usize| -> Result<(f64, Vec<f64>)> {
        let shards = Shards::start(4, SHARD_BYTES_PER_SECOND)?;
        let deployment = Deployment::start(over(bench, &shards.url), 1, partitions, ACCOUNTS)?;
        let began = Instant::now();
        let time = Duration::from_secs(4 * u64::from(bench.effort.seconds));
        let sent = deployment.send(1_024, |_| began.elapsed() < time)?;
        let rate = f64::from(sent) / began.elapsed().as_secs_f64();
        let mut stored = BTreeMap::<String, f64>::new();
        for row in deployment.instances.partitions()? {
            *stored.entry(row["shard"].to_string()).or_default() +=
                row["redis_bytes"].as_f64().context("no bytes")?;
        }
        Ok((rate, stored.into_values().collect()))
    };
    let (one, _) = measure(1)?;
    let (four, mut stored) = measure(4)?;
    report.bar(
        &format!(
            "messages of 1 KiB a second, 4 partitions / 1; a Redis Cluster of 4 shards, each limited to {} MB/s; \
             one instance, {ACCOUNTS} accounts, batches of ten (--dev)",
            SHARD_BYTES_PER_SECOND / 1_000_000
        ),
        format!("{four:.0} / {one:.0} = {:.2}", four / one),
        four / one,
        &STORAGE,
    );
    // A shard without a partition is in no row.
    stored.resize(4, 0.0);
    stored.sort_by(f64::total_cmp);
    for (name, bytes, bar) in [
        ("smallest", stored[0], SMALLEST_SHARD),
        ("largest", stored[3], LARGEST_SHARD),
    ] {
        let share = 100.0 * bytes / stored.iter().sum::<f64>();
        report.bar(
            &format!("the {name} shard's share of the bytes"),
            format!("{share:.1} %"),
            share,
            &bar,
        );
    }
    Ok(())
}

/// Compares the busiest commit thread of four instances with one partition and with four.
pub(crate) fn commit_threads(bench: &Bench, report: &mut Report) -> Result<()> {
    let measure = |partitions: usize| -> Result<f64> {
        let redis = Redis::start(EVERY_SECOND)?;
        // A single reactor would commit by itself, and that work could not be told from its other work.
        let launch = over(bench, &redis.url()).variable("HOLDFAST_REACTORS", "2");
        let deployment = Deployment::start(launch, 4, partitions, ACCOUNTS)?;
        let read = || -> Result<Vec<_>> { deployment.instances.iter().map(Server::commit_cpu).collect() };
        let owners = deployment.instances.owners()?;
        let before = read()?;
        let sent = deployment.fill(bench.effort.deep / 2)?;
        let after = read()?;
        ensure!(
            deployment.instances.owners()? == owners,
            "an owner changed during a run"
        );
        let used = after
            .iter()
            .zip(&before)
            .map(|(after, before)| after.most_micros_since(before));
        Ok(used.fold(0.0, f64::max) / f64::from(sent))
    };
    let mut one = Vec::new();
    let mut four = Vec::new();
    for _ in 0..bench.effort.runs.min(3) {
        one.push(measure(1)?);
        four.push(measure(4)?);
    }
    let runs = one.len();
    let one = median(one);
    let four = median(four);
    report.bar(
        &format!(
            "CPU of the busiest commit thread per message of all accounts, 4 partitions / 1; 4 instances, {ACCOUNTS} accounts, \
             {} messages in batches of ten, medians of {runs} (--dev)",
            grouped(bench.effort.deep / 2)
        ),
        format!("{four:.2} / {one:.2} us = {:.2}", four / one),
        four / one,
        &COMMIT_THREAD,
    );
    Ok(())
}

/// Weighs the state that each instance holds of a deep backlog in eight partitions.
pub(crate) fn state(bench: &Bench, report: &mut Report) -> Result<()> {
    let redis = Redis::start(EVERY_SECOND)?;
    let mut deployment = Deployment::start(over(bench, &redis.url()), 1, 8, ACCOUNTS)?;
    let messages = grouped(deployment.fill(bench.effort.deep)?);
    let weigh = |instance: &Server| {
        instance
            .metrics()?
            .labelled("holdfast_resource_used", "resource=\"state_memory\"")
    };
    let whole = weigh(&deployment.instances[0])?;
    report.line(
        &format!("state memory of one instance that holds all 8 partitions, {messages} waiting (--dev)"),
        format!("{:.0} MB", whole / 1e6),
    );
    for more in [3, 1, 3] {
        deployment.add_instances(more)?;
        let weights = deployment
            .instances
            .iter()
            .map(weigh)
            .collect::<Result<Vec<f64>>>()?;
        let count = weights.len();
        let largest = weights.iter().copied().fold(0.0, f64::max) / whole;
        let mean = weights.iter().sum::<f64>() / count as f64 / whole;
        report.bar(
            &format!("share of that on each of {count} instances with one standby, the mean"),
            format!("{mean:.2}; the largest {largest:.2}"),
            mean,
            &STATE,
        );
    }
    Ok(())
}

/// Compares the CPU of a send with that of another binary, on a disk and over Redis with one partition.
pub(crate) fn previous_version(bench: &Bench, report: &mut Report) -> Result<()> {
    let Some(previous) = env::var_os(PREVIOUS) else {
        report.text(&format!(
            "Set `{PREVIOUS}` to the path of an earlier `dist` binary to compare with it."
        ));
        return Ok(());
    };
    let previous = Path::new(&previous).canonicalize().context(PREVIOUS)?;
    for (name, is_over_redis) in [
        ("embedded, data in memory", false),
        ("over Redis, one partition", true),
    ] {
        let measure = |program: &Path| -> Result<f64> {
            let redis = is_over_redis.then(|| Redis::start(EVERY_SECOND)).transpose()?;
            let launch = match &redis {
                Some(redis) => bench
                    .signed()
                    .variable("HOLDFAST_REDIS_URL", &redis.url())
                    .variable("HOLDFAST_FSYNC", "off"),
                None => bench.signed().in_memory(),
            };
            let scenario = Scenario::Send {
                connections: 16,
                seconds: bench.effort.seconds,
            };
            Ok(bench
                .load
                .run(&Server::start(launch.program(program))?, scenario)?
                .server_cpu_us)
        };
        let mut old = Vec::new();
        let mut new = Vec::new();
        for _ in 0..PAIRS {
            old.push(measure(&previous)?);
            new.push(measure(&bench.binaries.holdfast)?);
        }
        let ratio = median(new.iter().zip(&old).map(|(new, old)| new / old).collect());
        report.bar(
            &format!("CPU of a send, this version / the previous one; {name}, 16 connections, median of {PAIRS} pairs"),
            format!("{ratio:.3}; {:.1} against {:.1} us", median(new), median(old)),
            ratio,
            &PREVIOUS_VERSION,
        );
    }
    Ok(())
}
