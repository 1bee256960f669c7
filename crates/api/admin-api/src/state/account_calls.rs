//! Calls the APIs of the data port on behalf of an account. These functions do not check the operator's permissions, so
//! the endpoint must do that first.

use std::collections::BTreeMap;

use api_core::OperatorRefusal;
use http::StatusCode;
use rest_api::RestApi;
use serde_json::{Map, Value};
use sns_api::SnsApi;
use sqs_api::SqsApi;
use types::{Reason, TenantId};

use crate::protocol::answer::{AdminAnswer, AdminError};
use crate::protocol::refusals::refused_action;
use crate::protocol::request_context::RequestContext;

/// Calls an SQS action on behalf of an account.
pub(crate) async fn call_sqs(
    sqs: &SqsApi,
    context: &RequestContext,
    tenant: TenantId,
    action: &str,
    input: &Value,
) -> Result<Value, AdminAnswer> {
    let input = input.to_string();
    let output = sqs.act_for(tenant, &context.host, action, input.as_bytes()).await;
    let output = output.map_err(|refusal| sqs_error(&refusal))?;
    Ok(serde_json::from_slice(&output).unwrap_or_default())
}

/// Converts the error of an SQS action. The protection of a queue has its own code, which SQS lacks.
fn sqs_error(refusal: &OperatorRefusal) -> AdminAnswer {
    if refusal.reason != Some(Reason::Protected) {
        return refused_action(refusal);
    }

    let error = AdminError {
        code: Reason::Protected.name(),
        message: "This queue is protected".to_owned(),
        cause: refusal.message.clone(),
        hint: "end the protection first: holdfast queue set QUEUE --unprotect".to_owned(),
        retryable: false,
    };
    AdminAnswer::refused(StatusCode::FORBIDDEN, &error).with(Reason::HEADER, Reason::Protected.name())
}

/// Calls an SNS action on behalf of an account, with the parameters of the Query protocol.
pub(crate) async fn call_sns(
    sns: &SnsApi,
    context: &RequestContext,
    tenant: TenantId,
    action: &str,
    input: &BTreeMap<String, String>,
) -> Result<Map<String, Value>, AdminAnswer> {
    let form = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(input)
        .finish();
    let output = sns.act_for(tenant, &context.host, action, form.as_bytes()).await;
    let output = output.map_err(|refusal| refused_action(&refusal))?;
    Ok(serde_json::from_slice(&output).unwrap_or_default())
}

/// Returns one job with its timeline, or `None` if the job does not exist or no leader responds.
pub(crate) async fn fetch_job(rest: &RestApi, tenant: TenantId, queue: &str, id: &str) -> Option<Value> {
    let path = format!("/jobs/{queue}/{id}");
    let (status, body) = rest.call_jobs_for(tenant, ("GET", &path, None), &[]).await;
    if status.is_success() {
        serde_json::from_slice(&body).ok()
    } else {
        None
    }
}
