//! Relays a request to a holder (an instance that holds the request's partition; see `holder.rs`), and reports to the
//! holder whether the response was delivered.
//!
//! A request that no instance has accepted is retried for a while, locally too, because the account may have moved
//! here. A request that may have been accepted is not retried, except for a long poll, which continues elsewhere with
//! its remaining wait time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use admission::{Meters, Pool, Resource};
use api_core::{
    Answer, AnswerHold, ApiError, FollowUpWork, LongPoll, RelayContext, RelayReply, RelaySignal, RelayVerb,
    RelayedCall, RemoteFuture, RemoteHolder, Request,
};
use api_router::{Api, failure};
use axum::body::Bytes;
use broker::{ForwardError, Retry, Status};
use instances::{Instance, PartitionHolder, Service};
use telemetry::Metrics;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::sleep_until;
use tracing::{debug, error};
use types::{PartitionId, TenantId};

/// Time for which a request is retried while no instance accepts the request.
const TRY_FOR: Duration = Duration::from_secs(2);
/// Initial delay between two attempts. The delay doubles up to [`PAUSE_MAX`].
const PAUSE: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// Timeout for the reply to a relayed call: the longest wait time of a call, plus the serving instance's own timeout
/// for reaching the partition's owner.
const REPLY_WITHIN: Duration = Duration::from_secs(35);
/// Timeout for the reply to a control message, such as a delivery report, which the holder answers without waiting.
const SIGNAL_WITHIN: Duration = Duration::from_secs(5);
/// Interval at which the relaying instance checks with the holder whether a pending call is a long poll.
const LONG_POLL_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Retry policy for reporting to the holder whether a response was delivered.
const REPORT_RETRY: Retry = Retry {
    within: Duration::from_secs(10),
    pauses: (Duration::from_millis(100), Duration::from_secs(2)),
};
/// Maximum bytes that one account may have in flight on the links between instances, in each direction.
const WINDOW_BYTES: u64 = 8 << 20;
/// Body size up to which the account's limit on bytes in flight does not apply. Long polls never have a larger body.
pub(super) const SHORT_BYTES: usize = 16 * 1024;

/// Client that relays requests to other instances.
#[derive(Debug)]
pub(super) struct Relay {
    instance: Instance,
    api: Api,
    metrics: Arc<Metrics>,
    next_ticket: AtomicU64,
    windows: Windows,
}

/// Per-account limits on bytes in flight between instances. Requests without a known account share one limit.
pub(super) type Windows = Pool<Option<TenantId>>;

/// The reason that a relay attempt produced no response.
enum TryFailure {
    /// No instance accepted the request, so a retry is safe.
    NotTaken,
    /// A long poll was interrupted before anything reached the client.
    Interrupted,
    Failed(ApiError),
}

/// The handle of one relayed call, used to send follow-up requests to the instance that serves the call.
#[derive(Debug, Clone)]
struct Ticket {
    instance: Instance,
    holder: PartitionHolder,
    number: u64,
}

/// A relayed call for which the holder (the serving instance) may still keep state. Dropping an open call reports the
/// response as undelivered.
#[derive(Debug)]
struct OpenCall {
    ticket: Ticket,
    is_closed: bool,
}

pub(super) fn windows() -> Windows {
    Pool::new(
        Resource::LinkWindows,
        Resource::LinkWindows.rule(WINDOW_BYTES),
        &Meters::default(),
    )
}

impl Relay {
    pub(super) fn new(instance: Instance, api: Api, metrics: Arc<Metrics>) -> Self {
        // Start ticket numbers at a random value, because another instance may still have calls with ticket numbers
        // from an earlier process.
        let random = u128::from_le_bytes(*api.core.broker().new_message_id().as_bytes());
        Self {
            next_ticket: AtomicU64::new(random as u64),
            windows: windows(),
            instance,
            api,
            metrics,
        }
    }

