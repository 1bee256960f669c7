//! Chooses the next operation of a random sequence: usually an operation that some job's state allows, and
//! occasionally an arbitrary one.

use job_core::{PartType, State, WaitFor};

use super::ops::{DEAD, Decision, LEASE_SECONDS, MAIN, Name, NewPartKind, NewWait, OTHER, Op, THIRD, Work};
use super::world::World;
use queue_model::rng::Rng;

const WORKED: [usize; 3] = [MAIN, OTHER, THIRD];
const MODELLED_TYPES: [PartType; 4] = [PartType::Step, PartType::Child, PartType::Signal, PartType::Timer];
/// Few names, so that collisions are common. Some names are prefixes of others, and `-` sorts before `.`.
const NAMES: [&str; 3] = ["a", "b", "a.0"];
const CHILDREN: [&str; 7] = ["a.0", "a.1", "a.0.0", "a", "a-b.0", "ab.0", "b.0"];

pub(super) struct Chooser {
    rng: Rng,
    /// Whether calls add a hundred parts at a time, so that background work takes several commands.
    is_crowded: bool,
    last_id: u32,
    last_call: Option<Op>,
    jobs: Vec<(Name, State)>,
}

impl Chooser {
    pub(super) fn new(seed: u64, is_crowded: bool) -> Self {
        Self {
            rng: Rng::new(seed),
            is_crowded,
            last_id: 0,
            last_call: None,
            jobs: Vec::new(),
        }
    }

    pub(super) fn next(&mut self, world: &World) -> Op {
        self.jobs = world.listed();

        if world.partition().has_garbage() && !self.is_crowded && self.rng.percent(60) {
            return self
                .rng
                .pick(&[&Op::Pass(0), &Op::Pass(0), &Op::Move, &Op::Restart])
                .clone();
        }

        let missing = WORKED.into_iter().find(|queue| world.queue(*queue).is_none());
        if let Some(queue) = missing.filter(|_| self.rng.percent(30)) {
            return Op::Create(queue);
        }

        let is_idle = !self.jobs.iter().any(|(_, state)| state.is_open());
        let has_worker = self.jobs.iter().any(|(_, state)| *state == State::Running);
        match self.rng.below(100) {
            0..50 if is_idle => Op::Submit(self.new_name(), 0),
            0..46 if has_worker => self.call(),
            0..6 => self.call(),
            6..60 => Op::Claim(self.job(&[State::Queued]).0),
            60..63 => self.last_call.clone().unwrap_or(Op::Restart),
            63..65 => Op::Submit(self.new_name(), self.value()),
            65..72 => Op::Signal(
                self.job(&[State::Waiting, State::Running]),
                self.name(),
                self.value(),
            ),
            72..85 => self.decision(),
            85..91 => Op::Pass(self.rng.pick(&[1, 2, 5, LEASE_SECONDS - 1, LEASE_SECONDS])),
            91..94 => Op::Forget(self.rng.pick(&[0, 0, 2, LEASE_SECONDS])),
            _ => self.upheaval(),
        }
    }

    fn upheaval(&mut self) -> Op {
        match self.rng.below(12) {
            0..2 => Op::Purge(self.rng.pick(&WORKED)),
            2 => Op::Purge(DEAD),
            3 => Op::Delete(self.rng.pick(&WORKED)),
            4..6 => Op::Lose(self.job(&[State::Succeeded]), None),
            6..8 => {
                let part = (self.rng.pick(&MODELLED_TYPES), self.name());
                Op::Lose(self.job(&State::ALL), Some(part))
            }
            8..10 => Op::Restart,
            _ => Op::Move,
        }
    }

    /// Returns a job that is usually in one of `states`.
    fn job(&mut self, states: &[State]) -> Name {
        let is_any = self.rng.percent(8);
        // In a crowded run, the first jobs are the parents.
        let most = if self.is_crowded && self.rng.percent(70) {
            3
        } else {
            usize::MAX
        };

        let fitting = self
            .jobs
            .iter()
            .filter(|(_, state)| is_any || states.contains(state));
        let mut fitting: Vec<_> = fitting.map(|(name, _)| *name).collect();
        fitting.sort_unstable_by_key(|name| name.1);
        fitting.truncate(most);

        if fitting.is_empty() {
            (self.rng.pick(&WORKED), self.rng.below_u32(self.last_id + 1))
        } else {
            self.rng.pick(&fitting)
        }
    }

    /// Returns a name that is usually unused.
    fn new_name(&mut self) -> Name {
        self.last_id += 1;
        let id = if self.rng.percent(6) {
            self.rng.below_u32(self.last_id)
        } else {
            self.last_id
        };
        (self.rng.pick(&WORKED), id)
    }

