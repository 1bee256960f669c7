//! Submits one job.

use std::borrow::Cow;

use api_core::message::{AttributeInput, Draft, JOB_ID, JOB_KIND, PAYLOAD_VERSION, are_allowed};
use job_core::options::{Options, RUN_AT};
use job_core::{NewJob, SAFE_DEFAULTS_LEVEL, SubmissionSource};
use queue_core::EnqueueEntry;
use rest_model::routes;
use rest_model::submission::Submission;
use serde_json::value::RawValue;
use types::{QueueKey, WallTime, limits};
use wire::{Pairs, Text};

use super::submitting::submit;
use super::{
    Access, ApiError, Call, CallParams, Context, JobView, Reply, Shape, invalid, parse_field, queue,
};
use crate::view::job_view;

/// The call that submits one job.
pub(crate) struct SubmitJob;

impl Call for SubmitJob {
    const METHOD: &'static str = routes::SubmitJob::METHOD_NAME;
    const PATH: &'static str = routes::SubmitJob::TEMPLATE;
    const SUMMARY: &'static str = "Submits a job: 201, or 200 if it was submitted before. A repeated submission changes nothing. If another job \
         holds the `unique_key`, the answer is 200 with that job and its `id`, or 409 if it is of another kind.";
    const ACCESS: Access = Access::Policy("SendMessage");
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<Submission<'_>, JobView<'_>>(&[201, 200]);
    type Body<'a> = Submission<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Submission<'a>,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        if body.id.as_ref().is_some_and(|id| id.as_str() != path.id) {
            return Err(invalid("The id in the body is not the one in the path."));
        }
        check_queue(&body, &key)?;

        let entry = job_entry(body, context, &key, path.id, SubmissionSource::Call)?;
        let mut submitted = submit(context, &key, vec![entry]).await?;

        let (status, job) = submitted.pop().ok_or(ApiError::Internal)??;
        Ok(Reply {
            status,
            ..context.reply(&job_view(key.name.as_str(), &job))
        })
    }
}

/// Rejects a job whose `queue` field differs from the queue in the path.
pub(super) fn check_queue(submission: &Submission<'_>, key: &QueueKey) -> Result<(), ApiError> {
    if submission
        .queue
        .as_deref()
        .is_none_or(|queue| queue == key.name.as_str())
    {
        Ok(())
    } else {
        Err(invalid("The queue in the body is not the one in the path."))
    }
}

/// Returns the job's options, which the caller validates with [`Options::check`].
pub(super) fn read_options<'a>(submission: &'a Submission<'_>, id: &'a str) -> Result<Options<'a>, ApiError> {
    // Reject `key` and `returns`, which are valid only for follow-up and child jobs. The code for those jobs
    // removes both fields before calling this check.
    if submission.key.is_some() || submission.returns.is_some() {
        return Err(invalid(
            "Only a follow-up or a child can have a key, and only a child can have returns.",
        ));
    }

    let run_at = submission.run_at.as_deref();
    let run_at = run_at.map(|text| time("run_at", text).map_err(|_| RUN_AT.refusal()));
    Ok(submission.options(id, run_at.transpose()?))
}

/// Builds the entry for the message that carries the job. The message is the same as if an SQS client had submitted
/// the job.
pub(super) fn job_entry(
    submission: Submission<'_>,
    context: &Context<'_>,
    key: &QueueKey,
    id: &str,
    via: SubmissionSource,
) -> Result<EnqueueEntry, ApiError> {
    let payload = match (submission.payload, &submission.body) {
        (Some(payload), None) => message_body(payload),
        (None, Some(body)) => body.as_str().into(),
        (None, None) => "null".into(),
        (Some(_), Some(_)) => return Err(invalid("A job has either a payload or a body.")),
    };

    let options = read_options(&submission, id)?;
    // Read the clock only if the job has a `run_at`, which most jobs do not.
    let now = options.run_at.map(|_| context.broker.wall_now());
    let checked = options.check(&key.name, now.unwrap_or_default())?;

    let version = submission.payload_version.map(|version| version.to_string());
    let texts = [
        (JOB_ID, Some(id)),
        (JOB_KIND, submission.kind.as_deref()),
        (PAYLOAD_VERSION, version.as_deref()),
    ];
    let own = texts.into_iter().filter_map(|(name, text)| Some((name, text?)));
    let metadata = submission
        .metadata
        .iter()
        .flatten()
        .map(|(name, text)| (&**name, &**text));
    let attributes = own
        .chain(metadata)
        .map(|(name, text)| (Text::from(name), string(text)));

    let draft = Draft {
        body: Some(Text::from(&*payload)),
        attributes: Pairs(attributes.collect()),
        group: submission.group.as_deref().map(Text::from),
        ..Draft::default()
    };
    if draft.size() > u64::from(*limits::MESSAGE_BYTES.end()) {
        return Err(ApiError::RequestTooLarge);
    }

    let (mut entry, _) = draft.check(&key.name)?.into_entry(context, key);
    entry.delay_seconds = checked.delay_seconds;
    let job = entry.job.as_mut().ok_or(ApiError::Internal)?;
    job.via = via;
    options.store(checked, job);
    job.extras.has_hook = submission.on_failure == Some(true);
    if job.extras.needs_safe_defaults() {
        context.broker.require_level(SAFE_DEFAULTS_LEVEL)?;
    }
    set_origin(&submission, context, job)?;
    Ok(entry)
}

/// Sets the sender and the creation time that the job's timeline shows.
fn set_origin(submission: &Submission<'_>, context: &Context<'_>, job: &mut NewJob) -> Result<(), ApiError> {
    job.source = submission
        .source
        .as_deref()
        .map(|text| parse_field("source", text))
        .transpose()?;
    let created = submission.created.as_deref().map(|text| time("created", text));
    // The timeline starts at `created`, so the time must not be in the future.
    job.created = created
        .transpose()?
        .map(|created| created.min(context.broker.wall_now()));
    Ok(())
}

/// Converts a JSON payload into a message body. Escapes the two characters that JSON allows and SQS does not.
fn message_body(payload: &RawValue) -> Cow<'_, str> {
    match payload.get() {
        json if are_allowed(json) => json.into(),
        json => json
            .replace('\u{fffe}', r"\ufffe")
            .replace('\u{ffff}', r"\uffff")
            .into(),
    }
}

fn string(text: &str) -> AttributeInput<'_> {
    AttributeInput {
        data_type: Some(Text::from("String")),
        string_value: Some(Text::from(text)),
        binary_value: None,
    }
}

pub(super) fn time(name: &str, text: &str) -> Result<WallTime, ApiError> {
    let time: jiff::Timestamp = parse_field(name, text)?;
    let millis = u64::try_from(time.as_millisecond());
    millis
        .map(WallTime::from_millis)
        .map_err(|_| ApiError::invalid_value(text, name, "it is before 1970"))
}
