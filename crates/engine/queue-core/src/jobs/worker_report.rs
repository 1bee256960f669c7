//! A worker's reports about its job, and their stored form. A report that uses no newer fields keeps the old encoding,
//! so that nodes at lower feature levels can read it.

use job_core::{Backoff, Checkpoint, ErrorDetail, Failure, PartName, Progress, ResultRef, StepReport};
use serde::{Deserialize, Serialize};

/// A worker's report about the job that it holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredReport", into = "StoredReport")]
pub enum WorkerReport {
    /// The worker is still running the job.
    Heartbeat {
        /// The new lease duration, from now; `None` for the queue's default.
        seconds: Option<u32>,
        /// The state from which a later attempt can resume.
        checkpoint: Option<Checkpoint>,
        /// The progress to show to users.
        progress: Option<Progress>,
        /// The handler's timeout, measured from the delivery.
        timeout_seconds: Option<u32>,
        /// The handler's limit on attempts, which also applies when an attempt times out.
        max_attempts: Option<u16>,
        /// The report about a workflow's steps.
        steps: Option<Box<StepReport>>,
    },
    /// Records the location where the result is or will be stored.
    SetResult(ResultRef),
    /// The job has succeeded.
    Succeed(Option<ResultRef>),
    /// The attempt failed.
    Fail {
        /// The cause of the failure.
        failure: Failure,
        /// The delay before the next attempt, if the worker specifies one.
        retry_after_seconds: Option<u32>,
        /// The handler's backoff.
        backoff: Option<Backoff>,
        /// The type and stack trace of the error.
        detail: Option<Box<ErrorDetail>>,
        /// The handler's limit on attempts.
        max_attempts: Option<u16>,
    },
    /// The worker postpones the job.
    Snooze {
        /// The length of the delay.
        seconds: u32,
        /// Whether no message of the job's group may start before the delay ends. This field and the next require
        /// feature level 27.
        holds_group: bool,
        /// Whether the handler was not called, so that the delivery does not count against a rate.
        is_unstarted: bool,
    },
}

impl WorkerReport {
    /// Returns a snooze that affects only its own job.
    pub const fn snooze(seconds: u32) -> Self {
        Self::Snooze {
            seconds,
            holds_group: false,
            is_unstarted: false,
        }
    }
}

/// The stored form of a [`WorkerReport`]. New variants must be added at the end.
#[derive(Serialize, Deserialize)]
enum StoredReport {
    Heartbeat(Option<u32>, Option<Checkpoint>),
    SetResult(ResultRef),
    Succeed(Option<ResultRef>),
    Fail(Failure, Option<u32>),
    Snooze(u32),
    FullHeartbeat(Option<u32>, Option<Checkpoint>, Option<Progress>, Option<u32>),
    FailWithBackoff(Failure, Option<u32>, Backoff),
    HeartbeatWithLimit(
        Option<u32>,
        Option<Checkpoint>,
        Option<Progress>,
        Option<u32>,
        u16,
    ),
    FullFail(
        Failure,
        Option<u32>,
        Option<Backoff>,
        Option<Box<ErrorDetail>>,
        Option<u16>,
    ),
    FailInStep(
        Failure,
        Option<u32>,
        Option<Backoff>,
        Option<Box<ErrorDetail>>,
        Option<u16>,
        PartName,
    ),
    HeartbeatWithSteps(
        Option<u32>,
        Option<Checkpoint>,
        Option<Progress>,
        Option<u32>,
        Option<u16>,
        Box<StepReport>,
    ),
    FullSnooze(u32, bool, bool),
}

