//! The queue of data waiting to be written on one connection.
//!
//! Control frames are written first, then priority bodies, then other bodies. Bodies of the same priority are
//! interleaved piece by piece. The pieces of a stream keep their order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::frame::{FIRST, Frame, Head, Kind, LAST, PRIORITY, UNASKED};
use crate::limits::{BATCH_BYTES, BODIES_AT_ONCE, PIECE_BYTES_MAX};

/// Approximate size in bytes of a frame's header and tag, which is charged in addition to the body bytes.
const FRAME_BYTES: usize = 64;

/// A body that is queued for sending.
#[derive(Debug)]
pub(crate) struct Body {
    pub(crate) kind: Kind,
    pub(crate) flags: u8,
    pub(crate) head: Head,
    pub(crate) bytes: Bytes,
    /// A flag that is set when the body's last piece is handed to the writer.
    pub(crate) sent: Option<Arc<AtomicBool>>,
}

/// The queue between a connection's senders and its writer.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    state: Mutex<State>,
    ready: Notify,
}

#[derive(Debug, Default)]
struct State {
    control: VecDeque<Frame>,
    priority: Lane,
    normal: Lane,
    queued_bytes: usize,
    is_finishing: bool,
    is_closed: bool,
}

#[derive(Debug, Default)]
struct Lane {
    /// Requests and responses that fit in one frame. The peer never has to buffer a partial body for these, so
    /// `BODIES_AT_ONCE` does not apply.
    short: VecDeque<OutgoingCall>,
    /// Bytes of short bodies that may be sent before the next piece of a long body. This gives short and long bodies
    /// equal bandwidth. Otherwise each of thousands of short bodies would wait behind a full piece.
    short_credit: usize,
    active: VecDeque<OutgoingCall>,
    waiting: VecDeque<OutgoingCall>,
}

/// The queued bodies of one call. The first body may be partly sent.
#[derive(Debug)]
struct OutgoingCall {
    call: u64,
    has_begun: bool,
    bodies: VecDeque<Body>,
}

/// The result of [`Outbox::fill`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FillOutcome {
    Frames,
    Nothing,
    /// There is nothing to write, and the connection should close.
    Ended,
}

impl Outbox {
    /// Queues a control frame ahead of all bodies.
    pub(crate) fn push_control(&self, frame: Frame) {
        let mut state = self.state.lock();
        if !state.is_closed {
            state.control.push_back(frame);
            self.ready.notify_one();
        }
    }

    /// Queues a pong. If a pong is already queued, it is updated to answer the latest ping.
    pub(crate) fn push_pong(&self, number: u64) {
        let mut state = self.state.lock();
        if let Some(waiting) = state.control.iter_mut().find(|frame| frame.kind == Kind::Pong) {
            if number != UNASKED {
                waiting.call = number;
            }
        } else if !state.is_closed {
            state.control.push_back(Frame::control(Kind::Pong, number, &[]));
            self.ready.notify_one();
        }
    }

    /// Queues a body behind the other bodies of its priority.
    pub(crate) fn push(&self, call: u64, body: Body) {
        let mut state = self.state.lock();
        if state.is_closed {
            return;
        }
        state.queued_bytes += body.bytes.len();
        state.lane(body.flags & PRIORITY != 0).push(call, body);
        self.ready.notify_one();
    }

    /// Removes the unwritten data of a call.
    pub(crate) fn remove(&self, call: u64) {
        let mut state = self.state.lock();
        let freed = state.priority.remove(call) + state.normal.remove(call);
        state.queued_bytes -= freed;
    }

    /// Returns the total size of the queued bodies.
    pub(crate) fn queued_bytes(&self) -> usize {
        self.state.lock().queued_bytes
    }

    /// Returns the number of queued calls and control frames.
    pub(crate) fn len(&self) -> usize {
        let state = self.state.lock();
        state.control.len() + state.priority.len() + state.normal.len()
    }

    /// Ends the connection once everything is written.
    pub(crate) fn finish(&self) {
        self.state.lock().is_finishing = true;
        self.ready.notify_one();
    }

