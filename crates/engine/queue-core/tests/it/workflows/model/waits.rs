//! The waits of a job in the model: a single one, or a set whose waits have dates.

use std::collections::BTreeSet;

use job_core::{PartType, State, WaitFor};
use queue_core::{FollowUpError, WorkflowError};

use super::{Deadline, Key, Model, Part};
use crate::workflows::ops::{Answer, Name, NewWait};

#[derive(Debug, Clone)]
pub(super) struct ModelWait {
    pub(super) target: WaitFor,
    pub(super) name: String,
    date: Deadline,
}

impl ModelWait {
    pub(super) const fn is_for_room(&self) -> bool {
        matches!(self.target, WaitFor::Room(_))
    }

    /// Returns the key of the part that the wait's timeout records.
    fn timeout(&self) -> Key {
        let closes = self.target == WaitFor::Signal;
        let kind = if closes { PartType::Signal } else { PartType::Timer };
        (kind, self.name.clone())
    }
}

impl Model {
    fn pending(&self, (target, name, seconds): &NewWait) -> ModelWait {
        ModelWait {
            target: target.clone(),
            name: name.clone(),
            date: (self.second + seconds, self.operations),
        }
    }

    /// Returns the part that has permanently ended a wait.
    fn ending_part(&self, name: Name, wait: &ModelWait) -> Option<Key> {
        let mut keys = vec![wait.timeout()];
        if let WaitFor::SignalOf(signal) = &wait.target {
            keys.push((PartType::Signal, signal.to_string()));
        }
        let is_there = |key: &Key| !wait.is_for_room() && self.jobs[&name].parts.contains_key(key);
        keys.into_iter().find(is_there)
    }

    /// Whether the awaited event has happened, or the wait has already timed out.
    fn is_over(&self, name: Name, wait: &ModelWait) -> bool {
        let parts = self.jobs[&name].parts.iter();
        let children: Vec<_> = parts.filter(|((kind, _), _)| *kind == PartType::Child).collect();
        let prefix = format!("{}.", wait.name);
        let has_named = children.iter().any(|((_, name), _)| name.starts_with(&prefix));

        let is_covered = |child: &str| match child.strip_prefix(&prefix) {
            rest if wait.target == WaitFor::Gather => rest.is_some_and(|rest| rest.parse::<u32>().is_ok()),
            rest => rest.is_some() || !has_named,
        };
        let is_open = |part: &Part| matches!(part, Part::Child { job, .. } if self.jobs[job].is_open());
        let has_open = children
            .iter()
            .any(|((_, name), part)| is_covered(name) && is_open(part));

        let is_for_children = matches!(wait.target, WaitFor::Children | WaitFor::Gather);
        self.ending_part(name, wait).is_some() || (is_for_children && !has_open)
    }

    /// Records the timeout of a wait that is not over, and returns whether a timeout was recorded.
    fn time_out(&mut self, name: Name, wait: &ModelWait) -> bool {
        if wait.is_for_room() || self.is_over(name, wait) {
            return false;
        }
        let is_for_children = matches!(wait.target, WaitFor::Children | WaitFor::Gather);
        self.cases.insert(if is_for_children {
            "a gather times out"
        } else {
            "a wait times out"
        });
        self.job(name).insert(wait.timeout(), Part::TimedOut);
        true
    }

    /// Ends the waits that are over or due, and wakes the job if any wait ended. `is_forced` makes the first
    /// wait due.
    pub(super) fn end_waits(&mut self, name: Name, is_forced: bool) {
        let waits = self.jobs[&name].waits.clone();
        let happened = waits.iter().find(|wait| self.is_over(name, wait));
        let forced = waits
            .first()
            .filter(|_| is_forced && happened.is_none())
            .map(|first| first.date);

        let second = self.second;
        let has_dates = !self.jobs[&name].has_single_wait;
        let is_due = |wait: &&ModelWait| (has_dates && wait.date.0 <= second) || Some(wait.date) == forced;
        let due: Vec<_> = waits.iter().filter(is_due).collect();
        let timed_out: Vec<_> = due
            .iter()
            .copied()
            .filter(|wait| self.time_out(name, wait))
            .collect();
        self.cases
            .extend((timed_out.len() > 1).then_some("several waits time out at once"));

        let open = waits
            .iter()
            .filter(|wait| !self.is_over(name, wait))
            .cloned()
            .collect();
        self.job(name).waits = open;

        if !self.jobs[&name].is_suspended || (happened.is_none() && due.is_empty()) {
            return;
        }

        self.leave(name, State::Queued);
        if let Some(cause) = happened.or(timed_out.first().copied()) {
            let job = self.job(name);
            job.woken_by = Some(cause.name.clone());
            job.reset_counts();
        }
    }

