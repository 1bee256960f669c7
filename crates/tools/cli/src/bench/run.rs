//! Drives a benchmark run, from creating the queue to checking the last message.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep_until, timeout};

use super::load::{Load, SharedLoad};
use super::queue::{self, Queue, VISIBILITY_SECONDS};
use super::receiver::Receiver;
use super::report::{Ending, Report};
use super::scenario::Scenario;
use super::sender::Sender;
use super::target::Target;
use crate::display::output::complain;
use crate::invocation::failure::{Failure, Kind};

/// Time without a response from the server after which the run ends.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of consecutive failed calls after which the run ends.
const FAILURES_IN_A_ROW_MAX: u64 = 1_000;
/// Time without a newly received message after which the receivers give up.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Time without a new message after which the search for missing messages ends. All in-flight messages are visible
/// again by then.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(VISIBILITY_SECONDS as u64 + 15);
/// Interval at which the state of a run is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for deleting the queue at the end of a run.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs a scenario, and prints progress to standard error if `is_verbose`.
pub(crate) fn run(
    scenario: Scenario,
    target: &Target,
    is_verbose: bool,
) -> Result<(Report, Ending), Failure> {
    let no_start = |error: io::Error| {
        let what = "cannot start the client";
        Failure::new(
            Kind::Failed,
            what,
            error.to_string(),
            "check the limits of this machine",
        )
    };

    let runtime = runtime(&scenario).map_err(no_start)?;
    let run = getrandom::u32().map_err(|error| no_start(io::Error::other(error)))?;

    let result = runtime.block_on(async {
        let mut interrupted = std::pin::pin!(interrupted().map_err(no_start)?);
        let mut client = target.client();

        let opening = async {
            let durability = queue::durability(&mut client).await;
            let queue = Queue::open(&mut client, target, run, scenario.fifo).await?;
            Ok((durability, queue))
        };
        let (durability, queue) = tokio::select! {
            opened = opening => opened?,
            () = &mut interrupted => return Err(Report::interrupted()),
        };

        let load = Arc::new(Load::new(scenario, target.clone(), queue, run));
        let ended = tokio::select! {
            () = perform(&load, is_verbose) => Ending::Complete,
            ended = watch(&load) => ended,
            () = &mut interrupted => Ending::Interrupted,
        };

        load.end();
        load.close_window();
        close(&load).await;
        Ok((Report::new(&load, durability, &ended), ended))
    });

    // Do not wait for the tasks of a run that ended early.
    runtime.shutdown_background();
    result
}

fn runtime(scenario: &Scenario) -> io::Result<Runtime> {
    let mut builder = if scenario.threads == 1 {
        Builder::new_current_thread()
    } else {
        Builder::new_multi_thread()
    };
    builder
        .worker_threads(usize::from(scenario.threads))
        .enable_all()
        .build()
}

/// Returns a future that completes on SIGINT (Ctrl-C) or SIGTERM.
fn interrupted() -> io::Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

/// Runs the three steps of a benchmark: send the backlog, measure, and drain the queue.
async fn perform(load: &SharedLoad, is_verbose: bool) {
    let say = |text: &str| {
        if is_verbose {
            complain(text);
        }
    };

    if load.scenario.backlog() > 0 {
        say("sending the backlog ...");
        fill(load).await;
    }

    say("measuring ...");
    measure(load).await;

    if !load.scenario.no_check {
        say("receiving and checking the rest ...");
        drain(load).await;
    }
}

/// Sends the backlog.
async fn fill(load: &SharedLoad) {
    let left = Arc::new(AtomicU64::new(load.scenario.backlog()));
    let mut senders = JoinSet::new();
    for index in 0..load.untimed_connections() {
        senders.spawn(fill_from(
            Sender::untimed(Arc::clone(load), index),
            Arc::clone(&left),
            Arc::clone(load),
        ));
    }
    join(&mut senders).await;
}

async fn fill_from(mut sender: Sender, left: Arc<AtomicU64>, load: SharedLoad) {
    let batch = u64::from(load.scenario.untimed_batch());
    loop {
        let take = |left: u64| Some(left - left.min(batch));
        let before = left.try_update(Ordering::Relaxed, Ordering::Relaxed, take);
        let count = before.unwrap_or_default().min(batch);
        if count == 0 {
            return;
        }
        let sent = sender.send(count, Instant::now()).await;
        left.fetch_add(count - sent, Ordering::Relaxed);
    }
}

