//! Jobs and their parts after a queue is restored from a backup.

use job_core::{PartState, State, WaitFor};
use queue_core::RestoredQueues;

use super::choice::Chooser;
use super::commands::key;
use super::ops::{DEAD, Decision, MAIN, OTHER, Op, THIRD, Work};
use super::script::{FOREVER, PARENT, REPLAY, add, signal, step, wait};
use super::wait_sets::{any, sleep};
use super::world::World;
use crate::jobs::seeds;
use crate::queue_restores::Backup;
use queue_model::rng::Rng;

impl World {
    pub(super) fn restore(&mut self, backup: &Backup, queues: &[usize]) -> RestoredQueues {
        let keys: Vec<_> = queues.iter().copied().map(key).collect();
        backup.restore(&mut self.host, &keys).unwrap()
    }

    /// Purges a queue, and finishes the resulting background work.
    pub(super) fn purge(&mut self, queue: usize) {
        self.apply(&Op::Purge(queue));
        self.settle();
    }

    fn messages_in(&self, queue: usize) -> u64 {
        let queue = self.partition().queue(self.queue(queue).unwrap());
        queue.unwrap().counters().total()
    }

    /// Returns a world in which [`PARENT`] is quarantined, with a step.
    fn quarantined() -> Self {
        let mut world = Self::running();
        world.must(&add(PARENT, [step("first")]));
        assert_eq!(world.work(PARENT, Work::FailForGood), State::Quarantined);
        world
    }
}

#[test]
fn a_waiting_workflow_returns_with_its_steps_and_takes_its_signal() {
    for loss in [Op::Purge(MAIN), Op::Delete(MAIN)] {
        let mut world = World::running();
        world.must(&add(PARENT, [step("first")]));
        world.must(&wait(WaitFor::Signal, "go", FOREVER));
        let backup = Backup::of(&world.host);
        let before = world.see(PARENT);
        world.apply(&loss);
        assert_eq!(world.restore(&backup, &[MAIN]).jobs, 1);
        assert_eq!((world.see(PARENT), world.claim(MAIN)), (before, None));
        world.must(&signal("go", 1));
        assert_eq!(world.claim(MAIN), Some(PARENT));
    }
}

#[test]
fn a_sleep_whose_date_has_passed_since_the_backup_is_due() {
    let mut world = World::running();
    world.apply(&any(&[sleep("first", 60), sleep("second", 120)], false));
    let backup = Backup::of(&world.host);
    world.purge(MAIN);
    world.apply(&Op::Pass(90));
    world.restore(&backup, &[MAIN]);
    world.settle();
    assert_eq!(
        (world.state(PARENT), world.order()),
        (State::Queued, vec!["first".to_owned()])
    );
}

#[test]
fn children_in_another_queue_return_unless_they_have_finished_since() {
    let mut world = World::gathering(OTHER, 3);
    world.apply(&Op::Submit((OTHER, 9), 0));
    let backup = Backup::of(&world.host);

    world.finish_next(OTHER, Work::Succeed(Some(7)));
    world.claim(OTHER);

    world.purge(MAIN);
    assert_eq!(world.state((OTHER, 3)), State::Cancelled);

    let answer = world.restore(&backup, &[MAIN]);
    assert_eq!(
        (answer.messages, answer.other_messages, answer.skipped_jobs),
        (1, 2, 1)
    );
    assert_eq!(world.see(PARENT).unwrap().parts[0].output, Some(7));

    for id in [9, 2, 3] {
        assert_eq!(world.claim(MAIN), None);
        assert_eq!(world.finish_next(OTHER, Work::Succeed(None)), (OTHER, id));
    }
    assert_eq!(world.claim(MAIN), Some(PARENT));
}

#[test]
fn a_parent_goes_on_at_once_if_its_children_have_finished_or_lost_their_queue() {
    for (is_deleted, expected) in [(false, PartState::Job(State::Succeeded)), (true, PartState::Lost)] {
        let mut world = World::gathering(OTHER, 1);
        let backup = Backup::of(&world.host);
        world.finish_next(OTHER, Work::Succeed(None));
        world.purge(MAIN);
        if is_deleted {
            world.apply(&Op::Delete(OTHER));
        }
        world.restore(&backup, &[MAIN]);
        assert_eq!(world.part_states(PARENT), [expected]);
        assert_eq!(world.claim(MAIN), Some(PARENT));
    }
}

#[test]
fn a_parent_can_add_the_children_again_that_it_added_after_the_backup() {
    let mut world = World::running();
    let backup = Backup::of(&world.host);
    world.add_children(PARENT, OTHER, 1..3);
    let child = world.claim(OTHER).unwrap();
    world.add_children(child, THIRD, 3..4);
    world.purge(MAIN);
    assert_eq!(world.restore(&backup, &[MAIN]).forgotten_children, 3);
    world.apply(&Op::Pass(60));
    assert_eq!(world.claim(MAIN), Some(PARENT));
    assert_eq!(world.add_children(PARENT, OTHER, 1..3), 2);
}

