//! Summary of a job's worker, current wait and failed step. All lists and pages show the summary in the same form.

use std::borrow::Cow;

use job_core::{Job, RunEffect, State, WaitReason};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::WallTime;

use crate::time::Time;

/// The fields that explain where a job is running, or why it is not. These fields never quote the payload.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct SummaryJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<RunningJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<WaitJson>,
    /// The step in which the last error occurred, until the job ends; only in lists, and when one job is shown
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_step: Option<String>,
    /// Present while the job is waiting, and different for each of its waits; only in lists, and when one job is shown
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_id: Option<String>,
    /// The effect of running this one job now. The wait that would end is `waiting_for`; only in lists, and when one job
    /// is shown
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = RunEffect::ALL.map(RunEffect::name)))]
    pub run_effect: Option<Cow<'static, str>>,
    /// True if the job was cancelled, and its worker has yet to stop; only in lists, and when one job is shown
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancel_requested: Option<bool>,
    /// True if a failure hook will run when the job fails for good; only in lists, and when one job is shown
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_failure_hook: Option<bool>,
}

/// The attempt that is running now; only in lists, and when one job is shown
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "RunningAttempt")]
pub struct RunningJson {
    /// Null if the worker sent no name
    pub worker: Option<String>,
    /// The time at which the worker received the job
    pub since: Time,
}

/// The reason why a job is not running now; only in lists, and when one job is shown
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "CurrentWait")]
pub struct WaitJson {
    #[schemars(extend("enum" = WaitReason::ALL.map(WaitReason::name)))]
    pub reason: Cow<'static, str>,
    /// The time at which the job is due, or at which its wait times out
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
    /// The name of the signal, the channel, the sleep, the gather, or the step that is retried
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Number of children that are queued, running or waiting; not in the list of one queue
    #[serde(skip_serializing_if = "Option::is_none")]
    pub children: Option<u32>,
    /// Number of further waits
    #[serde(skip_serializing_if = "Option::is_none")]
    pub others: Option<usize>,
    /// True if the job is snoozed while its kind keeps failing, as a worker's circuit breaker does; only in lists, and
    /// in the admin API's own pages
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_back: Option<bool>,
}

impl SummaryJson {
    /// Creates the summary of a job. `hold` is the reason, if known, why the queue is not delivering due jobs, such as
    /// a pause or a limit.
    pub fn new(job: &Job, hold: Option<WaitReason>, now: WallTime) -> Self {
        let wait = job.current_wait(hold, now).map(|wait| WaitJson {
            reason: wait.reason.name().into(),
            until: wait.until.map(Time),
            name: wait.name.map(ToString::to_string),
            children: if wait.reason == WaitReason::Children {
                open_children(job)
            } else {
                None
            },
            others: (wait.others > 0).then_some(wait.others),
            held_back: None,
        });
        let failed_step = job.failed_step().map(ToString::to_string);

        let running = if job.state == State::Running {
            job.events.last_delivery().map(|delivery| RunningJson {
                worker: delivery.word.map(str::to_owned),
                since: Time(delivery.at),
            })
        } else {
            None
        };

        Self {
            running,
            wait,
            failed_step,
            wait_id: job.wait_id(),
            run_effect: job.run_effect().map(|effect| effect.name().into()),
            cancel_requested: (job.is_cancel_requested && job.state == State::Running).then_some(true),
            has_failure_hook: job.extras().has_hook.then_some(true),
        }
    }

    /// Records whether a worker's circuit breaker holds the job back, which the job itself does not know.
    #[must_use]
    pub fn with_held_back(mut self, is_held_back: bool) -> Self {
        if let Some(wait) = &mut self.wait {
            wait.held_back = is_held_back.then_some(true);
        }
        self
    }
}

fn open_children(job: &Job) -> Option<u32> {
    let counts = State::ALL.into_iter().zip(job.workflow()?.totals?.children);
    Some(
        counts
            .filter(|(state, _)| state.is_open())
            .map(|(_, count)| count)
            .sum(),
    )
}
