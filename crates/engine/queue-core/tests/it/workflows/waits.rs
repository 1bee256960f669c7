//! The end of a wait, the cost of a wait, and a wait's effect on the job's attempts.

use job_core::{Action, EventKind, PartSearch, PartState, State, WaitFor};
use queue_core::{Command, Effect, JobCall, JobChange, JobLimits, QueueError, WorkflowError, regroup};
use types::{LogIndex, PartitionId, WallTime};

use super::commands::STEP_MILLIS;
use super::ops::{Answer, Decision, LEASE_SECONDS, MAIN, NewPartKind, OTHER, Op, Work};
use super::script::{FOREVER, PARENT, add, signal, step, wait};
use super::world::World;
use crate::host::WALL_MILLIS;
use crate::moves::with_contents;
use crate::runner::restored;

#[test]
fn a_signal_and_its_time_out_compete_to_the_millisecond() {
    for (millis, expected) in [
        (5_000, PartState::Job(State::Succeeded)),
        (5_001, PartState::TimedOut),
    ] {
        let mut world = World::running();
        world.must(&wait(WaitFor::Signal, "s", 5));

        world.host.now += millis - 1;
        let answer = world.apply(&signal("s", 1));
        assert_eq!(
            answer == Answer::Workflow(WorkflowError::TooLate),
            expected == PartState::TimedOut
        );

        world.apply(&Op::Pass(10));
        assert_eq!(world.part_states(PARENT), [expected]);
        assert_eq!(world.claim(MAIN), Some(PARENT));
    }
}

#[test]
fn the_longest_wait_outlasts_retention_restarts_and_moves() {
    let mut world = World::running();
    world.must(&wait(WaitFor::Time, "rest", FOREVER));

    for op in [
        Op::Pass(FOREVER / 2),
        Op::Restart,
        Op::Move,
        Op::Pass(FOREVER / 2 - 1),
    ] {
        world.apply(&op);
        assert_eq!(
            (world.state(PARENT), world.claim(MAIN)),
            (State::Waiting, None),
            "{op:?}"
        );
    }

    world.apply(&Op::Pass(1));
    assert_eq!(world.claim(MAIN), Some(PARENT));
    assert_eq!(world.must(&wait(WaitFor::Time, "rest", FOREVER)), State::Running);
}

#[test]
fn a_parent_gathers_its_children_after_a_restore_into_other_partitions() {
    let mut world = World::gathering(OTHER, 2);
    world.finish_next(OTHER, Work::Succeed(None));

    let host = &world.host;
    let now = world.host.now;
    let backup = [(
        PartitionId::FIRST,
        (LogIndex(host.index), restored(&host.partition)),
    )];
    let wall = WallTime::from_millis(WALL_MILLIS + now);
    let (last, partitions) = regroup(backup.into(), &[(1, 1)], None, wall).unwrap();
    let home = partitions.into_iter().find(|one| one.queue_count() > 0).unwrap();
    world.host = with_contents(home, last, std::slice::from_ref(host), now);

    assert_eq!((world.state(PARENT), world.claim(MAIN)), (State::Waiting, None));
    world.finish_next(OTHER, Work::Succeed(None));
    assert_eq!(world.claim(MAIN), Some(PARENT));
}

#[test]
fn the_timeline_records_why_a_wait_ended() {
    let mut world = World::gathering(OTHER, 1);
    world.finish_next(OTHER, Work::Succeed(None));

    for (name, end) in [
        ("first", signal("first", 1)),
        ("second", Op::Decide(PARENT, Decision::Run)),
    ] {
        world.claim(MAIN);
        world.must(&wait(WaitFor::Signal, name, 9));
        assert_eq!(world.must(&end), State::Queued);
    }

    let job = world.job(PARENT).unwrap();
    let events = |kind| {
        let events = job.timeline().into_iter().filter(|event| event.kind == kind);
        events
            .map(|event| (event.word.unwrap(), event.number))
            .collect::<Vec<_>>()
    };

    assert_eq!(
        events(EventKind::WaitStarted),
        [("children", FOREVER.into()), ("signal", 9), ("signal", 9)]
    );
    assert_eq!(
        events(EventKind::WaitEnded),
        [("children", 0), ("signal", 0), ("timed_out", 0)]
    );
}

#[test]
fn a_part_records_when_it_began_and_ended() {
    let mut world = World::running();
    world.must(&add(PARENT, [step("s")]));
    world.must(&wait(WaitFor::Time, "rest", 5));
    world.host.now += 5_000;
    world.settle();
    let parts = world.parts(PARENT, &PartSearch::default(), 2).unwrap();
    let millis = parts
        .iter()
        .map(|part| part.ended.unwrap().as_millis() - part.started.as_millis());
    assert_eq!(millis.collect::<Vec<_>>(), [STEP_MILLIS.into(), 5_001]);
}

