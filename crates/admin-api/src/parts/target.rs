//! Carries a request about one account or partition out where that is held.

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request};
use axum::response::Response;
use futures_util::future::BoxFuture;
use http::request::Parts;
use http::{Method, StatusCode};
use types::PartitionId;

use super::relay::{Asked, REGION, Relayed, Target, Tries, misdirected};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{not_found, refused, too_large, unreadable};
use crate::state::api::AdminApi;

/// Where an endpoint runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Runs {
    /// On the instance that is asked.
    Here,
    /// At a holder of the account that `{tenant}` in its path names, with the API of that partition. Without one, here.
    AtAccount,
    /// The same for the account of the operation that `{id}` names.
    AtOperation,
    /// At a holder of `?partition=`, which is 0 by default.
    AtPartition,
}

/// Answers a request on this instance.
type Run<'a> = &'a (dyn Fn(AdminApi, Request) -> BoxFuture<'static, Response> + Sync);

impl AdminApi {
    /// Answers a request that has been admitted, here or through another instance.
    pub(crate) async fn carry_out(
        self,
        runs: Runs,
        request: Request,
        run: Run<'_>,
    ) -> Result<Response, AdminAnswer> {
        let (mut head, body) = request.into_parts();
        let target = self.target(runs, &mut head).await?;
        if target == Target::Here {
            return Ok(run(self, Request::from_parts(head, body)).await);
        }
        let body = Bytes::from_request(Request::from_parts(head.clone(), body), &()).await;
        let body = body.map_err(|refused| too_large(refused.status(), refused.body_text()))?;
        let region = head.headers.get(REGION).and_then(|region| region.to_str().ok());
        let asked = Asked::Request {
            target,
            method: head.method.to_string(),
            uri: head.uri.to_string(),
            region: region.map(str::to_owned),
        };
        let (is_relayed, mut tries) = (head.extensions.get::<Relayed>().is_some(), Tries::default());
        loop {
            let partition = self.partition_of(target);
            let response = match self.holding(target, partition, is_relayed) {
                Some(api) => {
                    let response =
                        run(api, Request::from_parts(head.clone(), Body::from(body.clone()))).await;
                    let is_overtaken = self.partition_of(target) != partition
                        && self.may_repeat(target, &head.method, response.status());
                    (!is_overtaken).then_some(response)
                }
                None if is_relayed => return Ok(misdirected()),
                None => self
                    .relay(partition, &asked, &body)
                    .await
                    .map_err(|error| refused(&error))?,
            };
            if let Some(response) = response {
                return Ok(response);
            }
            tries.wait(partition).await.map_err(|error| refused(&error))?;
        }
    }

    async fn target(&self, runs: Runs, head: &mut Parts) -> Result<Target, AdminAnswer> {
        if let Some(relayed) = head.extensions.get::<Relayed>() {
            return Ok(relayed.target);
        }
        let account = match runs {
            Runs::Here => None,
            Runs::AtPartition => return self.partition_asked(head.uri.query().unwrap_or_default()),
            Runs::AtAccount | Runs::AtOperation if !self.broker.is_partitioned() => None,
            Runs::AtAccount => {
                let named = variable(head, "tenant").await?;
                named.map(|named| self.own_account(&named)).transpose()?
            }
            Runs::AtOperation => {
                let id = variable(head, "id").await?.unwrap_or_default();
                self.account_of_operation(&id).await?
            }
        };
        Ok(account.map_or(Target::Here, Target::Account))
    }

    fn partition_asked(&self, query: &str) -> Result<Target, AdminAnswer> {
        let named = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "partition");
        // What is no number is refused by the endpoint, with the rest of its query.
        Ok(match named.and_then(|(_, number)| number.parse::<u32>().ok()) {
            None | Some(0) => Target::Here,
            Some(number) => Target::Partition(self.partition(number)?),
        })
    }

    /// Returns the partition with this number.
    pub(crate) fn partition(&self, number: u32) -> Result<PartitionId, AdminAnswer> {
        if self.broker.placement().has(PartitionId(number)) {
            return Ok(PartitionId(number));
        }
        self.broker.knows_keys().map_err(|error| refused(&error))?;
        Err(not_found("partition", &number.to_string(), None))
    }

    fn partition_of(&self, target: Target) -> PartitionId {
        match target {
            Target::Here => PartitionId::FIRST,
            Target::Account(account) => self.broker.home(account),
            Target::Partition(partition) => partition,
        }
    }

    /// Whether a request is made again at the new partition of its account. Its queues are not missing, but a change whose outcome is
    /// unknown must not be made twice.
    fn may_repeat(&self, target: Target, method: &Method, status: StatusCode) -> bool {
        // Without a move, the account has just got its first partition, and nothing was done there.
        let has_moved = || {
            let placement = self.broker.placement();
            placement
                .moves
                .values()
                .any(|one| Target::Account(one.account) == target)
        };
        status == StatusCode::NOT_FOUND
            || (status == StatusCode::SERVICE_UNAVAILABLE && (*method == Method::GET || !has_moved()))
    }

    /// Returns the API that a request gets, if this instance is to carry it out.
    fn holding(&self, target: Target, partition: PartitionId, is_relayed: bool) -> Option<Self> {
        match target {
            Target::Here => Some(self.clone()),
            Target::Account(account) => {
                self.broker.require_held(account).ok()?;
                self.within(partition).ok()
            }
            Target::Partition(_) => {
                let is_usable = self.broker.in_partition(partition).ok()?.is_usable();
                // A partition whose log is lost may never load, and an operator has to reach it all the same.
                let has_other = self
                    .instance
                    .as_ref()
                    .is_some_and(|instance| instance.holder_of(partition).is_some());
                (is_usable || is_relayed || !has_other).then(|| self.clone())
            }
        }
    }
}

/// Returns a variable of the path.
async fn variable(head: &mut Parts, name: &str) -> Result<Option<String>, AdminAnswer> {
    let variables = RawPathParams::from_request_parts(head, &()).await;
    let variables = variables.map_err(|refused| unreadable(refused.body_text()))?;
    let found = variables.iter().find(|(given, _)| *given == name);
    Ok(found.map(|(_, value)| value.to_owned()))
}
