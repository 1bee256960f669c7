//! The rules for a queue's outlook: a one-word summary of its health. `docs/reference/queue-samples.md` lists the
//! states.

use std::time::Duration;

pub use admin_model::queues::{OutlookLevel, OutlookState};
use queue_core::HeadState;
use types::Timestamp;

use super::job_trouble::{FAILING_FOR, JobProblem, JobTrouble};
use super::progress::{CONSUMER_TIMEOUT, Progress};
use super::track::{MINUTE, Mark, Reading, Track};

/// Time for which a message may block its FIFO group or queue without any sign of activity from its consumer. The work
/// may just be slow, so this is longer than [`CONSUMER_TIMEOUT`].
const BLOCKED_AFTER: Duration = Duration::from_secs(900);
/// Receive count at which a plain message is treated as a poison message, rather than an occasional retry.
const RECEIVES_MAX: u32 = 5;
const IDLE_AFTER: Duration = Duration::from_secs(3_600);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outlook {
    pub state: OutlookState,
    pub level: Option<OutlookLevel>,
    /// The time at which the state began. Never before the first sample, except for a blocked group and for job
    /// problems.
    pub since: Timestamp,
    /// A number whose meaning depends on the state: new dead letters, affected jobs or leases, growth in messages per
    /// minute, seconds for which due work has waited, or seconds until the queue is empty.
    pub number: Option<u64>,
}

impl Outlook {
    /// Determines the outlook of a queue. `before` is the queue's outlook at the previous sample.
    pub(super) fn new(
        reading: &Reading,
        track: &Track,
        progress: &Progress,
        troubles: &[JobTrouble],
        before: Option<Self>,
        now: Timestamp,
    ) -> Self {
        let inputs = OutlookInputs {
            reading,
            track,
            progress,
            troubles,
            was_draining: before.is_some_and(|before| before.state == OutlookState::Draining),
            now,
        };

        let backlog = inputs.backlog();
        let found = inputs
            .paused()
            .or_else(|| inputs.spare())
            .or_else(|| inputs.dead_letters())
            .or_else(|| inputs.unread())
            .or_else(|| inputs.blocked())
            .or_else(|| inputs.jobs(JobProblem::CrashLoop, OutlookState::CrashLoop))
            .or_else(|| inputs.undeleted())
            .or_else(|| inputs.poisoned())
            .or_else(|| inputs.stalled())
            .or(backlog.filter(|backlog| backlog.state != OutlookState::Behind))
            .or_else(|| inputs.expiring())
            .or_else(|| inputs.jobs(JobProblem::Retrying, OutlookState::Retrying))
            .or_else(|| inputs.jobs(JobProblem::Unsupported, OutlookState::Unsupported))
            .or_else(|| inputs.snoozing())
            .or(backlog)
            .or_else(|| inputs.quarantine())
            .or_else(|| inputs.draining())
            .unwrap_or_else(|| inputs.healthy());

        // An unchanged state keeps its start time. `Blocked` is an exception, because a different FIFO group may be
        // blocked by now. So is `Draining` once it is no longer a warning.
        let is_good = |outlook: &Self| outlook.level == Some(OutlookLevel::Good);
        let continues = |before: &Self| {
            before.state == found.state
                && found.state != OutlookState::Blocked
                && is_good(before) == is_good(&found)
        };
        let Some(before) = before.filter(continues) else {
            return found;
        };

        // A receive between two samples restarts the `Unread` period, even if the queue already counts as unread again.
        let received = if found.state == OutlookState::Unread {
            reading.totals.last_received
        } else {
            None
        };
        Self {
            since: before.since.max(received.unwrap_or_default()),
            ..found
        }
    }

    /// Returns the outlook to show while this node is not serving. Such a node's statistics stop changing, and would
    /// look healthy.
    pub const fn unknown(now: Timestamp) -> Self {
        Self::plain(OutlookState::Unknown, None, now)
    }