    /// Ends the connection immediately. Queued data is dropped, and further data is ignored.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        *state = State {
            is_closed: true,
            ..State::default()
        };
        self.ready.notify_one();
    }

    /// Waits until [`fill`](Self::fill) may have frames to return.
    pub(crate) async fn ready(&self) {
        self.ready.notified().await;
    }

    /// Moves the frames for the next write into `frames`.
    pub(crate) fn fill(&self, frames: &mut Vec<Frame>) -> FillOutcome {
        let mut guard = self.state.lock();
        let state = &mut *guard;
        frames.extend(state.control.drain(..));

        for lane in [&mut state.priority, &mut state.normal] {
            let mut bytes = 0;
            while bytes < BATCH_BYTES
                && let Some(frame) = lane.next()
            {
                state.queued_bytes -= frame.piece.len();
                bytes += frame.piece.len();
                frames.push(frame);
            }
        }

        if !frames.is_empty() {
            FillOutcome::Frames
        } else if state.is_closed || state.is_finishing {
            FillOutcome::Ended
        } else {
            FillOutcome::Nothing
        }
    }
}

impl State {
    fn lane(&mut self, has_priority: bool) -> &mut Lane {
        if has_priority {
            &mut self.priority
        } else {
            &mut self.normal
        }
    }
}

impl Lane {
    fn len(&self) -> usize {
        self.short.len() + self.active.len() + self.waiting.len()
    }

    fn push(&mut self, call: u64, body: Body) {
        let mut all = self.active.iter_mut().chain(&mut self.waiting);
        // Search for an earlier body of the same call only for streams. Other calls have a single body, and few streams
        // are active.
        let is_stream = body.kind == Kind::Piece || body.flags & super::frame::STREAM != 0;
        if let Some(same) = is_stream
            .then(|| all.find(|outgoing| outgoing.call == call))
            .flatten()
        {
            same.bodies.push_back(body);
            return;
        }

        let is_short = !is_stream && body.bytes.len() <= PIECE_BYTES_MAX;
        let line = if is_short {
            &mut self.short
        } else {
            &mut self.waiting
        };
        line.push_back(OutgoingCall {
            call,
            has_begun: false,
            bodies: VecDeque::from([body]),
        });
    }

    /// Drops the unsent data of a call, and returns its size in bytes.
    fn remove(&mut self, call: u64) -> usize {
        let mut freed = 0;
        let mut keep = |outgoing: &OutgoingCall| {
            let is_kept = outgoing.call != call;
            if !is_kept {
                freed += outgoing.bodies.iter().map(|body| body.bytes.len()).sum::<usize>();
            }
            is_kept
        };

        self.short.retain(&mut keep);
        self.active.retain(&mut keep);
        self.waiting.retain(&mut keep);
        freed
    }

