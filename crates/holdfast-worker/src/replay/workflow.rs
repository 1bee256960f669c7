//! The durable steps and waits that a handler calls. `engine.rs` decides when each call begins and returns.
//!
//! Each delivery runs the handler from the first line. A step or wait that is already recorded returns its recorded
//! outcome instead of running again.

mod output;
mod own_calls;
pub(crate) mod step_builder;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use job_core::limits::DELAY_SECONDS_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::part::{Part, PartType, Wait, WaitKind};
use crate::replay::child::{CheckedGather, Child, ChildError, check_name, child_failed};
use crate::replay::job::Claimed;
use crate::replay::pending_call::{PendingCall, admit};
use crate::replay::slot::{Outcome, Request, timed_out};
use crate::replay::step_state::StepOptions;
use crate::replay::workflow::output::decode;
use crate::replay::workflow::step_builder::StepBuilder;
use crate::values::error::{JobError, whole_seconds};

/// The durable steps and waits of a running job, from [`Claimed::steps`]. They need
/// [`Worker::workflow`](crate::Worker::workflow): under any other handler, a call makes the job `unsupported`.
///
/// Each call has a name, which must be unique within a run and has up to 128 letters, digits and `._-@+:=`. Calls
/// return one at a time, in the order in which they were recorded, so a `select!` takes the same branch in every run.
///
/// When the job has to wait or has been cancelled, all calls return an error that [is a
/// suspension](JobError::is_suspended). Propagate that error with `?`. Nothing that the handler calls or returns
/// afterwards has an effect, and the handler is dropped when it next blocks.
#[derive(Clone, Copy)]
pub struct Workflow<'a> {
    job: &'a Claimed,
    cancels_children: bool,
}

/// The event that has ended a [`Workflow::select`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Selected<T> {
    /// The name of the channel or signal.
    pub name: String,
    pub value: T,
}

impl Claimed {
    /// Returns the durable steps and waits of this job.
    pub const fn steps(&self) -> Workflow<'_> {
        Workflow {
            job: self,
            cancels_children: false,
        }
    }
}

impl<'a> Workflow<'a> {
    /// Runs `code` unless the step is already recorded, and returns the recorded result. The result is limited to 1 MiB
    /// of JSON.
    ///
    /// The result is recorded once, but the code runs at least once. The code receives an idempotency key, which is the
    /// same each time. Steps may run concurrently. Inside a step, other steps, waits and follow-ups fail as
    /// `nested_step`.
    ///
    /// The handler does not see an error that will be retried. A permanent error, or the error of the last attempt, is
    /// recorded and returned as a permanent error in every run.
    ///
    /// Each step has its own attempts, and other branches go on during its backoff. `code` can be called only once, so
    /// the retry begins in a new run of the handler, once no other step is running.
    pub async fn run<T: Serialize + DeserializeOwned>(
        self,
        name: &str,
        code: impl AsyncFnOnce(&str) -> Result<T, JobError>,
    ) -> Result<T, JobError> {
        self.run_once(name, async { code(&self.key(name)).await }).await
    }

    async fn run_once<T: Serialize + DeserializeOwned>(
        self,
        name: &str,
        code: impl Future<Output = Result<T, JobError>>,
    ) -> Result<T, JobError> {
        let request = Request::Step(self.job.step_state(name, StepOptions::default()));
        let call = PendingCall::register(self.job, name, Ok(request)).await?;
        self.result_of_step(Box::pin(call.run_once(code)).await)
    }

    /// Returns the idempotency key of the step `name`, for example for that step's undo.
    pub fn key(self, name: &str) -> String {
        self.job.derive_key(name)
    }

    /// Runs the due [undos](StepBuilder::undo) in reverse order. First the steps that have begun finish, and the open
    /// children are cancelled and end. Every other pending call then fails permanently as `rolled_back`, and so do the
    /// calls that those branches go on to make. The rollback returns last, when the handler is at rest.
    ///
    /// The handler may go on afterwards. Dropping the call does not interrupt the rollback, so the handler's next calls
    /// then fail as `rolled_back` too.
    pub async fn rollback(self) -> Result<(), JobError> {
        let job = self.job;
        admit(job, "rollback").await?;
        let id = job.run().roll_back(job.check_steps());
        PendingCall { job, id }.outcome().await.map(drop)
    }

