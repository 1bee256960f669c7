//! Limits on concurrency and rate: seeded runs against a full recount, and named cases.

use std::collections::BTreeMap;

use job_core::limits::CLAIM_BYTES;
use job_core::{EventRefusal, Failure, FailureClass, State, Word};
use queue_core::{
    Applied, Command, Deduplication, Effect, EnqueueEntry, Handle, JobCall, JobChange, JobLimits, LEVEL,
    MessageState, MessageView, Outcome, PeekOptions, QueueError, Rate, WorkerReport, legacy,
};
use types::{QueueId, Sequence};

use crate::job_queue::{JobQueue, entry};
use crate::jobs::seeds;
use crate::node::Node;
use crate::runner::restored;
use queue_model::rng::Rng;
use queue_model::steps::key;

const ALL: JobLimits = JobLimits {
    concurrency: Some(10),
    concurrency_per_group: Some(1),
    rate: Some(Rate {
        jobs: 300,
        per_seconds: 60,
    }),
    rate_per_group: None,
    quarantine_seconds: None,
};

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 1] {
    let queue = QueueId(7);
    [("limit-jobs", Command::LimitJobs { queue, limits: ALL })]
}

/// Returns a state with a window of deliveries and a held group.
pub(crate) fn node_with_limits() -> Node {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_15,
    });
    let queue = node.create(2, Vec::new());
    node.send(queue, 2, 0, Some("a"));
    let head = node.take(queue, 2, 60)[0].handle;

    node.apply(&Command::LimitJobs { queue, limits: ALL });
    node.give_back(head);
    node.send_to(queue, Some("b"));

    assert_eq!(
        node.take(queue, 10, 60).len(),
        1,
        "only the other group may start"
    );
    node
}

fn concurrency(most: u32) -> JobLimits {
    JobLimits {
        concurrency: Some(most),
        ..JobLimits::default()
    }
}

fn per_group(most: u32) -> JobLimits {
    JobLimits {
        concurrency_per_group: Some(most),
        ..JobLimits::default()
    }
}

fn grouped(id: usize, group: Option<&str>) -> EnqueueEntry {
    EnqueueEntry {
        group: group.map(Into::into),
        ..entry(id, |_| {})
    }
}

fn heartbeat() -> WorkerReport {
    WorkerReport::Heartbeat {
        seconds: Some(3),
        checkpoint: None,
        progress: None,
        timeout_seconds: None,
        max_attempts: None,
        steps: None,
    }
}

fn failure(class: FailureClass) -> WorkerReport {
    WorkerReport::Fail {
        failure: Failure::new(class, Word::known("broken"), ""),
        retry_after_seconds: Some(2),
        backoff: None,
        detail: None,
        max_attempts: None,
    }
}

fn limit(jobs: &mut JobQueue, limits: JobLimits) {
    let queue = jobs.home;
    jobs.node
        .apply(&Command::LimitJobs { queue, limits })
        .outcome
        .unwrap();
}

/// One seeded run. A twin gets the same commands, and is restored from a snapshot now and then.
struct Run {
    rng: Rng,
    node: Node,
    twin: Node,
    queue: QueueId,
    is_fifo: bool,
    limits: JobLimits,
    /// The job that each message carries.
    jobs: BTreeMap<Sequence, usize>,
    handles: Vec<Handle>,
    /// Delivery times since a rate was set.
    starts: Vec<u64>,
    sent: usize,
}

impl Run {
    fn new(seed: u64) -> Self {
        let is_fifo = seed & 1 == 1;
        let has_dead_letters = seed & 2 == 2;
        let (node, queue, _) = Node::for_jobs(is_fifo, has_dead_letters);

        Self {
            rng: Rng::new(seed),
            node,
            twin: Node::for_jobs(is_fifo, has_dead_letters).0,
            queue,
            is_fifo,
            limits: JobLimits::default(),
            jobs: BTreeMap::new(),
            handles: Vec::new(),
            starts: Vec::new(),
            sent: 0,
        }
    }

    fn messages(&self) -> Vec<MessageView> {
        let all = PeekOptions::after(Sequence(0), 1_000);
        self.node.partition.messages(self.queue, all, 10_000).unwrap()
    }

    /// Counts running messages by group name. Messages without a group have the empty name.
    fn running(&self) -> BTreeMap<String, u32> {
        let mut running = BTreeMap::new();
        for message in self.messages() {
            let job = self.jobs.get(&message.sequence);
            let job = job.and_then(|id| self.node.partition.job(self.queue, &id.to_string()));
            let waits = job.is_some_and(|(job, _)| matches!(job.state, State::Waiting | State::Quarantined));
            if message.state == MessageState::InFlight && !waits {
                *running.entry(group_of(&message)).or_default() += 1;
            }
        }
        running
    }

