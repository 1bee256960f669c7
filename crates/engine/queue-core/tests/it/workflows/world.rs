//! An account whose queues are in one of two partitions. [`World`] executes operations, and reports the
//! clients' view.

use std::collections::BTreeMap;

use job_core::{Job, PartSearch, PartType, PendingWait, Search, State};
use queue_core::{Command, Handle, LEVEL, Outcome, Part, Partition, QueueError, TransferStep, WorkflowStep};
use types::{LeaseToken, QueueId, QueueName, Sequence, Slot, Timestamp};

use super::commands::{self, key};
use super::ops::{Answer, Name, Op, QUEUES, SeenClaim, SeenJob, SeenPart, Value};
use crate::host::{Host, account};

/// More ticks than any background work of these tests takes.
const TICKS_MAX: u32 = 200;

/// The account under test. Each command takes a millisecond, so no two timers of a sequence end at once, and
/// every timer stays within its second.
pub(super) struct World {
    pub(super) host: Host,
    /// The partition that does not have the account.
    pub(super) spare: Host,
    epoch: u64,
    /// Every lease of each job, oldest first.
    pub(super) leases: BTreeMap<Name, Vec<Handle>>,
    /// Whether a queue was purged or deleted since background work last ended.
    has_purged: bool,
    /// Whether background work finishes before the next call. The model needs this, because the number of
    /// commands that the work takes is unspecified.
    pub(super) awaits_sweeps: bool,
}

impl World {
    pub(super) fn new() -> Self {
        Self::at_level(LEVEL)
    }

    pub(super) fn at_level(level: u32) -> Self {
        let [host, spare] = [(0, 5_000_000), (1, 9_000_000)].map(|(id_space, origin)| {
            let mut host = Host::new(id_space, origin);
            host.ask(&Command::RaiseLevel { level }).unwrap();
            host
        });

        let mut world = Self {
            host,
            spare,
            epoch: 0,
            leases: BTreeMap::new(),
            has_purged: false,
            awaits_sweeps: true,
        };
        for queue in (0..QUEUES.len()).rev() {
            world.apply(&Op::Create(queue));
        }

        world
    }

    pub(super) const fn partition(&self) -> &Partition {
        &self.host.partition
    }

    pub(super) fn queue(&self, queue: usize) -> Option<QueueId> {
        self.partition().queue_id(&key(queue))
    }

    pub(super) fn job(&self, name: Name) -> Option<Job> {
        Some(self.partition().job(self.queue(name.0)?, &name.1.to_string())?.0)
    }

    pub(super) fn parts(&self, name: Name, search: &PartSearch, max: usize) -> Option<Vec<Part>> {
        let queue = self.queue(name.0)?;
        let id = name.1.to_string();
        self.partition().job_parts(queue, &id, search, max)
    }

    pub(super) fn apply(&mut self, op: &Op) -> Answer {
        if self.has_purged && self.awaits_sweeps && !matches!(op, Op::Move | Op::Restart) {
            self.settle();
        }

        match op {
            Op::Pass(seconds) => self.pass(*seconds),
            Op::Restart => self.restart(),
            Op::Move => self.move_account(),
            Op::Lose(name, part) => self.lose(*name, part.as_ref()),
            Op::Submit(..)
            | Op::Claim(_)
            | Op::Work(..)
            | Op::Signal(..)
            | Op::Decide(..)
            | Op::Purge(_)
            | Op::Delete(_)
            | Op::Create(_)
            | Op::Forget(_) => {
                let Some(command) = self.command(op) else {
                    return Answer::Skipped;
                };
                self.has_purged = matches!(op, Op::Purge(_) | Op::Delete(_));
                if let Op::Delete(queue) = op {
                    self.leases.retain(|name, _| name.0 != *queue);
                }
                return self.ask(&command);
            }
        }

        Answer::Done
    }

