//! Request handling in the plain HTTP API: authenticates the caller, finds the route, and runs the call.

use std::sync::Arc;

use admission::Meters;
use api_core::{
    ActionFuture, Answer, ApiCore, ApiError, Context, EventStream, Exchange, Reply, RestDryRun,
    UNKNOWN_ACTION, check_body_size, no_dry_run,
};
use auth::ClaimedRegion;
use broker::Take;
use bytes::Bytes;
use http::StatusCode;
use queue_core::Subscription;
use types::{TenantId, TopicKey};
use wire::{Dialect, Protocol, Request};

use crate::call::family_of;
use crate::refusal::{error_body, status_of};
use crate::resources::Resources;
use crate::routes::find;
use crate::topics::{stream, webhook};

/// Calls that support a dry run. These calls change state only through broker writes, and a dry run stops at the first
/// write.
const DRY_RUNS: [&str; 22] = [
    "AddGroup",
    "CancelJob",
    "DeleteSchedule",
    "DiscardJob",
    "PauseJobs",
    "PauseSchedule",
    "PutSchedule",
    "RemoveArchive",
    "RemoveGroup",
    "RemoveLimits",
    "ReplayJob",
    "ResumeJobs",
    "ResumeSchedule",
    "RunJob",
    "RunSchedule",
    "SendToJob",
    "SetArchive",
    "SetLimits",
    "SignalJob",
    "StartReplay",
    "StopReplay",
    "SubmitJob",
];

/// Server-side handler of the plain HTTP API for jobs and topics.
#[derive(Debug, Clone)]
pub struct RestApi {
    pub(crate) core: ApiCore,
    resources: Arc<Resources>,
}

impl RestApi {
    /// Creates the API.
    pub fn new(core: ApiCore, meters: &Meters) -> Self {
        let resources = Arc::new(Resources::new(core.options().requests_per_tenant_max, meters));
        Self { core, resources }
    }

    /// Returns a copy of the API for operators, whose calls do not run on a reactor.
    #[must_use]
    pub fn for_operators(&self) -> Self {
        Self {
            core: self.core.for_operators(),
            resources: self.resources.clone(),
        }
    }

    /// Returns the subscription that registering a webhook would store, for a client that has used `host`. With an empty
    /// `secret`, the webhook is not signed.
    pub fn read_webhook(
        &self,
        key: &TopicKey,
        host: &str,
        url: &str,
        secret: &str,
    ) -> Result<Subscription, ApiError> {
        webhook::check(key, url, secret)?;
        let context = Context::for_operator(&self.core, key.tenant, host, Protocol::Rest, "AddWebhook");
        Ok(webhook::subscription(&context, url.to_owned(), secret))
    }

    /// Returns whether a route matches the method and the path.
    pub fn has_call(&self, method: &str, path: &str) -> bool {
        find(method, path, None, &self.resources).is_ok()
    }

    /// Handles a request and returns the response.
    pub async fn call(&self, request: &Request<'_>, body: &[u8]) -> Answer {
        let mut exchange = Exchange::new(Protocol::Rest, body);
        match self.carry_out(&mut exchange, request, body).await {
            Ok(reply) => exchange.success(reply),
            Err(error) => failure(
                &exchange,
                request.path,
                &self.core.explain(error, exchange.tenant),
            ),
        }
    }

    /// Waits for the next event of a streaming response. Returns `None` if the stream has ended.
    pub async fn next_event(&self, stream: &EventStream) -> Option<String> {
        let context = Context::for_operator(
            &self.core,
            stream.topic.tenant,
            "",
            Protocol::Rest,
            UNKNOWN_ACTION,
        );
        stream::next_event(context, self.core.verifier(), stream).await
    }

    /// Runs a call for an operator on behalf of an account, without checking the account's keys and policies. Returns
    /// the status and the body of the response, which may be an error.
    pub async fn call_jobs_for(
        &self,
        tenant: TenantId,
        (method, path, query): (&str, &str, Option<&str>),
        body: &[u8],
    ) -> (StatusCode, Bytes) {
        let called = async {
            let (route, params) = find(method, path, query, &self.resources)?;
            let context = Context::for_operator(&self.core, tenant, "", Protocol::Rest, route.name);
            context.actor().audit((route.run)(&context, params, body)).await
        };

        match called.await {
            Ok(reply) => {
                reply.take.into_iter().for_each(Take::delivered);
                (reply.status, reply.body)
            }
            Err(error) => status_and_body(path, &error),
        }
    }

    async fn carry_out(
        &self,
        exchange: &mut Exchange,
        request: &Request<'_>,
        body: &[u8],
    ) -> Result<Reply, ApiError> {
        let core = &self.core;
        let region = ClaimedRegion::new(request.headers, request.query);
        let entrance = core.entrance(request, &region);

        let (principal, _in_progress) = core.admit(Dialect::Sqs, exchange, request, body).await?;
        let (route, mut params) = find(request.method, request.path, request.query, &self.resources)?;
        params.headers = request.headers;
        exchange.action = route.name;

        check_body_size(body, route.body_bytes_max)?;
        let caller = (principal, entrance);
        let action = (route.name, route.access);
        let context = Context::for_client(core, exchange, request, caller, action)?;

        // Every call concerns the caller's account, so check up front that this instance holds the account's partition.
        // Batch calls would otherwise report this error once for each item.
        core.broker().require_held(context.principal.tenant)?;

        let call = (route.run)(&context, params, body);
        let call = core.long_work().begin(context.principal.tenant, body.len(), call);
        context.actor().audit(call).await
    }
}

impl RestDryRun for RestApi {
    fn dry_run<'a>(
        &'a self,
        context: &'a Context<'a>,
        method: &'a str,
        target: &'a str,
        body: &'a [u8],
    ) -> ActionFuture<'a, Option<(StatusCode, Bytes)>> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let checked = async move {
            let (route, params) = find(method, path, Some(query), &self.resources)?;
            if !DRY_RUNS.contains(&route.name) {
                return Err(no_dry_run(route.name));
            }

            let inner = context.for_dry_run(route.name, route.access, Protocol::Rest, path)?;
            let output = broker::dry_run((route.run)(&inner, params, body)).await;
            output.transpose().map(drop)
        };

        Box::pin(async move { checked.await.err().map(|error| status_and_body(path, &error)) })
    }
}

/// Builds the error response for a rejected request. The path selects the wording for jobs or for topics.
pub fn failure(exchange: &Exchange, path: &str, error: &ApiError) -> Answer {
    let (status, body) = status_and_body(path, error);
    exchange.failure(error, status, Protocol::Rest.content_type(), body)
}

fn status_and_body(path: &str, error: &ApiError) -> (StatusCode, Bytes) {
    (status_of(error.code()), error_body(family_of(path), error))
}
