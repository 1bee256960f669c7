//! The calls for jobs, one file each, and the functions that several calls share.

pub(super) mod act_on_jobs;
pub(super) mod add_parts;
pub(super) mod cancel_job;
pub(super) mod claim_from_queues;
pub(super) mod claim_jobs;
pub(super) mod delete_schedule;
pub(super) mod discard_job;
pub(super) mod fail_job;
pub(super) mod heartbeat_job;
pub(super) mod job_limits;
mod kept_options;
pub(super) mod list_held_groups;
pub(super) mod list_jobs;
pub(super) mod list_parts;
pub(super) mod list_rows;
pub(super) mod list_schedules;
pub(super) mod pause_jobs;
pub(super) mod pause_schedule;
pub(super) mod put_schedule;
pub(super) mod replay_job;
pub(super) mod report_jobs;
pub(super) mod resume_schedule;
pub(super) mod run_job;
mod run_report;
pub(super) mod run_schedule;
pub(super) mod schedule_fields;
pub(super) mod send_to_job;
pub(super) mod set_job_result;
pub(super) mod show_job;
pub(super) mod show_quarantine;
pub(super) mod show_replay;
pub(super) mod show_schedule;
pub(super) mod signal_job;
pub(super) mod snooze_job;
pub(super) mod start_replay;
pub(super) mod stop_replay;
pub(super) mod submit_job;
pub(super) mod submit_jobs;
mod submitting;
pub(super) mod succeed_job;
pub(super) mod suspend_job;
mod workflows;

use std::str::FromStr;

use api_core::{Access, ApiError, Context, JobRefusal, Reply};
use broker::BrokerError;
use job_core::limits::STEP_STATES_MAX;
use job_core::options::GROUP;
use job_core::{EventRefusal, Filter, Job, JobId, ResultRef, SAFE_DEFAULTS_LEVEL, State};
use queue_core::{Handle, JobAnswer, JobCall, JobChange, JobHolds, QueueError, WorkerReport};
use rest_model::job::JobView;
use rest_model::time::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::{QueueKey, limits, message_text};

use super::view::{MessageView, WorkedView, job_view};
use crate::call::{Call, CallParams};
use crate::field::bad_field;
use crate::shape::Shape;

/// A call without a body.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct EmptyBody {}

/// Returns the key of the queue named in the path, after checking that the caller may make this call on the queue.
fn queue(context: &Context<'_>, params: CallParams<'_>) -> Result<QueueKey, ApiError> {
    named_queue(context, params.queue)
}

/// Returns the key of a queue in the caller's account, after checking the permission `access` instead of the call's own
/// permission.
fn queue_for(context: &Context<'_>, name: &str, access: Access) -> Result<QueueKey, ApiError> {
    named_queue(&with_access(context, access), name)
}

fn named_queue(context: &Context<'_>, name: &str) -> Result<QueueKey, ApiError> {
    context.authorise(QueueKey {
        tenant: context.principal.tenant,
        name: name.parse().map_err(|_| ApiError::QueueDoesNotExist)?,
    })
}

/// Returns a copy of the context that requires `access`, for a part of a call that needs a different permission. An
/// operator gets `Access::Owner` instead, because policies do not apply to operators.
fn with_access<'a>(context: &Context<'a>, access: Access) -> Context<'a> {
    Context {
        access: context.entrance.map_or(Access::Owner, |_| access),
        principal: context.principal.clone(),
        ..*context
    }
}

/// Parses the value of the request field `name`. The error names the field and the reason.
fn parse_field<T: FromStr<Err: ToString>>(name: &str, text: &str) -> Result<T, ApiError> {
    text.parse()
        .map_err(|error: T::Err| ApiError::invalid_value(text, name, &error.to_string()))
}

fn filter(
    code: Option<&str>,
    kind: Option<&str>,
    group: Option<&str>,
    payload_version: Option<u32>,
) -> Result<Filter, ApiError> {
    GROUP.require(group.is_none_or(|group| message_text::check_group_id(group, "group").is_ok()))?;
    Ok(Filter {
        code: code.map(|code| parse_field("code", code)).transpose()?,
        kind: kind.map(|kind| parse_field("kind", kind)).transpose()?,
        payload_version,
        group: group.map(Into::into),
    })
}

fn parse_state(name: &str) -> Result<State, ApiError> {
    let state = State::ALL.into_iter().find(|state| state.name() == name);
    state.ok_or_else(|| {
        let reason = format!("must be one of {}", State::ALL.map(State::name).join(", "));
        ApiError::invalid_value(name, "state", &reason)
    })
}

