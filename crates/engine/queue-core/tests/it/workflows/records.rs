//! A job's records besides results: record order, failures, outcomes of gathers, and outcomes of runs.

use job_core::limits::OTHER_PARTS_MAX;
use job_core::{Failure, FailureClass, PartSearch, PartState, State, WaitFor, Word};
use queue_core::{Command, JobChange, Outcome, WorkerReport, WorkflowError, legacy};

use super::commands;
use super::ops::{Answer, DEAD, Decision, LEASE_SECONDS, MAIN, NewPartKind, OTHER, Op, Work};
use super::script::{CANCEL, PARENT, REPLAY, add, child, signal, step, wait};
use super::wait_sets::{any, sleep};
use super::world::World;

pub(super) fn failed(name: &str) -> NewPartKind {
    NewPartKind::Failed(name.to_owned(), 2)
}

pub(super) fn add_after(seen: u32, parts: impl IntoIterator<Item = NewPartKind>) -> Op {
    Op::Work(PARENT, 0, Work::AddAfter(seen, parts.into_iter().collect()))
}

impl World {
    /// Returns a world in which [`PARENT`] has recorded a step and then a failure.
    fn with_failure() -> Self {
        let mut world = Self::running();
        world.must(&add(PARENT, [step("charge")]));
        world.must(&add_after(1, [failed("ship")]));
        world
    }

    fn fail_as(&mut self, code: &'static str) {
        let mut command = self.command(&Op::Work(PARENT, 0, Work::FailForGood)).unwrap();
        if let Command::Job { call, .. } = &mut command
            && let JobChange::Work(_, WorkerReport::Fail { failure, .. }) = &mut call.step
        {
            *failure = Failure::new(FailureClass::Permanent, Word::known(code), "");
        }
        assert_eq!(self.ask(&command), Answer::State(State::Quarantined));
    }
}

#[test]
fn a_search_finds_the_records_since_a_sequence() {
    let mut world = World::running();
    world.must(&add(PARENT, [step("z"), child((OTHER, 1)), step("a")]));
    world.must(&signal("go", 1));
    world.must(&wait(WaitFor::Time, "rest", 0));
    world.must(&add(PARENT, [step("z"), step("m")]));

    assert_eq!(world.order(), ["z", "a", "go", "rest", "m"]);

    let search = PartSearch {
        since: Some(2),
        ..PartSearch::default()
    };
    let found = world.parts(PARENT, &search, 10).unwrap();
    let sequences: Vec<_> = found.iter().map(|part| part.sequence).collect();
    assert_eq!(sequences, [Some(5), Some(3), Some(4)]);
}

#[test]
fn every_kind_of_replay_clears_a_failure_and_frees_its_document() {
    let by_op = |op: Op| move |world: &mut World| _ = world.apply(&op);
    let with_payload = Decision::Replay {
        payload: Some(0),
        is_fresh: false,
    };

    let in_bulk = |world: &mut World| {
        let queue = world.queue(MAIN).unwrap();
        let plan = Some(Box::default());
        world.ask(&Command::ReplayJobs { queue, plan });
    };

    let by_redrive = |world: &mut World| {
        let source = world.queue(DEAD).unwrap();
        world.ask(&commands::redrive(source));
    };

    let replays: [&dyn Fn(&mut World); 4] = [
        &by_op(Op::Decide(PARENT, REPLAY)),
        &by_op(Op::Decide(PARENT, with_payload)),
        &in_bulk,
        &by_redrive,
    ];

    for (number, replay) in replays.into_iter().enumerate() {
        let mut world = World::with_failure();
        assert_eq!(world.part_states(PARENT)[1], PartState::Failed);
        world.work(PARENT, Work::FailForGood);

        replay(&mut world);
        world.apply(&Op::Pass(1));
        world.host.check();

        assert_eq!(world.claim(MAIN), Some(PARENT), "replay {number}");
        assert_eq!(
            (world.order(), world.used_slots()),
            (vec!["charge".to_owned()], 2),
            "replay {number}"
        );

        world.must(&add_after(1, [step("ship")]));
        assert_eq!(world.see(PARENT).unwrap().parts[1].sequence, Some(3));
    }
}

#[test]
fn a_replay_keeps_a_failure_that_the_handler_has_acted_on() {
    let waits = vec![sleep("rest", 5)];

    for (op, is_kept) in [
        (add_after(2, [step("refund")]), true),
        (add_after(2, [child((OTHER, 1))]), true),
        (
            Op::Work(
                PARENT,
                0,
                Work::WaitAny {
                    waits,
                    stays: true,
                    seen: 2,
                },
            ),
            true,
        ),
        (add_after(1, [step("parallel")]), false),
        (add_after(2, [step("charge")]), false),
        (signal("go", 1), false),
    ] {
        let mut world = World::with_failure();
        world.apply(&op);

        world.work(PARENT, Work::FailForGood);
        world.must(&Op::Decide(PARENT, REPLAY));

        assert_eq!(
            world.part_states(PARENT).contains(&PartState::Failed),
            is_kept,
            "{op:?}"
        );
    }
}