    /// Applies a command, and checks the invariants of the limits.
    fn apply(&mut self, command: &Command) -> Applied {
        let before = self.running();
        let could_start = self.node.partition.has_available(self.queue);

        self.twin.at = self.node.at;
        let applied = self.node.apply(command);
        assert_eq!(
            self.twin.apply(command).outcome,
            applied.outcome,
            "a restored state"
        );

        let after = self.running();
        let partition = &self.node.partition;
        let all_before: u32 = before.values().sum();
        let all: u32 = after.values().sum();
        assert_eq!(partition.queue(self.queue).unwrap().running(), u64::from(all));
        assert!(
            all <= all_before.max(self.limits.concurrency.unwrap_or(u32::MAX)),
            "{command:?}"
        );

        for (group, running) in after.iter().filter(|(group, _)| !group.is_empty()) {
            let most = self.limits.concurrency_per_group.unwrap_or(u32::MAX);
            assert!(
                *running <= most.max(before.get(group).copied().unwrap_or(0)),
                "{command:?}"
            );
        }

        if !could_start && partition.has_available(self.queue) {
            assert!(
                applied.effects.contains(&Effect::Available(self.queue)),
                "nobody is woken by {command:?}"
            );
        }

        applied
    }

    fn step(&mut self) {
        let queue = self.queue;
        match self.rng.below(40) {
            0..12 => self.send(),
            12..21 => self.receive(),
            21..31 if !self.handles.is_empty() => self.work(),
            31..33 => self.change_limits(),
            33 if self.rng.percent(20) => {
                let purge_wait_seconds = 0;
                self.apply(&Command::PurgeQueue {
                    queue,
                    purge_wait_seconds,
                });
            }
            34 => {
                self.node.partition.check_invariants();
                assert_eq!(self.twin.partition.state_hash(), self.node.partition.state_hash());
                self.twin.partition = restored(&self.node.partition);
                self.twin.partition.check_invariants();
            }
            _ => {
                self.node.at += self.rng.pick(&[1, 10, 500, 999, 1_000, 1_001]);
                self.apply(&Command::Tick);
            }
        }
    }

    fn change_limits(&mut self) {
        let most = [None, Some(1), Some(2), Some(4)];
        let jobs = self.rng.pick(&[1, 3, 6]);
        let per_seconds = 2;
        self.limits = JobLimits {
            concurrency: self.rng.pick(&most),
            concurrency_per_group: self.rng.pick(&most),
            rate: self.rng.percent(40).then_some(Rate { jobs, per_seconds }),
            ..JobLimits::default()
        };

        if self.limits.rate.is_none() {
            self.starts.clear();
        }

        let queue = self.queue;
        let limits = self.limits;
        self.apply(&Command::LimitJobs { queue, limits }).outcome.unwrap();
    }

    fn send(&mut self) {
        self.sent += 1;
        let group = self.rng.pick(&[None, Some("a"), Some("a"), Some("b"), Some("c")]);
        let mut entry = grouped(self.sent, group.or(self.is_fifo.then_some("d")));
        entry.deduplication = self
            .is_fifo
            .then(|| Deduplication::Id(self.sent.to_string().into()));

        let is_job = self.rng.percent(60);
        entry.job.take_if(|_| !is_job);

        let queue = self.queue;
        let entries = vec![entry];
        let Ok(Outcome::Enqueued(results)) = self.apply(&Command::Enqueue { queue, entries }).outcome else {
            panic!("nothing was sent");
        };

        let sequence = results[0].as_ref().unwrap().sequence;
        self.jobs.extend(is_job.then_some((sequence, self.sent)));
    }

    /// Returns the number of messages that the concurrency limits allow to start.
    fn startable(&self) -> u32 {
        let mut running = self.running();
        let mut blocked = Vec::new();
        let mut found = 0;
        let slots = self
            .limits
            .concurrency
            .unwrap_or(u32::MAX)
            .saturating_sub(running.values().sum());

        for message in self.messages() {
            let group = group_of(&message);
            let most = self.limits.concurrency_per_group.filter(|_| !group.is_empty());
            let running = running.entry(group.clone()).or_default();
            if message.state != MessageState::Visible {
                blocked.extend(self.is_fifo.then_some(group));
            } else if !blocked.contains(&group) && most.is_none_or(|most| *running < most) {
                *running += 1;
                found += 1;
            }
        }

        found.min(slots)
    }

