//! Turns the calls about one job of a workflow into requests to a broker, and its answers into what a history records.

use broker::{Broker, BrokerError, PartPage, PartQuery};
use history::jobs::{JobReply, JobState};
use history::workflows::{
    Action, Counts, DatedWait, Part, PartType, QUEUES, WaitFor, Work, WorkflowReply, WorkflowView, queue_of,
};
use job_core::limits::PARTS_PER_PAGE_MAX;
use job_core::{Carryover, Job, PartName, PartSearch, Spec, State, Wait, Word};
use queue_core::{
    EnqueueEntry, FollowUp, Handle, JobAnswer, JobCall, JobChange, NewPart, PartValue, Success, WorkflowCall,
    WorkflowError, WorkflowStep,
};
use types::QueueKey;

use super::client::key;
use super::job_forms::{entry_of, job_id, new_job, reply};
use super::jobs::worker_report;

/// Makes a call that needs no lease.
pub(crate) async fn act(broker: Broker, id: String, action: Action) -> Result<WorkflowReply, BrokerError> {
    match action {
        Action::Submit => {
            let submitted = broker.submit_jobs(home(&id), vec![entry(&id, &id)]).await?;
            submitted
                .into_iter()
                .try_for_each(|submitted| submitted.result.map(drop))?;
            Ok(WorkflowReply::Done)
        }
        Action::Show => show(&broker, &id).await,
        Action::List => list(&broker, &id).await.map(WorkflowReply::Parts),
        Action::Replay => tell_job(&broker, &id, JobChange::Replay).await,
        Action::Signal { name, value } => {
            let signal = WorkflowStep::Signal {
                name: part_name(&name),
                digest: Spec::digest_of(None, 0, value.as_bytes()),
                value: PartValue(value.as_bytes().into()),
            };
            tell(&broker, &id, signal, |_, _| WorkflowReply::Done).await
        }
        Action::Work(..) => unreachable!("a worker's call needs its handle"),
    }
}

/// Makes the call of a worker.
pub(crate) async fn work(
    broker: Broker,
    id: String,
    handle: Handle,
    work: Work,
) -> Result<WorkflowReply, BrokerError> {
    match work {
        Work::Run(_) => unreachable!("the code of a step sends nothing"),
        Work::Record {
            name,
            value,
            is_failure,
            seen,
        } => record(&broker, &id, handle, (name, value), (is_failure, seen)).await,
        Work::Spawn(children) => {
            let children = children.iter().map(|(name, id)| {
                let queue = home(id).name;
                let entry = entry(id, name);
                NewPart::Child(part_name(name), FollowUp { queue, entry })
            });
            let stored = |_, parts: &[_]| {
                WorkflowReply::Parts(parts.iter().map(|stored| part(stored, None)).collect())
            };
            tell(
                &broker,
                &id,
                WorkflowStep::Add(handle, children.collect()),
                stored,
            )
            .await
        }
        Work::Wait(wait) => {
            let wait = Wait {
                target: match wait.target {
                    WaitFor::Time => job_core::WaitFor::Time,
                    WaitFor::Signal => job_core::WaitFor::Signal,
                    WaitFor::Children => job_core::WaitFor::Children,
                },
                name: part_name(&wait.name),
                seconds: wait.seconds,
            };
            tell(&broker, &id, WorkflowStep::Wait(handle, wait), waited).await
        }
        Work::WaitAny { waits, stays } => {
            let waits = waits.iter().map(dated_wait).collect();
            tell(
                &broker,
                &id,
                WorkflowStep::WaitAny { handle, waits, stays },
                waited,
            )
            .await
        }
        Work::Continue { read, .. } => {
            succeed(&broker, &id, handle, None, vec![continuation(&id, &read)]).await
        }
        Work::Succeed(output) => succeed(&broker, &id, handle, Some(&output), Vec::new()).await,
        Work::Fail => {
            let failure = worker_report(history::jobs::Work::Fail, String::new());
            tell_job(&broker, &id, JobChange::Work(handle, failure)).await
        }
    }
}

fn waited(state: State, _: &[queue_core::Part]) -> WorkflowReply {
    if state == State::Running {
        WorkflowReply::Done
    } else {
        WorkflowReply::Waiting
    }
}

fn dated_wait(wait: &DatedWait) -> Wait {
    let signal = wait.of.as_deref().map(part_name);
    Wait {
        target: signal.map_or(job_core::WaitFor::Time, job_core::WaitFor::SignalOf),
        name: part_name(&wait.name),
        seconds: wait.seconds,
    }
}

/// Returns the follow-up with which a job continues.
fn continuation(id: &str, read: &[String]) -> FollowUp {
    let mut job = new_job(id, id);
    let read = read.iter().map(|name| part_name(name)).collect();
    job.extras.carryover = Some(Box::new(Carryover::UnreadSignals { read }));
    let entry = entry_of(&home(id), job, id, None);
    FollowUp {
        queue: home(id).name,
        entry,
    }
}

async fn succeed(
    broker: &Broker,
    id: &str,
    handle: Handle,
    output: Option<&str>,
    follow_ups: Vec<FollowUp>,
) -> Result<WorkflowReply, BrokerError> {
    let success = Success {
        id: job_id(id),
        handle,
        result: None,
        output: output.map(|output| output.as_bytes().into()),
        follow_ups,
    };
    broker.succeed_job(home(id), success).await.map(done)
}

