//! Shorthands for the operations that tests of single rules use.

use std::ops::Range;

use job_core::{PartState, State, WaitFor};
use queue_core::{Command, OperatorChange, Quotas};

use super::ops::{Answer, Decision, MAIN, Name, NewPartKind, Op, Work};
use super::world::World;
use crate::host::account;

pub(super) const PARENT: Name = (MAIN, 0);
pub(super) const CANCEL: Decision = Decision::Cancel { is_forced: false };
pub(super) const REPLAY: Decision = Decision::Replay {
    payload: None,
    is_fresh: false,
};
/// The longest wait.
pub(super) const FOREVER: u32 = 400 * 24 * 3_600;

pub(super) fn step(name: impl ToString) -> NewPartKind {
    NewPartKind::Step(name.to_string(), 1)
}

/// Returns a child of the wait `c`.
pub(super) fn child(name: Name) -> NewPartKind {
    NewPartKind::Child(format!("c.{}", name.1), name, 0)
}

pub(super) fn add(parent: Name, parts: impl IntoIterator<Item = NewPartKind>) -> Op {
    Op::Work(parent, 0, Work::Add(parts.into_iter().collect()))
}

pub(super) fn wait(target: WaitFor, name: &str, seconds: u32) -> Op {
    Op::Work(PARENT, 0, Work::Wait(target, name.to_owned(), seconds))
}

pub(super) fn signal(name: impl ToString, value: u8) -> Op {
    Op::Signal(PARENT, name.to_string(), value)
}

impl World {
    /// Returns a world in which [`PARENT`] is running.
    pub(super) fn running() -> Self {
        Self::running_at_level(queue_core::LEVEL)
    }

    pub(super) fn running_at_level(level: u32) -> Self {
        let mut world = Self::at_level(level);
        world.apply(&Op::Submit(PARENT, 0));
        assert_eq!(world.claim(MAIN), Some(PARENT));
        world
    }

    /// Returns a world in which [`PARENT`] waits for `children` children in `queue`. Child ids begin at 1.
    pub(super) fn gathering(queue: usize, children: u32) -> Self {
        let mut world = Self::running();
        world.add_children(PARENT, queue, 1..children + 1);
        assert_eq!(world.gather(PARENT), State::Waiting);
        world
    }

    pub(super) fn claim(&mut self, queue: usize) -> Option<Name> {
        let Answer::Claimed(claimed) = self.apply(&Op::Claim(queue)) else {
            panic!("queue {queue} is missing")
        };
        claimed.map(|(name, _)| name)
    }

    /// Applies an operation that must succeed, and returns the job's state.
    #[track_caller]
    pub(super) fn must(&mut self, op: &Op) -> State {
        let answer = self.apply(op);
        let (Answer::State(state) | Answer::Parts(state, _)) = answer else {
            panic!("{op:?} got {answer:?}")
        };
        state
    }

    #[track_caller]
    pub(super) fn work(&mut self, name: Name, work: Work) -> State {
        self.must(&Op::Work(name, 0, work))
    }

    /// Claims the next job of a queue, and reports `work` for that job.
    #[track_caller]
    pub(super) fn finish_next(&mut self, queue: usize, work: Work) -> Name {
        let name = self.claim(queue).unwrap();
        self.work(name, work);
        name
    }

    /// Adds parts in calls of the largest size, and returns how many were new.
    pub(super) fn add_all(&mut self, parent: Name, parts: impl Iterator<Item = NewPartKind>) -> usize {
        let count = |call: &[NewPartKind]| {
            let answer = self.apply(&add(parent, call.to_vec()));
            let Answer::Parts(State::Running, parts) = answer else {
                panic!("{answer:?}")
            };
            parts.iter().filter(|(_, is_new)| *is_new).count()
        };
        parts.collect::<Vec<_>>().chunks(100).map(count).sum()
    }

    pub(super) fn add_children(&mut self, parent: Name, queue: usize, ids: Range<u32>) -> usize {
        self.add_all(parent, ids.map(|id| child((queue, id))))
    }

    #[track_caller]
    pub(super) fn gather(&mut self, parent: Name) -> State {
        self.work(parent, Work::Wait(WaitFor::Children, "c".to_owned(), FOREVER))
    }

    #[track_caller]
    pub(super) fn state(&self, name: Name) -> State {
        self.job(name).unwrap().state
    }

    pub(super) fn part_states(&self, name: Name) -> Vec<PartState> {
        self.see(name)
            .unwrap()
            .parts
            .iter()
            .map(|part| part.state)
            .collect()
    }

    pub(super) fn count(&self, state: State) -> usize {
        self.listed().iter().filter(|(_, found)| *found == state).count()
    }

    pub(super) fn used_slots(&self) -> usize {
        self.partition().slots() - self.partition().free_slots()
    }

    /// Asserts that an operation is rejected with `refusal`, and stores nothing.
    #[track_caller]
    pub(super) fn refuses(&mut self, op: &Op, refusal: Answer) {
        self.refuses_command(&self.command(op).unwrap(), refusal);
    }

    #[track_caller]
    pub(super) fn refuses_command(&mut self, command: &Command, refusal: Answer) {
        let stored = |world: &Self| {
            let held = world.partition().held(account(1));
            (world.see(PARENT), world.listed(), world.used_slots(), held)
        };
        let before = stored(self);
        assert_eq!(self.ask(command), refusal);
        assert!(stored(self) == before, "{command:?} has stored something");
    }

    pub(super) fn set_quotas(&mut self, quotas: Quotas) {
        let tenant = account(1);
        let name = "shop".into();
        self.ask(&Command::Operate(Box::new(OperatorChange::CreateTenant {
            tenant,
            name,
        })));
        let change = OperatorChange::SetQuotas { tenant, quotas };
        assert_eq!(self.ask(&Command::Operate(Box::new(change))), Answer::Done);
    }
}
