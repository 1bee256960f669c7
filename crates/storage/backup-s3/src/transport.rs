//! The HTTP transport for `object_store`, using the same TLS as Holdfast's other clients.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use certificates::{Settings, Verify};
use client::{ClientTls, Connection, Endpoint, LazyTls, Proxy};
use http::header::{CONTENT_LENGTH, DATE, HOST, IF_NONE_MATCH};
use http::{HeaderValue, Method, Request, Response, Uri};
use http_body_util::{BodyExt, Full};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use tokio::sync::Mutex;

use crate::correction::{Correction, is_unsupported};

/// Maximum time without data from the store.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Minimum upload rate. The timeout of a request is extended by the time that its body takes at this rate.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 128 << 10;
/// Maximum size of a response, far more than a range of a file or a page of a listing needs.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
const SETTINGS: Settings = Settings {
    ca: "AWS_CA_BUNDLE",
    client_cert: "",
    server_name: "",
};

/// The S3 store's time, from the `Date` header (local time if the header is missing). Attached to each response as an
/// extension.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StoreTime(pub(crate) SystemTime);

/// An HTTP client that keeps one connection open between requests. Clones share that connection.
#[derive(Debug, Clone)]
pub(crate) struct Transport {
    tls: Arc<LazyTls>,
    proxy: Proxy,
    /// The region that requests are signed for, or `None` if the transport is used to fetch credentials.
    region: Option<String>,
    idle: Arc<Mutex<Option<(Endpoint, Connection)>>>,
}

impl Transport {
    pub(crate) fn new(ca_file: Option<String>, proxy: Proxy) -> Self {
        let tls = LazyTls::new(ClientTls {
            ca_file: ca_file.or_else(client::named_authorities),
            // Trust the system CAs too, because a server with a private CA is often backed up to a public store.
            also_system: true,
            verify: Verify::Host,
            identity: None,
            settings: SETTINGS,
        });
        Self {
            tls: Arc::new(tls),
            proxy,
            region: None,
            idle: Arc::default(),
        }
    }

    /// Returns a transport that uses no proxy.
    pub(crate) fn direct(&self) -> Self {
        Self {
            proxy: Proxy::default(),
            idle: Arc::default(),
            ..self.clone()
        }
    }

    /// Returns a transport for S3 requests that are signed for `region`. That transport reports a [`Correction`] as an
    /// error.
    pub(crate) fn signing_for(&self, region: &str) -> Self {
        Self {
            region: Some(region.to_owned()),
            ..self.clone()
        }
    }

    async fn send(&self, endpoint: &Endpoint, request: HttpRequest) -> io::Result<Response<Bytes>> {
        let (head, payload) = request.into_parts();
        // The payloads are single buffers, so `collect` copies nothing.
        let payload = payload.collect().await.map_err(io::Error::other)?.to_bytes();
        let request = Request::from_parts(head, payload);

        let query = request.uri().query().unwrap_or_default();
        // `object_store` has no option for a condition on `CompleteMultipartUpload`, so the condition is added here. If
        // the store does not support it, the request is repeated without it.
        if request.method() == Method::POST && query.starts_with("uploadId=") {
            let mut conditional = request.clone();
            conditional
                .headers_mut()
                .insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
            let (head, body) = self.exchange(endpoint, conditional).await?.into_parts();
            if !is_unsupported(&head, &body) {
                return Ok(Response::from_parts(head, body));
            }
        }

        self.exchange(endpoint, request).await
    }

    async fn exchange(&self, endpoint: &Endpoint, request: Request<Bytes>) -> io::Result<Response<Bytes>> {
        let upload = Duration::from_secs(request.body().len() as u64 / UPLOAD_BYTES_PER_SECOND_MIN);
        let connection = match self.take_idle(endpoint).await {
            Some(connection) => connection,
            None => {
                let opened = Box::pin(Connection::open_with(endpoint, &self.tls, &self.proxy));
                within(IDLE_TIMEOUT, opened).await??
            }
        };

        let answer = within(IDLE_TIMEOUT + upload, connection.send(request.map(Full::new))).await??;
        let (mut head, body) = answer.into_parts();

        let mut body = body.limited(RESPONSE_BYTES_MAX);
        let mut bytes = Vec::with_capacity(body.bytes_expected());
        while let Some(chunk) = within(IDLE_TIMEOUT, body.chunk()).await?? {
            bytes.extend_from_slice(&chunk);
        }
        *self.idle.lock().await = Some((endpoint.clone(), body.into_connection()));

        let date = head
            .headers
            .get(DATE)
            .and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        head.extensions
            .insert(StoreTime(date.unwrap_or_else(SystemTime::now)));
        Ok(Response::from_parts(head, bytes.into()))
    }

    async fn take_idle(&self, endpoint: &Endpoint) -> Option<Connection> {
        let (_, connection) = self.idle.lock().await.take().filter(|(to, _)| to == endpoint)?;
        connection.if_open().await.filter(Connection::is_ready)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request
            .uri()
            .authority()
            .map(ToString::to_string)
            .unwrap_or_default();
        let failure = |error: io::Error, note: &str| {
            // `object_store` retries errors of the kind `Request`. That is safe for writes too: a writer either
            // recognizes its own earlier write, or writes the same bytes again.
            let kind = if error.kind() == ErrorKind::InvalidData {
                HttpErrorKind::Unknown
            } else {
                HttpErrorKind::Request
            };
            HttpError::new_boxed(kind, format!("{host}: {error}{note}").into())
        };

        let endpoint = prepare(&mut request).map_err(|error| failure(error, ""))?;
        let answer = self.send(&endpoint, request).await;
        let answer = answer.map_err(|error| failure(error, self.proxy.note(&endpoint)))?;
        let (head, body) = answer.into_parts();

        // Corrections are detected here because the errors of `object_store` discard headers and redirects.
        match self
            .region
            .as_ref()
            .and_then(|region| Correction::from_response(&head, &body, region))
        {
            Some(correction) => Err(HttpError::new(HttpErrorKind::Unknown, correction)),
            None => Ok(HttpResponse::from_parts(head, body.into())),
        }
    }
}

/// Rewrites a request for HTTP/1.1 (relative URI, `Host` and `Content-Length`), and returns the endpoint to send it to.
fn prepare(request: &mut HttpRequest) -> io::Result<Endpoint> {
    let uri = std::mem::take(request.uri_mut());
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    let endpoint: Endpoint = format!("{}://{authority}", uri.scheme_str().unwrap_or_default())
        .parse()
        .map_err(permanent_error)?;

    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    *request.uri_mut() = Uri::try_from(format!("{}{query}", uri.path())).map_err(io::Error::other)?;

    let method = request.method().clone();
    let length = request.body().content_length();
    let headers = request.headers_mut();
    headers.insert(HOST, endpoint.host.clone());
    if method == Method::PUT || method == Method::POST {
        headers.insert(CONTENT_LENGTH, length.into());
    }
    Ok(endpoint)
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> io::Result<T> {
    let late = |_| io::Error::other(format!("no answer within {} s", limit.as_secs()));
    tokio::time::timeout(limit, work).await.map_err(late)
}

/// Returns a permanent error, which is not retried.
fn permanent_error(cause: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause)
}
