//! Every decodable command is applied without a panic, and has the same outcome on two partitions.
//!
//! The commands are arbitrary, so there is no model. The tests check that nothing panics, that the invariants
//! hold, and that a partition restored from a snapshot equals a partition that never restarted.

use std::sync::Arc;

use job_core::{
    Checkpoint, Failure, FailureClass, JobId, ReplayPlan, ResultRef, State, SubmissionSource, Wait, WaitFor,
    Word,
};
use queue_core::attributes::DeduplicationScope;
use queue_core::{
    AttributeChange, Command, Context, Deduplication, EnqueueEntry, Handle, JobCall, JobChange, LEVEL,
    NewPart, Outcome, PartValue, Partition, RedrivePolicy, TaskId, WorkerReport, WorkflowCall, WorkflowStep,
};
use types::{LeaseToken, LogIndex, MessageId, QueueId, Sequence, Slot, Timestamp, WallTime};

use crate::archives::any_command::archive_command;
use crate::jobs::{seeds, submission};
use crate::runner::{restored, through_bytes};
use queue_model::rng::Rng;
use queue_model::steps::{QUEUES, key};

const SEQUENCES: u64 = 3_000;
const WORKFLOW_SEQUENCES: u64 = 150;
const ARCHIVE_SEQUENCES: u64 = 300;

/// The commands that make up about half of a sequence.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Focus {
    Queues,
    Workflows,
    Archives,
}

#[test]
fn any_command_is_applied_with_the_same_result_on_every_node() {
    let mut deliveries = 0;
    let mut moves = 0;
    for seed in 0..SEQUENCES {
        let seen = sequence(seed, Focus::Queues);
        deliveries += seen.0;
        moves += seen.1;
    }
    assert!(deliveries > SEQUENCES, "unknown: only {deliveries} deliveries");
    assert!(
        moves > SEQUENCES / 20,
        "unknown: only {moves} messages moved by tasks"
    );
}

#[test]
fn any_command_is_applied_among_those_of_workflows() {
    let waits: u64 = seeds(WORKFLOW_SEQUENCES)
        .map(|seed| sequence(seed, Focus::Workflows).2)
        .sum();
    let sequences = seeds(WORKFLOW_SEQUENCES).count() as u64;
    assert!(waits >= sequences / 2, "only {waits} waits began");
}

#[test]
fn any_command_is_applied_among_those_of_archives() {
    let sequences = (0..ARCHIVE_SEQUENCES).map(|seed| sequence(seed, Focus::Archives));
    let replayed: u64 = sequences.map(|seen| seen.3).sum();
    assert!(replayed > 0, "no message was replayed");
}

