//! Workflow parts (steps, signals and children): recording and listing parts, and cancelling the children of a job that
//! is gone.

use std::ops::Range;
use std::sync::Arc;

use job_core::limits::{CHORES_MAX, OUTPUT_SLOT_BYTES};
use job_core::{
    EventRefusal, FamilyWork, Order, PartKey, PartName, PartSearch, PartState, PartType, ROLLBACK_OF_CANCEL,
    Record, Row, RowId, SAFE_DEFAULTS_LEVEL, State,
};
use types::{QueueId, TenantId, WallTime};

use crate::jobs::workflow::SMALL_SET_WAITS;
use crate::{Effect, Footprint, NewPart, Part, Partition, WorkflowCall, WorkflowStep, legacy};

impl Partition {
    /// Returns up to `max` workflow parts (steps, children, signals and timers) of a job that match `search`, ordered
    /// by type and name. Returns `None` if the job does not exist.
    pub fn job_parts(&self, queue: QueueId, id: &str, search: &PartSearch, max: usize) -> Option<Vec<Part>> {
        let job = self.jobs.read(self.job_row(queue, id)?).job;
        let rows = self.jobs.listed_parts(&job, search);
        Some(rows.filter_map(|row| self.part(row)).take(max).collect())
    }

    /// Returns the workflow part (step, child, signal or timer) stored in a ledger row.
    pub(crate) fn part(&self, row: RowId) -> Option<Part> {
        let kept = self.jobs.kept_record(row);
        let is_there = kept.is_some() || self.jobs.live_home(row).is_some();
        let Row { home, job, .. } = kept.unwrap_or_else(|| self.jobs.read(row));
        let queue = self.queue(home.queue).filter(|_| is_there);
        let former = job.extras().kept_child.as_deref().filter(|_| is_there);
        let state = queue.map_or(PartState::Lost, |_| job.part_state());
        let child = queue.filter(|_| !job.is_record());
        let output = job.extras().output.filter(|_| queue.is_some());

        Some(Part {
            key: job.workflow()?.key()?.clone(),
            state,
            started: job.created(),
            ended: (state == PartState::Lost || !job.state.is_open()).then(|| job.changed()),
            output: output.map(|output| (output.slot, output.text_bytes())),
            child: child
                .map(|queue| (queue.key().name.clone(), job.spec.id.clone()))
                .or_else(|| former.map(|child| (child.queue.clone(), child.id.clone()))),
            sequence: job.order().map(|order| order.sequence),
            error_code: child.and_then(|_| job.error_code()).map(Into::into),
            failed_step: job.failed_step().cloned(),
            selected: job.workflow()?.selected.clone(),
            error: job
                .error
                .filter(|_| child.is_some() || state == PartState::Failed),
            is_new: false,
        })
    }

    /// Allocates sequence numbers for `count` new records (steps, signals or timeouts) of a job. The range is empty
    /// below feature level 23.
    pub(crate) fn take_sequences(&mut self, parent: RowId, count: usize) -> Range<u32> {
        if count == 0 || self.level < legacy::LEVEL_23 {
            return 0..0;
        }
        self.jobs
            .take_sequences(parent, u32::try_from(count).unwrap_or(u32::MAX))
    }

    /// Adds a completed workflow part other than a child job, such as a step's result, a signal or a timeout.
    pub(crate) fn record_part(
        &mut self,
        parent: RowId,
        (key, order): (PartKey, Option<Order>),
        record: Record,
        started: WallTime,
    ) -> RowId {
        let home = self.jobs.home(parent);
        let family = self.jobs.ensure_family(parent);
        let row = self
            .jobs
            .add_record(home, (family, key), record, [started, self.wall], order);
        self.recount_jobs(home.queue);
        row
    }

    /// Finishes a command or an offline change, and returns its effects. The invariants hold only after this call.
    #[inline]
    pub(crate) fn end_change(&mut self) -> Vec<Effect> {
        if self.jobs.has_pending_changes() {
            self.follow_families();
        }
        std::mem::take(&mut self.effects)
    }

    /// Wakes the parents whose last awaited child has just ended, and updates the usage of queues whose rows were
    /// freed.
    #[cold]
    fn follow_families(&mut self) {
        while let Some(row) = self.jobs.pop_woken() {
            self.end_waits(row);
        }
        for home in self.jobs.take_changed_queues() {
            self.recount_jobs(home.queue);
        }
        self.free_forgotten_outputs();
    }

