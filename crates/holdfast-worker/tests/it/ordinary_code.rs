//! Ordinary Rust in a workflow: `match`, `select!`, `try_join!`, `timeout` and spawned tasks. The kit runs each step twice.

use std::future::pending;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_worker::testing::{State, WorkflowRun, WorkflowTest};
use holdfast_worker::{Handler, Job, JobError, NewJob};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::time::{Instant, sleep_until, timeout};
use tokio::{join, select, try_join};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// What the code of steps has done, in order.
#[derive(Clone, Default)]
struct Effects(Arc<Mutex<Vec<String>>>);

impl Effects {
    /// Returns how often this has happened, with this time.
    fn add(&self, effect: &str) -> usize {
        let mut effects = self.0.lock().expect("no step panics");
        effects.push(effect.to_owned());
        effects.iter().filter(|known| *known == effect).count()
    }

    fn list(&self) -> String {
        self.0.lock().expect("no step panics").join(" ")
    }

    /// Runs a step that has its effect after some seconds, and returns its name.
    async fn step(&self, job: &Job<()>, name: &str, seconds: u32) -> Result<String, JobError> {
        let code = async |_: &str| {
            pause(seconds * SECOND).await;
            self.add(name);
            Ok(name.to_owned())
        };
        job.steps().run(name, code).await
    }
}

async fn pause(time: Duration) {
    sleep_until(Instant::now() + time).await;
}

async fn run<O: Serialize + 'static>(
    handler: impl AsyncFn(Job<()>, Effects) -> Result<O, JobError> + Send + Sync + 'static,
) -> (WorkflowRun, String) {
    let effects = Effects::default();
    let own = effects.clone();
    let handler = Handler::workflow(async move |job, _| handler(job, own.clone()).await);
    let key = Handler::with_output(async |_: Job<()>, cx| Ok(cx.key()));
    let test = WorkflowTest::new().handle("flow", handler.max_attempts(3));
    let test = test.handle("key", key).signal("approved", true);
    let run = timeout(HOUR, Box::pin(test.run_twice("flow", ()))).await;
    (run.expect("the workflow hangs"), effects.list())
}

#[tokio::test(start_paused = true)]
async fn a_saga_compensates_only_for_the_last_failure() {
    for (failures, output, expected) in [
        (1, json!("shipped"), "ship ship ship"),
        (
            9,
            json!(["carrier", "is down"]),
            "ship ship ship ship refund refund",
        ),
    ] {
        let (run, effects) = run(async move |job, effects| {
            let ship = async |_: &str| {
                if effects.add("ship") <= failures {
                    return Err(JobError::transient("carrier", "is down"));
                }
                Ok(())
            };
            let Err(error) = job.steps().run("ship", ship).await else {
                return Ok(json!("shipped"));
            };
            effects.step(&job, "refund", 0).await?;
            job.steps().sleep("rest", HOUR).await?;
            Ok(json!([error.code(), error.message()]))
        })
        .await;
        assert_eq!((run.completion.output, &*effects), (output, expected));
    }
}

#[tokio::test(start_paused = true)]
async fn select_takes_the_same_branch_in_every_run() {
    let (run, effects) = run(async |job, effects| {
        let mut slow = pin!(effects.step(&job, "slow", 2));
        let mut fast = pin!(effects.step(&job, "fast", 1));
        let (first, second) = select! {
            first = &mut slow => (first?, fast.await?),
            first = &mut fast => (first?, slow.await?),
        };
        for round in 0..20 {
            effects.add(&format!("{first}<{second}"));
            job.steps().sleep(&format!("rest-{round}"), HOUR).await?;
        }
        Ok(())
    })
    .await;
    assert_eq!(run.state, State::Succeeded);
    assert!(
        effects.contains("fast<slow") != effects.contains("slow<fast"),
        "{effects}"
    );
}

#[tokio::test(start_paused = true)]
async fn try_join_does_not_cut_off_the_neighbour_of_a_step_that_is_retried() {
    let effects = Effects::default();
    let own = effects.clone();
    let flow = async move |job: Job<()>, _| {
        let slow = async |_: &str| {
            own.add("begun");
            pause(5 * SECOND).await;
            Ok(own.add("ended"))
        };
        let flaky = async |_: &str| {
            if own.add("flaky") <= 3 {
                Err("down".into())
            } else {
                Ok(())
            }
        };
        try_join!(job.steps().run("flaky", flaky), job.steps().run("slow", slow))
    };
    let handler = Handler::workflow(flow);
    let run = WorkflowTest::new()
        .handle("flow", handler)
        .run_twice("flow", ())
        .await;
    assert_eq!(run.state, State::Succeeded);
    assert_eq!(
        [effects.add("begun"), effects.add("ended")],
        [3, 3],
        "{}",
        effects.list()
    );
}

