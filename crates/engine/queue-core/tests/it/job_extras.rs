//! The optional fields of jobs: their stored form and the cases that the model does not draw.

use job_core::limits::WAIT_SECONDS_MAX;
use job_core::{
    Backoff, EventRefusal, Extras, FailureClass, Progress, State, SubmissionSource, UniqueKey, Word,
};
use queue_core::{
    Command, EnqueueEntry, Handle, JobChange, Outcome, Partition, QueueError, WorkerReport, legacy,
};
use types::{LeaseToken, QueueId, Sequence, Slot};

use crate::job_calls::{command, fail};
use crate::job_queue::{JobQueue, entry, permanent};

pub(crate) fn with(id: usize, change: impl FnOnce(&mut Extras)) -> EnqueueEntry {
    let mut entry = entry(id, |_| {});
    change(&mut entry.job.as_mut().unwrap().extras);
    entry
}

fn keyed(id: usize) -> EnqueueEntry {
    with(id, |extras| extras.unique_key = Some(UniqueKey("user-7".into())))
}

fn full() -> EnqueueEntry {
    with(0, |extras| {
        extras.timeout_seconds = Some(300);
        extras.backoff = Some(Backoff::DEFAULT);
        extras.unique_key = Some(UniqueKey("user-7".into()));
        extras.schedule = Some(Word::known("nightly"));
        extras.value_digest = Some([9; 8]);
    })
}

fn heartbeat() -> WorkerReport {
    WorkerReport::Heartbeat {
        seconds: Some(30),
        checkpoint: None,
        progress: Some(Progress {
            done: Some(3),
            total: Some(10),
            text: Some("pages".into()),
        }),
        timeout_seconds: Some(60),
        max_attempts: None,
        steps: None,
    }
}

/// Returns a command for each stored form that has the fields.
pub(crate) fn examples() -> Vec<(&'static str, Command)> {
    let queue = QueueId(7);
    let handle = Handle {
        queue,
        slot: Slot(1),
        sequence: Sequence(2),
        token: LeaseToken(3),
    };

    let mut failed = fail(FailureClass::Transient, None);
    if let WorkerReport::Fail { backoff, .. } = &mut failed {
        *backoff = Some(Backoff::DEFAULT);
    }
    let entries = vec![full()];

    vec![
        ("enqueue-job-extras", Command::Enqueue { queue, entries }),
        (
            "job-progress",
            command(queue, 0, JobChange::Work(handle, heartbeat())),
        ),
        (
            "job-fail-backoff",
            command(queue, 0, JobChange::Work(handle, failed)),
        ),
        ("job-run", command(queue, 0, JobChange::Run)),
    ]
}

/// Returns a state with a running job that has only a handler's fields, and a waiting job with job-level
/// fields.
pub(crate) fn partition() -> Partition {
    let mut queue = JobQueue::at_level(legacy::LEVEL_15, false, false);
    queue.run(entry(1, |_| {}), heartbeat());
    queue.run(full(), fail(FailureClass::Transient, None));
    queue.node.partition
}

fn enqueue(queue: &mut JobQueue, entries: Vec<EnqueueEntry>) -> Vec<Result<bool, QueueError>> {
    let command = Command::Enqueue {
        queue: queue.home,
        entries,
    };
    let Ok(Outcome::Enqueued(results)) = queue.node.apply(&command).outcome else {
        panic!("nothing was submitted")
    };
    results
        .into_iter()
        .map(|result| result.map(|added| added.slot.is_some()))
        .collect()
}

#[test]
fn a_job_is_recognised_by_the_value_of_its_payload_and_an_older_one_by_its_bytes() {
    let spelled = |id, bytes: u8, value: Option<u8>| {
        let mut entry = with(id, |extras| extras.value_digest = value.map(|value| [value; 8]));
        entry.job.as_mut().unwrap().spec.digest = [bytes; 8];
        entry
    };

    let mut queue = JobQueue::new(false, false);
    assert!(queue.submit(spelled(0, 1, Some(9))) && queue.submit(spelled(1, 1, None)));
    assert!(queue.job(0).unwrap().extras().is_empty(), "it stores one digest");

    let again = vec![
        spelled(0, 1, Some(9)),
        spelled(0, 2, Some(9)),
        spelled(0, 9, None),
        spelled(1, 1, Some(9)),
        spelled(0, 3, Some(8)),
    ];
    let expected = [
        Ok(false),
        Ok(false),
        Ok(false),
        Ok(false),
        Err(QueueError::JobConflict),
    ];
    assert_eq!(enqueue(&mut queue, again), expected);
}

