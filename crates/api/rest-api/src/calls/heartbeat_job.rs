//! Extends a worker's lease on a job.

use job_core::limits::TIMEOUT_SECONDS;
use job_core::{Checkpoint, StepReport};
use queue_core::WorkerReport;
use rest_model::job::ProgressJson;
use schemars::JsonSchema;
use serde::Deserialize;
use wire::Text;

use super::{
    Access, ApiError, Call, CallParams, Context, KeptLease, Reply, Shape, WORKER, bad_field, check_seconds,
    invalid, parse_field, send_worker_report,
};
use crate::field;
use crate::job_fields::{check_max_attempts, check_progress, check_timeout};

/// The call that extends the lease on a job.
pub(crate) struct HeartbeatJob;

/// Maximum size in bytes of a checkpoint, the text that a worker leaves for the next worker.
const CHECKPOINT_BYTES_MAX: usize = 1024;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    lease_seconds: Option<u32>,
    /// Up to 1 KiB of text for the next worker
    checkpoint: Option<Box<str>>,
    progress: Option<ProgressJson>,
    /// The handler's timeout, counted from the delivery; the job's own timeout takes precedence
    timeout_seconds: Option<u32>,
    /// The handler's limit, from 1 to 1000; the job's own limit takes precedence
    max_attempts: Option<u16>,
    /// The steps that are running or about to begin; replaces the earlier list
    steps: Option<Vec<String>>,
    /// Moves the deadline of the attempt to at least this far from now
    step_timeout_seconds: Option<u32>,
    /// The step that `checkpoint` belongs to, instead of the job
    checkpoint_step: Option<String>,
    /// Sent by the 0.4.0 libraries: declares that a cancel must let the handler clean up
    cleanup: Option<bool>,
}

impl Call for HeartbeatJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/heartbeat";
    const SUMMARY: &'static str = "Extends the lease, counted from now, but not beyond the timeout of the attempt. Answers with `lease_until`, and \
         `cancel` if the worker should stop, or `cancelling` if it must run undos first.";
    const ACCESS: Access = WORKER;
    // Enough for the names of all steps of a job.
    const BODY_BYTES_MAX: usize = 160 << 10;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, KeptLease>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let (lease, report) = body.into_report()?;
        let (answer, _) = send_worker_report(context, path, &lease, report).await?;
        Ok(context.reply(&KeptLease::from(answer)))
    }
}

impl<'a> Body<'a> {
    /// Validates the body, and returns the lease and the worker's report.
    pub(super) fn into_report(self) -> Result<(Text<'a>, WorkerReport), ApiError> {
        check_seconds("lease_seconds", self.lease_seconds, 1)?;
        check_timeout(self.timeout_seconds)?;
        check_max_attempts(self.max_attempts)?;
        field::CHECKPOINT.require(
            self.checkpoint
                .as_ref()
                .is_none_or(|text| text.len() <= CHECKPOINT_BYTES_MAX),
        )?;

        let report = WorkerReport::Heartbeat {
            steps: self.step_report()?,
            seconds: self.lease_seconds,
            checkpoint: self.checkpoint.map(|text| Checkpoint(text.into())),
            progress: self.progress.map(check_progress).transpose()?,
            timeout_seconds: self.timeout_seconds,
            max_attempts: self.max_attempts,
        };
        Ok((self.lease, report))
    }

    /// Returns the heartbeat's report on the steps of a workflow, or `None` if there is nothing to report.
    fn step_report(&self) -> Result<Option<Box<StepReport>>, ApiError> {
        if self.checkpoint_step.is_some() && self.checkpoint.is_none() {
            return Err(invalid("checkpoint_step needs a checkpoint."));
        }
        if self
            .step_timeout_seconds
            .is_some_and(|seconds| !TIMEOUT_SECONDS.contains(&seconds))
        {
            let rule = "whole seconds from 1 to 2592000 (30 days)";
            return Err(bad_field("step_timeout_seconds", rule, "60"));
        }

        let running = self.steps.as_ref().map(|names| {
            let names = names.iter().map(|name| parse_field("steps", name));
            names.collect::<Result<_, _>>()
        });
        let checkpoint_of = self
            .checkpoint_step
            .as_ref()
            .map(|name| parse_field("checkpoint_step", name));
        let report = StepReport {
            running: running.transpose()?,
            timeout_seconds: self.step_timeout_seconds,
            checkpoint_of: checkpoint_of.transpose()?,
            declares_cleanup: self.cleanup == Some(true),
        };
        Ok((report != StepReport::default()).then(|| Box::new(report)))
    }
}
