//! The steps of the kind `flow`, and their undos. The README in `tests/contract` says what each field does.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};
use std::{process, thread};

use holdfast_worker::{Backoff, Client, Job, JobError, JobHandle, NewJob, StepBuilder, Steps};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use crate::files::{Broken, append, wait_for_file};

const FOREVER: Duration = Duration::from_secs(86_400);
/// Time for which the other branches of a frozen run go on. Its thread then blocks, or the library would take the run to
/// be busy, and start another before the worker is killed.
const FREEZING_TIME: Duration = Duration::from_secs(1);
/// 2030-05-17 at 12:00 UTC.
const SAMPLE_TIME: Duration = Duration::from_secs(1_905_249_600);

#[derive(Clone, Deserialize)]
pub(crate) struct Step {
    pub(crate) run: String,
    #[serde(default)]
    value: Value,
    repeat: Option<usize>,
    r#type: Option<Sample>,
    pages: Option<u32>,
    stop_at: Option<u32>,
    max_attempts: Option<u16>,
    backoff: Option<u64>,
    timeout: Option<u64>,
    undo: Option<Code>,
    #[serde(flatten)]
    code: Code,
}

/// The fields that a step shares with an undo.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Code {
    hold: Option<String>,
    millis: Option<u64>,
    exit: bool,
    wait: bool,
    submit: Option<String>,
    fail: bool,
    errors: Option<usize>,
    snooze_group: Option<u64>,
    decline: bool,
    crash: Option<String>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Sample {
    Number,
    Time,
    Bytes,
    Set,
    Map,
    Opaque,
}

/// The state that all jobs of the worker's process share.
pub(crate) struct Process {
    pub(crate) name: String,
    pub(crate) release: u32,
    pub(crate) client: Client,
    pub(crate) limiter: Semaphore,
}

/// One run of the handler. A step with an undo owns a reference to it.
pub(crate) struct Context {
    pub(crate) job: Job<Value>,
    pub(crate) cx: Steps,
    pub(crate) process: Arc<Process>,
    /// The time from which a frozen run blocks its thread.
    pub(crate) blocks_at: OnceLock<Instant>,
}

