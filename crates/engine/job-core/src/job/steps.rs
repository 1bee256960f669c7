//! The unfinished steps of a job: their retries, checkpoints and announcements, and the steps that a crash or a timeout
//! has interrupted.

use std::time::Duration;

use types::{Timestamp, WallTime};

use super::{EventRefusal, Job, Moment};
use crate::limits::{PATH_CHANGES_MAX, RUNNING_STEPS_MAX, STEP_CHECKPOINT_BYTES_MAX, STEP_STATES_MAX};
use crate::timeline::EventKind;
use crate::workflow::RetryDate;
use crate::{
    Checkpoint, ErrorDetail, PartName, PathChange, PendingWait, StepReport, StepRetry, StepState, Wait, Word,
};

/// The word of the event that schedules the retry of one step, as opposed to a retry of the job.
pub(super) const STEP_RETRY: &str = "step";

impl Job {
    /// Returns the unfinished steps that have failed, have a checkpoint or are running.
    pub fn steps(&self) -> &[StepState] {
        self.workflow().map_or(&[], |workflow| &workflow.steps)
    }

    /// Returns the state of an unfinished step.
    pub fn step(&self, name: &PartName) -> Option<&StepState> {
        self.steps().iter().find(|step| step.name == *name)
    }

    /// Applies `change` to each unfinished step, and removes the steps that have no state left.
    fn change_steps(&mut self, change: impl FnMut(&mut StepState)) {
        if !self.steps().is_empty() {
            self.change_workflow(|workflow| {
                workflow.steps.iter_mut().for_each(change);
                workflow.steps.retain(|step| !step.is_blank());
            });
        }
    }

    /// Applies `change` to one step, and adds the step if necessary. Has no effect on a new step once the job has
    /// [`STEP_STATES_MAX`] unfinished steps.
    fn change_step(&mut self, name: &PartName, change: impl FnOnce(&mut StepState)) {
        self.change_workflow(|workflow| {
            let steps = &mut workflow.steps;
            if let Some(step) = steps.iter_mut().find(|step| step.name == *name) {
                change(step);
            } else if steps.len() < STEP_STATES_MAX {
                let mut step = StepState::new(name.clone());
                change(&mut step);
                steps.push(step);
            }
        });
    }

    /// Returns the total length of the names and checkpoints of the unfinished steps, and of the marks.
    pub(super) fn step_state_bytes(&self) -> usize {
        let bytes = |step: &StepState| step.name.len() + step.checkpoint_bytes();
        let marks = self.marks().iter().map(|name| name.len());
        self.steps().iter().map(bytes).chain(marks).sum()
    }

    /// Records a heartbeat like [`Job::heartbeat`], together with the worker's report about the job's steps.
    pub fn heartbeat_with_steps(
        &mut self,
        mut checkpoint: Option<Checkpoint>,
        report: &StepReport,
        now: Moment,
    ) -> Result<(), EventRefusal> {
        let of_step = report
            .checkpoint_of
            .as_ref()
            .and_then(|name| Some((name, checkpoint.take()?)));
        if let Some((name, checkpoint)) = &of_step {
            self.check_step_checkpoint(name, checkpoint)?;
        }
        self.heartbeat(checkpoint, now)?;

        if let Some((name, checkpoint)) = of_step
            && self.step(name).and_then(|step| step.checkpoint.as_ref()) != Some(&checkpoint)
        {
            self.change_step(name, |step| step.checkpoint = Some(checkpoint));
            self.crashes = 0;
        }

        if let Some(running) = &report.running {
            self.withdraw_steps();
            for name in running.iter().take(RUNNING_STEPS_MAX) {
                self.change_step(name, |step| step.is_running = true);
            }
        }

        if let Some(seconds) = report.timeout_seconds {
            // The clock has whole milliseconds, so one is added to ensure that the timeout never ends early.
            let deadline = now.at.plus_seconds(seconds).plus(Duration::from_millis(1));
            self.change_workflow(|workflow| {
                workflow.step_deadline = workflow.step_deadline.max(Some(deadline))
            });
        }

        if report.declares_cleanup {
            self.declare_cleanup();
        }
        Ok(())
    }