/// Returns the pause, limits and holds of a queue, as this node knows them.
async fn holds_of(context: &Context<'_>, key: &QueueKey) -> Result<JobHolds, ApiError> {
    let home = context.broker.for_account(key.tenant)?;
    Ok(home.job_holds(vec![key.clone()]).await?.pop().unwrap_or_default())
}

/// Returns the group of a job, which its follow-ups and children inherit. A plain message passes no group on.
async fn group_of(context: &Context<'_>, key: &QueueKey, id: &str) -> Result<Option<Box<str>>, ApiError> {
    match context.broker.job(key.clone(), parse_field("id", id)?).await {
        Ok(answer) => Ok(answer.job.and_then(|job| job.extras().group.clone())),
        Err(BrokerError::Queue(QueueError::NoSuchJob)) => Ok(None),
        Err(error) => Err(refused(error)),
    }
}

pub(super) fn invalid(reason: &str) -> ApiError {
    ApiError::InvalidParameterValue(reason.to_owned())
}

fn check_seconds(name: &str, seconds: Option<u32>, least: u32) -> Result<(), ApiError> {
    let most = limits::VISIBILITY_SECONDS_MAX;
    match seconds {
        Some(seconds) if !(least..=most).contains(&seconds) => Err(bad_field(
            name,
            &format!("whole seconds from {least} to {most}"),
            "60",
        )),
        Some(_) | None => Ok(()),
    }
}

/// The location of a job's result, as reported by a worker.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ResultInput {
    /// 1 to 512 bytes
    key: Box<str>,
    /// In hexadecimal; given with `size`, once the result is saved
    sha256: Option<Box<str>>,
    size: Option<u64>,
}

/// Maximum length in bytes of the key that refers to a job's result.
const RESULT_KEY_BYTES_MAX: usize = 512;

impl ResultInput {
    fn check(self) -> Result<ResultRef, ApiError> {
        if !(1..=RESULT_KEY_BYTES_MAX).contains(&self.key.len()) {
            return Err(invalid("The key of a result must have 1 to 512 bytes."));
        }

        let saved = match (self.sha256.as_deref(), self.size) {
            (None, None) => None,
            (Some(hash), Some(size)) => Some((
                parse_sha256(hash).ok_or_else(|| invalid("sha256 must have 64 hexadecimal digits."))?,
                size,
            )),
            _ => {
                return Err(invalid(
                    "sha256 and size are given together, once the result is saved.",
                ));
            }
        };

        let key = self.key.into();
        Ok(ResultRef { key, saved })
    }
}

fn parse_sha256(text: &str) -> Option<[u8; 32]> {
    hex::FromHex::from_hex(text).ok()
}

/// Applies a worker's report on a leased job, and responds with the job.
async fn work(
    context: &Context<'_>,
    params: CallParams<'_>,
    lease: &str,
    report: WorkerReport,
) -> Result<Reply, ApiError> {
    let (answer, key) = send_worker_report(context, params, lease, report).await?;
    show(context, &key, params.id, &answer)
}

/// Verifies the lease, and sends a worker's report to the owner of the partition.
async fn send_worker_report(
    context: &Context<'_>,
    params: CallParams<'_>,
    lease: &str,
    mut report: WorkerReport,
) -> Result<(JobAnswer, QueueKey), ApiError> {
    // During a rolling upgrade, the delivery counts against the rate after all.
    if let WorkerReport::Snooze { is_unstarted, .. } = &mut report {
        *is_unstarted &= context.broker.feature_level() >= SAFE_DEFAULTS_LEVEL;
    }

    let key = queue(context, params)?;
    let handle = open_lease(context, &key, lease)?;
    send_job_change(context, key, params.id, JobChange::Work(handle, report)).await
}

fn open_lease(context: &Context<'_>, key: &QueueKey, lease: &str) -> Result<Handle, ApiError> {
    context.broker.knows_handles()?;
    let handle = context.broker.open(key.tenant, lease);
    handle.ok_or_else(|| invalid("The lease is not valid for this account."))
}

