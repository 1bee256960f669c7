//! A queue with numbered jobs, for tests that need many jobs.

use job_core::{EventRefusal, Failure, FailureClass, Job, Spec, State, SubmissionSource, Word};
use queue_core::{
    Command, EnqueueEntry, Handle, JobCall, JobChange, JobSummary, OperatorChange, Outcome, WorkerReport,
};
use types::QueueId;

use crate::jobs::submission;
use crate::node::Node;
use crate::runner::restored;

/// A lease that outlasts every test.
const LEASE_SECONDS: u32 = 40_000;

pub(crate) struct JobQueue {
    pub(crate) node: Node,
    pub(crate) home: QueueId,
    pub(crate) dead: QueueId,
}

/// Returns a job to submit, with `change` applied to the job's spec.
pub(crate) fn entry(id: usize, change: impl FnOnce(&mut Spec)) -> EnqueueEntry {
    let mut entry = submission(0, 0);
    let job = entry.job.as_mut().unwrap();
    job.spec.id = id.to_string().parse().unwrap();
    job.via = SubmissionSource::Call;
    change(&mut job.spec);
    entry
}

pub(crate) fn permanent(code: &'static str) -> WorkerReport {
    WorkerReport::Fail {
        failure: Failure::new(FailureClass::Permanent, Word::known(code), "it broke"),
        retry_after_seconds: None,
        backoff: None,
        detail: None,
        max_attempts: None,
    }
}

impl JobQueue {
    pub(crate) fn new(is_fifo: bool, has_dead_letters: bool) -> Self {
        Self::at_level(queue_core::LEVEL, is_fifo, has_dead_letters)
    }

    pub(crate) fn at_level(level: u32, is_fifo: bool, has_dead_letters: bool) -> Self {
        let (node, home, dead) = Node::for_jobs_at(level, is_fifo, has_dead_letters);
        Self { node, home, dead }
    }

    /// Returns whether the job is new.
    pub(crate) fn submit(&mut self, entry: EnqueueEntry) -> bool {
        let queue = self.home;
        let entries = vec![entry];
        match self.node.apply(&Command::Enqueue { queue, entries }).outcome {
            Ok(Outcome::Enqueued(mut results)) => results.remove(0).unwrap().slot.is_some(),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn claim(&mut self, max: u32) -> Vec<(usize, Handle)> {
        let claim = Command::Receive {
            queue: self.home,
            max,
            visibility_timeout_seconds: Some(LEASE_SECONDS),
            is_long_poll: false,
            attempt: None,
            name: 0,
            worker: Some(Word::known("worker").into()),
        };

        let outcome = self.node.apply(&claim).outcome;
        let Ok(Outcome::Received(taken)) = outcome else {
            panic!("{outcome:?}")
        };

        let claimed = taken
            .into_iter()
            .map(|taken| (taken.claim.unwrap().job.unwrap(), taken.handle));
        claimed
            .inspect(|(job, _)| assert_eq!(job.extras().error_detail, None, "a claim brings no stack"))
            .map(|(job, handle)| (job.spec.id.parse().unwrap(), handle))
            .collect()
    }

    /// Claims all available jobs, and returns their ids.
    pub(crate) fn claim_ids(&mut self) -> Vec<usize> {
        self.claim(10_000).into_iter().map(|(id, _)| id).collect()
    }

    pub(crate) fn call(&mut self, id: usize, step: JobChange) -> Result<State, EventRefusal> {
        let id = id.to_string().parse().unwrap();
        let queue = self.home;
        let call = Box::new(JobCall { id, step });
        match self.node.apply(&Command::Job { queue, call }).outcome {
            Ok(Outcome::Job(answer)) => answer.refused.map_or(Ok(answer.job.unwrap().state), Err),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn work(
        &mut self,
        (id, handle): (usize, Handle),
        step: WorkerReport,
    ) -> Result<State, EventRefusal> {
        self.call(id, JobChange::Work(handle, step))
    }

    /// Submits, claims and reports on one job. The queue must have no other job to deliver.
    pub(crate) fn run(&mut self, entry: EnqueueEntry, step: WorkerReport) {
        assert!(self.submit(entry));
        let claimed = self.claim(1)[0];
        self.work(claimed, step).unwrap();
    }

    pub(crate) fn job(&self, id: usize) -> Option<Job> {
        Some(self.node.partition.job(self.home, &id.to_string())?.0)
    }

    pub(crate) fn summary(&self) -> JobSummary {
        let partition = &self.node.partition;
        partition.job_summary(self.home, partition.clock()).unwrap()
    }

    pub(crate) fn purge(&mut self, queue: QueueId) {
        self.node
            .apply(&Command::PurgeQueue {
                queue,
                purge_wait_seconds: 0,
            })
            .outcome
            .unwrap();
    }

    pub(crate) fn pause(&mut self, is_paused: bool) {
        let key = self.node.partition.queue(self.home).unwrap().key().clone();
        self.operate(OperatorChange::PauseQueue { key, is_paused });
    }

    pub(crate) fn operate(&mut self, change: OperatorChange) {
        self.node
            .apply(&Command::Operate(Box::new(change)))
            .outcome
            .unwrap();
    }

    pub(crate) fn restart(&mut self) {
        self.node.partition.check_invariants();
        self.node.partition = restored(&self.node.partition);
    }
}
