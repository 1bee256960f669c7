//! The cancel of a job whose handler cleans up, and the extra delivery for interrupted steps.

use job_core::limits::CRASHES_MAX;
use job_core::{EventKind, State};
use queue_core::RunReport;

use super::{announce, cancelled_command, for_retry, report_command, retry, with_cleanup};
use crate::workflows::continuations::{follow_up, next_round};
use crate::workflows::ops::{Answer, Decision, LEASE_SECONDS, MAIN, OTHER, Op, Work};
use crate::workflows::records::failed;
use crate::workflows::script::{CANCEL, FOREVER, PARENT, REPLAY, add};
use crate::workflows::wait_sets::sleep;
use crate::workflows::world::World;

impl World {
    /// Returns a world in which [`PARENT`] is running, with a handler that cleans up.
    pub(super) fn cleaning_up() -> Self {
        let mut world = Self::running();
        world.heartbeat(PARENT, with_cleanup(), None);
        world
    }

    /// Returns a world in which [`PARENT`] was cancelled during the sleep `rest`, and has been claimed again.
    fn cancelled_in_sleep() -> Self {
        let mut world = Self::cleaning_up();
        world.wait_for(&[sleep("rest", FOREVER)]);
        assert_eq!(world.must(&Op::Decide(PARENT, CANCEL)), State::Queued);
        assert_eq!(world.claim(MAIN), Some(PARENT));
        world
    }

    /// Lets the worker crash in the step `ship`.
    fn crash_in_step(&mut self) {
        self.heartbeat(PARENT, announce(&["ship"]), None);
        self.apply(&Op::Pass(LEASE_SECONDS));
    }
}

#[test]
fn a_cancelling_job_is_suspended_only_after_its_interruption() {
    let mut world = World::cancelled_in_sleep();
    assert!(world.parent().is_cancelling());
    assert!(!world.parent().is_cancel_requested);
    assert_eq!(
        world.wait_for(&[sleep("rest", FOREVER)]),
        (State::Running, vec![])
    );

    world.interrupt("rest");
    assert_eq!(world.parent().waits(), []);
    assert_eq!(world.wait_for(&[sleep("grace", 60)]).0, State::Waiting);

    assert_eq!(world.must(&Op::Decide(PARENT, CANCEL)), State::Waiting);
    assert_eq!(world.events(EventKind::CancelRequested), 1);
}

#[test]
fn a_worker_that_has_seen_the_cancel_can_wait_for_a_retry() {
    let mut world = World::cancelled_in_sleep();
    world.report(retry("refund", 1, 60));

    let wait = Work::WaitAny {
        waits: vec![for_retry("refund")],
        stays: false,
        seen: 0,
    };
    let report = RunReport {
        has_seen_cancel: true,
        ..RunReport::default()
    };
    world.checked(&report_command(PARENT, world.lease(PARENT), &wait, report));
    assert_eq!(world.state(PARENT), State::Waiting);
}

#[test]
fn a_success_ends_a_cancelling_job_as_cancelled_without_follow_ups() {
    for next in [follow_up((OTHER, 1), 0), next_round(PARENT, 1, &[])] {
        let mut world = World::cancelled_in_sleep();
        world.interrupt("rest");

        let success = world.success(PARENT, [next]);
        for _repeat in 0..2 {
            assert_eq!(world.checked(&success), Answer::State(State::Cancelled));
        }
        assert_eq!(world.listed(), [(PARENT, State::Cancelled)]);
    }
}

#[test]
fn a_failed_cleanup_is_quarantined_and_a_replay_continues_it() {
    let mut world = World::cancelled_in_sleep();
    world.interrupt("rest");
    world.must(&add(PARENT, [failed("refund")]));
    assert_eq!(world.work(PARENT, Work::FailForGood), State::Quarantined);

    world.must(&Op::Decide(PARENT, REPLAY));
    assert_eq!(world.order(), ["rest"]);

    world.claim(MAIN);
    let cancelled = cancelled_command(PARENT, world.lease(PARENT));
    assert_eq!(world.checked(&cancelled), Answer::State(State::Cancelled));
}

#[test]
fn a_forced_cancel_ends_a_cleanup_and_its_children() {
    let mut world = World::cancelled_in_sleep();
    world.interrupt("rest");
    world.add_children(PARENT, OTHER, 1..2);

    world.must(&Op::Decide(PARENT, Decision::Cancel { is_forced: true }));
    world.settle();
    assert_eq!(world.count(State::Cancelled), 2);
}

#[test]
fn a_request_to_stop_becomes_a_cleanup_when_the_handler_declares_one() {
    let mut world = World::running();
    world.must(&Op::Decide(PARENT, CANCEL));
    world.heartbeat(PARENT, with_cleanup(), None);

    assert!(world.parent().is_cancelling());
    assert!(!world.parent().is_cancel_requested);
}

#[test]
fn the_last_crash_in_a_step_is_followed_by_one_more_delivery() {
    for (records, expected) in [(true, State::Queued), (false, State::Quarantined)] {
        let mut world = World::cleaning_up();
        for _ in 0..CRASHES_MAX {
            world.crash_in_step();
            assert_eq!(world.claim(MAIN), Some(PARENT));
        }
        assert!(world.parent().steps()[0].is_interrupted);

        if records {
            world.must(&add(PARENT, [failed("ship")]));
        }
        world.crash_in_step();
        assert_eq!(world.state(PARENT), expected);
    }
}

#[test]
fn the_last_timeout_in_a_step_is_delivered_again_only_with_a_cleanup() {
    for (mut world, expected) in [(World::cleaning_up(), Some(PARENT)), (World::running(), None)] {
        world.work(PARENT, Work::Retry(0));
        world.claim(MAIN);
        world.set_timeout(5);
        world.crash_in_step();

        assert_eq!(world.parent().error_code(), Some("timeout"));
        assert_eq!(world.claim(MAIN), expected);
    }
}

#[test]
fn a_job_that_is_cancelled_in_quarantine_is_replayed_to_clean_up() {
    for (level, state) in [
        (queue_core::legacy::LEVEL_26, State::Quarantined),
        (queue_core::LEVEL, State::Queued),
    ] {
        let mut world = World::running_at_level(level);
        world.heartbeat(PARENT, with_cleanup(), None);
        world.work(PARENT, Work::FailForGood);
        assert_eq!(world.must(&Op::Decide(PARENT, CANCEL)), state);
        world.apply(&Op::Restart);

        world.apply(&Op::Decide(PARENT, REPLAY));
        assert_eq!(world.claim(MAIN), Some(PARENT));
        assert!(world.parent().is_stopping_work());
    }
}

#[test]
fn a_cancel_between_two_rounds_reaches_the_next_round() {
    for is_before_success in [true, false] {
        let mut world = World::cleaning_up();
        if is_before_success {
            world.must(&Op::Decide(PARENT, CANCEL));
        }
        world.continue_with(PARENT, next_round(PARENT, 1, &[]));
        assert_eq!(world.must(&Op::Decide(PARENT, CANCEL)), State::Queued);

        assert_eq!(world.claim(MAIN), Some(PARENT));
        assert!(world.parent().is_stopping_work());
        world.interrupt("rest");
        assert_eq!(world.work(PARENT, Work::Succeed(None)), State::Cancelled);
    }
}
