//! Planted bugs that the model must detect. Each bug changes the operations, so that the partition behaves as
//! if faulty.

use job_core::{State, WaitFor};

use super::ops::{Answer, Decision, NewPartKind, Op, Work};
use super::world::World;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bug {
    StaleLeaseAddsParts,
    KnownChildIsNotCompared,
    ReplayDropsParts,
    FreshReplayKeepsParts,
    WaitEndsEarly,
    FirstChildWakesParent,
    CancelSparesChildren,
    QuarantineCancelsChildren,
    ForgettingLosesSteps,
    SetForgetsItsDates,
    SeenIsIgnored,
}

impl Bug {
    pub(super) const ALL: [Self; 11] = [
        Self::StaleLeaseAddsParts,
        Self::KnownChildIsNotCompared,
        Self::ReplayDropsParts,
        Self::FreshReplayKeepsParts,
        Self::WaitEndsEarly,
        Self::FirstChildWakesParent,
        Self::CancelSparesChildren,
        Self::QuarantineCancelsChildren,
        Self::ForgettingLosesSteps,
        Self::SetForgetsItsDates,
        Self::SeenIsIgnored,
    ];

    pub(super) fn apply(self, world: &mut World, op: &Op) -> Answer {
        let mut op = op.clone();
        self.distort(world, &mut op);

        if let (Self::SetForgetsItsDates, Op::Work(name, 0, Work::WaitAny { .. })) = (self, &op)
            && world.see(*name).is_some_and(|job| job.state == State::Running)
        {
            let waits = Vec::new();
            let stays = true;
            let seen = 0;
            world.apply(&Op::Work(*name, 0, Work::WaitAny { waits, stays, seen }));
        }

        let answer = world.apply(&op);
        for further in self.consequences(world, &op, &answer) {
            world.apply(&further);
        }
        answer
    }

    fn distort(self, world: &World, op: &mut Op) {
        match (self, op) {
            (Self::StaleLeaseAddsParts, Op::Work(name, age, Work::Add(_))) => {
                let exists = world.leases.get(name).is_some_and(|leases| leases.len() > *age);
                *age = if exists { 0 } else { *age };
            }
            (Self::KnownChildIsNotCompared, Op::Work(name, _, Work::Add(parts))) => {
                let known = world.see(*name).map(|job| job.parts).unwrap_or_default();
                for part in parts {
                    if let NewPartKind::Child(name, _, payload) = part
                        && let Some(first) = known
                            .iter()
                            .filter(|part| part.name == *name)
                            .find_map(|part| part.child)
                    {
                        *payload = world.see(first).map_or(*payload, |first| first.payload);
                    }
                }
            }
            (Self::ReplayDropsParts, Op::Decide(_, Decision::Replay { is_fresh, .. })) => *is_fresh = true,
            (Self::FreshReplayKeepsParts, Op::Decide(_, Decision::Replay { is_fresh, .. })) => {
                *is_fresh = false
            }
            (Self::WaitEndsEarly, Op::Work(_, _, Work::Wait(_, _, seconds @ 2..))) => *seconds -= 1,
            (Self::SeenIsIgnored, Op::Work(_, _, Work::AddAfter(seen, _))) => *seen = 0,
            _ => {}
        }
    }

    fn consequences(self, world: &World, op: &Op, answer: &Answer) -> Vec<Op> {
        let children = |name| {
            let parts = world.see(name).into_iter().flat_map(|job| job.parts);
            parts.filter_map(|part| part.child)
        };

        match (self, op, answer) {
            (Self::FirstChildWakesParent, Op::Work(child, ..), Answer::State(State::Succeeded)) => {
                let parent = world.see(*child).and_then(|child| child.parent);
                let waits = |(parent, _): &_| {
                    matches!(
                        world.see(*parent).and_then(|job| job.wait),
                        Some((WaitFor::Children, _))
                    )
                };
                parent
                    .filter(waits)
                    .map(|(parent, _)| Op::Decide(parent, Decision::Run))
                    .into_iter()
                    .collect()
            }
            (Self::CancelSparesChildren, Op::Decide(name, _), Answer::State(State::Cancelled)) => {
                let queued = children(*name).filter_map(|child| Some((child, world.see(child)?)));
                let queued = queued.filter(|(_, child)| child.state == State::Queued);
                let replay = |payload| Decision::Replay {
                    payload,
                    is_fresh: false,
                };
                queued
                    .map(|(name, child)| Op::Decide(name, replay(Some(child.payload))))
                    .collect()
            }
            (Self::QuarantineCancelsChildren, Op::Work(name, ..), Answer::State(State::Quarantined)) => {
                let cancel = Decision::Cancel { is_forced: false };
                children(*name).map(|child| Op::Decide(child, cancel)).collect()
            }
            (Self::ForgettingLosesSteps, Op::Forget(_), _) => {
                let step = || Some((job_core::PartType::Step, "a".to_owned()));
                world
                    .listed()
                    .into_iter()
                    .map(|(name, _)| Op::Lose(name, step()))
                    .collect()
            }
            _ => Vec::new(),
        }
    }
}
