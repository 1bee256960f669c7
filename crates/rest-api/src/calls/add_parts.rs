//! Records steps of a job, and adds children to it.

use std::collections::BTreeSet;

use broker::{PartPage, PartQuery};
use job_core::limits::PARTS_PER_CALL_MAX;
use job_core::{PartSearch, PartType};
use queue_core::{NewPart, Part, PartValue, WorkflowStep};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use types::{QueueKey, limits};
use wire::Text;

use super::submit_job::Submission;
use super::submit_jobs::JOB_WORK_BYTES;
use super::succeed_job::{check_output, follow_up, present, too_large};
use super::{
    Access, ApiError, Call, Context, JobRefusal, Place, Reply, Shape, WORKER, bad_field, invalid, open_lease,
    queue, queue_for, refused, word, workflows,
};
use crate::call::read;
use crate::part_view::PartView;

pub(crate) struct AddParts;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    #[schemars(with = "String")]
    lease: Text<'a>,
    /// 1 to 100 steps and children, of 1 MiB in all
    #[serde(borrow)]
    #[schemars(with = "Vec<PartInput<'a>>")]
    parts: Vec<&'a RawValue>,
}

/// A step with its `output`, or a child with its `job`
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PartInput<'a> {
    #[serde(borrow)]
    #[schemars(with = "String")]
    name: Text<'a>,
    /// Any JSON of up to 16 KiB
    #[serde(borrow, default, deserialize_with = "present")]
    #[schemars(with = "Option<serde_json::Value>")]
    output: Option<&'a RawValue>,
    /// How long the code of the step ran
    duration_ms: Option<u32>,
    /// Written like a follow-up, without a `unique_key`
    #[serde(borrow)]
    #[schemars(with = "Option<Submission<'a>>")]
    job: Option<&'a RawValue>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "StoredParts")]
struct Stored<'a> {
    parts: Vec<PartView<'a>>,
}

impl Call for AddParts {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/parts";
    const SUMMARY: &'static str = "Records steps and submits children, all or none, and returns the stored parts. A known name adds nothing and \
         returns the first part, a step with its output. A new part resets the job's attempts.";
    const TAKES: &'static str = "`lease`, `parts` (up to 100, each with its `name`, and either an `output` of up to 16 KiB with \
         `duration_ms`, or a `job` written like a follow-up)";
    const ACCESS: Access = WORKER;
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::of::<Body<'_>, Stored<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body<'a>) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let handle = open_lease(context, &key, &body.lease)?;
        if !(1..=PARTS_PER_CALL_MAX).contains(&body.parts.len()) {
            let example = r#"[{"name": "charge", "output": 42}]"#;
            return Err(bad_field(
                "parts",
                "a list of 1 to 100 steps and children",
                example,
            ));
        }
        let (work, checking) = (
            body.parts.len() * JOB_WORK_BYTES,
            Box::pin(check(context, path, body.parts)),
        );
        let (new, outputs) = context.long_work.begin(key.tenant, work, checking).await?;
        // A known step is answered with its first result.
        if outputs.iter().any(Option::is_some) {
            queue_for(context, path.queue, Access::Policy("ReceiveMessage"))?;
        }
        let (_, stored) = workflows::tell(context, path, &key, WorkflowStep::Add(handle, new)).await?;
        let mut pages = Vec::with_capacity(stored.len());
        for part in &stored {
            let is_known_step = !part.is_new && part.key.kind == PartType::Step;
            pages.push(match is_known_step {
                true => Some(Box::pin(first_result(context, path, key.clone(), part)).await?),
                false => None,
            });
        }
        let views = stored.iter().zip(outputs).zip(&pages);
        let parts = views.map(|((part, output), page)| view(part, output, page.as_ref()));
        Ok(context.reply(&Stored {
            parts: parts.collect::<Result<_, _>>()?,
        }))
    }
}

/// Returns the parts of a request, and the output that each brings.
async fn check<'a>(
    context: &Context<'_>,
    place: Place<'_>,
    inputs: Vec<&'a RawValue>,
) -> Result<(Vec<NewPart>, Vec<Option<&'a RawValue>>), ApiError> {
    let (mut parts, mut outputs, mut keys, mut bytes) = (Vec::new(), Vec::new(), BTreeSet::new(), 0);
    for (position, input) in inputs.into_iter().enumerate() {
        let within = |error: ApiError| error.within(&format!("parts[{position}]"));
        let input: PartInput<'a> = read(input.get().as_bytes()).map_err(within)?;
        let part = new_part(context, place, &input).await.map_err(within)?;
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
        parts.push(part);
        outputs.push(input.output);
    }
    Ok((parts, outputs))
}

async fn new_part(
    context: &Context<'_>,
    place: Place<'_>,
    input: &PartInput<'_>,
) -> Result<NewPart, ApiError> {
    let name = word("name", &input.name)?;
    match (input.output, input.job) {
        (Some(output), None) => Ok(NewPart::Step {
            name,
            value: PartValue(check_output(output)?),
            millis: input.duration_ms.unwrap_or_default(),
        }),
        (None, Some(job)) if input.duration_ms.is_none() => {
            let child = follow_up(context, place, job).await?;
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
            "A part has either an output, perhaps with duration_ms, or a job.",
        )),
    }
}

/// Reads the result that a known step was first recorded with. Its name sorts first among those that begin with it.
async fn first_result(
    context: &Context<'_>,
    place: Place<'_>,
    key: QueueKey,
    step: &Part,
) -> Result<PartPage, ApiError> {
    let query = PartQuery {
        key,
        id: word("id", place.id)?,
        search: PartSearch {
            only: Some((PartType::Step, Box::from(&*step.key.name))),
            after: None,
        },
        max: 1,
        with_outputs: true,
    };
    context.broker.job_parts(query).await.map_err(refused)
}

/// Shows a stored part. A new step has the output of the request, and a known one that of its page.
fn view<'a>(
    part: &'a Part,
    sent: Option<&'a RawValue>,
    page: Option<&'a PartPage>,
) -> Result<PartView<'a>, ApiError> {
    let Some(page) = page else {
        let mut view = PartView::new(part);
        view.output = sent;
        return Ok(view);
    };
    // The job has dropped its parts since, so this worker does not have it any more.
    let found = page.parts.first().filter(|found| found.key == part.key);
    super::list_parts::with_output(page, found.ok_or(ApiError::Job(JobRefusal::LeaseLost, None))?)
}
