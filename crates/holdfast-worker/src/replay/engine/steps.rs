//! The engine's side of a step: deciding when an attempt begins, and announcing the running steps to the server.

use std::ops::ControlFlow::{Break, Continue};

use super::{Engine, Flow, Next};
use crate::client::part::NewStep;
use crate::replay::handler_task::Poller;
use crate::replay::lease::refused;
use crate::replay::lease::running_steps::RunningStep;
use crate::replay::run::{CallId, Stop};
use crate::replay::slot::{Attention, Role, Slot, Stage};
use crate::replay::step_state::StepState;
use crate::replay::thresholds::BUSY_TIMEOUT;

impl Engine<'_> {
    /// Lets each new step, and each step whose backoff is over, start running its code.
    pub(super) async fn begin_steps(&mut self) -> Flow {
        let job = self.job;
        let ready = self.ready_steps().await?;
        if ready.is_empty() {
            return Continue(());
        }
        self.return_job_if_stopping()?;
        self.announce_steps(&ready).await?;

        for (_, slot) in job.run().slots.iter_mut().filter(|(id, _)| ready.contains(id)) {
            if let Some(step) = slot.step_mut() {
                step.start_timeout();
            }
            slot.stage = Stage::Admitted;
            slot.wake();
        }
        self.publish_running_steps();
        self.task.blocked().await;

        // Withdraw the permission to start from steps that were not polled. Otherwise such a step could start later,
        // ahead of an outcome that is due first.
        for slot in job.run().slots.values_mut() {
            if matches!(slot.stage, Stage::Admitted) && slot.poller != Poller::Spawned {
                slot.stage = Stage::New;
                slot.attention = Attention::Ignored;
            }
        }
        self.progressed()
    }

    /// Returns the steps that may begin an attempt in this run.
    async fn ready_steps(&self) -> Flow<Vec<CallId>> {
        let job = self.job;
        let select = |is_chosen: fn(&StepState, Role) -> bool| {
            job.run().select(|slot| {
                let is_ready = matches!(slot.stage, Stage::New | Stage::Due) && !slot.needs_path_check;
                is_ready && slot.step().is_some_and(|step| is_chosen(step, slot.role))
            })
        };

        if let Some(id) = select(|step, role| step.earlier.interrupted && role == Role::MarkedStep).pop() {
            let mut run = job.run();
            let step = NewStep::interrupted(&run.slots[&id].name);
            run.submit(id, step);
            return Break(Next::Decide);
        }

        let ready = select(|step, _| !step.needs_new_run);
        if select(|step, _| step.needs_new_run).is_empty() || job.run().any(Slot::is_running) {
            return Continue(ready);
        }

        // Start the new run before further steps begin, or a branch with many steps would keep postponing the retry.
        if ready.is_empty() {
            self.await_rest(BUSY_TIMEOUT).await?;
        }
        job.run().run_again();
        Break(Next::Decide)
    }

    /// Sends the names of the steps that are about to begin, if a crash could quarantine the job or a step has its own
    /// timeout. Otherwise the periodic heartbeats are soon enough.
    async fn announce_steps(&self, ready: &[CallId]) -> Flow {
        let job = self.job;
        let is_at_risk = job.claim.attempt > 1 || job.is_last_attempt();
        let mut has_news = false;
        for id in ready {
            if let Some(step) = job.run().step_mut(*id)
                && !step.is_announced
                && (is_at_risk || step.options.timeout.is_some())
            {
                step.is_announced = true;
                step.start_timeout();
                has_news = true;
            }
        }

        if !has_news {
            return Continue(());
        }
        self.send_running_steps().await;
        Break(Next::Decide)
    }

    pub(super) async fn send_running_steps(&self) {
        let lease = &self.job.lease;
        self.publish_running_steps();
        if let Err(error) = lease.call(&lease.heartbeat(None, None)).await {
            self.job.run().stop(Stop::Error(refused(error)));
        }
    }

    /// Updates the list of steps that heartbeats announce.
    pub(super) fn publish_running_steps(&self) {
        // The report of a timeout names the steps that were running.
        if self.job.lease.has_ended() {
            return;
        }

        let run = self.job.run();
        let running = |slot: &Slot| {
            let step = slot.step()?;
            let is_listed =
                slot.is_running() || step.is_announced && slot.is_pending() && run.may_proceed(slot);
            is_listed.then(|| RunningStep {
                name: slot.name.clone(),
                deadline: step.deadline,
                has_returned: false,
            })
        };
        self.job
            .lease
            .steps
            .replace(run.slots.values().filter_map(running).collect());
    }
}