/// Plays a seed, and returns the numbers of deliveries, messages moved by tasks, started waits, and messages
/// delivered by the last replays.
fn sequence(seed: u64, focus: Focus) -> (u64, u64, u64, u64) {
    let mut rng = Rng::new(seed);
    let mut known = Vec::new();
    let mut claims = Vec::new();
    let mut waits = 0;
    let mut first = Partition::default();
    let mut second = Partition::default();
    let mut at = 0;
    let mut moves = 0;
    let mut moved_before = 0;

    // Jobs need a level that all nodes understand.
    let has_jobs = focus != Focus::Queues || seed % 2 == 1;

    for index in 0..rng.below(150) {
        at = time(&mut rng, at);
        let context = Context {
            at: Timestamp::from_millis(at),
            wall: WallTime::from_millis(rng.below(3)),
            index: LogIndex(index),
            ordinal: 0,
        };
        let command = match index {
            0 if has_jobs => Command::RaiseLevel { level: LEVEL },
            1..5 if focus != Focus::Queues => Command::CreateQueue {
                key: key([0, 1, 5, 2][index as usize - 1]),
                attributes: attributes(&mut rng),
                tags: Vec::new(),
                deleted_name_wait_seconds: 0,
            },
            _ if focus == Focus::Archives && rng.percent(55) => archive_command(&mut rng, &first),
            _ if focus == Focus::Workflows && rng.percent(55) => workflow_command(&mut rng, &known, &claims),
            _ if has_jobs && rng.percent(8) => disposal(&mut rng),
            _ if has_jobs && rng.percent(5) => success(&mut rng, &known),
            _ if has_jobs && rng.percent(30) => job_command(&mut rng, &known),
            _ => command(&mut rng, &known),
        };
        let command = through_bytes(context, &command).unwrap_or_else(|error| panic!("seed {seed}: {error}"));

        let applied = first.apply(context, &command);
        assert_eq!(
            applied,
            second.apply(context, &command),
            "seed {seed}, {command:?}"
        );

        let moved = moved_by_tasks(&first);
        moves += moved.saturating_sub(moved_before);
        moved_before = moved;

        if let Ok(Outcome::Received(deliveries)) = applied.outcome {
            known.extend(deliveries.iter().map(|delivery| delivery.handle));
            let claimed = deliveries
                .into_iter()
                .map(|one| Some((one.claim?.job?.spec.id, one.handle)));
            claims.extend(claimed.flatten());
        } else if let Ok(Outcome::Workflow(answer)) = applied.outcome {
            waits += u64::from(answer.state == State::Waiting && answer.parts == Ok(Vec::new()));
        }

        first.check_invariants();
        if rng.percent(10) {
            first = restored(&first);
            assert_eq!(
                first.state_hash(),
                second.state_hash(),
                "seed {seed}, {command:?}"
            );
        }
    }

    assert_eq!(first.state_hash(), second.state_hash(), "seed {seed}");
    (known.len() as u64, moves, waits, replayed(&first))
}

/// Returns how many messages were delivered by the replays that are still listed.
fn replayed(partition: &Partition) -> u64 {
    let archives = partition.archive_views(WallTime::default());
    let replays = archives.iter().flat_map(|archive| archive.replays.values());
    replays.map(|view| view.replay.delivered).sum()
}

/// Returns how many messages were moved by the tasks that are still listed.
fn moved_by_tasks(partition: &Partition) -> u64 {
    let tasks = partition
        .queues()
        .flat_map(|queue| partition.move_tasks(queue.id()));
    tasks.map(|task| task.moved).sum()
}

fn time(rng: &mut Rng, at: u64) -> u64 {
    match rng.below(1_000) {
        // Half a billion years: from there, no sum of seconds overflows the clock.
        0 => at.max(rng.next() >> 2),
        1..20 => rng.next() >> 30,
        20..500 => at,
        _ => at.saturating_add(rng.below(10_000)),
    }
}

