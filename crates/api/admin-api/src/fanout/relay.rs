//! Relays requests to an instance that holds a partition. `holder.rs` is the receiving side.
//!
//! ```text
//! request    Envelope as JSON | line feed | body
//! answer     Head as JSON | line feed | body, or its beginning
//! rest       a stream, asked for with the ticket in the head (u64, little-endian)
//! ```
//!
//! A link between two instances supports only a few concurrent streams, so only long responses use a stream.
//!
//! The receiving instance trusts the caller's identity in the envelope, because only instances can open a link.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::response::{IntoResponse, Response};
use broker::{BrokerError, ForwardError};
use futures_util::StreamExt;
use futures_util::stream;
use http::{HeaderName, HeaderValue, StatusCode};
use instances::{Instance, PartitionHolder, Service};
use queue_core::JobPosition;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use types::{PartitionId, TenantId};

use crate::protocol::answer::encode;
use crate::protocol::caller::{Accounts, Caller, Role};
use crate::protocol::request_context::RequestContext;
use crate::state::deployment::Deployment;

/// The header in which a client names its region.
pub(crate) const REGION: &str = "x-holdfast-region";
/// Response header with the placement table's epoch (version) that was used to compute one partition's result. Omitted
/// if the epoch changed meanwhile.
pub(super) const EPOCH: &str = "x-holdfast-epoch";
/// Time for which relaying is retried while no instance holds the partition, or no stream can be opened.
const RETRY_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a relayed response: longer than any long poll, and long enough for an import. The link detects a dead
/// instance independently.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(900);
/// Delay between two attempts.
const RETRY_AFTER: Duration = Duration::from_millis(25);

/// The subject of a request, which determines the instance that executes the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    /// No particular account or partition, so the request runs on this instance.
    Here,
    Account(TenantId),
    Partition(PartitionId),
}

/// A call that is relayed to the instance that holds a partition: a whole HTTP request, or a query to that partition.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum RelayedCall {
    Request {
        target: Target,
        method: String,
        uri: String,
        region: Option<String>,
        /// The position that an action on one job requires; only from feature level 27 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        job_position: Option<JobPosition>,
    },
    Part {
        partition: PartitionId,
        question: String,
    },
}

/// A relayed call, with the identity and permissions of the authenticated caller.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub(crate) asked: RelayedCall,
    /// Host name to use in the queue URLs of the response.
    pub(crate) host: String,
    name: String,
    role: Role,
    reads_bodies: bool,
    /// The accounts that the caller may see, or `None` for all accounts.
    accounts: Option<BTreeSet<TenantId>>,
    actor: String,
    is_person: bool,
}

/// Request extension that marks a request as already authenticated by another instance. Clients cannot set extensions.
#[derive(Debug, Clone)]
pub(crate) struct RelayedAdmission {
    pub(crate) caller: Caller,
    pub(crate) host: String,
    pub(crate) target: Target,
}

/// The status and headers of a relayed response.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Head {
    status: u16,
    headers: Vec<(String, String)>,
    /// Ticket number with which to fetch the rest of the body, or `None` if the body is complete.
    rest: Option<u64>,
}

impl Envelope {
    fn new(asked: RelayedCall, host: &str, caller: &Caller) -> Self {
        Self {
            asked,
            host: host.to_owned(),
            name: caller.name.to_string(),
            role: caller.role,
            reads_bodies: caller.reads_bodies,
            accounts: caller.accounts().cloned(),
            actor: caller.actor.clone(),
            is_person: caller.is_person,
        }
    }

    pub(crate) fn caller(&self) -> Caller {
        Caller {
            name: self.name.as_str().into(),
            role: self.role,
            reads_bodies: self.reads_bodies,
            accounts: self
                .accounts
                .clone()
                .map_or(Accounts::All, |own| Accounts::Only(Arc::new(own))),
            actor: self.actor.clone(),
            is_person: self.is_person,
            ..Caller::default()
        }
    }
}

impl Head {
    pub(crate) fn new(response: &http::response::Parts, rest: Option<u64>) -> Self {
        let headers = response.headers.iter();
        let headers =
            headers.filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
        Self {
            status: response.status.as_u16(),
            headers: headers.collect(),
            rest,
        }
    }

    fn with(self, body: Body) -> Option<Response> {
        let mut response = Response::new(body);
        *response.status_mut() = StatusCode::from_u16(self.status).ok()?;
        for (name, value) in self.headers {
            let name = HeaderName::try_from(name).ok()?;
            let value = HeaderValue::try_from(value).ok()?;
            response.headers_mut().append(name, value);
        }
        Some(response)
    }
}

