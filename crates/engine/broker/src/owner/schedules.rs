//! Drives schedules on the leader: computes their steps (submitting a job, or advancing without one), proposes the
//! steps, and logs and counts the outcomes.
//!
//! A schedule's tick is an ordinary enqueue: it passes the same admission as a client's enqueue, and waiting receives
//! take its job in the same entry. A rejected tick stays due, and is retried after a delay.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use job_core::{Advance, MissedTicks, Overlap, SubmissionSource, Word};
use queue_core::{
    Command, EntryEncoder, Outcome, OverdueTick, Queue, QueueError, Schedule, ScheduleAnswer, ScheduleChange,
    ScheduleError, ScheduleKey, ScheduleStep,
};
use timetable::{Plan, Timetable, tick_id};
use tracing::{debug, field, info, warn};
use types::{QueueKey, TenantId};

use crate::owner::batch::{BATCH_BYTES, Origin};
use crate::owner::observer::JobCount;
use crate::owner::state::{ClockSample, Owner, Turn, missing};
use crate::protocol::{BrokerError, Reply, Write};
use crate::scheduler::{COMMAND_WORK, Work};

/// Maximum number of calendar searches in one step of the owner. Each search takes about a microsecond.
const SEARCHES_MAX: u32 = 2_048;
/// Fixed cost of checking one schedule, in units of calendar searches. The cost covers parsing the schedule's
/// expression.
const PARSE_COST_SEARCHES: u32 = 8;

impl<R> Owner<R> {
    /// Returns the monotonic time at which the owner must next check a schedule.
    pub(super) fn next_schedule_wake(&self) -> Option<Duration> {
        if !self.partition.has_schedules() || self.deliveries.polls_ended() {
            return None;
        }
        let clocks = (self.stepped.monotonic, self.schedule_clock.now(self.stepped.wall));
        let wake = self.ticker.next_wake(clocks, || self.paused())?;
        Some(wake.max(self.quiet_until))
    }

    /// Adds the steps of due schedules to the batch. Schedules may use at most half of [`BATCH_BYTES`], so that clients
    /// are not starved.
    pub(super) fn push_schedule_steps(
        &mut self,
        now: ClockSample,
        (paused, work): (&BTreeSet<TenantId>, &mut Work),
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) {
        if self.deliveries.polls_ended() || now.monotonic < self.quiet_until {
            return;
        }

        let now = ClockSample {
            wall: self.schedule_clock.now(now.wall),
            ..now
        };
        self.ticker.find_due(&self.partition, (now.monotonic, now.wall));

        let mut searches = 0;
        let mut commands = 0;
        while searches < SEARCHES_MAX
            && commands < self.scheduler.allowance().commands()
            && encoder.len() < BATCH_BYTES / 2
            && let Some(key) = self.ticker.pop(paused)
        {
            searches += PARSE_COST_SEARCHES;
            match self.next_command(&key, now, &mut searches) {
                Ok(Some((tenant, command))) => {
                    let before = encoder.len();
                    self.push(command, Origin::Nobody, encoder);
                    work.add(Some(tenant), COMMAND_WORK);
                    let written = (encoder.len() - before) as u64;
                    self.scheduler.wrote(Some(tenant), written, now.monotonic);
                    commands += 1;
                }
                Ok(None) => {}
                Err(reason) => self.refuse_tick(key, &reason, turn),
            }
        }
    }

    /// Returns the command that a schedule needs now, with the schedule's account. The error is the reason why the
    /// schedule cannot tick.
    fn next_command(
        &mut self,
        key: &ScheduleKey,
        now: ClockSample,
        searches: &mut u32,
    ) -> Result<Option<(TenantId, Command)>, String> {
        let schedule = self
            .partition
            .find_schedule(key)
            .filter(|schedule| !schedule.is_paused);
        let (Some(schedule), Some(queue)) = (schedule, self.partition.queue(key.0).map(Queue::key)) else {
            return Ok(None);
        };

        let definition = &schedule.definition;
        let tenant = queue.tenant;
        if !self.partition.serves(tenant) {
            // Skip the schedule for now. It is registered with the ticker again when this partition resumes serving the
            // account.
            return Ok(None);
        }

        if let Some(advance) = self.schedule_clock.step_to_start(key, schedule) {
            return Ok(Some((tenant, step_without_job(schedule, advance))));
        }

        let timetable = Timetable::new(&schedule.definition.timing).map_err(|error| error.to_string())?;
        let plan = timetable.plan(&schedule.coverage, schedule.revision, definition.missed, now.wall);
        *searches += timetable.searches();

        let command = match plan.ok_or(BEYOND_THE_CALENDAR)? {
            Plan::Wait(tick) => {
                self.ticker
                    .wait(key.clone(), tick, schedule.coverage.current().from);
                return Ok(None);
            }
            _ if self.is_suspended(tenant) => return Err("the account is suspended".to_owned()),
            Plan::Move(advance) => step_without_job(schedule, advance),
            Plan::Submit(advance)
                if definition.overlap == Overlap::Skip && self.partition.has_unfinished_job(schedule) =>
            {
                let is_overlap = true;
                step_without_job(
                    schedule,
                    Advance {
                        is_overlap,
                        ..advance
                    },
                )
            }
            Plan::Submit(advance) => {
                let id = tick_id(&schedule.name, advance.to).ok_or(BEYOND_THE_CALENDAR)?;
                let mut schedule = schedule.clone();
                let decrypted = self.keyring.decrypt_texts(&mut schedule);
                decrypted.map_err(|error| error.to_string())?;
                let entries = vec![schedule.submission(queue, id, SubmissionSource::Tick(advance))];

                let mut command = Command::Enqueue {
                    queue: key.0,
                    entries,
                };
                self.encrypt_tick(&mut command)?;

                let (capacity, state) = self.capacity_mut();
                let admitted = capacity.admit_on_full_disk(state.partition, None, &command);
                let admitted = admitted.and_then(|()| capacity.admit(state, &command));
                admitted.map_err(|refused| BrokerError::from(refused).to_string())?;
                command
            }
        };

        Ok(Some((tenant, command)))
    }

