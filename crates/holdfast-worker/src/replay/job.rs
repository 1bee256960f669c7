//! A job that this worker has claimed.

use std::collections::BTreeMap;
use std::fmt;
use std::future::pending;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use ::client::FiniteValue;
use ::client::jobs::encode;
use jiff::Timestamp;
use job_core::SAFE_DEFAULTS_LEVEL;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use types::QueueName;

use crate::client::part::{Additions, Page, Part, Selection};
use crate::client::trace::{self, Delivery};
use crate::replay::carryover::Carryover;
use crate::replay::handler_task::idly;
use crate::replay::lease::{Grantor, Lease, refused};
use crate::replay::memory::{Memory, NOW, result_of};
use crate::replay::path::diverged;
use crate::replay::phase::{CurrentPhase, Phase};
use crate::replay::run::Run;
use crate::replay::step_state::{StepOptions, StepState, UnfinishedStep, current_step};
use crate::values::completion::{Completion, Draft};
use crate::values::error::JobError;
use crate::values::job_info::{ChildCounts, Parent};
use crate::values::last_failure::LastFailure;
use crate::values::new_job::{NewJob, without_nulls};
use crate::values::recorded::enclose;
use crate::values::result::ResultRef;
use crate::values::retry::Backoff;

const PROGRESS_TEXT_BYTES_MAX: usize = 256;

/// A job with its decoded payload. The methods of [`Claimed`] are available through `Deref`.
pub struct Job<T> {
    pub payload: T,
    pub(crate) claimed: Arc<Claimed>,
}

/// One delivery of a job.
pub struct Claimed {
    pub(crate) claim: Claim,
    pub(crate) lease: Lease,
    draft: Mutex<Draft>,
    run: Mutex<Run>,
    pub(crate) carryover: Carryover,
    pub(crate) phase: CurrentPhase,
}

/// A job as the server delivers it. A plain message lacks most fields.
#[derive(Default, Deserialize)]
pub(crate) struct Claim {
    pub(crate) id: String,
    pub(crate) queue: String,
    pub(crate) kind: Option<String>,
    pub(crate) payload_version: Option<u32>,
    pub(crate) attempt: u32,
    #[serde(default)]
    pub(crate) crashes: u8,
    /// Number of failed attempts that count against `max_attempts`.
    pub(crate) failures: Option<u16>,
    pub(crate) result: Option<ResultRef>,
    pub(crate) checkpoint: Option<String>,
    pub(crate) payload: Option<Box<RawValue>>,
    pub(crate) body: Option<String>,
    pub(crate) lease: String,
    pub(crate) group: Option<String>,
    #[serde(default)]
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) timeout_seconds: Option<u32>,
    pub(crate) max_attempts: Option<u16>,
    pub(crate) own_max_attempts: Option<bool>,
    pub(crate) scheduled_at: Option<String>,
    pub(crate) created: Option<String>,
    pub(crate) run_at: Option<String>,
    pub(crate) expires_at: Option<String>,
    pub(crate) parent: Option<Parent>,
    /// The feature level of the server. A server that reports none is too old for this library.
    pub(crate) feature_level: Option<u32>,
    /// Digest of the kind, the payload version and the payload.
    #[serde(default)]
    pub(crate) digest: String,
    #[serde(default)]
    pub(crate) parts: u32,
    pub(crate) children: Option<ChildCounts>,
    /// The idempotency key assigned by the workflow that submitted this job as a child, follow-up or continuation.
    pub(crate) key: Option<String>,
    #[serde(default)]
    pub(crate) returns: bool,
    pub(crate) woken_by: Option<String>,
    #[serde(default)]
    pub(crate) accepts_divergence: bool,
    /// The job's own backoff, or else the handler's.
    pub(crate) backoff: Option<Backoff>,
    #[serde(default)]
    pub(crate) steps: Vec<UnfinishedStep>,
    /// Names of the pending waits, and of the wait that woke the job.
    #[serde(default)]
    pub(crate) wait_names: Vec<String>,
    /// Names of the marked steps.
    #[serde(default)]
    pub(crate) undos: Vec<String>,
    /// Whether the library of 0.4.0 ran the job with its option `cleanup`, so that any step may need an undo.
    #[serde(default)]
    pub(crate) cleanup: bool,
    #[serde(default)]
    pub(crate) cancelling: bool,
    /// Whether this is a failure delivery: the job has failed for good, and only its failure hook is to run.
    #[serde(default)]
    pub(crate) on_failure: bool,
    pub(crate) error: Option<ClaimedError>,
    /// The code of the last attempt, whereas `error` may have the reason for a quarantine.
    pub(crate) error_code: Option<String>,
    pub(crate) failed_step: Option<String>,
}

