//! A client that is both sender and worker of one job at a time: it sends numbered messages, receives them, retries a
//! step, and finally cancels the job. Every other job marks the step, selects its messages, and undoes the step. The
//! others clean up, as under a 0.4.0 library.
//!
//! Any call may be lost or have an unknown outcome, so the client repeats calls, and checks the job at each delivery.

use std::time::Duration;

use broker::{Broker, BrokerError, PartQuery};
use history::jobs::LEASE_SECONDS;
use job_core::{
    CANCELLED, EventKind, EventSource, Failure, FailureClass, Job, PartName, PartSearch, PartType, SendId,
    StepReport, StepRetry, Wait, WaitFor, Word,
};
use queue_core::{
    AttributeChange, Handle, JobCall, JobChange, NewPart, PartValue, WorkerReport, WorkflowCall, WorkflowStep,
};
use tokio::time::{Instant, sleep_until};

use super::client::{Client, key};
use super::job_forms::{entry_of, job_id, new_job};
use super::jobs::{Leases, answer};
use super::workflow_calls::read_parts;

const QUEUE: &str = "inbox";
/// Number of messages that each job is sent before it is cancelled.
const MESSAGES: u8 = 4;
/// Pause between two turns of the client.
const PAUSE: Duration = Duration::from_millis(100);

/// The progress of the client's current job.
#[derive(Default)]
struct Conversation {
    number: u32,
    is_submitted: bool,
    /// Number of messages whose send was acknowledged.
    sent: u8,
    /// Whether a delivery has shown the mark of the job's step.
    has_marked: bool,
}

impl Client {
    /// Runs one job after another until the time is over.
    pub(crate) async fn run_inbox(mut self, until: u64) {
        self.create_queue(QUEUE, vec![AttributeChange::VisibilityTimeout(LEASE_SECONDS)])
            .await;

        let mut conversation = Conversation::default();
        while self.trace.now() < until {
            let turn = self.take_turn(&mut conversation).await;
            self.trace
                .note(format_args!("inbox of job {}: {turn:?}", conversation.number));
            sleep_until(Instant::now() + PAUSE).await;
        }
    }

    async fn take_turn(&mut self, conversation: &mut Conversation) -> Result<(), BrokerError> {
        let id = format!("talk-{}", conversation.number);
        let node = self.draw_node();

        if !conversation.is_submitted {
            answer(self.ask(node, |broker| submit(broker, id.clone())).await)?;
            conversation.is_submitted = true;
        }

        // Sends and cancels happen on only some turns, so that they meet both a suspended and a queued job.
        if conversation.sent < MESSAGES && self.random.below(3) > 0 {
            let number = conversation.sent;
            let is_accepted = answer(self.ask(node, |broker| send(broker, id.clone(), number)).await)?;
            conversation.sent += u8::from(is_accepted);
        } else if conversation.sent == MESSAGES {
            let job = answer(self.ask(node, |broker| cancel(broker, id.clone())).await)?;
            if let Some(job) = job.filter(|job| !job.state.is_open()) {
                self.check_cancel(&job, conversation.has_marked);
                *conversation = Conversation {
                    number: conversation.number + 1,
                    ..Conversation::default()
                };
                return Ok(());
            }
        }

        let mut leases = Leases::new();
        for (job, lease) in self.claim(node, key(QUEUE), (1, 0), &mut leases).await? {
            let received = answer(
                self.ask(node, |broker| received(broker, job.spec.id.to_string()))
                    .await,
            )?;
            if *job.spec.id == *id {
                self.check_inbox(&job, &received, conversation.sent);
                conversation.has_marked |= job.has_due_undos();
            }

            let handle = leases[&lease];
            answer(
                self.ask(node, |broker| work(broker, job, handle, received.len()))
                    .await,
            )?;
        }
        Ok(())
    }

    /// Checks that a job with a mark has ended only after its undo.
    fn check_cancel(&self, job: &Job, has_marked: bool) {
        if job.state.has_ended() && (!job.marks().is_empty() || (has_marked && !job.has_run_undo())) {
            self.trace
                .find(format!("inbox: {job:?} has ended without its undo"));
        }

        let was_requested = job
            .events
            .iter()
            .any(|event| event.kind == EventKind::CancelRequested);
        self.trace.count(match (job.has_run_undo(), was_requested) {
            (true, _) => "inbox undos",
            (false, true) => "inbox cleanups",
            (false, false) => "plain cancels",
        });
    }

    /// Checks that a job has each acknowledged message once, and has received its messages in order. One more message
    /// may have been sent without an acknowledgement.
    fn check_inbox(&self, job: &Job, received: &[u8], sent: u8) {
        let is_in_order = received.iter().copied().eq((0..).take(received.len()));
        let held = received.len() + job.unread_messages() as usize;

        if !is_in_order || !(usize::from(sent)..=usize::from(sent) + 1).contains(&held) {
            self.trace.find(format!(
                "inbox: {job:?} holds {held} of {sent} messages, and has received {received:?}"
            ));
        }
        if !received.is_empty() {
            self.trace.count("inbox checks");
        }
    }
}

async fn submit(broker: Broker, id: String) -> Result<(), BrokerError> {
    let entry = entry_of(&key(QUEUE), new_job(&id, &id), &id, None);
    broker
        .submit_jobs(key(QUEUE), vec![entry])
        .await?
        .remove(0)
        .result?;
    Ok(())
}

