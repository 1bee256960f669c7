//! Schedules in the state: rules against a model, limits and stored bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use job_core::limits::SCHEDULES_MAX;
use job_core::{Advance, MissedTicks, Overlap, Rule, SubmissionSource, Timing, UniqueKey, Word};
use queue_core::content::{Attribute, AttributeValue};
use queue_core::{
    AttributeChange, Command, Content, EnqueueEntry, Entry, EntryEncoder, JobChange, JobTemplate, Outcome,
    Partition, QueueError, Schedule, ScheduleChange, ScheduleDefinition, ScheduleError, ScheduleStep,
    WorkerReport, legacy,
};
use types::{MessageId, QueueId, Timestamp, WallTime};

use crate::fixture::fixture;
use crate::job_queue::{JobQueue, permanent};
use crate::jobs::{seeds, submission};
use crate::node::Node;
use crate::runner::restored;
use queue_model::rng::Rng;
use queue_model::steps::key;

fn text(name: &'static str, value: &'static str) -> Attribute<'static> {
    Attribute {
        name,
        data_type: "String",
        value: AttributeValue::Text(value),
    }
}

pub(crate) fn definition(seconds: u32, body: &str) -> ScheduleDefinition {
    let content = Content {
        message_id: MessageId::from_random([1; 16]),
        body_md5: [2; 16],
        sender: "key",
        group: Some("g"),
        deduplication_id: None,
        trace_header: Some("Root=1"),
        attributes: vec![text("Holdfast.JobId", "job-0"), text("team", "shop")],
        body,
    };
    let entry = EnqueueEntry {
        content: content.encode().into(),
        group: Some("g".into()),
        ..submission(0, 0)
    };

    ScheduleDefinition {
        timing: Timing {
            rule: Rule::Every(seconds),
            timezone: "UTC".into(),
        },
        missed: MissedTicks::All,
        overlap: Overlap::Allow,
        paused: None,
        job: JobTemplate::from_entry(&entry).unwrap(),
    }
}

fn change(queue: QueueId, name: &str, step: ScheduleStep) -> Command {
    let name = name.parse().unwrap();
    let change = Box::new(ScheduleChange { name, step });
    Command::Schedule { queue, change }
}

fn put(
    node: &mut Node,
    queue: QueueId,
    name: &str,
    definition: ScheduleDefinition,
) -> Result<Schedule, QueueError> {
    let outcome = node
        .apply(&change(queue, name, ScheduleStep::Put(Arc::new(definition))))
        .outcome?;
    let Outcome::Schedule(answer) = outcome else {
        panic!("{outcome:?}")
    };
    Ok(answer.schedule)
}

fn advance(schedule: &Schedule, to: u64) -> Advance {
    Advance {
        revision: schedule.revision,
        to: WallTime::from_millis(to),
        is_jump: false,
        missed: 2,
        is_overlap: false,
    }
}

/// Returns the tick at a time, as computed from this revision of a schedule.
fn tick(schedule: &Schedule, to: u64) -> Command {
    let id = format!("{}-{to}", schedule.name).parse().unwrap();
    Command::Enqueue {
        queue: schedule.queue,
        entries: vec![schedule.submission(&key(1), id, SubmissionSource::Tick(advance(schedule, to)))],
    }
}

fn current(node: &Node, schedule: &Schedule) -> Schedule {
    node.partition.find_schedule(&schedule.key()).unwrap().clone()
}

#[test]
fn a_tick_submits_the_job_under_its_own_id_and_moves_the_schedule_on() {
    for is_fifo in [false, true] {
        let (mut node, home, _) = Node::for_jobs(is_fifo, false);
        let schedule = put(&mut node, home, "s", definition(1, "work")).unwrap();

        let to = node.wall + 1_000;
        let id = format!("s-{}", node.wall + 1_000);
        let command = tick(&schedule, to);
        assert_eq!(node.apply(&command).outcome.unwrap().added_one(), Ok(true));

        let (job, _) = node.partition.job(home, &id).unwrap();
        assert_eq!(job.extras().schedule, Some(Word::known("s")));
        let now = current(&node, &schedule);
        assert_eq!(now.last, Some((WallTime::from_millis(to), job.spec.id.clone())));
        assert_eq!((now.coverage.current().until.as_millis(), now.skipped), (to, 2));
        assert!(node.partition.has_unfinished_job(&now));

        let entry = schedule.submission(&key(1), "s-1".parse().unwrap(), SubmissionSource::Call);
        let content = Content::decode(&entry.content).unwrap();
        assert_eq!(
            content.attributes,
            [text("Holdfast.JobId", "s-1"), text("team", "shop")]
        );
        assert_eq!(
            (content.body, content.trace_header, entry.size_bytes),
            ("work", None, 41)
        );
    }
}

