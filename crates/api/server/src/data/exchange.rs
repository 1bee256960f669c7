//! Serves the requests of one connection to the data port, one at a time and in order.
//!
//! Start at [`DataPlane::exchange`], which reads a whole request, calls the API, and writes the response.

mod triage;

use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use admission::{Permit, Resource};
use api_core::{Answer, AnswerHold, LongPoll, Refusal, Request};
use api_router::{Api, explain_other_service, refusal};
use config::Options;
use http::StatusCode;
use telemetry::{LastAccount, RefusalReason};
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tracing::debug;
use types::TenantId;

use super::body::{self, BodyError};
use super::body_pool::{BodyPermit, BodyPool};
use super::clients::Clients;
use super::departure::{Departure, has_left};
use super::event_stream;
use super::other_services::OtherServices;
use super::own_page::OwnPage;
use super::recorder::Recorder;
use super::relay::Relay;
use super::server_pages::ServerPages;
use crate::net::http1::{ConnectionFate, Head, HeadError, RequestTraits, Socket, Stream, bare, encode, head};
use crate::net::{
    Addresses, Connection, ConnectionTable, OpenFiles, Order, Origin, Step, Throttle, Tls, tls,
};

/// Minimum size charged for an unread response, because the client may have filled the kernel's buffers in both
/// directions.
const UNREAD_BYTES_MIN: usize = 128 * 1024;
/// Body size above which a call is no longer cancelled when its client disconnects. Cancelling a larger call would
/// release the account's share of the body pool while the bytes are still being written to the log. Calls that wait for
/// messages never have such a large body.
const CANCELLED_BYTES_MAX: usize = 16 * 1024;
/// Threshold for slow calls. After a call that took at least this long, the server checks that the client is still
/// connected before delivering messages.
const DISCONNECT_CHECK_AFTER: Duration = Duration::from_millis(5);

/// State shared by all connections of the data port.
#[derive(Debug)]
pub(crate) struct DataPlane {
    pub(super) api: Api,
    pub(super) pages: ServerPages,
    /// Relay to other instances. `None` unless this server is an instance over Redis.
    pub(super) relay: Option<Relay>,
    pub(super) clients: Clients,
    pub(super) connections: ConnectionTable,
    pub(super) recorder: Recorder,
    pub(super) bodies: Arc<BodyPool>,
    /// Pool for unread responses. Separate from `bodies`, so that a flood of uploads cannot evict a response that a
    /// client is reading.
    unread: Arc<BodyPool>,
    throttle: Throttle,
    /// Proxy target for other AWS services. `None` unless `server.other_services_url` is set.
    other_services: Option<OtherServices>,
}

/// A client behind a trusted proxy. If the client's address is known, the request counts against that address's
/// connection limit.
struct ProxiedClient {
    origin: Origin,
    slot: Option<Result<Permit<IpAddr>, RefusalReason>>,
}

impl DataPlane {
    pub(crate) fn new(
        options: &Options,
        api: Api,
        pages: ServerPages,
        recorder: Recorder,
        addresses: Addresses,
        open_files: OpenFiles,
    ) -> Self {
        let endpoints = &pages.health.endpoints;
        let other_services =
            (options.other_services_url.clone()).map(|url| OtherServices::new(url, endpoints));

        let options = &options.server;
        let pool = |resource| BodyPool::new(resource, options.request_bytes_in_flight_max, &recorder.metrics);
        let instance = pages.health.deployment.instance();

        Self {
            relay: instance
                .map(|instance| Relay::new(instance.clone(), api.clone(), recorder.metrics.clone())),
            clients: Clients::new(api.core.clone(), addresses),
            connections: ConnectionTable::new(
                Resource::Connections,
                open_files.for_connections(options.connections_max),
                options.connections_per_address_max,
                &recorder.metrics.resources,
            ),
            bodies: pool(Resource::RequestBodies),
            unread: pool(Resource::UnreadResponses),
            throttle: Throttle::new(),
            other_services,
            api,
            pages,
            recorder,
        }
    }

