//! Sets of waits: due dates, order relative to signals, and the limits that the waits count against.

use job_core::limits::{OTHER_PARTS_MAX, SIGNALS_MAX};
use job_core::{PartState, State, WaitFor};
use queue_core::{Command, Context, WorkflowError, legacy};
use types::{LogIndex, WallTime};

use super::ops::{Answer, LEASE_SECONDS, MAIN, NewPartKind, NewWait, OTHER, Op, Work};
use super::script::{FOREVER, PARENT, add, signal, step, wait};
use super::world::World;
use crate::host::WALL_MILLIS;

const HOUR: u32 = 3_600;

pub(super) fn sleep(name: &str, seconds: u32) -> NewWait {
    (WaitFor::Time, name.to_owned(), seconds)
}

pub(super) fn for_signal(name: &str, seconds: u32) -> NewWait {
    (WaitFor::Signal, name.to_owned(), seconds)
}

pub(super) fn signal_of(name: &str) -> WaitFor {
    WaitFor::SignalOf(name.parse().unwrap())
}

pub(super) fn any(waits: &[NewWait], stays: bool) -> Op {
    let waits = waits.to_vec();
    Op::Work(
        PARENT,
        0,
        Work::WaitAny {
            waits,
            stays,
            seen: 0,
        },
    )
}

impl World {
    /// Returns the names of the records of [`PARENT`], ordered by sequence number.
    pub(super) fn order(&self) -> Vec<String> {
        let mut parts = self.see(PARENT).unwrap().parts;
        parts.retain(|part| part.sequence.is_some());
        parts.sort_by_key(|part| part.sequence);
        parts.into_iter().map(|part| part.name).collect()
    }
}

#[test]
fn the_first_event_of_a_race_wakes_the_job() {
    let race = [
        for_signal("done", FOREVER),
        for_signal("error", FOREVER),
        sleep("hour", HOUR),
    ];

    for (position, event) in (0..).zip([signal("done", 1), signal("error", 1), Op::Pass(HOUR)]) {
        let mut world = World::running();
        assert_eq!(
            world.apply(&any(&race, false)),
            Answer::Over(State::Waiting, vec![])
        );

        world.must(&signal("stray", 1));
        assert_eq!(world.claim(MAIN), None);

        world.apply(&event);
        assert_eq!(world.claim(MAIN), Some(PARENT));
        let job = world.see(PARENT).unwrap();
        assert_eq!(
            (job.woken_by.as_ref(), job.waits.len()),
            (Some(&race[position as usize].1), 2)
        );

        assert_eq!(
            world.apply(&any(&race, false)),
            Answer::Over(State::Running, vec![position])
        );

        world.work(PARENT, Work::Succeed(None));
        assert_eq!(
            (
                world.see(PARENT).unwrap().waits,
                world.partition().ledger().next_start()
            ),
            (vec![], None)
        );
    }
}

#[test]
fn parallel_sleeps_keep_their_dates_through_runs_crashes_restarts_and_moves() {
    let mut world = World::running();
    let mut sleeps = vec![
        sleep("three", 3 * HOUR),
        sleep("two", 2 * HOUR),
        sleep("one", HOUR),
    ];
    world.apply(&any(&sleeps, true));

    while let Some((_, first, _)) = sleeps.last().cloned() {
        world.apply(&Op::Pass(LEASE_SECONDS));
        assert_eq!(world.claim(MAIN), Some(PARENT));
        assert_eq!(
            world.apply(&any(&sleeps, false)),
            Answer::Over(State::Waiting, vec![])
        );

        for op in [Op::Restart, Op::Move, Op::Pass(HOUR - LEASE_SECONDS - 1)] {
            world.apply(&op);
        }
        assert_eq!(world.claim(MAIN), None, "{first}");

        world.apply(&Op::Pass(1));
        assert_eq!(world.claim(MAIN), Some(PARENT), "{first}");
        sleeps.pop();
    }

    assert_eq!(world.order(), ["one", "two", "three"]);
}

#[test]
fn a_date_passes_while_the_state_clock_stands_still() {
    for (op, expected) in [
        (any(&[sleep("rest", HOUR)], false), State::Queued),
        (wait(WaitFor::Time, "rest", HOUR), State::Waiting),
    ] {
        let mut world = World::running();
        world.apply(&op);
        world.apply(&Op::Restart);

        let context = Context {
            at: world.partition().clock(),
            wall: WallTime::from_millis(WALL_MILLIS + world.host.now).plus_seconds(HOUR),
            index: LogIndex(world.host.index + 1),
            ordinal: 0,
        };
        let is_known = world.partition().ledger().next_start() == Some(context.wall);
        world.host.partition.apply(context, &Command::Tick);

        assert_eq!(
            (world.state(PARENT), is_known),
            (expected, expected == State::Queued)
        );
    }
}

#[test]
fn a_wait_that_is_left_out_is_dropped_and_begins_anew() {
    let mut world = World::running();
    world.apply(&any(&[sleep("rest", 5)], true));
    world.apply(&any(&[], true));
    world.apply(&Op::Pass(5));
    assert_eq!(
        world.apply(&any(&[sleep("rest", 5)], true)),
        Answer::Over(State::Running, vec![])
    );
}

