//! Compares the ticks of the schedule with the true date.
//!
//! The judge has no clock. Its rule J7 finds a tick that is missing between two others, but not a schedule that runs early or has stopped.

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use history::History;
use history::job_features::tick_of;

/// How far the date of a deployment may be from the true one.
const ERROR_SECONDS: i64 = 5;
/// How far the schedule may be behind when the drain pauses it: it may still be catching up after the last fault.
const LAG_SECONDS: i64 = 30;

/// Checks the drained history of a run that began then.
pub(crate) fn check(history: &History, began: Instant) -> Result<()> {
    let start = SystemTime::now().duration_since(UNIX_EPOCH)? - began.elapsed();
    let date = |micros| (start + Duration::from_micros(micros)).as_secs().cast_signed();
    let mut ticks = BTreeSet::new();
    for operation in &history.job_operations {
        for (job, _) in operation.reply.claimed() {
            let (Some(tick), Some(claimed)) = (tick_of(&job.id), operation.returned_micros) else {
                continue;
            };
            let early = tick - date(claimed);
            ensure!(early <= ERROR_SECONDS, "the tick {} ran {early} s early", job.id);
            ensure!(
                tick >= date(0) - ERROR_SECONDS,
                "the tick {} is older than the run",
                job.id
            );
            ticks.insert(tick);
        }
    }
    let end = history.drained_from_micros.context("the run was not drained")?;
    let lag = date(end) - ticks.last().context("the schedule never ticked")?;
    ensure!(lag <= LAG_SECONDS, "the schedule stopped {lag} s before the end");
    Ok(())
}
