//! Bulk replays skip children that the parent no longer needs.

use job_core::{Replay, ReplayPlan, ReplayStatus, State, WaitFor};
use queue_core::{Command, JobCall, JobChange, TaskId, TaskStatus, legacy};

use super::ops::{Answer, DEAD, Decision, MAIN, Name, OTHER, Op, THIRD, Work};
use super::script::{FOREVER, PARENT, REPLAY, add, step, wait};
use super::world::World;

const CHILD: Name = (OTHER, 1);

/// Returns a world in which [`CHILD`] is quarantined, and the parent is running again.
fn after_a_failure() -> World {
    let mut world = World::gathering(OTHER, 1);
    world.finish_next(OTHER, Work::FailForGood);
    assert_eq!(world.claim(MAIN), Some(PARENT));
    world
}

fn latest_replay(world: &World, queue: usize) -> Replay {
    let partition = world.partition();
    let queue = world.queue(queue).unwrap();
    let summary = partition.job_summary(queue, partition.clock());
    summary.unwrap().replay.unwrap()
}

/// Runs the queue's bulk replay, and returns the numbers of replayed and skipped jobs.
fn replay_all(world: &mut World, queue: usize, plan: ReplayPlan) -> (u64, u64) {
    let start = Command::ReplayJobs {
        queue: world.queue(queue).unwrap(),
        plan: Some(Box::new(plan)),
    };
    assert_eq!(world.ask(&start), Answer::Done);
    world.settle();
    let replay = latest_replay(world, queue);
    assert_eq!(replay.status, ReplayStatus::Completed);
    (replay.replayed, replay.skipped)
}

fn replay_if_wanted(world: &mut World, (queue, id): Name) -> Answer {
    let id = id.to_string().parse().unwrap();
    let step = JobChange::ReplayIfWanted { stamp: None };
    let queue = world.queue(queue).unwrap();
    let call = Box::new(JobCall { id, step });
    world.ask(&Command::Job { queue, call })
}

#[test]
fn a_child_is_skipped_once_its_parent_has_ended_or_gone_on_but_can_be_replayed_by_id() {
    let work = |work| Op::Work(PARENT, 0, work);
    let afresh = Decision::Replay {
        payload: None,
        is_fresh: true,
    };
    let cases = [
        ("is deciding", vec![]),
        ("succeeded", vec![work(Work::Succeed(None))]),
        (
            "was discarded",
            vec![work(Work::FailForGood), Op::Decide(PARENT, Decision::Discard)],
        ),
        ("was purged", vec![Op::Purge(MAIN)]),
        (
            "started over",
            vec![work(Work::FailForGood), Op::Decide(PARENT, afresh)],
        ),
        (
            "allowed the failure",
            vec![add(PARENT, [step("c")]), work(Work::Retry(1))],
        ),
        ("sleeps", vec![wait(WaitFor::Time, "rest", FOREVER)]),
        (
            "refunded and failed",
            vec![add(PARENT, [step("refund")]), work(Work::FailForGood)],
        ),
    ];

    for (parent, ops) in cases {
        let mut world = after_a_failure();
        for op in &ops {
            world.apply(op);
        }

        assert_eq!(
            replay_if_wanted(&mut world, CHILD),
            Answer::Refused,
            "the parent {parent}"
        );
        let counts = replay_all(&mut world, OTHER, ReplayPlan::default());
        assert_eq!(counts, (0, 1), "the parent {parent}");

        assert_eq!(
            world.must(&Op::Decide(CHILD, REPLAY)),
            State::Queued,
            "the parent {parent}"
        );
    }
}

#[test]
fn a_child_is_skipped_after_its_gather_has_timed_out() {
    let mut world = World::gathering(OTHER, 2);
    world.finish_next(OTHER, Work::FailForGood);
    world.must(&Op::Decide(PARENT, Decision::Run));
    assert_eq!(replay_all(&mut world, OTHER, ReplayPlan::default()), (0, 1));
}

#[test]
fn a_child_is_replayed_while_its_parent_waits_or_has_only_failed_with_it() {
    let mut world = World::gathering(OTHER, 2);
    world.finish_next(OTHER, Work::FailForGood);
    assert_eq!(replay_if_wanted(&mut world, CHILD), Answer::State(State::Queued));

    let mut world = after_a_failure();
    world.work(PARENT, Work::FailForGood);
    assert_eq!(replay_all(&mut world, OTHER, ReplayPlan::default()), (1, 0));
    assert_eq!(replay_all(&mut world, MAIN, ReplayPlan::default()), (1, 0));
}

