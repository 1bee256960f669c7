//! One run: machines, clients and faults under one seed, from the formation of the cluster to its last message.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use cluster::HaltCause;
use history::jobs::{Drain, FEATURE_QUEUES, PLAIN_QUEUES, Worker};
use history::{History, Recorder, Report, Verdict, check, workflows};
use parking_lot::Mutex;
use simulator::Random;
use tokio::runtime::Runtime;
use tokio::time::{Instant, sleep_until, timeout};

use crate::bug::Bug;
use crate::chaos::{Chaos, are_all_voters, leader};
use crate::clients::{Client, Directory, LEASE_SECONDS_MAX, QUEUES};
use crate::durability;
use crate::liveness::{self, Liveness};
use crate::network::address;
use crate::node::{Machine, Site, runtime, step};
use crate::plan::{
    FIRST_WITH_INBOX, FIRST_WITH_JOB_FEATURES, FIRST_WITH_JOBS, FIRST_WITH_REPLAYS, FIRST_WITH_ROUNDS,
    FIRST_WITH_TOPIC, FIRST_WITH_WORKFLOWS, LASTS_MAX, Plan, WORKFLOWS_WITH_JOB_FEATURES,
};
use crate::slowness::Slowness;

/// How far time goes at once, in microseconds.
const TICK: u64 = 1_000;
/// How often the inside is looked at.
const LOOK_EVERY: u64 = 20_000;
const STATES_EVERY: u64 = 100_000;
const MEND_EVERY: u64 = 1_000_000;
const DURABLE_EVERY: u64 = 4_000_000;
const LEASE_MICROS_MAX: u64 = LEASE_SECONDS_MAX as u64 * 1_000_000;
const IMAGE_EVERY: u64 = 1_500_000;
/// Longest that a phase may take that has to come to its end.
const FORMING_MAX: u64 = 60_000_000;
const HEALING_MAX: u64 = 90_000_000;
const DRAINING_MAX: u64 = 150_000_000;
/// How long clients work on when everything is healed.
const CALM_FOR: u64 = 4_000_000;
/// How long things go wrong at least in a slow run, and how long it is only slow beyond the bound of liveness.
const SLOW_FAULTS_MIN: u64 = 7_000_000;
const BEYOND_BOUND: u64 = 2_000_000;
/// How long a call that nobody answered may still take effect: to the end.
const STRAGGLE: u64 = 1_000_000_000;
/// The resolution of the server's clock.
const CLOCK_ERROR: u64 = 5_000;
/// A node that was away from the leader goes on by its own clock for as long as it takes, up to the whole run.
const AWAY_MAX: u64 = 30_000_000;
/// How much later than before the state clock may be after a change of leader, or after all processes began anew. A leader that
/// never heard the clock of the last one knows only its entries, and they may have been held back on top of that.
const LATE_MAX: u64 = 2_000_000;
/// How long a node that leads may take until it serves: it applies what it was behind with.
const SILENT_MAX: u64 = 3_000_000;
/// The fewest acknowledged sends with which a run proves anything.
const SENDS_MIN: usize = 20;
/// How long further clients work in a run that has fewer, and the first of those clients.
const OVERTIME: u64 = 10_000_000;
const FIRST_IN_OVERTIME: u32 = 300;
/// What a run must have met to prove anything.
const REQUIRED: [(&str, u64); 5] = [
    (history::coverage::SENT, SENDS_MIN as u64),
    (history::coverage::RECEIVED, 20),
    (history::coverage::DELETED, 5),
    (history::coverage::REDELIVERED, 1),
    (history::coverage::ORDERED, 3),
];
/// The same for the jobs of a run that has them.
const REQUIRED_OF_JOBS: [(&str, u64); 3] = [
    (history::coverage::JOB_SUBMITTED, 5),
    (history::coverage::JOB_SUCCEEDED, 1),
    (history::coverage::JOB_RECLAIMED, 1),
];
/// The clients that work on jobs, and the longest pause between two calls of one.
const WORKERS: Range<u32> = 100..103;
const WORKER_THINK: u64 = 150_000;
/// The same for workflows.
const WORKFLOW_WORKERS: Range<u32> = 200..203;
const WORKFLOW_THINK: u64 = 150_000;
/// The process number of the client that uses an inbox.
const INBOX_CLIENT: u32 = 300;
/// The process number of the client that replays an archive.
const REPLAY_CLIENT: u32 = 400;