    fn check_step_checkpoint(&self, name: &PartName, checkpoint: &Checkpoint) -> Result<(), EventRefusal> {
        let others = || self.steps().iter().filter(|step| step.name != *name);
        let bytes: usize = others().map(StepState::checkpoint_bytes).sum();

        if others().count() >= STEP_STATES_MAX || bytes + checkpoint.0.len() > STEP_CHECKPOINT_BYTES_MAX {
            return Err(EventRefusal::StepsFull);
        }
        Ok(())
    }

    /// Returns the state clock time before which the current attempt does not time out, because a step has a timeout of
    /// its own.
    pub fn step_deadline(&self) -> Option<Timestamp> {
        self.workflow()?.step_deadline
    }

    /// Returns whether `retry` reports an attempt that the job has not counted yet.
    pub fn is_new_retry(&self, retry: &StepRetry) -> bool {
        retry.attempt > self.step(&retry.name).map_or(0, |step| step.attempts)
    }

    /// Records a failed attempt of a step, and starts the step's backoff. The job keeps running, and uses up none of its
    /// own attempts.
    pub fn retry_step(&mut self, retry: &StepRetry, now: Moment) {
        let date = RetryDate {
            wall: now.wall.plus_seconds(retry.seconds),
            at: now.at.plus_seconds(retry.seconds),
        };
        self.change_step(&retry.name, |step| {
            step.attempts = retry.attempt;
            step.retry = (retry.seconds > 0).then_some(date);
            step.is_running = false;
        });

        self.keep_last_error(now);
        self.error = Some(retry.failure.clone());
        self.tail.extras.error_detail = Some(ErrorDetail::in_step(retry.detail.clone(), retry.name.clone()));

        self.crashes = 0;
        self.is_confirmed = true;
        self.forget_unsupported();

        let step = Word::known(STEP_RETRY);
        self.events.push(
            EventKind::Failed,
            now.wall,
            retry.attempt.into(),
            Some(&retry.failure.code),
        );
        self.events.push(
            EventKind::RetryScheduled,
            now.wall,
            retry.seconds.into(),
            Some(&step),
        );
    }

    /// Removes the state of a step whose outcome was just recorded.
    pub fn finish_step(&mut self, name: &PartName) {
        self.change_workflow(|workflow| workflow.steps.retain(|step| step.name != *name));
        self.clear_receivers();
    }

    /// Returns whether the backoff of any step has ended, but [`Job::end_due_backoffs`] has not removed it yet.
    pub fn has_due_backoffs(&self, now: Moment) -> bool {
        self.steps()
            .iter()
            .any(|step| step.retry.is_some_and(|date| has_passed(date, now)))
    }

    /// Marks the steps whose backoff has ended as due.
    pub fn end_due_backoffs(&mut self, now: Moment) {
        self.change_steps(|step| {
            step.retry.take_if(|date| has_passed(*date, now));
        });
    }

    /// Marks the steps that `is_due` accepts as due, whatever the time.
    pub fn end_backoffs(&mut self, is_due: impl Fn(&PartName) -> bool) {
        self.change_steps(|step| {
            step.retry.take_if(|_| is_due(&step.name));
        });
    }

    /// Returns `wait`, a wait for a retry, as a pending wait that ends with the step's backoff. Returns `None` if the
    /// step is due.
    pub fn dated_retry(&self, wait: &Wait, now: Moment) -> Option<PendingWait> {
        let date = self.step(&wait.name)?.retry?;
        let left = date.at.as_millis().saturating_sub(now.at.as_millis());
        let by_state_clock = WallTime::from_millis(now.wall.as_millis().saturating_add(left));

        Some(PendingWait {
            wait: Wait {
                seconds: 0,
                ..wait.clone()
            },
            since: date.wall.min(by_state_clock),
        })
    }

    /// Returns whether the job is suspended, and one of its waits is for the retry of a step.
    pub fn awaits_retry(&self) -> bool {
        self.awaited().is_some() && self.waits().iter().any(|pending| pending.wait.is_for_retry())
    }

