//! Runs a batch of worker calls in one request.

use api_core::ActionFuture;
use broker::BrokerError;
use futures_util::future::{join, join_all};
use job_core::State;
use queue_core::QueueError;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use types::limits;
use wire::{Family, Pairs, Text};

use super::claim_jobs::{self, ClaimJobs};
use super::succeed_job::{SucceedJob, succeed};
use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, KeptLease, Reply, Shape, WORKER, bad_field,
    fail_job, heartbeat_job, parse_field, queue, refused, send_worker_report, set_job_result, snooze_job,
    succeed_job, with_access,
};
use crate::call::read;
use crate::refusal::{ErrorView, status_of};
use crate::view::ClaimView;

pub(crate) struct ReportJobs;

/// Maximum number of reports in one call.
const REPORTS_MAX: usize = 100;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    /// 1 to 100, each with an `id`, a `step` of `heartbeat`, `result`, `succeed`, `fail` or `snooze`, and the fields of
    /// that call. The step `check` has no other field and changes nothing: its `cancel` says whether a heartbeat would
    /// tell the worker to stop. Reports are read one by one, so that a bad report does not fail the others
    #[serde(borrow)]
    #[schemars(schema_with = "reports")]
    reports: Vec<&'a RawValue>,
    /// Claims the next jobs in the same commit, without waiting for any
    #[serde(borrow)]
    #[schemars(with = "Option<Claim>")]
    claim: Option<&'a RawValue>,
}

/// The fields of a claim that does not wait.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Claim {
    /// The worker's name
    worker: Option<String>,
    /// From 1 to 100
    max: Option<u32>,
    lease_seconds: Option<u32>,
    /// The kinds for which the worker has a failure hook, up to 256, or `["*"]` for all
    on_failure: Option<Vec<String>>,
}

#[derive(Serialize, JsonSchema)]
struct ReportResults<'a> {
    results: Vec<ReportResult>,
    /// Absent if the request had no `claim`, or if the claim was rejected; a separate claim returns the reason
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<ClaimView<'a>>")]
    jobs: Option<Vec<ClaimView<'a>>>,
}

/// A summary of the response that the single call would have returned.
#[derive(Default, Serialize, JsonSchema)]
struct ReportResult {
    status: u16,
    /// After any step but a heartbeat
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "rest_model::job::states")]
    state: Option<&'static str>,
    #[serde(flatten)]
    kept: Option<KeptLease>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "ErrorView")]
    error: Option<ErrorView>,
}

impl Call for ReportJobs {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/reports/{queue}";
    const SUMMARY: &'static str = "Makes up to 100 calls of a worker, with 2 MiB in all, which share a commit where they can. `results` has \
         the `status` of each, with the job's `state`, a heartbeat's `lease_until`, `cancel` and `cancelling`, or an `error`. \
         With a `claim`, the answer has `jobs` too, unless the claim was refused.";
    const ACCESS: Access = WORKER;
    // Twice the batch limit, so that a report with the largest output still has space for its lease.
    const BODY_BYTES_MAX: usize = 2 * limits::BATCH_BYTES_MAX as usize;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, ReportResults<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let for_success = with_access(context, SucceedJob::ACCESS);
        queue(context, path).or_else(|_| queue(&for_success, path))?;
        if !(1..=REPORTS_MAX).contains(&body.reports.len()) {
            let example = r#"[{"id": "export-42", "step": "succeed", "lease": "..."}]"#;
            return Err(bad_field("reports", "a list of 1 to 100 reports", example));
        }

        // Collect the futures and poll them together, so that all reports reach the owner (or the link to the leader)
        // at once and can share a commit.
        let mut calls: Vec<ActionFuture<'_, Result<ReportResult, ApiError>>> = Vec::new();
        for text in body.reports {
            calls.push(Box::pin(report([context, &for_success], path, text)));
        }

        let rejected = |error: ApiError| ReportResult {
            status: status_of(error.code()).as_u16(),
            error: Some(ErrorView::new(Family::Jobs, &error)),
            ..ReportResult::default()
        };
        // The claim comes last, so that the claim can use the concurrency slots that the reports release.
        let (results, claimed) = join(join_all(calls), Box::pin(claim(context, path, body.claim))).await;
        let results = results
            .into_iter()
            .map(|result| result.unwrap_or_else(rejected))
            .collect();

        let reply = context.reply(&ReportResults { results, jobs: None });
        let Some(claimed) = claimed else {
            return Ok(reply);
        };
        // Merge the two JSON objects: the results and the claimed jobs.
        let body = [&reply.body[..reply.body.len() - 1], b",", &claimed.body[1..]].concat();
        Ok(Reply {
            body: body.into(),
            ..claimed
        })
    }
}

