//! The stored forms of workflows.

use job_core::{PartType, State, WaitFor};
use queue_core::{Command, Entry, EntryEncoder, Handle, Partition, legacy};
use types::{LeaseToken, QueueId, Sequence, Slot, Timestamp, WallTime};

use super::commands;
use super::ops::{Decision, FIFO, MAIN, NewPartKind, OTHER, Op, THIRD, Work};
use super::records::{add_after, failed};
use super::script::{CANCEL, FOREVER, PARENT, add, child, signal, step, wait};
use super::wait_sets::{any, for_signal, signal_of, sleep};
use super::world::World;
use crate::fixture::{fixture, hex};
use crate::host::account;

pub(super) const HANDLE: Handle = Handle {
    queue: QueueId(7),
    slot: Slot(1),
    sequence: Sequence(2),
    token: LeaseToken(3),
};

fn examples() -> [(&'static str, Command); 5] {
    let queue = HANDLE.queue;
    let handle = HANDLE;
    let parts = vec![step("list"), child((OTHER, 1)), child((FIFO, 2)), step("charge")];
    let gather = Work::Wait(WaitFor::Children, "resize".to_owned(), FOREVER);
    let afresh = |payload| {
        commands::decide(
            queue,
            PARENT,
            Decision::Replay {
                payload,
                is_fresh: true,
            },
        )
    };

    [
        ("workflow-add", commands::work(PARENT, handle, &Work::Add(parts))),
        ("workflow-wait", commands::work(PARENT, handle, &gather)),
        ("workflow-signal", commands::signal(queue, PARENT, "approved", 1)),
        ("job-replay-afresh", afresh(None)),
        ("enqueue-replay-afresh", afresh(Some(1))),
    ]
}

/// Returns the commands with sequences, failed steps and sets of waits.
fn newer_examples() -> [(&'static str, Command); 3] {
    let parts = vec![
        failed("ship"),
        NewPartKind::Outcome("c".to_owned(), 1),
        step("refund"),
    ];
    let mut record = commands::work(PARENT, HANDLE, &Work::AddAfter(3, parts));
    if let Command::Workflow { call, .. } = &mut record {
        call.restarts_timeout = true;
    }

    let targets = [
        WaitFor::Time,
        WaitFor::Gather,
        signal_of("go"),
        WaitFor::Room(300),
    ];
    let waits = (1..)
        .zip(targets)
        .map(|(seconds, target)| (target, format!("w{seconds}"), seconds));
    let waits = waits.collect();
    let stays = true;
    let seen = 0;

    let single = Work::Wait(signal_of("approved"), "day-2".to_owned(), 60);

    [
        ("workflow-record", record),
        (
            "workflow-wait-any",
            commands::work(PARENT, HANDLE, &Work::WaitAny { waits, stays, seen }),
        ),
        ("workflow-wait-of", commands::work(PARENT, HANDLE, &single)),
    ]
}

/// Returns a state with sequences, a failed step, the outcome of a gather, a job that was woken, and one that waits for a set.
fn newer_world() -> World {
    let mut world = World::at_level(legacy::LEVEL_23);
    world.apply(&Op::Submit(PARENT, 0));
    world.claim(MAIN);
    world.must(&add(PARENT, [failed("ship"), child((OTHER, 0))]));
    world.must(&add_after(1, [NewPartKind::Outcome("c".to_owned(), 1)]));
    let of = (signal_of("approved"), "day-2".to_owned(), 90);
    world.apply(&any(&[sleep("rest", 60), for_signal("go", FOREVER), of], false));
    let woken = world.finish_next(OTHER, Work::Wait(WaitFor::Signal, "go".to_owned(), 60));
    world.must(&Op::Signal(woken, "go".to_owned(), 1));
    world
}

/// Returns a state with each type of part, each wait, a child that only its parent keeps, and a cancellation under way.
fn world() -> World {
    let mut world = World::at_level(legacy::LEVEL_21);
    world.apply(&Op::Submit(PARENT, 0));
    world.claim(MAIN);

    world.must(&add(PARENT, [step("kept"), step("lost"), child((THIRD, 9))]));
    world.add_children(PARENT, OTHER, 1..5);
    world.must(&signal("approved", 1));
    world.must(&wait(WaitFor::Signal, "late", 0));
    world.must(&wait(WaitFor::Time, "rest", 0));
    world.gather(PARENT);

    world.finish_next(OTHER, Work::Succeed(Some(7)));
    for target in [WaitFor::Time, WaitFor::Signal] {
        world.finish_next(OTHER, Work::Wait(target, "long".to_owned(), 60));
    }

    let last = world.claim(OTHER).unwrap();
    world.add_children(last, MAIN, 5..6);
    world.gather(last);

    world.apply(&Op::Purge(THIRD));
    world.apply(&Op::Lose(PARENT, Some((PartType::Step, "lost".to_owned()))));
    world.apply(&Op::Forget(0));
    world.must(&Op::Decide(last, CANCEL));

    world
}

pub(super) fn snapshot(partition: &Partition) -> Vec<u8> {
    let mut bytes = Vec::new();
    partition.snapshot().write(&mut bytes).unwrap();
    bytes
}

#[test]
fn each_command_keeps_its_bytes() {
    let at = Timestamp::from_millis(1_000);
    let wall = WallTime::from_millis(1_764_000_000_000);

    for (name, command) in examples().into_iter().chain(newer_examples()) {
        let mut bytes = Vec::new();
        let mut encoder = EntryEncoder::begin(&mut bytes, at, wall);
        encoder.push(&command);
        encoder.finish();

        let stored = fixture(&format!("entry-1-{name}.hex"), &bytes);
        assert_eq!(hex(&bytes), hex(&stored), "{name} is written differently");

        let commands = vec![command];
        assert_eq!(
            Entry::decode(&stored).unwrap(),
            Entry { at, wall, commands },
            "{name}"
        );

        for length in 0..stored.len() {
            assert!(
                Entry::decode(&stored[..length]).is_err(),
                "{name} cut at {length}"
            );
        }
    }
}

#[test]
fn a_state_with_workflows_keeps_its_bytes_and_its_background_work() {
    let mut world = world();
    let image = world.partition().snapshot().write_account(account(1));
    assert_eq!(hex(&image), hex(&fixture("account-1-workflows.hex", &image)));

    let bytes = snapshot(world.partition());
    let stored = fixture("snapshot-5-workflows.hex", &bytes);
    assert_eq!(hex(&bytes), hex(&stored));

    let before = world.see(PARENT);
    world.host.partition = Partition::restore(&mut stored.as_slice()).unwrap();
    world.host.check();
    assert_eq!(
        (world.see(PARENT), world.state((MAIN, 5))),
        (before, State::Queued)
    );

    world.settle();
    assert_eq!(world.state((MAIN, 5)), State::Cancelled);
}

#[test]
fn a_state_with_sequences_and_sets_keeps_its_bytes_and_its_dates() {
    let mut world = newer_world();
    let bytes = snapshot(world.partition());
    let stored = fixture("snapshot-5-wait-sets.hex", &bytes);
    assert_eq!(hex(&bytes), hex(&stored));
    let seen = |world: &World| {
        let date = world.partition().ledger().next_start().unwrap();
        (world.see(PARENT), world.see((OTHER, 0)), date)
    };
    let before = seen(&world);
    world.host.partition = Partition::restore(&mut stored.as_slice()).unwrap();
    world.host.check();
    assert_eq!(seen(&world), before);
}

#[test]
fn a_flipped_byte_in_a_state_with_workflows_never_panics() {
    for world in [world(), newer_world()] {
        let bytes = snapshot(world.partition());
        let is_refused = |at: &usize| {
            let mut damaged = bytes.clone();
            damaged[*at] ^= 1 << (at % 3);
            Partition::restore(&mut damaged.as_slice()).is_err()
        };
        assert!((0..bytes.len()).filter(is_refused).count() > 0);
    }
}
