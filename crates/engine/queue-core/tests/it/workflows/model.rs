//! The rules of workflows on plain maps. A job owns its parts, nothing is indexed, and the server's
//! incremental background work happens at once.
//!
//! `calls.rs` has the calls of workers and operators, and `waits.rs` has the waits. The order of a queue is
//! not modelled: a claim may return any due job.

mod calls;
mod waits;

use std::collections::{BTreeMap, BTreeSet};

use job_core::{PartState, PartTotals, PartType, State};

use super::ops::{Answer, DEAD, LEASE_SECONDS, MAIN, Name, Op, QUEUES, SeenClaim, SeenJob, SeenPart, Value};
use waits::ModelWait;

/// Number of consecutive worker crashes after which a job is quarantined.
const CRASHES_MAX: u32 = 3;

type Key = (PartType, String);
/// A second, and the number of the operation that set the timer. The number orders timers within a second.
type Deadline = (u32, u32);

#[derive(Debug, Clone)]
enum Part {
    /// A step or a signal.
    Value {
        value: Value,
        is_lost: bool,
        has_failed: bool,
    },
    TimedOut,
    /// A child, with its original payload.
    Child {
        job: Name,
        payload: Value,
        is_lost: bool,
    },
    /// A child that had succeeded when its queue was purged or deleted.
    Kept {
        job: Name,
        payload: Value,
        output: Option<Value>,
        is_lost: bool,
    },
    /// A child that had not succeeded when its queue was purged or deleted.
    Gone,
}

/// The reason why the worker with a queued job's last lease may still regain the job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Absence {
    Lapsed,
    GivenBack,
}

#[derive(Debug, Clone)]
struct Job {
    state: State,
    payload: Value,
    output: Option<Value>,
    attempt: u32,
    failures: u16,
    crashes: u32,
    is_cancel_requested: bool,
    /// The valid lease, counted from 1 for each name.
    lease: Option<usize>,
    absence: Option<Absence>,
    is_confirmed: bool,
    /// The lease whose worker ended the last attempt.
    settled_by: Option<usize>,
    /// End of the job's lease, wait or retry delay.
    deadline: Option<Deadline>,
    /// Pending waits, ordered by due date.
    waits: Vec<ModelWait>,
    is_suspended: bool,
    /// Whether the job's wait is a single wait rather than part of a set.
    has_single_wait: bool,
    woken_by: Option<String>,
    /// Whether the last run ended without a worker's report. `was_cut_off` is the same for the run before.
    is_cut_off: bool,
    was_cut_off: bool,
    sequences: BTreeMap<Key, u32>,
    last_sequence: u32,
    acted_on: u32,
    parent: Option<(Name, u8)>,
    parts: BTreeMap<Key, Part>,
    ended_second: u32,
    /// Whether the job is due to be forgotten, and is kept only for its parent or children.
    is_overdue: bool,
}

#[derive(Debug)]
pub(super) struct Model {
    queues: BTreeSet<usize>,
    jobs: BTreeMap<Name, Job>,
    /// Number of leases issued for each name.
    leases: BTreeMap<Name, usize>,
    /// Children whose parent was cancelled, discarded or purged, or has dropped its parts.
    abandoned: Vec<Name>,
    second: u32,
    operations: u32,
    /// The rare cases that have occurred.
    pub(super) cases: BTreeSet<&'static str>,
}

impl Job {
    const fn new(payload: Value, parent: Option<(Name, u8)>) -> Self {
        Self {
            state: State::Queued,
            payload,
            output: None,
            attempt: 0,
            failures: 0,
            crashes: 0,
            is_cancel_requested: false,
            lease: None,
            absence: None,
            is_confirmed: false,
            settled_by: None,
            deadline: None,
            waits: Vec::new(),
            is_suspended: false,
            has_single_wait: false,
            woken_by: None,
            is_cut_off: false,
            was_cut_off: false,
            sequences: BTreeMap::new(),
            last_sequence: 0,
            acted_on: 0,
            parent,
            parts: BTreeMap::new(),
            ended_second: 0,
            is_overdue: false,
        }
    }

    fn is_open(&self) -> bool {
        [State::Queued, State::Running, State::Waiting].contains(&self.state)
    }

    fn has_ended(&self) -> bool {
        !self.is_open() && self.state != State::Quarantined
    }