fn command(rng: &mut Rng, known: &[Handle]) -> Command {
    let queue = QueueId(rng.weighted(&[(20, 1), (20, 2), (20, 3), (20, 4), (5, 5), (1, 0), (1, u64::MAX)]));

    match rng.below(26) {
        0..3 => Command::CreateQueue {
            key: key(rng.index(QUEUES)),
            attributes: attributes(rng),
            tags: (0..rng.below(3))
                .map(|n| (format!("{n}").into(), "".into()))
                .collect(),
            deleted_name_wait_seconds: rng.pick(&[0, 0, 60, u32::MAX]),
        },
        3 => Command::SetQueueAttributes {
            queue,
            attributes: attributes(rng),
        },
        4 if rng.percent(30) => Command::DeleteQueue { queue },
        4 => Command::PurgeQueue {
            queue,
            purge_wait_seconds: rng.pick(&[0, 60, u32::MAX]),
        },
        5..10 => Command::Enqueue {
            queue,
            entries: (0..rng.below(4)).map(|_| entry(rng, queue)).collect(),
        },
        10..15 => Command::Receive {
            queue,
            max: rng.pick(&[0, 1, 3, 10, u32::MAX]),
            visibility_timeout_seconds: rng.pick(&[None, Some(0), Some(0), Some(1), Some(u32::MAX)]),
            is_long_poll: rng.percent(50),
            attempt: rng.percent(40).then(|| [rng.pick(&[0, 1]); 16]),
            name: 0,
            worker: None,
        },
        15 | 16 => Command::Delete {
            queue,
            handles: handles(rng, known),
        },
        17 => Command::ChangeVisibility {
            queue,
            entries: handles(rng, known)
                .into_iter()
                .map(|h| (h, rng.pick(&[0, 1, 30, u32::MAX])))
                .collect(),
        },
        18 if rng.percent(50) => Command::Withhold {
            queue,
            handles: handles(rng, known),
        },
        18 if rng.percent(50) => Command::Discard {
            queue,
            handles: handles(rng, known),
        },
        18 => Command::GiveBack {
            queue,
            handles: handles(rng, known),
        },
        19..24 => Command::StartMoveTask {
            source: queue,
            task: TaskId::from_random([rng.pick(&[0, 1, 2]); 16]),
            destination: rng.percent(70).then(|| key(rng.index(QUEUES))),
            rate: rng.pick(&[None, None, Some(0), Some(1), Some(u32::MAX)]),
        },
        24 if rng.percent(30) => Command::CancelMoveTask {
            source: queue,
            task: TaskId::from_random([rng.pick(&[0, 1, 2]); 16]),
        },
        24 if rng.percent(50) => Command::TagQueue {
            queue,
            tags: vec![(rng.pick(&["", "a"]).into(), "".into()), ("".into(), "b".into())],
        },
        24 => Command::UntagQueue {
            queue,
            keys: vec![rng.pick(&["", "a", "b"]).into()],
        },
        _ if rng.percent(30) => Command::AddSealKey { key: rng.bytes() },
        _ if rng.percent(30) => Command::SetLimits {
            in_flight_max: rng.next(),
        },
        _ if rng.percent(30) => Command::RaiseLevel {
            level: rng.pick(&[0, 1]),
        },
        _ if rng.percent(30) => Command::Compare,
        _ => Command::Tick,
    }
}

fn disposal(rng: &mut Rng) -> Command {
    use queue_core::{ChosenMessages, Disposal, DisposalAction, Origins, Selection};

    let queue = QueueId(rng.below(6));
    let chosen = if rng.percent(50) {
        let slots = [0, 1, 2, 3, 4, u32::MAX].map(Slot);
        let all = (0..6).flat_map(|sequence| slots.map(|slot| (Sequence(sequence), slot)));
        ChosenMessages::Listed(all.filter(|_| rng.percent(50)).collect())
    } else {
        let origins = match rng.below(3) {
            0 => Origins::Any,
            1 => Origins::Direct,
            _ => Origins::Among((0..QUEUES).filter(|_| rng.percent(50)).map(key).collect()),
        };
        let until = Sequence(rng.pick(&[0, 2, u64::MAX, u64::MAX]));
        ChosenMessages::Matching {
            selection: Selection { until, origins },
            expected: rng.pick(&[0, u64::MAX]),
            rate: rng.pick(&[None, None, Some(0), Some(1), Some(u32::MAX)]),
        }
    };

    let action = match rng.below(4) {
        0 => DisposalAction::Delete,
        1 => DisposalAction::MoveBack,
        _ => DisposalAction::MoveTo(key(rng.index(QUEUES))),
    };

    let disposal = Box::new(Disposal {
        incarnation: queue,
        id: TaskId::from_random(rng.bytes()),
        action,
        chosen,
    });
    Command::Dispose { queue, disposal }
}

