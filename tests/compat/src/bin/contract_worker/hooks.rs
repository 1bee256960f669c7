//! The failure hooks. The README in `tests/contract` says what they record and do.

use std::fs::File;
use std::process;
use std::time::Duration;

use holdfast_worker::{Job, JobError, LastFailure};
use serde_json::{Value, json};

use crate::files::{Broken, append};
use crate::steps::pause;

const SLOW_HOOK_TIME: Duration = Duration::from_secs(2);

pub(crate) async fn hook(
    name: &str,
    worker: &str,
    job: Job<Result<Value, String>>,
    error: LastFailure,
) -> Result<(), JobError> {
    let line = json!({
        "hook": name,
        "worker": worker,
        "job": job.id(),
        "kind": job.kind(),
        "group": job.group(),
        "payload": job.payload.clone().unwrap_or_else(Value::from),
        "metadata": job.metadata(),
        "code": error.code,
        "reason": error.reason,
        "message": error.message,
        "error_type": error.error_type,
        "stack": error.stack,
        "step": error.step,
    });
    append("failures", &line.to_string())?;

    let create = |ending: &str| File::create_new(format!("{}.hook.{ending}", job.id()));
    match job.metadata().get("hook").map(String::as_str) {
        Some("fail") => Err(Broken.into()),
        Some("slow") => {
            pause(SLOW_HOOK_TIME).await;
            create("ended")?;
            Ok(())
        }
        Some("snooze") if create("snoozed").is_ok() => Err(JobError::snooze(Duration::ZERO)),
        Some("exit") if create("crashed").is_ok() => process::exit(1),
        Some(_) | None => Ok(()),
    }
}
