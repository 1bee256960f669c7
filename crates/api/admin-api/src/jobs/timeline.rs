//! A job's events as a sequence diagram: one lane each for the sender, the queue and the workers, and the job's state
//! between consecutive events.

use job_core::limits::FIRST_EVENTS;
use job_core::{Event, EventKind, Job, WaitOutcome, WaitType};
use rest_api::{path_change_of, wait_ended_by};
use schemars::JsonSchema;
use serde::Serialize;
use topics::timestamp;
use types::WallTime;

use crate::jobs::row::millis_between;

const SENDER: usize = 0;
const QUEUE: usize = 1;
/// Index of the diagram lane shared by the fifth and all later workers.
const OTHER_WORKERS: usize = 6;

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct JobTimeline {
    /// The sender, the queue, up to four workers, and one lane shared by all further workers
    lanes: Vec<JobLane>,
    /// The first 8 and the last 56 stored events, plus the events that they imply; repeated submissions come last
    events: Vec<JobEvent>,
    attempts: Vec<JobAttempt>,
}

#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
struct JobLane {
    #[serde(rename = "type")]
    kind: JobLaneType,
    name: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum JobLaneType {
    Sender,
    Outbox,
    Queue,
    Worker,
    OtherWorkers,
}

#[derive(Debug, Serialize, JsonSchema)]
struct JobEvent {
    event: JobEventType,
    at: String,
    /// Time since the previous event; null for the first event, and for a repeated submission that is older than the
    /// previous event
    after_millis: Option<u64>,
    /// The lane in which the event happened, as an index into `lanes`
    lane: usize,
    /// The lane that the job came from, if the job changed lanes
    from_lane: Option<usize>,
    /// The job's lane and state until the next event
    then: Option<JobStretch>,
    /// Number of events directly before this one that were not kept
    left_out_before: u32,
    /// The source that sent the job, or the worker that held it
    name: Option<String>,
    attempt: Option<u64>,
    reason: Option<String>,
    /// The delay of a `retry_scheduled`, `step_retry_scheduled`, `snoozed` or `wait_started` event
    seconds: Option<u64>,
    /// The number of the replay or continuation, or how often the job was submitted again
    count: Option<u64>,
    /// The type of the workflow's wait that the event has ended
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = WaitType::ALL.map(WaitType::name)))]
    wait: Option<&'static str>,
    /// The outcome of that wait
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = WaitOutcome::ALL.map(WaitOutcome::name)))]
    outcome: Option<&'static str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum JobEventType {
    JobCreated,
    OutboxPublished,
    Enqueued,
    Delivered,
    ResultReserved,
    ResultSaved,
    Succeeded,
    Failed,
    RetryScheduled,
    Snoozed,
    RunRequested,
    WaitStarted,
    WaitEnded,
    LeaseExpired,
    LeaseRegained,
    CancelRequested,
    Cancelled,
    Quarantined,
    Replayed,
    Discarded,
    DuplicateSuppressed,
    Continued,
    StepFailed,
    StepRetryScheduled,
    PathChanged,
    Replaced,
    OnFailureDue,
    OnFailureStarted,
    OnFailureRan,
    OnFailureFailed,
}

#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
struct JobStretch {
    lane: usize,
    state: JobStretchState,
}

/// A worker is silent from its last event until its lease expires
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum JobStretchState {
    Waits,
    Holds,
    Silent,
    Delayed,
    Quarantined,
}

#[derive(Debug, Serialize, JsonSchema)]
struct JobAttempt {
    attempt: u64,
    worker: Option<String>,
    outcome: AttemptOutcome,
    /// Time for which the worker held the job, or has held it so far
    millis: u64,
    reason: Option<String>,
    /// Whether this attempt saved the result
    saved_result: bool,
    /// Whether an earlier attempt had already saved the result
    found_result: bool,
    #[serde(skip)]
    began: WallTime,
    #[serde(skip)]
    lane: usize,
}

/// `ended`: the job was cancelled, discarded or too old; `unknown`: the events of its end are not kept
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum AttemptOutcome {
    Running,
    Succeeded,
    Failed,
    Snoozed,
    Suspended,
    Lost,
    Ended,
    Unknown,
}

