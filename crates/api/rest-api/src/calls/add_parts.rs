//! Records a workflow job's steps, and submits its child jobs.

use std::collections::BTreeSet;

use broker::{PartPage, PartQuery};
use job_core::limits::PARTS_PER_CALL_MAX;
use job_core::{PartName, PartSearch, PartType};
use queue_core::{NewPart, Part, PartValue, RunReport, WorkflowCall, WorkflowStep};
use rest_model::parts::PartView;
use rest_model::submission::Submission;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use types::{QueueKey, limits};
use wire::Text;

use super::run_report::{self, PathChangeInput, RetryInput};
use super::submit_jobs::JOB_WORK_BYTES;
use super::succeed_job::{Relation, check_output, follow_up, present, too_large};
use super::{
    Access, ApiError, Call, CallParams, Context, JobRefusal, Reply, Shape, WORKER, bad_field, group_of,
    invalid, open_lease, parse_field, queue, queue_for, refused, workflows,
};
use crate::call::read;
use crate::part_view::part_view;

pub(crate) struct AddParts;

/// Maximum total size of the results that a response returns for steps that were already recorded. A retry gets back
/// the results that it sent, so only a call that sends different results can exceed this limit.
const FIRST_RESULTS_BYTES_MAX: u64 = 2 * limits::BATCH_BYTES_MAX;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    /// Up to 100 steps and children, of 1 MiB in all; at least one, unless the call has another report
    #[serde(borrow)]
    #[schemars(with = "Option<Vec<PartInput<'a>>>")]
    parts: Option<Vec<&'a RawValue>>,
    /// Restarts the timeout of the attempt
    #[serde(default)]
    restart_timeout: bool,
    /// Up to 100 failed attempts of steps that will run again
    retries: Option<Vec<RetryInput>>,
    /// Up to 100 gathers whose open children are cancelled
    cancel_children: Option<Vec<String>>,
    /// Up to 1000 steps that have an undo. A cancel then leaves the job open until each step `undo:NAME` is recorded
    mark: Option<Vec<String>>,
    path_changed: Option<PathChangeInput>,
}

/// A step with its `output`, or a child with its `job`
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PartInput<'a> {
    #[serde(borrow)]
    name: Text<'a>,
    /// A step's result: any JSON of up to 1 MiB. A part has either an `output` or a `job`
    #[serde(borrow, default, deserialize_with = "present")]
    #[schemars(with = "Option<serde_json::Value>")]
    output: Option<&'a RawValue>,
    /// Time for which the code of the step ran
    duration_ms: Option<u32>,
    /// Written like a follow-up, without a `unique_key`
    #[serde(borrow)]
    #[schemars(with = "Option<Submission<'a>>")]
    job: Option<&'a RawValue>,
    /// The highest `sequence` that the handler had been given when it began the step or added the child
    seen: Option<u32>,
    /// The code of the step's error; the `output` then describes the error
    #[serde(borrow)]
    failed: Option<Text<'a>>,
    /// With `failed`: the error is permanent, so the step loses its mark
    #[serde(default)]
    permanent: bool,
    /// Whether the step records the outcome of the gather with the same name. Such a step does not count against the
    /// job's limit of parts
    #[serde(default)]
    gather: bool,
    /// Whether the child's id is random. If so, the child may be forgotten together with its parent's parts when
    /// capacity is short
    #[serde(default)]
    random_id: bool,
}

#[derive(Serialize, JsonSchema)]
struct StoredParts<'a> {
    parts: Vec<PartView<'a>>,
    /// The steps in `mark` that are marked now. A cancelled job marks no step that has not begun
    #[serde(skip_serializing_if = "Option::is_none")]
    marked: Option<Vec<&'a str>>,
    /// True if the job was cancelled: no further step should begin
    #[serde(skip_serializing_if = "Option::is_none")]
    cancel: Option<bool>,
    /// True if the job was cancelled, and its undos must run
    #[serde(skip_serializing_if = "Option::is_none")]
    cancelling: Option<bool>,
}

/// The validated workflow parts (steps and children) of a request.
struct CheckedParts<'a> {
    parts: Vec<NewPart>,
    /// Output of each part, as sent in the request.
    outputs: Vec<Option<&'a RawValue>>,
    /// Highest `seen` value among the parts: the last part `sequence` number that the worker's handler had received
    /// when it began a part.
    seen: u32,
    permanent_failures: Vec<PartName>,
}

