//! The engine's side of undos and cancels: marking steps, deciding when the undos may begin, and ending a rollback or a
//! cancelled job.

use std::mem;
use std::ops::ControlFlow::{Break, Continue};

use job_core::limits::{OTHER_PARTS_MAX, PARTS_PER_CALL_MAX};
use tokio::time::Instant;

use super::{Engine, Flow, Next, POLL_INTERVAL};
use crate::client::part::{Additions, ROLLBACK, Wait};
use crate::replay::path::diverged;
use crate::replay::run::{Branch, Stop};
use crate::replay::slot::{KnownPart, Request, Role, Slot, Stage};
use crate::replay::thresholds::{BUSY_TIMEOUT, CATCH_UP_TIMEOUT};
use crate::values::error::JobError;

impl Engine<'_> {
    /// Passes a cancel on to the run. A mistake then only ends the handler, if all undos are known: the job may have been
    /// cancelled in quarantine because of that very mistake.
    pub(super) fn note_cancel(&self) {
        let mut run = self.job.run();
        run.is_cancelled = self.job.lease.is_cancelling();

        // A mistake in the code of an undo always stops the run.
        let may_be_in_branch =
            run.any(|slot| !slot.is_ordered() && matches!(slot.stage, Stage::Running | Stage::Deferred));
        if run.is_cancelled
            && !may_be_in_branch
            && run.undos.missing().is_none()
            && let Some(Stop::Mistake(error)) = run.stop.take_if(|stop| matches!(stop, Stop::Mistake(_)))
        {
            run.ended = Some(Err(error));
        }
    }

    /// Marks the steps with an undo that an earlier run has begun.
    pub(super) async fn mark_late(&self) -> Flow {
        let names = mem::take(&mut self.job.run().undos.late_marks);
        self.mark(&names).await
    }

    /// Marks the new steps with an undo.
    pub(super) async fn mark_new_steps(&self) -> Flow {
        let is_new = |slot: &Slot| matches!((&slot.request, &slot.stage), (Request::Marked, Stage::New));
        let new = self
            .job
            .run()
            .select(|slot| is_new(slot) && !slot.needs_path_check);
        if new.is_empty() {
            return Continue(());
        }
        self.return_job_if_stopping()?;

        let names: Vec<_> = new
            .iter()
            .filter_map(|id| Some(self.job.run().slots.get(id)?.name.clone()))
            .collect();
        new.into_iter()
            .for_each(|id| self.job.run().set_stage(id, Stage::Deferred));
        self.mark(&names).await
    }

    /// Sends marks, and starts the steps that the server has marked. The server leaves out new steps after a cancel.
    async fn mark(&self, names: &[String]) -> Flow {
        for mark in names.chunks(PARTS_PER_CALL_MAX) {
            let added = self
                .job
                .add_parts(Additions {
                    mark,
                    ..Additions::default()
                })
                .await;
            let mut run = self.job.run();
            match added {
                Ok(Some(response)) => response.marked.into_iter().for_each(|name| run.note_mark(name)),
                Ok(None) => run.suspend(Some(Wait::for_room(&mark[0], Some(0)))),
                Err(error) => run.stop(Stop::Error(error.in_step(&mark[0]))),
            }
        }
        if names.is_empty() {
            Continue(())
        } else {
            Break(Next::Decide)
        }
    }

    /// Starts the wait for cancelled children that precedes the undos, once no step is under way.
    pub(super) async fn release_undos(&mut self) -> Flow {
        let job = self.job;
        let is_barrier = |slot: &Slot| {
            slot.role == Role::Undo && slot.step().is_none() && matches!(slot.stage, Stage::New)
        };
        let Some(id) = job.run().select(is_barrier).pop() else {
            return Continue(());
        };

        self.probe().await?;
        if job
            .run()
            .any(|slot| slot.is_running() || slot.role == Role::MarkedStep)
        {
            return Continue(());
        }
        if job.run().undos.missing().is_some() {
            self.await_rest(CATCH_UP_TIMEOUT).await?;
        }

        let mut run = job.run();
        if let Some(name) = run.undos.missing().cloned() {
            let message = format!(
                "the undo of {name} is due, but the handler has not declared it; restore it, and replay"
            );
            run.stop(Stop::Error(
                JobError::permanent("undo_missing", message).in_step(&name),
            ));
        } else if run.has_added_children || job.had_children() {
            run.set_stage(id, Stage::Waiting);
        } else {
            run.set_stage(id, Stage::Known((0, 0), KnownPart::Ready(Ok(Vec::new()))));
        }
        Break(Next::Decide)
    }

    /// Releases the handler's calls if an undo takes long, because their branches may hold a limiter that the undo needs.
    pub(super) fn unblock_undo(&self) -> Flow {
        let mut run = self.job.run();
        if run
            .release_deadline()
            .is_none_or(|deadline| Instant::now() < deadline)
        {
            return Continue(());
        }

        run.is_releasing = true;
        if run.has_left_handler() {
            run.slots.values().for_each(Slot::wake);
            self.left.notify_one();
        }
        Break(Next::Decide)
    }

    /// Fails the handler's calls as `rolled_back`, from their release until the rollback returns.
    pub(super) fn overtake_calls(&self) -> Flow {
        let run = &mut *self.job.run();
        let (true, Some(rollback)) = (run.is_releasing, &mut run.rollback) else {
            return Continue(());
        };

        let is_new = |slot: &&mut Slot| {
            slot.role == Role::Handler && !slot.is_overtaken && !matches!(slot.request, Request::RolledBack)
        };
        let mut calls: Vec<_> = run.slots.values_mut().filter(is_new).collect();

        // The order of the calls themselves differs between runs, because `select!` polls its branches in a random order.
        calls.sort_by(|a, b| a.name.cmp(&b.name));
        for slot in calls {
            let message = format!("{} has overtaken this call", rollback.name);
            let error = JobError::permanent("rolled_back", message).in_step(&slot.name);
            slot.stage = Stage::Known((0, rollback.overtaken), KnownPart::Ready(Err(error)));
            slot.is_overtaken = true;
            rollback.overtaken += 1;
        }

        if rollback.overtaken <= OTHER_PARTS_MAX as usize || run.ended.is_some() {
            return Continue(());
        }
        let message = format!(
            "{} has overtaken more than {OTHER_PARTS_MAX} calls; a branch that catches `rolled_back` must end",
            rollback.name
        );
        run.mistake(JobError::permanent("too_many_parts", message));
        Break(Next::Decide)
    }

    /// Lets a rollback return, once its undos have run and the handler has no more calls to make in other branches.
    pub(super) async fn finish_rollback(&mut self) -> Flow {
        let job = self.job;
        if !job
            .run()
            .rollback
            .as_ref()
            .is_some_and(|rollback| rollback.has_run_undos)
        {
            return Continue(());
        }
        self.await_rest(self.extended(BUSY_TIMEOUT)).await?;

        let mut run = job.run();
        if let Some(rollback) = run.rollback.take() {
            let returned = Stage::Known((0, usize::MAX), KnownPart::Ready(Ok(Vec::new())));
            run.set_stage(rollback.call, returned);
        }
        run.is_undoing = false;
        run.is_releasing = false;
        run.open_rollbacks -= 1;
        self.progressed()
    }

    /// Ends a cancelled job in which no step or wait can move any more.
    pub(super) async fn finish_cancel(&mut self) -> Flow {
        let job = self.job;
        let is_behind = job.run().undos.missing().is_some() || job.claim.cleanup;
        let is_at_rest = self
            .await_rest(if is_behind { CATCH_UP_TIMEOUT } else { BUSY_TIMEOUT })
            .await?;
        if !is_at_rest && !job.run().is_waiting() && (is_behind || job.run().has_transaction) {
            // The handler is in I/O on the way to its undos, or is committing its success.
            return Break(Next::Idle(Some(Instant::now() + POLL_INTERVAL)));
        }

        let may_succeed = job.draft().completion.jobs.is_empty() && job.check_path().is_ok();
        let mut run = job.run();
        let has_begun_undos = run.history.step(&format!("{ROLLBACK}:cancel")).is_some();
        if matches!(run.ended, Some(Ok(()))) && run.slots.is_empty() && may_succeed && !has_begun_undos {
            return Break(Next::End);
        }

        if let Some(name) = run.path.unvisited_step().filter(|_| job.claim.cleanup) {
            let error = diverged(&format!(
                "the cancelled job has not reached {name}, whose undo may be due"
            ));
            run.stop(Stop::Error(error));
        } else if run.undos.missing().is_some() || run.undos.next_due(&run.history).is_some() {
            run.is_undoing = true;
            run.new_branches.push(Branch::Cancel);
        } else {
            run.stop(Stop::Error(JobError::cancelled()));
        }
        Break(Next::Decide)
    }
}
