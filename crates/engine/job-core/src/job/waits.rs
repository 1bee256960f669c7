//! The pending waits of a job. A job has either a single wait, which is timed by the state clock, or a set of waits,
//! which have wall clock deadlines and persist across runs.

use std::collections::BTreeMap;

use types::{Timestamp, WallTime};

use super::{EventRefusal, Job, Moment, State, Verdict};
use crate::limits::CLAIMED_WAITS_MAX;
use crate::timeline::EventKind;
use crate::workflow::WaitSet;
use crate::{PartName, PendingWait, SAFE_DEFAULTS_LEVEL, Wait, WaitFor, Word, legacy};

/// Minimum amount by which the state clock must outrun the wall clock before wait deadlines are moved earlier. A
/// smaller difference is treated as rounding, or as clock skew between two nodes.
const LEAD_MILLIS_MIN: u64 = 1_000;

impl Job {
    /// Returns the pending waits, earliest deadline first.
    pub fn waits(&self) -> &[PendingWait] {
        let single = self.workflow().and_then(|workflow| workflow.wait.as_ref());
        single.map_or(self.waits_of_set(), std::slice::from_ref)
    }

    fn waits_of_set(&self) -> &[PendingWait] {
        let set = self.workflow().and_then(|workflow| workflow.run.set.as_ref());
        set.map_or(&[], |set| &set.waits)
    }

    fn set_mut(&mut self) -> Option<&mut WaitSet> {
        self.tail.extras.workflow.as_mut()?.run.set.as_mut()
    }

    /// Moves the deadlines of the wait set earlier by the amount that the state clock has outrun the wall clock.
    ///
    /// As a result, setting the wall clock back does not prolong the waits, and a test that advances the state clock
    /// also advances the waits.
    pub fn follow_clock(&mut self, now: Moment) {
        let Some(set) = self.set_mut() else {
            return;
        };

        let passed = now.at.as_millis().saturating_sub(set.at.as_millis());
        let expected = set.wall.as_millis().saturating_add(passed);
        let lead = expected.saturating_sub(now.wall.as_millis());

        if lead >= LEAD_MILLIS_MIN {
            for pending in &mut set.waits {
                pending.since = WallTime::from_millis(pending.since.as_millis().saturating_sub(lead));
            }
            set.wall = now.wall;
            set.at = now.at;
        }
    }

    /// Converts the wait set's timestamp to another partition's state clock.
    pub fn shift_waits(&mut self, shift: impl Fn(Timestamp) -> Timestamp) {
        if let Some(set) = self.set_mut() {
            set.at = shift(set.at);
        }
    }

    /// Returns the wait with the earliest deadline if the job is suspended. A suspended job is not delivered until one
    /// of its waits ends.
    pub fn awaited(&self) -> Option<&PendingWait> {
        let workflow = self.workflow()?;
        let is_suspended = workflow.wait.is_some() || workflow.run.is_suspended;
        if is_suspended { self.waits().first() } else { None }
    }

    /// Returns the capacity that the job is waiting for, if any: the size in bytes of a result to store, or 0 if the
    /// job waits to add a child.
    pub fn awaited_room(&self) -> Option<u32> {
        self.waits().iter().find_map(|pending| pending.wait.room_bytes())
    }

    /// Returns whether any pending wait is for children.
    pub fn waits_for_children(&self) -> bool {
        self.waits().iter().any(|pending| pending.wait.is_for_children())
    }

    /// Returns how many of `waits` are not already pending.
    pub fn count_new_waits(&self, waits: &[Wait]) -> usize {
        let known = self.waits().iter();
        let known: BTreeMap<_, _> = known
            .map(|known| (known.wait.timeout_key(), &known.wait.target))
            .collect();
        waits
            .iter()
            .filter(|wait| known.get(&wait.timeout_key()) != Some(&&wait.target))
            .count()
    }

    /// Returns the earliest deadline among the job's concurrent waits, if the job is suspended on those waits.
    pub(crate) fn wakes_at(&self) -> Option<WallTime> {
        if !self.workflow()?.run.is_suspended {
            return None;
        }

        self.waits_of_set().first().map(PendingWait::until)
    }

    /// Returns the waits in the set whose deadlines have passed, earliest first.
    pub fn due_waits(&self, now: WallTime) -> &[PendingWait] {
        let waits = self.waits_of_set();
        &waits[..waits.partition_point(|pending| pending.until() <= now)]
    }

    /// Assigns start times to `waits`, and sorts the waits by deadline. A wait that is already pending keeps its start
    /// time, and a new wait starts at `now`.
    pub fn dated_waits(&self, waits: &[Wait], now: WallTime) -> Vec<PendingWait> {
        let known = self.waits().iter().enumerate();
        let known: BTreeMap<_, _> = known
            .map(|(place, known)| (known.wait.timeout_key(), (place, known)))
            .collect();

        let date = |wait: &Wait| match known.get(&wait.timeout_key()) {
            Some((place, pending)) if pending.wait.target == wait.target => (*place, (*pending).clone()),
            Some(_) | None => (
                usize::MAX,
                PendingWait {
                    wait: wait.clone(),
                    since: now,
                },
            ),
        };

        let mut dated: Vec<_> = waits.iter().map(date).collect();
        dated.sort_by_key(|(place, pending)| (pending.until(), *place));
        dated.into_iter().map(|(_, pending)| pending).collect()
    }

    /// Replaces the wait set with `waits`, which must be sorted by deadline.
    pub fn set_waits(&mut self, waits: Vec<PendingWait>, now: Moment) {
        let wall = now.wall;
        let at = now.at;
        let set = (!waits.is_empty()).then_some(WaitSet { waits, wall, at });
        self.change_workflow(|workflow| workflow.run.set = set);
    }