    /// Relays a request, and returns the response. `own` is the local response, which reported that this instance does
    /// not hold the partition.
    pub(super) async fn call(
        &self,
        request: &Request<'_>,
        body: &[u8],
        mut own: Answer,
        started: Instant,
    ) -> Answer {
        self.metrics.relayed_requests.increment();

        let mut until = Instant::now() + TRY_FOR;
        let mut pause = PAUSE;
        let waited_before = request.relayed.map_or(Duration::ZERO, |relayed| relayed.waited);
        let waited = || match self.api.core.broker().status() {
            Status::Recovering | Status::Serving => waited_before + started.elapsed(),
            // During a shutdown, report a long poll's wait time as used up, so that the poll returns at once.
            Status::Stopping | Status::Stopped => Duration::MAX,
        };

        while let Some((partition, caller)) = own.not_held() {
            let mut relayed = RelayContext {
                caller: caller.cloned(),
                waited: waited(),
            };
            let error = match self.attempt(partition, request, body, &relayed).await {
                Ok(mut answer) => {
                    answer.tenant = answer.tenant.or(own.tenant);
                    answer.request_bytes = body.len();
                    return answer;
                }
                Err(TryFailure::Interrupted) => {
                    until = Instant::now() + TRY_FOR;
                    None
                }
                Err(TryFailure::NotTaken) => {
                    (Instant::now() >= until).then_some(ApiError::Unavailable(partition))
                }
                Err(TryFailure::Failed(error)) => Some(error),
            };

            if let Some(error) = error {
                let mut answer = failure(request, body, self.api.core.explain(error, own.tenant));
                answer.action = own.action;
                answer.tenant = own.tenant;
                answer.request_bytes = body.len();
                return answer;
            }

            sleep_until((Instant::now() + pause).into()).await;
            pause = PAUSE_MAX.min(2 * pause);
            relayed.waited = waited();
            let again = Request {
                relayed: Some(&relayed),
                ..*request
            };
            own = Box::pin(self.api.call(&again, body)).await;
        }
        own
    }

    /// Relays the request once, to one holder of the partition.
    async fn attempt(
        &self,
        partition: PartitionId,
        request: &Request<'_>,
        body: &[u8],
        relayed: &RelayContext,
    ) -> Result<Answer, TryFailure> {
        let core = &self.api.core;
        let account = relayed.caller.as_ref().map(|caller| caller.tenant);
        let counted = account.map(|account| core.count_request(account));
        let _in_progress = counted.transpose().map_err(TryFailure::Failed)?;

        let _window = if body.len() > SHORT_BYTES {
            Some(self.windows.acquire(account, body.len() as u64).await)
        } else {
            None
        };

        let ticket = Ticket {
            holder: self.instance.holder_of(partition).ok_or(TryFailure::NotTaken)?,
            instance: self.instance.clone(),
            number: self.next_ticket.fetch_add(1, Ordering::Relaxed),
        };

        let sent = Request {
            is_https: Some(core.options().is_over_tls(request.is_https)),
            relayed: Some(relayed),
            ..*request
        };
        let may_relay = request.relayed.is_none() && core.broker().is_cut_off();
        let bytes = RelayedCall::encode(ticket.number, &sent, body, may_relay);
        let mut call = OpenCall {
            ticket,
            is_closed: false,
        };

        let is_long_poll = AtomicBool::new(false);
        let ended_by_stop = async {
            call.ticket.wait_until_long_poll().await;
            is_long_poll.store(true, Ordering::Relaxed);
            if let Some(poll) = request.poll {
                poll.get_or_init(|| LongPoll::Requested);
            }
            core.broker().polls_ended().await;
        };
        let reply = tokio::select! {
            biased;
            reply = call.ticket.send(bytes, REPLY_WITHIN) => reply,
            () = ended_by_stop => Err(ForwardError::Unknown),
        };

        let missed = match reply {
            Ok(RelayReply::Answer {
                answer,
                kept,
                body_bytes,
            }) => return call.complete(*answer, kept, body_bytes).await,
            Ok(RelayReply::Signal(RelaySignal::NotTaken))
            | Err(ForwardError::NotSent | ForwardError::NoLeader) => {
                call.is_closed = true;
                TryFailure::NotTaken
            }
            Ok(RelayReply::Part(_) | RelayReply::Signal(_)) | Err(ForwardError::Unknown) => {
                TryFailure::Failed(ApiError::OutcomeUnknown)
            }
        };

        if is_long_poll.load(Ordering::Relaxed) {
            Err(TryFailure::Interrupted)
        } else {
            Err(missed)
        }
    }
}