    /// Returns the command for a single-command operation, or `None` if the queue or the lease is missing.
    pub(super) fn command(&self, op: &Op) -> Option<Command> {
        Some(match op {
            Op::Submit(name, payload) => Command::Enqueue {
                queue: self.queue(name.0)?,
                entries: vec![commands::message(*name, *payload)],
            },
            Op::Claim(queue) => commands::claim(self.queue(*queue)?),
            Op::Work(name, age, work) => {
                commands::work(*name, *self.leases.get(name)?.iter().nth_back(*age)?, work)
            }
            Op::Signal(to, name, value) => commands::signal(self.queue(to.0)?, *to, name, *value),
            Op::Decide(name, decision) => commands::decide(self.queue(name.0)?, *name, *decision),
            Op::Purge(queue) => Command::PurgeQueue {
                queue: self.queue(*queue)?,
                purge_wait_seconds: 0,
            },
            Op::Delete(queue) => Command::DeleteQueue {
                queue: self.queue(*queue)?,
            },
            Op::Create(queue) => commands::create(*queue),
            Op::Forget(seconds) => {
                let second = self.partition().clock().as_millis() / 1_000 - u64::from(*seconds);
                let before = Timestamp::from_millis((second + 1) * 1_000);
                Command::ForgetJobs { before }
            }
            Op::Lose(..) | Op::Pass(_) | Op::Restart | Op::Move => return None,
        })
    }

    pub(super) fn ask(&mut self, command: &Command) -> Answer {
        self.host.now += 1;
        let outcome = match self.host.ask(command) {
            Ok(outcome) => outcome,
            Err(error) => return Answer::Error(error),
        };

        if let Outcome::Enqueued(results) = outcome {
            match results[0].clone() {
                Ok(_) => Answer::Done,
                Err(QueueError::NotReplayed(_)) => Answer::Refused,
                Err(error) => Answer::Error(error),
            }
        } else if let Outcome::Job(answer) = outcome {
            let state = Answer::State(answer.job.unwrap().state);
            answer.refused.map_or(state, |_| Answer::Refused)
        } else if let Outcome::Workflow(answer) = outcome {
            let is_set = matches!(command, Command::Workflow { call, .. } if matches!(call.step, WorkflowStep::WaitAny { .. }));
            if is_set && answer.parts.is_ok() {
                return Answer::Over(answer.state, answer.over);
            }

            let see = |part: &Part| (self.see_part(part), part.is_new);
            let parts = |parts: Vec<Part>| Answer::Parts(answer.state, parts.iter().map(see).collect());
            answer.parts.clone().map_or_else(Answer::Workflow, parts)
        } else if let Outcome::Received(mut taken) = outcome {
            Answer::Claimed(taken.pop().map(|taken| {
                let job = taken.claim.unwrap().job.unwrap();
                let handle = taken.handle;
                let queue = &self.partition().queue(handle.queue).unwrap().key().name;
                let name = name_of(queue, &job.spec.id);
                self.leases.entry(name).or_default().push(handle);
                let claim = SeenClaim {
                    payload: self.value(handle.slot),
                    attempt: job.attempt,
                    totals: job.workflow().and_then(|flow| flow.totals).unwrap_or_default(),
                };
                (name, claim)
            }))
        } else {
            Answer::Done
        }
    }

    /// Ticks until no background work is left.
    pub(super) fn settle(&mut self) {
        self.has_purged = false;
        let has_ended = (0..TICKS_MAX).any(|_| {
            self.ask(&Command::Tick);
            !self.partition().has_garbage()
        });
        assert!(has_ended, "background work does not end");
    }

    fn pass(&mut self, seconds: u32) {
        self.settle();
        if seconds > 0 {
            self.host.now += u64::from(seconds) * 1_000;
            self.settle();
        }
    }

    fn restart(&mut self) {
        let held = self.partition().held(account(1));
        self.host.restart();
        assert_eq!(self.partition().held(account(1)), held, "what the account holds");
    }

    fn move_account(&mut self) {
        let source = &mut self.host;
        let target = &mut self.spare;
        let account = account(1);

        // The freeze also runs background work, so the image is taken before the freeze, like the image of a
        // backup.
        let steps = [source.content_steps(account), source.state_steps(account)].concat();
        self.epoch += 2;
        target.now = source.now;

        // Entries left in the list of ended jobs by an earlier stay would delay the forgetting of the
        // arriving jobs.
        let before = Timestamp::from_millis(u64::MAX / 2);
        target.ask(&Command::ForgetJobs { before }).unwrap();

        target.step(account, self.epoch, TransferStep::Begin).unwrap();
        source.step(account, self.epoch, TransferStep::Freeze).unwrap();
        for step in steps {
            target.step(account, self.epoch, step).unwrap();
        }
        target.check();

        target.step(account, self.epoch + 1, TransferStep::Open).unwrap();
        source.step(account, self.epoch + 1, TransferStep::Drop).unwrap();
        source.check();

        std::mem::swap(source, target);
    }