fn entry(rng: &mut Rng, queue: QueueId) -> EnqueueEntry {
    // Most entries fit the queue's type, so that some sends succeed.
    let fits_fifo = if rng.percent(90) {
        queue.0 > 2
    } else {
        rng.percent(50)
    };

    EnqueueEntry {
        message_id: MessageId::from_random(rng.bytes()),
        content: Arc::from(rng.bytes::<3>()),
        size_bytes: rng.pick(&[0, 1, 1_024, u32::MAX]),
        delay_seconds: rng.pick(&[None, None, Some(0), Some(1), Some(u32::MAX)]),
        group: (fits_fifo || rng.percent(20)).then(|| rng.pick(&["", "a", "b"]).into()),
        deduplication: fits_fifo.then(|| match rng.below(3) {
            0 => Deduplication::BodyHash([rng.next().to_le_bytes()[0]; 32]),
            1 => Deduplication::Id("".into()),
            _ => Deduplication::Id(format!("{}", rng.below(50)).into()),
        }),
        job: None,
    }
}

fn handles(rng: &mut Rng, known: &[Handle]) -> Vec<Handle> {
    let mut handles = Vec::new();

    for _ in 0..rng.below(4) {
        let wild = Handle {
            queue: QueueId(rng.below(6)),
            slot: Slot(rng.weighted(&[(9, 0), (9, 1), (9, 2), (1, u32::MAX)])),
            sequence: Sequence(rng.below(6)),
            token: LeaseToken(rng.below(6)),
        };
        let handle = if known.is_empty() || rng.percent(20) {
            wild
        } else {
            known[rng.index(known.len())]
        };

        handles.push(handle);
        if rng.percent(10) {
            handles.push(handle);
        }
    }

    handles
}

fn attributes(rng: &mut Rng) -> Vec<AttributeChange> {
    let mut attributes = Vec::new();

    for _ in 0..rng.below(3) {
        let seconds = rng.pick(&[0, 1, 30, 60, u32::MAX]);
        attributes.push(match rng.below(10) {
            0 => AttributeChange::VisibilityTimeout(seconds),
            1 => AttributeChange::DelaySeconds(seconds),
            2 => AttributeChange::MessageRetentionPeriod(seconds),
            3 => AttributeChange::MaximumMessageSize(rng.pick(&[0, 1_024, u32::MAX])),
            // Includes the queue itself as target, and counts that the API would reject.
            4..7 => AttributeChange::RedrivePolicy(Some(RedrivePolicy {
                dead_letter_queue: key(rng.index(QUEUES)),
                max_receive_count: rng.pick(&[0, 1, 1, 2, u32::MAX]),
            })),
            9 => AttributeChange::PolicyFrom {
                from: rng.percent(20).then(|| "{}".into()),
                to: rng.percent(20).then(|| "{}".into()),
            },
            7 => AttributeChange::ContentBasedDeduplication(rng.percent(80)),
            _ => AttributeChange::DeduplicationScope(DeduplicationScope::MessageGroup),
        });
    }

    attributes
}

