//! The HTTP client of AWS's libraries, over the same TLS and proxy as the requests to S3.

use std::error::Error as _;
use std::time::Duration;

use aws_config::provider_config::ProviderConfig;
use aws_smithy_runtime_api::client::http::{
    HttpClient, HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_runtime_api::client::runtime_components::RuntimeComponents;
use aws_smithy_types::body::SdkBody;
use backup::Error;
use http::Response;
use object_store::client::{HttpError, HttpErrorKind, HttpRequestBody, HttpService};
use tokio::time::timeout;
use url::Url;

use super::error::CredentialError;
use crate::environment::invalid;
use crate::transport::Transport;

/// An adapter from a [`Transport`] to the HTTP client of AWS's libraries. An outage is reported as a
/// [`CredentialError`], which the libraries retry and then keep as the source of their own error.
#[derive(Debug, Clone)]
pub(super) struct Connector {
    transport: Transport,
    /// The library's timeout for one request. The transport's own timeouts apply in any case.
    timeout: Option<Duration>,
}

impl Connector {
    pub(super) fn new(transport: Transport) -> Self {
        Self {
            transport,
            timeout: None,
        }
    }

    /// Returns the configuration for the provider of a container or an instance, whose services a proxy cannot reach.
    pub(super) fn direct_config(&self) -> ProviderConfig {
        ProviderConfig::without_region().with_http_client(Self::new(self.transport.direct()))
    }

    async fn exchange(self, request: HttpRequest) -> Result<HttpResponse, ConnectorError> {
        let request = request
            .try_into_http1x()
            .map_err(|error| ConnectorError::user(error.into()))?
            .map(|body| HttpRequestBody::from(body.bytes().unwrap_or_default().to_vec()));
        let host = request
            .uri()
            .authority()
            .map(ToString::to_string)
            .unwrap_or_default();

        let response = timeout(
            self.timeout.unwrap_or(Duration::MAX),
            self.transport.call(request),
        )
        .await
        .map_err(|_| outage(format!("{host} does not respond in time")))?;
        let (head, body) = response.map_err(connection_error)?.into_parts();
        if matches!(head.status.as_u16(), 408 | 429 | 500 | 502..) {
            return Err(outage(format!("{host} returns {}", head.status)));
        }

        let body = body.bytes().await.map_err(connection_error)?;
        HttpResponse::try_from(Response::from_parts(head, SdkBody::from(body)))
            .map_err(|error| ConnectorError::other(error.into(), None))
    }
}

impl HttpClient for Connector {
    fn http_connector(&self, settings: &HttpConnectorSettings, _: &RuntimeComponents) -> SharedHttpConnector {
        let timeouts = settings.connect_timeout().zip(settings.read_timeout());
        SharedHttpConnector::new(Self {
            transport: self.transport.clone(),
            timeout: timeouts.map(|(connect, read)| connect + read),
        })
    }
}

impl HttpConnector for Connector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        HttpConnectorFuture::new(self.clone().exchange(request))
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

fn outage(cause: String) -> ConnectorError {
    ConnectorError::io(Box::new(CredentialError::unavailable(cause)))
}

fn connection_error(error: HttpError) -> ConnectorError {
    let cause = error
        .source()
        .map_or_else(|| error.to_string(), ToString::to_string);
    let failure = Box::new(CredentialError::unavailable(format!("cannot reach {cause}")));

    if error.kind() == HttpErrorKind::Request {
        ConnectorError::io(failure)
    } else {
        ConnectorError::other(failure, None)
    }
}
