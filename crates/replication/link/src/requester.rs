//! The dialling end of a connection, which sends requests and waits for responses.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::condition::Condition;
use crate::frame::{
    Assembly, FIRST, Frame, Goodbye, Head, Kind, LAST, PRIORITY, ReceivedFrame, STREAM, Status, UNASKED,
};
use crate::limits::{DISCOVERY_KINDS_END, Limits};
use crate::outbox::{Body, Outbox};
use crate::round_trip::RoundTrip;
use crate::stream::{PIECE_COST_BYTES, Pieces};
use crate::{Arrival, Cause, LinkError, LossReason, Peer, Request};

/// The lifecycle state of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Phase {
    Open,
    /// New requests are rejected, and in-flight requests still get their responses.
    Retired(Goodbye),
    Ended(LossReason),
}

/// The reason that a request could not be started.
#[derive(Debug)]
pub(crate) enum BeginError {
    /// This connection accepts no more requests. The caller can retry on another connection.
    Retired,
    Refused(Cause),
}

#[derive(Debug)]
pub(crate) struct Requester {
    peer: Peer,
    outbox: Arc<Outbox>,
    limits: Limits,
    round_trip: Arc<RoundTrip>,
    state: Mutex<State>,
    phase: Condition<Phase>,
}

#[derive(Debug)]
struct State {
    pending: BTreeMap<u64, PendingRequest>,
    next_call: u64,
    used_at: Instant,
}

#[derive(Debug)]
struct PendingRequest {
    /// The status of the response. `body` holds the part of the response received so far.
    status: Status,
    body: Assembly,
    sent: Arc<AtomicBool>,
    answer: Answer,
}

enum Answer {
    Once(oneshot::Sender<Result<Bytes, LinkError>>, Option<Arrival>),
    Stream {
        pieces: mpsc::UnboundedSender<Result<Bytes, LinkError>>,
        piece: Assembly,
        /// Remaining credit: the number of bytes that the peer may still send.
        granted: Arc<AtomicU64>,
    },
}

impl fmt::Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answer").finish_non_exhaustive()
    }
}

/// A handle to an in-flight request. Dropping the handle cancels the request.
#[derive(Debug)]
pub(crate) struct RequestHandle {
    requester: Arc<Requester>,
    call: u64,
    sent: Arc<AtomicBool>,
}

impl Requester {
    pub(crate) fn new(peer: Peer, outbox: Arc<Outbox>, limits: Limits, round_trip: Arc<RoundTrip>) -> Self {
        let state = State {
            pending: BTreeMap::new(),
            next_call: 1,
            used_at: Instant::now(),
        };
        Self {
            peer,
            outbox,
            limits,
            round_trip,
            state: Mutex::new(state),
            phase: Condition::new(Phase::Open),
        }
    }

    pub(crate) fn peer(&self) -> &Peer {
        &self.peer
    }

    pub(crate) fn round_trip(&self) -> Duration {
        self.round_trip.current()
    }

    /// Waits until the connection stops accepting requests.
    pub(crate) async fn wait_until_not_open(&self) -> Phase {
        self.phase
            .wait(|phase| (*phase != Phase::Open).then(|| phase.clone()))
            .await
    }

    pub(crate) fn is_open(&self) -> bool {
        self.phase.inspect(|phase| *phase == Phase::Open)
    }

