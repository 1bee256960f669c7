//! Jobs that run again with another payload, by a continuation or by a replay that keeps the steps, and the
//! keys of such jobs.

use std::collections::BTreeSet;

use job_core::{
    Carryover, EventKind, Lineage, NewJob, PartState, PartType, ReplayPlan, ReplayStatus, State, UniqueKey,
    WaitFor,
};
use queue_core::{
    Command, Entry, EntryEncoder, FollowUp, FollowUpError, Partition, QueueError, Quotas, legacy,
};
use types::{Timestamp, WallTime};

use super::choice::Chooser;
use super::commands::{self, key};
use super::ops::{Answer, Decision, FIFO, MAIN, Name, OTHER, Op, Value, Work};
use super::run::leaves_nothing;
use super::script::{CANCEL, PARENT, add, signal, step, wait};
use super::world::World;
use crate::fixture::{fixture, hex};
use crate::host::WALL_MILLIS;
use crate::jobs::seeds;
use crate::queue_restores::Backup;
use queue_model::rng::Rng;

pub(super) fn follow_up(name: Name, payload: Value) -> FollowUp {
    let queue = key(name.0).name;
    let entry = commands::message(name, payload);
    FollowUp { queue, entry }
}

/// Returns the follow-up by which a job continues, after reading the signals in `read`.
pub(super) fn next_round(name: Name, payload: Value, read: &[&str]) -> FollowUp {
    let read = read.iter().map(|name| name.parse().unwrap()).collect();
    changed(follow_up(name, payload), |job| {
        job.extras.carryover = Some(Box::new(Carryover::UnreadSignals { read }));
    })
}

fn changed(mut follow_up: FollowUp, change: impl FnOnce(&mut NewJob)) -> FollowUp {
    change(follow_up.entry.job.as_mut().unwrap());
    follow_up
}

impl World {
    /// Returns a success with the latest lease of a job.
    pub(super) fn success(&self, name: Name, follow_ups: impl IntoIterator<Item = FollowUp>) -> Command {
        let mut command = self.command(&Op::Work(name, 0, Work::Succeed(Some(1)))).unwrap();
        if let Command::Succeed { success, .. } = &mut command {
            success.follow_ups.extend(follow_ups);
        }
        command
    }

    #[track_caller]
    pub(super) fn continue_with(&mut self, name: Name, next: FollowUp) {
        assert_eq!(
            self.ask(&self.success(name, [next])),
            Answer::State(State::Queued)
        );
        self.host.check();
    }

    /// Returns a replay of [`PARENT`] with a payload.
    fn correction(&self, payload: Value, keeps_steps: bool) -> Command {
        let payload = Some(payload);
        let is_fresh = false;
        let mut command = self
            .command(&Op::Decide(PARENT, Decision::Replay { payload, is_fresh }))
            .unwrap();
        if let Command::Enqueue { entries, .. } = &mut command {
            entries[0].job.as_mut().unwrap().extras.carryover =
                keeps_steps.then(|| Box::new(Carryover::Parts));
        }
        command
    }

    /// Fails the running [`PARENT`], and then replays it with `payload` and claims it.
    fn correct(&mut self, payload: Value, keeps_steps: bool) {
        self.work(PARENT, Work::FailForGood);
        assert_eq!(self.ask(&self.correction(payload, keeps_steps)), Answer::Done);
        assert_eq!(self.claimed_payload(MAIN), Some(payload));
    }

    fn claimed_payload(&mut self, queue: usize) -> Option<Value> {
        let Answer::Claimed(claimed) = self.apply(&Op::Claim(queue)) else {
            panic!("queue {queue} is missing")
        };
        claimed.map(|(_, claim)| claim.payload)
    }

    fn key_digest(&self) -> [u8; 8] {
        self.job(PARENT).unwrap().key_digest()
    }
}

