//! The requests of one connection, one after the other: read whole within limits, answered, and answered in order.

use std::borrow::Cow;
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::OnceLock;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use admission::Resource;
use api_core::{Answer, Refusal, Request, Sequel, Trust};
use api_router::{explain_other_service, refusal};
use http::StatusCode;
use telemetry::{LastAccount, RefusalReason};
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tracing::debug;
use types::TenantId;

use super::body_room::{Held, Standing, Upload};
use super::departure::{Departure, has_left};
use super::event_stream;
use super::localstack::is_this_machine;
use super::own_page::{OwnPage, directions};
use super::plane::DataPlane;
use super::proxied::Proxied;
use crate::net::http1::{
    Asked, Came, Chunked, ChunkedError, Encoded, Framing, Head, HeadError, Next, Socket, Stream, bare,
    encode, head,
};
use crate::net::{Connection, Order, Payer, Rank, Tls, tls};
use crate::node::{drain, health, web_pages};

/// Longest body that is read: 1 MiB of message where every byte takes six (`\u0009`), and room for the rest.
const BODY_BYTES_MAX: u64 = 6 * 1024 * 1024 + 256 * 1024;
/// Longest body that is read for whoever names no key of this server.
const STRANGER_BYTES_MAX: u64 = 64 * 1024;
/// Longest head that counts as a health probe.
const PROBE_BYTES_MAX: usize = 512;
/// The least that an unread answer counts as. Its client can have filled the kernel's buffers in both directions.
const UNREAD_BYTES_MIN: usize = 128 * 1024;
/// A call with a longer body goes on when its client goes. Ending it would free its account's room while the bytes are still
/// on their way to the log. No call that waits for messages has such a body.
const CANCELLED_BYTES_MAX: usize = 16 * 1024;
/// How long a client has waited that may have gone meanwhile.
const WAITED: Duration = Duration::from_millis(5);
/// Most bytes of a body in chunks that are read before they are decoded.
const CHUNKED_READ_BYTES: usize = 64 * 1024;
/// How many times as long as its body a request in chunks may be: to read one takes time for each chunk.
const CHUNKED_FACTOR_MAX: usize = 4;
/// The word for which a client may wait before it sends a body.
const CONTINUE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";

/// Why a request has no body to work on.
#[derive(Debug)]
enum BodyError {
    /// The request is answered with a refusal of the API.
    Refused(Refusal),
    /// It is long, and its head names no key of this server.
    Stranger,
    /// It is no HTTP.
    Malformed,
    /// The socket failed.
    Socket(io::Error),
}

/// The bodies of all requests take all the room that there is for them.
const OVERLOADED: BodyError = BodyError::Refused(Refusal::Overloaded(Resource::RequestBodies));

impl From<ChunkedError> for BodyError {
    fn from(error: ChunkedError) -> Self {
        match error {
            ChunkedError::Malformed => Self::Malformed,
            ChunkedError::TooLarge => Self::Refused(Refusal::BodyTooLarge),
        }
    }
}

impl DataPlane {
    /// Serves a connection until it is closed.
    pub(crate) async fn serve(&self, stream: impl Stream, connection: &Connection) {
        let mut socket = Socket::new(stream, connection.clone());
        let exchanges = pin!(self.exchanges(&mut socket));
        self.cpu.assign(connection.meter(), self.newcomer(connection));
        if connection.is_one_of_few() {
            connection.meter().read_first();
        }
        let exchanges = pin!(connection.meter().run(exchanges));
        // Clients come and go as they like.
        if let Some(Err(error)) = connection.unless(Order::Close, exchanges).await {
            debug!(%error, "a connection ended");
        }
    }

    /// Serves a connection that begins with TLS.
    pub(crate) async fn serve_tls(&self, tls: &Tls, tcp: &mut TcpStream, connection: &Connection) {
        // Nothing was asked yet that a server that stops would have to answer.
        let begun = {
            let accepting = pin!(tls.accept(tcp, &self.addresses));
            connection.unless(Order::Finish, accepting).await
        };
        match begun {
            Some(Ok(stream)) => self.serve(stream, connection).await,
            Some(Err(error)) => debug!(%error, "a TLS handshake failed"),
            None => {}
        }
    }