/// What a run came to.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) findings: Vec<String>,
    pub(crate) report: Report,
    /// The operations that prove a violation, each with what it was.
    pub(crate) proof: Vec<String>,
    pub(crate) hash: u64,
    pub(crate) lines: u64,
    pub(crate) counts: Vec<(&'static str, u64)>,
    pub(crate) seconds: u64,
}

impl Outcome {
    /// Returns pass, fail or unknown.
    pub(crate) fn verdict(&self) -> &'static str {
        match &self.report.verdict {
            Verdict::Fail(_) => "fail",
            _ if !self.findings.is_empty() => "fail",
            Verdict::Pass => "pass",
            Verdict::Unknown(_) => "unknown",
        }
    }
}

struct Run {
    site: Site,
    machines: Vec<Machine>,
    chaos: Chaos,
    random: Random,
    clients: Runtime,
    directory: Directory,
    recorder: Arc<Recorder>,
    liveness: Liveness,
    /// Until when clients work.
    clients_until: u64,
    is_healed: bool,
}

/// Plays a seed.
pub(crate) fn run(seed: u64, bug: Option<Bug>, prints: bool) -> Outcome {
    let mut random = Random::new(seed);
    let plan = Plan::draw(seed, &mut random);
    let site = Site::new(seed, plan, bug, random.next_u64(), prints);
    let recorder = Arc::<Recorder>::default();
    let mut run = Run {
        machines: (0..site.plan.nodes)
            .map(|number| Machine::new(number, &site))
            .collect(),
        chaos: Chaos::new(random.next_u64(), Arc::clone(&recorder)),
        clients: runtime(random.next_u64()),
        directory: Arc::new(Mutex::new(vec![None; site.plan.nodes])),
        recorder,
        liveness: Liveness::default(),
        clients_until: 0,
        is_healed: false,
        random,
        site,
    };
    let drained_from = run.play();
    run.judge(drained_from)
}

impl Run {
    fn play(&mut self) -> Option<u64> {
        for machine in &mut self.machines {
            if let Err(error) = machine.start(&self.site) {
                self.site.trace.find(format!("start: {error}"));
            }
        }
        let mut first = self.client(0);
        let has_jobs = self.has_jobs();
        let has_topic = self.site.seed >= FIRST_WITH_TOPIC;
        let job_queues = self.job_queues();
        let has_workflows = self.has_workflows();
        let made = self.clients.spawn(async move {
            first.create_queues().await;
            if has_topic {
                first.create_topic().await;
            }
            if has_jobs {
                first.create_job_queues(job_queues).await;
            }
            if has_workflows {
                first.create_workflow_queues().await;
            }
        });
        if !self.until(FORMING_MAX, false, |run| {
            made.is_finished() && are_all_voters(&run.machines)
        }) {
            self.site
                .trace
                .find("liveness: the cluster is not formed".to_owned());
            return None;
        }
        let (faulty, only_slow, calm) = self.phases();
        let until = self.site.trace.now() + faulty + only_slow + calm;
        self.start_clients(until);
        self.site.slow_down(self.site.plan.slowness, &self.machines);
        self.until(faulty, true, |_| false);
        if only_slow > 0 {
            self.chaos.heal(&self.site, &mut self.machines);
            self.chaos.kill_leader(&self.site, &mut self.machines);
            self.until(only_slow, false, |_| false);
        }
        self.heal()?;
        self.until(until.saturating_sub(self.site.trace.now()), false, |_| false);
        if self.recorder.acknowledged_sends() < SENDS_MIN {
            self.play_overtime();
        }
        self.drain()
    }

