//! Finds the messages of an archive by their times, with a binary search in each [`ClockPeriod`].

use std::ops::Range;
use std::time::Duration;

use types::{QueueId, Sequence, Slot, Timestamp, TopicKey, WallTime};

use crate::messages::header::Header;
use crate::topics::archive::{Archive, ClockPeriod};
use crate::{ARCHIVE_GRACE_SECONDS, Partition, SAFE_DEFAULTS_LEVEL, TopicError};

/// Seconds by which a time may lie in the future, because the clock of a client or of another node may be ahead.
const CLOCK_SKEW_SECONDS: u32 = 300;
/// Seconds by which the wall clock may go back within one period, as it does when the leader changes.
const CLOCK_STEP_SECONDS: u32 = 1;
/// Maximum number of times that a new period begins within an archive, because each period needs its own search.
const CLOCK_STEPS_MAX: u16 = 64;

/// The beginning of an archive.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Beginning {
    /// The time that clients see.
    pub(crate) shown: WallTime,
    /// The earliest time that a replay may have, which includes the grace period.
    accepted: WallTime,
}

/// The archived messages of one [`ClockPeriod`].
#[derive(Debug)]
pub(crate) struct Period {
    messages: Range<Sequence>,
    oldest: WallTime,
}

/// Returns whether a stored time can only have come from a clock that was wrong.
pub(super) fn is_in_future(time: WallTime, now: WallTime) -> bool {
    time > now.plus_seconds(CLOCK_SKEW_SECONDS)
}

impl Partition {
    pub(crate) fn archive_of(&self, key: &TopicKey) -> Result<&Archive, TopicError> {
        let topic = self.topic(key).ok_or(TopicError::NoSuchTopic)?;
        let settings = topic.archive.ok_or(TopicError::NoArchive)?;

        Ok(&self.topics.archives[&settings.queue])
    }

    /// Returns the sequence numbers of the messages that were published at or after `from`, and before `to`. Without
    /// `from`, the range starts with the oldest message. Fails if the archive may lack any of these messages.
    ///
    /// If the wall clock was set back, messages with other times can lie within the range.
    pub fn archived_range(
        &self,
        key: &TopicKey,
        (from, to): (Option<WallTime>, Option<WallTime>),
        now: WallTime,
    ) -> Result<Range<Sequence>, TopicError> {
        let archive = self.archive_of(key)?;
        let id = archive.settings.queue;
        let periods = self.clock_periods(id);

        let beginning = self.beginning(archive, &periods, now);
        if from.or(to).is_some_and(|time| time < beginning.accepted) {
            return Err(TopicError::BeforeArchive(beginning.shown));
        }
        if from.is_some_and(|from| is_in_future(from, now)) {
            return Err(TopicError::StartsInFuture);
        }
        if let Some((from, to)) = from.zip(to)
            && (to < from || (to == from && self.level < SAFE_DEFAULTS_LEVEL))
        {
            return Err(TopicError::EndsBeforeStart);
        }

        let next = self.queues[&id].record.next_sequence;
        let mut range = next..next;
        for Period { messages, .. } in &periods {
            let first_at = |time: WallTime| {
                self.first_archived(id, |header| {
                    header.sequence >= messages.end
                        || (header.sequence >= messages.start && header.sent >= time)
                })
            };
            let found = from.map_or(messages.start, first_at)..to.map_or(messages.end, first_at);

            if range.is_empty() {
                range = found;
            } else if !found.is_empty() {
                range.end = found.end;
            }
        }
        Ok(range)
    }

    /// Returns the beginning of an archive that has these periods.
    pub(crate) fn beginning(&self, archive: &Archive, periods: &[Period], now: WallTime) -> Beginning {
        let within_retention = |complete_from: WallTime| Beginning {
            shown: complete_from.max(archive.cutoff(now, 0)),
            accepted: complete_from.max(archive.cutoff(now, ARCHIVE_GRACE_SECONDS)),
        };
        if self.level < SAFE_DEFAULTS_LEVEL {
            return within_retention(archive.complete_from);
        }

        let beginning = if is_in_future(archive.complete_from, now) {
            within_retention(WallTime::default())
        } else {
            within_retention(archive.complete_from.min(now))
        };

        // Retention follows the state clock, so after a restore or an outage, messages can be older than the cutoff.
        match periods.iter().map(|period| period.oldest).min() {
            Some(oldest) if oldest < beginning.accepted => Beginning {
                shown: oldest,
                accepted: oldest,
            },
            Some(_) | None => beginning,
        }
    }

