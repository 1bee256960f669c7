//! The operations of the kind `flow`. The README in `tests/contract` says what each does.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;
use std::{fs, slice};

use holdfast_worker::{Child, ChildError, Job, JobError, NewJob, Steps};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use tokio::join;
use tokio::sync::Notify;

use crate::files::{append, wait_for_file};
use crate::steps::{Context, Process, Step, pause};

#[derive(Deserialize)]
struct Flow {
    ops: Vec<Op>,
}

/// `Step` comes before `Hold` and `Submit`, because it may have their keys too.
#[derive(Deserialize)]
#[serde(untagged)]
enum Op {
    Step(Box<Step>),
    Gather(GatherOperation),
    Signal(Signal),
    Receive(Receive),
    Select(Select),
    Try(Try),
    Race(Race),
    Rollback {
        #[serde(rename = "rollback")]
        _rollback: bool,
    },
    Settle {
        settle: Vec<Op>,
    },
    Event {
        event: Box<Op>,
    },
    Queue {
        queue: Vec<Op>,
        workers: Option<usize>,
    },
    Submit {
        submit: String,
        #[serde(default)]
        payload: Value,
        id: Option<String>,
    },
    Continue {
        r#continue: Value,
    },
    Release {
        release: BTreeMap<String, Option<Op>>,
    },
    Limit {
        limit: Box<Op>,
    },
    Sleep {
        sleep: String,
        seconds: u64,
    },
    Follow(Follow),
    Do {
        r#do: Vec<Op>,
    },
    Loop {
        r#loop: u32,
        body: Box<Op>,
    },
    Parallel {
        parallel: Vec<Op>,
        #[serde(default)]
        cancel: bool,
    },
    If {
        r#if: String,
        then: Option<Box<Op>>,
        r#else: Option<Box<Op>>,
    },
    Pause {
        pause: u64,
    },
    Hold {
        hold: String,
    },
    Swallow {
        swallow: Box<Op>,
        then: Option<Box<Op>>,
    },
    Nested {
        nested: String,
    },
}

#[derive(Deserialize)]
struct GatherOperation {
    gather: String,
    children: Vec<FlowChild>,
    #[serde(default)]
    allow_failures: bool,
    #[serde(default)]
    cancel: bool,
    seconds: Option<u64>,
}

#[derive(Deserialize)]
struct FlowChild {
    kind: String,
    payload: Value,
    queue: Option<String>,
    #[serde(default, deserialize_with = "even_null")]
    group: Option<Value>,
}

#[derive(Deserialize)]
struct Follow {
    follow: Value,
    id: Option<String>,
    #[serde(default)]
    again: bool,
    #[serde(default, deserialize_with = "even_null")]
    group: Option<Value>,
}

#[derive(Deserialize)]
struct Signal {
    signal: String,
    of: Option<String>,
    seconds: Option<u64>,
    #[serde(default, deserialize_with = "even_null")]
    default: Option<Value>,
}

#[derive(Deserialize)]
struct Receive {
    receive: String,
    of: Option<String>,
    seconds: Option<u64>,
    #[serde(default, deserialize_with = "even_null")]
    default: Option<Value>,
}

#[derive(Deserialize)]
struct Select {
    select: String,
    #[serde(default)]
    channels: Vec<String>,
    #[serde(default)]
    signals: Vec<String>,
    seconds: Option<u64>,
}

#[derive(Deserialize)]
struct Race {
    race: Vec<Op>,
    #[serde(default)]
    then: Vec<Option<Op>>,
    #[serde(default)]
    peek: bool,
}

#[derive(Deserialize)]
struct Try {
    r#try: Box<Op>,
    except: Option<String>,
    then: Option<Box<Op>>,
    #[serde(default)]
    raise: bool,
    finally: Option<Box<Op>>,
}

/// One run of the handler.
struct Run<'a> {
    job: &'a Job<Value>,
    context: &'a Arc<Context>,
}

