//! Each workflow limit, tested at the limit and one above, and how parts count against an account's quotas.

use job_core::limits::{CHILDREN_MAX, DEPTH_MAX, OTHER_PARTS_MAX, PARTS_PER_CALL_MAX, SIGNALS_MAX};
use job_core::{State, UniqueKey, WaitFor};
use queue_core::{Command, EnqueueEntry, FollowUpError, NewPart, QueueError, WorkflowError, WorkflowStep};

use super::commands::{self, VALUE_BYTES};
use super::ops::{Answer, FIFO, MAIN, Name, NewPartKind, OTHER, Op, THIRD, Work};
use super::run::leaves_nothing;
use super::script::{PARENT, add, child, signal, step, wait};
use super::world::World;
use crate::host::account;

const fn at(position: u32, reason: FollowUpError) -> Answer {
    Answer::Workflow(WorkflowError::Part(position, reason))
}

/// Returns a call that adds a step, and then a child whose message was changed.
fn add_changed(world: &World, name: Name, change: impl FnOnce(&mut EnqueueEntry)) -> Command {
    let mut parts = [step("s"), child(name)].each_ref().map(commands::new_part);
    if let NewPart::Child(_, child) = &mut parts[1] {
        change(&mut child.entry);
    }
    let handle = world.leases[&PARENT][0];
    commands::workflow(handle.queue, PARENT, WorkflowStep::Add(handle, parts.into()))
}

#[test]
fn steps_and_signals_share_a_bound_on_their_bytes() {
    use job_core::limits::{OUTPUT_BYTES_MAX, VALUE_BYTES_MAX};

    let mut world = World::running();
    let handle = world.leases[&PARENT][0];
    let longest = std::sync::Arc::<[u8]>::from(vec![1; OUTPUT_BYTES_MAX]);

    let long_step = |number: u64, bytes: usize| {
        let mut part = commands::new_part(&step(number));
        if let NewPart::Step { value, .. } = &mut part {
            value.0 = if bytes == longest.len() {
                longest.clone()
            } else {
                longest[..bytes].into()
            };
        }
        commands::workflow(handle.queue, PARENT, WorkflowStep::Add(handle, vec![part]))
    };

    for number in 1..VALUE_BYTES_MAX / OUTPUT_BYTES_MAX as u64 {
        assert!(matches!(
            world.ask(&long_step(number, OUTPUT_BYTES_MAX)),
            Answer::Parts(..)
        ));
    }
    world.must(&signal("first", 1));

    let too_many = Answer::Workflow(WorkflowError::TooManyBytes);
    let left = OUTPUT_BYTES_MAX - VALUE_BYTES;
    world.refuses_command(&long_step(0, left + 1), too_many.clone());
    assert!(matches!(world.ask(&long_step(0, left)), Answer::Parts(..)));

    world.apply(&Op::Restart);
    world.refuses(&add(PARENT, [child((OTHER, 1)), step("more")]), too_many.clone());
    world.refuses(&signal("second", 1), too_many);

    // Repeats, children with outputs, and waits do not count towards the limit.
    world.must(&add(PARENT, [step(1), child((OTHER, 1))]));
    world.must(&signal("first", 1));
    world.finish_next(OTHER, Work::Succeed(Some(7)));
    assert_eq!(world.must(&wait(WaitFor::Time, "rest", 1)), State::Waiting);
}

#[test]
fn the_limits_are_the_documented_ones() {
    assert_eq!((PARTS_PER_CALL_MAX, DEPTH_MAX), (100, 8));
    assert_eq!((CHILDREN_MAX, OTHER_PARTS_MAX, SIGNALS_MAX), (10_000, 1_000, 100));
}

#[test]
fn a_call_adds_at_most_100_parts_and_each_name_once() {
    let mut world = World::running();
    world.refuses(
        &add(PARENT, (0..101).map(step)),
        at(100, FollowUpError::Malformed),
    );
    world.refuses(
        &add(PARENT, ["s", "t", "s"].map(step)),
        at(2, FollowUpError::Malformed),
    );
    assert_eq!(world.add_all(PARENT, (0..100).map(step)), 100);
}

#[test]
fn a_job_has_at_most_10_000_children() {
    let mut world = World::running();
    let too_many = Answer::Workflow(WorkflowError::TooManyChildren);
    world.add_children(PARENT, OTHER, 1..CHILDREN_MAX);
    let [last, next] = [CHILDREN_MAX, CHILDREN_MAX + 1].map(|id| child((OTHER, id)));
    world.refuses(
        &add(PARENT, [step("s"), last.clone(), next.clone()]),
        too_many.clone(),
    );
    assert_eq!(world.add_all(PARENT, [last.clone()].into_iter()), 1);
    assert_eq!(world.apply(&add(PARENT, [next])), too_many);
    assert_eq!(world.add_all(PARENT, [last, step("s")].into_iter()), 1);
}

