//! A reference model of group rates, holds, lifetimes and failure hooks. It says which jobs a claim may return, and that
//! a claim leaves none of them behind. A twin gets the same commands, and is restored from a snapshot now and then.

use std::collections::BTreeMap;

use job_core::State;
use job_core::limits::HOOK_PASS_SECONDS_MAX;
use queue_core::{Command, Effect, Handle, JobCall, JobChange, JobLimits, Outcome, Rate, WorkerReport};
use queue_model::rng::Rng;

use super::{LEASE_SECONDS, claimant, hold, job, retry};
use crate::job_queue::{JobQueue, permanent};
use crate::jobs::seeds;
use crate::runner::restored;

const RATE_SECONDS: u32 = 2;
const RATE_MARGIN_MILLIS: u64 = 50;
const MAX_ATTEMPTS: u16 = 3;

/// A rule that the state machine is kept from applying.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    NoRate,
    NoHold,
    NoExpiry,
    NoQuarantineEnd,
    EveryoneHasTheHook,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The job waits for an attempt, which may start after this time.
    Ready(u64),
    Running,
    /// Only the hook is left. A worker without the hook may have hidden the job until this time.
    Failing(u64),
    InHook,
    Quarantined(u64),
    Ended(State),
}

#[derive(Debug)]
struct ModelJob {
    group: &'static str,
    phase: Phase,
    expires_at: Option<u64>,
    is_expired: bool,
    has_hook: bool,
    failures: u16,
}

impl ModelJob {
    fn give_up(&mut self, now: u64) {
        self.phase = if self.is_expired {
            Phase::Ended(State::Discarded)
        } else {
            Phase::Quarantined(now)
        };
    }

    fn fail_for_good(&mut self, now: u64) {
        if self.has_hook {
            self.phase = Phase::Failing(0);
        } else {
            self.give_up(now);
        }
    }
}

struct Run {
    rng: Rng,
    bug: Option<Bug>,
    queue: JobQueue,
    twin: JobQueue,
    is_fifo: bool,
    limits: JobLimits,
    jobs: Vec<ModelJob>,
    leases: Vec<(usize, Handle)>,
    /// The times of each group's deliveries since the rate was last changed or set.
    starts: BTreeMap<&'static str, Vec<u64>>,
    holds: BTreeMap<&'static str, u64>,
    is_hook_declared: bool,
}

type Checked = Result<(), String>;

fn require(is_true: bool, problem: impl FnOnce() -> String) -> Checked {
    if is_true { Ok(()) } else { Err(problem()) }
}

fn millis(seconds: u32) -> u64 {
    u64::from(seconds) * 1_000
}

impl Run {
    fn new(seed: u64, bug: Option<Bug>) -> Self {
        let is_fifo = seed.is_multiple_of(3);
        Self {
            rng: Rng::new(seed),
            bug,
            queue: JobQueue::new(is_fifo, true),
            twin: JobQueue::new(is_fifo, true),
            is_fifo,
            limits: JobLimits::default(),
            jobs: Vec::new(),
            leases: Vec::new(),
            starts: BTreeMap::new(),
            holds: BTreeMap::new(),
            is_hook_declared: false,
        }
    }

    const fn now(&self) -> u64 {
        self.queue.node.at
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        let home = self.queue.home;
        let could_start = self.queue.node.partition.has_available(home);
        (self.twin.node.at, self.twin.node.wall) = (self.queue.node.at, self.queue.node.wall);

        let applied = self.queue.node.apply(command);
        assert_eq!(
            self.twin.node.apply(command).outcome,
            applied.outcome,
            "a restored state"
        );
        if !could_start && self.queue.node.partition.has_available(home) {
            assert!(
                applied.effects.contains(&Effect::Available(home)),
                "nobody is woken by {command:?}"
            );
        }
        applied.outcome.unwrap()
    }

    fn step(&mut self) -> Checked {
        match self.rng.below(30) {
            0..8 => self.submit(),
            8..14 => self.claim()?,
            14..22 => self.report(),
            22 => self.change_limits(),
            23 => {
                self.queue.node.partition.check_invariants();
                assert_eq!(
                    self.twin.node.partition.state_hash(),
                    self.queue.node.partition.state_hash()
                );
                self.twin.node.partition = restored(&self.queue.node.partition);
                self.twin.node.partition.check_invariants();
            }
            _ => {
                // Steps this long never put two deliveries into one slice of a window.
                let step = self.rng.pick(&[100, 400, 1_000, 1_900]);
                self.queue.node.at += step;
                self.queue.node.wall += step;
            }
        }

        self.apply(&Command::Tick);
        self.end_lifetimes();
        self.compare_states()
    }

