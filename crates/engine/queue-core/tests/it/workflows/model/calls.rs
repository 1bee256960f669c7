//! The model's rules for calls of workers, signal senders and operators. Depth is the only limit that random
//! sequences reach.

use std::collections::BTreeSet;

use job_core::{PartType, State};
use queue_core::{FollowUpError, QueueError, WorkflowError};

use super::{Absence, Job, Key, Model, Part};
use crate::workflows::ops::{Answer, Decision, LEASE_SECONDS, MAX_ATTEMPTS, Name, NewPartKind, Value, Work};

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

        let has_it = job.lease == Some(lease);
        let has_succeeded = job.state == State::Succeeded;
        // A cancel can overtake a success, so the repeat of any report may find the job cancelled.
        let fits = has_succeeded == matches!(work, Work::Succeed(_)) || job.state == State::Cancelled;
        let is_repeated = job.settled_by == Some(lease) && fits;

        match work {
            Work::GiveBack => {
                if has_it && !job.is_confirmed && job.absence != Some(Absence::GivenBack) {
                    self.give_back(name);
                }
                return Answer::Done;
            }
            Work::Wait(..) if is_repeated => return Answer::Parts(State::Waiting, Vec::new()),
            Work::WaitAny { stays: false, .. } if is_repeated => {
                return Answer::Over(State::Waiting, Vec::new());
            }
            Work::Succeed(_) | Work::Retry(_) | Work::FailForGood if is_repeated => {}
            Work::Add(_) | Work::AddAfter(..) | Work::Wait(..) | Work::WaitAny { .. } if !has_it => {
                return Answer::Workflow(WorkflowError::LeaseLost);
            }
            _ if !has_it => return Answer::Refused,
            Work::Retry(_) | Work::FailForGood if job.absence.is_some() => return Answer::Refused,
            Work::Add(parts) => {
                self.regain(name);
                return self.add(name, parts, 0);
            }
            Work::AddAfter(seen, parts) => {
                self.regain(name);
                return self.add(name, parts, *seen);
            }
            Work::WaitAny { waits, stays, seen } => {
                self.regain(name);
                return self.wait_any(name, waits, *stays, *seen);
            }
            Work::Wait(target, wait, seconds) => {
                self.regain(name);
                return self.wait(name, &(target.clone(), wait.clone(), *seconds));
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
        job.is_cut_off = job.was_cut_off;
        job.crashes -= u32::from(job.absence == Some(Absence::Lapsed));
        if job.is_cancel_requested {
            self.leave(name, State::Cancelled);
        } else {
            job.state = State::Queued;
            job.absence = Some(Absence::GivenBack);
            job.deadline = None;
        }
    }

    /// Returns a job to a worker that came back before another worker claimed the job.
    fn regain(&mut self, name: Name) {
        let job = self.job(name);
        if let Some(absence) = job.absence.take() {
            job.attempt += u32::from(absence == Absence::GivenBack);
            job.state = State::Running;
            job.crashes = 0;
            job.is_cut_off = true;
            self.extend_lease(name);
            self.cases.insert("a lease is regained");
        }
    }

    fn extend_lease(&mut self, name: Name) {
        let deadline = self.after(LEASE_SECONDS);
        let job = self.job(name);
        job.deadline = deadline;
        job.is_confirmed = true;
    }

    /// Ends an attempt on the worker's report. A job that was asked to stop is cancelled, unless the attempt
    /// succeeded.
    pub(super) fn settle(&mut self, name: Name, state: State) -> State {
        let job = self.job(name);
        job.settled_by = job.lease;
        let stops = job.is_cancel_requested && state != State::Succeeded;
        let state = if stops { State::Cancelled } else { state };
        self.leave(name, state);
        state
    }

    fn fail(&mut self, name: Name, retry_seconds: Option<u32>) {
        let job = self.job(name);
        job.failures += 1;
        job.crashes = 0;
        job.is_cut_off = false;
        let retry_seconds = retry_seconds.filter(|_| job.failures < MAX_ATTEMPTS);
        let state = retry_seconds.map_or(State::Quarantined, |_| State::Waiting);
        if self.settle(name, state) == State::Waiting {
            let delay = retry_seconds.filter(|seconds| *seconds > 0);
            self.job(name).deadline = delay.and_then(|seconds| self.after(seconds));
        }
    }

    fn add(&mut self, name: Name, parts: &[NewPartKind], seen: u32) -> Answer {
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
                NewPartKind::Step(_, value)
                | NewPartKind::Failed(_, value)
                | NewPartKind::Outcome(_, value) => Part::Value {
                    value,
                    has_failed: matches!(new, NewPartKind::Failed(..)),
                    is_lost: false,
                },
                NewPartKind::Child(_, job, payload) => {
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

        if named.iter().any(|(_, is_new)| *is_new) {
            self.job(name).act(seen);
        }
        self.answer(name, named)
    }

    /// Adds a part to a running job, which counts as progress.
    pub(super) fn record(&mut self, name: Name, key: Key, part: Part) {
        let job = self.job(name);
        job.insert(key, part);
        job.advance();
    }

    fn refusal(&mut self, name: Name, parts: &[NewPartKind], depth: u8) -> Option<WorkflowError> {
        let mut keys = BTreeSet::new();
        let mut children = BTreeSet::new();

        for (position, new) in (0..).zip(parts) {
            let refuse = |reason| Some(WorkflowError::Part(position, reason));
            if !keys.insert(new.key()) {
                return refuse(FollowUpError::Malformed);
            }

            let known = &self.jobs[&name].parts;
            if let NewPartKind::Outcome(gather, _) = new
                && !known.contains_key(&new.key())
                && !known.contains_key(&(PartType::Child, format!("{gather}.0")))
            {
                return Some(WorkflowError::NoGather(position));
            }

            let NewPartKind::Child(_, child, asked) = new else {
                continue;
            };
            match self.jobs[&name].parts.get(&new.key()) {
                Some(Part::Child { payload, .. } | Part::Kept { payload, .. }) if payload != asked => {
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

    pub(super) fn answer(&self, name: Name, named: Vec<(Key, bool)>) -> Answer {
        let parts = named
            .iter()
            .map(|(key, is_new)| (self.see_part(name, key), *is_new));
        Answer::Parts(self.jobs[&name].state, parts.collect())
    }

    pub(super) fn signal(&mut self, to: Name, name: &str, value: Value) -> Answer {
        if !self.jobs.contains_key(&to) {
            return NO_JOB;
        }

        self.end_due_waits(to);
        let job = self.jobs.get_mut(&to).unwrap();
        let key = (PartType::Signal, name.to_owned());

        let (case, error) = match job.parts.get(&key) {
            Some(Part::Value { value: first, .. }) if *first == value => {
                return self.answer(to, vec![(key, false)]);
            }
            Some(Part::TimedOut) => ("a signal is late", WorkflowError::TooLate),
            Some(_) => ("a signal differs", WorkflowError::OtherValue),
            None if job.has_ended() => ("a signal finds its job ended", WorkflowError::Ended),
            None => {
                let is_lost = false;
                let has_failed = false;
                job.insert(
                    key.clone(),
                    Part::Value {
                        value,
                        is_lost,
                        has_failed,
                    },
                );
                self.receive_signal(to, &key);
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
            Decision::Run if job.is_suspended => self.end_waits(name, true),
            Decision::Run if job.state == State::Waiting && job.deadline.is_some() => {
                self.leave(name, State::Queued)
            }
            Decision::Run => {}
        }

        Answer::State(self.jobs[&name].state)
    }

    /// Removes the failed steps that the handler has not acted on, unless the handler may have begun to act.
    fn clear_failures(&mut self, name: Name) {
        let job = self.job(name);
        let sequences = &job.sequences;
        let acted_on = job.acted_on;
        let count = job.parts.len();
        let is_kept = |key: &Key, part: &mut Part| {
            !matches!(part, Part::Value { has_failed: true, .. }) || sequences[key] <= acted_on
        };

        if !job.is_cut_off {
            job.parts.retain(is_kept);
        }

        let has_cleared = job.parts.len() < count;
        self.cases
            .extend(has_cleared.then_some("a replay clears a failure"));
    }

    fn replay(&mut self, name: Name, payload: Option<Value>, is_fresh: bool) -> Answer {
        let job = &self.jobs[&name];
        let was_given_up = matches!(job.state, State::Cancelled | State::Discarded);
        if !(job.state == State::Quarantined || (was_given_up && payload.is_some())) {
            return Answer::Refused;
        }

        let drops = is_fresh || payload.is_some_and(|new| new != job.payload);
        let has_parts = !job.parts.is_empty();
        self.cases.extend(has_parts.then_some(if drops {
            "a replay drops parts"
        } else {
            "a replay keeps parts"
        }));

        if drops {
            self.abandoned.extend(job.children());
            let job = self.job(name);
            (job.parts, job.sequences, job.waits) = Default::default();
            job.last_sequence = 0;
            job.acted_on = 0;
            job.woken_by = None;
        }

        self.clear_failures(name);
        self.leave(name, State::Queued);
        let job = self.job(name);
        job.payload = payload.unwrap_or(job.payload);
        job.is_cancel_requested = false;
        job.reset_counts();

        payload.map_or(Answer::State(State::Queued), |_| Answer::Done)
    }
}
