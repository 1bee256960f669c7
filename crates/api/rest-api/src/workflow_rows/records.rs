//! The rows of a workflow's records: its steps, and the signals, messages and timeouts that have ended its waits.

use job_core::{Job, PartState, PartType, ROLLBACK_PREFIX, State, UNDO_PREFIX, WaitOutcome, WaitType};
use queue_core::{Part, RewindLimit};
use rest_model::rows::WorkflowRow;
use types::WallTime;

use super::past_waits::{PastWait, PastWaits};
use super::row::{from_part, is_cancelled_call, with_times};

/// Builds the rows of a job's records, which it must be given in the order in which the job recorded them.
pub(super) struct RecordRows<'a> {
    job: &'a Job,
    waits: PastWaits,
    rewind: RewindLimit,
    /// The latest end of the records so far.
    latest: WallTime,
}

impl<'a> RecordRows<'a> {
    pub(super) fn new(job: &'a Job, parts: &[Part]) -> Self {
        let cancelled = parts.iter().filter(|part| is_cancelled_call(part));
        Self {
            job,
            waits: PastWaits::new(job, cancelled.filter_map(|part| part.ended)),
            rewind: RewindLimit::new(job, parts),
            latest: WallTime::default(),
        }
    }

    /// Returns the row of the next record.
    pub(super) fn row(&mut self, part: &Part) -> WorkflowRow {
        let end = part.ended.unwrap_or(part.started);
        let row = if part.state == PartState::TimedOut {
            self.timeout(part, end)
        } else if is_cancelled_call(part) {
            self.cancelled_call(part, end)
        } else if part.key.kind == PartType::Step {
            self.step(part, end)
        } else {
            self.event(part, end)
        };

        self.latest = self.latest.max(end);
        row
    }

    /// Returns the rows of the waits that a cancel of the job has ended without a record.
    pub(super) fn unrecorded_waits(&self) -> Vec<WorkflowRow> {
        let row = |(wait, end): (PastWait, WallTime)| {
            let cancelled = WorkflowRow {
                state: WaitOutcome::Cancelled.name().into(),
                ..WorkflowRow::default()
            };
            with_wait(cancelled, wait, end)
        };
        self.waits.unrecorded().into_iter().map(row).collect()
    }

    fn step(&self, part: &Part, end: WallTime) -> WorkflowRow {
        let is_kept = self.job.state == State::Quarantined
            && part.state == PartState::Failed
            && part
                .sequence
                .is_some_and(|sequence| self.job.keeps_failure(sequence));

        WorkflowRow {
            kind: step_type(&part.key.name).into(),
            kept_by_replay: is_kept.then_some(true),
            can_rerun: is_kept.then(|| self.rewind.allows(part)),
            ..from_part(part, end)
        }
    }

    fn cancelled_call(&self, part: &Part, end: WallTime) -> WorkflowRow {
        let row = WorkflowRow {
            kind: "call".into(),
            state: WaitOutcome::Cancelled.name().into(),
            error_code: None,
            output_bytes: None,
            part_type: None,
            ..from_part(part, end)
        };

        match self.waits.cancelled(end) {
            Some(wait) => with_wait(row, wait, end),
            // The worker has measured only the last run, and the call may have begun in an earlier one.
            None => WorkflowRow { millis: None, ..row },
        }
    }

    fn timeout(&mut self, part: &Part, end: WallTime) -> WorkflowRow {
        let wait = self.waits.timed_out(end);
        let kind = if part.key.kind == PartType::Signal {
            Some(WaitType::Signal)
        } else {
            wait.map(|wait| wait.kind)
        };
        let row = WorkflowRow {
            kind: kind.map_or("wait", WaitType::name).into(),
            state: kind
                .map_or(WaitOutcome::Ended, WaitType::timeout_outcome)
                .name()
                .into(),
            ..from_part(part, end)
        };

        // A jump of the clock moves the stored start of a wait back, so that the wait keeps its length.
        match wait {
            Some(wait) if part.started < self.job.created() => with_times(row, wait.since, Some(end), end),
            Some(_) | None => row,
        }
    }

    /// Returns the row of a signal, a message or a select, which arrived at `arrival`.
    fn event(&mut self, part: &Part, arrival: WallTime) -> WorkflowRow {
        let kind = if part.key.kind == PartType::Signal {
            WaitType::Signal
        } else if part.selected.is_some() {
            WaitType::Select
        } else {
            WaitType::Message
        };
        let mut row = from_part(part, arrival);
        row.kind = kind.name().into();
        if part.state != PartState::Lost {
            row.state = WaitOutcome::Received.name().into();
        }

        match self.waits.received(kind, arrival) {
            Some(wait) => with_wait(row, wait, arrival),
            // The message was in the inbox, and the job received it only after the earlier records.
            None if arrival < self.latest && kind != WaitType::Signal => WorkflowRow {
                estimated: true,
                ..with_times(row, self.latest, Some(self.latest), self.latest)
            },
            None => row,
        }
    }
}

/// Returns the type of the row of a step, which may record an undo or a rollback.
pub(super) fn step_type(name: &str) -> &'static str {
    if name.starts_with(UNDO_PREFIX) {
        "undo"
    } else if name.starts_with(ROLLBACK_PREFIX) {
        "rollback"
    } else {
        "step"
    }
}

fn with_wait(row: WorkflowRow, wait: PastWait, end: WallTime) -> WorkflowRow {
    WorkflowRow {
        kind: wait.kind.name().into(),
        estimated: wait.is_estimated,
        ..with_times(row, wait.since, Some(end), end)
    }
}
