//! One keep-alive connection, and the streamed body of a response on that connection.

use std::fmt;
use std::future::{Future, poll_fn};
use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;

use crate::endpoint::Endpoint;
use crate::error::CallError;
use crate::proxy::{self, ForwardTarget, Proxy};
use crate::response::lenient_http1;
use crate::stream::Stream;
use crate::tls::LazyTls;

/// Start of the response that a TLS port sends to a plain HTTP request.
const SPEAKS_HTTPS: &[u8] = b"This port speaks HTTPS";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

type Driver = Pin<Box<http1::Connection<TokioIo<Stream>, Full<Bytes>>>>;

/// A connection with at most one request in flight. The connection never retries a request, and leaves timeouts to the
/// caller.
#[derive(Debug)]
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    /// The future that does the connection's IO, or `None` once it has ended. The future is polled together with the
    /// request instead of in a separate task, which saves two wake-ups per call.
    driver: Option<Driver>,
    /// Settings for addressing requests to an HTTP proxy. `None` for a direct connection or a tunnel.
    forwarding: Option<Box<ForwardTarget>>,
}

impl Connection {
    /// Connects with the TLS settings of the environment.
    pub async fn open(endpoint: &Endpoint) -> io::Result<Self> {
        Self::over(Stream::open(endpoint, None).await?).await
    }

    /// Connects with these TLS and proxy settings, ignoring the environment. An error in the settings or in a
    /// certificate has the kind [`ErrorKind::InvalidData`].
    pub async fn open_with(endpoint: &Endpoint, tls: &LazyTls, proxy: &Proxy) -> io::Result<Self> {
        let Some(server) = proxy.server_for(endpoint) else {
            return Self::over(Stream::open(endpoint, Some(tls)).await?).await;
        };

        let tcp = server.connect(endpoint).await?;
        let mut connection = Self::over(Stream::over(tcp, endpoint, Some(tls)).await?).await?;
        connection.forwarding = server.forwarding(endpoint).map(Box::new);
        Ok(connection)
    }

    async fn over(stream: Stream) -> io::Result<Self> {
        let (sender, driver) = lenient_http1()
            .handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        Ok(Self {
            sender,
            driver: Some(Box::pin(driver)),
            forwarding: None,
        })
    }

    /// Opens a connection for a call, within a time limit.
    pub(crate) async fn connect(endpoint: &Endpoint) -> Result<Self, CallError> {
        let unreachable = |reason: &dyn fmt::Display, is_port_closed| CallError::NoAnswer {
            code: "connect",
            reason: format!("cannot connect: {reason}"),
            is_port_closed,
        };
        match timeout(CONNECT_TIMEOUT, Self::open(endpoint)).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => Err(unreachable(&error, error.kind() == ErrorKind::ConnectionRefused)),
            Err(elapsed) => Err(unreachable(&elapsed, false)),
        }
    }

    /// Returns the connection unless it is known to be closed. The socket is not read between requests, so this method
    /// polls once to detect whether the server has closed the connection.
    pub async fn if_open(mut self) -> Option<Self> {
        let driver = self.driver.as_mut()?;
        let has_ended = poll_fn(|context| Poll::Ready(driver.as_mut().poll(context).is_ready())).await;
        (!has_ended).then_some(self)
    }

    /// Returns whether the connection can send another request immediately. That may be false even after a response,
    /// because a response can end before its request is fully sent.
    pub fn is_ready(&self) -> bool {
        self.sender.is_ready()
    }

    /// Calls [`Connection::exchange_whole`], and returns only the status and the body.
    pub async fn exchange(&mut self, request: Request<Full<Bytes>>) -> io::Result<(StatusCode, Bytes)> {
        let response = self.exchange_whole(request).await?;
        Ok((response.status(), response.into_body()))
    }

    /// Sends a request and returns the whole response. If the future is dropped early, the connection must not be used
    /// again.
    pub async fn exchange_whole(&mut self, mut request: Request<Full<Bytes>>) -> io::Result<Response<Bytes>> {
        self.address(&mut request)?;

        let exchange = async {
            self.sender.ready().await?;
            let (head, body) = self.sender.send_request(request).await?.into_parts();
            Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
        };
        let response = drive(&mut self.driver, pin!(exchange)).await?;

        if response.status() == StatusCode::BAD_REQUEST && response.body().starts_with(SPEAKS_HTTPS) {
            return Err(io::Error::other(
                "this port speaks HTTPS; begin the URL with https://",
            ));
        }
        Ok(response)
    }

    /// Sends a request and returns as soon as the response head has arrived.
    pub async fn send(mut self, mut request: Request<Full<Bytes>>) -> io::Result<Response<AnswerBody>> {
        self.address(&mut request)?;

        let exchange = async {
            self.sender.ready().await?;
            self.sender.send_request(request).await
        };
        let response = drive(&mut self.driver, pin!(exchange)).await?;

        if self.forwarding.is_some() && response.status() == StatusCode::PROXY_AUTHENTICATION_REQUIRED {
            return Err(proxy::authentication_required());
        }
        Ok(response.map(|incoming| AnswerBody {
            connection: self,
            incoming,
            bytes_left: usize::MAX,
        }))
    }

    fn address(&self, request: &mut Request<Full<Bytes>>) -> io::Result<()> {
        let forwarding = self.forwarding.as_ref();
        forwarding.map_or(Ok(()), |forwarding| forwarding.address(request))
    }
}