    fn children(&self) -> impl Iterator<Item = Name> {
        self.parts.values().filter_map(|part| match part {
            Part::Child { job, .. } => Some(*job),
            Part::Value { .. } | Part::TimedOut | Part::Kept { .. } | Part::Gone => None,
        })
    }

    fn insert(&mut self, key: Key, part: Part) {
        if key.0 != PartType::Child {
            self.last_sequence += 1;
            self.sequences.insert(key.clone(), self.last_sequence);
        }
        self.parts.insert(key, part);
    }

    fn act(&mut self, seen: u32) {
        self.acted_on = self.acted_on.max(seen.min(self.last_sequence));
    }

    /// Records that the job's worker has made progress.
    fn advance(&mut self) {
        self.reset_counts();
        self.is_confirmed = true;
    }

    /// Resets the counters, because `max_attempts` applies to each step separately.
    fn reset_counts(&mut self) {
        self.attempt = u32::from(self.state == State::Running);
        self.failures = 0;
        self.crashes = 0;
    }
}

impl Model {
    pub(super) fn new() -> Self {
        Self {
            queues: (0..QUEUES.len()).collect(),
            jobs: BTreeMap::new(),
            leases: BTreeMap::new(),
            abandoned: Vec::new(),
            second: 0,
            operations: 0,
            cases: BTreeSet::new(),
        }
    }

    /// Returns the response to an operation. For a claim, `claimed` is the job that the partition chose.
    pub(super) fn apply(&mut self, op: &Op, claimed: Option<Name>) -> Answer {
        if self.is_skipped(op) {
            return Answer::Skipped;
        }

        self.operations += 1;
        let answer = match op {
            Op::Submit(name, payload) => self.submit(*name, *payload),
            Op::Claim(queue) => self.claim(*queue, claimed),
            Op::Work(name, age, work) => self.work(*name, self.leases[name] - age, work),
            Op::Signal(to, name, value) => self.signal(*to, name, *value),
            Op::Decide(name, decision) => self.decide(*name, *decision),
            Op::Purge(_) | Op::Delete(_) | Op::Create(_) | Op::Lose(..) | Op::Pass(_) | Op::Forget(_) => {
                self.maintain(op);
                Answer::Done
            }
            Op::Restart | Op::Move => Answer::Done,
        };

        self.cancel_abandoned();
        self.wake();
        self.forget_overdue();
        answer
    }

    fn is_skipped(&self, op: &Op) -> bool {
        match op {
            Op::Work(name, age, _) => self.leases.get(name).is_none_or(|count| age >= count),
            Op::Submit((queue, _), _)
            | Op::Signal((queue, _), ..)
            | Op::Decide((queue, _), _)
            | Op::Claim(queue)
            | Op::Purge(queue)
            | Op::Delete(queue) => !self.queues.contains(queue),
            Op::Create(_) | Op::Lose(..) | Op::Pass(_) | Op::Forget(_) | Op::Restart | Op::Move => false,
        }
    }

    fn maintain(&mut self, op: &Op) {
        if let Op::Purge(queue) = op {
            self.purge(*queue);
        } else if let Op::Delete(queue) = op {
            self.purge(*queue);
            self.queues.remove(queue);
            self.leases.retain(|name, _| name.0 != *queue);
        } else if let Op::Create(queue) = op {
            self.queues.insert(*queue);
        } else if let Op::Lose(name, part) = op {
            self.lose(*name, part.as_ref());
        } else if let Op::Pass(seconds) = op {
            self.pass(*seconds);
        } else if let Op::Forget(seconds) = op {
            for job in self.jobs.values_mut() {
                job.is_overdue |= job.has_ended() && job.ended_second + seconds <= self.second;
            }
        }
    }

    fn job(&mut self, name: Name) -> &mut Job {
        self.jobs.get_mut(&name).unwrap()
    }

    const fn after(&self, seconds: u32) -> Option<Deadline> {
        Some((self.second + seconds, self.operations))
    }

    fn submit(&mut self, name: Name, payload: Value) -> Answer {
        if self.jobs.entry(name).or_insert(Job::new(payload, None)).payload == payload {
            Answer::Done
        } else {
            Answer::Error(queue_core::QueueError::JobConflict)
        }
    }

