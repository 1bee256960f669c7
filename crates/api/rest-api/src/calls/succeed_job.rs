//! Marks a job as succeeded, optionally with an output and follow-up jobs.

use std::sync::Arc;

use broker::BrokerError;
use job_core::limits::{FOLLOW_UPS_MAX, OTHER_PARTS_MAX, OUTPUT_BYTES_MAX};
use job_core::{Carryover, EventRefusal, Lineage, SubmissionSource};
use queue_core::{FollowUp, FollowUpError, JobAnswer, QueueError, Success, WorkerReport};
use rest_model::portable::is_portable;
use rest_model::submission::Submission;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use types::{QueueKey, QueueName, limits};
use wire::Text;

use super::kept_options::KeptOptions;
use super::submit_job::job_entry;
use super::submit_jobs::JOB_WORK_BYTES;
use super::{
    Access, ApiError, Call, CallParams, Context, JobRefusal, Reply, ResultInput, Shape, WorkedView,
    bad_field, group_of, invalid, open_lease, parse_field, queue, queue_for, refusal_of, refused,
    send_worker_report, show,
};
use crate::call::read;

/// The call that marks a job as succeeded.
pub(crate) struct SucceedJob;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    result: Option<ResultInput>,
    /// The job's return value: any JSON of up to 1 MiB, less the size of `jobs`
    #[serde(borrow, default, deserialize_with = "present")]
    #[schemars(with = "Option<serde_json::Value>")]
    output: Option<&'a RawValue>,
    /// Up to 100 jobs that are submitted in the same commit, each with its `id`
    #[serde(borrow)]
    #[schemars(with = "Option<Vec<Submission<'a>>>")]
    jobs: Option<Vec<&'a RawValue>>,
    /// Lets a follow-up with the job's own queue and id continue the job, which then keeps no output
    #[serde(rename = "continue")]
    continues: Option<bool>,
    /// The signals that a job drops when it continues; it keeps the others
    #[serde(borrow)]
    read_signals: Option<Vec<Text<'a>>>,
    /// Lets the continuation keep the job's group, unique key, metadata and other options, except those that it names
    keep_options: Option<bool>,
}

/// Deserialises a field so that an explicit `null` becomes `Some`, and only an absent field is `None`.
pub(super) fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

impl Call for SucceedJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/succeed";
    const SUMMARY: &'static str = "Ends the job, keeps its output and the name of its result, submits its follow-ups and deletes its \
         message: all in one step, or nothing. With `continue`, a follow-up with the job's own queue and id keeps the job open instead, \
         with that payload and those options, new keys, and no parts but its unread signals and messages.";
    const ACCESS: Access = Access::Policy("DeleteMessage");
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, WorkedView<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let (answer, key) = succeed(context, path, body).await?;
        show(context, &key, path.id, &answer)
    }
}

/// Validates the body, and reports the job's success to the owner of the partition.
pub(super) async fn succeed(
    context: &Context<'_>,
    params: CallParams<'_>,
    body: Body<'_>,
) -> Result<(JobAnswer, QueueKey), ApiError> {
    let result = body.result.map(ResultInput::check).transpose()?;
    let jobs = body.jobs.unwrap_or_default();
    let carryover = carryover(body.continues, body.read_signals)?;
    let keeps_options = body.keep_options == Some(true);
    if keeps_options && carryover.is_none() {
        return Err(invalid("keep_options needs \"continue\": true."));
    }

    if body.output.is_none() && jobs.is_empty() {
        return send_worker_report(context, params, &body.lease, WorkerReport::Succeed(result)).await;
    }

    let key = queue(context, params)?;
    let mut success = Success {
        id: parse_field("id", params.id)?,
        handle: open_lease(context, &key, &body.lease)?,
        result,
        output: body.output.map(check_output).transpose()?,
        follow_ups: Vec::new(),
    };

    if jobs.len() > FOLLOW_UPS_MAX {
        return Err(bad_field(
            "jobs",
            "a list of up to 100 jobs",
            r#"[{"id": "mail-42"}]"#,
        ));
    }
    if !jobs.is_empty() {
        let kept = if keeps_options {
            Some(Box::pin(KeptOptions::read(context, &key, &success.id)).await?)
        } else {
            None
        };

        let group = Box::pin(group_of(context, &key, params.id)).await?;

        let work = jobs.len() * JOB_WORK_BYTES;
        let checking = || follow_ups(context, params, jobs, kept.as_ref(), group.as_deref());
        success.follow_ups = context.long_work.run(|| Some(key.tenant), work, checking).await?;
    }
    let queues: Vec<_> = success.follow_ups.iter().map(|next| next.queue.clone()).collect();
    if let Some(carryover) = carryover {
        mark_continuation(&key, &mut success, carryover)?;
    }

    let answer = context.broker.succeed_job(key.clone(), success).await;
    let answer = answer.map_err(|error| success_error(error, &queues))?;
    match answer.refused {
        Some(EventRefusal::InHook) => Err(invalid("A failure hook has no output and no follow-ups.")),
        Some(why) => Err(ApiError::Job(refusal_of(why), answer.job.map(|job| job.state))),
        None => Ok((answer, key)),
    }
}

