//! The calls that a worker makes while it holds a lease, and their HTTP encoding.

use job_core::{ErrorDetail, Failure};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::values::completion::Completion;
use crate::values::new_job::without_nulls;
use crate::values::result::ResultRef;
use crate::values::retry::Backoff;

pub(crate) enum Call<'a> {
    Heartbeat {
        seconds: u32,
        checkpoint: Option<&'a str>,
        progress: Option<Value>,
        /// The handler's timeout, counted from the delivery.
        timeout_seconds: Option<u32>,
        /// The handler's attempt limit. The server needs the limit before the worker's report, because the server
        /// itself fails an attempt that times out.
        max_attempts: Option<u16>,
        /// The steps that are running or about to begin. `None` leaves the server's list unchanged.
        steps: Option<Vec<String>>,
        /// Minimum time from now until the attempt's deadline.
        step_timeout_seconds: Option<u32>,
        /// The step to which the checkpoint belongs.
        checkpoint_step: Option<&'a str>,
    },
    Result(&'a ResultRef),
    Succeed(Option<&'a ResultRef>, &'a Completion),
    Fail {
        failure: &'a Failure,
        retry_after_seconds: Option<u32>,
        backoff: Option<Backoff>,
        detail: Option<&'a ErrorDetail>,
        failed_step: Option<&'a str>,
        max_attempts: Option<u16>,
    },
    Snooze(Postponement),
}

/// The fields of the call `snooze`.
#[derive(Default)]
pub(crate) struct Postponement {
    pub(crate) seconds: u32,
    /// Whether no job of the group may start before the snooze ends.
    pub(crate) holds_group: bool,
    /// Whether the handler was not called, so that the delivery does not count against a rate.
    pub(crate) is_unstarted: bool,
}

#[derive(Serialize)]
pub(crate) struct Body<'a> {
    #[serde(flatten)]
    fields: Value,
    /// The output as raw JSON, sent exactly as the handler wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    output: Option<&'a RawValue>,
}

impl Call<'_> {
    /// Returns the last segment of the path, and the body. Null fields are left out.
    pub(crate) fn encode(&self, lease: &str) -> (&'static str, Body<'_>) {
        let mut exact_output = None;
        let (name, mut body) = match self {
            Self::Heartbeat {
                seconds,
                checkpoint,
                progress,
                timeout_seconds,
                max_attempts,
                steps,
                step_timeout_seconds,
                checkpoint_step,
            } => {
                let body = json!({
                    "lease_seconds": seconds,
                    "checkpoint": checkpoint,
                    "progress": progress,
                    "timeout_seconds": timeout_seconds,
                    "max_attempts": max_attempts,
                    "steps": steps,
                    "step_timeout_seconds": step_timeout_seconds,
                    "checkpoint_step": checkpoint_step,
                });
                ("heartbeat", body)
            }
            Self::Result(result) => ("result", json!(result)),
            Self::Succeed(result, completion) => {
                exact_output = completion.exact_output();
                let output = exact_output.is_none().then_some(&completion.output);
                let jobs = Some(&completion.jobs).filter(|jobs| !jobs.is_empty());
                let body = json!({
                    "result": result,
                    "output": output,
                    "jobs": jobs,
                    "continue": completion.continues_after.is_some().then_some(true),
                    "read_signals": completion.continues_after,
                    "keep_options": completion.keeps_options.then_some(true),
                });
                ("succeed", body)
            }
            Self::Fail {
                failure,
                retry_after_seconds,
                backoff,
                detail,
                failed_step,
                max_attempts,
            } => {
                let body = json!({
                    "class": failure.class.name(),
                    "code": failure.code,
                    "message": failure.message(),
                    "retry_after_seconds": retry_after_seconds,
                    "backoff": backoff,
                    "error_type": detail.and_then(ErrorDetail::error_type),
                    "stack": detail.and_then(ErrorDetail::stack),
                    "failed_step": failed_step,
                    "max_attempts": max_attempts,
                });
                ("fail", body)
            }
            Self::Snooze(postponement) => ("snooze", postponement.encode()),
        };

        body["lease"] = lease.into();
        let body = Body {
            fields: without_nulls(body),
            output: exact_output,
        };
        (name, body)
    }
}

impl Postponement {
    fn encode(&self) -> Value {
        json!({
            "seconds": self.seconds,
            "group": self.holds_group.then_some(true),
            "ran": self.is_unstarted.then_some(false),
        })
    }
}
