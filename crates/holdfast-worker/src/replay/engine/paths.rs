//! The engine's checks that a run keeps to the recorded path. A run that does not is stopped before its next effect.

use std::ops::ControlFlow::{Break, Continue};

use job_core::limits::CLAIMED_WAITS_MAX;

use super::{Engine, Flow, Next};
use crate::replay::gather::PendingGather;
use crate::replay::history::Order;
use crate::replay::path::diverged;
use crate::replay::run::CallId;
use crate::replay::slot::Stage;
use crate::replay::thresholds::{BUSY_TIMEOUT, CATCH_UP_TIMEOUT};

impl Engine<'_> {
    /// Delays the outcome at `order` while the handler, busy with ordinary I/O, may still make a call that comes earlier
    /// in the recorded order. A deploy may have removed that call, so the handler gets its time only once.
    pub(super) async fn hold_back(&mut self, (sequence, _): Order) -> Flow {
        if self.job.run().path.has_unvisited_in(self.held_until..sequence)
            && !self.await_rest(BUSY_TIMEOUT).await?
        {
            self.held_until = sequence;
        }
        Continue(())
    }

    /// Compares the new calls with the recorded path, and continues if all calls may begin.
    pub(super) async fn check_path(&mut self) -> Flow {
        let job = self.job;
        let Some(seen) = job.run().oldest_seen() else {
            return Continue(());
        };

        // A branch in I/O may be on its way to a recorded outcome that wins a race against these calls, or to a pending
        // wait that would lose its deadline if the waits were sent without it. A claim names only the first waits.
        let is_behind = job.run().path.unvisited_after(seen).is_some();
        if is_behind && !self.is_overdue {
            self.is_overdue = !self.await_rest(self.extended(CATCH_UP_TIMEOUT)).await?;
        } else if self.announced.is_empty()
            && job.claim.wait_names.len() >= CLAIMED_WAITS_MAX
            && !self.is_overdue
        {
            self.is_overdue = !self.await_rest(BUSY_TIMEOUT).await?;
        }

        let new = job
            .run()
            .select(|slot| slot.needs_path_check && slot.is_pending());
        for id in new {
            self.check_call(id).await?;
        }

        // Waits that are already pending are no new work, but the job must not be suspended on them either.
        let mut run = job.run();
        if let Err(error) = run.path.check_rollbacks()
            && !run
                .select(|slot| slot.is_ordered() && !matches!(slot.stage, Stage::Waiting))
                .is_empty()
        {
            run.mistake(error);
            return Break(Next::Decide);
        }
        Continue(())
    }

    async fn check_call(&self, id: CallId) -> Flow {
        let job = self.job;
        let (name, recorded, race) = {
            let run = &mut *job.run();
            let Some(slot) = run.slots.get_mut(&id) else {
                return Break(Next::Decide);
            };
            slot.needs_path_check = false;
            (
                slot.name.clone(),
                run.path.unvisited_after(slot.seen).map(str::to_owned),
                run.path.race.take(),
            )
        };

        if job.claim.accepts_divergence || job.claim.unfinished_step(&name).is_some() {
            return Continue(());
        }
        let cause = match (race, recorded, PendingGather::new(job, id)) {
            (Some(branches), ..) => format!(
                "{name} follows a race of I/O outside steps, after {branches}; move that I/O into steps"
            ),
            (None, None, _) => return Continue(()),
            // A history may hold no outcome for a gather, and then only its children show that the call is not new.
            (None, Some(_), Some(gather)) if gather.has_earlier_children().await => return Continue(()),
            (None, Some(recorded), _) => format!("{name} is new, and comes in front of {recorded}"),
        };

        job.run().fail(id, &name, diverged(&cause));
        Break(Next::Decide)
    }
}
