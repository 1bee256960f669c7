//! Accepts and serves the connections of the control port. The few connections use reserved file descriptors, so that
//! operators can connect even when clients have exhausted all other descriptors.
//!
//! Every new connection is admitted. If the table is full, other connections are evicted (`net/eviction.rs`).

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use admin_api::{Gate, OwnAddress};
use admission::{Client, Meters, Resource};
use auth::{Header, Headers};
use axum::Router;
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderValue, StatusCode, Version, header};
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use linger::LingeringStream;
use tokio::io::{AsyncRead, AsyncWrite, join, split};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::{interval, timeout};
use tokio_io_timeout::TimeoutStream;
use tracing::debug;

use super::pages::ClientAddress;
use super::read_allowance::{ReadAllowance, ReadTurns};
use super::watched_reader::WatchedReader;
use crate::net::http1::{date, head};
use crate::net::{
    Addresses, ByRank, Connection, ConnectionTable, Listener, Order, Origin, Step, Throttle, Tls,
    evict_from_control_port,
};

/// Maximum size of a request head, and of a single read. The limit is low because one thread reads all connections.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Maximum time that writing a response may stall because the client does not read.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before the accept loop retries after an error, such as running out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(500);
/// Number of connections that the accept loop accepts before yielding to let the runtime poll sockets. Each step of a
/// handshake or request may be delayed by this many accepts.
const ACCEPTS_PER_POLL: u64 = 16;
/// Maximum number of repeat requests served between two polls of the sockets, for each address rank (trust level). A
/// repeat request lacks the operator token, and is forwarded by a proxy or is not its connection's first request.
const REPEATS_PER_POLL: usize = 8;
/// Maximum number of blocking threads, used for handshakes, metrics, a backup and operators' lists. Without a limit,
/// handshakes from unknown clients start hundreds of threads on a busy machine, and the allocator keeps memory for each
/// thread.
const ASIDE_THREADS_MAX: usize = 7;

/// Builds the runtime of the control port.
pub(crate) fn runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(1)
        .max_blocking_threads(ASIDE_THREADS_MAX)
        .thread_name("control")
        .enable_all()
        .build()
}

/// State shared by all connections of the control port.
#[derive(Debug)]
pub(crate) struct ControlPort {
    router: Router,
    /// The TLS configuration, or `None` for plain HTTP.
    tls: Option<Tls>,
    gate: Gate,
    throttle: Throttle,
    connections: ConnectionTable,
    meters: Meters,
    addresses: Addresses,
    repeats: ByRank<Semaphore>,
    long_reads: ByRank<ReadTurns>,
    /// Maximum time to receive a request head, including the idle time before the request.
    idle_timeout: Duration,
}

impl ControlPort {
    pub(crate) fn new(
        gate: Gate,
        router: Router,
        tls: Option<Tls>,
        addresses: Addresses,
        idle_timeout: Duration,
        connections_max: u32,
        meters: &Meters,
    ) -> Self {
        Self {
            idle_timeout,
            router,
            addresses,
            tls,
            gate,
            throttle: Throttle::new(),
            connections: ConnectionTable::new(Resource::ControlConnections, connections_max, None, meters),
            meters: meters.clone(),
            repeats: ByRank::new(|| Semaphore::new(REPEATS_PER_POLL)),
            long_reads: ByRank::new(ReadTurns::new),
        }
    }

    /// Accepts connections for ever.
    pub(crate) async fn run(self, mut listener: Listener) {
        // Allow twice the limit, because evicted connections take a moment to close.
        let open = Arc::new(Semaphore::new(2 * self.connections.max));
        let port = Arc::new(self);

        for accepts in 1..=u64::MAX {
            if accepts.is_multiple_of(ACCEPTS_PER_POLL) {
                yield_now().await;
            }

            let permit = Arc::clone(&open)
                .acquire_owned()
                .await
                .expect("the semaphore is never closed");
            let (tcp, client) = match listener.accept(&port.addresses).await {
                Ok(accepted) => accepted,
                Err(error) => {
                    debug!(%error, "cannot accept connections to the control port");
                    let mut rest = interval(ACCEPT_RETRY_DELAY);
                    rest.tick().await;
                    rest.tick().await;
                    continue;
                }
            };

            let port = port.clone();
            port.addresses.connected(client.ip(), Instant::now());
            let connection = loop {
                if let Ok(connection) = port.connections.admit(client.ip(), false) {
                    break connection;
                }
                for _ in 0..evict_from_control_port(&port.connections) {
                    port.meters.count_refusal(Resource::ControlConnections);
                }
            };

            port.count_for(&connection, client.ip());
            tokio::spawn(async move {
                let _permit = permit;
                let served = pin!(port.open(tcp, &connection));
                if let Some(Err(error)) = connection.unless(Order::Close, served).await {
                    debug!(%error, "a connection to the control port ended");
                }
            });
        }
    }