/// Encodes a relayed request or response.
pub(crate) fn pack(head: &impl Serialize, body: &[u8]) -> Bytes {
    let mut bytes = encode(head).into_bytes();
    bytes.push(b'\n');
    bytes.extend_from_slice(body);
    bytes.into()
}

/// Splits a relayed request or response into its head and its body.
pub(crate) fn unpack<H: DeserializeOwned>(bytes: &Bytes) -> Option<(H, Bytes)> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some((
        serde_json::from_slice(&bytes[..end]).ok()?,
        bytes.slice(end + 1..),
    ))
}

/// Returns the response that tells the sending instance to retry with another instance that holds the partition. The
/// request was not executed.
pub(crate) fn misdirected() -> Response {
    StatusCode::MISDIRECTED_REQUEST.into_response()
}

/// Makes one attempt to relay a call, on behalf of the caller, to an instance that holds the partition. Returns `None`
/// if the call was not executed.
pub(super) async fn relay(
    deployment: &Deployment,
    context: &RequestContext,
    partition: PartitionId,
    asked: &RelayedCall,
    body: &[u8],
) -> Result<Option<Response>, BrokerError> {
    let instance = deployment.instance();
    let Some((instance, holder)) =
        instance.and_then(|instance| Some((instance, instance.holder_of(partition)?)))
    else {
        return Ok(None);
    };

    let request = pack(
        &Envelope::new(asked.clone(), &context.host, &context.caller),
        body,
    );
    let answer = match instance
        .relay(&holder, Service::Control, request, RESPONSE_TIMEOUT)
        .await
    {
        Ok(answer) => answer,
        Err(ForwardError::NotSent | ForwardError::NoLeader) => return Ok(None),
        Err(ForwardError::Unknown) => return Err(BrokerError::Unknown),
    };

    let (head, beginning): (Head, Bytes) = unpack(&answer).ok_or(BrokerError::Unknown)?;
    let body = match head.rest {
        Some(ticket) => with_rest(beginning, instance, &holder, ticket)
            .await
            .ok_or(BrokerError::Unknown)?,
        None => Body::from(beginning),
    };

    let response = head.with(body).ok_or(BrokerError::Unknown)?;
    Ok((response.status() != StatusCode::MISDIRECTED_REQUEST).then_some(response))
}

/// Returns the whole body of a long response, streaming the remainder from the holder. The body ends with an error if
/// the holder aborts.
async fn with_rest(
    beginning: Bytes,
    instance: &Instance,
    holder: &PartitionHolder,
    ticket: u64,
) -> Option<Body> {
    let ticket = Bytes::copy_from_slice(&ticket.to_le_bytes());
    let until = Instant::now() + RETRY_TIMEOUT;
    loop {
        match instance
            .relay_stream(holder, Service::Control, ticket.clone())
            .await
        {
            Ok(rest) => return Some(Body::from_stream(stream::iter([Ok(beginning)]).chain(rest))),
            Err(ForwardError::NotSent) if Instant::now() < until => {}
            Err(_) => return None,
        }
        pause().await;
    }
}

/// Retry state of a request that is waiting for some instance to hold its partition.
#[derive(Debug, Default)]
pub(super) struct Retry {
    /// Deadline for retries. Set at the first failure rather than at the start, because a long poll may fail only at
    /// its end.
    until: Option<Instant>,
}

impl Retry {
    /// Waits before the next attempt, or returns an error if the deadline has passed.
    pub(super) async fn wait(&mut self, partition: PartitionId) -> Result<(), BrokerError> {
        let now = Instant::now();
        if now >= *self.until.get_or_insert(now + RETRY_TIMEOUT) {
            return Err(BrokerError::Unavailable(partition));
        }
        pause().await;
        Ok(())
    }
}

/// Sleeps briefly, so that other instances can learn about a change before the next attempt.
pub(crate) async fn pause() {
    timeout(RETRY_AFTER, pending::<()>()).await.unwrap_or_default();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_holder_sees_the_rights_that_the_caller_has() {
        let asked = RelayedCall::Part {
            partition: PartitionId(2),
            question: "queues".to_owned(),
        };
        let viewer = Caller {
            name: "line\nfeed".into(),
            accounts: Accounts::Only(Arc::new([TenantId::DEV].into())),
            actor: "viewer".to_owned(),
            is_person: true,
            ..Caller::default()
        };
        for caller in [Caller::default(), viewer, Caller::admin("admin", "admin token")] {
            let request = pack(&Envelope::new(asked.clone(), "host", &caller), b"one\ntwo");
            let (envelope, body): (Envelope, Bytes) = unpack(&request).unwrap();
            assert_eq!(format!("{:?}", envelope.caller()), format!("{caller:?}"));
            assert_eq!(body, "one\ntwo");
        }
    }
}
