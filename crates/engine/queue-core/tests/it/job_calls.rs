//! Calls of workers and operators about one job, with a test for each rule.

use job_core::{Checkpoint, EventRefusal, Failure, FailureClass, Job, ResultRef, State, Word};
use queue_core::{
    Command, Delivery, EnqueuedMessage, Handle, JobAnswer, JobCall, JobChange, Outcome, QueueError,
    WorkerReport,
};
use types::{LeaseToken, QueueId, Sequence, Slot, Timestamp};

use crate::jobs::submission;
use crate::node::{Node, counters};
use crate::runner::restored;

struct Workers {
    node: Node,
    home: QueueId,
    dead: QueueId,
}

impl Workers {
    /// Creates a queue with a quarantine and `jobs` jobs.
    fn with_jobs(jobs: u8) -> Self {
        let (node, home, dead) = Node::for_jobs(false, true);
        let mut workers = Self { node, home, dead };
        for id in 0..jobs {
            workers.submit(id, 0, false).unwrap();
        }
        workers
    }

    fn submit(&mut self, id: u8, payload: u8, is_replay: bool) -> Result<EnqueuedMessage, QueueError> {
        let mut entry = submission(id, payload);
        entry.job.as_mut().unwrap().via = if is_replay {
            job_core::SubmissionSource::Replay
        } else {
            job_core::SubmissionSource::Call
        };

        let entries = vec![entry];
        match self
            .node
            .apply(&Command::Enqueue {
                queue: self.home,
                entries,
            })
            .outcome
        {
            Ok(Outcome::Enqueued(mut results)) => results.remove(0),
            other => panic!("{other:?}"),
        }
    }

    fn claim(&mut self, max: u32) -> Vec<Delivery> {
        let claim = Command::Receive {
            queue: self.home,
            max,
            visibility_timeout_seconds: Some(30),
            is_long_poll: false,
            attempt: None,
            name: 0,
            worker: Some(Word::known("worker-7").into()),
        };

        match self.node.apply(&claim).outcome {
            Ok(Outcome::Received(taken)) => taken,
            other => panic!("{other:?}"),
        }
    }

    fn claim_one(&mut self) -> Handle {
        let taken = self.claim(1);
        assert_eq!(taken.len(), 1);
        taken[0].handle
    }

    fn call(&mut self, id: u8, step: JobChange) -> Result<JobAnswer, QueueError> {
        let outcome = self.node.apply(&command(self.home, id, step)).outcome;
        self.node.partition.check_invariants();
        self.node.partition = restored(&self.node.partition);
        let Outcome::Job(answer) = outcome? else {
            panic!("a call about a job has its own answer")
        };
        Ok(*answer)
    }

    /// Applies a call, and returns the job's state and attempt, or the reason for the rejection.
    fn tell(&mut self, id: u8, step: JobChange) -> Result<(State, u32), EventRefusal> {
        let answer = self.call(id, step).unwrap();
        let job = answer.job.unwrap();
        answer.refused.map_or(Ok((job.state, job.attempt)), Err)
    }

    fn work(&mut self, id: u8, handle: Handle, step: WorkerReport) -> Result<(State, u32), EventRefusal> {
        self.tell(id, JobChange::Work(handle, step))
    }

    fn state(&self, id: u8) -> State {
        let (job, _) = self.node.partition.job(self.home, &format!("job-{id}")).unwrap();
        job.state
    }
}

fn job_of(delivery: &Delivery) -> &Job {
    let claim = delivery.claim.as_ref().unwrap();
    claim.job.as_ref().unwrap()
}

pub(crate) fn command(queue: QueueId, id: u8, step: JobChange) -> Command {
    let id = format!("job-{id}").parse().unwrap();
    let call = Box::new(JobCall { id, step });
    Command::Job { queue, call }
}

pub(crate) fn fail(class: FailureClass, retry_after_seconds: Option<u32>) -> WorkerReport {
    WorkerReport::Fail {
        failure: Failure::new(class, Word::known("boom"), "it broke"),
        retry_after_seconds,
        backoff: None,
        detail: None,
        max_attempts: None,
    }
}

