//! Many quarantined jobs at once: bulk replays, lists and groups.

use std::collections::{BTreeMap, VecDeque};

use job_core::{Filter, Replay, ReplayPlan, ReplayStatus, Search, State, Word};
use queue_core::{Command, Handle, JobChange, Outcome, QueueError, WorkerReport};
use types::WallTime;

use crate::job_queue::{JobQueue, entry, permanent};
use crate::jobs::seeds;
use queue_model::rng::Rng;

const SEEDS: u64 = 200;
const CODES: [&str; 2] = ["boom", "timeout"];
const KINDS: [Option<&str>; 3] = [None, Some("export"), Some("mail")];

/// A job that was quarantined.
#[derive(Debug, Clone, Copy)]
struct FailedJob {
    id: usize,
    code: &'static str,
    kind: Option<&'static str>,
    version: u32,
    at: WallTime,
}

impl FailedJob {
    fn matches(&self, filter: &Filter) -> bool {
        filter.code.as_deref().is_none_or(|code| code == self.code)
            && filter.kind.as_deref().is_none_or(|kind| Some(kind) == self.kind)
            && filter
                .payload_version
                .is_none_or(|version| version == self.version)
    }
}

/// Quarantines up to 30 jobs in random order, and returns the jobs in the order of quarantine.
fn fill(queue: &mut JobQueue, rng: &mut Rng) -> Vec<FailedJob> {
    let specs: Vec<_> = (0..rng.below(31))
        .map(|_| (rng.pick(&KINDS), rng.pick(&[1, 2])))
        .collect();
    for (id, (kind, version)) in specs.iter().enumerate() {
        queue.submit(entry(id, |spec| {
            (spec.kind, spec.payload_version) = (kind.map(Word::known), *version)
        }));
    }

    let mut running = queue.claim(100);
    let mut failed = Vec::new();
    while !running.is_empty() {
        let (id, handle) = running.swap_remove(rng.index(running.len()));
        let (kind, version) = specs[id];
        let code = rng.pick(&CODES);
        queue.node.wall += rng.below(1_000);
        queue.work((id, handle), permanent(code)).unwrap();
        let at = WallTime::from_millis(queue.node.wall);
        failed.push(FailedJob {
            id,
            code,
            kind,
            version,
            at,
        });
    }

    failed
}

fn draw_filter(rng: &mut Rng) -> Filter {
    Filter {
        code: rng.percent(30).then(|| Word::known(rng.pick(&CODES))),
        kind: rng.pick(&KINDS).filter(|_| rng.percent(40)).map(Word::known),
        payload_version: rng.percent(30).then(|| rng.pick(&[1, 2])),
        group: None,
    }
}

fn quarantined(jobs: usize) -> JobQueue {
    let mut queue = JobQueue::new(false, true);
    (0..jobs).for_each(|id| queue.run(entry(id, |_| {}), permanent("boom")));
    queue
}

impl JobQueue {
    fn set_replay(&mut self, plan: Option<ReplayPlan>) -> Result<Outcome, QueueError> {
        let queue = self.home;
        let plan = plan.map(Box::new);
        self.node.apply(&Command::ReplayJobs { queue, plan }).outcome
    }

    fn start_at_rate(&mut self, rate: u32) {
        let plan = ReplayPlan {
            rate: Some(rate),
            ..ReplayPlan::default()
        };
        self.set_replay(Some(plan)).unwrap();
    }

    fn replay(&self) -> Replay {
        self.summary().replay.unwrap()
    }
}

/// The model of a bulk replay without a rate.
struct Model {
    plan: ReplayPlan,
    left: VecDeque<usize>,
    running: Vec<(usize, Handle)>,
    status: ReplayStatus,
    replayed: u64,
    succeeded: u64,
    quarantined: u64,
}

