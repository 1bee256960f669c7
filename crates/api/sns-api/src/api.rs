//! Handling of one request: authenticate the caller, run the action, and write the response.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_core::{ActionFuture, Answer, ApiCore, ApiError, Exchange, OperatorRefusal, THROTTLED};
use auth::{AuthError, ClaimedRegion};
use bytes::Bytes;
use http::StatusCode;
use identity::Issuers;
use types::{TenantId, TopicKey};
use wire::{Dialect, Parameters, Protocol, Request, RequestId};

use crate::actions::{Entry, GET_CERTIFICATE};
use crate::context::{Access, Caller, Context};
use crate::error::{Code, SnsError};
use crate::{arn, topic_attributes};

/// Maximum combined size of the query and body that is parsed for an unsigned request.
const UNSIGNED_BYTES_MAX: usize = 4096;
/// Maximum size in bytes of an unsigned STS request, if token issuers are configured. Larger than `UNSIGNED_BYTES_MAX`,
/// because the request carries a web identity token.
const UNSIGNED_STS_BYTES_MAX: usize = 64 * 1024;

/// The SNS API of one server.
#[derive(Debug, Clone)]
pub struct SnsApi {
    core: ApiCore,
    issuers: Arc<Issuers>,
}

impl SnsApi {
    /// Creates the API, which has no state of its own.
    pub fn new(core: ApiCore, issuers: Arc<Issuers>) -> Self {
        Self { core, issuers }
    }

    /// Returns the issuers whose tokens STS accepts.
    pub fn issuers(&self) -> &Arc<Issuers> {
        &self.issuers
    }

    /// Returns the error message for the first of a topic's attributes that is new and would have no effect. Changes
    /// nothing.
    pub fn check_effects(&self, key: &TopicKey, attributes: &BTreeMap<String, String>) -> Result<(), String> {
        let stored = self.core.broker().topics().get(key);
        let stored = stored.as_deref().map(|known| &**known);

        for (name, value) in attributes {
            topic_attributes::check_effect(&key.name, name, value, stored, self.core.options().is_dev)
                .map_err(|error| error.message)?;
        }
        Ok(())
    }

