//! Schedule: creates, changes or deletes a schedule. Also submits scheduled jobs, because each one advances its
//! schedule.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use job_core::limits::{SCHEDULES_MAX, TICK_SUFFIX_BYTES};
use job_core::{Advance, Coverage, NewJob, SubmissionSource, Word};
use types::{QueueId, WallTime};

use crate::base::codec::DecodeError;
use crate::commands::messages::enqueue;
use crate::jobs::schedule::{
    Schedule, ScheduleAnswer, ScheduleChange, ScheduleDefinition, ScheduleError, ScheduleKey, SchedulePage,
    ScheduleStep,
};
use crate::{Command, Context, EnqueueEntry, Footprint, Outcome, Partition, QueueError, RestorePause};

/// Size limit of a page of schedules. The schedule that reaches the limit is the last one on the page.
const PAGE_BYTES_MAX: u64 = 1 << 20;

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    queue: QueueId,
    change: &ScheduleChange,
) -> Result<Outcome, QueueError> {
    partition.queue(queue).ok_or(QueueError::NoSuchQueue)?;

    let key = (queue, change.name.clone());
    let old = partition.schedules.get(&key).cloned();
    let mut schedule = match (&old, &change.step) {
        (Some(old), _) => old.clone(),
        (None, ScheduleStep::Put(definition)) => create(partition, &key, definition, context.wall)?,
        (None, _) => return Err(ScheduleError::Missing.into()),
    };

    let pause = RestorePause::Schedule(change.name.clone());
    let is_advance = matches!(change.step, ScheduleStep::Advance(_));
    let is_paused_by_restore = !is_advance && partition.has_restore_pause(queue, &pause);

    match &change.step {
        ScheduleStep::Put(definition) => {
            check_size(partition, &key, definition)?;
            redefine(&mut schedule, definition, is_paused_by_restore, context.wall);
        }
        // A restore's pause counts as downtime, so the schedule's policy for missed ticks applies.
        ScheduleStep::Resume if is_paused_by_restore => schedule.is_paused = false,
        ScheduleStep::Pause => schedule.set_paused(true, context.wall),
        ScheduleStep::Resume => schedule.set_paused(false, context.wall),
        ScheduleStep::Advance(advance) => {
            check_revision(&schedule, *advance)?;
            schedule.advance(*advance);
            partition.lose_ticks(queue, *advance);
        }
        ScheduleStep::Delete => {}
    }

    if is_paused_by_restore && ends_restore_pause(old.as_ref(), &change.step) {
        partition.unmark_restore_pause(queue, &pause);
    }

    let before = old.as_ref().map(|old| old.definition.held_bytes());
    if matches!(change.step, ScheduleStep::Delete) {
        partition.schedules.remove(&key);
        partition.recount_schedule(queue, before, None);
    } else if old.as_ref() != Some(&schedule) {
        partition.recount_schedule(queue, before, Some(schedule.definition.held_bytes()));
        schedule = partition.schedules.put(schedule).clone();
    }

    let is_new = old.is_none();
    Ok(Outcome::Schedule(Box::new(ScheduleAnswer { schedule, is_new })))
}

/// Returns whether a step explicitly pauses, resumes or deletes a schedule, and so ends the pause of a restore.
fn ends_restore_pause(old: Option<&Schedule>, step: &ScheduleStep) -> bool {
    match step {
        ScheduleStep::Put(new) => {
            new.paused == Some(true) && old.is_none_or(|old| old.definition.paused != new.paused)
        }
        ScheduleStep::Pause | ScheduleStep::Resume | ScheduleStep::Delete => true,
        ScheduleStep::Advance(_) => false,
    }
}

fn create(
    partition: &Partition,
    (queue, name): &ScheduleKey,
    definition: &Arc<ScheduleDefinition>,
    now: WallTime,
) -> Result<Schedule, ScheduleError> {
    if partition.queues[queue].schedules >= SCHEDULES_MAX {
        return Err(ScheduleError::TooMany);
    }
    Ok(Schedule {
        queue: *queue,
        name: name.clone(),
        definition: definition.clone(),
        is_paused: definition.paused == Some(true),
        coverage: Coverage::new(now),
        last: None,
        skipped: 0,
        revision: 0,
    })
}

/// Rejects a schedule definition whose job exceeds the queue's message size limit, because every submission would fail.
fn check_size(
    partition: &Partition,
    (queue, name): &ScheduleKey,
    definition: &ScheduleDefinition,
) -> Result<(), QueueError> {
    let max_bytes = partition.queues[queue].attributes().maximum_message_bytes;
    if definition.job.size_bytes(name.len() + TICK_SUFFIX_BYTES) > max_bytes {
        Err(QueueError::MessageTooLong { max_bytes })
    } else {
        Ok(())
    }
}