    fn submit(&mut self) {
        let group = self
            .rng
            .pick(&["a", "a", "b", "c", if self.is_fifo { "d" } else { "" }]);
        let delay = if self.is_fifo {
            0
        } else {
            self.rng.pick(&[0, 0, 2])
        };
        let expires = self.rng.pick(&[None, None, Some(1), Some(4)]);

        let mut entry = job(self.jobs.len(), group, |job| {
            job.max_attempts = Some(MAX_ATTEMPTS);
            job.extras.expires_seconds = expires.filter(|_| self.bug != Some(Bug::NoExpiry));
        });
        entry.delay_seconds = Some(delay);
        let queue = self.queue.home;
        self.apply(&Command::Enqueue {
            queue,
            entries: vec![entry],
        });

        let due = self.ends_after(delay);
        self.jobs.push(ModelJob {
            group,
            phase: Phase::Ready(due),
            expires_at: expires.map(|seconds| due + millis(seconds)),
            is_expired: false,
            has_hook: false,
            failures: 0,
        });
    }

    /// Returns the end of a delay, which is rounded up.
    fn ends_after(&self, seconds: u32) -> u64 {
        self.now() + millis(seconds) + u64::from(seconds > 0)
    }

    fn change_limits(&mut self) {
        let rate = Rate {
            jobs: self.rng.pick(&[1, 3]),
            per_seconds: RATE_SECONDS,
        };
        self.limits = JobLimits {
            concurrency_per_group: self.rng.pick(&[None, None, Some(2)]),
            rate_per_group: self.rng.percent(75).then_some(rate),
            quarantine_seconds: self.rng.pick(&[None, Some(2), Some(5)]),
            ..JobLimits::default()
        };
        if self.limits.rate_per_group.is_none() {
            self.starts.clear();
        }

        let mut limits = self.limits;
        limits.rate_per_group.take_if(|_| self.bug == Some(Bug::NoRate));
        limits
            .quarantine_seconds
            .take_if(|_| self.bug == Some(Bug::NoQuarantineEnd));
        let queue = self.queue.home;
        self.apply(&Command::LimitJobs { queue, limits });
    }

    /// Returns whether the hold and the limits of its group let a job start. A hook needs only a slot.
    fn has_room(&self, id: usize) -> bool {
        let now = self.now();
        let group = self.jobs[id].group;
        let is_running =
            |job: &&ModelJob| job.group == group && matches!(job.phase, Phase::Running | Phase::InHook);
        let running = self.jobs.iter().filter(is_running).count();
        let starts = self.starts.get(group).into_iter().flatten();
        let recent = starts
            .filter(|at| **at + millis(RATE_SECONDS) + RATE_MARGIN_MILLIS > now)
            .count();

        let is_below = |count: usize, most: Option<u32>| {
            group.is_empty() || most.is_none_or(|most| count < most as usize)
        };
        let may_attempt = self.holds.get(group).is_none_or(|until| *until <= now)
            && is_below(recent, self.limits.rate_per_group.map(|rate| rate.jobs));
        is_below(running, self.limits.concurrency_per_group)
            && (may_attempt || matches!(self.jobs[id].phase, Phase::Failing(_)))
    }

    /// Returns whether no earlier job of a FIFO group is unfinished.
    fn is_first(&self, id: usize) -> bool {
        let is_gone = |job: &ModelJob| matches!(job.phase, Phase::Ended(_) | Phase::Quarantined(_));
        let mut earlier = self.jobs[..id]
            .iter()
            .filter(|job| job.group == self.jobs[id].group);
        !self.is_fifo || earlier.all(is_gone)
    }

    fn claim(&mut self) -> Checked {
        let has_hook = self.rng.percent(60);
        self.is_hook_declared |= has_hook;
        let worker = claimant(has_hook || self.bug == Some(Bug::EveryoneHasTheHook));
        let claim = self.queue.claim_command(Some(worker), 1_000, LEASE_SECONDS);
        // A claim that finds a hook beside blocked groups returns nothing else.
        while let Outcome::Received(taken) = self.apply(&claim)
            && !taken.is_empty()
        {
            for taken in taken {
                let job = taken.claim.unwrap().job.unwrap();
                self.start(job.spec.id.parse().unwrap(), job.is_failing(), has_hook)?;
                self.leases.push((job.spec.id.parse().unwrap(), taken.handle));
            }
        }

        let now = self.now();
        for id in 0..self.jobs.len() {
            let is_due = match self.jobs[id].phase {
                Phase::Ready(due) => due <= now,
                Phase::Failing(_) if !has_hook => {
                    self.jobs[id].phase = Phase::Failing(self.ends_after(HOOK_PASS_SECONDS_MAX));
                    false
                }
                Phase::Failing(hidden_until) => hidden_until <= now,
                Phase::Running | Phase::InHook | Phase::Quarantined(_) | Phase::Ended(_) => false,
            };
            let is_left = is_due && self.is_first(id) && self.has_room(id);
            require(!is_left, || format!("{id} was left behind: {:?}", self.jobs[id]))?;
        }
        Ok(())
    }