/// Returns the state that a job carries into its next run if the request sets `continue`, and `None` otherwise.
fn carryover(
    continues: Option<bool>,
    read_signals: Option<Vec<Text<'_>>>,
) -> Result<Option<Carryover>, ApiError> {
    let names = read_signals.unwrap_or_default();
    if continues != Some(true) {
        if names.is_empty() {
            return Ok(None);
        }
        return Err(invalid("read_signals needs \"continue\": true."));
    }

    if names.len() > OTHER_PARTS_MAX as usize {
        return Err(bad_field(
            "read_signals",
            "a list of up to 1000 names",
            r#"["approved"]"#,
        ));
    }

    let read = names.iter().map(|name| parse_field("read_signals", name));
    Ok(Some(Carryover::UnreadSignals {
        read: read.collect::<Result<_, _>>()?,
    }))
}

/// Marks the follow-up job that has the same queue and id as the finished job as that job's continuation. Does nothing
/// if there is no such follow-up.
fn mark_continuation(key: &QueueKey, success: &mut Success, carryover: Carryover) -> Result<(), ApiError> {
    let in_queue = success
        .follow_ups
        .iter_mut()
        .filter(|follow_up| follow_up.queue == key.name);
    let mut own = in_queue
        .filter_map(|follow_up| follow_up.entry.job.as_mut())
        .filter(|job| job.spec.id == success.id);
    let Some(job) = own.next() else {
        return Ok(());
    };
    if own.next().is_some() {
        return Err(invalid("jobs: Only one follow-up can have the job's own id."));
    }

    job.extras.carryover = Some(Box::new(carryover));
    success.output = None;
    Ok(())
}

pub(super) fn check_output(output: &RawValue) -> Result<Arc<[u8]>, ApiError> {
    let text = output.get();
    if text.len() > OUTPUT_BYTES_MAX {
        return Err(ApiError::TooLarge(format!(
            "output has {} bytes, and can have {OUTPUT_BYTES_MAX}. Store it elsewhere and return its name. Example: \
             \"output\": {{\"file\": \"reports/42.csv\"}}",
            text.len()
        )));
    }

    // The output is embedded in responses, which every client must be able to parse.
    if is_portable(output) {
        Ok(text.as_bytes().into())
    } else {
        Err(bad_field(
            "output",
            "JSON with fewer than 128 levels, and numbers that fit a double",
            r#"{"rows": 42}"#,
        ))
    }
}

fn follow_ups(
    context: &Context<'_>,
    params: CallParams<'_>,
    jobs: Vec<&RawValue>,
    kept: Option<&KeptOptions>,
    group: Option<&str>,
) -> Result<Vec<FollowUp>, ApiError> {
    let mut all = Vec::with_capacity(jobs.len());
    let mut bytes = 0;
    for (position, job) in jobs.into_iter().enumerate() {
        let checked = follow_up(context, params, job, Relation::FollowUp(kept), group);
        let follow_up = checked.map_err(|error| error.within(&format!("jobs[{position}]")))?;
        bytes += u64::from(follow_up.entry.size_bytes);
        if bytes > limits::BATCH_BYTES_MAX {
            return Err(too_large("jobs"));
        }
        all.push(follow_up);
    }
    Ok(all)
}

/// The field `group` of a job, which is `None` only if the field is absent.
#[derive(Deserialize)]
struct NamedGroup<'a> {
    #[serde(borrow, default, deserialize_with = "present")]
    group: Option<&'a RawValue>,
}

/// The relation of a new job to the job that submits it.
#[derive(Clone, Copy)]
pub(super) enum Relation<'a> {
    Child,
    /// A follow-up, with the options that it keeps if it continues the job.
    FollowUp(Option<&'a KeptOptions>),
}