/// The body of a response, which is received only as fast as it is read. Dropping the body closes the connection.
#[derive(Debug)]
pub struct AnswerBody {
    connection: Connection,
    incoming: Incoming,
    bytes_left: usize,
}

impl AnswerBody {
    /// Limits the body to `bytes_max`. Reading more is an error of the kind [`ErrorKind::InvalidData`].
    #[must_use]
    pub fn limited(mut self, bytes_max: usize) -> Self {
        self.bytes_left = bytes_max;
        self
    }

    /// Returns the length that the server announced, capped at the limit, or 0 if no length was announced.
    pub fn bytes_expected(&self) -> usize {
        self.bytes_left.min(self.incoming.size_hint().lower() as usize)
    }

    /// Returns the next chunk, or `None` at the end of the body. A truncated body is an error.
    pub async fn chunk(&mut self) -> io::Result<Option<Bytes>> {
        let next = async { self.incoming.frame().await.transpose() };
        let Some(frame) = drive(&mut self.connection.driver, pin!(next)).await? else {
            return Ok(None);
        };

        // Trailers have no data.
        let chunk = frame.into_data().unwrap_or_default();
        let too_long = || io::Error::new(ErrorKind::InvalidData, "the answer is too long");
        self.bytes_left = self.bytes_left.checked_sub(chunk.len()).ok_or_else(too_long)?;
        Ok(Some(chunk))
    }

    /// Returns all bytes up to the end.
    pub async fn collect(mut self) -> io::Result<Bytes> {
        let mut bytes = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes.into())
    }

    /// Returns the connection for another request. The body must have been read to its end.
    pub fn into_connection(self) -> Connection {
        self.connection
    }
}

/// Drives the connection's IO until `step` completes.
async fn drive<T>(
    driver: &mut Option<Driver>,
    mut step: Pin<&mut impl Future<Output = hyper::Result<T>>>,
) -> io::Result<T> {
    let mut failure = None;
    if let Some(running) = driver {
        tokio::select! {
            biased;
            done = &mut step => return done.map_err(io::Error::other),
            ended = running => failure = ended.err(),
        }
    }

    // Drop the driver: only then does the pending request see that the connection has ended.
    *driver = None;
    // If the connection failed before the request was sent, the request reports only "closed", so prefer the driver's
    // error.
    step.await.map_err(|error| match failure {
        Some(failure) if error.is_closed() || error.is_canceled() => io::Error::other(failure),
        Some(_) | None => io::Error::other(error),
    })
}

#[cfg(test)]
mod tests {
    use certificates::{Settings, Verify};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::tls::ClientTls;

    const SIZED: &str = "HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\n";
    const CHUNKED: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";

