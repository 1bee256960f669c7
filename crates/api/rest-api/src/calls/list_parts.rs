//! Lists the steps, children, signals, timers and messages of a job.

use std::collections::BTreeSet;

use broker::{PartPage, PartQuery};
use job_core::limits::PARTS_PER_PAGE_MAX;
use job_core::{PartKey, PartSearch, PartType};
use queue_core::Part;
use rest_model::parts::{ListedParts, PartView, PartsQuery};
use rest_model::routes;

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, READER, Reply, Shape, invalid, parse_field,
    queue, queue_for, refused,
};
use crate::part_view::{explain_error, part_view, reveal_error};

pub(crate) struct ListParts;

impl Call for ListParts {
    const METHOD: &'static str = routes::ListParts::METHOD_NAME;
    const PATH: &'static str = routes::ListParts::TEMPLATE;
    const SUMMARY: &'static str = "Lists the steps, children, signals, timers and read messages of the job, by type and name. With `type=unread`, \
         lists the messages in its inbox, also after its end. A page ends early after 1 MiB of outputs. Outputs need the right to \
         receive from the job's queue, and from that of each child.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<PartsQuery, ListedParts<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let query: PartsQuery = path.options()?;
        let max = query.max.unwrap_or(100);
        if !(1..=PARTS_PER_PAGE_MAX).contains(&max) {
            return Err(invalid("max must be from 1 to 1000. Example: ?max=500"));
        }

        let receiver = Access::Policy("ReceiveMessage");
        if query.output {
            queue_for(context, path.queue, receiver)?;
        }

        let asked = PartQuery {
            key: key.clone(),
            id: parse_field("id", path.id)?,
            search: search(&query)?,
            max,
            with_outputs: query.output,
        };
        let page = context.broker.job_parts(asked).await.map_err(refused)?;

        // Authorize again: the read made this node catch up with the leader, so this check sees every access key
        // revoked before the read.
        context.authorise_again(&key)?;
        let shown = page
            .parts
            .iter()
            .filter(|part| query.output && part.output.is_some());
        let queues = shown.map(|part| {
            part.child
                .as_ref()
                .map_or(path.queue, |(queue, _)| queue.as_str())
        });
        for queue in queues.collect::<BTreeSet<_>>() {
            queue_for(context, queue, receiver)?;
        }

        let bytes = page
            .parts
            .iter()
            .map(|part| PART_WORK_BYTES + page.output(part).map_or(0, <[u8]>::len));
        let show = || show(context, &page, query.output);
        context
            .long_work
            .run(|| Some(key.tenant), bytes.sum(), show)
            .await
    }
}

/// Estimated cost of serialising one workflow part (step, child, signal or timer), expressed in response bytes.
const PART_WORK_BYTES: usize = 256;

fn show(context: &Context<'_>, page: &PartPage, with_outputs: bool) -> Result<Reply, ApiError> {
    let mut parts = Vec::with_capacity(page.parts.len());
    for part in &page.parts {
        let mut view = if with_outputs {
            with_output(page, part)?
        } else {
            part_view(part)
        };

        explain_error(&mut view, part);
        if part.error.is_some()
            && let Some((queue, _)) = &part.child
            && queue_for(context, queue.as_str(), READER).is_ok()
        {
            reveal_error(&mut view, part);
        }
        parts.push(view);
    }

    let last = if page.has_more { page.parts.last() } else { None };
    let next = last.map(|last| format!("{}.{}", last.key.kind.name(), last.key.name));
    Ok(context.reply(&ListedParts { parts, next }))
}

/// Builds the response for a workflow part, including the output stored in the page. A damaged output fails the call,
/// because the client would otherwise mistake the output for `null`. The log records the location of the damage.
pub(super) fn with_output<'a>(page: &'a PartPage, part: &'a Part) -> Result<PartView<'a>, ApiError> {
    let mut view = part_view(part);
    if part.output.is_some() {
        let output = page
            .output(part)
            .and_then(|text| serde_json::from_slice(text).ok());
        view.output = Some(output.ok_or(ApiError::Internal)?);
    }
    Ok(view)
}

fn search(query: &PartsQuery) -> Result<PartSearch, ApiError> {
    let type_named = |name: &str| {
        let mut types = PartType::ALL.into_iter().chain([PartType::Unread]);
        types.find(|kind| kind.name() == name)
    };
    let only = match (query.kind.as_deref(), query.prefix.as_deref()) {
        (None, None) => None,
        (None, Some(_)) => {
            return Err(invalid(
                "prefix needs a type. Example: ?type=child&prefix=resize.",
            ));
        }
        (Some(name), prefix) => {
            let kind = type_named(name)
                .ok_or_else(|| invalid("type must be step, child, signal, timer, message or unread."))?;
            Some((kind, prefix.unwrap_or_default().into()))
        }
    };

    let key_of = |cursor: &str| {
        let (kind, name) = cursor.split_once('.')?;
        let kind = type_named(kind)?;
        let name = name.parse().ok()?;
        Some(PartKey { kind, name })
    };
    let after = query.after.as_deref();
    let after = after
        .map(|cursor| key_of(cursor).ok_or_else(|| invalid("after must be the next of an earlier page.")));

    Ok(PartSearch {
        only,
        after: after.transpose()?,
        since: query.since,
    })
}
