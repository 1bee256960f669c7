//! The partition under test, with at most one planted bug. A wrapper plants the bug by changing commands and
//! outcomes.

use std::collections::BTreeMap;

use job_core::{Checkpoint, FailureClass, Job, State, SubmissionSource, UniqueUntil, Word};
use queue_core::{Command, EnqueuedMessage, Handle, JobAnswer, JobChange, Outcome, QueueError, WorkerReport};
use types::{QueueId, Sequence, Timestamp};

use super::name;
use crate::job_calls::command as call;
use crate::node::Node;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bug {
    /// An ended job is treated as unknown when submitted again.
    TerminalForgotten,
    /// An old lease is accepted as the current lease.
    LateWorkerAccepted,
    /// A repeated submission is reported as a duplicate, but adds a message.
    DuplicateRuns,
    /// Another payload under a known id counts as a repetition.
    ConflictAccepted,
    /// A transient failure uses up no attempt.
    AttemptLost,
    /// A claim clears the count of earlier crashes.
    CrashUncounted,
    /// A receive returns quarantined jobs.
    QuarantineDelivers,
    /// A permanent failure loses the message.
    QuarantineLoses,
    /// A replay does not reset a job's attempts.
    ReplayKeepsAttempts,
    /// Cancelling a running job succeeds, but has no effect.
    CancelIgnored,
    /// Ids from before a purge still suppress submissions.
    PurgeKeepsJobs,
    /// Reclaiming a purged message discards a job that came after the purge.
    RowOfAnother,
    /// A job's timeout does not limit the lease.
    TimeoutIgnored,
    /// A handler's timeout does not limit the lease.
    HandlerTimeoutIgnored,
    /// Two unfinished jobs can have one unique key.
    KeyIgnored,
    /// Every job holds the unique key until the job ends.
    KeyKept,
    /// A handler's `max_attempts` is ignored.
    HandlerLimitIgnored,
}

impl Bug {
    pub(super) const ALL: [Self; 17] = [
        Self::TerminalForgotten,
        Self::LateWorkerAccepted,
        Self::DuplicateRuns,
        Self::ConflictAccepted,
        Self::AttemptLost,
        Self::CrashUncounted,
        Self::QuarantineDelivers,
        Self::QuarantineLoses,
        Self::ReplayKeepsAttempts,
        Self::CancelIgnored,
        Self::PurgeKeepsJobs,
        Self::RowOfAnother,
        Self::TimeoutIgnored,
        Self::HandlerTimeoutIgnored,
        Self::KeyIgnored,
        Self::KeyKept,
        Self::HandlerLimitIgnored,
    ];
}

pub(super) struct Subject {
    pub(super) node: Node,
    pub(super) home: QueueId,
    pub(super) dead: QueueId,
    bug: Option<Bug>,
    /// The latest delivery of each message.
    latest: BTreeMap<Sequence, Handle>,
    kept_attempts: BTreeMap<u8, u32>,
    purged: Vec<u8>,
}

fn number(id: &str) -> u8 {
    id.strip_prefix("job-").unwrap().parse().unwrap()
}

impl Subject {
    pub(super) fn new(is_fifo: bool, has_dead_letters: bool, bug: Option<Bug>) -> Self {
        let (node, home, dead) = Node::for_jobs(is_fifo, has_dead_letters);
        Self {
            node,
            home,
            dead,
            bug,
            latest: BTreeMap::new(),
            kept_attempts: BTreeMap::new(),
            purged: Vec::new(),
        }
    }

    pub(super) fn job(&self, id: u8) -> Option<Job> {
        let (mut job, _) = self.node.partition.job(self.home, &name(id))?;
        job.attempt += self.kept_attempts.get(&id).unwrap_or(&0);
        Some(job)
    }

    pub(super) fn apply(&mut self, mut command: Command) -> Result<Outcome, QueueError> {
        let Some(bug) = self.bug else {
            return self.node.apply(&command).outcome;
        };
        if let Some(outcome) = self
            .submit(bug, &mut command)
            .or_else(|| self.call(bug, &mut command))
        {
            return Ok(outcome);
        }

        self.before(bug, &command);
        let outcome = self.node.apply(&command).outcome?;
        self.after(bug, &outcome);

        Ok(outcome)
    }

    fn ids(&self, is_wanted: impl Fn(Job) -> bool) -> Vec<u8> {
        (0..8)
            .filter(|id| self.job(*id).is_some_and(&is_wanted))
            .collect()
    }

