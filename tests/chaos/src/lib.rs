//! Three real processes under everything that can be done to them, while clients work and write down what they are told;
//! then a judge of that history (crate `history`).
//!
//! Every link between the nodes passes through a proxy of this process ([`proxy`]), clocks and disks fail by
//! `HOLDFAST_FAULTS`, processes are killed and suspended by their ids: only the zones of [`partitions`] need root.

mod clients;
mod drain;
mod jobs;
mod nodes;
mod partitions;
mod phases;
mod plan;
mod proxy;
mod redis;
mod report;
mod security;
mod slowness;
mod sockets;
mod ticks;
mod workflows;

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use history::jobs::{FEATURE_QUEUES, PLAIN_QUEUES};
use history::{Fault, History, Recorder, check};

pub use plan::{Mode, Plan};
pub use report::Outcome;

use clients::QUEUES;
use nodes::Nodes;
use proxy::{Directory, Network};

/// The nodes of the cluster.
pub(crate) const NODES: usize = 3;
/// How long after its start a call that nobody answered may take effect: it may wait in a suspended process, and then for
/// a leader.
const STRAGGLE: Duration = Duration::from_secs(30);
/// The server measures leases in milliseconds.
const CLOCK_ERROR: Duration = Duration::from_millis(2);
/// How long what was done to the servers goes on after it is over: a link takes two seconds to notice that it is dead.
const UNREST: Duration = Duration::from_secs(3);

/// What all threads of a run share.
pub(crate) struct RunContext {
    pub(crate) recorder: Recorder,
    /// Whether the queues belong to several accounts.
    pub(crate) has_accounts: bool,
    pub(crate) directory: Directory,
    pub(crate) network: Arc<Network>,
    pub(crate) began: Instant,
    pub(crate) is_over: AtomicBool,
    /// Until when what is done to the servers goes on, in microseconds. One thing may be done during another.
    unrest_until: AtomicU64,
}

impl RunContext {
    /// Returns the time since the beginning in microseconds.
    pub(crate) fn now(&self) -> u64 {
        micros(self.began.elapsed())
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Acquire)
    }

    /// Whether anything has been done to the servers from this time on, or went on then.
    pub(crate) fn was_unrest_since(&self, micros: u64) -> bool {
        self.unrest_until.load(Ordering::Acquire) >= micros
    }

    /// Does something to the servers, and writes down what and when.
    pub(crate) fn fault<T>(
        &self,
        name: &str,
        node: Option<usize>,
        work: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let began_micros = self.now();
        let is_outermost = self.unrest_until.swap(u64::MAX, Ordering::AcqRel) != u64::MAX;
        let done =
            work().with_context(|| node.map_or(name.to_owned(), |node| format!("{name}, node {node}")))?;
        let ended_micros = self.now();
        if is_outermost {
            self.unrest_until
                .store(ended_micros + micros(UNREST), Ordering::Release);
        }
        self.recorder.fault(Fault {
            name: name.to_owned(),
            node: node.and_then(|node| u32::try_from(node).ok()),
            began_micros,
            ended_micros,
        });
        Ok(done)
    }
}

/// Runs it, and judges what clients saw. An error is one of the harness, or a node that did not come back.
pub fn run(plan: &Plan) -> Result<Outcome> {
    let shared = Arc::new(RunContext {
        recorder: Recorder::default(),
        has_accounts: plan.mode.has_partitions(),
        directory: Mutex::new([None; NODES]),
        network: Arc::default(),
        began: Instant::now(),
        is_over: AtomicBool::new(false),
        unrest_until: AtomicU64::new(0),
    });
    match plan.mode {
        Mode::Cluster => run_cluster(&shared, plan),
        Mode::Redis => run_over_redis(&shared, plan),
        Mode::Partitions | Mode::Sentinel => run_with_partitions(&shared, plan),
    }
}

fn run_cluster(shared: &Arc<RunContext>, plan: &Plan) -> Result<Outcome> {
    let nodes = Nodes::form(shared, plan)?;
    let (mut nodes, broken) = with_clients(shared, plan, || phases::run(nodes, shared, plan))?;
    let drained = broken.and_then(|()| {
        shared.network.heal();
        nodes.wait_for_all()?;
        nodes.leader()?;
        drain_all(shared, plan)
    });
    Ok(judge(shared, plan, &nodes, drained, phases::required(plan)))
}