/// The last error of a claimed job.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ClaimedError {
    pub(crate) code: String,
    pub(crate) message: String,
    pub(crate) error_type: Option<String>,
    pub(crate) stack: Option<String>,
}

impl Claim {
    /// Delivers the test kit's in-memory job. Returns `None` if the job has ended, is quarantined or is already
    /// running.
    pub(crate) fn in_memory(memory: &Memory, payload: &str) -> Option<Self> {
        let parts = memory.parts();
        let mut job = memory.job();
        job.deliver(true, None, NOW).ok()?;

        Some(Self {
            id: job.spec.id.to_string(),
            queue: "test".to_owned(),
            attempt: job.attempt,
            max_attempts: Some(job.max_attempts),
            result: result_of(&job),
            checkpoint: job.checkpoint.as_ref().map(|text| text.0.to_string()),
            body: Some(payload.to_owned()),
            digest: format!("{:016x}", u64::from_be_bytes(job.spec.digest)),
            failures: Some(job.failures()),
            created: Some(memory.created.to_string()),
            parts: parts.count(),
            children: Some(ChildCounts {
                queued: parts.child_count(),
                ..ChildCounts::default()
            }),
            woken_by: parts.woken_by.clone(),
            steps: parts.unfinished_steps(),
            wait_names: parts.wait_names(),
            undos: parts.marks.iter().cloned().collect(),
            cancelling: parts.is_cancelling,
            ..Self::default()
        })
    }

    /// Returns the path of the job in the jobs API.
    pub(crate) fn path(&self) -> String {
        format!("/jobs/{}/{}", encode(&self.queue), encode(&self.id))
    }

    pub(crate) fn payload_version(&self) -> u32 {
        self.payload_version.unwrap_or(1)
    }

    pub(crate) fn unfinished_step(&self, name: &str) -> Option<&UnfinishedStep> {
        self.steps.iter().find(|step| step.name == name)
    }

    /// Returns whether the claim is a job, and not a plain message.
    pub(crate) const fn is_job(&self) -> bool {
        self.max_attempts.is_some()
    }

    /// Returns whether the server knows the step `check` and the field `ran` of a snooze. During a rolling upgrade, a
    /// cluster does not.
    pub(crate) fn has_current_server(&self) -> bool {
        self.feature_level >= Some(SAFE_DEFAULTS_LEVEL)
    }

    pub(crate) fn last_failure(&self) -> LastFailure {
        let error = self.error.clone().unwrap_or_default();
        let has_failed_by_itself = !["expired", "worker_crashed"].contains(&error.code.as_str());
        let code = match &self.error_code {
            Some(code) if has_failed_by_itself => code.clone(),
            Some(_) | None => error.code.clone(),
        };

        LastFailure {
            code,
            reason: error.code,
            message: error.message,
            error_type: error.error_type,
            stack: error.stack,
            step: self.failed_step.clone(),
        }
    }

    /// Returns the handler's attempt limit if it applies: the claim is a job without its own limit.
    pub(crate) fn attempt_limit_from(&self, handler_limit: Option<u16>) -> Option<u16> {
        if self.is_job() && self.own_max_attempts != Some(true) {
            handler_limit
        } else {
            None
        }
    }
}

impl Claimed {
    pub(crate) fn new(claim: Claim, lease: Lease, phase: CurrentPhase, carryover: Carryover) -> Arc<Self> {
        lease.note_cancel(false, claim.cancelling);

        let mut run = Run::default();
        run.is_cancelled = claim.cancelling;
        run.undos.marks.extend(claim.undos.iter().cloned());
        run.has_added_children = claim
            .children
            .is_some_and(|children| children.queued + children.running + children.waiting > 0);

        Arc::new(Self {
            claim,
            lease,
            draft: Mutex::default(),
            run: Mutex::new(run),
            carryover,
            phase,
        })
    }