/// Submits a job of the schedule, as `schedule run` does.
fn run_now(queue: &mut JobQueue, schedule: &Schedule, id: usize) {
    let id = id.to_string().parse().unwrap();
    assert!(queue.submit(schedule.submission(&key(1), id, SubmissionSource::Call)));
}

#[test]
fn a_schedule_has_an_unfinished_job_until_all_of_its_jobs_have_ended() {
    let mut queue = JobQueue::new(false, false);
    let schedule = put(&mut queue.node, queue.home, "s", definition(1, "work")).unwrap();
    let other = put(&mut queue.node, queue.home, "t", definition(1, "work")).unwrap();
    run_now(&mut queue, &schedule, 1);
    let long = queue.claim(1)[0];

    run_now(&mut queue, &schedule, 2);
    let short = queue.claim(1)[0];
    queue.work(short, WorkerReport::Succeed(None)).unwrap();
    assert!(queue.node.partition.has_unfinished_job(&schedule));
    assert!(!queue.node.partition.has_unfinished_job(&other));

    queue.restart();
    assert!(queue.node.partition.has_unfinished_job(&schedule));

    queue.work(long, WorkerReport::Succeed(None)).unwrap();
    assert!(!queue.node.partition.has_unfinished_job(&schedule));
}

#[test]
fn a_quarantined_job_of_a_schedule_is_unfinished_only_after_its_replay() {
    let mut queue = JobQueue::new(false, true);
    let schedule = put(&mut queue.node, queue.home, "s", definition(1, "work")).unwrap();
    for (id, step) in [(1, permanent("bad")), (2, WorkerReport::Succeed(None))] {
        run_now(&mut queue, &schedule, id);
        let claimed = queue.claim(1)[0];
        queue.work(claimed, step).unwrap();
    }
    assert!(!queue.node.partition.has_unfinished_job(&schedule));

    queue.call(1, JobChange::Replay).unwrap();
    assert!(queue.node.partition.has_unfinished_job(&schedule));

    queue.purge(queue.home);
    assert!(!queue.node.partition.has_unfinished_job(&schedule));
    queue.node.partition.check_invariants();
}

#[test]
fn a_tick_whose_unique_key_is_taken_is_counted_as_skipped() {
    let (mut node, home, _) = Node::for_jobs(false, false);
    let mut unique = definition(1, "work");
    unique.job.job.extras.unique_key = Some(UniqueKey("only".into()));
    let first = put(&mut node, home, "s", unique).unwrap();
    node.apply(&tick(&first, node.wall + 1));
    let second = current(&node, &first);
    let outcome = node.apply(&tick(&second, node.wall + 2)).outcome.unwrap();
    assert_eq!(outcome.added_one(), Ok(false));
    let third = current(&node, &first);
    assert_eq!((third.skipped, &third.last), (5, &second.last));
    assert_eq!(third.coverage.current().until.as_millis(), node.wall + 2);
}

#[test]
fn a_job_that_is_too_long_is_refused_and_its_tick_stays_due() {
    let (mut node, home, _) = Node::for_jobs(false, false);
    let long = definition(1, &"x".repeat(2_000));
    let schedule = put(&mut node, home, "s", long.clone()).unwrap();
    let attributes = vec![AttributeChange::MaximumMessageSize(1_024)];
    node.apply(&Command::SetQueueAttributes {
        queue: home,
        attributes,
    });

    let too_long = QueueError::MessageTooLong { max_bytes: 1_024 };
    let outcome = node.apply(&tick(&schedule, node.wall + 1)).outcome.unwrap();
    assert_eq!(outcome.added_one(), Err(&too_long));
    assert_eq!(current(&node, &schedule), schedule);

    assert_eq!(put(&mut node, home, "t", long), Err(too_long));
}

