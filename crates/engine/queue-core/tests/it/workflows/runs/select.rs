//! The wait for the first of several signals and messages.

use job_core::{EventSource, PartSearch, PartType, State};
use queue_core::{Command, legacy};
use queue_model::rng::Rng;

use super::{name, select};
use crate::jobs::seeds;
use crate::workflows::continuations::next_round;
use crate::workflows::ops::{MAIN, Op, Work};
use crate::workflows::script::{FOREVER, PARENT, add, signal, step};
use crate::workflows::wait_sets::any;
use crate::workflows::world::World;

const CHANNELS: [&str; 2] = ["cart", "notes"];
const SIGNALS: [&str; 3] = ["checkout", "abort", "hold"];

impl World {
    /// Returns the channel or signal whose event has ended a select.
    fn winner(&self, wait: &str) -> Option<String> {
        let search = PartSearch {
            only: Some((PartType::Message, wait.into())),
            ..PartSearch::default()
        };
        let parts = self
            .partition()
            .job_parts(self.queue(MAIN)?, &self.parent().spec.id, &search, 1)?;
        let part = parts.first().filter(|part| *part.key.name == *wait)?;
        assert_eq!(
            part.output.is_some(),
            matches!(part.selected, Some(EventSource::Channel(_)))
        );
        Some(part.selected.as_ref()?.name().to_string())
    }

    /// Selects from all sources without waiting, and returns the winner.
    fn next(&mut self, wait: &str) -> Option<String> {
        assert_eq!(
            self.wait_for(&[select(wait, &CHANNELS, &SIGNALS, 0)]),
            (State::Running, vec![0])
        );
        self.winner(wait)
    }

    fn emit(&mut self, source: &str) {
        if CHANNELS.contains(&source) {
            self.send(source, 1, None);
        } else {
            self.must(&signal(source, 1));
        }
    }
}

#[test]
fn events_win_once_each_in_the_order_of_their_arrival_across_rounds_and_restarts() {
    for seed in seeds(30) {
        let mut rng = Rng::new(seed);
        let mut world = World::running();
        let mut unread = Vec::new();
        let mut sent_signals = Vec::new();

        for number in 0..60 {
            match rng.below(12) {
                0..6 => {
                    let source = rng.pick(&[CHANNELS.as_slice(), &SIGNALS].concat());
                    world.emit(source);
                    if !sent_signals.contains(&source) {
                        unread.push(source);
                        sent_signals.extend(SIGNALS.contains(&source).then_some(source));
                    }
                }
                6 => {
                    world.continue_with(PARENT, next_round(PARENT, 1, &[]));
                    world.claim(MAIN);
                    sent_signals.retain(|source| unread.contains(source));
                }
                7 => drop(world.apply(&Op::Restart)),
                _ => {
                    let expected = (!unread.is_empty()).then(|| unread.remove(0));
                    assert_eq!(
                        world.next(&format!("next-{number}")).as_deref(),
                        expected,
                        "seed {seed}"
                    );
                }
            }
        }
    }
}

#[test]
fn the_first_event_wakes_the_job_and_the_others_stay_unread() {
    for events in [["cart", "checkout"], ["checkout", "cart"]] {
        let mut world = World::running();
        assert_eq!(
            world.wait_for(&[select("first", &CHANNELS, &SIGNALS, FOREVER)]).0,
            State::Waiting
        );
        world.must(&signal("unrelated", 1));
        assert_eq!(world.state(PARENT), State::Waiting);

        for source in events {
            world.emit(source);
        }
        assert_eq!(world.claim(MAIN), Some(PARENT));
        assert_eq!(
            world.parent().workflow().unwrap().run.woken_by,
            Some(name("first"))
        );
        assert_eq!(
            [world.winner("first"), world.next("second")],
            events.map(|source| Some(source.to_owned()))
        );
    }
}

#[test]
fn an_event_after_the_timeout_is_kept_for_the_next_select() {
    let mut world = World::running();
    world.wait_for(&[select("first", &CHANNELS, &SIGNALS, 60)]);
    world.apply(&Op::Pass(60));
    world.emit("checkout");

    world.claim(MAIN);
    assert_eq!(world.winner("first"), None);
    assert_eq!(world.next("second").as_deref(), Some("checkout"));
}

#[test]
fn an_event_in_time_wins_although_the_worker_takes_it_after_the_deadline() {
    let mut world = World::running();
    let waits = vec![select("first", &CHANNELS, &SIGNALS, 10)];
    world.apply(&any(&waits, true));
    world.must(&add(PARENT, [step("book")]));
    world.emit("checkout");
    world.apply(&Op::Pass(20));

    world.apply(&Op::Work(
        PARENT,
        0,
        Work::WaitAny {
            waits,
            stays: true,
            seen: 1,
        },
    ));
    assert_eq!(world.winner("first").as_deref(), Some("checkout"));
}

#[test]
fn signals_from_before_the_upgrade_are_ordered_among_the_messages_by_their_time() {
    let mut world = World::running_at_level(legacy::LEVEL_26);
    let events = ["cart", "checkout", "notes"];
    for source in events {
        world.emit(source);
    }
    assert!(!world.parent().workflow().unwrap().needs_safe_defaults());

    world.ask(&Command::RaiseLevel {
        level: queue_core::LEVEL,
    });
    assert_eq!(["a", "b", "c"].map(|wait| world.next(wait).unwrap()), events);
}