fn result(key: &str) -> ResultRef {
    ResultRef {
        key: key.into(),
        saved: None,
    }
}

const HEARTBEAT: WorkerReport = WorkerReport::Heartbeat {
    seconds: Some(60),
    checkpoint: None,
    progress: None,
    timeout_seconds: None,
    max_attempts: None,
    steps: None,
};

#[test]
fn a_success_ends_a_job_with_its_result_and_may_be_repeated() {
    let mut workers = Workers::with_jobs(1);

    let taken = workers.claim(1);
    let job = job_of(&taken[0]);
    assert_eq!((job.state, job.attempt), (State::Running, 1));

    let first = taken[0].handle;
    assert_eq!(
        workers.work(0, first, WorkerReport::SetResult(result("r/1"))),
        Ok((State::Running, 1))
    );
    for _ in 0..2 {
        assert_eq!(
            workers.work(0, first, WorkerReport::Succeed(None)),
            Ok((State::Succeeded, 1))
        );
    }

    let other = Handle {
        token: first.token.next(),
        ..first
    };
    assert_eq!(
        workers.work(0, other, WorkerReport::Succeed(None)),
        Err(EventRefusal::LeaseLost)
    );

    let answer = workers.call(0, JobChange::Cancel { is_forced: true }).unwrap();
    assert_eq!(answer.refused, Some(EventRefusal::Ended));
    let job = answer.job.unwrap();
    assert_eq!((job.result, job.late_calls), (Some(result("r/1")), 1));
    assert_eq!(workers.node.counters(workers.home), counters(0, 0, 0));
}

#[test]
fn the_lease_of_one_job_does_nothing_to_another() {
    let mut workers = Workers::with_jobs(2);
    let taken = workers.claim(2);
    for step in [
        HEARTBEAT,
        WorkerReport::Succeed(None),
        fail(FailureClass::Permanent, None),
    ] {
        let told = workers.call(0, JobChange::Work(taken[1].handle, step));
        assert_eq!(told, Err(QueueError::ForeignReceipt));
    }
    assert_eq!([0, 1].map(|id| workers.state(id)), [State::Running; 2]);
}

#[test]
fn a_heartbeat_keeps_a_job_and_its_checkpoint() {
    let mut workers = Workers::with_jobs(1);
    let handle = workers.claim_one();

    for _ in 0..3 {
        workers.node.tick(20_000);
        let step = WorkerReport::Heartbeat {
            seconds: None,
            checkpoint: Some(Checkpoint("page 7".into())),
            progress: None,
            timeout_seconds: None,
            max_attempts: None,
            steps: None,
        };
        let answer = workers.call(0, JobChange::Work(handle, step)).unwrap();
        assert!(answer.lease_until.is_some() && answer.refused.is_none());
        assert_eq!(workers.claim(10), []);
    }

    // The worker returns in time: no other worker has claimed the job.
    workers.node.tick(31_000);
    assert_eq!(workers.state(0), State::Queued);
    assert_eq!(workers.work(0, handle, HEARTBEAT), Ok((State::Running, 1)));

    workers.node.tick(61_000);
    let taken = workers.claim(1);
    assert_eq!(job_of(&taken[0]).checkpoint, Some(Checkpoint("page 7".into())));
    assert_eq!(workers.work(0, handle, HEARTBEAT), Err(EventRefusal::LeaseLost));
}

#[test]
fn a_workers_report_decides_when_a_job_runs_again() {
    let mut workers = Workers::with_jobs(1);

    for (step, seconds, attempt) in [
        (WorkerReport::snooze(7), 7, 0),
        (fail(FailureClass::Transient, Some(9)), 9, 1),
        (fail(FailureClass::Unsupported, None), 5, 1),
    ] {
        let handle = workers.claim_one();
        for _ in 0..2 {
            assert_eq!(
                workers.work(0, handle, step.clone()),
                Ok((State::Waiting, attempt))
            );
        }

        workers.node.tick(seconds * 1_000 - 1);
        assert_eq!(workers.claim(1), [], "{step:?}");
        workers.node.tick(2);
    }

    let handle = workers.claim_one();
    for _ in 0..2 {
        let failed = workers.work(0, handle, fail(FailureClass::Permanent, None));
        assert_eq!(failed, Ok((State::Quarantined, 2)));
    }
    assert_eq!(workers.node.counters(workers.dead), counters(1, 0, 0));
}

