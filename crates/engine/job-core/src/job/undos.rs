//! The marks of a job's steps, and the cancel of a job with marks. Such a job stays open until a worker has run the
//! undos of the marked steps.

use types::Timestamp;

use super::{Job, Moment, State, Verdict};
use crate::timeline::EventKind;
use crate::workflow::{CancelPhase, Cleanup, ROLLBACK_OF_CANCEL, ROLLBACK_PREFIX, UNDO_PREFIX, Undos};
use crate::{Failure, FailureClass, Lineage, PartName, SAFE_DEFAULTS_LEVEL, Word};

/// The error code of a cancelled job whose handler has not run an undo that is due.
const UNDO_MISSING: &str = "undo_missing";

impl Job {
    pub(super) fn undos(&self) -> Option<&Undos> {
        self.workflow()?.undos.as_deref()
    }

    fn change_undos(&mut self, change: impl FnOnce(&mut Undos)) {
        self.change_workflow(|workflow| change(workflow.undos.get_or_insert_default()));
    }

    /// Returns the marked steps. In a job that has ended, these are the steps whose undos were skipped.
    pub fn marks(&self) -> &[PartName] {
        self.undos().map_or(&[], |undos| &undos.marks)
    }

    /// Returns whether the job has not ended, and the undo of a step is due.
    pub fn has_due_undos(&self) -> bool {
        !self.marks().is_empty() && !self.has_ended()
    }

    /// Returns whether an undo of the job's current parts may have had its effect.
    pub fn has_run_undo(&self) -> bool {
        self.undos().is_some_and(|undos| undos.has_run)
    }

    /// Returns whether a cancel without `force` leaves the job open, because its handler has to see the cancel.
    pub fn needs_worker_to_cancel(&self) -> bool {
        self.has_due_undos() || self.has_cleanup()
    }

    pub(super) fn cancel_phase(&self) -> Option<CancelPhase> {
        self.undos()?.cancel.filter(|_| !self.has_ended())
    }

    fn set_cancel_phase(&mut self, phase: CancelPhase) {
        self.change_undos(|undos| undos.cancel = Some(phase));
    }

    /// Returns whether the job was cancelled while it had marks, and has not ended yet.
    pub fn is_undoing_cancel(&self) -> bool {
        self.cancel_phase().is_some()
    }

    /// Returns the state clock time of the cancel whose undos the job has yet to finish.
    pub(crate) fn cancelled_at(&self) -> Option<Timestamp> {
        Some(self.undos().filter(|_| self.is_undoing_cancel())?.cancelled_at)
    }

    /// Returns whether the job is cancelling, and no worker has been told yet.
    pub fn has_undelivered_cancel(&self) -> bool {
        self.cancel_phase() == Some(CancelPhase::Requested)
    }

    /// Returns whether a cancel keeps this job, a workflow, from submitting follow-ups and from continuing.
    pub fn rejects_new_work(&self, level: u32) -> bool {
        // Below level 27, a cancel does not hold back the follow-ups of a success.
        let is_stopping = self.is_cancel_requested && self.family().is_some() && level >= SAFE_DEFAULTS_LEVEL;
        is_stopping || self.is_undoing_cancel()
    }

    /// Marks steps of the running job. A cancel that its worker has not finished yet now waits for their undos.
    pub fn mark(&mut self, steps: Vec<PartName>, now: Moment) {
        self.change_undos(|undos| undos.marks.extend(steps));

        let has_cleanup_request = self.cleanup() == Some(Cleanup::Requested);
        if has_cleanup_request {
            self.set_cleanup(Cleanup::Declared);
        }
        if std::mem::take(&mut self.is_cancel_requested) || has_cleanup_request {
            self.stop_work(now);
            self.deliver_cancel();
        }
    }

    /// Removes the mark of a step.
    pub fn unmark(&mut self, step: &str) {
        if self.undos().is_some() {
            self.change_undos(|undos| undos.marks.retain(|marked| &**marked != step));
        }
    }

    /// Returns whether the job needs a record with this name in order to finish its undos. Limits do not apply to it.
    pub fn is_undo_record(&self, name: &str) -> bool {
        match name.strip_prefix(UNDO_PREFIX) {
            Some(step) => self.marks().iter().any(|marked| &**marked == step),
            None => name == ROLLBACK_OF_CANCEL && self.is_undoing_cancel(),
        }
    }

    /// Updates the marks for a step that was just recorded, if the step stands for an undo or a rollback.
    pub fn follow_undo_record(&mut self, name: &str) {
        if name == ROLLBACK_OF_CANCEL && self.is_undoing_cancel() {
            self.set_cancel_phase(CancelPhase::Undoing);
        }

        // A rollback counts from its start, because an undo can have its effect without ever being recorded.
        if self.is_undo_record(name) || (name.starts_with(ROLLBACK_PREFIX) && self.has_due_undos()) {
            self.change_undos(|undos| undos.has_run = true);
        }
        if let Some(step) = name.strip_prefix(UNDO_PREFIX) {
            self.unmark(step);
        }
    }

    /// Cancels a job with marks. An open job is woken. The caller must replay a quarantined job.
    pub(super) fn request_undos(&mut self, now: Moment) -> Verdict {
        self.stop_work(now);
        self.wake_for_cancel(now)
    }

    fn stop_work(&mut self, now: Moment) {
        self.change_undos(|undos| undos.cancelled_at = now.at);
        self.set_cancel_phase(CancelPhase::Requested);
        self.cancel_open_children();
        self.clear_receivers();
        self.drop_set();
    }

    /// Records that a worker has been told of the job's cancel, if there is one.
    pub fn deliver_cancel(&mut self) {
        if self.has_undelivered_cancel() {
            self.set_cancel_phase(CancelPhase::Delivered);
        }
    }

    /// Ends a cancelled job whose worker has left the handler, unless undos are still due.
    pub(super) fn finish_cancel(&mut self, now: Moment) -> Verdict {
        self.error = None;
        let Some(step) = self.marks().last() else {
            return self.end(State::Cancelled, EventKind::Cancelled, now);
        };

        if !self.has_undelivered_cancel() {
            let message = format!("step {step}: Its undo is due, but the handler has not declared it.");
            let code = Word::known(UNDO_MISSING);
            self.error = Some(Failure::new(FailureClass::Permanent, code, &message));
            self.tail.extras.error_detail = None;
        }
        self.quarantine(None, now)
    }

    /// Forgets the cancel of a job with marks, because the job ends by force or is replayed after its end.
    pub(super) fn abort_undos(&mut self) {
        if self.undos().is_some() {
            self.change_undos(|undos| undos.cancel = None);
        }
    }

    /// Gives the job new idempotency keys, because a service would take a repeated step for the one that was undone.
    pub fn renew_keys(&mut self) {
        self.change_undos(|undos| undos.restarts = undos.restarts.saturating_add(1));
        self.set_lineage(Lineage {
            pinned_digest: None,
            ..self.lineage()
        });
    }
}
