//! Findings about jobs and schedules.

use crate::english::duration;
use crate::findings::entry::Age;
use crate::findings::list::Finding;
use crate::findings::numbers::Numbers;
use crate::findings::page::ConsolePage;
use crate::findings::phrases::{amount, clause, loss};
use crate::findings::remedy::{list_jobs, on_queue, plain};

declare_findings! {
    /// Most attempts of a kind of job have failed for 3 minutes
    Retrying {
        code: "retrying",
        rank: 510,
        runbook: "jobs-retrying",
        condition: "A kind of job has been [failing](#failing-jobs) for 3 minutes, with at least 5 \
            failures.",
        sentence: |finding| retrying(&finding.numbers),
        alert: Some("HoldfastJobsRetrying"),
        remedy: list_jobs,
        page: |finding| ConsolePage::from_subject(finding).with("wait", Some("retry")),
    }

    /// Workers have refused a kind of job as unsupported for 15 minutes
    Unsupported {
        code: "unsupported",
        rank: 520,
        runbook: "unsupported-jobs",
        condition: "Workers have rejected a kind of job for 15 minutes, and none has run a job of that \
            kind and payload version since.",
        sentence: |finding| unsupported(&finding.numbers),
        alert: Some("HoldfastJobsUnsupported"),
        remedy: list_jobs,
        page: |finding| ConsolePage::from_subject(finding).with("wait", Some("unsupported")),
    }

    /// Leases of jobs expire again and again, because workers crash or hang
    CrashLoop {
        code: "crash_loop",
        rank: 500,
        runbook: "crash-loop",
        condition: "A kind of job is [failing](#failing-jobs), and at least 3 leases have expired, in two \
            different minutes, the last within about 5 minutes. There must be two expired leases for each \
            affected job, because a deploy can cost each job one.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "workers are crashing or hanging{}: {} expired",
                clause(" on jobs of kind ", numbers.kind.as_ref()),
                amount(numbers.count, "lease")?
            ))
        },
        alert: Some("HoldfastCrashLoop"),
        remedy: list_jobs,
    }

    /// Jobs are quarantined
    Quarantine {
        code: "quarantine",
        rank: 610,
        runbook: "quarantine-grows",
        condition: "A queue has quarantined jobs. `error_code` is their last error, if they share it.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "{} in quarantine{}",
                amount(numbers.count, "job")?,
                clause(" after ", numbers.error_code.as_ref())
            ))
        },
        alert: Some("HoldfastQuarantineGrows"),
        remedy: |finding| on_queue("jobs quarantine", finding),
        page: |finding| ConsolePage::jobs(finding, "quarantined"),
    }

    /// Submissions ran nothing, because quarantined jobs hold their unique keys
    BlockedSubmissions {
        code: "blocked_submissions",
        rank: 620,
        runbook: "quarantine-grows",
        condition: "Submissions or ticks ran nothing, because quarantined jobs hold their unique keys.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "{} skipped: a quarantined job holds the unique key",
                amount(numbers.count, "submission")?
            ))
        },
        remedy: |finding| on_queue("jobs quarantine", finding),
        page: |finding| ConsolePage::jobs(finding, "quarantined"),
    }

    /// Workflows passed over recorded steps or waits, and added new ones
    PathChanged {
        code: "path_changed",
        rank: 630,
        runbook: "workflow-path-changed",
        condition: "A workflow passed over a recorded step or wait and added a new one, in the last day. \
            `count` includes earlier changes since the node started.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "workflows left their recorded path {}: a deploy has renamed or replaced a step or a wait",
                amount(numbers.count, "time")?
            ))
        },
        remedy: list_jobs,
    }

    /// Messages or jobs were removed within the last day because their bodies were lost
    ContentsLost {
        code: "contents_lost",
        rank: 680,
        runbook: "jobs-dropped",
        condition: "Messages or jobs were removed in the last day because their bodies were lost.",
        sentence: loss,
        alert: Some("HoldfastJobsDropped"),
        age: Age::InSentence,
    }

    /// Finished jobs are forgotten within a day, so a repeated submission runs again
    JobsForgotten {
        code: "jobs_forgotten",
        rank: 690,
        runbook: "jobs-forgotten-early",
        condition: "Finished jobs are remembered for less than a day.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "finished jobs are forgotten after {}, so a later duplicate runs again; raise \
                 jobs.memory_bytes",
                duration(numbers.remembered_seconds?)
            ))
        },
    }

    /// Schedules skipped runs, or were deleted with their queue, within the last day
    RunsSkipped {
        code: "runs_skipped",
        rank: 800,
        runbook: "runs-skipped",
        condition: "A schedule skipped ticks, or was deleted with its queue, in the last day (`held`).",
        sentence: loss,
        remedy: |finding| on_queue("schedule list", finding),
        page: ConsolePage::schedules,
        age: Age::InSentence,
    }

    /// A schedule cannot submit its job
    ScheduleRefused {
        code: "schedule_refused",
        rank: 650,
        runbook: "schedule-refused",
        condition: "A schedule could not submit its job in the last 2 minutes.",
        sentence: |_| {
            let text = "a schedule cannot submit its job; `holdfast schedule list` shows which and why";
            Some(text.into())
        },
        alert: Some("HoldfastScheduleRefused"),
        remedy: |_| plain("schedule list"),
        page: ConsolePage::schedules,
    }
}

fn retrying(numbers: &Numbers) -> Option<String> {
    let verb = if numbers.count == Some(1) { "is" } else { "are" };
    let kind = numbers
        .kind
        .as_ref()
        .map_or_else(String::new, |kind| format!(" (kind {kind})"));
    let cause = clause(" after ", numbers.error_code.as_ref());
    Some(format!(
        "{} {verb} retrying{cause}{kind}",
        amount(numbers.count, "job")?
    ))
}

fn unsupported(numbers: &Numbers) -> Option<String> {
    let kind = numbers.kind.as_deref().unwrap_or("jobs without a kind");
    Some(format!(
        "no worker supports {kind}: {} waiting",
        amount(numbers.count, "job")?
    ))
}