#[test]
fn a_replay_keeps_a_failure_after_a_crash_or_a_timeout() {
    let mut crashed = World::with_failure();
    while crashed.state(PARENT) != State::Quarantined {
        crashed.claim(MAIN);
        crashed.apply(&Op::Pass(LEASE_SECONDS));
    }
    let mut timed_out = World::with_failure();
    timed_out.fail_as("timeout");
    for mut world in [crashed, timed_out] {
        world.must(&Op::Decide(PARENT, REPLAY));
        assert_eq!(world.order(), ["charge", "ship"]);
    }
}

#[test]
fn a_replay_accepts_a_divergence_until_the_job_gets_further() {
    // From level 27 on, only a replay that asks for it accepts a divergence.
    let mut world = World::running_at_level(queue_core::legacy::LEVEL_26);
    let run = |world: &World| {
        let run = world.job(PARENT).unwrap().workflow().unwrap().run.clone();
        (run.woken_by.is_some(), run.accepts_divergence)
    };

    world.apply(&any(&[sleep("rest", 1)], false));
    world.apply(&Op::Pass(1));

    for (code, expected) in [("broken", (true, false)), ("diverged", (false, true))] {
        world.claim(MAIN);
        world.fail_as(code);
        world.must(&Op::Decide(PARENT, REPLAY));
        assert_eq!(run(&world), expected, "{code}");
    }

    world.claim(MAIN);
    world.apply(&Op::Pass(LEASE_SECONDS));
    world.claim(MAIN);
    assert_eq!(run(&world), (false, true));

    world.must(&add(PARENT, [step("next")]));
    assert_eq!(run(&world), (false, false));
}

#[test]
fn the_outcome_of_a_gather_needs_its_first_child_and_no_free_part() {
    let mut world = World::running();
    world.add_all(PARENT, (0..OTHER_PARTS_MAX).map(step));
    let outcome = add(PARENT, [NewPartKind::Outcome("c".to_owned(), 1)]);
    world.add_children(PARENT, OTHER, 1..2);
    world.refuses(&outcome, Answer::Workflow(WorkflowError::NoGather(0)));
    world.add_children(PARENT, OTHER, 0..1);
    world.must(&outcome);
    world.apply(&Op::Restart);
    let job = world.job(PARENT).unwrap();
    assert_eq!(world.partition().ledger().counted_records(&job), OTHER_PARTS_MAX);
    assert_eq!(world.order().last().unwrap(), "c");
}

#[test]
fn a_record_restarts_the_timeout_and_the_lease_that_it_had_cut_short() {
    for (restarts, expected) in [(false, State::Waiting), (true, State::Running)] {
        let mut world = World::new();
        let mut entry = commands::message(PARENT, 0);
        entry.job.as_mut().unwrap().extras.timeout_seconds = Some(3);
        let queue = world.queue(MAIN).unwrap();
        let entries = vec![entry];
        world.ask(&Command::Enqueue { queue, entries });
        world.claim(MAIN);
        world.apply(&Op::Pass(2));

        let mut command = world.command(&add(PARENT, [step("first")])).unwrap();
        if let Command::Workflow { call, .. } = &mut command {
            call.restarts_timeout = restarts;
        }
        world.ask(&command);

        world.apply(&Op::Restart);
        world.apply(&Op::Pass(2));
        assert_eq!(world.state(PARENT), expected);

        world.apply(&Op::Pass(1));
        assert_eq!(world.job(PARENT).unwrap().error_code(), Some("timeout"));
    }
}

#[test]
fn the_response_to_a_worker_reports_that_its_job_was_cancelled() {
    for level in [legacy::LEVEL_21, legacy::LEVEL_23] {
        let mut world = World::at_level(level);
        world.apply(&Op::Submit(PARENT, 0));
        world.claim(MAIN);
        world.must(&Op::Decide(PARENT, CANCEL));

        for op in [add(PARENT, [step("first")]), wait(WaitFor::Time, "rest", 0)] {
            let command = world.command(&op).unwrap();
            let Ok(Outcome::Workflow(answer)) = world.host.ask(&command) else {
                panic!("{op:?} is refused")
            };

            let is_new = level == legacy::LEVEL_23;
            let has_sequence = answer.parts.unwrap()[0].sequence.is_some();
            assert_eq!(
                (answer.is_cancel_requested, has_sequence),
                (is_new, is_new),
                "{op:?}"
            );
        }
    }
}

#[test]
fn a_run_that_began_below_the_level_goes_on_with_sequences_and_sets() {
    let mut world = World::at_level(legacy::LEVEL_21);
    world.apply(&Op::Submit(PARENT, 0));
    world.claim(MAIN);
    world.must(&add(PARENT, [step("old")]));
    world.must(&wait(WaitFor::Time, "older", 5));

    world.ask(&Command::RaiseLevel {
        level: legacy::LEVEL_23,
    });
    world.apply(&Op::Pass(5));
    world.claim(MAIN);
    world.must(&add(PARENT, [failed("ship")]));

    assert_eq!(world.order(), ["older", "ship"]);
    assert_eq!(world.see(PARENT).unwrap().parts.len(), 3);
}