#[test]
fn a_job_continues_with_its_new_payload_and_only_its_unread_signals() {
    let mut world = World::running();
    world.must(&add(PARENT, [step("charge")]));
    for (name, value) in [("z", 1), ("read", 2), ("a", 3)] {
        world.must(&signal(name, value));
    }
    world.must(&wait(WaitFor::Signal, "closed", 0));

    world.continue_with(PARENT, next_round(PARENT, 5, &["read", "never-sent"]));

    for op in [Op::Restart, Op::Move, Op::Pass(0)] {
        world.apply(&op);
        let seen = world.see(PARENT).unwrap();
        let parts = seen
            .parts
            .iter()
            .map(|part| (part.kind, &*part.name, part.sequence, part.output));
        let expected = [("a", 2, 3), ("z", 1, 1)]
            .map(|(name, at, value)| (PartType::Signal, name, Some(at), Some(value)));
        assert_eq!(
            (parts.collect::<Vec<_>>(), seen.output),
            (expected.to_vec(), None)
        );
    }
    assert_eq!(world.used_slots(), 3, "its message and the two signals");

    assert_eq!(world.claimed_payload(MAIN), Some(5));
    assert_eq!(world.add_all(PARENT, [step("charge")].into_iter()), 1);
    world.must(&signal("closed", 1));

    leaves_nothing(&mut world);
}

#[test]
fn every_round_has_keys_and_attempts_of_its_own_and_the_first_submission_stays_a_repeat() {
    let mut world = World::running();
    let mut digests = BTreeSet::from([world.key_digest()]);

    for round in 1..=100 {
        assert_eq!(world.work(PARENT, Work::Retry(0)), State::Waiting);
        world.claim(MAIN);
        world.continue_with(PARENT, next_round(PARENT, 1 + round % 2, &[]));
        assert!(digests.insert(world.key_digest()), "round {round}");
        world.claim(MAIN);
    }

    let job = world.job(PARENT).unwrap();
    let last = job
        .events
        .iter()
        .filter(|event| event.kind == EventKind::Continued)
        .last();
    assert_eq!(
        (job.lineage().continuations, last.unwrap().number, job.attempt),
        (100, 100, 1)
    );

    for payload in [0, 1] {
        assert_eq!(world.apply(&Op::Submit(PARENT, payload)), Answer::Done);
    }
    assert_eq!(
        world.apply(&Op::Submit(PARENT, 9)),
        Answer::Error(QueueError::JobConflict)
    );
    assert_eq!((world.state(PARENT), world.used_slots()), (State::Running, 1));

    world.correct(0, false);
    assert!(
        digests.insert(world.key_digest()),
        "the first payload does not bring the first keys back"
    );
}

#[test]
fn a_repeated_or_late_continuation_changes_nothing() {
    let mut world = World::running();
    let stale = world.success(PARENT, [next_round(PARENT, 9, &[])]);

    world.apply(&Op::Pass(31));
    world.claim(MAIN);
    assert_eq!(world.ask(&stale), Answer::Refused);

    // The second lease has lapsed too, but no other worker has claimed the job since.
    world.apply(&Op::Pass(31));
    let success = world.success(PARENT, [follow_up((OTHER, 1), 3), next_round(PARENT, 5, &[])]);
    for _ in 0..2 {
        assert_eq!(world.ask(&success), Answer::State(State::Queued));
    }

    assert_eq!(
        [MAIN, OTHER].map(|queue| world.claimed_payload(queue)),
        [Some(5), Some(3)]
    );

    world.refuses_command(&success, Answer::State(State::Running));
    world.refuses_command(&stale, Answer::Refused);
    assert_eq!(world.job(PARENT).unwrap().lineage().continuations, 1);
}

#[test]
fn a_cancel_ends_a_job_that_would_continue() {
    let mut world = World::running();
    world.must(&Op::Decide(PARENT, CANCEL));
    let success = world.success(PARENT, [next_round(PARENT, 0, &[]), follow_up((OTHER, 1), 3)]);
    for _ in 0..2 {
        assert_eq!(world.ask(&success), Answer::State(State::Cancelled));
    }
    assert_eq!(
        [MAIN, OTHER].map(|queue| world.claimed_payload(queue)),
        [None, Some(3)]
    );
    leaves_nothing(&mut world);
}

