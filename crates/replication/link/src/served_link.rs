//! The accepting end of a connection, which serves requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::task::AbortHandle;

use crate::frame::{
    Assembly, FIRST, Frame, Goodbye, Head, Kind, LAST, PRIORITY, ReceivedFrame, STREAM, Status,
};
use crate::handler::AnyHandler;
use crate::limits::{BODIES_AT_ONCE, DISCOVERY_KINDS_END, FAILURE_BYTES_MAX, Limits};
use crate::outbox::{Body, Outbox};
use crate::stream::{Credit, PIECE_COST_BYTES, PieceSender};
use crate::{HandlerError, LossReason, Peer};

pub(crate) struct ServedLink {
    peer: Peer,
    outbox: Arc<Outbox>,
    limits: Limits,
    handler: Arc<dyn AnyHandler>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    incoming: BTreeMap<u64, PartialRequest>,
    running: BTreeMap<u64, RunningRequest>,
    /// Total size of the running requests, including their stream windows.
    running_bytes: usize,
    is_draining: bool,
}

/// A request whose body is not complete.
struct PartialRequest {
    kind: u16,
    flags: u8,
    window_bytes: u32,
    body: Assembly,
}

/// A request whose handler is running.
struct RunningRequest {
    task: AbortHandle,
    flags: u8,
    bytes: usize,
    credit: Option<Arc<Credit>>,
}

impl ServedLink {
    pub(crate) fn new(peer: Peer, outbox: Arc<Outbox>, limits: Limits, handler: Arc<dyn AnyHandler>) -> Self {
        let state = Mutex::default();
        Self {
            peer,
            outbox,
            limits,
            handler,
            state,
        }
    }

    pub(crate) fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Handles a frame from the peer.
    pub(crate) fn receive(self: &Arc<Self>, mut frame: ReceivedFrame) -> Result<(), LossReason> {
        match frame.kind {
            Kind::Request => self.receive_request(frame),
            Kind::Cancel => {
                self.cancel(frame.call);
                Ok(())
            }
            Kind::Credit => {
                let bytes = frame.take_u32()? as usize;
                let state = self.state.lock();
                let credit = state
                    .running
                    .get(&frame.call)
                    .and_then(|running| running.credit.as_ref());
                if credit.is_none_or(|credit| credit.grant(bytes)) {
                    Ok(())
                } else {
                    Err(LossReason::Malformed("more credit than the window"))
                }
            }
            Kind::Ping => {
                self.outbox.push_pong(frame.call);
                Ok(())
            }
            // The dialler closes the connection after its goodbye, so no action is needed.
            Kind::Goodbye => Goodbye::from_code(frame.take_u8()?).map(drop),
            Kind::Response | Kind::Piece | Kind::Pong => Err(LossReason::Malformed(
                "frame that only the accepting end may send",
            )),
        }
    }

    fn receive_request(self: &Arc<Self>, mut frame: ReceivedFrame) -> Result<(), LossReason> {
        let mut state = self.state.lock();
        let call = frame.call;
        if frame.has(FIRST) {
            let kind = frame.take_u16()?;
            let length = frame.take_u32()?;
            let window_bytes = frame.take_u32()?;
            let flags = frame.flags & (PRIORITY | STREAM);
            let mut body = Assembly::default();
            body.begin(length, self.limits.body_bytes_max)?;

            if state.running.contains_key(&call) || state.incoming.contains_key(&call) {
                return Err(LossReason::Malformed("two requests with the same call id"));
            }
            let of_lane = |incoming: &&PartialRequest| (incoming.flags ^ flags) & PRIORITY == 0;
            if state.incoming.values().filter(of_lane).count() >= BODIES_AT_ONCE {
                return Err(LossReason::Malformed("too many unfinished bodies"));
            }

            state.incoming.insert(
                call,
                PartialRequest {
                    kind,
                    flags,
                    window_bytes,
                    body,
                },
            );
        }

        let is_last = frame.has(LAST);
        let Some(incoming) = state.incoming.get_mut(&call) else {
            return Err(LossReason::Malformed("piece of a body that has not begun"));
        };
        let Some(body) = incoming.body.add(frame.payload, is_last)? else {
            return Ok(());
        };
        match state.incoming.remove(&call) {
            Some(incoming) => self.begin(&mut state, call, &incoming, body),
            None => Ok(()),
        }
    }

    /// Starts the handler for a complete request, or responds with a rejection.
    fn begin(
        self: &Arc<Self>,
        state: &mut State,
        call: u64,
        incoming: &PartialRequest,
        body: Bytes,
    ) -> Result<(), LossReason> {
        // Drop a peer that does not read its responses, which would otherwise pile up.
        if self.outbox.len() > 2 * self.limits.calls_max {
            return Err(LossReason::Malformed("answers are not read"));
        }

        let is_stream = incoming.flags & STREAM != 0;
        let window_bytes = (incoming.window_bytes as usize).min(self.limits.stream_window_bytes);
        // A stream also counts its flow-control window against the byte limit.
        let bytes = body.len() + if is_stream { window_bytes } else { 0 };

        // A backlog of queued responses blocks only new streams, not other requests. Long responses are already limited
        // per account, and one account's backlog must not block other accounts.
        let is_busy = state.running.len() >= self.limits.calls_max
            || state.running_bytes + bytes > self.limits.queued_bytes_max_for(bytes)
            || is_stream && self.outbox.queued_bytes() > self.limits.queued_bytes_max;
        let refusal = if incoming.kind >= DISCOVERY_KINDS_END && !self.peer.is_member {
            Some(Status::NotMember)
        } else if state.is_draining {
            Some(Status::ShuttingDown)
        } else {
            is_busy.then_some(Status::Busy)
        };
        if let Some(status) = refusal {
            self.answer(call, incoming.flags, status, Bytes::new());
            return Ok(());
        }

        state.running_bytes += bytes;
        let flags = incoming.flags;
        let credit = is_stream.then(|| Arc::new(Credit::new(window_bytes)));
        let task = self.run(call, incoming, body, credit.clone());

        state.running.insert(
            call,
            RunningRequest {
                task,
                flags,
                bytes,
                credit,
            },
        );
        Ok(())
    }