/// Returns a random command about jobs.
fn job_command(rng: &mut Rng, known: &[Handle]) -> Command {
    let queue = QueueId(1 + rng.below(4));
    let id = rng.below(5).to_le_bytes()[0];

    match rng.below(14) {
        12.. => Command::Tick,
        11 => Command::ReplayJobs {
            queue,
            plan: rng.percent(80).then(|| {
                Box::new(ReplayPlan {
                    rate: rng.pick(&[None, Some(0), Some(1), Some(u32::MAX)]),
                    canary: rng.pick(&[0, 1, u64::MAX]),
                    max: rng.pick(&[None, None, Some(0), Some(1)]),
                    ..ReplayPlan::default()
                })
            }),
        },
        10 => Command::ForgetJobs {
            before: Timestamp::from_millis(rng.next() >> 30),
        },
        0..4 => {
            let mut job = submission(id, rng.pick(&[0, 0, 0, 1]));
            job.group = (queue.0 > 2).then(|| "a".into());

            let new = job.job.as_mut().expect("it is one");
            new.via = rng.pick(&[
                SubmissionSource::Message,
                SubmissionSource::Message,
                SubmissionSource::Call,
                SubmissionSource::Call,
                SubmissionSource::Replay,
            ]);
            new.spec.run_at = rng.percent(30).then(|| WallTime::from_millis(rng.below(4)));
            job.delay_seconds = new.spec.run_at.map(|_| 100);
            new.extras.timeout_seconds = rng.pick(&[None, None, Some(0), Some(1), Some(u32::MAX)]);
            new.extras.unique_key = rng.percent(40).then(|| job_core::UniqueKey("key".into()));
            new.extras.unique_until = rng.pick(&job_core::UniqueUntil::ALL);
            new.max_attempts = rng.pick(&[None, Some(1), Some(2)]);

            Command::Enqueue {
                queue,
                entries: vec![job],
            }
        }
        4..7 => Command::Receive {
            queue,
            max: rng.pick(&[1, 10]),
            visibility_timeout_seconds: rng.pick(&[None, Some(0), Some(1), Some(u32::MAX)]),
            is_long_poll: false,
            attempt: None,
            name: 0,
            worker: Some(Word::known("w").into()),
        },
        _ => Command::Job {
            queue,
            call: Box::new(JobCall {
                id: format!("job-{id}").parse().expect("a name"),
                step: job_change(rng, known),
            }),
        },
    }
}

fn success(rng: &mut Rng, known: &[Handle]) -> Command {
    let Some(handle) = handles(rng, &known[known.len().saturating_sub(2)..]).pop() else {
        return Command::Tick;
    };

    let mut follow_ups = Vec::new();
    for _ in 0..rng.below(3) {
        if let Command::Enqueue { mut entries, .. } = job_command(rng, known) {
            let queue = key(rng.index(QUEUES)).name;
            let entry = entries.remove(0);
            follow_ups.push(queue_core::FollowUp { queue, entry });
        }
    }

    let success = Box::new(queue_core::Success {
        id: format!("job-{}", rng.below(5)).parse().expect("a name"),
        handle,
        result: None,
        output: rng.percent(80).then(|| Arc::from(*b"1")),
        follow_ups,
    });
    let queue = handle.queue;
    Command::Succeed { queue, success }
}

fn job_change(rng: &mut Rng, known: &[Handle]) -> JobChange {
    let seconds = rng.pick(&[0, 1, 30, u32::MAX]);
    let Some(handle) = known.len().checked_sub(1 + rng.index(3)).map(|at| known[at]) else {
        return JobChange::Replay;
    };

    let class = rng.pick(&[
        FailureClass::Transient,
        FailureClass::Permanent,
        FailureClass::Unsupported,
    ]);
    let result = ResultRef {
        key: "r".into(),
        saved: None,
    };

    match rng.below(10) {
        0 if rng.percent(50) => JobChange::Run,
        0 if rng.percent(50) => JobChange::ReplayIfWanted { stamp: None },
        0 if rng.percent(30) => JobChange::ReplayAcceptingPath {
            stamp: None,
            is_if_wanted: rng.percent(50),
        },
        0 => JobChange::Replay,
        1 => JobChange::Cancel {
            is_forced: rng.percent(50),
        },
        2 => JobChange::Discard {
            code: Word::known("old"),
        },
        step => JobChange::Work(
            handle,
            match step {
                3 | 4 => WorkerReport::Heartbeat {
                    seconds: Some(seconds),
                    checkpoint: rng.percent(50).then(|| Checkpoint("c".into())),
                    progress: None,
                    timeout_seconds: rng.pick(&[None, None, Some(0), Some(1), Some(u32::MAX)]),
                    max_attempts: rng.pick(&[None, Some(0), Some(1), Some(u16::MAX)]),
                    steps: rng.percent(50).then(|| Box::new(any_step_report(rng))),
                },
                5 => WorkerReport::SetResult(result),
                6 => WorkerReport::Succeed(rng.percent(50).then_some(result)),
                7 | 8 => WorkerReport::Fail {
                    failure: Failure::new(class, Word::known("boom"), ""),
                    retry_after_seconds: rng.percent(50).then_some(seconds),
                    backoff: None,
                    detail: job_core::ErrorDetail::new(None, rng.pick(&[None, Some("at main")])),
                    max_attempts: rng.pick(&[None, Some(0), Some(1), Some(u16::MAX)]),
                },
                _ => WorkerReport::snooze(seconds),
            },
        ),
    }
}