#[test]
fn a_parent_waits_for_the_last_round_of_its_child() {
    let mut world = World::gathering(OTHER, 1);
    let child = world.claim(OTHER).unwrap();

    world.continue_with(child, next_round(child, 5, &[]));
    assert_eq!(world.state(PARENT), State::Waiting);
    assert_eq!(world.see(child).unwrap().parent, Some((PARENT, 1)));

    world.finish_next(OTHER, Work::Succeed(Some(7)));
    assert_eq!(world.claim(MAIN), Some(PARENT));

    assert_eq!(
        world.add_children(PARENT, OTHER, 1..2),
        0,
        "it matches its first payload"
    );
    assert_eq!(world.see(PARENT).unwrap().parts[0].output, Some(7));
}

#[test]
fn the_open_children_of_the_last_round_go_on_by_themselves() {
    let mut world = World::running();
    world.add_children(PARENT, OTHER, 1..3);
    world.finish_next(OTHER, Work::Succeed(None));
    world.continue_with(PARENT, next_round(PARENT, 0, &[]));
    world.settle();
    assert_eq!(
        (world.part_states(PARENT), world.state((OTHER, 2))),
        (Vec::new(), State::Queued)
    );
    leaves_nothing(&mut world);
}

#[test]
fn a_restored_child_of_an_earlier_round_is_no_child_of_the_present_one() {
    let mut world = World::running();
    world.add_children(PARENT, OTHER, 1..2);
    let backup = Backup::of(&world.host);
    world.continue_with(PARENT, next_round(PARENT, 0, &[]));
    world.claim(MAIN);
    world.must(&add(PARENT, [step("first")]));
    world.apply(&Op::Purge(OTHER));
    backup.restore(&mut world.host, &[key(OTHER)]).unwrap();
    assert_eq!(world.part_states(PARENT), [PartState::Job(State::Succeeded)]);
}

#[test]
fn a_continuation_takes_its_options_and_is_refused_whole_if_its_unique_key_is_taken() {
    let unique = |follow_up, text: &str| {
        changed(follow_up, |job| {
            job.extras.unique_key = Some(UniqueKey(text.into()))
        })
    };
    let mut world = World::running();
    let holder = unique(follow_up((MAIN, 1), 0), "taken");
    let first = world.success(PARENT, [unique(next_round(PARENT, 0, &[]), "own"), holder]);
    assert_eq!(world.ask(&first), Answer::State(State::Queued));
    assert_eq!(world.claim(MAIN), Some(PARENT));
    let position = 1;
    let reason = FollowUpError::Conflict;
    let taken = [
        follow_up((OTHER, 1), 0),
        unique(next_round(PARENT, 0, &[]), "taken"),
    ];
    world.refuses_command(
        &world.success(PARENT, taken),
        Answer::Error(QueueError::FollowUp { position, reason }),
    );

    let run_at = WallTime::from_millis(WALL_MILLIS + world.host.now + 3_600_000);
    let later = changed(unique(next_round(PARENT, 5, &[]), "own"), |job| {
        job.spec.run_at = Some(run_at)
    });
    world.continue_with(PARENT, later);
    assert_eq!(world.partition().ledger().next_start(), Some(run_at));
    world.finish_next(MAIN, Work::Succeed(None));
    assert_eq!(world.claim(MAIN), None);
    world.apply(&Op::Pass(3_601));
    assert_eq!(world.claimed_payload(MAIN), Some(5));
}

#[test]
fn a_job_continues_at_its_quota_and_at_the_end_of_its_message_group() {
    let mut world = World::new();
    for id in [1, 2] {
        world.apply(&Op::Submit((FIFO, id), 0));
    }
    world.set_quotas(Quotas {
        messages_max: Some(2),
        ..Quotas::default()
    });
    let first = world.claim(FIFO).unwrap();
    world.continue_with(first, next_round(first, 5, &[]));
    assert_eq!(world.finish_next(FIFO, Work::Succeed(None)), (FIFO, 2));
    assert_eq!(world.claimed_payload(FIFO), Some(5));
}

#[test]
fn a_bulk_replay_does_not_wait_for_a_job_that_has_continued() {
    let mut world = World::running();
    world.work(PARENT, Work::FailForGood);

    let plan = ReplayPlan {
        filter: Default::default(),
        rate: None,
        canary: 1,
        max: None,
        expected: 1,
        accepts_path: false,
    };
    let queue = world.queue(MAIN).unwrap();
    let plan = Some(Box::new(plan));
    world.ask(&Command::ReplayJobs { queue, plan });
    world.apply(&Op::Pass(1));
    assert_eq!(world.claim(MAIN), Some(PARENT));

    world.continue_with(PARENT, next_round(PARENT, 0, &[]));
    let summary = world.partition().job_summary(queue, Timestamp::ZERO).unwrap();
    assert_eq!(summary.replay.unwrap().status, ReplayStatus::Completed);
}

