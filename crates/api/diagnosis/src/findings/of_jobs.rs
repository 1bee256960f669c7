//! Findings about the jobs of a queue.
//!
//! These findings name a job kind and an error code, and never quote an error message or a payload.

use admin_model::findings::FindingCode;
use job_core::State;
use queue_core::{BlockedGroup, HeadState};
use types::WallTime;

use super::finding::{Finding, FindingLevel, FindingSubject, Numbers};
use crate::samples::{JobProblem, OutlookState, Sample, SampledQueue};

/// Time after which a job that is still cancelling is reported. The default retries of a step end sooner.
const LONG_CANCEL_SECONDS: u64 = 3_600;

pub(super) fn of_jobs(queue: &SampledQueue, sample: &Sample) -> impl Iterator<Item = Finding> {
    queue.job_troubles.iter().map(|trouble| {
        let (code, state) = match trouble.problem {
            // No single state applies: a job that has lost its lease may be queued, running or quarantined.
            JobProblem::CrashLoop => (FindingCode::CrashLoop, None),
            JobProblem::Retrying => (FindingCode::Retrying, Some(State::Waiting)),
            JobProblem::Unsupported => (FindingCode::Unsupported, Some(State::Waiting)),
        };

        let numbers = Numbers {
            count: Some(trouble.count),
            kind: trouble.kind.as_ref().map(ToString::to_string),
            error_code: trouble.error_code.as_ref().map(ToString::to_string),
            job_state: state.map(|state| state.name().to_owned()),
            ..Numbers::default()
        };
        warning(code, queue, sample.to_wall_time(trouble.since), numbers)
    })
}

pub(super) fn of_quarantine(queue: &SampledQueue, now: WallTime) -> impl Iterator<Item = Finding> {
    let view = &queue.view;
    let quarantined = queue.view.job_backlog.quarantined;

    let mut errors = view.causes.iter().flat_map(|causes| causes.quarantined());
    // The count covers all quarantined jobs, so name an error only if all the jobs have that error.
    let shared_error = errors
        .find(|error| error.jobs == quarantined)
        .map(|error| error.code.to_string());

    let counts = [
        (FindingCode::Quarantine, quarantined, shared_error),
        (FindingCode::BlockedSubmissions, view.blocked_submissions, None),
    ];
    counts
        .into_iter()
        .filter(|(_, count, _)| *count > 0)
        .map(move |(code, count, error_code)| {
            let numbers = Numbers {
                count: Some(count),
                error_code,
                job_state: Some(State::Quarantined.name().to_owned()),
                ..Numbers::default()
            };
            warning(code, queue, now, numbers)
        })
}

pub(super) fn of_long_cancel(queue: &SampledQueue, sample: &Sample) -> Option<Finding> {
    let oldest = queue.view.oldest_cancel.as_ref()?;
    if sample.seconds_since(oldest.since) < LONG_CANCEL_SECONDS {
        return None;
    }

    let numbers = Numbers {
        jobs: vec![oldest.id.to_string()],
        ..Numbers::default()
    };
    Some(warning(
        FindingCode::LongCancel,
        queue,
        sample.to_wall_time(oldest.since),
        numbers,
    ))
}

/// Adds the details of a blocked FIFO group and of the group's first message to `numbers`.
pub(super) fn describe_block(blocked: &BlockedGroup, numbers: &mut Numbers) {
    let state = match blocked.head {
        HeadState::Quarantined => Some(State::Quarantined),
        HeadState::Retrying | HeadState::Unsupported | HeadState::Asleep => Some(State::Waiting),
        HeadState::Leased | HeadState::Renewed | HeadState::Visible => None,
    };

    numbers.group = Some(blocked.group.to_string());
    numbers.sequence = Some(blocked.sequence.0);
    numbers.count = Some(blocked.waiting);
    numbers.job_state = state.map(|state| state.name().to_owned());
    numbers.failures = Some(blocked.failures.into()).filter(|failures| *failures > 0);
    numbers.kind = blocked.kind.as_ref().map(ToString::to_string);
    numbers.error_code = blocked.code.as_ref().map(ToString::to_string);
}

/// Adds the details of work that hangs, snoozes or stays behind to `numbers`.
pub(super) fn describe_stall(queue: &SampledQueue, numbers: &mut Numbers) {
    let view = &queue.view;
    if queue.outlook.state == OutlookState::Behind {
        numbers.behind_seconds = queue.outlook.number;
        describe_holder(queue, numbers);
        return;
    }
    if queue.outlook.state == OutlookState::Snoozing {
        numbers.count = queue.outlook.number;
        numbers.job_state = Some(State::Waiting.name().to_owned());
        return;
    }

    numbers.in_flight = Some(view.running);
    if view.job_backlog.running > 0 {
        numbers.job_state = Some(State::Running.name().to_owned());
    }
    describe_holder(queue, numbers);
}

/// Adds the details of a backlog that grows, or has begun to fall again, to `numbers`.
pub(super) fn describe_growth(queue: &SampledQueue, numbers: &mut Numbers) {
    if queue.outlook.state == OutlookState::Growing {
        numbers.per_minute = queue.outlook.number;
    }
    describe_holder(queue, numbers);
}

/// Adds the worker and the jobs that keep due work waiting to `numbers`, if there are any.
pub(super) fn describe_holder(queue: &SampledQueue, numbers: &mut Numbers) {
    let Some(oldest) = &queue.view.oldest_job_worker else {
        return;
    };

    numbers.worker.clone_from(&oldest.worker);
    numbers.jobs = oldest.jobs.iter().map(ToString::to_string).collect();
    numbers.group = oldest.group.as_deref().map(str::to_owned);
    numbers.job_state = Some(State::Running.name().to_owned());
}

fn warning(code: FindingCode, queue: &SampledQueue, since: WallTime, numbers: Numbers) -> Finding {
    let subject = FindingSubject::from_queue(queue.view.key());
    Finding::new((code, FindingLevel::Warning), subject, since, numbers)
}

#[cfg(test)]
mod tests;
