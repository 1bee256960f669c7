//! Seeded sequences that mix the calls of feature levels 26 and 27 into the operations of the model's chooser.
//!
//! The partition's invariants are checked after each command, and every inbox is compared with a queue of the accepted
//! messages.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use job_core::{PartType, State, StepReport};
use queue_core::{Command, WorkflowError};
use queue_model::rng::Rng;

use super::{
    announce, cancel_gather, cancelled_command, for_cancelled_children, for_retry, heartbeat_command,
    interrupt_command, marks, name, receive, report_command, retry, select, send_command, with_cleanup,
};
use crate::jobs::seeds;
use crate::workflows::choice::Chooser;
use crate::workflows::continuations::next_round;
use crate::workflows::ops::{Answer, Name, Op, Value, Work};
use crate::workflows::run::leaves_nothing;
use crate::workflows::script;
use crate::workflows::wait_sets::sleep;
use crate::workflows::world::World;

const SEEDS: u64 = 40;
const OPERATIONS: usize = 250;
const STEPS: [&str; 2] = ["a", "b"];

/// The messages of one job. Each message has a unique value.
#[derive(Default)]
struct Expected {
    unread: VecDeque<Value>,
    read: BTreeSet<Value>,
}

struct Run {
    rng: Rng,
    world: World,
    inboxes: BTreeMap<Name, Expected>,
    last_value: Value,
    received: usize,
}

impl Run {
    fn pick_job(&mut self, is_wanted: impl Fn(State) -> bool) -> Option<Name> {
        let jobs = self.world.listed().into_iter();
        let jobs: Vec<_> = jobs
            .filter(|(_, state)| is_wanted(*state))
            .map(|(job, _)| job)
            .collect();
        (!jobs.is_empty()).then(|| self.rng.pick(&jobs))
    }

    fn send(&mut self, job: Name) {
        self.last_value += 1;
        let id = self.last_value.to_string();
        let queue = self.world.queue(job.0).unwrap();
        let send = send_command(queue, job, "inbox", self.last_value, Some(&id));

        // Background work, such as the cancel of a child, can end the job before the command is applied.
        if self.world.ask(&send) == Answer::Workflow(WorkflowError::Ended) {
            assert!(
                self.world
                    .job(job)
                    .is_some_and(|job| job.has_ended() || job.is_undoing_cancel())
            );
            return;
        }
        if self.rng.percent(50) {
            let answer = self.world.ask(&send);
            assert!(
                matches!(answer, Answer::Parts(..)),
                "the repeat for {job:?} got {answer:?}"
            );
        }

        self.inboxes
            .entry(job)
            .or_default()
            .unread
            .push_back(self.last_value);
    }

    fn call(&mut self, job: Name) -> Command {
        let handle = self.world.lease(job);
        let step = self.rng.pick(&STEPS);
        let report = |report| report_command(job, handle, &Work::Add(Vec::new()), report);

        match self.rng.below(19) {
            0 => heartbeat_command(job, handle, with_cleanup(), None),
            1 => {
                let report = StepReport {
                    checkpoint_of: Some(name(step)),
                    ..announce(&[step])
                };
                heartbeat_command(job, handle, report, Some("page"))
            }
            2 | 3 => report(retry(
                step,
                1 + self.rng.below_u32(3),
                self.rng.pick(&[0, 2, 500]),
            )),
            4 => report(cancel_gather(step)),
            5 => interrupt_command(job, handle, "t"),
            6 => self.world.success(job, [next_round(job, 1, &[])]),
            7 | 8 => report(marks(&[step])),
            9 => {
                let record = self
                    .rng
                    .pick(&["rollback:0", "rollback:cancel", "undo:a", "undo:b"]);
                self.world
                    .command(&script::add(job, [script::step(record)]))
                    .unwrap()
            }
            10 => cancelled_command(job, handle),
            11 => self.world.command(&Op::Decide(job, script::CANCEL)).unwrap(),
            _ => {
                let parts = self.world.see(job).unwrap().parts;
                let next = format!(
                    "m{}",
                    parts.iter().filter(|part| part.kind == PartType::Message).count()
                );
                let first = if self.rng.percent(50) {
                    receive(&next, "inbox")
                } else {
                    select(&next, &["inbox"], &STEPS, script::FOREVER)
                };
                let all = [first, for_retry(step), sleep("t", 5), for_cancelled_children()];
                let kept = all
                    .into_iter()
                    .zip([90, 25, 25, 15])
                    .filter(|(_, percent)| self.rng.percent(*percent));
                let waits = kept.map(|(wait, _)| wait).collect();
                let wait = Work::WaitAny {
                    waits,
                    stays: self.rng.percent(30),
                    seen: self.rng.pick(&[0, 99]),
                };
                self.world.command(&Op::Work(job, 0, wait)).unwrap()
            }
        }
    }

    /// Checks that no job with a mark can be ended by its worker's next report, and that a success removes the marks.
    fn check_undos(&self) {
        for (name, state) in self.world.listed() {
            let job = self.world.job(name).unwrap();
            assert!(job.marks().is_empty() || !job.is_cancel_requested, "{job:?}");
            assert!(state != State::Succeeded || job.marks().is_empty(), "{job:?}");
        }
    }

    /// Checks that each job has received only the oldest of its messages, and still has the others.
    fn check_inboxes(&mut self) {
        self.inboxes.retain(|job, _| self.world.job(*job).is_some());

        for (job, expected) in &mut self.inboxes {
            let parts = self.world.see(*job).unwrap().parts.into_iter();
            let values = parts
                .filter(|part| part.kind == PartType::Message)
                .filter_map(|part| part.output);
            for value in values {
                if expected.read.insert(value) {
                    assert_eq!(expected.unread.pop_front(), Some(value), "the order of {job:?}");
                    self.received += 1;
                }
            }

            let unread = self.world.job(*job).unwrap().unread_messages();
            assert_eq!(
                unread as usize,
                expected.unread.len(),
                "the unread messages of {job:?}"
            );
        }
    }
}

/// Plays the sequence of a seed, and returns the number of received messages.
fn play(seed: u64) -> usize {
    let mut chooser = Chooser::new(seed, false);
    let mut run = Run {
        rng: Rng::new(!seed),
        world: World::new(),
        inboxes: BTreeMap::new(),
        last_value: 0,
        received: 0,
    };

    for _ in 0..OPERATIONS {
        let choice = run.rng.below(100);
        if choice < 12
            && let Some(job) = run.pick_job(|state| !state.has_ended())
        {
            run.send(job);
        } else if choice < 50
            && let Some(job) = run.pick_job(|state| state == State::Running)
        {
            let call = run.call(job);
            run.world.ask(&call);
        } else {
            let op = chooser.next(&run.world);
            run.world.apply(&op);
        }

        run.world.host.check();
        run.check_inboxes();
        run.check_undos();
    }

    leaves_nothing(&mut run.world);
    run.received
}

#[test]
fn each_message_is_received_once_and_in_order_among_retries_cancels_and_moves() {
    let received: usize = seeds(SEEDS).map(play).sum();
    let is_whole = seeds(SEEDS).count() as u64 >= SEEDS;
    assert!(
        received > 50 || !is_whole,
        "only {received} messages were received"
    );
}
