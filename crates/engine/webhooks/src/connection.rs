//! One HTTP/1.1 connection to an untrusted endpoint, which can carry several requests in turn.

use std::error::Error;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http::response::Parts;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::SendRequest;
use hyper_util::rt::TokioIo;
use linger::LingeringStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

/// Time for which an endpoint may keep reading and writing after it has sent its status.
const LINGER: Duration = Duration::from_millis(500);
/// Time to wait for the endpoint to close the connection first. The side that closes first keeps its port in
/// `TIME_WAIT` for a minute, and all accounts share this machine's ports.
const CLOSE_WAIT: Duration = Duration::from_millis(20);
/// Age from which a connection is not reused, so that changes of DNS records and of trusted authorities take effect.
const LIFETIME: Duration = Duration::from_secs(60);
/// Time for which a new connection must stay silent after its first response before it is reused. Some handlers respond
/// twice, and the second response would be taken for that of the next message.
const PROBATION: Duration = Duration::from_millis(100);
/// Maximum number of bytes that are read for a TLS handshake, and for one response.
const READ_BYTES_MAX: usize = 128 << 10;

/// The future that moves a connection's bytes. It runs within the task of each request, and so within the account's
/// budget of thread time.
type Driver = Pin<Box<dyn Future<Output = hyper::Result<()>> + Send>>;

pub(crate) struct Connection {
    socket: SharedSocket,
    sender: SendRequest<Full<Bytes>>,
    /// `None` once the connection has ended.
    driver: Option<Driver>,
    opened: Instant,
    has_passed_probation: bool,
    /// Whether the endpoint has sent bytes that are no response to a request.
    is_out_of_step: bool,
}

impl Connection {
    /// Starts HTTP on a TCP connection, after a TLS handshake if `tls` is given.
    pub(crate) async fn open(
        tcp: TcpStream,
        tls: Option<(TlsConnector, ServerName<'static>)>,
    ) -> io::Result<Self> {
        let socket = SharedSocket(Arc::new(Socket {
            stream: LingeringStream::new(tcp),
            read_bytes: AtomicUsize::new(0),
        }));

        let (sender, driver) = match tls {
            Some((connector, name)) => handshake(connector.connect(name, socket.clone()).await?).await?,
            None => handshake(socket.clone()).await?,
        };
        Ok(Self {
            socket,
            sender,
            driver: Some(driver),
            opened: Instant::now(),
            has_passed_probation: false,
            is_out_of_step: false,
        })
    }

    /// Sends a request, and returns the head of the response. The body of the response is discarded.
    pub(crate) async fn exchange(&mut self, request: Request<Full<Bytes>>) -> io::Result<Parts> {
        self.socket.0.read_bytes.store(0, Ordering::Relaxed);

        let response = drive(&mut self.driver, self.sender.send_request(request)).await;
        self.is_out_of_step = response.as_ref().is_err_and(hyper::Error::is_parse);
        let (head, mut body) = response.map_err(io::Error::other)?.into_parts();

        // Only the head matters, but closing now would cut off an endpoint that responds before it has read the request.
        let finished = async {
            while let Some(Ok(_)) = body.frame().await {}
            self.sender.ready().await
        };
        match timeout(LINGER, drive(&mut self.driver, finished)).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => self.end().await,
            Err(_) => self.driver = None,
        }

        Ok(head)
    }

    /// Finishes a connection that the endpoint will not keep open, and waits briefly for the endpoint to close it first.
    async fn end(&mut self) {
        if let Some(driver) = self.driver.take() {
            drop(timeout(LINGER, driver).await);
        }
        drop(
            timeout(
                CLOSE_WAIT,
                tokio::io::copy(&mut self.socket, &mut tokio::io::sink()),
            )
            .await,
        );
    }

    /// Waits until the endpoint's machine has acknowledged all bytes of the request, or has disconnected.
    pub(crate) async fn delivered(&mut self) {
        self.socket.0.stream.delivered().await;
    }