    /// Returns the step that counts a schedule's due ticks as missed, if `write` would drop those ticks. The step must
    /// precede the write in the batch. The state machine cannot count the ticks, because it has no calendar.
    pub(super) fn step_for_dropped_ticks(&self, write: &Write) -> Option<Command> {
        let Command::Schedule { change, .. } = &write.command else {
            return None;
        };
        let queue = self.partition.queue_id(write.key.as_ref()?)?;
        let schedule = self.partition.schedule_interrupted_by(queue, change)?;

        // A schedule that has not reached its start on an advanced test clock has no due ticks.
        if self
            .schedule_clock
            .step_to_start(&schedule.key(), schedule)
            .is_some()
        {
            return None;
        }

        // With `Latest`, the plan counts every due tick as missed except the newest.
        let now = self.schedule_clock.now(self.stepped.wall);
        let timetable = Timetable::new(&schedule.definition.timing).ok()?;
        match timetable.plan(&schedule.coverage, schedule.revision, MissedTicks::Latest, now)? {
            Plan::Submit(advance) => {
                let missed = advance.missed.saturating_add(1);
                Some(step_without_job(schedule, Advance { missed, ..advance }))
            }
            Plan::Wait(_) | Plan::Move(_) => None,
        }
    }

    fn encrypt_tick(&self, command: &mut Command) -> Result<(), String> {
        let sealing = &self.partition.operations().sealing;
        // Check the state as well as the keyring, which is not up to date in the first turn after a start.
        let encrypts = self.keyring.encrypts() || sealing.encrypted_since.is_some();
        let is_postponed = sealing.current().is_none() && self.keyring.postpones(self.partition.level());
        if !encrypts || is_postponed {
            return Ok(());
        }

        let key = sealing.current().ok_or("the partition has no data key yet")?;
        self.keyring
            .encrypt(key.id, command)
            .map_err(|error| error.to_string())
    }

    fn is_suspended(&self, tenant: TenantId) -> bool {
        let accounts = self
            .accounts
            .as_ref()
            .unwrap_or(&self.partition.operations().tenants);
        let managed = accounts.get(&tenant);
        managed.is_some_and(|managed| managed.is_suspended)
    }

    /// Reports the outcome of a command of this owner, if the command concerns a schedule.
    #[inline]
    pub(super) fn follow_own_schedule(
        &mut self,
        command: &Command,
        outcome: &Result<Outcome, QueueError>,
        turn: &mut Turn<R>,
    ) {
        if let Some((queue, name, advance)) = command.schedule() {
            self.report_step((queue, name.clone()), advance, outcome, turn);
        }
    }

    /// Updates the ticker (the owner's timetable of schedule checks) after a command that another node proposed, or a
    /// command of this owner whose outcome was unknown.
    pub(super) fn follow_foreign_schedule(&mut self, command: &Command) {
        if let Some((queue, name, _)) = command.schedule() {
            self.ticker.changed(&self.partition, (queue, name.clone()));
        }
    }

    /// Retries a schedule's step that the journal has rejected, or may have lost.
    pub(super) fn give_up_schedule(&mut self, command: &Command, turn: &mut Turn<R>) {
        if let Some((queue, name, Some(_))) = command.schedule() {
            let key = (queue, name.clone());
            if self.leads {
                self.refuse_tick(key, &"the journal has not confirmed the entry", turn);
            } else {
                self.ticker.changed(&self.partition, key);
            }
        }
    }

    fn report_step(
        &mut self,
        key: ScheduleKey,
        advance: Option<Advance>,
        outcome: &Result<Outcome, QueueError>,
        turn: &mut Turn<R>,
    ) {
        match (advance, outcome.as_ref().and_then(Outcome::added_one)) {
            (None, _)
            | (_, Err(QueueError::Schedule(_) | QueueError::NoSuchQueue | QueueError::Elsewhere)) => {}
            (Some(_), Err(refused)) => return self.refuse_tick(key, refused, turn),
            (Some(advance), Ok(is_added)) => {
                let is_held = !is_added && matches!(outcome, Ok(Outcome::Enqueued(_)));
                self.log_step(&key, advance, is_added, advance.is_overlap || is_held, turn);
            }
        }
        self.ticker.changed(&self.partition, key);
    }