    /// Returns the next frame, rotating between calls in round-robin order and sharing bandwidth between short and long
    /// bodies.
    fn next(&mut self) -> Option<Frame> {
        // Interleave one body fewer than the peer allows, so that a single-piece body can always be sent.
        while self.active.len() < BODIES_AT_ONCE - 1
            && let Some(outgoing) = self.waiting.pop_front()
        {
            self.active.push_back(outgoing);
        }

        let is_short = !self.short.is_empty() && (self.short_credit > 0 || self.active.is_empty());
        let line = if is_short {
            &mut self.short
        } else {
            &mut self.active
        };

        let mut outgoing = line.pop_front()?;
        let body = outgoing.bodies.front_mut()?;
        let piece = body.bytes.split_to(body.bytes.len().min(PIECE_BYTES_MAX));
        self.short_credit = if is_short {
            self.short_credit.saturating_sub(piece.len() + FRAME_BYTES)
        } else {
            PIECE_BYTES_MAX
        };

        let is_last = body.bytes.is_empty();
        let mut flags = body.flags;
        let mut head = Head::default();
        if !outgoing.has_begun {
            flags |= FIRST;
            head = body.head;
        }
        if is_last {
            flags |= LAST;
        }

        let kind = body.kind;
        let call = outgoing.call;
        outgoing.has_begun = !is_last;
        if is_last && let Some(sent) = outgoing.bodies.pop_front().and_then(|body| body.sent) {
            sent.store(true, Ordering::Release);
        }
        if !outgoing.bodies.is_empty() {
            self.active.push_back(outgoing);
        }

        Some(Frame {
            kind,
            flags,
            call,
            head,
            piece,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(kind: Kind, flags: u8, bytes: usize) -> Body {
        Body {
            kind,
            flags,
            head: Head::default().put(&[9]),
            bytes: Bytes::from(vec![0; bytes]),
            sent: None,
        }
    }

    fn written(outbox: &Outbox) -> Vec<(u64, u8)> {
        let mut frames = Vec::new();
        let mut seen = Vec::new();
        while outbox.fill(&mut frames) == FillOutcome::Frames {
            seen.extend(frames.drain(..).map(|frame| (frame.call, frame.flags)));
        }
        seen
    }

    #[test]
    fn control_then_priority_then_turns() {
        let outbox = Outbox::default();
        outbox.push(1, body(Kind::Request, 0, 3 * PIECE_BYTES_MAX));
        outbox.push(2, body(Kind::Request, 0, 10));
        outbox.push(3, body(Kind::Request, PRIORITY, 10));
        outbox.push_control(Frame::control(Kind::Cancel, 4, &[]));
        let seen = written(&outbox);
        let calls: Vec<u64> = seen.iter().map(|(call, _)| *call).collect();
        assert_eq!(calls, [4, 3, 1, 2, 1, 1]);
        assert_eq!(seen[2].1, FIRST);
        assert_eq!(seen[4].1, 0);
        assert_eq!(seen[5].1, LAST);
        assert_eq!(outbox.queued_bytes(), 0);
    }

    #[test]
    fn a_short_body_waits_for_no_long_one() {
        let outbox = Outbox::default();
        for call in 0..20 {
            outbox.push(call, body(Kind::Response, 0, 9 * PIECE_BYTES_MAX));
        }
        for (call, kind) in [(30, Kind::Response), (31, Kind::Request)] {
            outbox.push(call, body(kind, 0, 10));
        }
        let calls: Vec<u64> = written(&outbox).into_iter().map(|(call, _)| call).collect();
        assert_eq!(calls[..5], [0, 30, 31, 1, 2]);
        assert_eq!(calls.len(), 20 * 9 + 2);
    }

    #[test]
    fn short_and_long_bodies_share_the_bytes() {
        let outbox = Outbox::default();
        outbox.push(0, body(Kind::Response, 0, 100 * PIECE_BYTES_MAX));
        (1..=5_000).for_each(|call| outbox.push(call, body(Kind::Response, 0, 3)));
        let before_the_last = written(&outbox)
            .into_iter()
            .take_while(|(call, _)| *call != 5_000);
        assert_eq!(before_the_last.filter(|(call, _)| *call == 0).count(), 6);
    }

    #[test]
    fn pieces_of_a_stream_stay_in_order_and_few_bodies_are_open() {
        let outbox = Outbox::default();
        outbox.push(1, body(Kind::Piece, 0, 2 * PIECE_BYTES_MAX));
        outbox.push(1, body(Kind::Piece, 0, 1));
        for call in 2..40 {
            outbox.push(call, body(Kind::Response, 0, 2 * PIECE_BYTES_MAX));
        }
        let mut open = Vec::new();
        let mut of_stream = Vec::new();
        for (call, flags) in written(&outbox) {
            if call == 1 {
                of_stream.push(flags);
            }
            if flags & FIRST != 0 {
                open.push(call);
            }
            assert!(open.contains(&call) && open.len() <= BODIES_AT_ONCE);
            if flags & LAST != 0 {
                open.retain(|open| *open != call);
            }
        }
        assert_eq!(of_stream, [FIRST, LAST, FIRST | LAST]);
    }

    #[test]
    fn what_is_taken_back_is_not_written() {
        let outbox = Outbox::default();
        outbox.push(1, body(Kind::Request, 0, 100));
        outbox.push(2, body(Kind::Request, 0, 2 * PIECE_BYTES_MAX));
        outbox.remove(1);
        let mut frames = Vec::new();
        assert_eq!(outbox.fill(&mut frames), FillOutcome::Frames);
        outbox.remove(2);
        assert_eq!(outbox.queued_bytes(), 0);
        assert_eq!(written(&outbox), []);
        outbox.finish();
        assert_eq!(outbox.fill(&mut Vec::new()), FillOutcome::Ended);
    }

    #[test]
    fn pings_are_answered_once_until_it_is_written() {
        let outbox = Outbox::default();
        for number in 0..1000 {
            outbox.push_pong(number);
        }
        assert_eq!(outbox.len(), 1);
        assert_eq!(written(&outbox).len(), 1);
    }
}