    /// Cleans up after cancelled or removed workflow jobs, in at most `most` steps: cancels their children and frees
    /// their workflow parts. Returns the number of steps taken.
    pub(crate) fn tend_families(&mut self, most: u32) -> u32 {
        let mut done = 0;
        while done < most.min(CHORES_MAX)
            && let Some(tended) = self.jobs.run_chore(self.level)
        {
            match tended {
                FamilyWork::Done => {}
                FamilyWork::Parted(slot) => self.part_from_job(slot),
                FamilyWork::Cancel(child) => self.cancel_child(child),
            }
            done += 1;
        }
        self.free_forgotten_outputs();
        done
    }

    /// Cancels a job. A quarantined job that has to compensate is replayed, so that a worker gets it.
    pub(crate) fn cancel_job(&mut self, row: RowId, is_forced: bool) -> Result<(), EventRefusal> {
        let before = self.jobs.read(row).job;
        let was_cancelling = before.is_cancelling();
        // A job that has failed is cancelled as it would be in quarantine, where its handler can no longer succeed.
        if before.is_failing() && before.needs_worker_to_cancel() && !was_cancelling && !is_forced {
            self.change_job(row, |job, now| Ok(job.skip_hook(now)))?;
        }
        self.change_job(row, |job, now| job.cancel(is_forced, now))?;

        // Below level 27, the job stays in quarantine until an operator replays it.
        let Row { home, job, slot, .. } = self.jobs.read(row);
        if job.state == State::Quarantined
            && (!was_cancelling || job.has_undelivered_cancel())
            && self.level >= SAFE_DEFAULTS_LEVEL
            && let Some(slot) = slot
        {
            self.replay(slot, home.queue);
            if job.is_undoing_cancel() {
                self.begin_undos(row);
            }
        }
        Ok(())
    }

    /// Records that a cancelled job can only be undone. Otherwise a job that has failed would succeed if its handler
    /// returned this time.
    fn begin_undos(&mut self, row: RowId) {
        let kind = PartType::Step;
        let name = PartName::known(ROLLBACK_OF_CANCEL);
        if !self.jobs.has_step(&self.jobs.read(row).job, &name) {
            let order = self.take_sequences(row, 1).next().map(Order::new);
            self.record_part(
                row,
                (PartKey { kind, name }, order),
                Record::Value([0; 8]),
                self.wall,
            );
        }
        self.update_job(row, |job, _| job.follow_undo_record(ROLLBACK_OF_CANCEL));
    }

    /// Cancels a child that has not ended, in this command. A child whose queue or quarantine was purged is left to the
    /// sweep, or is discarded.
    pub(crate) fn cancel_child(&mut self, child: RowId) {
        if self.jobs.live_home(child).is_none() {
            return;
        }

        let Row { job, slot, .. } = self.jobs.read(child);
        match slot.filter(|slot| job.state == State::Quarantined && !self.is_live(*slot)) {
            Some(purged) => self.discard_job(purged, "purged"),
            None => {
                let cancelled = self.cancel_job(child, false);
                debug_assert!(cancelled.is_ok(), "the child has not ended");
            }
        }
    }

    /// Gives a job that is about to drop its parts new idempotency keys, if steps with the old keys are undone.
    pub(crate) fn renew_keys_after_undo(&mut self, row: RowId) {
        // Below level 27, there are no undos.
        if self.level >= SAFE_DEFAULTS_LEVEL && self.jobs.needs_new_keys(&self.jobs.read(row).job) {
            self.update_job(row, |job, _| job.renew_keys());
        }
    }

    /// Cancels those of `children` that are open, in this command.
    pub(crate) fn cancel_children(&mut self, children: impl IntoIterator<Item = RowId>) {
        for child in children {
            if self.jobs.live_home(child).is_some() && self.jobs.state(child).is_open() {
                self.cancel_child(child);
            }
        }
    }