    fn log_step(
        &mut self,
        key: &ScheduleKey,
        advance: Advance,
        is_added: bool,
        is_overlap: bool,
        turn: &mut Turn<R>,
    ) {
        let Advance { to, missed, .. } = advance;
        let counts = [
            ("submitted", is_added.into()),
            ("missed", missed),
            ("overlap", is_overlap.into()),
        ];
        let counts = counts.into_iter().filter(|(_, ticks)| *ticks > 0);
        turn.jobs
            .extend(counts.map(|(outcome, ticks)| JobCount::Ticks(outcome, ticks)));

        let queue = self.partition.queue(key.0).map(Queue::key);
        let schedule = &*key.1;
        let is_routine = is_added && missed == 0;
        let is_shown = !is_routine && self.job_log.has_room(queue.map(|key| key.tenant), self.monotonic);
        let what = match (missed > 0 || is_overlap, is_added) {
            (true, _) => "a schedule skipped ticks",
            (false, true) => "a schedule ticked",
            (false, false) => "a schedule follows a jump of the wall clock",
        };

        let queue = queue.map(field::display);
        let unix_time = to.as_seconds();
        if is_shown {
            info!(target: "jobs", queue, schedule, unix_time, missed, overlap = is_overlap, "{what}");
        } else {
            debug!(target: "jobs", queue, schedule, unix_time, missed, overlap = is_overlap, "{what}");
        }
    }

    fn refuse_tick(&mut self, key: ScheduleKey, reason: &dyn Display, turn: &mut Turn<R>) {
        const WHAT: &str = "a schedule cannot tick, and tries again";
        turn.jobs.push(JobCount::Ticks("refused", 1));
        if let Some(schedule) = self.partition.find_schedule(&key) {
            self.ticker.record_rejection(schedule, reason.to_string());
        }

        let queue = self.partition.queue(key.0).map(Queue::key);
        let schedule = &*key.1;
        let is_shown = self.ticker.retry(key.clone(), self.monotonic)
            && self.job_log.has_room(queue.map(|key| key.tenant), self.monotonic);
        let queue = queue.map(field::display);
        if is_shown {
            warn!(target: "jobs", queue, schedule, %reason, "{WHAT}");
        } else {
            debug!(target: "jobs", queue, schedule, %reason, "{WHAT}");
        }
    }

    /// Returns the reply with one schedule.
    pub(super) fn show_schedule(&self, key: &QueueKey, name: Word) -> Reply {
        let Some(queue) = self.partition.queue_id(key) else {
            return missing();
        };
        match self.partition.find_schedule(&(queue, name)).cloned() {
            Some(schedule) => Reply::Schedule(Box::new(ScheduleAnswer {
                schedule,
                is_new: false,
            })),
            None => Reply::Refused(ScheduleError::Missing.into()),
        }
    }

    /// Returns the reply with a page of a queue's schedules.
    pub(super) fn list_schedules(&self, key: &QueueKey, after: Option<Word>, max: usize) -> Reply {
        let page = |queue| Reply::Schedules(self.partition.schedule_page(queue, after, max));
        self.partition.queue_id(key).map_or_else(missing, page)
    }

    /// Returns the reply with the overdue ticks of the named schedules of a queue.
    pub(super) fn overdue_ticks(&self, key: &QueueKey, names: Vec<Word>) -> Reply {
        let Some(queue) = self.partition.queue_id(key) else {
            return missing();
        };
        let ticks = names
            .into_iter()
            .filter_map(|name| self.overdue_tick((queue, name)));
        Reply::OverdueTicks(ticks.collect())
    }

    fn overdue_tick(&self, key: ScheduleKey) -> Option<OverdueTick> {
        let cause = self.ticker.rejection(&key)?.to_owned();
        let schedule = self.partition.find_schedule(&key)?;
        let timetable = Timetable::new(&schedule.definition.timing).ok();
        let at = timetable.and_then(|timetable| timetable.after(schedule.coverage.current().until));

        // The rejected step may only have followed a jump of the clock, with no tick due.
        let now = self.schedule_clock.now(self.stepped.wall);
        if at.is_some_and(|at| at > now) {
            return None;
        }

        let (_, name) = key;
        Some(OverdueTick { name, at, cause })
    }
}

const BEYOND_THE_CALENDAR: &str = "the wall clock's year is outside the range of the calendar";

fn step_without_job(schedule: &Schedule, advance: Advance) -> Command {
    let change = ScheduleChange {
        name: schedule.name.clone(),
        step: ScheduleStep::Advance(advance),
    };
    Command::Schedule {
        queue: schedule.queue,
        change: Box::new(change),
    }
}