impl From<WorkerReport> for StoredReport {
    fn from(report: WorkerReport) -> Self {
        match report {
            WorkerReport::Heartbeat {
                seconds,
                checkpoint,
                progress,
                timeout_seconds,
                max_attempts,
                steps: Some(steps),
            } => Self::HeartbeatWithSteps(
                seconds,
                checkpoint,
                progress,
                timeout_seconds,
                max_attempts,
                steps,
            ),
            WorkerReport::Heartbeat {
                seconds,
                checkpoint,
                progress,
                timeout_seconds,
                max_attempts,
                steps: None,
            } => match max_attempts {
                Some(most) => Self::HeartbeatWithLimit(seconds, checkpoint, progress, timeout_seconds, most),
                None if progress.is_some() || timeout_seconds.is_some() => {
                    Self::FullHeartbeat(seconds, checkpoint, progress, timeout_seconds)
                }
                None => Self::Heartbeat(seconds, checkpoint),
            },
            WorkerReport::SetResult(result) => Self::SetResult(result),
            WorkerReport::Succeed(result) => Self::Succeed(result),
            WorkerReport::Fail {
                failure,
                retry_after_seconds,
                backoff,
                detail,
                max_attempts,
            } => match (detail.as_ref().and_then(|detail| detail.step().cloned()), backoff) {
                (Some(step), _) => {
                    Self::FailInStep(failure, retry_after_seconds, backoff, detail, max_attempts, step)
                }
                _ if detail.is_some() || max_attempts.is_some() => {
                    Self::FullFail(failure, retry_after_seconds, backoff, detail, max_attempts)
                }
                (None, Some(backoff)) => Self::FailWithBackoff(failure, retry_after_seconds, backoff),
                (None, None) => Self::Fail(failure, retry_after_seconds),
            },
            WorkerReport::Snooze {
                seconds,
                holds_group: false,
                is_unstarted: false,
            } => Self::Snooze(seconds),
            WorkerReport::Snooze {
                seconds,
                holds_group,
                is_unstarted,
            } => Self::FullSnooze(seconds, holds_group, is_unstarted),
        }
    }
}

impl From<StoredReport> for WorkerReport {
    fn from(stored: StoredReport) -> Self {
        let heartbeat = |seconds, checkpoint, progress, timeout_seconds, max_attempts| Self::Heartbeat {
            seconds,
            checkpoint,
            progress,
            timeout_seconds,
            max_attempts,
            steps: None,
        };
        let fail = |failure, retry_after_seconds, backoff, detail, max_attempts| Self::Fail {
            failure,
            retry_after_seconds,
            backoff,
            detail,
            max_attempts,
        };

        match stored {
            StoredReport::Heartbeat(seconds, checkpoint) => heartbeat(seconds, checkpoint, None, None, None),
            StoredReport::FullHeartbeat(seconds, checkpoint, progress, timeout) => {
                heartbeat(seconds, checkpoint, progress, timeout, None)
            }
            StoredReport::HeartbeatWithLimit(seconds, checkpoint, progress, timeout, most) => {
                heartbeat(seconds, checkpoint, progress, timeout, Some(most))
            }
            StoredReport::HeartbeatWithSteps(
                seconds,
                checkpoint,
                progress,
                timeout_seconds,
                max_attempts,
                steps,
            ) => Self::Heartbeat {
                seconds,
                checkpoint,
                progress,
                timeout_seconds,
                max_attempts,
                steps: Some(steps),
            },
            StoredReport::SetResult(result) => Self::SetResult(result),
            StoredReport::Succeed(result) => Self::Succeed(result),
            StoredReport::Fail(failure, seconds) => fail(failure, seconds, None, None, None),
            StoredReport::FailWithBackoff(failure, seconds, backoff) => {
                fail(failure, seconds, Some(backoff), None, None)
            }
            StoredReport::FullFail(failure, seconds, backoff, detail, most) => {
                fail(failure, seconds, backoff, detail, most)
            }
            StoredReport::FailInStep(failure, seconds, backoff, detail, most, step) => fail(
                failure,
                seconds,
                backoff,
                Some(ErrorDetail::in_step(detail, step)),
                most,
            ),
            StoredReport::Snooze(seconds) => Self::snooze(seconds),
            StoredReport::FullSnooze(seconds, holds_group, is_unstarted) => Self::Snooze {
                seconds,
                holds_group,
                is_unstarted,
            },
        }
    }
}