#[test]
fn the_children_of_a_quarantined_child_are_wanted_only_as_long_as_it_is() {
    for (end, expected) in [(Work::FailForGood, (1, 0)), (Work::Succeed(None), (0, 1))] {
        let mut world = World::gathering(OTHER, 1);
        assert_eq!(world.claim(OTHER), Some(CHILD));
        world.add_children(CHILD, THIRD, 1..2);
        world.gather(CHILD);
        world.finish_next(THIRD, Work::FailForGood);
        world.finish_next(OTHER, Work::FailForGood);
        world.finish_next(MAIN, end);
        assert_eq!(replay_all(&mut world, THIRD, ReplayPlan::default()), expected);
    }
}

#[test]
fn skipped_children_neither_use_up_the_maximum_nor_make_room_for_later_jobs() {
    for (expected, max, replayed) in [(4, 1, 1), (3, 3, 2)] {
        let mut world = after_a_failure();
        world.work(PARENT, Work::Succeed(None));
        for id in 2..5 {
            world.apply(&Op::Submit((OTHER, id), 0));
            world.finish_next(OTHER, Work::FailForGood);
        }

        let plan = ReplayPlan {
            expected,
            max: Some(max),
            ..ReplayPlan::default()
        };
        assert_eq!(replay_all(&mut world, OTHER, plan), (replayed, 1));

        for op in [Op::Restart, Op::Move] {
            world.apply(&op);
            assert_eq!(latest_replay(&world, OTHER).skipped, 1, "after {op:?}");
        }
    }
}

#[test]
fn a_redrive_leaves_an_unwanted_child_in_the_dead_letter_queue() {
    let child = (MAIN, 1);
    let other = (MAIN, 2);
    let mut world = World::gathering(MAIN, 1);
    assert_eq!(world.finish_next(MAIN, Work::FailForGood), child);
    assert_eq!(world.finish_next(MAIN, Work::Succeed(None)), PARENT);

    world.apply(&Op::Submit(other, 0));
    world.finish_next(MAIN, Work::FailForGood);
    let source = world.queue(DEAD).unwrap();

    // The second task shows that the child has kept its source queue.
    for (number, moved) in [(1, 1), (2, 0)] {
        let start = Command::StartMoveTask {
            source,
            task: TaskId::from_random([number; 16]),
            destination: None,
            rate: None,
        };
        assert_eq!(world.ask(&start), Answer::Done);
        world.settle();

        let task = world.partition().move_tasks(source).next().unwrap();
        assert_eq!((task.status, task.moved), (TaskStatus::Completed, moved));
        assert_eq!(
            [child, other].map(|name| world.state(name)),
            [State::Quarantined, State::Queued]
        );
        world.apply(&Op::Restart);
    }

    assert_eq!(world.must(&Op::Decide(child, REPLAY)), State::Queued);
}

#[test]
fn a_replay_below_level_23_skips_nothing() {
    let mut world = World::at_level(legacy::LEVEL_21);
    world.apply(&Op::Submit(PARENT, 0));
    world.claim(MAIN);
    world.add_children(PARENT, OTHER, 1..2);
    world.finish_next(OTHER, Work::FailForGood);
    world.work(PARENT, Work::Succeed(None));
    assert_eq!(replay_all(&mut world, OTHER, ReplayPlan::default()), (1, 0));
}

#[test]
fn the_count_of_skipped_children_is_stored_with_the_status() {
    let plan_and_start = [0, 0, 0, 0, 0, 0, 3, 5];
    let numbers = [1, 0, 0, 1, 9, 9, 0];
    for (status, skipped) in [(&[1][..], 0), (&[4, 1, 2], 2)] {
        let bytes = [&plan_and_start[..], status, &numbers].concat();
        let replay: Replay = postcard::from_bytes(&bytes).unwrap();
        let found = (replay.status, replay.replayed, replay.skipped);
        assert_eq!(found, (ReplayStatus::Completed, 1, skipped));
        assert_eq!(postcard::to_vec(&replay).unwrap(), bytes);
    }
}
