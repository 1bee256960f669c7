//! The HTTP client of `aws-config`, with the same TLS, proxy and retries as the requests to S3.

use std::error::Error as _;

use aws_smithy_runtime_api::box_error::BoxError;
use aws_smithy_runtime_api::client::http::{
    HttpClient, HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_runtime_api::client::runtime_components::RuntimeComponents;
use aws_smithy_types::body::SdkBody;
use backup::Error;
use bytes::Bytes;
use client::Element;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use object_store::RetryConfig;
use object_store::client::{HttpError, HttpErrorKind, HttpRequestBody, HttpService};
use tokio::time::{Instant, sleep_until};
use url::Url;

use super::error::CredentialError;
use crate::environment::invalid;
use crate::transport::Transport;

/// An adapter from a [`Transport`] to the library's HTTP client. Each failure becomes a [`CredentialError`], which the
/// library does not retry, and keeps as the source of its own error.
#[derive(Debug, Clone)]
pub(super) struct Connector {
    transport: Transport,
    retry: RetryConfig,
}

impl Connector {
    pub(super) fn new(transport: Transport, retry: RetryConfig) -> Self {
        Self { transport, retry }
    }

    /// Returns a connector for the services of a container or an instance, which a proxy cannot reach.
    pub(super) fn direct(&self) -> Self {
        Self::new(self.transport.direct(), self.retry.clone())
    }

    async fn exchange(self, request: HttpRequest) -> Result<HttpResponse, BoxError> {
        let (head, body) = request.try_into_http1x()?.into_parts();
        let request = Request::from_parts(head, body.collect().await?.to_bytes());

        let response = self.send(request).await?;
        Ok(HttpResponse::try_from(response.map(SdkBody::from))?)
    }

    /// Sends a request until the response is not an outage, and returns a successful response.
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, CredentialError> {
        let backoff = &self.retry.backoff;
        let deadline = Instant::now() + self.retry.retry_timeout;
        let mut delay = backoff.init_backoff;
        let mut retries = 0;

        let response = loop {
            let outcome = self
                .transport
                .call(request.clone().map(HttpRequestBody::from))
                .await;
            let is_transient = match &outcome {
                Ok(response) => is_outage(response.status()),
                Err(error) => error.kind() == HttpErrorKind::Request,
            };
            if !is_transient || retries == self.retry.max_retries || Instant::now() + delay > deadline {
                break outcome.map_err(connection_error)?;
            }

            sleep_until(Instant::now() + delay).await;
            delay = delay.mul_f64(backoff.base).min(backoff.max_backoff);
            retries += 1;
        };

        let (head, body) = response.into_parts();
        let body = body.bytes().await.map_err(connection_error)?;
        if !head.status.is_success() {
            return Err(response_error(&request, head.status, &body));
        }
        Ok(Response::from_parts(head, body))
    }
}

impl HttpClient for Connector {
    fn http_connector(&self, _: &HttpConnectorSettings, _: &RuntimeComponents) -> SharedHttpConnector {
        SharedHttpConnector::new(self.clone())
    }
}

impl HttpConnector for Connector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let response = Box::pin(self.clone().exchange(request));
        HttpConnectorFuture::new(async { response.await.map_err(|error| ConnectorError::other(error, None)) })
    }
}

/// Parses the URL in a setting. The error does not quote the URL, which may contain a secret.
pub(super) fn parse_url(setting: &str, text: &str) -> Result<Url, Error> {
    match Url::parse(text) {
        Ok(url) if matches!(url.scheme(), "http" | "https") && !url.authority().contains('@') => Ok(url),
        Ok(_) | Err(_) => Err(invalid(format!(
            "{setting} must be an http:// or https:// URL without a user name"
        ))),
    }
}

fn is_outage(status: StatusCode) -> bool {
    matches!(status.as_u16(), 408 | 429 | 500 | 502..)
}

fn connection_error(error: HttpError) -> CredentialError {
    let cause = error
        .source()
        .map_or_else(|| error.to_string(), ToString::to_string);
    CredentialError::unavailable(format!("cannot reach {cause}"))
}

/// Describes an error response. Only the code and message of STS are shown, because other text can quote the request
/// with its token.
fn response_error(request: &Request<Bytes>, status: StatusCode, body: &[u8]) -> CredentialError {
    let document = Element::parse(body).unwrap_or_default();
    let fields = document.child("Error").unwrap_or(&document);
    let [code, message] =
        ["Code", "Message"].map(|name| fields.child(name).map_or("", |field| field.text.as_str()));

    let host = request
        .uri()
        .authority()
        .map_or("", |authority| authority.as_str());
    let cause = match code {
        "" => format!("{host} returns {status}"),
        _ => format!("{host} returns {} {code}: {message}", status.as_u16()),
    };

    if is_outage(status) || matches!(code, "Throttling" | "IDPCommunicationError") {
        CredentialError::unavailable(cause)
    } else {
        CredentialError::denied(cause)
    }
}
