//! The state of a queue that is carried from one sample to the next, to compute the queue's rates and outlook.
//!
//! This state is kept apart from the history, because the history's memory limit may exclude the queue.

use std::sync::Arc;
use std::time::Duration;

use job_core::State;
use queue_core::{BlockedGroup, HeadState, Hold, QueueView, Rate, Totals};
use types::{Sequence, Timestamp};

use super::course::{Flow, Stock};

/// Time for which dead letters are considered new.
const NEW_DEAD_LETTER_WINDOW: Duration = Duration::from_secs(600);
/// Window over which the growth of a backlog is measured.
pub(super) const TREND_WINDOW: Duration = Duration::from_secs(300);
/// Number of consecutive minutes in which a backlog must fall, because one minute's fall may be the gap between bursts.
const FALLING_MINUTES: usize = 4;
pub(super) const MINUTE: Duration = Duration::from_secs(60);
/// Minimum interval between checkpoints, the samples that start a window for measuring rates. Rates are measured since
/// the second-to-last checkpoint.
///
/// Slightly less than the interval between periodic samples, so that every periodic sample is a checkpoint.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(9);

/// The values that a sample reads from one queue.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Reading {
    pub(super) stock: Stock,
    pub(super) totals: Totals,
    pub(super) is_paused: bool,
    /// Whether the queue is a default queue that nobody reads, while its topic has other subscribers.
    pub(super) is_spare: bool,
    pub(super) has_listeners: bool,
    pub(super) is_dead_letter_queue: bool,
    pub(super) retention_seconds: u32,
    pub(super) visibility_timeout_seconds: u32,
    pub(super) delay_seconds: u32,
    /// Time for which the oldest due message has been due. The oldest message overall may be a sleeping job.
    pub(super) oldest_due: Duration,
    /// The acceptable wait that the queue's owner has set.
    pub(super) max_wait: Option<Duration>,
    /// The age of the message that expires first; `None` if no message can expire.
    pub(super) oldest_expiring: Option<Duration>,
    /// The receive count of the message that expires first; 0 if that message is a job.
    pub(super) oldest_receive_count: u32,
    pub(super) block: Option<Block>,
    /// Whether the queue's concurrency or rate limit keeps the visible messages from consumers.
    pub(super) is_limited: bool,
    /// Whether every visible message is blocked behind the first message of its FIFO group.
    pub(super) is_behind_heads: bool,
    pub(super) rate: Option<Rate>,
    pub(super) quarantined: u64,
    /// Number of messages under a lease.
    pub(super) running: u64,
    pub(super) snoozed: u64,
    /// Whether the queue remembers a job that has succeeded.
    pub(super) has_succeeded_jobs: bool,
}

/// A FIFO message group that is blocked by its first message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Block {
    since: Timestamp,
    pub(super) head: HeadState,
    sequence: Sequence,
    pub(super) failures: u32,
}

impl Block {
    const fn new(group: &BlockedGroup) -> Self {
        Self {
            since: group.since,
            head: group.head,
            sequence: group.sequence,
            failures: group.failures,
        }
    }

    fn has_failed_since(self, before: Option<Self>) -> bool {
        let same = before.filter(|before| before.sequence == self.sequence);
        self.failures > same.map_or(0, |before| before.failures)
    }
}