/// Returns a call about parts, usually with the id and lease of a recent claim, or a command that leads to a
/// claim.
fn workflow_command(rng: &mut Rng, known: &[Handle], claims: &[(JobId, Handle)]) -> Command {
    let claim = claims.iter().nth_back(rng.pick(&[0, 0, 0, 1, 2]));
    let Some((id, own)) = claim.filter(|_| rng.percent(65)).cloned() else {
        return lead_to_claim(rng);
    };

    let handle = handles(rng, known)
        .pop()
        .filter(|_| rng.percent(10))
        .unwrap_or(own);
    let queue = if rng.percent(95) {
        own.queue
    } else {
        QueueId(rng.below(6))
    };

    let name = |rng: &mut Rng| rng.pick(&["a", "a.0", "a.1", "b"]).parse().expect("a name");
    let value = |rng: &mut Rng| PartValue(rng.pick(&["", "1"]).as_bytes().into());

    let step = match rng.below(10) {
        0..4 => {
            let count = rng.below(4);
            let part = |_| {
                if let Command::Enqueue { mut entries, .. } = job_command(rng, known) {
                    let queue = key(rng.pick(&[0, 0, 1, 1, 2, 5])).name;
                    let entry = entries.remove(0);
                    NewPart::Child(name(rng), queue_core::FollowUp { queue, entry })
                } else if rng.percent(50) {
                    let queue = key(rng.index(2)).name;
                    let mut entry = submission(rng.bytes::<1>()[0], 0);
                    entry.job.as_mut().expect("it is one").via = SubmissionSource::Call;
                    NewPart::Child(name(rng), queue_core::FollowUp { queue, entry })
                } else {
                    let name = name(rng);
                    let value = value(rng);
                    let millis = rng.pick(&[0, u32::MAX]);
                    let failed = rng
                        .percent(30)
                        .then(|| Word::known(rng.pick(&["boom", "cancelled"])));
                    let is_gather = rng.percent(10);
                    NewPart::Step {
                        name,
                        value,
                        millis,
                        failed,
                        is_gather,
                    }
                }
            };
            WorkflowStep::Add(handle, (0..count).map(part).collect())
        }
        4 => WorkflowStep::Wait(handle, any_wait(rng)),
        5..7 => WorkflowStep::WaitAny {
            handle,
            waits: (0..rng.below(4)).map(|_| any_wait(rng)).collect(),
            stays: rng.percent(40),
        },
        7 if rng.percent(60) => WorkflowStep::Send {
            channel: name(rng),
            value: value(rng),
            digest: [rng.pick(&[0, 1]); 8],
            id: rng.pick(&[None, Some("x"), Some("y")]).map(job_core::SendId::new),
        },
        7 => WorkflowStep::Signal {
            name: name(rng),
            value: value(rng),
            digest: [rng.pick(&[0, 1]); 8],
        },
        _ => {
            let step = if rng.percent(15) {
                JobChange::ReplayAfresh
            } else {
                job_change(rng, &[own])
            };
            let call = Box::new(JobCall { id, step });
            return Command::Job { queue, call };
        }
    };

    let seen = rng.pick(&[0, 0, 1, u32::MAX]);
    let restarts_timeout = rng.percent(20);
    let call = Box::new(WorkflowCall {
        id,
        step,
        seen,
        restarts_timeout,
        report: any_run_report(rng),
        position: None,
    });
    Command::Workflow { queue, call }
}

