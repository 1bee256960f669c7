//! The engine's checks that a run keeps to the recorded path: a warning and a report if it does not, or with the option
//! `strict` an error before the new call begins.

use std::cmp::Ordering;

use super::{BUSY_TIMEOUT, Engine, HOLD_BUDGET, NextStep};
use crate::client::part::{Additions, PartType};
use crate::replay::gather::PendingGather;
use crate::replay::path::Ending;
use crate::replay::run::{CallId, Stop};
use crate::replay::slot::Request;
use crate::values::error::JobError;

impl Engine<'_> {
    /// Compares each new call with the recorded path. Returns `None` if all calls may begin.
    pub(super) async fn check_new_calls(&mut self) -> Option<NextStep> {
        if !self.job.tracks_steps() {
            return None;
        }

        let unchecked: Vec<_> = {
            let run = self.job.run();
            let slots = run
                .slots
                .iter()
                .filter(|(_, slot)| slot.needs_path_check && slot.is_pending());
            slots.map(|(id, _)| *id).collect()
        };
        for id in unchecked {
            if let Some(next) = self.check_call(id).await {
                return Some(next);
            }
        }
        None
    }

    async fn check_call(&mut self, id: CallId) -> Option<NextStep> {
        let job = self.job;
        let is_strict = job.rules.is_strict && !job.claim.accepts_divergence;
        let is_in_front = {
            let run = job.run();
            run.path.unvisited_after(run.slots.get(&id)?.seen).is_some()
        };

        // A history may hold no outcome for a gather, and then only its children show that the call is not new.
        let is_added = match PendingGather::new(job, id) {
            Some(gathering) if is_in_front => !gathering.has_earlier_children().await,
            Some(_) | None => is_in_front,
        };

        // Another branch may still be on its way to the recorded part, and may then drop this call.
        let limit = if is_strict {
            self.busy_timeout(BUSY_TIMEOUT)
        } else {
            HOLD_BUDGET
        };
        if is_added && let Some(next) = self.await_rest(limit).await {
            return Some(next);
        }

        let run = &mut *job.run();
        let slot = run.slots.get_mut(&id)?;
        slot.needs_path_check = false;
        let name = slot.name.clone();

        let mut divergence = None;
        if let Some(branches) = slot.racing_branches.take() {
            let text = format!(
                "{name} follows a race of I/O outside steps, after {branches}; move that I/O into steps"
            );
            tracing::warn!(?job, "{text}, or a later run may take another branch");
            divergence = Some(text);
        }
        if is_added && let Some(recorded) = run.path.unvisited_after(slot.seen) {
            let is_wait = !matches!(slot.request, Request::Step(_));
            let is_resumed = job.claim.unfinished_step(&name).is_some();
            if !is_resumed {
                divergence = Some(format!(
                    "{name} is new, and comes in front of {recorded}; restore the earlier path, or replay to accept it"
                ));
            }
            run.path.note_added(&name, slot.seen, is_wait, is_resumed);
        }

        let message = divergence.filter(|_| is_strict)?;
        run.fail(id, &name, JobError::permanent("diverged", message));
        Some(NextStep::Decide)
    }

    /// Lets a call take its outcome, and notes whether its branch then begins I/O outside steps. Such I/O shows as an
    /// additional holder of the handler's waker.
    pub(super) async fn give_turn_and_watch_branch(&self, id: CallId) {
        let name = self.job.run().slots.get(&id).map(|slot| slot.name.clone());
        let before = self.foreign_wakers();
        if before == 0 {
            self.job.run().path.take_racing_branches();
        }

        self.give_turn(id).await;

        let Some(name) = name else { return };
        match self.foreign_wakers().cmp(&before) {
            Ordering::Greater => self.job.run().path.note_busy_branch(name),
            Ordering::Less => self.note_dropped_branch(&name),
            Ordering::Equal => {}
        }
    }

    /// Notes that the outcome of the call `winner` has ended a branch that was in I/O outside steps.
    fn note_dropped_branch(&self, winner: &str) {
        let run = &mut *self.job.run();
        let ends = run.history.parts().filter(|part| part.name == winner);
        let ended = ends.filter_map(|part| part.ended.as_deref()).max();

        run.path.note_dropped_branch(|name| {
            let step = run.history.get(PartType::Step, name);
            step.is_some_and(|(_, step)| step.started.as_deref() <= ended && step.ended.as_deref() >= ended)
        });
    }

    fn foreign_wakers(&self) -> usize {
        let run = self.job.run();
        let wakers = run.slots.values().filter_map(|slot| slot.waker.as_ref());
        let own = wakers.filter(|waker| self.task.owns(waker)).count() + run.stop_watchers;
        self.task.waker_clones().saturating_sub(own)
    }

    /// Logs and reports that the run has added a part and passed over a recorded one, if it has.
    pub(super) async fn report_path_change(&self, ended: Option<&Result<(), JobError>>) {
        let job = self.job;
        let change = {
            let run = job.run();
            let is_added = |name: &str| run.path.added() == Some(name);
            let ending = match (&run.stop, ended) {
                (Some(Stop::Rest), _) if self.last_waits.0.iter().any(|wait| is_added(&wait.name)) => {
                    Ending::AtAddedCall
                }
                (Some(Stop::Rest), _) | (None, Some(Ok(()))) => Ending::Passed,
                (Some(_) | None, _) => Ending::Early,
            };
            run.path.change(ending)
        };
        let Some(change) = change else { return };

        tracing::warn!(
            ?job,
            "the workflow's path has changed: this run passed over {}, and added {}",
            change.skipped,
            change.added
        );

        let additions = Additions {
            path_changed: Some(&change),
            ..Additions::default()
        };
        if let Err(error) = job.add_parts(additions).await {
            tracing::debug!(code = error.code(), "cannot report the changed path");
        }
    }
}