impl Reading {
    pub(super) fn new(view: &QueueView, is_dead_letter_queue: bool) -> Self {
        let attributes = view.attributes();
        let is_behind_heads = view.hold == Some(Hold::Group) && attributes.fifo.is_some();
        let is_limited = match view.hold {
            Some(Hold::Concurrency | Hold::Rate) => true,
            Some(Hold::Group) => !is_behind_heads,
            Some(Hold::Pause | Hold::InFlightLimit) | None => false,
        };

        Self {
            stock: Stock {
                counters: view.counters,
                oldest_from: view.oldest_from,
            },
            totals: view.totals,
            is_paused: view.is_paused,
            is_spare: view.is_spare,
            has_listeners: view.listeners.is_some_and(|listeners| listeners > 0),
            is_dead_letter_queue,
            retention_seconds: attributes.message_retention_seconds,
            visibility_timeout_seconds: attributes.visibility_timeout_seconds,
            delay_seconds: attributes.delay_seconds,
            oldest_due: view.oldest_due.unwrap_or_default(),
            max_wait: view.max_wait(),
            oldest_expiring: if view.is_expiry_deferred || view.is_spare {
                None
            } else {
                view.oldest_expiring
            },
            oldest_receive_count: view.oldest_receive_count,
            block: view.blocked_group.as_deref().map(Block::new),
            is_limited,
            is_behind_heads,
            rate: view.limits.rate,
            quarantined: view.job_backlog.quarantined,
            running: view.running,
            snoozed: view.job_backlog.snoozed,
            has_succeeded_jobs: view
                .jobs()
                .any(|(state, jobs)| state == State::Succeeded.name() && jobs > 0),
        }
    }

    /// Returns the total number of deliveries that consumers have completed.
    pub(super) const fn finished(&self) -> u64 {
        self.totals.deleted + self.totals.suspensions
    }

    /// Returns whether a message's age has reached three quarters of the retention period. For a dead-letter queue the
    /// threshold is half, because a person needs time to act.
    pub(super) fn is_expiring(&self) -> bool {
        let quarter = Duration::from_secs(self.retention_seconds.into()) / 4;
        let quarters = if self.is_dead_letter_queue { 2 } else { 3 };
        self.oldest_expiring >= Some(quarter * quarters)
    }

    /// Returns whether the queue has an acceptable wait, and no due message has exceeded it.
    pub(super) fn is_wait_accepted(&self) -> bool {
        self.max_wait.is_some_and(|max_wait| self.oldest_due <= max_wait)
    }

    /// Returns whether messages could be received, and there is no sign of a consumer.
    pub(super) const fn is_unattended(&self) -> bool {
        self.awaits_consumers() && self.stock.counters.in_flight == 0
    }

    /// Returns whether messages could be received, and no long poll is waiting.
    pub(super) const fn awaits_consumers(&self) -> bool {
        let is_held = self.is_paused || self.is_limited || self.is_behind_heads;
        self.stock.counters.visible > 0 && !self.has_listeners && !is_held
    }
}

/// The timing of a sample, which all queues in the sample share.
#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    /// The time of the previous sample, or the same as `now` for the first sample.
    pub(super) before: Timestamp,
    pub(super) now: Timestamp,
    /// Times of the last two checkpoints (samples that start a window for measuring rates), the older first.
    checkpoints: [Timestamp; 2],
    is_checkpoint: bool,
}

impl Step {
    pub(super) const fn first(now: Timestamp) -> Self {
        Self {
            before: now,
            now,
            checkpoints: [now; 2],
            is_checkpoint: false,
        }
    }

    pub(super) fn next(self, now: Timestamp) -> Self {
        // Never go back in time: a follower's clock is set back when it has run ahead of the leader's.
        let now = now.max(self.now);

        let is_checkpoint = now.since(self.checkpoints[1]) >= CHECKPOINT_EVERY;
        Self {
            before: self.now,
            now,
            checkpoints: if is_checkpoint {
                [self.checkpoints[1], now]
            } else {
                self.checkpoints
            },
            is_checkpoint,
        }
    }

    /// Returns the length in seconds of the window over which rates are measured, or `None` while the window is shorter
    /// than a second.
    pub(super) fn rate_seconds(&self) -> Option<f64> {
        Some(self.now.since(self.checkpoints[0]).as_secs_f64()).filter(|seconds| *seconds >= 1.0)
    }
}

/// The message rates of a queue, per second.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Rates {
    pub sent: f64,
    pub received: f64,
    pub deleted: f64,
}

/// Rounds a rate to three decimal places.
pub fn rounded(per_second: f64) -> f64 {
    (per_second * 1_000.0).round() / 1_000.0
}

/// A record of a queue's backlog at one sample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) at: Timestamp,
    pub(super) visible: u64,
    /// The total number of messages that have been received from the queue.
    pub(super) received: u64,
    /// The total number of deliveries that consumers have completed.
    pub(super) finished: u64,
}

