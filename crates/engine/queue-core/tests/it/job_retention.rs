//! Retention of jobs counts only the time that a job is due and unclaimed. Plain messages in the same queue
//! expire as usual.
//!
//! The seeded test checks both halves of the rule against the operators' view after each step.

use std::collections::BTreeMap;
use std::time::Duration;

use job_core::limits::DELAY_SECONDS_MAX;
use job_core::{FailureClass, State};
use queue_core::{
    AttributeChange, Command, Handle, JobChange, LEVEL, MessageState, MessageView, Page, PeekOptions,
    RedrivePolicy, WorkerReport, legacy,
};
use types::{QueueId, QueueKey, Sequence, WallTime};

use crate::job_calls::fail;
use crate::job_queue::{JobQueue, entry, permanent};
use crate::jobs::seeds;
use queue_model::rng::Rng;
use queue_model::steps::key;

const DAY_MILLIS: u64 = 24 * 3_600 * 1_000;
const RETENTION_MILLIS: u64 = 60_000;

/// Returns all messages of a queue, after checking that pages from the queue's own lists match.
fn messages(queue: &JobQueue, id: QueueId) -> Vec<MessageView> {
    let partition = &queue.node.partition;
    let all = PeekOptions::after(Sequence(0), 1_000);
    let snapshot = partition.snapshot();
    let newest = PeekOptions {
        page: Page::Newest,
        max: 3,
        ..all
    };

    for options in [all, newest, PeekOptions::after(Sequence(4), 3)] {
        assert_eq!(
            partition.messages(id, options, 10_000),
            Some(snapshot.messages(id, options))
        );
    }

    snapshot.messages(id, all)
}

/// The observed state of a job in its home queue.
struct WatchedJob {
    id: usize,
    /// Time since which the queue has not been paused, and neither the job nor an earlier message of its FIFO
    /// group has been hidden.
    due_since: Option<u64>,
    /// Time since which the job has also been the head of its FIFO group.
    claimable_since: Option<u64>,
}

struct Run {
    rng: Rng,
    queue: JobQueue,
    is_fifo: bool,
    /// Whether the run includes restarts. The run draws the same steps either way.
    restarts: bool,
    submitted: usize,
    leases: Vec<(usize, Handle)>,
    watched: BTreeMap<Sequence, WatchedJob>,
    expired: usize,
    /// When the queue was last seen paused.
    paused_at: Option<u64>,
    is_paused: bool,
}

impl Run {
    fn step(&mut self) {
        let group = self.is_fifo.then(|| self.rng.pick(&["a", "b"]));
        let home = self.queue.home;
        let id = self.rng.index(self.submitted.max(1));

        match self.rng.below(20) {
            0..4 => {
                let mut job = entry(self.submitted, |_| {});
                job.group = group.map(Into::into);
                job.delay_seconds = self.rng.pick(&[None, Some(100)]);
                assert!(self.queue.submit(job));
                self.submitted += 1;
            }
            4 | 5 => _ = self.queue.node.send_to(home, group),
            6..9 => {
                let taken = self.queue.node.take(home, 1, self.rng.pick(&[10, 100])).pop();
                let job = taken
                    .and_then(|taken| Some((self.watched.get(&taken.handle.sequence)?.id, taken.handle)));
                self.leases.extend(job);
            }
            9..12 => {
                let steps = [
                    WorkerReport::Succeed(None),
                    permanent("boom"),
                    fail(FailureClass::Transient, Some(100)),
                ];
                let step = steps[self.rng.index(3)].clone();
                if let Some(lease) = self.leases.pop() {
                    // The lease may have expired.
                    _ = self.queue.work(lease, step);
                }
            }
            12 if self.submitted > 0 => _ = self.queue.call(id, JobChange::Replay),
            13 if self.submitted > 0 => _ = self.queue.call(id, JobChange::Run),
            14 if self.restarts => self.queue.restart(),
            14 => {}
            15 => {
                self.is_paused = self.rng.percent(30);
                self.queue.pause(self.is_paused);
            }
            _ => {
                _ = self
                    .queue
                    .node
                    .tick(self.rng.pick(&[1, 10_001, 29_999, 30_000, 60_000]))
            }
        }

        self.queue.node.tick(0);
        if self.is_paused {
            self.paused_at = Some(self.queue.node.at);
        }
    }

    /// Returns the id of the job in a slot.
    fn id_in(&self, message: &MessageView) -> usize {
        let ledger = self.queue.node.partition.ledger();
        let (row, _) = ledger.at(message.slot).unwrap();
        ledger.read(row).job.spec.id.parse().unwrap()
    }