    fn name(&mut self) -> String {
        self.rng.pick(&NAMES).to_owned()
    }

    fn value(&mut self) -> u8 {
        self.rng.pick(&[0, 0, 0, 1, 2])
    }

    fn call(&mut self) -> Op {
        let job = if self.rng.percent(85) {
            self.job(&[State::Running])
        } else {
            self.job(&[State::Queued, State::Waiting])
        };

        let work = match self.rng.below(100) {
            0..25 if self.is_crowded && self.jobs.len() < 500 => Work::Add(self.crowd()),
            0..20 => Work::Add(self.parts()),
            20..34 => Work::AddAfter(self.rng.below_u32(4), self.parts()),
            34..48 => {
                let (target, name, seconds) = self.wait();
                Work::Wait(target, name, seconds)
            }
            48..62 => self.wait_any(),
            62..65 => Work::Heartbeat,
            65..79 => Work::Succeed(self.rng.percent(70).then(|| self.value())),
            79..86 => Work::Retry(self.rng.pick(&[0, 0, 2])),
            86..96 => Work::FailForGood,
            _ => Work::GiveBack,
        };

        let call = Op::Work(job, usize::from(self.rng.percent(7)), work);
        self.last_call.insert(call).clone()
    }

    fn wait(&mut self) -> NewWait {
        let target = match self.rng.below(16) {
            0..3 => WaitFor::Time,
            3..6 => WaitFor::Signal,
            6..8 => WaitFor::SignalOf(self.name().parse().unwrap()),
            8..12 => WaitFor::Children,
            12..15 => WaitFor::Gather,
            _ => return (WaitFor::Room(0), self.name(), self.rng.pick(&[5, 500])),
        };
        (
            target,
            self.name(),
            self.rng.pick(&[0, 1, 1, 5, LEASE_SECONDS, 500, 500]),
        )
    }

    /// Returns a set of waits. Half of the sets draw from the same waits, so that waits are repeated.
    fn wait_any(&mut self) -> Work {
        let waits = if self.rng.percent(50) {
            let signal = WaitFor::SignalOf("b".parse().unwrap());
            let usual = [
                (WaitFor::Time, "t", 2),
                (signal, "u", 5),
                (WaitFor::Signal, "b", 1),
                (WaitFor::Signal, "a", 500),
            ];
            let kept = usual.into_iter().filter(|_| self.rng.percent(75));
            kept.map(|(target, name, seconds)| (target, name.to_owned(), seconds))
                .collect()
        } else {
            (0..self.rng.below(4)).map(|_| self.wait()).collect()
        };

        let stays = self.rng.percent(45);
        let seen = self.rng.below_u32(4);
        Work::WaitAny { waits, stays, seen }
    }

    fn parts(&mut self) -> Vec<NewPartKind> {
        (0..=self.rng.below(3)).map(|_| self.part()).collect()
    }

    fn part(&mut self) -> NewPartKind {
        match self.rng.below(100) {
            0..20 => NewPartKind::Step(self.name(), self.value()),
            20..36 => NewPartKind::Failed(self.name(), self.value()),
            36..40 => NewPartKind::Outcome(self.name(), self.value()),
            _ => NewPartKind::Child(self.rng.pick(&CHILDREN).to_owned(), self.new_name(), self.value()),
        }
    }

    fn crowd(&mut self) -> Vec<NewPartKind> {
        let queue = self.rng.pick(&WORKED);
        let first = self.last_id + 1;
        self.last_id += 100;
        let part = |id| match id % 5 {
            0 => NewPartKind::Step(format!("s{id}"), 1),
            _ => NewPartKind::Child(format!("a.{id}"), (queue, id), 0),
        };
        (first..=self.last_id).map(part).collect()
    }

    fn decision(&mut self) -> Op {
        let unfinished = [State::Queued, State::Running, State::Waiting, State::Quarantined];
        let is_fresh = self.rng.percent(25);

        let (states, decision): (&[State], _) = match self.rng.below(13) {
            0..2 => (
                &unfinished,
                Decision::Cancel {
                    is_forced: self.rng.percent(30),
                },
            ),
            2 => (&unfinished, Decision::Discard),
            3..5 => (&[State::Waiting], Decision::Run),
            5..9 => (
                &[State::Quarantined],
                Decision::Replay {
                    payload: None,
                    is_fresh,
                },
            ),
            _ => {
                let payload = Some(self.value());
                (
                    &[State::Quarantined, State::Cancelled, State::Discarded],
                    Decision::Replay { payload, is_fresh },
                )
            }
        };

        Op::Decide(self.job(states), decision)
    }
}