    /// Attributes a connection to an address: the peer's address, or the client address that a trusted proxy last
    /// forwarded.
    fn count_for(&self, connection: &Connection, address: IpAddr) {
        let rank = self.addresses.rank(address);
        connection.set_client(Client {
            address,
            rank,
            ..Client::ANONYMOUS
        });
    }

    async fn open(&self, tcp: TcpStream, connection: &Connection) -> io::Result<()> {
        let mut socket = LingeringStream::new(tcp);
        let tcp = &mut socket.tcp;
        tcp.set_nodelay(true)?;

        let served = match &self.tls {
            None => self.serve(tcp, connection).await,
            Some(tls) => match tls.accept(tcp, &self.addresses).await {
                Ok(stream) => self.serve(stream, connection).await,
                Err(error) => Err(error),
            },
        };

        // Keep the connection's slot until the client has acknowledged the last response.
        timeout(ANSWER_TIMEOUT, socket.delivered()).await?;
        served
    }

    async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        connection: &Connection,
    ) -> io::Result<()> {
        let router = TowerToHyperService::new(self.router.clone());
        let peer = connection.peer;
        // The first request of a connection is never throttled, because a waiting connection could be evicted.
        let has_asked = AtomicBool::new(false);
        // Set while the running request must be cancelled if the client half-closes the connection. Other requests
        // still get a response after a half-close.
        let ends_with_client = &AtomicBool::new(false);
        let allowance = ReadAllowance::new();

        let service = service_fn(|mut request: Request<Incoming>| {
            let (own, origin) = self.screen(&request, connection);
            let client = origin.as_ref().map_or(peer, Origin::limited_as);
            // A forwarded request never counts as a first request, because a proxy's new connection does not imply a
            // new client.
            let is_first = !has_asked.swap(true, Ordering::Relaxed) && origin.is_none();
            self.add_addresses(&mut request, client, origin);

            let caller = self.gate.identify(request.headers(), request.extensions());
            let is_operator = caller.is_ok();
            if is_operator {
                self.addresses.add_proved(client);
                self.addresses.add_proved(peer);
            }

            connection.set_has_known_key(is_operator);
            self.connections.touch(connection);
            allowance.renew(is_operator);
            ends_with_client.store(takes_messages(request.uri().path()), Ordering::Relaxed);

            let answer = own.ok_or_else(|| router.call(request));
            async move {
                if !is_first && !is_operator {
                    self.wait_to_repeat(client).await;
                }

                let mut answer = match answer {
                    Ok(own) => own,
                    Err(routed) => routed.await?,
                };

                ends_with_client.store(is_event_stream(answer.headers()), Ordering::Relaxed);
                connection.mark_answered();
                self.addresses.answered(client, Instant::now());
                // Set the date explicitly, because hyper keeps its cached date when the clock is set back.
                let date = HeaderValue::from_bytes(&date()).expect("an HTTP date is ASCII");
                answer.headers_mut().insert(header::DATE, date);
                Ok::<_, Infallible>(answer)
            }
        });

        let (reader, writer) = split(stream);
        let reader = WatchedReader::new(reader);
        let turns = self.long_reads.of(self.addresses.rank(peer));
        let mut stream = TimeoutStream::new(allowance.limit(join(&reader, writer), turns));
        stream.set_write_timeout(Some(ANSWER_TIMEOUT));

        let served = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(self.idle_timeout)
            .max_buf_size(HEAD_BYTES_MAX)
            .half_close(true)
            .serve_connection(TokioIo::new(Box::pin(stream)), service);

        let left = poll_fn(|context| {
            if ends_with_client.load(Ordering::Relaxed) {
                reader.poll_end(context)
            } else {
                Poll::Pending
            }
        });

        tokio::select! {
            biased;
            served = served => served.map_err(io::Error::other),
            () = left => Ok(()),
        }
    }

    /// Adds request extensions for the routes: the client's address, the host that the client used, and the origin
    /// reported by a trusted proxy.
    fn add_addresses(&self, request: &mut Request<Incoming>, client: IpAddr, origin: Option<Origin>) {
        let forwarded = origin.as_ref().and_then(|origin| origin.host.as_deref());
        let host = forwarded
            .or_else(|| Some(request.uri().authority()?.as_str()))
            .or_else(|| request.headers().get(header::HOST)?.to_str().ok());
        let is_https = origin.as_ref().and_then(|origin| origin.is_https);

        let own = OwnAddress {
            host: host.unwrap_or_default().to_owned(),
            is_https: is_https.unwrap_or(self.tls.is_some()),
        };

        request.extensions_mut().insert(own);
        request.extensions_mut().insert(ClientAddress(client));
        if let Some(origin) = origin {
            request.extensions_mut().insert(origin);
        }
    }

    /// Validates a request head by the same rules as the data port. Returns an early response if the request must not
    /// be routed, and the origin reported by a trusted proxy.
    fn screen(
        &self,
        request: &Request<Incoming>,
        connection: &Connection,
    ) -> (Option<Response>, Option<Origin>) {
        let headers: Vec<_> = request
            .headers()
            .iter()
            .map(|(name, value)| Header {
                name: name.as_str(),
                value: value.as_bytes(),
            })
            .collect();
        let headers = Headers(&headers);

        let path = request.uri().path();
        let is_http_10 = request.version() == Version::HTTP_10;
        let scheme = request.uri().scheme_str();
        let is_http = request.uri().authority().is_none() || matches!(scheme, Some("http" | "https"));
        let own = match head::check(request.method().as_str(), path, is_http_10, headers) {
            Ok(_) if is_http => (path == "*").then(|| StatusCode::NO_CONTENT.into_response()),
            Ok(_) | Err(_) => {
                Some((StatusCode::BAD_REQUEST, [(header::CONNECTION, "close")]).into_response())
            }
        };

        let proxies = &self.addresses.proxies;
        let peer = connection.peer;
        if !proxies.trusts(peer) {
            proxies.note_untrusted(peer, headers);
            return (own, None);
        }

        let origin = proxies.origin(headers);
        self.count_for(connection, origin.as_ref().map_or(peer, Origin::limited_as));
        (own, origin)
    }

    /// Delays a request that is not its connection's first, so that new connections and operators go first. The
    /// per-address rate limit is not enough, because hundreds of addresses would still saturate the thread.
    async fn wait_to_repeat(&self, client: IpAddr) {
        self.throttle.wait(Step::OpenPage(client)).await;
        let repeats = self.repeats.of(self.addresses.rank(client));
        let _turn = repeats.acquire().await.expect("the semaphore is never closed");
        yield_now().await;
    }
}