impl Model {
    /// Ticks, and claims exactly the jobs that are due.
    fn tick(&mut self, queue: &mut JobQueue, seed: u64) {
        let has_passed = self.replayed >= self.plan.canary && self.running.is_empty();
        let limit = if has_passed { u64::MAX } else { self.plan.canary };
        let max = self.plan.max.unwrap_or(u64::MAX);

        let mut expected = Vec::new();
        while self.status == ReplayStatus::Running
            && self.replayed < limit.min(max)
            && let Some(id) = self.left.pop_front()
        {
            expected.push(id);
            self.replayed += 1;
        }

        // Like the partition's owner, tick only when the partition requests a tick.
        if queue
            .node
            .partition
            .next_task()
            .is_some_and(|at| at.as_millis() <= queue.node.at)
        {
            queue.node.tick(0);
        }

        let claimed = queue.claim(100);
        assert_eq!(
            claimed.iter().map(|(id, _)| *id).collect::<Vec<_>>(),
            expected,
            "seed {seed}"
        );
        self.running.extend(claimed);

        if self.replayed > self.plan.canary || self.running.is_empty() {
            self.end(ReplayStatus::Completed);
        }

        let found = queue.replay();
        assert_eq!(
            (found.status, found.replayed, found.succeeded, found.quarantined),
            (self.status, self.replayed, self.succeeded, self.quarantined),
            "seed {seed}"
        );
    }

    fn step(&mut self, queue: &mut JobQueue, rng: &mut Rng) {
        match rng.below(30) {
            0 => {
                queue.set_replay(None).unwrap();
                self.end(ReplayStatus::Cancelled);
            }
            1..4 if self.status == ReplayStatus::Running => {
                assert_eq!(
                    queue.set_replay(Some(ReplayPlan::default())),
                    Err(QueueError::TaskRunning)
                );
            }
            4..8 if !self.left.is_empty() => {
                let id = self.left.remove(rng.index(self.left.len())).unwrap();
                // A job that is quarantined again no longer belongs to this replay.
                queue.call(id, JobChange::Replay).unwrap();
                let claimed = queue.claim(1)[0];
                queue.work(claimed, permanent("boom")).unwrap();
            }
            _ if !self.running.is_empty() => self.work(queue, rng),
            _ => {}
        }
    }

    fn work(&mut self, queue: &mut JobQueue, rng: &mut Rng) {
        let job = self.running.swap_remove(rng.index(self.running.len()));

        match rng.below(8) {
            0 => {
                queue.work(job, permanent("boom")).unwrap();
                self.quarantined += 1;
                self.end(ReplayStatus::Stopped);
            }
            1 => {
                queue.work(job, WorkerReport::snooze(0)).unwrap();
                self.running.extend(queue.claim(1));
            }
            2 => assert!(queue.call(job.0, JobChange::Cancel { is_forced: true }).is_ok()),
            _ => {
                queue.work(job, WorkerReport::Succeed(None)).unwrap();
                self.succeeded += 1;
            }
        }
    }

    fn end(&mut self, status: ReplayStatus) {
        if self.status == ReplayStatus::Running {
            self.status = status;
        }
    }
}

#[test]
fn a_bulk_replay_follows_its_model_with_a_restart_at_any_point() {
    let play = |seed, between: fn(&mut JobQueue)| {
        let mut rng = Rng::new(seed);
        let mut queue = JobQueue::new(false, rng.percent(50));
        let failed = fill(&mut queue, &mut rng);

        let plan = ReplayPlan {
            filter: draw_filter(&mut rng),
            canary: rng.below(5),
            max: rng.percent(40).then(|| 1 + rng.below(8)),
            ..ReplayPlan::default()
        };
        queue.set_replay(Some(plan.clone())).unwrap();

        let left = failed
            .iter()
            .filter(|job| job.matches(&plan.filter))
            .map(|job| job.id)
            .collect();
        let mut model = Model {
            plan,
            left,
            running: Vec::new(),
            status: ReplayStatus::Running,
            replayed: 0,
            succeeded: 0,
            quarantined: 0,
        };

        for _ in 0..12 {
            between(&mut queue);
            model.tick(&mut queue, seed);
            between(&mut queue);
            model.step(&mut queue, &mut rng);
        }

        queue.node.partition.state_hash()
    };

    for seed in seeds(SEEDS) {
        assert_eq!(play(seed, |_| {}), play(seed, JobQueue::restart), "seed {seed}");
    }
}

