//! The cancel of a job whose handler cleans up, as workflows of the 0.4.0 libraries can, and the job's record of the
//! children that it has cancelled.

use types::WallTime;

use super::{Job, Moment, State, Verdict};
use crate::limits::CANCELLED_GROUPS_MAX;
use crate::timeline::{Event, EventKind};
use crate::workflow::{CancelledGroup, Cleanup};
use crate::{NewJob, PartName, SAFE_DEFAULTS_LEVEL, UniqueUntil};

impl Job {
    /// Returns the phase of the job's cleanup. An ended job keeps the phase in which it ended.
    pub(crate) fn cleanup(&self) -> Option<Cleanup> {
        self.workflow()?.cleanup
    }

    pub(super) fn set_cleanup(&mut self, cleanup: Cleanup) {
        self.change_workflow(|workflow| workflow.cleanup = Some(cleanup));
    }

    /// Returns whether the job has not ended, and its handler has declared that it cleans up after a cancel.
    pub fn has_cleanup(&self) -> bool {
        self.cleanup().is_some() && !self.has_ended()
    }

    /// Returns whether the job was cancelled, and has not ended because its handler runs undos or cleans up.
    pub fn is_cancelling(&self) -> bool {
        let cleans_up = matches!(self.cleanup(), Some(Cleanup::Requested | Cleanup::Begun));
        (cleans_up && !self.has_ended()) || self.is_undoing_cancel()
    }

    /// Returns whether the job is cancelling, and its handler may take no message and keep no child. That lasts until
    /// the job ends, or until a handler that cleans up has recorded the interruption.
    pub fn is_stopping_work(&self) -> bool {
        (self.cleanup() == Some(Cleanup::Requested) && !self.has_ended()) || self.is_undoing_cancel()
    }

    /// Returns whether a cancel can explain why the success that the job's last worker reported did not make it succeed.
    pub fn has_cancel_overtaken_success(&self, level: u32) -> bool {
        // Below level 27, only a cleanup turns a success into a cancel.
        let has_cleaned_up = matches!(self.cleanup(), Some(Cleanup::Requested | Cleanup::Begun));
        (self.state == State::Cancelled && (has_cleaned_up || level >= SAFE_DEFAULTS_LEVEL))
            || self.is_undoing_cancel()
    }

    /// Returns whether a cancel can still reach the handler in `next`, the job's next round. A round of another kind has
    /// another handler, and a handler that has marked a step does not clean up.
    pub fn passes_cleanup_to(&self, next: &NewJob) -> bool {
        matches!(self.cleanup(), Some(Cleanup::Declared | Cleanup::Requested))
            && next.spec.kind == self.spec.kind
            && self.undos().is_none()
    }

    /// Records that the handler cleans up. A request to stop the worker becomes a request to clean up.
    pub(super) fn declare_cleanup(&mut self) {
        if self.cleanup().is_none() {
            self.set_cleanup(Cleanup::Declared);
        }
        if std::mem::take(&mut self.is_cancel_requested) {
            self.set_cleanup(Cleanup::Requested);
            self.cancel_open_children();
            self.clear_receivers();
        }
    }

    /// Cancels a job whose handler cleans up. An open job is woken, and a quarantined one cleans up when it is replayed.
    pub(super) fn request_cleanup(&mut self, now: Moment) -> Verdict {
        self.set_cleanup(Cleanup::Requested);
        self.cancel_open_children();
        self.clear_receivers();
        self.wake_for_cancel(now)
    }

    /// Adds the event of a cancel that needs a worker, and queues the job unless it is running or quarantined.
    pub(super) fn wake_for_cancel(&mut self, now: Moment) -> Verdict {
        self.events.push(EventKind::CancelRequested, now.wall, 0, None);

        if self.state == State::Quarantined && now.level >= SAFE_DEFAULTS_LEVEL {
            self.release_key_for_undos();
        }

        if matches!(self.state, State::Running | State::Quarantined) {
            return Verdict::Keep;
        }
        self.state = State::Queued;
        Verdict::Show
    }

    /// Lets the undos of a quarantined job run even if another job has taken its unique key since.
    pub fn release_key_for_undos(&mut self) {
        self.flags.has_released_key |= self.extras().unique_until == UniqueUntil::Failed;
    }

    /// Has the ledger cancel the job's open children in the background.
    pub fn cancel_open_children(&mut self) {
        self.change_workflow(|workflow| workflow.is_cancelling = workflow.family.is_some());
    }

    /// Records that the handler was interrupted. The caller must have cancelled the open children, because the children
    /// that the job has from now on belong to the cleanup.
    pub fn begin_cleanup(&mut self, now: Moment) {
        self.set_cleanup(Cleanup::Begun);
        self.change_workflow(|workflow| workflow.is_cancelling = false);

        // The cleanup may add a child in this very millisecond.
        let until = WallTime::from_millis(now.wall.as_millis().saturating_sub(1));
        self.remember_cancelled(CancelledGroup {
            gather: None,
            from: WallTime::default(),
            until,
        });
    }

    /// Forgets a cancel, because the job ends by force or is replayed after its end.
    pub(super) fn abort_cleanup(&mut self) {
        if self.cleanup().is_some() {
            self.set_cleanup(Cleanup::Declared);
        }
        self.abort_undos();
    }

    /// Records that the job has cancelled the children of a gather, or of all gathers, that were created between the two
    /// times.
    pub fn note_cancelled_children(&mut self, gather: Option<&PartName>, [from, until]: [WallTime; 2]) {
        let gather = gather.cloned();
        self.remember_cancelled(CancelledGroup { gather, from, until });
    }

    fn remember_cancelled(&mut self, group: CancelledGroup) {
        self.change_workflow(|workflow| {
            let groups = &mut workflow.cancelled_groups;
            groups.retain(|known| (&known.gather, known.from) != (&group.gather, group.from));
            if groups.len() >= CANCELLED_GROUPS_MAX {
                groups.remove(0);
            }
            groups.push(group);
        });
    }

    /// Returns whether this job has cancelled `child`, a copy of one of its children from a backup, and the copy does not
    /// know of the cancel.
    pub fn has_cancelled(&self, child: &Self) -> bool {
        let created = child.created();
        // A job that is younger than the child only has the id of the child's parent.
        if created < self.created() {
            return false;
        }

        // A child that was replayed after the end of its parent runs at an operator's request.
        let is_later_replay =
            |event: Event<'_>| event.kind == EventKind::Replayed && event.at >= self.changed();
        let was_revived = self.has_ended() && child.events.iter().any(is_later_replay);
        if was_revived || child.is_cancel_requested || child.is_cancelling() {
            return false;
        }

        let cancels_all = match self.state {
            State::Cancelled => self.cleanup() != Some(Cleanup::Begun),
            State::Discarded => true,
            State::Succeeded => false,
            State::Queued | State::Running | State::Waiting | State::Quarantined => self.is_stopping_work(),
        };

        let gather = child.gather();
        let contains_child = |group: &CancelledGroup| {
            (group.gather.is_none() || group.gather == gather)
                && (group.from..=group.until).contains(&created)
        };
        let groups = self
            .workflow()
            .map_or(&[][..], |workflow| &workflow.cancelled_groups);
        cancels_all || groups.iter().any(contains_child)
    }
}