/// Runs the measurement until all of its messages are received, or the receivers stall.
async fn measure(load: &SharedLoad) {
    let mut senders = JoinSet::new();
    let mut receivers = JoinSet::new();

    let opened = load.open_window();
    for index in 0..load.scenario.senders() {
        senders.spawn(Sender::measured(Arc::clone(load), index).run());
    }
    for _ in 0..load.scenario.receivers() {
        receivers.spawn(Receiver::new(Arc::clone(load)).run());
    }
    if let Some(pace) = &load.pace {
        pace.begin(opened);
    }

    let work = async {
        if load.scenario.senders() > 0 {
            join(&mut senders).await;
            load.close_window();
            load.all_sent();
            // The last message may have been received before its send was acknowledged.
            if load.ledger().missing() == 0 {
                load.end();
            }
        }

        join(&mut receivers).await;
        load.close_window();
        load.end();
    };
    tokio::join!(work, limit(load, opened));
}

/// Stops new requests when the duration is over, and ends the measurement if the receivers stall.
async fn limit(load: &SharedLoad, opened: Instant) {
    let deadline = async {
        match load.scenario.duration() {
            Some(duration) => sleep_until((opened + duration).into()).await,
            None => std::future::pending().await,
        }
        load.stop();
        std::future::pending::<()>().await;
    };

    let stalled = async {
        if load.scenario.receivers() == 0 {
            std::future::pending::<()>().await;
        }
        wait_for_standstill(STALL_TIMEOUT, || load.ledger().received()).await;
        load.end();
    };

    tokio::select! {
        () = deadline => {}
        () = stalled => {}
        () = load.over() => {}
    }
}

/// Waits until the value returned by `number` has stayed the same for the duration `limit`.
async fn wait_for_standstill(limit: Duration, number: impl Fn() -> u64) {
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last = number();
    let mut since = Instant::now();

    loop {
        ticks.tick().await;
        let now = number();
        if now != last {
            last = now;
            since = Instant::now();
        } else if since.elapsed() >= limit {
            return;
        }
    }
}

/// Receives the remaining messages, until none is missing, the queue is empty, or no new message arrives for
/// `DRAIN_TIMEOUT`.
async fn drain(load: &SharedLoad) {
    let mut found_at = Instant::now();
    let mut found = load.ledger().received();
    let mut poller = Receiver::new(Arc::clone(load));
    let mut empty_counts = 0;

    loop {
        let mut receivers = JoinSet::new();
        for _ in 0..load.untimed_connections() {
            receivers.spawn(Receiver::new(Arc::clone(load)).drain());
        }
        join(&mut receivers).await;

        if load.ledger().missing() == 0 {
            return;
        }

        empty_counts = match poller.messages_left().await {
            Some(0) => empty_counts + 1,
            Some(_) | None => 0,
        };

        let received = load.ledger().received();
        if received > found {
            found_at = Instant::now();
            found = received;
        }

        // Require the server to report an empty queue twice in a row, because its counters may lag behind its
        // responses.
        if empty_counts >= 2 || found_at.elapsed() > DRAIN_TIMEOUT {
            return;
        }
        poller.receive_untimed(1).await;
    }
}

/// Waits for all tasks, and propagates a panic from any task.
async fn join(tasks: &mut JoinSet<()>) {
    while let Some(joined) = tasks.join_next().await {
        if let Err(error) = joined
            && error.is_panic()
        {
            std::panic::resume_unwind(error.into_panic());
        }
    }
}

/// Waits until the server stops responding or rejects every request.
async fn watch(load: &Load) -> Ending {
    let mut ticks = interval(POLL_INTERVAL);
    loop {
        ticks.tick().await;
        let failures = load.health.failures_in_a_row();
        if failures == 0 {
            continue;
        }

        let silence = load
            .since_origin(Instant::now())
            .saturating_sub(load.health.answered_at());
        if silence > UNREACHABLE_TIMEOUT {
            return Ending::Unreachable(load.health.latest());
        }
        if failures > FAILURES_IN_A_ROW_MAX {
            return Ending::GaveUp(load.health.latest());
        }
    }
}

/// Deletes the run's temporary queue. On failure, prints the name so that the user can delete the queue manually.
async fn close(load: &Load) {
    let mut client = load.target.client();
    let problem = match timeout(CLOSE_TIMEOUT, load.queue.close(&mut client)).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(elapsed) => elapsed.to_string(),
    };
    let name = &load.queue.name;
    complain(format_args!(
        "warning: cannot delete queue {name} of this run: {problem}"
    ));
}