#[test]
fn attempts_count_for_each_step_anew_but_not_for_a_repeated_one() {
    let mut world = World::running();
    for number in 0..10 {
        world.must(&add(PARENT, [step(number)]));
        assert_eq!(world.see(PARENT).unwrap().attempt, 1);
        match number % 2 {
            0 => _ = world.apply(&Op::Pass(LEASE_SECONDS)),
            _ => _ = world.work(PARENT, Work::Retry(0)),
        }
        assert_eq!(world.claim(MAIN), Some(PARENT));
    }
    world.must(&add(PARENT, [step(9)]));
    assert_eq!(world.work(PARENT, Work::Retry(0)), State::Quarantined);
}

#[test]
fn a_tree_finishes_on_one_worker_under_a_limit_of_one() {
    let mut world = World::new();
    let limits = JobLimits {
        concurrency: Some(1),
        ..JobLimits::default()
    };
    let queue = world.queue(MAIN).unwrap();
    world.host.ask(&Command::LimitJobs { queue, limits }).unwrap();
    world.apply(&Op::Submit(PARENT, 0));

    let mut deliveries = 0;
    while let Some(job) = world.claim(MAIN) {
        assert_eq!(world.claim(MAIN), None, "the limit holds");
        deliveries += 1;

        // The jobs 0 to 12 have three children each.
        let first = 3 * job.1 + 1;
        world.add_children(job, MAIN, first..(first + 3).min(40));
        if world.gather(job) == State::Running {
            world.work(job, Work::Succeed(Some(1)));
        }
    }

    assert_eq!((world.count(State::Succeeded), deliveries), (40, 40 + 13));
}

#[test]
fn a_gather_covers_the_children_of_its_name_or_else_all() {
    let mut world = World::running();
    let names = ["a.0", "a", "a-b.0", "ab.0"];
    world.must(&add(
        PARENT,
        (1..)
            .zip(names)
            .map(|(id, name)| NewPartKind::Child(name.to_owned(), (OTHER, id), 0)),
    ));

    for (name, children) in [("a", 1), ("none", 3)] {
        world.must(&wait(WaitFor::Children, name, FOREVER));
        for _ in 0..children {
            assert_eq!(world.state(PARENT), State::Waiting);
            world.finish_next(OTHER, Work::Succeed(None));
        }
        assert_eq!(world.claim(MAIN), Some(PARENT));
    }
}

#[test]
fn the_end_of_a_child_touches_no_other_row_until_it_wakes_the_parent() {
    let mut world = World::gathering(OTHER, 50);
    let main = world.queue(MAIN).unwrap();

    for left in (0..50).rev() {
        let child = world.claim(OTHER).unwrap();
        let before = world.partition().ledger().tables().rows;

        let success = world.command(&Op::Work(child, 0, Work::Succeed(None))).unwrap();
        let effects = world.host.apply(&success).effects;
        let after = world.partition().ledger().tables().rows;

        let changed = before
            .iter()
            .zip(after.iter())
            .filter(|(before, after)| before != after);
        assert_eq!(changed.count(), if left == 0 { 2 } else { 1 });
        assert_eq!(
            effects.contains(&Effect::Available(main)),
            left == 0,
            "long polls hear of it"
        );
    }
}

#[test]
fn a_bulk_run_does_not_time_a_wait_out() {
    let mut world = World::gathering(OTHER, 1);
    let queue = world.queue(MAIN).unwrap();
    let job = world.job(PARENT).unwrap();
    let stamp = job.stamp();
    let action = Action::Run;
    let id = job.spec.id;
    let step = JobChange::IfUnchanged { stamp, action };
    let call = Box::new(JobCall { id, step });
    world.refuses_command(
        &Command::Job { queue, call },
        Answer::Error(QueueError::JobConflict),
    );
}

#[test]
fn a_suspended_job_is_neither_due_nor_an_undeleted_message() {
    let mut world = World::gathering(OTHER, 1);
    world.apply(&Op::Pass(3_600));
    let queue = world.queue(MAIN).unwrap();
    let views = world.host.partition.queue_views();
    let view = views.iter().find(|view| view.id == queue).unwrap();
    assert_eq!((view.oldest_due, view.totals.undeleted_from), (None, None));
    assert!(view.oldest.unwrap().as_secs() >= 3_600);
    assert_eq!(
        (view.job_backlog.awaiting_children, view.job_backlog.retrying),
        (1, 0)
    );
}
