//! Workflows after the failure of a worker, a child, a queue or the parent.

use job_core::limits::{CHORES_MAX, REMEMBERED_SECONDS};
use job_core::{PartSearch, PartState, PartType, State, WaitFor};
use queue_core::{Command, QueueError, Quota, Quotas, WorkflowError};

use super::ops::{Answer, DEAD, Decision, LEASE_SECONDS, MAIN, OTHER, Op, THIRD, Work};
use super::run::leaves_nothing;
use super::script::{CANCEL, PARENT, REPLAY, add, child, signal, step, wait};
use super::world::World;
use crate::host::account;

const SUCCEEDED: PartState = PartState::Job(State::Succeeded);

#[test]
fn the_next_delivery_adds_the_rest_of_the_children() {
    let mut world = World::running();
    world.add_children(PARENT, OTHER, 1..151);
    for _ in 0..150 {
        world.finish_next(OTHER, Work::Succeed(None));
    }
    assert_eq!(world.state(PARENT), State::Running);

    world.apply(&Op::Pass(LEASE_SECONDS));
    assert_eq!(world.claim(MAIN), Some(PARENT));
    let stale = Op::Work(PARENT, 1, Work::Add(vec![child((OTHER, 151))]));
    assert_eq!(world.apply(&stale), Answer::Workflow(WorkflowError::LeaseLost));

    assert_eq!(world.add_children(PARENT, OTHER, 1..301), 150);
    assert_eq!(world.gather(PARENT), State::Waiting);

    for _ in 0..150 {
        assert_eq!(world.claim(MAIN), None);
        world.finish_next(OTHER, Work::Succeed(None));
    }

    assert_eq!(world.claim(MAIN), Some(PARENT));
    assert_eq!(world.part_states(PARENT), [SUCCEEDED; 300]);
}

#[test]
fn a_wait_for_no_open_child_is_over_at_once() {
    let mut world = World::running();
    assert_eq!(world.gather(PARENT), State::Running);
    world.add_children(PARENT, OTHER, 1..2);
    world.finish_next(OTHER, Work::Succeed(None));
    assert_eq!(world.gather(PARENT), State::Running);
    assert_eq!(world.work(PARENT, Work::Succeed(None)), State::Succeeded);
}

#[test]
fn a_failed_child_wakes_its_parent_and_a_replay_opens_it_again() {
    let child = (OTHER, 1);
    for (op, state) in [
        (Op::Work(child, 0, Work::FailForGood), State::Quarantined),
        (
            Op::Decide(child, Decision::Cancel { is_forced: true }),
            State::Cancelled,
        ),
        (Op::Decide(child, Decision::Discard), State::Discarded),
    ] {
        let mut world = World::gathering(OTHER, 1);
        world.claim(OTHER);

        world.must(&op);
        assert_eq!(world.part_states(PARENT), [PartState::Job(state)]);
        let error = world
            .parts(PARENT, &PartSearch::default(), 1)
            .unwrap()
            .remove(0)
            .error;
        assert_eq!(error, world.job(child).unwrap().error);
        assert_eq!(world.claim(MAIN), Some(PARENT));

        let payload = Some(9);
        let is_fresh = false;
        assert_eq!(
            world.apply(&Op::Decide(child, Decision::Replay { payload, is_fresh })),
            Answer::Done
        );
        assert_eq!(
            world.add_children(PARENT, OTHER, 1..2),
            0,
            "it matches its first payload"
        );
        assert_eq!(world.gather(PARENT), State::Waiting);

        world.finish_next(OTHER, Work::Succeed(Some(7)));
        assert_eq!(world.see(PARENT).unwrap().parts[0].output, Some(7));
        assert_eq!(world.state(PARENT), State::Queued);
    }
}

#[test]
fn an_unfinished_child_of_a_purged_or_deleted_queue_is_lost_and_not_added_again() {
    for (op, next) in [Op::Purge(OTHER), Op::Delete(OTHER)]
        .into_iter()
        .flat_map(|op| [Op::Pass(0), Op::Restart, Op::Move].map(|next| (op.clone(), next)))
    {
        let mut world = World::gathering(OTHER, 2);
        world.finish_next(OTHER, Work::FailForGood);

        world.apply(&op);
        assert_eq!(
            world.part_states(PARENT),
            [PartState::Lost; 2],
            "before the sweep"
        );

        world.apply(&next);
        world.settle();
        assert_eq!(world.claim(MAIN), Some(PARENT), "{op:?}, {next:?}");
        assert_eq!(world.add_children(PARENT, OTHER, 1..3), 0);
        assert_eq!(world.part_states(PARENT), [PartState::Lost; 2]);
        assert_eq!((world.listed().len(), world.used_slots()), (1, 1));

        leaves_nothing(&mut world);
    }
}

