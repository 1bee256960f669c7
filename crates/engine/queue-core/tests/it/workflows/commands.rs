//! Translation of operations into commands.

use std::sync::Arc;

use job_core::{Failure, FailureClass, JobId, SubmissionSource, Wait, Word};
use queue_core::{
    AttributeChange, Command, Deduplication, EnqueueEntry, FollowUp, Handle, JobCall, JobChange, NewPart,
    PartValue, RedrivePolicy, Success, TaskId, WorkerReport, WorkflowCall, WorkflowStep,
};
use types::{QueueId, QueueKey};

use super::ops::{DEAD, Decision, FIFO, MAIN, MAX_ATTEMPTS, Name, NewPartKind, NewWait, QUEUES, Value, Work};
use crate::host::account;
use crate::jobs::submission;

/// The length of every output and signal.
pub(super) const VALUE_BYTES: usize = 50;
/// Duration of every step's code.
pub(super) const STEP_MILLIS: u32 = 12;

pub(super) fn key(queue: usize) -> QueueKey {
    let tenant = account(1);
    let name = QUEUES[queue].parse().unwrap();
    QueueKey { tenant, name }
}

pub(super) fn create(queue: usize) -> Command {
    let redrive = AttributeChange::RedrivePolicy(Some(RedrivePolicy {
        dead_letter_queue: key(DEAD),
        max_receive_count: 1,
    }));
    Command::CreateQueue {
        key: key(queue),
        attributes: (queue == MAIN).then_some(redrive).into_iter().collect(),
        tags: Vec::new(),
        deleted_name_wait_seconds: 0,
    }
}

fn id(name: Name) -> JobId {
    name.1.to_string().parse().unwrap()
}

fn content(value: Value) -> Arc<[u8]> {
    Arc::from([value; VALUE_BYTES])
}

pub(super) fn message(name: Name, payload: Value) -> EnqueueEntry {
    let mut entry = submission(0, payload);
    entry.content = Arc::from([payload; 7]);
    if name.0 == FIFO {
        entry.group = Some("group".into());
        entry.deduplication = Some(Deduplication::Id(name.1.to_string().into()));
    }
    let job = entry.job.as_mut().unwrap();
    job.spec.id = id(name);
    job.via = SubmissionSource::Call;
    job.max_attempts = Some(MAX_ATTEMPTS);
    entry
}

pub(super) fn claim(queue: QueueId) -> Command {
    Command::Receive {
        queue,
        max: 1,
        visibility_timeout_seconds: None,
        is_long_poll: false,
        attempt: None,
        name: 0,
        worker: Some(Word::known("worker").into()),
    }
}

pub(super) fn new_part(new: &NewPartKind) -> NewPart {
    match new {
        NewPartKind::Step(name, value)
        | NewPartKind::Failed(name, value)
        | NewPartKind::Outcome(name, value) => NewPart::Step {
            name: name.parse().unwrap(),
            value: PartValue(content(*value)),
            millis: STEP_MILLIS,
            failed: matches!(new, NewPartKind::Failed(..)).then(|| Word::known("declined")),
            is_gather: matches!(new, NewPartKind::Outcome(..)),
        },
        NewPartKind::Child(name, child, payload) => {
            let queue = key(child.0).name;
            let entry = message(*child, *payload);
            NewPart::Child(name.parse().unwrap(), FollowUp { queue, entry })
        }
    }
}

fn wait((target, name, seconds): NewWait) -> Wait {
    let name = name.parse().unwrap();
    Wait {
        target,
        name,
        seconds,
    }
}

pub(super) fn workflow(queue: QueueId, name: Name, step: WorkflowStep) -> Command {
    workflow_after(queue, name, step, 0)
}

fn workflow_after(queue: QueueId, name: Name, step: WorkflowStep, seen: u32) -> Command {
    let call = Box::new(WorkflowCall {
        seen,
        ..WorkflowCall::new(id(name), step)
    });
    Command::Workflow { queue, call }
}

fn job(queue: QueueId, name: Name, step: JobChange) -> Command {
    let call = Box::new(JobCall { id: id(name), step });
    Command::Job { queue, call }
}

pub(super) fn signal(queue: QueueId, to: Name, name: &str, value: Value) -> Command {
    let step = WorkflowStep::Signal {
        name: name.parse().unwrap(),
        value: PartValue(content(value)),
        digest: [value; 8],
    };
    workflow(queue, to, step)
}

pub(super) fn work(name: Name, handle: Handle, work: &Work) -> Command {
    let queue = handle.queue;
    let fail = |class, retry_after_seconds| WorkerReport::Fail {
        failure: Failure::new(class, Word::known("broken"), "it broke"),
        retry_after_seconds,
        backoff: None,
        detail: None,
        max_attempts: None,
    };
    let report = |step| job(queue, name, JobChange::Work(handle, step));

    match work {
        Work::Add(parts) => {
            let parts = parts.iter().map(new_part).collect();
            workflow(queue, name, WorkflowStep::Add(handle, parts))
        }
        Work::AddAfter(seen, parts) => {
            let parts = parts.iter().map(new_part).collect();
            workflow_after(queue, name, WorkflowStep::Add(handle, parts), *seen)
        }
        Work::Wait(target, called, seconds) => {
            let wait = wait((target.clone(), called.clone(), *seconds));
            workflow(queue, name, WorkflowStep::Wait(handle, wait))
        }
        Work::WaitAny { waits, stays, seen } => {
            let waits = waits.iter().cloned().map(wait).collect();
            let stays = *stays;
            workflow_after(queue, name, WorkflowStep::WaitAny { handle, waits, stays }, *seen)
        }
        Work::Heartbeat => report(WorkerReport::Heartbeat {
            seconds: None,
            checkpoint: None,
            progress: None,
            timeout_seconds: None,
            max_attempts: None,
            steps: None,
        }),
        Work::Succeed(output) => {
            let success = Box::new(Success {
                id: id(name),
                handle,
                result: None,
                output: output.map(content),
                follow_ups: Vec::new(),
            });
            Command::Succeed { queue, success }
        }
        Work::Retry(seconds) => report(fail(FailureClass::Transient, Some(*seconds))),
        Work::FailForGood => report(fail(FailureClass::Permanent, None)),
        Work::GiveBack => {
            let handles = vec![handle];
            Command::GiveBack { queue, handles }
        }
    }
}

pub(super) fn decide(queue: QueueId, name: Name, decision: Decision) -> Command {
    let step = match decision {
        Decision::Cancel { is_forced } => JobChange::Cancel { is_forced },
        Decision::Discard => JobChange::Discard {
            code: Word::known("obsolete"),
        },
        Decision::Run => JobChange::Run,
        Decision::Replay {
            payload: Some(payload),
            is_fresh,
        } => {
            let mut entry = message(name, payload);
            let job = entry.job.as_mut().unwrap();
            job.via = SubmissionSource::Replay;
            job.extras.is_fresh = is_fresh;
            let entries = vec![entry];
            return Command::Enqueue { queue, entries };
        }
        Decision::Replay { is_fresh: true, .. } => JobChange::ReplayAfresh,
        Decision::Replay { .. } => JobChange::Replay,
    };

    job(queue, name, step)
}

/// Returns a command that moves dead letters back to their source queues.
pub(super) fn redrive(source: QueueId) -> Command {
    Command::StartMoveTask {
        source,
        task: TaskId::from_random([7; 16]),
        destination: None,
        rate: None,
    }
}