#[test]
fn jobs_that_continue_at_any_moment_keep_the_invariants_and_leave_nothing() {
    let mut rounds = 0;

    for seed in seeds(12) {
        let mut world = World::new();
        let mut chooser = Chooser::new(seed, false);
        let mut rng = Rng::new(!seed);
        world.awaits_sweeps = false;

        for _ in 0..300 {
            let op = chooser.next(&world);
            if let Op::Work(name, age, _) = op
                && rng.percent(15)
                && let Some(mut command) = world.command(&Op::Work(name, age, Work::Succeed(None)))
            {
                if let Command::Succeed { success, .. } = &mut command {
                    success
                        .follow_ups
                        .push(next_round(name, rng.pick(&[0, 1]), &["a"]));
                }
                rounds += u32::from(world.ask(&command) == Answer::State(State::Queued));
                world.host.check();
            } else {
                world.apply(&op);
            }
        }

        leaves_nothing(&mut world);
    }

    assert!(rounds > 0, "no job continued");
}

#[test]
fn a_replay_that_keeps_the_steps_keeps_their_keys_until_one_drops_them() {
    let mut world = World::running();
    world.must(&add(PARENT, [step("charge")]));
    world.must(&signal("approved", 1));
    world.add_children(PARENT, OTHER, 1..2);
    let parts = world.see(PARENT).unwrap().parts;
    let digest = world.key_digest();

    for payload in [1, 2] {
        world.correct(payload, true);
        world.apply(&Op::Restart);
        assert_eq!(
            (&world.see(PARENT).unwrap().parts, world.key_digest()),
            (&parts, digest)
        );
    }

    world.correct(2, false);
    assert_eq!(
        (world.part_states(PARENT).len(), world.key_digest()),
        (3, digest),
        "the same payload"
    );

    world.correct(3, false);
    let own = world.job(PARENT).unwrap().spec.digest;
    assert_eq!((world.part_states(PARENT).len(), world.key_digest()), (0, own));
}

#[test]
fn keys_and_continuations_keep_their_bytes() {
    let keyed = |follow_up| {
        changed(follow_up, |job| {
            job.extras.lineage = Lineage::from_submission(Some([7; 16]), true)
        })
    };

    // The stored snapshot has this level.
    let mut world = World::running_at_level(legacy::LEVEL_23);
    world.must(&signal("unread", 1));
    let success = world.success(PARENT, [keyed(next_round(PARENT, 5, &["read"]))]);
    let with_key = world.success(PARENT, [keyed(follow_up((OTHER, 1), 0))]);

    let at = Timestamp::from_millis(1_000);
    let wall = WallTime::from_millis(WALL_MILLIS);

    for (name, command) in [
        ("succeed-continue", success.clone()),
        ("succeed-with-key", with_key),
        ("enqueue-replay-keeping-steps", world.correction(6, true)),
    ] {
        let mut bytes = Vec::new();
        let mut encoder = EntryEncoder::begin(&mut bytes, at, wall);
        encoder.push(&command);
        encoder.finish();

        let stored = fixture(&format!("entry-1-{name}.hex"), &bytes);
        assert_eq!(hex(&bytes), hex(&stored), "{name}");
        assert_eq!(Entry::decode(&stored).unwrap().commands, [command], "{name}");
    }

    world.ask(&success);
    world.claim(MAIN);
    world.correct(6, true);

    let mut bytes = Vec::new();
    world.partition().snapshot().write(&mut bytes).unwrap();
    let stored = fixture("snapshot-5-lineage.hex", &bytes);
    assert_eq!(hex(&bytes), hex(&stored));

    let before = world.job(PARENT).unwrap().lineage();
    world.host.partition = Partition::restore(&mut stored.as_slice()).unwrap();
    assert_eq!(
        (world.job(PARENT).unwrap().lineage(), before.key),
        (before, Some([7; 16]))
    );
}