    /// Spawns the handler's task. The task removes itself from the state when it finishes, so the caller must hold the
    /// state lock until the task is registered.
    fn run(
        self: &Arc<Self>,
        call: u64,
        incoming: &PartialRequest,
        body: Bytes,
        credit: Option<Arc<Credit>>,
    ) -> AbortHandle {
        let served = self.clone();
        let kind = incoming.kind;
        let flags = incoming.flags;

        let task = async move {
            let mut unanswered = PanicGuard {
                served: &served,
                call,
                is_answered: false,
            };

            let peer = served.peer.clone();
            let result = match credit {
                None => served.handler.call(peer, kind, body).await,
                Some(credit) => {
                    let pieces = served.pieces(call, flags, credit);
                    let done = served.handler.stream(peer, kind, body, pieces).await;
                    done.map(|()| Bytes::new())
                }
            };

            unanswered.is_answered = true;
            served.finish(call, result);
        };
        tokio::spawn(task).abort_handle()
    }

    fn pieces(&self, call: u64, flags: u8, credit: Arc<Credit>) -> PieceSender {
        let window_bytes = credit.window_bytes().saturating_sub(PIECE_COST_BYTES);
        PieceSender {
            call,
            flags,
            outbox: self.outbox.clone(),
            credit,
            piece_bytes_max: window_bytes.min(self.limits.body_bytes_max),
        }
    }

    /// Sends a request's response, unless the request was cancelled.
    fn finish(&self, call: u64, result: Result<Bytes, HandlerError>) {
        let mut state = self.state.lock();
        let Some(running) = state.running.remove(&call) else {
            return;
        };
        state.running_bytes -= running.bytes;
        drop(state);

        let (status, body) = match result {
            Ok(body) if body.len() > self.limits.body_bytes_max => {
                (Status::Failed, Bytes::from_static(b"the answer is too large"))
            }
            Ok(body) => (Status::Done, body),
            Err(HandlerError::UnknownKind) => (Status::UnknownKind, Bytes::new()),
            Err(HandlerError::Busy) => (Status::Busy, Bytes::new()),
            Err(HandlerError::NotMember) => (Status::NotMember, Bytes::new()),
            Err(HandlerError::Failed(text)) => {
                let mut text = Bytes::from(text);
                text.truncate(FAILURE_BYTES_MAX);
                (Status::Failed, text)
            }
        };

        self.answer(call, running.flags, status, body);
        self.finish_if_drained();
    }

    fn answer(&self, call: u64, flags: u8, status: Status, body: Bytes) {
        let length = u32::try_from(body.len()).expect("within the limit of a body");
        let head = Head::default().put(&[status.code()]).put(&length.to_le_bytes());
        let body = Body {
            kind: Kind::Response,
            flags,
            head,
            bytes: body,
            sent: None,
        };
        self.outbox.push(call, body);
    }

    fn cancel(&self, call: u64) {
        let mut state = self.state.lock();
        state.incoming.remove(&call);
        if let Some(running) = state.running.remove(&call) {
            state.running_bytes -= running.bytes;
            running.task.abort();
        }
        drop(state);
        self.outbox.remove(call);
        self.finish_if_drained();
    }

    /// Tells the peer to send no more requests on this connection.
    pub(crate) fn say_goodbye(&self, goodbye: Goodbye) {
        self.outbox
            .push_control(Frame::control(Kind::Goodbye, 0, &[goodbye.code()]));
    }

    /// Rejects new requests, and closes the connection once the running requests finish.
    pub(crate) fn drain(&self) {
        self.state.lock().is_draining = true;
        self.say_goodbye(Goodbye::ShuttingDown);
        self.finish_if_drained();
    }

    fn finish_if_drained(&self) {
        let state = self.state.lock();
        if state.is_draining && state.running.is_empty() {
            self.outbox.finish();
        }
    }

    /// Aborts all requests because the connection is lost.
    pub(crate) fn end(&self) {
        self.outbox.close();
        let mut state = self.state.lock();
        state.incoming.clear();
        for running in std::mem::take(&mut state.running).into_values() {
            running.task.abort();
        }
        state.running_bytes = 0;
    }
}

/// A guard that sends a failure response if the handler's task ends without responding, as after a panic.
struct PanicGuard<'a> {
    served: &'a ServedLink,
    call: u64,
    is_answered: bool,
}

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if !self.is_answered {
            let failure = HandlerError::Failed("the handler did not finish".to_owned());
            self.served.finish(self.call, Err(failure));
        }
    }
}