impl JobTimeline {
    pub(crate) fn new(queue: &str, job: &Job, now: WallTime) -> Self {
        let events = job.timeline();
        let has = |kind| events.iter().any(|event| event.kind == kind);

        let sender = JobLane {
            kind: if has(EventKind::OutboxPublished) {
                JobLaneType::Outbox
            } else {
                JobLaneType::Sender
            },
            name: events.first().and_then(|event| event.word).map(str::to_owned),
        };
        let queue = JobLane {
            kind: JobLaneType::Queue,
            name: Some(queue.to_owned()),
        };
        let mut timeline = Self {
            lanes: vec![sender, queue],
            events: Vec::new(),
            attempts: Vec::new(),
        };

        // Index in `events` at which a long history has dropped events: a job always keeps its first `FIRST_EVENTS`
        // events. The `enqueued` event is implied rather than stored, so it shifts the index by one.
        let gap = FIRST_EVENTS + usize::from(has(EventKind::Enqueued));
        let repeated = job.repetitions.map(|(count, at)| Event {
            kind: EventKind::DuplicateSuppressed,
            at,
            number: count.into(),
            word: None,
        });

        let mut last = None;
        let mut has_result = false;
        for (number, event) in events.iter().chain(&repeated).enumerate() {
            let left_out = if number == gap { job.events.left_out() } else { 0 };
            if left_out > 0 {
                timeline.end_attempt(AttemptOutcome::Unknown, last.unwrap_or_default(), None);
            }
            if let Some(kind) = type_in_context(event, events.get(number + 1)) {
                timeline.add(kind, job, event, last, left_out, has_result);
            }

            // Assume that every replay clears the result. Only a replay with a new input really does, but the events do
            // not record whether the input changed.
            let is_cleared = matches!(event.kind, EventKind::Replayed | EventKind::Continued);
            has_result = event.kind == EventKind::ResultSaved || (has_result && !is_cleared);
            last = Some(event.at);
        }

        timeline.end_attempt(AttemptOutcome::Running, now, None);
        timeline
    }

    fn add(
        &mut self,
        kind: JobEventType,
        job: &Job,
        event: &Event<'_>,
        last: Option<WallTime>,
        left_out_before: u32,
        has_result: bool,
    ) {
        use JobEventType as Type;

        if kind == Type::Delivered {
            self.begin_attempt(event, has_result);
        } else if kind == Type::LeaseRegained {
            self.resume_attempt();
        }

        let running = self
            .running()
            .map(|attempt| (attempt.lane, attempt.worker.clone()));
        let (worker, name) = running.unzip();
        let before = self.events.last().and_then(|event| event.then);
        let (lane, from_lane, then) = route(kind, worker, before);

        let reason = reason_of(kind, job, event);
        let ended_wait = wait_ended_by(job, event);
        let is_from_sender = lane == SENDER || from_lane == Some(SENDER);
        let number_of = |kinds: &[Type]| kinds.contains(&kind).then_some(event.number);

        if kind == Type::LeaseExpired {
            self.mark_silence();
        }
        if kind == Type::ResultSaved
            && let Some(attempt) = self.running()
        {
            attempt.saved_result = true;
        }
        if let Some(outcome) = outcome_of(kind) {
            self.end_attempt(outcome, event.at, reason.clone());
        }

        self.events.push(JobEvent {
            event: kind,
            at: timestamp(event.at),
            after_millis: last.and_then(|last| event.at.as_millis().checked_sub(last.as_millis())),
            lane,
            from_lane,
            then,
            left_out_before,
            name: if is_from_sender {
                self.lanes[SENDER].name.clone()
            } else {
                name.flatten()
            },
            attempt: number_of(&[
                Type::Delivered,
                Type::Failed,
                Type::StepFailed,
                Type::LeaseExpired,
                Type::LeaseRegained,
            ]),
            reason,
            seconds: number_of(&[
                Type::RetryScheduled,
                Type::StepRetryScheduled,
                Type::Snoozed,
                Type::WaitStarted,
            ]),
            count: number_of(&[Type::Replayed, Type::Continued, Type::DuplicateSuppressed]),
            wait: ended_wait.map(|(wait, _)| wait.name()),
            outcome: ended_wait.map(|(_, outcome)| outcome.name()),
        });
    }

    fn running(&mut self) -> Option<&mut JobAttempt> {
        let last = self.attempts.last_mut();
        last.filter(|attempt| attempt.outcome == AttemptOutcome::Running)
    }