impl Ticket {
    async fn send(&self, request: Bytes, within: Duration) -> Result<RelayReply, ForwardError> {
        let reply = self
            .instance
            .relay(&self.holder, Service::Data, request, within)
            .await?;
        RelayReply::decode(&reply).ok_or_else(|| {
            error!(holder = %self.holder.name, "the reply to a relayed request cannot be read");
            ForwardError::Unknown
        })
    }

    /// Completes once the holder reports that the call is a long poll. Only the holder processes the call far enough to
    /// know.
    async fn wait_until_long_poll(&self) {
        loop {
            sleep_until((Instant::now() + LONG_POLL_CHECK_INTERVAL).into()).await;
            let reply = self
                .send(RelayVerb::IsWaiting.encode(self.number), SIGNAL_WITHIN)
                .await;
            if matches!(reply, Ok(RelayReply::Signal(RelaySignal::Waiting))) {
                return;
            }
        }
    }

    /// Returns the next part of the body, or the next events; `None` if there are none, or the holder is gone.
    async fn more(&self) -> Option<Bytes> {
        match self
            .send(RelayVerb::More.encode(self.number), REPLY_WITHIN)
            .await
            .ok()?
        {
            RelayReply::Part(part) => Some(part).filter(|part| !part.is_empty()),
            RelayReply::Answer { .. } | RelayReply::Signal(_) => None,
        }
    }

    async fn report_outcome(self, verb: RelayVerb) {
        let ticket = &self;
        let attempt = || async move {
            ticket
                .send(verb.encode(ticket.number), SIGNAL_WITHIN)
                .await
                .is_ok()
        };
        if !REPORT_RETRY.run(attempt).await {
            debug!(
                ?verb,
                "cannot report a delivery outcome to the holder, so the messages stay leased until their leases expire"
            );
        }
    }
}

impl OpenCall {
    /// Fetches the rest of the response body. If the holder keeps messages or events, attaches this call to the
    /// response.
    async fn complete(
        mut self,
        mut answer: Answer,
        kept: AnswerHold,
        body_bytes: usize,
    ) -> Result<Answer, TryFailure> {
        if answer.body.len() < body_bytes {
            let mut body = Vec::from(std::mem::take(&mut answer.body));
            while body.len() < body_bytes {
                let part = self.ticket.more().await;
                body.extend_from_slice(&part.ok_or(TryFailure::Failed(ApiError::OutcomeUnknown))?);
            }
            answer.body = body.into();
        }

        if kept == AnswerHold::Nothing {
            self.is_closed = true;
        } else {
            answer.after_response = Some(Box::new(FollowUpWork::Relayed(kept, Box::new(self))));
        }
        Ok(answer)
    }

    /// Reports the delivery outcome to the holder, at most once, in a task that outlives the connection.
    fn close(&mut self, verb: RelayVerb) -> Option<JoinHandle<()>> {
        if std::mem::replace(&mut self.is_closed, true) {
            return None;
        }
        Some(
            Handle::try_current()
                .ok()?
                .spawn(self.ticket.clone().report_outcome(verb)),
        )
    }
}

impl RemoteHolder for OpenCall {
    fn delivered(mut self: Box<Self>) -> RemoteFuture<'static, ()> {
        let reporting = self.close(RelayVerb::Delivered);
        Box::pin(async move {
            if let Some(reporting) = reporting {
                // The task fails only when the runtime shuts down.
                let _ = reporting.await;
            }
        })
    }

    fn abandon(mut self: Box<Self>) {
        self.is_closed = true;
    }

    fn next_events(&self) -> RemoteFuture<'_, Option<Bytes>> {
        Box::pin(self.ticket.more())
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.close(RelayVerb::Undelivered);
    }
}