    fn check(&mut self) -> Result<(), String> {
        let now = self.queue.node.at;
        let home = messages(&self.queue, self.queue.home);
        self.queue.node.partition.check_invariants();

        let mut before = std::mem::take(&mut self.watched);
        for (at, message) in home.iter().enumerate() {
            if !message.is_job {
                assert!(
                    message.age.as_millis() < u128::from(RETENTION_MILLIS),
                    "{message:?}"
                );
                continue;
            }

            // A job that is quarantined in place has left the delivery order, like a job that was moved.
            if self.queue.job(self.id_in(message)).unwrap().state == State::Quarantined {
                continue;
            }

            let ahead: Vec<_> = home[..at]
                .iter()
                .filter(|other| self.is_fifo && other.group == message.group)
                .collect();
            let is_visible = |message: &MessageView| message.state == MessageState::Visible;
            let is_due = !self.is_paused && is_visible(message) && ahead.iter().copied().all(is_visible);
            let old = before.remove(&message.sequence);
            let since = |holds: bool, old: Option<u64>| holds.then(|| old.unwrap_or(now));
            let watched = WatchedJob {
                id: self.id_in(message),
                due_since: since(is_due, old.as_ref().and_then(|old| old.due_since)),
                claimable_since: since(
                    is_due && ahead.is_empty(),
                    old.and_then(|old| old.claimable_since),
                ),
            };

            if watched
                .claimable_since
                .is_some_and(|since| since + RETENTION_MILLIS <= now)
            {
                return Err(format!("job {} has not expired", watched.id));
            }

            self.watched.insert(message.sequence, watched);
        }

        for left in before.values() {
            let job = self.queue.job(left.id).unwrap();
            let has_expired = matches!(job.state, State::Quarantined | State::Discarded)
                && job.error.is_some_and(|error| &*error.code == "expired");
            self.expired += usize::from(has_expired);
            if has_expired && left.due_since.is_none_or(|since| now < since + RETENTION_MILLIS) {
                return Err(format!("job {} has expired too early", left.id));
            }
        }

        self.check_queues(&home)
    }

    /// Checks the messages in both queues, and the ages that operators see.
    fn check_queues(&mut self, home: &[MessageView]) -> Result<(), String> {
        let kept = messages(&self.queue, self.queue.dead);
        let discarded = self.queue.summary().counts[State::Discarded as usize];
        if discarded > 0 {
            return Err("a job was discarded".into());
        }

        assert!(
            kept.iter()
                .all(|message| message.is_job || message.age.as_millis() < u128::from(RETENTION_MILLIS))
        );

        let aging = home
            .iter()
            .filter(|message| !message.is_job || message.state == MessageState::Visible);
        let views = self.queue.node.partition.queue_views();
        let view = views.iter().find(|view| view.id == self.queue.home).unwrap();
        assert_eq!(view.oldest, home.iter().map(|message| message.age).max());

        let oldest = aging.map(|message| message.age).max();
        let since_pause = self
            .paused_at
            .map(|at| Duration::from_millis(self.queue.node.at - at));
        let is_held = since_pause.is_some() && since_pause < oldest && view.oldest_expiring == since_pause;
        if view.oldest_expiring == oldest || is_held {
            Ok(())
        } else {
            Err("the age of the message that expires first is wrong".into())
        }
    }
}

/// Plays a seed. Returns the hash of the last state, and how many jobs expired.
fn play(seed: u64, level: u32, restarts: bool) -> Result<(u64, usize), String> {
    let is_fifo = seed.is_multiple_of(2);
    let mut run = Run {
        rng: Rng::new(seed),
        queue: JobQueue::at_level(level, is_fifo, seed % 4 < 2),
        is_fifo,
        restarts,
        submitted: 0,
        leases: Vec::new(),
        watched: BTreeMap::new(),
        expired: 0,
        paused_at: None,
        is_paused: false,
    };

    for queue in [run.queue.home, run.queue.dead] {
        let attributes = vec![AttributeChange::MessageRetentionPeriod(60)];
        run.queue
            .node
            .apply(&Command::SetQueueAttributes { queue, attributes });
    }

    for step in 0..150 {
        run.step();
        run.check()
            .map_err(|error| format!("seed {seed}, step {step}: {error}"))?;
    }

    Ok((run.queue.node.partition.state_hash(), run.expired))
}

#[test]
fn a_job_expires_exactly_when_it_was_due_and_unclaimed_for_the_retention() {
    let mut expired = 0;
    for seed in seeds(100) {
        let played = play(seed, LEVEL, false).unwrap();
        assert_eq!(play(seed, LEVEL, true), Ok(played), "seed {seed} with restarts");
        expired += played.1;
    }
    assert!(expired > 0);
}

#[test]
fn the_checker_detects_the_retention_rules_of_the_previous_level() {
    assert!((0..8).all(|seed| play(seed, legacy::LEVEL_11, false).is_err()));
}

#[test]
fn jobs_from_before_the_level_stay_once_it_is_raised() {
    for (has_dead_letters, is_raised) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut queue = JobQueue::at_level(legacy::LEVEL_11, false, has_dead_letters);
        queue.run(entry(0, |_| {}), permanent("boom"));
        queue.node.tick(3 * DAY_MILLIS);

        if is_raised {
            queue.node.apply(&Command::RaiseLevel { level: LEVEL });
        }
        queue.restart();
        queue.node.tick(1_000 * DAY_MILLIS);

        let expected = if is_raised {
            State::Quarantined
        } else {
            State::Discarded
        };
        assert_eq!(queue.job(0).unwrap().state, expected);
    }
}