    /// Changes a submission, or returns a forged outcome.
    fn submit(&mut self, bug: Bug, command: &mut Command) -> Option<Outcome> {
        let Command::Enqueue { entries, .. } = command else {
            return None;
        };

        let message_id = entries[0].message_id;
        let new = entries[0]
            .job
            .as_mut()
            .filter(|new| new.via == SubmissionSource::Call)?;
        let id = number(&new.spec.id);
        let sequence = Sequence(0);
        let repeated = Outcome::Enqueued(vec![Ok(EnqueuedMessage {
            message_id,
            sequence,
            slot: None,
        })]);

        match (bug, self.job(id)) {
            (Bug::TerminalForgotten, Some(job)) if job.has_ended() => {
                let before = Timestamp::NEVER;
                self.node.apply(&Command::ForgetJobs { before });
            }
            (Bug::ConflictAccepted, Some(job)) => new.spec.digest = job.spec.digest,
            (Bug::DuplicateRuns, Some(job)) if job.spec == new.spec => {
                self.node.send_as(self.home, "group", "duplicate");
            }
            (Bug::TimeoutIgnored, _) => new.extras.timeout_seconds = None,
            (Bug::KeyIgnored, _) => new.extras.unique_key = None,
            (Bug::KeyKept, _) => new.extras.unique_until = UniqueUntil::Ended,
            (Bug::PurgeKeepsJobs, None) if self.purged.contains(&id) => return Some(repeated),
            _ => {}
        }

        None
    }

    /// Changes a call about a job, or returns a forged outcome.
    fn call(&mut self, bug: Bug, command: &mut Command) -> Option<Outcome> {
        let Command::Job { call, .. } = command else {
            return None;
        };
        let job = self.job(number(&call.id))?;

        match (bug, &mut call.step) {
            (Bug::LateWorkerAccepted, JobChange::Work(handle, _)) => *handle = self.latest[&handle.sequence],
            (Bug::AttemptLost, JobChange::Work(_, step)) => {
                if let WorkerReport::Fail {
                    failure,
                    retry_after_seconds: Some(seconds),
                    ..
                } = step
                    && failure.class == FailureClass::Transient
                {
                    *step = WorkerReport::snooze(*seconds);
                }
            }
            (
                Bug::HandlerTimeoutIgnored,
                JobChange::Work(_, WorkerReport::Heartbeat { timeout_seconds, .. }),
            ) => {
                *timeout_seconds = None;
            }
            (Bug::HandlerLimitIgnored, JobChange::Work(_, WorkerReport::Fail { max_attempts, .. })) => {
                *max_attempts = None
            }
            (Bug::ReplayKeepsAttempts, JobChange::Replay) if job.state == State::Quarantined => {
                self.kept_attempts.insert(number(&call.id), job.attempt);
            }
            (Bug::CancelIgnored, JobChange::Cancel { is_forced: false }) if job.state == State::Running => {
                let answer = JobAnswer {
                    job: Some(Box::new(job)),
                    refused: None,
                    lease_until: None,
                };
                self.node.tick(0);
                return Some(Outcome::Job(Box::new(answer)));
            }
            _ => {}
        }

        None
    }

    fn before(&mut self, bug: Bug, command: &Command) {
        match (bug, command) {
            (_, Command::PurgeQueue { queue, .. }) if *queue == self.home => self.purged = self.ids(|_| true),
            (Bug::QuarantineDelivers, Command::Receive { queue, .. }) if *queue == self.home => {
                for id in self.ids(|job| job.state == State::Quarantined) {
                    self.node.apply(&call(self.home, id, JobChange::Replay));
                }
            }
            (Bug::RowOfAnother, Command::Tick) => {
                if let Some((id, _)) = self.ids(|_| true).pop().zip(self.purged.pop()) {
                    let code = Word::known("purged");
                    self.node.apply(&call(self.home, id, JobChange::Discard { code }));
                }
            }
            _ => {}
        }
    }

    fn after(&mut self, bug: Bug, outcome: &Outcome) {
        match (bug, outcome) {
            (Bug::LateWorkerAccepted, Outcome::Received(taken)) => {
                let handles = taken
                    .iter()
                    .map(|taken| taken.handle)
                    .filter(|handle| handle.queue == self.home);
                self.latest
                    .extend(handles.map(|handle| (handle.sequence, handle)));
            }
            (Bug::CrashUncounted, Outcome::Received(taken)) => {
                let claims = taken
                    .iter()
                    .filter_map(|taken| Some((taken.handle, taken.claim.as_ref()?.job.as_ref()?)));
                for (handle, job) in claims.filter(|(_, job)| job.crashes > 0) {
                    let checkpoint = Some(Checkpoint(handle.token.0.to_string().into()));
                    let step = JobChange::Work(
                        handle,
                        WorkerReport::Heartbeat {
                            seconds: Some(1),
                            checkpoint,
                            progress: None,
                            timeout_seconds: None,
                            max_attempts: None,
                            steps: None,
                        },
                    );
                    self.node.apply(&call(self.home, number(&job.spec.id), step));
                }
            }
            (Bug::QuarantineLoses, Outcome::Job(answer))
                if answer
                    .job
                    .as_ref()
                    .is_some_and(|job| job.state == State::Quarantined) =>
            {
                self.node.apply(&Command::PurgeQueue {
                    queue: self.dead,
                    purge_wait_seconds: 0,
                });
            }
            _ => {}
        }
    }
}