    /// Returns the outlook that replaces a healthy outlook if the queue has a finding that no other outlook state
    /// represents.
    pub const fn attention(level: OutlookLevel, since: Timestamp) -> Self {
        Self::plain(OutlookState::Attention, Some(level), since)
    }

    const fn plain(state: OutlookState, level: Option<OutlookLevel>, since: Timestamp) -> Self {
        Self {
            state,
            level,
            since,
            number: None,
        }
    }

    const fn with(self, number: u64) -> Self {
        Self {
            number: Some(number),
            ..self
        }
    }
}

/// The inputs of the outlook rules for one queue at one sample. Each rule is a method.
struct OutlookInputs<'a> {
    reading: &'a Reading,
    track: &'a Track,
    progress: &'a Progress,
    troubles: &'a [JobTrouble],
    was_draining: bool,
    now: Timestamp,
}

impl OutlookInputs<'_> {
    fn paused(&self) -> Option<Outlook> {
        let paused = Outlook::plain(OutlookState::Paused, Some(OutlookLevel::Held), self.now);
        self.reading.is_paused.then_some(paused)
    }

    /// Silences all other rules for a default queue whose copies nobody needs.
    fn spare(&self) -> Option<Outlook> {
        let quiet = Outlook::plain(OutlookState::Quiet, None, self.now);
        self.reading.is_spare.then_some(quiet)
    }

    fn dead_letters(&self) -> Option<Outlook> {
        // Dead letters that were moved back or deleted need no more attention.
        let held = self.reading.stock.counters.total();
        let waiting = |level| Outlook::plain(OutlookState::DeadLetters, Some(level), self.now);

        let new_dead_letters = if held > 0 {
            self.track.new_dead_letters()
        } else {
            None
        };
        let outlook = match new_dead_letters {
            _ if self.reading.is_expiring() => waiting(OutlookLevel::Critical),
            Some((since, count)) => {
                Outlook::plain(OutlookState::NewDeadLetters, Some(OutlookLevel::Warning), since)
                    .with(count.min(held))
            }
            None if self.reading.oldest_expiring.is_some() => waiting(OutlookLevel::Warning),
            // The queue is empty, or holds only messages that cannot expire, such as quarantined jobs. Those jobs are
            // reported at their own queue.
            None => Outlook::plain(OutlookState::Quiet, None, self.now),
        };

        self.reading.is_dead_letter_queue.then_some(outlook)
    }

    fn unread(&self) -> Option<Outlook> {
        if self.reading.is_wait_accepted() {
            return None;
        }

        let received = self.reading.totals.last_received.unwrap_or_default();
        let (from, timeout) = if self.reading.is_unattended() {
            (self.track.unattended_from.max(received), CONSUMER_TIMEOUT)
        } else {
            // Messages in flight do not prove that a consumer is alive: the consumer may have died while holding a long
            // lease.
            let renewed = self.reading.totals.last_renewal.unwrap_or_default();
            (self.track.awaiting_from.max(received).max(renewed), BLOCKED_AFTER)
        };

        let timeout = self.progress.absence_timeout(timeout);
        if !self.reading.awaits_consumers() || !self.has_lasted(from, timeout) {
            return None;
        }

        let level = if self.reading.oldest_due >= self.half_retention() {
            OutlookLevel::Critical
        } else {
            OutlookLevel::Warning
        };
        let since = from.max(self.reading.stock.oldest_from.unwrap_or_default());
        Some(Outlook::plain(OutlookState::Unread, Some(level), since))
    }

    fn blocked(&self) -> Option<Outlook> {
        let block = self.reading.block?;
        let from = self.track.blocked_from?;

        let is_failing = match block.head {
            HeadState::Retrying | HeadState::Quarantined => true,
            // Tolerate a single failure of a message that is being processed, because after a restart every old failure
            // looks recent.
            HeadState::Renewed | HeadState::Asleep if block.failures < 2 => return None,
            HeadState::Renewed | HeadState::Asleep | HeadState::Leased | HeadState::Visible => {
                self.track.has_head_failed_lately(self.now)
            }
            HeadState::Unsupported => false,
        };

        if !is_failing && self.reading.is_wait_accepted() {
            return None;
        }

        let timeout = if is_failing { FAILING_FOR } else { BLOCKED_AFTER };
        let outlook = Outlook::plain(OutlookState::Blocked, Some(OutlookLevel::Warning), from);
        (self.now.since(from.max(self.track.head_working_at)) >= timeout).then_some(outlook)
    }

    fn jobs(&self, problem: JobProblem, state: OutlookState) -> Option<Outlook> {
        let troubles = self.troubles.iter().filter(|trouble| trouble.problem == problem);
        let since = troubles.clone().map(|trouble| trouble.since).min()?;
        let count = troubles.map(|trouble| trouble.count).sum();
        Some(Outlook::plain(state, Some(OutlookLevel::Warning), since).with(count))
    }

    fn quarantine(&self) -> Option<Outlook> {
        let outlook = Outlook::plain(OutlookState::Quarantine, Some(OutlookLevel::Warning), self.now);
        (self.reading.quarantined > 0).then_some(outlook.with(self.reading.quarantined))
    }

    fn expiring(&self) -> Option<Outlook> {
        let outlook = Outlook::plain(OutlookState::Expiring, Some(OutlookLevel::Critical), self.now);
        self.reading.is_expiring().then_some(outlook)
    }

    /// Detects messages that are received but not deleted. Slow work also causes long periods without deletes, so this
    /// rule additionally requires repeated failed deliveries.
    fn undeleted(&self) -> Option<Outlook> {
        let Reading { stock, totals, .. } = self.reading;
        let from = self.track.deletable_from.max(totals.undeleted_from?);
        let streak = totals.streak?;
        let in_flight = stock.counters.in_flight;
        let timeout = Duration::from_secs(self.reading.visibility_timeout_seconds.into());

        // A deploy that kills consumers makes each in-flight message fail once, so require two failures per message.
        let is_failing = streak.count >= 2 * in_flight.max(1)
            && streak.last.since(streak.first) >= MINUTE
            && self.now.since(streak.last) < CONSUMER_TIMEOUT.max(2 * timeout);
        let is_received = in_flight > 0 || self.now.since(totals.last_received?) < CONSUMER_TIMEOUT;
        let is_explained = self
            .troubles
            .iter()
            .any(|trouble| trouble.problem == JobProblem::Retrying);

        let outlook = Outlook::plain(OutlookState::Undeleted, Some(OutlookLevel::Warning), from);
        (is_failing && is_received && !is_explained && self.has_lasted(from, CONSUMER_TIMEOUT))
            .then_some(outlook)
    }

    /// Detects a poison message, which is redelivered again and again while consumers delete the other messages.
    fn poisoned(&self) -> Option<Outlook> {
        let timeout = Duration::from_secs(self.reading.visibility_timeout_seconds.into());
        let age = self.reading.oldest_expiring?;

        let is_looping = self.reading.oldest_receive_count >= RECEIVES_MAX
            && age >= CONSUMER_TIMEOUT
            && self.now.since(self.track.returned_at?) < CONSUMER_TIMEOUT.max(2 * timeout);

        let since = self.now.minus(age);
        is_looping.then_some(Outlook::plain(
            OutlookState::Undeleted,
            Some(OutlookLevel::Warning),
            since,
        ))
    }

    /// Reports that nothing finishes, unless failing jobs explain that, or the queue is judged by its acceptable wait.
    fn stalled(&self) -> Option<Outlook> {
        if self.reading.max_wait.is_some() {
            return None;
        }

        let since = self.progress.stalled_since(self.reading, self.now)?;

        let streak = self.reading.totals.streak;
        let is_failing = streak.is_some_and(|streak| self.now.since(streak.last) < BLOCKED_AFTER);
        if is_failing && !self.troubles.is_empty() {
            return None;
        }
        Some(Outlook::plain(
            OutlookState::Stalled,
            Some(OutlookLevel::Warning),
            since,
        ))
    }

    fn snoozing(&self) -> Option<Outlook> {
        let since = self.progress.snoozing_since(self.reading, self.now)?;
        let outlook = Outlook::plain(OutlookState::Snoozing, Some(OutlookLevel::Warning), since);
        Some(outlook.with(self.reading.snoozed.max(1)))
    }

    /// Judges the backlog by the queue's acceptable wait if there is one, and otherwise by the backlog's trend.
    fn backlog(&self) -> Option<Outlook> {
        let warning = |state, since| Outlook::plain(state, Some(OutlookLevel::Warning), since);
        let wait = self.reading.oldest_due;

        if let Some(max_wait) = self.reading.max_wait {
            let since = self.now.minus(wait.saturating_sub(max_wait));
            return (wait > max_wait).then(|| warning(OutlookState::Behind, since).with(wait.as_secs()));
        }

        let problem = self.progress.backlog_problem()?;
        let Some(per_minute) = problem.per_minute else {
            return Some(warning(OutlookState::Behind, problem.since).with(wait.as_secs()));
        };

        // The warning lasts until a clear recovery, but the growth is shown only while it lasts.
        Some(if let Some(seconds) = self.seconds_until_empty() {
            warning(OutlookState::Draining, problem.since).with(seconds)
        } else if self.track.has_shrunk(Mark::new(self.reading, self.now)) {
            warning(OutlookState::Growing, problem.since)
        } else {
            warning(OutlookState::Growing, problem.since).with(per_minute)
        })
    }

    /// Reports a backlog that clearly falls, and needs more than another minute.
    fn draining(&self) -> Option<Outlook> {
        // The queue's delivery delay is part of every message's age, and does not mean that consumers are behind.
        let delay = Duration::from_secs(self.reading.delay_seconds.into());
        if self.oldest() < MINUTE + delay || self.reading.oldest_due < MINUTE {
            return None;
        }

        let seconds = self.seconds_until_empty()?;
        let outlook = Outlook::plain(OutlookState::Draining, Some(OutlookLevel::Good), self.now);
        (seconds > MINUTE.as_secs()).then_some(outlook.with(seconds))
    }

    /// Estimates when the backlog will be gone, if it falls by more than chance explains.
    fn seconds_until_empty(&self) -> Option<u64> {
        let now = Mark::new(self.reading, self.now);
        let from = match self.track.fallen_from(now) {
            Some(from) => from,
            None if self.was_draining => self.track.still_falling_from(now)?,
            None => return None,
        };

        let took = self.now.since(from.at).as_secs();
        let fall = from.visible.checked_sub(now.visible)?;
        now.visible.saturating_mul(took).checked_div(fall)
    }

    fn healthy(&self) -> Outlook {
        if self.reading.oldest_due >= MINUTE && self.track.is_limited(self.reading, self.now) {
            Outlook::plain(OutlookState::Limited, None, self.now)
        } else if self.now.since(self.track.busy_at) >= IDLE_AFTER {
            Outlook::plain(OutlookState::Idle, None, self.track.busy_at)
        } else {
            Outlook::plain(OutlookState::KeepsUp, None, self.now)
        }
    }

    /// Returns whether `time` has passed since `from`, and the oldest message is at least that old. With a short
    /// retention period no message lives that long, so an age of half the retention period is also enough.
    fn has_lasted(&self, from: Timestamp, time: Duration) -> bool {
        self.now.since(from) >= time && self.oldest() >= time.min(self.half_retention())
    }

    fn oldest(&self) -> Duration {
        Duration::from_secs(self.reading.stock.oldest_seconds(self.now))
    }

    fn half_retention(&self) -> Duration {
        Duration::from_secs(self.reading.retention_seconds.into()) / 2
    }
}

#[cfg(test)]
mod tests;
