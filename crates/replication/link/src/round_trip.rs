//! Measures the round-trip time of one connection with pings.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Number of recent samples whose minimum is reported. A single ping may be delayed by a long body or a busy CPU.
const SAMPLES: usize = 3;

#[derive(Debug)]
pub(crate) struct RoundTrip(Mutex<State>);

#[derive(Debug)]
struct State {
    next_ping: u64,
    /// The ping that is being timed, and when it was sent.
    timed: Option<(u64, Instant)>,
    samples: [Duration; SAMPLES],
}

impl RoundTrip {
    /// Creates a tracker whose initial value is the round trip measured in the handshake.
    pub(crate) fn new(first: Duration) -> Self {
        Self(Mutex::new(State {
            next_ping: 0,
            timed: None,
            samples: [first; SAMPLES],
        }))
    }

    /// Allocates the number of the next ping, and times the ping unless another is being timed.
    pub(crate) fn ping(&self) -> u64 {
        let mut state = self.0.lock();
        let number = state.next_ping;
        state.next_ping += 1;
        state.timed.get_or_insert((number, Instant::now()));
        number
    }

    /// Handles a pong. A pong for a later ping ends the current measurement without a sample.
    pub(crate) fn pong(&self, number: u64) {
        let mut state = self.0.lock();
        if let Some((timed, sent_at)) = state.timed.take_if(|(timed, _)| *timed <= number)
            && timed == number
        {
            state.samples.rotate_right(1);
            state.samples[0] = sent_at.elapsed();
        }
    }

    pub(crate) fn current(&self) -> Duration {
        self.0.lock().samples.into_iter().min().unwrap_or_default()
    }
}