fn redefine(
    schedule: &mut Schedule,
    new: &Arc<ScheduleDefinition>,
    is_paused_by_restore: bool,
    now: WallTime,
) {
    let old = std::mem::replace(&mut schedule.definition, new.clone());
    if old.timing != new.timing {
        // Mark all times up to now as processed, so that past due times of the new timing do not count as missed runs.
        schedule.coverage.reach(now, true);
    }

    if is_paused_by_restore {
        // Applications and configuration files store their definitions unattended, so a definition starts nothing.
        schedule.is_paused = true;
    } else if let Some(is_paused) = new.paused
        && old.paused != new.paused
    {
        schedule.set_paused(is_paused, now);
    }
}

fn check_revision(schedule: &Schedule, advance: Advance) -> Result<(), ScheduleError> {
    if schedule.revision == advance.revision && !schedule.is_paused {
        Ok(())
    } else {
        Err(ScheduleError::Changed)
    }
}

/// Returns the job and its schedule's name if `entries` is a single job that belongs to a schedule.
#[inline]
pub(in crate::commands) fn scheduled_job(entries: &[EnqueueEntry]) -> Option<(&NewJob, &Word)> {
    let [entry] = entries else { return None };
    let job = entry.job.as_deref()?;
    Some((job, job.extras.schedule.as_ref()?))
}

/// Submits a scheduled job. If the job is rejected, the schedule does not change, so the scheduled run stays due.
#[cold]
pub(in crate::commands) fn submit(
    partition: &mut Partition,
    context: Context,
    (queue, entries): (QueueId, &[EnqueueEntry]),
    (job, name): (&NewJob, &Word),
) -> Result<Outcome, QueueError> {
    let schedule = partition.schedules.get(&(queue, name.clone())).cloned();
    let tick = if let SubmissionSource::Tick(advance) = job.via {
        check_revision(schedule.as_ref().ok_or(ScheduleError::Missing)?, advance)?;
        Some(advance)
    } else {
        None
    };

    let outcome = enqueue::apply(partition, context, queue, entries)?;
    let (Some(mut schedule), Ok(is_added)) = (schedule, outcome.added_one()) else {
        return Ok(outcome);
    };

    if let Some(advance) = tick {
        let advance = Advance {
            is_overlap: !is_added,
            ..advance
        };
        schedule.advance(advance);
        partition.lose_ticks(queue, advance);
    }

    if is_added {
        let at = tick.map_or(context.wall, |advance| advance.to);
        schedule.last = Some((at, job.spec.id.clone()));
    }
    if is_added || tick.is_some() {
        partition.schedules.put(schedule);
    }
    Ok(outcome)
}

impl Outcome {
    /// Interprets the outcome of enqueuing a single job. Returns `Ok(true)` if the job was added, `Ok(false)` if
    /// another job has the same id or unique key, and an error if a retry may succeed.
    pub fn added_one(&self) -> Result<bool, &QueueError> {
        let Self::Enqueued(results) = self else {
            return Ok(false);
        };
        match results.first() {
            Some(Ok(enqueued)) => Ok(enqueued.slot.is_some()),
            Some(Err(QueueError::JobConflict)) | None => Ok(false),
            Some(Err(refused)) => Err(refused),
        }
    }
}

impl Command {
    /// Returns the queue and name of the schedule that the command affects, and the command's [`Advance`] (a step of
    /// the schedule, computed by the owner), if any.
    #[inline]
    pub fn schedule(&self) -> Option<(QueueId, &Word, Option<Advance>)> {
        if let Self::Enqueue { queue, entries } = self {
            let (job, name) = scheduled_job(entries)?;
            let advance = if let SubmissionSource::Tick(advance) = job.via {
                Some(advance)
            } else {
                None
            };
            Some((*queue, name, advance))
        } else if let Self::Schedule { queue, change } = self {
            let advance = if let ScheduleStep::Advance(advance) = change.step {
                Some(advance)
            } else {
                None
            };
            Some((*queue, &change.name, advance))
        } else {
            None
        }
    }
}

impl ScheduleChange {
    /// Returns the total length in bytes of the client-supplied strings.
    pub fn text_bytes(&self) -> usize {
        if let ScheduleStep::Put(definition) = &self.step {
            definition.text_bytes()
        } else {
            0
        }
    }
}

impl Partition {
    /// Returns whether any queue has a schedule.
    #[inline]
    pub fn has_schedules(&self) -> bool {
        !self.schedules.is_empty()
    }

    /// Returns a schedule.
    pub fn find_schedule(&self, key: &ScheduleKey) -> Option<&Schedule> {
        self.schedules.get(key)
    }

