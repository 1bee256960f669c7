//! Children cancelled by the parent: by a report, across continuations, and after a restore of the children's
//! queue.

use job_core::State;

use super::{cancel_gather, with_cleanup};
use crate::queue_restores::Backup;
use crate::workflows::continuations::next_round;
use crate::workflows::ops::{Decision, MAIN, NewPartKind, OTHER, Op, THIRD, Work};
use crate::workflows::run::leaves_nothing;
use crate::workflows::script::{CANCEL, PARENT, add};
use crate::workflows::world::World;

#[test]
fn cancelling_a_gather_reaches_only_its_own_children() {
    let mut world = World::running();
    let names = ["ship.0", "ship.1", "ship.1.0", "shipment.0"];
    let children = (1..)
        .zip(names)
        .map(|(id, name)| NewPartKind::Child(name.to_owned(), (OTHER, id), 0));
    world.must(&add(PARENT, children));

    world.report(cancel_gather("ship"));
    let states = [1, 2, 3, 4].map(|id| world.state((OTHER, id)));
    assert_eq!(
        states,
        [State::Cancelled, State::Cancelled, State::Queued, State::Queued]
    );
}

#[test]
fn a_cleanup_cancels_the_earlier_children_and_keeps_its_own() {
    let mut world = World::cleaning_up();
    world.add_children(PARENT, OTHER, 1..400);
    world.must(&Op::Decide(PARENT, CANCEL));
    world.add_children(PARENT, OTHER, 400..401);
    world.interrupt("c");

    world.add_children(PARENT, THIRD, 500..501);
    world.work(PARENT, Work::Succeed(None));
    world.settle();
    assert_eq!(world.count(State::Cancelled), 401);
    assert_eq!(world.state((THIRD, 500)), State::Queued);
}

#[test]
fn a_child_cleans_up_when_its_parent_is_cancelled() {
    let mut world = World::gathering(OTHER, 1);
    let child = world.claim(OTHER).unwrap();
    world.heartbeat(child, with_cleanup(), None);
    world.add_children(child, THIRD, 2..3);
    world.gather(child);

    world.must(&Op::Decide(PARENT, CANCEL));
    world.settle();
    assert!(world.job(child).unwrap().is_cancelling());
    assert_eq!(world.state((THIRD, 2)), State::Cancelled);
}

#[test]
fn a_cancel_reaches_the_open_children_of_earlier_rounds() {
    let mut world = World::running();
    for round in 1..=2 {
        world.add_children(PARENT, OTHER, 2 * round..2 * round + 2);
        world.continue_with(PARENT, next_round(PARENT, 1, &[]));
        world.claim(MAIN);
    }
    world.finish_next(OTHER, Work::Succeed(None));
    world.apply(&Op::Move);
    assert_eq!(world.see(PARENT).unwrap().parts, []);

    world.must(&Op::Decide(PARENT, CANCEL));
    world.work(PARENT, Work::FailForGood);
    world.settle();
    assert_eq!(world.count(State::Cancelled), 4);
    leaves_nothing(&mut world);
}

#[test]
fn a_child_of_an_earlier_round_outlives_the_success_of_its_parent() {
    let mut world = World::running();
    world.add_children(PARENT, OTHER, 1..2);
    world.continue_with(PARENT, next_round(PARENT, 1, &[]));
    world.finish_next(MAIN, Work::Succeed(None));
    world.apply(&Op::Forget(0));
    world.settle();

    assert_eq!(world.finish_next(OTHER, Work::Succeed(None)), (OTHER, 1));
    leaves_nothing(&mut world);
}

#[test]
fn a_restored_child_stays_cancelled() {
    let cancel_parent = |world: &mut World| {
        world.must(&Op::Decide(PARENT, CANCEL));
        world.interrupt("c");
        world.work(PARENT, Work::Succeed(None));
    };
    let cancel_and_continue = |world: &mut World| {
        world.report(cancel_gather("c"));
        world.continue_with(PARENT, next_round(PARENT, 1, &[]));
    };
    let cancel_by_force = |world: &mut World| {
        world.must(&Op::Decide(PARENT, Decision::Cancel { is_forced: true }));
    };
    let cancels: [fn(&mut World); 3] = [cancel_parent, cancel_and_continue, cancel_by_force];

    for cancel in cancels {
        let mut world = World::cleaning_up();
        world.add_children(PARENT, OTHER, 1..3);
        world.claim(OTHER);
        let backup = Backup::of(&world.host);

        cancel(&mut world);
        world.purge(OTHER);
        world.restore(&backup, &[OTHER]);
        assert_eq!([1, 2].map(|id| world.state((OTHER, id))), [State::Cancelled; 2]);
        world.host.check();
    }
}