    /// Converts the dates of the steps and of the cancel to another partition's state clock.
    pub fn shift_steps(&mut self, shift: impl Fn(Timestamp) -> Timestamp) {
        self.change_steps(|step| {
            if let Some(date) = &mut step.retry {
                date.at = shift(date.at);
            }
        });
        if let Some(workflow) = &mut self.tail.extras.workflow {
            workflow.step_deadline = workflow.step_deadline.map(&shift);
            if let Some(undos) = workflow.undos.as_mut().filter(|undos| undos.cancel.is_some()) {
                undos.cancelled_at = shift(undos.cancelled_at);
            }
        }
    }

    /// Prepares the steps for a new delivery.
    pub(super) fn deliver_steps(&mut self, now: Moment) {
        self.deliver_cancel();
        self.end_due_backoffs(now);
        if self.step_deadline().is_some() {
            self.change_workflow(|workflow| workflow.step_deadline = None);
        }
    }

    /// Withdraws the announcements of running steps.
    pub(super) fn withdraw_steps(&mut self) {
        self.change_steps(|step| step.is_running = false);
    }

    /// Resets the steps for a replay. Only their checkpoints stay.
    ///
    /// If a cancel causes the replay, a marked step that a crash or a timeout has ended is undone instead of repeated.
    pub(super) fn reset_steps(&mut self) {
        let undone = if self.has_undelivered_cancel() {
            self.marks().to_vec()
        } else {
            Vec::new()
        };
        self.change_steps(|step| {
            step.attempts = 0;
            step.retry = None;
            step.is_interrupted = step.is_running && undone.contains(&step.name);
            step.is_running = false;
        });
    }

    /// Returns the announced steps as the start of an error message, such as `step ship`, together with the first of
    /// these steps.
    pub(super) fn describe_running_steps(&self) -> Option<(String, PartName)> {
        let running: Vec<_> = self.steps().iter().filter(|step| step.is_running).collect();
        let first = running.first()?.name.clone();

        let noun = if running.len() == 1 { "step" } else { "steps" };
        let names: Vec<&str> = running.iter().map(|step| &*step.name).collect();
        Some((format!("{noun} {}", names.join(", ")), first))
    }

    /// Marks announced steps as interrupted, so that one more delivery can record them and compensate: the marked steps
    /// of a cancelled job, or all steps of a job that cleans up. Returns false if there is no such step, or if the job
    /// has already had that delivery.
    pub(super) fn interrupt_steps(&mut self) -> bool {
        let is_compensated = |name| {
            if self.undos().is_some() {
                self.is_undoing_cancel() && self.marks().contains(name)
            } else {
                self.has_cleanup()
            }
        };
        let running = self.steps().iter().filter(|step| step.is_running);
        let names: Vec<_> = running
            .filter(|step| is_compensated(&step.name))
            .map(|step| step.name.clone())
            .collect();

        let is_granted = !names.is_empty() && !self.steps().iter().any(|step| step.is_interrupted);
        if is_granted {
            self.change_steps(|step| step.is_interrupted = names.contains(&step.name));
        }
        is_granted
    }

    /// Returns the path changes that workers have reported, oldest first.
    pub fn path_changes(&self) -> &[PathChange] {
        self.workflow().map_or(&[], |workflow| &workflow.path_changes)
    }

    /// Returns whether [`Job::add_path_change`] would store `change`.
    pub fn is_new_path_change(&self, change: &PathChange) -> bool {
        self.path_changes().len() < PATH_CHANGES_MAX && !self.path_changes().contains(change)
    }

    /// Stores a path change and adds its event, unless the job already has that change.
    pub fn add_path_change(&mut self, change: &PathChange, now: Moment) {
        if self.is_new_path_change(change) {
            self.change_workflow(|workflow| workflow.path_changes.push(change.clone()));
            let number = self.path_changes().len() as u64;
            self.events.push(EventKind::PathChanged, now.wall, number, None);
        }
    }
}

fn has_passed(date: RetryDate, now: Moment) -> bool {
    date.wall <= now.wall || date.at <= now.at
}