    async fn exchanges(&self, socket: &mut Socket<impl Stream>) -> io::Result<()> {
        let mut last = LastAccount::default();
        while self.exchange(socket, &mut last).await? == Next::KeepAlive {
            if std::mem::take(&mut socket.is_refused) {
                let account = last.account().filter(|_| socket.connection().has_known_key());
                Box::pin(self.refused.wait(account)).await;
            }
            if socket.has_next() {
                // Each connection has one request a turn, however many it has sent.
                yield_now().await;
            }
        }
        socket.shut_down(&self.refused).await
    }

    /// Answers one request.
    async fn exchange(&self, socket: &mut Socket<impl Stream>, last: &mut LastAccount) -> io::Result<Next> {
        let (mut bytes, mut looked_at, mut blank_lines) = (socket.begin_head(), 0, head::BLANK_LINES_MAX);
        let mut room = self.bodies.begin_head();
        let head = loop {
            if let Err(error) = head::skip_blank_lines(&mut bytes, &mut blank_lines) {
                return refuse_head(socket, &bytes, error).await;
            }
            if head::may_be_whole(&bytes, looked_at) {
                match Head::parse(&bytes) {
                    Ok(Some(head)) => break head,
                    Ok(None) => {}
                    Err(error) => return refuse_head(socket, &bytes, error).await,
                }
            }
            looked_at = bytes.len();
            if !self.keeps_head(&mut room, looked_at, socket) || socket.read_head(&mut bytes).await? == 0 {
                return Ok(Next::Close);
            }
        };
        let proxied = self.proxied(socket.connection(), &head);
        if self.begin(socket.connection(), &head, &mut room) {
            yield_now().await;
        }
        let (sender, poll, asked) = (OnceLock::new(), OnceLock::new(), head.asked());
        let mut request = self.request_of(&head, socket.connection(), proxied.as_deref());
        (request.sender, request.poll) = (Some(&sender), Some(&poll));
        let started = Instant::now();
        let after = &bytes[head.len..];
        let mut next = head.next();
        // Until the whole answer has left.
        let in_flight;
        let mut answer = match self.read_body(socket, &head, request.trust, after).await {
            Ok((body, _held)) => {
                socket.connection().begin_work();
                if let Some(own) = self.own_answer(&request, proxied.as_deref()).await {
                    return Box::pin(self.write_own(socket, asked, &request, own, next)).await;
                }
                in_flight = self.health.drain.accept();
                match self.screen(&request, in_flight.is_some(), proxied.as_deref()) {
                    Some(reason) => refusal(&request, &body, reason),
                    None => match self.answer(socket, &request, &body).await {
                        Some(answer) => {
                            let answer =
                                self.with_preset(&request, explain_other_service(&request, &body, answer));
                            self.trace(&request, &body, &answer, started);
                            answer
                        }
                        None => return Ok(Next::Close),
                    },
                }
            }
            Err(BodyError::Refused(reason)) => {
                if whole(head.framing, after).is_none() {
                    next = socket.cut_off(reason != Refusal::BodyIncomplete);
                }
                return Box::pin(self.refuse_body(socket, asked, &request, reason, next, last)).await;
            }
            Err(BodyError::Stranger) => {
                return Box::pin(self.refuse_stranger(socket, asked, &request, last)).await;
            }
            Err(BodyError::Malformed) => return refuse(socket, StatusCode::BAD_REQUEST).await,
            Err(BodyError::Socket(error)) => return Err(error),
        };
        self.note(socket, &answer, started, last);
        if answer.take.is_some() && started.elapsed() >= WAITED && Box::pin(has_left(socket, &poll)).await {
            return Ok(Next::Close);
        }
        self.deliver(socket, asked, &mut answer, next).await
    }

