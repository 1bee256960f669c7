//! The rules of feature level 21 for workers and submitters, and their stored forms.

use job_core::limits::{ERROR_TYPE_BYTES_MAX, STACK_BYTES_MAX};
use job_core::{ErrorDetail, FailureClass, State, UniqueKey, UniqueUntil};
use queue_core::{
    Command, EnqueueEntry, Handle, JobCall, JobChange, Partition, QueueError, WorkerReport, legacy,
};
use types::{LeaseToken, QueueId, Sequence, Slot};

use crate::fixture::fixture;
use crate::host::Host;
use crate::job_calls::{command, fail};
use crate::job_extras::with;
use crate::job_queue::{JobQueue, entry, permanent};
use queue_model::steps::key;

const DAY_SECONDS: u64 = 24 * 3_600;
const HANDLE: Handle = Handle {
    queue: QueueId(7),
    slot: Slot(1),
    sequence: Sequence(2),
    token: LeaseToken(3),
};
const ONE_SHORT_ATTEMPT: WorkerReport = WorkerReport::Heartbeat {
    seconds: Some(30),
    checkpoint: None,
    progress: None,
    timeout_seconds: Some(2),
    max_attempts: Some(1),
    steps: None,
};

fn keyed(id: usize, until: UniqueUntil) -> EnqueueEntry {
    with(id, |extras| {
        (extras.unique_key, extras.unique_until) = (Some(UniqueKey("doc-7".into())), until)
    })
}

fn limited(id: usize, max_attempts: Option<u16>) -> EnqueueEntry {
    let mut job = entry(id, |_| {});
    job.job.as_mut().unwrap().max_attempts = max_attempts;
    job
}

/// Returns the report of a handler that allows `most` attempts, and has raised an error with `text` as type
/// and stack.
fn raised(most: u16, text: &str) -> WorkerReport {
    let mut step = fail(FailureClass::Transient, Some(0));
    if let WorkerReport::Fail {
        detail, max_attempts, ..
    } = &mut step
    {
        *detail = ErrorDetail::new(Some(text), Some(text));
        *max_attempts = Some(most);
    }
    step
}

/// Returns the report of an error in a workflow's step.
fn raised_in_step() -> WorkerReport {
    let mut step = raised(3, "KeyError");
    if let WorkerReport::Fail { detail, .. } = &mut step {
        *detail = Some(ErrorDetail::in_step(detail.take(), "charge".parse().unwrap()));
    }
    step
}

/// Returns a command for each new stored form.
pub(crate) fn examples() -> Vec<(&'static str, Command)> {
    let queue = HANDLE.queue;
    let entries = vec![keyed(0, UniqueUntil::Started), keyed(1, UniqueUntil::Failed)];
    let work = |step| command(queue, 0, JobChange::Work(HANDLE, step));
    vec![
        ("enqueue-unique-until", Command::Enqueue { queue, entries }),
        ("job-heartbeat-limit", work(ONE_SHORT_ATTEMPT)),
        ("job-fail-detail", work(raised(3, "KeyError"))),
        ("job-fail-in-step", work(raised_in_step())),
    ]
}

/// Returns a state that has every new field.
pub(crate) fn partition() -> Partition {
    let mut queue = JobQueue::at_level(legacy::LEVEL_21, false, false);
    queue.run(limited(0, None), raised(1, "KeyError"));
    queue.run(
        keyed(1, UniqueUntil::Started),
        fail(FailureClass::Unsupported, None),
    );
    queue.run(keyed(2, UniqueUntil::Ended), permanent("boom"));
    queue.submit(keyed(3, UniqueUntil::Ended));
    queue.pause(true);
    queue.pause(false);
    queue.node.partition
}

/// Returns a state with a job that has failed in a step, and a delayed job.
pub(crate) fn partition_with_wait_reasons() -> Partition {
    let mut queue = JobQueue::at_level(legacy::LEVEL_23, false, false);
    queue.run(limited(0, None), raised_in_step());
    queue.submit(EnqueueEntry {
        delay_seconds: Some(60),
        ..limited(1, None)
    });
    let failed = queue.job(0).unwrap();
    let delayed = queue.job(1).unwrap();
    assert!(failed.extras().error_detail.as_ref().unwrap().step().is_some());
    assert!(delayed.extras().delayed_until.is_some());
    queue.node.partition
}

#[test]
fn an_account_with_the_new_fields_keeps_its_bytes() {
    let bytes = partition().snapshot().write_account(key(0).tenant);
    assert_eq!(bytes, fixture("account-1-workers.hex", &bytes));
}