#[tokio::test(start_paused = true)]
async fn a_step_that_was_dropped_does_not_run_again() {
    let (run, effects) = run(async |job, effects| {
        let hangs_once = async |_: &str| {
            if effects.add("primary") == 1 {
                pending::<()>().await;
            }
            Ok("primary".to_owned())
        };
        let source = match timeout(5 * SECOND, job.steps().run("primary", hangs_once)).await {
            Ok(source) => source?,
            Err(_) => effects.step(&job, "fallback", 0).await?,
        };
        job.steps().sleep("rest", HOUR).await?;
        Ok(source)
    })
    .await;
    assert_eq!(
        (run.completion.output, &*effects),
        (json!("fallback"), "primary fallback fallback")
    );
}

#[tokio::test(start_paused = true)]
async fn a_signal_that_comes_after_a_timeout_does_not_change_the_path() {
    let (run, _) = run(async |job, _| {
        let steps = job.steps();
        let in_time = timeout(SECOND, steps.signal_of::<bool>("quick", "approved", None))
            .await
            .is_ok();
        Ok((in_time, steps.signal::<bool>("approved", None).await?))
    })
    .await;
    assert_eq!(run.completion.output, json!([false, true]));
}

#[tokio::test(start_paused = true)]
async fn a_timeout_that_fails_the_attempt_lets_the_step_run_again() {
    let (run, _) = run(async |job, effects| {
        let hangs_once = async |_: &str| {
            if effects.add("call") == 1 {
                pending::<()>().await;
            }
            Ok("answered".to_owned())
        };
        timeout(5 * SECOND, job.steps().run("call", hangs_once)).await?
    })
    .await;
    assert_eq!(run.completion.output, "answered");
}

#[tokio::test(start_paused = true)]
async fn a_run_that_takes_another_path_has_diverged() {
    let (returned, _) = run(async |job, effects| {
        if effects.add("run") == 1 {
            job.steps().sleep("rest", HOUR).await?;
        }
        Ok(())
    })
    .await;
    let (awaited, _) = run(async |job, effects| {
        let limit = if effects.add("run") == 1 { SECOND } else { HOUR };
        drop(timeout(limit, job.steps().run::<()>("call", async |_| pending().await)).await);
        job.steps().sleep("rest", HOUR).await
    })
    .await;
    assert_eq!(
        [returned.code.as_deref(), awaited.code.as_deref()],
        [Some("diverged"); 2]
    );
}

#[tokio::test(start_paused = true)]
async fn waits_run_side_by_side() {
    let (run, _) = run(async |job, effects| {
        let steps = job.steps();
        let (a, b, c) = join!(
            steps.sleep("a", 3 * HOUR),
            steps.sleep("b", HOUR),
            steps.sleep("c", 2 * HOUR)
        );
        a.and(b).and(c)?;
        let reminded = steps.signal_of::<bool>("day-1", "paid", HOUR).await?;
        let approved = select! {
            approved = steps.signal_of::<bool>("day-2", "approved", None) => approved?,
            rested = steps.sleep("deadline", HOUR) => rested.map(|()| None)?,
        };
        let winner = select! {
            slow = effects.step(&job, "slow", 60) => slow?,
            rested = steps.sleep("patience", 2 * SECOND) => rested.map(|()| "sleep".to_owned())?,
        };
        Ok((reminded, approved, winner))
    })
    .await;
    assert_eq!(
        (run.completion.output, run.waited),
        (json!([null, true, "sleep"]), 4 * HOUR)
    );
}

#[tokio::test(start_paused = true)]
async fn a_job_is_not_suspended_while_it_is_at_work_outside_its_steps() {
    let (run, _) = run(async |job, effects| {
        let mut loser = pin!(job.steps().signal::<()>("never", None));
        select! {
            signal = &mut loser => signal?,
            step = effects.step(&job, "winner", 0) => drop(step?),
        }
        pause(60 * SECOND).await;
        let branch = async {
            pause(5 * SECOND).await;
            effects.step(&job, "late", 0).await
        };
        select! {
            signal = &mut loser => signal.map(|()| "never".to_owned()),
            late = branch => late,
        }
    })
    .await;
    assert_eq!(
        (run.completion.output, run.waited),
        (json!("late"), Duration::ZERO)
    );
}

#[tokio::test(start_paused = true)]
async fn a_job_that_was_suspended_too_early_runs_again_at_once() {
    let (run, _) = run(async |job, effects| {
        let job = Arc::new(job);
        let own = Arc::clone(&job);
        tokio::spawn(async move { own.steps().signal::<()>("never", None).await });
        pause(4 * SECOND).await;
        effects.step(&job, "late", 0).await
    })
    .await;
    assert_eq!(
        (run.completion.output, run.waited),
        (json!("late"), Duration::ZERO)
    );
}