    /// Does for an answer of the APIs what LocalStack's preset needs.
    fn with_preset(&self, request: &Request<'_>, answer: Answer) -> Answer {
        let Some(localstack) = self.extra_pages.localstack() else {
            return answer;
        };
        localstack.note(answer.action);
        let headers = localstack.cors_headers(request).into_iter();
        headers.fold(answer, |answer, (name, value)| answer.with_header(name, &value))
    }

    /// Says why a whole request does not get to the API, if it does not.
    fn screen(&self, request: &Request<'_>, is_serving: bool, proxied: Option<&Proxied>) -> Option<Refusal> {
        if !is_serving {
            Some(Refusal::Stopping)
        } else if proxied.is_some_and(Proxied::is_over_limit) {
            self.admission.count_refusal(RefusalReason::AddressConnections);
            Some(Refusal::Overloaded(Resource::Connections))
        } else {
            self.is_other_page(request).then_some(Refusal::CrossOrigin)
        }
    }

    /// Takes room for so many bytes of an unfinished head. Only earlier requests can say whose it is.
    fn keeps_head(&self, room: &mut Upload<'_>, bytes: usize, socket: &Socket<impl Stream>) -> bool {
        let connection = socket.connection();
        room.grow(bytes, connection, || match connection.meter().trust() {
            Trust::Proved(account) if self.asks_for_keys() => Standing::Known(account),
            _ if self.rank(connection) >= Rank::Proved && self.asks_for_keys() => Standing::NamesKey,
            Trust::None
            | Trust::Unproved(_)
            | Trust::NewAddress(_)
            | Trust::KnownAddress(_)
            | Trust::Proved(_) => Standing::Stranger,
        })
    }

