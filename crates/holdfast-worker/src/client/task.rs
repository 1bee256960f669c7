//! Tasks: the declaration of a kind of job, which the code that submits the jobs shares with the worker that runs them.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::connection::Client;
use crate::client::job_handle::{JobHandle, ResultError};
use crate::client::schedule::{Schedule, ScheduleInfo};
use crate::values::error::Error;
use crate::values::new_job::{NewJob, TaskOrigin};

/// A function that derives a job's group or unique key from the payload.
type KeyFunction<T> = Arc<dyn Fn(&T) -> String + Send + Sync>;

/// A kind of job with its queue, its options, its payload type `T` and its output type `O`. A program that only submits
/// the jobs needs no handler.
///
/// ```
/// # use holdfast_worker::{Client, Error, Task};
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Export {
///     tenant: String,
/// }
///
/// fn export(client: &Client) -> Task<Export, u64> {
///     let task = client.task("exports", "export").options(|job| job.max_attempts(3));
///     task.group(|export: &Export| export.tenant.clone())
/// }
///
/// # async fn submit(client: Client) -> Result<(), Error> {
/// export(&client).submit(&Export { tenant: "acme".into() }).await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "a task does nothing until it is submitted or handled"]
pub struct Task<T, O = ()> {
    client: Client,
    pub(crate) declaration: Declaration,
    group: Option<KeyFunction<T>>,
    unique_key: Option<KeyFunction<T>>,
    output: PhantomData<fn() -> O>,
}

/// The part of a task that does not depend on its types.
#[derive(Clone)]
pub(crate) struct Declaration {
    pub(crate) queue: String,
    pub(crate) kind: String,
    /// A job with the task's options.
    pub(crate) template: NewJob,
    /// Whether a worker in this process has a failure hook for the task. Clones of the task share the flag.
    has_hook: Arc<AtomicBool>,
}

/// The handle of a task's job, which knows the type of the output. The methods of [`JobHandle`] are available through
/// `Deref`.
pub struct TaskHandle<O> {
    handle: JobHandle,
    output: PhantomData<fn() -> O>,
}

impl Client {
    /// Declares a task, without calling the server.
    pub fn task<T, O>(&self, queue: &str, kind: &str) -> Task<T, O> {
        Task {
            client: self.clone(),
            declaration: Declaration {
                queue: queue.to_owned(),
                kind: kind.to_owned(),
                template: NewJob::from_body(kind, String::new()),
                has_hook: Arc::default(),
            },
            group: None,
            unique_key: None,
            output: PhantomData,
        }
    }
}

impl<T, O> Task<T, O> {
    /// Sets the options of all the task's jobs, with the methods of [`NewJob`]. An id is not an option of a task.
    pub fn options(mut self, set: impl FnOnce(NewJob) -> NewJob) -> Self {
        self.declaration.template = set(self.declaration.template);
        self
    }

    /// Derives each job's group from its payload. An empty group is an error.
    pub fn group(mut self, group: impl Fn(&T) -> String + Send + Sync + 'static) -> Self {
        self.group = Some(Arc::new(group));
        self
    }

    /// Derives each job's unique key from its payload. An empty key is an error.
    pub fn unique_key(mut self, key: impl Fn(&T) -> String + Send + Sync + 'static) -> Self {
        self.unique_key = Some(Arc::new(key));
        self
    }

    /// Returns the name of the queue.
    pub fn queue(&self) -> &str {
        &self.declaration.queue
    }

    /// Returns the kind of the task's jobs.
    pub fn kind(&self) -> &str {
        &self.declaration.kind
    }
}

impl<T: Serialize, O> Task<T, O> {
    /// Creates a job with the task's options, for a follow-up, a gather or the outbox. As a child, the job runs in the
    /// task's queue. An option that is set on the job afterwards wins.
    pub fn new_job(&self, payload: &T) -> Result<NewJob, Error> {
        let kind = self.kind();
        let template = &self.declaration.template;
        if !template.has_random_id() {
            return Err(Error::Setup(format!(
                "the options of the task {kind} have an id, which all its jobs would share; set it with `submit_with`"
            )));
        }

        let fresh = NewJob::new(kind, payload)
            .map_err(|error| Error::Setup(format!("the payload of the task {kind} is not JSON: {error}")))?;
        let mut job = fresh.with_options_of(template);
        job.origin = Some(TaskOrigin {
            queue: self.queue().to_owned(),
            has_hook: self.declaration.has_hook.load(Ordering::Relaxed),
        });

        let derive = |name: &str, function: &KeyFunction<T>| match function(payload) {
            text if text.is_empty() => Err(Error::Setup(format!(
                "the {name} of the task {kind} must not be empty; check the payload"
            ))),
            text => Ok(text),
        };
        if let Some(function) = &self.group {
            job = job.group(derive("group", function)?);
        }
        if let Some(function) = &self.unique_key {
            job = job.unique_key(derive("unique key", function)?);
        }
        Ok(job)
    }

    /// Submits a job like [`Client::submit_job`].
    pub async fn submit(&self, payload: &T) -> Result<TaskHandle<O>, Error> {
        self.submit_with(payload, |job| job).await
    }

    /// Submits a job with further options, which win over the task's.
    pub async fn submit_with(
        &self,
        payload: &T,
        set: impl FnOnce(NewJob) -> NewJob,
    ) -> Result<TaskHandle<O>, Error> {
        let job = set(self.new_job(payload)?);
        self.client
            .submit_job(self.queue(), &job)
            .await
            .map(TaskHandle::new)
    }

    /// Submits a job for each payload like [`Client::submit_many`]. Submits nothing if a job cannot be created.
    ///
    /// Each call generates new ids. To repeat a call that has failed, pass the same [jobs](Self::new_job) to the client.
    pub async fn submit_many(&self, payloads: &[T]) -> Result<Vec<Result<TaskHandle<O>, Error>>, Error> {
        let jobs: Result<Vec<_>, _> = payloads.iter().map(|payload| self.new_job(payload)).collect();
        let results = self.client.submit_many(self.queue(), &jobs?).await?;
        Ok(results
            .into_iter()
            .map(|result| result.map(TaskHandle::new))
            .collect())
    }

    /// Creates or updates a schedule in the task's queue like [`Client::set_schedule`]. `schedule` gets the job, as in
    /// `|job| Schedule::cron("@daily", job)`.
    pub async fn set_schedule(
        &self,
        name: &str,
        payload: &T,
        schedule: impl FnOnce(NewJob) -> Schedule,
    ) -> Result<ScheduleInfo, Error> {
        let schedule = schedule(self.new_job(payload)?);
        self.client.set_schedule(self.queue(), name, &schedule).await
    }
}

impl Declaration {
    pub(crate) fn note_hook(&self) {
        self.has_hook.store(true, Ordering::Relaxed);
    }
}

impl<O> TaskHandle<O> {
    const fn new(handle: JobHandle) -> Self {
        Self {
            handle,
            output: PhantomData,
        }
    }
}

impl<O: DeserializeOwned> TaskHandle<O> {
    /// Waits for the job's output like [`JobHandle::result`].
    pub async fn result(&self, limit: Duration) -> Result<O, ResultError> {
        self.handle.result(limit).await
    }
}

impl<O> Deref for TaskHandle<O> {
    type Target = JobHandle;

    fn deref(&self) -> &JobHandle {
        &self.handle
    }
}

impl<O> From<TaskHandle<O>> for JobHandle {
    fn from(typed: TaskHandle<O>) -> Self {
        typed.handle
    }
}

impl<T, O> Clone for Task<T, O> {
    fn clone(&self) -> Self {
        Self {
            client: self.client.clone(),
            declaration: self.declaration.clone(),
            group: self.group.clone(),
            unique_key: self.unique_key.clone(),
            output: PhantomData,
        }
    }
}

impl<T, O> fmt::Debug for Task<T, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Task({} in {})", self.kind(), self.queue())
    }
}

impl<O> fmt::Debug for TaskHandle<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TaskHandle({}/{})", self.queue(), self.id())
    }
}