    /// Adds traffic on the healed cluster, because slow disks and faults leave some seeds with few acknowledged sends.
    fn play_overtime(&mut self) {
        self.clients_until = self.site.trace.now() + OVERTIME;
        self.start_message_clients(FIRST_IN_OVERTIME);
        self.until(OVERTIME, false, |_| false);
    }

    /// Returns for how long things go wrong, are then only slow, and are then well. A slow run shows a failover and outlasts the bound of
    /// liveness in time that other runs spend on faults and calm.
    fn phases(&self) -> (u64, u64, u64) {
        let plan = &self.site.plan;
        let faulty = u64::try_from(plan.faults_for.as_micros()).unwrap_or(0);
        let only_slow = liveness::bound(plan) + BEYOND_BOUND;
        if !plan.is_slow() || only_slow > faulty + CALM_FOR {
            return (faulty, 0, CALM_FOR);
        }
        ((faulty + CALM_FOR - only_slow).max(SLOW_FAULTS_MIN), only_slow, 0)
    }

    fn start_clients(&mut self, until: u64) {
        self.clients_until = until;
        let has_jobs = self.has_jobs();
        let has_workflows = self.has_workflows();
        self.start_message_clients(1);
        let replaced = usize::from(has_workflows && self.job_queues() == PLAIN_QUEUES);
        for process in WORKERS.filter(|_| has_jobs).skip(replaced) {
            let client = self.client(process);
            let mut random = Random::new(self.random.next_u64());
            let has_features = self.job_queues() != PLAIN_QUEUES && process != WORKERS.start;
            let queues = if has_features {
                FEATURE_QUEUES
            } else {
                PLAIN_QUEUES
            };
            let worker = Worker::new(process, queues, WORKER_THINK, move |bound| random.below(bound));
            self.clients.spawn(client.run_jobs(worker, until));
        }
        for process in WORKFLOW_WORKERS.filter(|_| has_workflows) {
            let client = self.client(process);
            let mut random = Random::new(self.random.next_u64());
            let worker = workflows::Worker::new(process, WORKFLOW_THINK, move |bound| random.below(bound));
            let worker = worker.with_rounds(self.site.seed >= FIRST_WITH_ROUNDS);
            self.clients.spawn(client.run_workflows(worker, until));
        }
        if self.site.seed >= FIRST_WITH_INBOX {
            let client = self.client(INBOX_CLIENT);
            self.clients.spawn(client.run_inbox(until));
        }
        if self.site.seed >= FIRST_WITH_REPLAYS {
            let client = self.client(REPLAY_CLIENT);
            self.clients.spawn(client.run_replays(until));
        }
    }

    /// Starts the producers and then the consumers, numbered from `first`.
    fn start_message_clients(&mut self, first: u32) {
        let until = self.clients_until;
        let think = self.site.plan.think;
        let first_consumer = first + self.site.plan.producers;
        for process in first..first_consumer {
            let client = self.client(process);
            self.clients.spawn(client.produce(until, think));
        }
        for process in first_consumer..first_consumer + self.site.plan.consumers {
            let client = self.client(process);
            self.clients.spawn(client.consume(until, think));
        }
    }

    fn has_workflows(&self) -> bool {
        self.site.seed >= FIRST_WITH_WORKFLOWS
    }

    fn has_jobs(&self) -> bool {
        self.site.seed >= FIRST_WITH_JOBS
    }

    fn job_queues(&self) -> Range<usize> {
        let seed = self.site.seed;
        let is_left_out =
            self.has_workflows() && !seed.wrapping_add(1).is_multiple_of(WORKFLOWS_WITH_JOB_FEATURES);
        if seed >= FIRST_WITH_JOB_FEATURES && !is_left_out {
            PLAIN_QUEUES.start..FEATURE_QUEUES.end
        } else {
            PLAIN_QUEUES
        }
    }

    fn client(&mut self, process: u32) -> Client {
        let mut client = Client::new(
            process,
            self.random.next_u64(),
            Arc::clone(&self.directory),
            Arc::clone(&self.recorder),
            Arc::clone(&self.site.trace),
        );
        client.refuses_unknown = self.site.bug == Some(Bug::RefusesUnknown);
        client
    }

