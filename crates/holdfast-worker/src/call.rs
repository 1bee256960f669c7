//! The calls that a worker makes under a lease, and their form over HTTP.

use job_core::{Failure, FailureClass};
use serde_json::{Value, json};

use crate::result::ResultRef;

pub(crate) enum Call<'a> {
    Heartbeat {
        seconds: u32,
        checkpoint: Option<&'a str>,
    },
    Result(&'a ResultRef),
    Succeed(Option<&'a ResultRef>),
    Fail(&'a Failure, Option<u32>),
    Snooze(u32),
}

impl Call<'_> {
    /// Returns the last segment of the path, and the body.
    pub(crate) fn encode(&self, lease: &str) -> (&'static str, Value) {
        let (name, mut body) = match self {
            Self::Heartbeat { seconds, checkpoint } => (
                "heartbeat",
                json!({ "lease_seconds": seconds, "checkpoint": checkpoint }),
            ),
            Self::Result(result) => ("result", json!(result)),
            Self::Succeed(result) => ("succeed", json!({ "result": result })),
            Self::Fail(failure, retry_after_seconds) => {
                let class = match failure.class {
                    FailureClass::Transient => "transient",
                    FailureClass::Permanent => "permanent",
                    FailureClass::Unsupported => "unsupported",
                };
                let body = json!({
                    "class": class,
                    "code": failure.code,
                    "message": failure.message(),
                    "retry_after_seconds": retry_after_seconds,
                });
                ("fail", body)
            }
            Self::Snooze(seconds) => ("snooze", json!({ "seconds": seconds })),
        };
        body["lease"] = lease.into();
        (name, body)
    }
}