fn any_names(rng: &mut Rng) -> Vec<job_core::PartName> {
    let count = rng.pick(&[0, 0, 1, 2]);
    (0..count)
        .map(|_| job_core::PartName::known(rng.pick(&["a", "b", "a@b"])))
        .collect()
}

fn any_step_report(rng: &mut Rng) -> job_core::StepReport {
    job_core::StepReport {
        running: rng.percent(60).then(|| any_names(rng)),
        timeout_seconds: rng.pick(&[None, Some(0), Some(5), Some(u32::MAX)]),
        checkpoint_of: any_names(rng).pop(),
        declares_cleanup: rng.percent(50),
    }
}

fn any_run_report(rng: &mut Rng) -> queue_core::RunReport {
    if rng.percent(60) {
        return queue_core::RunReport::default();
    }

    let names = any_names(rng).into_iter();
    let retries = names.map(|name| job_core::StepRetry {
        name,
        attempt: rng.pick(&[0, 1, 2, u32::MAX]),
        seconds: rng.pick(&[0, 1, 30, u32::MAX]),
        failure: Failure::new(FailureClass::Transient, Word::known("boom"), ""),
        detail: None,
    });
    let retries = retries.collect();
    let pair = any_names(rng).pop().zip(any_names(rng).pop());

    queue_core::RunReport {
        retries,
        cancel_children: any_names(rng),
        path_changed: pair.map(|(skipped, added)| job_core::PathChange { skipped, added }),
        has_seen_cancel: rng.percent(30),
        undos: job_core::UndoReport {
            marks: any_names(rng),
            permanent_failures: any_names(rng),
        },
    }
}

fn any_wait(rng: &mut Rng) -> Wait {
    let name = |rng: &mut Rng| rng.pick(&["a", "a.0", "a.1", "b"]).parse().expect("a name");
    let target = match rng.below(11) {
        9 => WaitFor::Select(vec![
            job_core::EventSource::Channel(name(rng)),
            job_core::EventSource::Signal(name(rng)),
        ]),
        10 => WaitFor::CancelledChildren,
        6 => WaitFor::Retry,
        7 | 8 => WaitFor::Message(name(rng)),
        0 => WaitFor::Time,
        1 => WaitFor::Signal,
        2 => WaitFor::Children,
        3 => WaitFor::Gather,
        4 => WaitFor::SignalOf(name(rng)),
        _ => WaitFor::Room(rng.pick(&[0, 100, u32::MAX])),
    };

    let name = name(rng);
    let seconds = rng.pick(&[0, 1, 30, u32::MAX]);
    Wait {
        target,
        name,
        seconds,
    }
}

/// Returns a command that submits or replays a job in a standard queue, or takes a job by a claim or a plain
/// SQS receive.
fn lead_to_claim(rng: &mut Rng) -> Command {
    let queue = QueueId(1 + rng.below(2));

    if rng.percent(35) {
        let mut entry = submission(rng.pick(&[0, 1, 2, 3, 4]), rng.pick(&[0, 0, 1]));
        let new = entry.job.as_mut().expect("it is one");
        new.via = rng.pick(&[
            SubmissionSource::Call,
            SubmissionSource::Call,
            SubmissionSource::Replay,
        ]);
        new.extras.is_fresh = rng.percent(20);
        new.extras.timeout_seconds = rng.pick(&[None, None, Some(10)]);
        let entries = vec![entry];
        return Command::Enqueue { queue, entries };
    }

    Command::Receive {
        queue,
        max: rng.pick(&[1, 1, 10]),
        visibility_timeout_seconds: rng.pick(&[Some(0), Some(10), Some(100), Some(100)]),
        is_long_poll: false,
        attempt: None,
        name: 0,
        worker: rng.percent(90).then(|| Word::known("w").into()),
    }
}
