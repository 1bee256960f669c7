//! The marks of steps, and the cancel of a job with marks.

use job_core::limits::{CRASHES_MAX, OTHER_PARTS_MAX};
use job_core::{ReplayPlan, State, WaitFor};
use queue_core::{Command, JobCall, JobChange, Outcome, RunReport, WorkflowError};

use super::{
    announce, cancelled_command, for_cancelled_children, for_retry, marks, name, report_command, retry,
};
use crate::queue_restores::Backup;
use crate::workflows::continuations::{follow_up, next_round};
use crate::workflows::ops::{Answer, Decision, LEASE_SECONDS, MAIN, Name, NewWait, OTHER, Op, THIRD, Work};
use crate::workflows::records::failed;
use crate::workflows::run::leaves_nothing;
use crate::workflows::script::{CANCEL, FOREVER, PARENT, REPLAY, add, signal, step};
use crate::workflows::wait_sets::sleep;
use crate::workflows::world::World;

const CHILD: Name = (OTHER, 1);
const FRESH: Decision = Decision::Replay {
    payload: None,
    is_fresh: true,
};

impl World {
    /// Returns a world in which [`PARENT`] is running, and has recorded the marked step `charge`.
    pub(super) fn charged() -> Self {
        let mut world = Self::running();
        world.charge(PARENT);
        world
    }

    fn charge(&mut self, job: Name) {
        assert_eq!(self.mark(job, &["charge"]), [0]);
        self.must(&add(job, [step("charge")]));
    }

    /// Reports marks, and returns the positions of those that the job has.
    pub(super) fn mark(&mut self, job: Name, steps: &[&str]) -> Vec<u32> {
        let command = report_command(job, self.lease(job), &Work::Add(Vec::new()), marks(steps));
        let Ok(Outcome::Workflow(answer)) = self.host.ask(&command) else {
            panic!("the call was rejected")
        };
        self.host.check();
        answer.over
    }

    /// Reports that the handler was left because of the cancel, and returns the job's state.
    fn leave(&mut self, job: Name) -> State {
        self.checked(&cancelled_command(job, self.lease(job)));
        self.state(job)
    }

    fn refund(&mut self, job: Name) -> State {
        self.must(&add(job, [step("rollback:cancel"), step("undo:charge")]));
        self.leave(job)
    }

    /// Makes [`PARENT`] wait with the knowledge of its cancel, and returns its state.
    fn wait_cancelled(&mut self, wait: NewWait) -> State {
        let wait = Work::WaitAny {
            waits: vec![wait],
            stays: false,
            seen: 0,
        };
        let report = RunReport {
            has_seen_cancel: true,
            ..RunReport::default()
        };
        self.checked(&report_command(PARENT, self.lease(PARENT), &wait, report));
        self.state(PARENT)
    }

    fn cancel(&mut self, job: Name) -> State {
        let state = self.must(&Op::Decide(job, CANCEL));
        self.host.check();
        state
    }
}

#[test]
fn a_cancel_wakes_a_job_with_a_mark_and_ends_it_after_the_undo() {
    let mut world = World::charged();
    world.wait_for(&[sleep("rest", FOREVER)]);
    assert_eq!(world.cancel(PARENT), State::Queued);
    world.apply(&Op::Restart);
    world.apply(&Op::Move);

    assert_eq!(world.claim(MAIN), Some(PARENT));
    assert_eq!(world.parent().marks(), [name("charge")]);
    assert_eq!(world.refund(PARENT), State::Cancelled);
    assert_eq!(world.parent().marks(), []);
    leaves_nothing(&mut world);
}

#[test]
fn a_cancel_needs_no_worker_once_the_marks_are_gone() {
    let mut permanent = marks(&[]);
    permanent.undos.permanent_failures.push(name("book"));

    let mut world = World::charged();
    world.mark(PARENT, &["book"]);
    let failure = Work::Add(vec![failed("book")]);
    world.checked(&report_command(PARENT, world.lease(PARENT), &failure, permanent));
    world.must(&add(PARENT, [step("rollback:0"), step("undo:charge")]));
    assert_eq!(
        world.mark(PARENT, &["charge"]),
        [0; 0],
        "an undone step is marked again"
    );

    world.wait_for(&[sleep("rest", FOREVER)]);
    assert_eq!(world.cancel(PARENT), State::Cancelled);
}