fn run_over_redis(shared: &Arc<RunContext>, plan: &Plan) -> Result<Outcome> {
    let mut deployment = redis::Deployment::start(shared, plan)?;
    let played = with_clients(shared, plan, || redis::run(&mut deployment, shared, plan))?;
    Ok(judge_instances(
        shared,
        plan,
        &deployment.nodes,
        played,
        &redis::required(),
    ))
}

fn run_with_partitions(shared: &Arc<RunContext>, plan: &Plan) -> Result<Outcome> {
    let round = partitions::Round::of(plan)?;
    let mut deployment = partitions::Deployment::start(shared, plan)?;
    let played = with_clients(shared, plan, || round.play(&mut deployment, shared, plan))?;
    let mut outcome = judge_instances(shared, plan, &deployment.nodes, played, &round.required());
    outcome.logs.extend(deployment.redis_logs());
    Ok(outcome)
}

/// Ends a run over Redis. Besides the history, the logs of the instances and the dates of the ticks must be right.
fn judge_instances(
    shared: &RunContext,
    plan: &Plan,
    nodes: &Nodes,
    played: Result<Vec<(&'static str, u64)>>,
    required: &[(&str, u64)],
) -> Outcome {
    let effects = played.as_ref().cloned().unwrap_or_default();
    let drained = played.and_then(|_| drain_all(shared, plan));
    let outcome = judge(shared, plan, nodes, drained, required);
    let checked = redis::check_logs(nodes).and_then(|()| ticks::check(&outcome.history, shared.began));
    Outcome {
        effects,
        error: outcome.error.or(checked.err()),
        ..outcome
    }
}

/// Keeps the clients working while `faults` runs.
fn with_clients<T>(shared: &RunContext, plan: &Plan, faults: impl FnOnce() -> T) -> Result<T> {
    clients::create_queues(shared)?;
    jobs::configure(shared)?;
    workflows::configure(shared)?;
    Ok(thread::scope(|scope| {
        for number in 0..plan.clients {
            let seed = plan.seed.wrapping_mul(1_000).wrapping_add(u64::from(number) * 2);
            scope.spawn(move || clients::produce(shared, 2 * number, plan.rate, seed));
            scope.spawn(move || clients::consume(shared, 2 * number + 1, seed + 1));
            scope.spawn(move || jobs::work(shared, 2 * plan.clients + number, PLAIN_QUEUES, !seed));
        }
        for number in 0..2 {
            let process = 3 * plan.clients + 2 + number;
            let seed = plan.seed ^ (u64::from(number) << 32);
            scope.spawn(move || jobs::work(shared, process, FEATURE_QUEUES, seed));
        }
        for process in workflows::WORKERS {
            let seed = plan.seed.wrapping_mul(10_000).wrapping_add(process.into());
            scope.spawn(move || workflows::work(shared, process, seed));
        }
        let done = faults();
        shared.is_over.store(true, Ordering::Release);
        done
    }))
}

/// Empties the queues and finishes the jobs and workflows. Returns when it began.
fn drain_all(shared: &RunContext, plan: &Plan) -> Result<u64> {
    let from = shared.now();
    thread::scope(|scope| {
        let jobs = scope.spawn(|| jobs::drain(shared, 3 * plan.clients + 1));
        let workflows = scope.spawn(|| workflows::drain(shared));
        drain::drain(shared, 3 * plan.clients)?;
        workflows.join().expect("no client panics")?;
        jobs.join().expect("no client panics")
    })?;
    Ok(from)
}

fn judge(
    shared: &RunContext,
    plan: &Plan,
    nodes: &Nodes,
    drained: Result<u64>,
    required: &[(&str, u64)],
) -> Outcome {
    let (drained_from_micros, error) = match drained {
        Ok(from) => (Some(from), None),
        Err(error) => (None, Some(error)),
    };
    let (operations, faults) = shared.recorder.take();
    let history = History {
        queues: QUEUES.iter().map(|queue| queue.recorded()).collect(),
        operations,
        job_operations: shared.recorder.job_operations(),
        workflow_operations: shared.recorder.workflow_operations(),
        faults,
        drained_from_micros,
        straggle_micros: micros(STRAGGLE),
        clock_error_micros: micros(CLOCK_ERROR),
    };
    let of_workflows = if required.is_empty() {
        &[][..]
    } else {
        &workflows::REQUIRED
    };
    let report = check(
        &history,
        &required.iter().chain(of_workflows).copied().collect::<Vec<_>>(),
    );
    let logs = (0..NODES)
        .map(|node| (format!("node-{node}"), nodes.log(node)))
        .collect();
    Outcome {
        plan: plan.clone(),
        history,
        report,
        error,
        logs,
        effects: Vec::new(),
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