    /// Heals everything, and waits until all nodes are one again.
    fn heal(&mut self) -> Option<()> {
        self.site.trace.note(format_args!("healing"));
        self.chaos.heal(&self.site, &mut self.machines);
        self.site.slow_down(Slowness::default(), &self.machines);
        self.is_healed = true;
        let is_whole =
            |run: &mut Self| !run.chaos.is_operating() && are_all_voters(&run.machines) && run.are_equal();
        if self.until(HEALING_MAX, false, is_whole) {
            return Some(());
        }
        let text = self.machines.iter().map(|machine| {
            let running = machine.running.as_ref();
            let _in_time = running.map(|running| running.runtime.enter());
            let view = running
                .and_then(|running| running.cluster.started())
                .map(cluster::Node::view);
            format!(
                "{:?} {:?}",
                view,
                running.map(|running| running.broker.state_hash())
            )
        });
        let text: Vec<String> = text.collect();
        self.site.trace.note(format_args!("{text:#?}"));
        let finding = "liveness: the nodes are not one again";
        self.site.trace.find(finding.to_owned());
        None
    }

    /// Gives a vote to a node that a fault has left without.
    fn mend_members(&mut self) {
        let Some(leader) = leader(&self.machines) else {
            return;
        };
        let id = |machine: &Machine| Some(machine.running.as_ref()?.cluster.started()?.id());
        let ids: Vec<(usize, u64)> = self
            .machines
            .iter()
            .filter_map(|machine| Some((machine.number, id(machine)?)))
            .collect();
        let Some(running) = &self.machines[leader].running else {
            return;
        };
        let Some(node) = running.cluster.started().cloned() else {
            return;
        };
        running.runtime.spawn(async move {
            let view = node.view();
            let is_known = |id: &u64| view.members.contains_key(id);
            // One that was wiped joins by itself.
            let voters: BTreeSet<u64> = ids.iter().map(|(_, id)| *id).collect();
            let has_vote = |id: &u64| view.members.get(id).is_some_and(|(_, has_vote)| *has_vote);
            if voters.iter().all(has_vote) {
                return;
            }
            for (number, id) in ids.iter().filter(|(_, id)| !is_known(id)) {
                // It is tried again if it does not work.
                drop(timeout(Duration::from_secs(5), node.add_learner(*id, address(*number))).await);
            }
            drop(timeout(Duration::from_secs(5), node.set_voters(voters)).await);
        });
    }

    /// Whether all nodes have the same state of the same entry.
    fn are_equal(&self) -> bool {
        let states: BTreeSet<Option<(u64, u64)>> = self
            .machines
            .iter()
            .map(|machine| {
                let (index, hash) = machine.running.as_ref()?.broker.state_hash()?;
                Some((index.0, hash))
            })
            .collect();
        states.len() == 1 && !states.contains(&None)
    }

    /// Takes every message out, through each node in turn, until none has come for longer than any lease. Ends every job.
    fn drain(&mut self) -> Option<u64> {
        let from = self.site.trace.now();
        self.site.trace.note(format_args!("draining"));
        let mut client = self.client(1_000);
        client.stay();
        let trace = Arc::clone(&self.site.trace);
        let nodes = self.machines.len();
        let drained = self.clients.spawn(async move {
            let longest = u64::from(LEASE_SECONDS_MAX + 3) * 1_000_000;
            let mut last = trace.now();
            for node in (0..nodes).cycle() {
                for queue in 0..QUEUES.len() {
                    loop {
                        let received = client.receive(node, queue, LEASE_SECONDS_MAX, 0, 10).await;
                        let Some(handles) = received else {
                            last = trace.now();
                            break;
                        };
                        if handles.is_empty() {
                            break;
                        }
                        last = trace.now();
                        for (handle, sealed) in handles {
                            client.delete(queue, handle, sealed).await;
                        }
                    }
                }
                if trace.now() > last + longest && node + 1 == nodes {
                    return;
                }
                sleep_until(Instant::now() + Duration::from_millis(200)).await;
            }
        });
        let jobs = self.has_jobs().then(|| {
            let mut client = self.client(1_001);
            client.stay();
            self.clients
                .spawn(client.run_jobs(Drain::new(&self.recorder, self.job_queues()), u64::MAX))
        });
        let workflows = self.has_workflows().then(|| {
            let mut client = self.client(1_002);
            client.stay();
            let drain = workflows::Drain::new(client.process, &self.recorder.workflow_operations());
            self.clients.spawn(client.run_workflows(drain, u64::MAX))
        });
        let is_done = self.until(DRAINING_MAX, false, |run| {
            drained.is_finished()
                && jobs.iter().chain(&workflows).all(|jobs| jobs.is_finished())
                && run.are_equal()
        });
        if !is_done {
            self.site
                .trace
                .find("liveness: the queues are not empty".to_owned());
        }
        is_done.then_some(from)
    }