#[test]
fn a_cancelled_job_marks_only_steps_that_have_begun() {
    for mut world in [World::running(), World::charged(), World::cleaning_up()] {
        world.must(&add(PARENT, [step("reserve")]));
        world.report(retry("book", 1, 60));
        world.cancel(PARENT);

        assert_eq!(world.mark(PARENT, &["new", "reserve", "book"]), [1, 2]);
        assert!(world.parent().is_undoing_cancel() && !world.parent().is_cancel_requested);
    }
}

#[test]
fn a_due_undo_that_the_worker_does_not_run_quarantines_the_job() {
    let mut world = World::charged();
    world.cancel(PARENT);
    assert_eq!(world.leave(PARENT), State::Queued, "the worker was not told");

    world.claim(MAIN);
    assert_eq!(world.leave(PARENT), State::Quarantined);
    assert_eq!(world.parent().error_code(), Some("undo_missing"));
    assert_eq!(world.cancel(PARENT), State::Quarantined);

    world.must(&Op::Decide(PARENT, REPLAY));
    world.claim(MAIN);
    assert_eq!(world.refund(PARENT), State::Cancelled);
}

#[test]
fn a_cancelled_job_succeeds_only_before_its_undos_begin() {
    for (records, expected) in [
        (vec![step("ship")], State::Succeeded),
        (vec![step("rollback:cancel")], State::Quarantined),
        (
            vec![step("rollback:cancel"), step("undo:charge")],
            State::Cancelled,
        ),
    ] {
        let mut world = World::charged();
        world.cancel(PARENT);
        world.must(&add(PARENT, records));
        assert_eq!(world.work(PARENT, Work::Succeed(Some(1))), expected);
    }
}

#[test]
fn a_cancelled_workflow_submits_no_follow_up_and_does_not_continue() {
    for next in [follow_up(CHILD, 0), next_round(PARENT, 1, &[])] {
        for (mut world, expected) in [
            (World::charged(), State::Queued),
            (World::running(), State::Cancelled),
        ] {
            world.must(&add(PARENT, [step("ship")]));
            world.cancel(PARENT);

            let success = world.success(PARENT, [next.clone()]);
            for _repeat in 0..2 {
                assert_eq!(world.checked(&success), Answer::State(expected));
            }
            assert_eq!(world.listed(), [(PARENT, expected)]);
        }
    }
}

#[test]
fn a_failure_does_not_delay_the_undos_whether_it_comes_before_or_after_the_cancel() {
    for failure in [Work::FailForGood, Work::Retry(3_600)] {
        for is_cancel_first in [false, true] {
            let mut world = World::charged();
            world.must(&add(PARENT, [failed("ship")]));
            if is_cancel_first {
                world.cancel(PARENT);
            }
            world.work(PARENT, failure.clone());
            world.cancel(PARENT);

            assert_eq!(world.claim(MAIN), Some(PARENT), "{failure:?}");
            assert_eq!(world.order()[..2], ["charge", "ship"]);
            assert_eq!(world.refund(PARENT), State::Cancelled);
        }
    }
}

#[test]
fn a_job_that_is_cancelled_in_quarantine_cannot_succeed() {
    let mut world = World::charged();
    world.work(PARENT, Work::FailForGood);
    world.cancel(PARENT);

    world.claim(MAIN);
    assert_eq!(world.order(), ["charge", "rollback:cancel"]);
    assert_eq!(world.work(PARENT, Work::Succeed(None)), State::Quarantined);
}

#[test]
fn a_marked_step_that_keeps_crashing_is_undone_instead_of_repeated() {
    for is_cancel_first in [false, true] {
        let mut world = World::running();
        world.mark(PARENT, &["charge"]);
        if is_cancel_first {
            world.cancel(PARENT);
        }
        for _ in 0..CRASHES_MAX {
            world.claim(MAIN);
            world.heartbeat(PARENT, announce(&["charge", "mail"]), None);
            world.apply(&Op::Pass(LEASE_SECONDS));
        }
        assert_eq!(world.state(PARENT) == State::Quarantined, !is_cancel_first);
        world.cancel(PARENT);

        assert_eq!(world.claim(MAIN), Some(PARENT));
        let is_interrupted = |step| {
            world
                .parent()
                .step(&name(step))
                .is_some_and(|step| step.is_interrupted)
        };
        assert_eq!(["charge", "mail"].map(is_interrupted), [true, false]);
    }
}

#[test]
fn an_undo_that_keeps_crashing_quarantines_the_job() {
    let mut world = World::charged();
    world.cancel(PARENT);
    world.must(&add(PARENT, [step("rollback:cancel")]));
    for _ in 0..CRASHES_MAX {
        world.claim(MAIN);
        world.heartbeat(PARENT, announce(&["undo:charge"]), None);
        world.apply(&Op::Pass(LEASE_SECONDS));
    }
    assert_eq!(world.state(PARENT), State::Quarantined);
}

