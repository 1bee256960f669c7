//! The workflow parts (steps, children, signals and timers) in a ledger: adding and finding parts, and cleaning up when
//! a parent or a queue is removed.
//!
//! A family is a parent job with its parts. A part is normally kept as long as its parent, and a parent is kept while
//! it has open children. So if a family has no parent, the parent was purged, dropped its parts or ended long ago. The
//! open children of such a family are cancelled, and the other parts are released. Only a succeeded parent's parts can
//! be evicted early, when the account is full.

use std::ops::Range;

use types::{Slot, WallTime};

use super::Ledger;
use crate::families::{Chore, PartSearch};
use crate::name::PartName;
use crate::row::Mark;
use crate::workflow::{Family, Order, Parent, PartKey, PartTotals, PartType, Wait};
use crate::{CANCELLED, EventRefusal, Failure, Home, Job, PartState, Record, Row, RowId, State};

/// The follow-up for the caller after one step of background work on workflows. The caller owns the messages, so the
/// ledger cannot do this work itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FamilyWork {
    /// No follow-up is needed.
    Done,
    /// The caller must cancel this child before the next step.
    Cancel(RowId),
    /// The message in this slot must become a plain message, because its job was removed from the ledger.
    Parted(Slot),
}

impl Ledger {
    /// Returns whether the ledger holds any workflow, meaning a job that has added parts or has waited.
    pub fn has_families(&self) -> bool {
        !self.families.is_empty()
    }

    /// Fills in the counts of a job's workflow parts, for use in a response.
    #[inline]
    pub fn with_totals(&self, mut job: Job) -> Job {
        if let Some(family) = family_of(&job) {
            job.change_workflow(|workflow| workflow.totals = Some(self.families.totals(family)));
        }
        job
    }

    /// Returns the counts of a job's workflow parts (steps, children, signals and timers).
    pub fn part_totals(&self, parent: &Job) -> PartTotals {
        family_of(parent).map_or_else(PartTotals::default, |family| self.families.totals(family))
    }

    /// Returns how many steps, signals and timers count against a job's part limit.
    pub fn counted_records(&self, parent: &Job) -> u32 {
        family_of(parent).map_or(0, |family| self.families.counted_records(family))
    }

    /// Returns [`Ledger::counted_records`] plus the job's pending waits, each of which reserves a part for its timeout
    /// record. Waits that leave no record are not counted.
    pub fn counted_parts(&self, parent: &Job) -> u32 {
        let waits = parent
            .waits()
            .iter()
            .filter(|pending| pending.wait.leaves_record());
        self.counted_records(parent) + waits.map(|_| 1).sum::<u32>()
    }

    /// Returns the total length of a job's step results and signal values.
    pub fn value_bytes(&self, parent: &Job) -> u64 {
        family_of(parent).map_or(0, |family| self.families.value_bytes(family))
    }

    /// Returns the row of the part that ended a wait: the timeout record if there is one, and otherwise the signal.
    pub fn ending_part(&self, parent: &Job, wait: &Wait) -> Option<RowId> {
        self.families.ending_part(family_of(parent)?, wait)
    }

    /// Returns the row of a job's part.
    pub fn part(&self, parent: &Job, key: &PartKey) -> Option<RowId> {
        self.families.part(family_of(parent)?, key)
    }

    /// Returns the rows of a job's parts that match `search`, ordered by type and name.
    pub fn parts(&self, parent: &Job, search: &PartSearch) -> impl Iterator<Item = RowId> {
        let family = family_of(parent).into_iter();
        family.flat_map(move |family| self.families.list(family, search))
    }

    /// Works like [`Ledger::parts`], but omits the parts that clients never see, and returns unread messages only if
    /// `search` names their type.
    pub fn listed_parts(&self, parent: &Job, search: &PartSearch) -> impl Iterator<Item = RowId> {
        let unread = search.only.is_some().then_some(PartType::Unread);
        let family = family_of(parent).into_iter();
        family.flat_map(move |family| {
            let types = PartType::ALL.into_iter().chain(unread);
            self.families.list_of(family, search, types)
        })
    }