/// Records a step, and reads the first result of one that is known.
async fn record(
    broker: &Broker,
    id: &str,
    handle: Handle,
    (name, value): (String, String),
    (is_failure, seen): (bool, u32),
) -> Result<WorkflowReply, BrokerError> {
    let step = NewPart::Step {
        failed: is_failure.then(|| Word::known("declined")),
        is_gather: false,
        name: part_name(&name),
        value: PartValue(value.as_bytes().into()),
        millis: 0,
    };
    let stored = |_, parts: &[queue_core::Part]| {
        let new = parts.iter().filter(|stored| stored.is_new);
        WorkflowReply::Parts(new.map(|stored| part(stored, Some(value.as_bytes()))).collect())
    };
    let call = WorkflowCall::new(job_id(id), WorkflowStep::Add(handle, vec![step]));
    let reply = make_call(broker, WorkflowCall { seen, ..call }, stored).await?;
    if reply != WorkflowReply::Parts(Vec::new()) {
        return Ok(reply);
    }
    let mut parts = list(broker, id).await?;
    parts.retain(|part| part.kind == PartType::Step && part.name == name);
    Ok(WorkflowReply::Parts(parts))
}

async fn tell(
    broker: &Broker,
    id: &str,
    step: WorkflowStep,
    accepted: impl FnOnce(State, &[queue_core::Part]) -> WorkflowReply,
) -> Result<WorkflowReply, BrokerError> {
    make_call(broker, WorkflowCall::new(job_id(id), step), accepted).await
}

async fn make_call(
    broker: &Broker,
    call: WorkflowCall,
    accepted: impl FnOnce(State, &[queue_core::Part]) -> WorkflowReply,
) -> Result<WorkflowReply, BrokerError> {
    let answer = broker.update_workflow(home(&call.id), call).await?;
    Ok(match answer.parts {
        Ok(parts) => accepted(answer.state, &parts),
        Err(WorkflowError::LeaseLost) => WorkflowReply::LeaseLost,
        Err(WorkflowError::TooLate) => WorkflowReply::TooLate,
        Err(error) => WorkflowReply::Refused(format!("{error:?}")),
    })
}

async fn tell_job(broker: &Broker, id: &str, step: JobChange) -> Result<WorkflowReply, BrokerError> {
    broker
        .update_job(home(id), JobCall { id: job_id(id), step })
        .await
        .map(done)
}

async fn show(broker: &Broker, id: &str) -> Result<WorkflowReply, BrokerError> {
    let Some(job) = broker.job(home(id), job_id(id)).await?.job else {
        return Ok(WorkflowReply::NotFound);
    };
    let mut shown = view(&job);
    if job.state == State::Succeeded {
        let output = broker.job_output(home(id), job_id(id)).await?;
        shown.output = output.map(|output| text(&output.bytes));
    }
    Ok(WorkflowReply::Job(shown))
}

/// Lists parts with their outputs. Like the HTTP API, it fails if an output cannot be read.
pub(super) async fn read_parts(broker: &Broker, query: PartQuery) -> Result<PartPage, BrokerError> {
    let page = broker.job_parts(query).await?;

    let mut with_output = page.parts.iter().filter(|part| part.output.is_some());
    if with_output.any(|part| page.output(part).is_none()) {
        return Err(BrokerError::Unknown);
    }
    Ok(page)
}

/// The parts of a job fit on one page.
async fn list(broker: &Broker, id: &str) -> Result<Vec<Part>, BrokerError> {
    let query = PartQuery {
        key: home(id),
        id: job_id(id),
        search: PartSearch::default(),
        max: PARTS_PER_PAGE_MAX,
        with_outputs: true,
    };
    let page = read_parts(broker, query).await?;
    Ok(page
        .parts
        .iter()
        .map(|listed| part(listed, page.output(listed)))
        .collect())
}

fn done(answer: JobAnswer) -> WorkflowReply {
    match reply(answer) {
        JobReply::Unknown => WorkflowReply::Unknown,
        JobReply::Refused(reason) => WorkflowReply::Refused(reason),
        JobReply::NotFound => WorkflowReply::NotFound,
        JobReply::LeaseLost => WorkflowReply::LeaseLost,
        JobReply::Created(_) | JobReply::Job(_) | JobReply::Claimed(_) | JobReply::Done => {
            WorkflowReply::Done
        }
    }
}

pub(crate) fn view(job: &Job) -> WorkflowView {
    let totals = job
        .workflow()
        .and_then(|workflow| workflow.totals)
        .unwrap_or_default();
    WorkflowView {
        id: job.spec.id.to_string(),
        state: JobState::named(job.state.name()),
        counts: Counts {
            parts: totals.count() as usize,
            children: totals.child_count() as usize,
            succeeded: totals.children[State::Succeeded as usize] as usize,
        },
        waiting_for: job.awaited().map(|first| first.wait.name.to_string()),
        round: job.lineage().continuations,
        output: None,
    }
}

fn part(stored: &queue_core::Part, output: Option<&[u8]>) -> Part {
    Part {
        child: stored.child.as_ref().map(|(_, id)| id.to_string()),
        output: output.map(text),
        sequence: stored.sequence,
        ..Part::named(stored.key.kind.name(), &stored.key.name, stored.state.name())
    }
}

fn entry(id: &str, payload: &str) -> EnqueueEntry {
    entry_of(&home(id), new_job(id, payload), payload, None)
}

fn home(id: &str) -> QueueKey {
    key(QUEUES[queue_of(id)])
}

fn part_name(name: &str) -> PartName {
    name.parse().expect("programs have valid names")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