    /// Returns the number of deliveries that the rate allows if the window is extended by `extra_millis`.
    fn allowed(&self, extra_millis: u64) -> u32 {
        self.limits.rate.map_or(u32::MAX, |rate| {
            let millis = u64::from(rate.per_seconds) * 1_000 + extra_millis;
            let recent = self.starts.iter().filter(|at| **at + millis >= self.node.at);
            rate.jobs.saturating_sub(u32::try_from(recent.count()).unwrap())
        })
    }

    fn receive(&mut self) {
        let max = self.rng.pick(&[1, 2, 10]);
        let is_claim = self.rng.percent(50);
        // Without limits, a zero-length lease takes no slot.
        let seconds = self.rng.below_u32(4) + u32::from(self.limits == JobLimits::default());

        let startable = self.startable().min(max);
        let least = startable.min(self.allowed(32));
        let most = startable.min(self.allowed(0));
        let partition = &self.node.partition;
        let is_promised = partition.can_start_more_than(self.queue, 0, partition.clock());

        let applied = self.apply(&Command::Receive {
            queue: self.queue,
            max,
            visibility_timeout_seconds: Some(seconds),
            is_long_poll: false,
            attempt: None,
            name: 0,
            worker: is_claim.then(|| Word::known("worker").into()),
        });
        let Ok(Outcome::Received(taken)) = applied.outcome else {
            panic!("{applied:?}");
        };

        // A claim may return a single job, and returns at most one job of each FIFO group.
        let least = if is_claim { least.min(1) } else { least };
        let count = u32::try_from(taken.len()).unwrap();
        let is_moved = |effect: &Effect| matches!(effect, Effect::DeadLettered { .. });
        if !applied.effects.iter().any(is_moved) {
            assert!(
                (least..=most).contains(&count),
                "{count} is not from {least} to {most}"
            );
            // Only a receive detects that a FIFO group exceeds a lowered limit.
            assert!(is_promised == (count > 0) || (is_promised && self.is_fifo));
        }

        assert!(count <= self.allowed(0));

        for delivery in taken {
            self.starts.extend(self.limits.rate.map(|_| self.node.at));
            self.handles.push(delivery.handle);
        }
    }

    /// Uses a recent handle, which may be stale.
    fn work(&mut self) {
        let recent = &self.handles[self.handles.len().saturating_sub(8)..];
        let queue = self.queue;
        let handle = self.rng.pick(recent);
        let id = self.jobs.get(&handle.sequence).copied().unwrap_or_default();

        let call = |step| {
            let id = id.to_string().parse().unwrap();
            let call = Box::new(JobCall { id, step });
            Command::Job { queue, call }
        };

        let handles = vec![handle];
        let entries = vec![(handle, self.rng.pick(&[0, 2]))];
        let command = match self.rng.below(13) {
            0..3 => call(JobChange::Work(handle, heartbeat())),
            3..5 => Command::ChangeVisibility { queue, entries },
            5 => call(JobChange::Work(handle, failure(FailureClass::Transient))),
            6 => call(JobChange::Work(handle, failure(FailureClass::Permanent))),
            7 => call(JobChange::Work(handle, WorkerReport::Succeed(None))),
            8 => call(JobChange::Cancel { is_forced: true }),
            9 => call(JobChange::Run),
            10 => Command::GiveBack { queue, handles },
            11 => Command::Withhold { queue, handles },
            _ => Command::Delete { queue, handles },
        };
        self.apply(&command);
    }
}

fn group_of(message: &MessageView) -> String {
    message.group.as_deref().unwrap_or_default().to_owned()
}

#[test]
fn nothing_starts_beyond_a_limit_and_nothing_is_held_back_below_it() {
    for seed in seeds(120) {
        println!("seed {seed}");
        let mut run = Run::new(seed);
        (0..200).for_each(|_| run.step());
        run.node.partition.check_invariants();
    }
}

#[test]
fn a_lapsed_lease_is_regained_only_while_a_slot_is_free() {
    let mut jobs = JobQueue::new(false, false);
    limit(&mut jobs, per_group(1));
    jobs.submit(grouped(1, Some("a")));
    jobs.submit(grouped(2, Some("a")));

    let first = jobs.claim(10)[0];
    jobs.work(first, WorkerReport::snooze(1)).unwrap();
    let second = jobs.claim(10)[0];
    jobs.work(second, heartbeat()).unwrap();

    jobs.node.tick(4_000);
    let first = jobs.claim(10)[0];
    assert_eq!(first.0, 1);
    assert_eq!(jobs.work(second, heartbeat()), Err(EventRefusal::LeaseLost));

    let queue = jobs.home;
    let entries = vec![(second.1, 30)];
    let refused = Outcome::Entries(vec![Err(QueueError::VisibilityNotChangeable)]);
    assert_eq!(
        jobs.node
            .apply(&Command::ChangeVisibility { queue, entries })
            .outcome,
        Ok(refused)
    );

    jobs.work(first, WorkerReport::Succeed(None)).unwrap();
    assert_eq!(jobs.work(second, heartbeat()), Ok(State::Running));
}

