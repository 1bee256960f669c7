//! A job as a row in a list. A row omits the input, the result and the error text, unless the caller requests an
//! excerpt.

use admin_model::jobs::{JobExcerpt, JobRow, JobState, ListedJob};
use admin_model::open_enum::OpenEnum;
use job_core::{Job, State, WaitReason};
use queue_core::Tenants;
use rest_model::summary::SummaryJson;
use rest_model::workflow::WorkflowJson;
use topics::timestamp;
use types::{QueueKey, WallTime};

use crate::accounts::account::name_of;

pub(crate) fn job_row(
    queue: &QueueKey,
    job: &Job,
    hold: Option<WaitReason>,
    is_held_back: bool,
    tenants: &Tenants,
    now: WallTime,
) -> JobRow {
    let [created, changed] = first_and_last(job);
    JobRow {
        account: queue.tenant.to_string(),
        tenant: name_of(tenants, queue.tenant),
        queue: queue.name.to_string(),
        id: job.spec.id.to_string(),
        kind: job.spec.kind.as_ref().map(ToString::to_string),
        group: job.extras().group.as_deref().map(str::to_owned),
        payload_version: job.spec.payload_version,
        state: job_state(job.state),
        next_state: job.state_after_hook().map(job_state),
        epoch: job.epoch,
        attempt: job.attempt,
        max_attempts: job.max_attempts,
        reason: job.error.as_ref().map(|error| error.code.to_string()),
        error_code: job.error_code().map(str::to_owned),
        created: timestamp(created),
        age_seconds: seconds_between(created, now),
        changed_seconds_ago: seconds_between(changed, now),
        workflow: WorkflowJson::from_job(job),
        summary: SummaryJson::new(job, hold, now).with_held_back(is_held_back),
    }
}

/// Reduces a row to the fields that a list shows.
pub(crate) fn listed_job(mut row: JobRow, revealed: Option<JobExcerpt>) -> ListedJob {
    row.workflow = row.workflow.map(WorkflowJson::listed);
    ListedJob { row, revealed }
}

pub(crate) const fn job_state(state: State) -> OpenEnum<JobState> {
    OpenEnum::Known(match state {
        State::Queued => JobState::Queued,
        State::Running => JobState::Running,
        State::Waiting => JobState::Waiting,
        State::Quarantined => JobState::Quarantined,
        State::Succeeded => JobState::Succeeded,
        State::Cancelled => JobState::Cancelled,
        State::Discarded => JobState::Discarded,
    })
}

/// Returns the times of a job's first and last event.
pub(crate) fn first_and_last(job: &Job) -> [WallTime; 2] {
    [job.events.iter().next(), job.events.iter().last()]
        .map(|event| event.map(|event| event.at).unwrap_or_default())
}

pub(crate) fn millis_between(earlier: WallTime, later: WallTime) -> u64 {
    later.as_millis().saturating_sub(earlier.as_millis())
}

pub(crate) fn seconds_between(earlier: WallTime, later: WallTime) -> f64 {
    millis_between(earlier, later) as f64 / 1_000.0
}