    /// Lets time pass until something is so, at most so long. Returns whether it is.
    fn until(&mut self, longest: u64, is_broken: bool, mut is_so: impl FnMut(&mut Self) -> bool) -> bool {
        let end = self.site.trace.now() + longest;
        while self.site.trace.now() < end {
            self.tick(is_broken);
            if self.site.trace.now().is_multiple_of(LOOK_EVERY) && is_so(self) {
                return true;
            }
        }
        false
    }

    fn tick(&mut self, is_broken: bool) {
        self.site.trace.pass(TICK);
        let now = self.site.trace.now();
        self.chaos.step(&self.site, &mut self.machines, is_broken);
        self.publish();
        self.site.network.deliver();
        for machine in &mut self.machines {
            machine.step(now, TICK);
        }
        self.chaos.step_clones(now, TICK);
        self.chaos.bury(&self.site, &mut self.machines);
        self.publish();
        step(&self.clients, Duration::from_micros(TICK));
        if now.is_multiple_of(LOOK_EVERY) {
            self.look();
            if now < self.clients_until {
                self.liveness.look(&self.site, &mut self.machines, &self.chaos);
            }
        }
        if self.is_healed && now.is_multiple_of(MEND_EVERY) {
            self.mend_members();
        }
        if self.site.bug == Some(Bug::ForgetsLog) && now.is_multiple_of(IMAGE_EVERY) {
            for machine in self
                .machines
                .iter_mut()
                .filter(|machine| machine.running.is_some())
            {
                machine.old_image = Some(machine.disk.fork());
            }
        }
    }

    /// Lets clients find the nodes that run.
    fn publish(&self) {
        let mut directory = self.directory.lock();
        for (place, machine) in directory.iter_mut().zip(&self.machines) {
            let there = machine.running.as_ref();
            *place = there.map(|running| (running.broker.clone(), running.runtime.handle().clone()));
        }
    }