impl Context {
    pub(crate) async fn step(self: &Arc<Self>, step: &Step, name: &str) -> Result<Value, JobError> {
        self.freeze_at("before", &step.code, name).await?;
        let result = match &step.r#type {
            Some(Sample::Number) => self.survives(step, name, u64::MAX).await,
            Some(Sample::Time) => {
                self.survives(step, name, SystemTime::UNIX_EPOCH + SAMPLE_TIME)
                    .await
            }
            Some(Sample::Bytes) => self.survives(step, name, vec![0_u8, 255]).await,
            Some(Sample::Set) => self.survives(step, name, BTreeSet::from([1, 2])).await,
            Some(Sample::Map) => {
                self.survives(step, name, BTreeMap::from([(1, "a".to_owned())]))
                    .await
            }
            Some(Sample::Opaque) => self.survives(step, name, Some(None::<u8>)).await,
            None if step.code.submit.is_some() => {
                let submit =
                    async |context: &Self, step: &Step, _: &str| context.submit_work(&step.code).await;
                let handle = self.run_code(step, name, submit).await?;
                Ok(handle
                    .is_some_and(|handle| handle.queue() == self.job.queue())
                    .into())
            }
            None => self.run_code(step, name, Self::plain_result).await,
        }?;
        self.freeze_at("after", &step.code, name).await?;
        Ok(result)
    }

    async fn survives<T>(self: &Arc<Self>, step: &Step, name: &str, sample: T) -> Result<Value, JobError>
    where
        T: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static,
    {
        let expected = sample.clone();
        let result = self
            .run_code(step, name, async move |_, _, _| Ok(sample.clone()))
            .await?;
        Ok((result == expected).into())
    }

    async fn run_code<T: Serialize + DeserializeOwned + 'static>(
        self: &Arc<Self>,
        step: &Step,
        name: &str,
        finish: impl AsyncFn(&Self, &Step, &str) -> Result<T, JobError> + Send + Sync + 'static,
    ) -> Result<T, JobError> {
        let owned = (Arc::clone(self), step.clone(), name.to_owned());
        let code = async move |key: &str| {
            let (context, step, name) = &owned;
            append("steps", &format!("{} {name} {key}", context.job.id()))?;
            context
                .follow(&step.code, name, finish(context, step, name))
                .await
        };

        let Some(fields) = step.undo.clone() else {
            if step.max_attempts.is_none() && step.backoff.is_none() && step.timeout.is_none() {
                return self.job.steps().run(name, code).await;
            }
            return self.builder(step, name).run(code).await;
        };

        let owned = (Arc::clone(self), name.to_owned(), fields);
        let undo = async move |key: &str, result: Option<T>| {
            let (context, name, fields) = &owned;
            context.undo(name, fields, key, json!(result)).await
        };
        self.builder(step, name).undo(undo).run(code).await
    }

    fn builder<'a>(&'a self, step: &Step, name: &'a str) -> StepBuilder<'a> {
        let mut builder = self.job.steps().step(name);
        if let Some(attempts) = step.max_attempts {
            builder = builder.max_attempts(attempts);
        }
        if let Some(delay) = step.backoff.map(Duration::from_secs) {
            builder = builder.backoff(Backoff::default().first(delay).max(delay).jitter(0.0));
        }
        if let Some(seconds) = step.timeout {
            builder = builder.timeout(Duration::from_secs(seconds));
        }
        builder
    }

    async fn undo(&self, step: &str, code: &Code, key: &str, result: Value) -> Result<(), JobError> {
        let id = self.job.id();
        let name = format!("undo:{step}");
        append("steps", &format!("{id} {name} {key}"))?;

        let line =
            json!({ "job": id, "step": step, "step_key": self.job.steps().key(step), "result": result });
        append("undos", &line.to_string())?;

        if code.wait {
            self.job.steps().sleep("inner", Duration::from_secs(1)).await?;
        }
        self.follow(code, &name, self.submit_work(code)).await.map(drop)
    }

    /// Follows the fields that a step shares with an undo. `finish` computes the result.
    async fn follow<T>(
        &self,
        code: &Code,
        name: &str,
        finish: impl Future<Output = Result<T, JobError>>,
    ) -> Result<T, JobError> {
        if let Some(file) = &code.hold {
            wait_for_file(file, true).await?;
        }
        if let Some(millis) = code.millis {
            pause(Duration::from_millis(millis)).await;
        }
        if code.exit {
            process::exit(1);
        }

        let value = finish.await?;
        self.freeze_at("inside", code, name).await?;

        let start = format!("{} {name} ", self.job.id());
        let is_among_first = match code.errors {
            Some(errors) => {
                fs::read_to_string("steps")?
                    .lines()
                    .filter(|line| line.starts_with(&start))
                    .count()
                    <= errors
            }
            None => false,
        };
        if is_among_first || code.fail && !fs::exists("open")? {
            return Err(Broken.into());
        }
        if let Some(seconds) = code.snooze_group
            && File::create_new(format!("{}.{name}.snoozed", self.job.id())).is_ok()
        {
            return Err(JobError::snooze_group(Duration::from_secs(seconds)));
        }
        if code.decline {
            return Err(JobError::permanent("declined", "the card was declined"));
        }
        Ok(value)
    }

    async fn plain_result(&self, step: &Step, name: &str) -> Result<Value, JobError> {
        match (step.repeat, step.pages) {
            (Some(times), _) => Ok(step.value.as_str().unwrap_or_default().repeat(times).into()),
            (None, Some(pages)) => self.copy_pages(step, name, pages).await,
            (None, None) => Ok(step.value.clone()),
        }
    }

    async fn copy_pages(&self, step: &Step, name: &str, pages: u32) -> Result<Value, JobError> {
        let id = self.job.id();
        for page in self.job.checkpoint().map_or(Ok(0), str::parse)?..pages {
            append("pages", &format!("{id} {name} {page}"))?;
            self.cx.checkpoint(&(page + 1).to_string()).await?;

            if step.stop_at == Some(page) && File::create_new(format!("{id}.{name}.stopped")).is_ok() {
                return Err(Broken.into());
            }
        }
        Ok(pages.into())
    }

    async fn submit_work(&self, code: &Code) -> Result<Option<JobHandle>, JobError> {
        match &code.submit {
            Some(kind) => self
                .submit(kind, &json!({ "action": "return" }), None)
                .await
                .map(Some),
            None => Ok(None),
        }
    }

    pub(crate) async fn submit(
        &self,
        kind: &str,
        payload: &Value,
        id: Option<&str>,
    ) -> Result<JobHandle, JobError> {
        let mut job = NewJob::new(kind, payload)?;
        if let Some(id) = id {
            job = job.id(id);
        }
        Ok(self.process.client.submit_job(self.job.queue(), &job).await?)
    }

    async fn freeze_at(&self, place: &str, code: &Code, name: &str) -> Result<(), JobError> {
        let id = self.job.id();
        if code.crash.as_deref() == Some(place) && File::create_new(format!("{id}.{name}.crashed")).is_ok() {
            append(&format!("{}.frozen", self.process.name), id)?;
            self.blocks_at.get_or_init(|| Instant::now() + FREEZING_TIME);
            self.stay_frozen().await;
        }
        Ok(())
    }

    pub(crate) async fn stay_frozen(&self) {
        if let Some(time) = self.blocks_at.get() {
            sleep_until(*time).await;
            thread::sleep(FOREVER);
        }
    }
}

pub(crate) async fn pause(time: Duration) {
    sleep_until(Instant::now() + time).await;
}
