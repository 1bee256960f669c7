//! The field `Job` of an exported message.

use std::time::{SystemTime, UNIX_EPOCH};

use rest_model::backoff::BackoffJson;
use rest_model::submission::StoredOptions;
use rest_model::time::Time;
use serde::{Deserialize, Serialize};
use types::WallTime;

use crate::display::output::counted;
use crate::invocation::failure::{Failure, Kind};

/// The way to carry jobs that a transfer cannot.
pub(super) const USE_A_BACKUP: &str =
    "carry it with `holdfast backup create --to DIR` and `holdfast restore --queue`";

/// A job as a server or a backup has it.
#[derive(Debug)]
pub struct JobFacts<'a> {
    /// The options of the job's submission.
    pub options: StoredOptions<'a>,
    /// The limit on attempts, unless the job takes the limit of its queue or its handler.
    pub max_attempts: Option<u16>,
    /// The start time of the job's submission.
    pub run_at: Option<WallTime>,
    /// The end of the job's current delay.
    pub delayed_until: Option<WallTime>,
    /// The end of the job's lifetime.
    pub expires_at: Option<WallTime>,
    /// The names of the events in the job's timeline, oldest first.
    pub events: Vec<&'a str>,
    /// Whether the job has steps, children, signals, messages, waits or undos.
    pub has_workflow: bool,
    /// Whether the job is a child.
    pub has_parent: bool,
}

/// The facts about a job that its message lacks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExportedJob {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max_attempts: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) timeout_seconds: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) backoff: Option<BackoffJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unique_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unique_until: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) run_at: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) expires_seconds: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) expires_at: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacle: Option<Obstacle>,
}

/// The reason that a copy of a job must not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Obstacle {
    Workflow,
    Child,
    Cancelled,
}

impl From<JobFacts<'_>> for ExportedJob {
    fn from(facts: JobFacts<'_>) -> Self {
        let last = |name: &str| facts.events.iter().rposition(|event| *event == name);
        let has_started = last("delivered").is_some();

        let run_at = if has_started || last("run_requested").is_some() {
            facts.run_at.filter(|at| *at <= now())
        } else {
            facts.delayed_until.or(facts.run_at)
        };

        let obstacle = if facts.has_workflow {
            Some(Obstacle::Workflow)
        } else if facts.has_parent {
            Some(Obstacle::Child)
        } else {
            (last("cancel_requested") > last("replayed")).then_some(Obstacle::Cancelled)
        };

        // A job that has freed its key for good must not displace the job that holds the key now.
        let mut options = facts.options;
        if has_started && options.unique_until.as_deref() == Some("started") {
            options.unique_key = None;
            options.unique_until = None;
        }

        Self {
            max_attempts: facts.max_attempts,
            timeout_seconds: options.timeout_seconds,
            backoff: options.backoff,
            unique_key: options.unique_key.map(Into::into),
            unique_until: options.unique_until.map(Into::into),
            run_at: run_at.map(Time),
            expires_seconds: options.expires_seconds,
            expires_at: facts.expires_at.map(Time),
            obstacle,
        }
    }
}

impl ExportedJob {
    /// Returns the reason that no copy of the job may be submitted, if there is one.
    pub(in crate::transfer) fn obstacle(&self) -> Option<String> {
        Some(match self.obstacle? {
            Obstacle::Workflow => {
                format!(
                    "it is a workflow, whose copy would repeat its steps and lose its signals; {USE_A_BACKUP}"
                )
            }
            Obstacle::Child => {
                format!("it is a child, whose copy would not reach its parent; {USE_A_BACKUP}")
            }
            Obstacle::Cancelled => "it was being cancelled".to_owned(),
        })
    }

    /// Returns the reason that the job may no longer start, if its lifetime is over.
    pub(in crate::transfer) fn expiry(&self) -> Option<String> {
        let end = self.expires_at.filter(|end| end.0 <= now())?;
        Some(format!("it expired at {end}"))
    }
}

/// The jobs of an export that an import cannot submit.
#[derive(Debug, Default)]
pub(in crate::transfer) struct Obstacles {
    count: u64,
    /// The id of the first such job, and the reason.
    first: Option<String>,
}

impl Obstacles {
    /// Counts the job if it has an obstacle, and returns whether it has.
    pub(in crate::transfer) fn add(&mut self, id: &str, job: &ExportedJob) -> bool {
        let Some(reason) = job.obstacle() else {
            return false;
        };
        self.count += 1;
        self.first.get_or_insert_with(|| format!("job {id}: {reason}"));
        true
    }

    /// Returns the failure of an export that has written the jobs.
    pub(in crate::transfer) fn into_written(self) -> Option<Failure> {
        let what = format!("an import will skip {} of the export", counted(self.count, "job"));
        self.into_failure(what)
    }

    /// Returns the failure of an export that has left the jobs in `queue`.
    pub(in crate::transfer) fn into_left(self, queue: &str) -> Option<Failure> {
        let what = format!("{} left in {queue}", counted(self.count, "job"));
        self.into_failure(what)
    }

    fn into_failure(self, what: String) -> Option<Failure> {
        let hint = "see `holdfast docs operations/backup`";
        Some(Failure::new(Kind::Partial, what, self.first?, hint))
    }
}

pub(super) fn now() -> WallTime {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    WallTime::from_millis(elapsed.as_millis() as u64)
}
