//! Steps, children and waits, and mistakes with them, checked with the test kit.

use std::collections::BTreeSet;
use std::future::pending;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_worker::testing::{State, WorkflowRun, WorkflowTest, kill_at_every_step};
use holdfast_worker::{Child, Handler, Job, JobError, NewJob, Steps};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};
use tokio::{join, select, try_join};

const HOUR: Duration = Duration::from_secs(3_600);

/// Runs a workflow whose children of the kind `double` fail for a zero.
async fn run<O: Serialize + 'static>(
    handler: impl AsyncFn(Job<()>, Steps) -> Result<O, JobError> + Send + Sync + 'static,
) -> WorkflowRun {
    let double = Handler::with_output(async |job: Job<u32>, _| match job.payload {
        0 => Err(JobError::permanent("zero", "nothing to double")),
        number => Ok(2 * number),
    });
    let test = WorkflowTest::new().handle("flow", Handler::workflow(handler));
    let test = test.handle("double", double).signal("approved", true);
    test.run_twice("flow", ()).await
}

fn doubles(numbers: impl IntoIterator<Item = u32>) -> Vec<NewJob> {
    let job = |number| NewJob::new("double", &number).expect("a number is JSON");
    numbers.into_iter().map(job).collect()
}

#[tokio::test]
async fn each_step_runs_twice_with_one_key_and_keeps_its_first_record() {
    let keys = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&keys);
    let run = run(async move |job, _| {
        let steps = job.steps();
        let note = async |key: &str| {
            let mut seen = seen.lock().unwrap();
            seen.push(key.to_owned());
            Ok(seen.len())
        };
        let first = steps.run("first", note).await?;
        let doubled: Vec<u32> = steps.gather("double", doubles(1..=12), None).await?;
        let approved: bool = steps.signal("approved", HOUR).await?;
        let paid = steps.signal_or("paid", 2 * HOUR, "never".to_owned()).await?;
        steps.sleep("rest", HOUR).await?;
        Ok((first, doubled, approved, paid, steps.run("last", note).await?))
    })
    .await;
    let doubled: Vec<_> = (1..=12).map(|number| 2 * number).collect();
    assert_eq!(run.completion.output, json!([2, doubled, true, "never", 4]));
    assert_eq!(
        (run.crashed.join(" "), run.waited),
        ("first last".to_owned(), 3 * HOUR)
    );
    let keys = keys.lock().unwrap();
    assert!(
        keys[0] == keys[1] && keys[1] != keys[2] && keys[2] == keys[3],
        "{keys:?}"
    );
}

#[tokio::test]
async fn failed_children_fail_a_gather_or_keep_their_places() {
    let strict = run(async |job, _| job.steps().gather::<u32>("all", doubles([1, 0]), None).await).await;
    assert_eq!(strict.code.as_deref(), Some("child_failed"));

    let lenient = run(async |job, _| {
        let steps = job.steps();
        let places = steps
            .gather_allowing_failures::<u32>("all", doubles([1, 0, 3]), None)
            .await?;
        steps.sleep("rest", HOUR).await?;
        let place = |place: Result<_, holdfast_worker::ChildError>| place.map_err(|error| error.to_string());
        Ok(places.into_iter().map(place).collect::<Vec<_>>())
    })
    .await;
    let failure = json!({ "Err": "the child all.1 failed: zero" });
    assert_eq!(
        lenient.completion.output,
        json!([{ "Ok": 2 }, failure, { "Ok": 6 }])
    );
}

#[tokio::test]
async fn a_gather_notices_that_its_list_has_changed() {
    let next = AtomicU32::new(1);
    let run = run(async move |job, _| {
        let children = doubles([next.fetch_add(1, Ordering::Relaxed)]);
        job.steps().gather::<u32>("all", children, None).await
    });
    assert_eq!(run.await.code.as_deref(), Some("job_conflict"));
}

#[tokio::test]
async fn a_gather_notices_that_its_list_has_become_shorter() {
    for later in [1, 0] {
        let count = AtomicU32::new(3);
        let run = run(async move |job, _| {
            let children = doubles((0..count.swap(later, Ordering::Relaxed)).map(|number| number + 1));
            job.steps().gather::<u32>("all", children, None).await
        });
        assert_eq!(run.await.code.as_deref(), Some("job_conflict"), "{later}");
    }
}