    /// Waits, after the first response only, to see whether the endpoint sends anything more.
    pub(crate) async fn serve_probation(&mut self) {
        if !std::mem::replace(&mut self.has_passed_probation, true)
            && let Some(driver) = &mut self.driver
            && let Ok(result) = timeout(PROBATION, driver).await
        {
            self.record_end(&result);
        }
    }

    fn record_end(&mut self, result: &hyper::Result<()>) {
        // An I/O error has a source. Without one, an idle connection can only have received unexpected bytes.
        let is_stray = |error: &hyper::Error| error.source().is_none() && !error.is_incomplete_message();
        self.is_out_of_step = result.as_ref().is_err_and(is_stray);
        self.driver = None;
    }

    /// Returns whether the endpoint has sent bytes that are no response to a request.
    pub(crate) const fn is_out_of_step(&self) -> bool {
        self.is_out_of_step
    }

    /// Returns whether the connection can carry another request.
    pub(crate) fn is_reusable(&mut self) -> bool {
        // Polling the driver detects a connection that the endpoint has closed.
        let mut context = Context::from_waker(Waker::noop());
        if let Some(driver) = &mut self.driver
            && let Poll::Ready(result) = driver.as_mut().poll(&mut context)
        {
            self.record_end(&result);
        }

        self.driver.is_some()
            && self.sender.is_ready()
            && self.opened.elapsed() < LIFETIME
            && pin!(self.delivered()).poll(&mut context).is_ready()
    }
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> io::Result<(SendRequest<Full<Bytes>>, Driver)> {
    let (sender, connection) = client::lenient_http1()
        .handshake(TokioIo::new(stream))
        .await
        .map_err(io::Error::other)?;

    Ok((sender, Box::pin(connection)))
}

/// Runs a connection's driver until `work` completes.
async fn drive<T>(driver: &mut Option<Driver>, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);

    if let Some(running) = driver {
        tokio::select! {
            output = &mut work => return output,
            // Ignore the driver's error, because the request in flight fails with it too.
            _ = running => {}
        }
        // Dropping the driver completes the work: either the response has already arrived, or the work fails.
        *driver = None;
    }

    work.await
}

struct Socket {
    stream: LingeringStream,
    /// Number of bytes read since the last request started.
    read_bytes: AtomicUsize,
}

/// A handle of a socket, with a limit on the bytes read. The handle ignores a shutdown, so that the socket closes only
/// when the last handle is dropped.
#[derive(Clone)]
struct SharedSocket(Arc<Socket>);

impl AsyncRead for SharedSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Socket { stream, read_bytes } = &*self.0;
        let allowed = READ_BYTES_MAX.saturating_sub(read_bytes.load(Ordering::Relaxed));
        if allowed == 0 {
            return Poll::Ready(Ok(()));
        }

        loop {
            ready!(stream.tcp.poll_read_ready(context))?;
            let space = buffer.initialize_unfilled_to(allowed.min(buffer.remaining()));
            match stream.tcp.try_read(space) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => {
                    let bytes = result?;
                    buffer.advance(bytes);
                    read_bytes.fetch_add(bytes, Ordering::Relaxed);
                    return Poll::Ready(Ok(()));
                }
            }
        }
    }
}

impl AsyncWrite for SharedSocket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let tcp = &self.0.stream.tcp;

        loop {
            ready!(tcp.poll_write_ready(context))?;
            match tcp.try_write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn the_socket_is_still_open_after_a_response_that_ends_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut far, _) = listener.accept().await.unwrap();
        let mut connection = Connection::open(near, None).await.unwrap();

        let respond = async {
            far.read_u8().await.unwrap();
            let response = b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";
            far.write_all(response).await.unwrap();
        };
        let (head, ()) = tokio::join!(connection.exchange(Request::default()), respond);

        assert_eq!(head.unwrap().status, 204);
        assert!(!connection.is_reusable());
        connection.socket.write_all(b"open").await.unwrap();
    }
}