    /// Serves a connection until it is closed.
    pub(super) async fn serve(&self, stream: impl Stream, connection: &Arc<Connection>) {
        let mut socket = Socket::new(stream, connection.clone());
        let exchanges = pin!(self.exchanges(&mut socket));

        self.clients.identify_by_address(connection);
        if connection.is_one_of_few {
            connection.meter().read_first();
        }

        let exchanges = pin!(connection.meter().run(exchanges));
        // Client disconnects are routine, so they are logged at debug level.
        if let Some(Err(error)) = connection.unless(Order::Close, exchanges).await {
            debug!(%error, "a connection ended");
        }
    }

    /// Performs the TLS handshake, and then serves the connection.
    pub(super) async fn serve_tls(&self, tls: &Tls, tcp: &mut TcpStream, connection: &Arc<Connection>) {
        // A shutdown can abort the handshake, because no request has been accepted yet.
        let begun = {
            let accepting = pin!(tls.accept(tcp, &self.clients.addresses));
            connection.unless(Order::Finish, accepting).await
        };

        match begun {
            Some(Ok(stream)) => self.serve(stream, connection).await,
            Some(Err(error)) => debug!(%error, "a TLS handshake failed"),
            None => {}
        }
    }

    /// Serves requests until the connection has to close, and then shuts the socket down.
    #[allow(clippy::manual_async_fn, reason = "an `async fn` stores its arguments twice")]
    fn exchanges(&self, socket: &mut Socket<impl Stream>) -> impl Future<Output = io::Result<()>> {
        async move {
            let mut last = LastAccount::default();
            loop {
                // Boxed, so that the future stays small on servers without `server.other_services_url`.
                if let Some(others) = &self.other_services
                    && Box::pin(self.proxy_other_services(others, socket)).await? == ConnectionFate::Close
                {
                    break;
                }

                if self.exchange(socket, &mut last).await? == ConnectionFate::Close {
                    break;
                }

                if std::mem::take(&mut socket.is_refused) {
                    Box::pin(self.pause_after_refusal(socket.connection())).await;
                }
                if socket.has_next() {
                    // Yield between pipelined requests, so that one connection cannot monopolise the reactor.
                    yield_now().await;
                }
            }

            socket.shut_down(&self.throttle).await
        }
    }

    /// Reads one request, runs it, and writes the response. Returns whether the connection stays open.
    #[allow(clippy::manual_async_fn, reason = "an `async fn` stores its arguments twice")]
    fn exchange(
        &self,
        socket: &mut Socket<impl Stream>,
        last: &mut LastAccount,
    ) -> impl Future<Output = io::Result<ConnectionFate>> {
        async move {
            // Read until a complete head is buffered.
            let mut bytes = socket.begin_head();
            let mut scanned_bytes = 0;
            let mut blank_lines = head::BLANK_LINES_MAX;
            let mut head_permit = self.bodies.permit();

            let head = loop {
                if let Err(error) = head::skip_blank_lines(&mut bytes, &mut blank_lines) {
                    return refuse_head(socket, &bytes, error).await;
                }

                match head::may_be_whole(&bytes, scanned_bytes).then(|| Head::parse(&bytes)) {
                    Some(Ok(Some(head))) => break head,
                    Some(Ok(None)) | None => {}
                    Some(Err(error)) => return refuse_head(socket, &bytes, error).await,
                }

                scanned_bytes = bytes.len();
                let fits = self.charge_partial_head(socket.connection(), scanned_bytes, &mut head_permit);
                if !fits || socket.read_head(&mut bytes).await? == 0 {
                    return Ok(ConnectionFate::Close);
                }
            };

            // Identify the client, and yield if the client has used up its CPU share.
            let forwarded = self.forwarded(socket.connection(), &head);
            let origin = forwarded.as_ref().map(|forwarded| &forwarded.origin);
            if self.begin(socket.connection(), &head, &mut head_permit) {
                yield_now().await;
            }

            let account = OnceLock::new();
            let poll = OnceLock::new();
            let traits = head.traits();
            let mut request = self.build_request(&head, socket.connection(), origin);
            request.sender = Some(&account);
            request.poll = Some(&poll);

            let started = Instant::now();
            let after = &bytes[head.len..];
            let sender = || self.clients.sender(request.requester, &head);
            let lacks_key = || self.clients.requires_keys() && !self.api.core.knows_key_of(&request);

            // Counts the request as in flight until the whole response is written, so that a drain reports it.
            let in_flight;
            let mut answer = {
                // Read the body.
                let reading = body::read(socket, &head, after, &self.bodies, sender, lacks_key);
                let (body, _permit) = match reading.await {
                    Ok(read) => read,
                    Err(error) => {
                        return Box::pin(self.refuse_body(socket, &head, after, &request, error, last)).await;
                    }
                };

                socket.connection().begin_work();
                if let Some(page) = self.pages.answer(&request, origin).await {
                    return Box::pin(self.write_page(socket, traits, &request, page, head.next())).await;
                }

                // The request is not for one of the server's own pages, so call the API.
                in_flight = self.pages.health.drain.accept();
                if let Some(reason) = self.screen(&request, in_flight.is_some(), forwarded.as_deref()) {
                    refusal(&request, &body, reason)
                } else {
                    let Some(answer) = self.call(socket, &request, &body, &started).await else {
                        return Ok(ConnectionFate::Close);
                    };
                    self.complete(&request, &body, answer, started)
                }
            };

            // Record metrics, and write the response.
            self.record(socket, &request, &answer, started, last);
            let waited =
                (answer.has_messages() && started.elapsed() >= DISCONNECT_CHECK_AFTER).then_some(&poll);
            self.deliver_unless_left(socket, traits, &mut answer, head.next(), waited)
                .await
        }
    }