    /// Replaces the wait set with the remaining `waits`. Has no effect if the job has a single wait instead of a set:
    /// that wait stays until the job wakes.
    pub fn keep_waits(&mut self, waits: Vec<PendingWait>, now: Moment) {
        if self.workflow().is_some_and(|workflow| workflow.wait.is_none()) {
            self.set_waits(waits, now);
        }
    }

    /// Suspends the running job until a single wait ends. The run does not count as an attempt.
    pub fn begin_wait(&mut self, wait: Wait, now: Moment) -> Result<Verdict, EventRefusal> {
        let verdict = self.suspend(&wait.target, wait.seconds, now)?;
        if !self.has_ended() {
            let since = now.wall;
            self.drop_set();
            self.change_workflow(|workflow| workflow.wait = Some(PendingWait { wait, since }));
        }
        Ok(verdict)
    }

    /// Suspends the running job until one of `waits` ends. The waits must be sorted by deadline.
    pub fn begin_waits(&mut self, waits: Vec<PendingWait>, now: Moment) -> Result<Verdict, EventRefusal> {
        let Some(first) = waits.first() else {
            return self.require_running().map(|()| Verdict::Keep);
        };

        let millis = first.until().as_millis().saturating_sub(now.wall.as_millis());
        let seconds = u32::try_from(millis.div_ceil(1_000)).unwrap_or(u32::MAX);
        let verdict = self.suspend(&first.wait.target, seconds, now)?;

        if !self.has_ended() {
            self.set_waits(waits, now);
            self.change_workflow(|workflow| workflow.run.is_suspended = true);
        }
        Ok(verdict)
    }

    fn suspend(&mut self, target: &WaitFor, seconds: u32, now: Moment) -> Result<Verdict, EventRefusal> {
        self.require_running()?;
        if self.is_cancel_requested {
            return Ok(self.end(State::Cancelled, EventKind::Cancelled, now));
        }

        self.attempt -= 1;
        self.state = State::Waiting;
        self.withdraw_steps();
        self.set_resuming(true);
        let target = Word::known(target.name());
        self.events
            .push(EventKind::WaitStarted, now.wall, seconds.into(), Some(&target));

        self.change_workflow(|workflow| {
            (workflow.run.woken_by, workflow.run.accepts_divergence) = (None, false)
        });
        Ok(Verdict::Delay(seconds))
    }

    /// Ends the job's suspension, because the event that `cause` waited for has happened or because `cause` has timed
    /// out.
    pub fn wake(&mut self, cause: &Wait, has_timed_out: bool, now: Moment) -> Verdict {
        let word = if has_timed_out {
            "timed_out"
        } else {
            cause.target.name()
        };
        self.events
            .push(EventKind::WaitEnded, now.wall, 0, Some(&Word::known(word)));
        self.state = State::Queued;

        // A job that only waited for capacity or for a retry has made no progress, so its failure count is kept.
        if cause.leaves_record() {
            self.advance();
            // Below level 23, a job does not store which wait has ended.
            if now.level >= legacy::LEVEL_23 {
                self.change_workflow(|workflow| workflow.run.woken_by = Some(cause.name.clone()));
            }
        } else if cause.is_for_retry() && now.level >= SAFE_DEFAULTS_LEVEL {
            // A failed attempt may have had its effect, so a run that does not reach the step has changed its path.
            // Below level 27, a job does not store the step.
            self.change_workflow(|workflow| workflow.run.woken_by = Some(cause.name.clone()));
        }

        Verdict::Show
    }

    /// Removes the pending wait with this name, because the handler has recorded that it no longer waits.
    pub fn drop_wait(&mut self, name: &PartName, now: Moment) {
        let mut waits = self.waits_of_set().to_vec();
        waits.retain(|pending| pending.wait.name != *name);
        if waits.len() < self.waits_of_set().len() {
            self.set_waits(waits, now);
        }
    }

    /// Returns the names of the wait that woke the job and of the pending waits.
    pub fn claimed_waits(&self) -> impl Iterator<Item = &PartName> {
        let woken_by = self
            .workflow()
            .and_then(|workflow| workflow.run.woken_by.as_ref());
        let pending = self.waits().iter().map(|pending| &pending.wait.name);
        woken_by.into_iter().chain(pending)
    }

    /// Removes the fields that a worker does not need from a copy of the job, because they could exceed the size limit
    /// of responses between nodes.
    pub fn trim_for_claim(&mut self, level: u32) {
        self.tail.extras.earlier_errors.clear();
        if self.is_failing() {
            self.tail.extras.timeout_seconds = self.timeout_seconds();
        } else {
            self.tail.extras.error_detail = None;
        }

        // Below level 26, a claim lists no pending waits.
        if level < legacy::LEVEL_26 {
            self.drop_set();
        } else if let Some(set) = self.set_mut() {
            set.waits.truncate(CLAIMED_WAITS_MAX);
        }

        if let Some(workflow) = &mut self.tail.extras.workflow {
            workflow.path_changes.clear();
            workflow.cancelled_groups.clear();
            if let Some(inbox) = &mut workflow.inbox {
                inbox.ids.clear();
                inbox.receivers.clear();
            }
        }
    }

    /// Drops the job's set of concurrent waits, if any.
    pub fn drop_set(&mut self) {
        if self.set_mut().is_some() {
            self.change_workflow(|workflow| workflow.run.set = None);
        }
    }
}