    /// Begins a request. Returns whether its connection has to wait for the share of a new payer first.
    fn begin<'a>(&'a self, connection: &Connection, head: &Head<'_>, room: &mut Upload<'a>) -> bool {
        connection.begin_request();
        // A whole head says whose it is. If it finds no room, its connection closes.
        *room = self.bodies.begin_head();
        room.grow(head.len, connection, || {
            let (account, trust) = (
                self.api.core.claimed_account(&head.request()),
                connection.meter().trust(),
            );
            self.standing(account, connection.client(), trust).with(trust)
        });
        if connection.has_known_key() {
            return false;
        }
        // To read a long query is work that somebody has to pay for.
        let request = Request {
            query: None,
            ..head.request()
        };
        // A query can carry a signature and a whole call.
        let is_short = head.len <= PROBE_BYTES_MAX && head.request().query.is_none();
        let payer = match self.api.core.claimed_account(&request) {
            Some(account) => Payer::Client(self.trust(account, connection.client())),
            None if is_short && matches!(head.framing, Framing::Length(0)) => self.newcomer(connection),
            None => Payer::Client(Trust::None),
        };
        self.cpu.assign(connection.meter(), payer);
        connection.meter().is_delayed()
    }

    /// Says how far a connection is trusted that names a key of the account, and counts its try.
    fn trust(&self, account: TenantId, client: Option<IpAddr>) -> Trust {
        match client {
            Some(client) if self.addresses.accounts.has(account, client) => Trust::KnownAddress(account),
            Some(client) if self.tries.is_first(account, client, Instant::now()) => {
                Trust::NewAddress(account)
            }
            Some(_) | None => Trust::Unproved(account),
        }
    }

    fn newcomer(&self, connection: &Connection) -> Payer {
        Payer::Newcomer(self.rank(connection))
    }

    fn rank(&self, connection: &Connection) -> Rank {
        connection
            .client()
            .map_or(Rank::Unknown, |client| self.addresses.rank(client))
    }

    /// Takes note of an answer, and of whether its client has a key that is accepted.
    fn note(
        &self,
        socket: &mut Socket<impl Stream>,
        answer: &Answer,
        started: Instant,
        last: &mut LastAccount,
    ) {
        let connection = socket.connection();
        let is_news = |account: &TenantId| connection.is_proxy() || last.account() != Some(account.as_u64());
        if let Some(account) = answer.tenant.filter(is_news) {
            for address in [connection.forwarded_for(), connection.peer()]
                .into_iter()
                .flatten()
            {
                self.addresses.add_proved(address);
                if self.asks_for_keys() {
                    self.addresses.accounts.add(account, address);
                }
            }
        }
        if let Some(account) = answer.tenant {
            self.cpu
                .assign(socket.connection().meter(), Payer::Client(Trust::Proved(account)));
        }
        self.observe(answer, started, last);
        // Whoever was refused because there is too much to do is no stranger.
        let is_wrong = answer.status.is_client_error() || answer.status == StatusCode::NOT_IMPLEMENTED;
        let is_stranger = answer.tenant.is_none() && is_wrong;
        let is_denied = answer.tenant.is_some() && answer.status == StatusCode::FORBIDDEN;
        socket.is_refused =
            is_denied || answer.code == api_core::THROTTLED || (is_stranger && self.asks_for_keys());
        socket.connection().show_key(answer.tenant.is_some());
    }

    /// Refuses a request for its body.
    async fn refuse_body(
        &self,
        socket: &mut Socket<impl Stream>,
        asked: Asked,
        request: &Request<'_>,
        reason: Refusal,
        next: Next,
        last: &mut LastAccount,
    ) -> io::Result<Next> {
        let started = Instant::now();
        if matches!(reason, Refusal::Overloaded(_)) {
            // Otherwise those for whom there is no room would take all the time by trying again.
            self.refused.wait_for_room(request.client).await;
        }
        let mut answer = explain_other_service(request, &[], refusal(request, &[], reason));
        self.note(socket, &answer, started, last);
        self.deliver(socket, asked, &mut answer, next).await
    }

    /// Refuses a request for its key, whatever its body is.
    async fn refuse_stranger(
        &self,
        socket: &mut Socket<impl Stream>,
        asked: Asked,
        request: &Request<'_>,
        last: &mut LastAccount,
    ) -> io::Result<Next> {
        self.refused.wait(None).await;
        let started = Instant::now();
        let mut answer = explain_other_service(request, &[], self.api.call(request, &[]).await);
        self.note(socket, &answer, started, last);
        let next = socket.cut_off(true);
        self.deliver(socket, asked, &mut answer, next).await
    }

    /// Whether strangers can be told from clients: a development server has no keys, and one that starts does not know them all.
    fn asks_for_keys(&self) -> bool {
        !self.health.gate.is_dev && self.health.broker.knows_keys().is_ok()
    }

    /// Whether a web page from elsewhere asks, and nobody is asked for credentials.
    fn is_other_page(&self, request: &Request<'_>) -> bool {
        let localstack = self.extra_pages.localstack();
        if localstack.is_some_and(|localstack| localstack.allowed_origin(request).is_some()) {
            return false;
        }
        let sent = |name: &str| match request.headers.text(name) {
            Some(host) if localstack.is_some() && name == "host" && is_this_machine(host) => {
                Some("localhost")
            }
            value => value,
        };
        // Both hosts count: a page can send forwarded headers too.
        let is_other_at =
            |host| web_pages::is_other(|name| if name == "host" { Some(host) } else { sent(name) });
        self.health.gate.is_dev
            && (web_pages::is_other(sent) || request.forwarded_host.is_some_and(is_other_at))
    }

    /// Lets the API answer; `None` if the client of a short request leaves before that.
    async fn answer(
        &self,
        socket: &mut Socket<impl Stream>,
        request: &Request<'_>,
        body: &[u8],
    ) -> Option<Answer> {
        let connection = socket.connection();
        if !connection.has_known_key() {
            connection.show_key(self.api.core.knows_key_of(request));
        }
        let is_stranger = self.asks_for_keys() && !connection.has_known_key();
        let mut call = pin!(async {
            if is_stranger {
                // Boxed, as connections that wait need no memory for it.
                Box::pin(self.refused.wait(None)).await;
            }
            self.api.call(request, body).await
        });
        let mut departure = Departure::default();
        poll_fn(|context| match call.as_mut().poll(context) {
            Poll::Ready(answer) => Poll::Ready(Some(answer)),
            Poll::Pending if body.len() > CANCELLED_BYTES_MAX => Poll::Pending,
            Poll::Pending => {
                let poll = request.poll.and_then(OnceLock::get);
                ready!(departure.poll(context, socket, poll, self.api.core.broker()));
                self.observe_abandoned(request, body);
                Poll::Ready(None)
            }
        })
        .await
    }

    /// Says how much somebody is missed who names a key of this server or not, and comes from there.
    fn standing(&self, account: Option<TenantId>, client: Option<IpAddr>, trust: Trust) -> Standing {
        // Where nobody is asked for a key, all are the same.
        match account.filter(|_| self.asks_for_keys()) {
            None => Standing::Stranger,
            Some(account) if client.is_some_and(|client| self.addresses.accounts.has(account, client)) => {
                Standing::Known(account)
            }
            Some(account) if trust == Trust::NewAddress(account) => Standing::NewAddress,
            Some(_) => Standing::NamesKey,
        }
    }

    /// Writes an answer of the API. Apart from its request, as a connection that waits needs no memory for it.
    async fn deliver(
        &self,
        socket: &mut Socket<impl Stream>,
        asked: Asked,
        answer: &mut Answer,
        next: Next,
    ) -> io::Result<Next> {
        if let Some(Sequel::Stream(events)) = answer.sequel.as_deref() {
            let keep = |bytes, connection: &Connection| self.keep_unread(bytes, connection, answer.tenant);
            return Box::pin(event_stream::write(
                &self.api, socket, asked, answer, events, keep,
            ))
            .await;
        }
        // After the answer, the pause would delay the proxy's next client instead.
        if socket.connection().forwarded_for().is_some() && std::mem::take(&mut socket.is_refused) {
            Box::pin(self.refused.wait(answer.tenant.map(TenantId::as_u64))).await;
        }
        let next = or_close(socket, next);
        answer.wait_for_client();
        let encoded = encode(asked, answer.status, answer.headers(), &answer.body, next);
        // The request takes room too: its head stays until the end.
        let (bytes, account) = (encoded.rest.len() + answer.request_bytes, answer.tenant);
        let keep = move |connection: &Connection| self.keep_unread(bytes, connection, account);
        socket.write_holding(&encoded, keep).await?;
        if socket.has_ended() && (answer.take.is_some() || answer.sequel.is_some()) {
            // No limit bounds the body from here on, so it is freed before the wait.
            drop(std::mem::take(&mut answer.body));
            Box::pin(socket.be_acknowledged()).await?;
        }
        if let Some(take) = answer.take.take() {
            // No limit bounds the body from here on, so it is freed before the wait.
            let length = std::mem::take(&mut answer.body).len();
            socket.be_read(length, next).await?;
            take.delivered();
        }
        if let Some(sequel) = answer.sequel.take()
            && let Sequel::Settle(consumed) = *sequel
        {
            Box::pin(consumed.delivered(self.api.core.broker())).await;
        }
        socket.end_request();
        Ok(next)
    }

    /// Takes room for bytes that wait for their client.
    fn keep_unread(&self, bytes: usize, connection: &Connection, account: Option<TenantId>) -> Upload<'_> {
        let standing = self.standing(account, connection.client(), connection.meter().trust());
        self.answers
            .keep_unread(bytes.max(UNREAD_BYTES_MIN) as u64, connection, standing)
    }

    /// Reads the body of a request, within the limits of one and of all requests. `after` is what came with the head.
    async fn read_body<'b>(
        &self,
        socket: &mut Socket<impl Stream>,
        head: &Head<'_>,
        trust: Trust,
        after: &'b [u8],
    ) -> Result<(Cow<'b, [u8]>, Held<'_>), BodyError> {
        let has_known_key = || self.api.core.knows_key_of(&head.request());
        let client = socket.connection().client();
        let standing = move || {
            self.standing(self.api.core.claimed_account(&head.request()), client, trust)
                .with(trust)
        };
        if let Some(body) = whole(head.framing, after) {
            socket.keep(&after[body.len()..]);
            let held = self.bodies.hold(body.len() as u64, standing);
            return Ok((
                Cow::Borrowed(body),
                held.and_then(|held| held.within_share(standing))
                    .ok_or(OVERLOADED)?,
            ));
        }
        if matches!(head.framing, Framing::Length(bytes) if bytes > BODY_BYTES_MAX) {
            return Err(BodyError::Refused(Refusal::BodyTooLarge));
        }
        let is_stranger = self.asks_for_keys() && !has_known_key();
        if is_stranger && matches!(head.framing, Framing::Length(bytes) if bytes > STRANGER_BYTES_MAX) {
            return Err(BodyError::Stranger);
        }
        if head.expects_continue && after.is_empty() {
            let word = Encoded {
                start: CONTINUE.to_vec(),
                rest: &[],
            };
            socket.write(&word).await.map_err(BodyError::Socket)?;
            // A client that was slow to take the word has all the time for its body.
            socket.connection().begin_request();
        }
        // Boxed, as connections that wait need no memory for it.
        Box::pin(async move {
            let mut arriving = Arriving {
                socket,
                is_stranger,
                upload: self.bodies.begin(),
                standing,
            };
            let body = match head.framing {
                Framing::Length(bytes) => arriving.read_length(after, bytes).await?,
                Framing::Chunked => arriving.read_chunked(after).await?,
            };
            let held = arriving.upload.complete(body.len(), standing);
            Ok((
                Cow::Owned(body),
                held.and_then(|held| held.within_share(standing))
                    .ok_or(OVERLOADED)?,
            ))
        })
        .await
    }

    /// Answers what is of the server and not of the API.
    async fn own_answer(&self, request: &Request<'_>, proxied: Option<&Proxied>) -> Option<OwnPage> {
        if self.extra_pages.may_answer(request)
            && !self.is_other_page(request)
            && let Some(page) = Box::pin(self.extra_pages.answer(request, &self.health)).await
        {
            return Some(page);
        }
        if request.path == drain::PATH {
            let authorization = request.headers.text("authorization");
            return Some(self.health.drain(request.method, authorization).await.into());
        }
        let origin = proxied.map(|proxied| &proxied.origin);
        let (status, body) = match (request.method, request.path) {
            ("OPTIONS", "*") => (StatusCode::NO_CONTENT, String::new()),
            ("GET", "/") => return directions(request, &self.health.endpoints),
            ("GET" | "HEAD" | "OPTIONS", path) => self.health.answer(path, request.host(), origin)?,
            (_, _) => return None,
        };
        let mut page = OwnPage::json((status, body));
        if request.method == "OPTIONS" && request.path != "*" {
            page.headers.push(("allow", health::METHODS.to_owned()));
        }
        Some(page)
    }

    async fn write_own(
        &self,
        socket: &mut Socket<impl Stream>,
        asked: Asked,
        request: &Request<'_>,
        mut own: OwnPage,
        next: Next,
    ) -> io::Result<Next> {
        let is_paced = !self.health.gate.is_dev && !socket.connection().has_known_key();
        let forwarded_for = socket.connection().forwarded_for();
        // After the answer, the pause would delay the proxy's next client instead.
        if is_paced && forwarded_for.is_some() {
            Box::pin(self.refused.wait_for_page(forwarded_for)).await;
        }
        let next = or_close(socket, next);
        if let Some(localstack) = self.extra_pages.localstack() {
            own.headers.extend(localstack.cors_headers(request));
        }
        let more = Vec::from_iter(own.headers.iter().map(|(name, value)| (*name, value.as_str())));
        let headers = [("content-type", own.content_type)].into_iter().chain(more);
        let encoded = encode(asked, own.status, headers, own.body.as_bytes(), next);
        let keep = |connection: &Connection| self.keep_unread(own.body.len(), connection, None);
        socket.write_holding(&encoded, keep).await?;
        socket.end_request();
        let connection = socket.connection();
        if let Some(client) = connection.client() {
            self.addresses.answered(client, Instant::now());
        }
        if next == Next::KeepAlive && is_paced && forwarded_for.is_none() {
            // Whoever looks now and then does not notice.
            Box::pin(self.refused.wait_for_page(connection.client())).await;
        }
        Ok(next)
    }
}