#[test]
fn no_wait_of_the_handler_ends_after_the_cancel() {
    let mut world = World::charged();
    world.cancel(PARENT);

    assert_eq!(
        world.apply(&signal("go", 1)),
        Answer::Workflow(WorkflowError::Ended)
    );
    assert_eq!(
        world.send("cart", 1, None),
        Answer::Workflow(WorkflowError::Ended)
    );
    assert_eq!(world.wait_cancelled(sleep("rest", 0)), State::Running);
    assert_eq!(world.order(), ["charge"]);

    world.report(retry("undo:charge", 1, 60));
    assert_eq!(world.wait_cancelled(for_retry("undo:charge")), State::Waiting);
}

#[test]
fn a_cancel_reaches_quarantined_children_and_a_discard_does_not() {
    for (decision, expected) in [
        (CANCEL, State::Cancelled),
        (Decision::Discard, State::Quarantined),
    ] {
        let mut world = World::gathering(OTHER, 2);
        world.finish_next(OTHER, Work::FailForGood);
        world.must(&Op::Decide(PARENT, decision));
        world.settle();
        assert_eq!(world.state(CHILD), expected);
    }
}

#[test]
fn a_rollback_cancels_the_children_of_its_round_and_waits_for_those_that_run() {
    let mut world = World::running();
    world.add_children(PARENT, THIRD, 9..10);
    world.continue_with(PARENT, next_round(PARENT, 1, &[]));
    world.claim(MAIN);
    world.add_children(PARENT, OTHER, 1..4);
    world.finish_next(OTHER, Work::FailForGood);
    let running = world.claim(OTHER).unwrap();

    assert_eq!(world.wait_for(&[for_cancelled_children()]).0, State::Waiting);
    assert_eq!(world.count(State::Cancelled), 2);
    assert_eq!(world.state((THIRD, 9)), State::Queued);

    world.work(running, Work::Succeed(None));
    assert_eq!(world.claim(MAIN), Some(PARENT));
    assert_eq!(
        world.wait_for(&[for_cancelled_children()]),
        (State::Running, vec![0])
    );
    assert_eq!(world.see(PARENT).unwrap().woken_by, None);
}

#[test]
fn a_parent_waits_for_the_failed_undo_of_a_job_below_a_child_that_has_ended() {
    let mut world = World::charged();
    world.add_children(PARENT, OTHER, 1..2);
    world.claim(OTHER);
    world.add_children(CHILD, THIRD, 2..3);
    world.gather(CHILD);
    let grandchild = world.claim(THIRD).unwrap();
    world.charge(grandchild);
    world.work(grandchild, Work::Wait(WaitFor::Time, "rest".to_owned(), FOREVER));

    world.cancel(PARENT);
    assert_eq!(world.wait_cancelled(for_cancelled_children()), State::Waiting);
    world.settle();
    assert_eq!(world.state(CHILD), State::Cancelled);
    world.finish_next(THIRD, Work::FailForGood);
    world.apply(&Op::Restart);
    assert_eq!(world.claim(MAIN), None);

    let queue = world.queue(THIRD).unwrap();
    let plan = Some(Box::new(ReplayPlan::default()));
    world.ask(&Command::ReplayJobs { queue, plan });
    world.settle();
    assert_eq!(world.claim(THIRD), Some(grandchild));
    world.refund(grandchild);
    world.settle();
    assert_eq!(world.claim(MAIN), Some(PARENT));
}

#[test]
fn a_restored_child_that_a_rollback_has_cancelled_runs_its_undos() {
    let mut world = World::running();
    world.add_children(PARENT, OTHER, 1..2);
    world.claim(OTHER);
    world.charge(CHILD);
    let backup = Backup::of(&world.host);

    world.wait_for(&[for_cancelled_children()]);
    world.purge(OTHER);
    world.restore(&backup, &[OTHER]);
    assert!(world.job(CHILD).unwrap().is_undoing_cancel());
}

#[test]
fn a_replay_cannot_drop_the_parts_while_an_undo_is_due() {
    let mut world = World::charged();
    world.work(PARENT, Work::FailForGood);

    for (payload, is_fresh) in [(None, true), (Some(0), true), (Some(1), false)] {
        world.refuses(
            &Op::Decide(PARENT, Decision::Replay { payload, is_fresh }),
            Answer::Refused,
        );
    }
    assert_eq!(world.must(&Op::Decide(PARENT, REPLAY)), State::Queued);
}