#[test]
fn a_job_has_at_most_1_000_other_parts() {
    let mut world = World::running();
    world.add_all(PARENT, (1..OTHER_PARTS_MAX).map(step));

    let too_many = Answer::Workflow(WorkflowError::TooManyParts);
    world.refuses(
        &add(PARENT, [child((OTHER, 1)), step("last"), step("next")]),
        too_many.clone(),
    );

    world.must(&add(PARENT, [step("last")]));
    for op in [
        add(PARENT, [step("next")]),
        signal("s", 1),
        wait(WaitFor::Time, "rest", 0),
        wait(WaitFor::Signal, "s", 5),
    ] {
        world.refuses(&op, too_many.clone());
    }

    assert_eq!(world.gather(PARENT), State::Running);
    assert_eq!(
        world.add_all(PARENT, [step("last"), child((OTHER, 1))].into_iter()),
        1
    );
}

#[test]
fn a_wait_reserves_the_last_part_for_its_signal_or_timeout() {
    for end in [signal("s", 1), Op::Pass(5)] {
        let mut world = World::running();
        world.add_all(PARENT, (1..OTHER_PARTS_MAX).map(step));
        world.must(&wait(WaitFor::Signal, "s", 5));
        world.refuses(&signal("other", 1), Answer::Workflow(WorkflowError::TooManyParts));
        world.apply(&end);
        assert_eq!(world.claim(MAIN), Some(PARENT));
        assert_eq!(world.must(&wait(WaitFor::Signal, "s", 5)), State::Running);
        assert_eq!(world.see(PARENT).unwrap().totals.others, OTHER_PARTS_MAX);
    }
}

#[test]
fn a_job_takes_at_most_100_signals() {
    let mut world = World::running();
    world.must(&wait(WaitFor::Signal, "timed-out", 0));
    (0..SIGNALS_MAX).for_each(|number| _ = world.must(&signal(number, 1)));
    world.refuses(
        &signal("next", 1),
        Answer::Workflow(WorkflowError::TooManySignals),
    );
    world.refuses(&signal(0, 2), Answer::Workflow(WorkflowError::OtherValue));
    world.must(&signal(0, 1));
}

#[test]
fn a_child_has_at_most_8_ancestors() {
    let mut world = World::running();
    for depth in 1..=u32::from(DEPTH_MAX) {
        world.must(&add((MAIN, depth - 1), [child((MAIN, depth))]));
        assert_eq!(world.claim(MAIN), Some((MAIN, depth)));
    }
    let deepest = (MAIN, u32::from(DEPTH_MAX));
    world.refuses(
        &add(deepest, [step("s"), child((MAIN, 99))]),
        Answer::Workflow(WorkflowError::TooDeep),
    );
    assert_eq!(world.add_all(deepest, [step("s")].into_iter()), 1);
}

#[test]
fn a_job_of_a_fifo_queue_may_be_a_child_but_no_parent() {
    let mut world = World::gathering(FIFO, 1);
    let job = world.claim(FIFO).unwrap();
    for op in [
        add(job, [step("s")]),
        Op::Work(job, 0, Work::Wait(WaitFor::Time, "rest".to_owned(), 5)),
        Op::Signal(job, "s".to_owned(), 1),
    ] {
        world.refuses(&op, Answer::Workflow(WorkflowError::FifoParent));
    }
    world.work(job, Work::Succeed(None));
    assert_eq!(world.claim(MAIN), Some(PARENT));
}

#[test]
fn a_fifo_queue_does_not_drop_a_child_as_a_duplicate() {
    let mut world = World::running();
    world.apply(&Op::Submit((FIFO, 1), 0));
    world.apply(&Op::Purge(FIFO));
    assert_eq!(
        world.add_all(PARENT, [step("s"), child((FIFO, 1))].into_iter()),
        2
    );
    assert_eq!(world.claim(FIFO), Some((FIFO, 1)));
}

