//! Bulk actions: their records, the guard of their steps, and the errors by which jobs are selected.

use job_core::limits::EARLIER_ERRORS_MAX;
use job_core::{Action, Failure, FailureClass, Filter, ReplayPlan, State, Word};
use queue_core::{
    ACCOUNT_BULKS_MAX, BULK_SILENCE_MILLIS, BULKS_MAX, BulkChange, BulkDetails, BulkKind, BulkPlan,
    BulkProgress, BulkStatus, Command, JobCall, JobChange, OperatorChange, Partition, QueueError,
    SAFE_DEFAULTS_LEVEL, WorkerReport, legacy,
};
use types::{MessageId, QueueId, WallTime};

use crate::job_calls::{command, fail};
use crate::job_queue::{JobQueue, entry, permanent};

fn change(id: u8, change: BulkChange) -> Command {
    Command::Operate(Box::new(OperatorChange::Bulk(
        MessageId::from_random([id; 16]),
        change,
    )))
}

fn start(id: u8) -> Command {
    let plan = BulkPlan {
        kind: BulkKind::Jobs(Action::Replay),
        account: "200000000001".parse().unwrap(),
        queue: Some("exports".parse().unwrap()),
        destination: None,
        total: 25,
        rate: Some(5),
    };
    change(id, BulkChange::Start(Box::new(plan)))
}

fn report(id: u8, status: BulkStatus) -> Command {
    change(
        id,
        BulkChange::Report(BulkProgress {
            done: 3,
            skipped: 1,
            status,
            details: None,
        }),
    )
}

fn detailed_progress() -> BulkProgress {
    BulkProgress {
        done: 3,
        skipped: 1,
        status: BulkStatus::Completed,
        details: Some(Box::new(BulkDetails {
            requested: 2,
            skips: [("gone".into(), 1)].into(),
        })),
    }
}

pub(crate) fn examples() -> Vec<(&'static str, Command)> {
    let step = JobChange::IfUnchanged {
        stamp: 77,
        action: Action::Discard,
    };

    vec![
        ("operate-bulk-start", start(1)),
        (
            "operate-bulk-report",
            report(1, BulkStatus::Refused("full".into())),
        ),
        (
            "operate-bulk-report-details",
            change(1, BulkChange::Report(detailed_progress())),
        ),
        ("operate-bulk-cancel", change(1, BulkChange::Cancel)),
        ("job-if-unchanged", command(QueueId(7), 0, step)),
    ]
}

/// Returns a state with a record, and a job with an earlier error.
pub(crate) fn partition() -> Partition {
    let mut queue = JobQueue::at_level(legacy::LEVEL_21, false, false);
    exhaust(&mut queue, 0, &["first", "second"], "it broke");
    queue.node.apply(&start(1)).outcome.unwrap();
    queue.node.partition
}

/// Returns a state with a record that has the reasons of its skips.
pub(crate) fn partition_with_details() -> Partition {
    let mut queue = JobQueue::at_level(SAFE_DEFAULTS_LEVEL, false, false);
    for command in [start(1), change(1, BulkChange::Report(detailed_progress()))] {
        queue.node.apply(&command).outcome.unwrap();
    }
    queue.node.partition
}

