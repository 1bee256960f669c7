//! `GET /api/v1/jobs/{tenant}/{queue}/{id}`: one job with its timeline.

use std::collections::BTreeMap;
use std::sync::Arc;

use admin_model::jobs::JobRow;
use broker::{Broker, BrokerError};
use job_core::limits::REMEMBERED_SECONDS;
use job_core::{ErrorDetail, Job, JobId, State, WaitReason};
use queue_core::{Content, QueueError, QueueView};
use rest_api::{HoldReasons, metadata_of};
use rest_model::backoff::BackoffJson;
use rest_model::timeline::EarlierErrorJson;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use topics::timestamp;
use types::QueueKey;

use crate::access::directory::Directory;
use crate::jobs::row::{first_and_last, job_row, millis_between};
use crate::jobs::timeline::JobTimeline;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{not_found, refused};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint, Method, Nothing, Route};
use crate::sampler::Sampler;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

/// Maximum age of the cached queue sample that is used to check whether failures block a job. A
/// sample covers all queues, so requests share one sample.
const SAMPLE_AGE_SECONDS: u32 = 1;

pub(crate) struct ShowJob;

#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct JobPath {
    /// Account number (12 digits) or name
    tenant: String,
    /// Name of the queue that the job was submitted to
    queue: String,
    /// Id of the job
    id: String,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct JobQuery {
    /// Shows input, output, metadata, result, checkpoint, unique key, error type, stack trace, and the texts of errors and progress; needs the right to read bodies, and the audit log records it
    #[serde(default)]
    reveal: bool,
    /// Shows only the job's return value, as `output`; needs the right to read bodies, and the audit log records it
    #[serde(default)]
    output: bool,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct JobDetail {
    #[serde(flatten)]
    row: JobRow,
    run_at: Option<String>,
    /// The time after which no attempt starts
    expires_at: Option<String>,
    /// The lifetime that the job was submitted with
    expires_seconds: Option<u32>,
    /// Time limit for one attempt: the job's own limit, or else the limit of its last handler
    timeout_seconds: Option<u32>,
    backoff: Option<BackoffJson>,
    /// The latest progress reported by the job's worker
    progress: Option<JobProgress>,
    /// The schedule that submitted the job
    schedule: Option<String>,
    output_bytes: Option<u32>,
    is_cancel_requested: bool,
    replays: u32,
    /// Number of times that the job was submitted again
    repetitions: u32,
    /// Number of calls from workers that no longer held the job
    late_calls: u32,
    /// Time from the job's creation to its end
    took_millis: Option<u64>,
    /// Latest time until which the server remembers the ended job
    known_until: Option<String>,
    result_state: Option<JobResultState>,
    /// The input is deleted when the job ends
    has_input: bool,
    /// The actions that the job's state allows
    actions: Vec<JobAction>,
    #[serde(flatten)]
    timeline: JobTimeline,
    /// Null without `reveal`
    revealed: Option<JobContents>,
    /// The job's return value as JSON text; only with `output`, and if the job has one
    #[serde(skip_serializing_if = "Option::is_none")]
    output: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct JobProgress {
    done: Option<u64>,
    total: Option<u64>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum JobResultState {
    Reserved,
    Saved,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum JobAction {
    Run,
    Cancel,
    Replay,
    Discard,
}

#[derive(Debug, Serialize, JsonSchema)]
struct JobContents {
    /// The payload as text, exactly as it was submitted; submit a copy with it as `body`
    input: Option<String>,
    /// The job's message group
    group: Option<String>,
    /// Empty once the job has ended
    metadata: BTreeMap<String, String>,
    /// The job's return value, as JSON text
    output: Option<String>,
    unique_key: Option<String>,
    progress_text: Option<String>,
    error_message: Option<String>,
    /// The type of the last error; null once the job has ended
    error_type: Option<String>,
    /// The stack trace of the last error; null once the job has ended
    stack: Option<String>,
    /// Up to 9 failures before the last one, oldest first; empty once the job has ended
    earlier_errors: Vec<EarlierErrorJson>,
    checkpoint: Option<String>,
    result: Option<JobResult>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct JobResult {
    key: String,
    sha256: Option<String>,
    size: Option<u64>,
}

impl Route for ShowJob {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/jobs/{tenant}/{queue}/{id}";
    type Path = JobPath;
    type Query = JobQuery;
    type Body = Nothing;
    type Reply = JobDetail;
}

impl Endpoint for ShowJob {
    const SUMMARY: &'static str = "Shows a job with its events, its attempts, and who had it when";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, AuditLog, Broker, Arc<Directory>, Arc<Sampler>);

    async fn run(
        (resolver, audit, broker, directory, sampler): &Self::Services,
        call: Call<Self>,
    ) -> Result<JobDetail, AdminAnswer> {
        let context = &call.context;
        let JobPath { tenant, queue, id } = call.path;
        let key = resolver.queue_key(context, &tenant, &queue).await?;
        if call.query.reveal || call.query.output {
            context.caller.require_bodies()?;
        }

        let missing = || {
            let hint = "a job is forgotten 14 days after its end, or when its queue is purged; list them: GET /api/v1/jobs";
            not_found("job", &id, Some(hint.to_owned()))
        };
        let job = match broker
            .job(key.clone(), id.parse::<JobId>().map_err(|_| missing())?)
            .await
        {
            Err(BrokerError::Queue(QueueError::NoSuchJob)) => None,
            Err(BrokerError::Queue(QueueError::NoSuchQueue)) => return Err(not_found("queue", &queue, None)),
            answer => answer.map_err(|error| refused(&error))?.job,
        };
        let job = job.ok_or_else(missing)?;

        let revealed = if call.query.reveal {
            Some(reveal(audit, broker, &context.caller, &key, &job).await?)
        } else {
            None
        };
        let output = if call.query.output {
            Box::pin(reveal_output(audit, broker, &context.caller, &key, &job)).await?
        } else {
            None
        };

        let wait = job.current_wait(None, broker.wall_now());
        let is_snoozed = wait.is_some_and(|wait| wait.reason == WaitReason::Snoozed);
        let queue = if is_snoozed {
            sampled_queue(sampler, &key).await?
        } else {
            None
        };
        let causes = queue.and_then(|queue| queue.causes);
        let is_held_back = causes.is_some_and(|causes| causes.is_held_back(&job));

        let holds = broker.job_holds(vec![key.clone()]).await;
        let holds = holds.map_err(|error| refused(&error))?;
        let reasons = holds.into_iter().next().map(HoldReasons::new);
        let hold = reasons.and_then(|reasons| reasons.reason_for(&job));

        let detail = job_detail(broker, directory, &key, &job, (hold, is_held_back), revealed);
        Ok(JobDetail { output, ..detail })
    }
}

async fn sampled_queue(sampler: &Sampler, key: &QueueKey) -> Result<Option<QueueView>, AdminAnswer> {
    let sample = sampler.sample_within(Some(SAMPLE_AGE_SECONDS)).await?;
    Ok(sample.queue(key).map(|queue| queue.view.clone()))
}

/// Reads a job's output, and records in the audit log that the caller has read the job's contents.
async fn reveal_output(
    audit: &AuditLog,
    broker: &Broker,
    caller: &Caller,
    key: &QueueKey,
    job: &Job,
) -> Result<Option<String>, AdminAnswer> {
    let output = match job.extras().output {
        Some(_) => broker.job_output(key.clone(), job.spec.id.clone()).await,
        None => Ok(None),
    };
    let output = output.map_err(|error| refused(&error))?;

    let note = AuditNote {
        action: "job.reveal",
        target: &format!("{key}/{}", job.spec.id),
        detail: "",
    };
    audit.note_once_a_minute(caller, note).await?;

    Ok(output.map(|output| String::from_utf8_lossy(&output.bytes).into_owned()))
}

async fn reveal(
    audit: &AuditLog,
    broker: &Broker,
    caller: &Caller,
    key: &QueueKey,
    job: &Job,
) -> Result<JobContents, AdminAnswer> {
    let stored = broker.job_content(key.clone(), job.spec.id.clone()).await;
    let stored = stored.map_err(|error| refused(&error))?;

    let output = reveal_output(audit, broker, caller, key, job).await?;

    let extras = job.extras();
    let content = stored
        .as_ref()
        .and_then(|stored| Content::decode(&stored.bytes).ok());
    let message = job.error.as_ref().map(|error| error.message());
    let detail = extras.error_detail.as_deref();
    let metadata = content.iter().flat_map(metadata_of);

    Ok(JobContents {
        metadata: metadata
            .map(|(name, text)| (name.to_owned(), text.to_owned()))
            .collect(),
        output,
        unique_key: extras.unique_key.as_ref().map(|key| key.0.to_string()),
        progress_text: extras
            .progress
            .as_ref()
            .and_then(|progress| progress.text.as_deref())
            .map(str::to_owned),
        input: content.as_ref().map(|content| content.body.to_owned()),
        group: content.and_then(|content| content.group).map(str::to_owned),
        error_message: message.filter(|message| !message.is_empty()).map(str::to_owned),
        error_type: detail.and_then(ErrorDetail::error_type).map(str::to_owned),
        stack: detail.and_then(ErrorDetail::stack).map(str::to_owned),
        earlier_errors: EarlierErrorJson::all_of(job),
        checkpoint: job.checkpoint.as_ref().map(|checkpoint| checkpoint.0.to_string()),
        result: job.result.as_ref().map(|result| JobResult {
            key: result.key.to_string(),
            sha256: result.saved.map(|(hash, _)| hex::encode(hash)),
            size: result.saved.map(|(_, size)| size),
        }),
    })
}

fn job_detail(
    broker: &Broker,
    directory: &Directory,
    key: &QueueKey,
    job: &Job,
    (hold, is_held_back): (Option<WaitReason>, bool),
    revealed: Option<JobContents>,
) -> JobDetail {
    let now = broker.wall_now();
    let [created, changed] = first_and_last(job);
    let ended = job.has_ended().then_some(changed);
    let extras = job.extras();

    JobDetail {
        row: job_row(key, job, hold, is_held_back, &directory.records().tenants, now),
        run_at: job.spec.run_at.map(timestamp),
        expires_at: extras.expiry.map(|expiry| timestamp(expiry.wall)),
        expires_seconds: extras.expires_seconds,
        timeout_seconds: job.timeout_seconds(),
        backoff: extras.backoff.map(Into::into),
        progress: extras.progress.as_ref().map(|progress| JobProgress {
            done: progress.done,
            total: progress.total,
        }),
        schedule: extras.schedule.as_ref().map(ToString::to_string),
        output_bytes: extras.output.map(|output| output.text_bytes()),
        is_cancel_requested: job.is_cancel_requested,
        replays: job.epoch,
        repetitions: job.repetitions.map_or(0, |(count, _)| count),
        late_calls: job.late_calls,
        took_millis: ended.map(|ended| millis_between(created, ended)),
        known_until: ended.map(|ended| timestamp(ended.plus_seconds(REMEMBERED_SECONDS))),
        result_state: job.result.as_ref().map(|result| {
            if result.saved.is_some() || job.state == State::Succeeded {
                JobResultState::Saved
            } else {
                JobResultState::Reserved
            }
        }),
        has_input: ended.is_none(),
        actions: match job.state {
            State::Running => vec![JobAction::Cancel],
            // Offer `Run` for every queued job, because a delayed job is also `Queued` and only its message records the
            // delay. `Run` is harmless for a job that is already due.
            State::Queued | State::Waiting => vec![JobAction::Run, JobAction::Cancel],
            // A cancel runs the undos, which a discard would skip.
            State::Quarantined if job.has_due_undos() && !job.is_cancelling() => {
                vec![JobAction::Replay, JobAction::Cancel, JobAction::Discard]
            }
            State::Quarantined => vec![JobAction::Replay, JobAction::Discard],
            State::Succeeded | State::Cancelled | State::Discarded => Vec::new(),
        },
        timeline: JobTimeline::new(key.name.as_str(), job, now),
        revealed,
        output: None,
    }
}