    /// Returns whether a job has recorded the outcome of a step.
    pub fn has_step(&self, parent: &Job, name: &PartName) -> bool {
        let kind = PartType::Step;
        let name = name.clone();
        self.part(parent, &PartKey { kind, name }).is_some()
    }

    /// Returns whether a job has recorded a step with a sequence number above `seen`.
    pub fn has_step_after(&self, parent: &Job, seen: u32) -> bool {
        let search = PartSearch {
            only: Some((PartType::Step, Box::default())),
            after: None,
            since: Some(seen),
        };
        self.parts(parent, &search).next().is_some()
    }

    /// Returns a job's open children whose cancellation has not been requested, including children of earlier rounds.
    pub fn cancellable_children(&self, parent: &Job) -> Vec<RowId> {
        let family = family_of(parent).into_iter();
        family
            .flat_map(|family| self.families.cancellable(family))
            .collect()
    }

    /// Returns a job's open and quarantined children of the current round that have not been cancelled, each with its
    /// creation time.
    pub fn uncancelled_children(&self, parent: &Job) -> Vec<(RowId, WallTime)> {
        let rows = family_of(parent).into_iter().flat_map(|family| {
            let quarantined = self.families.quarantined(family);
            self.families.cancellable(family).chain(quarantined)
        });
        rows.map(|row| (row, self.read(row).job))
            .filter(|(_, child)| child.part().is_some_and(|(_, key)| key.kind == PartType::Child))
            .map(|(row, child)| (row, child.created()))
            .collect()
    }

    /// Returns whether `holds` is true of a job, or of a job below it. Children that have succeeded are left out, because
    /// they are never undone.
    fn any_undoable(&self, job: &Job, holds: fn(&Job) -> bool) -> bool {
        let holds_below = |row| {
            let child = self.read(row).job;
            child.state != State::Succeeded && self.any_undoable(&child, holds)
        };
        holds(job)
            || self
                .parts_of_type(job, PartType::Child)
                .into_iter()
                .any(holds_below)
    }

    /// Returns whether a job that drops its parts needs new idempotency keys, because an undo has run. The undos of
    /// children count too, because their keys derive from the job's.
    pub fn needs_new_keys(&self, job: &Job) -> bool {
        self.any_undoable(job, Job::has_run_undo)
    }

    /// Rejects a replay that would drop the parts while an undo of the job or of a child is due, or would go on from
    /// steps that a cancel has undone.
    pub fn check_replay(&self, job: &Job, drops_parts: bool) -> Result<(), EventRefusal> {
        if drops_parts && self.any_undoable(job, |job| job.has_due_undos() || job.is_undoing_cancel()) {
            Err(EventRefusal::UndosDue)
        } else if !drops_parts && job.has_ended() && job.has_run_undo() {
            Err(EventRefusal::Undone)
        } else {
            Ok(())
        }
    }

    /// Returns the children of a gather (group of children), each with its creation time.
    pub fn children_of_gather(&self, parent: &Job, gather: &PartName) -> Vec<(RowId, WallTime)> {
        let search = PartSearch {
            only: Some((PartType::Child, format!("{gather}.").into())),
            ..PartSearch::default()
        };
        let children = self.parts(parent, &search).map(|row| (row, self.read(row).job));
        children
            .filter(|(_, child)| child.gather().as_ref() == Some(gather))
            .map(|(row, child)| (row, child.created()))
            .collect()
    }

    /// Returns whether the awaited event has happened or the wait has already timed out.
    pub fn is_wait_over(&self, parent: &Job, wait: &Wait) -> bool {
        if wait.is_for_retry() {
            return parent.step(&wait.name).is_none_or(|step| step.is_due());
        }

        // No family has the number 0, so the lookup finds no parts for a job without a family.
        let family = family_of(parent).unwrap_or(Family(0));
        self.families.is_over(family, wait)
    }

