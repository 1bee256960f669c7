//! Lets a replay advance only as its target is consumed, so that live messages wait behind a bounded part of the replay,
//! and a cancel stops the rest.

use std::time::Duration;

use queue_core::{ReplayBatch, ReplayView, TargetBacklog, WEBHOOK_QUEUE_PREFIX};
use tokio::time::Instant;
use types::{MessageId, Sequence};

/// Number of messages that a replay keeps waiting in a webhook's queue, or in a queue with a slow consumer.
const WINDOW_MIN: u64 = 256;
/// Maximum number of messages that a replay keeps waiting in a queue with a fast consumer.
const WINDOW_MAX: u64 = 8_192;
/// Interval between two refills below which the window doubles, so that a fast consumer does not wait for the replay.
const FAST_REFILL: Duration = Duration::from_millis(25);

/// The pace of one replay. The replay fills a window of waiting messages, and refills it once half of them are consumed.
#[derive(Debug)]
pub(super) struct Pace {
    replay: MessageId,
    window: u64,
    /// The count of delivered messages at which the window is full.
    full_at: u64,
    /// The target's count of sent messages when the window became full.
    sent_when_full: Option<u64>,
    refilled: Instant,
}

impl Pace {
    /// Creates a pace that allows a replay's first window whatever the target holds, so a short replay never waits.
    pub(super) const fn new(replay: MessageId, now: Instant) -> Self {
        Self {
            replay,
            window: WINDOW_MIN,
            full_at: WINDOW_MIN,
            sent_when_full: None,
            refilled: now,
        }
    }

    /// Returns the number of messages that the replay may deliver now.
    pub(super) fn allowance(&mut self, view: &ReplayView, now: Instant) -> u64 {
        let replay = &view.replay;
        if replay.request.id != self.replay {
            *self = Self::new(replay.request.id, now);
        }

        let Some(backlog) = view.backlog else {
            self.sent_when_full = None;
            return u64::MAX;
        };
        let is_webhook = replay.target.as_str().starts_with(WEBHOOK_QUEUE_PREFIX);
        let window_max = if is_webhook { WINDOW_MIN } else { WINDOW_MAX };

        self.refill(replay.delivered, backlog, window_max, now)
    }

    /// Refills the window if half of it is consumed, and returns the number of messages that the window still lacks.
    fn refill(&mut self, delivered: u64, backlog: TargetBacklog, window_max: u64, now: Instant) -> u64 {
        if delivered < self.full_at {
            return self.full_at - delivered;
        }

        // Messages that arrived behind the window do not count, or a steady backlog would starve the replay.
        let sent_when_full = *self.sent_when_full.get_or_insert(backlog.sent);
        let behind = backlog.sent.saturating_sub(sent_when_full);
        let unconsumed = backlog.waiting.saturating_sub(behind);
        if unconsumed > self.window / 2 {
            return 0;
        }

        self.window = if now.duration_since(self.refilled) < FAST_REFILL {
            window_max.min(self.window * 2)
        } else {
            WINDOW_MIN.max(self.window / 2)
        };
        let allowance = self.window.saturating_sub(unconsumed);

        self.full_at = delivered + allowance;
        self.sent_when_full = None;
        self.refilled = now;
        allowance
    }
}

/// Shortens a batch so that it delivers at most `allowance` messages.
pub(super) fn shorten(batch: &mut ReplayBatch, allowance: u64) {
    let sequences = (batch.from.0..batch.until.0).map(Sequence);
    let mut delivered = sequences.filter(|sequence| batch.filtered.binary_search(sequence).is_err());

    if let Some(first_excess) = delivered.nth(usize::try_from(allowance).unwrap_or(usize::MAX)) {
        batch.until = first_excess;
        batch.filtered.retain(|sequence| *sequence < first_excess);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A paced replay and its target.
    struct Replay {
        pace: Pace,
        delivered: u64,
        backlog: TargetBacklog,
        now: Instant,
    }

    impl Replay {
        fn new() -> Self {
            let now = Instant::now();
            Self {
                pace: Pace::new(MessageId::default(), now),
                delivered: 0,
                backlog: TargetBacklog { waiting: 0, sent: 0 },
                now,
            }
        }

        fn send(&mut self, messages: u64) {
            self.backlog.waiting += messages;
            self.backlog.sent += messages;
        }

        /// Consumes up to `messages` messages in `millis`, and then advances the replay as far as its pace allows.
        fn run(&mut self, messages: u64, millis: u64) {
            self.backlog.waiting = self.backlog.waiting.saturating_sub(messages);
            self.now += Duration::from_millis(millis);

            loop {
                let allowance = self
                    .pace
                    .refill(self.delivered, self.backlog, WINDOW_MAX, self.now);
                if allowance == 0 {
                    return;
                }
                self.delivered += allowance;
                self.send(allowance);
            }
        }
    }

    #[test]
    fn a_slow_consumer_never_has_more_than_the_smallest_window_waiting() {
        let mut replay = Replay::new();
        for _ in 0..100 {
            replay.run(10, 100);
            assert!((100..=WINDOW_MIN).contains(&replay.backlog.waiting));
        }
    }

    #[test]
    fn the_window_grows_for_a_fast_consumer_and_shrinks_when_it_slows_down() {
        let mut replay = Replay::new();
        for _ in 0..20 {
            replay.run(1_000, 5);
        }
        assert!(replay.backlog.waiting > 2_000);

        for _ in 0..2_000 {
            replay.run(10, 100);
        }
        assert!(replay.backlog.waiting <= WINDOW_MIN);
    }

    #[test]
    fn a_steady_backlog_of_live_messages_does_not_starve_the_replay() {
        let mut replay = Replay::new();
        replay.send(1_000);
        for _ in 0..20 {
            replay.send(100);
            replay.run(100, 100);
        }
        assert!(replay.delivered > WINDOW_MIN);
    }

    #[test]
    fn filtered_messages_do_not_use_up_the_allowance() {
        let mut batch = ReplayBatch {
            number: 1,
            id: MessageId::default(),
            from: Sequence(1),
            until: Sequence(9),
            filtered: [1, 3, 5, 7].map(Sequence).to_vec(),
            is_denied: false,
            is_dead_letter_denied: false,
        };

        shorten(&mut batch, 2);

        assert_eq!(batch.until, Sequence(6));
        assert_eq!(batch.filtered, [1, 3, 5].map(Sequence));
    }
}