#[test]
fn a_bulk_replay_keeps_its_rate_however_often_ticks_come() {
    for seed in seeds(SEEDS / 4) {
        let mut queue = quarantined(30);
        let mut rng = Rng::new(seed);
        let rate = rng.pick(&[10, 50, 200, 2_000]);
        let began = queue.node.at;

        queue.start_at_rate(rate);
        while queue.replay().status == ReplayStatus::Running {
            queue.node.tick(rng.below(u64::from(4_000 / rate).min(100)));
            // Number of jobs due by the end of this millisecond.
            let due = ((queue.node.at - began + 1) * u64::from(rate)).div_ceil(1_000);
            assert_eq!(queue.replay().replayed, due.min(30), "seed {seed}");
            queue.restart();
        }

        assert_eq!(queue.claim_ids(), (0..30).collect::<Vec<_>>(), "seed {seed}");
    }
}

#[test]
fn a_bulk_replay_makes_up_for_a_tenth_of_a_second_at_most() {
    let mut queue = quarantined(30);
    queue.start_at_rate(50);
    queue.node.tick(60_000);
    assert_eq!(queue.replay().replayed, 1 + 5);
}

#[test]
fn only_a_canary_stops_a_bulk_replay() {
    let mut queue = quarantined(3);
    let plan = ReplayPlan {
        rate: Some(1),
        canary: 1,
        ..ReplayPlan::default()
    };
    queue.set_replay(Some(plan)).unwrap();

    for step in [WorkerReport::Succeed(None), permanent("boom"), permanent("boom")] {
        queue.node.tick(1_000);
        let claimed = queue.claim(1)[0];
        queue.work(claimed, step).unwrap();
    }

    let replay = queue.replay();
    assert_eq!((replay.status, replay.quarantined), (ReplayStatus::Completed, 2));
}

#[test]
fn a_new_bulk_replay_does_not_count_the_jobs_of_a_cancelled_one() {
    let mut queue = quarantined(3);
    queue.start_at_rate(1);
    queue.node.tick(0);
    queue.set_replay(None).unwrap();
    queue.start_at_rate(1_000);
    queue.node.tick(10);
    for claimed in queue.claim(10) {
        queue.work(claimed, WorkerReport::Succeed(None)).unwrap();
    }
    assert_eq!((queue.replay().replayed, queue.replay().succeeded), (2, 2));
}

#[test]
fn a_command_inspects_at_most_256_quarantined_jobs() {
    for (code, replayed) in [("boom", 600), ("other", 0)] {
        let mut queue = quarantined(600);
        let mut plan = ReplayPlan::default();
        plan.filter.code = Some(Word::known(code));
        queue.set_replay(Some(plan)).unwrap();

        for status in [
            ReplayStatus::Running,
            ReplayStatus::Running,
            ReplayStatus::Completed,
        ] {
            queue.node.tick(0);
            assert!(queue.claim_ids().len() <= 256);
            assert_eq!(queue.replay().status, status);
        }

        assert_eq!(queue.replay().replayed, replayed);
    }
}

#[test]
fn a_purge_of_either_queue_ends_a_bulk_replay() {
    for is_home in [true, false] {
        let mut queue = quarantined(5);
        queue.start_at_rate(1);
        queue.node.tick(0);
        assert_eq!(queue.claim_ids(), [0]);

        queue.purge(if is_home { queue.home } else { queue.dead });
        queue.restart();
        queue.node.tick(5_000);
        assert_eq!(queue.claim(10), []);

        let found = queue
            .summary()
            .replay
            .map(|replay| (replay.status, replay.replayed));
        assert_eq!(found, (!is_home).then_some((ReplayStatus::Completed, 1)));
        assert_eq!(
            queue.node.counters(queue.dead).total(),
            if is_home { 4 } else { 0 }
        );

        queue.start_at_rate(1);
    }
}