impl Mark {
    pub(super) const fn new(reading: &Reading, at: Timestamp) -> Self {
        Self {
            at,
            visible: reading.stock.counters.visible,
            received: reading.totals.received,
            finished: reading.finished(),
        }
    }

    pub(super) const fn finished_since(self, earlier: Self) -> u64 {
        self.finished.saturating_sub(earlier.finished)
    }
}

/// Returns the standard deviation of the backlog's change, if messages arrive and finish at random.
pub(super) fn noise(from: Mark, now: Mark) -> u64 {
    let finished = now.finished_since(from);
    let arrived = (finished + now.visible).saturating_sub(from.visible);
    (arrived + finished).isqrt().max(1)
}

/// The state of a queue that is carried from one sample to the next.
#[derive(Debug, Clone)]
pub(super) struct Track {
    /// The time since which every sample has found receivable messages but no sign of a consumer.
    pub(super) unattended_from: Timestamp,
    /// The time since which every sample has found receivable messages, no waiting long poll, and no deletes.
    pub(super) awaiting_from: Timestamp,
    /// The time at which a sample last found that a lease had expired or was released.
    pub(super) returned_at: Option<Timestamp>,
    /// The time since which every sample has found messages that consumers could have deleted.
    pub(super) deletable_from: Timestamp,
    /// The time at which the queue was last known to hold a message, or was first seen.
    pub(super) busy_at: Timestamp,
    /// The time at which a sample last found the queue at its concurrency or rate limit.
    limited_at: Option<Timestamp>,
    /// The earliest time at which, according to any sample, the currently blocked FIFO group became blocked. That time
    /// can vary between samples: for a redelivered message it is derived from the wall clock, which may stall or jump.
    pub(super) blocked_from: Option<Timestamp>,
    /// The time at which a sample last found a new failure of the first message of a blocked group.
    head_failed_at: Option<Timestamp>,
    /// The time at which a sample last found the first message of a blocked group being processed: under a renewed
    /// lease or asleep, and not failing.
    pub(super) head_working_at: Timestamp,
    /// Numbers of messages sent, received, deleted and dead-lettered since each of the two checkpoints.
    flows: [Flow; 2],
    /// One backlog record per minute while messages are visible, back to the newest record that is at least
    /// [`TREND_WINDOW`] old.
    marks: Arc<[Mark]>,
    /// New dead letters, grouped by minute: the arrival time of the last dead letter in the minute, and the count.
    dead_letters: Arc<[(Timestamp, u64)]>,
}

impl Track {
    /// Creates the state of a queue about which nothing is known before `at`.
    pub(super) fn new(at: Timestamp) -> Self {
        Self {
            unattended_from: at,
            awaiting_from: at,
            returned_at: None,
            deletable_from: at,
            busy_at: at,
            limited_at: None,
            blocked_from: None,
            head_failed_at: None,
            head_working_at: Timestamp::default(),
            flows: Default::default(),
            marks: Arc::default(),
            dead_letters: Arc::default(),
        }
    }