#[test]
fn jobs_that_kill_their_workers_are_claimed_alone_and_quarantined() {
    let mut workers = Workers::with_jobs(3);

    for others in [2, 2, 0] {
        let taken = workers.claim(10);
        assert_eq!(taken.len(), 1 + others);
        for delivery in &taken[1..] {
            let put_off = JobChange::Work(delivery.handle, WorkerReport::snooze(0));
            let id = job_of(delivery).spec.id.as_bytes()[4] - b'0';
            assert_eq!(workers.tell(id, put_off), Ok((State::Waiting, 0)));
        }
        workers.node.tick(31_000);
    }

    assert_eq!(workers.state(0), State::Quarantined);
    assert_eq!(workers.claim(10).len(), 2);
}

#[test]
fn a_job_is_cancelled_at_once_or_after_its_worker_is_notified() {
    let mut workers = Workers::with_jobs(3);
    assert_eq!(
        workers.tell(2, JobChange::Cancel { is_forced: false }),
        Ok((State::Cancelled, 0))
    );

    let taken = workers.claim(10);
    assert_eq!(taken.len(), 2);

    let cancelled = workers
        .call(0, JobChange::Cancel { is_forced: false })
        .unwrap()
        .job
        .unwrap();
    assert!(cancelled.state == State::Running && cancelled.is_cancel_requested);
    assert_eq!(
        workers.work(0, taken[0].handle, HEARTBEAT),
        Ok((State::Running, 1))
    );

    let failed = workers.work(0, taken[0].handle, fail(FailureClass::Transient, None));
    assert_eq!(failed, Ok((State::Cancelled, 1)));

    assert_eq!(
        workers.tell(1, JobChange::Cancel { is_forced: true }),
        Ok((State::Cancelled, 1))
    );
    assert_eq!(
        workers.work(1, taken[1].handle, WorkerReport::Succeed(None)),
        Err(EventRefusal::LeaseLost)
    );
    assert_eq!(workers.node.counters(workers.home), counters(0, 0, 0));
}

#[test]
fn a_quarantined_job_is_replayed_or_discarded() {
    let mut workers = Workers::with_jobs(2);
    assert_eq!(
        workers.tell(0, JobChange::Replay),
        Err(EventRefusal::NotQuarantined)
    );

    for id in [0, 1] {
        let handle = workers.claim_one();
        workers
            .work(id, handle, fail(FailureClass::Permanent, None))
            .unwrap();
    }

    assert_eq!(workers.tell(0, JobChange::Replay), Ok((State::Queued, 0)));
    let code = Word::known("obsolete");
    assert_eq!(
        workers.tell(1, JobChange::Discard { code }),
        Ok((State::Discarded, 1))
    );
    assert_eq!(workers.tell(1, JobChange::Replay), Err(EventRefusal::Ended));

    assert_eq!(workers.node.counters(workers.dead), counters(0, 0, 0));
    assert_eq!(workers.node.counters(workers.home), counters(1, 0, 0));
    assert_eq!(workers.call(7, JobChange::Replay), Err(QueueError::NoSuchJob));
}

