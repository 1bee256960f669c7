//! Plays operations on a partition and on the model, and compares both after each operation.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use job_core::limits::CHORES_MAX;
use job_core::{PartKey, PartSearch, PartType, State};
use queue_core::Command;

use super::choice::Chooser;
use super::model::Model;
use super::mutant::Bug;
use super::ops::{Answer, DEAD, Decision, Name, Op, QUEUES};
use super::world::World;
use crate::host::account;
use queue_model::shrink::{self, shrink};

const OPERATIONS: usize = 160;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Modelled,
    Planted(Bug),
    /// Families are so large that commands overlap unfinished background work. The model has no background
    /// work, so only invariants are checked.
    Crowded,
}

struct Run {
    mode: Mode,
    world: World,
    model: Model,
}

/// Plays the sequence of a seed. Returns the rare cases that occurred, or the operations up to the failure.
pub(super) fn play(seed: u64, mode: Mode) -> Result<BTreeSet<&'static str>, Vec<Op>> {
    let mut chooser = Chooser::new(seed, mode == Mode::Crowded);
    let mut ops = Vec::new();
    let cases = attempt(mode, |world| {
        let op = (ops.len() < OPERATIONS).then(|| chooser.next(world));
        ops.extend(op.clone());
        op
    });
    cases.map_err(|_| ops)
}

/// Returns the report of a failure, with the operations shrunk to a short failing sequence.
pub(super) fn report(seed: u64, mode: Mode, ops: &[Op]) -> String {
    let replay = |ops: &[Op]| {
        let mut ops = ops.iter().cloned();
        attempt(mode, |_| ops.next()).err()
    };
    let ops = shrink(ops, |ops| replay(ops).is_some());
    shrink::report(&shrink::name(seed), &ops, &replay(&ops).unwrap_or_default())
}

/// Plays operations until `next` returns `None`. A panic from a broken invariant becomes an ordinary failure.
fn attempt(mode: Mode, mut next: impl FnMut(&World) -> Option<Op>) -> Result<BTreeSet<&'static str>, String> {
    let played = catch_unwind(AssertUnwindSafe(|| {
        let mut world = World::new();
        let model = Model::new();
        world.awaits_sweeps = mode != Mode::Crowded;
        let mut run = Run { mode, world, model };

        while let Some(op) = next(&run.world) {
            run.step(&op).map_err(|error| format!("after {op:?}: {error}"))?;
        }

        leaves_nothing(&mut run.world);
        Ok(run.model.cases)
    }));

    played.unwrap_or_else(|panic| {
        Err(panic
            .downcast::<String>()
            .map_or_else(|_| "a panic".to_owned(), |text| *text))
    })
}

impl Run {
    fn step(&mut self, op: &Op) -> Result<(), String> {
        if self.mode == Mode::Crowded {
            return self.step_in_crowd(op);
        }

        let answer = match self.mode {
            Mode::Planted(bug) => bug.apply(&mut self.world, op),
            Mode::Modelled | Mode::Crowded => self.world.apply(op),
        };
        self.world.host.check();

        let claimed = if let Answer::Claimed(Some((name, _))) = answer {
            Some(name)
        } else {
            None
        };
        same("the answer", &answer, &self.model.apply(op, claimed))?;

        if self.world.partition().has_garbage() {
            return Ok(());
        }

        let listed: Vec<_> = self.world.listed().into_iter().map(|(name, _)| name).collect();
        same("the lists", &listed, &self.model.names())?;
        for name in listed {
            same(
                &format!("job {name:?}"),
                &self.world.see(name),
                &Some(self.model.see(name)),
            )?;
        }

        if let Op::Work(name, ..) = op {
            self.check_pages(*name)?;
        }
        Ok(())
    }

    fn step_in_crowd(&mut self, op: &Op) -> Result<(), String> {
        let cancelled = |world: &World| {
            world
                .listed()
                .iter()
                .filter(|(_, state)| *state == State::Cancelled)
                .count()
        };

        let before = cancelled(&self.world);
        let index = self.world.host.index;
        if self.world.partition().has_garbage() {
            self.model.cases.insert("a command meets background work");
        }

        self.world.apply(op);
        self.world.host.check();

        // The command itself may cancel one more job.
        let is_bounded = cancelled(&self.world) <= before + CHORES_MAX as usize + 1;
        let is_one_command = *op != Op::Move && self.world.host.index == index + 1;
        same("bounded work", &(is_bounded || !is_one_command), &true)
    }

    /// Checks that paged searches return the same parts as a filter over all parts.
    fn check_pages(&self, name: Name) -> Result<(), String> {
        let all = self
            .world
            .parts(name, &PartSearch::default(), usize::MAX)
            .unwrap_or_default();

        for only in [None, Some((PartType::Child, "a.")), Some((PartType::Signal, ""))] {
            let is_wanted = |key: &&PartKey| {
                only.is_none_or(|(kind, prefix)| key.kind == kind && key.name.starts_with(prefix))
            };
            let expected: Vec<_> = all
                .iter()
                .map(|part| &part.key)
                .filter(is_wanted)
                .cloned()
                .collect();

            let only = only.map(|(kind, prefix)| (kind, prefix.into()));
            let mut found = Vec::new();
            let mut search = PartSearch {
                only,
                ..PartSearch::default()
            };
            while let Some(page) = self.world.parts(name, &search, 2).filter(|page| !page.is_empty()) {
                found.extend(page.into_iter().map(|part| part.key));
                search.after = found.last().cloned();
            }

            same("a search", &found, &expected)?;
        }

        Ok(())
    }
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, seen: &T, expected: &T) -> Result<(), String> {
    if seen == expected {
        Ok(())
    } else {
        Err(format!("{what}\n  is        {seen:?}\n  should be {expected:?}"))
    }
}

/// Ends and forgets every job. Then checks that neither partition has a row or a slot, and that the account
/// uses only the resources of its empty queues.
pub(super) fn leaves_nothing(world: &mut World) {
    world.settle();

    for (name, _) in world.listed().into_iter().filter(|(_, state)| !state.has_ended()) {
        world.apply(&Op::Decide(name, Decision::Cancel { is_forced: true }));
    }
    world.apply(&Op::Purge(DEAD));
    world.settle();

    while world.partition().ledger().first_end().is_some() {
        world.apply(&Op::Forget(0));
    }
    world.settle();

    while world.spare.partition.has_garbage() {
        world.spare.apply(&Command::Tick);
    }

    for host in [&world.host, &world.spare] {
        host.check();
        assert!(
            host.partition.ledger().is_empty(),
            "{:?}",
            host.partition.ledger()
        );
        assert_eq!(host.partition.slots(), host.partition.free_slots(), "slots");
    }

    for queue in 0..QUEUES.len() {
        world.apply(&Op::Create(queue));
    }
    let [held, empty] = [world, &World::new()].map(|world| world.partition().held(account(1)));
    assert_eq!(held, empty, "what the account holds");
}