    pub(crate) fn in_memory(claim: Claim, memory: &Memory, is_workflow: bool) -> Arc<Self> {
        let lease = Lease::new(Grantor::Memory(memory.clone()), u32::MAX, None, is_workflow);
        Self::new(claim, lease, CurrentPhase::default(), memory.carryover.clone())
    }

    /// Returns the job id, or the message id of a plain message.
    pub fn id(&self) -> &str {
        &self.claim.id
    }

    /// Returns the name of the queue.
    pub fn queue(&self) -> &str {
        &self.claim.queue
    }

    /// Returns the kind, if the sender set one.
    pub fn kind(&self) -> Option<&str> {
        self.claim.kind.as_deref()
    }

    /// Returns the version of the payload.
    pub fn payload_version(&self) -> u32 {
        self.claim.payload_version()
    }

    /// Returns the number of this attempt at the job, starting at 1. [`Job::attempt`] also knows the attempts of a step.
    pub const fn attempt(&self) -> u32 {
        self.claim.attempt
    }

    /// Returns the number of failed attempts after which the job is quarantined: the job's own limit, or else the
    /// handler's or the queue's. Returns `None` for a plain message.
    pub fn max_attempts(&self) -> Option<u16> {
        self.lease.max_attempts.or(self.claim.max_attempts)
    }

    /// Returns whether a workflow awaits this job's output as the result of a `gather`.
    pub const fn is_output_awaited(&self) -> bool {
        self.claim.returns
    }

    /// Returns the scheduled run time, in RFC 3339, if a schedule submitted the job. The time is the same in every
    /// attempt.
    pub fn scheduled_at(&self) -> Option<&str> {
        self.claim.scheduled_at.as_deref()
    }

    /// Returns the time at which the job was submitted. Returns `None` for a plain message.
    pub fn created(&self) -> Option<SystemTime> {
        system_time(self.claim.created.as_deref()?)
    }

    /// Returns the earliest start, if the job was submitted with [`NewJob::run_at`].
    pub fn run_at(&self) -> Option<SystemTime> {
        system_time(self.claim.run_at.as_deref()?)
    }

    /// Returns the time after which no attempt starts, if the job [expires](NewJob::expires).
    pub fn expires_at(&self) -> Option<SystemTime> {
        system_time(self.claim.expires_at.as_deref()?)
    }

    /// Returns the workflow whose `gather` has added this job as a child.
    pub const fn parent(&self) -> Option<&Parent> {
        self.claim.parent.as_ref()
    }

    /// Returns whether this delivery runs the job's [failure hook](crate::Handler::on_failure), and not its handler.
    pub const fn is_failure_delivery(&self) -> bool {
        self.claim.on_failure
    }

    /// Returns whether the worker is stopping. A long-running handler then has the grace period to store a checkpoint
    /// and snooze.
    pub fn stopping(&self) -> bool {
        self.phase.has_reached(Phase::Stopping)
    }

    /// Waits until the worker is [stopping](Self::stopping).
    pub async fn until_stopping(&self) {
        idly(self.phase.reached(Phase::Stopping)).await;
    }

    /// Returns the last checkpoint of an earlier attempt. Each step of a workflow has its own checkpoint, and sees no
    /// other.
    pub fn checkpoint(&self) -> Option<&str> {
        match current_step() {
            Some(step) => self.claim.unfinished_step(&step.name)?.checkpoint.as_deref(),
            None => self.claim.checkpoint.as_deref(),
        }
    }

    /// Returns the result key that an earlier attempt reserved on the server.
    pub fn reserved(&self) -> Option<&str> {
        self.claim.result.as_ref().map(|result| result.key.as_str())
    }

    /// Returns the group, if the sender set one or the job has inherited one.
    pub fn group(&self) -> Option<&str> {
        self.claim.group.as_deref()
    }

    /// Returns the metadata that the job was submitted with.
    pub const fn metadata(&self) -> &BTreeMap<String, String> {
        &self.claim.metadata
    }

