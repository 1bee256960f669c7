//! The [`Context`] of an action: the request data beyond the action's input, and the encoding of the response.

use std::net::IpAddr;
use std::pin::Pin;

use auth::Principal;
use broker::{Actor, Broker};
use http::StatusCode;
use serde::Serialize;
use topics::{Arns, Publisher};
use turns::LongWork;
use types::{QueueKey, Region, TenantId};
use wire::{Dialect, Family, Protocol, Request, RequestId};

use crate::{Access, ApiCore, ApiError, ApiOptions, Entrance, Exchange, Reply, queue_url};

const TRACE_HEADER: &str = "x-amzn-trace-id";

/// The future of a running action. Boxed, so that a small action does not reserve the memory of the largest action.
pub type ActionFuture<'a, T = Result<Reply, ApiError>> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The caller, the request metadata and the services that an action works with.
#[derive(Debug)]
pub struct Context<'a> {
    pub broker: &'a Broker,
    pub long_work: &'a LongWork,
    pub publisher: &'a Publisher,
    pub options: &'a ApiOptions,
    pub principal: Principal,
    /// Data for repeating the access check. `None` if the caller is an operator.
    pub entrance: Option<Entrance<'a>>,
    pub protocol: Protocol,
    pub action: &'static str,
    pub access: Access,
    pub request_id: RequestId,
    /// The address that the client used, for queue URLs.
    pub host: &'a str,
    /// The path of the request.
    pub path: &'a str,
    /// The `X-Amzn-Trace-Id` header.
    pub trace_header: Option<&'a str>,
    /// The client's IP address for policies, as in [`Request::client`].
    pub client: Option<IpAddr>,
    /// The address for logs, as in [`Request::address`].
    pub address: Option<IpAddr>,
    /// Whether the client used TLS, if known.
    pub is_https: Option<bool>,
}

impl<'a> Context<'a> {
    /// Creates the context of a client's request. Rejects a scoped key if the action requires a key without scopes.
    #[inline]
    pub fn for_client(
        core: &'a ApiCore,
        exchange: &Exchange,
        request: &Request<'a>,
        (principal, entrance): (Principal, Entrance<'a>),
        (action, access): (&'static str, Access),
    ) -> Result<Self, ApiError> {
        Self {
            broker: core.broker(),
            long_work: core.long_work(),
            publisher: core.publisher(),
            options: core.options(),
            principal,
            entrance: Some(entrance),
            protocol: exchange.protocol,
            action,
            access,
            request_id: exchange.request_id,
            host: request.host(),
            path: core.options().path_below_public(request.path),
            trace_header: request.headers.text(TRACE_HEADER),
            client: request.client,
            address: request.address(),
            is_https: request.is_https,
        }
        .admitted()
    }

    /// Creates the context in which an operator acts as an account, regardless of the account's keys and policies.
    pub fn for_operator(
        core: &'a ApiCore,
        tenant: TenantId,
        host: &'a str,
        protocol: Protocol,
        action: &'static str,
    ) -> Self {
        Self {
            broker: core.broker(),
            long_work: core.long_work(),
            publisher: core.publisher(),
            options: core.options(),

            principal: Principal {
                tenant,
                access_key_id: tenant.to_string().into(),
                scopes: None,
                expires: None,
            },
            entrance: None,
            protocol,
            action,
            access: Access::Owner,
            request_id: RequestId::fresh(),
            host,
            path: "/",
            trace_header: None,
            client: None,
            address: None,
            is_https: None,
        }
    }

    /// Returns the caller's identity for log records.
    #[inline]
    pub fn actor(&self) -> Actor {
        Actor {
            action: self.action,
            key_id: match self.entrance {
                Some(_) => self.principal.access_key_id.clone(),
                None => "operator".into(),
            },
            is_operator: self.entrance.is_none(),
            account: Some(self.principal.tenant),
            address: self.address,
        }
    }

    /// Returns the region of the ARNs that this client is shown.
    pub fn region(&self) -> &Region {
        self.options
            .region_for(self.entrance.map(|entrance| entrance.region))
    }

    /// Returns the formatter of the ARNs that this client is shown. Operators see stored names.
    pub fn arns(&self) -> Arns<'_> {
        match self.entrance {
            Some(_) => self.options.topics.arns(self.region()),
            None => self.region().into(),
        }
    }

    /// Returns the URL at which this client reaches the server.
    pub fn base_url(&self) -> String {
        self.options.base_url_for(self.host, self.is_https)
    }

    /// Returns the URL at which this client reaches a queue.
    pub fn queue_url(&self, key: &QueueKey) -> String {
        let base = self.base_url();
        match self.entrance {
            Some(_) => self.options.queue_url(base, self.region(), key),
            None => queue_url::of(&base, key),
        }
    }

    /// Encodes the response in the request's protocol. Accepts any serializable type, so that a response can borrow
    /// from the action's data.
    pub fn reply(&self, answer: &impl Serialize) -> Reply {
        self.reply_with_capacity(0, answer)
    }

    /// Encodes a response like [`reply`](Self::reply), and preallocates about `bytes` bytes for the body.
    pub fn reply_with_capacity(&self, bytes: usize, answer: &impl Serialize) -> Reply {
        let mut body = wire::result_body(
            Dialect::Sqs,
            self.protocol,
            self.action,
            self.request_id.as_str(),
            answer,
            bytes,
        );

        // People read responses about topics in a terminal, so end the body with a newline.
        if self.protocol == Protocol::Rest && matches!(wire::rest_path(self.path), Some((Family::Topics, _)))
        {
            let mut line = Vec::from(body);
            line.reserve_exact(1);
            line.push(b'\n');
            body = line.into();
        }

        Reply {
            body,
            take: None,
            after_response: None,
            status: StatusCode::OK,
        }
    }
}