    /// Charges the bytes of an incomplete head to the pool. Returns false if the pool has no capacity for them.
    fn charge_partial_head(
        &self,
        connection: &Arc<Connection>,
        bytes: usize,
        permit: &mut BodyPermit<'_>,
    ) -> bool {
        let sender = || self.clients.sender_of_incomplete(connection.client());
        permit.grow(bytes, connection, Connection::close, sender)
    }

    /// Returns the client that a trusted proxy forwards for. Boxed to keep the future of a direct connection small.
    fn forwarded(&self, connection: &Connection, head: &Head<'_>) -> Option<Box<ProxiedClient>> {
        let origin = self.clients.forward(connection, head)?;
        let slot = origin.client.map(|client| self.connections.admit_address(client));
        Some(Box::new(ProxiedClient { origin, slot }))
    }

    /// Starts the body timeout, charges the head to the pool, and identifies the client. Returns whether the connection
    /// must first wait for the CPU share of the newly identified client.
    fn begin<'a>(
        &'a self,
        connection: &Arc<Connection>,
        head: &Head<'_>,
        permit: &mut BodyPermit<'a>,
    ) -> bool {
        connection.begin_request();

        // The complete head identifies its sender, so move the head's charge in the pool to that sender.
        *permit = self.bodies.permit();
        permit.grow(head.len, connection, Connection::close, || {
            self.clients.sender(connection.client(), head)
        });

        if connection.has_known_key() {
            return false;
        }
        self.clients.identify(connection, head);
        connection.meter().is_delayed()
    }

    /// Builds the API [`Request`] from a head, adding the client's address, scheme and forwarded host.
    fn build_request<'a>(
        &self,
        head: &'a Head<'_>,
        connection: &Connection,
        origin: Option<&'a Origin>,
    ) -> Request<'a> {
        let request = head.request();
        let (client, is_https, forwarded_host) = match origin {
            Some(origin) => (origin.limited_as(), origin.is_https, origin.host.as_deref()),
            None => {
                let (client, is_https) = self.clients.without_origin(connection, request.headers);
                (client, is_https, None)
            }
        };

        Request {
            client: Some(client),
            is_https,
            forwarded_host,
            requester: connection.client(),
            ..request
        }
    }

    /// Returns the reason to reject a complete request before calling the API, if there is one.
    fn screen(
        &self,
        request: &Request<'_>,
        is_serving: bool,
        forwarded: Option<&ProxiedClient>,
    ) -> Option<Refusal> {
        if !is_serving {
            Some(Refusal::Stopping)
        } else if let Some(Err(reason)) = forwarded.and_then(|forwarded| forwarded.slot.as_ref()) {
            self.recorder.count_refusal(*reason);
            Some(Refusal::Overloaded(Resource::Connections))
        } else {
            self.pages
                .is_foreign_page(request)
                .then_some(Refusal::CrossOrigin)
        }
    }

    /// Calls the API, relaying to another instance if necessary. Returns `None` if the call was cancelled because the
    /// client disconnected.
    fn call(
        &self,
        socket: &mut Socket<impl Stream>,
        request: &Request<'_>,
        body: &[u8],
        started: &Instant,
    ) -> impl Future<Output = Option<Answer>> {
        let connection = socket.connection();
        if !connection.has_known_key() {
            connection.set_has_known_key(self.api.core.knows_key_of(request));
        }
        let is_unauthenticated = self.clients.requires_keys() && !connection.has_known_key();

        // Not an `async fn`, which would store its arguments twice in the future of every connection.
        async move {
            let mut call = pin!(async {
                if is_unauthenticated {
                    // Boxed to keep the future of an idle connection small.
                    Box::pin(self.throttle.wait(Step::Unauthenticated)).await;
                }

                let relayed = match self.relay_unless_held(
                    self.api.call(request, body).await,
                    request,
                    body,
                    started,
                ) {
                    ControlFlow::Break(answer) => return answer,
                    ControlFlow::Continue(relayed) => relayed,
                };
                relayed.await
            });

            let mut departure = Departure::default();
            poll_fn(|context| match call.as_mut().poll(context) {
                Poll::Ready(answer) => Poll::Ready(Some(answer)),
                Poll::Pending if body.len() > CANCELLED_BYTES_MAX => Poll::Pending,
                Poll::Pending => {
                    let poll = request.poll.and_then(OnceLock::get);
                    ready!(departure.poll(context, socket, poll, self.api.core.broker()));
                    self.recorder.observe_abandoned(request, body);
                    Poll::Ready(None)
                }
            })
            .await
        }
    }

    /// Returns `answer`, or a future that relays the request if this instance does not hold the partition. Separate
    /// from `call`, so that the connection's future does not reserve space for a second [`Answer`].
    #[inline]
    fn relay_unless_held<'a>(
        &'a self,
        answer: Answer,
        request: &'a Request<'a>,
        body: &'a [u8],
        started: &Instant,
    ) -> ControlFlow<Answer, Pin<Box<impl Future<Output = Answer> + use<'a>>>> {
        match &self.relay {
            Some(relay) if answer.not_held().is_some() => {
                ControlFlow::Continue(Box::pin(relay.call(request, body, answer, *started)))
            }
            Some(_) | None => ControlFlow::Break(answer),
        }
    }

    /// Finishes the API's response: explains errors for other AWS services, adds the headers of the emulation preset,
    /// and traces the request.
    fn complete(&self, request: &Request<'_>, body: &[u8], answer: Answer, started: Instant) -> Answer {
        let answer = explain_other_service(request, body, answer);
        let answer = self.pages.with_preset(request, answer);
        self.recorder.trace(request, body, &answer, started);
        answer
    }

    /// Records the metrics of a response, and updates the client's authentication and throttling state.
    fn record(
        &self,
        socket: &mut Socket<impl Stream>,
        request: &Request<'_>,
        answer: &Answer,
        started: Instant,
        last: &mut LastAccount,
    ) {
        self.recorder.observe(answer, started, last);
        socket.connection().set_has_known_key(answer.tenant.is_some());

        let is_denied = match answer.tenant {
            Some(account) => {
                self.clients
                    .authenticate(socket.connection(), request.requester, account);
                answer.status == StatusCode::FORBIDDEN
            }
            // Server errors are not a denial: a client that was rejected because of overload may have a valid key.
            None => {
                (answer.status.is_client_error() || answer.status == StatusCode::NOT_IMPLEMENTED)
                    && self.clients.requires_keys()
            }
        };

        socket.is_refused = is_denied || answer.code == api_core::THROTTLED;
    }

    async fn pause_after_refusal(&self, connection: &Connection) {
        let account = if connection.has_known_key() {
            connection.client().account
        } else {
            None
        };
        self.throttle
            .wait(account.map_or(Step::Unauthenticated, Step::Retry))
            .await;
    }

    /// Responds to a request whose body was rejected or could not be read.
    async fn refuse_body(
        &self,
        socket: &mut Socket<impl Stream>,
        head: &Head<'_>,
        after: &[u8],
        request: &Request<'_>,
        error: BodyError,
        last: &mut LastAccount,
    ) -> io::Result<ConnectionFate> {
        let (started, answer, still_sends) = match error {
            BodyError::Malformed => return refuse(socket, StatusCode::BAD_REQUEST).await,
            BodyError::Socket(error) => return Err(error),
            BodyError::Unauthenticated => {
                self.throttle.wait(Step::Unauthenticated).await;
                // The API rejects the request for its unknown key, so the body is not needed.
                (Instant::now(), self.api.call(request, &[]).await, true)
            }
            BodyError::Refused(reason) => {
                let started = Instant::now();
                if matches!(reason, Refusal::Overloaded(_)) {
                    // Throttle, or the retries of rejected uploads would consume all CPU time.
                    self.throttle
                        .wait(Step::RefusedBody(request.requester.address))
                        .await;
                }
                (
                    started,
                    refusal(request, &[], reason),
                    reason != Refusal::BodyIncomplete,
                )
            }
        };

        let next = match body::whole(head.framing, after) {
            Some(_) => head.next(),
            None => socket.cut_off(still_sends),
        };

        let mut answer = explain_other_service(request, &[], answer);
        self.record(socket, request, &answer, started, last);
        self.deliver(socket, head.traits(), &mut answer, next).await
    }

    /// Writes a response, unless the client disconnected while the call waited. The check and the write share one
    /// function, so that the caller has a single await and the write's future can reuse the memory of the call's
    /// future.
    async fn deliver_unless_left(
        &self,
        socket: &mut Socket<impl Stream>,
        traits: RequestTraits,
        answer: &mut Answer,
        next: ConnectionFate,
        waited: Option<&OnceLock<LongPoll>>,
    ) -> io::Result<ConnectionFate> {
        if let Some(poll) = waited
            && Box::pin(has_left(socket, poll)).await
        {
            return Ok(ConnectionFate::Close);
        }
        self.deliver(socket, traits, answer, next).await
    }

    /// Writes an API response, and then confirms the delivery of any messages in the response. Separate from `exchange`
    /// to keep the future of an idle connection small.
    async fn deliver(
        &self,
        socket: &mut Socket<impl Stream>,
        traits: RequestTraits,
        answer: &mut Answer,
        next: ConnectionFate,
    ) -> io::Result<ConnectionFate> {
        if answer.kept() == AnswerHold::Events {
            let keep =
                |bytes, connection: &Arc<Connection>| self.hold_unread(bytes, connection, answer.tenant);
            return Box::pin(event_stream::write(&self.api, socket, traits, answer, keep)).await;
        }

        // On a proxy's connection, throttle before the response. A pause afterwards would delay the proxy's next client
        // instead.
        if socket.connection().is_forwarded() && std::mem::take(&mut socket.is_refused) {
            Box::pin(self.pause_after_refusal(socket.connection())).await;
        }

        let next = or_close(socket, next);
        answer.wait_for_client();
        let encoded = encode(traits, answer.status, answer.headers(), &answer.body, next);
        // Charge the request too, because its head stays in memory until the response is written.
        let bytes = encoded.rest.len() + answer.request_bytes;
        let account = answer.tenant;
        let keep = move |connection: &Arc<Connection>| self.hold_unread(bytes, connection, account);

        let needs_delivery = answer.take.is_some() || answer.after_response.is_some();
        if needs_delivery {
            socket.check_ended();
        }
        socket.write_holding(&encoded, keep).await?;
        if needs_delivery && socket.has_ended() {
            // No pool accounts for the body any more, so free the body before waiting.
            drop(std::mem::take(&mut answer.body));
            Box::pin(socket.wait_until_acknowledged()).await?;
        }

        if answer.has_messages() {
            // No pool accounts for the body any more, so free the body before waiting.
            let length = std::mem::take(&mut answer.body).len();
            socket.wait_until_read(length, next).await?;
        }

        // Confirm the delivery. After any early return above, dropping the take returns the messages to their queue.
        if let Some(take) = answer.take.take() {
            take.delivered();
        }
        if answer.after_response.is_some() {
            Box::pin(answer.delivered(self.api.core.broker())).await;
        }

        socket.end_request();
        Ok(next)
    }

    /// Writes one of the server's own pages, such as `/health`.
    async fn write_page(
        &self,
        socket: &mut Socket<impl Stream>,
        traits: RequestTraits,
        request: &Request<'_>,
        mut page: OwnPage,
        next: ConnectionFate,
    ) -> io::Result<ConnectionFate> {
        let is_limited = !self.pages.health.gate.is_dev && !socket.connection().has_known_key();
        let address = request.requester.address;
        let is_forwarded = socket.connection().is_forwarded();

        // On a proxy's connection, throttle before the response. A pause afterwards would delay the proxy's next client
        // instead.
        if is_limited && is_forwarded {
            self.throttle.wait(Step::OpenPage(address)).await;
        }

        let next = or_close(socket, next);
        if let Some(localstack) = self.pages.localstack() {
            page.headers.extend(localstack.cors_headers(request));
        }
        let more: Vec<_> = page
            .headers
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .collect();
        let headers = [("content-type", page.content_type)].into_iter().chain(more);

        let encoded = encode(traits, page.status, headers, page.body.as_bytes(), next);
        let hold = |connection: &Arc<Connection>| self.hold_unread(page.body.len(), connection, None);
        socket.write_holding(&encoded, hold).await?;
        socket.end_request();

        self.clients.addresses.answered(address, Instant::now());
        if next == ConnectionFate::KeepAlive && is_limited && !is_forwarded {
            // Throttling after the response does not delay clients that poll only occasionally.
            self.throttle.wait(Step::OpenPage(address)).await;
        }
        Ok(next)
    }

    /// Charges unread response bytes to the pool. If the bytes are evicted, the connection closes.
    fn hold_unread(
        &self,
        bytes: usize,
        connection: &Arc<Connection>,
        account: Option<TenantId>,
    ) -> BodyPermit<'_> {
        let mut permit = self.unread.permit();
        let receiver = || self.clients.receiver(connection.client(), account);
        permit.grow(
            bytes.max(UNREAD_BYTES_MIN),
            connection,
            Connection::close,
            receiver,
        );
        permit
    }
}

/// Returns `next`, or `Close` if the connection was ordered to finish or close, as during a shutdown.
fn or_close(socket: &Socket<impl Stream>, next: ConnectionFate) -> ConnectionFate {
    match socket.connection().order() {
        Order::Serve => next,
        Order::Finish | Order::Close => ConnectionFate::Close,
    }
}

/// Responds to an invalid request head with an error status.
async fn refuse_head(
    socket: &mut Socket<impl Stream>,
    bytes: &[u8],
    error: HeadError,
) -> io::Result<ConnectionFate> {
    if tls::is_begun_by(bytes) {
        debug!("a client spoke TLS to a port that speaks plain HTTP");
    }
    refuse(socket, error.status()).await
}

/// Responds to malformed HTTP with a bare status, and closes the connection.
async fn refuse(socket: &mut Socket<impl Stream>, status: StatusCode) -> io::Result<ConnectionFate> {
    socket.write(&bare(status)).await?;
    Ok(ConnectionFate::Close)
}