    fn lose(&mut self, name: Name, part: Option<&(PartType, String)>) {
        self.settle();

        let slot = match part {
            None => self.job(name).and_then(|job| Some(job.extras().output?.slot)),
            Some((kind, wanted)) => {
                let mut parts = self
                    .parts(name, &PartSearch::default(), usize::MAX)
                    .into_iter()
                    .flatten();
                let part = parts.find(|part| part.key.kind == *kind && *part.key.name == **wanted);
                part.and_then(|part| Some(part.output?.0))
            }
        };

        if let Some(slot) = slot {
            let queue = self.partition().payload(slot).unwrap().queue;
            let handles = vec![Handle {
                queue,
                slot,
                sequence: Sequence(0),
                token: LeaseToken(0),
            }];
            assert_eq!(self.ask(&Command::Discard { queue, handles }), Answer::Done);
        }
    }

    /// Returns the jobs in the queues' lists, after checking that the counts match the lists.
    pub(super) fn listed(&self) -> Vec<(Name, State)> {
        let snapshot = self.partition().ledger().snapshot();
        let mut all = Vec::new();

        for (number, queue) in (0..QUEUES.len()).filter_map(|number| Some((number, self.queue(number)?))) {
            let summary = self.partition().job_summary(queue, Timestamp::ZERO).unwrap();
            let jobs = snapshot.list(summary.home, &Search::default(), 100_000);
            let count = |state| jobs.iter().filter(|job| job.state == state).count() as u64;
            assert_eq!(
                summary.counts,
                State::ALL.map(count),
                "the counts of {}",
                QUEUES[number]
            );

            let name = |job: &Job| (number, job.spec.id.parse().unwrap());
            all.extend(jobs.iter().map(|job| (name(job), job.state)));
        }

        all.sort_unstable_by_key(|(name, _)| *name);
        all
    }

    pub(super) fn see(&self, name: Name) -> Option<SeenJob> {
        let job = self.job(name)?;
        let workflow = job.workflow().cloned().unwrap_or_default();
        let parts = self.parts(name, &PartSearch::default(), usize::MAX)?;
        let see_wait = |pending: &PendingWait| (pending.wait.target.clone(), pending.wait.name.to_string());

        Some(SeenJob {
            state: job.state,
            attempt: if job.has_ended() { 0 } else { job.attempt },
            is_cancel_requested: job.is_cancel_requested && !job.has_ended(),
            payload: job.spec.digest[0],
            output: job.extras().output.map(|output| self.value(output.slot)),
            wait: job.awaited().map(see_wait),
            waits: job.waits().iter().map(see_wait).collect(),
            woken_by: workflow.run.woken_by.map(|name| name.to_string()),
            acted_on: job.acted_on(),
            parent: workflow
                .parent
                .map(|parent| (name_of(&parent.queue, &parent.id), parent.depth)),
            parts: parts.iter().map(|part| self.see_part(part)).collect(),
            totals: workflow.totals.unwrap_or_default(),
        })
    }

    fn see_part(&self, part: &Part) -> SeenPart {
        let is_open = matches!(part.state, job_core::PartState::Job(state) if state.is_open());
        assert_eq!(part.ended.is_none(), is_open, "the end of {part:?}");
        SeenPart {
            kind: part.key.kind,
            name: part.key.name.to_string(),
            sequence: part.sequence,
            state: part.state,
            output: part.output.map(|(slot, _)| self.value(slot)),
            child: part.child.as_ref().map(|(queue, id)| name_of(queue, id)),
        }
    }

    fn value(&self, slot: Slot) -> Value {
        self.host.contents[&slot][0]
    }
}

fn name_of(queue: &QueueName, id: &str) -> Name {
    let queue = QUEUES.iter().position(|name| *name == queue.as_str());
    (queue.unwrap(), id.parse().unwrap())
}