    /// Returns the family id that links a parent job to its workflow parts, assigning a new id if the job has none.
    pub fn ensure_family(&mut self, parent: RowId) -> Family {
        family_of(&self.read(parent).job).unwrap_or_else(|| {
            let family = Family(self.next_number());
            self.rewrite(parent, |job| {
                job.change_workflow(|workflow| workflow.family = Some(family));
            });
            family
        })
    }

    /// Reserves the next `count` sequence numbers for a job's workflow records, and returns their range.
    pub fn take_sequences(&mut self, parent: RowId, count: u32) -> Range<u32> {
        let mut before = 0;
        self.rewrite(parent, |job| {
            job.change_workflow(|workflow| {
                before = workflow.run.last_sequence;
                workflow.run.last_sequence = before.saturating_add(count);
            });
        });
        before.saturating_add(1)..before.saturating_add(count).saturating_add(1)
    }

    /// Adds a record (a part that is not a job) to the queue of its parent. The part's key must be unused.
    pub fn add_record(
        &mut self,
        home: Home,
        part: (Family, PartKey),
        record: Record,
        times: [WallTime; 2],
        order: Option<Order>,
    ) -> RowId {
        let id = RowId(self.take_free_row());
        let mut row = record_row(home, part, record, times);
        row.job.change_workflow(|workflow| workflow.order = order);
        self.put(id, &row);
        id
    }

    /// Registers a new job as a child of a family. The child's name must be unused in that family.
    pub fn add_child(&mut self, child: RowId, (family, name): (Family, PartName), parent: Parent) {
        let kind = PartType::Child;
        self.rewrite(child, |job| {
            job.change_workflow(|workflow| {
                workflow.part = Some((family, PartKey { kind, name }));
                workflow.parent = Some(parent);
            });
        });
    }

    /// Returns whether [`Ledger::pop_woken`] or [`Ledger::take_changed_queues`] may have anything to return.
    #[inline]
    pub fn has_pending_changes(&self) -> bool {
        self.families.has_unchecked_waits() || !self.changed_queues.is_empty()
    }

    /// Returns the next suspended job whose awaited children have all ended or been quarantined.
    pub fn pop_woken(&mut self) -> Option<RowId> {
        loop {
            let row = self.families.pop_due()?;
            if self.live_home(row).is_some() {
                return Some(row);
            }
        }
    }

    /// Returns the next suspended job with a wait whose deadline has passed. The same job is returned until it wakes or
    /// drops its waits.
    pub fn next_timed_out_job(&self, now: WallTime) -> Option<RowId> {
        let (date, row) = self.families.first_alarm()?;
        (date <= now).then_some(row)
    }

    /// Drops the waits of a job that cannot wake, because its queue was purged or deleted.
    pub fn drop_waits(&mut self, id: RowId) {
        self.rewrite(id, Job::drop_set);
    }

    /// Returns the queues whose rows the ledger has changed as a side effect since the last call.
    pub fn take_changed_queues(&mut self) -> Vec<Home> {
        std::mem::take(&mut self.changed_queues)
    }

    /// Returns whether [`Ledger::run_chore`] has work to do.
    #[inline]
    pub fn has_chores(&self) -> bool {
        self.families.has_chores()
    }

    /// Performs one background cleanup step for a workflow whose parent was cancelled, is gone or can be evicted.
    /// Returns `None` if there is no such work.
    pub fn run_chore(&mut self, level: u32) -> Option<FamilyWork> {
        let chore = self.families.next_chore(level)?;
        let (Chore::Cancel(id) | Chore::EndCancelling(id) | Chore::Release(id) | Chore::Forget(id)) = chore;
        let Some(home) = self.live_home(id) else {
            return Some(self.free_stale(id).map_or(FamilyWork::Done, FamilyWork::Parted));
        };

        match chore {
            Chore::Cancel(_) => return Some(FamilyWork::Cancel(id)),
            Chore::EndCancelling(_) => self.rewrite(id, |job| {
                job.change_workflow(|workflow| workflow.is_cancelling = false);
            }),
            Chore::Forget(_) => drop(self.free(id)),
            Chore::Release(_) => self.release(id),
        }

        if self.changed_queues.last() != Some(&home) {
            self.changed_queues.push(home);
        }
        Some(FamilyWork::Done)
    }