#[test]
fn a_moved_account_keeps_its_holds_and_the_wait_of_an_unsupported_job() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(limited(0, None));
    queue.submit(limited(1, None));

    queue.pause(true);
    queue.node.tick(3 * DAY_SECONDS * 1_000);
    queue.pause(false);
    let claimed = queue.claim(1)[0];
    queue
        .work(claimed, fail(FailureClass::Unsupported, None))
        .unwrap();

    let mut source = Host::of(queue.node.partition, queue.node.at, 100);
    let image = source.partition.snapshot();
    for (slot, _, _) in image.account_contents(key(0).tenant) {
        source.contents.insert(slot, (*b"payload").into());
    }

    let mut target = Host::new(1, 9_000_000_000);
    target.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_21,
    });

    source.move_to(&mut target, key(0).tenant, 1);

    let job = |host: &Host, id| host.partition.job(queue.home, id).unwrap().0;
    assert_eq!(
        job(&target, "0").extras().unsupported_since,
        Some(target.partition.clock())
    );

    for (millis, state) in [
        (4 * DAY_SECONDS * 1_000 - 1, State::Queued),
        (1, State::Quarantined),
    ] {
        target.now += millis;
        target.apply(&Command::Tick);
        assert_eq!(job(&target, "1").state, state);
    }
}

/// Reports a job as unsupported until the job is quarantined, each time `late_seconds` after the due time.
/// Returns the delays between attempts.
fn unsupported_pauses(level: u32, late_seconds: u64) -> Vec<u64> {
    let mut queue = JobQueue::at_level(level, false, true);
    queue.run(limited(0, None), fail(FailureClass::Unsupported, None));

    let mut pauses = Vec::new();
    while let Some(job) = queue.job(0).filter(|job| job.state == State::Waiting) {
        let pause = job.events.iter().last().unwrap().number;
        pauses.push(pause);
        queue.node.tick(pause * 1_000);
        assert_eq!(queue.claim(1), []);

        queue.node.tick(late_seconds * 1_000 + 1);
        queue.restart();
        let claimed = queue.claim(1)[0];
        queue
            .work(claimed, fail(FailureClass::Unsupported, None))
            .unwrap();
    }

    let job = queue.job(0).unwrap();
    assert_eq!((job.attempt, &*job.error.unwrap().code), (0, "unsupported"));
    pauses
}

#[test]
fn an_unsupported_job_waits_a_day_in_growing_pauses() {
    let pauses = unsupported_pauses(legacy::LEVEL_21, 0);
    assert_eq!(pauses[..10], [5, 10, 20, 40, 80, 160, 320, 640, 900, 900]);
    assert!((DAY_SECONDS..DAY_SECONDS + 900).contains(&pauses.iter().sum()));
    assert_eq!(unsupported_pauses(legacy::LEVEL_21, DAY_SECONDS).len(), 9);
    assert_eq!(unsupported_pauses(legacy::LEVEL_15, 0), [30; 9]);
}

#[test]
fn snoozes_and_unsupported_deliveries_count_towards_no_limit() {
    for step in [WorkerReport::snooze(0), fail(FailureClass::Unsupported, None)] {
        let mut queue = JobQueue::new(false, true);
        queue.submit(limited(0, Some(2)));

        for step in std::iter::repeat_n(step, 1_100).chain([raised(2, "KeyError")]) {
            let claimed = queue.claim(1)[0];
            assert_eq!(queue.work(claimed, step), Ok(State::Waiting));
            queue.call(0, JobChange::Run).unwrap();
        }

        assert_eq!(queue.job(0).unwrap().attempt, 1);
    }
}

/// Sends the same report for every delivery, and returns the number of deliveries.
fn runs(queue: &mut JobQueue, step: &WorkerReport) -> usize {
    let run = || {
        let claimed = queue.claim(1).pop()?;
        queue.work(claimed, step.clone()).ok()
    };
    std::iter::from_fn(run).count()
}

#[test]
fn the_old_limit_holds_below_the_level() {
    let mut queue = JobQueue::at_level(legacy::LEVEL_15, false, false);
    queue.submit(limited(0, None));
    assert_eq!(runs(&mut queue, &WorkerReport::snooze(0)), 1_000);
}