    /// Returns a builder for a step with its own attempts, backoff, timeout or undo.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use holdfast_worker::{Job, JobError};
    /// # async fn book(key: &str) -> Result<u64, JobError> { Ok(7) }
    /// # async fn trip(job: Job<()>) -> Result<u64, JobError> {
    /// let step = job.steps().step("book").max_attempts(3).timeout(Duration::from_secs(30));
    /// step.run(async |key| book(key).await).await
    /// # }
    /// ```
    pub fn step(self, name: &'a str) -> StepBuilder<'a> {
        StepBuilder {
            job: self.job,
            name,
            options: StepOptions::default(),
        }
    }

    fn result_of_step<T: DeserializeOwned>(self, outcome: Outcome) -> Result<T, JobError> {
        let step = outcome?.pop().expect("a step has its part");
        match step.recorded_failure() {
            Some(error) => Err(error),
            None => self.value_of(&step),
        }
    }

    /// Waits for up to 400 days, rounded up to seconds, without holding a worker.
    pub async fn sleep(self, name: &str, duration: Duration) -> Result<(), JobError> {
        let wait = new_wait(name, WaitKind::Time, Some(duration));
        self.call(name, wait.map(Request::Wait)).await.map(drop)
    }

    /// Waits for [the signal](crate::JobHandle::signal) with this name, and returns its value. A signal sent before the
    /// wait began is received too.
    ///
    /// After the timeout, the call fails permanently as `wait_timed_out`. The default and maximum timeout is 400 days.
    pub async fn signal<T: DeserializeOwned>(
        self,
        name: &str,
        timeout: impl Into<Option<Duration>>,
    ) -> Result<T, JobError> {
        let signal = self.await_signal(name, timeout.into()).await?;
        self.value_of(&signal.ok_or_else(|| timed_out(&format!("the signal {name} did not come in time")))?)
    }

    /// Waits like [`Self::signal`], but returns `default` after the timeout.
    pub async fn signal_or<T: DeserializeOwned>(
        self,
        name: &str,
        timeout: impl Into<Option<Duration>>,
        default: T,
    ) -> Result<T, JobError> {
        let signal = self.await_signal(name, timeout.into()).await?;
        signal.map_or(Ok(default), |signal| self.value_of(&signal))
    }

    /// Waits for the signal named `of`, in a wait that has its own `name`. Returns `None` after the timeout.
    ///
    /// The timeout closes only this wait, so a later wait can still receive the signal, for example after a reminder.
    pub async fn signal_of<T: DeserializeOwned>(
        self,
        name: &str,
        of: &str,
        timeout: impl Into<Option<Duration>>,
    ) -> Result<Option<T>, JobError> {
        self.warn_if_read(name, of);
        let signal = self
            .await_event(name, WaitKind::Signal, of, timeout.into())
            .await?;
        if signal.as_ref().is_some_and(Part::has_timed_out) {
            let message =
                format!("the signal {of} was closed when its own wait timed out; use `signal_of` there too");
            return Err(self.mistake(name, JobError::permanent("invalid", message)));
        }

        signal.map(|signal| self.value_of(&signal)).transpose()
    }

    /// Waits for the next [message](crate::JobHandle::send) on the channel `of`, and returns its value. Each message is
    /// received once, in the order of arrival. In a loop, put the round into `name`.
    ///
    /// After the timeout, the call fails permanently as `wait_timed_out`, and takes no message. The default and maximum
    /// timeout is 400 days. Do not use Tokio's `timeout`, which can drop the call just after the server has passed it a
    /// message. Beside another wait, the call stops the job as `concurrent_receive`: use [`Self::select`].
    pub async fn receive<T: DeserializeOwned>(
        self,
        name: &str,
        of: &str,
        timeout: impl Into<Option<Duration>>,
    ) -> Result<T, JobError> {
        let message = self
            .await_event(name, WaitKind::Message, of, timeout.into())
            .await?;
        self.value_of(&message.ok_or_else(|| timed_out(&format!("no message for {name} came in time")))?)
    }

    /// Waits like [`Self::receive`], but returns `default` after the timeout.
    pub async fn receive_or<T: DeserializeOwned>(
        self,
        name: &str,
        of: &str,
        timeout: impl Into<Option<Duration>>,
        default: T,
    ) -> Result<T, JobError> {
        let message = self
            .await_event(name, WaitKind::Message, of, timeout.into())
            .await?;
        message.map_or(Ok(default), |message| self.value_of(&message))
    }

    /// Waits for a message on one of `channels` or for one of `signals`, and returns the event that the server accepted
    /// first. Returns `None` after the timeout, whose default and maximum is 400 days.
    ///
    /// Other events stay unread, and a signal wins once in a round. For values of several types, use an untagged enum or
    /// `serde_json::Value`. Beside another wait, the call stops the job as `concurrent_receive`.
    pub async fn select<T: DeserializeOwned>(
        self,
        name: &str,
        channels: &[&str],
        signals: &[&str],
        timeout: impl Into<Option<Duration>>,
    ) -> Result<Option<Selected<T>>, JobError> {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let wait = new_wait(name, WaitKind::Select, timeout.into());
        let request = wait.map(|wait| {
            Request::Wait(Wait {
                channels: owned(channels),
                signals: owned(signals),
                ..wait
            })
        });
        let Some(event) = self.call(name, request).await?.pop() else {
            return Ok(None);
        };

        // The value of a signal stays in the signal's own part.
        let signal = event
            .signal
            .as_ref()
            .and_then(|signal| self.job.run().history.get(PartType::Signal, signal).cloned());
        let value = self.value_of(signal.as_ref().map_or(&event, |(_, signal)| signal))?;
        let name = event.signal.or(event.channel).unwrap_or_default();
        Ok(Some(Selected { name, value }))
    }

    /// Returns these steps with the option that a [gather](Self::gather) also cancels its open children at its timeout,
    /// and when the handler ends with an error: `steps.cancelling_children().gather(...)`.
    #[must_use]
    pub const fn cancelling_children(mut self) -> Self {
        self.cancels_children = true;
        self
    }

    /// Adds the children `NAME.0`, `NAME.1` and so on, waits until all have ended, and returns their outputs in order.
    ///
    /// A job can have up to 10,000 children. Every delivery must list the same children, so take the list from the
    /// payload or from a step. A different count, or a different kind or payload under a known name, fails as
    /// `job_conflict`. Once the gather has finished, the payloads may change, but not their order.
    ///
    /// If a child is quarantined, cancelled or discarded, the gather fails permanently as `child_failed`. After the
    /// timeout, the gather fails permanently as `wait_timed_out`, and the children keep running. The default and
    /// maximum timeout is 400 days.
    ///
    /// If a workflow drops the call and goes on, as `select!` does, the open children are cancelled.
    pub async fn gather<T: DeserializeOwned>(
        self,
        name: &str,
        children: impl IntoIterator<Item = impl Into<Child>>,
        timeout: impl Into<Option<Duration>>,
    ) -> Result<Vec<T>, JobError> {
        let request = self.new_gather(name, children, timeout.into(), false);
        let children = self.call(name, request).await?;
        if children.iter().any(Part::has_failed) {
            return Err(child_failed(&children));
        }
        children.iter().map(|child| self.value_of(child)).collect()
    }

    /// Gathers like [`Self::gather`], but returns an error in place of the output of each failed child.
    ///
    /// The failures are recorded, so replaying a child later does not change the result.
    pub async fn gather_allowing_failures<T: DeserializeOwned>(
        self,
        name: &str,
        children: impl IntoIterator<Item = impl Into<Child>>,
        timeout: impl Into<Option<Duration>>,
    ) -> Result<Vec<Result<T, ChildError>>, JobError> {
        let request = self.new_gather(name, children, timeout.into(), true);
        let place = |child: &Part| {
            if child.has_failed() {
                return Ok(Err(ChildError::from_part(child)));
            }
            self.value_of(child).map(Ok)
        };
        self.call(name, request).await?.iter().map(place).collect()
    }

    fn new_gather(
        self,
        name: &str,
        children: impl IntoIterator<Item = impl Into<Child>>,
        timeout: Option<Duration>,
        allows_failures: bool,
    ) -> Result<Request, JobError> {
        let children = children.into_iter().map(Into::into).collect();
        let mut gather = CheckedGather::new(
            new_wait(name, WaitKind::Gather, timeout)?,
            children,
            allows_failures,
            self.job.queue(),
            |child| self.key(&format!("child\n{child}")),
        )?;
        gather.cancels_children = self.cancels_children;
        Ok(Request::Gather(Arc::new(gather)))
    }

    /// Waits for the signal or the channel `of`. Returns `None` if the wait timed out.
    async fn await_event(
        self,
        name: &str,
        awaited: WaitKind,
        of: &str,
        timeout: Option<Duration>,
    ) -> Result<Option<Part>, JobError> {
        let wait = check_name(of).and(new_wait(name, awaited, timeout));
        let request = wait.map(|wait| {
            Request::Wait(Wait {
                of: Some(of.to_owned()),
                ..wait
            })
        });
        Ok(self.call(name, request).await?.pop())
    }

    fn warn_if_read(self, name: &str, signal: &str) {
        let is_read = self.job.run().read_signals.contains(signal);
        if is_read {
            tracing::warn!(
                job = ?self.job,
                "{name} waits for the signal {signal}, which this run has already read, and gets the same value again; \
                 use `send` and `receive` for a series of values"
            );
        }
    }

    /// Waits for a signal. Returns `None` if the wait timed out.
    async fn await_signal(self, name: &str, timeout: Option<Duration>) -> Result<Option<Part>, JobError> {
        self.warn_if_read(name, name);
        let wait = new_wait(name, WaitKind::Signal, timeout);
        let signal = self.call(name, wait.map(Request::Wait)).await?.pop();
        Ok(signal.filter(|signal| !signal.has_timed_out()))
    }

    async fn call(self, name: &str, request: Result<Request, JobError>) -> Outcome {
        PendingCall::register(self.job, name, request)
            .await?
            .outcome()
            .await
    }

    fn value_of<T: DeserializeOwned>(self, part: &Part) -> Result<T, JobError> {
        decode(part, &self.job.carryover.handles).map_err(|error| self.mistake(&part.name, error))
    }

    fn mistake(self, name: &str, error: JobError) -> JobError {
        self.job.run().mistake(error.in_step(name))
    }
}

impl fmt::Debug for Workflow<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Workflow({}/{})", self.job.queue(), self.job.id())
    }
}

fn new_wait(name: &str, awaited: WaitKind, limit: Option<Duration>) -> Result<Wait, JobError> {
    let seconds = limit.map_or(DELAY_SECONDS_MAX, whole_seconds);
    if seconds > DELAY_SECONDS_MAX {
        let message = format!("the wait {name} is longer than the limit of 400 days");
        return Err(JobError::permanent("invalid", message));
    }
    Ok(Wait::new(name, awaited, seconds))
}
