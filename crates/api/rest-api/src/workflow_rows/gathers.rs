//! The rows of gathers, each of which sums up the children `NAME.0`, `NAME.1` and so on.

use std::collections::BTreeMap;

use job_core::{PartState, PartTotals, PartType, State, WaitOutcome, WaitType};
use queue_core::Part;
use rest_model::rows::WorkflowRow;
use types::WallTime;

use super::row::{is_cancelled_call, with_times};

/// The children of one gather.
pub(super) struct Gather<'a> {
    totals: PartTotals,
    started: WallTime,
    /// The end of the last child, or `None` while a child is open.
    ended: Option<WallTime>,
    /// The record of the gather's outcome with its row, if the job has one.
    outcome: Option<(&'a Part, WorkflowRow)>,
}

/// Returns the name of the gather that a child belongs to.
pub(super) fn gather_of(child: &Part) -> Option<&str> {
    let (name, position) = child.key.name.rsplit_once('.')?;
    position.parse::<u32>().ok().map(|_| name)
}

/// Sorts children into their gathers, by name.
pub(super) fn by_name<'a>(children: &[&'a Part]) -> BTreeMap<&'a str, Gather<'a>> {
    let mut gathers = BTreeMap::new();
    for &child in children {
        let Some(name) = gather_of(child) else { continue };
        let gather = gathers.entry(name).or_insert_with(|| Gather {
            totals: PartTotals::default(),
            started: child.started,
            ended: child.ended,
            outcome: None,
        });

        let state = match child.state {
            PartState::Job(state) => state,
            PartState::Lost | PartState::TimedOut | PartState::Failed => State::Discarded,
        };
        gather.totals.children[state as usize] += 1;
        gather.started = gather.started.min(child.started);
        gather.ended = gather.ended.zip(child.ended).map(|(one, other)| one.max(other));
    }
    gathers
}

impl<'a> Gather<'a> {
    /// Returns whether a record with the gather's name is the gather's outcome. An earlier step may have that name too.
    pub(super) fn is_ended_by(&self, record: &Part) -> bool {
        matches!(record.key.kind, PartType::Step | PartType::Timer) && record.ended >= Some(self.started)
    }

    /// Stores the record of the gather's outcome. A timeout takes precedence over the failure that it causes.
    pub(super) fn set_outcome(&mut self, record: &'a Part, row: WorkflowRow) {
        if self.outcome.is_none() {
            self.outcome = Some((record, row));
        }
    }

    pub(super) fn into_row(self, name: &str, now: WallTime) -> WorkflowRow {
        let has_all = self.totals.children[State::Succeeded as usize] == self.totals.child_count();
        let (record, recorded) = self.outcome.unzip();
        let recorded = recorded.unwrap_or_default();

        let (state, end) = match record {
            Some(record) if record.state == PartState::TimedOut => {
                (WaitOutcome::TimedOut.name(), record.ended)
            }
            Some(record) if is_cancelled_call(record) => (WaitOutcome::Cancelled.name(), record.ended),
            Some(record) if record.state == PartState::Failed => (record.state.name(), record.ended),
            _ if self.ended.is_none() => (State::Waiting.name(), None),
            _ if has_all => (State::Succeeded.name(), self.ended),
            Some(_) | None => (PartState::Failed.name(), self.ended),
        };

        let row = WorkflowRow {
            kind: WaitType::Children.name().into(),
            name: Some(name.to_owned()),
            state: state.into(),
            children: Some(self.totals.into()),
            error_code: recorded.error_code,
            kept_by_replay: recorded.kept_by_replay,
            can_rerun: recorded.can_rerun,
            ..WorkflowRow::default()
        };
        with_times(row, self.started, end, now)
    }
}