    /// Reports the job's progress to callers and operators. This does not wait for the server: the latest value is sent
    /// within a second.
    ///
    /// The text may be empty, and is cut to 256 bytes.
    pub fn progress(&self, done: u64, total: impl Into<Option<u64>>, text: &str) {
        let text = &text[..text.floor_char_boundary(PROGRESS_TEXT_BYTES_MAX)];
        let text = Some(text).filter(|text| !text.is_empty());
        let total: Option<u64> = total.into();
        let progress = json!({ "done": done, "total": total, "text": text });
        self.lease.set_progress(without_nulls(progress));
    }

    /// Sets the job's output, which callers receive if this attempt succeeds. The limit is 1 MiB of JSON.
    pub fn set_output(&self, output: &impl Serialize) -> Result<(), JobError> {
        let output = serde_json::to_value(FiniteValue(output));
        self.store_output(output, None)
    }

    /// Sets the output like [`Self::set_output`], from text that is already JSON. Numbers keep all their digits.
    pub fn set_output_json(&self, json: &str) -> Result<(), JobError> {
        // A `Value` cannot hold all valid JSON, such as half a surrogate pair. The server receives the original text
        // either way.
        let as_text = |_| serde_json::from_str::<&RawValue>(json).map(|_| json.into());
        self.store_output(serde_json::from_str(json).or_else(as_text), Some(json))
    }

    fn store_output(&self, output: serde_json::Result<Value>, text: Option<&str>) -> Result<(), JobError> {
        self.reject_in_hook()?;

        let object = output
            .as_ref()
            .ok()
            .filter(|output| self.claim.returns && output.is_object());
        match object.and_then(|object| enclose(&text.map_or_else(|| object.to_string(), str::to_owned))) {
            Some(envelope) => self
                .draft()
                .set_output(serde_json::from_str(&envelope), Some(&envelope)),
            None => self.draft().set_output(output, text),
        }
    }

    /// Adds a follow-up job, which is submitted in the same commit as this attempt's success and discarded if the
    /// attempt fails. A job can have up to 100 follow-ups. A follow-up inherits the job's group, unless it has its own or
    /// is [`NewJob::without_group`].
    ///
    /// In a workflow, a follow-up with the job's own queue and id continues the job: the job restarts with the new
    /// payload and no recorded steps, and keeps its unread signals.
    pub fn follow_up(&self, queue: &str, mut job: NewJob) -> Result<(), JobError> {
        self.reject_in_hook()?;
        self.reject_inside_step(&"a follow-up")?;
        if self.draft().completion.keeps_options {
            // The handler has called `continue_with` in another branch.
            return Err(JobError::suspended());
        }

        let has_own_id = queue == self.queue() && job.id == self.id();
        let continues = has_own_id && self.lease.is_workflow;
        if has_own_id && !continues {
            let text = "a follow-up with the job's own id continues the job only under `worker.workflow`";
            tracing::warn!(job = ?self, "{text}");
        }

        let has_key = self.lease.is_workflow && (continues || job.has_random_id());
        trace::inject_current(&mut job);
        let job = job.encode_dependent();
        let mut job = job.map_err(|error| JobError::permanent("invalid_follow_up", error))?;
        job["queue"] = queue.into();

        let mut draft = self.draft();
        if has_key {
            job["key"] = self
                .derive_key(&format!("follow-up\n{}", draft.completion.jobs.len()))
                .into();
        }
        draft.add_follow_up(job)?;

        if continues {
            draft.completion.continues_after.get_or_insert_default();
        }
        Ok(())
    }

    /// Leaves the handler of a workflow, and continues the job with a new payload, like a [follow-up](Self::follow_up)
    /// with the job's own id. The job keeps its kind, group, unique key, metadata and other options, and its unread
    /// messages.
    ///
    /// Running steps finish first, and no later call begins. An invalid call quarantines the job.
    pub async fn continue_with(&self, payload: &impl Serialize) -> ! {
        match self.add_continuation(payload) {
            Err(error) if self.is_failure_delivery() => self.run().end_handler(Err(error), true),
            Ok(()) => self.run().end_handler(Ok(()), true),
            Err(error) => drop(self.run().mistake(error)),
        }
        pending().await
    }