/// Parses and validates a follow-up job or a child job. Both have the same format, and inherit `group` unless they name
/// one or `null`.
pub(super) fn follow_up(
    context: &Context<'_>,
    params: CallParams<'_>,
    job: &RawValue,
    relation: Relation<'_>,
    group: Option<&str>,
) -> Result<FollowUp, ApiError> {
    let text = job.get().as_bytes();
    let mut job: Submission<'_> = read(text)?;
    if job.replace == Some(true) {
        return Err(invalid(
            "A follow-up or a child cannot have replace. Submit it with a call of its own.",
        ));
    }
    if job.group.is_none() && group.is_some() && read::<NamedGroup<'_>>(text)?.group.is_none() {
        job.group = group.map(|group| group.to_owned().into());
    }

    let name = job.queue.take();
    let name = name.as_deref().unwrap_or(params.queue);
    let named = |error| with_queue_name(error, name);
    let key = queue_for(context, name, Access::Policy("SendMessage")).map_err(named)?;

    let id = job
        .id
        .take()
        .ok_or_else(|| bad_field("id", "given", r#""mail-42""#))?;
    let is_own = name == params.queue && id.as_str() == params.id;
    let kept = match relation {
        Relation::FollowUp(kept) if is_own => kept,
        Relation::FollowUp(_) | Relation::Child => None,
    };
    if let Some(kept) = kept {
        kept.fill_message(&mut job);
    }

    let is_child = matches!(relation, Relation::Child);
    let given_key = job.key.take().as_deref().map(parse_key).transpose()?;
    let lineage = Lineage::from_submission(given_key, job.returns.take_if(|_| is_child) == Some(true));

    let mut entry = job_entry(job, context, &key, &id, SubmissionSource::Call).map_err(named)?;
    let new_job = entry.job.as_mut().ok_or(ApiError::Internal)?;
    new_job.extras.lineage = lineage;
    if let Some(kept) = kept {
        new_job.keep_options_of(&kept.job);
    }

    Ok(FollowUp {
        queue: key.name,
        entry,
    })
}

fn parse_key(text: &str) -> Result<[u8; 16], ApiError> {
    // Accept only 32 lowercase hex digits, because workers hash the key's text exactly as the server returns it.
    let is_plain = text.len() == 32
        && text
            .bytes()
            .all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    let number = if is_plain {
        u128::from_str_radix(text, 16).ok()
    } else {
        None
    };
    let example = r#""9f86d081884c7d659a2feaa0c55ad015""#;
    number
        .map(u128::to_be_bytes)
        .ok_or_else(|| bad_field("key", "32 hexadecimal digits in lower case", example))
}

/// Returns the error for a list in `field` that exceeds 1 MiB in total.
pub(super) fn too_large(field: &str) -> ApiError {
    ApiError::TooLarge(format!(
        "{field} can have 1 MiB in all. Store payloads elsewhere and send their names. Example: \"payload\": {{\"file\": \"reports/42.csv\"}}"
    ))
}

/// Adds the queue's name to a "queue does not exist" error, because the queue of a follow-up or a child is not in the
/// path.
pub(super) fn with_queue_name(error: ApiError, queue: &str) -> ApiError {
    if error != ApiError::QueueDoesNotExist {
        return error;
    }
    ApiError::Explained(
        format!("The queue {queue:?} does not exist.").into(),
        Box::new(error),
    )
}

fn success_error(error: BrokerError, queues: &[QueueName]) -> ApiError {
    if let BrokerError::Queue(QueueError::FollowUp { position, reason }) = error {
        let queue = queues.get(position as usize).map_or("", QueueName::as_str);
        with_queue_name(follow_up_error(reason), queue).within(&format!("jobs[{position}]"))
    } else {
        broker_or_size_error("output and jobs", error)
    }
}

pub(super) fn follow_up_error(reason: FollowUpError) -> ApiError {
    match reason {
        FollowUpError::NoSuchQueue => ApiError::QueueDoesNotExist,
        FollowUpError::Conflict => ApiError::Job(JobRefusal::Conflict, None),
        FollowUpError::OtherHolder => ApiError::Job(JobRefusal::OtherHolder, None),
        FollowUpError::TooLong => {
            ApiError::TooLarge("The job is longer than the MaximumMessageSize of its queue.".to_owned())
        }
        FollowUpError::Malformed => QueueError::WrongQueueType.into(),
    }
}

/// Converts a broker error into an API error. A command that is too long is reported as an oversized list in `field`.
pub(super) fn broker_or_size_error(field: &str, error: BrokerError) -> ApiError {
    if matches!(error, BrokerError::Queue(QueueError::MessageTooLong { .. })) {
        too_large(field)
    } else {
        refused(error)
    }
}
