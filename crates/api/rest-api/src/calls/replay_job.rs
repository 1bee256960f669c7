//! Replays a job, optionally with a new payload.

use broker::PartQuery;
use job_core::{Carryover, Family, Job, PartName, PartSearch, PartType, State, SubmissionSource};
use queue_core::{Content, JobChange, RewindLimit};
use rest_model::replay::{PartCounts, ReplayInput, ReplayedJob};
use rest_model::routes;
use rest_model::submission::Submission;
use types::QueueKey;
use wire::Text;

use super::list_rows::job_with_parts;
use super::submit_job::job_entry;
use super::submitting::submit;
use super::{
    Access, ApiError, Call, CallParams, Context, JobRefusal, Reply, Shape, invalid, parse_field, queue,
    refused, send_job_change,
};
use crate::job_fields::{METADATA_ENTRIES_MAX, Metadata};
use crate::view::{job_view, metadata_of};

pub(crate) struct ReplayJob;

/// The parts of a job before a replay that may drop them.
struct PartsBefore {
    family: Option<Family>,
    dropped_messages: u32,
    counts: PartCounts,
}

impl PartsBefore {
    /// Returns the counts if the replayed job no longer has these parts.
    fn dropped_by(self, replayed: &Job) -> Option<PartCounts> {
        let messages = replayed.dropped_messages().saturating_sub(self.dropped_messages);
        (replayed.family() != self.family).then_some(PartCounts {
            messages: (messages > 0).then_some(messages),
            ..self.counts
        })
    }
}

impl Call for ReplayJob {
    const METHOD: &'static str = routes::ReplayJob::METHOD_NAME;
    const PATH: &'static str = routes::ReplayJob::TEMPLATE;
    const SUMMARY: &'static str = "Returns a quarantined job to its queue, with all its attempts. With a new payload, a cancelled or \
         discarded job can run again too; a succeeded job never does. A different payload clears the result and the checkpoint, and \
         goes to the end of its message group. The group stays, and so does the metadata unless the job had ended. The job keeps its parts, unless `fresh` is true, \
         or the payload differs and `keep_steps` is not. Then `dropped` counts its `steps`, `signals`, `children` and received `messages`. \
         That is rejected while undos are due, and changes the idempotency keys after an undo has run.";
    const ACCESS: Access = Access::Owner;
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<ReplayInput<'_>, ReplayedJob<'_>>(&[200]);
    type Body<'a> = ReplayInput<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: ReplayInput<'a>,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let is_fresh = body.fresh == Some(true);
        let has_payload = body.payload.is_some() || body.body.is_some();
        let keeps_steps = body.keep_steps == Some(true);
        let is_if_wanted = body.if_wanted == Some(true);
        let accepts_path = body.accept_path == Some(true);

        if is_fresh && keeps_steps {
            return Err(invalid("A replay has either fresh or keep_steps."));
        }
        if (is_if_wanted || accepts_path) && (is_fresh || keeps_steps || has_payload) {
            return Err(invalid(
                "if_wanted and accept_path cannot be combined with payload, body, fresh or keep_steps.",
            ));
        }
        if !has_payload && (body.payload_version.is_some() || body.group.is_some()) {
            return Err(invalid("payload_version and group need a payload or a body."));
        }

        if body.from_step.is_some()
            && (is_fresh || is_if_wanted || accepts_path || (has_payload && !keeps_steps))
        {
            return Err(invalid(
                "from_step cannot be combined with fresh, if_wanted or accept_path, and with a payload it needs keep_steps.",
            ));
        }
        let from_step = match body.from_step.as_deref() {
            Some(name) => Some(Box::pin(rewindable_step(context, &key, path.id, name)).await?),
            None => None,
        };

        let (job, parts) = if has_payload {
            let before = find(context, &key, path.id).await?;
            let parts = count_parts(context, &key, &before).await?;
            let replayed = Box::pin(replay_with_payload(context, &key, before, body, from_step));
            (
                context.long_work.begin(key.tenant, usize::MAX, replayed).await?,
                parts,
            )
        } else if is_fresh {
            let parts = count_parts(context, &key, &find(context, &key, path.id).await?).await?;
            (
                replay(context, &key, path.id, JobChange::ReplayAfresh).await?,
                parts,
            )
        } else {
            let change = change_keeping_parts(from_step, accepts_path, is_if_wanted);
            (replay(context, &key, path.id, change).await?, None)
        };

        Ok(context.reply(&ReplayedJob {
            job: job_view(key.name.as_str(), &job),
            dropped: parts.and_then(|parts| parts.dropped_by(&job)),
        }))
    }
}

/// Returns the change for a replay that has no payload and is not fresh.
fn change_keeping_parts(from_step: Option<PartName>, accepts_path: bool, is_if_wanted: bool) -> JobChange {
    match from_step {
        Some(step) => JobChange::Rewind { step, replays: true },
        None if accepts_path => JobChange::ReplayAcceptingPath {
            stamp: None,
            is_if_wanted,
        },
        None if is_if_wanted => JobChange::ReplayIfWanted { stamp: None },
        None => JobChange::Replay,
    }
}