    fn add_continuation(&self, payload: &impl Serialize) -> Result<(), JobError> {
        self.reject_in_hook()?;
        if !self.lease.is_workflow {
            let message = "`continue_with` needs a handler that is registered with `Worker::workflow`";
            return Err(JobError::permanent("invalid", message));
        }
        if self.draft().completion.keeps_options {
            return Ok(());
        }

        let next =
            NewJob::new("", payload).map_err(|error| JobError::permanent("invalid_follow_up", error))?;
        let mut next = next.id(self.id());
        next.kind.clone_from(&self.claim.kind);
        next.payload_version = self.claim.payload_version;

        self.follow_up(self.queue(), next)?;
        self.draft().completion.keeps_options = true;
        Ok(())
    }

    /// Fails unless this job can have steps and waits.
    pub(crate) fn check_steps(&self) -> Result<(), JobError> {
        let message = if !self.lease.is_workflow {
            return Err(JobError::unsupported(
                "steps need a workflow; register the handler with `worker.workflow`",
            ));
        } else if !self.claim.is_job() {
            "a plain message cannot have steps; submit it as a job"
        } else if self.queue().ends_with(QueueName::FIFO_SUFFIX) {
            "a job in a FIFO queue cannot have steps, because it would block its group; use a standard queue"
        } else {
            return Ok(());
        };
        Err(JobError::permanent("invalid", message))
    }

    /// Returns the state in which a step begins in this run.
    pub(crate) fn step_state(&self, name: &str, options: StepOptions) -> StepState {
        let earlier = self.claim.unfinished_step(name).cloned().unwrap_or_default();
        StepState {
            options,
            earlier,
            ..StepState::default()
        }
    }

    pub(crate) fn had_children(&self) -> bool {
        self.claim.children.is_some_and(|children| children.total() > 0)
    }

    /// Returns the text that a ledger (the store of finished jobs) saves when the job is done: the result, the output
    /// and the follow-ups, if there are any.
    ///
    /// [`Begun::ended`](crate::Begun::ended) reads the record.
    pub fn record(&self, result: Option<&ResultRef>) -> Option<String> {
        self.completion().record(result.cloned())
    }

    /// Returns the output and follow-ups that the job would succeed with now.
    pub(crate) fn completion(&self) -> Completion {
        let mut completion = self.draft().completion.clone();
        completion.returns = self.claim.returns && !self.is_failure_delivery();
        if let Some(signals) = &mut completion.continues_after {
            signals.extend(self.run().read_signals.iter().cloned());
        }
        completion
    }

    pub(crate) fn key(&self) -> String {
        let key = self.claim.key.clone();
        key.unwrap_or_else(|| format!("{}/{}", self.queue(), self.id()))
    }

    /// Returns the id under which a database ledger records the job as done: the assigned idempotency key if there is
    /// one, and otherwise the job id. The key is preferred, because a continued job keeps its id and a child's id
    /// changes with a fresh replay.
    #[cfg(any(feature = "postgres", feature = "sqlite"))]
    pub(crate) fn ledger_id(&self) -> &str {
        self.claim.key.as_deref().unwrap_or(self.id())
    }

    /// Derives the idempotency key for a step, child or follow-up. Every library derives the same key, so the key
    /// survives porting the handler to another language.
    pub(crate) fn derive_key(&self, name: &str) -> String {
        let job = self
            .claim
            .key
            .clone()
            .unwrap_or_else(|| [self.queue(), self.id()].join("\n"));
        let hash = Sha256::digest([&job, &self.claim.digest, name].join("\n"));
        hex::encode(&hash[..16])
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        let seconds = self.claim.timeout_seconds.or(self.lease.timeout_seconds())?;
        Some(Duration::from_secs(seconds.into()))
    }

    /// Returns whether a transient error would quarantine the job.
    pub(crate) fn is_last_attempt(&self) -> bool {
        let failures = if self.run().has_advanced {
            0
        } else {
            self.claim.failures.unwrap_or(0)
        };
        self.max_attempts()
            .is_some_and(|attempts| failures + 1 >= attempts)
    }

    /// Adds to the job's history. Returns `None` if the server has no free space.
    pub(crate) async fn add_parts(&self, additions: Additions<'_>) -> Result<Option<Page>, JobError> {
        self.lease.add_parts(additions).await.map_err(refused)
    }