    /// Handles a request to SNS or STS. The future is boxed, so that SQS connections do not reserve memory for this
    /// future.
    pub fn call<'a>(
        &'a self,
        dialect: Dialect,
        protocol: Protocol,
        request: &'a Request<'a>,
        body: &'a [u8],
    ) -> ActionFuture<'a, Answer> {
        Box::pin(self.answer(dialect, Exchange::new(protocol, body), request, body))
    }

    /// Runs an action for an operator within one account, regardless of the account's keys and policies. Takes form
    /// parameters and returns JSON.
    pub async fn act_for(
        &self,
        tenant: TenantId,
        host: &str,
        action: &str,
        form: &[u8],
    ) -> Result<Bytes, OperatorRefusal> {
        let result = async {
            let entry = find_action(Dialect::Sns, Some(action))?;
            let context = Context {
                api: &self.core,
                issuers: &self.issuers,
                caller: Caller::Operator(tenant),
                action: entry.name,
                access: entry.access,
                parameters: Parameters::read(None, form)?,
                dialect: Dialect::Sns,
                protocol: Protocol::QueryJson,
                request_id: RequestId::fresh(),
                host,
                request: None,
                claimed_region: None,
                aliased_arns: Vec::new(),
            };
            context.actor().audit((entry.call)(&context)).await
        };

        result.await.map_err(|error: SnsError| OperatorRefusal {
            status: error.status,
            code: error.code,
            message: error.message,
            reason: error.reason,
        })
    }

    async fn answer(
        &self,
        dialect: Dialect,
        mut exchange: Exchange,
        request: &Request<'_>,
        body: &[u8],
    ) -> Answer {
        let (content_type, result) = match certificate_id(request) {
            Some(id) => {
                exchange.action = GET_CERTIFICATE;
                ("application/x-pem-file", self.certificate(id).await)
            }
            None => (
                exchange.protocol.content_type(),
                self.carry_out(dialect, &mut exchange, request, body).await,
            ),
        };

        match result {
            Ok(body) => exchange.answer(content_type, body),
            Err(SnsError {
                status: 503,
                source: Some(error),
                ..
            }) => failure(dialect, &exchange, self.core.explain(*error, exchange.tenant)),
            Err(error) => error_answer(dialect, &exchange, &error),
        }
    }

    async fn certificate(&self, id: &str) -> Result<Bytes, SnsError> {
        let pem = self.core.publisher().signer().certificate(id).await?;
        pem.map(Bytes::from)
            .ok_or_else(|| Code::NotFound.with("Certificate does not exist"))
    }

    async fn carry_out(
        &self,
        dialect: Dialect,
        exchange: &mut Exchange,
        request: &Request<'_>,
        body: &[u8],
    ) -> Result<Bytes, SnsError> {
        if !["POST", "GET"].contains(&request.method) {
            return Err(ApiError::MethodNotAllowed(request.method.to_owned()).into());
        }

        let bytes = body.len() + request.query.map_or(0, str::len);
        let unsigned_bytes_max = if dialect == Dialect::Sts && !self.issuers.is_empty() {
            UNSIGNED_STS_BYTES_MAX
        } else {
            UNSIGNED_BYTES_MAX
        };

        match self.core.admit(dialect, exchange, request, body).await {
            Ok((principal, _in_progress)) => {
                let account = principal.tenant;
                let call = Box::pin(self.run(dialect, exchange, Caller::Key(principal), request, body));
                self.core.long_work().begin(account, bytes, call).await
            }
            Err(ApiError::Auth(AuthError::MissingAuthenticationToken)) if bytes <= unsigned_bytes_max => {
                self.run(dialect, exchange, Caller::Anonymous, request, body)
                    .await
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn run(
        &self,
        dialect: Dialect,
        exchange: &mut Exchange,
        caller: Caller,
        request: &Request<'_>,
        body: &[u8],
    ) -> Result<Bytes, SnsError> {
        let parameters = Parameters::from_request(request, body)?;
        let entry = find_action(dialect, parameters.get("Action"))?;
        exchange.action = entry.label;

        let mut context = Context {
            api: &self.core,
            issuers: &self.issuers,
            caller,
            action: entry.name,
            access: entry.access,
            parameters,
            dialect,
            protocol: exchange.protocol,
            request_id: exchange.request_id,
            host: request.host(),
            request: Some(request),
            claimed_region: Some(ClaimedRegion::new(request.headers, request.query)),
            aliased_arns: Vec::new(),
        };

        if entry.access != Access::Bearer {
            context.check_caller()?;
        }
        arn::resolve_aliases(&mut context).await?;
        context.check_denial().await?;

        context.actor().audit((entry.call)(&context)).await
    }
}

/// Returns the id of the requested signing certificate, if the request is for a certificate.
pub fn certificate_id<'a>(request: &Request<'a>) -> Option<&'a str> {
    let (_, id) = request
        .path
        .strip_suffix(".pem")?
        .rsplit_once("/SimpleNotificationService-")?;
    ["GET", "HEAD"].contains(&request.method).then_some(id)
}

fn find_action(dialect: Dialect, name: Option<&str>) -> Result<&'static Entry, ApiError> {
    let name = name.ok_or(ApiError::MissingAction)?;
    let entry = crate::dry_run::find_action(name).filter(|entry| entry.dialect == dialect);
    entry.ok_or_else(|| ApiError::InvalidAction(name.to_owned()))
}

/// Returns the error response for a rejected request, in the format of SNS or STS.
pub fn failure(dialect: Dialect, exchange: &Exchange, error: ApiError) -> Answer {
    error_answer(dialect, exchange, &error.into())
}

fn error_answer(dialect: Dialect, exchange: &Exchange, error: &SnsError) -> Answer {
    let request_id = exchange.request_id.as_str();
    let action = exchange.action;
    let code = error.code;
    if error.is(Code::InternalError) {
        tracing::warn!(request_id, action, "request failed");
    } else {
        tracing::debug!(request_id, action, code, "request refused");
    }

    let protocol = exchange.protocol;
    let fault = if error.status < 500 { "Sender" } else { "Receiver" };
    let body = wire::error_body(dialect, protocol, code, fault, code, &error.message, request_id);
    let mut answer = exchange
        .answer(protocol.content_type(), body)
        .with_reason(error.reason);
    answer.status = StatusCode::from_u16(error.status).expect("the tables hold valid statuses");
    answer.after_response = exchange.relay_to(error.source.as_deref().and_then(ApiError::not_held));

    // Use the throttling label that all services share, because the server counts and slows down throttled accounts by
    // that label.
    answer.code = if error.is(Code::Throttled) {
        THROTTLED
    } else {
        code
    };

    match answer.status {
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
            answer.with_header("retry-after", "1")
        }
        StatusCode::METHOD_NOT_ALLOWED => answer.with_header("allow", "GET, POST"),
        _ => answer,
    }
}
