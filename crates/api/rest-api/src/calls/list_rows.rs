//! Lists the history of a workflow, with one row for each step, wait and child.

use broker::PartQuery;
use job_core::limits::PARTS_PER_PAGE_MAX;
use job_core::{Job, PartSearch};
use queue_core::Part;
use rest_model::routes;
use rest_model::rows::{RowsQuery, WorkflowRows};
use types::QueueKey;

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, JobRefusal, READER, Reply, Shape, parse_field,
    queue, refused,
};
use crate::workflow_rows::workflow_rows;

pub(crate) struct ListRows;

/// Estimated cost of building and serialising one row, expressed in response bytes.
const ROW_WORK_BYTES: usize = 512;

impl Call for ListRows {
    const METHOD: &'static str = routes::ListRows::METHOD_NAME;
    const PATH: &'static str = routes::ListRows::TEMPLATE;
    const SUMMARY: &'static str = "Lists the history of a workflow in the order of time: one row for each step, wait, gather and child, \
         including those that have not ended, each with its type, its result and its duration.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<RowsQuery, WorkflowRows>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let query: RowsQuery = path.options()?;

        let (job, parts) = Box::pin(job_with_parts(context, &key, path.id)).await?;
        // Authorize again: the read made this node catch up with the leader, so this check sees every access key
        // revoked before the read.
        context.authorise_again(&key)?;

        let now = context.broker.wall_now();
        let show = || {
            let rows = workflow_rows(&job, &parts, query.fold, now);
            Ok::<_, ApiError>(context.reply(&WorkflowRows { rows }))
        };
        context
            .long_work
            .run(|| Some(key.tenant), parts.len() * ROW_WORK_BYTES, show)
            .await
    }
}

/// Reads a job and all of its parts, a page at a time, so that the partition's owner is never busy for long.
pub(super) async fn job_with_parts(
    context: &Context<'_>,
    key: &QueueKey,
    id: &str,
) -> Result<(Box<Job>, Vec<Part>), ApiError> {
    let answer = context.broker.job(key.clone(), parse_field("id", id)?).await;
    let job = answer.map_err(refused)?.job;
    let job = job.ok_or(ApiError::Job(JobRefusal::Missing, None))?;

    let mut parts: Vec<Part> = Vec::new();
    loop {
        let query = PartQuery {
            key: key.clone(),
            id: job.spec.id.clone(),
            search: PartSearch {
                after: parts.last().map(|last| last.key.clone()),
                ..PartSearch::default()
            },
            max: PARTS_PER_PAGE_MAX,
            with_outputs: false,
        };
        let mut page = context.broker.job_parts(query).await.map_err(refused)?;

        parts.append(&mut page.parts);
        if !page.has_more {
            return Ok((job, parts));
        }
    }
}