impl Call for AddParts {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/parts";
    const SUMMARY: &'static str = "Records steps and submits children, all or none, and returns the stored parts. A known name adds nothing and \
         returns the first part, a step with its output. A new part resets the job's attempts. A retry counts an attempt of its step, and none \
         of the job.";
    const ACCESS: Access = WORKER;
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, StoredParts<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let handle = open_lease(context, &key, &body.lease)?;

        let mut report = run_report::check(
            body.retries.as_deref().unwrap_or_default(),
            body.cancel_children.as_deref().unwrap_or_default(),
            body.mark.as_deref().unwrap_or_default(),
            body.path_changed.as_ref(),
        )?;
        let inputs = body.parts.unwrap_or_default();
        let parts_min = usize::from(report == RunReport::default());
        if !(parts_min..=PARTS_PER_CALL_MAX).contains(&inputs.len()) {
            let example = r#"[{"name": "charge", "output": 42}]"#;
            return Err(bad_field(
                "parts",
                "a list of 1 to 100 steps and children",
                example,
            ));
        }

        let group = if inputs.iter().any(|input| is_child(input)) {
            Box::pin(group_of(context, &key, path.id)).await?
        } else {
            None
        };

        let work = inputs.len() * JOB_WORK_BYTES;
        let checking = || check(context, path, inputs, group.as_deref());
        let CheckedParts {
            parts,
            outputs,
            seen,
            permanent_failures,
        } = context.long_work.run(|| Some(key.tenant), work, checking).await?;
        report.undos.permanent_failures = permanent_failures;

        // The response to an already recorded step contains the stored result, so the caller needs the permission to
        // receive.
        if outputs.iter().any(Option::is_some) {
            queue_for(context, path.queue, Access::Policy("ReceiveMessage"))?;
        }

        let call = WorkflowCall {
            seen,
            restarts_timeout: body.restart_timeout,
            report,
            ..WorkflowCall::new(parse_field("id", path.id)?, WorkflowStep::Add(handle, parts))
        };
        let outcome = workflows::send_call(context, &key, call).await?;
        let stored = &outcome.parts;
        check_first_results(stored)?;

        let mut pages = Vec::with_capacity(stored.len());
        for part in stored {
            pages.push(if is_known_step(part) {
                Some(Box::pin(first_result(context, path, key.clone(), part)).await?)
            } else {
                None
            });
        }

        let views = stored.iter().zip(outputs).zip(&pages);
        let parts = views.map(|((part, output), page)| view(part, output, page.as_ref()));
        Ok(context.reply(&StoredParts {
            parts: parts.collect::<Result<_, _>>()?,
            marked: body.mark.as_ref().map(|steps| {
                let marked = outcome
                    .over
                    .iter()
                    .filter_map(|position| steps.get(*position as usize));
                marked.map(String::as_str).collect()
            }),
            cancel: outcome.cancel,
            cancelling: outcome.cancelling,
        }))
    }
}

/// Returns whether a part has a `job`. An invalid part is rejected later.
fn is_child(part: &RawValue) -> bool {
    #[derive(Deserialize)]
    struct Part {
        job: Option<serde::de::IgnoredAny>,
    }
    serde_json::from_str(part.get()).is_ok_and(|Part { job }| job.is_some())
}

fn check<'a>(
    context: &Context<'_>,
    params: CallParams<'_>,
    inputs: Vec<&'a RawValue>,
    group: Option<&str>,
) -> Result<CheckedParts<'a>, ApiError> {
    let mut seen = 0;
    let mut parts = Vec::new();
    let mut outputs = Vec::new();
    let mut keys = BTreeSet::new();
    let mut bytes = 0;
    let mut permanent_failures = Vec::new();

    for (position, input) in inputs.into_iter().enumerate() {
        let within = |error: ApiError| error.within(&format!("parts[{position}]"));
        let input: PartInput<'a> = read(input.get().as_bytes()).map_err(within)?;
        let part = new_part(context, params, &input, group).map_err(within)?;

        if !keys.insert(part.key()) {
            return Err(within(invalid("An earlier part of this call has the same name.")));
        }

        bytes += match &part {
            NewPart::Step { value, .. } => value.0.len() as u64,
            NewPart::Child(_, child) => child.entry.size_bytes.into(),
        };
        if bytes > limits::BATCH_BYTES_MAX {
            return Err(too_large("parts"));
        }

        if input.permanent {
            permanent_failures.push(part.key().name);
        }
        parts.push(part);
        outputs.push(input.output);
        seen = seen.max(input.seen.unwrap_or_default());
    }

    Ok(CheckedParts {
        parts,
        outputs,
        seen,
        permanent_failures,
    })
}