    /// Looks at the inside of every node.
    fn look(&mut self) {
        let now = self.site.trace.now();
        let mut damaged = None;
        // A new leader has to commit an entry, perhaps behind another.
        let slow = 2 * self.site.plan.slowness.exchange() + self.site.plan.slowness.queueing();
        for machine in &self.machines {
            let Some(running) = machine.running.as_ref().filter(|_| now >= machine.paused_until) else {
                continue;
            };
            let Some(node) = running.cluster.started() else {
                continue;
            };
            let _in_time = running.runtime.enter();
            let view = node.view();
            self.site.ledger.sees(machine.number, view.term, view.applied);
            if now.is_multiple_of(STATES_EVERY)
                && let Some((index, hash)) = running.broker.state_hash()
            {
                self.site.ledger.state_is(machine.number, index.0, hash);
            }
            let is_silent = view.has_quorum && view.leader == Some(view.id) && !running.broker.leads();
            if self.site.ledger.serves(machine.number, !is_silent) > SILENT_MAX + slow {
                self.site.trace.find(format!(
                    "liveness: node {} leads and does not serve",
                    machine.number
                ));
            }
            if let Some(at) = running.broker.leading_time() {
                let drift = now * self.site.plan.drift_permille / 1_000;
                let faults = &self.site.plan.faults;
                let reboots = faults.iter().any(|fault| fault.reboots());
                let held_back = faults.iter().any(|fault| fault.holds_back());
                let late_max = LATE_MAX + slow + drift + if held_back { LASTS_MAX } else { 0 };
                let late_max = (!reboots).then_some(late_max);
                self.site
                    .ledger
                    .clock_shows(machine.number, at.as_millis() * 1_000, drift, late_max);
            }
            // No seed makes a majority forget anything, so there is never a last good copy.
            let has_forgotten = running.cluster.halt_cause() == Some(HaltCause::RolledBack);
            if has_forgotten && self.chaos.flipped == Some(machine.number) {
                damaged = Some(machine.number);
            } else if let Some(reason) = running.cluster.halted() {
                self.site
                    .trace
                    .find(format!("agreement: node {} has halted: {reason}", machine.number));
            }
            if running.broker.status() != broker::Status::Serving && !running.process.has_died() {
                self.site
                    .trace
                    .find(format!("process: the owner of node {} has ended", machine.number));
            }
        }
        if let Some(node) = damaged {
            self.chaos.replace_disk(&self.site, &mut self.machines[node]);
        }
        if self.chaos.lost.is_some() && are_all_voters(&self.machines) {
            self.chaos.lost = None;
        }
        if now.is_multiple_of(DURABLE_EVERY) && self.chaos.lost.is_none() && are_all_voters(&self.machines) {
            durability::check(&self.site, &self.machines);
        }
    }

    fn judge(self, drained_from: Option<u64>) -> Outcome {
        let trace = Arc::clone(&self.site.trace);
        let (operations, faults) = self.recorder.take();
        let history = History {
            queues: QUEUES.iter().map(|queue| queue.recorded()).collect(),
            operations,
            job_operations: self.recorder.job_operations(),
            workflow_operations: self.recorder.workflow_operations(),
            faults,
            drained_from_micros: drained_from,
            straggle_micros: STRAGGLE,
            // A lease is as long as it is by the clocks of those who lead.
            clock_error_micros: CLOCK_ERROR
                + (LEASE_MICROS_MAX + AWAY_MAX) * self.site.plan.drift_permille / 1_000,
        };
        let mut required = REQUIRED.to_vec();
        if self.has_jobs() {
            required.extend(REQUIRED_OF_JOBS);
        }
        let report = check(&history, &required);
        if self.has_workflows() {
            self.site.ledger.check_invariants();
            let finished = report.coverage.get(history::coverage::WORKFLOW_FINISHED);
            if finished.is_none_or(|count| *count == 0) {
                trace.find("liveness: no workflow has finished".to_owned());
            }
        }
        let proof = proof(&history, &report);
        let (hash, lines) = trace.hash();
        let mut counts: Vec<_> = trace.counts().into_iter().collect();
        counts.push(("terms", self.site.ledger.leaders() as u64));
        Outcome {
            findings: trace.findings(),
            report,
            proof,
            hash,
            lines,
            counts,
            seconds: trace.now() / 1_000_000,
        }
    }
}

/// Returns the operations of the first violations.
fn proof(history: &History, report: &Report) -> Vec<String> {
    let Verdict::Fail(violations) = &report.verdict else {
        return Vec::new();
    };
    let named: BTreeSet<(bool, bool, usize)> = violations
        .iter()
        .take(3)
        .flat_map(|violation| {
            violation.operations.iter().map(|place| {
                (
                    violation.rule.is_about_workflows(),
                    violation.rule.is_about_jobs(),
                    *place,
                )
            })
        })
        .collect();
    let text = |named: (bool, bool, usize)| match named {
        (true, _, place) => format!("{place}: {:?}", history.workflow_operations[place]),
        (false, true, place) => format!("{place}: {:?}", history.job_operations[place]),
        (false, false, place) => format!("{place}: {:?}", history.operations[place]),
    };
    named.into_iter().map(text).collect()
}
