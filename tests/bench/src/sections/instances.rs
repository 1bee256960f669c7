//! Instances over Redis: changes of owner as clients see them, the start, and what a send costs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::{Instances, Launch, Server};

use crate::Bench;
use crate::backlog::{body, fill};
use crate::bar::Bar;
use crate::client::Client;
use crate::load::Scenario;
use crate::peers::redis::{ALWAYS, EVERY_SECOND, Redis};
use crate::report::{Report, grouped, median};
use crate::server::Readings;

const TAKE_OVER: Bar = Bar::bound(3.0, "s");
const PLANNED_STOP: Bar = Bar::bound(0.3, "s");
const START: Bar = Bar::bound(3.0, "s");
const SENDS: Bar = Bar::minimum(0.8, "");
const MEMORY: Bar = Bar::bound(300.0, "B");
const FORWARDING: Bar = Bar::bound(6.0, "us");

const BODY_BYTES: usize = 100;
/// The default of `redis.leader_interval`.
const RENEWAL: Duration = Duration::from_millis(800);
/// The pause between two sends of a client that looks for gaps.
const PROBE_PAUSE: Duration = Duration::from_millis(1);
const GAP_LIMIT: Duration = Duration::from_secs(60);

/// Kills the owner of three instances, again and again.
pub(super) fn take_over(bench: &Bench, report: &mut Report) -> Result<()> {
    let redis = Redis::start(EVERY_SECOND)?;
    let gaps = gaps(bench, &redis, Server::kill)?;
    let count = gaps.len();
    let p99 = gaps[(gaps.len() * 99).div_ceil(100) - 1];
    report.bar(
        &format!("kill -9 of the owner: gap for clients of the other two instances, p99 of {count} (--dev)"),
        format!("{p99:.2} s, median {:.2} s; {redis}", median(gaps)),
        p99,
        &TAKE_OVER,
    );
    Ok(())
}

/// Stops the owner of three instances, again and again.
pub(super) fn planned_stop(bench: &Bench, report: &mut Report) -> Result<()> {
    let redis = Redis::start(EVERY_SECOND)?;
    let gaps = gaps(bench, &redis, stop)?;
    let count = gaps.len();
    let longest = gaps[gaps.len() - 1];
    report.bar(
        &format!(
            "SIGTERM to the owner: gap for clients of the other two instances, longest of {count} (--dev)"
        ),
        format!("{longest:.3} s, median {:.3} s; {redis}", median(gaps)),
        longest,
        &PLANNED_STOP,
    );
    Ok(())
}

/// Starts the only instance on a deep backlog.
pub(super) fn start(bench: &Bench, report: &mut Report) -> Result<()> {
    let redis = Redis::start(EVERY_SECOND)?;
    let mut server = Server::start(over(&redis, bench.dev()))?;
    let messages = bench.effort.deep;
    let queue = fill(&server, "standing", messages, BODY_BYTES)?;
    let ends: [(&str, End); 2] = [
        ("kill -9, with the wait for the old lease", Server::kill),
        ("SIGTERM", stop),
    ];
    for (name, end) in ends {
        let mut seconds = Vec::new();
        for _ in 0..bench.effort.runs {
            end(&mut server)?;
            server.restart()?;
            seconds.push(server.started_in().as_secs_f64());
            let waiting = Client::connect(&server)?.waiting(&queue)?;
            ensure!(waiting == messages, "{waiting} of {messages} messages are left");
        }
        let seconds = median(seconds);
        let messages = grouped(messages);
        report.bar(
            &format!("start on {messages} waiting messages after {name} (spawn to /ready 200, --dev)"),
            format!(
                "{seconds:.2} s, {} MiB resident; {redis}",
                server.resident_bytes()? >> 20
            ),
            seconds,
            &START,
        );
    }
    Ok(())
}

/// Compares sends through one instance with `LPUSH` on the same Redis.
pub(super) fn sends(bench: &Bench, report: &mut Report) -> Result<()> {
    let seconds = bench.effort.seconds;
    for connections in [16, 64] {
        let redis = Redis::start(ALWAYS)?;
        let server = Server::start(over(&redis, bench.signed()))?;
        let mut ours = Vec::new();
        let mut bare = Vec::new();
        for _ in 0..bench.effort.runs {
            bare.push(redis.pushes_per_second(connections, seconds)?);
            let figures = bench.load.run(&server, Scenario::Send { connections, seconds })?;
            ours.push(figures.requests_per_second);
        }
        let ours = median(ours);
        let bare = median(bare);
        report.bar(
            &format!("sends, {connections} connections: one instance / LPUSH on the same Redis"),
            format!("{ours:.0} / {bare:.0} per s = {:.2}; {redis}", ours / bare),
            ours / bare,
            &SENDS,
        );
    }
    Ok(())
}

