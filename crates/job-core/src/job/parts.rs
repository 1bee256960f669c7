//! What parts and waits make of a job, and the rows of parts that are no jobs.

use serde::{Deserialize, Deserializer, Serialize};
use types::WallTime;

use super::{Job, Moment, Refused, State, Verdict};
use crate::timeline::EventKind;
use crate::workflow::{Family, PartKey, Wait, Workflow};
use crate::{Extras, JobId, NewJob, Spec, Via, Word};

/// Where a part stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartState {
    /// The state of a child. A recorded step and a received signal have succeeded.
    Job(State),
    /// The time of its wait ended first.
    TimedOut,
    /// Its output is gone, or the queue of the child was purged or deleted.
    Lost,
}

impl PartState {
    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Job(state) => state.name(),
            Self::TimedOut => "timed_out",
            Self::Lost => "lost",
        }
    }
}

/// A part that is no job, and so has ended from the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Record {
    /// The result of a step or the value of a signal, with this digest.
    Value([u8; 8]),
    /// The time-out of a wait.
    TimedOut,
    /// What remains of a child whose queue was purged or deleted.
    Lost,
}

impl Job {
    /// Returns the row of a part that is no job. It has an empty id, which no client can name, and which lists tell without decoding.
    pub(crate) fn of_record(
        part: (Family, PartKey),
        record: Record,
        [started, ended]: [WallTime; 2],
    ) -> Self {
        let (state, event, digest) = match record {
            Record::Value(digest) => (State::Succeeded, EventKind::Succeeded, digest),
            Record::TimedOut => (State::Cancelled, EventKind::Cancelled, [0; 8]),
            Record::Lost => (State::Discarded, EventKind::Discarded, [0; 8]),
        };
        let new = NewJob {
            spec: Spec {
                id: JobId::none(),
                kind: None,
                payload_version: 0,
                digest,
                run_at: None,
            },
            source: None,
            created: None,
            max_attempts: Some(0),
            via: Via::Call,
            extras: Extras::default(),
        };
        let at = |wall| Moment {
            at: Default::default(),
            wall,
            level: 0,
        };
        let mut job = Self::new(new, 0, at(started));
        job.end(state, event, at(ended));
        job.change_workflow(|workflow| {
            (workflow.part, workflow.is_lost) = (Some(part), record == Record::Lost)
        });
        job
    }

    /// Whether it is the row of a part that is no job.
    pub fn is_record(&self) -> bool {
        self.spec.id.is_empty()
    }

    /// Returns what it has as the parent or as a part of a workflow.
    pub fn workflow(&self) -> Option<&Workflow> {
        self.extras().workflow.as_deref()
    }

    /// Changes those fields. A job that has none of them keeps the bytes that it has below their feature level.
    pub(crate) fn change_workflow<T>(&mut self, change: impl FnOnce(&mut Workflow) -> T) -> T {
        let workflow = &mut self.tail.extras.workflow;
        let result = change(workflow.get_or_insert_default());
        workflow.take_if(|workflow| **workflow == Workflow::default());
        result
    }

    /// Returns what it waits for, and since when.
    pub fn awaited(&self) -> Option<&(Wait, WallTime)> {
        self.workflow()?.wait.as_ref()
    }

    /// Returns where it stands as a part.
    pub fn part_state(&self) -> PartState {
        if self.workflow().is_some_and(|workflow| workflow.is_lost) {
            PartState::Lost
        } else if self.is_record() && self.state == State::Cancelled {
            PartState::TimedOut
        } else {
            PartState::Job(self.state)
        }
    }

    /// Drops an output whose content is gone. A part says so from now on, since its parent must not take that for `null`.
    pub fn lose_output(&mut self) {
        self.tail.extras.output = None;
        self.change_workflow(|workflow| workflow.is_lost = workflow.part.is_some());
    }

    /// It has got further: a step or a child was added, or a wait has ended. Earlier attempts count no more.
    pub fn advance(&mut self) {
        let running = u32::from(self.state == State::Running);
        (self.attempt, self.deliveries) = (running, running);
        (self.failures, self.crashes) = (0, 0);
        self.is_confirmed |= self.state == State::Running;
        self.forget_unsupported();
    }

    /// Its worker leaves it until a wait is over. That is no attempt.
    pub fn begin_wait(&mut self, wait: Wait, now: Moment) -> Result<Verdict, Refused> {
        self.must_run()?;
        if self.is_cancel_requested {
            return Ok(self.end(State::Cancelled, EventKind::Cancelled, now));
        }
        self.attempt -= 1;
        self.state = State::Waiting;
        let (seconds, target) = (wait.seconds, Word::known(wait.target.name()));
        self.events
            .push(EventKind::WaitStarted, now.wall, seconds.into(), Some(&target));
        self.change_workflow(|workflow| workflow.wait = Some((wait, now.wall)));
        Ok(Verdict::Delay(seconds))
    }

    /// Its wait is over: what it waited for has happened, or the time has run out.
    pub fn end_wait(&mut self, has_timed_out: bool, now: Moment) -> Verdict {
        let Some((wait, _)) = self.change_workflow(|workflow| workflow.wait.take()) else {
            return Verdict::Keep;
        };
        let cause = if has_timed_out {
            "timed_out"
        } else {
            wait.target.name()
        };
        self.events
            .push(EventKind::WaitEnded, now.wall, 0, Some(&Word::known(cause)));
        self.state = State::Queued;
        self.advance();
        Verdict::Show
    }

    /// Parts with its steps, signals and children. The ledger cancels the open children, and frees the rest.
    pub fn drop_parts(&mut self) {
        if self.workflow().is_some() {
            self.change_workflow(|workflow| (workflow.family, workflow.is_cancelling) = (None, false));
        }
    }

    /// Brings its workflow in line with a state that has just changed.
    pub(crate) fn follow_state(&mut self) {
        let state = self.state;
        if self.workflow().is_some() {
            self.change_workflow(|workflow| {
                workflow.wait.take_if(|_| state != State::Waiting);
                workflow.is_cancelling =
                    workflow.family.is_some() && matches!(state, State::Cancelled | State::Discarded);
            });
        }
    }
}

/// Reads a [`Spec`] whose id may be empty, as that of a record is.
pub(super) fn stored_spec<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Spec, D::Error> {
    let (id, kind, payload_version, digest, run_at): (Box<str>, _, _, _, _) =
        Deserialize::deserialize(deserializer)?;
    let id = match id.is_empty() {
        true => JobId::none(),
        false => id.try_into().map_err(serde::de::Error::custom)?,
    };
    Ok(Spec {
        id,
        kind,
        payload_version,
        digest,
        run_at,
    })
}
