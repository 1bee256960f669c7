//! The outcome of a succeeded child stays available to the parent after the child's queue is purged or
//! deleted.

use job_core::{PartState, State};
use queue_core::{Command, Partition, WorkflowError, legacy};

use super::commands::{VALUE_BYTES, key};
use super::ops::{Answer, MAIN, Name, NewPartKind, OTHER, Op, Value, Work};
use super::run::leaves_nothing;
use super::script::{PARENT, add};
use super::world::World;
use crate::fixture::{fixture, hex};
use crate::host::account;
use crate::queue_restores::Backup;

const CHILD: Name = (OTHER, 1);
const KEPT: (PartState, Option<Value>, Option<Name>) =
    (PartState::Job(State::Succeeded), Some(7), Some(CHILD));
const LOST: (PartState, Option<Value>, Option<Name>) = (PartState::Lost, None, None);

/// Returns a world in which the only child of [`PARENT`] has succeeded.
fn gathered_at(level: u32) -> World {
    let mut world = World::at_level(level);
    world.apply(&Op::Submit(PARENT, 0));
    world.claim(MAIN);
    world.add_children(PARENT, OTHER, 1..2);
    world.gather(PARENT);
    world.finish_next(OTHER, Work::Succeed(Some(7)));
    world
}

fn gathered() -> World {
    gathered_at(legacy::LEVEL_23)
}

/// Returns the parent's view of its first child. Any output in that view must be readable.
fn outcome(world: &World) -> (PartState, Option<Value>, Option<Name>) {
    let parts = world.parts(PARENT, &Default::default(), 1).unwrap();
    if let Some((slot, _)) = parts[0].output {
        assert!(
            world.partition().payload(slot).is_some(),
            "the content of its output"
        );
    }
    let part = &world.see(PARENT).unwrap().parts[0];
    (part.state, part.output, part.child)
}

#[test]
fn a_child_that_has_succeeded_outlives_its_queue_until_its_parent_is_forgotten() {
    for loss in [Op::Purge(OTHER), Op::Delete(OTHER)] {
        for next in [Op::Pass(0), Op::Restart, Op::Move] {
            let mut world = gathered();
            world.apply(&loss);
            assert_eq!(
                (outcome(&world), world.job(CHILD)),
                (KEPT, None),
                "before the sweep"
            );
            world.apply(&next);
            assert_eq!(outcome(&world), KEPT, "{loss:?}, {next:?}");
            world.settle();
            world.apply(&Op::Restart);
            assert_eq!(outcome(&world), KEPT, "{loss:?}, {next:?}");
            assert!(world.partition().ledger().tables().purged.is_empty());

            assert_eq!(world.claim(MAIN), Some(PARENT));
            assert_eq!(world.add_children(PARENT, OTHER, 1..2), 0);
            let other = add(PARENT, [NewPartKind::Child("c.1".to_owned(), CHILD, 9)]);
            world.refuses(&other, Answer::Workflow(WorkflowError::OtherChild(0)));
            leaves_nothing(&mut world);
        }
    }
}

#[test]
fn a_kept_output_counts_for_the_parents_queue_and_goes_with_it() {
    let mut world = gathered();
    let bytes = |world: &World| world.partition().held(account(1)).bytes;
    let mut without_output = World::gathering(OTHER, 1);
    without_output.finish_next(OTHER, Work::Succeed(None));
    for world in [&mut world, &mut without_output] {
        world.apply(&Op::Purge(OTHER));
        world.settle();
    }
    assert!(bytes(&world) >= bytes(&without_output) + VALUE_BYTES as u64);
    world.apply(&Op::Purge(MAIN));
    world.settle();
    assert_eq!((bytes(&world), world.used_slots()), (bytes(&World::new()), 0));
}

#[test]
fn a_child_is_kept_only_if_its_queue_is_deleted_after_the_upgrade() {
    let raise = Command::RaiseLevel {
        level: legacy::LEVEL_23,
    };
    let mut world = gathered_at(legacy::LEVEL_21);
    world.ask(&raise);
    world.apply(&Op::Delete(OTHER));
    world.settle();
    assert_eq!(outcome(&world), KEPT);

    let mut world = gathered_at(legacy::LEVEL_21);
    world.apply(&Op::Delete(OTHER));
    assert_eq!(outcome(&world), LOST);
    world.ask(&raise);
    world.settle();
    assert_eq!(outcome(&world), LOST);
}

#[test]
fn a_restored_parent_has_the_outcome_whenever_the_childs_queue_was_deleted() {
    for steps in [
        ["delete", "back up", "sweep"],
        ["delete", "sweep", "back up"],
        ["back up", "delete", "sweep"],
    ] {
        let mut world = gathered();
        let mut backup = None;

        for step in steps {
            match step {
                "delete" => drop(world.apply(&Op::Delete(OTHER))),
                "sweep" => world.settle(),
                _ => backup = Some(Backup::of(&world.host)),
            }
        }

        world.apply(&Op::Purge(MAIN));
        backup.unwrap().restore(&mut world.host, &[key(MAIN)]).unwrap();
        world.host.check();

        assert_eq!(outcome(&world), KEPT, "{steps:?}");
    }
}

#[test]
fn a_restore_of_its_queue_does_not_run_a_kept_child_again() {
    let mut world = World::gathering(OTHER, 1);
    let backup = Backup::of(&world.host);
    world.finish_next(OTHER, Work::Succeed(Some(7)));
    world.apply(&Op::Purge(OTHER));
    let restored = backup.restore(&mut world.host, &[key(OTHER)]).unwrap();
    assert_eq!((restored.jobs, restored.skipped_jobs), (0, 1));
    assert_eq!((world.claim(OTHER), outcome(&world)), (None, KEPT));
}

#[test]
fn a_state_with_kept_children_keeps_its_bytes_before_and_after_the_sweep() {
    let mut world = gathered();
    world.apply(&Op::Delete(OTHER));
    for name in ["snapshot-5-purged-queue.hex", "snapshot-5-kept-child.hex"] {
        let mut bytes = Vec::new();
        world.partition().snapshot().write(&mut bytes).unwrap();
        let stored = fixture(name, &bytes);
        assert_eq!(hex(&bytes), hex(&stored), "{name}");
        world.host.partition = Partition::restore(&mut stored.as_slice()).unwrap();
        assert_eq!(outcome(&world), KEPT, "{name}");
        world.settle();
    }
}
