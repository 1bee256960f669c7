//! The rate of publishes with an archive, and the rate of a replay.

use std::env;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::topic::{
    BATCH, BODY_BYTES, Consumer, Subscription, TIMEOUT, Topic, launch, on_all_connections, sides,
    wait_until_idle,
};
use crate::bar::Bar;
use crate::load::Scenario;
use crate::peers::nats::{AckPolicy, Nats};
use crate::process::Cpu;
use crate::report::{Report, grouped, median};
use crate::sections::rivals::nats_server;
use crate::{Bench, PREVIOUS};

const PUBLISHES: Bar = Bar::minimum(0.9, "x");
const REPLAY: Bar = Bar::minimum(1.0, "x");
const FAST_CONSUMER: Bar = Bar::minimum(0.9, "x");

/// The rates and CPU costs of one kind of work, with one value for each run.
#[derive(Debug, Default)]
struct Runs {
    rates: Vec<f64>,
    cpu_us: Vec<f64>,
}

impl Runs {
    /// Measures `work`, which returns the number of messages that the server with this process id has handled.
    fn measure(&mut self, pid: u32, work: impl FnOnce() -> Result<u32>) -> Result<()> {
        let before = Cpu::read(pid, "")?;
        let began = Instant::now();
        let messages = f64::from(work()?);

        self.rates.push(messages / began.elapsed().as_secs_f64());
        self.cpu_us
            .push(Cpu::read(pid, "")?.micros_since(&before) / messages);
        Ok(())
    }

    fn figure(&self) -> String {
        let rate = median(self.rates.clone());
        let cpu_us = median(self.cpu_us.clone());
        format!("{rate:.0} messages/s with {cpu_us:.2} us of server CPU each")
    }

    /// Returns the median ratio of the rates in the same run.
    fn ratio_to(&self, other: &Self) -> f64 {
        let pairs = self.rates.iter().zip(&other.rates);
        median(pairs.map(|(own, other)| own / other).collect())
    }

    fn report_against(&self, other: &Self, name: &str, bar: &Bar, report: &mut Report) {
        let ratio = self.ratio_to(other);
        let figure = format!(
            "{} against {}; median of the pairs {ratio:.2}",
            self.figure(),
            other.figure()
        );
        report.bar(name, figure, ratio, bar);
    }
}

/// Compares a topic that has an archive with a topic that has none. Each run has a new server.
pub(crate) fn publishes(bench: &Bench, report: &mut Report) -> Result<()> {
    let duration = Duration::from_secs(bench.effort.seconds.into());
    let mut archived = Runs::default();
    let mut plain = Runs::default();

    for side in (0..bench.effort.runs).flat_map(sides) {
        if side == 0 {
            let topic = Topic::with_archive(launch(bench))?;
            let published = publish_and_consume(&topic, duration, &mut archived)?;
            topic.check_archive(published)?;
        } else {
            publish_and_consume(&Topic::start(launch(bench))?, duration, &mut plain)?;
        }
    }

    archived.report_against(
        &plain,
        "publishes with an archive / without, consumed from one queue, batches of ten, 16 connections (--dev, fsync always)",
        &PUBLISHES,
        report,
    );
    Ok(())
}

/// Lets every connection publish, receive and delete batches for a time. Returns the number of published messages.
fn publish_and_consume(topic: &Topic, duration: Duration, runs: &mut Runs) -> Result<u32> {
    let queue = topic.subscribe()?.queue;
    let batch = topic.prepare_batch(BODY_BYTES)?;
    let deadline = Instant::now() + duration;

    let cycle = |_| {
        let mut consumer = Consumer::connect(&topic.server, &queue)?;
        let mut published = 0;
        while Instant::now() < deadline {
            consumer.client.answer("PublishBatch", &batch)?;
            consumer.consume()?;
            published += BATCH;
        }
        Ok(published)
    };

    let mut published = 0;
    runs.measure(topic.server.pid(), || {
        published = on_all_connections(cycle)?;
        Ok(published)
    })?;
    Ok(published)
}

/// Compares a replay into a queue with batches of sends to the same server.
pub(crate) fn rate(bench: &Bench, report: &mut Report) -> Result<()> {
    let messages = bench.effort.deep;
    let topic = Topic::with_archive(launch(bench))?;
    topic.publish(messages, BODY_BYTES)?;
    let mut subscription = topic.subscribe()?;

    let scenario = Scenario::Batch {
        seconds: bench.effort.seconds,
    };
    let mut replays = Runs::default();
    let mut sends = Runs::default();
    for side in (0..bench.effort.runs).flat_map(sides) {
        if side == 0 {
            replays.measure(topic.server.pid(), || {
                subscription.replay_all(messages).map(|_| messages)
            })?;
            subscription.purge()?;
        } else {
            let figures = bench.load.run(&topic.server, scenario)?;
            sends.rates.push(figures.messages_per_second);
            sends.cpu_us.push(figures.server_cpu_us / f64::from(BATCH));
            wait_until_idle(&topic.server)?;
        }
    }

    let name = format!(
        "replay of {} into a queue / sends in batches of ten, 16 connections (--dev, fsync always)",
        grouped(messages)
    );
    replays.report_against(&sends, &name, &REPLAY, report);
    Ok(())
}

