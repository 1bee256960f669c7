//! The state of unfinished steps: retries, checkpoints, announcements and timeouts. Also reports of a changed
//! path.

use job_core::limits::STEP_CHECKPOINT_BYTES_MAX;
use job_core::{EventKind, PathChange, State, StepReport, WaitReason};
use queue_core::{RunReport, Totals, WorkerReport};
use types::WallTime;

use super::{announce, for_retry, name, retry, work_command};
use crate::workflows::commands::key;
use crate::workflows::ops::{Answer, Decision, LEASE_SECONDS, MAIN, Op, Work};
use crate::workflows::script::{PARENT, REPLAY, add, step};
use crate::workflows::wait_sets::sleep;
use crate::workflows::world::World;

impl World {
    fn totals(&mut self) -> Totals {
        let mut views = self.host.partition.queue_views().into_iter();
        views.find(|view| *view.key() == key(MAIN)).unwrap().totals
    }

    pub(super) fn set_timeout(&mut self, seconds: u32) {
        self.checked(&work_command(
            PARENT,
            self.lease(PARENT),
            &Work::Heartbeat,
            |step| {
                if let WorkerReport::Heartbeat { timeout_seconds, .. } = step {
                    *timeout_seconds = Some(seconds);
                }
            },
        ));
    }
}

fn of_step(step: &str) -> StepReport {
    StepReport {
        checkpoint_of: Some(name(step)),
        ..StepReport::default()
    }
}

#[test]
fn a_retry_counts_once_and_uses_no_attempt_of_the_job() {
    let mut world = World::running();
    for attempt in [1, 1, 2, 3, 2] {
        world.report(retry("book", attempt, 0));
    }

    let job = world.parent();
    assert_eq!((job.state, job.attempt, job.failures()), (State::Running, 1, 0));
    assert_eq!(job.steps()[0].attempts, 3);
    assert_eq!(job.failed_step(), Some(&name("book")));
    assert_eq!(world.events(EventKind::Failed), 3);
    assert_eq!(world.totals().failed_attempts, 3);
}

#[test]
fn a_sleep_ends_during_a_backoff_and_the_retry_follows_in_time() {
    let mut world = World::running();
    world.report(retry("book", 1, 3_600));
    assert_eq!(
        world.wait_for(&[for_retry("book"), sleep("rest", 60)]).0,
        State::Waiting
    );

    let job = world.parent();
    assert_eq!(
        job.current_wait(None, WallTime::default()).unwrap().reason,
        WaitReason::Retry
    );
    assert!(
        world.totals().streak.is_some(),
        "the wait for a retry is no progress"
    );

    world.apply(&Op::Pass(60));
    assert_eq!(world.claim(MAIN), Some(PARENT));
    assert!(!world.parent().steps()[0].is_due());
    world.wait_for(&[for_retry("book")]);

    for op in [Op::Restart, Op::Move, Op::Pass(3_530)] {
        world.apply(&op);
    }
    assert_eq!(world.claim(MAIN), None);

    world.apply(&Op::Pass(11));
    assert_eq!(world.claim(MAIN), Some(PARENT));
    assert!(world.parent().steps()[0].is_due());
    assert_eq!(world.order(), ["rest"]);
}

#[test]
fn a_wait_for_a_retry_is_over_if_the_step_is_due_or_unknown() {
    let mut world = World::running();
    world.report(retry("soon", 1, 2));
    world.report(retry("late", 1, 20));
    world.apply(&Op::Pass(2));

    let waits = ["soon", "late", "unknown"].map(for_retry);
    assert_eq!(world.wait_for(&waits), (State::Running, vec![0, 2]));
}

#[test]
fn running_a_job_now_ends_its_backoffs_and_no_sleep() {
    let mut world = World::running();
    world.report(retry("book", 1, 3_600));
    world.wait_for(&[for_retry("book"), sleep("rest", 60)]);

    assert_eq!(world.must(&Op::Decide(PARENT, Decision::Run)), State::Queued);
    assert_eq!(world.claim(MAIN), Some(PARENT));
    assert!(world.parent().steps()[0].is_due());
    assert_eq!(world.order(), Vec::<String>::new());
}

#[test]
fn a_step_keeps_its_own_checkpoint_through_a_replay_until_it_is_recorded() {
    let mut world = World::running();
    world.heartbeat(PARENT, of_step("copy"), Some("3"));
    world.report(retry("copy", 1, 60));
    world.work(PARENT, Work::FailForGood);
    world.must(&Op::Decide(PARENT, REPLAY));
    world.claim(MAIN);

    let job = world.parent();
    let copy = &job.steps()[0];
    assert_eq!(job.checkpoint, None);
    assert_eq!((copy.attempts, copy.is_due()), (0, true));
    assert_eq!(&*copy.checkpoint.as_ref().unwrap().0, "3");

    world.must(&add(PARENT, [step("copy")]));
    let late = StepReport {
        checkpoint_of: Some(name("copy")),
        ..announce(&["copy"])
    };
    world.heartbeat(PARENT, late, Some("4"));
    world.report(retry("copy", 2, 60));
    assert_eq!(world.parent().steps(), []);
}

#[test]
fn the_checkpoints_of_steps_have_a_limit() {
    let mut world = World::running();
    let half = "x".repeat(STEP_CHECKPOINT_BYTES_MAX / 2);
    for step in ["a", "b", "b"] {
        assert_eq!(
            world.heartbeat(PARENT, of_step(step), Some(&half)),
            Answer::State(State::Running)
        );
    }
    assert_eq!(world.heartbeat(PARENT, of_step("c"), Some("x")), Answer::Refused);
}

#[test]
fn a_crash_names_the_announced_step() {
    let mut world = World::running();
    world.heartbeat(PARENT, announce(&["charge"]), None);
    world.heartbeat(PARENT, announce(&["ship"]), None);
    world.apply(&Op::Pass(LEASE_SECONDS));

    let error = world.parent().error.unwrap();
    assert_eq!(error.message(), "step ship: The worker stopped responding.");
}

#[test]
fn the_timeout_of_a_step_moves_the_deadline_of_the_attempt() {
    let mut world = World::running();
    world.set_timeout(5);
    let report = StepReport {
        timeout_seconds: Some(20),
        ..announce(&["ship"])
    };
    world.heartbeat(PARENT, report, None);

    world.apply(&Op::Move);
    world.apply(&Op::Pass(19));
    assert_eq!(world.state(PARENT), State::Running);

    world.apply(&Op::Pass(2));
    assert_eq!(world.parent().error_code(), Some("timeout"));
    assert_eq!(world.parent().failed_step(), Some(&name("ship")));
}

#[test]
fn a_path_change_is_reported_once_for_each_pair() {
    let mut world = World::running();
    for added in ["pay", "pay", "bill"] {
        let path_changed = Some(PathChange {
            skipped: name("charge"),
            added: name(added),
        });
        world.report(RunReport {
            path_changed,
            ..RunReport::default()
        });
    }

    assert_eq!(world.events(EventKind::PathChanged), 2);
}

#[test]
fn the_next_run_must_reach_the_step_whose_retry_has_woken_the_job() {
    for (level, expected) in [
        (queue_core::legacy::LEVEL_26, None),
        (queue_core::LEVEL, Some("book")),
    ] {
        let mut world = World::running_at_level(level);
        world.report(retry("book", 1, 60));
        world.wait_for(&[for_retry("book")]);
        world.apply(&Op::Pass(60));
        assert_eq!(world.see(PARENT).unwrap().woken_by.as_deref(), expected);
    }
}
