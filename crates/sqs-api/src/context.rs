//! What an action knows of its request beside its input, and how it answers.

use std::net::IpAddr;

use auth::Principal;
use broker::{Broker, BrokerError, Take};
use bytes::Bytes;
use http::StatusCode;
use serde::Serialize;
use types::QueueKey;

use crate::access::Entrance;
use crate::long_work::LongWork;
use crate::pictures::Pictures;
use crate::request_id::RequestId;
use crate::wire::{self, Protocol};
use crate::{Access, ApiOptions, queue_url};

/// What an action knows of its request.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    pub(crate) broker: &'a Broker,
    pub(crate) long_work: &'a LongWork,
    pub(crate) pictures: &'a Pictures,
    pub(crate) options: &'a ApiOptions,
    pub(crate) principal: Principal,
    /// None if an operator asks.
    pub(crate) entrance: Option<Entrance<'a>>,
    pub(crate) protocol: Protocol,
    pub(crate) action: &'static str,
    pub(crate) access: Access,
    pub(crate) request_id: RequestId,
    /// The address that the client used, for queue URLs.
    pub(crate) host: &'a str,
    /// The path of the request.
    pub(crate) path: &'a str,
    /// The `X-Amzn-Trace-Id` header.
    pub(crate) trace_header: Option<&'a str>,
    /// Where the request came from, if that is known.
    pub(crate) client: Option<IpAddr>,
}

impl Context<'_> {
    /// Returns the URL at which this client reaches a queue.
    pub(crate) fn queue_url(&self, key: &QueueKey) -> String {
        let scheme = if self.options.is_https { "https" } else { "http" };
        match &self.options.public_url {
            Some(base) => queue_url::of(base, key),
            None => queue_url::of(&format!("{scheme}://{}", self.host), key),
        }
    }

    /// Writes the answer. It takes any type, so that an answer can borrow from what the action holds.
    pub(crate) fn reply(&self, answer: &impl Serialize) -> Reply {
        Reply {
            body: wire::result_body(self.protocol, self.action, self.request_id.as_str(), answer),
            take: None,
            status: StatusCode::OK,
        }
    }
}

/// The answer of an action that succeeded.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) body: Bytes,
    pub(crate) take: Option<Take>,
    pub(crate) status: StatusCode,
}

impl Reply {
    /// Attaches the messages that go back if the answer cannot be delivered.
    pub(crate) fn with_take(self, mut take: Option<Take>) -> Result<Self, BrokerError> {
        if let Some(take) = &mut take {
            take.written(self.body.len() as u64)?;
        }
        Ok(Self { take, ..self })
    }
}