#[test]
fn a_child_that_cannot_be_submitted_refuses_its_whole_call() {
    let mut world = World::running();
    world.apply(&Op::Submit((OTHER, 1), 0));
    world.apply(&Op::Delete(THIRD));

    let twin = NewPartKind::Child("twin".to_owned(), (OTHER, 2), 0);
    for (first, second, reason) in [
        (step("s"), child((OTHER, 1)), FollowUpError::Conflict),
        (step("s"), child(PARENT), FollowUpError::Conflict),
        (twin, child((OTHER, 2)), FollowUpError::Conflict),
        (step("s"), child((THIRD, 2)), FollowUpError::NoSuchQueue),
    ] {
        world.refuses(&add(PARENT, [first, second]), at(1, reason));
    }

    let keyed = |entry: &mut EnqueueEntry| {
        entry.job.as_mut().unwrap().extras.unique_key = Some(UniqueKey("key".into()))
    };
    for (command, reason) in [
        (add_changed(&world, (OTHER, 2), keyed), FollowUpError::Malformed),
        (
            add_changed(&world, (OTHER, 2), |entry| entry.job = None),
            FollowUpError::Malformed,
        ),
        (
            add_changed(&world, (FIFO, 2), |entry| entry.group = None),
            FollowUpError::Malformed,
        ),
        (
            add_changed(&world, (OTHER, 2), |entry| entry.size_bytes = u32::MAX),
            FollowUpError::TooLong,
        ),
    ] {
        world.refuses_command(&command, at(1, reason));
    }
}

#[test]
fn only_the_lease_of_the_job_itself_adds_parts() {
    let mut world = World::running();
    world.add_children(PARENT, MAIN, 1..2);
    let other = world.claim(MAIN).unwrap();
    let queue = world.queue(MAIN).unwrap();

    let with = |handle, name| commands::work(name, handle, &Work::Add(vec![step("s")]));
    world.refuses_command(
        &with(world.leases[&other][0], PARENT),
        Answer::Error(QueueError::ForeignReceipt),
    );

    let entries = vec![EnqueueEntry {
        job: None,
        ..commands::message(PARENT, 0)
    }];
    world.ask(&Command::Enqueue { queue, entries });
    let Ok(queue_core::Outcome::Received(plain)) = world.host.ask(&commands::claim(queue)) else {
        panic!("nothing was received")
    };

    world.refuses_command(
        &with(plain[0].handle, (MAIN, 99)),
        Answer::Workflow(WorkflowError::NotAJob),
    );
    world.refuses_command(
        &with(plain[0].handle, PARENT),
        Answer::Error(QueueError::ForeignReceipt),
    );
}

#[test]
fn parts_count_against_their_account_and_the_row_of_their_parent_does_not_grow() {
    let mut world = World::running();
    world.must(&add(PARENT, [step("first")]));

    let look = |world: &World| {
        let partition = world.partition();
        let queue = world.queue(MAIN).unwrap();
        let number = partition.job_row(queue, "0").unwrap().number();
        let row = partition
            .ledger()
            .tables()
            .rows
            .get(number as usize)
            .cloned()
            .flatten();
        (
            partition.held(account(1)),
            partition.ledger().memory_bytes() as u64,
            row.unwrap().len(),
        )
    };

    let (held, memory, row) = look(&world);
    world.add_all(PARENT, (0..900).map(step));
    let (now_held, now_memory, now_row) = look(&world);
    assert_eq!(now_row, row + 1, "only its last sequence takes another byte");

    let counted = now_held.memory - held.memory;
    assert_eq!(
        now_held.bytes - held.bytes - counted,
        900 * VALUE_BYTES as u64,
        "the values"
    );
    assert!(
        (now_memory - memory..900 * 1_024).contains(&counted),
        "{counted} for {}",
        now_memory - memory
    );

    world.apply(&Op::Restart);
    world.apply(&Op::Move);
    assert_eq!(look(&world).0.bytes, now_held.bytes);

    leaves_nothing(&mut world);
}

#[test]
fn a_call_predicts_the_size_of_its_new_parts_only() {
    let mut world = World::running();

    for (op, step_bytes, adds) in [
        (add(PARENT, [step("s")]), VALUE_BYTES as u64, false),
        (add(PARENT, [step("s"), child((OTHER, 1))]), 0, true),
        (signal("s", 1), 0, true),
    ] {
        let command = world.command(&op).unwrap();
        let Command::Workflow { queue, call } = &command else {
            panic!("{command:?}")
        };
        let announced = |world: &World| {
            (
                world.partition().step_bytes(*queue, call),
                world.partition().addition(&command).is_some(),
            )
        };

        assert_eq!(announced(&world), (step_bytes, adds), "{op:?}");

        world.must(&op);
        assert_eq!(announced(&world), (0, false), "{op:?} again");
    }
}