async fn make_mistake(job: &Job<()>, mistake: &str) -> Result<(), JobError> {
    let steps = job.steps();
    let gather = async |name: &str, last: Vec<NewJob>| {
        let children = doubles(1..=100).into_iter().chain(last);
        let children = children.map(|child| Child::in_queue("other", child));
        steps.gather::<Value>(name, children, None).await.map(drop)
    };
    let child = NewJob::new("double", &1)?;
    match mistake {
        "name" => {
            steps
                .run("a b", async |_| panic!("the name is checked first"))
                .await
        }
        "long name" => gather(&"a".repeat(125), vec![child]).await,
        "twice" => gather("a", Vec::new()).await.and(steps.sleep("a", HOUR).await),
        "nested" => steps.run("a", async |_| steps.sleep("b", HOUR).await).await,
        "follow-up" => steps.run("a", async |_| job.follow_up("test", child)).await,
        "large" => steps
            .run("a", async |_| Ok("x".repeat((1 << 20) - 1)))
            .await
            .map(drop),
        "nan" => steps.run("a", async |_| Ok(f64::NAN)).await.map(drop),
        "many" => gather("a", doubles(0..9_901)).await,
        "clone" => gather("a", vec![child; 2]).await,
        "unique" => gather("a", vec![child.unique_key("k")]).await,
        "forever" => steps.sleep("a", Duration::MAX).await,
        "type" => steps.signal("approved", None).await,
        _ => steps.signal("missing", HOUR).await,
    }
}

#[tokio::test]
async fn a_mistake_is_quarantined_and_leaves_no_part() {
    for (mistake, code, parts) in [
        ("name", "invalid", 0),
        ("long name", "invalid", 0),
        ("twice", "duplicate_step", 101),
        ("nested", "nested_step", 0),
        ("follow-up", "nested_step", 0),
        ("large", "too_large", 0),
        ("nan", "invalid_output", 0),
        ("many", "too_many_parts", 0),
        ("clone", "job_conflict", 0),
        ("unique", "invalid", 0),
        ("forever", "invalid", 0),
        ("type", "invalid_output", 1),
        ("late", "wait_timed_out", 1),
    ] {
        let run = run(async move |job, _| make_mistake(&job, mistake).await).await;
        assert_eq!(
            (run.code.as_deref(), run.parts.len()),
            (Some(code), parts),
            "{mistake}"
        );
    }
}

#[tokio::test]
async fn a_swallowed_suspension_ends_no_job() {
    for ending in [Ok(()), Err("wrong")] {
        let run = run(async move |job, cx| {
            let Err(error) = job.steps().sleep("rest", HOUR).await else {
                return Ok("rested");
            };
            let step = job
                .steps()
                .run::<()>("a", async |_| panic!("the job waits"))
                .await;
            let errors = [error, step.unwrap_err(), cx.checkpoint("b").await.unwrap_err()];
            assert!(
                errors
                    .iter()
                    .all(|error| error.is_suspended() && error.code().is_none())
            );
            ending.map_err(|code| JobError::permanent(code, ""))?;
            Ok("swallowed")
        });
        assert_eq!(run.await.completion.output, "rested");
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_lets_running_steps_finish() {
    let finished = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&finished);
    let run = run(async move |job, _| {
        let steps = job.steps();
        let slow = async |_: &str| {
            sleep_until(Instant::now() + Duration::from_secs(60)).await;
            count.fetch_add(1, Ordering::Relaxed);
            Ok(())
        };
        let rest = async {
            let rested = steps.sleep("rest", HOUR).await;
            assert!(
                count.load(Ordering::Relaxed) >= 6,
                "the wait began before the steps had ended"
            );
            rested
        };
        let a = steps.run("a", slow);
        let b = steps.run("b", slow);
        let c = steps.run("c", slow);
        try_join!(rest, a, b, c, steps.signal::<bool>("approved", None)).map(|all| all.4)
    })
    .await;
    assert_eq!(run.completion.output, true);
    // The sleep's clock ran during both runs of the steps.
    assert_eq!(run.waited, HOUR - Duration::from_secs(120));
    assert_eq!(run.crashed.into_iter().collect::<BTreeSet<_>>().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_step_that_is_no_longer_polled_holds_up_no_wait() {
    let run = run(async |job, _| {
        let steps = job.steps();
        let mut left_behind = pin!(steps.run::<()>("stuck", async |_| pending().await));
        select! {
            biased;
            _ = &mut left_behind => {}
            () = yield_now() => {}
        }
        let (first, second) = join!(steps.sleep("a", HOUR), steps.sleep("b", HOUR));
        first.and(second)
    });
    let run = tokio::time::timeout(HOUR, run).await.unwrap();
    assert_eq!((run.state, run.waited), (State::Succeeded, HOUR));
}

#[tokio::test]
async fn a_step_makes_a_task_unsupported_whatever_it_catches() {
    let handler = async |job: Job<()>, _: Steps| {
        let step = job
            .steps()
            .run::<()>("count", async |_| panic!("a task has no steps"));
        step.await.or(Ok(()))
    };
    for run in kill_at_every_step((), handler).await {
        assert_eq!(run.code.as_deref(), Some("unsupported"));
    }
}

#[tokio::test]
async fn nothing_runs_after_a_continuation() {
    let run = run(async |job, _| {
        let steps = job.steps();
        let renew = async {
            job.continue_with(&7).await;
        };
        let pay = steps.run::<()>("pay", async |_| panic!("the job has continued"));
        join!(renew, pay).1
    })
    .await;

    assert_eq!(run.state, State::Succeeded);
    assert_eq!(run.completion.jobs[0]["body"], "7");
}