    fn begin_attempt(&mut self, event: &Event<'_>, found_result: bool) {
        let worker = event.word.map(str::to_owned);
        let own = JobLane {
            kind: JobLaneType::Worker,
            name: worker.clone(),
        };
        let known = self.lanes.iter().position(|lane| *lane == own);
        let lane = known.unwrap_or(self.lanes.len().min(OTHER_WORKERS));
        if lane == self.lanes.len() {
            let kind = JobLaneType::OtherWorkers;
            let name = None;
            self.lanes.push(if lane == OTHER_WORKERS {
                JobLane { kind, name }
            } else {
                own
            });
        }

        self.attempts.push(JobAttempt {
            attempt: event.number,
            worker,
            outcome: AttemptOutcome::Running,
            millis: 0,
            reason: None,
            saved_result: false,
            found_result,
            began: event.at,
            lane,
        });
    }

    fn resume_attempt(&mut self) {
        let last = self.attempts.last_mut();
        if let Some(attempt) = last.filter(|attempt| attempt.outcome == AttemptOutcome::Lost) {
            attempt.outcome = AttemptOutcome::Running;
        }
    }

    fn end_attempt(&mut self, outcome: AttemptOutcome, at: WallTime, reason: Option<String>) {
        if let Some(attempt) = self.running() {
            attempt.outcome = outcome;
            attempt.reason = reason;
            attempt.millis = millis_between(attempt.began, at);
        }
    }

    fn mark_silence(&mut self) {
        let last = self.events.last_mut().and_then(|event| event.then.as_mut());
        if let Some(stretch) = last.filter(|stretch| stretch.state == JobStretchState::Holds) {
            stretch.state = JobStretchState::Silent;
        }
    }
}

/// Returns an event's lane, the lane that the job came from, and the job's lane and state after the event.
///
/// `worker` is the lane of the worker that holds the job, if any.
fn route(
    kind: JobEventType,
    worker: Option<usize>,
    before: Option<JobStretch>,
) -> (usize, Option<usize>, Option<JobStretch>) {
    use JobEventType as Type;
    let in_queue = |state| Some(JobStretch { lane: QUEUE, state });
    let state = JobStretchState::Holds;
    let holds = worker.map(|lane| JobStretch { lane, state });
    match kind {
        Type::JobCreated => (SENDER, None, None),
        Type::OutboxPublished | Type::Enqueued => (QUEUE, Some(SENDER), in_queue(JobStretchState::Waits)),
        Type::Delivered | Type::LeaseRegained => (worker.unwrap_or(QUEUE), worker.map(|_| QUEUE), holds),
        Type::ResultReserved
        | Type::ResultSaved
        | Type::StepFailed
        | Type::StepRetryScheduled
        | Type::PathChanged => (worker.unwrap_or(QUEUE), None, holds),
        Type::Succeeded | Type::Failed | Type::Cancelled | Type::Discarded => (QUEUE, worker, None),
        Type::RetryScheduled | Type::Snoozed | Type::WaitStarted => {
            (QUEUE, worker, in_queue(JobStretchState::Delayed))
        }
        Type::LeaseExpired | Type::Replayed | Type::Continued => {
            (QUEUE, worker, in_queue(JobStretchState::Waits))
        }
        Type::Quarantined => (QUEUE, worker, in_queue(JobStretchState::Quarantined)),
        Type::Replaced => (QUEUE, Some(SENDER), in_queue(JobStretchState::Waits)),
        Type::RunRequested
        | Type::WaitEnded
        | Type::OnFailureDue
        | Type::OnFailureStarted
        | Type::OnFailureRan
        | Type::OnFailureFailed => (QUEUE, None, in_queue(JobStretchState::Waits)),
        // A cancel also wakes a waiting job that has to clean up.
        Type::CancelRequested => (QUEUE, None, holds.or(in_queue(JobStretchState::Waits))),
        Type::DuplicateSuppressed => (QUEUE, Some(SENDER), before),
    }
}