#[test]
fn waits_that_came_due_during_a_run_are_recorded_before_a_signal_but_not_before_a_step() {
    let mut world = World::running();
    world.apply(&any(
        &[for_signal("late", 2), sleep("rest", 1), for_signal("go", HOUR)],
        true,
    ));

    world.apply(&Op::Pass(3));
    world.must(&add(PARENT, [step("slow")]));

    assert_eq!(
        world.apply(&signal("late", 1)),
        Answer::Workflow(WorkflowError::TooLate)
    );
    assert_eq!(world.must(&signal("go", 1)), State::Running);
    assert_eq!(world.order(), ["slow", "rest", "late", "go"]);
}

#[test]
fn the_time_out_of_a_wait_with_its_own_name_leaves_the_signal_open() {
    let mut world = World::running();
    world.must(&wait(signal_of("approved"), "day-1", 5));
    world.apply(&Op::Pass(5));
    assert_eq!(world.claim(MAIN), Some(PARENT));

    assert_eq!(
        world.must(&wait(signal_of("approved"), "day-2", 5)),
        State::Waiting
    );
    assert_eq!(world.must(&signal("approved", 7)), State::Queued);
    world.claim(MAIN);

    for (name, expected) in [
        ("day-1", PartState::TimedOut),
        ("day-2", PartState::Job(State::Succeeded)),
    ] {
        let Answer::Parts(State::Running, parts) = world.apply(&wait(signal_of("approved"), name, 5)) else {
            panic!("{name} is over")
        };
        assert_eq!(parts[0].0.state, expected, "{name}");
    }

    assert_eq!(world.order(), ["day-1", "approved"]);
}

#[test]
fn an_awaited_signal_is_accepted_after_100_others() {
    let too_many = Answer::Workflow(WorkflowError::TooManySignals);

    for (level, op) in [
        (legacy::LEVEL_21, wait(WaitFor::Signal, "go", HOUR)),
        (legacy::LEVEL_23, wait(WaitFor::Signal, "go", HOUR)),
        (legacy::LEVEL_23, wait(signal_of("go"), "day-1", HOUR)),
        (
            legacy::LEVEL_23,
            any(&[sleep("rest", 5), for_signal("go", HOUR)], true),
        ),
    ] {
        let mut world = World::at_level(level);
        world.apply(&Op::Submit(PARENT, 0));
        world.claim(MAIN);
        world.apply(&op);

        (0..SIGNALS_MAX).for_each(|number| _ = world.must(&signal(number, 1)));
        world.refuses(&signal("stray", 1), too_many.clone());

        assert_eq!(
            world.apply(&signal("go", 1)) == too_many,
            level < legacy::LEVEL_23,
            "{op:?}"
        );
    }
}

#[test]
fn a_gather_waits_for_its_numbered_children_alone() {
    let mut world = World::running();
    let others = ["c.slow.0", "c.1.0", "c.1-b.0", "c.1x", "c.", "c.-1", "c", "cc.0"];
    let child = |queue| move |(id, name): (u32, &str)| NewPartKind::Child(name.to_owned(), (queue, id), 0);
    world.must(&add(PARENT, (1..).zip(others).map(child(MAIN))));
    assert_eq!(world.must(&wait(WaitFor::Gather, "c", FOREVER)), State::Running);
    world.must(&add(PARENT, (1..).zip(["c.0", "c.10", "c.2"]).map(child(OTHER))));
    world.must(&wait(WaitFor::Gather, "c", FOREVER));
    for _ in 0..3 {
        assert_eq!(world.state(PARENT), State::Waiting);
        world.finish_next(OTHER, Work::Succeed(None));
    }
    assert_eq!(world.state(PARENT), State::Queued);
}

#[test]
fn pending_waits_count_against_the_parts_and_all_can_time_out() {
    let mut world = World::running();
    let mut sleeps: Vec<_> = (1..OTHER_PARTS_MAX)
        .map(|number| sleep(&format!("s{number}"), 5))
        .collect();
    world.apply(&any(&sleeps, true));

    let too_many = Answer::Workflow(WorkflowError::TooManyParts);
    world.refuses(&add(PARENT, [step("last"), step("next")]), too_many.clone());
    world.must(&add(PARENT, [step("last")]));
    world.refuses(&signal("stray", 1), too_many.clone());

    sleeps.push(sleep("next", 5));
    world.refuses(&any(&sleeps, true), too_many);

    sleeps.pop();
    sleeps.push((WaitFor::Room(0), "next".to_owned(), FOREVER));
    assert_eq!(
        world.apply(&any(&sleeps, false)),
        Answer::Over(State::Waiting, vec![])
    );

    world.apply(&Op::Pass(5));
    let job = world.see(PARENT).unwrap();
    assert_eq!(
        (job.state, job.totals.others, job.waits),
        (State::Queued, OTHER_PARTS_MAX, vec![])
    );
}

#[test]
fn a_sleeper_of_a_purged_queue_is_not_woken() {
    let mut world = World::running();
    world.apply(&any(&[sleep("rest", 5)], false));
    world.host.now += 4_990;
    world.apply(&Op::Purge(MAIN));
    world.host.now += 20;
    world.settle();
    world.host.check();
    assert_eq!(
        (world.claim(MAIN), world.partition().ledger().next_start()),
        (None, None)
    );
}
