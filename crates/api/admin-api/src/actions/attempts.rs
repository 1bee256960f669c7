//! This node's memory of recent actions with an id, and of their responses.

use std::collections::HashMap;
use std::sync::Arc;

use broker::BrokerError;
use parking_lot::Mutex;
use queue_core::{ACTION_ID_SECONDS, ACTION_IDS_MAX, ActionAttempt, ActionRepeat, ActionStep};
use tokio::sync::watch;
use types::WallTime;

use super::errors::repeated;
use super::reply::Reply;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;

/// Time for which a response is kept. The time is short because a response may hold a new secret.
const RESPONSE_SECONDS: u32 = 300;
/// Maximum total size of the responses that are kept for one operator.
const OPERATOR_RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum total size of all responses that are kept.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// The recent attempts by the name of their operator, oldest first.
#[derive(Default)]
pub(super) struct Attempts(Mutex<HashMap<Arc<str>, Vec<Known>>>);

struct Known {
    attempt: ActionAttempt,
    since: WallTime,
    state: State,
}

enum State {
    Running(watch::Receiver<Option<Reply>>),
    /// The action has succeeded. The response is `None` once it is no longer kept.
    Done(Option<Reply>),
    /// The action has failed, but may have had an effect.
    Unknown,
}

/// The next step for a request with an id.
pub(super) enum Turn {
    /// Perform the action, and send the response to the concurrent repeats.
    First(watch::Sender<Option<Reply>>),
    /// Wait for the response of the attempt that is running.
    Wait(watch::Receiver<Option<Reply>>),
    /// Return the first response.
    Repeat(Reply),
}

impl Attempts {
    /// Registers an attempt, unless its id is known.
    pub(super) fn begin(
        &self,
        operator: &Arc<str>,
        attempt: ActionAttempt,
        now: WallTime,
    ) -> Result<Turn, AdminAnswer> {
        let mut all = self.0.lock();
        forget_expired(&mut all, now);

        let own = all.entry(Arc::clone(operator)).or_default();
        if let Some(known) = own.iter().find(|known| known.attempt.id == attempt.id) {
            return known.turn_of(&attempt).map_err(repeated);
        }

        if own.len() >= ACTION_IDS_MAX {
            let oldest = own
                .iter()
                .position(|known| !matches!(known.state, State::Running(_)));
            own.remove(oldest.ok_or_else(|| refused(&BrokerError::Overloaded))?);
        }

        let (sender, receiver) = watch::channel(None);
        own.push(Known {
            attempt,
            since: now,
            state: State::Running(receiver),
        });
        Ok(Turn::First(sender))
    }

    /// Records the end of an attempt. Without a `step`, the outcome is unknown.
    pub(super) fn end(
        &self,
        operator: &str,
        attempt: &ActionAttempt,
        step: Option<ActionStep>,
        reply: &Reply,
        now: WallTime,
    ) {
        let mut all = self.0.lock();
        let total_bytes: usize = all.values().flatten().map(Known::response_bytes).sum();
        let Some(own) = all.get_mut(operator) else { return };
        let Some(index) = own.iter().position(|known| known.attempt == *attempt) else {
            return;
        };

        let own_bytes: usize = own.iter().map(Known::response_bytes).sum();
        let fits = own_bytes + reply.body.len() <= OPERATOR_RESPONSE_BYTES_MAX
            && total_bytes + reply.body.len() <= RESPONSE_BYTES_MAX;

        own[index].since = now;
        match step {
            Some(ActionStep::Free) => drop(own.remove(index)),
            Some(ActionStep::Finish) => own[index].state = State::Done(fits.then(|| reply.clone())),
            Some(ActionStep::Begin) | None => own[index].state = State::Unknown,
        }
    }
}

fn forget_expired(all: &mut HashMap<Arc<str>, Vec<Known>>, now: WallTime) {
    all.retain(|_, own| {
        own.retain(|known| now < known.since.plus_seconds(ACTION_ID_SECONDS));
        !own.is_empty()
    });

    for known in all.values_mut().flatten() {
        if let State::Done(reply) = &mut known.state
            && now >= known.since.plus_seconds(RESPONSE_SECONDS)
        {
            *reply = None;
        }
    }
}

impl Known {
    fn turn_of(&self, repeat: &ActionAttempt) -> Result<Turn, ActionRepeat> {
        if self.attempt.request != repeat.request {
            return Err(ActionRepeat::OtherRequest);
        }

        match &self.state {
            State::Running(receiver) => Ok(Turn::Wait(receiver.clone())),
            State::Done(Some(reply)) => Ok(Turn::Repeat(reply.clone())),
            State::Done(None) => Err(ActionRepeat::Done),
            State::Unknown => Err(ActionRepeat::Unfinished),
        }
    }

    fn response_bytes(&self) -> usize {
        if let State::Done(Some(reply)) = &self.state {
            reply.body.len()
        } else {
            0
        }
    }
}
