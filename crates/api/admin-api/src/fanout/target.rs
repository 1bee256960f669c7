//! Runs a request about one account or partition on an instance that holds the partition.

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request};
use axum::response::Response;
use broker::Broker;
use futures_util::future::BoxFuture;
use http::request::Parts;
use http::{Method, StatusCode};
use types::{PartitionId, TenantId};

use super::relay::{REGION, RelayedAdmission, RelayedCall, Retry, Target, misdirected, relay};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{not_found, refused, too_large, unreadable};
use crate::protocol::request_context::RequestContext;
use crate::state::deployment::Deployment;
use crate::state::resolver::Resolver;
use crate::state::server_state::ServerState;

/// The instance on which an endpoint runs.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Runs {
    /// On the instance that received the request.
    Here,
    /// On an instance that holds the account named by `{tenant}` in the path, with the services of that account's
    /// partition. If the path has no `{tenant}`, the endpoint runs locally.
    AtAccount,
    /// On an instance that holds the account to which `{id}` in the path belongs. The function looks up that account;
    /// if there is none, the endpoint runs locally.
    AtAccountOfId(FindAccount),
    /// On an instance that holds the partition named by `?partition=`, which defaults to 0.
    AtPartition,
}

/// Finds the account that an id belongs to.
type FindAccount = for<'a> fn(
    &'a ServerState,
    &'a RequestContext,
    &'a str,
) -> BoxFuture<'a, Result<Option<TenantId>, AdminAnswer>>;

/// Handles a request on this instance.
type Run<'a> = &'a (dyn Fn(ServerState, RequestContext, Request) -> BoxFuture<'static, Response> + Sync);

/// Executes an authorized request, either locally or by relaying the request to another instance.
pub(crate) async fn carry_out(
    state: ServerState,
    context: RequestContext,
    runs: Runs,
    request: Request,
    run: Run<'_>,
) -> Result<Response, AdminAnswer> {
    let (mut head, body) = request.into_parts();
    let target = target(&state, &context, runs, &mut head).await?;
    if target == Target::Here {
        return Ok(run(state, context, Request::from_parts(head, body)).await);
    }

    let body = Bytes::from_request(Request::from_parts(head.clone(), body), &()).await;
    let body = body.map_err(|refused| too_large(refused.status(), refused.body_text()))?;
    let region = head.headers.get(REGION).and_then(|region| region.to_str().ok());
    let asked = RelayedCall::Request {
        target,
        method: head.method.to_string(),
        uri: head.uri.to_string(),
        region: region.map(str::to_owned),
        job_position: broker::job_position(),
    };
    let is_relayed = head.extensions.get::<RelayedAdmission>().is_some();

    let mut retry = Retry::default();
    loop {
        let partition = partition_of(state.broker(), target);
        let response = match holding(&state, target, partition, is_relayed) {
            Some(held) => {
                let request = Request::from_parts(head.clone(), Body::from(body.clone()));
                let response = run(held, context.clone(), request).await;
                let is_overtaken = partition_of(state.broker(), target) != partition
                    && may_repeat(state.broker(), target, &head.method, response.status());
                (!is_overtaken).then_some(response)
            }
            None if is_relayed => return Ok(misdirected()),
            None => relay(&state.service(), &context, partition, &asked, &body)
                .await
                .map_err(|error| refused(&error))?,
        };

        if let Some(response) = response {
            return Ok(response);
        }
        retry.wait(partition).await.map_err(|error| refused(&error))?;
    }
}

async fn target(
    state: &ServerState,
    context: &RequestContext,
    runs: Runs,
    head: &mut Parts,
) -> Result<Target, AdminAnswer> {
    if let Some(relayed) = head.extensions.get::<RelayedAdmission>() {
        return Ok(relayed.target);
    }

    let account = match runs {
        Runs::Here => None,
        Runs::AtPartition => return partition_asked(state.broker(), head.uri.query().unwrap_or_default()),
        Runs::AtAccount | Runs::AtAccountOfId(_) if !state.broker().is_partitioned() => None,
        Runs::AtAccount => {
            let named = variable(head, "tenant").await?;
            let resolver: Resolver = state.service();
            named
                .map(|named| resolver.own_account(&context.caller, &named))
                .transpose()?
        }
        Runs::AtAccountOfId(find) => {
            let id = variable(head, "id").await?.unwrap_or_default();
            find(state, context, &id).await?
        }
    };
    Ok(account.map_or(Target::Here, Target::Account))
}

fn partition_asked(broker: &Broker, query: &str) -> Result<Target, AdminAnswer> {
    let named = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "partition");
    // A value that is not a number is rejected later, when the endpoint parses its query.
    Ok(match named.and_then(|(_, number)| number.parse::<u32>().ok()) {
        None | Some(0) => Target::Here,
        Some(number) => Target::Partition(numbered_partition(broker, number)?),
    })
}

/// Returns the id of the partition with this number, or an error if there is no such partition.
pub(crate) fn numbered_partition(broker: &Broker, number: u32) -> Result<PartitionId, AdminAnswer> {
    if broker.placement().has(PartitionId(number)) {
        return Ok(PartitionId(number));
    }
    broker.knows_keys().map_err(|error| refused(&error))?;
    Err(not_found("partition", &number.to_string(), None))
}

fn partition_of(broker: &Broker, target: Target) -> PartitionId {
    match target {
        Target::Here => PartitionId::FIRST,
        Target::Account(account) => broker.home(account),
        Target::Partition(partition) => partition,
    }
}

/// Returns whether a failed request may be retried after its account changed partition. A 404 is always retried,
/// because the queue may now be in the new partition. A write with an unknown outcome is not retried, because the write
/// could be applied twice.
fn may_repeat(broker: &Broker, target: Target, method: &Method, status: StatusCode) -> bool {
    // If no move is recorded, the account was just assigned its first partition, so the failed request had no effect.
    let has_moved = || {
        let placement = broker.placement();
        placement
            .moves
            .values()
            .any(|one| Target::Account(one.account) == target)
    };

    status == StatusCode::NOT_FOUND
        || (status == StatusCode::SERVICE_UNAVAILABLE && (*method == Method::GET || !has_moved()))
}

/// Returns the server state with which to execute a request locally, or `None` if another instance must execute the
/// request.
fn holding(
    state: &ServerState,
    target: Target,
    partition: PartitionId,
    is_relayed: bool,
) -> Option<ServerState> {
    match target {
        Target::Here => Some(state.clone()),
        Target::Account(account) => {
            state.broker().require_held(account).ok()?;
            state.within(partition).ok()
        }
        Target::Partition(_) => {
            let is_usable = state.broker().in_partition(partition).ok()?.is_usable();
            // Run here if no other instance can: a partition whose log is lost may never load, but an operator must
            // still be able to reach it.
            let deployment: Deployment = state.service();
            let has_other = deployment
                .instance()
                .is_some_and(|instance| instance.holder_of(partition).is_some());
            (is_usable || is_relayed || !has_other).then(|| state.clone())
        }
    }
}

/// Returns the value of a path parameter.
async fn variable(head: &mut Parts, name: &str) -> Result<Option<String>, AdminAnswer> {
    let variables = RawPathParams::from_request_parts(head, &()).await;
    let variables = variables.map_err(|refused| unreadable(refused.body_text()))?;
    let found = variables.iter().find(|(given, _)| *given == name);
    Ok(found.map(|(_, value)| value.to_owned()))
}