/// Measures how much memory of Redis a deep backlog takes.
pub(super) fn memory(bench: &Bench, report: &mut Report) -> Result<()> {
    let redis = Redis::start(EVERY_SECOND)?;
    let server = Server::start(over(&redis, bench.dev()))?;
    let messages = bench.effort.deep;
    let before = redis.used_bytes()?;
    fill(&server, "standing", messages, BODY_BYTES)?;
    let stored = server.metrics()?.sum("holdfast_redis_bytes")? / f64::from(messages);
    let used = (redis.used_bytes()? - before) / f64::from(messages);
    report.bar(
        &format!(
            "used_memory of Redis per message, {} waiting, sent in batches of ten (--dev)",
            grouped(messages)
        ),
        format!("{used:.0} B, of which {stored:.0} B are log and snapshot; {redis}"),
        used,
        &MEMORY,
    );
    Ok(())
}

/// Measures what a send through another instance costs the owner.
pub(super) fn forwarding(bench: &Bench, report: &mut Report) -> Result<()> {
    let redis = Redis::start(EVERY_SECOND)?;
    let mut servers = Instances::new(over(&redis, bench.signed()));
    servers.add(2)?;
    let at = servers.log_owner()?;
    let scenario = Scenario::Send {
        connections: 64,
        seconds: bench.effort.seconds,
    };
    let mut direct = Vec::new();
    let mut forwarded = Vec::new();
    for _ in 0..bench.effort.runs {
        for (through, series) in [(at, &mut direct), (1 - at, &mut forwarded)] {
            let figures = bench
                .load
                .run_at(&servers[through].sqs_url(), servers[at].pid(), scenario)?;
            series.push(figures.server_cpu_us);
            ensure!(servers.log_owner()? == at, "the owner changed during a run");
        }
    }
    let direct = median(direct);
    let forwarded = median(forwarded);
    report.bar(
        "CPU of the owner for a send through another instance, 64 connections",
        format!("{forwarded:.1} us, against {direct:.1} us for a direct send; {redis}"),
        forwarded,
        &FORWARDING,
    );
    Ok(())
}

/// A way to end a server.
type End = fn(&mut Server) -> Result<()>;

fn stop(server: &mut Server) -> Result<()> {
    let status = server.stop()?;
    ensure!(status.success(), "the process ended with {status}");
    Ok(())
}

/// Returns a start that accepts any persistence of Redis, which each section chooses.
fn over(redis: &Redis, launch: Launch) -> Launch {
    launch
        .variable("HOLDFAST_REDIS_URL", &redis.url())
        .variable("HOLDFAST_FSYNC", "off")
}

/// Ends one owner after another. Returns the longest gap that a client saw each time, in seconds and sorted.
fn gaps(bench: &Bench, redis: &Redis, end: End) -> Result<Vec<f64>> {
    let mut servers = Instances::new(over(redis, bench.dev()));
    servers.add(3)?;
    let queue = Client::connect(&servers[0])?.create_queue("gaps")?;
    let mut gaps = Vec::new();
    let mut sent = 0;
    let rounds = bench.effort.owner_changes;
    for round in 1..=rounds {
        let at = servers.log_owner()?;
        servers.swap(0, at);
        let [owner, others @ ..] = servers.first_chunk_mut::<3>().context("an instance is missing")?;
        let has_ended = AtomicBool::new(false);
        let [first, second] = thread::scope(|scope| {
            let probes = others
                .each_ref()
                .map(|other| scope.spawn(|| probe(other, &queue, &has_ended)));
            // The gap depends on how much of the lease is left, so the rounds cover a whole interval.
            thread::sleep(RENEWAL * round / rounds);
            let ended = end(owner);
            has_ended.store(true, Ordering::Release);
            ended.map(|()| probes.map(|probe| probe.join().expect("a client does not panic")))
        })?;
        let first = first?;
        let second = second?;
        gaps.push(first.longest_gap.max(second.longest_gap).as_secs_f64());
        sent += first.sent + second.sent;
        owner.restart()?;
    }
    let waiting = Client::connect(&servers[0])?.waiting(&queue)?;
    ensure!(
        waiting >= sent,
        "{sent} sends were acknowledged, but {waiting} messages wait"
    );
    gaps.sort_by(f64::total_cmp);
    Ok(gaps)
}

/// What one client saw.
#[derive(Default)]
struct ProbeResult {
    sent: u32,
    /// The longest time between two acknowledged sends.
    longest_gap: Duration,
}

/// Sends until a send succeeds that began after the owner had ended.
fn probe(server: &Server, queue: &str, has_ended: &AtomicBool) -> Result<ProbeResult> {
    let mut client = Client::connect(server)?;
    let body = body("", BODY_BYTES);
    let mut probed = ProbeResult::default();
    let mut acknowledged = Instant::now();
    loop {
        let is_last = has_ended.load(Ordering::Acquire);
        match client.send(queue, &body) {
            Ok(()) => {
                probed.sent += 1;
                probed.longest_gap = probed.longest_gap.max(acknowledged.elapsed());
                acknowledged = Instant::now();
                if is_last {
                    return Ok(probed);
                }
            }
            Err(_) if acknowledged.elapsed() < GAP_LIMIT => client = Client::connect(server)?,
            Err(error) => return Err(error).context("no instance took over"),
        }
        thread::sleep(PROBE_PAUSE);
    }
}
