//! Leases jobs of one queue to a worker.

use std::sync::Arc;

use broker::{ReceiveOptions, ReceivedMessage};
use job_core::limits::{CLAIM_JOBS_MAX, HOOK_KINDS_MAX};
use job_core::{Hooks, SAFE_DEFAULTS_LEVEL, Word};
use queue_core::{Claimant, Content};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::{QueueKey, limits};
use wire::Text;

use super::{
    Access, ApiError, Call, CallParams, Context, MessageView, Reply, Shape, Time, bad_field, check_seconds,
    parse_field, queue,
};
use crate::part_view::ClaimedStep;
use crate::view::{ClaimView, claimed_job, metadata_of};

/// The call that leases jobs to a worker.
pub(crate) struct ClaimJobs;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    /// The worker's name
    #[serde(borrow)]
    pub(super) worker: Option<Text<'a>>,
    /// From 1 to 100
    pub(super) max: Option<u32>,
    /// Up to 20
    pub(super) wait_seconds: Option<u32>,
    pub(super) lease_seconds: Option<u32>,
    /// The kinds for which the worker has a failure hook, up to 256, or `["*"]` for all
    pub(super) on_failure: Option<Vec<String>>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ClaimedJobs<'a> {
    jobs: Vec<ClaimView<'a>>,
}

impl Call for ClaimJobs {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/claims/{queue}";
    const SUMMARY: &'static str = "Leases the next jobs to a worker, each with its payload and a `lease`. If a lease expires, the worker \
         counts as crashed and the job runs again; the third crash in a row quarantines it. A worker that has declared \
         `on_failure` for the kind first gets the job once more, to run only that hook.";
    const ACCESS: Access = Access::Policy("ReceiveMessage");
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, ClaimedJobs<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        claim(context, &queue(context, path)?, &[], body).await
    }
}

/// Leases jobs from the first queue that has jobs available: `first`, then `others` in order. The permission to receive
/// from every queue must already have been checked.
pub(super) async fn claim(
    context: &Context<'_>,
    first: &QueueKey,
    others: &[QueueKey],
    body: Body<'_>,
) -> Result<Reply, ApiError> {
    check_seconds("lease_seconds", body.lease_seconds, 1)?;
    let max = body.max.unwrap_or(1);
    let wait_seconds = body.wait_seconds.unwrap_or(0);
    if !(1..=CLAIM_JOBS_MAX).contains(&max) {
        return Err(bad_field("max", "from 1 to 100", "10"));
    }
    if !limits::WAIT_SECONDS.contains(&wait_seconds) {
        return Err(bad_field("wait_seconds", "whole seconds from 0 to 20", "20"));
    }
    let worker = body
        .worker
        .as_deref()
        .map(|name| parse_field("worker", name))
        .transpose()?;

    let options = ReceiveOptions {
        max,
        visibility_timeout_seconds: body.lease_seconds,
        wait_seconds: Some(wait_seconds),
        attempt: None,
        worker: Some(Claimant {
            name: worker.unwrap_or_else(|| Word::known("worker")),
            hooks: hooks(context, &body.on_failure.unwrap_or_default())?,
        }),
    };
    let received = context.receive_from(first, others, options).await??;
    let key = std::iter::once(first)
        .chain(others)
        .nth(received.rank())
        .unwrap_or(first);

    let write = || {
        let jobs = received
            .messages
            .iter()
            .filter_map(|message| claimed(context, key, message));
        context.reply(&ClaimedJobs { jobs: jobs.collect() })
    };
    let bytes = received
        .messages
        .iter()
        .map(|message| message.content.len())
        .sum();
    let reply = context.long_work.run(|| Some(key.tenant), bytes, write).await;
    Ok(reply.with_take(received.take)?)
}

/// Validates the kinds for which a claim declares failure hooks.
fn hooks(context: &Context<'_>, kinds: &[String]) -> Result<Option<Arc<Hooks>>, ApiError> {
    if kinds.is_empty() {
        return Ok(None);
    }
    if kinds.len() > HOOK_KINDS_MAX {
        return Err(bad_field(
            "on_failure",
            "a list of up to 256 kinds",
            r#"["export"]"#,
        ));
    }
    context.broker.require_level(SAFE_DEFAULTS_LEVEL)?;

    let hooks = if kinds.iter().any(|kind| kind == "*") {
        Hooks::All
    } else {
        let kinds = kinds.iter().map(|kind| parse_field("on_failure", kind));
        Hooks::Kinds(kinds.collect::<Result<_, _>>()?)
    };
    Ok(Some(Arc::new(hooks)))
}

fn claimed<'a>(
    context: &Context<'_>,
    key: &'a QueueKey,
    message: &'a ReceivedMessage,
) -> Option<ClaimView<'a>> {
    let delivery = &message.delivery;
    let queue = key.name.as_str();
    let content = match Content::decode(&message.content) {
        Ok(content) => content,
        Err(error) => {
            tracing::error!(queue = %key, sequence = delivery.handle.sequence.0, %error, "unreadable message");
            return None;
        }
    };

    let claim = delivery.claim.as_ref()?;
    let job = claim.job.as_ref();
    let plain = || {
        let id = delivery.message_id.unwrap_or(content.message_id).to_text();
        let id = String::from_utf8_lossy(&id).into_owned();
        let attempt = delivery.receive_count;
        MessageView {
            attempt,
            ..MessageView::new(&id, queue)
        }
    };

    Some(ClaimView {
        job: job.map(|job| claimed_job(queue, job)),
        message: job.is_none().then(plain),
        payload: content.body.into(),
        lease: context.broker.seal(key.tenant, &delivery.handle),
        lease_until: Time(claim.lease_until),
        checkpoint: job
            .and_then(|job| job.checkpoint.as_ref())
            .map(|checkpoint| &*checkpoint.0),
        cancel: job.is_some_and(|job| job.is_cancel_requested),
        on_failure: job.is_some_and(|job| job.is_failing()).then_some(true),
        metadata: metadata_of(&content),
        group: content.group,
        // The job's partition has reached the baseline, even if the first partition is still being raised.
        feature_level: context.broker.feature_level().max(types::BASELINE),
        own_max_attempts: job.is_some_and(|job| job.has_own_max_attempts()),
        failures: job.map(|job| job.failures()),
        digest: job.map(|job| job.key_digest()),
        steps: job
            .iter()
            .flat_map(|job| job.steps())
            .map(ClaimedStep::from)
            .collect(),
        wait_names: job
            .iter()
            .flat_map(|job| job.claimed_waits())
            .map(|name| &**name)
            .collect(),
    })
}
