//! Waits for a job to end, for `jobs wait` and for the commands that take `--wait`.

use std::thread;
use std::time::{Duration, Instant};

use rest_model::routes::{Job, JobWithTimeline, ShowJob};
use rest_model::timeline::JobQuery;
use types::limits::WAIT_SECONDS;

use super::fields::saturated;
use super::name::JobName;
use super::printed::tenant_option;
use super::summary;
use crate::connection::request::Answer;
use crate::connection::session::Session;
use crate::display::output::{complain, or_dash};
use crate::display::terminal::blank;
use crate::invocation::failure::{Failure, Kind};

/// Delay before a request to an unavailable server is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Waits until the job has succeeded, and returns the job with its plain output. Fails if the job is cancelled, discarded or
/// quarantined, or if `limit_seconds` elapses first.
pub(super) fn until_succeeded(
    session: &mut Session,
    name: &JobName,
    limit_seconds: Option<u64>,
    as_json: bool,
) -> Result<Answer<JobWithTimeline>, Failure> {
    let path = name.path();
    let began = Instant::now();
    let mut has_warned = as_json;
    let left = || {
        limit_seconds
            .unwrap_or(u64::MAX)
            .saturating_sub(began.elapsed().as_secs())
    };

    let job = loop {
        let query = JobQuery {
            wait: saturated(left()).min(*WAIT_SECONDS.end()),
            ..JobQuery::default()
        };
        match session.rest_fetch::<ShowJob>(&path, &query) {
            Ok(job) if is_unfinished(&job) && left() > 0 => {}
            Err(failure) if failure.kind == Kind::Unavailable && left() > 0 => {
                if !std::mem::replace(&mut has_warned, true) {
                    complain(format!("warning: {} (retrying)", failure.what));
                }
                thread::sleep(RETRY_PAUSE);
            }
            answer => break answer?,
        }
    };

    if job.state != "succeeded" {
        return Err(not_succeeded(name, &job, &tenant_option(session)));
    }
    if job.output_bytes.is_none() {
        return Ok(job);
    }

    let query = JobQuery {
        output: true,
        plain: true,
        ..JobQuery::default()
    };
    match session.rest_fetch::<ShowJob>(&path, &query) {
        // A key that may only submit jobs cannot read the output, so return the succeeded job without its output.
        Err(failure) if failure.kind == Kind::Auth => Ok(job),
        answer => answer,
    }
}

fn is_unfinished(job: &Job) -> bool {
    matches!(&*job.state, "queued" | "running" | "waiting")
}

fn not_succeeded(name: &JobName, job: &Job, tenant: &str) -> Failure {
    let state = &job.state;
    if is_unfinished(job) {
        return Failure::new(
            Kind::Precondition,
            format!("{name} is still {state}"),
            "the time to wait is over; the job goes on",
            format!("wait longer: holdfast jobs wait {name}{tenant}"),
        );
    }

    let cause = match &job.error {
        None => "it ended without success".to_owned(),
        Some(error) => blank(&format!(
            "{}: {}",
            summary::failure(job),
            or_dash(error.message.as_ref())
        )),
    };
    let hint = format!("see what happened: holdfast jobs timeline {name}{tenant}");
    Failure::new(Kind::Failed, format!("{name} is {state}"), cause, hint)
}