#[test]
fn a_part_whose_output_is_lost_reports_the_loss_and_is_not_recorded_again() {
    let mut world = World::running();
    let parts = add(PARENT, [step("s"), child((OTHER, 1))]);
    world.must(&parts);
    world.must(&signal("s", 1));
    world.finish_next(OTHER, Work::Succeed(Some(7)));

    for (kind, name) in [
        (PartType::Step, "s"),
        (PartType::Child, "c.1"),
        (PartType::Signal, "s"),
    ] {
        world.apply(&Op::Lose(PARENT, Some((kind, name.to_owned()))));
    }

    world.must(&parts);
    world.must(&signal("s", 1));
    world.apply(&Op::Restart);

    assert_eq!(world.part_states(PARENT), [PartState::Lost; 3]);
    let totals = world.see(PARENT).unwrap().totals;
    assert_eq!(
        totals.children[State::Discarded as usize],
        1,
        "a lost child counts as discarded"
    );
    assert_eq!(world.used_slots(), 1);
}

#[test]
fn a_gather_times_out_for_good_and_its_children_go_on() {
    let mut world = World::running();
    world.add_children(PARENT, OTHER, 1..2);
    world.must(&wait(WaitFor::Children, "c", 5));
    world.apply(&Op::Pass(5));
    let queued = PartState::Job(State::Queued);
    assert_eq!(world.part_states(PARENT), [queued, PartState::TimedOut]);
    world.finish_next(OTHER, Work::Succeed(None));
    world.claim(MAIN);
    let Answer::Parts(State::Running, parts) = world.apply(&wait(WaitFor::Children, "c", 5)) else {
        panic!("it waits again")
    };
    assert_eq!(parts[0].0.state, PartState::TimedOut);
}

#[test]
fn the_open_descendants_of_a_parent_that_is_given_up_are_cancelled() {
    for op in [
        Op::Decide(PARENT, CANCEL),
        Op::Decide(PARENT, Decision::Discard),
        Op::Purge(MAIN),
        Op::Delete(MAIN),
    ] {
        let mut world = World::gathering(OTHER, 4);
        world.finish_next(OTHER, Work::Succeed(None));
        world.finish_next(OTHER, Work::FailForGood);

        for (child, grandchildren) in [((OTHER, 3), 5..6), ((OTHER, 4), 6..7)] {
            assert_eq!(world.claim(OTHER), Some(child));
            world.add_children(child, THIRD, grandchildren);
        }
        world.gather((OTHER, 3));

        world.apply(&op);
        world.settle();
        let states = [(OTHER, 1), (OTHER, 2), (OTHER, 3), (THIRD, 5)].map(|name| world.state(name));
        let is_cancel = op == Op::Decide(PARENT, CANCEL);
        assert_eq!(
            states,
            [
                State::Succeeded,
                if is_cancel {
                    State::Cancelled
                } else {
                    State::Quarantined
                },
                State::Cancelled,
                State::Cancelled
            ],
            "{op:?}"
        );

        // A running child is asked to stop. When the child stops, the grandchildren are cancelled too.
        assert!(world.see((OTHER, 4)).unwrap().is_cancel_requested);
        assert_eq!(world.gather((OTHER, 4)), State::Cancelled);
        world.settle();
        assert_eq!(world.state((THIRD, 6)), State::Cancelled);

        leaves_nothing(&mut world);
    }
}

#[test]
fn children_go_on_after_success_or_quarantine_until_the_quarantine_is_purged() {
    for (work, after_purge) in [
        (Work::Succeed(None), State::Queued),
        (Work::FailForGood, State::Cancelled),
    ] {
        let mut world = World::running();
        world.add_children(PARENT, OTHER, 1..2);
        world.work(PARENT, work);

        world.apply(&Op::Forget(0));
        world.settle();
        assert_eq!(world.part_states(PARENT), [PartState::Job(State::Queued)]);

        world.apply(&Op::Purge(DEAD));
        world.settle();
        assert_eq!(world.state((OTHER, 1)), after_purge);
    }
}