    fn claim(&mut self, queue: usize, chosen: Option<Name>) -> Answer {
        let due = self
            .jobs
            .iter()
            .filter(|(name, job)| name.0 == queue && job.is_open() && job.deadline.is_none());
        let due: Vec<_> = due.map(|(name, _)| *name).collect();
        let Some(name) = chosen.filter(|name| due.contains(name)).or(due.first().copied()) else {
            return Answer::Claimed(None);
        };

        *self.leases.entry(name).or_default() += 1;
        let lease = self.leases[&name];
        let deadline = self.after(LEASE_SECONDS);
        let totals = self.totals(name);

        let job = self.job(name);
        job.state = State::Running;
        job.lease = Some(lease);
        job.deadline = deadline;
        job.absence = None;
        job.settled_by = None;
        job.is_confirmed = false;
        job.was_cut_off = job.is_cut_off;
        job.is_cut_off = true;
        job.attempt += 1;

        let claim = SeenClaim {
            payload: job.payload,
            attempt: job.attempt,
            totals,
        };
        Answer::Claimed(Some((name, claim)))
    }

    /// Moves a job to a state in which no worker holds the job.
    fn leave(&mut self, name: Name, state: State) {
        let second = self.second;
        let job = self.job(name);

        job.state = state;
        job.ended_second = second;
        job.is_overdue = false;
        job.lease = None;
        job.absence = None;
        job.deadline = None;

        let keeps_waits = !job.has_single_wait && !job.has_ended();
        job.waits.retain(|wait| keeps_waits && !wait.is_for_room());
        job.is_suspended = false;
        job.has_single_wait = false;

        if job.has_ended() {
            job.woken_by = None;
        }
        if matches!(state, State::Cancelled | State::Discarded) {
            self.abandoned.extend(self.jobs[&name].children());
        }
        if state == State::Cancelled {
            let is_quarantined = |child: &Name| {
                self.jobs
                    .get(child)
                    .is_some_and(|job| job.state == State::Quarantined)
            };
            let children: Vec<_> = self.jobs[&name].children().filter(is_quarantined).collect();
            for child in children {
                self.leave(child, State::Cancelled);
            }
        }
    }

    fn cancel(&mut self, name: Name, is_forced: bool) {
        if self.jobs[&name].state == State::Running && !is_forced {
            self.job(name).is_cancel_requested = true;
        } else {
            self.leave(name, State::Cancelled);
        }
    }

    fn cancel_abandoned(&mut self) {
        while let Some(child) = self.abandoned.pop() {
            if let Some(job) = self.jobs.get(&child).filter(|job| job.is_open()) {
                if job.parent.is_some_and(|(_, depth)| depth > 1) {
                    self.cases.insert("a grandchild is cancelled");
                }
                self.cancel(child, false);
            }
        }
    }

    fn pass(&mut self, seconds: u32) {
        self.second += seconds;

        let timers = self
            .jobs
            .iter()
            .filter_map(|(name, job)| Some((job.deadline?, *name)));
        let due: BTreeSet<_> = timers.filter(|((second, _), _)| *second <= self.second).collect();

        for (_, name) in due {
            let job = self.job(name);
            job.deadline = None;
            if job.is_suspended {
                self.end_waits(name, true);
            } else if job.state == State::Running {
                job.crashes += 1;
                if job.is_cancel_requested {
                    self.leave(name, State::Cancelled);
                } else if job.crashes >= CRASHES_MAX {
                    self.leave(name, State::Quarantined);
                } else {
                    job.state = State::Queued;
                    job.absence = Some(Absence::Lapsed);
                }
            }
        }
    }

    fn purge(&mut self, queue: usize) {
        let succeeded = self.jobs.iter().filter(|(_, job)| job.state == State::Succeeded);
        let outputs: BTreeMap<_, _> = succeeded.map(|(name, job)| (*name, job.output)).collect();

        for name in self.jobs.keys().copied().collect::<Vec<_>>() {
            if queue == DEAD && name.0 == MAIN && self.jobs[&name].state == State::Quarantined {
                self.leave(name, State::Discarded);
            } else if name.0 == queue {
                self.abandoned.extend(self.jobs.remove(&name).unwrap().children());
            }
        }

        for part in self.jobs.values_mut().flat_map(|job| job.parts.values_mut()) {
            if let Part::Child {
                job,
                payload,
                is_lost,
            } = *part
                && job.0 == queue
            {
                *part = match outputs.get(&job) {
                    Some(&output) if !is_lost => Part::Kept {
                        job,
                        payload,
                        output,
                        is_lost,
                    },
                    Some(_) | None => Part::Gone,
                };
            }
        }
    }