#[test]
fn a_key_is_held_within_a_batch_and_in_quarantine_and_a_submission_gets_its_holder() {
    let mut queue = JobQueue::new(false, true);
    assert_eq!(
        enqueue(&mut queue, vec![keyed(0), keyed(1)]),
        [Ok(true), Ok(false)]
    );
    let claimed = queue.claim(1)[0];
    queue.work(claimed, permanent("boom")).unwrap();
    queue.restart();
    let partition = &queue.node.partition;
    let holder = partition.submitted_job(queue.home, &keyed(1).job.unwrap());
    assert_eq!(holder, queue.job(0));
    assert!(partition.are_repeated(queue.home, &[keyed(1)]));

    queue.purge(queue.dead);
    assert!(!queue.node.partition.are_repeated(queue.home, &[keyed(1)]));
    assert!(queue.submit(keyed(1)));
    let mut replay = entry(0, |_| {});
    replay.job.as_mut().unwrap().via = SubmissionSource::Replay;
    assert_eq!(enqueue(&mut queue, vec![replay]), [Err(QueueError::JobConflict)]);
}

#[test]
fn a_lease_ends_at_the_timeout_and_the_failure_reports_the_timeout() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(with(0, |extras| extras.timeout_seconds = Some(10)));
    let claimed = queue.claim(1)[0];
    let deadline = queue.node.wall + 10_000;

    queue.node.wall += 4_000;
    queue.node.tick(4_000);

    let mut beat = command(queue.home, 0, JobChange::Work(claimed.1, heartbeat()));
    if let Command::Job { call, .. } = &mut beat {
        call.id = "0".parse().unwrap();
    }
    let Ok(Outcome::Job(answer)) = queue.node.apply(&beat).outcome else {
        panic!("no answer")
    };
    assert_eq!(answer.lease_until.map(|until| until.as_millis()), Some(deadline));

    queue.node.tick(6_001);
    let job = queue.job(0).unwrap();
    assert_eq!((job.state, job.crashes), (State::Waiting, 0));
    assert_eq!(&*job.error.unwrap().code, "timeout");

    assert_eq!(
        queue.work(claimed, WorkerReport::Succeed(None)),
        Err(EventRefusal::LeaseLost)
    );
}

#[test]
fn a_repeated_fifo_receive_does_not_extend_the_timeout() {
    let mut queue = JobQueue::new(true, false);
    let mut job = with(0, |extras| extras.timeout_seconds = Some(10));
    job.group = Some("a".into());
    queue.submit(job);
    for _ in 0..3 {
        let taken = queue.node.take_as(queue.home, 1, 60, Some([1; 16]));
        assert_eq!(taken.map(|taken| taken.len()), Ok(1));
        queue.node.tick(3_334);
    }
    assert_eq!(queue.job(0).unwrap().state, State::Waiting);
}

#[test]
fn a_retry_waits_seven_days_unless_somebody_runs_it() {
    let mut queue = JobQueue::new(false, false);
    for id in 0..2 {
        queue.run(
            entry(id, |_| {}),
            fail(FailureClass::Transient, Some(WAIT_SECONDS_MAX)),
        );
    }
    queue.node.tick(u64::from(WAIT_SECONDS_MAX) * 1_000);
    assert_eq!(queue.call(1, JobChange::Run), Ok(State::Queued));
    assert_eq!(queue.claim_ids(), [1]);
    queue.node.tick(1);
    assert_eq!(queue.claim_ids(), [0]);
}

#[test]
fn a_delayed_job_runs_now_and_once() {
    let mut queue = JobQueue::new(false, false);
    let run_at = types::WallTime::from_millis(queue.node.wall + 60_000);
    queue.submit(entry(0, |spec| spec.run_at = Some(run_at)));
    assert_eq!(queue.claim(1), []);
    for _ in 0..2 {
        assert_eq!(queue.call(0, JobChange::Run), Ok(State::Queued));
    }
    assert_eq!(queue.claim_ids(), [0]);
    queue.node.wall += 60_001;
    queue.node.tick(60_001);
    assert_eq!(queue.claim(1), []);
}