/// Runs the optional claim, and returns the claim's response. Returns `None` if there is no claim or the claim fails;
/// the reports take effect either way.
async fn claim(context: &Context<'_>, params: CallParams<'_>, fields: Option<&RawValue>) -> Option<Reply> {
    let claim: Claim = read(fields?.get().as_bytes()).ok()?;
    let body = claim_jobs::Body {
        worker: claim.worker.map(Text::from),
        max: claim.max,
        wait_seconds: None,
        lease_seconds: claim.lease_seconds,
        on_failure: claim.on_failure,
    };
    let context = with_access(context, ClaimJobs::ACCESS);
    ClaimJobs::run(&context, params, body).await.ok()
}

/// Runs one report, checking the permission that the corresponding single call requires.
async fn report(
    [context, for_success]: [&Context<'_>; 2],
    params: CallParams<'_>,
    text: &RawValue,
) -> Result<ReportResult, ApiError> {
    let (id, name, fields) = split(text)?;
    let mut params = params;
    params.id = &id;
    if name.as_str() == "check" {
        return check(context, params, &fields).await;
    }

    let (answer, _) = if name.as_str() == "succeed" {
        succeed(for_success, params, read(&fields)?).await?
    } else {
        let (lease, report) = match name.as_str() {
            "heartbeat" => read::<heartbeat_job::Body<'_>>(&fields)?.into_report()?,
            "result" => read::<set_job_result::Body<'_>>(&fields)?.into_report()?,
            "fail" => read::<fail_job::Body<'_>>(&fields)?.into_report()?,
            "snooze" => read::<snooze_job::Body<'_>>(&fields)?.into_report()?,
            _ => return Err(bad_step()),
        };
        send_worker_report(context, params, &lease, report).await?
    };

    let (state, kept) = match name.as_str() {
        "heartbeat" => (None, Some(answer.into())),
        _ => (
            Some(answer.job.map_or(State::Running, |job| job.state).name()),
            None,
        ),
    };
    Ok(ReportResult {
        status: 200,
        state,
        kept,
        error: None,
    })
}

/// Reads whether a running job has been cancelled, which costs less than a heartbeat because nothing is written.
async fn check(
    context: &Context<'_>,
    params: CallParams<'_>,
    fields: &[u8],
) -> Result<ReportResult, ApiError> {
    read::<EmptyBody>(fields)?;
    let key = queue(context, params)?;
    let answer = context.broker.job(key, parse_field("id", params.id)?).await;

    let cancel = match answer {
        Ok(answer) => answer.job.is_none_or(|job| {
            job.state != State::Running || job.is_cancel_requested || job.is_stopping_work()
        }),
        Err(BrokerError::Queue(QueueError::NoSuchJob)) => true,
        Err(error) => return Err(refused(error)),
    };
    Ok(ReportResult {
        status: 200,
        kept: Some(KeptLease {
            lease_until: None,
            cancel,
            cancelling: None,
        }),
        ..ReportResult::default()
    })
}

/// Splits a report into the job id, the step name, and the remaining fields, which form the body of the single call.
fn split(report: &RawValue) -> Result<(Text<'_>, Text<'_>, Vec<u8>), ApiError> {
    let Pairs::<&RawValue>(fields) = read(report.get().as_bytes())?;
    let mut id = None;
    let mut step = None;
    let mut body = Vec::with_capacity(report.get().len());

    for (name, value) in fields {
        match name.as_str() {
            "id" => id = serde_json::from_str(value.get()).ok(),
            "step" => step = serde_json::from_str(value.get()).ok(),
            name => {
                body.push(if body.is_empty() { b'{' } else { b',' });
                serde_json::to_writer(&mut body, name).expect("a text always encodes");
                body.push(b':');
                body.extend_from_slice(value.get().as_bytes());
            }
        }
    }
    body.extend((!body.is_empty()).then_some(b'}'));

    let id = id.ok_or_else(|| bad_field("id", "the id of the job", "\"export-42\""))?;
    Ok((id, step.ok_or_else(bad_step)?, body))
}

fn bad_step() -> ApiError {
    bad_field(
        "step",
        "heartbeat, check, result, succeed, fail or snooze",
        "\"succeed\"",
    )
}

/// Returns the JSON schema of the `reports` array. Each item is the body of a single worker call, plus `id` and `step`.
fn reports(generator: &mut SchemaGenerator) -> Schema {
    let steps = [
        ("heartbeat", heartbeat_job::Body::json_schema(generator)),
        ("result", set_job_result::Body::json_schema(generator)),
        ("succeed", succeed_job::Body::json_schema(generator)),
        ("fail", fail_job::Body::json_schema(generator)),
        ("snooze", snooze_job::Body::json_schema(generator)),
        ("check", EmptyBody::json_schema(generator)),
    ];

    let steps = steps.map(|(step, body)| {
        let mut body = body.to_value();
        body["properties"]["id"] = json_schema!({ "type": "string" }).into();
        body["properties"]["step"] = json_schema!({ "type": "string", "enum": [step] }).into();
        let mut required = body["required"].as_array().cloned().unwrap_or_default();
        required.extend(["id".into(), "step".into()]);
        body["required"] = required.into();
        body
    });
    json_schema!({ "type": "array", "items": { "oneOf": steps } })
}
