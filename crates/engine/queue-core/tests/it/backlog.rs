//! The reasons for waiting messages that a queue's view reports: seeded runs against a record of the workers'
//! actions, and named cases.

use std::collections::BTreeMap;

use job_core::{Failure, FailureClass, State, Word};
use queue_core::{
    Command, Deduplication, EnqueueEntry, Handle, HeadState, Hold, JobBacklog, JobChange, JobLimits,
    LEASE_EXPIRED, QueueView, Rate, WorkerReport,
};
use types::Timestamp;

use crate::job_queue::{JobQueue, entry, permanent};
use crate::jobs::seeds;
use queue_model::rng::Rng;

/// Longer than the lease of a claim.
const SILENCE_MILLIS: u64 = 40_001_000;

const HEARTBEAT: WorkerReport = WorkerReport::Heartbeat {
    seconds: Some(60),
    checkpoint: None,
    progress: None,
    timeout_seconds: None,
    max_attempts: None,
    steps: None,
};

fn view(queue: &mut JobQueue) -> QueueView {
    let mut views = queue.node.partition.queue_views().into_iter();
    views.find(|view| view.id == queue.home).unwrap()
}

fn job(id: usize, kind: &'static str) -> EnqueueEntry {
    let mut entry = entry(id, |spec| spec.kind = Some(Word::known(kind)));
    entry.job.as_mut().unwrap().max_attempts = Some(5);
    entry
}

fn grouped(id: usize, group: &str) -> EnqueueEntry {
    EnqueueEntry {
        group: Some(group.into()),
        deduplication: Some(Deduplication::Id(id.to_string().into())),
        ..job(id, "charge")
    }
}

fn failure(class: FailureClass, code: &'static str) -> WorkerReport {
    WorkerReport::Fail {
        failure: Failure::new(class, Word::known(code), ""),
        retry_after_seconds: Some(600),
        backoff: None,
        detail: None,
        max_attempts: None,
    }
}

fn transient(code: &'static str) -> WorkerReport {
    failure(FailureClass::Transient, code)
}

fn refusal() -> WorkerReport {
    failure(FailureClass::Unsupported, "unknown_kind")
}

fn change_visibility(queue: &mut JobQueue, handle: Handle, seconds: u32) {
    let change = Command::ChangeVisibility {
        queue: queue.home,
        entries: vec![(handle, seconds)],
    };
    queue.node.apply(&change).outcome.unwrap();
}

/// The last event that a run applied to a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LastEvent {
    Nothing,
    Delayed,
    Failed(&'static str),
    Refused,
    Snoozed,
}

struct Run {
    rng: Rng,
    queue: JobQueue,
    jobs: BTreeMap<usize, (&'static str, LastEvent)>,
    claimed: Vec<(usize, Handle)>,
    /// Successes, failures, refusals and expired leases since the last restart.
    totals: [u64; 4],
}

impl Run {
    fn step(&mut self, id: usize) {
        let chosen = self
            .jobs
            .keys()
            .nth(self.rng.index(self.jobs.len().max(1)))
            .copied();

        match (self.rng.below(100), chosen) {
            (0..25, _) => self.submit(id),
            (25..45, _) => self.claimed.extend(self.queue.claim(2)),
            (45..78, _) => self.report(),
            (78..85, _) => drop(self.queue.node.tick(700_000)),
            (85..88, _) => self.fall_silent(),
            (88..91, Some(id)) => {
                if self.queue.call(id, JobChange::Cancel { is_forced: true }).is_ok() {
                    self.claimed.retain(|(claimed, _)| *claimed != id);
                }
            }
            (91..96, Some(id)) => {
                if self.queue.call(id, JobChange::Replay).is_ok() {
                    self.jobs.get_mut(&id).unwrap().1 = LastEvent::Nothing;
                }
            }
            (96, _) => {
                self.queue.purge(self.queue.home);
                (self.jobs, self.claimed) = Default::default();
            }
            _ => {
                self.queue.restart();
                self.totals = [0; 4];
            }
        }
    }