pub(crate) async fn perform_all(
    job: Job<Value>,
    cx: Steps,
    process: &Arc<Process>,
) -> Result<Value, JobError> {
    append("runs", &format!("{} {}", process.name, job.id()))?;
    let Flow { ops } = Flow::deserialize(&job.payload)?;
    let context = Arc::new(Context {
        job,
        cx,
        process: Arc::clone(process),
        blocks_at: OnceLock::new(),
    });

    let run = Run {
        job: &context.job,
        context: &context,
    };
    let result = run.perform(Some(&Op::Do { r#do: ops }), "").await;
    context.stay_frozen().await;
    result
}

impl Run<'_> {
    /// `ending` follows each name, and tells the rounds of loops apart.
    async fn perform(&self, op: Option<&Op>, ending: &str) -> Result<Value, JobError> {
        self.context.stay_frozen().await;
        match op {
            Some(op) => Box::pin(self.dispatch(op, ending)).await,
            None => Ok(Value::Null),
        }
    }

    async fn dispatch(&self, op: &Op, ending: &str) -> Result<Value, JobError> {
        let steps = self.job.steps();
        match op {
            Op::Step(step) => Box::pin(self.context.step(step, &format!("{}{ending}", step.run))).await,
            Op::Gather(gather) => self.gather(gather, ending).await,
            Op::Signal(signal) => self.signal(signal, ending).await,
            Op::Receive(receive) => self.receive(receive, ending).await,
            Op::Select(select) => self.select(select, ending).await,
            Op::Rollback { .. } => Ok(steps.rollback().await?.into()),
            Op::Submit { submit, payload, id } => {
                let submitted = self.context.submit(submit, payload, id.as_deref()).await;
                submitted.map(|_| Value::Null)
            }
            Op::Continue { r#continue } => self.job.continue_with(&json!({ "ops": r#continue })).await,
            Op::Release { release } => {
                let op = release.get(&self.context.process.release.to_string());
                self.perform(op.and_then(Option::as_ref), ending).await
            }
            Op::Limit { limit } => {
                let _permit = self.context.process.limiter.acquire().await?;
                self.perform(Some(limit), ending).await
            }
            Op::Try(attempt) => self.attempt(attempt, ending).await,
            Op::Sleep { sleep, seconds } => {
                steps
                    .sleep(&format!("{sleep}{ending}"), Duration::from_secs(*seconds))
                    .await?;
                Ok(Value::Null)
            }
            Op::Follow(follow) => self.follow(follow),
            Op::Do { r#do } => self.sequence(r#do.iter().map(|op| (op, ending.to_owned()))).await,
            Op::Loop { r#loop, body } => {
                let rounds = (0..*r#loop).map(|round| (&**body, format!("{ending}-{round}")));
                self.sequence(rounds).await
            }
            Op::Parallel { parallel, cancel } => {
                self.join(parallel, *cancel, ending).await.into_iter().collect()
            }
            Op::Settle { settle } => Ok(self.settle(settle, ending).await),
            Op::Event { event } => Ok(self.queue(slice::from_ref(event), 1, ending).await?[0].take()),
            Op::Queue { queue, workers } => self.queue(queue, workers.unwrap_or(1), ending).await,
            Op::Race(race) => self.race(race, ending).await,
            Op::If { r#if, then, r#else } => {
                let branch = if fs::exists(r#if)? { then } else { r#else };
                self.perform(branch.as_deref(), ending).await
            }
            Op::Pause { pause: millis } => {
                pause(Duration::from_millis(*millis)).await;
                Ok(Value::Null)
            }
            Op::Hold { hold } => Ok(wait_for_file(hold, true).await?.into()),
            Op::Swallow { swallow, then } => self.swallow(swallow, then.as_deref(), ending).await,
            Op::Nested { nested } => {
                let code = async |_: &str| steps.run("inner", async |_| Ok(Value::Null)).await;
                steps.run(nested, code).await
            }
        }
    }

    /// Performs the operations in order, each with its ending.
    async fn sequence(&self, ops: impl Iterator<Item = (&Op, String)>) -> Result<Value, JobError> {
        let mut results = Vec::new();
        for (op, ending) in ops {
            results.push(self.perform(Some(op), &ending).await?);
        }
        Ok(results.into())
    }

    async fn swallow(&self, op: &Op, then: Option<&Op>, ending: &str) -> Result<Value, JobError> {
        if let Ok(result) = self.perform(Some(op), ending).await {
            return Ok(result);
        }
        self.perform(then, ending).await?;
        Ok("swallowed".into())
    }

    async fn receive(&self, receive: &Receive, ending: &str) -> Result<Value, JobError> {
        let steps = self.job.steps();
        let name = format!("{}{ending}", receive.receive);
        let channel = receive.of.as_deref().unwrap_or(&name);
        let timeout = receive.seconds.map(Duration::from_secs);
        match receive.default.clone() {
            Some(default) => steps.receive_or(&name, channel, timeout, default).await,
            None => steps.receive(&name, channel, timeout).await,
        }
    }

    async fn gather(&self, gather: &GatherOperation, ending: &str) -> Result<Value, JobError> {
        let mut steps = self.job.steps();
        if gather.cancel {
            steps = steps.cancelling_children();
        }

        let name = format!("{}{ending}", gather.gather);
        let children = gather.children.iter().map(child).collect::<Result<Vec<_>, _>>()?;
        let timeout = gather.seconds.map(Duration::from_secs);
        if !gather.allow_failures {
            return steps.gather(&name, children, timeout).await.map(Value::Array);
        }
        let places = steps.gather_allowing_failures(&name, children, timeout).await?;
        let place =
            |place: Result<Value, ChildError>| place.unwrap_or_else(|error| json!({ "error": error.code }));
        Ok(places.into_iter().map(place).collect())
    }

    async fn signal(&self, signal: &Signal, ending: &str) -> Result<Value, JobError> {
        let steps = self.job.steps();
        let name = format!("{}{ending}", signal.signal);
        let timeout = signal.seconds.map(Duration::from_secs);
        match (&signal.of, signal.default.clone()) {
            (Some(of), default) => {
                let value = steps.signal_of(&name, of, timeout).await?.or(default);
                value.ok_or_else(|| JobError::permanent("wait_timed_out", format!("{name} has timed out")))
            }
            (None, Some(default)) => steps.signal_or(&name, timeout, default).await,
            (None, None) => steps.signal(&name, timeout).await,
        }
    }

    async fn attempt(&self, attempt: &Try, ending: &str) -> Result<Value, JobError> {
        let catches = |error: &JobError| {
            attempt
                .except
                .as_deref()
                .is_some_and(|class| class == "any" || class == class_of(error))
        };
        let result = match self.perform(Some(&attempt.r#try), ending).await {
            Err(error) if catches(&error) => match self.perform(attempt.then.as_deref(), ending).await {
                Ok(_) if attempt.raise => Err(error),
                then => then.map(|then| json!({ "caught": class_of(&error), "then": then })),
            },
            result => result,
        };
        self.perform(attempt.finally.as_deref(), ending).await?;
        result
    }

    fn follow(&self, follow: &Follow) -> Result<Value, JobError> {
        let ops = &follow.follow;
        let payload = if ops.is_null() {
            self.job.payload.clone()
        } else {
            json!({ "ops": ops })
        };
        let mut next = NewJob::new(self.job.kind().unwrap_or_default(), &payload)?;
        if let Some(id) = follow.again.then(|| self.job.id()).or(follow.id.as_deref()) {
            next = next.id(id);
        }
        self.job
            .follow_up(self.job.queue(), with_group(next, follow.group.as_ref()))?;
        Ok(Value::Null)
    }

    async fn join(&self, ops: &[Op], cancel: bool, ending: &str) -> Vec<Result<Value, JobError>> {
        join_all(ops.iter().map(|op| self.perform(Some(op), ending)), cancel).await
    }

    async fn settle(&self, ops: &[Op], ending: &str) -> Value {
        let results = self.join(ops, false, ending).await.into_iter();
        results
            .map(|result| result.unwrap_or_else(|_| "rejected".into()))
            .collect()
    }

    /// Lets workers take the operations in order. Only a notification tells the main line that all are done, and a worker
    /// that is suspended sends none.
    async fn queue(&self, ops: &[Op], workers: usize, ending: &str) -> Result<Value, JobError> {
        let queue = RefCell::new(ops.iter().enumerate());
        let results = RefCell::new(BTreeMap::new());
        let done = Notify::new();

        let take = || queue.borrow_mut().next();
        let work = async || {
            while let Some((place, op)) = take() {
                match self.perform(Some(op), ending).await {
                    Err(error) if error.is_suspended() => return Err(error),
                    result => results.borrow_mut().insert(place, result),
                };
                done.notify_one();
            }
            Ok(Value::Null)
        };
        let main_line = async {
            while results.borrow().len() < ops.len() {
                done.notified().await;
            }
        };

        join!(join_all((0..workers).map(|_| work()), false), main_line);
        results.take().into_values().collect()
    }

    async fn select(&self, select: &Select, ending: &str) -> Result<Value, JobError> {
        let name = format!("{}{ending}", select.select);
        let channels: Vec<_> = select.channels.iter().map(String::as_str).collect();
        let signals: Vec<_> = select.signals.iter().map(String::as_str).collect();
        let timeout = select.seconds.map(Duration::from_secs);

        let event = self
            .job
            .steps()
            .select::<Value>(&name, &channels, &signals, timeout)
            .await?;
        Ok(event
            .map(|event| json!({ "name": event.name, "value": event.value }))
            .into())
    }

    async fn race(&self, race: &Race, ending: &str) -> Result<Value, JobError> {
        let (place, result) = self.first(&race.race, ending).await;
        let result = if race.peek { Value::Null } else { result? };
        let then = race.then.get(place).and_then(Option::as_ref);
        Ok(json!([place, result, self.perform(then, ending).await?]))
    }

    /// Does what `select!` does: it polls from a random branch on, and drops the losers. In a program with a limiter it
    /// is `biased`, because otherwise chance would decide which branch gets the limiter.
    async fn first(&self, ops: &[Op], ending: &str) -> (usize, Result<Value, JobError>) {
        let is_biased = self.job.payload.to_string().contains(r#"{"limit":"#);
        let mut branches: Vec<_> = ops
            .iter()
            .map(|op| Box::pin(self.perform(Some(op), ending)))
            .collect();
        poll_fn(|context| {
            let random = RandomState::new().hash_one(()) as usize % ops.len();
            let first = if is_biased { 0 } else { random };
            for place in (first..ops.len()).chain(0..first) {
                if let Poll::Ready(result) = branches[place].as_mut().poll(context) {
                    return Poll::Ready((place, result));
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Does what `join!` does for any number of branches, or with `cancel` what `try_join!` does.
async fn join_all(
    branches: impl Iterator<Item = impl Future<Output = Result<Value, JobError>>>,
    cancel: bool,
) -> Vec<Result<Value, JobError>> {
    let mut places: Vec<_> = branches.map(|branch| (Box::pin(branch), None)).collect();
    poll_fn(|context| {
        for (running, result) in places.iter_mut().filter(|(_, result)| result.is_none()) {
            if let Poll::Ready(ready) = running.as_mut().poll(context) {
                let ends_all = cancel && ready.is_err();
                *result = Some(ready);
                if ends_all {
                    return Poll::Ready(());
                }
            }
        }
        if places.iter().all(|(_, result)| result.is_some()) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
    places.into_iter().filter_map(|(_, result)| result).collect()
}

/// Names only an error that is whole, so that a recorded one must come back with its type and message.
fn class_of(error: &JobError) -> &'static str {
    let is_broken = error.error_type().is_some_and(|name| name.ends_with("Broken"));
    match (error.code(), error.message()) {
        (_, Some("secret-text")) if is_broken => "Broken",
        (Some("declined"), Some("the card was declined")) => "Declined",
        (Some("wait_timed_out"), _) => "WaitTimedOut",
        (Some("child_failed"), _) => "ChildFailed",
        (Some("rolled_back"), _) => "RolledBack",
        _ => "other",
    }
}

fn child(child: &FlowChild) -> serde_json::Result<Child> {
    let job = with_group(NewJob::new(&child.kind, &child.payload)?, child.group.as_ref());
    Ok(match &child.queue {
        Some(queue) => Child::in_queue(queue, job),
        None => job.into(),
    })
}

fn with_group(job: NewJob, group: Option<&Value>) -> NewJob {
    match group.map(Value::as_str) {
        Some(Some(group)) => job.group(group),
        Some(None) => job.without_group(),
        None => job,
    }
}

fn even_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}