#[test]
fn one_command_cancels_or_frees_at_most_256_parts() {
    let mut world = World::running();
    world.add_all(PARENT, (0..600).map(step));
    world.add_children(PARENT, OTHER, 1..601);
    world.must(&Op::Decide(PARENT, Decision::Discard));

    for cancelled in [256, 512, 600] {
        assert!(world.partition().has_garbage());
        world.ask(&Command::Tick);
        assert_eq!(world.count(State::Cancelled), cancelled);
        world.apply(&Op::Restart);
    }

    world.apply(&Op::Forget(0));
    let left = |world: &World| world.listed().len() + world.used_slots();
    let mut before = left(&world);
    assert_eq!(before, 600, "the results of the steps");

    while world.partition().has_garbage() {
        world.ask(&Command::Tick);
        assert!(before - left(&world) <= CHORES_MAX as usize);
        before = left(&world);
    }

    assert!(world.partition().ledger().is_empty());
}

#[test]
fn a_replay_keeps_the_parts_unless_it_is_fresh_or_has_another_payload() {
    for (payload, is_fresh, keeps) in [
        (None, false, true),
        (Some(0), false, true),
        (None, true, false),
        (Some(0), true, false),
        (Some(1), false, false),
    ] {
        let mut world = World::running();
        world.must(&add(PARENT, [step("s"), child((OTHER, 1))]));
        world.must(&signal("s", 1));
        world.work(PARENT, Work::FailForGood);

        world.apply(&Op::Decide(PARENT, Decision::Replay { payload, is_fresh }));
        assert_eq!(world.claim(MAIN), Some(PARENT));
        world.settle();

        let expected = if keeps {
            (3, State::Queued, 4)
        } else {
            (0, State::Cancelled, 1)
        };
        let seen = (
            world.part_states(PARENT).len(),
            world.state((OTHER, 1)),
            world.used_slots(),
        );
        assert_eq!(seen, expected, "{payload:?}, {is_fresh}");
        assert_eq!(
            world.add_all(PARENT, [step("s")].into_iter()),
            usize::from(!keeps)
        );
    }
}

#[test]
fn a_quota_rejects_new_children_and_signals_but_allows_repeats_and_wake_ups() {
    let mut world = World::running();
    world.set_quotas(Quotas {
        messages_max: Some(3),
        ..Quotas::default()
    });
    let too_many = add(
        PARENT,
        [step("s"), child((OTHER, 1)), child((OTHER, 2)), child((OTHER, 3))],
    );
    world.refuses(
        &too_many,
        Answer::Error(QueueError::QuotaExceeded(Quota::Messages)),
    );

    world.add_children(PARENT, OTHER, 1..3);
    world.must(&signal("first", 1));

    world.set_quotas(Quotas {
        bytes_max: Some(1),
        ..Quotas::default()
    });
    for op in [add(PARENT, [child((OTHER, 3))]), signal("second", 1)] {
        world.refuses(&op, Answer::Error(QueueError::QuotaExceeded(Quota::Bytes)));
    }

    assert_eq!(world.add_children(PARENT, OTHER, 1..3), 0);
    world.must(&signal("first", 1));

    world.must(&wait(WaitFor::Time, "rest", 1));
    world.apply(&Op::Pass(1));
    world.claim(MAIN);
    world.gather(PARENT);
    (0..2).for_each(|_| _ = world.finish_next(OTHER, Work::Succeed(None)));
    assert_eq!(world.claim(MAIN), Some(PARENT));
}

#[test]
fn parts_stay_for_as_long_as_their_job_is_remembered() {
    let mut world = World::running();
    world.must(&add(PARENT, [step("s"), child((OTHER, 1))]));
    world.finish_next(OTHER, Work::Succeed(Some(7)));
    world.work(PARENT, Work::FailForGood);

    world.apply(&Op::Pass(2 * REMEMBERED_SECONDS));
    world.apply(&Op::Forget(0));
    world.apply(&Op::Move);

    world.must(&Op::Decide(PARENT, REPLAY));
    world.finish_next(MAIN, Work::Succeed(None));
    world.apply(&Op::Pass(REMEMBERED_SECONDS - 60));
    assert_eq!(world.part_states(PARENT), [SUCCEEDED; 2]);

    world.apply(&Op::Pass(120));
    assert!(world.partition().ledger().is_empty());
    assert_eq!(
        world.partition().held(account(1)),
        World::new().partition().held(account(1))
    );
}

#[test]
fn a_child_that_is_replayed_while_its_parent_is_being_forgotten_runs() {
    let mut world = World::running();
    world.add_all(PARENT, (0..900).map(step));
    world.add_children(PARENT, OTHER, 1..2);
    world.finish_next(OTHER, Work::FailForGood);
    world.work(PARENT, Work::Succeed(None));
    world.apply(&Op::Forget(0));
    world.must(&Op::Decide((OTHER, 1), REPLAY));
    assert!(world.partition().has_garbage(), "the steps are not all freed yet");
    world.settle();
    assert_eq!(world.state((OTHER, 1)), State::Queued);
}