/// Returns the body if all of it came with the head.
fn whole(framing: Framing, after: &[u8]) -> Option<&[u8]> {
    match framing {
        Framing::Length(bytes) => after.get(..usize::try_from(bytes).ok()?),
        Framing::Chunked => None,
    }
}

/// A server that stops closes after each answer.
fn or_close(socket: &Socket<impl Stream>, next: Next) -> Next {
    match socket.connection().order() {
        Order::Serve => next,
        Order::Finish | Order::Close => Next::Close,
    }
}

/// Answers bytes that are no head.
async fn refuse_head(socket: &mut Socket<impl Stream>, bytes: &[u8], error: HeadError) -> io::Result<Next> {
    if tls::is_begun_by(bytes) {
        debug!("a client spoke TLS to a port that speaks plain HTTP");
    }
    refuse(socket, error.status()).await
}

/// Answers what is no request.
async fn refuse(socket: &mut Socket<impl Stream>, status: StatusCode) -> io::Result<Next> {
    socket.write(&bare(status)).await?;
    Ok(Next::Close)
}

/// A body that does not come with its head.
struct Arriving<'s, 'r, S, K> {
    socket: &'s mut Socket<S>,
    /// Whether a server that asks for keys does not know the one that the head names.
    is_stranger: bool,
    upload: Upload<'r>,
    /// Who sends it.
    standing: K,
}