fn is_event_stream(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind == "text/event-stream")
}

/// Returns whether the path receives messages or claims jobs. Such a call can block, and must not take messages for a
/// client that has disconnected.
fn takes_messages(path: &str) -> bool {
    let call = path.strip_prefix("/api/v1/tenants/");
    let call = call.and_then(|rest| Some(rest.split_once('/')?.1));
    call.is_some_and(|call| {
        let queue = call.strip_prefix("claims/");
        matches!(call, "sqs/ReceiveMessage" | "claims") || queue.is_some_and(|queue| !queue.contains('/'))
    })
}

// Linux only, because the tests need several loopback addresses.
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::io::{Read, Write};
    use std::thread;

    use http::Uri;
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;
    use crate::net::listener_tests::{bind, host, send};

    const PRIORITY: u8 = 250;

    fn port(router: Router, connections_max: u32) -> ControlPort {
        let addresses = Addresses::new(vec![host(PRIORITY).into()], Arc::default());
        ControlPort::new(
            Gate::new(None, false),
            router,
            None,
            addresses,
            Duration::from_secs(60),
            connections_max,
            &Meters::default(),
        )
    }

    fn get(path: &str, padding: usize) -> String {
        format!(
            "GET {path} HTTP/1.1\r\nhost: h\r\nx: {}\r\n\r\n",
            "x".repeat(padding)
        )
    }

    #[tokio::test]
    async fn priority_and_shorter_headers_overtake_the_long_headers_of_strangers() {
        for (host, padding) in [(PRIORITY, 15_000), (100, 2_000)] {
            let (listener, address) = bind(&[]);
            let _flood: Vec<_> = (0..100)
                .map(|host| send(address, host, &get("/ready", 15_000)))
                .collect();
            let _probe = send(address, host, &get("/health", padding));
            let (serve, mut served) = unbounded_channel();
            let router = Router::new().fallback(move |uri: Uri| async move { drop(serve.send(uri)) });
            tokio::spawn(port(router, 512).run(listener));
            let mut position = 0;
            while served.recv().await.unwrap() != "/health" {
                position += 1;
            }
            assert!(position < 50, "{host}: {position}");
        }
    }

    #[tokio::test]
    async fn a_silent_connection_with_priority_outlasts_a_flood_from_many_addresses() {
        let (listener, address) = bind(&[]);
        let mut probe = send(address, PRIORITY, "");
        let flood: Vec<_> = (0..100).map(|host| send(address, host, "")).collect();
        tokio::spawn(port(Router::new(), 8).run(listener));
        let answered = tokio::task::spawn_blocking(move || {
            assert!(matches!((&flood[50]).read(&mut [0]), Ok(0) | Err(_)));
            probe.write_all(get("/", 0).as_bytes())?;
            probe.read(&mut [0])
        });
        assert_eq!(answered.await.unwrap().unwrap(), 1);
    }

    #[test]
    fn steps_that_overlap_share_a_few_threads() {
        let runtime = runtime().unwrap();
        let step = || {
            // As if the system had run another thread meanwhile.
            thread::park_timeout(Duration::from_millis(10));
            thread::current().id()
        };
        let steps: Vec<_> = (0..100)
            .map(|_| runtime.spawn(async move { turns::aside(step) }))
            .collect();
        let threads: HashSet<_> = steps
            .into_iter()
            .map(|step| runtime.block_on(step).unwrap())
            .collect();
        assert!(threads.len() <= 1 + ASIDE_THREADS_MAX, "{}", threads.len());
    }

    #[tokio::test]
    async fn a_request_is_read_before_the_connections_behind_it_replace_it() {
        let (listener, address) = bind(&[]);
        let connect = || std::net::TcpStream::connect(address).unwrap();
        let mut probe = connect();
        probe.write_all(b"GET / HTTP/1.1\r\nhost: h\r\n\r\n").unwrap();
        let _flood: Vec<_> = (0..100).map(|_| connect()).collect();
        tokio::spawn(port(Router::new(), 64).run(listener));
        let answered = tokio::task::spawn_blocking(move || probe.peek(&mut [0]));
        assert_eq!(answered.await.unwrap().unwrap(), 1);
    }

    #[tokio::test]
    async fn a_probe_overtakes_the_pipelined_requests_of_many_addresses() {
        const ADDRESSES: u8 = 100;
        const PIPELINED: usize = 15;
        let (listener, address) = bind(&[]);
        let ask = |host, path: &str, times| send(address, host, &get(path, 0).repeat(times));
        let flood: Vec<_> = (0..ADDRESSES)
            .map(|host| ask(host, "/ready", PIPELINED))
            .collect();
        let _probe = ask(ADDRESSES, "/health", 1);

        let (serve, mut served) = unbounded_channel();
        let router = Router::new().fallback(move |uri: Uri| async move { serve.send(uri).unwrap() });
        tokio::spawn(port(router, 512).run(listener));
        let mut order = Vec::new();
        while order.len() <= flood.len() * PIPELINED {
            order.push(served.recv().await.unwrap());
        }
        let position = order.iter().position(|uri| uri == "/health").unwrap();
        assert!(position < 3 * flood.len(), "{position}");
    }
}