/// Returns the outcome with which an event ends the running attempt, or `None` if the event does not end an attempt.
const fn outcome_of(kind: JobEventType) -> Option<AttemptOutcome> {
    use JobEventType as Type;
    match kind {
        Type::Succeeded | Type::Continued => Some(AttemptOutcome::Succeeded),
        Type::Failed => Some(AttemptOutcome::Failed),
        Type::Snoozed => Some(AttemptOutcome::Snoozed),
        Type::WaitStarted => Some(AttemptOutcome::Suspended),
        Type::LeaseExpired => Some(AttemptOutcome::Lost),
        Type::Cancelled | Type::Quarantined | Type::Discarded | Type::OnFailureDue => {
            Some(AttemptOutcome::Ended)
        }
        Type::JobCreated
        | Type::OutboxPublished
        | Type::Enqueued
        | Type::Delivered
        | Type::ResultReserved
        | Type::ResultSaved
        | Type::RetryScheduled
        | Type::RunRequested
        | Type::WaitEnded
        | Type::LeaseRegained
        | Type::CancelRequested
        | Type::Replayed
        | Type::StepFailed
        | Type::StepRetryScheduled
        | Type::PathChanged
        | Type::Replaced
        | Type::OnFailureStarted
        | Type::OnFailureRan
        | Type::OnFailureFailed
        | Type::DuplicateSuppressed => None,
    }
}

/// Returns the text that explains an event: an error code, the subject of a wait, or the names of a changed path.
fn reason_of(kind: JobEventType, job: &Job, event: &Event<'_>) -> Option<String> {
    use JobEventType as Type;
    let has_word = matches!(
        kind,
        Type::Failed
            | Type::StepFailed
            | Type::Quarantined
            | Type::Discarded
            | Type::WaitStarted
            | Type::WaitEnded
            | Type::OnFailureDue
            | Type::OnFailureFailed
    );
    if has_word {
        event.word.map(str::to_owned)
    } else {
        path_change_of(job, event).map(|change| format!("{} → {}", change.skipped, change.added))
    }
}

/// Returns the timeline's type for an event that is followed by `next`. The retry of a step is stored like the retry of
/// a job, but does not end the worker's attempt.
fn type_in_context(event: &Event<'_>, next: Option<&Event<'_>>) -> Option<JobEventType> {
    let is_step_retry =
        |event: &Event<'_>| event.kind == EventKind::RetryScheduled && event.word == Some("step");
    if is_step_retry(event) {
        Some(JobEventType::StepRetryScheduled)
    } else if event.kind == EventKind::Failed && next.is_some_and(is_step_retry) {
        Some(JobEventType::StepFailed)
    } else if event.kind == EventKind::Delivered && event.number == 0 {
        // The delivery for a failure hook is no attempt, and has no number.
        Some(JobEventType::OnFailureStarted)
    } else {
        type_of(event.kind)
    }
}

/// Returns the timeline's type for an event, or `None` for events that the timeline omits.
const fn type_of(kind: EventKind) -> Option<JobEventType> {
    use JobEventType as Type;
    Some(match kind {
        EventKind::Created => Type::JobCreated,
        EventKind::OutboxPublished => Type::OutboxPublished,
        EventKind::Enqueued => Type::Enqueued,
        EventKind::Delivered => Type::Delivered,
        EventKind::ResultReserved => Type::ResultReserved,
        EventKind::ResultSaved => Type::ResultSaved,
        EventKind::Succeeded => Type::Succeeded,
        EventKind::Failed => Type::Failed,
        EventKind::RetryScheduled => Type::RetryScheduled,
        EventKind::Snoozed => Type::Snoozed,
        EventKind::LeaseExpired => Type::LeaseExpired,
        EventKind::LeaseRegained => Type::LeaseRegained,
        EventKind::CancelRequested => Type::CancelRequested,
        EventKind::Cancelled => Type::Cancelled,
        EventKind::Quarantined => Type::Quarantined,
        EventKind::Replayed => Type::Replayed,
        EventKind::Discarded => Type::Discarded,
        EventKind::DuplicateSuppressed => Type::DuplicateSuppressed,
        EventKind::RunRequested => Type::RunRequested,
        EventKind::WaitStarted => Type::WaitStarted,
        EventKind::WaitEnded => Type::WaitEnded,
        EventKind::Continued => Type::Continued,
        EventKind::PathChanged => Type::PathChanged,
        EventKind::Replaced => Type::Replaced,
        EventKind::HookDue => Type::OnFailureDue,
        EventKind::HookRan => Type::OnFailureRan,
        EventKind::HookFailed => Type::OnFailureFailed,
        EventKind::AckSent | EventKind::LateCallRejected => return None,
    })
}