    fn submit(&mut self, id: usize) {
        let kind = self.rng.pick(&["charge", "mail", "resize"]);
        let is_delayed = self.rng.percent(20);
        self.queue.submit(EnqueueEntry {
            // The delay outlasts every run.
            delay_seconds: is_delayed.then_some(30_000_000),
            ..job(id, kind)
        });

        let last = if is_delayed {
            LastEvent::Delayed
        } else {
            LastEvent::Nothing
        };
        self.jobs.insert(id, (kind, last));
    }

    fn report(&mut self) {
        let Some(claimed) = self.claimed.pop() else {
            return;
        };

        let code = self.rng.pick(&["ConnectionError", "KeyError"]);
        let (step, last, counted) = match self.rng.below(10) {
            0..2 => (WorkerReport::Succeed(None), LastEvent::Nothing, Some(0)),
            2..6 => (transient(code), LastEvent::Failed(code), Some(1)),
            6 => (permanent(code), LastEvent::Nothing, Some(1)),
            7..9 => (refusal(), LastEvent::Refused, Some(2)),
            _ => (WorkerReport::snooze(600), LastEvent::Snoozed, None),
        };

        self.queue.work(claimed, step).unwrap();
        self.jobs.get_mut(&claimed.0).unwrap().1 = last;
        if let Some(counted) = counted {
            self.totals[counted] += 1;
        }
    }

    fn fall_silent(&mut self) {
        self.queue.node.tick(SILENCE_MILLIS);
        for (id, _) in self.claimed.drain(..) {
            self.jobs.get_mut(&id).unwrap().1 = LastEvent::Failed(LEASE_EXPIRED);
            self.totals[3] += 1;
        }
    }

