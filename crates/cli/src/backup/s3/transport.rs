//! HTTP for `object_store`, over the TLS that the other clients use.

use std::io::{self, ErrorKind};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use certificates::{Settings, Verify};
use client::{ClientTls, Endpoint, Stream};
use http::header::{CONTENT_LENGTH, DATE, HOST, IF_NONE_MATCH};
use http::{HeaderValue, Method, Uri};
use http_body_util::BodyExt;
use hyper::body::Body;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpService,
};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;

/// Longest silence of a store.
const PATIENCE: Duration = Duration::from_secs(30);
/// An upload is given the time that it takes at this rate.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 128 << 10;
/// Far more than a range of a file or a page of a listing.
const ANSWER_BYTES_MAX: usize = 32 << 20;
const SETTINGS: Settings = Settings {
    ca: "AWS_CA_BUNDLE",
    client_cert: "",
    server_name: "",
};

type Sender = SendRequest<HttpRequestBody>;

/// The store's own time, as an extension of its answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoreTime(pub(super) SystemTime);

/// Sends requests, and keeps one connection open between them.
#[derive(Debug)]
pub(super) struct Transport {
    ca_file: Option<String>,
    tls: OnceLock<Result<Arc<ClientConfig>, String>>,
    idle: Mutex<Option<(Endpoint, Sender)>>,
}

impl Transport {
    pub(super) fn new(ca_file: Option<String>) -> Self {
        Self {
            ca_file: ca_file.or_else(client::named_authorities),
            tls: OnceLock::new(),
            idle: Mutex::default(),
        }
    }

    async fn send(&self, mut request: HttpRequest) -> io::Result<HttpResponse> {
        let endpoint = prepare(&mut request)?;
        let idle = self.idle.lock().await.take();
        let mut sender = match idle.filter(|(to, sender)| *to == endpoint && sender.is_ready()) {
            Some((_, sender)) => sender,
            None => within(PATIENCE, Box::pin(self.open(&endpoint))).await??,
        };
        let upload =
            Duration::from_secs(request.body().content_length() as u64 / UPLOAD_BYTES_PER_SECOND_MIN);
        let answer = within(PATIENCE + upload, sender.send_request(request)).await?;
        let (mut head, mut body) = answer.map_err(io::Error::other)?.into_parts();
        let mut bytes = Vec::with_capacity(ANSWER_BYTES_MAX.min(body.size_hint().lower() as usize));
        while let Some(frame) = within(PATIENCE, body.frame()).await? {
            bytes.extend_from_slice(&frame.map_err(io::Error::other)?.into_data().unwrap_or_default());
            if bytes.len() > ANSWER_BYTES_MAX {
                return Err(lasting("the answer is too long".to_owned()));
            }
        }
        *self.idle.lock().await = Some((endpoint, sender));
        let date = head
            .headers
            .get(DATE)
            .and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        head.extensions
            .insert(StoreTime(date.unwrap_or_else(SystemTime::now)));
        Ok(HttpResponse::from_parts(head, bytes.into()))
    }

    async fn open(&self, endpoint: &Endpoint) -> io::Result<Sender> {
        let (host, port) = &endpoint.address;
        let tcp = TcpStream::connect((host.as_str(), *port)).await?;
        tcp.set_nodelay(true)?;
        let stream = if endpoint.is_https {
            let name = certificates::name_of(host).map_err(io::Error::other)?;
            let begun = self.connector()?.connect(name, tcp).await;
            Stream::Tls(Box::new(begun.map_err(|error| {
                certificates::explain(&error, &SETTINGS).map_or(error, lasting)
            })?))
        } else {
            Stream::Plain(tcp)
        };
        let (sender, driver) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        // What goes wrong in it is also the request's error.
        tokio::spawn(driver);
        Ok(sender)
    }

    /// Trusts the system's authorities too: a server with a private CA is often backed up to a public store.
    fn connector(&self) -> io::Result<TlsConnector> {
        let tls = ClientTls {
            ca_file: self.ca_file.clone(),
            also_system: true,
            verify: Verify::Host,
            identity: None,
            settings: SETTINGS,
        };
        self.tls
            .get_or_init(|| tls.config())
            .clone()
            .map(TlsConnector::from)
            .map_err(lasting)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Self::new(self.ca_file.clone())))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request
            .uri()
            .authority()
            .map(ToString::to_string)
            .unwrap_or_default();
        self.send(request).await.map_err(|error| {
            // The library retries the kind `Request`. That is safe for writes too: each is conditional, and its caller recognizes its own.
            let kind = match error.kind() == ErrorKind::InvalidData {
                true => HttpErrorKind::Unknown,
                false => HttpErrorKind::Request,
            };
            HttpError::new_boxed(kind, format!("{host}: {error}").into())
        })
    }
}

/// Gives a request the form that HTTP/1.1 sends, and returns where it goes.
fn prepare(request: &mut HttpRequest) -> io::Result<Endpoint> {
    let uri = std::mem::take(request.uri_mut());
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    let endpoint: Endpoint = format!("{}://{authority}", uri.scheme_str().unwrap_or_default())
        .parse()
        .map_err(lasting)?;
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    *request.uri_mut() = Uri::try_from(format!("{}{query}", uri.path())).map_err(io::Error::other)?;
    let (method, length) = (request.method().clone(), request.body().content_length());
    let headers = request.headers_mut();
    headers.insert(HOST, endpoint.host.clone());
    if method == Method::PUT || method == Method::POST {
        headers.insert(CONTENT_LENGTH, length.into());
    }
    // The library has no option for a condition on CompleteMultipartUpload.
    if method == Method::POST && query.starts_with("?uploadId=") {
        headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
    }
    Ok(endpoint)
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> io::Result<T> {
    let late = |_| io::Error::other(format!("no answer within {} s", limit.as_secs()));
    tokio::time::timeout(limit, work).await.map_err(late)
}

/// Returns an error that another attempt would only repeat.
fn lasting(cause: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause)
}