    /// Returns the state after the reading `now`. `was_unread` is whether the outlook was `unread` at the reading
    /// `before`.
    pub(super) fn next(&self, before: &Reading, now: &Reading, was_unread: bool, step: &Step) -> Self {
        let flow = Flow::between(&before.totals, &now.totals);
        let flows = self.flows.map(|earlier| earlier.plus(flow));

        // Time in the `unread` state does not count as time without deletes, so a returning consumer gets the full
        // grace period. Delayed messages and quarantined jobs cannot be deleted, so they do not count either.
        let deletable = before.stock.counters.visible + before.stock.counters.in_flight;
        let was_deletable = deletable > 0 && !before.is_paused && !was_unread;
        let [sent, received, ..] = flow.0;
        let is_busy = now.stock.counters.total() > 0 || (sent > 0 && received == 0);

        let has_head_failed = now
            .block
            .is_some_and(|block| block.has_failed_since(before.block));
        let is_head_working = !has_head_failed
            && !self.has_head_failed_lately(step.now)
            && now
                .block
                .is_some_and(|block| matches!(block.head, HeadState::Renewed | HeadState::Asleep));

        let is_awaiting = before.awaits_consumers() && now.totals.deleted == before.totals.deleted;
        let returned = |reading: &Reading| reading.totals.expired_leases + reading.totals.released;
        let has_returned = returned(now) > returned(before);

        Self {
            unattended_from: self.next_unattended_from(before, now, step),
            awaiting_from: if is_awaiting { self.awaiting_from } else { step.now },
            returned_at: has_returned.then_some(step.now).or(self.returned_at),
            limited_at: now.is_limited.then_some(step.now).or(self.limited_at),
            blocked_from: self.next_blocked_from(before, now),
            head_failed_at: has_head_failed.then_some(step.now).or(self.head_failed_at),
            head_working_at: if is_head_working {
                step.now
            } else {
                self.head_working_at
            },
            deletable_from: if was_deletable {
                self.deletable_from
            } else {
                step.before
            },
            busy_at: if is_busy {
                step.now
            } else {
                self.busy_at.max(now.totals.last_received.unwrap_or_default())
            },
            flows: if step.is_checkpoint {
                [flows[1], Flow::default()]
            } else {
                flows
            },
            marks: self.next_marks(now, step.now),
            dead_letters: self.next_dead_letters(&before.totals, &now.totals, step.now),
        }
    }

    fn next_unattended_from(&self, before: &Reading, now: &Reading, step: &Step) -> Timestamp {
        if before.is_unattended() {
            self.unattended_from
        } else if now.totals.expired_leases > before.totals.expired_leases {
            // Backdate the start, because the consumer was already gone before its lease expired.
            let lease = Duration::from_secs(now.visibility_timeout_seconds.into());
            step.before.minus(lease.min(MINUTE))
        } else {
            step.before
        }
    }

    fn next_blocked_from(&self, before: &Reading, now: &Reading) -> Option<Timestamp> {
        let block = now.block?;
        let is_same = before
            .block
            .is_some_and(|before| before.sequence == block.sequence);
        let earlier = if is_same { self.blocked_from } else { None };
        Some(earlier.map_or(block.since, |earlier| earlier.min(block.since)))
    }

    fn next_marks(&self, reading: &Reading, now: Timestamp) -> Arc<[Mark]> {
        if reading.stock.counters.visible == 0 || reading.is_paused {
            return Arc::default();
        }
        if self.marks.last().is_some_and(|last| now.since(last.at) < MINUTE) {
            return Arc::clone(&self.marks);
        }

        let first = self
            .marks
            .iter()
            .rposition(|mark| now.since(mark.at) >= TREND_WINDOW);
        self.marks[first.unwrap_or(0)..]
            .iter()
            .copied()
            .chain([Mark::new(reading, now)])
            .collect()
    }

    fn next_dead_letters(&self, before: &Totals, totals: &Totals, now: Timestamp) -> Arc<[(Timestamp, u64)]> {
        let added = totals
            .dead_letters_added
            .saturating_sub(before.dead_letters_added);
        let is_new = |(at, _): &(Timestamp, u64)| now.since(*at) < NEW_DEAD_LETTER_WINDOW;
        if added == 0 && self.dead_letters.iter().all(is_new) {
            return Arc::clone(&self.dead_letters);
        }

        let mut batches = self.dead_letters.to_vec();
        if let Some(at) = totals.last_dead_letter
            && added > 0
        {
            let minute = |at: Timestamp| at.as_millis() / 60_000;
            let same = batches.pop_if(|(last, _)| minute(*last) == minute(at));
            batches.push((at, added + same.map_or(0, |(_, count)| count)));
        }
        batches.into_iter().filter(is_new).collect()
    }

    pub(super) fn rates(&self, step: &Step) -> Option<Rates> {
        let seconds = step.rate_seconds()?;
        let [sent, received, deleted, _] = self.flows[0].0.map(|count| rounded(count as f64 / seconds));
        Some(Rates {
            sent,
            received,
            deleted,
        })
    }