    async fn listen(scheme: &str) -> (TcpListener, Endpoint) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        (listener, url.parse().unwrap())
    }

    /// Returns the body of an answer that begins with `text`, and the server's end of its connection.
    async fn answered(text: &str) -> (AnswerBody, TcpStream) {
        let (listener, endpoint) = listen("http").await;
        let connection = Connection::open(&endpoint).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        (ask(connection, &mut server, text).await, server)
    }

    async fn ask(connection: Connection, server: &mut TcpStream, text: &str) -> AnswerBody {
        let serve = async {
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(server.read_u8().await.unwrap());
            }
            server.write_all(text.as_bytes()).await.unwrap();
        };
        let (answer, ()) = tokio::join!(connection.send(Request::default()), serve);
        answer.unwrap().into_body()
    }

    #[tokio::test]
    async fn a_chunk_is_returned_before_the_next_is_sent() {
        let (mut body, mut server) = answered(CHUNKED).await;
        for text in ["a", "b"] {
            let chunk = format!("1\r\n{text}\r\n");
            server.write_all(chunk.as_bytes()).await.unwrap();
            assert_eq!(body.chunk().await.unwrap().unwrap(), text);
        }
        server.write_all(b"0\r\n\r\n").await.unwrap();
        assert_eq!(body.chunk().await.unwrap(), None);
    }

    #[tokio::test]
    async fn a_body_may_reach_its_limit_but_not_pass_it() {
        for text in [
            format!("{SIZED}abcdef"),
            format!("{CHUNKED}3\r\nabc\r\n3\r\ndef\r\n0\r\n\r\n"),
        ] {
            let (body, _server) = answered(&text).await;
            assert_eq!(body.limited(6).collect().await.unwrap(), "abcdef");
            let (body, _server) = answered(&text).await;
            let error = body.limited(5).collect().await.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::InvalidData, "{text}");
        }
    }

    #[tokio::test]
    async fn an_announced_length_counts_only_up_to_the_limit() {
        let (body, _server) = answered(SIZED).await;
        assert_eq!(body.bytes_expected(), 6);
        assert_eq!(body.limited(5).bytes_expected(), 5);
    }

    #[tokio::test]
    async fn a_body_that_is_cut_off_is_an_error() {
        for text in [format!("{SIZED}abc"), format!("{CHUNKED}3\r\nabc\r\n")] {
            let (body, server) = answered(&text).await;
            drop(server);
            let error = body.collect().await.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Other, "{text}");
        }
    }

    #[tokio::test]
    async fn malformed_headers_do_not_fail_a_response() {
        let headers = "x-folded: one\r\n  two\r\nx-spaced : value\r\n".repeat(100);
        let text = format!("HTTP/1.1 200 OK\r\n{headers}content-length: 2\r\n\r\nok");

        let (body, _server) = answered(&text).await;

        assert_eq!(body.collect().await.unwrap(), "ok");
    }

    #[tokio::test]
    async fn a_body_without_a_length_ends_with_its_connection() {
        let (body, server) = answered("HTTP/1.1 200 OK\r\n\r\nabc").await;
        drop(server);
        assert_eq!(body.collect().await.unwrap(), "abc");
    }

    #[tokio::test]
    async fn a_connection_serves_again_after_a_streamed_answer() {
        let (mut body, mut server) = answered(&format!("{SIZED}abcdef")).await;
        while body.chunk().await.unwrap().is_some() {}
        let connection = body.into_connection().if_open().await.unwrap();
        assert!(connection.is_ready());
        let body = ask(connection, &mut server, &format!("{SIZED}ghijkl")).await;
        assert_eq!(body.collect().await.unwrap(), "ghijkl");
    }

    #[tokio::test]
    async fn tls_settings_are_read_only_for_https() {
        let tls = LazyTls::new(ClientTls {
            ca_file: Some("/nowhere/ca.pem".to_owned()),
            also_system: false,
            verify: Verify::Host,
            identity: None,
            settings: Settings {
                ca: "ca_file",
                client_cert: "",
                server_name: "",
            },
        });
        let (_listener, plain) = listen("http").await;
        Connection::open_with(&plain, &tls, &Proxy::default())
            .await
            .unwrap();
        let (_listener, secure) = listen("https").await;
        let error = Connection::open_with(&secure, &tls, &Proxy::default())
            .await
            .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidData);
        assert!(
            error.to_string().starts_with("cannot read /nowhere/ca.pem"),
            "{error}"
        );
    }
}