#[tokio::test(start_paused = true)]
async fn a_wait_leaves_a_handler_that_awaits_the_waiting_branch() {
    for link in ["notify", "channel", "semaphore", "spawned"] {
        let (run, _) = run(async move |job, _| {
            let job = Arc::new(job);
            let done = Arc::new(Notify::new());
            let (sender, mut receiver) = mpsc::channel::<()>(1);
            let limiter = Arc::new(Semaphore::new(1));

            let owned = (
                Arc::clone(&done),
                Arc::clone(&limiter).acquire_owned().await?,
                sender,
            );
            let branch = async move {
                let owned = owned;
                job.steps().sleep("month", 720 * HOUR).await?;
                owned.0.notify_one();
                Ok::<_, JobError>(())
            };
            match link {
                "notify" => join!(branch, done.notified()).0,
                "channel" => join!(branch, receiver.recv()).0,
                "semaphore" => try_join!(branch, async { Ok(limiter.acquire().await?) }).map(drop),
                _ => join!(tokio::spawn(branch), done.notified()).0?,
            }
        })
        .await;
        assert_eq!(run.state, State::Succeeded, "{link}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_suspension_cuts_off_no_timer() {
    let (run, _) = run(async |job, effects| {
        let steps = job.steps();
        let is_late = timeout(60 * SECOND, steps.signal::<()>("never", None))
            .await
            .is_err();
        let ask = async {
            pause(100 * SECOND).await;
            effects.step(&job, "ask", 0).await
        };
        let (_, asked) = join!(steps.sleep("rest", 600 * SECOND), ask);
        Ok((is_late, asked?))
    })
    .await;

    assert_eq!(run.completion.output, json!([true, "ask"]));
    assert!(run.waited < 600 * SECOND, "{:?}", run.waited);
}

#[tokio::test(start_paused = true)]
async fn a_suspension_cuts_off_no_timer_in_a_branch_that_the_handler_awaits() {
    let (run, _) = run(async |job, _| {
        let done = Notify::new();
        let branch = async {
            let paid = timeout(60 * SECOND, job.steps().signal::<()>("paid", None)).await;
            let is_late = paid.map_or(Ok(true), |paid| paid.map(|()| false))?;
            done.notify_one();
            Ok(is_late)
        };
        join!(branch, done.notified()).0
    })
    .await;

    assert_eq!(run.completion.output, true);
}

#[tokio::test(start_paused = true)]
async fn branches_may_do_io_side_by_side_if_none_ends_another() {
    let (run, _) = run(async |job, effects| {
        let branch = async |name: &str, seconds: u32| {
            effects.step(&job, &format!("quote-{name}"), 0).await?;
            pause(seconds * SECOND).await;
            effects.step(&job, &format!("book-{name}"), 0).await
        };
        try_join!(branch("a", 1), branch("b", 2))
    })
    .await;

    assert_eq!(run.completion.output, json!(["book-a", "book-b"]));
}

#[derive(Serialize, Deserialize)]
struct Patch {
    note: Option<Option<String>>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Amount {
    Cents(u32),
    Grams(u64),
}

#[tokio::test(start_paused = true)]
async fn a_result_that_would_change_is_refused_whatever_the_handler_catches() {
    let (patched, effects) = run(async |job, effects| {
        let patch = async |_: &str| Ok(vec![Patch { note: Some(None) }]);
        let error = job.steps().run("patch", patch).await.err();
        effects.add(error.as_ref().and_then(JobError::message).unwrap_or_default());
        Ok(())
    })
    .await;
    assert!(
        effects.contains("patch: result[].note would change") && effects.contains("Patch"),
        "{effects}"
    );
    let (weighed, _) =
        run(async |job, _| job.steps().run("weigh", async |_| Ok(Amount::Grams(1))).await).await;
    for run in [patched, weighed] {
        assert_eq!(
            (run.code.as_deref(), run.parts.len()),
            (Some("invalid_output"), 0)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn children_and_follow_ups_have_the_same_keys_in_every_run() {
    let keys = async || {
        let (run, _) = run(async |job, _| {
            let children = [NewJob::new("key", &())?, NewJob::new("key", &())?.id("mine")];
            job.follow_up("test", NewJob::new("key", &())?)?;
            job.steps().gather::<String>("all", children, None).await
        })
        .await;
        (run.completion.output, run.completion.jobs[0]["key"].clone())
    };
    let (children, follow_up): (Value, Value) = keys().await;
    assert_eq!(children[1], "test/mine");
    assert!(follow_up.is_string() && follow_up != children[0]);
    assert_eq!(keys().await, (children, follow_up));
}
