//! The workflow state of a job, and the rows for records: parts that are not jobs, such as steps and signals.

use serde::{Deserialize, Deserializer, Serialize};
use types::WallTime;

use super::steps::STEP_RETRY;
use super::{Job, Moment, PROCESS_DIED, State, TIMEOUT};
use crate::name::PartName;
use crate::timeline::{Event, EventKind};
use crate::workflow::{Cleanup, Family, Order, PartKey, PartType, RunState, Workflow};
use crate::{Extras, Failure, FailureClass, JobId, NewJob, Spec, SubmissionSource, Word};

/// The error code with which a worker reports that the handler's code no longer follows the workflow steps recorded in
/// earlier runs.
const DIVERGED: &str = "diverged";

/// The state of a workflow part (step, child, signal or timer).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartState {
    /// The state of a child job. A recorded step or a received signal is always `Succeeded`.
    Job(State),
    /// The wait timed out before the awaited event.
    TimedOut,
    /// The part's output is gone, or the child's queue was purged or deleted before the child succeeded.
    Lost,
    /// A step whose failure was recorded. From feature level 23 on.
    Failed,
}

impl PartState {
    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Job(state) => state.name(),
            Self::TimedOut => "timed_out",
            Self::Lost => "lost",
            Self::Failed => "failed",
        }
    }
}

/// A workflow part that is not a job: a step, signal or timer, or a placeholder for a child. A record is created in an
/// ended state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// The result of a step or the value of a signal, with this digest.
    Value([u8; 8]),
    /// The failure of a step, with this code.
    Failed(Word),
    /// The timeout of a wait.
    TimedOut,
    /// A placeholder for a child whose queue was purged or deleted.
    Lost,
}

impl Job {
    /// Creates the [`Job`] value that stores a record. The id is empty, so no client can address the record, and
    /// listings can skip the record without decoding it.
    pub(crate) fn from_record(
        part: (Family, PartKey),
        record: Record,
        [started, ended]: [WallTime; 2],
    ) -> Self {
        let (state, event, digest) = match record {
            Record::Value(digest) => (State::Succeeded, EventKind::Succeeded, digest),
            Record::Failed(_) => (State::Succeeded, EventKind::Succeeded, [0; 8]),
            Record::TimedOut => (State::Cancelled, EventKind::Cancelled, [0; 8]),
            Record::Lost => (State::Discarded, EventKind::Discarded, [0; 8]),
        };

        let new = NewJob {
            spec: Spec {
                id: JobId::none(),
                kind: None,
                payload_version: 0,
                digest,
                run_at: None,
            },
            source: None,
            created: None,
            max_attempts: Some(0),
            via: SubmissionSource::Call,
            extras: Extras::default(),
        };

        let at = |wall| Moment {
            at: Default::default(),
            wall,
            level: 0,
        };

        let mut job = Self::new(new, 0, at(started));
        job.end(state, event, at(ended));
        job.change_workflow(|workflow| {
            (workflow.part, workflow.is_lost) = (Some(part), record == Record::Lost)
        });
        if let Record::Failed(code) = record {
            job.error = Some(Failure::new(FailureClass::Permanent, code, ""));
        }

        job
    }

    /// Returns whether this value stores a workflow record (such as a step or signal) instead of a real job.
    pub fn is_record(&self) -> bool {
        self.spec.id.is_empty()
    }

    /// Returns the job's state as the parent or as a part of a workflow.
    pub fn workflow(&self) -> Option<&Workflow> {
        self.extras().workflow.as_deref()
    }

    /// Applies `change` to the workflow fields. If all fields end up at their defaults, they are omitted, so that the
    /// job keeps the encoding used before feature level 21.
    pub(crate) fn change_workflow<T>(&mut self, change: impl FnOnce(&mut Workflow) -> T) -> T {
        let workflow = &mut self.tail.extras.workflow;
        let result = change(workflow.get_or_insert_default());
        workflow.take_if(|workflow| **workflow == Workflow::default());
        result
    }

    /// Returns this workflow record's position in the order in which its parent's steps, signals and timers were
    /// recorded.
    pub fn order(&self) -> Option<Order> {
        self.workflow()?.order
    }

    /// Returns the sequence number of the newest workflow record (step, signal or timer) that the handler had seen when
    /// it last began a step, added children or waited.
    pub fn acted_on(&self) -> u32 {
        self.workflow().map_or(0, |workflow| workflow.run.acted_on)
    }

    /// Returns whether a replay keeps the recorded failure of the step with this sequence number, so that the handler
    /// sees that failure again.
    pub fn keeps_failure(&self, sequence: u32) -> bool {
        sequence <= self.acted_on() || self.was_cut_off() || self.is_undoing_cancel()
    }

    /// Notes that the handler has acted on the workflow records up to sequence number `seen`, by adding a part or
    /// beginning a wait.
    pub fn act(&mut self, seen: u32) {
        self.change_workflow(|Workflow { run, .. }| {
            run.acted_on = run.acted_on.max(seen.min(run.last_sequence));
            run.accepts_divergence = false;
        });
    }

    /// Returns the name of the gather (group of children) that this child belongs to: `NAME` for the child `NAME.7`.
    pub(crate) fn gather(&self) -> Option<PartName> {
        let (name, place) = self.workflow()?.key()?.name.rsplit_once('.')?;
        place.parse::<u32>().ok().and(name.parse().ok())
    }

    /// Returns the state of this job or record as a workflow part.
    pub fn part_state(&self) -> PartState {
        if self.workflow().is_some_and(|workflow| workflow.is_lost) {
            PartState::Lost
        } else if self.is_record() && self.state == State::Cancelled {
            PartState::TimedOut
        } else if self.is_record() && self.error.is_some() {
            PartState::Failed
        } else {
            PartState::Job(self.state)
        }
    }