    /// Returns the time at which the connection became idle, or `None` while requests are in flight.
    pub(crate) fn unused_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        state.pending.is_empty().then_some(state.used_at)
    }

    /// Starts a request that has a single response.
    pub(crate) fn call(
        self: &Arc<Self>,
        request: &Request,
    ) -> Result<(RequestHandle, oneshot::Receiver<Result<Bytes, LinkError>>), BeginError> {
        let (sender, answer) = oneshot::channel();
        Ok((
            self.begin(request, Answer::Once(sender, request.arrival.clone()), 0)?,
            answer,
        ))
    }

    /// Starts a request whose response is a stream.
    pub(crate) fn stream(self: &Arc<Self>, request: &Request) -> Result<Pieces, BeginError> {
        let (sender, pieces) = mpsc::unbounded_channel();
        let window_bytes = self.limits.stream_window_bytes;
        let granted = Arc::new(AtomicU64::new(window_bytes as u64));
        let answer = Answer::Stream {
            pieces: sender,
            piece: Assembly::default(),
            granted: granted.clone(),
        };

        let ask = self.begin(request, answer, STREAM)?;
        let owed_bytes = 0;
        Ok(Pieces {
            ask,
            pieces,
            granted,
            owed_bytes,
            window_bytes,
        })
    }

    fn begin(
        self: &Arc<Self>,
        request: &Request,
        answer: Answer,
        flags: u8,
    ) -> Result<RequestHandle, BeginError> {
        let length = match u32::try_from(request.body.len()) {
            Ok(length) if request.body.len() <= self.limits.body_bytes_max => length,
            Ok(_) | Err(_) => return Err(BeginError::Refused(Cause::TooLarge)),
        };
        if request.kind >= DISCOVERY_KINDS_END && !self.peer.is_member {
            return Err(BeginError::Refused(Cause::NotMember));
        }

        let mut state = self.state.lock();
        if !self.is_open() {
            return Err(BeginError::Retired);
        }

        let queued_bytes = self.outbox.queued_bytes() + request.body.len();
        let queued_bytes_max = self.limits.queued_bytes_max_for(request.body.len());
        if state.pending.len() >= self.limits.calls_max || queued_bytes > queued_bytes_max {
            return Err(BeginError::Refused(Cause::Busy));
        }

        let call = state.next_call;
        state.next_call += 1;
        let sent = Arc::new(AtomicBool::new(false));
        let pending = PendingRequest {
            status: Status::Done,
            body: Assembly::default(),
            sent: sent.clone(),
            answer,
        };
        state.pending.insert(call, pending);

        let window = u32::try_from(self.limits.stream_window_bytes).unwrap_or(u32::MAX);
        let head = Head::default()
            .put(&request.kind.to_le_bytes())
            .put(&length.to_le_bytes())
            .put(&window.to_le_bytes());
        let priority = if request.has_priority { PRIORITY } else { 0 };
        let body = Body {
            kind: Kind::Request,
            flags: flags | priority,
            head,
            bytes: request.body.clone(),
            sent: Some(sent.clone()),
        };

        self.outbox.push(call, body);
        let requester = self.clone();
        Ok(RequestHandle {
            requester,
            call,
            sent,
        })
    }

    /// Handles a frame from the peer.
    pub(crate) fn receive(&self, mut frame: ReceivedFrame) -> Result<(), LossReason> {
        match frame.kind {
            Kind::Response => self.receive_response(frame),
            Kind::Piece => self.receive_piece(frame),
            Kind::Pong if frame.call == UNASKED => Ok(()),
            Kind::Pong => {
                self.round_trip.pong(frame.call);
                Ok(())
            }
            Kind::Goodbye => {
                self.retire(Goodbye::from_code(frame.take_u8()?)?);
                Ok(())
            }
            Kind::Request | Kind::Cancel | Kind::Credit | Kind::Ping => {
                Err(LossReason::Malformed("frame that only the dialling end may send"))
            }
        }
    }

    fn receive_response(&self, mut frame: ReceivedFrame) -> Result<(), LossReason> {
        let mut state = self.state.lock();
        let call = frame.call;
        // A response may still arrive for a cancelled request.
        let Some(pending) = state.pending.get_mut(&call) else {
            return Ok(());
        };

        if frame.has(FIRST) {
            pending.status = Status::from_code(frame.take_u8()?)?;
            pending
                .body
                .begin(frame.take_u32()?, self.limits.body_bytes_max)?;
        }
        let is_last = frame.has(LAST);

        // Release the lock first: adding a piece can copy megabytes, and every caller needs the lock.
        let mut assembly = std::mem::take(&mut pending.body);
        drop(state);
        let whole = assembly.add(frame.payload, is_last)?;

        let mut state = self.state.lock();
        let Some(body) = whole else {
            if let Some(pending) = state.pending.get_mut(&call) {
                pending.body = assembly;
            }
            return Ok(());
        };

        let Some(pending) = state.pending.remove(&call) else {
            return Ok(());
        };
        state.used_at = Instant::now();
        drop(state);

        match (pending.answer, outcome(pending.status, body)) {
            // Send errors are ignored: a caller that is gone has already cancelled the request.
            (Answer::Once(answer, Some(arrival)), Ok(body)) => drop(answer.send(Ok(arrival(body)))),
            (Answer::Once(answer, _), result) => drop(answer.send(result)),
            (Answer::Stream { .. }, Ok(_)) => {}
            (Answer::Stream { pieces, .. }, Err(error)) => drop(pieces.send(Err(error))),
        }

        self.finish_if_done();
        Ok(())
    }

    fn receive_piece(&self, mut frame: ReceivedFrame) -> Result<(), LossReason> {
        let mut state = self.state.lock();
        let Some(pending) = state.pending.get_mut(&frame.call) else {
            return Ok(());
        };
        let Answer::Stream {
            pieces,
            piece,
            granted,
        } = &mut pending.answer
        else {
            return Err(LossReason::Malformed("piece for a request without a stream"));
        };

        if frame.has(FIRST) {
            let length = frame.take_u32()?;
            let cost = u64::from(length) + PIECE_COST_BYTES as u64;
            let left = granted.load(Ordering::Acquire).checked_sub(cost);
            if left.is_none() {
                return Err(LossReason::Malformed("piece beyond the credit"));
            }
            granted.fetch_sub(cost, Ordering::AcqRel);
            piece.begin(length, self.limits.stream_window_bytes)?;
        }

        if let Some(whole) = piece.add(frame.payload, frame.flags & LAST != 0)? {
            // Send errors are ignored: dropping the receiver cancels the stream.
            drop(pieces.send(Ok(whole)));
        }
        Ok(())
    }

    /// Stops accepting requests. The connection closes once the in-flight requests are answered.
    pub(crate) fn retire(&self, goodbye: Goodbye) {
        self.phase.change(|phase| {
            if *phase == Phase::Open {
                *phase = Phase::Retired(goodbye);
            }
        });
        self.finish_if_done();
    }

    fn finish_if_done(&self) {
        let is_done = self.state.lock().pending.is_empty();
        if is_done && self.phase.inspect(|phase| matches!(phase, Phase::Retired(_))) {
            self.outbox
                .push_control(Frame::control(Kind::Goodbye, 0, &[Goodbye::Done.code()]));
            self.outbox.finish();
        }
    }

    /// Fails all in-flight requests because the connection is lost.
    pub(crate) fn end(&self, lost: &LossReason) {
        self.phase.change(|phase| *phase = Phase::Ended(lost.clone()));
        self.outbox.close();
        let pending = std::mem::take(&mut self.state.lock().pending);
        for pending in pending.into_values() {
            let error = undelivered(&pending.sent, Cause::Lost(lost.clone()));
            match pending.answer {
                Answer::Once(answer, _) => drop(answer.send(Err(error))),
                Answer::Stream { pieces, .. } => drop(pieces.send(Err(error))),
            }
        }
    }

    fn cancel(&self, call: u64) {
        let mut state = self.state.lock();
        if state.pending.remove(&call).is_none() {
            return;
        }
        state.used_at = Instant::now();
        drop(state);
        self.outbox.remove(call);
        self.outbox.push_control(Frame::control(Kind::Cancel, call, &[]));
        self.finish_if_done();
    }
}