#[test]
fn a_job_that_is_given_back_as_unsupported_does_not_spend_the_rate() {
    let rate = Some(Rate {
        jobs: 2,
        per_seconds: 24 * 3_600,
    });

    for (level, class, next) in [
        (LEVEL, FailureClass::Unsupported, &[3][..]),
        (LEVEL, FailureClass::Transient, &[]),
        (legacy::LEVEL_21, FailureClass::Unsupported, &[]),
    ] {
        let mut jobs = JobQueue::at_level(level, false, false);
        let limits = JobLimits {
            rate,
            ..JobLimits::default()
        };
        limit(&mut jobs, limits);

        for id in 1..=4 {
            jobs.submit(entry(id, |_| {}));
        }

        let first = jobs.claim(10)[0];
        // A repeated report gets no second refund.
        for _ in 0..2 {
            assert_eq!(jobs.work(first, failure(class)), Ok(State::Waiting));
        }

        jobs.restart();
        assert_eq!(jobs.claim_ids(), next, "{class:?} at level {level}");
    }
}

#[test]
fn a_retry_that_waits_in_a_fifo_queue_takes_no_slot() {
    let mut jobs = JobQueue::new(true, false);
    limit(&mut jobs, concurrency(1));
    for (id, group) in [(1, "a"), (2, "b")] {
        let deduplication = Some(Deduplication::Id(group.into()));
        jobs.submit(EnqueueEntry {
            deduplication,
            ..grouped(id, Some(group))
        });
    }

    let first = jobs.claim(10);
    assert_eq!(first.len(), 1);
    assert_eq!(
        jobs.work(first[0], failure(FailureClass::Transient)),
        Ok(State::Waiting)
    );

    jobs.restart();
    assert_eq!(jobs.claim_ids(), [2]);
}

#[test]
fn a_held_fifo_group_goes_on_when_its_limit_is_removed() {
    let mut node = node_with_limits();
    let queue = QueueId(1);
    let limits = JobLimits::default();
    assert!(!node.partition.has_available(queue));
    node.partition = restored(&node.partition);
    node.apply(&Command::LimitJobs { queue, limits });
    assert_eq!(node.take(queue, 10, 60).len(), 1);
    node.partition.check_invariants();
}

#[test]
fn a_flooded_group_at_its_limit_delays_neither_other_groups_nor_jobs_without_one() {
    let mut jobs = JobQueue::new(false, false);
    limit(&mut jobs, per_group(2));
    jobs.submit(grouped(0, None));
    (1..=2_000).for_each(|id| assert!(jobs.submit(grouped(id, Some("flood")))));
    assert_eq!(jobs.claim_ids(), [0, 1, 2]);
    jobs.submit(grouped(3_000, Some("calm")));
    (3_001..=3_005).for_each(|id| assert!(jobs.submit(grouped(id, None))));
    assert_eq!(jobs.claim_ids(), (3_000..=3_005).collect::<Vec<_>>());
    assert!(!jobs.node.partition.has_available(jobs.home));
}

#[test]
fn limits_count_for_their_account_outlast_a_purge_and_go_with_their_queue() {
    let mut jobs = JobQueue::new(false, false);
    let held = |jobs: &JobQueue| jobs.node.partition.held(key(1).tenant).memory;
    let queue = jobs.home;
    let before = held(&jobs);

    let (_, added) = jobs
        .node
        .partition
        .addition(&Command::LimitJobs { queue, limits: ALL })
        .unwrap();

    limit(&mut jobs, ALL);
    jobs.purge(queue);
    jobs.restart();
    assert_eq!(jobs.node.partition.limits_status(queue).unwrap().limits, ALL);
    assert_eq!(held(&jobs), before + added.memory);

    jobs.node.apply(&Command::DeleteQueue { queue });
    jobs.restart();
    assert_eq!(held(&jobs), before / 2);
}

#[test]
fn a_claim_of_long_jobs_ends_early_but_not_before_ten() {
    for (parts, expected) in [(1_000, 100), (32, 32), (5, 10)] {
        let mut jobs = JobQueue::new(false, false);
        let content: std::sync::Arc<[u8]> = vec![0; usize::try_from(CLAIM_BYTES / parts).unwrap()].into();
        for id in 0..120 {
            let content = content.clone();
            jobs.submit(EnqueueEntry {
                content,
                ..grouped(id, None)
            });
        }
        assert_eq!(jobs.claim(100).len(), expected);
    }
}