/// Sends the message with this number, and returns whether the job has accepted it.
async fn send(broker: Broker, id: String, number: u8) -> Result<bool, BrokerError> {
    let step = WorkflowStep::Send {
        channel: PartName::known("numbers"),
        value: PartValue([b'0' + number].into()),
        digest: [number; 8],
        id: Some(SendId::new(&number.to_string())),
    };
    let answer = broker
        .update_workflow(key(QUEUE), WorkflowCall::new(job_id(&id), step))
        .await?;
    Ok(answer.parts.is_ok())
}

async fn cancel(broker: Broker, id: String) -> Result<Option<Box<Job>>, BrokerError> {
    let step = JobChange::Cancel { is_forced: false };
    Ok(broker
        .update_job(
            key(QUEUE),
            JobCall {
                id: job_id(&id),
                step,
            },
        )
        .await?
        .job)
}

/// Returns the numbers of the messages that a job has received, in the order of their waits.
async fn received(broker: Broker, id: String) -> Result<Vec<u8>, BrokerError> {
    let query = PartQuery {
        key: key(QUEUE),
        id: job_id(&id),
        search: PartSearch {
            only: Some((PartType::Message, Box::default())),
            ..PartSearch::default()
        },
        max: 2 * usize::from(MESSAGES),
        with_outputs: true,
    };
    let page = read_parts(&broker, query).await?;
    let texts = page.parts.iter().filter_map(|part| page.output(part));
    Ok(texts.map(|text| text[0] - b'0').collect())
}

/// Runs one delivery of a job that has received `received` messages.
async fn work(broker: Broker, job: Job, handle: Handle, received: usize) -> Result<(), BrokerError> {
    let id = &job.spec.id;
    let report = |step| {
        broker.update_job(
            key(QUEUE),
            JobCall {
                id: id.clone(),
                step: JobChange::Work(handle, step),
            },
        )
    };
    let call = |step| WorkflowCall::new(id.clone(), step);

    let has_undo = id.ends_with(['1', '3', '5', '7', '9']);
    if job.is_undoing_cancel() {
        return undo(&broker, &job, handle).await;
    }
    if job.is_cancelling() {
        let interruption = NewPart::Step {
            name: receive(received, false).name,
            value: PartValue(b"null"[..].into()),
            millis: 0,
            failed: Some(Word::known(CANCELLED)),
            is_gather: false,
        };
        broker
            .update_workflow(key(QUEUE), call(WorkflowStep::Add(handle, vec![interruption])))
            .await?;
        return report(WorkerReport::Succeed(None)).await.map(drop);
    }

    let step = PartName::known("poll");
    if has_undo {
        let mut mark = call(WorkflowStep::Add(handle, Vec::new()));
        mark.report.undos.marks.push(step.clone());
        broker.update_workflow(key(QUEUE), mark).await?;
    } else {
        report(announcement(&step)).await?;
    }
    if job.step(&step).is_none_or(|state| state.is_due()) {
        let mut failure = call(WorkflowStep::Add(handle, Vec::new()));
        failure.report.retries.push(StepRetry {
            name: step.clone(),
            attempt: job.step(&step).map_or(1, |state| state.attempts + 1),
            seconds: 1,
            failure: Failure::new(FailureClass::Transient, Word::known("busy"), "not yet"),
            detail: None,
        });
        broker.update_workflow(key(QUEUE), failure).await?;
    }

    // A wait that finds a message leaves the job running, so the next wait follows until the job is suspended.
    for next in received..=usize::from(MESSAGES) {
        let retry = Wait {
            target: WaitFor::Retry,
            name: step.clone(),
            seconds: 0,
        };
        let wait = WorkflowStep::WaitAny {
            handle,
            waits: vec![receive(next, has_undo), retry],
            stays: false,
        };
        if broker.update_workflow(key(QUEUE), call(wait)).await?.over != [0] {
            break;
        }
    }
    Ok(())
}

/// Records the undo of a cancelled job's step, and ends the job.
async fn undo(broker: &Broker, job: &Job, handle: Handle) -> Result<(), BrokerError> {
    let id = job.spec.id.clone();
    for name in ["poll", "rollback:cancel", "undo:poll"] {
        let record = NewPart::Step {
            name: PartName::known(name),
            value: PartValue(b"null"[..].into()),
            millis: 0,
            failed: None,
            is_gather: false,
        };
        let call = WorkflowCall::new(id.clone(), WorkflowStep::Add(handle, vec![record]));
        broker.update_workflow(key(QUEUE), call).await?;
    }

    let step = JobChange::Work(handle, WorkerReport::Succeed(None));
    broker
        .update_job(key(QUEUE), JobCall { id, step })
        .await
        .map(drop)
}

fn receive(number: usize, is_select: bool) -> Wait {
    let channel = PartName::known("numbers");
    Wait {
        target: if is_select {
            WaitFor::Select(vec![
                EventSource::Channel(channel),
                EventSource::Signal(PartName::known("stop")),
            ])
        } else {
            WaitFor::Message(channel)
        },
        name: format!("message-{number}").parse().expect("it is a valid name"),
        seconds: job_core::limits::DELAY_SECONDS_MAX,
    }
}

/// Returns a heartbeat that declares the cleanup and announces `step`.
fn announcement(step: &PartName) -> WorkerReport {
    let report = StepReport {
        running: Some(vec![step.clone()]),
        declares_cleanup: true,
        ..StepReport::default()
    };
    WorkerReport::Heartbeat {
        seconds: None,
        checkpoint: None,
        progress: None,
        timeout_seconds: None,
        max_attempts: None,
        steps: Some(Box::new(report)),
    }
}