#[test]
fn a_job_may_be_resubmitted_with_another_payload_unless_it_has_succeeded() {
    let mut workers = Workers::with_jobs(3);
    assert_eq!(workers.submit(7, 1, true), Err(QueueError::NoSuchJob));
    assert_eq!(
        workers.submit(0, 1, true),
        Err(QueueError::NotReplayed(EventRefusal::NotQuarantined))
    );

    let taken = workers.claim(3);
    workers
        .work(0, taken[0].handle, fail(FailureClass::Permanent, None))
        .unwrap();
    workers
        .work(1, taken[1].handle, WorkerReport::Succeed(None))
        .unwrap();
    workers.tell(2, JobChange::Cancel { is_forced: true }).unwrap();

    assert_eq!(
        workers.submit(1, 1, true),
        Err(QueueError::NotReplayed(EventRefusal::Ended))
    );

    for id in [0, 2] {
        workers.submit(id, 1, true).unwrap();
        workers.node.partition.check_invariants();
    }
    assert_eq!(workers.node.counters(workers.dead), counters(0, 0, 0));

    for delivery in workers.claim(10) {
        let job = job_of(&delivery).clone();
        assert_eq!((job.epoch, job.attempt, job.spec.digest), (1, 1, [1; 8]));
    }

    assert_eq!(
        workers.submit(0, 0, false),
        Err(QueueError::JobConflict),
        "it has another payload now"
    );
}

#[test]
fn worker_calls_also_apply_to_a_plain_message() {
    let mut workers = Workers::with_jobs(0);
    workers.node.send(workers.home, 3, 0, None);
    let taken = workers.claim(10);

    let tell = |workers: &mut Workers, at: usize, step: WorkerReport| {
        let answer = workers.call(9, JobChange::Work(taken[at].handle, step)).unwrap();
        assert_eq!(answer.job, None);
        answer.refused
    };

    assert!(
        taken
            .iter()
            .all(|delivery| delivery.claim.as_ref().is_some_and(|claim| claim.job.is_none()))
    );
    assert_eq!(tell(&mut workers, 0, HEARTBEAT), None);
    assert_eq!(tell(&mut workers, 0, WorkerReport::Succeed(None)), None);

    assert_eq!(tell(&mut workers, 1, fail(FailureClass::Permanent, None)), None);
    assert_eq!(workers.node.counters(workers.dead), counters(1, 0, 0));

    assert_eq!(
        tell(&mut workers, 2, fail(FailureClass::Transient, Some(40))),
        None
    );
    workers.node.tick(39_000);
    assert_eq!(workers.claim(10), []);
    assert_eq!(workers.node.counters(workers.dead), counters(1, 0, 0));

    workers.node.tick(2_000);
    assert_eq!(workers.claim(10), [], "its queue allows one receive");
    assert_eq!(workers.node.counters(workers.dead), counters(2, 0, 0));
}

/// Returns the job commands that have golden files.
pub(crate) fn examples() -> Vec<(&'static str, Command)> {
    let queue = QueueId(7);
    let handle = Handle {
        queue,
        slot: Slot(0x0a0b_0c0d),
        sequence: Sequence(0x1112_1314_1516_1719),
        token: LeaseToken(0x2122_2324_2526_2729),
    };

    let claim = Command::Receive {
        queue,
        max: 10,
        visibility_timeout_seconds: Some(30),
        is_long_poll: true,
        attempt: None,
        name: 5,
        worker: Some(Word::known("worker-7").into()),
    };
    let failed = JobChange::Work(handle, fail(FailureClass::Permanent, Some(9)));

    vec![
        ("claim", claim),
        ("job-fail", command(queue, 0, failed)),
        (
            "job-cancel",
            command(queue, 0, JobChange::Cancel { is_forced: true }),
        ),
        (
            "replay-jobs",
            Command::ReplayJobs {
                queue,
                plan: Some(Box::new(job_core::ReplayPlan {
                    filter: job_core::Filter {
                        code: Some(Word::known("boom")),
                        kind: Some(Word::known("export")),
                        payload_version: Some(3),
                        group: None,
                    },
                    rate: Some(50),
                    canary: 10,
                    max: Some(400),
                    expected: 399,
                    accepts_path: false,
                })),
            },
        ),
        (
            "forget-jobs",
            Command::ForgetJobs {
                before: Timestamp::from_millis(0x0102_0304_0506),
            },
        ),
    ]
}
