//! Tracks the messages taken for clients of other nodes, while the responses may still be in flight.
//!
//! Only the forwarding node knows whether a response arrived. If the response was lost, that node reports the loss and
//! the messages are given back. The report can arrive before the receive has completed here. If the response arrived,
//! the node confirms the delivery, and the messages keep their increased receive count.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use queue_core::Handle;

use crate::protocol::WaiterId;

/// Time for which a receive is remembered: as long as a node may keep reporting that the response was lost.
const KEPT_FOR: Duration = Duration::from_secs(60);
/// Maximum number of remembered receives whose outcome has not been reported. Beyond this, the oldest are forgotten: if
/// their responses were lost, their leases simply run out.
const KEPT_MAX: usize = 32_768;

/// Receives forwarded by other nodes, keyed by the ids that those nodes assigned.
#[derive(Debug, Default)]
pub(crate) struct ForwardedReceives(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    receives: HashMap<WaiterId, ReceiveState>,
    /// The receives in order of arrival, each with its time. Receives that have ended are removed lazily.
    order: VecDeque<(Duration, WaiterId)>,
}

#[derive(Debug)]
enum ReceiveState {
    /// These messages were taken for the receive, and the response was sent.
    Answered(Vec<Handle>),
    /// The forwarding node no longer waits for a response.
    Undelivered,
}

impl ForwardedReceives {
    /// Records the messages taken for a receive whose response is about to be sent. Returns the handles to give back if
    /// the forwarding node has stopped waiting.
    pub(crate) fn answered(&self, waiter: WaiterId, handles: Vec<Handle>, now: Duration) -> Vec<Handle> {
        let mut state = self.0.lock();
        match state.receives.remove(&waiter) {
            Some(ReceiveState::Undelivered) => handles,
            Some(ReceiveState::Answered(_)) | None => {
                state.remember(waiter, ReceiveState::Answered(handles), now);
                Vec::new()
            }
        }
    }

    /// Records that the response to a receive was lost or is no longer awaited. Returns the handles taken for the
    /// receive.
    pub(crate) fn undelivered(&self, waiter: WaiterId, now: Duration) -> Vec<Handle> {
        let mut state = self.0.lock();
        match state.receives.remove(&waiter) {
            Some(ReceiveState::Answered(handles)) => handles,
            Some(ReceiveState::Undelivered) | None => {
                state.remember(waiter, ReceiveState::Undelivered, now);
                Vec::new()
            }
        }
    }

    /// Records that the responses to these receives have reached their clients. Returns the handles taken for the
    /// receives.
    pub(crate) fn delivered(&self, waiters: &[WaiterId]) -> Vec<Handle> {
        let mut state = self.0.lock();
        let mut delivered = Vec::new();
        for waiter in waiters {
            if let Some(ReceiveState::Answered(handles)) = state.receives.remove(waiter) {
                delivered.extend(handles);
            }
        }
        delivered
    }
}

/// Forwarded receives whose responses have reached their clients. They are reported to the leader in batches.
#[derive(Debug, Default)]
pub(crate) struct ArrivedAnswers(Mutex<Vec<WaiterId>>);

impl ArrivedAnswers {
    /// Adds a receive. Returns whether it is the first since the last call to [`Self::take`].
    pub(crate) fn add(&self, waiter: WaiterId) -> bool {
        let mut waiters = self.0.lock();
        waiters.push(waiter);
        waiters.len() == 1
    }

    pub(crate) fn take(&self) -> Vec<WaiterId> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl State {
    fn remember(&mut self, waiter: WaiterId, known: ReceiveState, now: Duration) {
        let is_over = |(since, _): &mut (Duration, WaiterId)| now.saturating_sub(*since) >= KEPT_FOR;
        while let Some((_, oldest)) = self.order.pop_front_if(is_over) {
            self.receives.remove(&oldest);
        }

        if self.order.len() >= 2 * KEPT_MAX {
            self.order
                .retain(|(_, waiter)| self.receives.contains_key(waiter));
        }
        while self.receives.len() >= KEPT_MAX
            && let Some((_, oldest)) = self.order.pop_front()
        {
            self.receives.remove(&oldest);
        }

        self.receives.insert(waiter, known);
        self.order.push_back((now, waiter));
    }
}

#[cfg(test)]
mod tests {
    use types::{LeaseToken, QueueId, Sequence, Slot};

    use super::*;

    fn handle(token: u64) -> Handle {
        Handle {
            queue: QueueId(1),
            slot: Slot(0),
            sequence: Sequence(1),
            token: LeaseToken(token),
        }
    }

    #[test]
    fn the_handles_of_an_undelivered_response_are_returned_once_in_either_order() {
        let receives = ForwardedReceives::default();
        let early = WaiterId(1);
        let late = WaiterId(2);
        let now = Duration::ZERO;
        assert_eq!(receives.answered(early, vec![handle(1)], now), []);
        assert_eq!(receives.undelivered(early, now), [handle(1)]);
        assert_eq!(receives.undelivered(early, now), []);
        assert_eq!(receives.undelivered(late, now), []);
        assert_eq!(receives.answered(late, vec![handle(2)], now), [handle(2)]);
    }

    #[test]
    fn delivered_messages_are_never_given_back() {
        let receives = ForwardedReceives::default();
        let first = WaiterId(1);
        let second = WaiterId(2);
        let now = Duration::ZERO;
        receives.answered(first, vec![handle(1)], now);
        receives.answered(second, vec![handle(2), handle(3)], now);
        let delivered = receives.delivered(&[second, WaiterId(9), first]);
        assert_eq!(delivered, [handle(2), handle(3), handle(1)]);
        assert_eq!(receives.undelivered(first, now), []);
    }

    #[test]
    fn finished_receives_do_not_evict_pending_ones() {
        let receives = ForwardedReceives::default();
        let now = Duration::ZERO;
        receives.answered(WaiterId(0), vec![handle(0)], now);
        for waiter in 1..=3 * KEPT_MAX as u64 {
            receives.answered(WaiterId(waiter), vec![handle(waiter)], now);
            assert_eq!(receives.delivered(&[WaiterId(waiter)]), [handle(waiter)]);
        }
        assert!(receives.0.lock().order.len() <= 2 * KEPT_MAX);
        assert_eq!(receives.undelivered(WaiterId(0), now), [handle(0)]);
    }

    #[test]
    fn receives_are_forgotten_after_a_while_and_when_there_are_many() {
        let receives = ForwardedReceives::default();
        for waiter in 0..=KEPT_MAX as u64 {
            receives.answered(WaiterId(waiter), vec![handle(waiter)], Duration::ZERO);
        }
        assert_eq!(receives.undelivered(WaiterId(1), Duration::ZERO), [handle(1)]);
        assert_eq!(receives.undelivered(WaiterId(0), Duration::ZERO), []);
        receives.answered(WaiterId(1 << 40), vec![handle(5)], KEPT_FOR);
        assert_eq!(receives.undelivered(WaiterId(2), KEPT_FOR), []);
        assert_eq!(receives.0.lock().receives.len(), 2);
    }
}