    fn start(&mut self, id: usize, is_for_hook: bool, has_hook: bool) -> Checked {
        let now = self.now();
        let is_due = match self.jobs[id].phase {
            Phase::Ready(due) => due <= now && !is_for_hook,
            Phase::Failing(_) => has_hook && is_for_hook,
            Phase::Running | Phase::InHook | Phase::Quarantined(_) | Phase::Ended(_) => false,
        };
        let group = self.jobs[id].group;
        require(is_due && self.is_first(id) && self.has_room(id), || {
            format!("{id} was delivered: {:?}", self.jobs[id])
        })?;

        self.jobs[id].has_hook = has_hook;
        self.jobs[id].phase = if is_for_hook {
            Phase::InHook
        } else {
            Phase::Running
        };
        if !is_for_hook && self.limits.rate_per_group.is_some() {
            self.starts.entry(group).or_default().push(now);
        }
        Ok(())
    }

    fn report(&mut self) {
        if self.leases.is_empty() {
            return;
        }
        let (id, handle) = self.leases.swap_remove(self.rng.index(self.leases.len()));
        let seconds = self.rng.pick(&[0, 1, 3]);
        let due = self.ends_after(seconds);
        let now = self.now();

        let choice = self.rng.below(8);
        let job = &mut self.jobs[id];
        let report = match choice {
            _ if job.phase == Phase::InHook => {
                job.give_up(now);
                if choice < 4 {
                    WorkerReport::Succeed(None)
                } else {
                    retry(seconds)
                }
            }
            0 | 1 => {
                job.phase = Phase::Ended(State::Succeeded);
                WorkerReport::Succeed(None)
            }
            2 => {
                job.fail_for_good(now);
                permanent("broken")
            }
            3..6 => {
                job.failures += 1;
                job.phase = Phase::Ready(due);
                if job.failures == MAX_ATTEMPTS {
                    job.fail_for_good(now);
                }
                retry(seconds)
            }
            _ => {
                job.phase = Phase::Ready(due);
                let until = self.holds.entry(job.group).or_default();
                *until = due.max(*until);
                if self.bug == Some(Bug::NoHold) {
                    WorkerReport::snooze(seconds)
                } else {
                    hold(seconds)
                }
            }
        };

        let call = Box::new(JobCall {
            id: id.to_string().parse().unwrap(),
            step: JobChange::Work(handle, report),
        });
        let queue = self.queue.home;
        self.apply(&Command::Job { queue, call });
    }

    fn end_lifetimes(&mut self) {
        let now = self.now();
        for job in &mut self.jobs {
            if matches!(job.phase, Phase::Ready(_)) && job.expires_at.is_some_and(|at| at <= now) {
                job.is_expired = true;
                job.has_hook |= self.is_hook_declared;
                job.fail_for_good(now);
            } else if let Phase::Quarantined(since) = job.phase
                && self
                    .limits
                    .quarantine_seconds
                    .is_some_and(|seconds| since + millis(seconds) <= now)
            {
                job.phase = Phase::Ended(State::Discarded);
            }
        }
    }

    fn compare_states(&self) -> Checked {
        for (id, expected) in self.jobs.iter().enumerate() {
            let job = self.queue.job(id).unwrap();
            let is_same = match expected.phase {
                Phase::Ready(_) => matches!(job.state, State::Queued | State::Waiting) && !job.is_failing(),
                Phase::Running => job.state == State::Running && !job.is_failing(),
                Phase::Failing(_) => job.state == State::Waiting && job.is_failing(),
                Phase::InHook => job.state == State::Running && job.is_failing(),
                Phase::Quarantined(_) => job.state == State::Quarantined,
                Phase::Ended(state) => job.state == state,
            };
            require(is_same, || format!("{job:?} is not {expected:?}"))?;
        }
        Ok(())
    }
}

fn play(seed: u64, bug: Option<Bug>) -> Checked {
    let mut run = Run::new(seed, bug);
    (0..150).try_for_each(|_| run.step())
}

#[test]
fn groups_lifetimes_and_hooks_follow_the_model() {
    for seed in seeds(150) {
        if let Err(error) = play(seed, None) {
            panic!("seed {seed}: {error}");
        }
    }
}

#[test]
fn the_model_finds_every_rule_that_is_left_out() {
    for bug in [
        Bug::NoRate,
        Bug::NoHold,
        Bug::NoExpiry,
        Bug::NoQuarantineEnd,
        Bug::EveryoneHasTheHook,
    ] {
        assert!(
            (0..30).any(|seed| play(seed, Some(bug)).is_err()),
            "{bug:?} was not found"
        );
    }
}
