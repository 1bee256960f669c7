//! A builder for a job's side effect in external storage: reserve a key, check for an earlier result, do the work, and
//! publish the result. Each builder type offers only the next step.

use std::mem;

use crate::values::backoff::random;
use crate::values::error::JobError;
use crate::values::result::{ResultRef, Saved};
use crate::worker::event::Boundary;
use crate::worker::ledger::Ledger;
use crate::worker::steps::Steps;

const KEY_BYTES_MAX: usize = 512;

/// An effect builder whose next method is `probe`.
#[derive(Debug)]
#[must_use = "nothing happens until `publish` is awaited"]
pub struct Effect<'a, L> {
    steps: &'a Steps<L>,
    key: String,
}

/// An effect builder whose next method is `run`.
#[derive(Debug)]
#[must_use = "nothing happens until `publish` is awaited"]
pub struct ProbedEffect<'a, L, P>(Effect<'a, L>, P);

/// An effect builder whose last method is `publish`.
#[derive(Debug)]
#[must_use = "nothing happens until `publish` is awaited"]
pub struct ReadyEffect<'a, L, P, R>(Effect<'a, L>, P, R);

impl<L> Steps<L> {
    /// Begins the job's side effect in external storage, whose result is stored under `key`. A job can have only one
    /// effect. A key that an earlier attempt reserved takes precedence.
    pub fn effect(&self, key: impl Into<String>) -> Effect<'_, L> {
        Effect {
            steps: self,
            key: key.into(),
        }
    }
}

impl<'a, L> Effect<'a, L> {
    /// Sets the function that checks for an existing result under the key. The function is called only if an earlier
    /// attempt reserved the key.
    pub fn probe<P>(self, probe: P) -> ProbedEffect<'a, L, P>
    where
        P: AsyncFnOnce(&str) -> Result<Option<Saved>, JobError>,
    {
        ProbedEffect(self, probe)
    }

    fn check(&self) -> Result<(), JobError> {
        if mem::replace(&mut self.steps.progress().has_effect, true) {
            let message = "a job has one result key; submit another job for another effect";
            return Err(JobError::permanent("second_effect", message));
        }
        if !(1..=KEY_BYTES_MAX).contains(&self.key.len()) {
            return Err(JobError::permanent(
                "invalid_result_key",
                "a result key must have 1 to 512 bytes",
            ));
        }
        Ok(())
    }
}

impl<'a, L, P> ProbedEffect<'a, L, P> {
    /// Sets the function that does the work. The function writes to the temporary name that it receives,
    /// `KEY.RANDOM.tmp`, which no other attempt uses.
    pub fn run<R>(self, run: R) -> ReadyEffect<'a, L, P, R>
    where
        R: AsyncFnOnce(&str) -> Result<Saved, JobError>,
    {
        ReadyEffect(self.0, self.1, run)
    }
}

impl<L, P, R> ReadyEffect<'_, L, P, R>
where
    L: Ledger,
    P: AsyncFnOnce(&str) -> Result<Option<Saved>, JobError>,
    R: AsyncFnOnce(&str) -> Result<Saved, JobError>,
{
    /// Performs the whole effect. `publish` must atomically move the result from the temporary name (first argument) to
    /// the key (second argument).
    pub async fn publish(
        self,
        publish: impl AsyncFnOnce(&str, &str) -> Result<(), JobError>,
    ) -> Result<(), JobError> {
        let Self(effect, probe, run) = self;
        effect.check()?;
        let steps = effect.steps;
        steps.job.admit_effect().await;

        let earlier = steps.progress().reserved.take();
        let is_first = earlier.is_none();
        let key = earlier.unwrap_or(effect.key);
        if is_first {
            steps.ledger.reserve(&steps.job, &key).await?;
        }
        steps.pass(Boundary::Reserved).await;

        let mut saved = if is_first { None } else { probe(&key).await? };
        steps.pass(Boundary::Probed).await;

        if saved.is_none() {
            let place = format!("{key}.{:016x}.tmp", random());
            saved = Some(run(&place).await?);
            steps.pass(Boundary::Ran).await;
            // The process may have been suspended for longer than its lease.
            steps.confirm_lease(None).await?;
            publish(&place, &key).await?;
            steps.pass(Boundary::Published).await;
        }
        steps.progress().result = Some(ResultRef { key, saved });
        Ok(())
    }
}