    /// Returns the newest backlog record that is at least `age` old.
    pub(super) fn mark(&self, age: Duration, now: Timestamp) -> Option<&Mark> {
        self.marks.iter().rfind(|mark| now.since(mark.at) >= age)
    }

    pub(super) fn has_head_failed_lately(&self, now: Timestamp) -> bool {
        self.head_failed_at.is_some_and(|at| now.since(at) < 2 * MINUTE)
    }

    /// Returns the backlog of [`TREND_WINDOW`] ago, if it has not fallen in the last minute, and rose in at least three
    /// of the recorded minutes (or in all, if fewer are recorded). A single batch of sends can span two minutes.
    pub(super) fn risen_from(&self, reading: &Reading, now: Timestamp) -> Option<Mark> {
        let minutes = self.marks.windows(2);
        let needed = minutes.len().min(3);
        let rises = minutes.filter(|pair| pair[0].visible < pair[1].visible).count();

        let has_fallen = reading.stock.counters.visible < self.mark(MINUTE, now)?.visible;
        let from = *self.mark(TREND_WINDOW, now)?;
        (rises >= needed && !has_fallen).then_some(from)
    }

    /// Returns whether the backlog has fallen in both of the last two minutes, or by more than its noise over
    /// [`TREND_WINDOW`].
    pub(super) fn has_shrunk(&self, now: Mark) -> bool {
        let mark = |age| self.mark(age, now.at).copied();

        let is_falling = mark(2 * MINUTE)
            .zip(mark(MINUTE))
            .is_some_and(|(earlier, recent)| {
                earlier.visible > recent.visible && recent.visible > now.visible
            });
        is_falling || mark(TREND_WINDOW).is_some_and(|from| from.visible > now.visible + noise(from, now))
    }

    /// Returns the backlog at the start of a fall that chance does not explain. The backlog must have fallen in each of
    /// the last [`FALLING_MINUTES`] (or in all, if fewer are recorded), and by three times its noise in total.
    pub(super) fn fallen_from(&self, now: Mark) -> Option<Mark> {
        let minutes = self.marks.windows(2);
        let needed = minutes.len().clamp(1, FALLING_MINUTES);
        let falls = minutes
            .rev()
            .take_while(|pair| pair[1].visible < pair[0].visible)
            .count();
        if falls < needed || now.visible >= self.mark(MINUTE, now.at)?.visible {
            return None;
        }

        let from = *self.marks.iter().rev().nth(falls)?;
        (from.visible >= now.visible + 3 * noise(from, now)).then_some(from)
    }

    /// Returns the oldest recorded backlog, if a fall that was clear earlier goes on. This needs less evidence than
    /// [`Self::fallen_from`], so that one slow minute does not change the outlook.
    pub(super) fn still_falling_from(&self, now: Mark) -> Option<Mark> {
        let from = *self.marks.first()?;
        let recent = *self.mark(MINUTE, now.at)?;

        let has_turned = now.visible >= recent.visible + 2 * noise(recent, now);
        let has_stopped = now.finished_since(recent) == 0;
        (now.visible < from.visible && !has_turned && !has_stopped).then_some(from)
    }

    /// Returns whether the queue's concurrency or rate limit has restricted throughput in the last minute.
    pub(super) fn is_limited(&self, reading: &Reading, now: Timestamp) -> bool {
        let is_at_rate = reading
            .rate
            .zip(self.mark(MINUTE, now))
            .is_some_and(|(rate, mark)| {
                let allowed =
                    u64::from(rate.jobs) * now.since(mark.at).as_secs() / u64::from(rate.per_seconds.max(1));
                // Consumers that poll leave a little of the rate unused.
                allowed > 0 && reading.totals.received.saturating_sub(mark.received) >= allowed - allowed / 10
            });

        is_at_rate || self.limited_at.is_some_and(|at| now.since(at) < MINUTE)
    }

    /// Returns the time since which new dead letters have been arriving, and their number.
    pub(super) fn new_dead_letters(&self) -> Option<(Timestamp, u64)> {
        let (first, _) = self.dead_letters.first()?;
        Some((*first, self.dead_letters.iter().map(|(_, count)| count).sum()))
    }
}
