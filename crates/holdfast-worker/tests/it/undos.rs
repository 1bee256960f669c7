//! Undos, rollbacks and cancels, checked with the test kit. The kit runs each step and each undo twice.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_worker::testing::{State, WorkflowRun, WorkflowTest};
use holdfast_worker::{Handler, Job, JobError, NewJob, Steps};
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};
use tokio::{join, select};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// Runs a step with an undo. The undo of `closed` fails.
async fn book(job: &Job<String>, name: &str) -> Result<String, JobError> {
    let undo = async |_: &str, booking: Option<String>| match booking.as_deref() {
        Some("closed") => Err(JobError::permanent("closed", "the account is closed")),
        Some(_) | None => Ok(()),
    };
    let booking = name.to_owned();
    job.steps()
        .step(name)
        .undo(undo)
        .run(async move |_| Ok(booking.clone()))
        .await
}

/// The payload is the name of the second step.
async fn saga(job: Job<String>, _: Steps) -> Result<(), JobError> {
    book(&job, "flight").await?;
    book(&job, &job.payload).await?;
    if job.steps().sleep("cool-off", HOUR).await.is_err() {
        job.steps().run("swallow", async |_| Ok(())).await?;
    }
    Ok(())
}

async fn cancel(handler: Handler, payload: &str) -> WorkflowRun {
    let test = WorkflowTest::new().handle("saga", handler).cancel_at("cool-off");
    test.run_twice("saga", payload).await
}

#[tokio::test(start_paused = true)]
async fn a_cancel_runs_the_undos_in_reverse_order_and_nothing_else() {
    let run = cancel(Handler::workflow(saga), "hotel").await;
    assert_eq!(run.state, State::Cancelled);
    assert_eq!(run.crashed, ["flight", "hotel", "undo:hotel", "undo:flight"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_undo_quarantines_the_job_before_the_next() {
    let run = cancel(Handler::workflow(saga), "closed").await;
    assert_eq!(run.code.as_deref(), Some("undo_failed"));
    assert_eq!(run.crashed, ["flight", "closed"]);
}

#[tokio::test(start_paused = true)]
async fn a_dropped_step_goes_on_and_is_undone_although_a_replay_drops_its_branch_earlier() {
    let undone = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&undone);
    let order = Handler::workflow(async move |job: Job<String>, _| {
        let steps = job.steps();
        let seen = Arc::clone(&seen);
        let refund = async move |_: &str, payment: Option<u32>| {
            seen.lock().unwrap().push(payment);
            Ok(())
        };
        let charge = async {
            pause(SECOND).await;
            let slowly = async |_: &str| {
                pause(60 * SECOND).await;
                Ok(7)
            };
            steps.step("charge").undo(refund).run(slowly).await
        };

        select! {
            charged = charge => drop(charged?),
            rested = steps.sleep("deadline", 5 * SECOND) => rested?,
        }
        steps.sleep("cool-off", HOUR).await
    });

    assert_eq!(cancel(order, "").await.state, State::Cancelled);
    assert_eq!(*undone.lock().unwrap(), [Some(7); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_rollback_overtakes_other_calls_and_undoes_a_quarantined_child_first() {
    // The child would succeed when it runs again for its undo.
    let has_failed = AtomicBool::new(false);
    let ship = Handler::workflow(async move |job: Job<String>, _| {
        book(&job, "van").await?;
        if has_failed.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        Err(JobError::permanent("no_driver", ""))
    });
    let order = Handler::workflow(async |job: Job<String>, _| {
        let steps = job.steps();
        book(&job, "charge").await?;
        let shipping = async {
            match steps
                .gather::<()>("ship", [NewJob::new("ship", &"")?], None)
                .await
            {
                Ok(_) => Ok(()),
                Err(_) => steps.rollback().await,
            }
        };

        let (rested, shipped) = join!(steps.sleep("deadline", HOUR), shipping);
        shipped?;
        Ok(rested.unwrap_err().code().map(str::to_owned))
    });

    let run = WorkflowTest::new()
        .handle("order", order)
        .handle("ship", ship)
        .run_twice("order", "")
        .await;
    assert_eq!(run.completion.output, json!("rolled_back"));
    assert_eq!(run.crashed, ["charge", "undo:charge"]);

    let child = run.parts.iter().find(|part| part.name == "ship.0").unwrap();
    assert_eq!(child.state, "cancelled");
}

#[tokio::test(start_paused = true)]
async fn the_same_overtaken_call_wins_a_select_in_every_run() {
    let order = Handler::workflow(async |job: Job<()>, _| {
        let steps = job.steps();
        let race = async {
            select! {
                _ = steps.sleep("b", HOUR) => "b",
                _ = steps.sleep("a", HOUR) => "a",
            }
        };
        let (rolled_back, winner) = join!(steps.rollback(), race);
        rolled_back?;

        for round in 0..20 {
            steps.sleep(&format!("{winner}-{round}"), HOUR).await?;
        }
        Ok(winner)
    });

    let run = WorkflowTest::new()
        .handle("order", order)
        .run_twice("order", ())
        .await;
    assert_eq!(run.completion.output, "a");
}

#[tokio::test(start_paused = true)]
async fn a_branch_that_calls_for_ever_after_a_rollback_quarantines_the_job() {
    let order = Handler::workflow(async |job: Job<()>, _| {
        let steps = job.steps();
        let stubborn = async {
            for round in 0..u64::MAX {
                drop(steps.sleep(&format!("nap-{round}"), HOUR).await);
            }
        };
        join!(stubborn, steps.rollback()).1
    });

    let run = WorkflowTest::new()
        .handle("order", order)
        .run_twice("order", ())
        .await;
    assert_eq!(run.code.as_deref(), Some("too_many_parts"));
}

#[tokio::test(start_paused = true)]
async fn a_cancel_frees_the_permit_of_a_handler_that_ignores_errors_for_an_undo() {
    let order = Handler::workflow(async |job: Job<String>, _| {
        let steps = job.steps();
        let limiter = Arc::new(Semaphore::new(1));
        let _permit = Arc::clone(&limiter).acquire_owned().await?;

        let refund = async move |_: &str, _: Option<()>| Ok(limiter.acquire().await.map(drop)?);
        steps.step("charge").undo(refund).run(async |_| Ok(())).await?;
        while steps.sleep("cool-off", HOUR).await.is_err() {}
        Ok(())
    });

    let run = cancel(order, "").await;
    assert_eq!(run.state, State::Cancelled);
    assert_eq!(run.crashed, ["charge", "undo:charge"]);
}

async fn pause(time: Duration) {
    sleep_until(Instant::now() + time).await;
}

#[tokio::test(start_paused = true)]
async fn a_gather_that_loses_a_select_cancels_its_children() {
    let order = Handler::workflow(async |job: Job<()>, _| {
        let steps = job.steps();
        select! {
            shipped = steps.gather::<()>("ship", [NewJob::new("ship", &())?], None) => drop(shipped?),
            aborted = steps.signal::<()>("abort", HOUR) => aborted?,
        }
        steps.sleep("rest", HOUR).await
    });

    let test = WorkflowTest::new().handle("order", order).signal("abort", ());
    let run = test.run_twice("order", ()).await;
    assert_eq!(run.state, State::Succeeded);

    let child = run.parts.iter().find(|part| part.name == "ship.0").unwrap();
    assert_eq!(child.state, "cancelled");
}