fn new_part(
    context: &Context<'_>,
    params: CallParams<'_>,
    input: &PartInput<'_>,
    group: Option<&str>,
) -> Result<NewPart, ApiError> {
    let name = parse_field("name", &input.name)?;
    if input.permanent && input.failed.is_none() {
        return Err(invalid("Only a step with failed can be permanent."));
    }

    match (input.output, input.job) {
        (Some(output), None) if !input.random_id => Ok(NewPart::Step {
            name,
            value: PartValue(check_output(output)?),
            millis: input.duration_ms.unwrap_or_default(),
            failed: input
                .failed
                .as_ref()
                .map(|code| parse_field("failed", code))
                .transpose()?,
            is_gather: input.gather,
        }),
        (None, Some(job)) if input.duration_ms.is_none() && input.failed.is_none() && !input.gather => {
            let mut child = follow_up(context, params, job, Relation::Child, group)?;
            if let Some(job) = &mut child.entry.job {
                job.extras.has_random_id = input.random_id;
            }

            match child
                .entry
                .job
                .as_ref()
                .and_then(|job| job.extras.unique_key.as_ref())
            {
                Some(_) => Err(invalid(
                    "A child cannot have a unique_key: another job could stand in for it.",
                )),
                None => Ok(NewPart::Child(name, child)),
            }
        }
        _ => Err(invalid(
            "A part has either an output, perhaps with duration_ms, failed and gather, or a job, perhaps with random_id.",
        )),
    }
}

fn is_known_step(part: &Part) -> bool {
    !part.is_new && part.key.kind == PartType::Step
}

/// Rejects a call if the stored results of its already recorded steps are too large in total. Otherwise a short request
/// could load many large results into memory.
fn check_first_results(stored: &[Part]) -> Result<(), ApiError> {
    let outputs = stored
        .iter()
        .filter(|part| is_known_step(part))
        .filter_map(|part| part.output);
    if outputs.map(|(_, bytes)| u64::from(bytes)).sum::<u64>() > FIRST_RESULTS_BYTES_MAX {
        return Err(ApiError::TooLarge(
            "The new parts are stored, but the known steps of this call have more than 2 MiB of results. List the parts to read them."
                .to_owned(),
        ));
    }
    Ok(())
}

/// Reads the result with which a step was first recorded. The search is by name prefix, and the exact name sorts first
/// among the matches.
async fn first_result(
    context: &Context<'_>,
    params: CallParams<'_>,
    key: QueueKey,
    step: &Part,
) -> Result<PartPage, ApiError> {
    let query = PartQuery {
        key,
        id: parse_field("id", params.id)?,
        search: PartSearch {
            only: Some((PartType::Step, Box::from(&*step.key.name))),
            ..PartSearch::default()
        },
        max: 1,
        with_outputs: true,
    };
    context.broker.job_parts(query).await.map_err(refused)
}

/// Builds the response for a stored step or child. A new step shows the output from the request. An already recorded
/// step shows the output from `page`.
fn view<'a>(
    part: &'a Part,
    sent: Option<&'a RawValue>,
    page: Option<&'a PartPage>,
) -> Result<PartView<'a>, ApiError> {
    let Some(page) = page else {
        let mut view = part_view(part);
        view.output = sent;
        return Ok(view);
    };
    // A missing step means that the job's recorded steps were cleared in the meantime, so this worker has lost the
    // lease.
    let found = page.parts.first().filter(|found| found.key == part.key);
    super::list_parts::with_output(page, found.ok_or(ApiError::Job(JobRefusal::LeaseLost, None))?)
}
