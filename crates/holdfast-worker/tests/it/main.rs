//! The order of steps, checked with the test kit. Tests against a real server are in `tests/compat`.

mod inbox;
mod ordinary_code;
mod step_retries;
mod tenants;
mod undos;
mod workflow_guide;
mod workflows;

use std::cell::{Cell, RefCell};

use holdfast_worker::testing::{State, kill_at_every_step, kill_at_every_step_with_completions};
use holdfast_worker::{Boundary, HttpLedger, Job, JobError, NewJob, Saved, Steps};

/// Storage that remembers every publication.
#[derive(Default)]
struct Store(RefCell<Vec<String>>);

impl Store {
    fn times_published(&self, name: &str) -> usize {
        self.0.borrow().iter().filter(|key| key.contains(name)).count()
    }
}

/// Names its result differently in each attempt, as a timestamp would.
async fn export(store: &Store, job: &Job<String>, cx: &Steps) -> Result<(), JobError> {
    cx.effect(format!("{}-{}", job.id(), job.attempt()))
        .probe(async |key| {
            assert!(job.reserved().is_some());
            Ok((store.times_published(key) > 0).then(|| Saved::of(&job.payload)))
        })
        .run(async |_| Ok(Saved::of(&job.payload)))
        .publish(async |_, key| {
            store.0.borrow_mut().push(key.to_owned());
            Ok(())
        })
        .await
}

#[tokio::test]
async fn an_export_is_published_once() {
    let store = Store::default();
    for run in kill_at_every_step("sales", async |job, cx| export(&store, &job, &cx).await).await {
        assert!(run.was_killed);
        assert_eq!(run.state, State::Succeeded);
        assert_eq!(store.times_published(&run.id), 1, "{run:?}");
        assert_eq!(run.result.unwrap().saved, Some(Saved::of("sales")));
    }
}

#[tokio::test]
async fn no_crash_loses_the_output_or_the_follow_ups_of_an_effect() {
    let store = Store::default();
    let handler = async |job: Job<String>, cx: Steps| {
        export(&store, &job, &cx).await?;
        job.follow_up("mail", NewJob::new("notify", &job.id())?)?;
        job.set_output(&"done")
    };
    for (run, completion) in kill_at_every_step_with_completions(HttpLedger, "sales", handler).await {
        assert!(run.was_killed);
        assert_eq!(store.times_published(&run.id), 1, "{run:?}");
        assert_eq!(
            (completion.output.as_str(), completion.jobs.len()),
            (Some("done"), 1)
        );
    }
}

#[tokio::test]
async fn the_kit_exposes_an_unprotected_effect() {
    let store = Store::default();
    let handler = async |_: Job<()>, cx: Steps| {
        store.0.borrow_mut().push(cx.key());
        Ok(())
    };
    for run in kill_at_every_step((), handler).await {
        let expected = if run.boundary == Boundary::Saved { 2 } else { 1 };
        assert_eq!(store.times_published(&format!("test/{}", run.id)), expected);
    }
}

#[tokio::test]
async fn a_retry_continues_from_the_checkpoint() {
    let starts = Cell::new(0);
    let handler = async |job: Job<()>, cx: Steps| {
        if job.checkpoint() == Some("half") {
            return Ok(());
        }
        starts.set(starts.get() + 1);
        cx.checkpoint("half").await?;
        Err("timeout".into())
    };
    let runs = kill_at_every_step((), handler).await;
    assert!(runs.iter().all(|run| run.state == State::Succeeded));
    assert_eq!(starts.get(), 9);
}

#[tokio::test]
async fn mistakes_are_quarantined_with_their_code() {
    let store = Store::default();
    let handler = async |job: Job<String>, cx: Steps| {
        cx.checkpoint(&job.payload).await?;
        export(&store, &job, &cx).await?;
        export(&store, &job, &cx).await
    };
    for (payload, code) in [
        (None, "invalid_payload"),
        (Some("x".repeat(1_025)), "checkpoint_too_large"),
        (Some("sales".to_owned()), "second_effect"),
    ] {
        for run in kill_at_every_step(payload, &handler).await {
            assert_eq!((run.state, run.code.as_deref()), (State::Quarantined, Some(code)));
        }
    }
}

#[tokio::test]
async fn the_kit_ends_a_job_that_a_server_would_keep_waiting() {
    let handler = async |_: Job<(u8,)>, _: Steps| Err(JobError::snooze(std::time::Duration::ZERO));
    for (payload, code) in [(vec![1], "max_attempts"), (vec![1, 2], "unsupported")] {
        for run in kill_at_every_step(payload, handler).await {
            assert_eq!((run.state, run.code.as_deref()), (State::Quarantined, Some(code)));
        }
    }
}
