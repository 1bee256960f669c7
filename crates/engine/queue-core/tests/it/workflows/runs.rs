//! The calls of feature levels 26 and 27: retries of steps, the inbox and select, undos and cleanup after a cancel, and
//! cancelled children.
//!
//! This file builds the commands. Each submodule tests one feature, and `seeded.rs` mixes all features.

mod children;
mod cleanup;
mod inbox;
mod retries;
mod seeded;
mod select;
mod stored;
mod undos;

use job_core::{
    CANCELLED, Checkpoint, EventKind, EventSource, Failure, FailureClass, Job, PartName, PartType, SendId,
    State, StepReport, StepRetry, WaitFor, Word,
};
use queue_core::{Command, Handle, JobChange, NewPart, PartValue, RunReport, WorkerReport, WorkflowStep};
use types::QueueId;

use super::commands;
use super::ops::{Answer, MAIN, Name, NewPartKind, NewWait, Value, Work};
use super::script::{FOREVER, PARENT};
use super::wait_sets::any;
use super::world::World;

fn name(text: &str) -> PartName {
    text.parse().unwrap()
}

fn receive(wait: &str, channel: &str) -> NewWait {
    (WaitFor::Message(name(channel)), wait.to_owned(), FOREVER)
}

fn select(wait: &str, channels: &[&str], signals: &[&str], seconds: u32) -> NewWait {
    let channels = channels.iter().map(|channel| EventSource::Channel(name(channel)));
    let signals = signals.iter().map(|signal| EventSource::Signal(name(signal)));
    (
        WaitFor::Select(channels.chain(signals).collect()),
        wait.to_owned(),
        seconds,
    )
}

fn for_cancelled_children() -> NewWait {
    (WaitFor::CancelledChildren, "rollback".to_owned(), FOREVER)
}

fn marks(steps: &[&str]) -> RunReport {
    let mut report = RunReport::default();
    report.undos.marks.extend(steps.iter().copied().map(name));
    report
}

fn for_retry(step: &str) -> NewWait {
    (WaitFor::Retry, step.to_owned(), 0)
}

fn retry(step: &str, attempt: u32, seconds: u32) -> RunReport {
    let retry = StepRetry {
        name: name(step),
        attempt,
        seconds,
        failure: Failure::new(FailureClass::Transient, Word::known("busy"), "try later"),
        detail: None,
    };
    RunReport {
        retries: vec![retry],
        ..RunReport::default()
    }
}

fn cancel_gather(gather: &str) -> RunReport {
    RunReport {
        cancel_children: vec![name(gather)],
        ..RunReport::default()
    }
}

fn announce(steps: &[&str]) -> StepReport {
    StepReport {
        running: Some(steps.iter().copied().map(name).collect()),
        ..StepReport::default()
    }
}

fn with_cleanup() -> StepReport {
    StepReport {
        declares_cleanup: true,
        ..StepReport::default()
    }
}

fn send_command(queue: QueueId, to: Name, channel: &str, value: Value, id: Option<&str>) -> Command {
    let step = WorkflowStep::Send {
        channel: name(channel),
        value: PartValue([value; commands::VALUE_BYTES].into()),
        digest: [value; 8],
        id: id.map(SendId::new),
    };
    commands::workflow(queue, to, step)
}

fn report_command(job: Name, handle: Handle, work: &Work, report: RunReport) -> Command {
    let mut command = commands::work(job, handle, work);
    if let Command::Workflow { call, .. } = &mut command {
        call.report = report;
    }
    command
}

/// Returns a worker's call, with `change` applied to the report.
fn work_command(job: Name, handle: Handle, work: &Work, change: impl FnOnce(&mut WorkerReport)) -> Command {
    let mut command = commands::work(job, handle, work);
    if let Command::Job { call, .. } = &mut command
        && let JobChange::Work(_, step) = &mut call.step
    {
        change(step);
    }
    command
}

fn heartbeat_command(job: Name, handle: Handle, report: StepReport, text: Option<&str>) -> Command {
    work_command(job, handle, &Work::Heartbeat, |step| {
        if let WorkerReport::Heartbeat {
            steps, checkpoint, ..
        } = step
        {
            *steps = Some(Box::new(report));
            *checkpoint = text.map(|text| Checkpoint(text.into()));
        }
    })
}

/// Returns a permanent failure with this code.
fn failure_command(job: Name, handle: Handle, code: &'static str) -> Command {
    work_command(job, handle, &Work::FailForGood, |step| {
        if let WorkerReport::Fail { failure, .. } = step {
            *failure = Failure::new(FailureClass::Permanent, Word::known(code), "");
        }
    })
}

/// Returns the report of a worker that has left its handler because of a cancel.
fn cancelled_command(job: Name, handle: Handle) -> Command {
    failure_command(job, handle, CANCELLED)
}

/// Returns the call that records the interruption of `wait` by a cancel.
fn interrupt_command(job: Name, handle: Handle, wait: &str) -> Command {
    let mut part = commands::new_part(&NewPartKind::Step(wait.to_owned(), 0));
    if let NewPart::Step { failed, .. } = &mut part {
        *failed = Some(Word::known("cancelled"));
    }
    commands::workflow(handle.queue, job, WorkflowStep::Add(handle, vec![part]))
}

impl World {
    fn parent(&self) -> Job {
        self.job(PARENT).unwrap()
    }

    fn lease(&self, job: Name) -> Handle {
        *self.leases[&job].last().unwrap()
    }

    /// Applies a command, and checks the invariants.
    fn checked(&mut self, command: &Command) -> Answer {
        let answer = self.ask(command);
        self.host.check();
        answer
    }

    fn send(&mut self, channel: &str, value: Value, id: Option<&str>) -> Answer {
        self.checked(&send_command(
            self.queue(MAIN).unwrap(),
            PARENT,
            channel,
            value,
            id,
        ))
    }

    fn report(&mut self, report: RunReport) -> Answer {
        self.checked(&report_command(
            PARENT,
            self.lease(PARENT),
            &Work::Add(Vec::new()),
            report,
        ))
    }

    fn heartbeat(&mut self, job: Name, report: StepReport, checkpoint: Option<&str>) -> Answer {
        self.checked(&heartbeat_command(job, self.lease(job), report, checkpoint))
    }

    fn interrupt(&mut self, wait: &str) -> Answer {
        self.checked(&interrupt_command(PARENT, self.lease(PARENT), wait))
    }

    /// Makes [`PARENT`] wait, and returns its state and the positions of the waits that are over.
    #[track_caller]
    fn wait_for(&mut self, waits: &[NewWait]) -> (State, Vec<u32>) {
        let answer = self.apply(&any(waits, false));
        self.host.check();
        let Answer::Over(state, over) = answer else {
            panic!("{answer:?}")
        };
        (state, over)
    }

    /// Returns the values that a job has received, ordered by sequence number.
    fn received(&self, job: Name) -> Vec<Value> {
        let mut parts = self.see(job).unwrap().parts;
        parts.retain(|part| part.kind == PartType::Message);
        parts.sort_by_key(|part| part.sequence);
        parts.iter().filter_map(|part| part.output).collect()
    }

    fn events(&self, kind: EventKind) -> usize {
        self.parent()
            .events
            .iter()
            .filter(|event| event.kind == kind)
            .count()
    }
}
