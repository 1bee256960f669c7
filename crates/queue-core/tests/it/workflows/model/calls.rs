//! What the calls of workers, senders of signals and operators do in the model. Of the limits, random sequences reach only the depth.

use std::collections::BTreeSet;

use job_core::{PartType, State, WaitFor};
use queue_core::{FollowUpError, QueueError, WorkflowError};

use super::{Absence, Job, Key, Model, Part, ending_part};
use crate::workflows::ops::{Answer, Decision, LEASE_SECONDS, MAX_ATTEMPTS, Name, New, Value, Work};

const DEPTH_MAX: u8 = 8;
const NO_JOB: Answer = Answer::Error(QueueError::NoSuchJob);

impl Model {
    pub(super) fn work(&mut self, name: Name, lease: usize, work: &Work) -> Answer {
        let Some(job) = self.jobs.get(&name) else {
            return if *work == Work::GiveBack {
                Answer::Done
            } else {
                NO_JOB
            };
        };
        let (has_it, has_succeeded) = (job.lease == Some(lease), job.state == State::Succeeded);
        let is_repeated = job.settled_by == Some(lease) && has_succeeded == matches!(work, Work::Succeed(_));
        match work {
            Work::GiveBack => {
                if has_it && !job.is_confirmed && job.absence != Some(Absence::GivenBack) {
                    self.give_back(name);
                }
                return Answer::Done;
            }
            Work::Wait(..) if is_repeated => return Answer::Parts(State::Waiting, Vec::new()),
            Work::Succeed(_) | Work::Retry(_) | Work::FailForGood if is_repeated => {}
            Work::Add(_) | Work::Wait(..) if !has_it => return Answer::Workflow(WorkflowError::LeaseLost),
            _ if !has_it => return Answer::Refused,
            Work::Retry(_) | Work::FailForGood if job.absence.is_some() => return Answer::Refused,
            Work::Add(parts) => {
                self.regain(name);
                return self.add(name, parts);
            }
            Work::Wait(target, wait, seconds) => {
                self.regain(name);
                return self.wait(name, (*target, wait), *seconds);
            }
            Work::Heartbeat => {
                self.regain(name);
                self.extend_lease(name);
            }
            Work::Succeed(output) => {
                self.settle(name, State::Succeeded);
                self.job(name).output = *output;
            }
            Work::Retry(seconds) => self.fail(name, Some(*seconds)),
            Work::FailForGood => self.fail(name, None),
        }
        Answer::State(self.jobs[&name].state)
    }

    fn give_back(&mut self, name: Name) {
        let job = self.job(name);
        job.attempt -= 1;
        job.crashes -= u32::from(job.absence == Some(Absence::Lapsed));
        match job.is_cancel_requested {
            true => self.leave(name, State::Cancelled),
            false => (job.state, job.absence, job.deadline) = (State::Queued, Some(Absence::GivenBack), None),
        }
    }

    /// A worker that is back before another one got its job has it again.
    fn regain(&mut self, name: Name) {
        let job = self.job(name);
        if let Some(absence) = job.absence.take() {
            job.attempt += u32::from(absence == Absence::GivenBack);
            (job.state, job.crashes) = (State::Running, 0);
            self.extend_lease(name);
            self.cases.insert("a lease is regained");
        }
    }

    fn extend_lease(&mut self, name: Name) {
        let deadline = self.after(LEASE_SECONDS);
        let job = self.job(name);
        (job.deadline, job.is_confirmed) = (deadline, true);
    }

    /// Ends an attempt at the word of its worker. A job that was asked to stop is cancelled, unless it has succeeded.
    fn settle(&mut self, name: Name, state: State) -> State {
        let job = self.job(name);
        job.settled_by = job.lease;
        let stops = job.is_cancel_requested && state != State::Succeeded;
        let state = if stops { State::Cancelled } else { state };
        self.leave(name, state);
        state
    }

    fn fail(&mut self, name: Name, retry_seconds: Option<u32>) {
        let job = self.job(name);
        (job.failures, job.crashes) = (job.failures + 1, 0);
        let retry_seconds = retry_seconds.filter(|_| job.failures < MAX_ATTEMPTS);
        let state = retry_seconds.map_or(State::Quarantined, |_| State::Waiting);
        if self.settle(name, state) == State::Waiting {
            let delay = retry_seconds.filter(|seconds| *seconds > 0);
            self.job(name).deadline = delay.and_then(|seconds| self.after(seconds));
        }
    }

    fn add(&mut self, name: Name, parts: &[New]) -> Answer {
        let depth = self.jobs[&name].parent.map_or(0, |(_, depth)| depth) + 1;
        if let Some(error) = self.refusal(name, parts, depth) {
            return Answer::Workflow(error);
        }
        let mut named = Vec::new();
        for new in parts {
            let is_new = !self.jobs[&name].parts.contains_key(&new.key());
            named.push((new.key(), is_new));
            let part = match *new {
                _ if !is_new => continue,
                New::Step(_, value) => Part::Value {
                    value,
                    is_lost: false,
                },
                New::Child(_, job, payload) => {
                    self.jobs.insert(job, Job::new(payload, Some((name, depth))));
                    Part::Child {
                        job,
                        payload,
                        is_lost: false,
                    }
                }
            };
            self.record(name, new.key(), part);
        }
        self.answer(name, named)
    }