    /// Returns the steps and children of a call that its job does not have yet.
    pub(crate) fn unknown_parts<'a>(&self, queue: QueueId, call: &'a WorkflowCall) -> Vec<&'a NewPart> {
        let job = self.job_row(queue, &call.id).map(|row| self.jobs.read(row).job);
        let is_new = |part: &&NewPart| {
            job.as_ref()
                .is_some_and(|job| self.jobs.part(job, &part.key()).is_none())
        };
        call.new_parts().iter().filter(is_new).collect()
    }

    /// Clears the contents of the call's steps and children that the job already has. Such repeated parts add nothing,
    /// so their contents must not count against any limit and need not be written to the log.
    ///
    /// The parts still exist when the call is applied, because a job drops its parts only in a replay, which ends any
    /// lease.
    pub fn drop_known_contents(&self, queue: QueueId, call: &mut WorkflowCall) {
        let (WorkflowStep::Add(_, parts), Some(row)) = (&mut call.step, self.job_row(queue, &call.id)) else {
            return;
        };
        let job = self.jobs.read(row).job;
        for part in parts
            .iter_mut()
            .filter(|part| self.jobs.part(&job, &part.key()).is_some())
        {
            *part.content_mut() = Arc::default();
        }
    }

    /// Returns the total length of the results of a call's new steps.
    pub fn step_bytes(&self, queue: QueueId, call: &WorkflowCall) -> u64 {
        let length = |part: &NewPart| match part {
            NewPart::Step { value, .. } => value.0.len() as u64,
            NewPart::Child(..) => 0,
        };
        self.unknown_parts(queue, call).into_iter().map(length).sum()
    }

    /// Returns whether a workflow call stores new data immediately. Ignores the record that a later timeout would
    /// store, and the few bytes that each delivery may add.
    pub(crate) fn stores_parts(&self, queue: QueueId, call: &WorkflowCall) -> bool {
        match &call.step {
            WorkflowStep::Add(..) => {
                !self.unknown_parts(queue, call).is_empty() || self.stores_report(queue, call)
            }
            WorkflowStep::Wait(_, wait) => wait.seconds == 0 && wait.leaves_record(),
            WorkflowStep::WaitAny { waits, .. } => {
                let job = self.job_row(queue, &call.id).map(|row| self.jobs.read(row).job);
                let waits: Vec<_> = waits
                    .iter()
                    .filter(|wait| wait.leaves_record())
                    .cloned()
                    .collect();
                let is_large = waits.len() > SMALL_SET_WAITS || waits.iter().any(|wait| wait.seconds == 0);
                job.is_some_and(|job| {
                    let open: Vec<_> = waits
                        .into_iter()
                        .filter(|wait| !self.jobs.is_wait_over(&job, wait))
                        .collect();
                    is_large && job.count_new_waits(&open) > 0
                })
            }
            WorkflowStep::Signal { .. } | WorkflowStep::Send { .. } => {
                self.added_by_workflow(queue, call).is_some()
            }
        }
    }

    /// Returns whether a call reports a retry, a mark or a path change that its job does not have yet.
    fn stores_report(&self, queue: QueueId, call: &WorkflowCall) -> bool {
        let report = &call.report;
        self.job_row(queue, &call.id).is_some_and(|row| {
            let job = self.jobs.read(row).job;
            report.retries.iter().any(|retry| job.is_new_retry(retry))
                || report.undos.marks.iter().any(|step| !job.marks().contains(step))
                || report
                    .path_changed
                    .iter()
                    .any(|change| job.is_new_path_change(change))
        })
    }

    /// Returns the footprint of a call's new children, signal or message, or `None` if there is none. Step results
    /// are excluded, because they pass the same admission check as job outputs.
    pub(crate) fn added_by_workflow(
        &self,
        queue: QueueId,
        call: &WorkflowCall,
    ) -> Option<(TenantId, Footprint)> {
        let tenant = self.queue(queue)?.key().tenant;
        let mut added = Footprint::default();

        for part in self.unknown_parts(queue, call) {
            if let NewPart::Child(_, child) = part
                && let Some(target) = self.follow_up_queue(tenant, child).and_then(|id| self.queue(id))
            {
                added += Footprint::from_message(
                    target,
                    child.entry.group.is_some(),
                    child.entry.content.len() as u64,
                );
            }
        }

        if let WorkflowStep::Signal { name, value, .. } = &call.step {
            let job = self.jobs.read(self.job_row(queue, &call.id)?).job;
            let kind = PartType::Signal;
            let name = name.clone();
            if self.jobs.part(&job, &PartKey { kind, name }).is_none() {
                added += Footprint::from_contents(value.0.len() as u64);
                added += Footprint::from_memory(OUTPUT_SLOT_BYTES as u64);
            }
        }

        if let WorkflowStep::Send { value, id, .. } = &call.step {
            let job = self.jobs.read(self.job_row(queue, &call.id)?).job;
            if id.and_then(|id| job.sent_digest(id)).is_none() {
                added += Footprint::from_contents(value.0.len() as u64);
                added += Footprint::from_memory(OUTPUT_SLOT_BYTES as u64);
            }
        }

        (added != Footprint::default()).then_some((tenant, added))
    }
}