    /// Returns the schedules after the key `after` (all schedules for `None`), ordered by queue and name.
    pub fn schedules_after(&self, after: Option<ScheduleKey>) -> impl Iterator<Item = &Schedule> {
        self.schedules
            .starting(after.map_or(Bound::Unbounded, Bound::Excluded))
    }

    /// Returns up to `max` schedules of a queue whose names follow `after`; fewer if they are large.
    pub fn schedule_page(&self, queue: QueueId, after: Option<Word>, max: usize) -> SchedulePage {
        let mut page = SchedulePage::default();
        let mut bytes = 0;
        for schedule in self.schedules.of_queue(queue, after) {
            page.has_more = page.schedules.len() >= max || bytes >= PAGE_BYTES_MAX;
            if page.has_more {
                break;
            }
            bytes += schedule.definition.held_bytes();
            page.schedules.push(schedule.clone());
        }
        page
    }

    /// Returns whether any job of the schedule is queued, running or waiting. A quarantined job does not count, because
    /// otherwise one failure would stop the schedule until an operator intervenes.
    pub fn has_unfinished_job(&self, schedule: &Schedule) -> bool {
        self.queue(schedule.queue).is_some()
            && self
                .jobs
                .has_open_job_of_schedule(self.home(schedule.queue), &schedule.name)
    }

    /// Returns the running schedule whose due ticks `change` would drop, by pausing the schedule or replacing its
    /// timing.
    pub fn schedule_interrupted_by(&self, queue: QueueId, change: &ScheduleChange) -> Option<&Schedule> {
        let key = (queue, change.name.clone());
        let schedule = self.schedules.get(&key).filter(|schedule| !schedule.is_paused)?;

        let interrupts = match &change.step {
            ScheduleStep::Put(new) => {
                let old = &schedule.definition;
                let pauses = new.paused == Some(true) && old.paused != new.paused;
                (pauses || old.timing != new.timing) && check_size(self, &key, new).is_ok()
            }
            ScheduleStep::Pause => true,
            ScheduleStep::Resume | ScheduleStep::Delete | ScheduleStep::Advance(_) => false,
        };
        interrupts.then_some(schedule)
    }

    /// Returns the memory that a schedule change would add to its account, or `None` if the change adds nothing.
    pub(crate) fn added_by_schedule(&self, queue: QueueId, change: &ScheduleChange) -> Option<Footprint> {
        let ScheduleStep::Put(definition) = &change.step else {
            return None;
        };
        let old = self.schedules.get(&(queue, change.name.clone()));
        let before = old.map_or(0, |old| old.definition.held_bytes());
        let bytes = definition.held_bytes().saturating_sub(before);
        (bytes > 0).then_some(Footprint::from_memory(bytes))
    }

    /// Updates the schedule count and bytes of a queue after one schedule's size changed from `before` to `now`. `None`
    /// means that the schedule does not exist.
    pub(crate) fn recount_schedule(&mut self, queue: QueueId, before: Option<u64>, now: Option<u64>) {
        if before != now
            && let Some(queue) = self.queues.get_mut(&queue)
        {
            queue.schedules = queue.schedules + u32::from(now.is_some()) - u32::from(before.is_some());
            queue.schedule_bytes = queue.schedule_bytes + now.unwrap_or(0) - before.unwrap_or(0);
            self.accounts.recount_own(queue);
        }
    }

    /// Returns the count and total bytes of the schedules of each queue that has any.
    fn schedules_by_queue(&self) -> BTreeMap<QueueId, (u32, u64)> {
        let mut queues = BTreeMap::<_, (u32, u64)>::new();
        for schedule in self.schedules.stored().iter() {
            let (count, bytes) = queues.entry(schedule.queue).or_default();
            *count += 1;
            *bytes += schedule.definition.held_bytes();
        }
        queues
    }

    /// Rebuilds the schedule counters of queues and accounts after the state is loaded.
    pub(crate) fn count_schedules(&mut self) -> Result<(), DecodeError> {
        for (id, counted) in self.schedules_by_queue() {
            let queue = self.queues.get_mut(&id);
            let queue = queue.ok_or(DecodeError::Invalid("queue of a schedule"))?;
            (queue.schedules, queue.schedule_bytes) = counted;
            self.accounts.recount_own(queue);
        }
        Ok(())
    }

    /// Panics if the schedule counters of the queues do not match the stored schedules.
    pub(crate) fn check_schedules(&self) {
        self.schedules.check_invariants();
        let counts = self
            .queues()
            .map(|queue| (queue.id(), (queue.schedules, queue.schedule_bytes)));
        let counts: BTreeMap<_, _> = counts.filter(|(_, counts)| *counts != (0, 0)).collect();
        assert_eq!(counts, self.schedules_by_queue(), "schedules of queues");
    }
}