    /// Gives a running job a part, which shows that it has got further.
    fn record(&mut self, name: Name, key: Key, part: Part) {
        let job = self.job(name);
        job.parts.insert(key, part);
        job.reset_counts();
        job.is_confirmed = true;
    }

    fn refusal(&mut self, name: Name, parts: &[New], depth: u8) -> Option<WorkflowError> {
        let (mut keys, mut children) = (BTreeSet::new(), BTreeSet::new());
        for (position, new) in (0..).zip(parts) {
            let refuse = |reason| Some(WorkflowError::Part(position, reason));
            if !keys.insert(new.key()) {
                return refuse(FollowUpError::Malformed);
            }
            let New::Child(_, child, asked) = new else {
                continue;
            };
            match self.jobs[&name].parts.get(&new.key()) {
                Some(Part::Child { payload, .. }) if payload != asked => {
                    self.cases.insert("a child differs");
                    return Some(WorkflowError::OtherChild(position));
                }
                Some(_) => {}
                None if !self.queues.contains(&child.0) => return refuse(FollowUpError::NoSuchQueue),
                None if self.jobs.contains_key(child) || !children.insert(child) => {
                    return refuse(FollowUpError::Conflict);
                }
                None => {}
            }
        }
        (!children.is_empty() && depth > DEPTH_MAX).then_some(WorkflowError::TooDeep)
    }

    fn answer(&self, name: Name, named: Vec<(Key, bool)>) -> Answer {
        let parts = named
            .iter()
            .map(|(key, is_new)| (self.see_part(name, key), *is_new));
        Answer::Parts(self.jobs[&name].state, parts.collect())
    }

    fn wait(&mut self, name: Name, (target, wait): (WaitFor, &str), seconds: u32) -> Answer {
        let key = ending_part(target, wait);
        if self.is_over(name, target, wait) {
            let known = self.jobs[&name].parts.get(&key);
            self.cases
                .extend(matches!(known, Some(Part::Value { .. })).then_some("a wait finds its signal"));
            return self.answer(name, Vec::from_iter(known.map(|_| (key, false))));
        }
        if seconds == 0 {
            self.record(name, key.clone(), Part::TimedOut);
            return self.answer(name, vec![(key, false)]);
        }
        if self.settle(name, State::Waiting) == State::Waiting {
            let deadline = self.after(seconds);
            let job = self.job(name);
            (job.wait, job.deadline) = (Some((target, wait.to_owned())), deadline);
            job.attempt -= 1;
        }
        self.answer(name, Vec::new())
    }

    pub(super) fn signal(&mut self, to: Name, name: &str, value: Value) -> Answer {
        let Some(job) = self.jobs.get_mut(&to) else {
            return NO_JOB;
        };
        let key = (PartType::Signal, name.to_owned());
        let (case, error) = match job.parts.get(&key) {
            Some(Part::Value { value: first, .. }) if *first == value => {
                return self.answer(to, vec![(key, false)]);
            }
            Some(Part::TimedOut) => ("a signal is late", WorkflowError::TooLate),
            Some(_) => ("a signal differs", WorkflowError::OtherValue),
            None if job.has_ended() => ("a signal finds its job ended", WorkflowError::Ended),
            None => {
                job.parts.insert(
                    key.clone(),
                    Part::Value {
                        value,
                        is_lost: false,
                    },
                );
                if job.wait == Some((WaitFor::Signal, name.to_owned())) {
                    self.cases.insert("a signal wakes");
                    self.end_wait(to);
                }
                return self.answer(to, vec![(key, true)]);
            }
        };
        self.cases.insert(case);
        Answer::Workflow(error)
    }

    pub(super) fn decide(&mut self, name: Name, decision: Decision) -> Answer {
        let Some(job) = self.jobs.get(&name) else {
            return NO_JOB;
        };
        match decision {
            Decision::Replay { payload, is_fresh } => return self.replay(name, payload, is_fresh),
            _ if job.has_ended() => return Answer::Refused,
            Decision::Cancel { is_forced } => self.cancel(name, is_forced),
            Decision::Discard => self.leave(name, State::Discarded),
            Decision::Run if job.state == State::Quarantined => return Answer::Refused,
            Decision::Run if job.wait.is_some() => self.end_wait(name),
            Decision::Run if job.state == State::Waiting && job.deadline.is_some() => {
                self.leave(name, State::Queued)
            }
            Decision::Run => {}
        }
        Answer::State(self.jobs[&name].state)
    }

    fn replay(&mut self, name: Name, payload: Option<Value>, is_fresh: bool) -> Answer {
        let job = &self.jobs[&name];
        let was_given_up = matches!(job.state, State::Cancelled | State::Discarded);
        if !(job.state == State::Quarantined || (was_given_up && payload.is_some())) {
            return Answer::Refused;
        }
        let (drops, has_parts) = (
            is_fresh || payload.is_some_and(|new| new != job.payload),
            !job.parts.is_empty(),
        );
        self.cases.extend(has_parts.then_some(if drops {
            "a replay drops parts"
        } else {
            "a replay keeps parts"
        }));
        if drops {
            self.abandoned.extend(job.children());
            self.job(name).parts.clear();
        }
        self.leave(name, State::Queued);
        let job = self.job(name);
        (job.payload, job.is_cancel_requested) = (payload.unwrap_or(job.payload), false);
        job.reset_counts();
        payload.map_or(Answer::State(State::Queued), |_| Answer::Done)
    }
}