/// Sends a state change for a job to the owner of the partition, and converts a rejection into an API error.
async fn send_job_change(
    context: &Context<'_>,
    key: QueueKey,
    id: &str,
    change: JobChange,
) -> Result<(JobAnswer, QueueKey), ApiError> {
    let id: JobId = parse_field("id", id)?;
    let wanted = match change {
        JobChange::Cancel { .. } => Some(State::Cancelled),
        JobChange::Discard { .. } => Some(State::Discarded),
        JobChange::Work(..)
        | JobChange::Replay
        | JobChange::ReplayAfresh
        | JobChange::Rewind { .. }
        | JobChange::ReplayIfWanted { .. }
        | JobChange::ReplayAcceptingPath { .. }
        | JobChange::Run
        | JobChange::Wake
        | JobChange::ForgetParts
        | JobChange::IfAt { .. }
        | JobChange::IfUnchanged { .. } => None,
    };
    let is_run = matches!(change, JobChange::Run);

    let outcome = context
        .broker
        .update_job(key.clone(), JobCall { id, step: change })
        .await;
    let answer = outcome.map_err(refused)?;

    let state = answer.job.as_ref().map(|job| job.state);
    match answer.refused {
        // Cancelling a cancelled job, or discarding a discarded job, is a retry and succeeds.
        Some(EventRefusal::Ended) if state == wanted => Ok((answer, key)),
        Some(EventRefusal::NotQueued) if is_run => Err(ApiError::Job(JobRefusal::Quarantined, state)),
        Some(refused) => Err(ApiError::Job(refusal_of(refused), state)),
        None => Ok((answer, key)),
    }
}

const fn refusal_of(refused: EventRefusal) -> JobRefusal {
    match refused {
        EventRefusal::Ended => JobRefusal::Ended,
        EventRefusal::StepsFull => JobRefusal::TooManyParts {
            most: STEP_STATES_MAX as u32,
            what: "unfinished steps, with 256 KiB of checkpoints",
        },
        EventRefusal::NotWanted => JobRefusal::NotWanted,
        EventRefusal::UndosDue => JobRefusal::UndosDue,
        EventRefusal::Undone => JobRefusal::Undone,
        EventRefusal::Expired => JobRefusal::Expired,
        EventRefusal::NotQuarantined => JobRefusal::NotQuarantined,
        EventRefusal::LeaseLost
        | EventRefusal::NotRunning
        | EventRefusal::NotQueued
        | EventRefusal::InHook => JobRefusal::LeaseLost,
    }
}

/// Converts a broker error into the API error for a call on a job.
fn refused(error: BrokerError) -> ApiError {
    let refusal = match error {
        BrokerError::Queue(QueueError::NoSuchJob) => JobRefusal::Missing,
        BrokerError::Queue(QueueError::ForeignReceipt) => JobRefusal::LeaseLost,
        // Among the calls on an existing job, only a replay can conflict.
        BrokerError::Queue(QueueError::JobConflict) => {
            return ApiError::Job(JobRefusal::KeyTaken, Some(State::Quarantined));
        }
        BrokerError::Queue(QueueError::TaskRunning) => {
            return ApiError::Job(JobRefusal::ReplayRunning, Some(State::Running));
        }
        BrokerError::Queue(_)
        | BrokerError::Overloaded
        | BrokerError::NoRoom
        | BrokerError::Throttled(_)
        | BrokerError::Unknown
        | BrokerError::Recovering
        | BrokerError::NotHeld(_)
        | BrokerError::Unavailable(_)
        | BrokerError::Moving
        | BrokerError::Locked
        | BrokerError::NoLeader
        | BrokerError::Stopping => return error.into(),
    };
    ApiError::Job(refusal, None)
}

/// Responds with the current state of a job, or of the plain message that the call changed.
fn show(context: &Context<'_>, key: &QueueKey, id: &str, answer: &JobAnswer) -> Result<Reply, ApiError> {
    let queue = key.name.as_str();
    Ok(context.reply(&match &answer.job {
        Some(job) => WorkedView::Job(Box::new(job_view(queue, job))),
        None => WorkedView::Message(MessageView::new(id, queue)),
    }))
}

impl<'a> MessageView<'a> {
    /// Creates the view of a plain message, which is not a job.
    fn new(id: &str, queue: &'a str) -> Self {
        Self {
            id: id.to_owned(),
            queue,
            kind: None,
            state: State::Running.name(),
            attempt: 0,
        }
    }
}

/// The response to a heartbeat.
#[derive(Debug, Serialize, JsonSchema)]
struct KeptLease {
    lease_until: Option<Time>,
    /// Whether the worker should stop
    cancel: bool,
    /// True if the job was cancelled, and its handler should clean up
    #[serde(skip_serializing_if = "Option::is_none")]
    cancelling: Option<bool>,
}

impl From<JobAnswer> for KeptLease {
    fn from(answer: JobAnswer) -> Self {
        let job = answer.job.as_deref();
        Self {
            lease_until: answer.lease_until.map(Time),
            cancel: job.is_some_and(|job| job.is_cancel_requested),
            cancelling: job.is_some_and(Job::is_cancelling).then_some(true),
        }
    }
}

/// Permission for a worker's calls. A caller who may receive from a queue may also work on the queue's jobs.
const WORKER: Access = Access::Policy("ChangeMessageVisibility");
/// Permission to read jobs, which both senders and workers have.
const READER: Access = Access::OwnerOrAllowed("GetQueueAttributes");
