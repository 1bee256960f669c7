//! Lets the intended owner take a released lease first. If the intended owner does not take the lease soon, another
//! instance does.

use std::time::Duration;

/// Time that an instance waits before taking a released lease meant for another instance. Client requests wait twice as
/// long for a new owner to appear.
const DEFER_FOR: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct TakeoverDelay {
    /// Whether this instance defers, because another instance is meant to own the log.
    pub(crate) is_on: bool,
    /// Time until which this instance is the previous owner's chosen successor, and so ignores `is_on`.
    pub(crate) invited_until: Duration,
    released_since: Option<Duration>,
}

impl TakeoverDelay {
    /// Records whether the lease is currently released.
    pub(crate) fn see(&mut self, is_released: bool, now: Duration) {
        self.released_since = is_released.then(|| self.released_since.unwrap_or(now));
    }

    /// Returns whether this instance should still leave the released lease to another instance.
    pub(crate) fn waits(&self, now: Duration) -> bool {
        let is_early = self.released_since.is_some_and(|since| now < since + DEFER_FOR);
        self.is_on && is_early && now >= self.invited_until
    }
}
