//! The futures that the engine polls beside the handler, so that they go on when the handler drops a call or returns:
//! steps with an undo, rollbacks, and the undos of a cancel.

use std::convert::Infallible;
use std::future::poll_fn;
use std::mem;
use std::pin::Pin;
use std::task::Poll;

use crate::client::part::{ROLLBACK, UNDO, Wait, WaitKind};
use crate::replay::job::Claimed;
use crate::replay::pending_call::PendingCall;
use crate::replay::run::{ActiveRollback, Branch, CallId, Stop};
use crate::replay::slot::{Request, Role};
use crate::replay::step_state::StepOptions;
use crate::values::error::JobError;

/// Starts and polls the run's branches. A branch fails only when the run is over, so its error is not needed.
pub(super) async fn serve(job: &Claimed) -> Infallible {
    let mut branches: Vec<Pin<Box<_>>> = Vec::new();
    poll_fn(|context| {
        let new = mem::take(&mut job.run().new_branches);
        branches.extend(new.into_iter().map(|branch| Box::pin(run(job, branch))));
        branches.retain_mut(|branch| branch.as_mut().poll(context).is_pending());
        Poll::Pending
    })
    .await
}

async fn run(job: &Claimed, branch: Branch) -> Result<(), JobError> {
    match branch {
        Branch::Step(id, code) => PendingCall { job, id }
            .run(async |key| code(key.to_owned()).await)
            .await
            .map(drop),
        Branch::Rollback { record, call } => roll_back(PendingCall { job, id: record }, call).await,
        Branch::Cancel => {
            await_children(job).await?;
            record(job, &format!("{ROLLBACK}:cancel")).await?;
            run_undos(job).await?;
            job.run().stop(Stop::Error(JobError::cancelled()));
            Ok(())
        }
    }
}

/// Records a rollback, and runs the undos at the record's turn. The engine then ends the handler's calls, and `call` last.
async fn roll_back(step: PendingCall<'_>, call: CallId) -> Result<(), JobError> {
    let job = step.job;
    let name = step.run(async |_| Ok(())).await?.remove(0).name;
    let done = format!("{name}:done");
    job.run().is_undoing = true;
    job.run().rollback = Some(ActiveRollback {
        name,
        call,
        has_run_undos: false,
        overtaken: 0,
    });

    if job.run().history.step(&done).is_none() {
        await_children(job).await?;
        run_undos(job).await?;
        record(job, &done).await?;
    }

    let mut run = job.run();
    if let Some(rollback) = &mut run.rollback {
        rollback.has_run_undos = true;
    }
    run.is_releasing = true;
    run.change();
    Ok(())
}

/// Waits until the steps that have begun and the cancelled children have ended.
async fn await_children(job: &Claimed) -> Result<(), JobError> {
    let wait = Wait::untimed(ROLLBACK, WaitKind::CancelledChildren);
    let id = job.run().add(ROLLBACK, Request::Wait(wait), Role::Undo);
    PendingCall { job, id }.outcome().await.map(drop)
}

async fn run_undos(job: &Claimed) -> Result<(), JobError> {
    let next = || {
        let run = job.run();
        let step = run.undos.next_due(&run.history)?;
        Some((run.undos.declared[&step.name].clone(), step))
    };

    while let Some(((options, undo), step)) = next() {
        let call = add_step(job, &format!("{UNDO}{}", step.name), options);
        call.run(async |key| undo(key.to_owned(), step.clone()).await)
            .await?;
    }
    Ok(())
}

async fn record(job: &Claimed, name: &str) -> Result<(), JobError> {
    add_step(job, name, StepOptions::default())
        .run(async |_| Ok(()))
        .await
        .map(drop)
}

fn add_step<'a>(job: &'a Claimed, name: &str, options: StepOptions) -> PendingCall<'a> {
    let request = Request::Step(job.step_state(name, options));
    let id = job.run().add(name, request, Role::Undo);
    PendingCall { job, id }
}