#[test]
fn schedules_count_for_their_account_up_to_a_limit_and_go_with_their_queue() {
    let (mut node, home, other) = Node::for_jobs(false, false);
    let held = |node: &Node| node.partition.held(key(1).tenant).memory;
    let before = held(&node);

    let small = definition(1, "work");
    let first = change(home, "s0", ScheduleStep::Put(Arc::new(small.clone())));
    let (_, added) = node.partition.addition(&first).unwrap();

    for number in 0..SCHEDULES_MAX {
        put(&mut node, home, &format!("s{number}"), small.clone()).unwrap();
    }
    assert_eq!(held(&node), before + added.memory * u64::from(SCHEDULES_MAX));
    assert_eq!(node.partition.addition(&first), None);

    assert_eq!(
        put(&mut node, home, "more", small.clone()),
        Err(ScheduleError::TooMany.into())
    );
    put(&mut node, home, "s0", definition(2, "work")).unwrap();
    put(&mut node, other, "more", small).unwrap();

    let page = node.partition.schedule_page(home, Some(Word::known("s9997")), 5);
    assert_eq!((page.schedules.len(), page.has_more), (2, false));
    let page = node.partition.schedule_page(home, None, usize::MAX);
    assert!(page.has_more && page.schedules.len() < 1_000);

    node.apply(&Command::DeleteQueue { queue: home });
    node.partition.check_invariants();
    assert_eq!(node.partition.schedules_after(None).count(), 1);
    assert!(held(&node) < before);
}

/// The model's state of a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
struct KnownSchedule {
    definition: ScheduleDefinition,
    is_paused: bool,
    until: u64,
    skipped: u64,
    /// The step of the run at which the schedule last changed.
    changed: usize,
}

impl KnownSchedule {
    /// Returns the schedule after a user's change, or `None` if the schedule does not exist afterwards.
    fn after(old: Option<&Self>, step: &ScheduleStep, wall: u64) -> Option<Self> {
        let mut new = match (old, step) {
            (Some(old), _) => old.clone(),
            (None, ScheduleStep::Put(definition)) => Self {
                definition: ScheduleDefinition::clone(definition),
                is_paused: definition.paused == Some(true),
                until: wall,
                skipped: 0,
                changed: 0,
            },
            (None, _) => return None,
        };

        let was_paused = new.is_paused;
        match step {
            ScheduleStep::Put(definition) => {
                if definition.timing != new.definition.timing {
                    new.until = wall;
                }
                if definition.paused != new.definition.paused {
                    new.is_paused = definition.paused.unwrap_or(was_paused);
                }
                new.definition = ScheduleDefinition::clone(definition);
            }
            ScheduleStep::Pause => new.is_paused = true,
            ScheduleStep::Resume => new.is_paused = false,
            ScheduleStep::Delete | ScheduleStep::Advance(_) => return None,
        }

        if was_paused && !new.is_paused {
            new.until = wall;
        }

        Some(new)
    }
}

fn any_step(rng: &mut Rng) -> ScheduleStep {
    match rng.below(8) {
        0 => ScheduleStep::Pause,
        1 | 2 => ScheduleStep::Resume,
        3 => ScheduleStep::Delete,
        _ => ScheduleStep::Put(Arc::new(ScheduleDefinition {
            paused: rng.pick(&[None, None, Some(false), Some(true)]),
            ..definition(rng.pick(&[1, 1, 1, 2]), rng.pick(&["a", "a", "longer"]))
        })),
    }
}

