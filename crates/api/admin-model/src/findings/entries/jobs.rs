//! Findings about jobs and schedules.

use crate::english::duration;
use crate::findings::entry::Age;
use crate::findings::numbers::Numbers;
use crate::findings::page::ConsolePage;
use crate::findings::phrases::{Sentence, amount, clause, loss, variant};
use crate::findings::remedy::{list_jobs, on_queue, plain};

declare_findings! {
    /// A kind of job has been [failing](#failing-jobs) for 3 minutes, with at least 5 failures.
    Retrying: "retrying", rank 510, runbook "jobs-retrying" {
        sentence: |numbers| format!(
            "{} {} retrying{}{}",
            amount(numbers.count, "job")?,
            if numbers.count == Some(1) { "is" } else { "are" },
            clause(" after ", numbers.error_code.as_ref()),
            clause(" ", numbers.kind.as_ref().map(|kind| format!("(kind {kind})")))
        ),
        remedy: list_jobs,
        page: |finding| ConsolePage::from_subject(finding).with("wait", Some("retry")),
        alert: "HoldfastJobsRetrying",
    }

    /// Workers have rejected a kind of job for 15 minutes, and none has run a job of that kind and payload
    /// version since.
    Unsupported: "unsupported", rank 520, runbook "unsupported-jobs" {
        sentence: |numbers| unsupported(numbers)?,
        remedy: list_jobs,
        page: |finding| ConsolePage::from_subject(finding).with("wait", Some("unsupported")),
        alert: "HoldfastJobsUnsupported",
    }

    /// A kind of job is [failing](#failing-jobs), and at least 3 leases have expired, in two different
    /// minutes, the last within about 5 minutes. There must be two expired leases for each affected job,
    /// because a deploy can cost each job one.
    CrashLoop: "crash_loop", rank 500, runbook "crash-loop" {
        sentence: |numbers| format!(
            "workers are crashing or hanging{}: {} expired",
            clause(" on jobs of kind ", numbers.kind.as_ref()),
            amount(numbers.count, "lease")?
        ),
        remedy: list_jobs,
        alert: "HoldfastCrashLoop",
    }

    /// A queue has quarantined jobs. `error_code` is their last error, if they share it.
    Quarantine: "quarantine", rank 610, runbook "quarantine-grows" {
        sentence: |numbers| format!(
            "{} in quarantine{}",
            amount(numbers.count, "job")?,
            clause(" after ", numbers.error_code.as_ref())
        ),
        remedy: |finding| on_queue("jobs quarantine", finding),
        page: |finding| ConsolePage::jobs(finding, "quarantined"),
        alert: "HoldfastQuarantineGrows",
        check: "jobs",
    }

    /// Submissions or ticks ran nothing, because quarantined jobs hold their unique keys.
    BlockedSubmissions: "blocked_submissions", rank 620, runbook "quarantine-grows" {
        sentence: |numbers| format!(
            "{} skipped: a quarantined job holds the unique key",
            amount(numbers.count, "submission")?
        ),
        remedy: |finding| on_queue("jobs quarantine", finding),
        page: |finding| ConsolePage::jobs(finding, "quarantined"),
    }

    /// A workflow was cancelled more than an hour ago, and has not finished its undos. `jobs` names the oldest one.
    LongCancel: "long_cancel", rank 630, runbook "a-cancel-does-not-finish" {
        sentence: |numbers| format!("job {} is cancelled, but has not finished its undos", numbers.jobs.first()?),
        remedy: list_jobs,
    }

    /// Messages or jobs were removed in the last day because their bodies were lost.
    ContentsLost: "contents_lost", rank 680, runbook "jobs-dropped" {
        sentence: |_, finding| loss(finding)?,
        age: Age::InSentence,
        alert: "HoldfastJobsDropped",
    }

    /// Finished jobs are remembered for less than a day.
    JobsForgotten: "jobs_forgotten", rank 690, runbook "jobs-forgotten-early" {
        sentence: |numbers| format!(
            "finished jobs are forgotten after {}, so a later duplicate runs again; raise jobs.memory_bytes",
            duration(numbers.remembered_seconds?)
        ),
        check: "jobs",
    }

    /// A schedule skipped ticks, or was deleted with its queue, in the last day (`held`).
    RunsSkipped: "runs_skipped", rank 800, runbook "runs-skipped" {
        sentence: |_, finding| loss(finding)?,
        remedy: |finding| on_queue("schedule list", finding),
        page: ConsolePage::schedules,
        age: Age::InSentence,
        check: "jobs",
    }

    /// A schedule could not submit its job in the last 2 minutes.
    ScheduleRefused: "schedule_refused", rank 650, runbook "schedule-refused" {
        sentence: |_| "a schedule cannot submit its job; `holdfast schedule list` shows which and why",
        remedy: |_| plain("schedule list"),
        page: ConsolePage::schedules,
        alert: "HoldfastScheduleRefused",
        check: "jobs",
    }
}

fn unsupported(numbers: &Numbers) -> Option<Sentence> {
    let jobs = amount(numbers.count, "job")?;
    Some(match &numbers.kind {
        Some(kind) => format!("no worker supports {kind}: {jobs} waiting").into(),
        None => variant(
            "no_kind",
            format!("no worker supports jobs without a kind: {jobs} waiting"),
        ),
    })
}