    /// Compares the view with a full recount, and returns the number of causes.
    fn check(&mut self) -> usize {
        let mut backlog = JobBacklog::default();
        let mut causes = BTreeMap::new();

        for (id, (kind, last)) in &self.jobs {
            let job = self.queue.job(*id).unwrap();
            let state = job.state;
            *match (state, last) {
                (State::Queued, LastEvent::Delayed) => &mut backlog.scheduled,
                (State::Queued, _) => &mut backlog.due,
                (State::Running, _) => &mut backlog.running,
                (State::Waiting, LastEvent::Refused) => &mut backlog.unsupported,
                (State::Waiting, LastEvent::Snoozed) => &mut backlog.snoozed,
                (State::Waiting, _) => &mut backlog.retrying,
                (State::Quarantined, _) => &mut backlog.quarantined,
                (State::Succeeded | State::Cancelled | State::Discarded, _) => continue,
            } += 1;

            let mut count = |cause: String| *causes.entry(cause).or_insert(0) += 1;
            match (state, last) {
                (State::Quarantined, _) => count(format!("quarantined {}", job.error_code().unwrap())),
                (_, LastEvent::Nothing | LastEvent::Delayed | LastEvent::Snoozed) => {}
                (_, LastEvent::Refused) => count(format!("unsupported {kind}")),
                (State::Running, LastEvent::Failed(_)) => count(format!("running {kind}")),
                (_, LastEvent::Failed(code)) => {
                    count(format!("waiting {kind}"));
                    count(format!("code {code}"));
                }
            }
        }

        let view = view(&mut self.queue);
        assert_eq!(view.job_backlog, backlog);
        assert_eq!(named_causes(&view), causes);
        assert_eq!(view.causes.is_none(), causes.is_empty());

        let totals = view.totals;
        let counted = [
            totals.succeeded,
            totals.failed_attempts,
            totals.unsupported_attempts,
            totals.expired_leases,
        ];
        assert_eq!(counted, self.totals);

        causes.len()
    }
}

fn named_causes(view: &QueueView) -> BTreeMap<String, u64> {
    let causes = view.causes.clone().unwrap_or_default();
    let mut named = BTreeMap::new();

    for entry in causes.kinds() {
        let kind = entry.kind.as_ref().unwrap();
        named.insert(format!("waiting {kind}"), entry.waiting);
        named.insert(format!("running {kind}"), entry.running);
    }
    named.retain(|_, jobs| *jobs > 0);

    for entry in causes.codes() {
        named.insert(format!("code {}", entry.code), entry.jobs);
    }
    for entry in causes.quarantined() {
        named.insert(format!("quarantined {}", entry.code), entry.jobs);
    }
    for entry in causes.unsupported() {
        named.insert(
            format!("unsupported {}", entry.kind.as_ref().unwrap()),
            entry.jobs,
        );
    }

    named
}

#[test]
fn a_view_counts_what_the_workers_did() {
    for seed in seeds(100) {
        let mut run = Run {
            rng: Rng::new(seed),
            queue: JobQueue::new(false, seed & 1 == 1),
            jobs: BTreeMap::new(),
            claimed: Vec::new(),
            totals: [0; 4],
        };

        let mut causes = 0;
        for id in 0..250 {
            run.step(id);
            causes += run.check();
        }
        assert!(causes > 0, "seed {seed}");
    }
}

#[test]
fn a_kind_that_always_fails_is_distinguished_from_an_occasional_retry() {
    let mut queue = JobQueue::new(false, true);
    queue.run(job(0, "mail"), transient("SMTPError"));
    let first = queue.node.partition.clock();

    for id in 1..=10 {
        queue.run(job(2 * id, "charge"), transient("ConnectionError"));
        queue.run(job(2 * id + 1, "mail"), WorkerReport::Succeed(None));
        queue.node.tick(5_000);
    }

    let causes = view(&mut queue).causes.unwrap();
    let [mail, charge] = causes.kinds() else {
        panic!("{causes:?}")
    };
    assert_eq!(
        (mail.waiting, mail.failures, mail.successes, mail.streak),
        (1, 1, 10, None)
    );

    assert_eq!((charge.waiting, charge.failures, charge.successes), (10, 10, 0));
    let streak = charge.streak.unwrap();
    assert_eq!(
        (streak.count, streak.first, streak.last),
        (10, first, first.plus_seconds(45))
    );
    assert_eq!(&*charge.code, "ConnectionError");
}

#[test]
fn a_kind_keeps_its_streak_while_its_only_job_is_tried_again() {
    let mut queue = JobQueue::new(false, true);

    queue.run(job(0, "charge"), transient("KeyError"));
    queue.node.tick(601_000);
    let claimed = queue.claim(1)[0];
    queue.work(claimed, transient("ValueError")).unwrap();
    queue.node.tick(601_000);
    let claimed = queue.claim(1)[0];

    let causes = view(&mut queue).causes.unwrap();
    let kind = &causes.kinds()[0];
    assert_eq!(
        (kind.running, kind.repeated, kind.streak.unwrap().count),
        (1, 1, 2)
    );
    assert_eq!(&*kind.code, "ValueError");

    queue.work(claimed, WorkerReport::Succeed(None)).unwrap();
    let view = view(&mut queue);
    assert_eq!((view.causes, view.totals.streak), (None, None));
}

#[test]
fn a_kind_is_unsupported_from_its_first_refusal_until_a_worker_runs_one() {
    let mut queue = JobQueue::new(false, true);
    let unsupported = |queue: &mut JobQueue| {
        let causes = view(queue).causes.unwrap();
        let kind = &causes.unsupported()[0];
        (kind.jobs, kind.since, kind.is_refused)
    };
    queue.run(job(0, "export"), refusal());
    let first = queue.node.partition.clock();
    queue.node.tick(1_000);
    queue.run(job(1, "export"), refusal());
    queue.restart();
    let mut other_version = job(2, "export");
    other_version.job.as_mut().unwrap().spec.payload_version += 1;
    queue.run(other_version, WorkerReport::Succeed(None));
    assert_eq!(unsupported(&mut queue), (2, first, true));

    queue.run(job(3, "export"), WorkerReport::Succeed(None));
    let deployed = queue.node.partition.clock();
    assert_eq!(unsupported(&mut queue), (2, deployed, false));
    queue.node.tick(60_000);
    let claimed = queue.claim(2);
    queue.work(claimed[0], refusal()).unwrap();
    queue.work(claimed[1], HEARTBEAT).unwrap();
    assert_eq!(unsupported(&mut queue), (1, deployed, true));
    assert_eq!(view(&mut queue).totals.streak, None, "a refusal is no failure");
}

#[test]
fn a_renewed_lease_is_distinguished_from_an_expired_or_released_one() {
    for is_job in [false, true] {
        let mut queue = JobQueue::new(false, false);
        if is_job {
            queue.submit(job(0, "charge"));
        } else {
            queue.node.send(queue.home, 1, 0, None);
        }
        let handle = queue.node.take(queue.home, 1, 30)[0].handle;
        for _ in 0..60 {
            queue.node.tick(20_000);
            change_visibility(&mut queue, handle, 30);
        }
        let QueueView {
            totals, oldest_due, ..
        } = view(&mut queue);
        assert_eq!((totals.renewals, totals.streak, oldest_due), (60, None, None));
        assert_eq!(totals.last_renewal, Some(queue.node.partition.clock()));

        queue.node.tick(31_000);
        let handle = queue.node.take(queue.home, 1, 30)[0].handle;
        change_visibility(&mut queue, handle, 0);
        let handle = queue.node.take(queue.home, 1, 30)[0].handle;
        queue.node.give_back(handle);
        queue.node.tick(31_000);
        let totals = view(&mut queue).totals;
        assert_eq!((totals.expired_leases, totals.released), (1, 1));
        assert_eq!(totals.streak.unwrap().count, 2);

        // A zero-length lease counts as expired when the message is received again.
        let handle = [0, 0].map(|seconds| queue.node.take(queue.home, 1, seconds)[0].handle)[1];
        assert!(view(&mut queue).totals.expired_leases > 1);
        queue.node.delete(handle);
        assert_eq!(view(&mut queue).totals.streak, None);
    }
}

#[test]
fn a_reported_failure_of_a_plain_message_is_no_expired_lease() {
    let mut queue = JobQueue::new(false, false);
    queue.node.send(queue.home, 1, 0, None);

    for step in [Some(transient("HttpError")), Some(WorkerReport::snooze(5)), None] {
        let handle = queue.node.take(queue.home, 1, 30)[0].handle;
        if let Some(step) = step {
            let report = crate::job_calls::command(queue.home, 0, JobChange::Work(handle, step));
            queue.node.apply(&report).outcome.unwrap();
        }
        queue.node.tick(601_000);
    }

    let totals = view(&mut queue).totals;
    assert_eq!((totals.failed_attempts, totals.expired_leases), (1, 1));
}

#[test]
fn a_worker_that_stops_a_cancelled_job_has_not_failed() {
    let mut queue = JobQueue::new(false, true);
    queue.submit(job(0, "charge"));
    let claimed = queue.claim(1)[0];
    queue.call(0, JobChange::Cancel { is_forced: false }).unwrap();
    assert_eq!(queue.work(claimed, transient("cancelled")), Ok(State::Cancelled));
    assert_eq!(view(&mut queue).totals.failed_attempts, 0);
}

#[test]
fn a_view_reports_what_holds_due_jobs_back() {
    let mut queue = JobQueue::new(false, true);

    let held = |queue: &mut JobQueue| {
        let view = view(queue);
        (view.hold, view.job_backlog.due, view.job_backlog.held)
    };

    let limit = |queue: &mut JobQueue, concurrency, rate| {
        let limits = JobLimits {
            concurrency,
            rate,
            ..JobLimits::default()
        };
        let queue_id = queue.home;
        let command = Command::LimitJobs {
            queue: queue_id,
            limits,
        };
        queue.node.apply(&command).outcome.unwrap();
    };

    for id in 0..10 {
        queue.submit(job(id, "charge"));
    }

    queue.pause(true);
    assert_eq!(held(&mut queue), (Some(Hold::Pause), 0, 10));

    queue.pause(false);
    limit(&mut queue, Some(2), None);
    assert_eq!(held(&mut queue), (None, 2, 8), "no worker has come");

    queue.claim(10);
    assert_eq!(held(&mut queue), (Some(Hold::Concurrency), 0, 8));

    limit(
        &mut queue,
        None,
        Some(Rate {
            jobs: 3,
            per_seconds: 60,
        }),
    );
    queue.claim(10);
    assert_eq!(held(&mut queue), (Some(Hold::Rate), 0, 5));

    // The rate window ends without a command.
    let later = Timestamp::from_millis(queue.node.at + 120_000);
    let views = queue.node.partition.queue_views_after(None, 10, later);
    assert!(views.iter().all(|view| view.hold.is_none()));
}

#[test]
fn messages_behind_the_first_job_of_a_group_are_due_only_while_it_runs() {
    let mut queue = JobQueue::new(true, false);
    let blocked = |queue: &mut JobQueue| {
        let view = view(queue);
        let group = view.blocked_group.unwrap();
        (
            group.head,
            group.failures,
            view.oldest_due.map(|age| age.as_secs()),
        )
    };
    queue.submit(grouped(0, "a"));
    queue.submit(grouped(1, "a"));
    let claimed = queue.claim(1)[0];
    queue.node.tick(10_000);
    assert_eq!(blocked(&mut queue), (HeadState::Leased, 0, Some(10)));
    assert_eq!(view(&mut queue).hold, Some(Hold::Group));
    queue.work(claimed, HEARTBEAT).unwrap();
    assert_eq!(blocked(&mut queue), (HeadState::Renewed, 0, Some(10)));
    queue.work(claimed, WorkerReport::snooze(20)).unwrap();
    assert_eq!(blocked(&mut queue), (HeadState::Asleep, 0, None));

    queue.node.tick(21_000);
    let claimed = queue.claim(1)[0];
    queue.work(claimed, transient("KeyError")).unwrap();
    queue.restart();
    assert_eq!(blocked(&mut queue), (HeadState::Retrying, 1, None));
    queue.node.tick(601_000);
    assert_eq!(blocked(&mut queue), (HeadState::Visible, 1, Some(632)));
    let claimed = queue.claim(1)[0];
    queue.work(claimed, permanent("ValueError")).unwrap();
    assert_eq!(blocked(&mut queue), (HeadState::Quarantined, 1, None));
    let group = view(&mut queue).blocked_group.unwrap();
    assert_eq!(
        (group.kind.as_deref(), group.code.as_deref()),
        (Some("charge"), Some("ValueError"))
    );

    // Another group is still served.
    queue.submit(grouped(2, "b"));
    queue.node.tick(5_000);
    assert_eq!(blocked(&mut queue), (HeadState::Quarantined, 1, Some(5)));
}

#[test]
fn a_group_whose_first_message_fails_is_named_before_an_older_one_that_is_worked_on() {
    let mut queue = JobQueue::new(true, false);
    let home = queue.home;
    queue.node.send_as(home, "slow", "0");
    queue.node.send_as(home, "slow", "1");

    let slow = queue.node.take(home, 1, 30)[0].handle;
    change_visibility(&mut queue, slow, 3_600);
    queue.node.tick(60_000);

    let named = |queue: &mut JobQueue| {
        let view = view(queue);
        let group = view.blocked_group.unwrap();
        (group.group.to_string(), group.head, group.failures)
    };

    assert_eq!(named(&mut queue), ("slow".to_owned(), HeadState::Renewed, 0));
    assert_eq!(view(&mut queue).oldest_due.unwrap().as_secs(), 60);

    queue.node.send_as(home, "poison", "2");
    queue.node.send_as(home, "poison", "3");
    queue.node.take(home, 1, 30);
    queue.node.tick(31_000);
    assert_eq!(named(&mut queue), ("poison".to_owned(), HeadState::Visible, 1));
}
