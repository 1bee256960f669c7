//! Runs a job again.

use job_core::{Via, WORKFLOWS_LEVEL};
use queue_core::{Content, JobStep};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::value::RawValue;
use wire::Text;

use super::submit_job::Submission;
use super::{
    Access, ApiError, Call, Context, JobView, Place, Reply, Shape, decide, invalid, queue, refused, show,
    word,
};
use crate::job_fields::{METADATA_ENTRIES_MAX, Metadata};
use crate::view::metadata_of;

pub(crate) struct ReplayJob;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    #[schemars(with = "Option<serde_json::Value>")]
    payload: Option<&'a RawValue>,
    #[serde(borrow)]
    #[schemars(with = "Option<String>")]
    body: Option<Text<'a>>,
    payload_version: Option<u32>,
    #[serde(borrow)]
    #[schemars(with = "Option<String>")]
    group: Option<Text<'a>>,
    /// Drops its steps, signals and children, and cancels the open children
    fresh: Option<bool>,
}

impl Call for ReplayJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/replay";
    const SUMMARY: &'static str = "Returns a quarantined job to its queue, with all its attempts. With a new payload, a cancelled or \
         discarded job can run again too; a succeeded job never does. A different payload clears the result and the checkpoint, and \
         goes to the end of its message group. The metadata stays, unless the job had ended. The job keeps its parts, unless the payload \
         differs or `fresh` is true.";
    const TAKES: &'static str = "nothing, or `payload` or `body` with `payload_version` and `group`; `fresh`";
    const ACCESS: Access = Access::Owner;
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::of::<Body<'_>, JobView<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body<'a>) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let is_fresh = body.fresh == Some(true);
        if is_fresh {
            context.broker.require_level(WORKFLOWS_LEVEL)?;
        }
        if body.payload.is_none() && body.body.is_none() {
            if body.payload_version.is_some() || body.group.is_some() {
                return Err(invalid("payload_version and group need a payload or a body."));
            }
            let step = if is_fresh {
                JobStep::ReplayAfresh
            } else {
                JobStep::Replay
            };
            let (answer, key) = decide(context, key, path.id, step).await?;
            return show(context, &key, path.id, &answer);
        }
        let known = context.broker.job(key.clone(), word("id", path.id)?).await;
        let spec = known.map_err(refused)?.job.ok_or(ApiError::Internal)?.spec;
        let (mut group, mut metadata) = (body.group, None);
        // A job that has ended has no message any more.
        if let Some(old) = context.broker.job_content(key.clone(), spec.id.clone()).await? {
            let old = Content::decode(&old.bytes).map_err(|_| ApiError::Internal)?;
            group = group.or_else(|| old.group.map(|group| group.to_owned().into()));
            let kept = metadata_of(&old).into_iter().take(METADATA_ENTRIES_MAX);
            metadata = Some(Metadata::from_iter(
                kept.map(|(name, text)| (name.to_owned(), text.to_owned())),
            ));
        }
        let submission = Submission {
            kind: spec.kind.as_deref().map(Text::from),
            payload: body.payload,
            body: body.body,
            payload_version: body.payload_version.or(Some(spec.payload_version)),
            group,
            metadata,
            is_fresh,
            ..Submission::default()
        };
        let submitted = Box::pin(submission.submit(context, key, path.id, Via::Replay));
        context
            .long_work
            .begin(context.principal.tenant, usize::MAX, submitted)
            .await
    }
}