/// Checks that a quarantined job can run again from the step `name`, so that the error can state the rule. The state
/// machine repeats the check, and rejects a job in any other state.
async fn rewindable_step(
    context: &Context<'_>,
    key: &QueueKey,
    id: &str,
    name: &str,
) -> Result<PartName, ApiError> {
    let step: PartName = parse_field("from_step", name)?;
    let (job, parts) = job_with_parts(context, key, id).await?;

    let limit = RewindLimit::new(&job, &parts);
    let is_allowed = parts
        .iter()
        .any(|part| part.key.name == step && limit.allows(part));
    if job.state == State::Quarantined && !is_allowed {
        let rule = "it must be a step whose failure is recorded, and no child, received message or undo may follow it";
        return Err(ApiError::invalid_value(name, "from_step", rule));
    }
    Ok(step)
}

async fn find(context: &Context<'_>, key: &QueueKey, id: &str) -> Result<Job, ApiError> {
    let known = context.broker.job(key.clone(), parse_field("id", id)?).await;
    Ok(*known.map_err(refused)?.job.ok_or(ApiError::Internal)?)
}

/// Counts a job's workflow parts (steps, children, signals and timers), or returns `None` if there are none. Between
/// this count and the replay, only a signal or a message can add a part.
async fn count_parts(
    context: &Context<'_>,
    key: &QueueKey,
    job: &Job,
) -> Result<Option<PartsBefore>, ApiError> {
    let totals = job.workflow().and_then(|workflow| workflow.totals);
    let Some(totals) = totals.filter(|totals| totals.count() > 0) else {
        return Ok(None);
    };

    // The totals do not distinguish steps from timers, so list the steps.
    let query = PartQuery {
        key: key.clone(),
        id: job.spec.id.clone(),
        search: PartSearch {
            only: Some((PartType::Step, "".into())),
            ..PartSearch::default()
        },
        max: totals.count() as usize,
        with_outputs: false,
    };
    let steps = Box::pin(context.broker.job_parts(query)).await.map_err(refused)?;

    Ok(Some(PartsBefore {
        family: job.family(),
        dropped_messages: job.dropped_messages(),
        counts: PartCounts {
            steps: steps.parts.len(),
            signals: totals.signals,
            children: totals.child_count(),
            messages: None,
        },
    }))
}

async fn replay(context: &Context<'_>, key: &QueueKey, id: &str, change: JobChange) -> Result<Job, ApiError> {
    let (answer, _) = send_job_change(context, key.clone(), id, change).await?;
    Ok(*answer.job.ok_or(ApiError::Internal)?)
}

async fn replay_with_payload(
    context: &Context<'_>,
    key: &QueueKey,
    job: Job,
    body: ReplayInput<'_>,
    from_step: Option<PartName>,
) -> Result<Job, ApiError> {
    let mut group = body
        .group
        .or_else(|| job.extras().group.as_deref().map(|group| group.to_owned().into()));
    let spec = job.spec;
    let mut metadata = None;
    // Reuse the group and the metadata of the old message. A job that has ended no longer has a message.
    if let Some(old) = context.broker.job_content(key.clone(), spec.id.clone()).await? {
        let old = Content::decode(&old.bytes).map_err(|_| ApiError::Internal)?;
        group = group.or_else(|| old.group.map(|group| group.to_owned().into()));
        let kept = metadata_of(&old).into_iter().take(METADATA_ENTRIES_MAX);
        metadata = Some(
            kept.map(|(name, text)| (name.to_owned(), text.to_owned()))
                .collect::<Metadata>(),
        );
    }

    let submission = Submission {
        kind: spec.kind.as_deref().map(Text::from),
        payload: body.payload,
        body: body.body,
        payload_version: body.payload_version.or(Some(spec.payload_version)),
        group,
        metadata,
        ..Submission::default()
    };
    let mut entry = job_entry(submission, context, key, &spec.id, SubmissionSource::Replay)?;

    let extras = &mut entry.job.as_mut().ok_or(ApiError::Internal)?.extras;
    extras.is_fresh = body.fresh == Some(true);
    if body.keep_steps == Some(true) {
        extras.carryover = Some(Box::new(Carryover::Parts));
    }

    // The new payload is valid by now. If the replay fails nevertheless, the job stays in quarantine without the step.
    if let Some(step) = from_step {
        let rewind = JobChange::Rewind { step, replays: false };
        send_job_change(context, key.clone(), &spec.id, rewind).await?;
    }

    match submit(context, key, vec![entry])
        .await?
        .pop()
        .ok_or(ApiError::Internal)?
    {
        Ok((_, job)) => Ok(job),
        Err(ApiError::Job(JobRefusal::Conflict, state)) => Err(ApiError::Job(JobRefusal::KeyTaken, state)),
        Err(error) => Err(error),
    }
}