/// Submits a job that fails once with each code, and then has no attempts left.
fn exhaust(queue: &mut JobQueue, id: usize, codes: &[&'static str], message: &str) {
    let mut entry = entry(id, |_| {});
    entry.job.as_mut().unwrap().max_attempts = Some(codes.len() as u16);
    queue.submit(entry);

    for code in codes {
        queue.call(id, JobChange::Run).unwrap();
        let claimed = queue.claim(1)[0];
        let mut step = fail(FailureClass::Transient, None);
        if let WorkerReport::Fail { failure, .. } = &mut step {
            *failure = Failure::new(FailureClass::Transient, Word::known(code), message);
        }
        queue.work(claimed, step).unwrap();
    }

    assert_eq!(queue.job(id).unwrap().state, State::Quarantined);
}

#[test]
fn a_replay_selects_by_the_last_error_from_its_level_on() {
    for (level, code, expected) in [
        (legacy::LEVEL_21, "b", vec![0]),
        (legacy::LEVEL_21, "max_attempts", vec![0, 1]),
        (legacy::LEVEL_15, "b", vec![]),
    ] {
        let mut queue = JobQueue::at_level(level, false, true);
        exhaust(&mut queue, 0, &["a", "b"], "");
        exhaust(&mut queue, 1, &["b", "a"], "");

        let job = queue.job(0).unwrap();
        assert_eq!(job.error_code(), Some("b"));
        assert_eq!(
            job.extras().earlier_errors.len(),
            usize::from(level == legacy::LEVEL_21)
        );

        let filter = Filter {
            code: Some(Word::known(code)),
            ..Filter::default()
        };
        let plan = Some(Box::new(ReplayPlan {
            filter,
            ..ReplayPlan::default()
        }));
        queue
            .node
            .apply(&Command::ReplayJobs {
                queue: queue.home,
                plan,
            })
            .outcome
            .unwrap();

        queue.node.tick(10);
        assert_eq!(queue.claim_ids(), expected, "{code} at {level}");
    }
}

#[test]
fn the_newest_earlier_errors_are_kept_until_the_job_ends() {
    for (bytes, kept) in [(10, EARLIER_ERRORS_MAX as u64), (256, 3)] {
        let mut queue = JobQueue::new(false, false);
        exhaust(&mut queue, 0, &["a"; 30], &"x".repeat(bytes));
        queue.restart();

        let job = queue.job(0).unwrap();
        assert!(
            job.extras()
                .earlier_errors
                .iter()
                .map(|error| error.attempt)
                .eq(30 - kept..30)
        );

        queue.call(0, Action::Discard.into()).unwrap();
        assert!(queue.job(0).unwrap().extras().is_empty());
    }
}

#[test]
fn a_bulk_action_skips_a_job_that_was_quarantined_again() {
    let mut queue = JobQueue::new(false, true);
    queue.run(entry(0, |_| {}), permanent("boom"));
    let job = queue.job(0).unwrap();

    let step = |action| JobChange::IfUnchanged {
        stamp: job.stamp(),
        action,
    };
    assert_eq!(queue.call(0, step(Action::Replay)), Ok(State::Queued));

    let claimed = queue.claim(1)[0];
    queue.work(claimed, permanent("boom")).unwrap();

    let call = Box::new(JobCall {
        id: job.spec.id.clone(),
        step: step(Action::Discard),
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
    assert_eq!(queue.job(0).unwrap().state, State::Quarantined);
}

#[test]
fn a_bulk_action_without_reports_is_interrupted_and_frees_its_slot() {
    let mut queue = JobQueue::new(false, false);
    for id in 0..ACCOUNT_BULKS_MAX as u8 {
        queue.node.apply(&start(id)).outcome.unwrap();
    }
    queue.restart();

    let node = &mut queue.node;
    assert_eq!(node.apply(&start(9)).outcome, Err(QueueError::TaskRunning));

    node.wall += BULK_SILENCE_MILLIS + 1;
    assert_eq!(
        node.apply(&report(0, BulkStatus::Completed)).outcome,
        Err(QueueError::NoSuchTask)
    );
    assert_eq!(
        node.partition.operations().bulks[0].status(WallTime::from_millis(node.wall)),
        BulkStatus::Interrupted
    );
    node.apply(&start(9)).outcome.unwrap();

    for id in 10..=u8::MAX {
        node.apply(&start(id)).outcome.unwrap();
        node.apply(&report(id, BulkStatus::Completed)).outcome.unwrap();
    }
    node.apply(&change(9, BulkChange::Cancel)).outcome.unwrap();

    let bulks = &node.partition.operations().bulks;
    assert_eq!(bulks.len(), BULKS_MAX);
    assert!(
        bulks[0].is_cancel_requested,
        "the running action outlasts newer ones"
    );
}

#[test]
fn the_reasons_of_skips_need_their_level_and_survive_a_restart() {
    let progress = detailed_progress();
    let detailed = change(1, BulkChange::Report(progress.clone()));

    let mut old = JobQueue::at_level(legacy::LEVEL_21, false, false);
    old.node.apply(&start(1)).outcome.unwrap();
    assert_eq!(old.node.apply(&detailed).outcome, Err(QueueError::LevelTooLow));

    let mut queue = JobQueue::at_level(queue_core::LEVEL, false, false);
    queue.node.apply(&start(1)).outcome.unwrap();
    queue.node.apply(&detailed).outcome.unwrap();
    queue.restart();
    assert_eq!(queue.node.partition.operations().bulks[0].progress, progress);
}