    pub(crate) async fn read_parts(&self, selection: Selection<'_>) -> Result<Vec<Part>, JobError> {
        self.lease.read_parts(selection).await.map_err(refused)
    }

    /// Holds back an effect outside steps once the run has stopped, or the job is cancelled or continued.
    pub(crate) async fn admit_effect(&self) {
        let is_over = self.run().stop.is_some() || self.run().ended.is_some() || self.lease.is_cancelling();
        if is_over && current_step().is_none() {
            pending::<()>().await;
        }
    }

    /// Fails if a workflow's handler has not reached the last step or wait that earlier runs reached, or a rollback.
    pub(crate) fn check_path(&self) -> Result<(), JobError> {
        let run = self.run();
        run.path.check_rollbacks()?;
        if !self.lease.is_workflow || self.claim.accepts_divergence {
            return Ok(());
        }

        let last_step = if run.has_advanced {
            None
        } else {
            run.path.last_step.as_ref()
        };
        let mut expected = self.claim.woken_by.iter().chain(last_step);
        match expected.find(|name| !run.names.contains(*name)) {
            Some(name) => Err(diverged(&format!(
                "the handler returned without reaching {name}, as an earlier run did"
            ))
            .in_step(name)),
            None => Ok(()),
        }
    }

    /// Returns whether the job ends or is quarantined if this error is reported.
    pub(crate) fn is_final(&self, error: &JobError) -> bool {
        error.is_permanent() || error.is_transient() && self.is_last_attempt()
    }

    /// Fails in a failure hook, whose job cannot record anything or succeed.
    pub(crate) fn reject_in_hook(&self) -> Result<(), JobError> {
        if !self.is_failure_delivery() {
            return Ok(());
        }
        let message = "an `on_failure` hook cannot have steps, follow-ups or an output; submit a job with a client instead";
        Err(JobError::permanent("invalid", message))
    }

    /// Rejects an operation inside a step. Later deliveries skip the code of a recorded step, and so would skip the
    /// operation.
    #[track_caller]
    pub(crate) fn reject_inside_step(&self, what: &dyn fmt::Display) -> Result<(), JobError> {
        let Some(step) = current_step() else {
            return Ok(());
        };
        let message = format!("{what} cannot be inside a step; move it before or after that step");
        let error = JobError::permanent("nested_step", message);
        Err(self.run().mistake(error.in_step(&step.name)))
    }

    pub(crate) fn draft(&self) -> MutexGuard<'_, Draft> {
        self.draft.lock().expect("no handler runs under this lock")
    }

    pub(crate) fn run(&self) -> MutexGuard<'_, Run> {
        self.run.lock().expect("no handler runs under this lock")
    }

    pub(crate) fn delivery(&self) -> Delivery<'_> {
        Delivery {
            queue: self.queue(),
            id: self.id(),
            kind: self.kind(),
            attempt: self.attempt(),
            metadata: self.metadata(),
        }
    }

    pub(crate) fn text(&self) -> &str {
        let json = self.claim.payload.as_deref().map(RawValue::get);
        json.or(self.claim.body.as_deref()).unwrap_or("null")
    }
}

impl<T> Job<T> {
    /// Returns the number of this attempt, starting at 1. Inside a step of a workflow, that is the step's attempt.
    pub fn attempt(&self) -> u32 {
        current_step().map_or(self.claimed.attempt(), |attempt| attempt.number.into())
    }

    /// Returns the limit on attempts like [`Claimed::max_attempts`]. Inside a step of a workflow, that is the step's
    /// limit.
    pub fn max_attempts(&self) -> Option<u16> {
        let of_step = current_step().map(|attempt| attempt.max_attempts);
        of_step.or(self.claimed.max_attempts())
    }
}

impl<T> Deref for Job<T> {
    type Target = Claimed;

    fn deref(&self) -> &Claimed {
        &self.claimed
    }
}

impl<T> fmt::Debug for Job<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.claimed.fmt(f)
    }
}

impl fmt::Debug for Claimed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Job({}/{}, attempt {})",
            self.queue(),
            self.id(),
            self.attempt()
        )
    }
}

fn system_time(text: &str) -> Option<SystemTime> {
    text.parse::<Timestamp>().ok()?.try_into().ok()
}