/// Returns a queue with quarantined and cancelled jobs. Another queue in the partition uses the same job ids.
fn mixed(rng: &mut Rng) -> (JobQueue, Vec<(FailedJob, State)>) {
    let mut queue = JobQueue::new(false, true);
    fill(&mut queue, rng);
    queue.home = queue.node.create(4, Vec::new());

    let failed = fill(&mut queue, rng).into_iter();
    let jobs = failed.map(|job| {
        if rng.percent(25) {
            (
                job,
                queue
                    .call(job.id, JobChange::Cancel { is_forced: false })
                    .unwrap(),
            )
        } else {
            (job, State::Quarantined)
        }
    });

    let jobs = jobs.collect();
    (queue, jobs)
}

#[test]
fn a_quarantine_is_grouped_by_code_kind_and_version() {
    for seed in seeds(SEEDS) {
        let mut rng = Rng::new(seed);
        let (queue, mut jobs) = mixed(&mut rng);
        let filter = draw_filter(&mut rng);
        jobs.retain(|(job, state)| *state == State::Quarantined && job.matches(&filter));

        let mut expected: BTreeMap<_, Vec<FailedJob>> = BTreeMap::new();
        for (job, _) in &jobs {
            expected
                .entry((Some(job.code), job.kind, job.version))
                .or_default()
                .push(*job);
        }

        let snapshot = queue.node.partition.ledger().snapshot();
        let found = snapshot.quarantine(queue.summary().home, &filter);
        assert_eq!(
            (found.count, found.groups.len()),
            (jobs.len() as u64, expected.len()),
            "seed {seed}"
        );
        assert!(
            found.groups.is_sorted_by(|one, next| one.count >= next.count),
            "seed {seed}"
        );

        for group in found.groups {
            let jobs = expected
                .remove(&(group.code, group.kind, group.payload_version))
                .unwrap();
            let summed = (jobs.len() as u64, jobs[0].at, jobs[jobs.len() - 1].at);
            assert_eq!((group.count, group.first, group.last), summed, "seed {seed}");
            assert!(
                jobs.iter().any(|job| job.id.to_string() == group.id),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn the_pages_of_a_list_hold_every_matching_job_once_in_the_order_of_ids() {
    for seed in seeds(SEEDS) {
        let mut rng = Rng::new(seed);
        let (mut queue, mut jobs) = mixed(&mut rng);

        let mut search = Search {
            state: rng.pick(&[None, Some(State::Quarantined), Some(State::Cancelled)]),
            filter: draw_filter(&mut rng),
            prefix: rng.pick(&["", "", "1"]).to_owned(),
            after: String::new(),
        };
        jobs.retain(|(job, state)| {
            job.matches(&search.filter) && search.state.is_none_or(|wanted| wanted == *state)
        });

        let mut expected: Vec<_> = jobs.iter().map(|(job, _)| job.id.to_string()).collect();
        expected.retain(|id| id.starts_with(&search.prefix));
        expected.sort();

        let snapshot = queue.node.partition.ledger().snapshot();
        let home = queue.summary().home;

        // Later changes to the ledger do not affect the snapshot.
        queue.purge(queue.home);
        queue.node.tick(0);

        let max = 1 + rng.index(6);
        for page in expected.chunks(max) {
            let found = snapshot.list(home, &search, max);
            assert_eq!(
                found
                    .iter()
                    .map(|job| job.spec.id.to_string())
                    .collect::<Vec<_>>(),
                page,
                "seed {seed}"
            );
            search.after.clone_from(page.last().unwrap());
        }

        assert_eq!(snapshot.list(home, &search, max), [], "seed {seed}");
    }
}