#[test]
fn a_job_that_is_due_in_400_days_runs_then_and_has_the_whole_retention() {
    let mut queue = JobQueue::new(false, false);
    let delay = u64::from(DELAY_SECONDS_MAX) * 1_000;
    let run_at = WallTime::from_millis(queue.node.wall + delay);
    queue.submit(entry(0, |spec| spec.run_at = Some(run_at)));

    queue.node.tick(delay);
    queue.restart();
    assert_eq!(queue.claim(1), []);

    queue.node.tick(1);
    queue.node.tick(4 * DAY_MILLIS - 1);
    let claimed = queue.claim(1)[0];

    queue.node.tick(3_600_000);
    assert_eq!(
        queue.work(claimed, WorkerReport::Succeed(None)),
        Ok(State::Succeeded)
    );
}

#[test]
fn only_the_time_since_a_message_became_due_counts_for_the_oldest_due_one() {
    let mut queue = JobQueue::new(false, true);
    let due_seconds = |queue: &mut JobQueue, id| {
        let views = queue.node.partition.queue_views();
        let view = views.into_iter().find(|view| view.id == id).unwrap();
        view.oldest_due.map(|age| age.as_secs())
    };
    let home = queue.home;
    let dead = queue.dead;
    queue.run(entry(1, |_| {}), WorkerReport::snooze(3_600));
    queue.run(entry(2, |_| {}), permanent("broken"));
    queue.submit(entry(3, |_| {}));
    assert_eq!(queue.claim_ids(), [3]);
    queue.node.send(home, 1, 900, None);
    queue.node.tick(600_000);
    assert_eq!([home, dead].map(|id| due_seconds(&mut queue, id)), [None, None]);

    // The delayed message is older, but does not affect the age of the oldest due message.
    queue.submit(entry(4, |_| {}));
    queue.node.tick(20_000);
    assert_eq!(due_seconds(&mut queue, home), Some(20));
    assert_eq!(queue.claim_ids(), [4]);
    queue.node.tick(310_500);
    assert_eq!(due_seconds(&mut queue, home), Some(30));
    let delayed = queue.node.take(home, 1, 30)[0].handle;
    queue.node.delete(delayed);

    queue.node.tick(3_000_000);
    queue.node.tick(5_000);
    queue.restart();
    assert_eq!(due_seconds(&mut queue, home), Some(5));
}

#[test]
fn the_message_of_a_forgotten_quarantined_job_expires_like_any_other() {
    let mut queue = JobQueue::new(false, true);
    queue.run(entry(0, |_| {}), permanent("boom"));
    queue.node.tick(30 * DAY_MILLIS);
    queue.purge(queue.home);
    queue.node.tick(0);
    queue.node.tick(4 * DAY_MILLIS - 1);
    queue.restart();
    assert_eq!(queue.node.counters(queue.dead).total(), 1);
    queue.node.tick(1);
    assert_eq!(queue.node.counters(queue.dead).total(), 0);
}

#[test]
fn the_redrive_policy_of_a_dead_letter_queue_discards_no_job() {
    let mut queue = JobQueue::new(false, true);
    let key = QueueKey {
        name: "last".parse().unwrap(),
        ..key(0)
    };
    queue.node.apply(&Command::CreateQueue {
        key: key.clone(),
        attributes: Vec::new(),
        tags: Vec::new(),
        deleted_name_wait_seconds: 0,
    });
    let last = queue.node.partition.queue_id(&key).unwrap();
    let policy = RedrivePolicy {
        dead_letter_queue: key,
        max_receive_count: 1,
    };
    let attributes = vec![AttributeChange::RedrivePolicy(Some(policy))];
    queue.node.apply(&Command::SetQueueAttributes {
        queue: queue.dead,
        attributes,
    });

    queue.run(entry(0, |_| {}), permanent("boom"));
    assert_eq!(queue.node.take(queue.dead, 1, 0).len(), 1);
    assert_eq!(queue.node.take(queue.dead, 1, 0), []);

    queue.node.tick(30 * DAY_MILLIS);
    assert_eq!(queue.node.counters(last).total(), 1);

    queue.node.start(last, None, None);
    queue.node.tick(0);
    queue.restart();
    assert_eq!(queue.node.counters(queue.dead).total(), 1);

    assert_eq!(queue.call(0, JobChange::Replay), Ok(State::Queued));
    assert_eq!(queue.claim_ids(), [0]);
}

#[test]
fn jobs_that_pass_a_quarantined_one_leave_no_memory_behind() {
    let mut queue = JobQueue::new(false, false);
    queue.run(entry(0, |_| {}), permanent("boom"));

    let mut run = |ids: std::ops::Range<usize>| {
        for id in ids {
            queue.run(entry(id, |_| {}), WorkerReport::snooze(0));
            let claimed = queue.claim(1)[0];
            queue.work(claimed, WorkerReport::Succeed(None)).unwrap();
        }
        queue.node.partition.memory_bytes()
    };

    let early = run(1..3_000);
    let late = run(3_000..12_000);
    assert!(late < early + 20_000, "{early} and then {late} bytes");
}