/// Compares a replay into a queue whose consumers take messages as fast as they can with the same in the previous binary.
pub(crate) fn fast_consumer(bench: &Bench, report: &mut Report) -> Result<()> {
    let name = "replay into a queue with 16 fast consumers / the previous binary's (--dev, fsync always)";
    let Some(previous) = env::var_os(PREVIOUS) else {
        report.missing(name, &format!("{PREVIOUS} is not set"), &FAST_CONSUMER);
        return Ok(());
    };

    let messages = 2 * bench.effort.drained;
    let topics = [
        Topic::with_archive(launch(bench))?,
        Topic::with_archive(launch(bench).program(&PathBuf::from(previous)))?,
    ];
    for topic in &topics {
        topic.publish(messages, BODY_BYTES)?;
    }

    let mut subscriptions = [topics[0].subscribe()?, topics[1].subscribe()?];
    let mut runs = [Runs::default(), Runs::default()];
    for side in (0..bench.effort.runs).flat_map(sides) {
        let topic = &topics[side];
        runs[side].measure(topic.server.pid(), || {
            replay_and_consume(topic, &mut subscriptions[side], messages)
        })?;
        wait_until_idle(&topic.server)?;
    }

    runs[0].report_against(&runs[1], name, &FAST_CONSUMER, report);
    Ok(())
}

/// Compares a replay with a JetStream consumer that starts at a time. NATS makes no copy and delivers straight to the
/// client, so the comparable figures are those that include a client.
pub(crate) fn beside_nats(bench: &Bench, report: &mut Report) -> Result<()> {
    let messages = 2 * bench.effort.drained;
    let mut nats = Nats::start(&nats_server()?)?;
    nats.fill(messages, &"x".repeat(BODY_BYTES))?;

    let topic = Topic::with_archive(launch(bench))?;
    topic.publish(messages, BODY_BYTES)?;
    let mut subscription = topic.subscribe()?;

    let pid = topic.server.pid();
    let mut copied = Runs::default();
    let mut received = Runs::default();
    let mut nats_received = Runs::default();
    let mut nats_acknowledged = Runs::default();
    for (turn, side) in (0..bench.effort.runs).flat_map(sides).enumerate() {
        if side == 0 {
            copied.measure(pid, || subscription.replay_all(messages).map(|_| messages))?;
            subscription.purge()?;
            received.measure(pid, || replay_and_consume(&topic, &mut subscription, messages))?;
            wait_until_idle(&topic.server)?;
            continue;
        }

        for (runs, policy) in [
            (&mut nats_received, AckPolicy::None),
            (&mut nats_acknowledged, AckPolicy::Explicit),
        ] {
            let consumer = format!("{policy:?}-{turn}");
            runs.measure(nats.pid(), || {
                nats.replay(&consumer, messages, policy).map(|()| messages)
            })?;
        }
    }

    let replay = format!("replay of {}", grouped(messages));
    let holdfast = format!("{replay}, Holdfast (--dev, fsync always)");
    let jetstream = format!(
        "{replay}, NATS JetStream {} (file stream, default sync interval)",
        nats.version()
    );
    for (server, work, runs) in [
        (&holdfast, "copied into the queue", &copied),
        (
            &holdfast,
            "received and deleted by a client, 10 at a time on 16 connections",
            &received,
        ),
        (
            &jetstream,
            "received by a client, 1,000 at a time on one connection",
            &nats_received,
        ),
        (
            &jetstream,
            "received and acknowledged in the same way",
            &nats_acknowledged,
        ),
    ] {
        report.line(&format!("{server}: {work}"), runs.figure());
    }

    report.line(
        "received and deleted from Holdfast / received and acknowledged from NATS",
        format!("median of the pairs {:.2}", received.ratio_to(&nats_acknowledged)),
    );
    Ok(())
}

/// Replays the whole archive while every connection consumes. Returns the number of consumed messages.
fn replay_and_consume(topic: &Topic, subscription: &mut Subscription<'_>, messages: u32) -> Result<u32> {
    subscription.start_replay("earliest")?;
    let queue = subscription.queue.as_str();
    let deadline = Instant::now() + TIMEOUT;

    let consumed = AtomicU32::new(0);
    on_all_connections(|_| {
        let mut consumer = Consumer::connect(&topic.server, queue)?;
        while consumed.load(Ordering::Relaxed) < messages {
            ensure!(
                Instant::now() < deadline,
                "only {consumed:?} of {messages} arrived"
            );
            consumed.fetch_add(consumer.consume()?, Ordering::Relaxed);
        }
        Ok(0)
    })?;
    Ok(consumed.into_inner())
}
