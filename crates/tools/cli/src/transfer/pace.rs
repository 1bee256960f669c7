//! Rate limiting for message transfers.

use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::invocation::interrupt::Interrupt;

/// Maximum time to sleep between checks for Ctrl-C.
const STEP: Duration = Duration::from_millis(100);

/// A rate limiter in messages per second.
#[derive(Debug)]
pub(super) struct Pace {
    /// Start of the current measurement, and the number of messages sent before that time.
    began: Mutex<(Instant, u64)>,
    rate: Option<u64>,
}

impl Pace {
    pub(super) fn new(rate: Option<u64>) -> Self {
        Self {
            began: Mutex::new((Instant::now(), 0)),
            rate,
        }
    }

    /// Returns the maximum number of messages to send at once, which is one second's worth at the configured rate.
    pub(super) fn at_once(&self) -> u64 {
        self.rate.unwrap_or(u64::MAX)
    }

    /// Restarts the measurement, so that an idle period does not allow a burst. `gone` is the number of messages sent
    /// so far.
    pub(super) fn restart(&self, gone: u64) {
        *self.began.lock() = (Instant::now(), gone);
    }

    /// Sleeps until the rate allows a total of `gone` messages, or until the process is interrupted.
    pub(super) fn rest(&self, gone: u64, interrupt: &Interrupt) {
        let Some(rate) = self.rate else { return };
        let (began, before) = *self.began.lock();
        let due = began + Duration::from_secs_f64(gone.saturating_sub(before) as f64 / rate as f64);

        while !interrupt.is_requested() {
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            thread::sleep(left.min(STEP));
        }
    }
}

/// Parses a rate in messages per second, with or without `/s`.
pub(crate) fn rate(text: &str) -> Result<u64, String> {
    let number = text.strip_suffix("/s").unwrap_or(text);
    let rate = number.parse().ok().filter(|rate| (1..=1_000_000).contains(rate));
    rate.ok_or_else(|| "must be a number per second, such as 200/s".to_owned())
}

#[cfg(test)]
mod tests {
    use super::rate;

    #[test]
    fn a_rate_is_by_the_second() {
        for (text, expected) in [
            ("200/s", Some(200)),
            ("1", Some(1)),
            ("0", None),
            ("5/m", None),
            ("", None),
        ] {
            assert_eq!(rate(text).ok(), expected, "{text:?}");
        }
    }
}