fn outcome(status: Status, mut body: Bytes) -> Result<Bytes, LinkError> {
    let not_sent = |cause| Err(LinkError::NotSent(cause));
    match status {
        Status::Done => Ok(body),
        Status::UnknownKind => not_sent(Cause::UnknownKind),
        Status::Busy => not_sent(Cause::Busy),
        Status::NotMember => not_sent(Cause::NotMember),
        Status::ShuttingDown => not_sent(Cause::ShuttingDown),
        Status::Failed => {
            body.truncate(super::limits::FAILURE_BYTES_MAX);
            let text = String::from_utf8_lossy(body.chunk()).into_owned();
            Err(LinkError::Unknown(Cause::Failed(text)))
        }
    }
}

fn undelivered(sent: &AtomicBool, cause: Cause) -> LinkError {
    if sent.load(Ordering::Acquire) {
        LinkError::Unknown(cause)
    } else {
        LinkError::NotSent(cause)
    }
}

impl RequestHandle {
    pub(crate) fn call(&self) -> u64 {
        self.call
    }

    pub(crate) fn send(&self, frame: Frame) {
        self.requester.outbox.push_control(frame);
    }

    /// Cancels the request, and returns an error that indicates whether the request may have been delivered.
    pub(crate) fn give_up(self, cause: Cause) -> LinkError {
        self.requester.cancel(self.call);
        undelivered(&self.sent, cause)
    }
}

impl Drop for RequestHandle {
    fn drop(&mut self) {
        self.requester.cancel(self.call);
    }
}