#[test]
fn a_child_returns_to_the_parent_that_has_lost_it() {
    let mut world = World::gathering(OTHER, 1);
    let backup = Backup::of(&world.host);
    world.purge(OTHER);
    assert_eq!(world.part_states(PARENT), [PartState::Lost]);
    world.restore(&backup, &[OTHER]);
    world.finish_next(OTHER, Work::Succeed(None));
    assert_eq!(world.part_states(PARENT), [PartState::Job(State::Succeeded)]);
}

#[test]
fn a_quarantined_job_returns_once_whichever_of_its_queues_was_lost() {
    for lost in [&[MAIN][..], &[DEAD], &[MAIN, DEAD]] {
        let mut world = World::quarantined();
        let backup = Backup::of(&world.host);
        let before = world.see(PARENT);

        lost.iter().for_each(|queue| world.purge(*queue));
        world.restore(&backup, lost);

        assert_eq!(world.see(PARENT), before, "{lost:?}");
        assert_eq!(
            [MAIN, DEAD].map(|queue| world.messages_in(queue)),
            [0, 1],
            "{lost:?}"
        );

        world.must(&Op::Decide(PARENT, REPLAY));
        assert_eq!(world.claim(MAIN), Some(PARENT));
    }
}

#[test]
fn a_quarantined_job_is_held_in_its_own_queue_if_its_dead_letter_queue_is_missing() {
    let mut world = World::quarantined();
    let backup = Backup::of(&world.host);
    world.apply(&Op::Delete(DEAD));
    world.purge(MAIN);
    world.restore(&backup, &[MAIN]);
    assert_eq!(
        (world.state(PARENT), world.messages_in(MAIN)),
        (State::Quarantined, 1)
    );
    assert_eq!(world.claim(MAIN), None);
}

#[test]
fn a_job_that_was_done_since_stays_done_and_one_that_was_discarded_returns() {
    let mut world = World::new();
    for id in 1..=3 {
        world.apply(&Op::Submit((MAIN, id), 0));
    }
    let backup = Backup::of(&world.host);

    world.purge(MAIN);
    for id in [1, 2, 4] {
        world.apply(&Op::Submit((MAIN, id), 0));
    }
    world.must(&Op::Decide((MAIN, 2), Decision::Discard));
    world.finish_next(MAIN, Work::Succeed(None));
    world.finish_next(MAIN, Work::Succeed(None));

    let answer = world.restore(&backup, &[MAIN]);
    assert_eq!((answer.jobs, answer.skipped_jobs), (2, 1));
    let states = [1, 2, 3, 4].map(|id| world.state((MAIN, id)));
    assert_eq!(
        states,
        [State::Succeeded, State::Queued, State::Queued, State::Succeeded]
    );
}

#[test]
fn any_family_survives_the_loss_and_the_restore_of_any_of_its_queues() {
    const CHOICES: [&[usize]; 6] = [
        &[MAIN],
        &[OTHER],
        &[THIRD],
        &[DEAD],
        &[MAIN, DEAD],
        &[MAIN, OTHER],
    ];

    let mut compared = 0;
    let mut rounds = 0;

    for seed in seeds(30) {
        let mut world = World::new();
        let mut chooser = Chooser::new(seed, false);
        let mut rng = Rng::new(!seed);

        let mut play = |world: &mut World, calls| {
            for _ in 0..calls {
                let op = chooser.next(world);
                world.apply(&op);
            }
        };

        for _ in 0..6 {
            play(&mut world, 50);
            world.settle();

            let backup = Backup::of(&world.host);
            let lost = rng.pick(&CHOICES);
            let calls = rng.pick(&[0, 0, 40]);
            if !lost.iter().all(|queue| backup.has(&key(*queue))) {
                continue;
            }

            let see = |world: &World| -> Vec<_> {
                let own = world
                    .listed()
                    .into_iter()
                    .filter(|(name, _)| lost.contains(&name.0));
                own.map(|(name, _)| (name, world.see(name))).collect()
            };
            let expected = see(&world);

            play(&mut world, calls);
            for queue in lost {
                let deletes = rng.percent(30);
                world.apply(&if deletes {
                    Op::Delete(*queue)
                } else {
                    Op::Purge(*queue)
                });
            }
            if rng.percent(50) {
                world.settle();
            }

            world.restore(&backup, lost);
            rounds += 1;
            if calls == 0 {
                assert_eq!(see(&world), expected, "seed {seed}");
                compared += expected.len();
            }
        }

        play(&mut world, 50);
        world.settle();
        world.host.check();
    }

    assert!(compared >= rounds, "only {compared} jobs in {rounds} restores");
}