    fn lose(&mut self, name: Name, key: Option<&Key>) {
        let Some(job) = self.jobs.get_mut(&name) else {
            return;
        };

        match key.map(|key| job.parts.get_mut(key)) {
            Some(Some(Part::Value { is_lost, .. })) => *is_lost = true,
            Some(Some(&mut Part::Child { job, .. })) => self.lose(job, None),
            Some(Some(Part::Kept { output, is_lost, .. })) => *is_lost |= output.take().is_some(),
            Some(Some(Part::TimedOut | Part::Gone) | None) => {}
            None if job.output.take().is_none() => {}
            None => {
                for part in self.jobs.values_mut().flat_map(|job| job.parts.values_mut()) {
                    if let Part::Child { job, is_lost, .. } = part
                        && *job == name
                    {
                        *is_lost = true;
                        self.cases.insert("the output of a child is lost");
                    }
                }
            }
        }
    }

    /// Forgets overdue jobs. A job is kept while its parent is kept, and while the job has open children.
    fn forget_overdue(&mut self) {
        loop {
            let children: BTreeSet<_> = self.jobs.values().flat_map(Job::children).collect();
            let has_open = |job: &Job| job.children().any(|child| self.jobs[&child].is_open());
            let mut overdue = self.jobs.iter().filter(|(_, job)| job.is_overdue);
            let is_held = overdue.clone().any(|(_, job)| has_open(job));
            let free = overdue.find(|(name, job)| !children.contains(name) && !has_open(job));

            let Some(name) = free.map(|(name, _)| *name) else {
                self.cases
                    .extend(is_held.then_some("open children keep their parent"));
                return;
            };

            self.jobs.remove(&name);
        }
    }

    pub(super) fn names(&self) -> Vec<Name> {
        self.jobs.keys().copied().collect()
    }

    pub(super) fn see(&self, name: Name) -> SeenJob {
        let job = &self.jobs[&name];
        let waits: Vec<_> = job
            .waits
            .iter()
            .map(|wait| (wait.target.clone(), wait.name.clone()))
            .collect();

        SeenJob {
            state: job.state,
            attempt: if job.has_ended() { 0 } else { job.attempt },
            is_cancel_requested: job.is_cancel_requested && !job.has_ended(),
            payload: job.payload,
            output: job.output,
            wait: waits.first().filter(|_| job.is_suspended).cloned(),
            waits,
            woken_by: job.woken_by.clone(),
            acted_on: job.acted_on,
            parent: job.parent,
            parts: job.parts.keys().map(|key| self.see_part(name, key)).collect(),
            totals: self.totals(name),
        }
    }

    fn see_part(&self, name: Name, key: &Key) -> SeenPart {
        let (state, output, child) = match self.jobs[&name].parts[key] {
            Part::Value { is_lost: true, .. } | Part::Gone => (PartState::Lost, None, None),
            Part::Value {
                value,
                has_failed: true,
                ..
            } => (PartState::Failed, Some(value), None),
            Part::Value { value, .. } => (PartState::Job(State::Succeeded), Some(value), None),
            Part::TimedOut => (PartState::TimedOut, None, None),
            Part::Child {
                job, is_lost: true, ..
            }
            | Part::Kept {
                job, is_lost: true, ..
            } => (PartState::Lost, None, Some(job)),
            Part::Kept { job, output, .. } => (PartState::Job(State::Succeeded), output, Some(job)),
            Part::Child { job, .. } => (
                PartState::Job(self.jobs[&job].state),
                self.jobs[&job].output,
                Some(job),
            ),
        };

        SeenPart {
            kind: key.0,
            name: key.1.clone(),
            sequence: self.jobs[&name].sequences.get(key).copied(),
            state,
            output,
            child,
        }
    }

    fn totals(&self, name: Name) -> PartTotals {
        let mut totals = PartTotals::default();

        for ((kind, _), part) in &self.jobs[&name].parts {
            match part {
                Part::Kept { is_lost: false, .. } => totals.children[State::Succeeded as usize] += 1,
                Part::Child { is_lost: true, .. } | Part::Kept { .. } | Part::Gone => {
                    totals.children[State::Discarded as usize] += 1
                }
                Part::Child { job, .. } => totals.children[self.jobs[job].state as usize] += 1,
                Part::Value { .. } | Part::TimedOut => totals.others += 1,
            }
            totals.signals += u32::from(*kind == PartType::Signal && matches!(part, Part::Value { .. }));
        }

        totals
    }
}
