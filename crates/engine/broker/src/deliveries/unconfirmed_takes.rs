//! Tracks takes whose responses have not reached their clients yet, as far as the owner knows.
//!
//! The state machine counts a receive when the messages are taken, and a failed receive is given back. With a short
//! lease or a silently broken connection, the give-back would come too late: another client receives the messages
//! first, and a receive that no client saw moves them to the dead-letter queue. So for queues with a dead-letter queue
//! or jobs, the owner remembers each take until the response is confirmed. A take that is still unconfirmed when its
//! lease ends is given back before any other receive runs.

use std::cmp::Ordering;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BinaryHeap, HashMap, HashSet};

use parking_lot::Mutex;
use queue_core::Handle;
use types::{LeaseToken, Timestamp};

/// The unconfirmed takes, keyed by their unique lease tokens.
#[derive(Debug, Default)]
pub(crate) struct UnconfirmedTakes(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The deadline for the confirmation of each take.
    ends: HashMap<LeaseToken, Timestamp>,
    takes: BTreeMap<(Timestamp, LeaseToken), Handle>,
    inherited: Option<InheritedTakes>,
}

/// Unconfirmed takes inherited from an earlier leader. These are stored separately, because there can be millions, and
/// inserting them into maps would stall all requests.
#[derive(Debug)]
struct InheritedTakes {
    takes: BinaryHeap<TakeByEnd>,
    last: LeaseToken,
    /// Inherited takes that no longer need a confirmation.
    removed: HashSet<LeaseToken>,
}

/// A take and its deadline, ordered so that the earliest deadline is the greatest.
#[derive(Debug, PartialEq, Eq)]
struct TakeByEnd(Handle, Timestamp);

impl Ord for TakeByEnd {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.1, other.0.token).cmp(&(self.1, self.0.token))
    }
}

impl PartialOrd for TakeByEnd {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl UnconfirmedTakes {
    /// Remembers a take whose response is about to be sent, until the take is confirmed or the deadline `until` passes.
    pub(crate) fn add(&self, handle: Handle, until: Timestamp) {
        let mut state = self.0.lock();
        // A repeated receive attempt returns the same handles, so the take may be known already.
        state.remove(handle.token);
        state.ends.insert(handle.token, until);
        state.takes.insert((until, handle.token), handle);
    }

    /// Remembers the takes of an earlier leader, each with its deadline. No take has a higher token than `last`.
    pub(crate) fn inherit(&self, takes: Vec<(Handle, Timestamp)>, last: LeaseToken) {
        let takes: BinaryHeap<_> = takes
            .into_iter()
            .map(|(handle, until)| TakeByEnd(handle, until))
            .collect();
        let removed = HashSet::new();
        self.0.lock().inherited = Some(InheritedTakes { takes, last, removed });
    }

    /// Forgets takes whose responses have arrived, or that are being given back.
    pub(crate) fn remove(&self, handles: &[Handle]) {
        let mut state = self.0.lock();
        if !state.ends.is_empty() || state.inherited.is_some() {
            handles.iter().for_each(|handle| state.remove(handle.token));
        }
    }

    /// Removes and returns the takes that were not confirmed in time.
    pub(crate) fn overdue(&self, at: Timestamp) -> Vec<Handle> {
        let mut state = self.0.lock();
        let mut overdue = Vec::new();

        if let Some(InheritedTakes { takes, removed, .. }) = &mut state.inherited {
            while let Some(first) = takes.peek_mut().filter(|first| first.1 <= at) {
                let TakeByEnd(handle, _) = PeekMut::pop(first);
                overdue.extend((!removed.contains(&handle.token)).then_some(handle));
            }
        }
        state.inherited.take_if(|inherited| inherited.takes.is_empty());

        while let Some(first) = state.takes.first_entry()
            && first.key().0 <= at
        {
            let handle = first.remove();
            state.ends.remove(&handle.token);
            overdue.push(handle);
        }
        overdue
    }

    /// Returns the lease tokens of the unconfirmed takes, excluding takes inherited from an earlier leader.
    pub(crate) fn pending(&self) -> Vec<LeaseToken> {
        self.0.lock().takes.keys().map(|(_, token)| *token).collect()
    }

    /// Returns whether any of these takes is still unconfirmed.
    pub(crate) fn has_any(&self, tokens: &[LeaseToken]) -> bool {
        let state = self.0.lock();
        let is_inherited = |token: &LeaseToken| {
            let inherited = state.inherited.as_ref();
            inherited.is_some_and(|earlier| *token <= earlier.last && !earlier.removed.contains(token))
        };
        tokens
            .iter()
            .any(|token| state.ends.contains_key(token) || is_inherited(token))
    }

    /// Forgets all takes, because another owner is now the leader and receives the confirmations.
    pub(crate) fn clear(&self) {
        *self.0.lock() = State::default();
    }
}

impl State {
    fn remove(&mut self, token: LeaseToken) {
        if let Some(inherited) = self
            .inherited
            .as_mut()
            .filter(|inherited| token <= inherited.last)
        {
            inherited.removed.insert(token);
        }
        if let Some(until) = self.ends.remove(&token) {
            self.takes.remove(&(until, token));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use types::{QueueId, Sequence, Slot};

    use super::*;

    fn handle(token: u64) -> Handle {
        Handle {
            queue: QueueId(1),
            slot: Slot(0),
            sequence: Sequence(token),
            token: LeaseToken(token),
        }
    }

    proptest! {
        #[test]
        fn inherited_takes_become_overdue_as_added_ones_do(
            ends in prop::collection::vec(0..50_u64, 10),
            steps in prop::collection::vec((0..3, 0..15_u64, 0..50_u64), 0..50),
        ) {
            let inherited = UnconfirmedTakes::default();
            let added = UnconfirmedTakes::default();
            let takes: Vec<_> = (0..).map(handle).zip(ends.into_iter().map(Timestamp::from_millis)).collect();
            takes.iter().for_each(|(handle, until)| added.add(*handle, *until));
            inherited.inherit(takes, LeaseToken(9));
            for (step, token, time) in steps.into_iter().chain([(2, 0, 50)]) {
                let [one, other] = [&inherited, &added].map(|unconfirmed| {
                    let time = Timestamp::from_millis(time);
                    match step {
                        0 => unconfirmed.add(handle(token), time),
                        1 => unconfirmed.remove(&[handle(token)]),
                        _ => return (unconfirmed.overdue(time).iter().map(|handle| handle.token).collect(), false),
                    }
                    (HashSet::<LeaseToken>::new(), unconfirmed.has_any(&[LeaseToken(token)]))
                });
                prop_assert_eq!(one, other);
            }
        }
    }
}