    /// Detaches a part from its family. A row that was kept only for its parent is freed, and any other child becomes
    /// an ordinary job.
    fn release(&mut self, id: RowId) {
        let row = self.read(id);
        if row.mark == Mark::Held && family_of(&row.job).is_none() {
            self.free(id);
        } else {
            self.rewrite(id, |job| {
                job.change_workflow(|workflow| (workflow.part, workflow.is_lost) = (None, false));
            });
        }
    }

    /// Detaches a child that is replayed after its parent is gone. Otherwise the child would be cancelled like the
    /// children that were open when the parent went away.
    pub(super) fn release_replayed(&self, job: &mut Job) {
        let part = job.workflow().and_then(|workflow| workflow.part.as_ref());
        if part.is_some_and(|(family, _)| self.families.parent(*family).is_none()) {
            job.change_workflow(|workflow| workflow.part = None);
        }
    }

    /// Frees a replayed job's failed steps, so that these steps run again. Keeps a failure that the handler has already
    /// acted on, and keeps all failures if the last run was interrupted (for example by a crash). A job that is cleaning
    /// up also keeps the calls that its cancel has interrupted. A cancelled job with marks keeps all failures, because
    /// they decide which undos run.
    pub(super) fn clear_failed_steps(&mut self, parent: &Row) {
        if family_of(&parent.job).is_none() || parent.job.was_cut_off() || parent.job.is_undoing_cancel() {
            return;
        }

        let search = PartSearch {
            only: Some((PartType::Step, Box::default())),
            after: None,
            since: Some(parent.job.acted_on()),
        };
        let is_cleared = |error: Failure| !parent.job.is_cancelling() || &*error.code != CANCELLED;
        let steps = self.parts(&parent.job, &search);
        let failed: Vec<_> = steps
            .filter(|id| self.read(*id).job.error.is_some_and(is_cleared))
            .collect();

        for id in failed {
            self.free(id);
            self.changed_queues.push(parent.home);
        }
    }

    /// Frees a job's steps and timeouts from the sequence number `first` on, and drops the job's pending waits and
    /// unfinished steps. Received signals stay, because their senders do not repeat them.
    pub fn rewind(&mut self, parent: RowId, first: u32) {
        let Row { home, job, .. } = self.read(parent);
        let before = first.saturating_sub(1);

        let mut dropped = Vec::new();
        for kind in [PartType::Step, PartType::Timer, PartType::Signal] {
            let search = PartSearch {
                only: Some((kind, Box::default())),
                after: None,
                since: Some(before),
            };
            let is_dropped = |id: &RowId| {
                kind != PartType::Signal || self.read(*id).job.part_state() == PartState::TimedOut
            };
            dropped.extend(self.parts(&job, &search).filter(is_dropped));
        }
        for id in dropped {
            self.free(id);
        }

        self.rewrite(parent, |job| {
            job.change_workflow(|workflow| {
                workflow.run.acted_on = workflow.run.acted_on.min(before);
                workflow.run.set = None;
                workflow.run.woken_by = None;
                workflow.steps.clear();
            });
        });
        self.changed_queues.push(home);
    }

    /// Applies `change` to a job without adding an event. The change must leave the job's state as it is.
    pub(super) fn rewrite(&mut self, id: RowId, change: impl FnOnce(&mut Job)) {
        let mut row = self.take(id);
        change(&mut row.job);
        self.put(id, &row);
    }
}

pub(super) fn family_of(job: &Job) -> Option<Family> {
    job.workflow()?.family
}

pub(super) fn record_row(home: Home, part: (Family, PartKey), record: Record, times: [WallTime; 2]) -> Row {
    Row {
        home,
        job: Job::from_record(part, record, times),
        slot: None,
        mark: Mark::Held,
    }
}