#[test]
fn the_limit_of_a_handler_holds_for_a_job_without_its_own() {
    for (level, own, of_handler, expected) in [
        (legacy::LEVEL_21, None, 1, 1),
        (legacy::LEVEL_21, None, 25, 25),
        (legacy::LEVEL_21, Some(10), 1, 10),
        (legacy::LEVEL_15, Some(3), 1, 3),
    ] {
        let mut queue = JobQueue::at_level(level, false, false);
        queue.submit(limited(0, own));
        queue.node.apply(&Command::RaiseLevel {
            level: legacy::LEVEL_21,
        });

        assert_eq!(runs(&mut queue, &raised(of_handler, "KeyError")), expected);
        assert_eq!(queue.job(0).unwrap().state, State::Quarantined);
    }
}

#[test]
fn a_timeout_respects_the_limit_of_the_handler() {
    let mut queue = JobQueue::new(false, false);
    queue.run(limited(0, None), ONE_SHORT_ATTEMPT);
    queue.restart();
    queue.node.tick(2_001);
    assert_eq!(queue.job(0).unwrap().state, State::Quarantined);
}

#[test]
fn a_key_until_started_is_free_after_the_first_delivery_or_an_expiry() {
    let mut queue = JobQueue::new(false, false);
    let job = |id| keyed(id, UniqueUntil::Started);
    assert!(queue.submit(job(0)) && !queue.submit(job(1)));

    let claimed = queue.claim(1)[0];
    assert!(queue.submit(job(1)));

    queue.work(claimed, WorkerReport::Succeed(None)).unwrap();
    assert!(
        !queue.submit(job(2)),
        "the end of the first job leaves the key with the second"
    );

    queue.node.tick(4 * DAY_SECONDS * 1_000);
    assert!(queue.submit(job(2)));

    assert_eq!(queue.call(1, JobChange::Replay), Ok(State::Queued));
    queue.restart();
}

#[test]
fn submissions_that_a_quarantined_job_keeps_out_are_counted_until_it_leaves() {
    let mut queue = JobQueue::new(false, true);
    let job = |id| keyed(id, UniqueUntil::Ended);
    let blocked = |queue: &mut JobQueue| -> u64 {
        queue.restart();
        queue
            .node
            .partition
            .queue_views()
            .iter()
            .map(|view| view.blocked_submissions)
            .sum()
    };

    queue.run(job(0), permanent("boom"));
    queue.node.tick(30 * DAY_SECONDS * 1_000);
    assert!((0..3).all(|id| !queue.submit(job(id))));
    assert_eq!(
        blocked(&mut queue),
        2,
        "a repetition of the holder is no other job"
    );

    queue.call(0, JobChange::Replay).unwrap();
    assert_eq!(blocked(&mut queue), 0);
}

#[test]
fn no_kind_of_replay_takes_a_key_from_the_job_that_has_it() {
    let mut queue = JobQueue::new(false, true);
    let job = |id| keyed(id, UniqueUntil::Failed);
    queue.run(job(0), permanent("boom"));
    assert!(queue.submit(job(1)));

    let call = Box::new(JobCall {
        id: "0".parse().unwrap(),
        step: JobChange::Replay,
    });
    assert_eq!(
        queue
            .node
            .apply(&Command::Job {
                queue: queue.home,
                call
            })
            .outcome,
        Err(QueueError::JobConflict)
    );

    queue.node.apply(&Command::ReplayJobs {
        queue: queue.home,
        plan: Some(Box::default()),
    });
    queue.node.start(queue.dead, None, None);
    queue.node.tick(1_000);
    queue.restart();
    assert_eq!(queue.summary().replay.unwrap().replayed, 0);
    assert_eq!(queue.node.counters(queue.dead).total(), 1);

    assert_eq!(runs(&mut queue, &WorkerReport::Succeed(None)), 1);
    assert_eq!(queue.call(0, JobChange::Replay), Ok(State::Queued));
    assert!(!queue.submit(job(2)));
}

#[test]
fn a_stack_is_cut_and_counts_for_its_account_until_the_job_ends() {
    let mut queue = JobQueue::new(false, false);
    let held = |queue: &JobQueue| queue.node.partition.held_by_jobs(key(0).tenant);
    queue.run(limited(0, None), raised(1, &"€".repeat(5_000)));
    let detail = queue.job(0).unwrap().extras().error_detail.clone().unwrap();
    assert_eq!(detail.error_type().unwrap().len(), ERROR_TYPE_BYTES_MAX / 3 * 3);
    assert_eq!(detail.stack().unwrap().len(), STACK_BYTES_MAX / 3 * 3);
    assert!(!format!("{detail:?}").contains('€'));
    let before = held(&queue);
    queue.call(0, JobChange::Cancel { is_forced: false }).unwrap();
    assert!(before - held(&queue) > STACK_BYTES_MAX as u64);
}