/// Interleaves users' changes with ticks from owners that may have seen an older state.
fn play(seed: u64) {
    let mut rng = Rng::new(seed);
    let (mut node, home, other) = Node::for_jobs(seed % 2 == 1, false);
    let mut model = BTreeMap::<_, KnownSchedule>::new();
    let mut seen = Vec::<(Schedule, usize)>::new();
    let mut ticked = BTreeSet::new();

    for number in 1..150 {
        node.wall += 1_000;
        let key = (rng.pick(&[home, other]), Word::known(rng.pick(&["a", "b", "c"])));

        match rng.below(20) {
            0 => node.partition = restored(&node.partition),
            1 => drop(node.apply(&Command::PurgeQueue {
                queue: key.0,
                purge_wait_seconds: 0,
            })),
            2..10 if !seen.is_empty() => {
                let (old, changed) = &seen[seen.len() - 1 - rng.index(seen.len().min(4))];
                let known = model
                    .get_mut(&old.key())
                    .filter(|known| known.changed == *changed && !known.is_paused);
                let has_job = rng.percent(70);
                let command = if has_job {
                    tick(old, node.wall)
                } else {
                    change(
                        old.queue,
                        &old.name,
                        ScheduleStep::Advance(advance(old, node.wall)),
                    )
                };

                assert_eq!(
                    node.apply(&command).outcome.is_ok(),
                    known.is_some(),
                    "seed {seed}"
                );
                let job = node
                    .partition
                    .job(old.queue, &format!("{}-{}", old.name, node.wall));
                assert_eq!(job.is_some(), has_job && known.is_some(), "seed {seed}");

                if let Some(known) = known {
                    assert!(ticked.insert(old.revision), "seed {seed}");
                    known.until = node.wall;
                    known.skipped += 2;
                    known.changed = number;
                }
            }
            _ => {
                let step = any_step(&mut rng);
                let old = model.remove(&key);
                let new = KnownSchedule::after(old.as_ref(), &step, node.wall);

                let outcome = node.apply(&change(key.0, &key.1, step)).outcome;
                assert_eq!(outcome.is_ok(), old.is_some() || new.is_some(), "seed {seed}");
                let changed = old
                    .filter(|old| Some(old) == new.as_ref())
                    .map_or(number, |old| old.changed);
                model.extend(new.map(|new| (key.clone(), KnownSchedule { changed, ..new })));
            }
        }

        node.partition.check_invariants();
        assert!(
            node.partition
                .schedules_after(None)
                .map(Schedule::key)
                .eq(model.keys().cloned())
        );
        for (real, known) in node.partition.schedules_after(None).zip(model.values()) {
            let until = real.coverage.current().until.as_millis();
            let real = (&*real.definition, real.is_paused, until, real.skipped);
            assert_eq!(
                real,
                (&known.definition, known.is_paused, known.until, known.skipped),
                "seed {seed}"
            );
        }

        seen.extend(
            node.partition
                .find_schedule(&key)
                .map(|real| (real.clone(), model[&key].changed)),
        );
    }

    assert_eq!(
        restored(&node.partition).state_hash(),
        node.partition.state_hash()
    );
}

#[test]
fn schedules_follow_the_model() {
    seeds(200).for_each(play);
}

#[test]
fn commands_and_states_with_schedules_keep_their_bytes() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_15,
    });
    let home = node.create(1, Vec::new());

    let full = ScheduleDefinition {
        timing: Timing {
            rule: Rule::Cron("0 6 * * 1-5".into()),
            timezone: "Europe/Berlin".into(),
        },
        missed: MissedTicks::None,
        overlap: Overlap::Skip,
        paused: Some(false),
        ..definition(1, "work")
    };
    put(&mut node, home, "z", definition(60, "{}")).unwrap();
    let schedule = put(&mut node, home, "report", full.clone()).unwrap();

    let jump = Advance {
        is_jump: true,
        ..advance(&schedule, node.wall + 9_000)
    };
    let steps = [
        ScheduleStep::Advance(jump),
        ScheduleStep::Put(Arc::new(full)),
        ScheduleStep::Pause,
        ScheduleStep::Resume,
        ScheduleStep::Delete,
    ];
    let mut commands = Vec::from(steps.map(|step| change(home, "report", step)));
    commands.push(tick(&schedule, node.wall + 1_000));

    let mut bytes = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut bytes, Timestamp::from_millis(1), WallTime::from_millis(2));
    commands.iter().for_each(|command| encoder.push(command));
    encoder.finish();

    assert_eq!(fixture("schedules-entry.hex", &bytes), bytes);
    assert_eq!(Entry::decode(&bytes).unwrap().commands, commands);

    node.apply(&commands[0]).outcome.unwrap();
    node.apply(&tick(&current(&node, &schedule), node.wall + 10_000))
        .outcome
        .unwrap();

    let mut bytes = Vec::new();
    node.partition.snapshot().write(&mut bytes).unwrap();
    let stored = fixture("schedules-state.hex", &bytes);

    let read = Partition::restore(&mut stored.as_slice()).unwrap();
    read.check_invariants();
    assert!(
        read.schedules_after(None)
            .eq(node.partition.schedules_after(None))
    );
    assert_eq!(stored, bytes);
}
