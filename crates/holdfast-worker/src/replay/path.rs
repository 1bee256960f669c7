//! The comparison of a run's path with the path of earlier runs. This module does no I/O.
//!
//! Every run ends up adding parts, so a new part changes the path only if it comes in front of a *landmark*: a part
//! that earlier runs have recorded or awaited.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::client::part::{ABANDONED, Part, PartType, ROLLBACK, is_compensation, is_rollback};
use crate::replay::handler_task::Awaits;
use crate::replay::history::{History, is_gather};
use crate::values::error::JobError;

/// The sequence number that stands for a pending wait, which comes after all recorded parts.
const PENDING: u32 = u32::MAX;

#[derive(Default)]
pub(crate) struct Path {
    /// The landmarks that the handler has not called yet, by name.
    unvisited: BTreeMap<String, Landmark>,
    /// The name of the last step that earlier runs have finished.
    pub(crate) last_step: Option<String>,
    /// The calls after which a branch of the handler began I/O outside steps that may still be in progress.
    busy_branches: Vec<String>,
    /// Those calls, if the I/O of one branch has ended another since the last outcome. No record keeps that order.
    pub(crate) race: Option<String>,
}

struct Landmark {
    sequence: u32,
    is_wait: bool,
    /// Whether the landmark belongs to a dropped call, or may belong to a branch that this run has dropped.
    is_optional: bool,
}

impl Path {
    pub(crate) fn new(history: &History, waits: &[String]) -> Self {
        let pending = |name: &String| {
            let landmark = Landmark {
                sequence: PENDING,
                is_wait: true,
                is_optional: false,
            };
            (name.clone(), landmark)
        };
        let mut unvisited: BTreeMap<_, _> = waits
            .iter()
            .filter(|name| *name != ROLLBACK)
            .map(pending)
            .collect();

        // A signal may arrive for a wait that the handler never reaches.
        for part in history
            .parts()
            .filter(|part| !part.is(PartType::Signal) || part.has_timed_out())
        {
            let (name, sequence) = lost_race(part).unwrap_or((&part.name, part.sequence.unwrap_or(0)));
            let landmark = Landmark {
                sequence,
                is_wait: !part.is(PartType::Step) || is_gather(part),
                is_optional: part.is_abandoned(),
            };
            if unvisited.get(name).is_none_or(|known| sequence < known.sequence) {
                unvisited.insert(name.to_owned(), landmark);
            }
        }
        unvisited.retain(|name, _| !is_compensation(name));

        let steps = history
            .parts()
            .filter(|part| part.is(PartType::Step) && !part.is_abandoned());
        let last_step = steps
            .filter(|step| !is_compensation(&step.name))
            .max_by_key(|step| step.sequence);
        Self {
            unvisited,
            last_step: last_step.map(|step| step.name.clone()),
            ..Self::default()
        }
    }

    /// Notes that the handler has made this call. Returns whether the call is a landmark.
    pub(crate) fn visit(&mut self, name: &str) -> bool {
        self.unvisited.remove(name).is_some()
    }

    /// Returns the first landmark after the sequence number `seen` that the handler has yet to call.
    pub(crate) fn unvisited_after(&self, seen: u32) -> Option<&str> {
        let later = self
            .unvisited
            .iter()
            .filter(|(_, landmark)| !landmark.is_optional && landmark.sequence > seen);
        later
            .min_by_key(|(_, landmark)| landmark.sequence)
            .map(|(name, _)| name.as_str())
    }

    /// Returns whether the handler has not made a call that was recorded with one of these sequence numbers.
    pub(crate) fn has_unvisited_in(&self, sequences: Range<u32>) -> bool {
        self.unvisited
            .values()
            .any(|landmark| sequences.contains(&landmark.sequence))
    }

    pub(crate) fn unvisited_step(&self) -> Option<&str> {
        let mut steps = self
            .unvisited
            .iter()
            .filter(|(_, landmark)| !landmark.is_wait && !landmark.is_optional);
        steps.next().map(|(name, _)| name.as_str())
    }

    /// Fails if the handler has not reached a recorded rollback. No replay accepts that, because the handler would go on
    /// with results that were undone.
    pub(crate) fn check_rollbacks(&self) -> Result<(), JobError> {
        let Some(name) = self.unvisited.keys().find(|name| is_rollback(name)) else {
            return Ok(());
        };
        let message = format!(
            "the handler has not reached {name}; revert the deploy and replay, or cancel and replay with --fresh"
        );
        Err(JobError::permanent("diverged", message))
    }

    /// Follows the handler's I/O outside steps through one poll, in which the call `handed` may have got its outcome.
    pub(crate) fn follow(&mut self, awaits: &Awaits, handed: Option<&str>, history: &History) {
        match handed {
            Some(call) if awaits.after > awaits.before => self.busy_branches.push(call.to_owned()),
            Some(winner) if awaits.after < awaits.before => self.note_dropped_branch(winner, history),
            None if awaits.completed > 0
                && awaits.after + awaits.completed < awaits.before
                && self.busy_branches.len() > 1 =>
            {
                self.race = Some(self.busy_branches.join(" and "));
            }
            Some(_) | None => {}
        }

        if awaits.after == 0 {
            self.busy_branches.clear();
        }
    }

    /// Notes that the outcome of `winner` has ended a branch that was in I/O outside steps. An earlier run may have taken
    /// that branch further, so no wait is expected any more, and no step that was running when `winner` ended.
    fn note_dropped_branch(&mut self, winner: &str, history: &History) {
        let ends = history.parts().filter(|part| part.name == winner);
        let ended = ends.filter_map(|part| part.ended.as_deref()).max();

        for (name, landmark) in &mut self.unvisited {
            let was_running =
                |(_, step): &(_, Part)| step.started.as_deref() <= ended && step.ended.as_deref() >= ended;
            landmark.is_optional |= landmark.is_wait || history.step(name).is_some_and(was_running);
        }
    }
}

pub(crate) fn diverged(cause: &str) -> JobError {
    JobError::permanent(
        "diverged",
        format!("{cause}; revert the deploy and replay, or replay --accept-path"),
    )
}

/// Reads the record of a step with an undo that has lost a race. Returns the step's name, and a sequence number before
/// that of the winner: the handler must declare the undo before the winner ends the step's branch.
pub(crate) fn lost_race(marker: &Part) -> Option<(&str, u32)> {
    let name = marker.name.strip_suffix(ABANDONED)?.strip_suffix('.')?;
    let winner = marker.output::<serde_json::Value>().ok()?["lost_to"].as_u64()?;
    Some((name, u32::try_from(winner).ok()?.checked_sub(1)?))
}