    /// Drops an output whose content is gone. A workflow part is also marked as lost, so that its parent does not
    /// mistake the missing output for `null`.
    pub fn lose_output(&mut self) {
        self.tail.extras.output = None;
        self.change_workflow(|workflow| workflow.is_lost = workflow.part.is_some());
    }

    /// Returns the number of failed attempts since the job was last replayed or made workflow progress. This count is
    /// compared with `max_attempts`, and excludes crashes.
    pub const fn failures(&self) -> u16 {
        self.failures
    }

    /// Resets the attempt counters because the job made progress: a step or a child was added, or a wait ended.
    pub fn advance(&mut self) {
        let running = u32::from(self.state == State::Running);
        self.attempt = running;
        self.deliveries = running;
        self.failures = 0;
        self.crashes = 0;
        self.is_confirmed |= self.state == State::Running;
        self.forget_unsupported();
    }

    /// Detaches the job from its steps, signals and children. The ledger later cancels the open children, and frees the
    /// other parts. Unread messages stay with the job.
    pub fn drop_parts(&mut self) {
        if self.workflow().is_some() {
            self.change_workflow(|workflow| {
                workflow.family = None;
                workflow.is_cancelling = false;
                workflow.run = RunState::default();
                workflow.steps.clear();
                if let Some(undos) = &mut workflow.undos {
                    undos.marks.clear();
                    undos.has_run = false;
                }
                // The record of the interruption goes with the parts, so the handler is interrupted again.
                if workflow.cleanup == Some(Cleanup::Begun) {
                    workflow.cleanup = Some(Cleanup::Requested);
                }
            });
            self.drop_read_messages();
        }
    }

    /// Updates the workflow fields after the job's state has changed.
    pub(crate) fn follow_state(&mut self) {
        let state = self.state;
        if self.workflow().is_some() {
            // The children that are open at the end of a cleanup belong to the cleanup.
            let has_cancelled_children = match state {
                State::Cancelled => self.cleanup() != Some(Cleanup::Begun),
                State::Discarded => true,
                State::Queued | State::Running | State::Waiting | State::Quarantined | State::Succeeded => {
                    self.is_stopping_work()
                }
            };
            if !state.is_open() {
                self.clear_receivers();
            }

            self.change_workflow(|workflow| {
                let run = &mut workflow.run;
                if state != State::Waiting {
                    workflow.wait = None;
                    run.is_suspended = false;
                    run.set.take_if(|set| {
                        set.waits.retain(|pending| pending.wait.leaves_record());
                        set.waits.is_empty()
                    });
                }

                if state.has_ended() {
                    run.set = None;
                    run.woken_by = None;
                    run.accepts_divergence = false;
                    workflow.steps.clear();
                    workflow.step_deadline = None;
                }
                if state == State::Succeeded {
                    workflow.undos = None;
                }

                let is_earlier_child = workflow
                    .key()
                    .is_some_and(|key| key.kind == PartType::EarlierChild);
                if is_earlier_child && !state.is_open() {
                    workflow.part = None;
                }

                workflow.is_cancelling = workflow.family.is_some() && has_cancelled_children;
            });
        }
    }

    /// Returns whether the job's last error is that its handler has left the recorded path.
    pub(super) fn has_diverged(&self) -> bool {
        self.error_code() == Some(DIVERGED)
    }

    /// Allows the next run of a replayed job to depart from the recorded path.
    pub fn accept_path(&mut self) {
        if self.family().is_some() {
            self.change_workflow(|Workflow { run, .. }| {
                (run.woken_by, run.accepts_divergence) = (None, true)
            });
        }
    }

    /// Returns whether an attempt that fails with this code has ended in the middle of its steps.
    pub(super) fn cuts_off_steps(&self, code: &str) -> bool {
        // The 0.4.0 library, which marks no step, records the steps of a dead process itself.
        code == TIMEOUT || (code == PROCESS_DIED && self.undos().is_some())
    }

    /// Returns whether the last run was interrupted by a crash, a timeout or a forced end. In that case, a step may
    /// have begun without being recorded.
    pub(crate) fn was_cut_off(&self) -> bool {
        let is_turn = |kind| {
            use EventKind::{Delivered, Failed, LeaseExpired, Snoozed, WaitStarted};
            [Delivered, LeaseExpired, Failed, Snoozed, WaitStarted].contains(&kind)
        };
        // The run goes on after the retry of a step, although the event before that retry is a failure.
        let is_step_retry =
            |event: &Event<'_>| event.kind == EventKind::RetryScheduled && event.word == Some(STEP_RETRY);

        let turns = self
            .events
            .iter()
            .filter(|event| is_turn(event.kind) || is_step_retry(event));
        let last = turns.last();
        last.is_some_and(|event| {
            matches!(
                event.kind,
                EventKind::Delivered | EventKind::LeaseExpired | EventKind::RetryScheduled
            ) || (event.kind == EventKind::Failed && event.word.is_some_and(|code| self.cuts_off_steps(code)))
        })
    }
}

/// Deserializes a [`Spec`], allowing the empty id of a record.
pub(super) fn stored_spec<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Spec, D::Error> {
    let (id, kind, payload_version, digest, run_at): (Box<str>, _, _, _, _) =
        Deserialize::deserialize(deserializer)?;
    let id = if id.is_empty() {
        JobId::none()
    } else {
        id.try_into().map_err(serde::de::Error::custom)?
    };

    Ok(Spec {
        id,
        kind,
        payload_version,
        digest,
        run_at,
    })
}
