//! HTTP requests to the services that issue credentials.

use std::error::Error as _;

use backup::{Error, Fault};
use bytes::Bytes;
use client::Element;
use http::{Method, Request, StatusCode};
use object_store::RetryConfig;
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpService};
use serde::Deserialize;
use tokio::time::{Instant, sleep_until};
use url::Url;

use super::cache::Issued;
use super::error::CredentialError;
use crate::environment::invalid;
use crate::transport::Transport;

/// An HTTP client that retries as often as the client for S3 does.
#[derive(Clone)]
pub(super) struct Fetcher {
    transport: Transport,
    retry: RetryConfig,
}

/// The JSON document in which containers and instances receive their credentials.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Document {
    access_key_id: String,
    secret_access_key: String,
    token: Option<String>,
    expiration: Option<String>,
}

impl Fetcher {
    pub(super) fn new(transport: Transport, retry: RetryConfig) -> Self {
        Self { transport, retry }
    }

    /// Returns a fetcher for the services of a container or an instance, which a proxy cannot reach.
    pub(super) fn direct(&self) -> Self {
        Self::new(self.transport.direct(), self.retry.clone())
    }

    /// Sends a request, and returns the body of a successful response.
    pub(super) async fn send(&self, request: HttpRequest) -> Result<Bytes, CredentialError> {
        let backoff = &self.retry.backoff;
        let deadline = Instant::now() + self.retry.retry_timeout;
        let mut delay = backoff.init_backoff;
        let mut retries = 0;

        let response = loop {
            let outcome = self.transport.call(request.clone()).await;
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

        let status = response.status();
        let body = response.into_body().bytes().await.map_err(connection_error)?;
        if !status.is_success() {
            return Err(response_error(&request, status, &body));
        }
        Ok(body)
    }

    /// Fetches the credentials of a container or an instance.
    pub(super) async fn credentials(
        &self,
        url: &str,
        headers: &[(&str, &str)],
    ) -> Result<Issued, CredentialError> {
        let request = new_request(Method::GET, url, headers)?;
        let body = self.send(request).await?;

        let document: Document = serde_json::from_slice(&body).map_err(|_| {
            CredentialError::denied("the response is not JSON with AccessKeyId and SecretAccessKey")
        })?;
        Issued::new(
            &document.access_key_id,
            &document.secret_access_key,
            document.token.as_deref().unwrap_or_default(),
            document.expiration.as_deref().unwrap_or_default(),
        )
        .map_err(|defect| CredentialError::denied(format!("the response has {defect}")))
    }
}

/// Builds a request with an empty body.
pub(super) fn new_request(
    method: Method,
    url: &str,
    headers: &[(&str, &str)],
) -> Result<HttpRequest, CredentialError> {
    let mut builder = Request::builder().method(method).uri(url);
    for (name, value) in headers {
        builder = builder.header(*name, *value);
    }

    builder
        .body(HttpRequestBody::empty())
        .map_err(|error| CredentialError::denied(format!("cannot build the request: {error}")))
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
    CredentialError {
        fault: Fault::Unavailable,
        cause: format!("cannot reach {cause}"),
    }
}

/// Describes an error response. Only the code and message of STS are shown, because other text can quote the request
/// with its token.
fn response_error(request: &HttpRequest, status: StatusCode, body: &[u8]) -> CredentialError {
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

    let fault = if is_outage(status) || matches!(code, "Throttling" | "IDPCommunicationError") {
        Fault::Unavailable
    } else {
        Fault::Denied
    };
    CredentialError { fault, cause }
}