impl<S: Stream, K: Fn() -> Standing> Arriving<'_, '_, S, K> {
    /// Reads a body of so many bytes, whose beginning is there.
    async fn read_length(&mut self, begun: &[u8], bytes: u64) -> Result<Vec<u8>, BodyError> {
        let bytes = usize::try_from(bytes).map_err(|_| BodyError::Refused(Refusal::BodyTooLarge))?;
        let mut body = begun.to_vec();
        while body.len() < bytes {
            self.grow(body.len())?;
            let missing = bytes - body.len();
            self.read_more(&mut body, missing).await?;
        }
        self.grow(body.len())?;
        Ok(body)
    }

    /// Reads a body in chunks, whose beginning is there.
    async fn read_chunked(&mut self, begun: &[u8]) -> Result<Vec<u8>, BodyError> {
        let mut chunked = Chunked::new(BODY_BYTES_MAX);
        let mut used = chunked.decode(begun)?;
        let (mut bytes, mut came) = (Vec::new(), begun.len());
        self.socket.keep(&begun[used..]);
        while !chunked.is_done() {
            self.grow(chunked.body_len())?;
            if came > CHUNKED_READ_BYTES + CHUNKED_FACTOR_MAX * chunked.body_len() {
                return Err(BodyError::Malformed);
            }
            bytes.clear();
            self.read_more(&mut bytes, CHUNKED_READ_BYTES).await?;
            came += bytes.len();
            used = chunked.decode(&bytes)?;
            self.socket.keep(&bytes[used..]);
        }
        self.grow(chunked.body_len())?;
        Ok(chunked.into_body())
    }

    /// Takes room for what has come.
    fn grow(&mut self, bytes: usize) -> Result<(), BodyError> {
        if self.is_stranger && bytes as u64 > STRANGER_BYTES_MAX {
            return Err(BodyError::Stranger);
        }
        let connection = self.socket.connection();
        let may_go_on = self.upload.grow(bytes, connection, &self.standing);
        may_go_on.then_some(()).ok_or(OVERLOADED)
    }

    async fn read_more(&mut self, body: &mut Vec<u8>, bytes_max: usize) -> Result<(), BodyError> {
        let has_ended = || self.upload.has_ended();
        match self.socket.read_body(body, bytes_max, has_ended).await {
            Ok(Came::Bytes(_)) => Ok(()),
            Ok(Came::End | Came::Overdue) => Err(BodyError::Refused(Refusal::BodyIncomplete)),
            Ok(Came::Unwanted) => Err(OVERLOADED),
            Err(error) => Err(BodyError::Socket(error)),
        }
    }
}