#[test]
fn a_job_starts_over_with_new_keys_only_after_an_undo() {
    let mut world = World::running();
    let mut digests = vec![world.parent().key_digest()];
    for is_undone in [false, true, true] {
        if is_undone {
            world.charge(PARENT);
            world.must(&add(PARENT, [step("rollback:0"), step("undo:charge")]));
        }
        world.work(PARENT, Work::FailForGood);
        world.must(&Op::Decide(PARENT, FRESH));
        world.claim(MAIN);

        let digest = world.parent().key_digest();
        assert_eq!(digests.contains(&digest), !is_undone);
        digests.push(digest);
    }
}

#[test]
fn a_parent_starts_over_only_after_the_undos_of_its_children_and_with_new_keys() {
    let mut world = World::running();
    let before = world.parent().key_digest();
    world.add_children(PARENT, OTHER, 1..2);
    world.claim(OTHER);
    world.charge(CHILD);
    for job in [CHILD, PARENT] {
        world.work(job, Work::FailForGood);
    }
    world.refuses(&Op::Decide(PARENT, FRESH), Answer::Refused);

    world.cancel(CHILD);
    world.claim(OTHER);
    world.refund(CHILD);
    world.must(&Op::Decide(PARENT, FRESH));
    assert_ne!(world.parent().key_digest(), before);
}

#[test]
fn a_job_that_has_ended_after_an_undo_can_only_start_over() {
    let mut world = World::charged();
    let before = world.parent().key_digest();
    world.cancel(PARENT);
    world.refund(PARENT);

    let replay = |is_fresh| {
        Op::Decide(
            PARENT,
            Decision::Replay {
                payload: Some(0),
                is_fresh,
            },
        )
    };
    world.refuses(&replay(false), Answer::Refused);
    assert_eq!(world.apply(&replay(true)), Answer::Done);
    assert_ne!(world.parent().key_digest(), before);
    assert!(!world.parent().is_cancelling());
}

#[test]
fn force_and_discard_skip_the_undos_and_keep_their_names() {
    for decision in [Decision::Cancel { is_forced: true }, Decision::Discard] {
        let mut world = World::charged();
        assert!(world.must(&Op::Decide(PARENT, decision)).has_ended());
        assert_eq!(world.parent().marks(), [name("charge")]);
        assert!(!world.parent().has_due_undos());
    }
}

#[test]
fn a_job_at_its_limit_of_parts_can_finish_its_marked_steps_and_undo_them() {
    let mut world = World::running();
    world.add_all(PARENT, (1..OTHER_PARTS_MAX).map(step));
    assert_eq!(world.mark(PARENT, &["charge"]), [0]);
    assert_eq!(
        world.report(marks(&["book"])),
        Answer::Workflow(WorkflowError::TooManyParts)
    );

    world.must(&add(PARENT, [step("mail")]));
    world.must(&add(PARENT, [step("charge")]));
    world.refuses(
        &add(PARENT, [step("undo:mail")]),
        Answer::Workflow(WorkflowError::TooManyParts),
    );
    world.cancel(PARENT);
    assert_eq!(world.refund(PARENT), State::Cancelled);
}

#[test]
fn only_a_replay_that_accepts_the_path_lets_the_next_run_depart_from_it() {
    let id = World::running().parent().spec.id;
    let queue = World::running().queue(MAIN).unwrap();
    let single = |step| Command::Job {
        queue,
        call: Box::new(JobCall { id: id.clone(), step }),
    };
    let bulk = |accepts_path| Command::ReplayJobs {
        queue,
        plan: Some(Box::new(ReplayPlan {
            accepts_path,
            ..ReplayPlan::default()
        })),
    };
    let accepting = JobChange::ReplayAcceptingPath {
        stamp: None,
        is_if_wanted: true,
    };

    for (level, replay, expected) in [
        (queue_core::legacy::LEVEL_26, single(JobChange::Replay), true),
        (queue_core::LEVEL, single(JobChange::Replay), false),
        (queue_core::LEVEL, single(accepting), true),
        (queue_core::LEVEL, bulk(false), false),
        (queue_core::LEVEL, bulk(true), true),
    ] {
        let mut world = World::running_at_level(level);
        world.must(&add(PARENT, [step("charge")]));
        world.checked(&super::failure_command(PARENT, world.lease(PARENT), "diverged"));
        world.ask(&replay);
        world.apply(&Op::Restart);
        world.settle();

        assert_eq!(world.claim(MAIN), Some(PARENT));
        assert_eq!(
            world.parent().workflow().unwrap().run.accepts_divergence,
            expected,
            "{replay:?}"
        );
    }
}