    /// Returns the periods of the archive `id`, in order. An empty archive has none.
    pub(crate) fn clock_periods(&self, id: QueueId) -> Vec<Period> {
        let queue = &self.queues[&id];
        let period_of = |header: &Header| ClockPeriod::from_archived(header.via);
        let latest = queue.newest(&self.slab).map(period_of);

        let mut periods = Vec::new();
        let mut next = Sequence(0);
        while let Some((_, first)) = queue.in_order(&self.slab, next).next() {
            let period = period_of(first);
            next = if latest == Some(period) {
                queue.record.next_sequence
            } else {
                self.first_archived(id, |header| {
                    header.sequence > first.sequence && period_of(header) != period
                })
            };

            periods.push(Period {
                messages: first.sequence..next,
                oldest: first.sent,
            });
        }
        periods
    }

    /// Returns the period and the publish time under which the archive `id` keeps a message that is sent at `sent`.
    pub(super) fn archived_time(&self, id: QueueId, sent: WallTime) -> (ClockPeriod, WallTime) {
        let queue = &self.queues[&id];
        let Some(newest) = queue.newest(&self.slab) else {
            return (ClockPeriod::default(), sent);
        };
        let period = ClockPeriod::from_archived(newest.via);

        if self.level >= SAFE_DEFAULTS_LEVEL
            && sent.plus_seconds(CLOCK_STEP_SECONDS) < newest.sent
            && let Some((_, oldest)) = queue.in_order(&self.slab, Sequence(0)).next()
            && period.since(ClockPeriod::from_archived(oldest.via)) < CLOCK_STEPS_MAX
        {
            return (period.next(), sent);
        }
        (period, sent.max(newest.sent))
    }

    /// Returns the slots of a topic's archived messages in a range, in order. The list ends with the message at which
    /// the contents reach `bytes_max`.
    pub fn archived_slots(
        &self,
        key: &TopicKey,
        range: Range<Sequence>,
        bytes_max: u64,
    ) -> Result<Vec<Slot>, TopicError> {
        let queue = &self.queues[&self.archive_of(key)?.settings.queue];

        let mut slots = Vec::new();
        let mut bytes = 0;
        for (slot, header) in queue.in_order(&self.slab, range.start) {
            if header.sequence >= range.end || bytes >= bytes_max {
                break;
            }
            bytes += u64::from(header.content_bytes);
            slots.push(slot);
        }
        Ok(slots)
    }

    /// Returns the sequence numbers of the archived messages that have reached `age` on the state clock, by which they
    /// expire.
    pub fn archived_of_age(
        &self,
        key: &TopicKey,
        age: Duration,
        now: Timestamp,
    ) -> Result<Range<Sequence>, TopicError> {
        let id = self.archive_of(key)?.settings.queue;
        let oldest = self.first_archived(id, |_| true);
        Ok(oldest..self.first_archived(id, |header| now.since(header.age_from) < age))
    }

    /// Returns the sequence number of the first message that `is_reached` accepts, or the archive's next sequence
    /// number if there is none. `is_reached` must also accept all later messages.
    pub(crate) fn first_archived(&self, id: QueueId, is_reached: impl Fn(&Header) -> bool) -> Sequence {
        let queue = &self.queues[&id];
        let at_or_after = |sequence: u64| {
            let mut later = queue.in_order(&self.slab, Sequence(sequence));
            later.next().map(|(_, header)| header)
        };

        let mut low = queue.record.floor.0;
        let mut high = queue.record.next_sequence.0;
        while low < high {
            let middle = low.midpoint(high);
            match at_or_after(middle) {
                Some(header) if !is_reached(header) => low = header.sequence.0 + 1,
                Some(_) | None => high = middle,
            }
        }

        at_or_after(low).map_or(queue.record.next_sequence, |header| header.sequence)
    }
}