    /// Wakes the jobs whose children have ended, or whose dates have come.
    pub(super) fn wake(&mut self) {
        for name in self.names() {
            let job = &self.jobs[&name];
            if !job.is_suspended {
                continue;
            }

            if job.waits.iter().any(|wait| self.is_over(name, wait)) {
                let has_lost = job.parts.values().any(|part| matches!(part, Part::Gone));
                self.cases.insert(if has_lost {
                    "a lost child wakes"
                } else {
                    "a child wakes"
                });
            }

            self.end_waits(name, false);
        }
    }

    /// Times out the waits that were due before a signal arrived.
    pub(super) fn end_due_waits(&mut self, name: Name) {
        let job = &self.jobs[&name];
        if !job.has_single_wait && job.waits.iter().any(|wait| wait.date.0 <= self.second) {
            self.cases.insert("a signal finds a wait due");
            self.end_waits(name, false);
        }
    }

    /// Ends the waits for a signal that has just been stored.
    pub(super) fn receive_signal(&mut self, name: Name, key: &Key) {
        let job = &self.jobs[&name];
        if job
            .waits
            .iter()
            .any(|wait| self.ending_part(name, wait).as_ref() == Some(key))
        {
            self.cases.extend(job.is_suspended.then_some("a signal wakes"));
            self.end_waits(name, false);
        }
    }

    fn suspend(&mut self, name: Name, waits: Vec<ModelWait>, is_single: bool) {
        if self.settle(name, State::Waiting) == State::Waiting {
            let deadline = Some((waits[0].date.0, self.operations));
            let job = self.job(name);
            job.waits = waits;
            job.deadline = deadline;
            job.woken_by = None;
            job.is_suspended = true;
            job.has_single_wait = is_single;
            job.is_cut_off = false;
            job.attempt -= 1;
        }
    }

    pub(super) fn wait(&mut self, name: Name, new: &NewWait) -> Answer {
        let wait = self.pending(new);

        if self.is_over(name, &wait) {
            let known = self.ending_part(name, &wait);
            let is_value = |key: &Key| matches!(self.jobs[&name].parts[key], Part::Value { .. });
            let is_signal = known.as_ref().is_some_and(is_value);
            self.cases.extend(is_signal.then_some("a wait finds its signal"));
            return self.answer(name, known.map(|key| (key, false)).into_iter().collect());
        }

        if new.2 == 0 {
            self.record(name, wait.timeout(), Part::TimedOut);
            return self.answer(name, vec![(wait.timeout(), false)]);
        }

        self.suspend(name, vec![wait], true);
        self.answer(name, Vec::new())
    }

    pub(super) fn wait_any(&mut self, name: Name, new: &[NewWait], stays: bool, seen: u32) -> Answer {
        let asked: Vec<_> = new.iter().map(|wait| self.pending(wait)).collect();

        let mut keys = BTreeSet::new();
        let is_repeated = |(_, wait): &(u32, &ModelWait)| !wait.is_for_room() && !keys.insert(wait.timeout());
        if let Some((position, _)) = (0..).zip(&asked).find(is_repeated) {
            return Answer::Workflow(WorkflowError::Part(position, FollowUpError::Malformed));
        }

        let is_same =
            |one: &ModelWait, other: &ModelWait| (&one.target, &one.name) == (&other.target, &other.name);
        let is_open = |wait: &&ModelWait| !wait.is_for_room() && !self.is_over(name, wait);
        let before = self.jobs[&name].waits.iter().filter(is_open);
        let mut set: Vec<_> = before
            .filter(|old| asked.iter().any(|wait| is_same(old, wait)))
            .cloned()
            .collect();

        let added = asked
            .iter()
            .filter(is_open)
            .filter(|wait| !set.iter().any(|old| is_same(old, wait)));
        let added: Vec<_> = added.cloned().collect();
        let has_new = !added.is_empty();
        self.cases
            .extend((!set.is_empty()).then_some("a wait keeps its date"));
        set.extend(added);
        set.sort_by_key(|wait| wait.date);

        let second = self.second;
        let due: Vec<_> = set.iter().filter(|wait| wait.date.0 <= second).collect();
        for wait in &due {
            self.time_out(name, wait);
        }
        if !due.is_empty() {
            self.job(name).advance();
        }
        set.retain(|wait| !self.is_over(name, wait));

        let over = (0..).zip(&asked).filter(|(_, wait)| self.is_over(name, wait));
        let over: Vec<u32> = over.map(|(position, _)| position).collect();

        let suspends = !stays && over.is_empty() && !asked.is_empty();
        if suspends {
            set.extend(asked.iter().rfind(|wait| wait.is_for_room()).cloned());
            set.sort_by_key(|wait| wait.date);
            self.suspend(name, set, false);
        } else {
            self.job(name).waits = set;
        }

        if suspends || has_new {
            self.job(name).act(seen);
        }
        Answer::Over(self.jobs[&name].state, over)
    }
}
